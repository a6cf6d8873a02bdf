//! Runs the requests of a connection in the task of the connection.
//!
//! ```text
//!   the task of the connection
//!     HTTP/2     reads frames, passes on requests, writes responses      <--+
//!     requests   each is polled                                          ---+  until nothing makes progress
//! ```
//!
//! The usual task per request costs more than most requests: one thread is woken to start it, another to write its
//! headers, and again for the rest. Here twenty writes that were applied together wake one task, and their responses
//! are written together.
//!
//! The disadvantage is that the requests of a connection wait for each other's computations (but not for each other's
//! I/O). Therefore requests that may take long move to a task of their own: [`move_to_own_task`].

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::pin::Pin;
use std::sync::{Arc, Weak};
use std::task::{Context, Poll, Wake, Waker};

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use futures::task::AtomicWaker;
use parking_lot::Mutex;

type Work = Pin<Box<dyn Future<Output = ()> + Send>>;

thread_local! {
    /// Whether the request that is currently polled on this thread asked for a task of its own. None if it has one, or is the
    /// only one of its connection, as with HTTP/1.1.
    static WANTS_OWN_TASK: Cell<Option<bool>> = const { Cell::new(None) };
}

/// Moves the current request to a task of its own, if it shares the task of its connection with others.
pub async fn move_to_own_task() {
    let mut requested = false;
    poll_fn(|cx| {
        // Otherwise, it would wait for another turn in vain.
        if WANTS_OWN_TASK.get().is_none() || std::mem::replace(&mut requested, true) {
            return Poll::Ready(());
        }
        WANTS_OWN_TASK.set(Some(true));
        cx.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

/// The executor to which hyper passes the requests of a connection. Bounded by the maximum number of streams.
///
/// Every request holds a clone of this executor. Therefore it has only a weak reference: a request that arrives with
/// the end of the connection would otherwise keep itself alive forever.
#[derive(Clone)]
pub struct RequestExecutor(Weak<Mutex<Vec<Work>>>);

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for RequestExecutor {
    fn execute(&self, request: F) {
        if let Some(arrived) = self.0.upgrade() {
            arrived.lock().push(Box::pin(request));
        }
    }
}

/// The open requests of a connection. They are dropped with it, because their responses cannot be sent any more.
#[derive(Default)]
pub struct Requests {
    arrived: Arc<Mutex<Vec<Work>>>,
    open: FuturesUnordered<OpenRequest>,
    task: Arc<TaskWaker>,
}

impl Requests {
    /// The executor for hyper.
    pub fn executor(&self) -> RequestExecutor {
        RequestExecutor(Arc::downgrade(&self.arrived))
    }

    /// Polls a connection that uses [`Requests::executor`], and its requests, until the connection ends.
    pub async fn drive<C: Future>(&mut self, mut connection: Pin<&mut C>) -> C::Output {
        let task = Arc::clone(&self.task);
        let waker = Waker::from(Arc::clone(&task));
        let mut had_budget = true;
        poll_fn(|cx| {
            task.waker.register(cx.waker());
            let cx = &mut Context::from_waker(&waker);
            // An event of a stream is then written in this turn of the task instead of another one. Busy requests do not go first,
            // because they would leave the connection no budget.
            if had_budget && !self.open.is_empty() {
                task.muted(|| self.poll_requests(cx));
            }
            loop {
                if let Poll::Ready(output) = connection.as_mut().poll(cx) {
                    return Poll::Ready(output);
                }
                let arrived = std::mem::take(&mut *self.arrived.lock());
                self.open.extend(arrived.into_iter().map(|work| OpenRequest(Some(work))));
                // Responses are written immediately. The loop ends because every poll uses up tokio's budget of the
                // task.
                if !self.poll_requests(cx) {
                    had_budget = tokio::task::coop::has_budget_remaining();
                    return Poll::Pending;
                }
            }
        })
        .await
    }

    /// Polls the requests that are ready. Returns whether one has finished.
    fn poll_requests(&mut self, cx: &mut Context<'_>) -> bool {
        let mut finished = false;
        // Always with HTTP/1.1.
        if self.open.is_empty() {
            return finished;
        }
        while let Poll::Ready(Some(())) = self.open.poll_next_unpin(cx) {
            finished = true;
        }
        finished
    }
}

/// The waker of a connection and its requests.
#[derive(Default)]
struct TaskWaker {
    waker: AtomicWaker,
    is_muted: Mutex<bool>,
}

impl TaskWaker {
    /// Ignores wake-ups during `work`. The caller must poll the connection and the requests afterwards.
    fn muted<T>(&self, work: impl FnOnce() -> T) {
        *self.is_muted.lock() = true;
        work();
        *self.is_muted.lock() = false;
    }
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        if !*self.is_muted.lock() {
            self.waker.wake();
        }
    }
}

/// One request.
struct OpenRequest(Option<Work>);

impl Future for OpenRequest {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        let Some(work) = &mut self.0 else {
            return Poll::Ready(());
        };
        WANTS_OWN_TASK.set(Some(false));
        let polled = work.as_mut().poll(cx);
        let wants_own_task = WANTS_OWN_TASK.take() == Some(true);
        if polled.is_ready() {
            return Poll::Ready(());
        }
        if !wants_own_task {
            return Poll::Pending;
        }
        if let Some(work) = self.0.take() {
            tokio::spawn(work);
        }
        Poll::Ready(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::convert::Infallible;
    use std::io;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use http::Response;
    use hyper::rt::Executor;
    use hyper::service::service_fn;
    use hyper_util::rt::TokioIo;
    use hyper_util::server::conn::auto;
    use tokio::io::{AsyncRead, ReadBuf};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn requests_run_while_their_connection_is_open() {
        let mut requests = Requests::default();
        let (ask, requested) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        requests.executor().execute(async move {
            requested.await.unwrap();
            end.send(7).unwrap();
        });
        ask.send(()).unwrap();
        let connection = std::pin::pin!(ended);
        assert_eq!(requests.drive(connection).await, Ok(7));
    }

    #[tokio::test(start_paused = true)]
    async fn an_event_of_a_stream_reaches_the_connection_in_one_turn() {
        let mut requests = Requests::default();
        let (send, mut sent) = tokio::sync::mpsc::channel(1);
        requests.executor().execute(async move {
            for _ in 0..100 {
                tokio::time::sleep(std::time::Duration::from_secs(1)).await;
                send.try_send(()).unwrap();
            }
        });
        let connection = std::pin::pin!(async { while sent.recv().await.is_some() {} });
        let (mut driven, mut turns) = (std::pin::pin!(requests.drive(connection)), 0);
        poll_fn(|cx| {
            turns += 1;
            driven.as_mut().poll(cx)
        })
        .await;
        assert!((100..110).contains(&turns), "{turns}");
    }

    /// A client that sends these bytes, and closes the connection at the second read after them.
    struct Gone(&'static [u8], bool);

    impl AsyncRead for Gone {
        fn poll_read(
            mut self: Pin<&mut Self>,
            cx: &mut Context<'_>,
            buf: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            if self.0.is_empty() && !std::mem::replace(&mut self.1, true) {
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
            let (now, later) = self.0.split_at(self.0.len().min(buf.remaining()));
            buf.put_slice(now);
            self.0 = later;
            Poll::Ready(Ok(()))
        }
    }

    #[tokio::test]
    async fn a_request_is_dropped_if_its_connection_has_ended() {
        // Settings, then POST http /.
        const SENT: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\
            \0\0\0\x04\0\0\0\0\0\0\0\x03\x01\x05\0\0\0\x01\x83\x86\x84";
        let (begun, held) = (Arc::new(AtomicUsize::new(0)), Arc::new(()));
        let (count, request) = (Arc::clone(&begun), Arc::clone(&held));
        let service = service_fn(move |_| {
            count.fetch_add(1, Ordering::SeqCst);
            let request = Arc::clone(&request);
            async move {
                drop(request);
                Ok::<_, Infallible>(Response::new(String::new()))
            }
        });
        let mut requests = Requests::default();
        let stream = TokioIo::new(tokio::io::join(Gone(SENT, false), tokio::io::sink()));
        let http = auto::Builder::new(requests.executor());
        {
            let connection = std::pin::pin!(http.serve_connection(stream, service));
            let _ = requests.drive(connection).await;
        }
        drop(requests);
        assert_eq!(begun.load(Ordering::SeqCst), 1);
        assert_eq!(Arc::strong_count(&held), 1, "the request was not dropped");
    }

    #[tokio::test]
    async fn a_long_request_outlives_the_task_of_its_connection() {
        let mut requests = Requests::default();
        let (cancel, cancelled) = oneshot::channel::<()>();
        let (done, outcome) = oneshot::channel();
        let (end, ended) = oneshot::channel();
        requests.executor().execute(async move {
            move_to_own_task().await;
            end.send(()).unwrap();
            cancelled.await.unwrap();
            done.send(()).unwrap();
        });
        let connection = std::pin::pin!(ended);
        requests.drive(connection).await.unwrap();
        drop(requests);
        cancel.send(()).unwrap();
        outcome.await.unwrap();
    }

    #[test]
    fn a_request_with_a_task_of_its_own_does_not_wait() {
        let moved = std::pin::pin!(move_to_own_task());
        let mut cx = Context::from_waker(Waker::noop());
        assert!(moved.poll(&mut cx).is_ready());
    }
}
