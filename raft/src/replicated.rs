//! The last entry that all members have, including learners. Only the leader knows it.

use std::sync::Arc;
use std::time::Duration;

use meridian_record::peer::{self, Lane, envelope::Body};
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::time::Instant;

use crate::network::lanes::Peers;
use crate::state_machine::Raft;
use crate::type_config;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// The index of that entry, if this member leads.
pub fn index_at_leader(raft: &Raft) -> Option<u64> {
    let metrics = raft.data_metrics();
    let metrics = metrics.borrow_watched();
    let matched = metrics.replication.as_ref()?.values();
    matched.map(|id| type_config::to_domain_or_zero(id.as_ref()).index).min()
}

/// The index of that entry. `None` if the leader does not answer, or has an earlier version.
pub async fn index(raft: Raft, peers: Arc<Peers>) -> Option<u64> {
    let leader = raft.server_metrics().borrow_watched().current_leader?;
    if leader == peers.roster().identity().member_id {
        return index_at_leader(&raft);
    }

    // No digest has this index, so the response contains none.
    let request = Body::Digest(peer::Digest { from_index: u64::MAX });
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    match peers.call(&peers.link_of(leader)?, Lane::Requests, request, deadline).await {
        Ok(Body::DigestReply(reply)) => reply.replicated_index,
        _ => None,
    }
}
