//! Sending and receiving snapshot files between members, as a stream of bytes.
//!
//! A received file has the suffix `.partial` and is not used until [`Incoming::finish`] has verified it completely.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;

use super::{PARTIAL, SnapshotFile, file_name, verify};
use crate::disk::{Disk, File};
use crate::fault::Fault;

/// Distinguishes the names of files that are received at the same time.
static RECEIVED: AtomicU64 = AtomicU64::new(0);

/// A received file is flushed after so many bytes, while the network brings the next ones. One flush
/// at the end would add to the transfer, and hold up the flushes of the log.
const UNFLUSHED_BYTES_MAX: u64 = 8 << 20;

/// A snapshot that is being sent. It stays readable even if the file is deleted meanwhile.
#[derive(Clone, Debug)]
pub struct Outgoing {
    file: Arc<dyn File>,
    size: u64,
}

impl Outgoing {
    /// Opens a snapshot for sending. The receiver verifies it.
    pub fn open(disk: &dyn Disk, snapshot: &SnapshotFile) -> Result<Self, Fault> {
        let file = disk.open(&snapshot.path)?;
        let size = file.size()?;
        Ok(Self { file, size })
    }

    /// Sends an open file.
    pub(crate) fn from_file(file: Arc<dyn File>) -> Result<Self, Fault> {
        let size = file.size()?;
        Ok(Self { file, size })
    }

    /// Its size, in bytes.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Reads up to `max_bytes` from `offset`; empty at the end.
    pub fn read(&self, offset: u64, max_bytes: usize) -> Result<Bytes, Fault> {
        let left = self.size.saturating_sub(offset);
        let mut bytes = vec![0; usize::try_from(left).unwrap_or(usize::MAX).min(max_bytes)];
        self.file.read_exact_at(&mut bytes, offset)?;
        Ok(bytes.into())
    }
}

/// A snapshot that is being received. If it is dropped before it is finished, its file is deleted.
#[derive(Debug)]
pub struct Incoming {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    partial: PathBuf,
    file: Arc<dyn File>,
    written: u64,
    finished: bool,
}

impl Incoming {
    /// Starts receiving into `dir`.
    pub fn begin(disk: Arc<dyn Disk>, dir: &Path) -> Result<Self, Fault> {
        disk.create_dir_all(dir)?;
        let number = RECEIVED.fetch_add(1, Ordering::Relaxed);
        let partial = dir.join(format!("received-{number}{PARTIAL}"));
        let file = super::write::create_or_replace(disk.as_ref(), &partial)?;
        Ok(Self { disk, dir: dir.to_path_buf(), partial, file, written: 0, finished: false })
    }

    /// The number of received bytes: the offset at which the sender continues.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// Appends the next bytes. Bytes that were already received are ignored; a gap is [`Fault::Inconsistent`].
    pub fn append(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let received =
            self.written.checked_sub(offset).and_then(|received| usize::try_from(received).ok());
        let Some(received) = received else {
            let what = format!(
                "received a part of a snapshot at offset {offset}, expected at most {}",
                self.written
            );
            return Err(Fault::Inconsistent { what });
        };
        let Some(new) = bytes.get(received..) else {
            return Ok(());
        };
        self.file.write_at(new, self.written)?;
        let before = self.written;
        self.written += new.len() as u64;

        if before / UNFLUSHED_BYTES_MAX < self.written / UNFLUSHED_BYTES_MAX {
            self.file.sync_data()?;
        }
        Ok(())
    }

    /// Verifies the received file, makes it durable and renames it to its final name. An existing snapshot of the same
    /// position is replaced.
    pub fn finish(mut self) -> Result<SnapshotFile, Fault> {
        self.file.sync_all()?;
        let (head, _) = verify::check(self.file.as_ref(), &mut |_| Ok(()))?;
        let path = self.dir.join(file_name(head.applied));
        self.disk.rename(&self.partial, &path)?;
        self.finished = true;
        self.disk.sync_dir(&self.dir)?;
        Ok(SnapshotFile { path, applied: head.applied, bytes: self.written })
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        if !self.finished {
            // If this fails, the next start deletes the file.
            let _ = self.disk.remove(&self.partial);
        }
    }
}
