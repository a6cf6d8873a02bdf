//! Closes HTTP/1 connections with a request whose header never ends.
//!
//! hyper has one timeout for the header and for the idle time before it. Idle connections may stay open for long, and unfinished
//! headers may not: a client could otherwise use up the connections of a member with a few bytes for each of them. So the time is
//! measured here, from the first byte after the last response:
//!
//! ```text
//!   idle ----- first byte ----- header complete ----- response sent ----- idle
//!              |<- HEADER_TIMEOUT ->|
//! ```
//!
//! HTTP/2 connections and upgraded ones are left alone after their first request.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use hyper::body::{Bytes, Frame, SizeHint};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep};

use crate::heartbeat::SharedStream;

/// How long a client may take to send the header of a request, as in etcd.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(300);

/// The beginning of an HTTP/2 connection. No request of HTTP/1 begins like this.
const HTTP2_PREFACE: &[u8] = b"PRI";

/// The header that a connection is waiting for. Clones share their state.
#[derive(Clone, Default)]
pub struct HeaderWatch(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Whether headers are not observed any more.
    is_over: bool,
    /// The requests whose response is not complete.
    open: usize,
    /// When the first byte of the current header arrived.
    since: Option<Instant>,
}

impl HeaderWatch {
    /// Ends the observation, because the connection does not use HTTP/1.
    pub fn end(&self) {
        let mut state = self.0.lock();
        (state.is_over, state.since) = (true, None);
    }

    /// The header of a request is complete. The result is dropped at the end of the response.
    pub fn begin_request(&self) -> OpenResponse {
        let mut state = self.0.lock();
        state.since = None;
        state.open += 1;
        OpenResponse(self.clone())
    }

    /// Records bytes from the client.
    fn received(&self, bytes: &[u8]) {
        let mut state = self.0.lock();
        if state.since.is_none() && bytes.starts_with(HTTP2_PREFACE) {
            state.is_over = true;
        }
        if !state.is_over && state.open == 0 {
            state.since.get_or_insert_with(Instant::now);
        }
    }

    fn deadline(&self) -> Option<Instant> {
        self.0.lock().since.map(|since| since + HEADER_TIMEOUT)
    }
}

/// A response that is not complete.
pub struct OpenResponse(HeaderWatch);

impl Drop for OpenResponse {
    fn drop(&mut self) {
        self.0.0.lock().open -= 1;
    }
}

/// The body of a response, which ends an [`OpenResponse`].
pub struct ObservedBody {
    pub body: Body,
    pub _open: OpenResponse,
}

impl hyper::body::Body for ObservedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        Pin::new(&mut self.body).poll_frame(cx)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// A connection that fails when a header takes too long.
pub struct ObservedStream {
    stream: SharedStream,
    headers: HeaderWatch,
    /// Wakes the connection at the deadline of the current header.
    timer: Option<Pin<Box<Sleep>>>,
}

impl ObservedStream {
    pub fn new(stream: SharedStream, headers: HeaderWatch) -> Self {
        Self { stream, headers, timer: None }
    }

    /// Fails if the deadline of the current header has passed, and otherwise wakes the connection then.
    fn poll_deadline(&mut self, cx: &mut Context<'_>) -> Poll<io::Error> {
        let Some(deadline) = self.headers.deadline() else {
            self.timer = None;
            return Poll::Pending;
        };
        let timer = self.timer.get_or_insert_with(|| Box::pin(tokio::time::sleep_until(deadline)));
        if timer.deadline() != deadline {
            timer.as_mut().reset(deadline);
        }
        timer.as_mut().poll(cx).map(|()| {
            let text = format!("the header of a request was not complete after {HEADER_TIMEOUT:?}");
            io::Error::new(io::ErrorKind::TimedOut, text)
        })
    }
}

impl AsyncRead for ObservedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buf.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buf);
        if read.is_ready() {
            let received = buf.filled().get(before..).unwrap_or_default();
            if !received.is_empty() {
                self.headers.received(received);
            }
            return read;
        }
        self.poll_deadline(cx).map(Err)
    }
}

impl AsyncWrite for ObservedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use http::Response;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::byte_stream::ByteStream;
    use crate::connection::{Respond, serve};

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: member\r\n\r\n";

    /// Serves a connection whose responses end after `time`. Returns the client's side.
    fn connect(time: Duration) -> DuplexStream {
        let (client, server) = tokio::io::duplex(1 << 10);
        let respond = Respond::new(move |_| async move {
            let end = futures::stream::once(async move {
                tokio::time::sleep(time).await;
                Ok::<_, io::Error>(Bytes::from_static(b"end"))
            });
            Response::new(Body::from_stream(end))
        });
        tokio::spawn(serve(ByteStream::new(server), 1, respond, CancellationToken::new()));
        client
    }

    /// Reads until the end of the response; false if the connection is closed before.
    async fn is_answered(client: &mut DuplexStream) -> bool {
        let mut response = Vec::new();
        while !response.ends_with(b"end\r\n0\r\n\r\n") {
            // The next response may follow at once, so each byte is read alone.
            let Ok(byte) = client.read_u8().await else { return false };
            response.push(byte);
        }
        true
    }

    #[tokio::test(start_paused = true)]
    async fn an_unfinished_header_ends_its_connection_and_idle_time_does_not() {
        let hour = Duration::from_hours(1);
        for begin in [&REQUEST[..1], &REQUEST[..20], &REQUEST[..REQUEST.len() - 2]] {
            let mut client = connect(Duration::ZERO);
            for _ in 0..2 {
                client.write_all(REQUEST).await.unwrap();
                assert!(is_answered(&mut client).await);
                tokio::time::sleep(hour).await;
            }
            let began = Instant::now();
            client.write_all(begin).await.unwrap();
            // More bytes do not give it more time.
            tokio::time::sleep(HEADER_TIMEOUT / 2).await;
            client.write_all(b"x").await.unwrap();
            assert!(!is_answered(&mut client).await);
            let open = began.elapsed();
            assert!(open >= HEADER_TIMEOUT && open < HEADER_TIMEOUT * 2, "{open:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_that_waits_for_a_long_response_has_time() {
        let mut client = connect(Duration::from_hours(1));
        client.write_all(REQUEST).await.unwrap();
        client.write_all(REQUEST).await.unwrap();
        assert!(is_answered(&mut client).await);
        assert!(is_answered(&mut client).await);
    }
}
