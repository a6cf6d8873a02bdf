//! Runs long computations without blocking the threads of the runtime.
//!
//! A nice value is a share of the processor. One computation has two thirds of the share of an ordinary thread, so it also finishes on a
//! host with other work. Each further one has less, down to a tenth, so that many of them do not crowd out requests.
//!
//! The work is passed on as a trait object, so that the code for threads is compiled once.

use std::sync::atomic::{AtomicI32, Ordering};

use parking_lot::Mutex;

/// Added to the nice value of a computation for each one that runs, including itself.
const NICE_STEP: i32 = 2;
const NICE_MAX: i32 = 10;

/// The number of computations that run.
static RUNNING: AtomicI32 = AtomicI32::new(0);

/// The share of a computation, which counts as running until this is dropped.
struct Share<'a> {
    running: &'a AtomicI32,
    nice: i32,
}

impl<'a> Share<'a> {
    fn take(running: &'a AtomicI32) -> Self {
        let count = running.fetch_add(1, Ordering::Relaxed) + 1;
        Self { running, nice: (count * NICE_STEP).min(NICE_MAX) }
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        self.running.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Runs a long computation on a thread of its own with a low priority, so that it does not slow down other requests. Blocks
/// until it has ended.
pub fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let mut job = Job::new(work);
    run_in_place(&mut || on_low_priority_thread(&mut || job.run()));
    job.into_result()
}

fn on_low_priority_thread(work: &mut (dyn FnMut() + Send)) {
    let span = tracing::Span::current();
    let share = Share::take(&RUNNING);
    let work = Mutex::new(work);
    let run = || span.in_scope(&mut *work.lock());
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("plan".into());
        let started = thread.spawn_scoped(scope, || {
            lower_priority(share.nice);
            run();
        });
        match started.map(std::thread::ScopedJoinHandle::join) {
            Ok(Ok(())) => {}
            Ok(Err(panic)) => std::panic::resume_unwind(panic),
            // The system has no thread left.
            Err(_) => run(),
        }
    });
}

/// Runs work that may take long without delaying the tasks that are queued on this thread: tokio's function of this name,
/// which fails on other runtimes.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    let mut job = Job::new(work);
    run_in_place(&mut || job.run());
    job.into_result()
}

fn run_in_place(work: &mut dyn FnMut()) {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
    }
}

/// Work that runs once, and its result.
struct Job<F, T> {
    work: Option<F>,
    result: Option<T>,
}

impl<F: FnOnce() -> T, T> Job<F, T> {
    fn new(work: F) -> Self {
        Self { work: Some(work), result: None }
    }

    fn run(&mut self) {
        if let Some(work) = self.work.take() {
            self.result = Some(work());
        }
    }

    #[expect(clippy::expect_used, reason = "only called after `run`")]
    fn into_result(self) -> T {
        self.result.expect("the work is done")
    }
}

/// Lowers the priority of the calling thread. Only on Linux: other systems would lower that of the whole member.
fn lower_priority(steps: i32) {
    if cfg!(target_os = "linux")
        && let Err(error) = rustix::process::nice(steps)
    {
        tracing::debug!(%error, "cannot lower the priority of a thread");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_computations_have_small_shares() {
        let running = AtomicI32::new(0);
        let shares = [(); 6].map(|()| Share::take(&running));
        assert_eq!(shares.map(|share| share.nice), [2, 4, 6, 8, 10, 10]);
        assert_eq!(Share::take(&running).nice, 2);
    }
}
