//! Temporary errors: the request is valid, but this member cannot serve it at the moment.
//!
//! [`Unavailable::has_no_effect`] distinguishes the two cases that matter for a retry: the write certainly has no effect,
//! now or later, or its outcome is unknown.

use meridian_record::peer::RefusalCode;

/// etcd's clients send a write again, to another member, only after an error with this text: they expect it when no
/// connection was made.
const USE_ANOTHER_MEMBER: &str = "there is no connection available";

/// Why a request could not be served. `Display` is etcd's text where etcd has the same error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Unavailable {
    /// There is no leader, and none was elected in time. Nothing was written.
    #[error("etcdserver: no leader")]
    NoLeader,
    /// This member is not the leader, and only the leader can serve the request.
    #[error("etcdserver: not leader")]
    NotLeader,
    /// The leader changed while the request was on its way. A read may simply be repeated.
    #[error("etcdserver: leader changed")]
    LeaderChanged,
    /// The deadline of the request passed.
    #[error("{}", timed_out_text(*.0))]
    TimedOut(Delay),
    /// Too many requests are waiting already. Nothing was written.
    #[error("etcdserver: too many requests")]
    Overloaded,
    /// The member is stopping, or has stopped.
    #[error("etcdserver: server stopped")]
    Stopped,
    /// The write may or may not have taken effect. A request id makes a retry safe.
    #[error("etcdserver: request timed out, possibly due to previous leader failure")]
    OutcomeUnknown,
    /// The leader's disk is full. Nothing was written.
    #[error("etcdserver: mvcc: database space exceeded")]
    DiskFull,
    /// This member is fenced: its state differs from that of the majority. It serves no requests until it is replaced.
    #[error("etcdserver: corrupt cluster")]
    Fenced,
    /// The member does not support the request, because it runs an older version.
    #[error("etcdserver: not capable")]
    NotCapable,
    /// This member gets no entries, because its disk is full. Other members have space. Nothing was written.
    #[error("{USE_ANOTHER_MEMBER}")]
    LeftBehind,
    /// This member was removed from the cluster. Nothing was written.
    #[error("{USE_ANOTHER_MEMBER}")]
    Removed,
    /// The data directory of this member was deleted, moved or replaced while it runs. Nothing was written.
    #[error("{USE_ANOTHER_MEMBER}")]
    DirectoryLost,
    /// This member has applied writes that the cluster has lost. It serves no requests, and keeps its files.
    #[error("etcdserver: corrupt cluster")]
    LostWrites,
}

/// What a request was waiting for when its deadline passed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Delay {
    /// No particular cause: for example a quorum or a disk.
    Plain,
    /// The leader was lost in the meantime.
    LeaderFailure,
    /// The leader is known, but there is no connection to it.
    ConnectionLost,
    /// The entries were committed, but this member had not applied them yet.
    Apply,
    /// It was a read, which needs the answer of a majority.
    Read,
}

fn timed_out_text(delay: Delay) -> &'static str {
    match delay {
        Delay::Plain | Delay::Read => "etcdserver: request timed out",
        Delay::LeaderFailure => {
            "etcdserver: request timed out, possibly due to previous leader failure"
        }
        Delay::ConnectionLost => "etcdserver: request timed out, possibly due to connection lost",
        Delay::Apply => {
            "etcdserver: request timed out, waiting for the applied index took too long"
        }
    }
}

impl Unavailable {
    /// The stable code, the same in every interface and version.
    pub fn code(self) -> &'static str {
        match self {
            Self::NoLeader => "no_leader",
            Self::NotLeader => "not_leader",
            Self::LeaderChanged => "leader_changed",
            Self::TimedOut(_) => "timed_out",
            Self::Overloaded => "overloaded",
            Self::Stopped => "stopped",
            Self::OutcomeUnknown => "outcome_unknown",
            Self::DiskFull => "disk_full",
            Self::Fenced => "fenced",
            Self::NotCapable => "not_capable",
            Self::LeftBehind => "member_disk_full",
            Self::Removed => "member_removed",
            Self::DirectoryLost => "directory_lost",
            Self::LostWrites => "lost_writes",
        }
    }

    /// Whether a write that failed with this error certainly has no effect, now or later.
    pub fn has_no_effect(self) -> bool {
        self == Self::TimedOut(Delay::Read)
            || !matches!(
                self,
                Self::TimedOut(_) | Self::OutcomeUnknown | Self::Stopped | Self::LeaderChanged
            )
    }

    /// What the user can do.
    pub fn hint(self) -> &'static str {
        match self {
            Self::NoLeader => {
                "this member is cut off, or too many others are down: a majority of the voting members must be up and able to reach each other"
            }
            Self::NotLeader | Self::LeaderChanged => {
                "try again; clients find the leader automatically"
            }
            Self::TimedOut(Delay::Read) => {
                "a majority of the voting members must be up and able to reach each other; without one, members serve serializable reads for --max-rules-age"
            }
            Self::TimedOut(_) | Self::OutcomeUnknown => {
                "the write may have taken effect: read before writing again, or send a request id"
            }
            Self::Overloaded => "back off and try again",
            Self::Stopped => "use another member",
            Self::DiskFull => {
                "free space on the disks of the members; reads and deletes still work. `meridian status --cluster` shows \
                 which disks are full"
            }
            Self::LeftBehind => {
                "the disk of this member is full: use another member, and free space on this one"
            }
            Self::Removed => "this member was removed from the cluster: use another member",
            Self::DirectoryLost => {
                "the data directory of this member is gone: use another member. If all have lost theirs, do not stop them before \
                 `meridian snapshot save` has saved their data"
            }
            Self::LostWrites => {
                "this member has writes that the cluster has lost, probably because other members were started from older copies of \
                 their disks. Keep its data directory, which may be the only copy: `meridian recover apply` makes a cluster of it"
            }
            Self::Fenced => "replace this member: its state differs from that of the majority",
            Self::NotCapable => "upgrade every member to the same version",
        }
    }

    /// The code in the peer protocol.
    pub(crate) fn to_wire(self) -> RefusalCode {
        match self {
            Self::NoLeader | Self::NotLeader | Self::LeaderChanged => RefusalCode::NotLeader,
            Self::TimedOut(_) => RefusalCode::TimedOut,
            Self::Overloaded => RefusalCode::Overloaded,
            Self::Stopped | Self::LeftBehind | Self::DirectoryLost => RefusalCode::Stopped,
            Self::Removed => RefusalCode::Removed,
            Self::OutcomeUnknown => RefusalCode::OutcomeUnknown,
            Self::DiskFull => RefusalCode::DiskFull,
            Self::Fenced | Self::LostWrites => RefusalCode::Fault,
            Self::NotCapable => RefusalCode::UnknownQuestion,
        }
    }

    pub(crate) fn from_wire(code: RefusalCode) -> Self {
        match code {
            RefusalCode::NotLeader => Self::LeaderChanged,
            RefusalCode::Overloaded => Self::Overloaded,
            RefusalCode::Stopped => Self::Stopped,
            RefusalCode::DiskFull => Self::DiskFull,
            RefusalCode::Removed => Self::Removed,
            RefusalCode::TimedOut => Self::TimedOut(Delay::Plain),
            RefusalCode::UnknownQuestion => Self::NotCapable,
            RefusalCode::Fault | RefusalCode::OutcomeUnknown | RefusalCode::Unspecified => {
                Self::OutcomeUnknown
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_writes_have_the_hint_of_a_write() {
        let warns = |error: Unavailable| error.hint().contains("may have taken effect");
        for delay in [Delay::Plain, Delay::LeaderFailure, Delay::ConnectionLost, Delay::Apply] {
            let error = Unavailable::TimedOut(delay);
            assert!(warns(error) && !error.has_no_effect(), "{delay:?}");
        }
        let others = [
            Unavailable::TimedOut(Delay::Read),
            Unavailable::NoLeader,
            Unavailable::DiskFull,
            Unavailable::LeftBehind,
            Unavailable::Removed,
        ];
        for error in others {
            assert!(!warns(error) && error.has_no_effect(), "{error:?}");
        }
    }
}
