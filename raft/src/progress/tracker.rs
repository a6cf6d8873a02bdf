//! Measures how long the entries of the leader have waited, and for which members.
//!
//! The leader compares positions at every tick. Heartbeats tell the other members what concerns
//! them, and their responses tell the leader what only they can know.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_record::peer;
use meridian_storage::mutant;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::progress::{Cause, Obstacle};

/// A wait of so many election timeouts is reported.
const STALL_TIMEOUTS: u32 = 3;
/// After this time without entries, a member reports that it has no leader, so that its clients
/// leave. It is longer than an attempt to dial, and than the search for a detour.
const ABANDON_TIME: Duration = Duration::from_secs(5);
/// A late tick counts as an overload for so many times its delay, at most for so many election timeouts.
const OVERLOAD_MEMORY: u32 = 20;

/// What this member knows about the progress of replication.
pub struct Tracker {
    election_timeout: Duration,
    state: Mutex<State>,
}

struct State {
    /// Empty unless this member leads.
    leading: Leading,
    heard: Option<Heard>,
    /// When this member last knew a leader with a quorum, or when it started.
    led_at: Instant,
    overloaded_until: Instant,
}

#[derive(Default)]
struct Leading {
    term: u64,
    commit: Wait,
    /// Until then, the voters get no heartbeats.
    silent_until: Option<Instant>,
    members: BTreeMap<u64, Follower>,
}

/// Another member, as the leader sees it.
#[derive(Default)]
struct Follower {
    store: Wait,
    /// Why it would not store an entry now.
    cause: Option<Cause>,
    report: peer::FollowerReport,
    /// Since when it has answered heartbeats without a gap.
    answers_since: Option<Instant>,
    /// Whether it or the leader has found no route to the other in that time.
    lacks_route: bool,
}

/// The last heartbeat of a leader.
#[derive(Clone, Copy)]
pub struct Heard {
    pub leader: u64,
    pub uncommitted: Duration,
    pub no_entries: Duration,
    /// Since when the heartbeats of this leader have arrived without a gap.
    pub since: Instant,
    at: Instant,
}

/// What the leader sees of another member at one tick.
pub struct Observation {
    pub member: u64,
    /// The last entry that it has confirmed.
    pub matched: u64,
    pub answers: bool,
    pub is_full: bool,
    /// Whether it should have a working connection for entries, and has none.
    pub lacks_connection: bool,
    /// Whether a snapshot or a long frame is on its way to it.
    pub is_receiving: bool,
    /// When the last search for a route to it began, if that found none.
    pub route_missed_at: Option<Instant>,
}

/// A position that should advance.
#[derive(Default)]
struct Wait {
    position: u64,
    since: Option<Instant>,
}

impl Wait {
    fn update(&mut self, position: u64, is_pending: bool) {
        let since = self.since.filter(|_| position == self.position);
        *self = Self { position, since: is_pending.then(|| since.unwrap_or_else(Instant::now)) };
    }

    fn time(&self) -> Duration {
        self.since.map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Follower {
    /// `last`: the last entry of the leader.
    fn update(&mut self, seen: &Observation, last: u64) {
        let cause = if !seen.answers {
            Cause::Unreachable
        } else if seen.is_full {
            Cause::DiskFull
        } else if self.report.is_disk_stalled {
            Cause::DiskStalled
        } else {
            Cause::NoEntries
        };
        // What was in the way before says nothing about the link.
        if self.cause.replace(cause) != Some(cause) && cause == Cause::NoEntries {
            self.store = Wait::default();
        }
        let is_pending = seen.matched < last || !seen.answers || seen.lacks_connection;
        self.store.update(seen.matched, is_pending && !seen.is_receiving);

        let since = self.answers_since.unwrap_or_else(Instant::now);
        self.answers_since = seen.answers.then_some(since);
        self.lacks_route =
            seen.answers && (self.report.has_no_route || seen.route_missed_at >= Some(since));
    }
}

impl Tracker {
    pub fn new(election_timeout: Duration) -> Self {
        let now = Instant::now();
        let state =
            State { leading: Leading::default(), heard: None, led_at: now, overloaded_until: now };
        Self { election_timeout, state: Mutex::new(state) }
    }

    /// Compares the positions of this leader and of the other members with those of the last tick.
    pub fn update(&self, term: u64, committed: u64, last: u64, members: &[Observation]) {
        let mut state = self.state.lock();
        state.heard = None;
        let leading = &mut state.leading;
        if leading.term != term {
            *leading = Leading { term, ..Leading::default() };
        }

        leading.commit.update(committed, committed < last);
        leading.members.retain(|id, _| members.iter().any(|seen| seen.member == *id));
        for seen in members {
            leading.members.entry(seen.member).or_default().update(seen, last);
        }
    }

    pub fn end_leading(&self) {
        self.state.lock().leading = Leading::default();
    }

    /// This member knows a leader with a quorum.
    pub fn record_leader(&self) {
        self.state.lock().led_at = Instant::now();
    }

    /// Records that a tick has waited for the processor for so long that it missed the next one.
    pub fn record_late_tick(&self, delay: Duration) {
        let (mut state, now) = (self.state.lock(), Instant::now());
        let until = state.overloaded_until.max(now) + delay * OVERLOAD_MEMORY;
        state.overloaded_until = until.min(now + self.election_timeout * OVERLOAD_MEMORY);
    }

    /// Whether the tasks of this member have recently run late, and so have its answers.
    pub fn is_overloaded(&self) -> bool {
        Instant::now() < self.state.lock().overloaded_until
    }

    /// The shortest wait that is reported.
    pub fn stall_time(&self) -> Duration {
        self.election_timeout * STALL_TIMEOUTS
    }

    /// How long this leader has had entries without committing any.
    pub fn uncommitted(&self) -> Duration {
        self.state.lock().leading.commit.time()
    }

    /// How long this member has known no leader with a quorum.
    pub fn leaderless(&self) -> Duration {
        self.state.lock().led_at.elapsed()
    }

    pub fn obstacles(&self) -> Vec<Obstacle> {
        self.waited_for(self.stall_time())
    }

    /// The members that have stored nothing for at least this time.
    pub fn waited_for(&self, time_min: Duration) -> Vec<Obstacle> {
        let state = self.state.lock();
        let obstacles = state.leading.members.iter().filter_map(|(id, follower)| {
            Some(Obstacle { member: *id, cause: follower.cause?, time: follower.store.time() })
        });
        obstacles.filter(|obstacle| obstacle.time >= time_min).collect()
    }

    /// The members whose last response to a heartbeat of this leader meets a condition.
    pub fn reporting(&self, condition: impl Fn(&peer::FollowerReport) -> bool) -> BTreeSet<u64> {
        let state = self.state.lock();
        let members = state.leading.members.iter();
        members.filter(|(_, follower)| condition(&follower.report)).map(|(id, _)| *id).collect()
    }

    /// The members that answer heartbeats, but lack a route from or to this leader.
    pub fn without_route(&self) -> BTreeSet<u64> {
        // The failed search for a route would hide the wrong probe of this mutant.
        if mutant::is_on("leader-tests-heartbeat-lane") {
            return BTreeSet::new();
        }
        let state = self.state.lock();
        let members = state.leading.members.iter();
        members.filter(|(_, follower)| follower.lacks_route).map(|(id, _)| *id).collect()
    }

    /// Withholds the heartbeats of this term from the voters for some time, so that they elect.
    pub fn fall_silent(&self, time: Duration) {
        self.state.lock().leading.silent_until = Some(Instant::now() + time);
    }

    pub fn is_silent(&self) -> bool {
        self.state.lock().leading.silent_until.is_some_and(|until| Instant::now() < until)
    }

    /// Adds to a heartbeat what its receiver should know.
    pub fn inform(&self, member: u64, heartbeat: &mut peer::AppendEntries) {
        let state = self.state.lock();
        let follower = state.leading.members.get(&member);
        let follower = follower.filter(|follower| follower.cause == Some(Cause::NoEntries));
        let no_entries = follower.map_or(Duration::ZERO, |follower| follower.store.time());

        heartbeat.uncommitted_ms = state.leading.commit.time().as_millis() as u64;
        heartbeat.no_entries_ms = no_entries.as_millis() as u64;
        heartbeat.without_quorum |= no_entries > ABANDON_TIME.max(self.stall_time());
    }

    /// Records the response to a heartbeat.
    pub fn record_report(&self, member: u64, report: peer::FollowerReport) {
        if let Some(follower) = self.state.lock().leading.members.get_mut(&member) {
            follower.report = report;
        }
    }

    /// Records a heartbeat that this member has accepted.
    pub fn record_heartbeat(&self, leader: u64, uncommitted_ms: u64, no_entries_ms: u64) {
        let at = Instant::now();
        let since = self.heard().filter(|heard| heard.leader == leader).map_or(at, |it| it.since);
        self.state.lock().heard = Some(Heard {
            leader,
            uncommitted: Duration::from_millis(uncommitted_ms),
            no_entries: Duration::from_millis(no_entries_ms),
            since,
            at,
        });
    }

    /// The last heartbeat of another member, if it is recent.
    pub fn heard(&self) -> Option<Heard> {
        self.state.lock().heard.filter(|heard| heard.at.elapsed() <= self.election_timeout * 2)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn an_overload_is_remembered_for_a_limited_time() {
        let (tracker, ms) = (Tracker::new(Duration::from_millis(500)), Duration::from_millis);
        for (ticks, memory_ms) in [(1, 2_000), (3, 6_000), (500, 10_000)] {
            (0..ticks).for_each(|_| tracker.record_late_tick(ms(100)));
            tokio::time::advance(ms(memory_ms - 1)).await;
            assert!(tracker.is_overloaded());
            tokio::time::advance(ms(1)).await;
            assert!(!tracker.is_overloaded());
        }
    }
}
