//! Opens the log of a data directory, and loads the state machine from the newest intact state that the log continues
//! ([`stored_state`]). raft then replays the log.
//!
//! The history is never the only copy of data, so a damaged history is repaired here automatically. If the log is damaged, or begins after
//! every available state, the result is [`Opened::Damaged`], and [`crate::run::recovery`] continues.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_member::directory::Directory;
use meridian_raft::MemberStorage;
use meridian_storage::disk::{Disk, OsDisk};
use meridian_storage::fault::Fault;
use meridian_storage::machine::Machine;
use meridian_storage::stored_state::{self, SnapshotDirectory};
use meridian_storage::wal::{self, Wal};
use meridian_storage::{history, snapshot};
use meridian_store::revision::LogId;

use crate::run::member::OnFault;

/// The reserve is at most this part of a disk. On a small one, a member could not accept writes otherwise, even without data.
const RESERVE_PART: u64 = 4;

/// The result of opening a data directory.
pub enum Opened {
    /// The log and the state are intact.
    Intact(Box<MemberStorage>),
    /// The log is damaged, or the state before its first entry is lost. Nothing was changed.
    Damaged(Fault),
}

/// Opens a data directory. Reads and verifies all data; blocks.
pub fn open(directory: &Directory, on_fault: &OnFault) -> Result<Opened, Fault> {
    let disk = disk();
    let log = wal::Settings {
        on_fault: Arc::clone(on_fault),
        segment_bytes: directory.wal_segment_bytes(),
        reserve_bytes: reserve_bytes(&directory.wal(), directory),
        ..wal::Settings::default()
    };
    let opened = Wal::open(Arc::clone(&disk), directory.seal(), &directory.wal(), log);
    let (wal, recovered) = match opened {
        Ok(opened) => opened,
        Err(damage) if damage.is_damage() => return Ok(Opened::Damaged(damage)),
        Err(fault) => return Err(fault),
    };
    disk.create_dir_all(&directory.snapshots())?;
    let purged = recovered.purged.unwrap_or_default();
    let Some(machine) = load(directory, purged, on_fault)? else {
        wal.close();
        return Ok(Opened::Damaged(Fault::Inconsistent {
            what: format!(
                "the log begins after {purged}, but neither a snapshot nor the version store reaches that position"
            ),
        }));
    };
    tracing::info!(
        applied = %machine.applied(),
        last = %recovered.last.unwrap_or_default(),
        "state loaded; the log is replayed from there"
    );
    Ok(Opened::Intact(Box::new(MemberStorage {
        disk: directory.disk(OsDisk::new()),
        wal,
        recovered,
        machine,
        snapshots: directory.snapshots(),
    })))
}

/// The disk of a member: files of the operating system.
pub fn disk() -> Arc<dyn Disk> {
    Arc::new(OsDisk::new())
}

/// The newest intact snapshot of a directory.
pub fn newest_snapshot(directory: &Directory) -> Option<PathBuf> {
    let disk = directory.disk(OsDisk::new());
    let files = snapshot::list(disk.as_ref(), &directory.snapshots()).ok()?;
    let verifies = |path: &PathBuf| snapshot::verify(disk.as_ref(), path).is_ok();
    files.into_iter().map(|file| file.path).find(verifies)
}

/// Loads the newest intact state. `None` if it does not include `purged`, the last position that was removed from the log.
pub fn load(
    directory: &Directory,
    purged: LogId,
    on_fault: &OnFault,
) -> Result<Option<Machine>, Fault> {
    let settings = history::Settings {
        disk: disk(),
        on_fault: Arc::clone(on_fault),
        reserve_bytes: reserve_bytes(&directory.history(), directory),
        ..history::Settings::default()
    };
    let (disk, path) = (directory.disk(OsDisk::new()), directory.snapshots());
    let snapshots = SnapshotDirectory { disk: &*disk, path: &path };
    stored_state::load(&directory.history(), settings, directory.seal(), snapshots, purged)
}

/// The free space below which the disk of a part of a data directory counts as full, in bytes.
fn reserve_bytes(part: &Path, directory: &Directory) -> u64 {
    let disk = rustix::fs::statvfs(part).or_else(|_| rustix::fs::statvfs(directory.path()));
    let size = disk.map_or(u64::MAX, |disk| disk.f_blocks.saturating_mul(disk.f_frsize));
    // Some file systems report no size.
    if size == 0 { history::RESERVE_BYTES } else { history::RESERVE_BYTES.min(size / RESERVE_PART) }
}
