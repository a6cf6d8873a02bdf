//! The current leader, as far as this member knows.
//!
//! openraft reports the leader that this member voted for or follows, but not whether that leader is alive. A follower
//! knows this from the leader's last message, a leader from the last response of a quorum. After two election timeouts
//! without either, this member reports that there is no leader.
//!
//! A leader that has lost its quorum still sends heartbeats to find one. They are marked ([`QuorumLoss`]), so that the
//! remaining followers report that there is no leader, too.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use meridian_storage::mutant;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::{Instant as _, ServerState};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::metrics;
use crate::roster::Roster;
use crate::runtime::watch;
use crate::state_machine::Raft;
use crate::status::{Expelled, MemberState};
use crate::tick::next_tick;
use crate::type_config::{self, TypeConfig};

type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;

/// The leader of a term.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The leader according to openraft; it may be unreachable.
    pub leader: Option<u64>,
    pub term: u64,
    /// Whether this member is the leader.
    pub is_local: bool,
}

/// When the last messages of a leader arrived.
#[derive(Clone, Default)]
pub struct LeaderContact(Arc<Mutex<LastMessages>>);

/// The terms and times of the last messages of a leader.
#[derive(Clone, Copy, Default)]
struct LastMessages {
    any: Option<(u64, Instant)>,
    /// The last message of a leader that had a quorum.
    with_quorum: Option<(u64, Instant)>,
}

impl LeaderContact {
    /// Records a message of the leader of a term.
    pub fn record(&self, term: u64, has_quorum: bool) {
        let now = Some((term, Instant::now()));
        let mut last = self.0.lock();
        last.any = now;
        if has_quorum {
            last.with_quorum = now;
        }
    }

    /// Whether a message of the leader of a term arrived within the last `time`, and the leader had a quorum then.
    pub fn is_recent(&self, term: u64, time: Duration) -> bool {
        let last = self.0.lock().with_quorum;
        last.is_some_and(|(contact_term, at)| contact_term == term && at.elapsed() <= time)
    }

    /// Whether the last message of the leader of a term is older than `time`. False if there was none: the leader may just have
    /// been elected.
    pub fn is_silent(&self, term: u64, time: Duration) -> bool {
        let last = self.0.lock().any;
        last.is_some_and(|(contact_term, at)| contact_term == term && at.elapsed() > time)
    }
}

/// Whether this member leads, but no quorum has answered it for a while. Clones share their state.
#[derive(Clone, Default)]
pub struct QuorumLoss(Arc<AtomicBool>);

impl QuorumLoss {
    /// Whether the messages of this member must be marked as those of a leader without a quorum.
    pub fn is_known(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn set(&self, is_lost: bool) {
        self.0.store(is_lost, Ordering::Relaxed);
    }
}

/// Follows openraft's metrics and publishes the leader and the status.
pub struct StatusPublisher {
    pub raft: Raft,
    /// Receives each new membership.
    pub roster: Roster,
    pub contact: LeaderContact,
    pub quorum_loss: QuorumLoss,
    pub election_timeout: Duration,
    pub expelled: watch::Receiver<Option<Expelled>>,
    pub fenced: Arc<AtomicBool>,
    pub leadership: watch::Sender<Leadership>,
    pub member_state: watch::Sender<MemberState>,
}

/// What the publisher remembers between its rounds.
struct History {
    /// The last leader that was alive.
    leader: Option<u64>,
    /// Whether this member has belonged to the cluster.
    was_member: bool,
    is_removed: bool,
}

impl StatusPublisher {
    /// Runs until openraft stops. `membership_moved` is called after the roster has received a new membership.
    pub async fn run(self, membership_moved: impl Fn() + Send + 'static) {
        let mut server = self.raft.server_metrics();
        let id = self.roster.identity().member_id;
        let mut history = History {
            leader: None,
            // The published record of this member is deleted only after its removal.
            was_member: self.roster.is_published(id),
            is_removed: false,
        };
        let mut ended = false;
        // The leader and term that openraft reports, and since when.
        let mut named = (None, 0, Instant::now());
        loop {
            let seen = server.borrow_watched().clone();
            let now = Leadership {
                leader: seen.current_leader,
                term: seen.vote.leader_id().term,
                is_local: seen.current_leader == Some(id) && seen.state == ServerState::Leader,
            };
            let is_learner = seen.state == ServerState::Learner;
            self.roster.update_committed(seen.committed_membership_config.clone());
            let membership = seen.membership_config.clone();
            // Before openraft has read its log, it reports an empty membership.
            let has_membership = membership.log_id().is_some();
            if has_membership && self.roster.membership().log_id() != membership.log_id() {
                self.roster.update(membership);
                membership_moved();
            }
            self.leadership.send_if_modified(|was| {
                let has_changed = *was != now;
                *was = now;
                has_changed
            });
            history.follow_membership(&self.roster, has_membership, self.committed());
            let (is_alive, broken) = self.check_leader(now, ended);
            let leader = now.leader.filter(|_| is_alive && broken.is_none());
            history.follow_leader(leader, now.term);
            metrics::HAS_LEADER.set(i64::from(leader.is_some()));
            metrics::IS_LEADER.set(i64::from(now.is_local && is_alive));
            metrics::IS_LEARNER.set(i64::from(is_learner));
            self.publish(now, leader, broken.as_deref(), history.is_removed);
            if broken.is_some() {
                self.leadership.send_replace(Leadership {
                    leader: None,
                    term: now.term,
                    is_local: false,
                });
                return;
            }
            if (named.0, named.1) != (now.leader, now.term) {
                named = (now.leader, now.term, Instant::now());
            }
            // openraft sends no notification for the first round trip that confirms a new leader, so check often.
            let awaited = now.leader.is_some() && leader.is_none();
            let is_new = awaited && named.2.elapsed() < self.election_timeout;
            self.quorum_loss.set(now.is_local && awaited && !is_new);
            let pause = self.election_timeout / if is_new { 100 } else { 4 };

            // Each message of the leader changes the metrics of a follower. That is only news while the leader is not known to be alive.
            let changed = async {
                while server.changed().await.is_ok() {
                    if leader.is_none() || has_changed(&seen, &server.borrow_watched()) {
                        return true;
                    }
                }
                false
            };
            tokio::select! {
                biased;
                is_running = changed => ended = !is_running,
                () = next_tick(pause) => {}
            }
        }
    }

    /// The index of the last committed entry.
    fn committed(&self) -> u64 {
        let committed = self.raft.data_metrics().borrow_watched().local_committed;
        let committed = type_config::to_domain_or_zero(committed.as_ref()).index;
        metrics::PROPOSALS_COMMITTED.set(committed as i64);
        committed
    }

    /// Whether the leader is alive, and why openraft has stopped, if it has.
    fn check_leader(&self, now: Leadership, ended: bool) -> (bool, Option<String>) {
        let (broken, quorum_age) = {
            let all = self.raft.metrics();
            let all = all.borrow_watched();
            let age = all.last_quorum_acked.map(|at| at.elapsed());
            (all.running_state.as_ref().err().map(ToString::to_string), age)
        };
        // After a panic openraft ends without reporting an error state.
        let broken = broken.or_else(|| ended.then(|| "openraft ended; see the log".into()));
        // A single voter is its own quorum: no other member has to respond.
        let mut needs_quorum = self.roster.membership().voter_ids().count() > 1;
        if mutant::is_on("leader-needs-no-quorum") {
            needs_quorum = false;
        }
        let age_max = self.election_timeout * 2;
        let is_alive = if now.is_local {
            !needs_quorum || quorum_age.is_some_and(|age| age <= age_max)
        } else {
            now.leader.is_some() && self.contact.is_recent(now.term, age_max)
        };
        (is_alive, broken)
    }

    fn publish(
        &self,
        now: Leadership,
        leader: Option<u64>,
        broken: Option<&str>,
        is_removed: bool,
    ) {
        self.member_state.send_if_modified(|was| {
            let mut is = was.clone();
            is.leader = leader;
            is.term = now.term;
            is.is_leader = now.is_local && leader.is_some();
            is.membership_index = self.roster.membership_index();
            is.broken = broken.map(str::to_owned);
            let seen = is_removed.then_some(Expelled::Removed);
            is.expelled = self.expelled.borrow().or(seen);
            is.fenced = self.fenced.load(Ordering::Acquire);
            let has_changed = *was != is;
            *was = is;
            has_changed
        });
    }
}

/// Whether the metrics differ in more than the time of the leader's last message.
fn has_changed(was: &ServerMetrics, is: &ServerMetrics) -> bool {
    let memberships = |of: &ServerMetrics| {
        (*of.membership_config.log_id(), *of.committed_membership_config.log_id())
    };
    (was.vote, was.state, was.current_leader) != (is.vote, is.state, is.current_leader)
        || memberships(was) != memberships(is)
}

impl History {
    /// `committed`: the index of the last committed entry.
    fn follow_membership(&mut self, roster: &Roster, has_membership: bool, committed: u64) {
        let id = roster.identity().member_id;
        let is_member = roster.membership().membership().get_node(&id).is_some();
        // A membership change that is not committed may still be reverted: see `removal`.
        let is_certain = committed >= roster.membership_index();
        self.is_removed |= has_membership && self.was_member && !is_member && is_certain;
        self.was_member |= is_member;
    }

    fn follow_leader(&mut self, leader: Option<u64>, term: u64) {
        if leader.is_none() || leader == self.leader {
            return;
        }
        if self.leader.is_some() || metrics::HAS_LEADER.get() == 1 {
            metrics::LEADER_CHANGES.inc();
        }
        tracing::info!(
            leader = format_args!("{:x}", leader.unwrap_or_default()),
            term,
            "a leader is known"
        );
        self.leader = leader;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_leader_that_was_heard_before_is_silent() {
        let contact = LeaderContact::default();
        assert!(!contact.is_silent(3, Duration::ZERO));
        contact.record(3, true);
        std::thread::sleep(Duration::from_millis(2));
        assert!(contact.is_silent(3, Duration::ZERO));
        assert!(!contact.is_silent(3, Duration::from_hours(1)));
        assert!(!contact.is_silent(4, Duration::ZERO), "a new leader");
    }

    #[test]
    fn messages_without_a_quorum_do_not_show_a_working_leader() {
        let (contact, hour) = (LeaderContact::default(), Duration::from_hours(1));
        contact.record(3, false);
        assert!(!contact.is_recent(3, hour));
        contact.record(3, true);
        contact.record(4, false);
        assert!(contact.is_recent(3, hour));
        assert!(!contact.is_recent(4, hour));
    }
}
