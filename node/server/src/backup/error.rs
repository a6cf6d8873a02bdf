//! Why this member cannot write or verify backups.

use meridian_archive::ArchiveError;
use meridian_member::status::RequestError;
use meridian_storage::fault::Fault;

#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The storage, a key, or an object in the archive.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// The log, a snapshot or the temporary copy of this member.
    #[error(transparent)]
    Local(#[from] Fault),
    /// A row of the cluster could not be written.
    #[error("the cluster is not available: {0}")]
    Cluster(#[from] RequestError),
    /// The archive contains another log than this cluster.
    #[error(
        "the archive has another entry {index} than the log of this cluster: it belongs to a copy of the cluster, or to an \
         earlier one with the same URLs and token. Use another location, or activate only one of the copies"
    )]
    OtherLog { index: u64 },
    /// The archive is not the one that was written before, or a part of it was deleted.
    #[error(
        "the archive ends with log entry {found}, although entries up to {expected} were archived: check that the right \
         file system is mounted. If the archive was deleted, turn backups off and on again"
    )]
    Shorter { found: u64, expected: u64 },
    /// Another member has older entries.
    #[error(
        "the members are comparing their logs to continue the archive: it needs entry {next}, and \
         the log of this member begins with {first}"
    )]
    LogBeginsLater { first: u64, next: u64 },
    /// A restored copy has another state than the cluster had.
    #[error(
        "the restored state at log index {index} differs from that of the cluster: keep earlier backups and report this"
    )]
    OtherState { index: u64 },
    /// A verification needs the state twice in memory.
    #[error(
        "restoring the backup for verification needs about {needed} MiB of memory, but only {available} MiB are \
         available. Verify it on another host"
    )]
    Memory { needed: u64, available: u64 },
}

impl BackupError {
    /// Whether another member was appointed, so that this one must stop.
    pub fn is_replaced(&self) -> bool {
        matches!(self, Self::Archive(ArchiveError::Replaced { .. }))
    }

    /// Whether an object of the archive is missing or damaged, so that only a new full backup helps.
    pub fn is_damage(&self) -> bool {
        use ArchiveError::{Damaged, Gap, Missing};
        matches!(self, Self::Archive(Damaged { .. } | Missing { .. } | Gap { .. }))
    }

    /// Whether the same operation can succeed later without any change.
    pub fn is_temporary(&self) -> bool {
        match self {
            Self::Archive(error) => error.is_temporary(),
            Self::Cluster(_) | Self::LogBeginsLater { .. } => true,
            Self::Local(_)
            | Self::OtherLog { .. }
            | Self::Shorter { .. }
            | Self::OtherState { .. }
            | Self::Memory { .. } => false,
        }
    }
}
