//! Heartbeats of responses that last: a few bytes at a fixed interval, which show the client that this process runs.
//!
//! ```text
//!   one timer for all responses --HTTP/1.1--> writes a prepared chunk to the connection; no task is woken
//!                               --otherwise-> wakes the task of the response, which returns the text without polling the body
//! ```
//!
//! Most streams of a member are idle. Waking one polls its connection and all layers of its body, whose memory is in no cache. That
//! costs more than the packet. HTTP/2 has flow control, so only its own task can write.

mod grpc;
pub mod interval;
mod resting;
mod stream;
mod timer;

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use futures::task::AtomicWaker;
use http::Response;
use hyper::body::{Bytes, Frame};

pub use self::grpc::GrpcHeartbeats;
use self::resting::RestingBody;
pub use self::stream::SharedStream;
use self::timer::Beat;
pub use self::timer::HeartbeatTimer;

/// Asks for heartbeats, as an extension of a response.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// Sent between two frames of the body, so each frame must be a complete message. Not empty.
    pub text: Bytes,
    /// The longest time between two heartbeats.
    pub interval: Duration,
}

/// Adds the heartbeats that a response asks for. `chunked` is its connection, if that uses HTTP/1.1.
pub fn add(
    mut response: Response<Body>,
    timer: &HeartbeatTimer,
    chunked: Option<&SharedStream>,
) -> Response<Body> {
    let Some(Heartbeat { text, interval }) = response.extensions_mut().remove() else {
        return response;
    };
    let route = match chunked {
        Some(stream) => Route::Direct { stream: stream.clone(), has_begun: false },
        None => Route::Polled(Arc::default()),
    };
    let beat: Arc<dyn Beat> = match &route {
        Route::Direct { stream, .. } => Arc::new(stream.clone()),
        Route::Polled(signal) => Arc::<Signal>::clone(signal),
    };
    timer.add(&beat, interval);
    response.map(|body| HeartbeatBody::wrap(body, text, route, beat))
}

struct HeartbeatBody {
    body: RestingBody,
    text: Bytes,
    route: Route,
    /// The timer has only a weak reference.
    _beat: Arc<dyn Beat>,
}

impl HeartbeatBody {
    fn wrap(body: Body, text: Bytes, route: Route, beat: Arc<dyn Beat>) -> Body {
        Body::new(Self { body: RestingBody::new(body), text, route, _beat: beat })
    }
}

/// How heartbeats reach the connection.
enum Route {
    Direct { stream: SharedStream, has_begun: bool },
    Polled(Arc<Signal>),
}

#[derive(Default)]
struct Signal {
    is_due: AtomicBool,
    body: AtomicWaker,
}

impl Beat for Signal {
    fn beat(&self) {
        self.is_due.store(true, Ordering::Release);
        self.body.wake();
    }
}

impl hyper::body::Body for HeartbeatBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let Self { body, text, route, .. } = self.get_mut();
        let polled = body.poll_frame(cx);
        match (route, &polled) {
            // Not earlier, because the head of the response must be sent first.
            (Route::Direct { stream, has_begun }, Poll::Pending) if !*has_begun => {
                *has_begun = true;
                stream.begin_heartbeats(text, cx.waker());
            }
            (Route::Polled(signal), Poll::Pending) => {
                signal.body.register(cx.waker());
                if signal.is_due.swap(false, Ordering::AcqRel) {
                    return Poll::Ready(Some(Ok(Frame::data(text.clone()))));
                }
            }
            _ => {}
        }
        polled
    }
}

impl Drop for HeartbeatBody {
    /// hyper drops a body before it writes the last chunk.
    fn drop(&mut self) {
        if let Route::Direct { stream, .. } = &self.route {
            stream.end_heartbeats();
        }
    }
}

#[cfg(test)]
mod tests;
