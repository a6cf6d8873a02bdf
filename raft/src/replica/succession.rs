//! Replaces a leader that cannot commit, if another voter can.
//!
//! ```text
//!   a suspicion: its disk hangs, nothing commits, or it lacks routes to or from a majority
//!     -> does the leader pass the test of fitness?          yes: it is only busy, and stays
//!     -> does another voter pass it, without the leader?    no: nobody does better, and it stays
//!     -> that voter campaigns at once, as after a transfer; the former leader is on probation
//! ```
//!
//! The successor may lack the last entries of the leader. These are not committed, and their members
//! send the writes again ([`crate::pending`]). The former leader has the longer log and would win
//! the next election, so on probation it lets the others campaign first. It also refuses transfers
//! and tells the leader so, which keeps the placement policy from choosing it. Probation ends when
//! it passes the test.
//!
//! Safety does not depend on this: it is a normal election, and reads do not rely on leader leases.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_record::peer::{self, Lane, envelope::Body};
use tokio::time::{Instant, sleep, timeout_at};

use crate::metrics;
use crate::replica::{Core, fitness};
use crate::tick::next_tick;

/// A leader tests itself after so many election timeouts without progress.
const SUSPICION_TIMEOUTS: u32 = 2;
/// A member on probation repeats the test after so many election timeouts.
const PROBATION_TIMEOUTS: u32 = 4;
/// It campaigns after so many election timeouts without a leader: it may be the only one that can.
const HOLD_BACK_TIMEOUTS: u32 = 3;
/// If no successor campaigns, the leader is silent for so many election timeouts: enough for an election.
const SILENT_TIMEOUTS: u32 = 3;
/// The least time for further voters to answer when one has passed the test.
const ANSWER_TIME_MIN: Duration = Duration::from_millis(10);

/// Whether this member has given way, and has not passed the test since.
#[derive(Default)]
pub struct Probation(AtomicBool);

impl Probation {
    pub fn is_on(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    fn set(&self, is_on: bool) {
        if self.0.swap(is_on, Ordering::Relaxed) && !is_on {
            tracing::info!("the disk and the links of this member work again; it may lead");
        }
    }
}

/// Whether a voter could lead.
enum Answer {
    Fit,
    Unfit,
    /// It runs a version without the test.
    Unknown,
}

/// Runs until the member stops.
pub async fn watch(core: Arc<Core>) {
    let mut is_logged = false;
    let mut retest_at = Instant::now();
    loop {
        next_tick(core.election_timeout / 8).await;
        let now = *core.leadership.borrow();
        if !now.is_local || !core.is_suspect() {
            is_logged = false;
            if core.probation.is_on() && Instant::now() >= retest_at {
                if core.is_fit(&BTreeSet::new()).await {
                    core.probation.set(false);
                }
                retest_at = Instant::now() + core.election_timeout * PROBATION_TIMEOUTS;
            }
            continue;
        }

        let without_route = core.tracker.without_route();
        let (is_fit, successors) =
            tokio::join!(biased; core.is_fit(&without_route), core.find_successors(now.term));
        if *core.leadership.borrow() != now || !core.is_suspect() {
            continue;
        }

        if !is_fit && !successors.is_empty() {
            core.give_way(now.term, &successors).await;
            retest_at = Instant::now() + core.election_timeout * PROBATION_TIMEOUTS;
            is_logged = true;
            continue;
        }
        if !is_fit && !std::mem::replace(&mut is_logged, true) {
            tracing::warn!(
                obstacles = core.describe_obstacles(),
                "this leader cannot commit, and no other voter could; it continues to lead"
            );
        }
        sleep(core.election_timeout * if is_fit { SUSPICION_TIMEOUTS } else { 1 }).await;
    }
}

impl Core {
    /// Whether this member lets the others campaign first.
    pub(crate) fn holds_back(&self) -> bool {
        self.probation.is_on()
            && self.tracker.leaderless() < self.election_timeout * HOLD_BACK_TIMEOUTS
    }

    /// Whether this leader has a reason to test itself.
    fn is_suspect(&self) -> bool {
        let flushes = self.log.flushes();
        if flushes.stalled() > self.election_timeout
            && self.changes.others_are_ahead(flushes.flushed())
        {
            return true;
        }

        let time = self.election_timeout * SUSPICION_TIMEOUTS;
        let roster = self.peers.roster();
        let mut voters: BTreeSet<u64> = roster.membership().voter_ids().collect();
        let waited_for = self.tracker.waited_for(time).into_iter().map(|it| it.member);
        for member in waited_for.chain(self.tracker.without_route()) {
            voters.remove(&member);
        }
        self.tracker.uncommitted() >= time || !roster.is_quorum(&voters)
    }

    /// The voters that could lead. If none is known to, those that cannot tell.
    async fn find_successors(&self, term: u64) -> BTreeSet<u64> {
        let membership = self.peers.roster().membership();
        let others = || membership.voter_ids().filter(|id| *id != self.id());
        let began = Instant::now();
        let patience = others().map(|id| self.probe_patience(id)).max().unwrap_or_default();
        let mut deadline = began + patience * 2;
        let ask = move |id| async move { (id, self.ask_fitness(id, term, deadline).await) };
        let mut answers: FuturesUnordered<_> = others().map(ask).collect();

        let mut open: BTreeSet<u64> = others().collect();
        let (mut fit, mut unknown) = (BTreeSet::new(), BTreeSet::new());
        while let Ok(Some((id, answer))) = timeout_at(deadline, answers.next()).await {
            open.remove(&id);
            match answer {
                Answer::Fit => fit.extend([id]),
                Answer::Unknown => unknown.extend([id]),
                Answer::Unfit => {}
            }

            // A voter with a longer log would not vote for those that have passed so far. If they
            // do not need its vote, waiting would only favour a voter that is late for a reason.
            let can_win = self.longest_log_of(&fit) >= self.longest_log_of(&open)
                || self.peers.roster().is_quorum(&fit);
            if !fit.is_empty() && can_win {
                let time = (began.elapsed() / 2).max(ANSWER_TIME_MIN);
                deadline = deadline.min(Instant::now() + time);
            }
        }
        if fit.is_empty() { unknown } else { fit }
    }

    fn longest_log_of(&self, members: &BTreeSet<u64>) -> Option<u64> {
        members.iter().map(|id| self.changes.matched(*id).0).max()
    }

    async fn ask_fitness(&self, id: u64, term: u64, deadline: Instant) -> Answer {
        let Some(link) = self.peers.link_of(id).filter(|link| !link.is_barred()) else {
            return Answer::Unfit;
        };
        let question = Body::Fitness(peer::FitnessQuestion { leader: self.id(), term });
        match self.peers.call(&link, Lane::Heartbeat, question, deadline).await {
            Ok(Body::FitnessReply(reply)) if reply.is_fit => Answer::Fit,
            Err(error) if fitness::is_from_earlier_version(&error) => Answer::Unknown,
            _ => Answer::Unfit,
        }
    }

    /// Tells the leader whether this member could replace it. The leader does not count, because
    /// it does not vote for a shorter log.
    pub(crate) async fn answer_fitness(&self, question: peer::FitnessQuestion) -> Body {
        // This member may not have noticed any fault, and may soon need detours to the learners.
        if !self.tracker.is_overloaded() {
            self.peers.doubt_all();
        }

        let now = *self.leadership.borrow();
        let excluded = BTreeSet::from([question.leader]);
        // The leader takes the first voters that answer, so one that cannot dial is its last choice.
        let test = async {
            tokio::join!(biased; self.is_fit(&excluded), self.try_new_connections(&excluded)).0
        };
        let is_fit = (now.leader, now.term) == (Some(question.leader), question.term)
            && !self.is_fenced()
            && !self.is_recovering()
            && !self.pressure.is_full_here()
            && test.await;
        if is_fit {
            self.probation.set(false);
        }
        Body::FitnessReply(peer::FitnessReply { is_fit })
    }

    async fn give_way(&self, term: u64, successors: &BTreeSet<u64>) {
        let (obstacles, has_bad_disk) = (self.describe_obstacles(), self.has_bad_disk());
        self.probation.set(true);
        self.raft.runtime_config().elect(false);
        let to = self.changes.abdicate(term, successors).await;
        let to = to.map(|to| self.peers.roster().name_of(to));

        tracing::error!(
            to,
            obstacles,
            "this leader cannot commit, but another voter can; it gives up leadership"
        );
        if has_bad_disk {
            metrics::STEPPED_DOWN_FOR_DISK.inc();
        } else {
            metrics::STEPPED_DOWN_FOR_LINKS.inc();
        }

        // Earlier versions refuse to campaign for a leader that has sent them no entry yet.
        if to.is_none() {
            let time = self.election_timeout * SILENT_TIMEOUTS;
            self.tracker.fall_silent(time);
            sleep(time).await;
        }
    }

    /// What keeps this leader from committing, for the log.
    fn describe_obstacles(&self) -> String {
        let name = |id| self.peers.roster().name_of(id);
        let own = self.has_bad_disk().then(|| format!("{}: disk_stalled", name(self.id())));
        let waited_for = self.tracker.waited_for(self.election_timeout).into_iter();
        let waited_for = waited_for.map(|it| format!("{}: {}", name(it.member), it.cause.as_str()));
        let cut_off = self.tracker.without_route().into_iter();
        let cut_off = cut_off.map(|id| format!("{}: no_route", name(id)));
        own.into_iter().chain(waited_for).chain(cut_off).collect::<Vec<_>>().join(", ")
    }
}
