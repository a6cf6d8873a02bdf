//! Lets a request notice that its caller has left while it blocks its thread.
//!
//! ```text
//!   the task that hyper polls    waits for the other task; is dropped if the stream is reset or the connection ends
//!   a task for the request       computes, and asks [`Caller::has_left`] from time to time
//! ```
//!
//! hyper cancels a request by dropping its future, which is impossible while the future is polled. So a request that is about to block
//! moves to another task ([`watch_caller`]). Other requests do not pay for this task.

use std::any::Any;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::task::JoinHandle;

thread_local! {
    /// Whether the request that is polled on this thread has asked to be moved. None if no request can be moved.
    static WANTS_TO_MOVE: Cell<Option<bool>> = const { Cell::new(None) };
}

tokio::task_local! {
    static CALLER: Caller;
}

/// The caller of a request. The default one never leaves.
#[derive(Clone, Default)]
pub struct Caller(Arc<CallerState>);

#[derive(Default)]
struct CallerState {
    has_left: AtomicBool,
    kept: Mutex<Option<Box<dyn Any + Send>>>,
}

impl Caller {
    /// Whether nobody waits for the response any more.
    pub fn has_left(&self) -> bool {
        self.0.has_left.load(Ordering::Relaxed)
    }

    /// Keeps something until the request has built its response, instead of what was kept before.
    pub fn keep(&self, kept: impl Any + Send) {
        *self.0.kept.lock() = Some(Box::new(kept));
    }
}

/// Returns the caller of the current request, and moves the request to a task that may block. Work that no connection waits for gets
/// the default caller.
pub async fn watch_caller() -> Caller {
    let mut has_asked = false;
    poll_fn(|cx| {
        if WANTS_TO_MOVE.get().is_none() || std::mem::replace(&mut has_asked, true) {
            return Poll::Ready(());
        }
        WANTS_TO_MOVE.set(Some(true));
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
    CALLER.try_with(Caller::clone).unwrap_or_default()
}

/// A request that can use [`watch_caller`].
pub struct WatchedRequest<T>(Place<T>);

enum Place<T> {
    Here(BoxFuture<'static, T>),
    Moved(JoinHandle<T>, Caller),
    Moving,
}

impl<T> WatchedRequest<T> {
    pub(crate) fn new(request: BoxFuture<'static, T>) -> Self {
        Self(Place::Here(request))
    }
}

impl<T: Send + 'static> Future for WatchedRequest<T> {
    type Output = T;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<T> {
        if let Place::Here(request) = &mut self.0 {
            WANTS_TO_MOVE.set(Some(false));
            let polled = request.poll_unpin(cx);
            if WANTS_TO_MOVE.take() != Some(true) || polled.is_ready() {
                return polled;
            }
            if let Place::Here(request) = std::mem::replace(&mut self.0, Place::Moving) {
                let caller = Caller::default();
                self.0 = Place::Moved(tokio::spawn(CALLER.scope(caller.clone(), request)), caller);
            }
        }
        let Place::Moved(task, _) = &mut self.0 else { return Poll::Pending };
        match ready!(task.poll_unpin(cx)).map_err(tokio::task::JoinError::try_into_panic) {
            Ok(response) => Poll::Ready(response),
            Err(Ok(panic)) => std::panic::resume_unwind(panic),
            // The runtime shuts down, and drops this future, too.
            Err(Err(_)) => Poll::Pending,
        }
    }
}

impl<T> Drop for WatchedRequest<T> {
    fn drop(&mut self) {
        if let Place::Moved(task, caller) = &self.0 {
            caller.0.has_left.store(true, Ordering::Relaxed);
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn a_moved_request_returns_its_response_and_then_releases_what_it_kept() {
        let held = Arc::new(());
        let kept = Arc::clone(&held);
        let request = async move {
            watch_caller().await.keep(Arc::clone(&kept));
            (watch_caller().await.has_left(), Arc::strong_count(&kept))
        };
        assert_eq!(WatchedRequest::new(request.boxed()).await, (false, 3));
        assert_eq!(Arc::strong_count(&held), 1);
    }

    #[tokio::test]
    async fn a_request_learns_that_its_caller_has_left() {
        let (began, running) = oneshot::channel();
        let request = async move {
            let _ = began.send(watch_caller().await);
            std::future::pending::<()>().await;
        };
        let mut request = WatchedRequest::new(request.boxed());
        assert!((&mut request).now_or_never().is_none());
        let caller = running.await.unwrap();
        assert!(!caller.has_left());
        drop(request);
        assert!(caller.has_left());
    }
}
