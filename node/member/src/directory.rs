//! The data directory: its lock, its layout and the identity of its member.
//!
//! ```text
//!   <data-dir>/
//!     LOCK           locked by the process that uses the directory
//!     identity       ids of the cluster and the member; written once, JSON
//!     origin         the cluster that the data was restored from    (archive)
//!     joining        the member has not caught up yet               (joining.rs)
//!     last-contact, issuer-keys   for a start without the cluster   (background/last_contact)
//!     replaced       another cluster has replaced that of this member  (run/replaced.rs)
//!     second-cluster its cluster was founded on the hosts of an earlier one  (run/second_cluster.rs)
//!     found-cluster  the permission to found a cluster, until it is used  (run/join.rs)
//!     begun          the log exists; if it is missing, it was lost  (run/recovery)
//!     purge          what is left of erased data is being removed  (service/subject/purge.rs)
//!     recovering     the log was lost: the member does not vote until recovery has finished
//!     keyring        the encrypted keys of this member              (keyring)
//!     encryption.key the key file, if it cannot be beside the data directory
//!     audit-key.pem  the key that signs audit checkpoints, unless the settings name another
//!     audit-heads    audit checkpoints that this member has seen
//!     audit/         the audit journal of this member               (storage)
//!     wal/           log entries and votes; with --wal-dir a symbolic link      (storage)
//!     wal.damaged-1, -2   damaged logs that were set aside: the newest, and the one before
//!     history/       the version store, rebuilt from log and snapshot           (storage)
//!     usage-0, -1    what tenants have used since the leader asked last  (metering)
//!     audit-parts/   the older records of the audit trails          (storage)
//!     snapshots/     states at one log position                     (storage)
//!     backup-verification/   a restored backup while it is verified (backup)
//!     recovery/      the next member, while `meridian recover` creates it       (exchange)
//!     recovered      the report of the recovery that created this member
//!     recoveries     the words of `meridian recover --once` that were used
//!     lost-<cluster>/   the files of an earlier member                          (exchange)
//! ```
//!
//! The identity takes precedence over flags: after the first start the directory determines cluster and member. A
//! directory that belongs to another cluster, has a newer format or is in use is rejected before anything in it
//! changes.

pub mod exchange;
pub mod owner;

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_private_file as private_file;
use meridian_storage::audit::parts_dir;
use meridian_storage::disk::{Disk, EncryptedDisk};
use meridian_storage::seal::{Plain, Seal};
use meridian_storage::wal;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};

/// The format of a new identity file, which all versions read.
const FORMAT: u32 = 1;
/// The newest format. It has the same fields, and says that the records are at level 8: see [`exclude_earlier_versions`].
const NEWEST_FORMAT: u32 = 6;
/// A valid identity file has a few hundred bytes.
const IDENTITY_BYTES_MAX: u64 = 64 << 10;

/// The ids of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ids {
    pub cluster: u64,
    pub member: u64,
    /// A random number that identifies the data directory.
    pub instance: u64,
}

/// Why a data directory cannot be used. `Display` contains the next step.
#[derive(Debug, thiserror::Error)]
pub enum DirectoryError {
    /// An I/O error.
    #[error("{operation} {path}: {source}", path = path.display())]
    Io {
        /// The failed operation.
        operation: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    /// Another process uses it.
    #[error(
        "the data directory {path} is in use by another process; stop that one, or use another --data-dir",
        path = path.display()
    )]
    InUse { path: PathBuf },
    /// A newer version wrote it.
    #[error(
        "the data directory {path} has format {found}; this version reads up to {NEWEST_FORMAT}. Start a newer version",
        path = path.display()
    )]
    NewerFormat { path: PathBuf, found: u32 },
    /// The identity is unreadable, or missing although there is data.
    #[error(
        "the data directory {path} cannot be trusted: {what}. Restore it, or remove this member, use an empty \
         directory and add it anew",
        path = path.display()
    )]
    Damaged { path: PathBuf, what: String },
    /// Its files are being exchanged.
    #[error(
        "the recovery of the data directory {path} was interrupted; repeat `meridian recover`, or start its member",
        path = path.display()
    )]
    Interrupted { path: PathBuf },
    /// It contains the data of an etcd member.
    #[error(
        "the data directory {path} belongs to an etcd member; use another --data-dir. To import its keys, run `etcdctl \
         snapshot save FILE` there and `meridian snapshot restore FILE` here",
        path = path.display()
    )]
    OfEtcd { path: PathBuf },
    /// The log is not in `--wal-dir`.
    #[error(
        "--wal-dir: the log of this member is in {found}, not in {wanted}. To move it, stop the member, move {found} \
         to {wanted}, and remove {link}",
        found = found.display(), wanted = wanted.display(), link = link.display()
    )]
    LogElsewhere {
        /// The current location.
        found: PathBuf,
        /// The location that `--wal-dir` asks for.
        wanted: PathBuf,
        /// The symbolic link in the data directory.
        link: PathBuf,
    },
    /// `--wal-dir` holds the log of another member.
    #[error(
        "--wal-dir: {path} holds the log of another member, or of this one before its data directory was emptied; \
         use an empty directory",
        path = path.display()
    )]
    LogOfOtherMember { path: PathBuf },
    /// It belongs to another member.
    #[error(
        "the data directory {path} belongs to the member {owner:?}, but --name is {configured:?}. Two members with the same \
         data have the same id and can lose writes. To use the data of {owner:?} on this host, stop that member for good, \
         and keep its --name. For another member, use an empty --data-dir and add it with `meridian member add`",
        path = path.display()
    )]
    OtherMember {
        path: PathBuf,
        /// The member of the directory.
        owner: String,
        /// The member of the settings.
        configured: String,
    },
    /// It belongs to another cluster.
    #[error(
        "the data directory {path} belongs to {owner}, but the settings name {configured}; use another --data-dir \
         or correct the settings",
        path = path.display()
    )]
    OtherCluster {
        path: PathBuf,
        /// The cluster of the directory.
        owner: String,
        /// The cluster of the settings.
        configured: String,
    },
}

/// The content of the file `identity`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Identity {
    /// The format of this file.
    pub format: u32,
    /// The cluster, hexadecimal.
    pub cluster_id: String,
    /// The member, hexadecimal.
    pub member_id: String,
    /// A random number of this directory, hexadecimal. It distinguishes the directory from a lost one of the same
    /// member.
    pub instance: String,
    /// The member's name at the first start.
    pub name: String,
    /// The token the cluster was founded with.
    pub token: String,
    /// The peer URLs of all members at the first start.
    pub peer_urls: Vec<String>,
    /// When the directory got this identity; zero if an earlier version wrote it.
    #[serde(default)]
    pub created_unix_ms: u64,
    /// Whether the member founded an empty cluster, instead of joining or restoring one.
    #[serde(default)]
    pub is_founder: bool,
}

impl Identity {
    /// An identity for a new directory.
    pub fn new(ids: Ids, name: &str, token: &str, peer_urls: Vec<String>) -> Self {
        Self {
            format: FORMAT,
            cluster_id: format!("{:x}", ids.cluster),
            member_id: format!("{:x}", ids.member),
            instance: format!("{:x}", ids.instance),
            name: name.to_owned(),
            token: token.to_owned(),
            peer_urls,
            created_unix_ms: 0,
            is_founder: false,
        }
    }

    /// The parsed ids; `None` if one of them is not a valid id.
    pub fn ids(&self) -> Option<Ids> {
        let number = |text: &str| u64::from_str_radix(text, 16).ok().filter(|id| *id != 0);
        Some(Ids {
            cluster: number(&self.cluster_id)?,
            member: number(&self.member_id)?,
            instance: number(&self.instance)?,
        })
    }
}

/// Whether a data directory belongs to a member already.
pub fn has_identity(path: &Path) -> bool {
    path.join("identity").exists()
}

/// Makes earlier versions refuse the directory of this running member. They do not look at the level of the cluster, so they would start,
/// and ignore the records that protect it.
pub fn exclude_earlier_versions(path: &Path) -> io::Result<()> {
    let identity: Identity = serde_json::from_slice(&fs::read(path.join("identity"))?)?;
    if identity.format >= NEWEST_FORMAT {
        return Ok(());
    }
    let text = serde_json::to_vec_pretty(&Identity { format: NEWEST_FORMAT, ..identity })?;
    write_durably(path, "identity", &text)
}

/// The version store in a data directory.
pub fn history_dir(path: &Path) -> PathBuf {
    path.join("history")
}

/// The keyring in a data directory.
pub fn keyring_file(data_dir: &Path) -> PathBuf {
    data_dir.join("keyring")
}

/// The snapshots in a data directory.
pub fn snapshots_dir(path: &Path) -> PathBuf {
    path.join("snapshots")
}

/// The names of files and directories that were set aside: damaged ones, and those of earlier members. Those that cannot be listed are omitted.
pub fn damaged_names(path: &Path) -> Vec<String> {
    // The log can be elsewhere, and is set aside beside its directory.
    let log = fs::canonicalize(path.join("wal")).unwrap_or_default();
    let snapshots = snapshots_dir(path);
    let mut names = BTreeSet::new();
    let parts = parts_dir(&snapshots);
    for dir in [path, snapshots.as_path(), parts.as_path(), log.parent().unwrap_or(path)] {
        let entries = fs::read_dir(dir).into_iter().flatten();
        let entries = entries.filter_map(Result::ok);
        let found = entries.filter_map(|entry| entry.file_name().into_string().ok());
        let is_kept = |name: &str| name.starts_with(exchange::KEPT_PREFIX);
        names.extend(found.filter(|name| name.contains(".damaged") || is_kept(name)));
    }
    names.into_iter().collect()
}

/// The total size of all files in a directory, up to four levels deep, in bytes. Files that disappear meanwhile are
/// ignored.
pub fn total_size_bytes(path: &Path) -> u64 {
    fn add(path: &Path, depth: usize) -> u64 {
        let Ok(entries) = fs::read_dir(path) else {
            return 0;
        };
        let sizes = entries.filter_map(Result::ok).map(|entry| match entry.metadata() {
            Ok(found) if found.is_dir() && depth > 0 => add(&entry.path(), depth - 1),
            Ok(found) => found.len(),
            Err(_) => 0,
        });
        sizes.sum()
    }
    add(path, 3)
}

/// Writes a small file of a data directory atomically and durably. One that already has this content is not touched. Blocks.
pub fn write_durably(data_dir: &Path, name: &str, content: &[u8]) -> io::Result<()> {
    let path = data_dir.join(name);
    if fs::read(&path).is_ok_and(|present| present == content) {
        return Ok(());
    }
    private_file::replace(&path, content)
}

/// Removes a file of a data directory durably, if it exists. Blocks.
pub fn remove_durably(data_dir: &Path, name: &str) -> io::Result<()> {
    match fs::remove_file(data_dir.join(name)) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => File::open(data_dir)?.sync_all(),
    }
}

/// The field that every format of the identity has.
#[derive(Deserialize)]
struct FormatOnly {
    format: u32,
}

/// A data directory, locked until dropped.
#[derive(Debug)]
pub struct Directory {
    path: PathBuf,
    seal: Arc<dyn Seal>,
    wal_segment_bytes: u32,
    lock: File,
}

impl Drop for Directory {
    fn drop(&mut self) {
        // Closing is not enough. A child process that another thread is starting has a copy of the
        // file until it executes its program, and the lock lasts as long as any copy.
        let _ = flock(&self.lock, FlockOperation::Unlock);
    }
}

impl Directory {
    /// Creates the directory if necessary, with access for its owner only, and locks it. A directory of etcd is
    /// rejected: the member would serve an empty store to clients that expect etcd's keys. An interrupted [`exchange`] is finished.
    pub fn open(path: &Path) -> Result<Self, DirectoryError> {
        let failed = |operation| io_error(operation, path);
        let is_etcds = path.join("member/wal").is_dir() || path.join("member/snap").is_dir();
        if is_etcds && !has_identity(path) {
            return Err(DirectoryError::OfEtcd { path: path.into() });
        }
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(path)
            .map_err(failed("creating the data directory"))?;
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .write(true)
            .mode(0o600)
            .open(path.join("LOCK"))
            .map_err(failed("opening the lock of"))?;
        let directory = Self::lock(path, lock, FlockOperation::NonBlockingLockExclusive)?;
        exchange::finish(path)?;
        Ok(directory)
    }

    /// Opens the directory of a stopped member for reading: no member can use it meanwhile. Changes nothing in it.
    pub fn open_stopped(path: &Path) -> Result<Self, DirectoryError> {
        let lock = match File::open(path.join("LOCK")) {
            // A copy of a data directory may have no lock file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => File::open(path),
            opened => opened,
        };
        let lock = lock.map_err(io_error("opening", path))?;
        Self::lock(path, lock, FlockOperation::NonBlockingLockShared)
    }

    fn lock(path: &Path, lock: File, operation: FlockOperation) -> Result<Self, DirectoryError> {
        match flock(&lock, operation) {
            Ok(()) => Ok(Self {
                path: path.to_owned(),
                seal: Arc::new(Plain),
                wal_segment_bytes: wal::Settings::default().segment_bytes,
                lock,
            }),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(DirectoryError::InUse { path: path.into() }),
            Err(error) => Err(io_error("locking", path)(error.into())),
        }
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The log.
    pub fn wal(&self) -> PathBuf {
        self.path.join("wal")
    }

    /// The size of new segments of the log, in bytes.
    pub fn wal_segment_bytes(&self) -> u32 {
        self.wal_segment_bytes
    }

    /// Sets the size of new segments of the log. Existing segments keep theirs.
    pub fn use_wal_segment_bytes(&mut self, bytes: u32) {
        self.wal_segment_bytes = bytes;
    }

    /// Where a damaged log is set aside: on the same file system, so that a rename is enough.
    pub fn damaged_wal(&self, times: u8) -> PathBuf {
        let place = fs::canonicalize(self.wal()).unwrap_or_else(|_| self.wal());
        place.with_file_name(format!("wal.damaged-{times}"))
    }

    /// Places the log in `wal_dir`, unless that is empty, and links to it from the data directory.
    pub fn place_log(&self, wal_dir: &str) -> Result<(), DirectoryError> {
        if wal_dir.is_empty() {
            return Ok(());
        }
        let (link, wal_dir) = (self.wal(), Path::new(wal_dir));
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(wal_dir)
            .map_err(io_error("creating", wal_dir))?;
        let wal_dir = fs::canonicalize(wal_dir).map_err(io_error("looking up", wal_dir))?;
        let wanted = wal_dir.join("wal");
        if link.exists() {
            let found = fs::canonicalize(&link).map_err(io_error("looking up", &link))?;
            if found == wanted {
                return Ok(());
            }
            return Err(DirectoryError::LogElsewhere { found, wanted, link });
        }
        // A link whose target was moved, by hand or with its disk, is replaced below.
        let is_known = fs::symlink_metadata(&link).is_ok() || self.path.join("begun").exists();
        if wanted.exists() && !is_known {
            return Err(DirectoryError::LogOfOtherMember { path: wanted });
        }
        match fs::remove_file(&link) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                return Err(io_error("removing", &link)(error));
            }
            _ => {}
        }
        fs::DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&wanted)
            .map_err(io_error("creating", &wanted))?;
        std::os::unix::fs::symlink(&wanted, &link).map_err(io_error("linking", &link))?;
        File::open(&self.path)
            .and_then(|directory| directory.sync_all())
            .map_err(io_error("flushing", &self.path))
    }

    /// The version store.
    pub fn history(&self) -> PathBuf {
        history_dir(&self.path)
    }

    /// The snapshots.
    pub fn snapshots(&self) -> PathBuf {
        snapshots_dir(&self.path)
    }

    /// The keyring of this member.
    pub fn keyring(&self) -> PathBuf {
        keyring_file(&self.path)
    }

    /// Whether it contains data of a cluster.
    pub fn has_data(&self) -> bool {
        [self.wal(), self.history(), self.snapshots(), parts_dir(&self.snapshots())]
            .iter()
            .any(|path| path.exists())
    }

    /// Encrypts and decrypts the files.
    pub fn seal(&self) -> Arc<dyn Seal> {
        Arc::clone(&self.seal)
    }

    /// Uses the keys of this member from now on. Without them, only data that is not encrypted can be read.
    pub fn use_seal(&mut self, seal: Arc<dyn Seal>) {
        self.seal = seal;
    }

    /// The disk for snapshots, which encrypts them.
    pub fn disk(&self, disk: impl Disk + 'static) -> Arc<dyn Disk> {
        Arc::new(EncryptedDisk::new(Arc::new(disk), self.seal()))
    }

    /// The audit journal of this member.
    pub fn audit_journal(&self) -> PathBuf {
        self.path.join("audit")
    }

    /// The identity of the member; `None` in a new directory. Data without an identity is an error.
    pub fn identity(&self) -> Result<Option<Identity>, DirectoryError> {
        let path = self.path.join("identity");
        let damaged = |what: String| DirectoryError::Damaged { path: self.path.clone(), what };
        match fs::metadata(&path) {
            Ok(found) if found.len() > IDENTITY_BYTES_MAX => {
                return Err(damaged("the file `identity` is too large".into()));
            }
            Ok(_) => {}
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                if self.has_data() {
                    return Err(damaged(
                        "it contains data, but the file `identity` is missing".into(),
                    ));
                }
                return Ok(None);
            }
            Err(error) => return Err(io_error("reading", &path)(error)),
        }
        let bytes = fs::read(&path).map_err(io_error("reading", &path))?;
        if exchange::is_in_progress(&bytes) {
            return Err(DirectoryError::Interrupted { path: self.path.clone() });
        }
        let any: FormatOnly = serde_json::from_slice(&bytes)
            .map_err(|error| damaged(format!("its identity cannot be read: {error}")))?;
        if any.format > NEWEST_FORMAT {
            return Err(DirectoryError::NewerFormat { path: self.path.clone(), found: any.format });
        }
        let identity: Identity = serde_json::from_slice(&bytes)
            .map_err(|error| damaged(format!("its identity cannot be read: {error}")))?;
        if identity.ids().is_none() {
            return Err(damaged("the file `identity` contains invalid ids".into()));
        }
        Ok(Some(identity))
    }

    /// Writes the identity durably. This must happen before anything else is written to the directory.
    pub fn write_identity(&self, identity: &Identity) -> Result<(), DirectoryError> {
        let written = serde_json::to_vec_pretty(identity)
            .map_err(io::Error::other)
            .and_then(|text| write_durably(&self.path, "identity", &text));
        written.map_err(io_error("writing", &self.path.join("identity")))
    }
}

fn io_error(operation: &'static str, path: &Path) -> impl Fn(io::Error) -> DirectoryError {
    let path = path.to_owned();
    move |source| DirectoryError::Io { operation, path: path.clone(), source }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn identity() -> Identity {
        let ids = Ids { cluster: 0xc, member: 0xab, instance: 0xffff_ffff_ffff_ffff };
        Identity::new(ids, "m1", "token", vec!["http://127.0.0.1:2380".into()])
    }

    #[test]
    fn a_directory_of_etcd_is_rejected_and_unchanged() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("member/wal")).unwrap();
        let refused = Directory::open(dir.path()).unwrap_err();
        assert!(matches!(refused, DirectoryError::OfEtcd { .. }));
        assert!(refused.to_string().contains("meridian snapshot restore"));
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn damaged_files_are_found_wherever_they_were_set_aside() {
        let dir = tempfile::tempdir().unwrap();
        let (data, log) = (dir.path().join("data"), dir.path().join("log"));
        for path in [
            data.join("snapshots/7.damaged"),
            data.join("history.damaged-1"),
            log.join("wal.damaged-1"),
            log.join("wal"),
        ] {
            fs::create_dir_all(path).unwrap();
        }
        std::os::unix::fs::symlink(log.join("wal"), data.join("wal")).unwrap();
        let found = damaged_names(&data);
        assert_eq!(found, ["7.damaged", "history.damaged-1", "wal.damaged-1"]);
        assert!(damaged_names(&dir.path().join("missing")).is_empty());
    }

    #[test]
    fn an_identity_file_is_unchanged_after_writing_and_reading() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(&dir.path().join("a/b")).unwrap();
        assert_eq!(directory.identity().unwrap(), None);
        directory.write_identity(&identity()).unwrap();
        let read = directory.identity().unwrap().unwrap();
        assert_eq!(read, identity());
        assert_eq!(read.ids().unwrap().member, 0xab);
    }

    #[test]
    fn a_directory_is_locked_by_one_process() {
        let dir = tempfile::tempdir().unwrap();
        let first = Directory::open(dir.path()).unwrap();
        let error = Directory::open(dir.path()).unwrap_err().to_string();
        assert!(error.contains("in use"), "{error}");
        let error = Directory::open_stopped(dir.path()).unwrap_err().to_string();
        assert!(error.contains("in use"), "{error}");
        drop(first);
        let readers = [(); 2].map(|()| Directory::open_stopped(dir.path()).unwrap());
        assert!(Directory::open(dir.path()).is_err());
        drop(readers);
        Directory::open(dir.path()).unwrap();
    }

    #[test]
    fn newer_formats_damage_and_orphaned_data_have_different_errors() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let path = dir.path().join("identity");
        let error = |directory: &Directory| directory.identity().unwrap_err().to_string();
        fs::write(&path, "{\"format\": 9, \"something\": 1}").unwrap();
        assert!(error(&directory).contains("newer version"));
        fs::write(&path, "{\"format\": 1}").unwrap();
        assert!(error(&directory).contains("cannot be read"));
        fs::write(&path, [0xff; 10]).unwrap();
        assert!(error(&directory).contains("cannot be read"));
        fs::remove_file(&path).unwrap();
        fs::create_dir(directory.wal()).unwrap();
        assert!(error(&directory).contains("identity"));
    }

    #[test]
    fn a_copy_of_the_lock_in_a_child_process_does_not_keep_the_directory_locked() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let _inherited = directory.lock.try_clone().unwrap();
        assert!(matches!(Directory::open(dir.path()), Err(DirectoryError::InUse { .. })));

        drop(directory);
        Directory::open(dir.path()).unwrap();
    }
}
