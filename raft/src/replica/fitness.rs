//! The test whether a member could commit a large entry now, if it were the leader.
//!
//! It passes if its own disk works, and a probe on the lane of entries returns from enough voters
//! with working disks. A probe may wait behind entries for as long as these make progress, so a
//! link that is only slow or busy passes. The test writes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_record::peer::{self, Lane, RefusalCode, envelope::Body};
use meridian_storage::mutant;
use tokio::time::{Instant, timeout};

use crate::network::connection::CallError;
use crate::network::{probe, route};
use crate::replica::Core;

/// Time for a new connection, or for TCP to repeat a packet that is lost twice.
const ROUND_TRIPS: u32 = 4;
/// An overloaded member reads answers late, so its probes wait for so many election timeouts.
const OVERLOADED_TIMEOUTS: u32 = 4;

impl Core {
    /// Whether this member passes the test without the help of the `excluded` voters.
    pub(super) async fn is_fit(&self, excluded: &BTreeSet<u64>) -> bool {
        !self.has_bad_disk() && self.reaches_quorum(excluded, |id| self.probe(id)).await
    }

    /// Waits until new connections reach a quorum, or their time is up. Open ones can outlive a
    /// change of a firewall, but a leader also needs new ones, to its learners.
    pub(super) async fn try_new_connections(&self, excluded: &BTreeSet<u64>) {
        let dial = |id| async move {
            let link = self.peers.link_of(id)?;
            let probe = route::passes(&self.peers, &link, link.route().via());
            timeout(self.probe_patience(id), probe).await.ok()?.then_some(id)
        };
        self.reaches_quorum(excluded, dial).await;
    }

    async fn reaches_quorum<F>(&self, excluded: &BTreeSet<u64>, probe: impl Fn(u64) -> F) -> bool
    where
        F: Future<Output = Option<u64>>,
    {
        let roster = self.peers.roster();
        let membership = roster.membership();
        let others = membership.voter_ids().filter(|id| *id != self.id() && !excluded.contains(id));
        let mut probes: FuturesUnordered<_> = others.map(probe).collect();
        let mut usable = BTreeSet::from([self.id()]);
        while !roster.is_quorum(&usable) {
            let Some(answer) = probes.next().await else { return false };
            usable.extend(answer);
        }
        true
    }

    /// Returns the id of a voter if it would store a large entry of this member.
    async fn probe(&self, id: u64) -> Option<u64> {
        let mut lane = Lane::Entries;
        if mutant::is_on("leader-tests-heartbeat-lane") {
            lane = Lane::Heartbeat;
        }
        let (link, patience) = (self.peers.link_of(id)?, self.probe_patience(id));
        let connection =
            self.peers.connection(&link, lane, Instant::now() + patience).await.ok()?;

        let patience = patience + connection.unreported_time();
        if mutant::is_on("leader-trusts-open-connections") {
            return Some(id);
        }
        let is_usable = match connection.transfer(probe::request(), patience).await {
            Ok(Body::ProbeReply(reply)) => reply.is_usable,
            Err(error) => is_from_earlier_version(&error),
            Ok(_) => false,
        };
        is_usable.then_some(id)
    }

    /// How long a probe waits for any progress.
    pub(super) fn probe_patience(&self, id: u64) -> Duration {
        let timeouts = if self.tracker.is_overloaded() { OVERLOADED_TIMEOUTS } else { 1 };
        self.election_timeout * timeouts + self.peers.round_trip_to(id) * ROUND_TRIPS
    }

    pub(crate) fn answer_probe(&self, probe: peer::Probe) -> Body {
        let is_usable =
            !self.has_bad_disk() && !self.pressure.rejects_entries() && !self.is_recovering();
        Body::ProbeReply(peer::ProbeReply { padding: probe.padding, is_usable })
    }

    /// Whether the disk of the log hangs, has just done so, or is gone. The limit is half of that
    /// at which a leader suspects its disk, so that members on one disk do not replace each other.
    pub(super) fn has_bad_disk(&self) -> bool {
        self.log.flushes().is_slower_than(self.election_timeout / 2) || self.pressure.is_displaced()
    }
}

/// Whether a request has arrived at a member that does not know it.
pub(super) fn is_from_earlier_version(error: &CallError) -> bool {
    matches!(error, CallError::Refused(refusal) if refusal.code() == RefusalCode::UnknownQuestion)
}
