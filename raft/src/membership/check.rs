//! etcd's checks (`--strict-reconfig-check`): a change that could leave too few working members is rejected before it is
//! proposed.
//!
//! | change | started voters | connected voters |
//! |---|---|---|
//! | add a voter | a majority, the new one counted | all |
//! | add a learner | | all |
//! | promote a learner | a majority, the learner counted | the learner, which must be in sync |
//! | remove a voter that is connected | a majority of the others | a majority of the others |
//! | remove a voter that is not | a majority of the others | |
//! | remove a member that has no vote yet, or a learner | | |
//! | admit a member that asks for it | | |
//!
//! "Voters" here are all members except learners: a member that was added as a voter counts before it has caught up.
//! Without the strict check, the only restriction here is that the last voter cannot be removed.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_core::limits;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;

use crate::membership::lag::LAG_MAX;
use crate::membership::{Changes, MembershipError, NewMember};
use crate::network::dial::PeerAddress;
use crate::status::Peer;
use crate::type_config;

impl Changes {
    pub(super) fn check_add(&self, peers: &[Peer], new: &NewMember) -> Result<(), MembershipError> {
        self.check_new(peers, new)?;
        if self.strict {
            if !new.learner {
                check_started(peers, &Voters::Added)?;
            }
            self.check_connected(peers)?;
        }
        Ok(())
    }

    /// The checks of a new member that do not concern the quorum.
    pub(super) fn check_new(&self, peers: &[Peer], new: &NewMember) -> Result<(), MembershipError> {
        if !are_valid(&new.peer_urls) {
            return Err(MembershipError::InvalidUrls);
        }
        if are_in_use(peers, &new.peer_urls, new.id) {
            return Err(MembershipError::PeerUrlExists);
        }
        if new.id == 0 || peers.iter().any(|peer| peer.id == new.id) {
            return Err(MembershipError::IdExists);
        }
        if peers.len() >= limits::MEMBERS_MAX {
            return Err(MembershipError::TooManyMembers);
        }
        if new.learner && peers.iter().filter(|peer| peer.learner).count() >= self.learners_max {
            return Err(MembershipError::TooManyLearners);
        }
        Ok(())
    }

    pub(super) fn check_promote(&self, peers: &[Peer], id: u64) -> Result<(), MembershipError> {
        let peer = peers.iter().find(|peer| peer.id == id).ok_or(MembershipError::NotFound)?;
        if !peer.learner {
            return Err(MembershipError::NotLearner);
        }
        // etcd also promotes a learner that is down, or that lacks 10 % of the log, which can be millions of entries.
        // Both can cost the cluster its quorum.
        if !self.is_in_sync(id) {
            return Err(MembershipError::LearnerNotReady);
        }
        if self.strict {
            check_started(peers, &Voters::Promoted)?;
        }
        Ok(())
    }

    pub(super) fn check_remove(&self, peers: &[Peer], id: u64) -> Result<Peer, MembershipError> {
        let peer = peers.iter().find(|peer| peer.id == id).ok_or(MembershipError::NotFound)?;
        if !peer.voter {
            return Ok(peer.clone());
        }
        let voters: Vec<&Peer> = peers.iter().filter(|peer| !peer.learner).collect();
        if voters.iter().filter(|peer| peer.voter).count() == 1 {
            return Err(MembershipError::NotEnoughStarted);
        }
        if self.strict {
            check_started(peers, &Voters::Without(id))?;
            let connected = self.connected();
            // A voter that is down is not part of the working quorum, so removing it does no harm.
            if connected.contains(&id) {
                let others = voters.iter().filter(|peer| peer.id != id);
                let left = others.filter(|peer| connected.contains(&peer.id)).count();
                if left < (voters.len() - 1) / 2 + 1 {
                    return Err(MembershipError::Unhealthy);
                }
            }
        }
        Ok(peer.clone())
    }

    /// Fails unless all voters are connected.
    fn check_connected(&self, peers: &[Peer]) -> Result<(), MembershipError> {
        let connected = self.connected();
        let all =
            peers.iter().filter(|peer| !peer.learner).all(|peer| connected.contains(&peer.id));
        if all { Ok(()) } else { Err(MembershipError::Unhealthy) }
    }

    /// Whether a member is connected and lacks few entries, so that it can vote without delaying writes.
    pub(super) fn is_in_sync(&self, id: u64) -> bool {
        let (matched, last) = self.matched(id);
        let lag = self.log_ends.lag(matched, last, Instant::now());
        matched > 0 && lag <= LAG_MAX && self.connected().contains(&id)
    }

    /// The members that answered recently and are still connected, including this one.
    pub(crate) fn connected(&self) -> BTreeSet<u64> {
        self.answered_within(self.election_timeout * 2)
    }

    /// The members that answered within the last `time` and are still connected, including this one.
    pub(super) fn answered_within(&self, time: Duration) -> BTreeSet<u64> {
        // openraft notes when the answered message was sent. That is two round trips ago just before
        // the next answer arrives, and two more if TCP has to repeat a packet.
        const ROUND_TRIPS: u32 = 4;
        let age_max = |id: u64| time + self.peers.round_trip_to(id) * ROUND_TRIPS;

        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mut connected: BTreeSet<u64> = metrics
            .heartbeat
            .iter()
            .flatten()
            .filter(|(id, at)| at.is_some_and(|at| at.elapsed() <= age_max(**id)))
            .map(|(id, _)| *id)
            .filter(|id| self.peers.is_connected(*id))
            .collect();
        connected.insert(metrics.id);
        connected
    }

    /// The last index at which a member's log matches the leader's, and the last index of the leader's log.
    pub(crate) fn matched(&self, id: u64) -> (u64, u64) {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let matched = metrics.replication.as_ref().and_then(|all| all.get(&id).copied().flatten());
        let last = metrics.last_log_index.map_or(0, |index| index + 1);
        (type_config::to_domain_or_zero(matched.as_ref()).index, last)
    }

    /// The last index of this member's log.
    pub(super) fn last_index(&self) -> u64 {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        metrics.last_log_index.map_or(0, |index| index + 1)
    }
}

/// The voters after a change.
enum Voters {
    /// With a new member, which has not started.
    Added,
    /// With a promoted learner, which has started.
    Promoted,
    /// Without this member.
    Without(u64),
}

/// Fails unless a majority of the voters after a change has started.
fn check_started(peers: &[Peer], change: &Voters) -> Result<(), MembershipError> {
    let without = match change {
        Voters::Without(id) => Some(*id),
        Voters::Added | Voters::Promoted => None,
    };
    let voters = peers.iter().filter(|peer| !peer.learner && Some(peer.id) != without);
    let (mut total, mut started) = (0, 0);
    for voter in voters {
        total += 1;
        started += usize::from(voter.started);
    }
    match change {
        // The second member of a cluster can only start after it was added.
        Voters::Added if (total, started) == (1, 1) => return Ok(()),
        Voters::Added => total += 1,
        Voters::Promoted => {
            total += 1;
            started += 1;
        }
        Voters::Without(_) => {}
    }
    if started < total / 2 + 1 {
        return Err(MembershipError::NotEnoughStarted);
    }
    Ok(())
}

/// Whether the list is not empty and contains only valid peer URLs.
pub(super) fn are_valid(peer_urls: &[String]) -> bool {
    !peer_urls.is_empty() && peer_urls.iter().all(|url| PeerAddress::parse(url).is_ok())
}

/// Whether another member has one of the URLs.
pub(super) fn are_in_use(peers: &[Peer], peer_urls: &[String], id: u64) -> bool {
    peers
        .iter()
        .filter(|peer| peer.id != id)
        .any(|peer| peer.peer_urls.iter().any(|url| peer_urls.contains(url)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peers(started: &[bool]) -> Vec<Peer> {
        let peer = |(at, started): (usize, &bool)| Peer {
            id: at as u64 + 1,
            voter: true,
            started: *started,
            ..Peer::default()
        };
        started.iter().enumerate().map(peer).collect()
    }

    #[test]
    fn a_majority_of_the_voters_after_a_change_must_have_started() {
        let check = |started: &[bool], change| check_started(&peers(started), &change).is_ok();
        assert!(check(&[true], Voters::Added), "the second member");
        assert!(!check(&[true, false], Voters::Added));
        assert!(!check(&[true, true, false], Voters::Added));
        assert!(check(&[true, true, true, false], Voters::Added));
        assert!(check(&[true], Voters::Promoted));
        assert!(check(&[true, true, false], Voters::Promoted));
        assert!(!check(&[true, false, false], Voters::Promoted));
        assert!(!check(&[true], Voters::Without(1)), "the last member");
        assert!(!check(&[true, true, false], Voters::Without(1)));
        assert!(check(&[true, true, false], Voters::Without(3)));
    }
}
