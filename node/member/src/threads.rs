//! Runs long computations without blocking the threads of the runtime.

use parking_lot::Mutex;

/// Added to the nice value of a thread that plans.
const NICE: i32 = 10;

/// Runs a long computation on a thread of its own with a low priority, so that it does not slow down other requests. Blocks
/// until it has ended.
pub fn at_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    block_in_place(|| on_low_priority_thread(work))
}

#[expect(clippy::expect_used, reason = "either the thread has run it or this one")]
fn on_low_priority_thread<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let span = tracing::Span::current();
    let work = Mutex::new(Some(work));
    let run = || {
        let work = work.lock().take();
        work.map(|work| span.in_scope(work))
    };
    let done = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("plan".into());
        let started = thread.spawn_scoped(scope, || {
            lower_priority(NICE);
            run()
        });
        match started.map(std::thread::ScopedJoinHandle::join) {
            Ok(Ok(done)) => done,
            Ok(Err(panic)) => std::panic::resume_unwind(panic),
            // The system has no thread left.
            Err(_) => run(),
        }
    });
    done.expect("the work is done")
}

/// Runs work that may take long without delaying the tasks that are queued on this thread: tokio's function of this name,
/// which fails on other runtimes.
pub fn block_in_place<T>(work: impl FnOnce() -> T) -> T {
    use tokio::runtime::{Handle, RuntimeFlavor};
    match Handle::try_current().map(|runtime| runtime.runtime_flavor()) {
        Ok(RuntimeFlavor::MultiThread) => tokio::task::block_in_place(work),
        _ => work(),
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
