//! File access. All files of this crate are read and written through the trait [`Disk`].
//!
//! ```text
//!   wal, snapshot ----> trait Disk ----> OsDisk      files of the operating system
//!                                  |---> ReadOnlyDisk  the same, without any change
//!                                  |---> EncryptedDisk  encrypts the new files of another disk
//!                                  \---> FaultyDisk  simulated: loses unflushed data, tears writes,
//!                                                    flips bits, returns errors, becomes full
//! ```
//!
//! The interface is at the level of system calls, so that the simulation can behave like a real disk:
//!
//! - written data is durable only after [`File::sync_data`] or [`File::sync_all`];
//! - a created, renamed or removed file name is durable only after [`Disk::sync_dir`] of its directory;
//! - unflushed writes may survive a crash partially and in any order.
//!
//! Every operation blocks and returns [`Fault::Io`] with the operation and the path. No operation is retried: after a
//! failed flush the kernel may have dropped the pages, and a second flush would falsely report success.
//!
//! Deliberately absent: memory maps and direct I/O. The performance goals need neither, and a failed page fault cannot
//! be reported as an error.

pub mod encrypted;
pub mod faulty;
pub mod os;
pub mod paced;
pub mod read_only;
pub(crate) mod readable;

pub use encrypted::EncryptedDisk;
pub use faulty::FaultyDisk;
pub use os::OsDisk;
pub use read_only::ReadOnlyDisk;

use std::any::Any;
use std::fmt;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use rustix::io::Errno;

use crate::fault::Fault;

/// A file system. Shared between threads; every call may block on the device.
pub trait Disk: Send + Sync + fmt::Debug {
    /// Creates an empty file and opens it for reading and writing. Fails if the name exists. The name is durable after
    /// [`Disk::sync_dir`].
    fn create(&self, path: &Path) -> Result<Arc<dyn File>, Fault>;

    /// Opens an existing file for reading and writing.
    fn open(&self, path: &Path) -> Result<Arc<dyn File>, Fault>;

    /// Renames a file within one file system, replacing an existing file. Open files stay open. Durable after
    /// [`Disk::sync_dir`] of both directories.
    fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault>;

    /// Removes a file. Open files stay readable. Durable after [`Disk::sync_dir`].
    fn remove(&self, path: &Path) -> Result<(), Fault>;

    /// Removes a directory and its content. Succeeds if the directory does not exist.
    fn remove_dir_all(&self, dir: &Path) -> Result<(), Fault>;

    /// The names of the files (not directories) in a directory, sorted.
    fn list(&self, dir: &Path) -> Result<Vec<String>, Fault>;

    /// Durably creates a directory and its parents. Succeeds if the directory exists.
    fn create_dir_all(&self, dir: &Path) -> Result<(), Fault>;

    /// Flushes the names in a directory.
    fn sync_dir(&self, dir: &Path) -> Result<(), Fault>;

    /// The number of bytes that an unprivileged process can still write to the file system of `dir`.
    fn available_space(&self, dir: &Path) -> Result<u64, Fault>;

    /// Locks a file, which is created if necessary. Fails with [`Fault::Directory`] if this or another process holds
    /// the lock. The lock is released when the value is dropped or the process ends.
    fn lock(&self, path: &Path) -> Result<Lock, Fault>;

    /// Whether a library that writes files by itself, such as sled, may use the same paths.
    fn is_of_the_system(&self) -> bool {
        false
    }
}

/// A held lock, released on drop.
pub type Lock = Box<dyn Any + Send + Sync>;

/// An open file. Reads and writes have an explicit offset, so that threads can share the file.
pub trait File: Send + Sync + fmt::Debug {
    /// The path with which the file was opened. The file may have been renamed since.
    fn path(&self) -> &Path;

    /// Reads from `offset` until `into` is full or the file ends. Returns the number of bytes read.
    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault>;

    /// Reads exactly `into.len()` bytes. Returns [`Fault::Damaged`] if the file is too short.
    fn read_exact_at(&self, into: &mut [u8], offset: u64) -> Result<(), Fault> {
        let wanted = into.len();
        let read = self.read_at(into, offset)?;
        if read == wanted {
            return Ok(());
        }
        Err(Fault::Damaged {
            path: self.path().to_path_buf(),
            offset: offset.saturating_add(read as u64),
            what: format!("the file ends {} bytes early", wanted - read),
        })
    }

    /// Writes all `bytes` at `offset`, extending the file if necessary. Durable after a flush.
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault>;

    /// The size of the file, in bytes.
    fn size(&self) -> Result<u64, Fault>;

    /// Truncates the file or extends it with zeros to `size` bytes.
    fn truncate(&self, size: u64) -> Result<(), Fault>;

    /// Reserves disk space for the first `size` bytes, so that writes there cannot fail on a full disk. The size of the
    /// file does not change. Does nothing on file systems without this feature.
    fn allocate(&self, size: u64) -> Result<(), Fault> {
        let _ = size;
        Ok(())
    }

    /// Extends the file to `size` bytes with zeros that have disk space, without writing them. Returns false if that was not possible;
    /// the file may then have a part of them.
    fn extend_allocated(&self, _size: u64) -> bool {
        false
    }

    /// Releases the disk space of a range, as far as the file system can. The content of the range
    /// is undefined afterwards, and the size of the file does not change.
    fn discard(&self, _range: Range<u64>) -> Result<(), Fault> {
        Ok(())
    }

    /// The number of bytes of the file that use no disk space.
    fn hole_bytes(&self) -> Result<u64, Fault> {
        Ok(0)
    }

    /// Flushes the content and the metadata needed to read it (the size), including the device's cache.
    fn sync_data(&self) -> Result<(), Fault>;

    /// Numbers that no other open file of this machine has, if they are known.
    fn id(&self) -> Option<(u64, u64)> {
        None
    }

    /// Flushes the content and all metadata.
    fn sync_all(&self) -> Result<(), Fault>;
}

/// The result of an operation on a file; `None` if the file does not exist, for example because another thread has deleted it.
pub fn if_present<T>(result: Result<T, Fault>) -> Result<Option<T>, Fault> {
    match result {
        Err(fault) if fault.is_not_found() => Ok(None),
        result => result.map(Some),
    }
}

impl Fault {
    /// The kind of the I/O error, if the fault is an I/O error.
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        match self {
            Fault::Io { source, .. } => Some(source.kind()),
            _ => None,
        }
    }

    /// Whether the file does not exist.
    pub fn is_not_found(&self) -> bool {
        self.io_kind() == Some(io::ErrorKind::NotFound)
    }

    /// Whether the device could not read a part of a file. Other errors of reading, such as a missing permission, do not mean that its
    /// content is lost.
    pub fn is_unreadable(&self) -> bool {
        let is_device =
            |source: &io::Error| source.raw_os_error() == Some(Errno::IO.raw_os_error());
        matches!(self, Fault::Io { operation: "read", source, .. } if is_device(source))
    }

    /// Whether stored data is lost: it is not as it was written, or the device cannot read it.
    pub fn is_damage(&self) -> bool {
        matches!(self, Fault::Damaged { .. }) || self.is_unreadable()
    }

    /// Whether the disk or the quota is full.
    pub fn is_full(&self) -> bool {
        matches!(self.io_kind(), Some(io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded))
            || matches!(self, Fault::DiskFull { .. })
    }
}
