//! Sends the frames of HTTP/2 together.
//!
//! h2 writes and flushes each data frame of more than a few hundred bytes by itself, and most clients accept only frames of 16 KiB. A
//! system call and a packet for each are a third of the work for a list. So this stream collects what h2 writes while it is polled once,
//! and sends it afterwards. No frame waits for a later one, and an idle connection has no buffer.
//!
//! HTTP/1 is passed through: it writes large parts itself, and an upgraded connection is not polled here.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The maximum number of collected bytes. Writes wait until they are sent.
const JOINED_BYTES_MAX: usize = 128 << 10;
/// A buffer that exceeds this size gets its maximum size at once, so that it is not copied again.
const SMALL_BYTES: usize = 8 << 10;
/// The first bytes of a connection with HTTP/2.
const PREFACE: &[u8] = b"PRI * HTTP/2.0";

/// A stream that collects the writes of HTTP/2 until [`JoinedWrites::send_after`]. Clones are the same stream.
pub struct JoinedWrites<S>(Arc<Mutex<State<S>>>);

struct State<S> {
    stream: S,
    /// `None` before the first read.
    is_http2: Option<bool>,
    joined: Vec<u8>,
    /// The number of bytes of `joined` that the stream has accepted.
    sent: usize,
}

impl<S> Clone for JoinedWrites<S> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl<S: AsyncWrite + Unpin> JoinedWrites<S> {
    pub fn new(stream: S) -> Self {
        Self(Arc::new(Mutex::new(State { stream, is_http2: None, joined: vec![], sent: 0 })))
    }

    /// Polls the connection that uses this stream, and then sends what it has written.
    pub fn send_after<E: From<io::Error>>(
        &self,
        connection: Pin<&mut impl Future<Output = Result<(), E>>>,
        cx: &mut Context<'_>,
    ) -> Poll<Result<(), E>> {
        let polled = connection.poll(cx);
        let mut state = self.0.lock();
        // A connection that ends in order has sent everything with its shutdown.
        if polled.is_pending() && state.is_http2 == Some(true) {
            ready!(state.poll_send(cx))?;
            state.joined = vec![];
            ready!(Pin::new(&mut state.stream).poll_flush(cx))?;
        }
        polled
    }
}

impl<S: AsyncWrite + Unpin> State<S> {
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let Some(rest) = self.joined.get(self.sent..).filter(|rest| !rest.is_empty()) {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.sent += sent,
            }
        }
        self.joined.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for JoinedWrites<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        ready!(Pin::new(&mut state.stream).poll_read(cx, buf))?;
        state.is_http2.get_or_insert_with(|| buf.filled().starts_with(PREFACE));
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for JoinedWrites<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut state = self.0.lock();
        let length: usize = bufs.iter().map(|buf| buf.len()).sum();
        if state.joined.len() + length > JOINED_BYTES_MAX {
            ready!(state.poll_send(cx))?;
        }
        if state.is_http2 != Some(true) || length > JOINED_BYTES_MAX {
            return Pin::new(&mut state.stream).poll_write_vectored(cx, bufs);
        }
        let joined = &mut state.joined;
        if joined.len() + length > SMALL_BYTES {
            joined.reserve_exact(JOINED_BYTES_MAX - joined.len());
        }
        for buf in bufs {
            joined.extend_from_slice(buf);
        }
        Poll::Ready(Ok(length))
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        if state.is_http2 == Some(true) {
            return Poll::Ready(Ok(()));
        }
        Pin::new(&mut state.stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        ready!(state.poll_send(cx))?;
        Pin::new(&mut state.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use std::future::poll_fn;
    use std::pin::pin;

    use axum::body::Body;
    use http::Response;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio_util::sync::CancellationToken;

    use crate::{ByteStream, Respond, serve};

    use super::*;

    /// A client that sends these bytes and then waits. Each write to it is recorded with its length.
    struct Client(&'static [u8], Arc<Mutex<Vec<usize>>>);

    impl AsyncRead for Client {
        fn poll_read(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buf: &mut ReadBuf<'_>,
        ) -> Poll<io::Result<()>> {
            if self.0.is_empty() {
                return Poll::Pending;
            }
            let (now, later) = self.0.split_at(self.0.len().min(buf.remaining()));
            buf.put_slice(now);
            self.0 = later;
            Poll::Ready(Ok(()))
        }
    }

    impl AsyncWrite for Client {
        fn poll_write(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            buf: &[u8],
        ) -> Poll<io::Result<usize>> {
            self.1.lock().push(buf.len());
            Poll::Ready(Ok(buf.len()))
        }

        fn poll_write_vectored(
            self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bufs: &[io::IoSlice<'_>],
        ) -> Poll<io::Result<usize>> {
            let length = bufs.iter().map(|buf| buf.len()).sum();
            self.1.lock().push(length);
            Poll::Ready(Ok(length))
        }

        fn is_write_vectored(&self) -> bool {
            true
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }
    }

    /// The lengths of the writes for three requests that arrive together, whose responses have this size.
    async fn writes(response_bytes: usize) -> Vec<usize> {
        // Settings, then three times GET http /.
        const SENT: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\
            \0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84\0\0\x03\x01\x05\0\0\0\x03\x82\x86\x84\0\0\x03\x01\x05\0\0\0\x05\x82\x86\x84";
        let written = Arc::new(Mutex::new(vec![]));
        let stream = ByteStream::new(Client(SENT, Arc::clone(&written)));
        let respond =
            Respond::new(
                move |_| async move { Response::new(Body::from(vec![b'x'; response_bytes])) },
            );
        let stop = CancellationToken::new();
        tokio::spawn(serve(stream, 10, respond, stop));
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        let written = written.lock().clone();
        assert!(written.iter().sum::<usize>() > 3 * response_bytes);
        written
    }

    #[tokio::test]
    async fn responses_are_sent_together() {
        for bytes in [100, 3_000, 20_000] {
            let joined = writes(bytes).await;
            assert!(joined.iter().any(|length| *length > 3 * bytes), "{joined:?}");
        }
    }

    #[tokio::test]
    async fn a_slow_client_gets_everything_in_order_from_a_limited_buffer() {
        let content: Vec<u8> = (0..500_000).map(|n| (n % 251) as u8).collect();
        for (frame, closes) in [(900, false), (16_393, true), (200_000, false)] {
            let (mut client, server) = tokio::io::duplex(5_000);
            client.write_all(PREFACE).await.unwrap();
            let (joined, sent) = (JoinedWrites::new(server), content.clone());
            let mut stream = joined.clone();
            let connection = async move {
                stream.read_exact(&mut [0; PREFACE.len()]).await?;
                for part in sent.chunks(frame) {
                    stream.write_all(part).await?;
                    assert!(stream.0.lock().joined.capacity() <= JOINED_BYTES_MAX);
                }
                if closes { stream.shutdown().await } else { std::future::pending().await }
            };
            tokio::spawn(async move {
                let mut connection = pin!(connection);
                poll_fn(|cx| joined.send_after(connection.as_mut(), cx)).await
            });
            let mut received = vec![0; content.len()];
            client.read_exact(&mut received).await.unwrap();
            assert!(received == content, "frames of {frame} bytes");
        }
    }
}
