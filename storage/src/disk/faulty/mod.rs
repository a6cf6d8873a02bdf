//! A simulated disk with the faults of real disks, reproducible from a seed.
//!
//! ```text
//!              write_at             sync_data                       file names: the same with
//!   caller ------------> pending ------------> durable               create/rename/remove
//!              read_at <---- now = durable + pending                 and sync_dir
//!
//!   crash(seed):   durable + some of pending, by sector, torn, in any order;  open files are invalid
//!   restart():     nothing is lost, open files are invalid (kill -9)
//! ```
//!
//! - A failed flush behaves as on ext4: the pages are marked clean, so the data is readable but not on the device, and
//!   a *second* flush succeeds without writing it (Rebello et al., ATC'20).
//! - [`FaultyDisk::power_off_at`] makes one call and all later calls fail without effect, so that a test can crash at
//!   every point of a run.
//! - Simplifications: new directories are durable immediately, a directory tree is removed durably, and reads fail only
//!   on request.

mod state;

use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;

use self::state::{Change, DiskState, EIO, Inode, NameChange, io_error};
use super::{Disk, File, Lock};
use crate::fault::Fault;

/// The kinds of calls that can be made to fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Call {
    /// [`File::read_at`].
    Read,
    /// [`File::write_at`] and [`File::truncate`].
    Write,
    /// [`File::sync_data`] and [`File::sync_all`].
    Sync,
    /// [`Disk::sync_dir`].
    SyncDir,
    /// [`Disk::create`], [`Disk::rename`], [`Disk::remove`].
    Name,
}

/// How a call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskError {
    /// The device failed (EIO).
    Io,
    /// There is no space (ENOSPC).
    Full,
    /// A misdirected read: it succeeds, but returns data from a higher offset, if the file is long enough. Other calls
    /// succeed normally.
    Misdirected,
}

/// The offset error of a misdirected read, in bytes.
const MISDIRECTION_BYTES: usize = 4096;

/// The simulated disk. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct FaultyDisk {
    state: Arc<Mutex<DiskState>>,
}

impl FaultyDisk {
    /// Creates an empty disk without a capacity limit.
    pub fn new() -> Self {
        Self::default()
    }

    /// Cuts the power: unflushed data is lost, torn or kept, depending on the seed. Open files and locks become
    /// invalid, planned failures are removed, and the power is on again.
    pub fn crash(&self, seed: u64) {
        self.state.lock().crash(seed);
    }

    /// Kills the process (kill -9): written data is not lost, but not flushed either. Open files and locks become
    /// invalid.
    pub fn restart(&self) {
        self.state.lock().reboot();
    }

    /// Makes the `nth` call of this kind fail once, counted from now; 1 is the next call.
    pub fn fail_nth(&self, call: Call, nth: u64, error: DiskError) {
        self.state.lock().planned_errors.push((call, nth, error));
    }

    /// Makes the change with this number and all later changes fail without effect. Writes, flushes and changes of file
    /// names are counted by [`FaultyDisk::changes`].
    pub fn power_off_at(&self, change: u64) {
        self.state.lock().power_off_at = Some(change);
    }

    /// The number of changes so far: writes, flushes and changes of file names, including failed ones.
    pub fn changes(&self) -> u64 {
        self.state.lock().changes
    }

    /// The number of calls of this kind so far, including failed ones.
    pub fn count(&self, call: Call) -> u64 {
        self.state.lock().counts.get(&call).copied().unwrap_or(0)
    }

    /// Limits the total size of all files.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.state.lock().capacity = bytes;
    }

    /// Limits the capacity so that `left` bytes are free.
    pub fn fill_up_to(&self, left: u64) {
        let mut state = self.state.lock();
        state.capacity = Some(state.used() + left);
    }

    /// Removes the planned failures that have not happened yet.
    pub fn clear_planned_errors(&self) {
        let mut state = self.state.lock();
        state.planned_errors.clear();
        state.power_off_at = None;
    }

    /// Makes flushes succeed without any effect, as on some real devices. Used to show that a check can fail.
    pub fn ignore_flushes(&self, ignores_flushes: bool) {
        self.state.lock().ignores_flushes = ignores_flushes;
    }

    /// The readable content of a file, or `None` if the file does not exist.
    pub fn content(&self, path: &Path) -> Option<Vec<u8>> {
        let state = self.state.lock();
        let inode = state.names.get(path)?;
        state.inodes.get(inode).map(|inode| inode.now.clone())
    }

    /// Changes stored bytes, as bit rot, a misdirected write or a stale sector would. Bytes past the end are ignored.
    pub fn overwrite(&self, path: &Path, offset: usize, bytes: &[u8]) {
        let mut state = self.state.lock();
        let Some(inode) = state.names.get(path).copied() else {
            return;
        };
        let Some(inode) = state.inodes.get_mut(&inode) else {
            return;
        };
        for content in [&mut inode.now, &mut inode.durable] {
            state::copy(content.get_mut(offset..).unwrap_or_default(), bytes);
        }
    }

    /// Flips one stored bit.
    pub fn flip(&self, path: &Path, byte: usize, bit: u8) {
        let old = self.content(path).and_then(|content| content.get(byte).copied());
        if let Some(old) = old {
            self.overwrite(path, byte, &[old ^ (1 << (bit & 7))]);
        }
    }

    /// Makes a part of a file unreadable for ever, as a bad sector is.
    pub fn lose(&self, path: &Path, bytes: Range<usize>) {
        let mut state = self.state.lock();
        let inode = state.names.get(path).copied();
        if let Some(inode) = inode.and_then(|inode| state.inodes.get_mut(&inode)) {
            inode.lost = bytes;
        }
    }

    /// Truncates a stored file durably.
    pub fn truncate(&self, path: &Path, size: usize) {
        let mut state = self.state.lock();
        let Some(inode) = state.names.get(path).copied() else {
            return;
        };
        if let Some(inode) = state.inodes.get_mut(&inode) {
            inode.now.truncate(size);
            inode.durable.truncate(size);
            inode.pending.clear();
        }
    }

    /// Copies the disk with all files; their readable content is durable in the copy.
    #[must_use]
    pub fn fork(&self) -> FaultyDisk {
        let state = self.state.lock();
        let mut copy = DiskState { inode_next: state.inode_next, ..DiskState::default() };
        copy.dirs.clone_from(&state.dirs);
        copy.names.clone_from(&state.names);
        copy.names_durable.clone_from(&state.names);
        for (id, inode) in &state.inodes {
            let (now, durable) = (inode.now.clone(), inode.now.clone());
            let lost = inode.lost.clone();
            copy.inodes.insert(*id, Inode { now, durable, pending: Vec::new(), lost });
        }
        FaultyDisk { state: Arc::new(Mutex::new(copy)) }
    }
}

impl Disk for FaultyDisk {
    fn create(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        let mut state = self.state.lock();
        state.admit(Call::Name, None).map_err(|e| Fault::io("create", path, e))?;
        if state.names.contains_key(path) {
            return Err(Fault::io("create", path, io::ErrorKind::AlreadyExists.into()));
        }
        if !path.parent().is_some_and(|dir| state.dirs.contains(dir)) {
            return Err(Fault::io("create", path, io::ErrorKind::NotFound.into()));
        }
        state.inode_next += 1;
        let inode = state.inode_next;
        state.inodes.insert(inode, Inode::default());
        state.name(NameChange::Make(path.to_path_buf(), inode));
        Ok(self.handle(path, inode, state.era))
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        let state = self.state.lock();
        if state.off {
            return Err(Fault::io("open", path, io_error(EIO)));
        }
        let Some(inode) = state.names.get(path).copied() else {
            return Err(Fault::io("open", path, io::ErrorKind::NotFound.into()));
        };
        Ok(self.handle(path, inode, state.era))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        let mut state = self.state.lock();
        state.admit(Call::Name, None).map_err(|e| Fault::io("rename", from, e))?;
        let Some(inode) = state.names.get(from).copied() else {
            return Err(Fault::io("rename", from, io::ErrorKind::NotFound.into()));
        };
        state.name(NameChange::Move(from.to_path_buf(), to.to_path_buf(), inode));
        Ok(())
    }

    fn remove(&self, path: &Path) -> Result<(), Fault> {
        let mut state = self.state.lock();
        state.admit(Call::Name, None).map_err(|e| Fault::io("remove", path, e))?;
        if !state.names.contains_key(path) {
            return Err(Fault::io("remove", path, io::ErrorKind::NotFound.into()));
        }
        state.name(NameChange::Remove(path.to_path_buf()));
        Ok(())
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        let mut state = self.state.lock();
        state.admit(Call::Name, None).map_err(|e| Fault::io("remove directory", dir, e))?;
        state.names.retain(|path, _| !path.starts_with(dir));
        state.names_durable.retain(|path, _| !path.starts_with(dir));
        state.dirs.retain(|path| !path.starts_with(dir));
        // The lock on a deleted file does not apply to a new file with its name.
        state.locks.retain(|path| !path.starts_with(dir));
        state.names_pending.retain(|change| match change {
            NameChange::Make(path, _) | NameChange::Remove(path) => !path.starts_with(dir),
            NameChange::Move(_, to, _) => !to.starts_with(dir),
        });
        Ok(())
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>, Fault> {
        let state = self.state.lock();
        if state.off || !state.dirs.contains(dir) {
            let kind = if state.off { io::ErrorKind::Other } else { io::ErrorKind::NotFound };
            return Err(Fault::io("list", dir, kind.into()));
        }
        let inside = state.names.keys().filter(|path| path.parent() == Some(dir));
        Ok(inside.filter_map(|path| Some(path.file_name()?.to_str()?.to_owned())).collect())
    }

    fn create_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        let mut state = self.state.lock();
        if state.off {
            return Err(Fault::io("create directory", dir, io_error(EIO)));
        }
        state.dirs.extend(dir.ancestors().map(Path::to_path_buf));
        Ok(())
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Fault> {
        let mut state = self.state.lock();
        let admitted = state.admit(Call::SyncDir, None);
        admitted.map_err(|e| Fault::io("flush of directory", dir, e))?;
        if !state.ignores_flushes {
            state.sync_names(dir);
        }
        Ok(())
    }

    fn available_space(&self, _dir: &Path) -> Result<u64, Fault> {
        let state = self.state.lock();
        Ok(state.capacity.map_or(u64::MAX, |capacity| capacity.saturating_sub(state.used())))
    }

    fn lock(&self, path: &Path) -> Result<Lock, Fault> {
        let mut state = self.state.lock();
        if !state.locks.insert(path.to_path_buf()) {
            return Err(Fault::Directory {
                path: path.parent().unwrap_or(path).to_path_buf(),
                what: "another process uses it; stop this process or choose another directory"
                    .into(),
            });
        }
        let (disk, path, era) = (self.clone(), path.to_path_buf(), state.era);
        Ok(Box::new(HeldLock { disk, path, era }))
    }
}

impl FaultyDisk {
    fn handle(&self, path: &Path, inode: u64, era: u64) -> Arc<dyn File> {
        Arc::new(Handle { disk: self.clone(), path: path.to_path_buf(), inode, era })
    }
}

struct HeldLock {
    disk: FaultyDisk,
    path: PathBuf,
    era: u64,
}

impl Drop for HeldLock {
    fn drop(&mut self) {
        let mut state = self.disk.state.lock();
        if state.era == self.era {
            state.locks.remove(&self.path);
        }
    }
}

#[derive(Debug)]
struct Handle {
    disk: FaultyDisk,
    path: PathBuf,
    inode: u64,
    era: u64,
}

impl Handle {
    fn sync(&self) -> Result<(), Fault> {
        let mut state = self.disk.state.lock();
        let admitted = state.admit(Call::Sync, Some(self.era));
        let (off, ignores_flushes) = (state.off || state.era != self.era, state.ignores_flushes);
        let Some(inode) = state.inodes.get_mut(&self.inode) else {
            return Err(Fault::io("flush", &self.path, io_error(EIO)));
        };
        match admitted {
            Ok(()) if ignores_flushes => {}
            Ok(()) => {
                for change in inode.pending.drain(..) {
                    state::apply(&mut inode.durable, &change);
                }
            }
            // Without power, the pages do not change either.
            Err(e) if off => return Err(Fault::io("flush", &self.path, e)),
            // The kernel marks the pages clean: the data is readable, not on the device, and never written again.
            Err(e) => {
                inode.pending.clear();
                return Err(Fault::io("flush", &self.path, e));
            }
        }
        Ok(())
    }
}

impl File for Handle {
    fn path(&self) -> &Path {
        &self.path
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault> {
        let mut state = self.disk.state.lock();
        let admitted = state.admit(Call::Read, Some(self.era));
        admitted.map_err(|e| Fault::io("read", &self.path, e))?;
        let misdirected = std::mem::take(&mut state.misdirected);
        let inode = state.inodes.get(&self.inode);
        let end = offset as usize + into.len();
        if inode.is_some_and(|of| of.lost.start < end && (offset as usize) < of.lost.end) {
            return Err(Fault::io("read", &self.path, io_error(EIO)));
        }
        let content = inode.map_or(&[][..], |inode| &inode.now);
        let mut rest = content.get(offset as usize..).unwrap_or(&[]);
        if misdirected && rest.len() > MISDIRECTION_BYTES {
            rest = rest.get(MISDIRECTION_BYTES..).unwrap_or(rest);
        }
        Ok(state::copy(into, rest))
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault> {
        let change = Change::Write(offset as usize, bytes.to_vec());
        let changed = self.disk.state.lock().change(self.inode, self.era, change);
        changed.map_err(|e| Fault::io("write", &self.path, e))
    }

    fn size(&self) -> Result<u64, Fault> {
        let state = self.disk.state.lock();
        Ok(state.inodes.get(&self.inode).map_or(0, |inode| inode.now.len() as u64))
    }

    fn truncate(&self, size: u64) -> Result<(), Fault> {
        let change = Change::Size(size as usize);
        let changed = self.disk.state.lock().change(self.inode, self.era, change);
        changed.map_err(|e| Fault::io("truncate", &self.path, e))
    }

    fn discard(&self, range: std::ops::Range<u64>) -> Result<(), Fault> {
        self.write_at(&vec![0; range.end.saturating_sub(range.start) as usize], range.start)
    }

    fn sync_data(&self) -> Result<(), Fault> {
        self.sync()
    }

    fn sync_all(&self) -> Result<(), Fault> {
        self.sync()
    }
}

#[cfg(test)]
mod tests;
