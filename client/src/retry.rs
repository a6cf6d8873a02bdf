//! Retries: which attempts may be repeated, and when.
//!
//! Three functions decide: [`Delivery::of`] determines how far the attempt got, [`verdict`] whether to repeat it, and
//! [`Policy::pause`] how long to wait (exponential backoff with full jitter, see
//! <https://aws.amazon.com/blogs/architecture/exponential-backoff-and-jitter/>). All calls of a client share a
//! [`Budget`], which limits the additional load that retries put on a failing cluster. An overloaded member names a time to wait, which
//! is added to the pause ([`requested_pause`]).
//!
//! ```text
//!                         not sent   no member could serve   sent, outcome unknown   rejected
//! read                    retry      retry                   retry                   stop
//! write with request id * retry      retry                   retry                   stop
//! write                   retry      stop                    stop                    stop
//!
//! * against Meridian, which applies a request id at most once; etcd ignores request ids
//! ```

use std::error::Error as _;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;
use tonic::{Code, Status};

/// Returns an entry of the trailing metadata. Meridian sends printable ASCII there.
pub(crate) fn trailer(status: &Status, key: &str) -> Option<String> {
    status.metadata().get(key)?.to_str().ok().map(str::to_owned)
}

/// The longest pause that a member can request.
const REQUESTED_PAUSE_MAX: Duration = Duration::from_secs(30);

/// The time that an overloaded member asks to wait, and up to half of it more, so that refused callers do not return together. Zero after
/// other errors.
pub(crate) fn requested_pause(status: Option<&Status>) -> Duration {
    status.map_or(Duration::ZERO, |status| with_jitter(named_pause(status)))
}

/// The time that an overloaded member asks to wait.
pub(crate) fn named_pause(status: &Status) -> Duration {
    let ms = trailer(status, "grpc-retry-pushback-ms").and_then(|ms| ms.parse().ok());
    Duration::from_millis(ms.unwrap_or(0)).min(REQUESTED_PAUSE_MAX)
}

/// Adds up to half of a pause.
pub(crate) fn with_jitter(pause: Duration) -> Duration {
    pause.mul_f64(1.0 + rand::random::<f64>() / 2.0)
}

/// Whether a call changes the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// Changes nothing and can be repeated.
    Read,
    /// Must be applied at most once.
    Write,
}

impl Effect {
    pub(crate) fn is_write(self) -> bool {
        self == Self::Write
    }
}

/// How far a failed attempt got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Delivery {
    /// The request was not sent, or the server guarantees that it did not process it.
    NotSent,
    /// A server answered with this status.
    Answered,
    /// The request was sent, but no answer arrived.
    Lost,
}

impl Delivery {
    /// Derives it from the sources of the status: a status that a server sent has no source.
    pub(crate) fn of(status: &Status) -> Self {
        if status.metadata().contains_key(NOT_SENT_MARK) {
            return Self::NotSent;
        }
        if status.metadata().contains_key(TIMEOUT_MARK) {
            return Self::Lost;
        }
        let Some(mut error) = status.source() else {
            return Self::Answered;
        };
        loop {
            if error.is::<tonic::ConnectError>() {
                return Self::NotSent;
            }
            // The connection ended while the request was still in its queue.
            if let Some(hyper) = error.downcast_ref::<hyper::Error>()
                && hyper.is_canceled()
            {
                return Self::NotSent;
            }
            // RFC 9113, section 8.7: a refused stream was not processed.
            if let Some(h2) = error.downcast_ref::<h2::Error>()
                && h2.reason() == Some(h2::Reason::REFUSED_STREAM)
            {
                return Self::NotSent;
            }
            match error.source() {
                Some(source) => error = source,
                None if is_certificate_alert(&error.to_string()) => return Self::NotSent,
                None => return Self::Lost,
            }
        }
    }
}

/// Whether the server has rejected the client's certificate. With TLS 1.3 the client learns this only after it has sent its
/// first request, which the server does not read. Only the text of the error passes through the HTTP/2 library.
fn is_certificate_alert(text: &str) -> bool {
    let alert = text.strip_prefix("received fatal alert: ");
    alert.is_some_and(|alert| {
        alert.contains("Certificate") || matches!(alert, "UnknownCA" | "AccessDenied")
    })
}

/// Whether the member waits to join its cluster, or for its data. That can last, so calls should avoid it instead of using up the
/// [`Budget`].
pub(crate) fn is_joining(status: &Status) -> bool {
    trailer(status, "meridian-code").as_deref() == Some("MEMBER_JOINING")
}

/// Whether an attempt failed because no connection could be opened.
pub(crate) fn has_no_connection(status: &Status) -> bool {
    let mut source = status.source();
    while let Some(error) = source {
        if error.is::<tonic::ConnectError>() {
            return true;
        }
        source = error.source();
    }
    false
}

/// Metadata key that marks a status created by this client after a timeout.
const TIMEOUT_MARK: &str = "meridian-client-lost";

/// Metadata key that marks the status of an attempt that ended before its request was sent.
const NOT_SENT_MARK: &str = "meridian-client-not-sent";

/// Marks the status of an attempt that ended before its request was sent.
pub(crate) fn not_sent(mut status: Status) -> Status {
    status.metadata_mut().insert(NOT_SENT_MARK, tonic::metadata::MetadataValue::from_static("1"));
    status
}

/// Creates the status of an attempt that timed out.
pub(crate) fn timeout_status(after: Duration) -> Status {
    let mut status = Status::deadline_exceeded(format!("no answer within {after:.1?}"));
    status.metadata_mut().insert(TIMEOUT_MARK, tonic::metadata::MetadataValue::from_static("1"));
    status
}

/// Names the time of a whole call in the timeout of an attempt, which had only the rest of it.
pub(crate) fn with_time_of_call(status: Status, time: Duration) -> Status {
    if !status.metadata().contains_key(TIMEOUT_MARK) {
        return status;
    }
    Status::with_metadata(status.code(), timeout_status(time).message(), status.metadata().clone())
}

/// Whether a write that ended with `status` may have been applied or may still be applied.
pub(crate) fn may_be_applied(status: &Status) -> bool {
    match Delivery::of(status) {
        Delivery::NotSent => false,
        Delivery::Lost => true,
        Delivery::Answered => {
            let open = matches!(
                status.code(),
                Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown
            );
            open && !was_not_proposed(status)
        }
    }
}

/// Whether the server reports that the write did not reach the log.
fn was_not_proposed(status: &Status) -> bool {
    match trailer(status, "meridian-code") {
        Some(code) => matches!(
            code.as_str(),
            "NO_LEADER"
                | "NOT_PRIMARY_LESSOR"
                | "UNHEALTHY_CLUSTER"
                | "NOT_ENOUGH_STARTED_MEMBERS"
                | "OLD_EPOCH"
                | "MEMBER_SEALED"
                | "MEMBER_REMOVED"
                | "MEMBER_DISK_FULL"
                | "DISK_FULL"
        ),
        None => matches!(
            status.message(),
            "etcdserver: too many requests"
                | "etcdserver: unhealthy cluster"
                | "etcdserver: re-configuration failed due to not enough started members"
        ),
    }
}

/// Whether the member has rejected the request because it cannot open the keys for secrets, which another member may have.
pub(crate) fn lacks_keys(status: &Status) -> bool {
    let code = trailer(status, "meridian-code");
    matches!(code.as_deref(), Some("KEYS_LOCKED" | "KEYS_OFF" | "KEYS_STARTING"))
}

/// Whether to send a request again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Return the error.
    Stop,
    /// Repeat the request, at another member if there is one.
    Again,
    /// Repeat the request only if the server deduplicates by request id.
    AgainIfDeduplicated,
}

/// Decides whether to repeat a failed attempt.
pub(crate) fn verdict(effect: Effect, has_request_id: bool, status: &Status) -> Verdict {
    let transient = match Delivery::of(status) {
        Delivery::NotSent => return Verdict::Again,
        Delivery::Lost => true,
        Delivery::Answered => is_transient(status),
    };
    match effect {
        _ if !transient => Verdict::Stop,
        Effect::Read => Verdict::Again,
        Effect::Write if !may_be_applied(status) => Verdict::Again,
        Effect::Write if has_request_id => Verdict::AgainIfDeduplicated,
        Effect::Write => Verdict::Stop,
    }
}

/// The time that must be left to repeat an attempt that took `duration`. If a write without a request id were cut off by the deadline,
/// an unknown outcome would hide the definite refusal of the attempts before.
pub(crate) fn time_needed(
    effect: Effect,
    has_request_id: bool,
    status: &Status,
    duration: Duration,
) -> Duration {
    let is_refused = Delivery::of(status) == Delivery::Answered;
    if effect.is_write() && !has_request_id && is_refused { duration * 2 } else { Duration::ZERO }
}

/// The request names what it is based on, which has changed: only another request can succeed.
const DEFINITE_CONFLICTS: [&str; 6] = [
    "CONFIG_MOVED",
    "SECRET_MOVED",
    "CHANGE_MOVED",
    "ROLLOUT_MOVED",
    "SHRED_CHANGED",
    "RESTORE_CONFLICT",
];

/// Whether another attempt, at this or another member, can have a different result.
fn is_transient(status: &Status) -> bool {
    match status.code() {
        Code::Unavailable => true,
        Code::Aborted => {
            let code = trailer(status, "meridian-code");
            !code.is_some_and(|code| DEFINITE_CONFLICTS.contains(&code.as_str()))
        }
        // An etcd learner only serves serializable reads. Other members have no such limit.
        Code::FailedPrecondition => status.message() == "etcdserver: rpc not supported for learner",
        // etcd sends these errors without a status code of their own.
        Code::Unknown => matches!(
            status.message(),
            "etcdserver: too many requests" | "not a primary lessor" | "raft proposal dropped"
        ),
        Code::ResourceExhausted => {
            trailer(status, "meridian-code").as_deref() == Some("TOO_MANY_REQUESTS")
        }
        _ => false,
    }
}

/// Limits for the attempts of a call and the pauses between them.
#[derive(Clone, Debug)]
pub struct Policy {
    /// Maximum number of attempts of one call, including the first. At least 1.
    pub attempts_max: u32,
    /// Upper limit of the first pause. It doubles with every attempt.
    pub pause_first: Duration,
    /// Upper limit of all pauses.
    pub pause_max: Duration,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            attempts_max: 24,
            pause_first: Duration::from_millis(20),
            pause_max: Duration::from_secs(1),
        }
    }
}

impl Policy {
    /// Returns the pause after `failures` failed attempts: random, uniformly distributed between zero and the upper
    /// limit.
    pub fn pause(&self, failures: u32) -> Duration {
        self.ceiling(failures).mul_f64(rand::random::<f64>())
    }

    /// The upper limit of the pause after `failures` failed attempts.
    fn ceiling(&self, failures: u32) -> Duration {
        let doublings = failures.saturating_sub(1).min(16);
        self.pause_first.saturating_mul(1 << doublings).min(self.pause_max)
    }
}

/// How long a stream must work until the next pause is short again.
const LASTING: Duration = Duration::from_secs(5);
/// Average pause after a stream that has ended for a permanent reason.
const PAUSE_AFTER_PERMANENT_ERROR: Duration = Duration::from_secs(5);
/// The upper limit of the pause between streams is at least this, also in programs that repeat calls without a pause: streams are
/// opened again without end.
const PAUSE_CEILING_MIN: Duration = Duration::from_millis(20);

/// Counts streams that have ended, for the pause before the next one. It grows until a stream has lasted: otherwise all clients of
/// a member, or of a proxy, that ends each stream soon would connect again at once.
#[derive(Debug, Default)]
pub(crate) struct EndedStreams {
    count: u32,
    /// Since when the present stream works.
    works_since: Option<Instant>,
}

impl EndedStreams {
    /// The member has sent something.
    pub(crate) fn note_answer(&mut self) {
        self.works_since.get_or_insert_with(Instant::now);
    }

    /// The stream has ended, or could not be opened. Returns how many have since one has lasted.
    pub(crate) fn note_end(&mut self) -> u32 {
        let has_lasted = self.works_since.take().is_some_and(|since| since.elapsed() >= LASTING);
        self.count = if has_lasted { 1 } else { self.count.saturating_add(1) };
        self.count
    }

    /// How many streams have ended after the last one that has lasted.
    pub(crate) fn early_ends(&self) -> u32 {
        self.count.saturating_sub(1)
    }

    /// The pause before the next stream. `is_permanent`: the last one has ended for a reason that does not pass by itself, such as a
    /// missing permission.
    pub(crate) fn pause(&self, policy: &Policy, is_permanent: bool) -> Duration {
        if is_permanent {
            return PAUSE_AFTER_PERMANENT_ERROR.mul_f64(0.5 + rand::random::<f64>());
        }
        policy.ceiling(self.count).max(PAUSE_CEILING_MIN).mul_f64(rand::random::<f64>())
    }
}

/// A token bucket that limits retries and hedged reads.
///
/// Every successful call adds one token and every retry takes five. During a long failure, retries
/// are therefore at most a fifth of the successful calls, plus one in each
/// [`Budget::REFILL_INTERVAL`]. A full bucket is enough for a short failure.
#[derive(Debug)]
pub(crate) struct Budget {
    tokens: AtomicU32,
    /// When an empty bucket allows the next retry.
    refill_at: Mutex<Instant>,
}

impl Budget {
    const FULL: u32 = 1_000;
    const RETRY: u32 = 5;
    pub(crate) const REFILL_INTERVAL: Duration = Duration::from_millis(50);

    pub(crate) fn new() -> Self {
        Self { tokens: AtomicU32::new(Self::FULL), refill_at: Mutex::new(Instant::now()) }
    }

    /// Adds a token for a successful call.
    pub(crate) fn earn(&self) {
        let _ = self.tokens.try_update(Ordering::Relaxed, Ordering::Relaxed, |tokens| {
            (tokens < Self::FULL).then_some(tokens + 1)
        });
    }

    /// Takes the tokens for a retry. Returns false if there are not enough.
    pub(crate) fn spend(&self) -> bool {
        self.spend_at(Instant::now())
    }

    fn spend_at(&self, now: Instant) -> bool {
        let take = |tokens: u32| tokens.checked_sub(Self::RETRY);
        if self.tokens.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok() {
            return true;
        }

        let mut refill_at = self.refill_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = now >= *refill_at;
        if is_due {
            *refill_at = now + Self::REFILL_INTERVAL;
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn coded(mut status: Status, code: &'static str) -> Status {
        status.metadata_mut().insert("meridian-code", code.parse().unwrap());
        status
    }

    #[tokio::test(start_paused = true)]
    async fn streams_that_end_soon_are_counted_until_one_has_lasted() {
        let mut streams = EndedStreams::default();
        assert_eq!(streams.note_end(), 1);
        for (works_for, expected) in [(0, 2), (4, 3), (5, 1), (60, 1), (1, 2)] {
            streams.note_answer();
            tokio::time::advance(Duration::from_secs(works_for)).await;
            streams.note_answer();
            assert_eq!(streams.note_end(), expected);
        }
        tokio::time::advance(2 * LASTING).await;
        assert_eq!(streams.note_end(), 3, "a member that does not answer");
    }

    #[test]
    fn reads_are_retried_if_a_member_is_unavailable_but_not_if_they_are_rejected() {
        let read = |status| verdict(Effect::Read, false, &status);
        assert_eq!(read(Status::unavailable("etcdserver: no leader")), Verdict::Again);
        assert_eq!(read(timeout_status(Duration::from_secs(1))), Verdict::Again);
        assert_eq!(read(Status::out_of_range("compacted")), Verdict::Stop);
        assert_eq!(read(Status::permission_denied("no")), Verdict::Stop);
    }

    #[test]
    fn a_write_that_may_have_happened_is_repeated_only_under_a_request_id() {
        let lost = timeout_status(Duration::from_secs(1));
        assert_eq!(verdict(Effect::Write, false, &lost), Verdict::Stop);
        assert_eq!(verdict(Effect::Write, true, &lost), Verdict::AgainIfDeduplicated);
        let shed = coded(Status::resource_exhausted("busy"), "TOO_MANY_REQUESTS");
        assert_eq!(verdict(Effect::Write, false, &shed), Verdict::Again);
        let error = coded(Status::resource_exhausted("full"), "QUOTA_EXCEEDED");
        assert_eq!(verdict(Effect::Write, true, &error), Verdict::Stop);
    }

    #[test]
    fn only_conflicts_that_can_end_are_repeated() {
        let moved = |code| coded(Status::aborted("moved"), code);
        for effect in [Effect::Read, Effect::Write] {
            for code in DEFINITE_CONFLICTS {
                assert_eq!(verdict(effect, true, &moved(code)), Verdict::Stop, "{code}");
            }
            for code in ["CONTENDED", "SECRET_KEYS_MOVED", "KEYS_CHANGED"] {
                assert_eq!(verdict(effect, true, &moved(code)), Verdict::Again, "{code}");
            }
            assert_eq!(verdict(effect, true, &Status::aborted("a proxy")), Verdict::Again);
        }
    }

    #[test]
    fn an_attempt_that_ended_before_its_request_has_a_known_outcome() {
        for status in [timeout_status(Duration::from_secs(1)), Status::from_error("reset".into())] {
            assert!(may_be_applied(&status));
            assert!(!may_be_applied(&not_sent(status)));
        }
    }

    #[test]
    fn a_request_after_a_rejected_certificate_counts_as_not_sent() {
        let delivery = |text: &str| Delivery::of(&Status::from_error(text.into()));
        for alert in ["CertificateExpired", "UnknownCA", "CertificateRequired"] {
            let text = format!("received fatal alert: {alert}");
            assert_eq!(delivery(&text), Delivery::NotSent, "{alert}");
        }
        for text in ["received fatal alert: BadRecordMac", "broken pipe"] {
            assert_eq!(delivery(text), Delivery::Lost, "{text}");
        }
    }

    #[tokio::test]
    async fn a_refused_connection_counts_as_not_sent() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        drop(listener);
        let channel =
            tonic::transport::Endpoint::new(format!("http://{address}")).unwrap().connect_lazy();
        let mut client = tonic::client::Grpc::new(channel);
        client.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<(), ()>::default();
        let path = http::uri::PathAndQuery::from_static("/a.B/C");
        let status = client.unary(tonic::Request::new(()), path, codec).await.unwrap_err();
        assert_eq!(Delivery::of(&status), Delivery::NotSent, "{status:?}");
    }

    #[tokio::test]
    async fn a_request_in_the_queue_of_a_closed_connection_counts_as_not_sent() {
        let (near, _far) = tokio::io::duplex(1 << 16);
        let executor = hyper_util::rt::TokioExecutor::new();
        let stream = hyper_util::rt::TokioIo::new(near);
        let (mut sender, connection) =
            hyper::client::conn::http2::handshake(executor, stream).await.unwrap();
        let answer = sender.send_request(http::Request::new(String::new()));
        drop(connection);
        let status = Status::from_error(Box::new(answer.await.unwrap_err()));
        assert_eq!(Delivery::of(&status), Delivery::NotSent, "{status:?}");
    }

    #[test]
    fn pauses_double_up_to_the_ceiling_and_jitter_below_it() {
        let policy = Policy {
            attempts_max: 9,
            pause_first: Duration::from_millis(10),
            pause_max: Duration::from_millis(65),
        };
        let ceilings: Vec<_> = (1..=5).map(|n| policy.ceiling(n).as_millis()).collect();
        assert_eq!(ceilings, [10, 20, 40, 65, 65]);
        assert_eq!(policy.ceiling(u32::MAX).as_millis(), 65);
        assert!((0..1000).all(|_| policy.pause(3) <= Duration::from_millis(40)));
    }

    #[test]
    fn the_pause_that_a_member_requests_has_a_limit() {
        for (text, least_ms) in [("500", 500), ("9999999", 30_000), ("-1", 0), ("soon", 0)] {
            let mut status = Status::resource_exhausted("busy");
            status.metadata_mut().insert("grpc-retry-pushback-ms", text.parse().unwrap());
            let ms = requested_pause(Some(&status)).as_millis();
            assert!((least_ms..=least_ms * 3 / 2).contains(&ms), "{text}: {ms}");
        }
        assert_eq!(requested_pause(Some(&Status::unavailable("no leader"))), Duration::ZERO);
    }

    #[test]
    fn a_budget_is_used_up_and_refilled_by_successful_calls_and_by_time() {
        let (budget, now) = (Budget::new(), Instant::now());
        let granted = |at: Instant| (0..10_000).filter(|_| budget.spend_at(at)).count();
        assert_eq!(granted(now), 200 + 1);
        (0..4).for_each(|_| budget.earn());
        assert_eq!(granted(now), 0);
        budget.earn();
        assert_eq!(granted(now), 1);
        assert_eq!(granted(now + Budget::REFILL_INTERVAL), 1);
    }
}
