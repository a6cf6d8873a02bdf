//! The state shared by the writer thread and all other threads, the handover of pending rows, and flushes.
//!
//! There are two locks, taken in this order: the *write lock*, held while a batch is written or the store is replaced,
//! so there is one writer; and the lock of the *state*, held only for moments.

use std::path::Path;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, LazyLock};

use bytes::Bytes;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use parking_lot::{Mutex, MutexGuard};
use prometheus::{
    Histogram, IntCounter, IntGauge, register_histogram, register_int_counter, register_int_gauge,
};

use super::Settings;
use super::cache::Cache;
use super::index::Index;
use super::load::{LoadedRuns, Opened};
use super::location::{Location, Slot};
use super::pending::{Backlog, Pending};
use super::purge::Purges;
use super::run::Run;
use crate::backend::Backend;
use crate::fault::Fault;
use crate::row::{Batch, RowPosition};
use crate::thread::Condvar;

static PENDING_BYTES: LazyLock<IntGauge> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_gauge!(
        "meridian_storage_history_pending_bytes",
        "Bytes of applied versions and facts that are not yet written to the version store."
    )
    .expect("a valid metric")
});

static SUBMIT_WAITS: LazyLock<IntCounter> = LazyLock::new(|| {
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_int_counter!(
        "meridian_storage_history_submit_waits_total",
        "Number of times apply waited because too many bytes were pending for the version store."
    )
    .expect("a valid metric")
});

/// The duration of each batch written, in seconds.
pub static COMMIT_SECONDS: LazyLock<Histogram> = LazyLock::new(|| {
    let buckets = prometheus::exponential_buckets(0.001, 2.0, 14).unwrap_or_default();
    #[expect(clippy::expect_used, reason = "the name is valid and registered once")]
    register_histogram!(
        "etcd_disk_backend_commit_duration_seconds",
        "Duration of writes to the version store in seconds.",
        buckets
    )
    .expect("a valid metric")
});

/// The size of a portion of pending rows, in multiples of [`Settings::batch_bytes`](super::Settings::batch_bytes). It
/// is limited because a batch is encoded in memory.
const PORTION_BATCHES: usize = 4;

/// The shared state.
pub struct Shared {
    pub location: Location,
    pub settings: Settings,
    pub cache: Cache,
    /// The write lock: held while the backend or the index changes.
    pub write_lock: Mutex<()>,
    pub state: Mutex<State>,
    /// Wakes the writer thread.
    pub work: Condvar,
    /// Wakes the threads that wait for the writer thread: for room for pending rows, or for a flush.
    pub progress: Condvar,
    /// Whether only the reserve is left, or the writer thread waits for disk space.
    pub is_disk_full: AtomicBool,
}

/// The mutable state.
pub struct State {
    pub backend: Arc<dyn Backend>,
    pub slot: Slot,
    /// `None` until the first scan of all blocks.
    pub index: Option<Index>,
    /// The content of the runs, read at opening; needed until the index is built.
    pub loaded_runs: Option<Arc<LoadedRuns>>,
    /// Oldest first.
    pub runs: Vec<Run>,
    /// Submitted and not yet taken by the writer thread.
    pub backlog: Backlog,
    /// Being written by the writer thread.
    pub writing: Option<Arc<Pending>>,
    pub submitted: LogId,
    /// The number of submitted batches.
    pub batches: u64,
    /// Dropped versions that are written but not yet marked in the index: they may be pinned.
    pub deferred_drops: Vec<(TenantId, RowPosition)>,
    pub deferred_removals: Vec<TenantId>,
    /// Obsolete tombstones; the next batch removes them from the runs.
    pub stale_tombstones: Vec<Bytes>,
    pub pins: usize,
    /// The number of batches written.
    pub writes: u64,
    /// The number of times that the store was replaced with a copy.
    pub copies: u64,
    /// Whether a copy that was requested still waits for disk space. Each later write looks again.
    pub is_copy_delayed: bool,
    /// Whether the writer thread must replace the store with a copy.
    pub is_copy_requested: bool,
    pub purges: Purges,
    /// Increases when the store is replaced with other rows.
    pub epoch: u64,
    /// The lowest number of a batch that a flush waits for.
    pub flush_upto: Option<u64>,
    /// The number and the applied position of the last batch that is known to be durable.
    pub durable: Option<(u64, LogId)>,
    /// The number of times that the writer thread found too little disk space.
    pub full_checks: u64,
    /// The free disk space that it found last, in bytes.
    pub available_bytes: u64,
    pub stop: bool,
    pub poisoned: Option<Fault>,
    /// Whether a read or the loading of the rows found damage.
    pub damaged: bool,
}

impl Shared {
    pub fn new(location: Location, slot: Slot, settings: Settings, opened: Opened) -> Self {
        LazyLock::force(&COMMIT_SECONDS);
        let Opened { backend, contents, runs, loaded_runs, purges } = opened;
        let state = State {
            backend,
            slot,
            index: loaded_runs.is_none().then(Index::default),
            loaded_runs,
            runs,
            backlog: Backlog::default(),
            writing: None,
            submitted: contents.applied,
            batches: 0,
            deferred_drops: Vec::new(),
            deferred_removals: Vec::new(),
            stale_tombstones: Vec::new(),
            writes: 0,
            copies: 0,
            is_copy_delayed: false,
            is_copy_requested: false,
            purges,
            pins: 0,
            epoch: 0,
            flush_upto: None,
            durable: None,
            full_checks: 0,
            available_bytes: 0,
            stop: false,
            poisoned: None,
            damaged: false,
        };
        Self {
            cache: Cache::new(settings.cache_bytes),
            location,
            settings,
            write_lock: Mutex::new(()),
            state: Mutex::new(state),
            work: Condvar::new(),
            progress: Condvar::new(),
            is_disk_full: AtomicBool::new(false),
        }
    }

    /// The path for errors.
    pub fn path(&self) -> &Path {
        self.location.path()
    }

    /// The backend in use.
    pub fn backend(&self) -> Arc<dyn Backend> {
        Arc::clone(&self.state.lock().backend)
    }

    /// See [`super::History::encrypt`].
    pub fn encrypt(&self) {
        if self.backend().has_plain_values() {
            self.state.lock().is_copy_requested = true;
            self.work.notify_all();
        }
    }

    pub fn submit(&self, batch: Batch) {
        let mut state = self.state.lock();
        if state.pending_bytes() >= self.settings.pending_bytes_max && state.poisoned.is_none() {
            SUBMIT_WAITS.inc();
            self.work.notify_all();
            while state.pending_bytes() >= self.settings.pending_bytes_max
                && state.poisoned.is_none()
                && !state.stop
            {
                self.progress.wait(&mut state);
            }
        }
        if state.poisoned.is_some() {
            return;
        }
        if batch.applied < state.submitted {
            let what = format!(
                "a batch at {} was submitted after one at {}",
                batch.applied, state.submitted
            );
            self.poison(state, Fault::Inconsistent { what });
            return;
        }
        state.submitted = batch.applied;
        state.batches += 1;
        let number = state.batches;
        let batch_bytes = self.settings.batch_bytes;
        let (was_idle, before) = (state.backlog.is_empty(), state.backlog.bytes());
        if let Err((tenant, at)) =
            state.backlog.absorb(batch, number, batch_bytes * PORTION_BATCHES)
        {
            let what = format!(
                "version {}.{} of tenant {tenant} was submitted after a later one",
                at.revision, at.sub
            );
            self.poison(state, Fault::Inconsistent { what });
            return;
        }
        let after = state.backlog.bytes();
        state.update_metrics();
        drop(state);
        if was_idle || (before < batch_bytes && after >= batch_bytes) {
            self.work.notify_all();
        }
    }

    /// See [`super::History::flush`].
    pub fn flush(&self) -> Result<LogId, Fault> {
        let mut state = self.state.lock();
        let batch = state.batches;
        let full_before = state.full_checks;
        loop {
            if let Some(fault) = &state.poisoned {
                return Err(fault.clone());
            }
            if let Some((up_to, applied)) = state.durable
                && up_to >= batch
            {
                return Ok(applied);
            }
            if state.full_checks > full_before {
                return Err(Fault::DiskFull {
                    path: self.path().to_path_buf(),
                    available: state.available_bytes,
                    reserve: self.settings.reserve_bytes,
                });
            }
            // Again after each flush: it may have been one for earlier batches.
            state.flush_upto = Some(state.flush_upto.map_or(batch, |up_to| up_to.min(batch)));
            self.work.notify_all();
            self.progress.wait(&mut state);
        }
    }

    /// Stops the writer thread after it has written all pending rows.
    pub fn stop(&self) {
        self.state.lock().stop = true;
        self.work.notify_all();
        self.progress.notify_all();
    }

    /// Stops all writing after a fault. Only the first fault is stored and reported.
    pub fn poison(&self, mut state: MutexGuard<'_, State>, fault: Fault) {
        if state.poisoned.is_some() {
            return;
        }
        state.poisoned = Some(fault.clone());
        state.damaged |= fault.is_damage();
        drop(state);
        self.work.notify_all();
        self.progress.notify_all();
        tracing::error!(%fault, "the version store stopped");
        (self.settings.on_fault)(fault);
    }
}

impl State {
    /// The size of all rows and facts that are waiting or being written, in bytes.
    pub fn pending_bytes(&self) -> usize {
        self.backlog.bytes() + self.writing.as_ref().map_or(0, |writing| writing.bytes)
    }

    /// Whether there is a [`Pin`](super::Pin).
    pub fn is_pinned(&self) -> bool {
        self.pins > 0
    }

    /// Updates the gauge of pending bytes.
    pub fn update_metrics(&self) {
        PENDING_BYTES.set(self.pending_bytes() as i64);
    }
}
