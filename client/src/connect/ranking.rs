//! What probes say about members, when that is enough for a first choice, and when streams move.
//!
//! The order is that of all SDKs: see "Regions" in docs/clients/behaviour.md.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::{OnceCell, watch};
use tokio::time::Instant;
use tonic::metadata::MetadataMap;

use super::probe::{PROBE_TIMEOUT, probe_within};
use super::{Member, Pool, ServerKind};

/// The code of a member without contact with its cluster.
pub(crate) const CUT_OFF: &str = "MEMBER_CUT_OFF";
/// Why a stream ends after [`Pool::outranked`]. Programs see it only while no new stream is open.
pub(crate) const MOVED: &str =
    "the stream has left a distant or cut-off member, and is not open again yet";
/// A new stream stays until a round of probes has shown whether better members still answer.
const STAY: Duration = PROBE_TIMEOUT.saturating_add(Duration::from_secs(1));
/// In their second chance, members may take so many times as long as one that is cut off.
const SLOWNESS_MAX: u32 = 4;

/// How suitable a member is that answers. The first is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Near,
    Distant,
    CutOff,
}

impl Rank {
    /// How long the first requests wait for further answers after one of this rank. Even the best
    /// one waits for its equals, because all programs would otherwise use the fastest member.
    fn patience(self) -> Duration {
        match self {
            Self::Near => Duration::from_millis(25),
            Self::Distant => Duration::from_millis(250),
            Self::CutOff => Duration::from_secs(1),
        }
    }
}

/// The state of a client that probes several members.
#[derive(Debug)]
pub(super) struct Ranking {
    /// When the first requests stop waiting for probes. Each probe notifies the receivers.
    decide_at: watch::Sender<Instant>,
    is_settled: AtomicBool,
    /// Set when silent members have had their second chance. Regular probes find them afterwards.
    second_chance: OnceCell<()>,
}

impl Ranking {
    pub(super) fn new() -> Self {
        Self {
            decide_at: watch::Sender::new(Instant::now() + PROBE_TIMEOUT),
            is_settled: AtomicBool::new(false),
            second_chance: OnceCell::new(),
        }
    }
}

/// Whether a response has the old data of a member that is cut off from its cluster.
pub(super) fn is_stale(headers: &MetadataMap) -> bool {
    headers.get("meridian-source").is_some_and(|source| source == "memory")
        && !headers.contains_key("meridian-agent")
}

impl Pool {
    /// Notes that a probe has ended.
    pub(super) fn note_probe(&self, member: &Member) {
        let Some(ranking) = &self.ranking else { return };
        let patience = if self.members().iter().all(|one| one.is_reachable() || one.has_failed()) {
            Duration::ZERO
        } else if member.is_reachable() {
            self.rank(member).patience()
        } else {
            PROBE_TIMEOUT
        };
        ranking.decide_at.send_modify(|at| *at = (Instant::now() + patience).min(*at));
    }

    /// Notes that a member has answered a request as one that is cut off. Only a probe reverts it.
    pub(super) fn note_cut_off(&self, member: &Member) {
        if self.ranking.is_some() && !member.is_cut_off() {
            member.set_cut_off(true);
            self.probe_now.notify_one();
        }
    }

    /// Waits until enough of the first probes are answered to choose a member, at most for `limit`.
    pub(crate) async fn settle(&self, limit: Duration) {
        let is_open = |ranking: &&Ranking| !ranking.is_settled.load(Ordering::Relaxed);
        let Some(ranking) = self.ranking.as_ref().filter(is_open) else { return };

        let deadline = Instant::now() + limit.min(PROBE_TIMEOUT);
        let mut probes = ranking.decide_at.subscribe();
        loop {
            let decide_at = *probes.borrow_and_update();
            if decide_at <= Instant::now() {
                ranking.is_settled.store(true, Ordering::Relaxed);
                return;
            }
            if tokio::time::timeout_at(decide_at.min(deadline), probes.changed()).await.is_err() {
                return;
            }
        }
    }

    /// A current member to ask instead of one that has answered with old data. Waits at most `limit`.
    ///
    /// The first probes have fixed time limits, so a client without processor time takes healthy
    /// members for silent ones. The latency of the member that did answer shows how slow it is.
    pub(super) async fn current_member(
        &self,
        cut_off: &Member,
        limit: Duration,
    ) -> Option<Arc<Member>> {
        let current =
            || Some(self.pick(None, false, &[])).filter(|it| it.is_reachable() && !it.is_cut_off());
        let probe_again = || async {
            let patience = Rank::Distant.patience() + cut_off.latency() * SLOWNESS_MAX;
            let mut probes = FuturesUnordered::new();
            for member in self.members() {
                if !member.is_cut_off() {
                    probes.push(probe_within(self, member, patience));
                }
            }
            while current().is_none() && probes.next().await.is_some() {}
        };

        let second_chance = &self.ranking.as_ref()?.second_chance;
        if tokio::time::timeout(limit, second_chance.get_or_init(probe_again)).await.is_err() {
            // This fails if another call is still probing, which then sets it.
            let _ = second_chance.set(());
        }
        current()
    }

    /// Completes when a stream should leave its member for a better one. Cancel-safe.
    pub(crate) async fn outranked(&self, member: &Member, opened_at: Instant) {
        let Some(ranking) = &self.ranking else {
            return std::future::pending().await;
        };
        let mut probes = ranking.decide_at.subscribe();
        loop {
            if !self.has_better_than(member) {
                // The sender lives as long as the pool.
                let _ = probes.changed().await;
            } else if opened_at.elapsed() < STAY {
                tokio::time::sleep_until(opened_at + STAY).await;
            } else {
                return;
            }
        }
    }

    fn has_better_than(&self, member: &Member) -> bool {
        let own = self.rank(member);
        let is_better = |other: &Arc<Member>| {
            self.rank(other) < own
                && other.is_reachable()
                && other.avoided_for().is_zero()
                && !self.near.avoids_region_of(other)
        };
        self.server_kind() == Some(ServerKind::Meridian) && self.members().iter().any(is_better)
    }

    fn rank(&self, member: &Member) -> Rank {
        match (self.near.locality(), member.location()) {
            _ if member.is_cut_off() => Rank::CutOff,
            (None, _) => Rank::Near,
            (Some(own), Some(location)) if own.region == location.region => Rank::Near,
            (Some(_), _) => Rank::Distant,
        }
    }
}
