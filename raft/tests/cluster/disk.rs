//! A disk for tests: real files, but flushes can be stalled and the disk can appear full.

use std::path::Path;
use std::sync::Arc;

use meridian_storage::disk::{Disk, File, Lock, OsDisk};
use meridian_storage::fault::Fault;
use parking_lot::{Condvar, Mutex};

/// The operating system's disk with simulated conditions. Clones share the conditions.
#[derive(Clone, Debug)]
pub struct ControlledDisk {
    os_disk: OsDisk,
    conditions: Arc<Conditions>,
}

#[derive(Debug, Default)]
struct Conditions {
    current: Mutex<Condition>,
    changed: Condvar,
}

#[derive(Clone, Copy, Debug, Default)]
struct Condition {
    stalled: bool,
    full: bool,
    refuses_parts: bool,
}

impl Default for ControlledDisk {
    fn default() -> Self {
        Self { os_disk: OsDisk::new(), conditions: Arc::default() }
    }
}

impl ControlledDisk {
    /// Starts or ends a stall. No flush completes during a stall.
    pub fn stall(&self, stalled: bool) {
        self.conditions.current.lock().stalled = stalled;
        self.conditions.changed.notify_all();
    }

    /// Sets whether the disk appears full only for parts of audit trails.
    pub fn refuse_parts(&self, refuses: bool) {
        self.conditions.current.lock().refuses_parts = refuses;
    }

    /// Sets whether the disk appears full.
    pub fn fill(&self, full: bool) {
        self.conditions.current.lock().full = full;
    }
}

impl Conditions {
    fn wait_while_stalled(&self) {
        let mut now = self.current.lock();
        while now.stalled {
            self.changed.wait(&mut now);
        }
    }
}

impl Disk for ControlledDisk {
    fn create(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        let is_part = path.parent().is_some_and(|dir| dir.ends_with("audit-parts"));
        let is_refused = is_part && self.conditions.current.lock().refuses_parts;
        if is_refused || self.conditions.current.lock().full {
            return Err(Fault::DiskFull { path: path.into(), available: 0, reserve: 0 });
        }
        Ok(Arc::new(ControlledFile(self.os_disk.create(path)?, self.conditions.clone())))
    }

    fn open(&self, path: &Path) -> Result<Arc<dyn File>, Fault> {
        Ok(Arc::new(ControlledFile(self.os_disk.open(path)?, self.conditions.clone())))
    }

    fn rename(&self, from: &Path, to: &Path) -> Result<(), Fault> {
        self.os_disk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> Result<(), Fault> {
        self.os_disk.remove(path)
    }

    fn remove_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        self.os_disk.remove_dir_all(dir)
    }

    fn list(&self, dir: &Path) -> Result<Vec<String>, Fault> {
        self.os_disk.list(dir)
    }

    fn create_dir_all(&self, dir: &Path) -> Result<(), Fault> {
        self.os_disk.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> Result<(), Fault> {
        self.os_disk.sync_dir(dir)
    }

    fn available_space(&self, dir: &Path) -> Result<u64, Fault> {
        if self.conditions.current.lock().full {
            return Ok(0);
        }
        self.os_disk.available_space(dir)
    }

    fn lock(&self, path: &Path) -> Result<Lock, Fault> {
        self.os_disk.lock(path)
    }
}

#[derive(Debug)]
struct ControlledFile(Arc<dyn File>, Arc<Conditions>);

impl File for ControlledFile {
    fn path(&self) -> &Path {
        self.0.path()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> Result<usize, Fault> {
        self.0.read_at(into, offset)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<(), Fault> {
        self.0.write_at(bytes, offset)
    }

    fn size(&self) -> Result<u64, Fault> {
        self.0.size()
    }

    fn truncate(&self, size: u64) -> Result<(), Fault> {
        self.0.truncate(size)
    }

    fn sync_data(&self) -> Result<(), Fault> {
        self.1.wait_while_stalled();
        self.0.sync_data()
    }

    fn sync_all(&self) -> Result<(), Fault> {
        self.1.wait_while_stalled();
        self.0.sync_all()
    }
}
