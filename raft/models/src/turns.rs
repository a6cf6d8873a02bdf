//! Locks and time for code under shuttle's scheduler: the interface of `parking_lot` with shuttle's locks, and a clock
//! that does not advance.

use std::ops::{Deref, DerefMut};
use std::sync::PoisonError;

/// Lets the scheduler switch to another thread.
fn yield_to_scheduler() {
    if !std::thread::panicking() {
        shuttle::sync::atomic::AtomicBool::new(false).load(shuttle::sync::atomic::Ordering::SeqCst);
    }
}

/// A lock guard. The scheduler may switch threads as soon as the lock is released; shuttle alone does not switch there.
#[derive(Debug)]
pub struct Guard<G>(Option<G>);

impl<G: Deref> Deref for Guard<G> {
    type Target = G::Target;

    fn deref(&self) -> &Self::Target {
        let guard: &G = expect_locked(self.0.as_ref());
        guard
    }
}

impl<G: DerefMut> DerefMut for Guard<G> {
    fn deref_mut(&mut self) -> &mut Self::Target {
        let guard: &mut G = expect_locked(self.0.as_mut());
        guard
    }
}

impl<G> Drop for Guard<G> {
    fn drop(&mut self) {
        drop(self.0.take());
        yield_to_scheduler();
    }
}

#[expect(clippy::expect_used, reason = "the guard is removed only on drop")]
fn expect_locked<G>(guard: Option<G>) -> G {
    guard.expect("a lock that is held")
}

/// A mutex with the interface of `parking_lot`.
#[derive(Debug, Default)]
pub struct Mutex<T>(shuttle::sync::Mutex<T>);

impl<T> Mutex<T> {
    pub fn new(value: T) -> Self {
        Self(shuttle::sync::Mutex::new(value))
    }

    pub fn lock(&self) -> Guard<shuttle::sync::MutexGuard<'_, T>> {
        Guard(Some(self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

/// A read-write lock with the interface of `parking_lot`.
#[derive(Debug)]
pub struct RwLock<T>(shuttle::sync::RwLock<T>);

impl<T> RwLock<T> {
    pub fn new(value: T) -> Self {
        Self(shuttle::sync::RwLock::new(value))
    }

    pub fn read(&self) -> Guard<shuttle::sync::RwLockReadGuard<'_, T>> {
        Guard(Some(self.0.read().unwrap_or_else(PoisonError::into_inner)))
    }

    pub fn write(&self) -> Guard<shuttle::sync::RwLockWriteGuard<'_, T>> {
        Guard(Some(self.0.write().unwrap_or_else(PoisonError::into_inner)))
    }

    /// No locking is necessary, because the reference is exclusive.
    pub fn get_mut(&mut self) -> &mut T {
        self.0.get_mut().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A clock that does not advance, so that no timeout fires. The scenario decides which operations are slow or fail.
pub mod time {
    use std::time::Duration;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    pub struct Instant(Duration);

    impl Instant {
        /// Always the same time.
        pub fn now() -> Self {
            Self(Duration::ZERO)
        }

        /// Always zero.
        #[expect(clippy::unused_self, reason = "the same interface as the real one")]
        pub fn elapsed(&self) -> Duration {
            Duration::ZERO
        }
    }

    impl std::ops::Add<Duration> for Instant {
        type Output = Self;

        fn add(self, later: Duration) -> Self {
            Self(self.0 + later)
        }
    }

    /// Waits without a timeout.
    ///
    /// # Errors
    /// Never.
    pub async fn timeout_at<F: Future>(
        _: Instant,
        future: F,
    ) -> Result<F::Output, std::convert::Infallible> {
        Ok(future.await)
    }

    /// Lets other tasks run.
    pub async fn sleep(_: Duration) {
        shuttle::future::yield_now().await;
    }
}
