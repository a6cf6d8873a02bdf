//! Serves the requests of one connection with HTTP/1 or HTTP/2.
//!
//! Everything that an unauthenticated client can make grow has a limit: the time until the first byte, the size of headers and the time
//! for them, streams per connection, and streams that are reset immediately.
//!
//! Idle connections stay open, as with etcd. Clients that reuse a connection would otherwise lose requests, because a connection
//! can be closed while the next request is on its way. Most clients do not repeat a `POST` then.
//!
//! Most of the memory of a connection belongs to h2, which allocates 16 KB for writing and 8 KB for reading and has no setting for
//! that. The windows for flow control allocate nothing.

use std::convert::Infallible;
use std::error::Error;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::time::Duration;

use axum::body::Body;
use futures::future::BoxFuture;
use futures::{FutureExt as _, TryFutureExt as _};
use http::{Request, Response, StatusCode, Version};
use hyper::body::Incoming;
use hyper::rt::Timer;
use hyper::service::Service;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use tokio_util::sync::CancellationToken;

use crate::byte_stream::ByteStream;
use crate::caller::WatchedRequest;
use crate::grpc;
use crate::header::{HeaderWatch, ObservedBody, ObservedStream};
use crate::heartbeat::interval::requested_heartbeat;
use crate::heartbeat::{self, GrpcHeartbeats, HeartbeatTimer, SharedStream};
use crate::joined::JoinedWrites;
use crate::requests::{RequestExecutor, Requests};

/// Timeout for the first bytes of a connection.
pub const FIRST_BYTE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for the next HTTP/1 request on an idle connection. It finds clients that disappeared: they cannot be pinged. A header that
/// has begun has less time: see [`crate::header`].
const IDLE_TIMEOUT: Duration = Duration::from_hours(2);
/// Idle HTTP/2 connections are pinged at this interval.
const KEEPALIVE_INTERVAL: Duration = Duration::from_hours(2);
/// Timeout for the answer to a ping.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum size of the headers of one request, in bytes.
const HEADER_LIST_BYTES: u32 = 64 << 10;
/// The flow-control window of a stream: enough for a whole request without a round trip.
const STREAM_WINDOW: u32 = 1 << 20;
/// The flow-control window of a connection.
const CONNECTION_WINDOW: u32 = 4 << 20;
/// Maximum number of streams that were reset before they were accepted. More of them close the connection (rapid reset
/// attack). The limit is high because a normal client cancels all its requests at once when a member was suspended for
/// longer than their timeouts, and must not lose the watches and leases on the same connection.
const PENDING_RESETS: usize = 4_096;
/// Maximum number of streams that this member resets because of protocol errors. More of them close the connection. This is the
/// default of h2, which also counts data that arrives for a call long after it was rejected.
const LOCAL_RESETS_MAX: usize = 1_024;
/// Maximum number of buffered response bytes per stream.
const SEND_BUFFER: usize = 256 << 10;

/// Responds to the requests of a connection.
pub struct Respond {
    respond: Box<dyn Fn(Request<Incoming>) -> ResponseFuture + Send + Sync>,
    heartbeats: HeartbeatTimer,
}

type ResponseFuture = BoxFuture<'static, Result<Response<Body>, Infallible>>;

impl Respond {
    /// Responds with the result of a function.
    pub fn new<F: Future<Output = Response<Body>> + Send + 'static>(
        respond: impl Fn(Request<Incoming>) -> F + Send + Sync + 'static,
    ) -> Self {
        // An async block would copy the future, which has several kilobytes, again when it is polled first.
        let respond = Box::new(move |request| respond(request).map(Ok).boxed());
        Self { respond, heartbeats: HeartbeatTimer::default() }
    }

    /// Shares the timer of heartbeats with other connections.
    #[must_use]
    pub fn with_timer(self, heartbeats: HeartbeatTimer) -> Self {
        Self { heartbeats, ..self }
    }

    /// Tells `headers` when requests begin and end, and adds heartbeats to responses.
    fn on_connection(self, stream: SharedStream, headers: HeaderWatch) -> Self {
        let (heartbeats, of_grpc) = (self.heartbeats.clone(), GrpcHeartbeats::default());
        let respond = Box::new(move |request: Request<Incoming>| {
            if request.version() > Version::HTTP_11 {
                headers.end();
                if grpc::is_grpc(request.headers()) {
                    // Most calls have no heartbeats, and save an allocation.
                    let Some(interval) = requested_heartbeat(request.headers()) else {
                        return (self.respond)(request);
                    };
                    let add_heartbeats = of_grpc.for_response(&self.heartbeats, interval);
                    return (self.respond)(request).map_ok(add_heartbeats).boxed();
                }
            }
            let chunked = (request.version() == Version::HTTP_11).then(|| stream.clone());
            let (open, headers) = (headers.begin_request(), headers.clone());
            let timer = self.heartbeats.clone();
            let loses_trailers = grpc::loses_trailers(&request);
            let observed = (self.respond)(request).map_ok(move |response| {
                if response.status() == StatusCode::SWITCHING_PROTOCOLS {
                    headers.end();
                }
                let response =
                    if loses_trailers { grpc::move_trailers(response) } else { response };
                let response = heartbeat::add(response, &timer, chunked.as_ref());
                response.map(|body| Body::new(ObservedBody { body, _open: open }))
            });
            observed.boxed()
        });
        Self { respond, heartbeats }
    }
}

impl Service<Request<Incoming>> for Respond {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = WatchedRequest<Result<Response<Body>, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        WatchedRequest::new((self.respond)(request))
    }
}

/// Serves a connection with up to `streams` requests at a time until the client closes it. After `stop` is cancelled, open requests
/// are finished, and no new ones are accepted.
pub fn serve(
    stream: ByteStream,
    streams: u32,
    respond: Respond,
    stop: CancellationToken,
) -> BoxFuture<'static, Result<(), Box<dyn Error + Send + Sync>>> {
    Box::pin(async move {
        let mut requests = Requests::default();
        let http = builder(streams, requests.executor(), TokioTimer::new());
        let (stream, headers) = (SharedStream::new(stream), HeaderWatch::default());
        let respond = respond.on_connection(stream.clone(), headers.clone());
        let stream = JoinedWrites::new(ObservedStream::new(stream, headers));
        let connection = http.serve_connection_with_upgrades(TokioIo::new(stream.clone()), respond);
        let mut connection = pin!(connection);
        let mut serving = poll_fn(|cx| stream.send_after(connection.as_mut(), cx));
        let driven = requests.drive(Pin::new(&mut serving));
        tokio::select! {
            ended = driven => return ended,
            () = stop.cancelled() => {}
        }
        connection.as_mut().graceful_shutdown();
        requests.drive(pin!(poll_fn(|cx| stream.send_after(connection.as_mut(), cx)))).await
    })
}

fn builder(
    streams: u32,
    executor: RequestExecutor,
    timer: impl Timer + Clone + Send + Sync + 'static,
) -> auto::Builder<RequestExecutor> {
    let mut builder = auto::Builder::new(executor);
    builder
        .http1()
        .timer(timer.clone())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(HEADER_LIST_BYTES as usize);
    builder
        .http2()
        .timer(timer)
        .max_concurrent_streams(streams)
        .max_header_list_size(HEADER_LIST_BYTES)
        .max_pending_accept_reset_streams(PENDING_RESETS)
        .max_local_error_reset_streams(LOCAL_RESETS_MAX)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(SEND_BUFFER)
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT);
    builder
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::task::{Context, Poll};
    use std::time::Instant;

    use hyper::rt::Sleep;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    /// A timer for which an hour passes whenever a connection waits.
    #[derive(Clone)]
    struct HourlyTimer;

    struct HourlySleep(Duration);

    impl Future for HourlySleep {
        type Output = ();

        fn poll(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<()> {
            if self.0 <= Duration::from_hours(1) { Poll::Ready(()) } else { Poll::Pending }
        }
    }

    impl Sleep for HourlySleep {}

    impl Timer for HourlyTimer {
        fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
            Box::pin(HourlySleep(duration))
        }

        fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn Sleep>> {
            self.sleep(deadline.saturating_duration_since(Instant::now()))
        }
    }

    #[tokio::test]
    async fn a_connection_can_be_used_again_after_an_hour() {
        let (mut client, server) = tokio::io::duplex(1 << 10);
        let respond = Respond::new(|_| async { Response::new(Body::empty()) });
        let http = builder(1, Requests::default().executor(), HourlyTimer);
        let stream = TokioIo::new(ByteStream::new(server));
        tokio::spawn(async move {
            let connection = http.serve_connection_with_upgrades(stream, respond);
            connection.await.map_err(|error| error.to_string())
        });
        for _ in 0..2 {
            let request = b"GET / HTTP/1.1\r\nhost: member\r\n\r\n";
            client.write_all(request).await.unwrap();
            let mut response = Vec::new();
            while !response.ends_with(b"\r\n\r\n") {
                assert_ne!(client.read_buf(&mut response).await.unwrap(), 0);
            }
            assert!(response.starts_with(b"HTTP/1.1 200"));
        }
    }
}
