//! The state shared by the handles and the writer thread: the job queue, the entries in memory, and shutdown.
//!
//! ```text
//!   append, vote, truncate --- urgent --->  jobs, in order  ---> writer: one flush for all queued jobs,
//!   committed, purged --------- lazy --->                        then the `done` callbacks in order
//! ```
//!
//! - The order of the queue is the order of the log. The memory changes under the same lock.
//! - Lazy jobs wait for the next urgent job, or until the log has been idle for the configured time.
//! - The queue is limited in bytes; urgent callers wait for space. Calls from a `done` callback do not wait, because
//!   they run on the writer thread, which is the only one that frees space.
//! - After a fault has poisoned the log, nothing is written; every pending and new `done` callback gets the fault.

use std::collections::VecDeque;
use std::sync::OnceLock;
use std::thread::ThreadId;
use std::time::Duration;

use bytes::Bytes;
use meridian_core::revision::LogId;
use parking_lot::{Mutex, MutexGuard};

use super::memory::{ENTRY_OVERHEAD_BYTES, Memory};
use super::{Callback, Entry, Settings, metrics};
use crate::fault::Fault;
use crate::thread::{self, Condvar, Instant};

/// The name of the log in [`Fault::Poisoned`].
const COMPONENT: &str = "the write-ahead log";

/// A queued write.
pub enum Job {
    /// Entries with their serial numbers.
    Append(Vec<(u64, Entry)>, Callback),
    /// A vote.
    Vote(Bytes, Callback),
    /// A truncation.
    Truncate(Option<LogId>, Callback),
    /// A commit index; lazy.
    Committed(LogId),
    /// A purge; lazy.
    Purged(LogId),
    /// Continue in an encrypted segment, if new ones are encrypted.
    Encrypt,
}

impl Job {
    fn bytes(&self) -> usize {
        let payload = match self {
            Job::Append(entries, _) => {
                entries.iter().map(|(_, e)| e.payload.len() + ENTRY_OVERHEAD_BYTES).sum()
            }
            Job::Vote(vote, _) => vote.len(),
            _ => 0,
        };
        payload + ENTRY_OVERHEAD_BYTES
    }

    fn is_lazy(&self) -> bool {
        matches!(self, Job::Committed(_) | Job::Purged(_))
    }

    /// The callback, if the job has one.
    pub fn done(self) -> Option<Callback> {
        match self {
            Job::Append(_, done) | Job::Vote(_, done) | Job::Truncate(_, done) => Some(done),
            Job::Committed(_) | Job::Purged(_) | Job::Encrypt => None,
        }
    }
}

/// The next task of the writer.
pub enum WriterTask {
    /// Write these jobs.
    Jobs(Vec<Job>),
    /// Write a flush marker: the log is idle.
    WriteFlushMarker,
    /// Stop; the queue is empty or must not be written.
    Stop,
}

/// Shared by all handles and the writer.
pub struct Shared {
    state: Mutex<State>,
    work: Condvar,
    space_available: Condvar,
    settings: Settings,
    writer: OnceLock<ThreadId>,
}

/// The state that the lock protects.
pub struct State {
    /// The log as callers see it, including records that are not flushed yet.
    pub memory: Memory,
    jobs: VecDeque<Job>,
    bytes: usize,
    urgent: usize,
    settle_at: Option<Instant>,
    closing: bool,
    /// The writer thread has ended: callbacks are called immediately.
    ended: bool,
    poisoned: Option<String>,
}

impl Shared {
    /// Creates the state for a recovered log with an empty queue.
    pub fn new(memory: Memory, settings: Settings) -> Self {
        let state = State {
            memory,
            jobs: VecDeque::new(),
            bytes: 0,
            urgent: 0,
            settle_at: None,
            closing: false,
            ended: false,
            poisoned: None,
        };
        let (work, space_available, writer) = (Condvar::new(), Condvar::new(), OnceLock::new());
        Self { state: Mutex::new(state), work, space_available, settings, writer }
    }

    /// Locks the state.
    pub fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Locks the state after waiting for space in the queue.
    pub fn state_with_room(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock();
        let inside = self.is_writer_thread();
        while !inside && !state.ended && state.bytes >= self.settings.queue_bytes {
            self.space_available.wait(&mut state);
        }
        state
    }

    /// Queues a job. If the writer has ended, the job fails immediately.
    pub fn push(&self, mut state: MutexGuard<'_, State>, job: Job) {
        if state.ended {
            let fault = state.stopped_fault();
            drop(state);
            if let Some(done) = job.done() {
                done(Err(fault));
            }
            return;
        }
        let lazy = job.is_lazy();
        // A later log id of the same kind replaces the earlier one.
        let merged = match (state.jobs.back_mut(), &job) {
            (Some(Job::Committed(old)), Job::Committed(new))
            | (Some(Job::Purged(old)), Job::Purged(new)) => {
                *old = *new;
                true
            }
            _ => false,
        };
        if !merged {
            state.bytes += job.bytes();
            state.jobs.push_back(job);
        }
        let wake = if lazy {
            let sleeps = state.settle_at.is_none();
            if sleeps {
                state.settle_at = Some(Instant::now() + self.settings.idle_flush_after);
            }
            sleeps
        } else {
            state.urgent += 1;
            true
        };
        // Notify after releasing the lock. Otherwise the writer would get the lock, and the next caller would wait for
        // the writer to wake up.
        drop(state);
        if wake {
            self.work.notify_one();
        }
    }

    /// For the writer: waits for the next task and takes at most one batch of jobs.
    ///
    /// If entries arrived during the last flush, more are probably on their way. They get `pause` to arrive, so that
    /// one flush serves them all. A write to an idle log never waits.
    pub fn next_task(&self, pause: Duration) -> WriterTask {
        let mut state = self.state.lock();
        if !pause.is_zero() && state.should_wait_for_more(self.settings.batch_bytes) {
            drop(state);
            thread::sleep(pause);
            state = self.state.lock();
        }
        loop {
            if state.poisoned.is_some() {
                return WriterTask::Stop;
            }
            if state.urgent > 0 || (state.closing && !state.jobs.is_empty()) {
                return WriterTask::Jobs(self.take(&mut state));
            }
            if state.closing {
                return WriterTask::Stop;
            }
            let Some(at) = state.settle_at else {
                self.work.wait(&mut state);
                continue;
            };
            if Instant::now() < at {
                self.work.wait_until(&mut state, at);
                continue;
            }
            state.settle_at = None;
            // Lazy jobs prove the earlier flush as well as a flush marker.
            if state.jobs.is_empty() {
                return WriterTask::WriteFlushMarker;
            }
            return WriterTask::Jobs(self.take(&mut state));
        }
    }

    fn take(&self, state: &mut State) -> Vec<Job> {
        let (mut taken, mut bytes) = (Vec::with_capacity(state.jobs.len()), 0);
        if state.urgent > 0 {
            state.settle_at = Some(Instant::now() + self.settings.idle_flush_after);
        }
        while let Some(job) = state.jobs.pop_front() {
            bytes += job.bytes();
            state.urgent -= usize::from(!job.is_lazy());
            taken.push(job);
            if bytes >= self.settings.batch_bytes {
                break;
            }
        }
        state.bytes = state.bytes.saturating_sub(bytes);
        self.space_available.notify_all();
        taken
    }

    /// Stops the log permanently and reports the fault to the owner once.
    pub fn poison(&self, fault: Fault) {
        let mut state = self.state.lock();
        if state.poisoned.is_some() {
            return;
        }
        state.poisoned = Some(fault.to_string());
        let closing = state.closing;
        drop(state);
        self.work.notify_all();
        metrics::POISONED.set(1);
        if closing {
            tracing::warn!(%fault, "the log was closed before all records were written");
        } else {
            tracing::error!(%fault, "the write-ahead log stopped after a fault");
            (self.settings.on_fault)(fault);
        }
    }

    /// The fault that poisoned the log.
    pub fn poisoned(&self) -> Option<Fault> {
        let state = self.state.lock();
        state.poisoned.is_some().then(|| state.stopped_fault())
    }

    /// Requests the writer to write the queued jobs and stop.
    pub fn close(&self) {
        self.state.lock().closing = true;
        self.work.notify_all();
    }

    /// Records the id of the writer thread. Called once, on this thread.
    pub fn set_writer_thread(&self) {
        // There is only one writer; if there were another, the first would stay recorded.
        let _ = self.writer.set(std::thread::current().id());
    }

    /// Whether this is the writer's thread.
    pub fn is_writer_thread(&self) -> bool {
        self.writer.get() == Some(&std::thread::current().id())
    }

    /// The last call of the writer: fails all jobs that were not written, in order.
    pub fn fail_remaining_jobs(&self) {
        loop {
            let mut state = self.state.lock();
            let jobs = std::mem::take(&mut state.jobs);
            (state.bytes, state.urgent) = (0, 0);
            if jobs.is_empty() {
                state.ended = true;
                self.space_available.notify_all();
                return;
            }
            let fault = state.stopped_fault();
            drop(state);
            for done in jobs.into_iter().filter_map(Job::done) {
                done(Err(fault.clone()));
            }
        }
    }
}

impl State {
    /// Whether a flush should wait for more entries: the queue contains only entries and commit indexes, and few bytes.
    fn should_wait_for_more(&self, batch_bytes: usize) -> bool {
        self.urgent > 0
            && !self.closing
            && self.poisoned.is_none()
            && self.bytes < batch_bytes / 4
            && self.jobs.iter().all(|job| matches!(job, Job::Append(..) | Job::Committed(_)))
    }

    /// Queues an urgent job without waking the writer. The caller must queue another job immediately.
    pub fn queue(&mut self, job: Job) {
        if !self.ended {
            self.bytes += job.bytes();
            self.urgent += 1;
            self.jobs.push_back(job);
        }
    }

    /// The fault that callers get after the log has stopped.
    pub fn stopped_fault(&self) -> Fault {
        let cause = self.poisoned.clone().unwrap_or_else(|| "the log was closed".into());
        Fault::Poisoned { part: COMPONENT, cause }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wal::log_state::LogState;

    #[test]
    fn a_batch_is_limited_by_the_bytes_of_its_jobs() {
        let jobs_in_batch = |bytes: usize| {
            let settings = Settings { batch_bytes: 10_000, ..Settings::default() };
            let shared = Shared::new(Memory::new(LogState::default(), 0), settings);
            for _ in 0..3 {
                shared.push(shared.state(), Job::Vote(vec![1; bytes].into(), Box::new(drop)));
            }
            match shared.next_task(Duration::ZERO) {
                WriterTask::Jobs(jobs) => jobs.len(),
                WriterTask::WriteFlushMarker | WriterTask::Stop => 0,
            }
        };
        assert_eq!(jobs_in_batch(10), 3);
        assert_eq!(jobs_in_batch(10_000), 1);
    }
}
