//! sled 0.34.7: the ordered map of the version store, and workarounds for its limitations.
//!
//! - **Panics.** sled panics on some damaged files. Each call catches panics and reports them as damage.
//! - **Failed operations.** After one, sled can wait forever for its unfinished part when the database is dropped. So a
//!   database that failed is never dropped.
//! - **Lock.** sled's own threads can hold the lock of a database for a moment after it was dropped. Opening waits for it.
//! - **Full disk.** sled writes buffered data later, on its own threads, and a failure ends the database. So space is reserved
//!   before each write.
//! - **Memory.** sled allocates about 20 MB of zeros for its page table and its counters, and uses a few pages of them. That costs
//!   nothing if they come from the system, but all of it if the allocator clears memory that was freed. So that memory is kept
//!   occupied while a database is opened.
//! - **Flush.** On Linux, sled's `flush()` does not flush the cache of the device. Nothing depends on it: see
//!   [`super::row_log`].

pub mod earlier;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::disk::{Disk, File};
use crate::fault::Fault;

/// The limit of sled's page cache, in bytes. sled counts the size of pages on disk, which is about half of that in memory.
const CACHE_BYTES: u64 = 1 << 20;
/// The unit in which sled's file grows and is reused. sled has two buffers of this size. A page must be smaller than a quarter
/// of it, or it gets a file of its own.
const SEGMENT_BYTES: usize = 64 << 10;
/// The disk space that is reserved after the end of sled's file, in bytes.
const RESERVED_BYTES: u64 = 4 * SEGMENT_BYTES as u64;
/// sled writes a whole page again after ten changes.
const WRITE_AMPLIFICATION: u64 = 4;

/// How many blocks of each size are occupied during opening. Nothing is written to them.
const OCCUPIED_BLOCKS: usize = 24;
/// The sizes of a counter and of a node of the page table: allocators keep freed memory by size.
const OCCUPIED_BYTES: [usize; 2] = [512 << 10, 2 << 20];

/// How often, and at which interval, opening tries to get the lock.
const LOCK_TRIES: usize = 20;
const LOCK_PAUSE: Duration = Duration::from_millis(50);

/// A database for small keys and values.
pub struct Database {
    db: sled::Db,
    dir: PathBuf,
    /// sled's file, to reserve space in it.
    file: Arc<dyn File>,
    has_failed: AtomicBool,
}

impl Database {
    /// Opens the database in a directory of the operating system, or creates one.
    pub fn open(disk: &dyn Disk, dir: &Path) -> Result<Self, Fault> {
        disk.create_dir_all(dir)?;
        let config = sled::Config::new().cache_capacity(CACHE_BYTES).segment_size(SEGMENT_BYTES);
        let db = open(config, dir)?;
        let file = disk.open(&dir.join("db"))?;
        Ok(Self { db, dir: dir.to_path_buf(), file, has_failed: AtomicBool::new(false) })
    }

    /// Runs an operation. After a failure, the database must not be used again.
    pub fn with<T>(&self, run: impl FnOnce(&sled::Db) -> sled::Result<T>) -> Result<T, Fault> {
        let result = guarded(&self.dir, || run(&self.db).map_err(|error| fault(&self.dir, error)));
        if result.is_err() && !self.has_failed.swap(true, Ordering::Relaxed) {
            std::mem::forget(self.db.clone());
        }
        result
    }

    /// Reserves disk space for keys and values of `bytes` bytes.
    pub fn reserve_space(&self, bytes: u64) -> Result<(), Fault> {
        let ahead = bytes.saturating_mul(WRITE_AMPLIFICATION).saturating_add(RESERVED_BYTES);
        self.file.allocate(self.file.size()?.saturating_add(ahead))
    }
}

/// Opens a database without a thread that flushes it: each flush would delay those of the log.
fn open(config: sled::Config, dir: &Path) -> Result<sled::Db, Fault> {
    let config = config.path(dir).flush_every_ms(None);
    let occupy = |bytes| [bytes; OCCUPIED_BLOCKS].map(Vec::<u8>::with_capacity);
    let occupied = OCCUPIED_BYTES.map(occupy);
    std::hint::black_box(&occupied);
    for _ in 0..LOCK_TRIES {
        match guarded(dir, || config.open().map_err(|error| fault(dir, error))) {
            Err(Fault::Backend { source, .. }) if is_locked(&source) => {
                std::thread::sleep(LOCK_PAUSE);
            }
            opened => return opened,
        }
    }
    Err(Fault::Directory {
        path: dir.to_path_buf(),
        what: "another process uses the version store; stop it first".into(),
    })
}

/// Calls `run`. A panic becomes [`Fault::Damaged`].
fn guarded<T>(dir: &Path, run: impl FnOnce() -> Result<T, Fault>) -> Result<T, Fault> {
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|panic| {
        let message = panic
            .downcast_ref::<String>()
            .map(String::as_str)
            .or_else(|| panic.downcast_ref::<&str>().copied())
            .unwrap_or("no message");
        Err(Fault::damaged(dir, format!("sled panicked: {message}")))
    })
}

fn fault(dir: &Path, source: sled::Error) -> Fault {
    if is_damage(&source) {
        return Fault::damaged(dir, format!("sled failed: {source}"));
    }
    Fault::Backend { operation: "an operation", source: Arc::new(source) }
}

/// Whether an error of sled means that its files are damaged. Other errors of the operating system, such as a full
/// disk, do not.
fn is_damage(error: &sled::Error) -> bool {
    use std::io::ErrorKind;
    let sled::Error::Io(source) = error else {
        return true;
    };
    match source.kind() {
        ErrorKind::NotFound
        | ErrorKind::UnexpectedEof
        | ErrorKind::InvalidData
        | ErrorKind::InvalidInput
        | ErrorKind::NotADirectory
        | ErrorKind::IsADirectory => true,
        // sled's own errors.
        ErrorKind::Other => !is_locked(error),
        _ => false,
    }
}

/// Whether another process holds sled's lock. sled reports this only in the text of the error.
fn is_locked(error: &sled::Error) -> bool {
    matches!(error, sled::Error::Io(source) if source.to_string().contains("could not acquire lock"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_of_the_environment_are_not_reported_as_damage() {
        use std::io::{Error, ErrorKind};
        let io = |error: Error| is_damage(&sled::Error::Io(error));
        assert!(io(Error::new(ErrorKind::UnexpectedEof, "failed to fill whole buffer")));
        assert!(io(Error::other("encountered torn segment")));
        assert!(is_damage(&sled::Error::ReportableBug(String::new())));
        for code in [rustix::io::Errno::NOSPC, rustix::io::Errno::IO, rustix::io::Errno::ACCESS] {
            assert!(!io(code.into()));
        }
    }
}
