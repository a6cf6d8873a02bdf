//! A connection that this member dialled: sends requests and receives responses in any order.
//!
//! Each caller writes its own frame (there is no queue and no second task for sending) and waits for the response with
//! the same number. Every request has a deadline. An incomplete write closes the connection, because the rest of the
//! frame is missing. The connection is also closed if nothing is received while requests are open. A connection that is dead
//! without a reset is replaced before: see [`super::renewal`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::StreamExt;
use meridian_record::peer::{self, envelope::Body};
use parking_lot::Mutex;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, timeout_at};
use tokio_util::codec::FramedRead;
use tokio_util::sync::CancellationToken;

use crate::network::frame::{self, FrameDecoder};
use crate::network::traffic::Meter;
use crate::runtime::{self, HashMap};

/// The reading half of a connection.
pub type Reader = Box<dyn AsyncRead + Send + Unpin>;
/// The writing half.
pub type Writer = Box<dyn AsyncWrite + Send + Unpin>;

/// The maximum number of open requests per connection; further ones are rejected at once.
const REQUESTS_MAX: usize = 4096;

/// The connection is closed if requests are open and nothing was received for this long.
pub const SILENCE_MAX: Duration = Duration::from_millis(1500);
/// The slowest network for which large messages get enough time, in bytes per second.
const BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;
/// How long a retired connection still receives messages: longer than the other member keeps a write that it cannot append yet.
const RETIREMENT: Duration = Duration::from_secs(10);

/// Why a request has no response.
#[derive(Debug, thiserror::Error)]
pub enum CallError {
    /// The request certainly did not reach the other member.
    #[error("not sent: {0}")]
    NotSent(String),
    /// The connection ended; the other member may have processed the request.
    #[error("the connection ended before the response")]
    Lost,
    /// There was no response in time; the other member may have processed the request.
    #[error("no response in time")]
    TimedOut,
    /// The other member rejected the request.
    #[error("rejected: {:?} {}", .0.code(), .0.reason)]
    Refused(peer::Refusal),
}

/// A connection to another member, shared by all callers.
pub struct Connection {
    writer: tokio::sync::Mutex<Writer>,
    pending: Mutex<HashMap<u64, oneshot::Sender<Body>>>,
    next: AtomicU64,
    ended: CancellationToken,
    /// Whether another connection has replaced this one.
    is_retired: AtomicBool,
    received: AtomicBool,
    received_at: Mutex<Instant>,
    /// The number of received messages.
    messages: AtomicU64,
    /// The number of sent bytes.
    bytes_sent: AtomicU64,
    /// Whether a message without a response was sent after the last message that was received.
    is_unconfirmed: AtomicBool,
    silence: Mutex<Silence>,
    is_doubted: AtomicBool,
    peer: u64,
    meter: Meter,
}

/// Since when this member has been waiting for a message.
struct Silence {
    since: Instant,
    /// When the last message arrived.
    heard_at: Instant,
    /// [`Connection::messages`] and [`Connection::bytes_sent`] at that time.
    messages: u64,
    bytes_sent: u64,
}

impl Connection {
    /// Starts to use a connection after the handshake. `pushed` receives the messages that are not responses.
    pub fn start(
        peer: u64,
        frames: FramedRead<Reader, FrameDecoder>,
        writer: Writer,
        pushed: Arc<dyn Fn(u64, Body) + Send + Sync>,
    ) -> Arc<Self> {
        let connection = Arc::new(Self {
            writer: tokio::sync::Mutex::new(writer),
            pending: Mutex::new(HashMap::default()),
            next: AtomicU64::new(1),
            ended: CancellationToken::new(),
            is_retired: AtomicBool::new(false),
            received: AtomicBool::new(true),
            received_at: Mutex::new(Instant::now()),
            messages: AtomicU64::new(0),
            bytes_sent: AtomicU64::new(0),
            is_unconfirmed: AtomicBool::new(false),
            silence: Mutex::new(Silence {
                since: Instant::now(),
                heard_at: Instant::now(),
                messages: 0,
                bytes_sent: 0,
            }),
            is_doubted: AtomicBool::new(false),
            peer,
            meter: Meter::of(peer),
        });
        runtime::spawn(connection.clone().read_frames(frames, pushed));
        connection
    }

    pub fn is_alive(&self) -> bool {
        !self.ended.is_cancelled() && !self.is_retired.load(Ordering::Relaxed)
    }

    /// Since when this member has been waiting for any message; `None` if it is not waiting. Must be called regularly: a silence
    /// begins with the first call that finds something unanswered.
    pub fn silent_since(&self) -> Option<Instant> {
        let is_waiting =
            self.is_unconfirmed.load(Ordering::Relaxed) || !self.pending.lock().is_empty();
        let messages = self.messages.load(Ordering::Relaxed);
        let mut silence = self.silence.lock();
        if !is_waiting || silence.messages != messages {
            let (now, bytes_sent) = (Instant::now(), self.bytes_sent.load(Ordering::Relaxed));
            let heard_at = if silence.messages == messages { silence.heard_at } else { now };
            *silence = Silence { since: now, heard_at, messages, bytes_sent };
        }
        is_waiting.then_some(silence.since)
    }

    /// For how long no message has arrived, as of the last call of [`Connection::silent_since`].
    pub fn idle_time(&self) -> Duration {
        self.silence.lock().heard_at.elapsed()
    }

    /// Whether the other member probably does not receive what is sent now.
    pub fn is_doubted(&self) -> bool {
        self.is_doubted.load(Ordering::Relaxed)
    }

    pub fn set_doubted(&self, is_doubted: bool) {
        self.is_doubted.store(is_doubted, Ordering::Relaxed);
    }

    /// The longest silence of a working connection. Large messages need time on a slow network.
    pub fn silence_max(&self) -> Duration {
        let sent = self.bytes_sent.load(Ordering::Relaxed) - self.silence.lock().bytes_sent;
        SILENCE_MAX + Duration::from_millis(sent * 1000 / BYTES_PER_SECOND_MIN)
    }

    /// Called when another connection has replaced this one: all open requests fail. Messages about forwarded writes are still
    /// received for a while.
    pub fn retire(self: &Arc<Self>) {
        self.is_retired.store(true, Ordering::Relaxed);
        self.pending.lock().clear();
        let connection = self.clone();
        runtime::spawn(async move {
            tokio::select! {
                biased;
                () = connection.ended.cancelled() => {}
                () = tokio::time::sleep(RETIREMENT) => connection.end(),
            }
        });
    }

    /// Closes the connection; all open requests fail.
    pub fn end(&self) {
        self.ended.cancel();
        self.pending.lock().clear();
    }

    /// Waits until the connection is closed.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Sends a request and waits for the response.
    pub async fn call(&self, body: Body, deadline: Instant) -> Result<Body, CallError> {
        let request = self.open_request()?;
        request.send(body, deadline).await?;
        request.response(deadline).await
    }

    /// Opens a request that can consist of several messages.
    pub fn open_request(&self) -> Result<OpenRequest<'_>, CallError> {
        let id = self.next.fetch_add(1, Ordering::Relaxed);
        let (answer, response) = oneshot::channel();
        {
            let mut open = self.pending.lock();
            if !self.is_alive() {
                return Err(CallError::NotSent("the connection ended".into()));
            }
            if open.len() >= REQUESTS_MAX {
                return Err(CallError::NotSent("too many open requests".into()));
            }
            if open.is_empty() && self.received.swap(false, Ordering::Relaxed) {
                // The silence begins with the first unanswered request; further requests do not restart it.
                *self.received_at.lock() = Instant::now();
            }
            open.insert(id, answer);
        }
        Ok(OpenRequest { connection: self, id, response })
    }

    /// Sends a message that has no response. Returns when the operating system has accepted the bytes.
    pub async fn send(&self, body: Body, deadline: Instant) -> Result<(), CallError> {
        if !self.is_alive() {
            return Err(CallError::NotSent("the connection ended".into()));
        }
        self.write(0, body, deadline).await?;
        self.is_unconfirmed.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn write(&self, id: u64, body: Body, deadline: Instant) -> Result<(), CallError> {
        let bytes = frame::encode(&peer::Envelope { id, body: Some(body) })
            .map_err(|error| CallError::NotSent(error.to_string()))?;
        let mut writer = timeout_at(deadline, self.writer.lock())
            .await
            .map_err(|_| CallError::NotSent("the connection is blocked".into()))?;
        if !self.is_alive() {
            return Err(CallError::NotSent("the connection ended".into()));
        }
        // If the caller drops this future from here on, the frame is incomplete.
        let unfinished = UnfinishedFrame(self);
        self.bytes_sent.fetch_add(bytes.len() as u64, Ordering::Relaxed);
        let written = timeout_at(deadline, async {
            writer.write_all(&bytes).await?;
            writer.flush().await
        })
        .await;
        match written {
            Ok(Ok(())) => {
                unfinished.finish();
                self.meter.sent(bytes.len());
                Ok(())
            }
            Ok(Err(_)) => Err(CallError::Lost),
            Err(_) => Err(CallError::TimedOut),
        }
    }

    async fn read_frames(
        self: Arc<Self>,
        mut frames: FramedRead<Reader, FrameDecoder>,
        pushed: Arc<dyn Fn(u64, Body) + Send + Sync>,
    ) {
        loop {
            let next = tokio::select! {
                biased;
                () = self.ended.cancelled() => break,
                next = frames.next() => next,
            };
            let parsed = match next {
                None => break,
                Some(Ok(bytes)) => {
                    self.meter.received(bytes.len());
                    peer::Envelope::decode(bytes).map_err(io::Error::other)
                }
                Some(Err(error)) => Err(error),
            };
            let envelope = match parsed {
                Ok(envelope) => envelope,
                Err(error) => {
                    tracing::debug!(peer = format_args!("{:x}", self.peer), %error, "connection ended");
                    break;
                }
            };
            self.received.store(true, Ordering::Relaxed);
            self.messages.fetch_add(1, Ordering::Relaxed);
            self.is_unconfirmed.store(false, Ordering::Relaxed);
            let Some(body) = envelope.body else { continue };
            if envelope.id == 0 {
                pushed(self.peer, body);
            } else if let Some(waiting) = self.pending.lock().remove(&envelope.id) {
                // Responses whose caller has stopped waiting are dropped.
                let _ = waiting.send(body);
            }
        }
        self.end();
    }

    /// Called when a caller stops waiting. Closes the connection if nothing was received for [`SILENCE_MAX`].
    fn check_silence(&self) {
        let mut heard_at = self.received_at.lock();
        if self.received.swap(false, Ordering::Relaxed) {
            *heard_at = Instant::now();
        } else if heard_at.elapsed() > SILENCE_MAX {
            self.ended.cancel();
        }
    }
}

/// A request without a response yet; removed when dropped.
pub struct OpenRequest<'a> {
    connection: &'a Connection,
    id: u64,
    response: oneshot::Receiver<Body>,
}

impl OpenRequest<'_> {
    /// Sends a message of this request. Returns when the operating system has accepted the bytes.
    pub async fn send(&self, body: Body, deadline: Instant) -> Result<(), CallError> {
        self.connection.write(self.id, body, deadline).await
    }

    /// The response, if the other member has sent it before the last message.
    pub fn early_response(&mut self) -> Result<Option<Body>, CallError> {
        match self.response.try_recv() {
            Ok(body) => accepted(body).map(Some),
            Err(TryRecvError::Empty) => Ok(None),
            Err(TryRecvError::Closed) => Err(CallError::Lost),
        }
    }

    /// Waits for the response.
    pub async fn response(mut self, deadline: Instant) -> Result<Body, CallError> {
        match timeout_at(deadline, &mut self.response).await {
            Ok(Ok(body)) => accepted(body),
            Ok(Err(_)) => Err(CallError::Lost),
            Err(_) => Err(CallError::TimedOut),
        }
    }
}

/// Converts a rejection to an error.
fn accepted(body: Body) -> Result<Body, CallError> {
    match body {
        Body::Refusal(refusal) => Err(CallError::Refused(refusal)),
        body => Ok(body),
    }
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        if self.connection.pending.lock().remove(&self.id).is_some() {
            self.connection.check_silence();
        }
    }
}

/// A frame that is being written; closes the connection if dropped before [`UnfinishedFrame::finish`].
struct UnfinishedFrame<'a>(&'a Connection);

impl UnfinishedFrame<'_> {
    fn finish(self) {
        std::mem::forget(self);
    }
}

impl Drop for UnfinishedFrame<'_> {
    fn drop(&mut self) {
        self.0.end();
    }
}
