//! Measures how long the entries of the leader have waited, and for which members.
//!
//! The leader compares positions at every tick. Heartbeats tell the other members what concerns
//! them, and their responses tell the leader what only they can know.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_record::peer::{self, Lane};
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::progress::{Cause, Obstacle};
use crate::replica::Core;
use crate::tick::next_tick;
use crate::type_config;

/// A wait of so many election timeouts is reported.
const STALL_TIMEOUTS: u32 = 3;
/// After this time without entries, a member reports that it has no leader, so that its clients
/// leave. It is longer than an attempt to dial, and than the search for a detour.
const ABANDON_TIME: Duration = Duration::from_secs(5);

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
    at: Instant,
    /// Since when the heartbeats of this leader have arrived without a gap.
    since: Instant,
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

impl Tracker {
    pub fn new(election_timeout: Duration) -> Self {
        let state = State { leading: Leading::default(), heard: None, led_at: Instant::now() };
        Self { election_timeout, state: Mutex::new(state) }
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
            at,
            since,
        });
    }

    /// The last heartbeat of another member, if it is recent.
    pub fn heard(&self) -> Option<Heard> {
        self.state.lock().heard.filter(|heard| heard.at.elapsed() <= self.election_timeout * 2)
    }
}

/// Updates the tracker of a member, and whether it may campaign. Runs until the member stops.
pub async fn track(core: Arc<Core>) {
    let mut was_stalled = false;
    loop {
        next_tick(core.election_timeout / 8).await;
        if core.member_state.borrow().leader.is_some() {
            core.tracker.state.lock().led_at = Instant::now();
        }

        let now = *core.leadership.borrow();
        if now.is_local {
            core.track_members(now.term);
        } else {
            core.tracker.state.lock().leading = Leading::default();
        }

        let stalled = core.log.flushes().stalled();
        let is_stalled = stalled > core.election_timeout;
        match (std::mem::replace(&mut was_stalled, is_stalled), is_stalled) {
            (false, true) => tracing::warn!(
                stalled_ms = stalled.as_millis() as u64,
                "the disk of the log makes no progress; this member does not campaign"
            ),
            (true, false) => tracing::info!("the disk of the log makes progress again"),
            _ => {}
        }
        core.raft.runtime_config().elect(core.may_campaign());
    }
}

impl Core {
    /// Compares the positions of this leader and of the other members with those of the last tick.
    fn track_members(&self, term: u64) {
        let committed = self.raft.data_metrics().borrow_watched().local_committed;
        let committed = type_config::to_domain_or_zero(committed.as_ref()).index;
        let last = self.last_log_id().index;
        let (connected, full) = (self.changes.connected(), self.pressure.full_members());
        let membership = self.peers.roster().membership();
        let own = self.id();
        let links = self.peers.links_where(|link| link.id != own && !link.is_barred());

        let mut state = self.tracker.state.lock();
        state.heard = None;
        let leading = &mut state.leading;
        if leading.term != term {
            *leading = Leading { term, ..Leading::default() };
        }
        leading.commit.update(committed, committed < last);
        leading.members.retain(|id, _| links.iter().any(|link| link.id == *id));

        for link in links {
            let follower = leading.members.entry(link.id).or_default();
            let cause = if !connected.contains(&link.id) {
                Cause::Unreachable
            } else if full.contains(&link.id) {
                Cause::DiskFull
            } else if follower.report.is_disk_stalled {
                Cause::DiskStalled
            } else {
                Cause::NoEntries
            };
            // What was in the way before says nothing about the link.
            if follower.cause.replace(cause) != Some(cause) && cause == Cause::NoEntries {
                follower.store = Wait::default();
            }

            let answers_since = follower.answers_since.unwrap_or_else(Instant::now);
            follower.answers_since = (cause != Cause::Unreachable).then_some(answers_since);
            follower.lacks_route = follower.answers_since.is_some_and(|since| {
                follower.report.has_no_route || link.route().is_missing_after(since)
            });

            // Voters keep a connection for entries, so its loss shows in an idle cluster, too.
            let is_voter = membership.voter_ids().any(|id| id == link.id);
            let (matched, _) = self.changes.matched(link.id);
            let is_missed = cause == Cause::Unreachable || (is_voter && !link.works(Lane::Entries));
            let is_receiving = link.is_transferring(self.election_timeout);
            follower.store.update(matched, (matched < last || is_missed) && !is_receiving);
        }
    }

    /// What this member tells the leader in response to a heartbeat.
    pub(crate) fn follower_report(&self) -> peer::FollowerReport {
        peer::FollowerReport {
            is_disk_stalled: self.has_bad_disk(),
            is_unfit: self.probation.is_on(),
            has_no_route: self.has_no_route_to_leader(),
        }
    }

    /// Whether a search found no route to the leader, although its heartbeats arrived all the time.
    pub(super) fn has_no_route_to_leader(&self) -> bool {
        let heard = self.tracker.heard();
        heard.is_some_and(|heard| self.peers.route_to(heard.leader).is_missing_after(heard.since))
    }
}
