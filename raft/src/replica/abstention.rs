//! Ends the time in which a member that has lost entries does not vote. [`crate::recovery`] explains why both ways are safe.

use std::sync::Arc;

use futures::future::join_all;
use meridian_core::revision::LogId;
use meridian_record::peer::{Lane, envelope::Body};
use tokio::time::Instant;

use crate::replica::Core;
use crate::{encoding, recovery};

/// The voters are asked after so many election timeouts without a leader: an ordinary election takes less time.
const LEADERLESS_TIMEOUTS: u32 = 4;

/// Runs until this member stops.
pub async fn watch(core: Arc<Core>) {
    let mut leaderless = 0;
    loop {
        tokio::time::sleep(core.election_timeout).await;
        let leader = core.member_state.borrow().leader;
        leaderless = if leader.is_some() { 0 } else { leaderless + 1 };
        if !core.is_recovering() {
            *core.longest_log.lock() = None;
        } else if leaderless >= LEADERLESS_TIMEOUTS {
            find_longest_log(&core).await;
        } else if let Some(leader) = leader
            && core.peers.recency().is_rolled_back()
            && let Some(at) = catch_up(&core, leader).await
        {
            core.peers.recency().set_complete();
            core.update_abstention();
            tracing::info!(%at, "this member has got the lost entries, and votes again");
        }
    }
}

/// Waits until this member durably has all entries that the leader has now. Returns the last one.
async fn catch_up(core: &Core, leader: u64) -> Option<LogId> {
    let deadline = Instant::now() + core.election_timeout * 4;
    // The leader may still count this member for entries that are not committed yet.
    let last = last_log_id(core, leader, deadline).await?;
    let applied = core.read_index.barrier(deadline).await.ok()?;
    if core.member_state.borrow().leader != Some(leader) {
        return None;
    }
    if applied < last {
        core.read_index.barrier(deadline).await.ok().filter(|applied| *applied >= last)?;
    }
    core.wait_until_durable(deadline).await.ok()
}

/// Asks all voters for the end of their logs. If all of them answer, no other member can bring back more entries.
async fn find_longest_log(core: &Core) {
    let deadline = Instant::now() + core.election_timeout * 4;
    let membership = core.peers.roster().membership();
    let answers = join_all(membership.voter_ids().map(|id| last_log_id(core, id, deadline))).await;
    let all: Option<Vec<LogId>> = answers.into_iter().collect();
    let Some(longest) = all.and_then(|all| all.into_iter().max()) else {
        return;
    };
    if core.longest_log.lock().replace(longest).is_none() {
        tracing::warn!(
            last = %longest,
            "all voters answer, but have no leader; this member votes for the one with the longest log"
        );
    }
}

async fn last_log_id(core: &Core, member: u64, deadline: Instant) -> Option<LogId> {
    if member == core.id() {
        return Some(core.last_log_id());
    }
    let (link, question) = (core.peers.link_of(member)?, recovery::question(core.id()));
    match core.peers.call(&link, Lane::Heartbeat, question, deadline).await {
        Ok(Body::PreVoteResponse(answer)) => {
            Some(encoding::parse_log_id(answer.last_log_id.as_ref()))
        }
        _ => None,
    }
}
