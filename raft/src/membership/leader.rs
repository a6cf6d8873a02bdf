//! Leadership transfer without an interruption of writes by an election.
//!
//! openraft's own transfer ends writes, reads and heartbeats of the leader at once and never resumes them, so a target
//! that does not take over costs an election. Here the leader stays a full leader until another member is elected. It only
//! sends the target the request to campaign:
//!
//! ```text
//! 1. wait until the target has all entries that the leader had at the beginning
//! 2. hold back new writes: see `proposal_gate`
//! 3. ask the target to campaign; it does so when the leader's last entry is on its disk
//!    or half an election timeout has passed: the waiting writes continue here
//! 4. the target is elected: the waiting writes go to it
//!    or an election timeout has passed since step 2: the waiting writes continue here
//! ```
//!
//! A campaign has a higher term, which ends that of the leader sooner or later. If the leader appended writes during the
//! campaign, the target would lose it because of its shorter log, and another election would be necessary. So once the
//! target campaigns, the leader waits longer.
//!
//! Reads continue throughout.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use meridian_record::peer::{self, Lane, envelope::Body, transfer_leader_reply::Outcome};
use tokio::time::{Instant, timeout_at};

use crate::membership::successor::{self, Candidate};
use crate::membership::{Changes, MembershipError};
use crate::type_config::Vote;
use crate::unavailable::Unavailable;
use crate::{encoding, recovery};

/// The interval for checking whether the target has caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);

impl Changes {
    /// Transfers leadership to a voter and waits until that voter is the leader. If it does not take over within an
    /// election timeout, this member continues to lead.
    pub async fn transfer(&self, to: u64, deadline: Instant) -> Result<(), MembershipError> {
        if !self.raft.is_leader() {
            return Err(MembershipError::NotLeader);
        }
        let voter = self.roster.peers().iter().any(|peer| peer.id == to && peer.voter);
        if !voter {
            return Err(MembershipError::BadTransferee);
        }
        let own = self.roster.identity().member_id;
        if to == own {
            return Ok(());
        }
        let timed_out = |_| MembershipError::TransferTimedOut;
        // A membership change would make the leader's log longer than the target's.
        let _one = timeout_at(deadline, self.change_lock.lock()).await.map_err(timed_out)?;
        timeout_at(deadline, self.wait_until_level(to)).await.map_err(timed_out)?;
        let began = Instant::now();
        let result = self.hand_over(to).await;
        log_transfer(to, began.elapsed(), result);
        result?;
        let mut leadership = self.leadership.clone();
        let elected = leadership.wait_for(|now| now.leader.is_some_and(|leader| leader != own));
        match timeout_at(deadline, elected).await {
            Ok(Ok(now)) if now.leader == Some(to) => Ok(()),
            _ => Err(MembershipError::TransferTimedOut),
        }
    }

    /// Waits until a member has all entries that this leader has now. This also shows that its disk works.
    async fn wait_until_level(&self, to: u64) {
        let (_, last) = self.matched(to);
        let is_level = || self.matched(to).0 >= last && self.connected().contains(&to);
        while self.raft.is_leader() && !is_level() {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }
    }

    /// Holds back writes, asks the target to campaign, and returns when this member does not lead any more.
    async fn hand_over(&self, to: u64) -> Result<(), MembershipError> {
        let began = Instant::now();
        let give_up = began + self.election_timeout / 2;
        let timed_out = |_| MembershipError::TransferTimedOut;
        let stopped = MembershipError::Unavailable(Unavailable::Stopped);
        let _closed = timeout_at(give_up, self.gate.close()).await.map_err(timed_out)?;
        // openraft handles this request after all earlier writes.
        let state =
            self.raft.with_raft_state(|state| (*state.vote_ref(), state.log_ids.last().copied()));
        let (vote, last) =
            timeout_at(give_up, state).await.map_err(timed_out)?.map_err(|_| stopped)?;
        let term = vote.leader_id().term;
        if vote.leader_id().voted_for != self.roster.identity().member_id {
            return Err(MembershipError::NotLeader);
        }
        let link = self.peers.link_of(to).ok_or(MembershipError::BadTransferee)?;
        let request = Body::Transfer(peer::TransferLeader {
            from_leader: Some(encoding::vote(&vote)),
            to,
            last_log_id: encoding::log_id(last.as_ref()),
        });
        let mut leadership = self.leadership.clone();
        let replaced = async {
            let replaced = leadership.wait_for(|now| !now.is_local || now.term != term);
            replaced.await.map(|_| ()).map_err(|_| stopped)
        };
        tokio::pin!(replaced);
        let response = self.peers.call(&link, Lane::Heartbeat, request, give_up);
        tokio::select! {
            biased;
            replaced = &mut replaced => return replaced,
            reply = response => if !is_accepted(&reply) {
                tracing::info!(to = format_args!("{to:x}"), ?reply, "the next leader does not campaign");
                return Err(MembershipError::TransferTimedOut);
            },
        }
        let give_up = began + self.election_timeout;
        timeout_at(give_up, replaced).await.map_err(timed_out)?
    }

    /// Has one of the `successors` campaign, although it may lack entries of this leader. Returns the
    /// one that does. This needs neither the disk of this member, nor openraft, which may wait for it.
    pub(crate) async fn abdicate(&self, term: u64, successors: &BTreeSet<u64>) -> Option<u64> {
        // Entries that still arrive could make the log of another voter longer than the successor's.
        let settled_at = Instant::now() + self.election_timeout / 4;
        let _closed = timeout_at(settled_at, self.gate.close()).await;
        let is_level = |id: &u64| self.matched(*id).0 >= self.last_index();
        while !successors.iter().all(is_level) && Instant::now() < settled_at {
            tokio::time::sleep(CHECK_INTERVAL).await;
        }

        let mut candidates = self.candidates();
        candidates.retain(|candidate| successors.contains(&candidate.id));
        let longest = candidates.iter().map(|candidate| candidate.matched).max()?;
        candidates.retain(|candidate| candidate.matched == longest);
        let to = successor::choose(&candidates)?;

        // A member campaigns only if the request names the end of its log.
        let (link, own) = (self.peers.link_of(to)?, self.roster.identity().member_id);
        let deadline = Instant::now() + self.election_timeout + link.round_trip() * 2;
        let answer = self.peers.call(&link, Lane::Heartbeat, recovery::question(own), deadline);
        let Ok(Body::PreVoteResponse(answer)) = answer.await else { return None };
        let request = Body::Transfer(peer::TransferLeader {
            from_leader: Some(encoding::vote(&Vote::new_committed(term, own))),
            to,
            last_log_id: answer.last_log_id,
        });
        if !is_accepted(&self.peers.call(&link, Lane::Heartbeat, request, deadline).await) {
            return None;
        }

        // Writes wait for the successor. If it is not elected in time, the caller tries again.
        let mut leadership = self.leadership.clone();
        let replaced = leadership.wait_for(|now| !now.is_local || now.term != term);
        let _ = timeout_at(deadline, replaced).await;
        Some(to)
    }

    /// The connected voter in the most preferred region whose log is nearly as long as the longest one.
    pub fn successor(&self) -> Option<u64> {
        successor::choose(&self.candidates())
    }

    /// As [`Changes::successor`], but only a member without a known problem.
    pub fn suitable_successor(&self) -> Option<u64> {
        let mut candidates = self.candidates();
        candidates.retain(|candidate| candidate.is_suitable);
        successor::choose(&candidates)
    }

    /// As [`Changes::successor`], but only a member whose disk has space. `None` if writes would not succeed with another
    /// leader either, because too few other voters are connected and have space.
    pub fn successor_with_space(&self) -> Option<u64> {
        let full = self.suitability.pressure.full_members();
        let mut available = self.connected();
        available.retain(|id| !full.contains(id) && *id != self.roster.identity().member_id);
        if !self.roster.is_quorum(&available) {
            return None;
        }
        let mut candidates = self.candidates();
        candidates.retain(|candidate| available.contains(&candidate.id));
        successor::choose(&candidates)
    }

    /// The other voters that are connected.
    fn candidates(&self) -> Vec<Candidate> {
        let connected = self.connected();
        let own = self.roster.identity().member_id;
        let ranks = self.leader_ranks.lock();
        let voters = self.roster.membership();
        let others = voters.voter_ids().filter(|id| *id != own && connected.contains(id));
        let candidates = others.map(|id| Candidate {
            id,
            matched: self.matched(id).0,
            rank: ranks.get(&id).copied().unwrap_or(u32::MAX),
            is_suitable: self.suitability.of(id),
        });
        candidates.collect()
    }

    /// Sets which members should lead when this member gives up leadership: those with the lowest rank. Members without
    /// a rank are last.
    pub fn set_leader_ranks(&self, ranks: BTreeMap<u64, u32>) {
        *self.leader_ranks.lock() = ranks;
    }

    /// Whether a majority of the other voters has entries after `index` on disk.
    pub fn others_are_ahead(&self, index: u64) -> bool {
        let own = self.roster.identity().member_id;
        let others: Vec<u64> =
            self.roster.membership().voter_ids().filter(|id| *id != own).collect();
        let ahead = others.iter().filter(|id| self.matched(**id).0 > index).count();
        !others.is_empty() && ahead > others.len() / 2
    }
}

fn log_transfer(to: u64, held: Duration, result: Result<(), MembershipError>) {
    let to = format_args!("{to:x}");
    let held_ms = held.as_millis() as u64;
    match result {
        Ok(()) => tracing::info!(to, held_ms, "transferred leadership"),
        Err(error) => {
            tracing::warn!(to, held_ms, %error, "leadership was not transferred; this member continues to lead");
        }
    }
}

/// Whether the target campaigns.
fn is_accepted<E>(reply: &Result<Body, E>) -> bool {
    let Ok(Body::TransferReply(reply)) = reply else {
        return false;
    };
    matches!(reply.outcome, Some(Outcome::Ok(_)))
}
