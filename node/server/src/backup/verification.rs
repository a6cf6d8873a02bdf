//! Verifies a full backup: restores it into a copy, replays the archived log, and compares the state hashes.
//!
//! The copy has its own version store in [`SCRATCH`] and serves nobody. It needs as much memory as the state of the
//! member, and disk space, so nothing is restored if either may not be sufficient.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use meridian_archive::full::{Full, download};
use meridian_archive::log::{Entries, LogReader, Point, Until};
use meridian_archive::{Archive, ArchiveError};
use meridian_keyring::SlotTable;
use meridian_member::threads::at_low_priority;
use meridian_raft::offline;
use meridian_runtime::task;
use meridian_storage::disk::{Disk, EncryptedDisk, OsDisk};
use meridian_storage::fault::Fault;
use meridian_storage::history::{self, History};
use meridian_storage::machine::{self, Machine};
use meridian_storage::seal::Seal;
use meridian_storage::snapshot::{self, SnapshotFile};
use meridian_store::revision::LogId;

use super::error::BackupError;
use super::secrets::slot_table;

/// The directory of the copy in the data directory. It is deleted before and after each verification.
pub(super) const SCRATCH: &str = "backup-verification";

/// The memory of a state in relation to the size of its snapshot, rounded up.
const MEMORY_PER_SNAPSHOT_BYTE: u64 = 3;

/// Consecutive points with the same key slots.
pub(super) struct Span {
    pub first: Point,
    pub last: Point,
    /// `None` if the cluster had no keys.
    pub slots: Option<SlotTable>,
}

/// Deletes what a verification left behind when the process was killed.
pub(super) fn delete_remains(scratch: &Path) {
    Scratch(scratch.to_owned()).delete();
}

/// Restores a full backup and the log after it. Returns the last entry that was replayed. `seal` encrypts the copy.
/// The restored points are added to `spans`, also those before an error.
pub(super) async fn verify(
    archive: &Archive,
    full: &Full,
    until: Until,
    scratch: &Path,
    seal: Arc<dyn Seal>,
    spans: &mut Vec<Span>,
) -> Result<LogId, BackupError> {
    check_memory(full)?;
    let directory = Scratch::create(scratch)?;
    let expected = full.contents(archive.keys())?.state_hash;
    let disk = EncryptedDisk::new(Arc::new(OsDisk::new()), Arc::clone(&seal));
    snapshot::check_space(&disk, scratch, content_bytes(full), history::RESERVE_BYTES)?;
    let disk: Arc<dyn Disk> = Arc::new(disk);
    let snapshots = scratch.join("snapshots");
    let file = download(archive, full, Arc::clone(&disk), snapshots).await?;
    let history = scratch.join("history");
    let mut machine = blocking(move || load(disk.as_ref(), &seal, &file, &history)).await?;
    if machine.digest().hash != expected {
        let index = machine.applied().index;
        return Err(BackupError::OtherState { index });
    }
    add_point(spans, full.point(), &machine);

    let start = full.manifest.applied.index;
    let anchor = full.manifest.log.tail();
    let mut log = LogReader::open(archive, start, anchor, until).await?;
    while let Some(entries) = log.next().await? {
        let time_ms = entries.time_ms;
        machine = blocking(move || replay(machine, &entries)).await?;
        add_point(spans, Point { log_id: machine.applied(), time_ms }, &machine);
    }
    let applied = machine.applied();
    // The version store ends its threads, which blocks. Its files are deleted after that.
    blocking(move || {
        drop(machine);
        drop(directory);
        Ok(())
    })
    .await?;
    Ok(applied)
}

fn add_point(spans: &mut Vec<Span>, point: Point, machine: &Machine) {
    let slots = slot_table(&machine.store());
    match spans.last_mut() {
        Some(span) if span.slots == slots => span.last = point,
        _ => spans.push(Span { first: point, last: point, slots }),
    }
}

fn load(
    disk: &dyn Disk,
    seal: &Arc<dyn Seal>,
    file: &SnapshotFile,
    history: &Path,
) -> Result<Machine, BackupError> {
    let mut rows = snapshot::open(disk, &file.path)?;
    let settings = history::Settings::temporary();
    let (history, _) = History::open(history, settings, Arc::clone(seal))?;
    history.reset(&mut rows)?;
    let settings = machine::Settings { is_copy: true, ..machine::Settings::default() };
    Ok(Machine::load(&mut rows, history, settings)?)
}

/// Applies entries, and compares the state with the hashes that the cluster had.
fn replay(mut machine: Machine, entries: &Entries) -> Result<Machine, BackupError> {
    for entry in &entries.entries {
        offline::apply(entry, &mut machine)?;
        let index = entry.log_id.index;
        let stated = entries.digests.iter().find(|at| at.applied == entry.log_id);
        if stated.is_some_and(|stated| *stated != machine.digest()) {
            return Err(BackupError::OtherState { index });
        }
    }
    machine.publish();
    Ok(machine)
}

/// Runs work that reads files or computes, on a thread with a low priority.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackupError> + Send + 'static,
) -> Result<T, BackupError> {
    let done = task::spawn_blocking(|| at_low_priority(work)).await;
    done.map_err(|_| ArchiveError::Interrupted)?
}

/// The directory of the copy. Dropping it deletes it.
struct Scratch(PathBuf);

impl Scratch {
    fn create(path: &Path) -> Result<Self, BackupError> {
        let scratch = Self(path.to_owned());
        scratch.delete();
        std::fs::create_dir_all(path)
            .map_err(|error| Fault::io("create the directory for verification", path, error))?;
        Ok(scratch)
    }

    fn delete(&self) {
        match std::fs::remove_dir_all(&self.0) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                tracing::warn!(path = %self.0.display(), %error, "cannot delete a restored copy");
            }
            _ => {}
        }
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.delete();
    }
}

/// The size of the snapshot file.
fn content_bytes(full: &Full) -> u64 {
    full.manifest.parts.iter().map(|part| part.content_bytes).fold(0, u64::saturating_add)
}

/// Fails if restoring the backup could exhaust the memory, which would stop this member.
fn check_memory(full: &Full) -> Result<(), BackupError> {
    let needed = content_bytes(full).saturating_mul(MEMORY_PER_SNAPSHOT_BYTE);
    match available_memory() {
        Some(available) if available / 2 < needed => {
            Err(BackupError::Memory { needed: needed >> 20, available: available >> 20 })
        }
        _ => Ok(()),
    }
}

/// The memory that this process can still use, in bytes. `None` if the system does not report it.
fn available_memory() -> Option<u64> {
    let read = |path: &str| std::fs::read_to_string(path).ok();
    let number = |text: String| text.trim().parse::<u64>().ok();
    let system = read("/proc/meminfo").as_deref().and_then(available_in);
    // The limit of a container.
    let limit = read("/sys/fs/cgroup/memory.max").and_then(number);
    let used = read("/sys/fs/cgroup/memory.current").and_then(number);
    let container = limit.zip(used).map(|(max, used)| max.saturating_sub(used));
    system.into_iter().chain(container).min()
}

/// Reads `MemAvailable` from `/proc/meminfo`.
fn available_in(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find(|l| l.starts_with("MemAvailable:"))?;
    let kib: u64 = line.split_whitespace().nth(1)?.parse().ok()?;
    Some(kib << 10)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_available_memory_is_read_from_the_system() {
        let meminfo = "MemTotal:       24 kB\nMemAvailable:       2048 kB\n";
        assert_eq!(available_in(meminfo), Some(2 << 20));
        assert_eq!(available_in("MemTotal: 24 kB"), None);
    }
}
