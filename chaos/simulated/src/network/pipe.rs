//! One direction of a simulated connection: the chunks that are written but not read yet.
//!
//! Each chunk has an arrival time, which depends on the quality of the link. There are two types of connections:
//!
//! ```text
//!   stream     like TCP: chunks arrive in order; a lost chunk is sent again and arrives later
//!   datagram   chunks are independent messages: each may be lost, duplicated or overtaken by a later one
//! ```
//!
//! While a link is cut, chunks that should have arrived are held back. If this takes too long, the connection breaks.

use std::collections::VecDeque;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::ReadBuf;
use tokio::time::Sleep;

use super::{Endpoint, LinkQuality};
use crate::world;

/// Writers wait while more than this number of bytes is in transit.
const WINDOW_BYTES: usize = 1024 * 1024;
/// The interval for checking whether a cut link works again, in nanoseconds.
const RETRY_NS: u64 = 200_000_000;
/// A connection breaks if a cut link holds back a chunk for longer than this, in nanoseconds.
const TIMEOUT_NS: u64 = 15_000_000_000;

/// One direction of a connection.
#[derive(Debug)]
pub(super) struct Pipe {
    from: Endpoint,
    to: Endpoint,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The chunks in the order of reading: arrival time in nanoseconds, content, number of bytes already read.
    chunks: VecDeque<(u64, Vec<u8>, usize)>,
    /// The number of bytes in transit.
    bytes: usize,
    /// The latest arrival time so far. On a stream connection, later chunks do not arrive earlier.
    latest: u64,
    /// Whether this is a datagram connection; `None` before the first chunk.
    is_datagram: Option<bool>,
    /// The purpose of the connection, if the writer has opened it.
    purpose: Option<i32>,
    /// The time since which a cut link has held back the next chunk.
    held_since: Option<u64>,
    /// The writer is closed; chunks in transit are still delivered.
    closed: bool,
    /// The connection is broken; nothing more is delivered.
    broken: bool,
    reader: Option<Waker>,
    writer: Option<Waker>,
}

impl Pipe {
    pub(super) fn new(from: &Endpoint, to: &Endpoint) -> Arc<Self> {
        Arc::new(Self { from: from.clone(), to: to.clone(), state: Mutex::default() })
    }

    pub(super) fn is_datagram(&self) -> Option<bool> {
        self.state.lock().is_datagram
    }

    /// Sends a chunk. `opposite` is the opposite direction of the connection. If it has sent a chunk before, it already
    /// knows the type of the connection.
    pub(super) fn write(
        &self,
        bytes: &[u8],
        opposite: &Pipe,
        context: &Context<'_>,
    ) -> Poll<io::Result<usize>> {
        let world = world::current();
        let known = opposite.is_datagram();
        let mut state = self.state.lock();
        if state.broken || state.closed {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        }
        if state.bytes > WINDOW_BYTES {
            state.writer = Some(context.waker().clone());
            return Poll::Pending;
        }
        // The first chunk, the handshake, is always delivered in order.
        let mut is_datagram = state.is_datagram.unwrap_or(false);
        if state.is_datagram.is_none() {
            let kind = known.is_none().then(|| (world.network.state.lock().classifier)(bytes));
            state.is_datagram = known.or(kind.map(|kind| kind.is_datagram));
            state.purpose = kind.map(|kind| kind.purpose);
        }
        // As in TCP, nothing overtakes a chunk that the link holds back.
        if state.is_blocked(&world.network.quality(self.from.number, self.to.number), bytes) {
            (is_datagram, state.is_datagram) = (false, Some(false));
        }
        let now = world.now();
        let delivery =
            world.network.schedule_delivery(self.from.number, self.to.number, now, is_datagram);
        for at in [delivery.arrives_at, delivery.duplicate_at].into_iter().flatten() {
            let mut at = at;
            if !is_datagram {
                at = at.max(state.latest);
            }
            if !delivery.can_be_overtaken {
                state.latest = state.latest.max(at);
            }
            state.bytes += bytes.len();
            // A chunk that is partly read cannot be overtaken.
            let partly_read = usize::from(state.chunks.front().is_some_and(|chunk| chunk.2 > 0));
            let position = state
                .chunks
                .iter()
                .skip(partly_read)
                .position(|chunk| chunk.0 > at)
                .map_or(state.chunks.len(), |position| position + partly_read);
            state.chunks.insert(position, (at, bytes.to_vec(), 0));
        }
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
        Poll::Ready(Ok(bytes.len()))
    }

    /// Reads chunks that have arrived.
    pub(super) fn read(
        &self,
        into: &mut ReadBuf<'_>,
        timer: &mut Option<Pin<Box<Sleep>>>,
        context: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        let world = world::current();
        loop {
            let now = world.now();
            let mut state = self.state.lock();
            if state.broken {
                return Poll::Ready(Err(io::ErrorKind::ConnectionReset.into()));
            }
            let (from, to) = (self.from.number, self.to.number);
            let quality = world.network.quality(from, to);
            let (due, is_held) = match state.chunks.front() {
                None if state.closed => return Poll::Ready(Ok(())),
                None => {
                    state.reader = Some(context.waker().clone());
                    return Poll::Pending;
                }
                Some((at, bytes, _)) => (*at, quality.cut || state.is_blocked(&quality, bytes)),
            };
            if due <= now && !is_held {
                state.held_since = None;
                let done = state.read_chunk(into, |whole| {
                    world.record(1, &[from, to, checksum(whole)], || {
                        format!("{from} -> {to}  {} bytes", whole.len())
                    });
                });
                if done && let Some(writer) = state.writer.take() {
                    writer.wake();
                }
                return Poll::Ready(Ok(()));
            }
            if due <= now {
                let since = *state.held_since.get_or_insert(now);
                if now - since > TIMEOUT_NS {
                    state.broken = true;
                    continue;
                }
                // The link is cut. Later chunks wait, too.
                for chunk in &mut state.chunks {
                    chunk.0 = chunk.0.max(now + RETRY_NS);
                }
                state.latest = state.latest.max(now + RETRY_NS);
                continue;
            }
            state.reader = Some(context.waker().clone());
            drop(state);
            let time = Duration::from_nanos(due - now);
            let sleep = timer.insert(Box::pin(tokio::time::sleep(time)));
            match sleep.as_mut().poll(context) {
                Poll::Ready(()) => {}
                Poll::Pending => return Poll::Pending,
            }
        }
    }

    /// Called when the writer is closed or dropped.
    pub(super) fn close(&self) {
        if self.from.is_silent() {
            return;
        }
        let mut state = self.state.lock();
        state.closed = true;
        if let Some(reader) = state.reader.take() {
            reader.wake();
        }
    }

    /// Called when the reader is dropped.
    pub(super) fn close_reader(&self) {
        if self.to.is_silent() {
            return;
        }
        let mut state = self.state.lock();
        state.broken = true;
        for waker in [state.writer.take(), state.reader.take()].into_iter().flatten() {
            waker.wake();
        }
    }
}

impl State {
    /// Whether a link that is not cut holds back this chunk nevertheless.
    fn is_blocked(&self, quality: &LinkQuality, chunk: &[u8]) -> bool {
        quality.chunk_bytes_max.is_some_and(|bytes_max| chunk.len() > bytes_max)
            || (self.purpose.is_some() && self.purpose == quality.blocked_purpose)
    }

    /// Copies the first chunk, or as much of it as fits. Calls `on_begin` with the whole chunk before its first
    /// byte is copied. Returns whether the chunk is completely read.
    fn read_chunk(&mut self, into: &mut ReadBuf<'_>, on_begin: impl FnOnce(&[u8])) -> bool {
        let Some((_, bytes, read_bytes)) = self.chunks.front_mut() else {
            return false;
        };
        if *read_bytes == 0 {
            on_begin(bytes);
        }
        let rest = bytes.get(*read_bytes..).unwrap_or_default();
        let some = rest.get(..rest.len().min(into.remaining())).unwrap_or_default();
        into.put_slice(some);
        *read_bytes += some.len();
        let (count, is_read) = (some.len(), *read_bytes == bytes.len());
        self.bytes -= count;
        if is_read {
            self.chunks.pop_front();
        }
        is_read
    }
}

/// A variant of FNV-1a over 64-bit words.
fn checksum(bytes: &[u8]) -> u64 {
    bytes.chunks(8).fold(bytes.len() as u64, |sum, word| {
        let mut padded = [0; 8];
        for (to, from) in padded.iter_mut().zip(word) {
            *to = *from;
        }
        (sum ^ u64::from_le_bytes(padded)).wrapping_mul(0x0100_0000_01b3).rotate_left(29)
    })
}
