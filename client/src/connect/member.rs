//! A member as seen by the client: its channels, health, role and latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use arc_swap::{ArcSwap, ArcSwapOption};
use meridian_api::rpc::Channel;
use tonic::Status;
use tonic::metadata::MetadataMap;

use crate::connect::heartbeat::{HeartbeatGuard, Traffic};
use crate::connect::pauses::Pauses;
use crate::retry::Delivery;

/// How long a member is avoided after its first failure. Doubles with every further failure.
const AVOID_FIRST: Duration = Duration::from_millis(100);
/// Maximum time for which a member is avoided.
const AVOID_MAX: Duration = Duration::from_secs(5);
/// How long a member is avoided after a stream has lost its connection: longer than the pause before the next stream.
const AVOID_AFTER_STREAM: Duration = Duration::from_secs(2);

/// Number of consecutive races that a member must lose to count as failed: see [`Member::lose_race`].
const RACES_LOST_MAX: u32 = 3;

/// The number of consecutive overlapping calls that use one connection. They share system calls and
/// TLS records on both sides. A power of two.
const CALLS_PER_TURN: usize = 32;

/// Where a member runs.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct MemberLocation {
    pub(crate) region: String,
    pub(crate) zone: String,
}

/// A channel, and when it has received data.
#[derive(Clone, Debug)]
pub(crate) struct Link {
    pub(crate) channel: Channel,
    pub(super) traffic: Arc<Traffic>,
}

impl Link {
    /// Follows the heartbeat of a stream that the channel has just opened.
    pub(crate) fn follow_stream(&self) -> HeartbeatGuard {
        self.traffic.follow_stream()
    }
}

/// The channels of a member; at least one of each kind.
#[derive(Debug)]
pub(crate) struct Channels {
    pub(super) calls: Vec<Link>,
    /// For streams of Meridian. They are given up after a shorter silence, which would cut slow calls off.
    pub(super) streams: Vec<Link>,
    /// Set when the endpoint has shown that it only speaks HTTP/1.
    pub(super) is_http1: Arc<AtomicBool>,
}

/// A member with its channels and health.
#[derive(Debug)]
pub(crate) struct Member {
    url: Arc<str>,
    channels: ArcSwap<Channels>,
    call_turn: AtomicUsize,
    stream_turn: AtomicUsize,
    /// Whether an answer has arrived since a channel was last selected.
    is_answered: AtomicBool,
    /// The number of requests since [`Member::take_requests`], without probes.
    requests: AtomicU32,
    in_flight: AtomicU32,
    /// Moving average in microseconds. Zero until the first answer.
    latency_us: AtomicU64,
    failures: AtomicU32,
    /// The member is avoided until this time, in milliseconds after `epoch`.
    avoided_until_ms: AtomicU64,
    leader: AtomicBool,
    learner: AtomicBool,
    /// Whether it has answered, and has not been silent since.
    is_reachable: AtomicBool,
    is_cut_off: AtomicBool,
    /// Whether it describes itself to probes. Learners of these releases also forward writes.
    is_described: AtomicBool,
    /// The member id. Zero until the first answer to a probe.
    id: AtomicU64,
    /// `None` if it is unknown or not set.
    location: ArcSwapOption<MemberLocation>,
    /// How often in succession another member answered the same read earlier.
    races_lost: AtomicU32,
    pub(super) pauses: Pauses,
    epoch: Instant,
}

impl Member {
    pub(crate) fn new(url: Arc<str>, channels: Channels) -> Self {
        Self {
            url,
            channels: ArcSwap::from_pointee(channels),
            call_turn: AtomicUsize::new(0),
            stream_turn: AtomicUsize::new(0),
            is_answered: AtomicBool::new(false),
            requests: AtomicU32::new(0),
            in_flight: AtomicU32::new(0),
            latency_us: AtomicU64::new(0),
            failures: AtomicU32::new(0),
            avoided_until_ms: AtomicU64::new(0),
            leader: AtomicBool::new(false),
            learner: AtomicBool::new(false),
            is_reachable: AtomicBool::new(false),
            is_cut_off: AtomicBool::new(false),
            is_described: AtomicBool::new(false),
            id: AtomicU64::new(0),
            location: ArcSwapOption::empty(),
            races_lost: AtomicU32::new(0),
            pauses: Pauses::default(),
            epoch: Instant::now(),
        }
    }

    /// The endpoint.
    pub(crate) fn url(&self) -> &Arc<str> {
        &self.url
    }

    /// Returns one of the channels, in turn. A channel that has answered is used again unless calls overlap: probes and reports alone
    /// would otherwise open all connections to all members. Overlapping calls move on after [`CALLS_PER_TURN`].
    pub(crate) fn channel(&self) -> Channel {
        self.link(false).channel
    }

    /// Like [`Member::channel`]. `is_stream` selects the channels for streams, whose frequent pings etcd does not accept.
    pub(crate) fn link(&self, is_stream: bool) -> Link {
        let channels = self.channels.load();
        let is_answered = self.is_answered.swap(false, Ordering::Relaxed);
        let (channels, turn, step) = if is_stream {
            (&channels.streams, &self.stream_turn, CALLS_PER_TURN)
        } else if self.calls_in_flight() > 0 {
            (&channels.calls, &self.call_turn, 1)
        } else {
            (&channels.calls, &self.call_turn, if is_answered { 0 } else { CALLS_PER_TURN })
        };

        let turn = turn.fetch_add(step, Ordering::Relaxed).wrapping_add(step) / CALLS_PER_TURN;
        #[expect(clippy::indexing_slicing, reason = "a member has at least one channel")]
        channels[turn % channels.len()].clone()
    }

    /// Sends later requests through other channels.
    pub(super) fn replace_channels(&self, channels: Channels) {
        self.channels.store(Arc::new(channels));
        // The new connections have not proven anything yet.
        self.latency_us.store(0, Ordering::Relaxed);
    }

    /// Whether the endpoint has shown that it only speaks HTTP/1.
    pub(super) fn is_http1(&self) -> bool {
        self.channels.load().is_http1.load(Ordering::Relaxed)
    }

    /// Whether the member has answered a request.
    pub(crate) fn has_answered(&self) -> bool {
        self.latency_us.load(Ordering::Relaxed) != 0
    }

    /// The number of requests in flight.
    pub(super) fn calls_in_flight(&self) -> u32 {
        self.in_flight.load(Ordering::Relaxed)
    }

    /// Counts a request as in flight until the guard is dropped.
    pub(crate) fn count_request(self: &Arc<Self>) -> InFlight {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        self.requests.fetch_add(1, Ordering::Relaxed);
        InFlight { member: self.clone() }
    }

    /// The number of requests since the last call of this function.
    pub(super) fn take_requests(&self) -> u32 {
        self.requests.swap(0, Ordering::Relaxed)
    }

    /// Records an answer that took `elapsed`.
    pub(crate) fn record_answer(&self, elapsed: Duration) {
        self.mark_healthy();
        self.races_lost.store(0, Ordering::Relaxed);
        self.add_latency(elapsed);
    }

    /// Records that another member answered a read first, after `elapsed`. Returns true if this has happened repeatedly.
    pub(crate) fn lose_race(&self, elapsed: Duration) -> bool {
        self.add_latency(elapsed);
        self.races_lost.fetch_add(1, Ordering::Relaxed) + 1 >= RACES_LOST_MAX
    }

    fn add_latency(&self, elapsed: Duration) {
        let sample = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX).max(1);
        let old = self.latency_us.load(Ordering::Relaxed);
        // Two concurrent writers can lose one sample, which does not matter for an average.
        let new = if old == 0 { sample } else { (old * 7 + sample) / 8 };
        self.latency_us.store(new.max(1), Ordering::Relaxed);
    }

    /// Marks the member as healthy.
    pub(crate) fn mark_healthy(&self) {
        self.is_reachable.store(true, Ordering::Relaxed);
        self.failures.store(0, Ordering::Relaxed);
        self.is_answered.store(true, Ordering::Relaxed);
        self.avoided_until_ms.store(0, Ordering::Relaxed);
    }

    /// Whether the last request or probe has failed.
    pub(super) fn has_failed(&self) -> bool {
        self.failures.load(Ordering::Relaxed) > 0
    }

    /// Records a failure: the member is avoided for some time.
    pub(crate) fn mark_failed(&self) {
        let failures = self.failures.fetch_add(1, Ordering::Relaxed).min(16);
        self.avoid(AVOID_FIRST.saturating_mul(1 << failures).min(AVOID_MAX));
        self.leader.store(false, Ordering::Relaxed);
        // The connection may be dead, so its turn ends.
        self.call_turn.fetch_or(CALLS_PER_TURN - 1, Ordering::Relaxed);
    }

    /// Records why a stream has ended. A frozen member still accepts connections, so the next stream would wait for it in vain.
    pub(crate) fn note_end_of_stream(&self, status: &Status) {
        if Delivery::of(status) != Delivery::Answered {
            self.mark_unreachable();
            self.avoid(AVOID_AFTER_STREAM.max(self.avoided_for()));
        }
    }

    fn avoid(&self, time: Duration) {
        let until = self.epoch.elapsed() + time;
        self.avoided_until_ms
            .store(u64::try_from(until.as_millis()).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    /// Whether it has answered, and has not been silent since.
    pub(super) fn is_reachable(&self) -> bool {
        self.is_reachable.load(Ordering::Relaxed)
    }

    pub(super) fn mark_unreachable(&self) {
        self.is_reachable.store(false, Ordering::Relaxed);
    }

    /// Whether it has no contact with its cluster, so that its data may be old.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.is_cut_off.load(Ordering::Relaxed)
    }

    pub(super) fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    /// Reads the headers of the answer to a probe. Agents, etcd and earlier releases send none.
    pub(super) fn describe(&self, headers: &MetadataMap) {
        let text = |name: &str| headers.get(name).and_then(|it| it.to_str().ok()).unwrap_or("");
        let current = text("meridian-current");
        self.set_cut_off(current == "false");
        self.is_described.store(!current.is_empty(), Ordering::Relaxed);
        if !current.is_empty() {
            // With authentication, a member rejects the probe's request for its status.
            self.leader.store(text("meridian-leader") == "true", Ordering::Relaxed);
            self.set_location(text("meridian-region"), text("meridian-zone"));
        }
    }

    pub(super) fn is_described(&self) -> bool {
        self.is_described.load(Ordering::Relaxed)
    }

    /// Sets the role that a probe reported.
    pub(crate) fn set_role(&self, leader: bool, learner: bool) {
        self.leader.store(leader, Ordering::Relaxed);
        self.set_learner(learner);
    }

    /// Sets whether the member is a learner.
    pub(crate) fn set_learner(&self, learner: bool) {
        self.learner.store(learner, Ordering::Relaxed);
    }

    /// The member id. Zero if unknown.
    pub(crate) fn id(&self) -> u64 {
        self.id.load(Ordering::Relaxed)
    }

    /// Sets the member id that a probe reported.
    pub(crate) fn set_id(&self, id: u64) {
        self.id.store(id, Ordering::Relaxed);
    }

    /// Where the member runs. `None` if unknown.
    pub(crate) fn location(&self) -> Option<Arc<MemberLocation>> {
        self.location.load_full()
    }

    /// Sets where the member runs. An empty region is unknown.
    pub(crate) fn set_location(&self, region: &str, zone: &str) {
        let location = (!region.is_empty())
            .then(|| Arc::new(MemberLocation { region: region.to_owned(), zone: zone.to_owned() }));
        self.location.store(location);
    }

    /// Whether the member was the leader at the last probe.
    pub(crate) fn is_leader(&self) -> bool {
        self.leader.load(Ordering::Relaxed)
    }

    /// Whether the member was a learner at the last probe.
    pub(crate) fn is_learner(&self) -> bool {
        self.learner.load(Ordering::Relaxed)
    }

    /// How long the member is still avoided. Zero if it is not avoided.
    pub(crate) fn avoided_for(&self) -> Duration {
        let until = Duration::from_millis(self.avoided_until_ms.load(Ordering::Relaxed));
        until.saturating_sub(self.epoch.elapsed())
    }

    /// The average latency. Zero if unknown.
    pub(crate) fn latency(&self) -> Duration {
        Duration::from_micros(self.latency_us.load(Ordering::Relaxed))
    }

    /// The estimated cost of one more request, without a unit. Lower is better.
    pub(crate) fn load(&self) -> u64 {
        let waiting = u64::from(self.in_flight.load(Ordering::Relaxed)) + 1;
        waiting.saturating_mul(self.latency_us.load(Ordering::Relaxed).max(50))
    }
}

/// Guard of a request in flight.
#[derive(Debug)]
pub(crate) struct InFlight {
    member: Arc<Member>,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.member.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}
