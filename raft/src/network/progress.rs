//! Reads and writes frames that can be under way for long.
//!
//! A megabyte needs a millisecond within a region, and ten seconds between continents if packets
//! are lost. No fixed time limit fits both. Giving up is also expensive, because a new connection
//! begins with three round trips and TCP's slow start. So a connection is judged by its progress:
//! a write may take as long as bytes are accepted, and a reader reports the parts of a frame.

use std::future::poll_fn;
use std::io;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, timeout};
use tokio_util::codec::FramedRead;

use crate::network::frame::FrameDecoder;

/// A write fails if no byte of it is accepted for this long.
const STALL_MAX: Duration = Duration::from_secs(10);
/// The shortest time between two reports of parts.
const PART_INTERVAL: Duration = Duration::from_millis(100);

/// Writes a frame. If the future is dropped, `rest` has the bytes that remain to be written.
pub async fn write(writer: &mut (impl AsyncWrite + Unpin), rest: &mut Bytes) -> io::Result<()> {
    while !rest.is_empty() {
        if timeout(STALL_MAX, writer.write_buf(rest)).await?? == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
    }
    timeout(STALL_MAX, writer.flush()).await?
}

/// What has arrived on a connection.
#[derive(Debug, PartialEq, Eq)]
pub enum Arrival {
    Frame(Bytes),
    /// Further bytes of a frame that is still incomplete.
    Part,
}

/// The reading half of a connection.
pub struct Arrivals<R> {
    frames: FramedRead<R, FrameDecoder>,
    part_due: Instant,
}

impl<R: AsyncRead + Unpin> Arrivals<R> {
    pub fn new(frames: FramedRead<R, FrameDecoder>) -> Self {
        Self { frames, part_due: Instant::now() }
    }

    /// Returns `None` when the connection has ended. Nothing is lost if the future is dropped.
    pub async fn next(&mut self) -> Option<io::Result<Arrival>> {
        poll_fn(|context| {
            let before = self.frames.read_buffer().len();
            if let Poll::Ready(frame) = self.frames.poll_next_unpin(context) {
                return Poll::Ready(frame.map(|frame| frame.map(Arrival::Frame)));
            }
            if self.frames.read_buffer().len() <= before || Instant::now() < self.part_due {
                return Poll::Pending;
            }
            self.part_due = Instant::now() + PART_INTERVAL;
            Poll::Ready(Some(Ok(Arrival::Part)))
        })
        .await
    }
}

/// Whether members of a version report the arrival of parts of frames.
pub fn is_reported_by(version: &str) -> bool {
    const FIRST_LEVEL: u32 = 6;
    meridian_core::level::of(version) >= FIRST_LEVEL
}
