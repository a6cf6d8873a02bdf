//! Threads, condition variables, and the clock for waiting.
//!
//! By default these are the types of the operating system. With the feature `simulation`, which production builds do
//! not use, they belong to the simulator: one thread runs at a time, and time advances when all threads are idle.

#[cfg(not(feature = "simulation"))]
mod system {
    use std::io;

    pub use parking_lot::Condvar;
    pub use std::thread::sleep;
    pub use std::time::Instant;

    pub type JoinHandle = std::thread::JoinHandle<()>;

    /// Starts a thread.
    pub fn spawn(name: &str, body: impl FnOnce() + Send + 'static) -> io::Result<JoinHandle> {
        std::thread::Builder::new().name(name.into()).spawn(body)
    }

    /// Runs work that no request waits for, with a tenth of the share of other threads. Blocks until it has ended.
    pub fn in_background<T: Send>(name: &str, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        const NICE: i32 = 10;

        // A thread cannot raise its priority again, so the work gets its own.
        std::thread::scope(|scope| {
            let thread =
                std::thread::Builder::new().name(name.into()).spawn_scoped(scope, || {
                    // Only on Linux does this affect a single thread. If it fails, requests are only slower.
                    if cfg!(target_os = "linux") {
                        let _ = rustix::process::nice(NICE);
                    }
                    work()
                })?;
            Ok(thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        })
    }
}

#[cfg(not(feature = "simulation"))]
pub use self::system::{Condvar, Instant, JoinHandle, in_background, sleep, spawn};

#[cfg(feature = "simulation")]
pub use meridian_simulated::{
    thread::{Condvar, JoinHandle, sleep, spawn},
    time::Instant,
};

/// Simulated threads have no priorities.
#[cfg(feature = "simulation")]
pub fn in_background<T: Send>(_: &str, work: impl FnOnce() -> T + Send) -> std::io::Result<T> {
    Ok(work())
}
