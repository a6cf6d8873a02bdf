//! A connection that this member dialled: sends requests and receives responses in any order.
//!
//! Each caller writes its own frame and waits for the response with the same number. If the socket
//! cannot take the whole frame at once, a task writes the rest. So a caller may stop waiting at any
//! time, and the connection stays usable.
//!
//! The connection is closed if a caller gives up after a long silence. A connection that is dead
//! without a reset is usually replaced before: see [`super::renewal`].

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use meridian_record::peer::{self, envelope::Body};
use parking_lot::Mutex;
use prost::Message;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::{Instant, timeout_at};
use tokio_util::codec::FramedRead;
use tokio_util::sync::CancellationToken;

use crate::network::frame::{self, FrameDecoder};
use crate::network::progress::{self, Arrival, Arrivals};
use crate::network::traffic::Meter;
use crate::runtime::{self, HashMap};

/// The reading half of a connection.
pub type Reader = Box<dyn AsyncRead + Send + Unpin>;
/// The writing half.
pub type Writer = Box<dyn AsyncWrite + Send + Unpin>;

/// The maximum number of open requests per connection; further ones are rejected at once.
const REQUESTS_MAX: usize = 4096;

/// The longest silence of a working connection, in addition to [`SILENT_ROUND_TRIPS`].
const SILENCE_MAX: Duration = Duration::from_millis(1500);
/// Time for TCP to repeat a packet that is lost twice.
const SILENT_ROUND_TRIPS: u32 = 4;
/// The speed that is assumed if the other member does not report the arrival of parts of frames.
const BYTES_PER_SECOND_MIN: u64 = 1 << 20;
/// The longest time for a request on a connection that makes progress.
pub const TRANSFER_TIME_MAX: Duration = Duration::from_mins(5);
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
    writer: Arc<tokio::sync::Mutex<Writer>>,
    pending: Mutex<HashMap<u64, oneshot::Sender<Body>>>,
    next: AtomicU64,
    ended: CancellationToken,
    /// Cancelled when the connection has ended, or another one has replaced it.
    retired: CancellationToken,
    /// When the other member last confirmed entries or the arrival of a part of a frame.
    progressed_at: Mutex<Instant>,
    /// When it last confirmed the arrival of a part.
    part_at: Mutex<Option<Instant>>,
    /// The number of received messages and parts of them.
    messages: AtomicU64,
    round_trip: RoundTrip,
    reports_parts: AtomicBool,
    /// The bytes that were sent after the last message that was received.
    unanswered_bytes: AtomicU64,
    /// The longest frame since all requests were last answered. It may still be on its way.
    open_frame_bytes: AtomicU64,
    /// Whether a message without a response was sent after the last message that was received.
    is_unconfirmed: AtomicBool,
    silence: Mutex<Silence>,
    is_doubted: AtomicBool,
    peer: u64,
    meter: Meter,
}

/// The round-trip time to a member, for all connections to it. Clones share their state.
#[derive(Clone, Default)]
pub struct RoundTrip(Arc<AtomicU64>);

impl RoundTrip {
    pub fn set(&self, time: Duration) {
        self.0.store(time.as_micros() as u64, Ordering::Relaxed);
    }

    /// Zero if it is not known yet.
    pub fn get(&self) -> Duration {
        Duration::from_micros(self.0.load(Ordering::Relaxed))
    }
}

/// Since when this member has been waiting for a message.
struct Silence {
    since: Instant,
    /// When the last message arrived.
    heard_at: Instant,
    /// [`Connection::messages`] at that time.
    messages: u64,
}

impl Connection {
    /// Starts to use a connection after the handshake. `pushed` receives the messages that are not responses.
    pub fn start(
        peer: u64,
        round_trip: RoundTrip,
        frames: FramedRead<Reader, FrameDecoder>,
        writer: Writer,
        pushed: Arc<dyn Fn(u64, Body) + Send + Sync>,
    ) -> Arc<Self> {
        let ended = CancellationToken::new();
        let connection = Arc::new(Self {
            writer: Arc::new(tokio::sync::Mutex::new(writer)),
            pending: Mutex::new(HashMap::default()),
            next: AtomicU64::new(1),
            retired: ended.child_token(),
            ended,
            progressed_at: Mutex::new(Instant::now()),
            part_at: Mutex::default(),
            messages: AtomicU64::new(0),
            round_trip,
            reports_parts: AtomicBool::new(true),
            unanswered_bytes: AtomicU64::new(0),
            open_frame_bytes: AtomicU64::new(0),
            is_unconfirmed: AtomicBool::new(false),
            silence: Mutex::new(Silence {
                since: Instant::now(),
                heard_at: Instant::now(),
                messages: 0,
            }),
            is_doubted: AtomicBool::new(false),
            peer,
            meter: Meter::of(peer),
        });
        runtime::spawn(connection.clone().read_frames(Arrivals::new(frames), pushed));
        connection
    }

    pub fn is_alive(&self) -> bool {
        !self.retired.is_cancelled()
    }

    /// Since when this member has been waiting for any message; `None` if it is not waiting. Must be called regularly: a silence
    /// begins with the first call that finds something unanswered.
    pub fn silent_since(&self) -> Option<Instant> {
        let is_waiting =
            self.is_unconfirmed.load(Ordering::Relaxed) || !self.pending.lock().is_empty();
        let messages = self.messages.load(Ordering::Relaxed);
        let mut silence = self.silence.lock();
        if !is_waiting || silence.messages != messages {
            let now = Instant::now();
            let heard_at = if silence.messages == messages { silence.heard_at } else { now };
            *silence = Silence { since: now, heard_at, messages };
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

    /// Notes the version of the other member. Earlier ones are silent until a frame is complete.
    pub fn set_version(&self, version: &str) {
        self.reports_parts.store(progress::is_reported_by(version), Ordering::Relaxed);
    }

    /// The longest silence of a working connection.
    pub fn silence_max(&self) -> Duration {
        SILENCE_MAX + self.round_trip.get() * SILENT_ROUND_TRIPS + self.unreported_time()
    }

    /// How long frames may be on their way to a member that does not report their parts.
    pub fn unreported_time(&self) -> Duration {
        if self.reports_parts.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        let bytes = self.unanswered_bytes.load(Ordering::Relaxed);
        let bytes = bytes.max(self.open_frame_bytes.load(Ordering::Relaxed));
        Duration::from_millis(bytes * 1000 / BYTES_PER_SECOND_MIN)
    }

    /// Whether a part of a long frame has arrived within the last `time`.
    pub fn has_moved_within(&self, time: Duration) -> bool {
        self.part_at.lock().is_some_and(|at| at.elapsed() <= time)
    }

    pub fn has_open_requests(&self) -> bool {
        !self.pending.lock().is_empty()
    }

    /// Called when another connection has replaced this one: all open requests fail. Messages about forwarded writes are still
    /// received for a while.
    pub fn retire(self: &Arc<Self>) {
        self.retired.cancel();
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

    /// Sends entries and waits for the response, until the other member has made no progress with
    /// these or earlier entries for `patience`.
    pub async fn transfer(&self, body: Body, patience: Duration) -> Result<Body, CallError> {
        let mut since = Instant::now();
        let call = self.call(body, since + TRANSFER_TIME_MAX);
        tokio::pin!(call);
        loop {
            if let Ok(result) = timeout_at(since + patience, &mut call).await {
                return result;
            }
            let progressed_at = *self.progressed_at.lock();
            if progressed_at <= since {
                return Err(CallError::TimedOut);
            }
            since = progressed_at;
        }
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
            open.insert(id, answer);
        }
        Ok(OpenRequest { connection: self, id, response })
    }

    /// Sends a message that has no response. Returns when its writing has begun.
    pub async fn send(&self, body: Body, deadline: Instant) -> Result<(), CallError> {
        if !self.is_alive() {
            return Err(CallError::NotSent("the connection ended".into()));
        }
        self.write(0, body, deadline).await?;
        self.is_unconfirmed.store(true, Ordering::Relaxed);
        Ok(())
    }

    async fn write(&self, id: u64, body: Body, deadline: Instant) -> Result<(), CallError> {
        let mut rest = frame::encode(&peer::Envelope { id, body: Some(body) })
            .map_err(|error| CallError::NotSent(error.to_string()))?;
        let mut writer = tokio::select! {
            biased;
            () = self.retired.cancelled() => Err("the connection ended"),
            writer = timeout_at(deadline, self.writer.clone().lock_owned()) => {
                writer.map_err(|_| "the connection is blocked")
            }
        }
        .map_err(|reason| CallError::NotSent(reason.into()))?;
        self.meter.sent(rest.len());
        self.unanswered_bytes.fetch_add(rest.len() as u64, Ordering::Relaxed);
        self.open_frame_bytes.fetch_max(rest.len() as u64, Ordering::Relaxed);

        if let Some(written) = progress::write(&mut *writer, &mut rest).now_or_never() {
            return written.inspect_err(|_| self.end()).map_err(|_| CallError::Lost);
        }

        // The task keeps the lock, so there is at most one, and later frames wait for it.
        let ended = self.ended.clone();
        runtime::spawn(async move {
            let writing = progress::write(&mut *writer, &mut rest);
            if let Some(Err(_)) = ended.run_until_cancelled(writing).await {
                ended.cancel();
            }
        });
        Ok(())
    }

    async fn read_frames(
        self: Arc<Self>,
        mut arrivals: Arrivals<Reader>,
        pushed: Arc<dyn Fn(u64, Body) + Send + Sync>,
    ) {
        loop {
            let next = tokio::select! {
                biased;
                () = self.ended.cancelled() => break,
                next = arrivals.next() => next,
            };
            let parsed = match next {
                None => break,
                Some(Ok(Arrival::Part)) => Ok(peer::Envelope::default()),
                Some(Ok(Arrival::Frame(bytes))) => {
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

            self.messages.fetch_add(1, Ordering::Relaxed);
            self.unanswered_bytes.store(0, Ordering::Relaxed);
            self.is_unconfirmed.store(false, Ordering::Relaxed);

            // A member whose disk is stalled still answers other requests. And responses to later
            // entries must not keep an earlier request waiting, which may never get one.
            let is_oldest = || self.pending.lock().keys().all(|id| *id >= envelope.id);
            let is_progress = match envelope.body {
                None => true,
                Some(Body::AppendResponse(_)) => is_oldest(),
                Some(_) => false,
            };
            if is_progress {
                *self.progressed_at.lock() = Instant::now();
            }

            let Some(body) = envelope.body else {
                *self.part_at.lock() = Some(Instant::now());
                continue;
            };
            let waiting = {
                let mut pending = self.pending.lock();
                let waiting = pending.remove(&envelope.id);
                if pending.is_empty() {
                    self.open_frame_bytes.store(0, Ordering::Relaxed);
                }
                waiting
            };
            if envelope.id == 0 {
                pushed(self.peer, body);
            } else if let Some(waiting) = waiting {
                // Responses whose caller has stopped waiting are dropped.
                let _ = waiting.send(body);
            }
        }
        self.end();
    }
}

/// A request without a response yet; removed when dropped.
pub struct OpenRequest<'a> {
    connection: &'a Connection,
    id: u64,
    response: oneshot::Receiver<Body>,
}

impl OpenRequest<'_> {
    /// Sends a message of this request. Returns when its writing has begun.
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
        let connection = self.connection;
        if !connection.pending.lock().contains_key(&self.id) {
            return;
        }
        let silence = connection.silent_since().map(|since| since.elapsed());
        connection.pending.lock().remove(&self.id);
        if silence > Some(connection.silence_max()) {
            connection.end();
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::DuplexStream;

    use super::*;

    const LONG: Duration = Duration::from_mins(1);

    fn frames<R: AsyncRead>(reader: R) -> FramedRead<R, FrameDecoder> {
        FramedRead::new(reader, FrameDecoder::new(frame::FRAME_BYTES_MAX))
    }

    /// A connection whose socket holds 1,000 bytes, and its other end.
    fn narrow() -> (Arc<Connection>, DuplexStream) {
        let (near, far) = tokio::io::duplex(1_000);
        let (reader, writer) = crate::network::dial::split(near);
        (
            Connection::start(1, RoundTrip::default(), frames(reader), writer, Arc::new(|_, _| ())),
            far,
        )
    }

    fn request(bytes: usize) -> Body {
        Body::Ask(peer::Ask { body: vec![7; bytes].into(), ..peer::Ask::default() })
    }

    #[tokio::test]
    async fn only_an_earlier_version_may_be_silent_for_the_time_of_a_long_frame() {
        let (connection, _far) = narrow();
        connection.send(request(2 << 20), Instant::now() + LONG).await.unwrap();

        connection.set_version(&crate::network::dial::version());
        assert_eq!(connection.silence_max(), SILENCE_MAX);
        connection.set_version("0.1.0");
        assert_eq!(connection.silence_max(), SILENCE_MAX + Duration::from_secs(2));
    }

    #[tokio::test]
    async fn the_time_for_a_long_frame_outlasts_the_responses_to_earlier_ones() {
        let (connection, mut far) = narrow();
        connection.set_version("0.1.0");
        let deadline = Instant::now() + LONG;
        let (short, long) =
            (connection.open_request().unwrap(), connection.open_request().unwrap());
        short.send(request(3), deadline).await.unwrap();
        long.send(request(2 << 20), deadline).await.unwrap();

        for (open, allowed) in [(short, Duration::from_secs(2)), (long, Duration::ZERO)] {
            let response = peer::Envelope { id: open.id, body: Some(request(0)) };
            progress::write(&mut far, &mut frame::encode(&response).unwrap()).await.unwrap();
            open.response(deadline).await.unwrap();
            assert_eq!(connection.silence_max(), SILENCE_MAX + allowed);
        }
    }

    #[tokio::test]
    async fn a_caller_that_leaves_in_the_middle_of_its_frame_costs_no_connection() {
        let (connection, far) = narrow();
        let deadline = Instant::now() + LONG;
        assert!(connection.call(request(50_000), deadline).now_or_never().is_none());

        let mut arrivals = Arrivals::new(frames(far));
        assert_eq!(arrivals.next().await.unwrap().unwrap(), Arrival::Part);
        let receive = async {
            let mut bodies = vec![];
            while bodies.len() < 2 {
                if let Arrival::Frame(bytes) = arrivals.next().await.unwrap().unwrap() {
                    bodies.extend(peer::Envelope::decode(bytes).unwrap().body);
                }
            }
            bodies
        };
        let (sent, bodies) = tokio::join!(connection.send(request(3), deadline), receive);
        sent.unwrap();
        assert_eq!(bodies, [request(50_000), request(3)]);
    }

    #[tokio::test]
    async fn a_transfer_lasts_as_long_as_it_makes_progress() {
        let (connection, mut far) = narrow();
        let patience = Duration::from_millis(20);
        let transfer = connection.transfer(request(50_000), patience);
        tokio::pin!(transfer);

        for _ in 0..3 {
            assert!(futures::poll!(&mut transfer).is_pending());
            tokio::time::sleep(patience * 2).await;
            let before = *connection.progressed_at.lock();
            let mut part = frame::encode(&peer::Envelope::default()).unwrap();
            progress::write(&mut far, &mut part).await.unwrap();
            while *connection.progressed_at.lock() == before {
                tokio::task::yield_now().await;
            }
        }
        assert!(matches!(transfer.await, Err(CallError::TimedOut)));
    }

    #[tokio::test]
    async fn responses_to_later_entries_are_no_progress_of_an_earlier_request() {
        let (connection, mut far) = narrow();
        let [first, second] = [(); 2].map(|()| connection.open_request().unwrap());

        for (open, is_progress) in [(second, false), (first, true)] {
            let before = *connection.progressed_at.lock();
            tokio::time::sleep(Duration::from_millis(2)).await;
            let body = Some(Body::AppendResponse(peer::AppendResponse::default()));
            let response = peer::Envelope { id: open.id, body };
            progress::write(&mut far, &mut frame::encode(&response).unwrap()).await.unwrap();
            open.response(Instant::now() + LONG).await.unwrap();
            assert_eq!(*connection.progressed_at.lock() > before, is_progress);
        }
    }

    #[tokio::test]
    async fn callers_do_not_wait_for_a_blocked_connection_that_was_replaced() {
        let (connection, _far) = narrow();
        let call = || connection.call(request(50_000), Instant::now() + LONG);
        let (first, second, ()) = tokio::join!(call(), call(), async { connection.retire() });
        assert!(matches!(first, Err(CallError::Lost)));
        assert_eq!(second.unwrap_err().to_string(), "not sent: the connection ended");
    }
}
