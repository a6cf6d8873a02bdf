//! A member that may have been removed asks the other members.
//!
//! A leader stops replicating to a member that it removed, often before that member learns that its removal is
//! committed, or even that it is planned. And a removal that is not committed may be reverted by the next leader. So the
//! member does not decide by itself: if it is missing from the membership or hears no leader, it dials the others until one
//! of them confirms the removal ([`Peers::greet_all`]) or until a leader replicates to it again. It asks at once if a leader
//! rejects its requests for this reason, so that its clients do not wait.
//!
//! It asks learners and the hosts of its settings, too: the cluster may have been recovered there.

use std::sync::Arc;
use std::time::Duration;

use crate::network::lanes::Peers;
use crate::runtime::watch;
use crate::status::{Expelled, MemberState};

/// A member asks after so many checks in a row without a leader: an ordinary election takes less time.
const LEADERLESS_CHECKS: u32 = 3;

/// Checks once per `pause`, until the removal of this member is confirmed.
pub async fn watch(peers: Arc<Peers>, state: watch::Receiver<MemberState>, pause: Duration) {
    let expelled = peers.expelled();
    let mut leaderless = 0;
    loop {
        let is_told = tokio::select! {
            biased;
            () = peers.removal_hint() => true,
            () = tokio::time::sleep(pause) => false,
        };
        if expelled.borrow().is_some() {
            return;
        }
        if let Some(earlier) = peers.seniority().earlier_cluster() {
            // The earlier cluster may not know the hosts of the other members.
            peers.greet_all().await;
            peers.expel(Expelled::SecondCluster { earlier });
            return;
        }

        let roster = peers.roster();
        let id = roster.identity().member_id;
        let membership = roster.membership();
        let has_membership = membership.log_id().is_some();
        let is_missing = membership.membership().get_node(&id).is_none();
        let has_leader = state.borrow().leader.is_some();
        leaderless = if has_leader { 0 } else { leaderless + 1 };
        if !has_membership || !(is_told || is_missing || leaderless >= LEADERLESS_CHECKS) {
            continue;
        }
        peers.greet_all().await;
    }
}
