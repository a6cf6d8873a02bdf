//! Feeds the tracker of [`crate::progress`], and derives the verdict of this member from it.

use std::sync::Arc;
use std::time::Duration;

use meridian_record::peer::{self, Lane};
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;

use crate::progress::{Cause, Detour, Observation, Stall, WriteProgress};
use crate::replica::Core;
use crate::tick::next_tick;
use crate::type_config;

/// All links are checked at most once in so many election timeouts.
const CHECK_TIMEOUTS: u32 = 3;
/// An overloaded member waits so many election timeouts for its leader. That outlasts the two for
/// which openraft silences a leader whose quorum has answered late.
const EXCUSED_TIMEOUTS: u32 = 5;
/// The same for a leader that is heard in between, but has not got its quorum back.
const EXCUSED_TIMEOUTS_MAX: u32 = 20;

/// Updates the tracker of a member, and whether it may campaign. Runs until the member stops.
pub async fn track(core: Arc<Core>) {
    let mut was_stalled = false;
    let mut check_from = Instant::now();
    let interval = core.election_timeout / 8;
    loop {
        let tick = next_tick(interval);
        let due = tick.deadline();
        tick.await;
        if due.elapsed() > interval {
            core.tracker.record_late_tick(due.elapsed());
        }
        if core.member_state.borrow().leader.is_some() {
            core.tracker.record_leader();
        }

        let now = *core.leadership.borrow();
        if now.is_local {
            core.track_members(now.term);
        } else {
            core.tracker.end_leading();
        }

        // Unused links hide their faults. Otherwise the search for detours would only begin after
        // each election.
        if Instant::now() >= check_from && core.may_lose_leader() && !core.excuses_silence() {
            check_from = Instant::now() + core.election_timeout * CHECK_TIMEOUTS;
            core.peers.doubt_all();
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
        core.raft.runtime_config().elect(core.may_campaign() && !core.excuses_silence());
    }
}

impl Core {
    /// Whether a silence of the leader may be the fault of this member. Another leader would get
    /// the same late answers, and each election adds to the overload.
    pub(crate) fn excuses_silence(&self) -> bool {
        let term = self.leadership.borrow().term;
        self.tracker.is_overloaded()
            && !self.contact.is_silent(term, self.election_timeout * EXCUSED_TIMEOUTS)
            && self.contact.is_recent(term, self.election_timeout * EXCUSED_TIMEOUTS_MAX)
    }

    /// Whether the leader is silent, commits nothing, or has a link that loses entries or writes.
    fn may_lose_leader(&self) -> bool {
        let (now, time) = (*self.leadership.borrow(), self.election_timeout);
        // A member can lack entries for days, so only the beginning of that counts.
        let has_begun = |wait: Duration| (time..time * (1 + CHECK_TIMEOUTS)).contains(&wait);
        if now.is_local {
            let waits = self.tracker.waited_for(time);
            return !self.tracker.is_overloaded()
                && waits.iter().any(|it| it.cause == Cause::NoEntries && has_begun(it.time));
        }

        let Some(leader) = now.leader else { return false };
        self.contact.is_silent(now.term, time)
            || self
                .tracker
                .heard()
                .is_some_and(|it| it.uncommitted >= time || has_begun(it.no_entries))
            || self.peers.link_of(leader).is_some_and(|link| link.loses_requests())
    }

    /// Gives the tracker the positions of this leader and of the other members.
    fn track_members(&self, term: u64) {
        let committed = self.raft.data_metrics().borrow_watched().local_committed;
        let committed = type_config::to_domain_or_zero(committed.as_ref()).index;
        let last = self.last_log_id().index;
        let (connected, full) = (self.changes.connected(), self.pressure.full_members());
        let membership = self.peers.roster().membership();

        let own = self.id();
        let links = self.peers.links_where(|link| link.id != own && !link.is_barred());
        let members = links.iter().map(|link| {
            // Voters keep a connection for entries, so its loss shows in an idle cluster, too.
            let is_voter = membership.voter_ids().any(|id| id == link.id);
            Observation {
                member: link.id,
                matched: self.changes.matched(link.id).0,
                answers: connected.contains(&link.id),
                is_full: full.contains(&link.id),
                lacks_connection: is_voter && !link.works(Lane::Entries),
                is_receiving: link.is_transferring(self.election_timeout),
                route_missed_at: link.route().missed_at(),
            }
        });
        self.tracker.update(term, committed, last, &members.collect::<Vec<_>>());
    }

    pub(super) fn write_progress(&self) -> WriteProgress {
        let links = self.peers.links_where(|link| link.route().via().is_some());
        let detours = links
            .iter()
            .filter_map(|link| link.route().via().map(|via| Detour { member: link.id, via }));
        WriteProgress {
            stall: self.stall(),
            obstacles: self.tracker.obstacles(),
            detours: detours.collect(),
            on_probation: self.tracker.reporting(|report| report.is_unfit).into_iter().collect(),
        }
    }

    fn stall(&self) -> Option<Stall> {
        let time = self.log.flushes().stalled();
        if time > self.election_timeout {
            return Some(Stall::OwnDisk { time });
        }

        let is_long = |time: &Duration| *time >= self.tracker.stall_time();
        let heard = self.tracker.heard();
        if let Some(heard) = heard.filter(|heard| is_long(&heard.no_entries)) {
            return Some(Stall::NoEntries { leader: heard.leader, time: heard.no_entries });
        }

        let Some(leader) = self.member_state.borrow().leader else {
            return Some(Stall::NoLeader);
        };
        let time = heard.map_or_else(|| self.tracker.uncommitted(), |heard| heard.uncommitted);
        if is_long(&time) {
            return Some(Stall::Uncommitted { leader, time });
        }
        self.has_no_route_to_leader().then_some(Stall::NoRoute { leader })
    }

    /// What this member tells the leader in response to a heartbeat.
    pub(super) fn follower_report(&self) -> peer::FollowerReport {
        peer::FollowerReport {
            is_disk_stalled: self.has_bad_disk(),
            is_unfit: self.probation.is_on(),
            has_no_route: self.has_no_route_to_leader(),
        }
    }

    /// Whether a search found no route to the leader, although its heartbeats arrived all the time.
    fn has_no_route_to_leader(&self) -> bool {
        let heard = self.tracker.heard();
        heard
            .is_some_and(|heard| self.peers.route_to(heard.leader).missed_at() >= Some(heard.since))
    }
}
