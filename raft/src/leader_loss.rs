//! Replaces a lost leader earlier than openraft does, and with one election.
//!
//! **A leader whose process has ended** is replaced immediately. When a process ends, the kernel closes its connections and its
//! address refuses new ones. For one member this is sufficient evidence. But a broken network between only two members can look
//! the same, and replacing a leader that the other members can reach would cause repeated elections. So:
//!
//! ```text
//! the leader's heartbeat connection ends
//!   -> does its address refuse a new one?                         no: wait for the election timeout
//!   -> does a majority of the voters agree?                       no: wait for the election timeout
//!   -> is its log the most up-to-date one of those that agree?    no: another member will campaign
//!   -> campaign as after a leadership transfer: the voters do not wait until the leader's lease ends
//! ```
//!
//! **A leader that is silent**, because its machine or its region is cut off, is replaced after [`SILENCE_PERCENT`] of the election
//! timeout, in the same way. openraft's candidates would begin at random times a little later. Between distant members, two of them
//! often begin before they know of each other, and share the votes. If every remaining voter is needed for a majority, as after the
//! loss of a region, this costs another election timeout. Here the members agree on one candidate first.
//! An overloaded member waits longer: see [`Core::excuses_silence`].
//!
//! Safety does not depend on this: it is a normal election that begins early. Reads do not rely on leader leases.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt};
use meridian_core::revision::LogId;
use meridian_record::peer::{self, Lane, envelope::Body};
use openraft::raft::TransferLeaderRequest;
use tokio::time::{Instant, timeout_at};

use crate::encoding;
use crate::replica::Core;
use crate::runtime;
use crate::tick::next_tick;

/// How long the leader must be silent before this member asks the others, in percent of the election timeout. The others must
/// not have heard it for the whole election timeout, which is also the lease after which they vote for another one. Together with
/// the round trip, this is hardly earlier than openraft's first candidate, which waits for at least 150 percent.
const SILENCE_PERCENT: u32 = 130;
/// How often a member checks this within an election timeout.
const CHECKS: u32 = 10;
/// The minimum time for the remaining answers when a majority has agreed. The rest of it is half of the time that the majority needed,
/// so that distant members are heard, and hung ones are not awaited.
const ANSWER_TIME_MIN: Duration = Duration::from_millis(10);
/// The pause between two attempts to dial the leader. An ending process may close its connections shortly before its listener.
const DIAL_PAUSE: Duration = Duration::from_millis(5);
/// How often the leader may accept a connection before this member believes that its process runs.
const ACCEPTED_MAX: usize = 8;

impl Core {
    /// Replaces the leader when it is silent. Runs until the member stops.
    pub async fn watch_leader(self: std::sync::Arc<Self>) {
        let interval = self.election_timeout / CHECKS;
        let silence = self.election_timeout * SILENCE_PERCENT / 100;
        while !self.stopping.is_cancelled() {
            let began = Instant::now();
            // A leader that was just heard cannot reach the limit before the next common tick.
            let term = self.leadership.borrow().term;
            if self.contact.is_silent(term, silence / 2) {
                tokio::time::sleep(interval).await;
            } else {
                next_tick(self.election_timeout / 4).await;
            }

            let now = *self.leadership.borrow();
            // After a long pause of this process, messages of the leader may still wait to be read.
            let was_paused = began.elapsed() > self.election_timeout / 2;
            if was_paused || now.is_local || !self.contact.is_silent(now.term, silence) {
                continue;
            }
            if let Some(leader) = now.leader {
                self.confirm_leader_loss(peer::Obituary { leader, term: now.term, silent: true })
                    .await;
            }
        }
    }

    /// The heartbeat connection of a member ended. If that member was the leader, this may start an election.
    pub fn heartbeat_connection_closed(self: &std::sync::Arc<Self>, member: u64) {
        let now = *self.leadership.borrow();
        if now.leader != Some(member) || now.is_local || self.stopping.is_cancelled() {
            return;
        }
        let core = self.clone();
        let question = peer::Obituary { leader: member, term: now.term, silent: false };
        runtime::spawn(async move {
            // Every step has a deadline: after an election timeout, the leader is replaced because it is silent.
            core.confirm_leader_loss(question).await;
        });
    }

    /// Whether the leader is lost, as seen from this member.
    pub async fn is_leader_lost(&self, question: peer::Obituary) -> bool {
        let peer::Obituary { leader, term, silent } = question;
        let now = *self.leadership.borrow();
        if now.leader != Some(leader) || now.term != term || now.is_local {
            return false;
        }
        if silent {
            return self.contact.is_silent(term, self.election_timeout) && !self.excuses_silence();
        }
        let Some(link) = self.peers.link_of(leader) else {
            return false;
        };
        let deadline = Instant::now() + self.election_timeout;
        let mut accepted = 0;
        while accepted < ACCEPTED_MAX && Instant::now() < deadline {
            if !self.peers.is_gone(&link, deadline).await {
                accepted += 1;
            } else if !self.accepted.is_connected(leader, Lane::Heartbeat) {
                return true;
            }
            // Otherwise the end of the leader's connection is on its way: members learn of it at different times.
            tokio::time::sleep(DIAL_PAUSE).await;
        }
        false
    }

    /// Asks the other voters the same question. If a majority agrees and no other log is more up-to-date, this member campaigns.
    async fn confirm_leader_loss(&self, question: peer::Obituary) {
        if !self.is_leader_lost(question).await || !self.may_campaign() {
            return;
        }
        let own = self.peers.roster().identity().member_id;
        let membership = self.peers.roster().membership();
        let voters: Vec<u64> = membership.voter_ids().collect();
        if !voters.contains(&own) {
            return;
        }
        let mut requests: FuturesUnordered<_> = voters
            .iter()
            .filter(|id| **id != own && **id != question.leader)
            .map(|id| self.ask_leader_loss(*id, question))
            .collect();
        let is_quorum = |agreed: &BTreeSet<u64>| self.peers.roster().is_quorum(agreed);
        let furthest = (self.last_log_id(), own);
        let mut agreed = BTreeSet::from([own]);
        let began = Instant::now();
        let mut deadline = began + self.election_timeout;
        while let Ok(Some(answer)) = timeout_at(deadline, requests.next()).await {
            let Some((id, last)) = answer else { continue };
            if (last, id) > furthest {
                // This member agrees and has a more up-to-date log: it will campaign.
                return;
            }
            agreed.insert(id);
            if is_quorum(&agreed) {
                // The other members of a lost region, and hung ones, do not answer.
                let time = (began.elapsed() / 2).max(ANSWER_TIME_MIN);
                deadline = deadline.min(Instant::now() + time);
            }
        }
        if is_quorum(&agreed) {
            self.campaign_early(question).await;
        }
    }

    async fn ask_leader_loss(&self, id: u64, question: peer::Obituary) -> Option<(u64, LogId)> {
        let link = self.peers.link_of(id)?;
        let body = Body::Obituary(question);
        let deadline = Instant::now() + self.election_timeout;
        let answer = self.peers.call(&link, Lane::Heartbeat, body, deadline).await;
        match answer {
            Ok(Body::ObituaryReply(reply)) if reply.gone => {
                Some((id, encoding::parse_log_id(reply.last_log_id.as_ref())))
            }
            _ => None,
        }
    }

    async fn campaign_early(&self, question: peer::Obituary) {
        let peer::Obituary { leader, term, silent } = question;
        let vote = self.raft.with_raft_state(|state| *state.vote_ref()).await;
        let Ok(vote) = vote else { return };
        if vote.leader_id().term != term || vote.leader_id().voted_for != leader {
            return;
        }
        tracing::info!(
            leader = format_args!("{leader:x}"),
            term,
            silent,
            "the leader is lost, a majority of the voters agrees; starting an election"
        );
        let own = self.peers.roster().identity().member_id;
        let request =
            TransferLeaderRequest::new(vote, own, self.entry_to_await(self.last_log_id()));
        match self.raft.handle_transfer_leader(request).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::debug!(%error, "did not start an election"),
            Err(error) => tracing::debug!(%error, "did not start an election"),
        }
    }
}
