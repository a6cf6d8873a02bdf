//! Disk space: released space, copies without dropped versions, and a full disk.

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use meridian_core::name::TenantId;
use parking_lot::Mutex;

use super::damage::copy;
use super::naive::{BatchGenerator, Naive, small_settings};
use crate::backend::memory::Memory;
use crate::backend::{Backend, Edit, RowVisitor};
use crate::disk::{Disk, File, Lock, OsDisk};
use crate::fault::Fault;
use crate::history::{History, Settings};
use crate::seal::Plain;

#[test]
fn the_space_of_dropped_versions_is_released() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let settings = || Settings { segment_bytes_min: 256 << 10, ..small_settings() };
    let (history, _) = History::open(&dir, settings(), Arc::new(Plain)).unwrap();
    let mut generator = BatchGenerator::new(1);
    generator.value_bytes = 4000;
    let mut naive = Naive::default();
    let size = |history: &History| history.shared().state.lock().backend.size_on_disk().unwrap();
    let mut written = 0;
    for round in 0..200 {
        let batch = generator.batch(TenantId(1), 40);
        let values = batch.created.iter().filter_map(|(_, row)| row.after.as_ref());
        written += values.map(|kv| kv.value.len() as u64).sum::<u64>();
        naive.absorb(&batch);
        history.submit(batch);
        let batch = generator.compact(TenantId(1));
        naive.absorb(&batch);
        history.submit(batch);
        if round % 4 == 0 {
            history.flush().unwrap();
        }
    }
    history.flush().unwrap();
    assert!(size(&history) < written / 4, "{} of {written} bytes", size(&history));
    naive.check(&history);
    drop(history);
    let (_history, rows) = History::open(&dir, settings(), Arc::new(Plain)).unwrap();
    assert_eq!(Naive::of(rows.unwrap().as_mut()), naive);
}

/// Otherwise most dropped versions are removed before a purge.
fn without_rewrites() -> Settings {
    Settings { dead_rows_threshold: u64::MAX, ..small_settings() }
}

/// The number of dropped versions in the files.
fn dead(history: &History) -> u64 {
    let state = history.shared().state.lock();
    state.index.as_ref().unwrap().totals().dead
}

/// Writes and drops versions until some of these are in the files.
fn drop_versions(history: &History, generator: &mut BatchGenerator, naive: &mut Naive) {
    for round in 0.. {
        for batch in [generator.batch(TenantId(1), 40), generator.compact(TenantId(1))] {
            naive.absorb(&batch);
            history.submit(batch);
        }
        history.flush().unwrap();
        if dead(history) > 0 {
            return;
        }
        assert!(round < 1_000, "no version was dropped");
    }
}

fn until(what: &str, is_met: impl Fn() -> bool) {
    for round in 0.. {
        if is_met() {
            return;
        }
        assert!(round < 6_000, "never {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn a_purge_removes_all_dropped_versions_from_the_files() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let (history, _) = History::open(&dir, without_rewrites(), Arc::new(Plain)).unwrap();
    let (mut generator, mut naive) = (BatchGenerator::new(1), Naive::default());
    drop_versions(&history, &mut generator, &mut naive);
    let pin = history.pin();
    history.purge(70);
    drop(pin);
    until("purged", || history.purged() == 70);
    assert_eq!(dead(&history), 0);
    naive.check(&history);
    drop_versions(&history, &mut generator, &mut naive);
    drop(history);

    let (history, _) = History::open(&dir, without_rewrites(), Arc::new(Plain)).unwrap();
    assert_eq!(history.purged(), 70, "also after a restart");
    naive.check(&history);
    history.reset(&mut naive.clone()).unwrap();
    assert_eq!(history.purged(), naive.applied.index, "it has only what a snapshot contains");
}

/// Before the copy, there is either too little space for it, or other files take the space meanwhile.
#[test]
fn a_purge_without_disk_space_is_finished_later() {
    for is_full_meanwhile in [false, true] {
        let parent = tempfile::tempdir().unwrap();
        let dir = parent.path().join("versions");
        let disk = LimitedDisk::new(u64::MAX);
        let (available, is_full) = (Arc::clone(&disk.available), Arc::clone(&disk.is_full));
        let settings = Settings { disk: Arc::new(disk), reserve_bytes: 1000, ..without_rewrites() };
        let (history, _) = History::open(&dir, settings, Arc::new(Plain)).unwrap();
        let (mut generator, mut naive) = (BatchGenerator::new(1), Naive::default());
        drop_versions(&history, &mut generator, &mut naive);
        is_full.store(is_full_meanwhile, Ordering::Relaxed);
        if !is_full_meanwhile {
            *available.lock() = 1000 + history.shared().backend().size_on_disk().unwrap() / 2;
        }
        history.purge(70);
        until("delayed", || history.shared().state.lock().is_copy_delayed);
        until("deleted", || !dir.join("b").exists());
        // Small writes still succeed.
        drop_versions(&history, &mut generator, &mut naive);
        assert_eq!(history.purged(), 0);

        is_full.store(false, Ordering::Relaxed);
        *available.lock() = u64::MAX;
        history.purge(70);
        until("purged", || history.purged() == 70);
        assert!(history.poisoned().is_none());
        naive.check(&history);
    }
}

#[test]
fn a_reset_replaces_all_rows_and_survives_a_restart() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let (history, _) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    history.submit(BatchGenerator::new(1).batch(TenantId(1), 50));
    let pin = history.pin();
    let mut other = Naive::default();
    let mut generator = BatchGenerator::new(2);
    for _ in 0..40 {
        other.absorb(&generator.batch(TenantId(2), 30));
    }
    history.reset(&mut other.clone()).unwrap();
    other.check(&history);
    assert_eq!(history.applied(), other.applied);
    assert_eq!(history.commits(TenantId(1), 0, 99, 99, 9999, true).unwrap(), []);
    let stale = pin.versions(TenantId(2), 99, &mut |_| Ok(()));
    assert!(matches!(stale, Err(Fault::Replaced)));
    drop(pin);
    // The history continues from the new rows.
    let batch = generator.batch(TenantId(2), 30);
    other.absorb(&batch);
    history.submit(batch);
    history.flush().unwrap();
    drop(history);
    let (history, rows) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    assert_eq!(Naive::of(rows.unwrap().as_mut()), other);
    history.clear().unwrap();
    drop(history);
    let (_history, rows) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    assert_eq!(rows.map(|mut rows| Naive::of(rows.as_mut())).unwrap_or_default(), Naive::default());
}

#[test]
fn a_database_that_a_crash_left_in_the_other_slot_is_deleted() {
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("versions");
    let mut generator = BatchGenerator::new(1);
    let (history, _) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    history.submit(generator.batch(TenantId(1), 50));
    drop(history);
    copy(&dir.join("a"), &dir.join("b"));
    let (history, _) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    let mut other = Naive::default();
    other.absorb(&generator.batch(TenantId(2), 30));
    history.reset(&mut other.clone()).unwrap();
    drop(history);
    let (_history, rows) = History::open(&dir, small_settings(), Arc::new(Plain)).unwrap();
    assert_eq!(Naive::of(rows.unwrap().as_mut()), other);
}

/// The system's disk with a configurable amount of free space.
#[derive(Clone, Debug)]
struct LimitedDisk {
    disk: OsDisk,
    /// Whether no file can be created.
    is_full: Arc<AtomicBool>,
    available: Arc<Mutex<u64>>,
}

impl LimitedDisk {
    fn new(available: u64) -> Self {
        let available = Arc::new(Mutex::new(available));
        Self { disk: OsDisk::new(), is_full: Arc::default(), available }
    }
}

impl Disk for LimitedDisk {
    fn create(&self, path: &std::path::Path) -> Result<Arc<dyn File>, Fault> {
        if self.is_full.load(Ordering::Relaxed) {
            return Err(Fault::io("create", path, ErrorKind::StorageFull.into()));
        }
        self.disk.create(path)
    }
    fn open(&self, path: &std::path::Path) -> Result<Arc<dyn File>, Fault> {
        self.disk.open(path)
    }
    fn rename(&self, from: &std::path::Path, to: &std::path::Path) -> Result<(), Fault> {
        self.disk.rename(from, to)
    }
    fn remove(&self, path: &std::path::Path) -> Result<(), Fault> {
        self.disk.remove(path)
    }
    fn remove_dir_all(&self, dir: &std::path::Path) -> Result<(), Fault> {
        self.disk.remove_dir_all(dir)
    }
    fn list(&self, dir: &std::path::Path) -> Result<Vec<String>, Fault> {
        self.disk.list(dir)
    }
    fn create_dir_all(&self, dir: &std::path::Path) -> Result<(), Fault> {
        self.disk.create_dir_all(dir)
    }
    fn sync_dir(&self, dir: &std::path::Path) -> Result<(), Fault> {
        self.disk.sync_dir(dir)
    }
    fn available_space(&self, _dir: &std::path::Path) -> Result<u64, Fault> {
        Ok(*self.available.lock())
    }
    fn lock(&self, path: &std::path::Path) -> Result<Lock, Fault> {
        self.disk.lock(path)
    }
}

#[test]
fn committed_rows_use_the_reserve_and_the_disk_is_reported_as_full() {
    let parent = tempfile::tempdir().unwrap();
    let disk = LimitedDisk::new(0);
    let available = Arc::clone(&disk.available);
    let settings = Settings { disk: Arc::new(disk), reserve_bytes: 1000, ..small_settings() };
    let (history, _) =
        History::open(&parent.path().join("versions"), settings, Arc::new(Plain)).unwrap();
    let mut generator = BatchGenerator::new(1);
    let mut naive = Naive::default();
    for _ in 0..10 {
        let batch = generator.batch(TenantId(1), 20);
        naive.absorb(&batch);
        history.submit(batch);
    }
    assert_eq!(history.flush().unwrap(), naive.applied);
    assert!(history.is_disk_full());
    naive.check(&history);
    *available.lock() = 1000;
    until("not full without another write", || !history.is_disk_full());
    assert!(history.poisoned().is_none());
}

/// A backend whose disk is full after the first reservation of space.
#[derive(Debug, Default)]
struct FullBackend {
    rows: Memory,
    is_full: AtomicBool,
}

impl Backend for FullBackend {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Fault> {
        self.rows.get(key)
    }
    fn scan(&self, prefix: &[u8], from: &[u8], each: RowVisitor<'_>) -> Result<(), Fault> {
        self.rows.scan(prefix, from, each)
    }
    fn write(&self, edits: Vec<Edit>) -> Result<(), Fault> {
        self.rows.write(edits)
    }
    fn flush(&self) -> Result<(), Fault> {
        self.rows.flush()
    }
    fn reserve_space(&self, _: u64) -> Result<(), Fault> {
        if self.is_full.swap(true, Ordering::Relaxed) {
            return Err(Fault::io("allocate", "x", ErrorKind::StorageFull.into()));
        }
        Ok(())
    }
}

#[test]
fn reads_and_resets_do_not_wait_for_disk_space() {
    let (history, _) =
        History::with_backend(Arc::new(FullBackend::default()), small_settings()).unwrap();
    let mut generator = BatchGenerator::new(1);
    history.submit(generator.batch(TenantId(1), 20));
    // Space was reserved before the write was planned. Now the writer thread waits for the space of the plan.
    assert!(matches!(history.flush(), Err(Fault::DiskFull { .. })));
    assert!(history.is_disk_full());
    let write_lock = &history.shared().write_lock;
    assert!(write_lock.try_lock_for(Duration::from_secs(10)).is_some());
    let mut other = Naive::default();
    other.absorb(&generator.batch(TenantId(2), 30));
    history.reset(&mut other.clone()).unwrap();
    assert_eq!(history.flush().unwrap(), other.applied);
    while history.is_disk_full() {
        std::thread::yield_now();
    }
    other.check(&history);
    assert_eq!(history.commits(TenantId(1), 0, 99, 99, 9999, true).unwrap(), []);
}

#[test]
fn a_temporary_history_does_not_wait_for_disk_space() {
    let settings = Settings { is_temporary: true, pending_bytes_max: 1, ..small_settings() };
    let (history, _) = History::with_backend(Arc::new(FullBackend::default()), settings).unwrap();
    let mut generator = BatchGenerator::new(1);
    // The second one would block for ever.
    for _ in 0..2 {
        history.submit(generator.batch(TenantId(1), 20));
    }
    assert!(matches!(history.flush(), Err(Fault::DiskFull { .. })));
    assert!(matches!(history.poisoned(), Some(Fault::DiskFull { .. })));
}
