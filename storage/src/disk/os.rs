//! [`Disk`] implementation for the file system of the operating system.
//!
//! `sync_data` is `fdatasync`, `sync_all` is `fsync`, and `sync_dir` is `fsync` of the directory. Flushes are counted,
//! so that tests can check that every durable batch was flushed.

use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[cfg(target_os = "linux")]
use rustix::fs::{FallocateFlags, fallocate, fstatvfs};
use rustix::fs::{FlockOperation, flock, statvfs};
#[cfg(target_os = "linux")]
use rustix::io::{Errno, retry_on_intr};

use super::{Disk, File, Lock};
use crate::fault::Fault;

/// The file system of this machine. Cheap to clone; clones share the counters.
#[derive(Clone, Debug, Default)]
pub struct OsDisk {
    counters: Arc<Counters>,
}

#[derive(Debug, Default)]
struct Counters {
    file_syncs: AtomicU64,
    dir_syncs: AtomicU64,
    writes: AtomicU64,
}

impl OsDisk {
    pub fn new() -> Self {
        Self::default()
    }

    /// The number of successful file flushes (`fdatasync` and `fsync`).
    pub fn file_syncs(&self) -> u64 {
        self.counters.file_syncs.load(Ordering::Relaxed)
    }

    /// The number of successful directory flushes.
    pub fn dir_syncs(&self) -> u64 {
        self.counters.dir_syncs.load(Ordering::Relaxed)
    }

    /// The number of attempted writes.
    pub fn writes(&self) -> u64 {
        self.counters.writes.load(Ordering::Relaxed)
    }

    fn wrap(&self, path: &Path, file: fs::File) -> Arc<dyn File> {
        Arc::new(OsFile { path: path.to_path_buf(), file, counters: Arc::clone(&self.counters) })
    }
}

impl Disk for OsDisk {
    fn create(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        let file = fs::OpenOptions::new().read(true).write(true).create_new(true).open(path);
        Ok(self.wrap(path, file.map_err(|e| Fault::io("create", path, e))?))
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        let file = fs::OpenOptions::new().read(true).write(true).open(path);
        Ok(self.wrap(path, file.map_err(|e| Fault::io("open", path, e))?))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        fs::rename(from, to).map_err(|e| Fault::io("rename", from, e))
    }

    fn remove(&self, path: &Path) -> Result<(), Fault> {
        fs::remove_file(path).map_err(|e| Fault::io("remove", path, e))
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        match fs::remove_dir_all(dir) {
            Err(e) if e.kind() != io::ErrorKind::NotFound => {
                Err(Fault::io("remove directory", dir, e))
            }
            _ => Ok(()),
        }
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>, Fault> {
        let fault = |e| Fault::io("list", dir, e);
        let mut names = Vec::new();
        for entry in fs::read_dir(dir).map_err(fault)? {
            let entry = entry.map_err(fault)?;
            if entry.file_type().map_err(fault)?.is_dir() {
                continue;
            }
            // Meridian's file names are ASCII, so other names can be skipped.
            if let Ok(name) = entry.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort_unstable();
        Ok(names)
    }

    fn create_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        let parent = match dir.parent() {
            Some(parent) if !parent.as_os_str().is_empty() => parent,
            _ => Path::new("."),
        };
        if dir.is_dir() {
            // A killed process may have created it without flushing its name. The parent can be on a file system that does not
            // support this, if the directory is a mount point.
            let _ = self.sync_dir(parent);
            return Ok(());
        }
        // Create the parent first, so that each new name can be flushed in a durable directory.
        if !parent.is_dir() {
            self.create_dir_all(parent)?;
        }
        match fs::create_dir(dir) {
            Err(e) if e.kind() != io::ErrorKind::AlreadyExists => {
                return Err(Fault::io("create directory", dir, e));
            }
            _ => {}
        }
        self.sync_dir(parent)
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Fault> {
        let handle = fs::File::open(dir).map_err(|e| Fault::io("open directory", dir, e))?;
        handle.sync_all().map_err(|e| Fault::io("flush of directory", dir, e))?;
        self.counters.dir_syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn available_space(&self, dir: &Path) -> Result<u64, Fault> {
        let stat = statvfs(dir).map_err(|e| Fault::io("statvfs", dir, e.into()))?;
        Ok(stat.f_bavail.saturating_mul(stat.f_frsize))
    }

    fn lock(&self, path: &Path) -> Result<Lock, Fault> {
        let file = fs::OpenOptions::new().write(true).create(true).truncate(false).open(path);
        let file = file.map_err(|e| Fault::io("open", path, e))?;
        match flock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => Ok(Box::new(LockedFile(file))),
            Err(rustix::io::Errno::WOULDBLOCK) => Err(Fault::Directory {
                path: path.parent().unwrap_or(path).to_path_buf(),
                what: "another process uses it; stop this process or choose another directory"
                    .into(),
            }),
            Err(e) => Err(Fault::io("lock", path, e.into())),
        }
    }

    fn is_of_the_system(&self) -> bool {
        true
    }
}

/// A file that is locked until it is dropped.
#[derive(Debug)]
struct LockedFile(fs::File);

impl Drop for LockedFile {
    fn drop(&mut self) {
        // Closing is not enough while a starting child process still has a copy of the file.
        let _ = flock(&self.0, FlockOperation::Unlock);
    }
}

/// Reads until the buffer is full or the file ends. Returns the number of bytes.
pub(super) fn read_at(
    file: &fs::File,
    path: &Path,
    into: &mut [u8],
    offset: u64,
) -> Result<usize, Fault> {
    let mut read = 0;
    while let Some(rest) = into.get_mut(read..).filter(|rest| !rest.is_empty()) {
        match file.read_at(rest, offset + read as u64) {
            Ok(0) => break,
            Ok(n) => read += n,
            Err(e) if e.kind() == io::ErrorKind::Interrupted => {}
            Err(e) => return Err(Fault::io("read", path, e)),
        }
    }
    Ok(read)
}

#[derive(Debug)]
struct OsFile {
    path: PathBuf,
    file: fs::File,
    counters: Arc<Counters>,
}

impl File for OsFile {
    fn path(&self) -> &Path {
        &self.path
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault> {
        read_at(&self.file, &self.path, into, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault> {
        self.counters.writes.fetch_add(1, Ordering::Relaxed);
        self.file.write_all_at(bytes, offset).map_err(|e| Fault::io("write", &self.path, e))
    }

    fn size(&self) -> Result<u64, Fault> {
        Ok(self.file.metadata().map_err(|e| Fault::io("stat", &self.path, e))?.len())
    }

    fn truncate(&self, size: u64) -> Result<(), Fault> {
        self.file.set_len(size).map_err(|e| Fault::io("truncate", &self.path, e))
    }

    #[cfg(target_os = "linux")]
    fn allocate(&self, size: u64) -> Result<(), Fault> {
        let failed = |e| Fault::io("allocate", &self.path, e);
        let held = self.file.metadata().map_err(failed)?.blocks() * 512;
        let stat = fstatvfs(&self.file).map_err(|e| failed(e.into()))?;
        // A file system that becomes full during `fallocate` keeps the space that it has already allocated, and then
        // nothing would be left for other files.
        if stat.f_bavail.saturating_mul(stat.f_frsize) < size.saturating_sub(held) {
            return Err(failed(io::ErrorKind::StorageFull.into()));
        }
        match retry_on_intr(|| fallocate(&self.file, FallocateFlags::KEEP_SIZE, 0, size)) {
            Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => Ok(()),
            Err(e) => Err(failed(e.into())),
        }
    }

    #[cfg(target_os = "linux")]
    fn extend_allocated(&self, size: u64) -> bool {
        fallocate(&self.file, FallocateFlags::empty(), 0, size).is_ok()
    }

    #[cfg(target_os = "linux")]
    fn discard(&self, range: std::ops::Range<u64>) -> Result<(), Fault> {
        const BLOCK_BYTES: u64 = 4096;

        // A part of a block would be overwritten with zeros, which frees nothing.
        let start = range.start.next_multiple_of(BLOCK_BYTES);
        let length = range.end.saturating_sub(start) / BLOCK_BYTES * BLOCK_BYTES;
        if length == 0 {
            return Ok(());
        }

        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        match retry_on_intr(|| fallocate(&self.file, flags, start, length)) {
            Err(Errno::IO) => Err(Fault::io("release of space", &self.path, Errno::IO.into())),
            // Not every file system has holes, and a full one may lack the space to record them.
            _ => Ok(()),
        }
    }

    #[cfg(target_os = "linux")]
    fn hole_bytes(&self) -> Result<u64, Fault> {
        let metadata = self.file.metadata().map_err(|e| Fault::io("stat", &self.path, e))?;
        Ok(metadata.len().saturating_sub(metadata.blocks() * 512))
    }

    fn sync_data(&self) -> Result<(), Fault> {
        self.file.sync_data().map_err(|e| Fault::io("flush", &self.path, e))?;
        self.counters.file_syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn id(&self) -> Option<(u64, u64)> {
        self.file.metadata().ok().map(|metadata| (metadata.dev(), metadata.ino()))
    }

    fn sync_all(&self) -> Result<(), Fault> {
        self.file.sync_all().map_err(|e| Fault::io("flush", &self.path, e))?;
        self.counters.file_syncs.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn a_lock_is_exclusive_until_it_is_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::new();
        let path = dir.path().join("lock");
        let held = disk.lock(&path).unwrap();
        assert!(matches!(disk.lock(&path), Err(Fault::Directory { .. })));
        drop(held);
        disk.lock(&path).unwrap();
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn space_is_reserved_in_advance_or_not_at_all() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::new();
        let path = dir.path().join("file");
        let file = disk.create(&path).unwrap();
        file.write_at(b"hello", 0).unwrap();
        file.allocate(1 << 20).unwrap();
        let held = || fs::metadata(&path).unwrap().blocks() * 512;
        let before = held();
        assert!(before >= 1 << 20, "{before}");
        assert_eq!(file.size().unwrap(), 5);
        let available = disk.available_space(dir.path()).unwrap();
        let result = file.allocate(available.saturating_mul(2).saturating_add(1 << 30));
        assert!(result.unwrap_err().is_full());
        assert_eq!(held(), before, "a failed allocation takes no space");
    }

    #[test]
    fn files_are_written_read_moved_and_listed() {
        let dir = tempfile::tempdir().unwrap();
        let disk = OsDisk::new();
        let deep = dir.path().join("a/b/c");
        disk.create_dir_all(&deep).unwrap();
        disk.create_dir_all(&deep).unwrap();
        let file = disk.create(&deep.join("one")).unwrap();
        assert!(disk.create(&deep.join("one")).is_err(), "the name exists");
        file.write_at(b"hello", 3).unwrap();
        file.sync_data().unwrap();
        disk.rename(&deep.join("one"), &deep.join("two")).unwrap();
        disk.sync_dir(&deep).unwrap();
        assert_eq!(disk.list(&deep).unwrap(), ["two"]);
        let file = disk.open(&deep.join("two")).unwrap();
        let mut bytes = [9; 16];
        assert_eq!(file.read_at(&mut bytes, 0).unwrap(), 8);
        assert_eq!(&bytes[..8], b"\0\0\0hello");
        assert!(matches!(file.read_exact_at(&mut bytes, 0), Err(Fault::Damaged { offset: 8, .. })));
        file.truncate(4).unwrap();
        assert_eq!(file.size().unwrap(), 4);
        assert!(disk.open(&deep.join("one")).unwrap_err().is_not_found());
        assert_eq!(disk.file_syncs(), 1);
        assert!(disk.available_space(&deep).unwrap() > 0);
        disk.remove(&deep.join("two")).unwrap();
        disk.remove_dir_all(&deep).unwrap();
        disk.remove_dir_all(&deep).unwrap();
    }
}
