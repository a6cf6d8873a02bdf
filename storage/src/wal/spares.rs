//! Spare segments: files of zeros, created in advance so that an append never allocates disk space.
//!
//! ```text
//!   (new file) ---- zeroed, flushed ----> spare ---- taken by the writer ----> segment
//!                                           ^                                     |
//!                                           '------ zeroed again, flushed --------' purged
//! ```
//!
//! A separate thread creates the spares and measures the free disk space. A write to zeroed blocks changes no file
//! system metadata, which saves a journal block per flush, and cannot run out of space. If the log grows faster than zeros are
//! written, the rest of a spare is only allocated: all writes wait for it, and they are so large that the journal does not matter.
//!
//! A full disk, on which no spare can be created, is not a fault: it is reported before an append could fail, the
//! thread retries, and a writer that needs a segment waits for it.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use crate::disk::{Disk, File, if_present};
use crate::fault::Fault;
use crate::thread::{Condvar, Instant};

/// The maximum number of spares when purged segments are recycled. At least one spare is always created.
const SPARES_MAX: usize = 2;

/// The number of bytes that are zeroed at once, so that the writer's flushes are not delayed for long.
const ZERO_BYTES: usize = 256 * 1024;

/// The pause after zeroing such a block, as a multiple of the time it took. There is no pause while the writer waits
/// for the spare.
const PAUSE_FACTOR: u32 = 4;

/// The number of bytes at the beginning of a spare that the writer may have written before it renamed the file: header
/// and checkpoint, whose vote has a maximum length.
const USED_BYTES_MAX: u64 = 128 * 1024;

/// The interval at which free space is measured and a failed creation of a spare is retried.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

const READY_SUFFIX: &str = ".spare";
const UNFINISHED_SUFFIX: &str = ".zeroing";

/// A file of zeros, flushed together with its name.
#[derive(Debug)]
pub struct Spare {
    /// The current path.
    pub path: PathBuf,
    /// The open file.
    pub file: Arc<dyn File>,
}

impl Spare {
    /// Creates a spare while no log is open. The next start removes it, unless it has become a segment.
    pub fn create(disk: &dyn Disk, dir: &Path, bytes: u64) -> Result<Self, Fault> {
        let path = dir.join(format!("spare-{:016x}{UNFINISHED_SUFFIX}", 0));
        if_present(disk.remove(&path))?;
        let file = disk.create(&path)?;
        for at in (0..bytes).step_by(ZERO_BYTES) {
            zero(&*file, at, (bytes - at).min(ZERO_BYTES as u64))?;
        }
        Ok(Self { path, file })
    }
}

/// The spares of one log.
#[derive(Debug)]
pub struct Spares {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    segment_bytes: u64,
    reserve_bytes: u64,
    state: Mutex<State>,
    changed: Condvar,
    available: AtomicU64,
    full: AtomicBool,
    /// Whether the log says that less than the reserve is free.
    reported: AtomicBool,
}

#[derive(Debug, Default)]
struct State {
    ready: VecDeque<Spare>,
    retired: VecDeque<(PathBuf, Arc<dyn File>)>,
    last_name: u64,
    stopping: bool,
    fail_when_full: bool,
    /// The number of threads that wait for a spare.
    waiting: usize,
    /// Whether the writer has filled its segment and waits for a spare.
    is_writer_stalled: bool,
    fault: Option<Fault>,
}

impl Spares {
    /// Opens the existing spares in the directory and removes unfinished ones.
    pub fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        segment_bytes: u64,
        reserve_bytes: u64,
    ) -> Result<Self, Fault> {
        let mut state = State::default();
        let mut removed = false;
        for name in disk.list(dir)? {
            let path = dir.join(&name);
            let number = name.strip_prefix("spare-").and_then(|rest| rest.split('.').next());
            let number = number.and_then(|digits| u64::from_str_radix(digits, 16).ok());
            let Some(number) = number else { continue };
            state.last_name = state.last_name.max(number);
            if name.ends_with(READY_SUFFIX) && state.ready.len() < SPARES_MAX {
                let file = disk.open(&path)?;
                if file.size()? == segment_bytes {
                    zero(&*file, 0, USED_BYTES_MAX.min(segment_bytes))?;
                    file.sync_data()?;
                    state.ready.push_back(Spare { path, file });
                    continue;
                }
            }
            disk.remove(&path)?;
            removed = true;
        }
        if removed {
            disk.sync_dir(dir)?;
        }
        let available = AtomicU64::new(disk.available_space(dir)?);
        let dir = dir.to_path_buf();
        let (state, changed, full) = (Mutex::new(state), Condvar::new(), AtomicBool::new(false));
        Ok(Self {
            disk,
            dir,
            segment_bytes,
            reserve_bytes,
            state,
            changed,
            available,
            full,
            reported: AtomicBool::new(false),
        })
    }

    /// Returns [`Fault::DiskFull`] if less than the reserve is free or there is no space for a spare. Cheap: reads two
    /// atomics.
    pub fn check_free_space(&self) -> Result<(), Fault> {
        let (available, reserve) = (self.available.load(Ordering::Relaxed), self.reserve_bytes);
        if available >= reserve && !self.full.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(Fault::DiskFull { path: self.dir.clone(), available, reserve })
    }

    /// Whether there is no spare and no space for one.
    pub fn is_exhausted(&self) -> bool {
        self.full.load(Ordering::Relaxed)
    }

    /// The free disk space when it was measured last, in bytes.
    pub fn free_bytes(&self) -> u64 {
        self.available.load(Ordering::Relaxed)
    }

    /// Takes a spare, waiting until one exists. With `patient`, also waits while the disk is full. Returns `None` when
    /// stopping.
    pub fn take(&self, patient: bool) -> Result<Option<Spare>, Fault> {
        let mut state = self.state.lock();
        let mut notified = false;
        loop {
            if let Some(spare) = state.ready.pop_front() {
                self.changed.notify_all();
                return Ok(Some(spare));
            }
            if let Some(fault) = &state.fault {
                return Err(fault.clone());
            }
            if state.stopping {
                return Ok(None);
            }
            if (!patient || state.fail_when_full) && self.full.load(Ordering::Relaxed) {
                let (available, reserve) =
                    (self.available.load(Ordering::Relaxed), self.segment_bytes);
                return Err(Fault::DiskFull { path: self.dir.clone(), available, reserve });
            }
            state.waiting += 1;
            state.is_writer_stalled = patient;
            if !std::mem::replace(&mut notified, true) {
                // Ends the pause of the thread that creates the spare.
                self.changed.notify_all();
            }
            self.changed.wait(&mut state);
            state.waiting -= 1;
            state.is_writer_stalled = false;
        }
    }

    /// Releases a segment that is no longer needed. Segments must be released in order, oldest first.
    pub fn retire(&self, path: PathBuf, file: Arc<dyn File>) {
        self.state.lock().retired.push_back((path, file));
        self.changed.notify_all();
    }

    /// From now on, [`Spares::take`] does not wait while the disk is full.
    pub fn fail_when_full(&self) {
        self.state.lock().fail_when_full = true;
        self.changed.notify_all();
    }

    /// Stops [`Spares::run`] and wakes all waiting threads.
    pub fn stop(&self) {
        self.state.lock().stopping = true;
        self.changed.notify_all();
    }

    /// Runs the thread that creates spares, until it is stopped or a disk operation fails. Returns the fault.
    pub fn run(&self) -> Option<Fault> {
        loop {
            match self.run_task() {
                Ok(true) => {}
                Ok(false) => return None,
                Err(fault) => {
                    self.state.lock().fault = Some(fault.clone());
                    self.changed.notify_all();
                    return Some(fault);
                }
            }
        }
    }

    /// Runs one task. Returns false when stopping.
    fn run_task(&self) -> Result<bool, Fault> {
        let mut state = self.state.lock();
        if state.stopping {
            return Ok(false);
        }
        if let Some((path, file)) = state.retired.pop_front() {
            // A second spare only saves work, and its space may be what lets the member accept writes again.
            let is_short = self.free_bytes() < self.reserve_bytes + self.segment_bytes;
            let keep = state.ready.len() < if is_short { 1 } else { SPARES_MAX };
            let name = state.take_name();
            drop(state);
            return self.recycle(&path, file, keep, name).map(|()| true);
        }
        if state.ready.is_empty() {
            let name = state.take_name();
            drop(state);
            match self.create(name) {
                Ok(()) => return Ok(true),
                // The file contains no log data, so a full disk is not a reason to stop. Wait and retry.
                Err(fault) if fault.is_full() => {
                    if !self.full.swap(true, Ordering::Relaxed) {
                        tracing::error!(%fault, "the disk has no space for the next log segment");
                    }
                    self.drop_unfinished(name)?;
                }
                Err(fault) => return Err(fault),
            }
            state = self.state.lock();
            // Wake impatient callers, which return an error now.
            self.changed.notify_all();
        }
        // If the free space cannot be measured, the log still works; keep the last value.
        if let Ok(available) = self.disk.available_space(&self.dir) {
            self.available.store(available, Ordering::Relaxed);
            self.report_reserve(available);
        }
        if !state.stopping && state.retired.is_empty() {
            self.changed.wait_for(&mut state, CHECK_INTERVAL);
        }
        Ok(true)
    }

    /// Logs when writes begin to be rejected because of the reserve, and when they are accepted again.
    fn report_reserve(&self, available: u64) {
        let reserve = self.reserve_bytes;
        let is_low = available < reserve;
        if self.reported.swap(is_low, Ordering::Relaxed) == is_low {
            return;
        }
        let dir = self.dir.display();
        if is_low {
            tracing::warn!(
                %dir,
                available,
                reserve,
                "the disk is nearly full: writes are rejected until more space is free"
            );
        } else {
            tracing::info!(%dir, available, "the disk has enough free space again");
        }
    }

    fn create(&self, name: u64) -> Result<(), Fault> {
        let path = self.path(name, UNFINISHED_SUFFIX);
        let file = self.disk.create(&path)?;
        self.finish(name, &path, file, self.segment_bytes)
    }

    /// Converts a segment to a spare, or removes it. The directory is flushed before the next segment is changed, so
    /// that a crash never leaves a gap between segments.
    fn recycle(
        &self,
        path: &Path,
        file: Arc<dyn File>,
        keep: bool,
        name: u64,
    ) -> Result<(), Fault> {
        if !keep {
            self.disk.remove(path)?;
            return self.disk.sync_dir(&self.dir);
        }
        let unfinished = self.path(name, UNFINISHED_SUFFIX);
        self.disk.rename(path, &unfinished)?;
        self.disk.sync_dir(&self.dir)?;
        if file.size()? > self.segment_bytes {
            file.truncate(self.segment_bytes)?;
        }
        self.finish(name, &unfinished, file, self.segment_bytes)
    }

    /// Zeroes and flushes the file, then gives it the name of a spare.
    fn finish(
        &self,
        name: u64,
        unfinished: &Path,
        file: Arc<dyn File>,
        bytes: u64,
    ) -> Result<(), Fault> {
        let mut at = 0;
        while at < bytes {
            // The rest of a recycled file has records, which must be overwritten.
            let is_stalled = self.state.lock().is_writer_stalled;
            if is_stalled && file.size()? == at && file.extend_allocated(bytes) {
                break;
            }
            let len = (bytes - at).min(ZERO_BYTES as u64);
            let begun = Instant::now();
            zero(&*file, at, len)?;
            at += len;
            // Many small flushes do not delay those of the writer. If it waits, one at the end is faster.
            if self.state.lock().waiting == 0 {
                file.sync_data()?;
            }
            let mut state = self.state.lock();
            if !state.stopping && state.waiting == 0 && at < bytes {
                self.changed.wait_for(&mut state, begun.elapsed() * PAUSE_FACTOR);
            }
            if state.stopping {
                // The unfinished file is removed when the log is opened again.
                return Ok(());
            }
        }
        file.sync_all()?;
        let path = self.path(name, READY_SUFFIX);
        self.disk.rename(unfinished, &path)?;
        self.disk.sync_dir(&self.dir)?;
        self.state.lock().ready.push_back(Spare { path, file });
        // Also after recycling a segment: a log that refuses entries needs no further spare, so nothing else would clear it.
        self.full.store(false, Ordering::Relaxed);
        self.changed.notify_all();
        Ok(())
    }

    fn drop_unfinished(&self, name: u64) -> Result<(), Fault> {
        if_present(self.disk.remove(&self.path(name, UNFINISHED_SUFFIX)))?;
        self.disk.sync_dir(&self.dir)
    }

    fn path(&self, name: u64, ending: &str) -> PathBuf {
        self.dir.join(format!("spare-{name:016x}{ending}"))
    }
}

impl State {
    fn take_name(&mut self) -> u64 {
        self.last_name = self.last_name.wrapping_add(1);
        self.last_name
    }
}

/// Writes zeros in small slices.
fn zero(file: &dyn File, from: u64, len: u64) -> Result<(), Fault> {
    static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];
    let mut done = 0;
    while done < len {
        let slice = (len - done).min(ZEROS.len() as u64);
        file.write_at(ZEROS.get(..slice as usize).unwrap_or(&ZEROS), from + done)?;
        done += slice;
    }
    Ok(())
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::disk::OsDisk;

    #[test]
    fn a_stalled_writer_gets_zeros_that_are_only_written_over_records() {
        const BYTES: usize = 3 * ZERO_BYTES;
        let (dir, disk) = (tempfile::tempdir().unwrap(), OsDisk::new());
        let spares = Spares::open(Arc::new(disk.clone()), dir.path(), BYTES as u64, 0).unwrap();
        spares.state.lock().is_writer_stalled = true;
        for is_recycled in [false, true] {
            let writes = disk.writes();
            spares.run_task().unwrap();
            assert_eq!(disk.writes() > writes, is_recycled);
            let Spare { path, file } = spares.take(true).unwrap().unwrap();
            let mut content = vec![1; BYTES];
            file.read_exact_at(&mut content, 0).unwrap();
            assert!(content.iter().all(|byte| *byte == 0));
            file.write_at(&vec![7; BYTES], 0).unwrap();
            spares.retire(path, file);
        }
    }
}
