//! The version store: all versions that can still be read, written in the background.
//!
//! The machine keeps live values in memory; older versions are read from here. Nothing here is on the commit path, and
//! nothing here is the only copy: the log and the last snapshot can rebuild all of it.
//!
//! ```text
//!   machine --submit(batch)--> pending (memory, bounded)
//!                                 |  writer thread: at 256 KiB, or after 200 ms
//!                                 v
//!            one atomic batch of the backend:
//!              blocks   versions, about 20 in each value          block.rs, packed.rs
//!              runs     facts, sorted, merged as they pile up     run.rs
//!              contents applied position, counts and checksums    contents.rs
//!
//!   version(), commits(), pin().versions()  <--  pending, then index -> block (cached)
//! ```
//!
//! Invariants:
//!
//! - The applied position and the effects of the entries up to it are written in one batch. After a crash the store
//!   contains the complete state at one applied position.
//! - Every value has a checksum, and the table of contents has a checksum over all values: a wrong, missing or obsolete
//!   value is detected when the store is loaded, before its rows are used.
//! - A readable row stays readable until it is dropped, wherever it is stored (pending, being written, or in a block
//!   that is being rewritten).
//! - Damage never causes a panic. A store that cannot be opened or verified is moved aside and replaced by an empty
//!   one; the caller then loads a snapshot and the log. Damage found later is a [`Fault`]: from [`Rows`] while loading
//!   (call [`History::reset`] or [`History::clear`]), or from a read or the writer thread at run time (the node
//!   restarts; `Settings::on_fault` notifies it).
//!
//! Limits: pending rows are bounded, and [`History::submit`] blocks at the bound (back-pressure on apply). If only the
//! reserve of the disk is left, the history reports that, so that ordinary writes are rejected, and releases as much space as it can.
//! It uses the reserve for what is committed, because deletions come after that. Without any space, pending rows stay in memory. A
//! temporary history fails at the reserve.
//!
//! Deliberately absent: live values (they are in the keyspace), the encoding of facts, a clock.

pub mod packed;

mod block;
mod cache;
mod contents;
mod envelope;
mod index;
mod load;
mod location;
mod pending;
mod pin;
mod plan;
mod purge;
mod read;
mod replace;
mod run;
mod state;
mod write;

#[cfg(test)]
pub(crate) mod tests;

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use parking_lot::Mutex;

pub use pin::Pin;

use crate::backend::memory::Memory;
use crate::backend::{Backend, Step, row_log};
use crate::disk::paced::Pace;
use crate::disk::{Disk, OsDisk};
use crate::fault::Fault;
use crate::row::{Batch, Rows};
use crate::seal::Seal;
use crate::thread::{self, JoinHandle};

use location::Location;
use state::Shared;

/// The default of [`Settings::reserve_bytes`].
pub const RESERVE_BYTES: u64 = 64 << 20;

/// Called once with the fault that stopped the history, by the thread that met the fault.
pub type OnFault = Arc<dyn Fn(Fault) + Send + Sync>;

/// Settings of the history.
#[derive(Clone)]
pub struct Settings {
    /// Maximum size of pending rows, in bytes; at this size [`History::submit`] blocks.
    pub pending_bytes_max: usize,
    /// The writer thread writes a batch when this many bytes are pending, ...
    pub batch_bytes: usize,
    /// ... or this long after the first row became pending, in milliseconds.
    pub batch_wait_ms: u64,
    /// Size of the cache of blocks, in bytes.
    pub cache_bytes: usize,
    /// Up to this many dropped versions in the blocks, only blocks that are at least half dead are rewritten.
    pub dead_rows_threshold: u64,
    /// The disk counts as full while it has less free space than this, in bytes.
    pub reserve_bytes: u64,
    /// The smallest size of a file of the store, in bytes: the space of deleted data is released by whole files.
    pub segment_bytes_min: u64,
    /// The disk that contains the directory.
    pub disk: Arc<dyn Disk>,
    /// Whether the rows are not needed after the history is closed: for restores and checks. Nothing is flushed, and the database
    /// is deleted in the end.
    pub is_temporary: bool,
    /// Called when a fault stops the history: the node must stop, too.
    pub on_fault: OnFault,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            pending_bytes_max: 64 << 20,
            batch_bytes: 256 << 10,
            batch_wait_ms: 200,
            cache_bytes: 8 << 20,
            dead_rows_threshold: 256 << 10,
            reserve_bytes: RESERVE_BYTES,
            segment_bytes_min: row_log::Options::default().segment_bytes_min,
            disk: Arc::new(OsDisk::new()),
            is_temporary: false,
            on_fault: Arc::new(|_| {}),
        }
    }
}

impl Settings {
    /// The default settings for a temporary history.
    pub fn temporary() -> Self {
        Self { is_temporary: true, ..Self::default() }
    }
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Settings")
            .field("pending_bytes_max", &self.pending_bytes_max)
            .field("batch_bytes", &self.batch_bytes)
            .finish_non_exhaustive()
    }
}

/// The stored versions and facts, including those still to be written. Cheap to clone; may be used from any thread.
///
/// When the last clone (and the last [`Pin`]) is dropped, pending rows are written but not flushed.
#[derive(Clone)]
pub struct History {
    running: Arc<WriterThread>,
}

impl std::fmt::Debug for History {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("History")
            .field("location", &self.running.shared.location)
            .finish_non_exhaustive()
    }
}

/// The writer thread and the state it shares; dropping this ends the thread.
struct WriterThread {
    shared: Arc<Shared>,
    join_handle: Mutex<Option<JoinHandle>>,
}

impl Drop for WriterThread {
    fn drop(&mut self) {
        self.shared.stop();
        if let Some(thread) = self.join_handle.get_mut().take() {
            // The thread catches its own panics: there is none to propagate.
            let _ = thread.join();
        }
    }
}

impl History {
    /// Opens the history in `dir`, or creates an empty one.
    ///
    /// Returns the stored rows at one applied position, or `None` if the store is empty. A damaged store is renamed to
    /// `<dir>.damaged-1` (the previous one to `-2`; older ones are deleted), counted in
    /// `meridian_storage_backend_rebuilds_total`, and replaced by an empty one; then there are no rows.
    ///
    /// The rows can be read once, with [`Rows::versions`]. If this returns [`Fault::Damaged`], discard the loaded rows
    /// and call [`History::reset`] with another source, or [`History::clear`]. Opening returns [`Fault::Directory`] if
    /// another process uses the store and [`Fault::NewerFormat`] if a newer version of the program wrote it.
    pub fn open(
        dir: &Path,
        settings: Settings,
        seal: Arc<dyn Seal>,
    ) -> Result<(Self, Option<Box<dyn Rows>>), Fault> {
        let location = Self::location(dir, &settings, seal);
        let (opened, slot) = load::open(&location)?;
        Self::start(Shared::new(location, slot, settings, opened))
    }

    /// The rows in the history of a stopped member, read without changing a file. They can be read any number of times, and are verified
    /// each time. `None` if there are none.
    pub fn read_stopped(
        disk: Arc<dyn Disk>,
        dir: &Path,
        seal: Arc<dyn Seal>,
    ) -> Result<Option<Box<dyn Rows>>, Fault> {
        let settings = Settings { disk, ..Settings::default() };
        let location = Self::location(dir, &settings, seal);
        let Some(backend) = location.open_stopped()? else {
            return Ok(None);
        };
        let opened = load::read_backend(backend, dir)?;
        let shared = Arc::new(Shared::new(location, location::Slot::A, settings, opened));
        Ok(load::StoredRows::new(&shared).map(|rows| Box::new(rows) as Box<dyn Rows>))
    }

    fn location(dir: &Path, settings: &Settings, seal: Arc<dyn Seal>) -> Location {
        let Settings { segment_bytes_min, is_temporary, .. } = *settings;
        let options = row_log::Options { segment_bytes_min, is_temporary };
        Location::Directory { disk: Arc::clone(&settings.disk), dir: dir.into(), seal, options }
    }

    /// Creates a history in memory only.
    pub fn in_memory(settings: Settings) -> Result<Self, Fault> {
        Ok(Self::with_backend(Arc::new(Memory::new()), settings)?.0)
    }

    /// Opens a history on an existing backend and returns its rows, for tests and fuzzing. [`History::reset`] replaces
    /// the backend with one in memory. [`Fault::Damaged`] if the data does not verify; nothing is moved aside.
    pub fn with_backend(
        backend: Arc<dyn Backend>,
        settings: Settings,
    ) -> Result<(Self, Option<Box<dyn Rows>>), Fault> {
        let opened = load::read_backend(backend, Location::Memory.path())?;
        Self::start(Shared::new(Location::Memory, location::Slot::A, settings, opened))
    }

    fn start(shared: Shared) -> Result<(Self, Option<Box<dyn Rows>>), Fault> {
        let shared = Arc::new(shared);
        let rows = load::StoredRows::new(&shared);
        let writer = Arc::clone(&shared);
        let thread = thread::spawn("history", move || writer.run())
            .map_err(|e| Fault::io("start of the writer thread", shared.path(), e))?;
        let running = WriterThread { shared, join_handle: Mutex::new(Some(thread)) };
        let rows = rows.map(|rows| Box::new(rows) as Box<dyn Rows>);
        Ok((Self { running: Arc::new(running) }, rows))
    }

    fn shared(&self) -> &Arc<Shared> {
        &self.running.shared
    }

    /// Accepts a batch. Its rows are readable when this returns and are written to disk later. Batches must be
    /// submitted in the order of their applied positions, and the rows of a tenant in the order of their revisions.
    ///
    /// Blocks while [`Settings::pending_bytes_max`] are pending. After a fault, batches are discarded: the node is
    /// about to stop, and the log still contains them.
    pub fn submit(&self, batch: Batch) {
        self.shared().submit(batch);
    }

    /// Writes everything submitted before this call and makes it durable (flush and `fsync`). Returns the durable
    /// position. Blocks; one flush serves all threads that wait for it. If the disk is full, returns
    /// [`Fault::DiskFull`], and the rows are written when there is space again.
    pub fn flush(&self) -> Result<LogId, Fault> {
        self.shared().flush()
    }

    /// Replaces all rows durably: after a snapshot was installed, or if the store was found damaged while loading (the
    /// damaged store is then moved aside and counted). Pending rows are discarded. Blocks; reads wait. If it fails, the
    /// history is poisoned and the node must stop.
    pub fn reset(&self, rows: &mut dyn Rows) -> Result<(), Fault> {
        self.shared().reset(rows)
    }

    /// Removes all rows durably, as [`History::reset`] with an empty source.
    pub fn clear(&self) -> Result<(), Fault> {
        self.reset(&mut NoRows)
    }

    /// Encrypts the values that are not encrypted, if new ones are. This happens in the background: the store is replaced
    /// with a copy.
    pub fn encrypt(&self) {
        self.shared().encrypt();
    }

    /// Removes the content of the versions that are dropped now from the files, in the background. Call [`History::flush`] first:
    /// this is not about versions that wait to be written. If the disk has no space for a copy of the store, each later write and
    /// each repeated call look again. The purge is complete when [`History::purged`] is at least `before`, the log index up to which all data that must go was
    /// dropped. A restart forgets a purge that is not complete.
    pub fn purge(&self, before: u64) {
        self.shared().purge(before);
    }

    /// The log index up to which nothing that was dropped is left in the files; zero before the first purge.
    pub fn purged(&self) -> u64 {
        self.shared().state.lock().purges.done
    }

    /// Whether the store has values that are not encrypted. Known after the rows were loaded.
    pub fn has_plain_values(&self) -> bool {
        self.shared().backend().has_plain_values()
    }

    /// The applied position of the last submitted batch.
    pub fn applied(&self) -> LogId {
        self.shared().state.lock().submitted
    }

    /// Keeps all current versions readable until the pin is dropped, even if they are dropped from the history
    /// meanwhile. For snapshots: *first* pin, *then* freeze the machine, both in the apply task.
    pub fn pin(&self) -> Pin {
        Pin::new(self)
    }

    /// The approximate size of all rows, also the pending ones, in bytes. A snapshot is not larger.
    pub fn size_of_rows(&self) -> u64 {
        let pending = self.shared().state.lock().pending_bytes();
        self.shared().backend().size_of_rows() + pending as u64
    }

    /// As [`History::size_of_rows`], without the stored facts. It never waits for the disk.
    pub fn size_of_versions(&self) -> u64 {
        let state = self.shared().state.lock();
        state.index.as_ref().map_or(0, |index| index.totals().bytes) + state.pending_bytes() as u64
    }

    /// The free disk space below which the disk counts as full, in bytes.
    pub fn reserve_bytes(&self) -> u64 {
        self.shared().settings.reserve_bytes
    }

    /// Reads all values and verifies their checksums. Blocks.
    pub fn verify(&self, pace: &Pace) -> Result<(), Fault> {
        self.shared().backend().scan(b"", b"", &mut |key, value| {
            envelope::unwrap(self.shared().path(), key, &value)?;
            pace(value.len()).map(|()| Step::Next)
        })
    }

    /// Stops the history, and with it the member, because [`History::verify`] has found damage. The next start rebuilds it.
    pub fn fail(&self, damage: Fault) {
        self.shared().poison(self.shared().state.lock(), damage);
    }

    /// Whether only the reserve of the disk is left, or rows wait for disk space.
    pub fn is_disk_full(&self) -> bool {
        self.shared().is_disk_full.load(Ordering::Relaxed)
    }

    /// The fault that stopped the history, if any.
    pub fn poisoned(&self) -> Option<Fault> {
        self.shared().state.lock().poisoned.clone()
    }
}

/// An empty source of rows.
struct NoRows;

impl Rows for NoRows {
    fn applied(&self) -> LogId {
        LogId::default()
    }

    fn facts(&mut self) -> Result<Vec<(bytes::Bytes, bytes::Bytes)>, Fault> {
        Ok(Vec::new())
    }

    fn versions(
        &mut self,
        _each: &mut dyn FnMut(TenantId, crate::row::Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        Ok(())
    }
}
