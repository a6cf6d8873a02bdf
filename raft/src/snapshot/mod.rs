//! Snapshots: when they are created, where they are stored, how they are sent and received.
//!
//! When the log has grown enough, or when that frees space on a full disk, a snapshot is created from a frozen view on a separate thread while writes continue.
//! openraft learns of it when it is on disk, and only then purges the log up to it. If it cannot be created (for
//! example because the disk is full), nothing is lost: the log remains, and the member tries again.
//!
//! A snapshot from the leader has a temporary name until all of it is received and verified; only then is it installed.
//!
//! Before a snapshot is written, the full tiles of the audit trails are sealed into parts, to which
//! it only refers. [`crate::audit_parts`] maintains and fetches them.

mod sealing;

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_core::revision::LogId;
use meridian_storage::audit::parts_dir;
use meridian_storage::disk::Disk;
use meridian_storage::disk::paced::{Pace, PacedFile};
use meridian_storage::fault::Fault;
use meridian_storage::history::Pin;
use meridian_storage::machine::{Frozen, Machine};
use meridian_storage::snapshot::{self, SnapshotFile};
use meridian_storage::store::Store;
use parking_lot::Mutex;

use crate::encoding;
use crate::metrics;
use crate::runtime;
use crate::tick::sleep_about;
use crate::type_config::{self, CommittedLeaderId, Membership, SnapshotMeta};

/// The interval for checking the size of the log.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after a snapshot could not be created.
const RETRY: Duration = Duration::from_secs(30);

/// On a full disk, a snapshot must free at least this many bytes.
const FREED_BYTES_MIN: u64 = 1 << 20;
/// A snapshot of this size is not replaced early by one that frees little space, in bytes.
const LARGE_BYTES: u64 = 32 << 20;

/// The machine, shared by applying, reclaiming and snapshots. The lock is held for one batch at most.
pub type SharedMachine = Arc<Mutex<Machine>>;

/// openraft's snapshot: metadata and file.
pub type Snapshot = openraft::Snapshot<CommittedLeaderId, Membership, SnapshotData>;

/// A snapshot on disk, as openraft passes it around.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SnapshotData(SnapshotFile);

impl SnapshotData {
    /// The position of the state in the snapshot.
    pub fn applied(&self) -> LogId {
        self.0.applied
    }
}

/// The snapshots of a member. Clones share their state.
#[derive(Clone)]
pub struct Snapshots {
    inner: Arc<Inner>,
}

struct Inner {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    cluster: u64,
    store: Store,
    current: Mutex<Option<StoredSnapshot>>,
    /// The growth of the log since the last snapshot, in bytes.
    log_growth: AtomicU64,
    /// Whether a new snapshot is needed at once because the newest one is damaged or missing.
    needed: AtomicBool,
    /// Why the snapshot that is due could not be created.
    failure: Mutex<Option<Fault>>,
    /// Held while a part is sealed, so that no two tasks seal the same records.
    sealing: tokio::sync::Mutex<()>,
    /// Why the parts of the audit trails could not be maintained.
    parts_failure: Mutex<Option<Fault>>,
}

/// A snapshot file with the membership at its position.
#[derive(Clone)]
struct StoredSnapshot {
    file: SnapshotFile,
    membership: Option<Bytes>,
}

impl StoredSnapshot {
    fn to_openraft(&self) -> Result<Snapshot, Fault> {
        let last_membership = encoding::decode_stored_membership(self.membership.as_ref())
            .map_err(|error| Fault::Inconsistent { what: error.to_string() })?;
        let last_log_id = type_config::to_raft(self.file.applied);
        let meta = SnapshotMeta { last_log_id, last_membership };
        Ok(openraft::Snapshot { meta, snapshot: SnapshotData(self.file.clone()) })
    }
}

/// When a snapshot is created.
pub struct Due {
    /// After the log has grown by this many bytes, or later if the last snapshot is large.
    pub log_bytes: u64,
    /// The free disk space, in bytes, if the disk is full.
    pub free_bytes_if_full: Box<dyn Fn() -> Option<u64> + Send + Sync>,
}

/// A snapshot file for a backup.
#[derive(Clone, Debug)]
pub struct BackupSource {
    pub disk: Arc<dyn Disk>,
    pub file: SnapshotFile,
}

/// A frozen view, and the pin that keeps its versions in history.
pub struct View {
    frozen: Frozen,
    pin: Pin,
    machine: SharedMachine,
}

impl View {
    fn of(store: &Store, machine: SharedMachine) -> Self {
        // The pin must come first, so that history keeps everything that the view needs.
        let pin = store.history().pin();
        let frozen = machine.lock().freeze();
        Self { frozen, pin, machine }
    }
}

impl Inner {
    /// Requests a new snapshot if reading one has failed because it is damaged or missing.
    fn replace_if_lost(&self, file: &SnapshotFile, fault: &Fault) -> Result<(), Fault> {
        if fault.is_damage() {
            // First, because the new one can get the same name.
            snapshot::move_aside(&*self.disk, &self.dir, file, fault)?;
        }
        self.needed.fetch_or(fault.is_damage() || fault.is_not_found(), Ordering::Relaxed);
        Ok(())
    }
}

impl Snapshots {
    /// Opens the snapshots in a directory. If the newest valid one is ahead of the machine, the machine loads its
    /// state. Blocks.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: PathBuf,
        cluster: u64,
        machine: &mut Machine,
    ) -> Result<Self, Fault> {
        snapshot::delete_obsolete(&*disk, &dir)?;
        let mut current = None;
        if let Some(file) = snapshot::latest(&*disk, &dir)? {
            current = Self::load_newest(&disk, &dir, machine, file)?;
        }
        let store = machine.store();
        store.audit_parts().attach(Arc::clone(&disk), parts_dir(&dir))?;
        store.audit_parts().delete_obsolete()?;
        let current = Mutex::new(current);
        let grown = AtomicU64::new(0);
        let wanted = AtomicBool::new(false);
        let inner = Inner {
            disk,
            dir,
            cluster,
            store,
            current,
            log_growth: grown,
            needed: wanted,
            failure: Mutex::default(),
            sealing: tokio::sync::Mutex::default(),
            parts_failure: Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    fn load_newest(
        disk: &Arc<dyn Disk>,
        dir: &std::path::Path,
        machine: &mut Machine,
        newest: SnapshotFile,
    ) -> Result<Option<StoredSnapshot>, Fault> {
        let membership = machine.membership();
        let unchanged = encoding::decode_stored_membership(membership.as_ref())
            .ok()
            .and_then(|stored| stored.log_id().as_ref().map(type_config::to_domain))
            .is_some_and(|at| at.index <= newest.applied.index);
        if newest.applied <= machine.applied() && unchanged {
            // The snapshot does not have to be read: its membership is the machine's.
            return Ok(Some(StoredSnapshot { file: newest, membership }));
        }
        let Some((file, mut rows)) = snapshot::open_latest(&**disk, dir)? else {
            return Ok(None);
        };
        let membership = rows.membership();
        if file.applied > machine.applied() {
            tracing::info!(applied = %file.applied, "loading the state of a snapshot");
            machine.store().history().reset(&mut rows)?;
            machine.install(&mut rows)?;
        }
        Ok(Some(StoredSnapshot { file, membership }))
    }

    /// Records that the log has grown.
    pub fn log_grew(&self, bytes: u64) {
        self.inner.log_growth.fetch_add(bytes, Ordering::Relaxed);
    }

    /// The position of the newest snapshot; zero if there is none.
    pub fn applied(&self) -> LogId {
        self.inner.current.lock().as_ref().map(|snapshot| snapshot.file.applied).unwrap_or_default()
    }

    /// The newest snapshot with openraft's metadata.
    pub fn current(&self) -> Result<Option<Snapshot>, Fault> {
        self.inner.current.lock().as_ref().map(StoredSnapshot::to_openraft).transpose()
    }

    /// The newest snapshot for a backup.
    pub fn backup_source(&self) -> Result<BackupSource, Fault> {
        let current = self.inner.current.lock();
        let missing = || Fault::Inconsistent { what: "there is no snapshot".into() };
        Ok(BackupSource {
            disk: Arc::clone(&self.inner.disk),
            file: current.as_ref().ok_or_else(missing)?.file.clone(),
        })
    }

    /// Freezes the current state for a snapshot. Waits while long audit trails are being sealed,
    /// because a view keeps their rows in the version store.
    pub async fn view(&self, machine: &SharedMachine) -> Result<View, Fault> {
        self.seal_finished(machine).await?;
        let (inner, machine) = (self.inner.clone(), machine.clone());
        run_blocking(move || Ok(View::of(&inner.store, machine))).await
    }

    /// Creates a snapshot from a view.
    pub async fn build(&self, mut view: View) -> Result<Snapshot, Fault> {
        let grown = self.inner.log_growth.load(Ordering::Relaxed);
        let timer = metrics::SNAPSHOT_SECONDS.start_timer();
        let inner = self.inner.clone();
        let created = run_blocking(move || {
            let Inner { disk, dir, cluster, store, .. } = &*inner;
            view.frozen.seal(store.audit_parts(), &view.pin)?;
            let file = snapshot::write(&**disk, dir, *cluster, &view.frozen, &view.pin)?;
            snapshot::remove_old(&**disk, dir)?;

            // An erasure relies on a new snapshot for removing the data of a deleted tenant.
            view.frozen.delete_orphaned(store.audit_parts())?;
            let membership = view.frozen.membership.clone();
            view.release_sealed();
            Ok(StoredSnapshot { file, membership })
        })
        .await?;
        timer.observe_duration();
        // Another snapshot may have been built or installed meanwhile, and has then lowered the count already.
        let rest = |growth: u64| growth.saturating_sub(grown);
        self.inner.log_growth.update(Ordering::Relaxed, Ordering::Relaxed, rest);
        self.inner.needed.store(false, Ordering::Relaxed);
        self.set_current(&created);
        created.to_openraft()
    }

    /// Replaces the state with that of a snapshot. Returns the position of the new state.
    pub async fn install(
        &self,
        data: &SnapshotData,
        machine: &SharedMachine,
    ) -> Result<LogId, Fault> {
        let (inner, file, machine) = (self.inner.clone(), data.0.clone(), machine.clone());
        let installed = run_blocking(move || {
            let Inner { disk, dir, cluster, .. } = &*inner;
            let mut rows = snapshot::open_received(&**disk, &file.path)?;
            if rows.cluster() != *cluster {
                let what = format!("received a snapshot of cluster {:x}", rows.cluster());
                return Err(Fault::Inconsistent { what });
            }
            // No entry may be applied in between: history and machine must change together.
            let mut machine = machine.lock();
            inner.store.history().reset(&mut rows)?;
            machine.install(&mut rows)?;
            drop(machine);
            snapshot::remove_old(&**disk, dir)?;
            Ok(StoredSnapshot { file, membership: rows.membership() })
        })
        .await?;
        self.inner.log_growth.store(0, Ordering::Relaxed);
        self.set_current(&installed);
        Ok(installed.file.applied)
    }

    /// Deletes the snapshots before a log index, but never the newest one.
    pub async fn remove_before(&self, index: u64) {
        let inner = self.inner.clone();
        let removed = run_blocking(move || {
            let newest = snapshot::latest(&*inner.disk, &inner.dir)?;
            let index = index.min(newest.map_or(0, |file| file.applied.index));
            snapshot::remove_before(&*inner.disk, &inner.dir, index)
        });
        if let Err(fault) = removed.await {
            tracing::debug!(%fault, "could not delete an old snapshot; the next snapshot deletes it");
        }
    }

    /// Makes a snapshot the current one unless the current one is newer.
    fn set_current(&self, snapshot: &StoredSnapshot) {
        let mut current = self.inner.current.lock();
        if current.as_ref().is_none_or(|now| now.file.applied <= snapshot.file.applied) {
            *current = Some(snapshot.clone());
        }
    }

    /// Verifies a snapshot and opens it for sending; it may have been stored for a long time. A damaged one is moved
    /// aside, and a new one is created; the caller must then try again.
    pub async fn outgoing(&self, data: &SnapshotData) -> Result<snapshot::Outgoing, Fault> {
        let (inner, file) = (self.inner.clone(), data.0.clone());
        run_blocking(move || {
            // Opened first, because a newer snapshot may replace it during the verification.
            let opened = snapshot::Outgoing::open(&*inner.disk, &file)
                .and_then(|outgoing| snapshot::verify(&*inner.disk, &file.path).map(|_| outgoing));
            opened.or_else(|fault| inner.replace_if_lost(&file, &fault).and(Err(fault)))
        })
        .await
    }

    /// Verifies the newest snapshot. A damaged one is moved aside, and a new one is created. Blocks.
    pub fn verify_newest(&self, pace: &Pace) -> Result<(), Fault> {
        let newest = || self.inner.current.lock().as_ref().map(|snapshot| snapshot.file.clone());
        let Some(file) = newest() else {
            return Ok(());
        };
        let paced = |file| PacedFile { file, pace: Arc::clone(pace) };
        let opened = self.inner.disk.open(&file.path).map(paced);
        match opened.and_then(|opened| snapshot::verify_file(&opened)) {
            Err(fault) if newest().as_ref() == Some(&file) => {
                self.inner.replace_if_lost(&file, &fault).and(Err(fault))
            }
            _ => Ok(()),
        }
    }

    /// Starts to receive a snapshot of this size from the leader.
    pub async fn receive(&self, bytes: u64) -> Result<Incoming, Fault> {
        let inner = self.inner.clone();
        run_blocking(move || {
            snapshot::check_space(
                &*inner.disk,
                &inner.dir,
                bytes,
                inner.store.history().reserve_bytes(),
            )?;
            let file = snapshot::Incoming::begin(inner.disk.clone(), &inner.dir)?;
            Ok(Incoming { file, expected: bytes })
        })
        .await
    }

    fn is_due(&self, due: &Due) -> bool {
        let Inner { store, current, needed, log_growth, .. } = &*self.inner;
        let last_bytes = current.lock().as_ref().map_or(0, |snapshot| snapshot.file.bytes);
        let growth = log_growth.load(Ordering::Relaxed);
        if needed.load(Ordering::Relaxed) {
            return true;
        }
        let Some(free_bytes) = (due.free_bytes_if_full)() else {
            return growth >= due.log_bytes
                && is_worthwhile(growth, last_bytes, store.history().size_of_versions());
        };
        // It must fit, and replace more than it needs. After a compaction, that takes a moment.
        let bytes = store.history().size_of_rows();
        let needed = bytes + bytes / 4;
        let has_changed = store.applied() > self.applied() && !store.is_reclaiming();
        has_changed && needed < free_bytes && needed + FREED_BYTES_MIN < growth + last_bytes
    }

    /// Why the snapshot that is due could not be created.
    pub fn failure(&self) -> Option<Fault> {
        self.inner.failure.lock().clone()
    }

    /// Creates snapshots whenever they are due, until the state turns out to be inconsistent. `made` is called after
    /// each snapshot, `broken` in that case.
    pub async fn create_when_due<F, G>(
        self,
        machine: SharedMachine,
        due: Due,
        made: impl Fn() -> F,
        broken: impl Fn() -> G,
    ) where
        F: Future<Output = ()>,
        G: Future<Output = ()>,
    {
        loop {
            sleep_about(CHECK_INTERVAL).await;
            if !self.is_due(&due) {
                *self.inner.failure.lock() = None;
                continue;
            }
            let result = match self.view(&machine).await {
                Ok(view) => self.build(view).await,
                Err(fault) => Err(fault),
            };
            *self.inner.failure.lock() = result.as_ref().err().cloned();
            match result {
                Ok(_) => made().await,
                Err(fault @ Fault::Inconsistent { .. }) => {
                    tracing::error!(%fault, "the state of this member is inconsistent; it serves no requests");
                    broken().await;
                    return;
                }
                // The leader has sent a newer one.
                Err(Fault::Replaced) => {}
                Err(fault) => {
                    tracing::error!(%fault, "could not create a snapshot; the log grows until this succeeds");
                    tokio::time::sleep(RETRY).await;
                }
            }
        }
    }
}

/// Whether a snapshot of `next_bytes` is worth writing, after the log has grown by `growth` bytes since one of `last_bytes`.
///
/// Each snapshot writes all versions again. Large values without a compaction need as much space there as in the log, so such a snapshot
/// waits four times as long. Each value is then written to snapshots 1.5 times instead of 3 times.
fn is_worthwhile(growth: u64, last_bytes: u64, next_bytes: u64) -> bool {
    let freed = (last_bytes + growth).saturating_sub(next_bytes);
    let can_wait = last_bytes >= LARGE_BYTES && freed < growth / 16;
    growth >= if can_wait { last_bytes * 2 } else { last_bytes / 2 }
}

/// A snapshot that is being received. Its file is removed if this is dropped before [`Incoming::finish`].
pub struct Incoming {
    file: snapshot::Incoming,
    expected: u64,
}

impl Incoming {
    /// Appends a chunk. Chunks must arrive in order and must not exceed the announced size.
    pub async fn append(mut self, offset: u64, data: Bytes) -> Result<Self, Fault> {
        let end = offset.saturating_add(data.len() as u64);
        if end > self.expected {
            let what = "a snapshot is larger than announced".into();
            return Err(Fault::Inconsistent { what });
        }
        run_blocking(move || {
            self.file.append(offset, &data)?;
            Ok(self)
        })
        .await
    }

    /// Completes the snapshot after the last chunk: flushes and verifies the file and gives it its final name.
    pub async fn finish(self) -> Result<SnapshotData, Fault> {
        let Self { file: taken, expected } = self;
        if taken.written() != expected {
            return Err(Fault::Inconsistent {
                what: "a snapshot is smaller than announced".into(),
            });
        }
        run_blocking(move || taken.finish()).await.map(SnapshotData)
    }
}

/// Runs blocking work on a thread where blocking is allowed.
pub async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Fault> + Send + 'static,
) -> Result<T, Fault> {
    match runtime::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => {
            Err(Fault::Poisoned { part: "the snapshot thread", cause: error.to_string() })
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_storage::disk::OsDisk;
    use meridian_storage::{history, machine};

    use super::*;

    #[tokio::test]
    async fn no_snapshot_is_due_after_two_have_overlapped() {
        let dir = tempfile::tempdir().unwrap();
        let history = history::History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history, machine::Settings::default());
        let disk = Arc::new(OsDisk::new());
        let snapshots = Snapshots::open(disk, dir.path().into(), 1, &mut machine).unwrap();
        let machine = Arc::new(Mutex::new(machine));
        let due = Due { log_bytes: 10, free_bytes_if_full: Box::new(|| None) };
        snapshots.log_grew(10);
        assert!(snapshots.is_due(&due));
        let view = async || snapshots.view(&machine).await.unwrap();
        let (first, second) = (view().await, view().await);
        tokio::try_join!(snapshots.build(first), snapshots.build(second)).unwrap();
        assert!(!snapshots.is_due(&due));
    }

    #[test]
    fn a_large_snapshot_waits_longer_if_it_frees_no_space() {
        let is_due =
            |growth: u64, last: u64, next: u64| is_worthwhile(growth << 20, last << 20, next << 20);
        assert!(!is_due(49, 100, 1));
        assert!(is_due(50, 100, 140));
        assert!(!is_due(199, 100, 299));
        assert!(is_due(200, 100, 300));
        assert!(is_due(5, 10, 15));
    }

    #[test]
    fn on_a_full_disk_a_snapshot_is_only_due_if_it_frees_enough() {
        let dir = tempfile::tempdir().unwrap();
        let history = history::History::in_memory(history::Settings::default()).unwrap();
        let mut machine = Machine::new(history, machine::Settings::default());
        let disk = Arc::new(OsDisk::new());
        let snapshots = Snapshots::open(disk, dir.path().into(), 1, &mut machine).unwrap();
        machine.advance(LogId { term: 1, index: 1 });
        machine.publish();

        let due = Due { log_bytes: 10, free_bytes_if_full: Box::new(|| Some(1 << 30)) };
        snapshots.log_grew(FREED_BYTES_MIN / 2);
        assert!(!snapshots.is_due(&due));
        snapshots.log_grew(FREED_BYTES_MIN);
        assert!(snapshots.is_due(&due));
    }
}
