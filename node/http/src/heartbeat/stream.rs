//! A connection to which both hyper and the timer of heartbeats write.
//!
//! hyper buffers whole chunks, and flushes only when it has written all of them. So from a flush until the next write, the connection is
//! between two chunks, and another one can be inserted. At other times the client has data to read, and needs no heartbeat.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};

use hyper::body::Bytes;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::timer::Beat;
use crate::byte_stream::ByteStream;

/// The bytes of a connection. Clones share their state.
#[derive(Clone)]
pub struct SharedStream(Arc<Mutex<State>>);

struct State {
    stream: ByteStream,
    is_flushed: bool,
    /// The last heartbeat, as a chunk of HTTP/1.1.
    chunk: Vec<u8>,
    /// The part of a heartbeat for which the socket had no room. It precedes all other writes.
    unsent: Vec<u8>,
    /// The task of the connection, while a response has heartbeats.
    task: Option<Waker>,
}

impl SharedStream {
    pub fn new(stream: ByteStream) -> Self {
        let state = State { stream, is_flushed: false, chunk: vec![], unsent: vec![], task: None };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Allows heartbeats after the next flush.
    pub(super) fn begin_heartbeats(&self, text: &Bytes, task: &Waker) {
        let mut state = self.0.lock();
        state.chunk = [format!("{:X}\r\n", text.len()).as_bytes(), text, b"\r\n"].concat();
        (state.task, state.is_flushed) = (Some(task.clone()), false);
    }

    pub(super) fn end_heartbeats(&self) {
        self.0.lock().task = None;
    }
}

impl Beat for SharedStream {
    fn beat(&self) {
        let State { stream, is_flushed, chunk, unsent, task } = &mut *self.0.lock();
        let Some(task) = task.as_ref().filter(|_| *is_flushed) else { return };
        let (mut stream, cx) = (Pin::new(stream), &mut Context::from_waker(task));
        let written = match stream.as_mut().poll_write(cx, chunk) {
            Poll::Ready(Ok(written)) => written,
            Poll::Ready(Err(_)) | Poll::Pending => 0,
        };
        unsent.extend(chunk.iter().skip(written));
        *is_flushed = unsent.is_empty() && matches!(stream.poll_flush(cx), Poll::Ready(Ok(())));
        if !*is_flushed {
            // hyper flushes whenever it is polled. That sends the rest, or finds the error.
            task.wake_by_ref();
        }
    }
}

impl State {
    /// Returns the stream when no heartbeat is incomplete.
    fn poll_writable(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<Pin<&mut ByteStream>>> {
        self.is_flushed = false;
        while !self.unsent.is_empty() {
            match ready!(Pin::new(&mut self.stream).poll_write(cx, &self.unsent))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.unsent.drain(..written)),
            }
        }
        Poll::Ready(Ok(Pin::new(&mut self.stream)))
    }
}

impl AsyncRead for SharedStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0.lock().stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for SharedStream {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.0.lock().poll_writable(cx))?.poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.0.lock().poll_writable(cx))?.poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.lock().stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut state = self.0.lock();
        ready!(ready!(state.poll_writable(cx))?.poll_flush(cx))?;
        state.is_flushed = true;
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.0.lock().poll_writable(cx))?.poll_shutdown(cx)
    }
}
