//! Moves votes between members in one joint change.
//!
//! If a learner gets a vote first and a voter loses its vote afterwards, the cluster has an even number of voters in
//! between, and one region may have half of them. In a joint change, majorities of the old and of the new voters must
//! agree until the change is complete, so both must answer before it begins.
//!
//! A voter that loses its vote stays in the cluster as a learner. If the leader is lost in the middle of a joint change,
//! the next one completes it. It must then know whether members that lose their votes are removed from the cluster, and
//! the only place for that is the membership itself: see [`Address::joining`].

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::revision::LogId;
use openraft::ChangeMembers;
use tokio::time::{Instant, timeout_at};

use crate::membership::{Changes, MembershipError};
use crate::type_config::{Address, Membership};
use crate::unavailable::{Delay, Unavailable};

/// A change of the voters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VoteChange {
    /// Makes a learner a voter.
    Promote(u64),
    /// Makes a voter a learner.
    Demote(u64),
    /// Moves a vote from a voter to a learner.
    Swap { promote: u64, demote: u64 },
}

impl VoteChange {
    /// The member that gets a vote.
    fn promoted(self) -> Option<u64> {
        match self {
            Self::Promote(promote) | Self::Swap { promote, .. } => Some(promote),
            Self::Demote(_) => None,
        }
    }

    /// The member that loses its vote.
    fn demoted(self) -> Option<u64> {
        match self {
            Self::Demote(demote) | Self::Swap { demote, .. } => Some(demote),
            Self::Promote(_) => None,
        }
    }
}

/// Why the voters were not changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoteChangeError {
    /// The member that should lose its vote has none.
    #[error("member {0:x} is not a voter")]
    NotVoter(u64),
    /// The leader cannot lose its vote.
    #[error("member {0:x} is the leader; transfer leadership before it loses its vote")]
    Leader(u64),
    #[error(transparent)]
    Membership(#[from] MembershipError),
}

impl Changes {
    /// Changes the voters on the leader and waits until the change is committed. Returns its log position.
    pub async fn change_votes(
        &self,
        change: VoteChange,
        deadline: Instant,
    ) -> Result<LogId, VoteChangeError> {
        let timed_out = |_| MembershipError::Unavailable(Unavailable::TimedOut(Delay::Plain));
        let _one = timeout_at(deadline, self.change_lock.lock()).await.map_err(timed_out)?;
        let changed = async {
            self.complete_joint().await?;
            self.apply_committed().await;
            let change = self.checked_change(&self.newest_membership().await?, change)?;
            Ok(self.submit(change, Leaving::BecomeLearners).await?)
        };
        timeout_at(deadline, changed).await.map_err(timed_out)?
    }

    /// Checks a change of the voters and converts it for openraft.
    fn checked_change(
        &self,
        membership: &Membership,
        change: VoteChange,
    ) -> Result<ChangeMembers<u64, Address>, VoteChangeError> {
        if !self.raft.is_leader() {
            return Err(MembershipError::NotLeader.into());
        }
        let voters: BTreeSet<u64> = membership.voter_ids().collect();
        let mut after = voters.clone();
        let mut steps = vec![];
        if let Some(id) = change.demoted() {
            let address = membership.get_node(&id).filter(|_| after.remove(&id));
            let address = address.ok_or(VoteChangeError::NotVoter(id))?;
            if id == self.roster.identity().member_id {
                return Err(VoteChangeError::Leader(id));
            }
            let address = Address { joining: false, ..address.clone() };
            steps.push(ChangeMembers::SetNodes(BTreeMap::from([(id, address)])));
            steps.push(ChangeMembers::RemoveVoters(BTreeSet::from([id])));
        }
        if let Some(id) = change.promoted() {
            if membership.get_node(&id).is_none() {
                return Err(MembershipError::NotFound.into());
            }
            if !after.insert(id) || voters.contains(&id) {
                return Err(MembershipError::NotLearner.into());
            }
            if !self.is_in_sync(id) {
                return Err(MembershipError::LearnerNotReady.into());
            }
            steps.push(ChangeMembers::AddVoterIds(BTreeSet::from([id])));
        }
        let answering = self.answered_within(self.election_timeout);
        let has_majority = |voters: &BTreeSet<u64>| {
            let answering = voters.intersection(&answering).count();
            answering > voters.len() / 2
        };
        if !has_majority(&voters) || !has_majority(&after) {
            return Err(MembershipError::Unhealthy.into());
        }
        Ok(ChangeMembers::Batch(steps))
    }

    /// Completes a joint change whose leader was lost, or whose caller stopped waiting, before the second half. The
    /// caller has the lock for changes. Returns the position of the second half, or `None` if there was nothing to do.
    pub(super) async fn complete_joint(&self) -> Result<Option<LogId>, MembershipError> {
        let membership = self.newest_membership().await?;
        let Some(leaving) = Leaving::of_joint(&membership) else {
            return Ok(None);
        };
        // The target is the last set of voters, without any addition.
        let change = ChangeMembers::AddVoterIds(BTreeSet::new());
        self.submit(change, leaving).await.map(Some)
    }

    /// The newest membership in the log, from openraft itself: its metrics may be older.
    async fn newest_membership(&self) -> Result<Membership, MembershipError> {
        let newest = self
            .raft
            .with_raft_state(|state| state.membership_state.effective().membership().clone());
        newest.await.map_err(|_| Unavailable::Stopped.into())
    }
}

/// What happens to voters that lose their votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaving {
    BecomeLearners,
    /// They are removed from the cluster.
    Removed,
}

impl Leaving {
    /// The intention of an incomplete joint change. `None` if the change is complete.
    fn of_joint(membership: &Membership) -> Option<Self> {
        let (target, earlier) = membership.get_joint_config().split_last()?;
        if earlier.is_empty() {
            return None;
        }
        let mut leaving = earlier.iter().flatten().filter(|id| !target.contains(id));
        let removed = leaving.any(|id| membership.get_node(id).is_some_and(|node| node.joining));
        Some(if removed { Self::Removed } else { Self::BecomeLearners })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn an_incomplete_change_shows_whether_its_members_are_removed() {
        let membership = |sets: &[&[u64]], joining: &[u64]| {
            let sets: Vec<BTreeSet<u64>> =
                sets.iter().map(|set| set.iter().copied().collect()).collect();
            let address =
                |id: u64| Address { joining: joining.contains(&id), ..Address::default() };
            let nodes: BTreeMap<u64, Address> = (1..=4).map(|id| (id, address(id))).collect();
            Membership::new(sets, nodes).unwrap()
        };
        let leaving = |sets, joining| Leaving::of_joint(&membership(sets, joining));
        assert_eq!(leaving(&[&[1, 2, 3]], &[3]), None);
        let (swap, removal): (&[&[u64]], &[&[u64]]) =
            (&[&[1, 2, 3], &[1, 2, 4]], &[&[1, 2, 3], &[1, 2]]);
        assert_eq!(leaving(swap, &[4]), Some(Leaving::BecomeLearners));
        assert_eq!(leaving(removal, &[3]), Some(Leaving::Removed));
        assert_eq!(leaving(&[&[1, 2], &[1, 2, 3]], &[3]), Some(Leaving::BecomeLearners));
    }
}
