//! The writer thread: writes pending rows to the backend in atomic batches, one portion after the other.
//!
//! ```text
//!   wait for 256 KiB, 200 ms, or a flush; then for disk space
//!     -> take        the oldest pending portion becomes `writing`; its rows stay readable there
//!     -> plan        new rows join the last, partly filled blocks of their tenant
//!                    some blocks with dead rows are rewritten, some blocks of removed tenants are deleted
//!                    facts and tombstones become a run, small runs are merged
//!     -> write       one batch, including the table of contents
//!     -> commit      the index contains the new blocks; `writing` is dropped; dropped versions are marked as dead
//! ```

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::MutexGuard;

use super::contents::Contents;
use super::envelope::{self, CONTENTS};
use super::index::Index;
use super::pending::Pending;
use super::plan::Plan;
use super::run;
use super::state::{COMMIT_SECONDS, Shared, State};
use crate::backend::Edit;
use crate::fault::Fault;
use crate::thread::Instant;

/// The interval at which the writer thread checks for free space on a full disk.
const SPACE_WAIT: Duration = Duration::from_millis(500);

/// The increase of the nice value of the writer thread.
const NICE: i32 = 5;

impl Shared {
    /// The loop of the writer thread: runs until [`Shared::stop`] or a fault.
    pub fn run(&self) {
        // Requests have priority: none of them waits for this thread. Only on Linux does this affect a single thread.
        if cfg!(target_os = "linux")
            && let Err(error) = rustix::process::nice(NICE)
        {
            tracing::debug!(%error, "cannot lower the priority of the history's writer thread");
        }
        while self.wait_for_work() {
            let cycle = catch_unwind(AssertUnwindSafe(|| self.cycle()));
            let fault = match cycle {
                Ok(Ok(())) => continue,
                // The log contains the rows that were not written.
                Ok(Err(fault)) if fault.is_full() && self.state.lock().stop => return,
                Ok(Err(fault)) => fault,
                Err(_) => {
                    Fault::Inconsistent { what: "the history's writer thread panicked".into() }
                }
            };
            self.poison(self.state.lock(), fault);
        }
    }

    /// Waits until there is something to write, and disk space for it. Returns false if the thread must end.
    fn wait_for_work(&self) -> bool {
        let mut state = self.state.lock();
        let mut waited = false;
        loop {
            if state.poisoned.is_some() {
                return false;
            }
            if state.stop {
                return !state.backlog.is_empty();
            }
            let threshold = self.settings.dead_rows_threshold;
            if state.flush_upto.is_some()
                || state.backlog.bytes() >= self.settings.batch_bytes
                || (waited && !state.backlog.is_empty())
                || state.has_deferred_drops()
                || state.is_copy_requested
                || state.can_purge()
                || state.index.as_ref().is_some_and(|i| i.has_work(threshold))
            {
                let bytes = state.backlog.next_bytes();
                drop(state);
                return self.wait_for_space(bytes as u64);
            }
            if state.backlog.is_empty() && self.is_disk_full.load(Ordering::Relaxed) {
                match MutexGuard::unlocked(&mut state, || self.release_space()) {
                    Ok(true) => {}
                    Ok(false) => _ = self.work.wait_for(&mut state, SPACE_WAIT),
                    Err(fault) => {
                        self.poison(state, fault);
                        return false;
                    }
                }
            } else if state.backlog.is_empty() {
                self.work.wait(&mut state);
            } else {
                let pause = Duration::from_millis(self.settings.batch_wait_ms);
                waited = self.work.wait_for(&mut state, pause).timed_out();
            }
        }
    }

    /// Releases some space, and looks whether the disk is still full. Returns whether there is more to do at once.
    fn release_space(&self) -> Result<bool, Fault> {
        let has_more = {
            let _write_lock = self.write_lock.lock();
            self.backend().release_space()?
        };
        let is_full = self.location.available_space() < self.settings.reserve_bytes;
        self.is_disk_full.store(is_full, Ordering::Relaxed);
        Ok(has_more || !is_full)
    }

    /// Waits while the disk has no space for `bytes` more. Waiting flushes fail with [`Fault::DiskFull`]. Returns false if the
    /// thread must end.
    fn wait_for_space(&self, bytes: u64) -> bool {
        let reserve = self.settings.reserve_bytes;
        let mut warned = false;
        loop {
            let available = self.location.available_space();
            // The write itself finds and reports any other error.
            let reserved = self.backend().reserve_space(bytes);
            let has_no_space = reserved.is_err_and(|fault| fault.is_full());
            let is_full = has_no_space || available < reserve;
            self.is_disk_full.store(is_full, Ordering::Relaxed);
            if !(has_no_space || is_full && self.settings.is_temporary) {
                return true;
            }
            let mut state = self.state.lock();
            state.full_checks += 1;
            state.available_bytes = available;
            self.progress.notify_all();
            if state.stop || state.poisoned.is_some() {
                return false;
            }
            if self.settings.is_temporary {
                // Nobody else frees space for a restore or a check, and it can be repeated.
                let path = self.path().to_path_buf();
                self.poison(state, Fault::DiskFull { path, available, reserve });
                return false;
            }
            if !warned {
                warned = true;
                tracing::warn!(dir = %self.path().display(), available, reserve,
                    "the version store waits for free disk space");
            }
            self.work.wait_for(&mut state, SPACE_WAIT);
        }
    }

    /// Writes the oldest pending portion, and flushes if a flush waits for it.
    fn cycle(&self) -> Result<(), Fault> {
        let mut write_lock = self.write_lock.lock();
        self.ensure_index()?;
        let mut plan = self.take_portion();
        self.plan_rows(&mut plan)?;
        self.plan_removals(&mut plan);
        self.plan_rewrites(&mut plan)?;
        self.plan_run(&mut plan)?;
        // The plan may need more space than `wait_for_work` reserved.
        let bytes = plan.edits.iter().map(edit_bytes).sum::<usize>() as u64;
        while let Err(fault) = self.reserve_space(bytes) {
            // Reads and a reset must not wait for disk space.
            let wait = || self.wait_for_space(bytes);
            if !fault.is_full() || !MutexGuard::unlocked(&mut write_lock, wait) {
                return Err(fault);
            }
            if self.state.lock().epoch != plan.epoch {
                return Ok(());
            }
        }
        let (batch, applied) = (plan.writing.number, plan.writing.applied);
        self.write(plan)?;
        let flush_upto = self.state.lock().flush_upto;
        if flush_upto.is_some_and(|up_to| up_to <= batch) {
            self.backend().flush()?;
            let mut state = self.state.lock();
            state.durable = Some((batch, applied));
            state.flush_upto = None;
            self.progress.notify_all();
        }
        self.copy_if_requested()
    }

    /// Does not keep the backend: after a reset, its files would still use disk space.
    fn reserve_space(&self, bytes: u64) -> Result<(), Fault> {
        self.backend().reserve_space(bytes)
    }

    /// Takes the oldest pending portion.
    pub(super) fn take_portion(&self) -> Plan {
        let mut state = self.state.lock();
        state.apply_deferred_drops();
        // If nothing is pending, this cycle only rewrites blocks or flushes, and the applied position stays.
        let mut pending = state
            .backlog
            .take()
            .unwrap_or_else(|| Pending { applied: state.submitted, ..Pending::default() });
        // The last portion completes all flushes, even if nothing was pending or a reset discarded the rows.
        if state.backlog.is_empty() {
            pending.number = state.batches;
        }
        let facts = std::mem::take(&mut pending.facts);
        let stale_tombstones = std::mem::take(&mut state.stale_tombstones);
        let writing = Arc::new(pending);
        state.writing = Some(Arc::clone(&writing));
        let (epoch, runs) = (state.epoch, state.runs.clone());
        drop(state);

        // The last write of a fact wins.
        let mut entries: run::Entries =
            facts.into_iter().map(|fact| (run::fact_key(&fact.key), fact.value)).collect();
        for (tenant, at) in &writing.dropped {
            entries.insert(run::dropped_key(*tenant, *at), Some(Bytes::new()));
        }
        for tenant in &writing.removed {
            entries.insert(run::removed_key(*tenant), Some(Bytes::new()));
        }
        for stale in stale_tombstones {
            entries.entry(stale).or_insert(None);
        }
        Plan {
            writing,
            epoch,
            entries,
            runs,
            deleted: BTreeMap::new(),
            created: Vec::new(),
            edits: Vec::new(),
        }
    }

    /// Writes the batch and then updates the index.
    pub(super) fn write(&self, mut plan: Plan) -> Result<(), Fault> {
        // Deletions first: a new block may have the key of a deleted one, and the last edit of a key wins.
        let deleted = plan.deleted.keys();
        let mut edits: Vec<Edit> =
            deleted.map(|(tenant, first)| (envelope::block_key(*tenant, *first), None)).collect();
        edits.append(&mut plan.edits);
        let mut blocks = {
            let state = self.state.lock();
            state.index.as_ref().map(Index::totals).unwrap_or_default()
        };
        for block in plan.deleted.values() {
            blocks.subtract(block);
        }
        for (_, block) in &plan.created {
            blocks.add(block);
        }
        let contents = Contents::of(plan.writing.applied, blocks, &plan.runs);
        edits.push((Bytes::from_static(CONTENTS), Some(contents.wrap())));
        let started = Instant::now();
        self.backend().write(edits)?;
        COMMIT_SECONDS.observe(started.elapsed().as_secs_f64());
        self.commit(plan);
        Ok(())
    }

    /// Updates the index after a batch was written: from now on its rows are read from the backend.
    fn commit(&self, plan: Plan) {
        let mut state = self.state.lock();
        let Some(index) = state.index.as_mut() else {
            return;
        };
        for block in plan.deleted.into_keys() {
            index.remove(block);
        }
        for (block, info) in plan.created {
            index.insert(block, info);
        }
        state.runs = plan.runs;
        state.loaded_runs = None;
        state.writing = None;
        state.deferred_drops.extend_from_slice(&plan.writing.dropped);
        state.deferred_removals.extend_from_slice(&plan.writing.removed);
        state.apply_deferred_drops();
        state.update_metrics();
        drop(state);
        self.progress.notify_all();
    }
}

/// The disk space for a row, with its lengths and its encryption.
fn edit_bytes((key, value): &Edit) -> usize {
    64 + key.len() + value.as_ref().map_or(0, Bytes::len)
}

impl State {
    /// Whether dropped versions can be marked as dead.
    fn has_deferred_drops(&self) -> bool {
        let any = !self.deferred_drops.is_empty() || !self.deferred_removals.is_empty();
        any && !self.is_pinned()
    }

    /// Marks dropped versions as dead in the index, unless there is a pin. Their tombstones are already in the backend.
    /// Only for the writer thread: a plan contains the rows that were not dead when it was made.
    fn apply_deferred_drops(&mut self) {
        if self.is_pinned() {
            return;
        }
        let Some(index) = self.index.as_mut() else {
            return;
        };
        for (tenant, at) in std::mem::take(&mut self.deferred_drops) {
            if !index.mark_dead(tenant, at) {
                self.stale_tombstones.push(run::dropped_key(tenant, at));
            }
        }
        for tenant in std::mem::take(&mut self.deferred_removals) {
            if !index.mark_removed(tenant) {
                self.stale_tombstones.push(run::removed_key(tenant));
            }
        }
    }
}
