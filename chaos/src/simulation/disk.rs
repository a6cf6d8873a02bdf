//! The disk of a simulated member: a [`FaultyDisk`] whose flushes take time.
//!
//! Only flushes of the log take time. The data is durable when the flush returns. All other calls return immediately,
//! because their callers may hold locks that other tasks need.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use meridian_simulated::random::SeededRng;
use meridian_simulated::thread;
use meridian_storage::disk::{Disk, FaultyDisk, File, Lock};
use meridian_storage::fault::Fault;
use parking_lot::Mutex;

/// The minimum and maximum duration of a flush of the log, in microseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FlushDuration {
    pub min_us: u64,
    pub max_us: u64,
}

impl Default for FlushDuration {
    fn default() -> Self {
        Self { min_us: 200, max_us: 2_000 }
    }
}

/// A disk with slow flushes. Clones share the same state.
#[derive(Clone, Debug)]
pub struct SlowDisk {
    /// The disk that stores the data and injects errors.
    pub inner: FaultyDisk,
    flush_duration: Arc<Mutex<(FlushDuration, SeededRng)>>,
}

impl SlowDisk {
    /// Creates an empty disk.
    pub fn new(seed: u64) -> Self {
        Self {
            inner: FaultyDisk::new(),
            flush_duration: Arc::new(Mutex::new((FlushDuration::default(), SeededRng::new(seed)))),
        }
    }

    /// Sets the duration of future flushes.
    pub fn set_flush_duration(&self, flush_duration: FlushDuration) {
        self.flush_duration.lock().0 = flush_duration;
    }

    /// Waits for the duration of a flush, if the file is part of the log.
    fn delay_flush(&self, path: &Path) {
        if path.components().any(|part| part.as_os_str() == "wal") {
            let time = {
                let (flush_duration, rng) = &mut *self.flush_duration.lock();
                rng.between(flush_duration.min_us, flush_duration.max_us)
            };
            thread::sleep(Duration::from_micros(time));
        }
    }

    fn wrap(&self, file: Arc<dyn File>) -> Arc<dyn File> {
        Arc::new(SlowFile { disk: self.clone(), file })
    }
}

impl Disk for SlowDisk {
    fn create(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        Ok(self.wrap(self.inner.create(path)?))
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        Ok(self.wrap(self.inner.open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        self.inner.rename(from, to)
    }

    fn remove(&self, path: &Path) -> Result<(), Fault> {
        self.inner.remove(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        self.inner.remove_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>, Fault> {
        self.inner.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        self.inner.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Fault> {
        self.inner.sync_dir(dir)
    }

    fn available_space(&self, dir: &Path) -> Result<u64, Fault> {
        self.inner.available_space(dir)
    }

    fn lock(&self, path: &Path) -> Result<Lock, Fault> {
        self.inner.lock(path)
    }
}

#[derive(Debug)]
struct SlowFile {
    disk: SlowDisk,
    file: Arc<dyn File>,
}

impl File for SlowFile {
    fn path(&self) -> &Path {
        self.file.path()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault> {
        self.file.read_at(into, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault> {
        self.file.write_at(bytes, offset)
    }

    fn size(&self) -> Result<u64, Fault> {
        self.file.size()
    }

    fn truncate(&self, size: u64) -> Result<(), Fault> {
        self.file.truncate(size)
    }

    fn discard(&self, range: std::ops::Range<u64>) -> Result<(), Fault> {
        self.file.discard(range)
    }

    fn sync_data(&self) -> Result<(), Fault> {
        self.disk.delay_flush(self.file.path());
        self.file.sync_data()
    }

    fn sync_all(&self) -> Result<(), Fault> {
        self.disk.delay_flush(self.file.path());
        self.file.sync_all()
    }
}
