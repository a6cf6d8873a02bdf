//! Reads history for watches that are behind the ring of recent commits, in slices, on a thread that may block.
//!
//! The number of concurrent reads is limited, and slices are smaller when more streams need them. This limits the
//! memory of all streams together, and the load on disk and processors. A stream reads at most half of the time.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, ready};
use std::time::{Duration, Instant};

use meridian_runtime::task;
use meridian_storage::fault::Fault;
use meridian_store::command::Commit;
use meridian_store::revision::Revision;
use tokio::task::JoinHandle;
use tokio::time::Sleep;

use super::background::Background;
use super::source::Source;

/// Approximate maximum size of all slices together, in bytes.
const ALL_SLICES_BYTES: usize = 32 << 20;
/// Maximum size of a slice, in bytes.
const SLICE_BYTES_MAX: usize = 768 << 10;
/// Minimum size of a slice, in bytes.
const SLICE_BYTES_MIN: usize = 16 << 10;
/// Maximum number of revisions in a slice. Other requests may wait while one is read and encoded, and with small values that time depends
/// on this number.
const SLICE_REVISIONS_MAX: usize = 192;
/// After each slice a stream pauses as long as the read took, but no longer than this. So a watch that catches up
/// leaves at least half of a processor to writers.
const PAUSE_MAX: Duration = Duration::from_millis(10);
/// Pause before revisions are read again that history does not have yet, because their batch is still being written.
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Maximum number of such attempts.
const TRIES_MAX: u32 = 250;

/// The reads of history for a stream.
pub(super) struct Reading {
    _share: ReaderCount,
    tries: u32,
    state: State,
}

enum State {
    Idle,
    Read { from: Revision, slice: Slice },
    Wait(Pin<Box<Sleep>>),
}

type Slice = JoinHandle<Result<Vec<Commit>, Fault>>;

/// The result of [`Reading::poll`].
pub(super) enum Outcome {
    /// Commits from the revision `from` on.
    Slice {
        /// The first requested revision.
        from: Revision,
        commits: Vec<Commit>,
    },
    /// The read must be requested again.
    Again,
    /// This member cannot read its history.
    Broken(Fault),
}

/// Counts the stream as a reader while it exists.
struct ReaderCount(Arc<AtomicUsize>);

impl Drop for ReaderCount {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl Reading {
    pub(super) fn new(background: &Background) -> Self {
        let readers = Arc::clone(&background.readers);
        readers.fetch_add(1, Ordering::Relaxed);
        Self { _share: ReaderCount(readers), tries: 0, state: State::Idle }
    }

    /// Starts to read `from..=to`, or the first part of it.
    pub(super) fn read(
        &mut self,
        background: &Background,
        source: Arc<dyn Source>,
        from: Revision,
        to: Revision,
        before: bool,
    ) {
        let reads = Arc::clone(&background.reads);
        let readers = background.readers.load(Ordering::Relaxed).max(1);
        let bytes = (ALL_SLICES_BYTES / readers).clamp(SLICE_BYTES_MIN, SLICE_BYTES_MAX);
        let slice = tokio::spawn(async move {
            let permit = reads.acquire_owned().await;
            let begun = Instant::now();
            let read = task::spawn_blocking(move || {
                let _permit = permit;
                source.commits(from, to, SLICE_REVISIONS_MAX, bytes, before)
            });
            let read = read.await.unwrap_or_else(|_| Err(runtime_stopped()));
            tokio::time::sleep(begun.elapsed().min(PAUSE_MAX)).await;
            read
        });
        self.state = State::Read { from, slice };
    }

    /// Schedules another attempt for a missing revision. Returns a fault after too many attempts.
    pub(super) fn postpone(&mut self, missing: Revision) -> Option<Fault> {
        self.tries += 1;
        if self.tries > TRIES_MAX {
            let what = format!("revision {missing} was published but is not in history");
            return Some(Fault::Inconsistent { what });
        }
        self.state = State::Wait(Box::pin(tokio::time::sleep(RETRY_PAUSE)));
        None
    }

    /// Resets the number of attempts after a successful read.
    pub(super) fn succeed(&mut self) {
        self.tries = 0;
    }

    /// Returns the result of the current read. Also pending if there is none.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Outcome> {
        let outcome = match &mut self.state {
            State::Idle => return Poll::Pending,
            State::Wait(sleep) => {
                ready!(sleep.as_mut().poll(cx));
                Outcome::Again
            }
            State::Read { from, slice } => {
                match ready!(Pin::new(slice).poll(cx)).unwrap_or_else(|_| Err(runtime_stopped())) {
                    Ok(commits) => Outcome::Slice { from: *from, commits },
                    Err(fault) => Outcome::Broken(fault),
                }
            }
        };
        self.state = State::Idle;
        Poll::Ready(outcome)
    }
}

impl Drop for Reading {
    fn drop(&mut self) {
        if let State::Read { slice, .. } = &self.state {
            slice.abort();
        }
    }
}

/// The fault if the task of a read was aborted because the runtime stops.
fn runtime_stopped() -> Fault {
    Fault::Poisoned { part: "reading history", cause: "the process is stopping".into() }
}
