//! The placement controller: moves votes and leadership as the placement policy requires.
//!
//! ```text
//!   policy, members, their state  --next_step-->  one step and its reason     pure: `meridian_store::placement`
//!   step  --audit record-->  joint change of the voters, or transfer of leadership  --> recorded in the cluster
//! ```
//!
//! Only the leader executes steps. What it knows about the connections to other members begins with its election, so a
//! new leader waits for the calm period of the policy before it moves anything. The number of steps in an hour continues
//! across leaders, because the steps are recorded in the cluster. While the cluster is halted
//! ([`meridian_store::halt`]), the controller is paused.
//!
//! Without a policy, its only task is to take back the vote that a learner got from a recovery.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_raft::tick::sleep_about;
use meridian_raft::{MemberProgress, MembershipError, Peer, VoteChange, VoteChangeError};
use meridian_storage::mutant;
use meridian_store::host::{HostState, Hosts};
use meridian_store::intent::Intent;
use meridian_store::placement::{
    Contacts, CurrentPlacement, Decision, Limits, Member, Placement, PlacementSteps, Policy,
    Reason, RecordStep, Situation, Step, StepHistory, StepRecord, next_step, return_vote, spares,
};
use meridian_store_proto::api::placement as wire;
use meridian_store_proto::api::v1::PlacementProgress;
use parking_lot::Mutex;
use prost::Message as _;
use tokio::time::Instant;

use crate::jobs::Job;
use crate::member::{Context, LocalMember};
use crate::metrics;

const JOB: Job = Job::new(
    "placement",
    "the placement policy is not applied",
    "`meridian placement show` has the last steps",
)
.of_leader();

/// Interval of the checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Decides and executes the steps while this member is the leader.
pub struct Controller<M> {
    member: Arc<M>,
    /// What it does now; none unless this member is the leader and there is a policy.
    progress: Mutex<Option<PlacementProgress>>,
}

/// What the leader has seen since its election.
struct Leadership {
    term: u64,
    contacts: Contacts,
    /// Since when the hosts of voters have had no member, by the ids of their last ones.
    vacancies: Contacts,
    history: StepHistory,
    began: Instant,
    began_unix_ms: u64,
}

impl Leadership {
    /// The time since 1970 by a clock that does not go backwards while this member leads.
    fn now_ms(&self) -> u64 {
        self.began_unix_ms + self.began.elapsed().as_millis() as u64
    }

    /// Whether a missing vote is about to go to a new member, so that no learner should get it.
    fn awaits_voter(&mut self, policy: &Policy, hosts: &Hosts, peers: &[Peer]) -> bool {
        let (now_ms, limits) = (self.now_ms(), Limits::of(policy));
        let is_recent = |contact: Option<(bool, u64)>, limit_ms: u64| {
            contact.is_none_or(|(_, since_ms)| now_ms.saturating_sub(since_ms) < limit_ms)
        };

        // A replacement is added a moment after the removal of the lost member.
        let vacant =
            hosts.records.iter().filter(|it| it.state == HostState::Vacant && !it.is_learner);
        let mut vacant =
            vacant.map(|host| host.member).filter(|id| peers.iter().all(|it| it.id != *id));
        self.vacancies.update(vacant.clone().map(|id| (id, false)), now_ms);
        let is_added_soon = vacant.any(|id| is_recent(self.vacancies.of(id), limits.calm_ms));

        let mut joining = peers.iter().filter(|peer| !peer.voter && !peer.learner);
        let is_joining =
            joining.any(|peer| is_recent(self.contacts.of(peer.id), limits.replace_after_ms));
        let voters = peers.iter().filter(|peer| peer.voter).count();
        voters < policy.voter_count() && (is_added_soon || is_joining)
    }
}

impl<M: LocalMember> Controller<M> {
    pub fn new(member: Arc<M>) -> Arc<Self> {
        let progress = Mutex::default();
        Arc::new(Self { member, progress })
    }

    /// Runs until the task is aborted.
    pub async fn run(self: Arc<Self>) {
        let mut leadership: Option<Leadership> = None;
        let mut members = vec![];
        loop {
            sleep_about(CHECK_INTERVAL).await;
            let (is_leader, term) = self.member.leadership();
            let spare_steps = self.spare_steps(&mut members);
            if !is_leader {
                leadership = None;
                self.clear();
                continue;
            }
            let checked = self.check(&mut leadership, term).await;
            self.member.jobs().record(&JOB, &checked);

            // Without a policy there are no spares, and no history.
            if leadership.is_some() {
                for decision in &spare_steps {
                    self.record(decision, None, self.member.unix_ms()).await;
                }
            }
        }
    }

    /// The votes that have moved with the removal of a voter since the members were `known`.
    /// Followers keep that list as well, because the removed voter may have been the leader.
    fn spare_steps(&self, known: &mut Vec<Peer>) -> Vec<Decision> {
        let status = self.member.replica().status();
        let find = |id: u64| status.members.iter().find(|peer| peer.id == id);
        if status.leader.and_then(find).is_none() || self.member.replica().is_changing_votes() {
            return vec![];
        }

        let before = std::mem::replace(known, status.members.clone());
        let removed = before.iter().filter(|peer| peer.voter && find(peer.id).is_none());
        let promoted =
            before.iter().filter(|peer| peer.learner && find(peer.id).is_some_and(|now| now.voter));
        let steps = removed.zip(promoted).map(|(removed, spare)| Decision {
            step: Step::Replace { lost: removed.id, spare: spare.id },
            reason: Reason::Removed { member: removed.id },
        });
        steps.collect()
    }

    /// What the controller of this member does now, for other members. Empty unless this member is the leader and there
    /// is a policy.
    pub fn answer(&self) -> Bytes {
        let progress = self.progress.lock().clone();
        progress.unwrap_or_default().encode_to_vec().into()
    }

    fn clear(&self) {
        *self.progress.lock() = None;
        self.member.replica().set_spares(BTreeMap::new());
        metrics::PLACEMENT_UNMET.set(0);
        metrics::PLACEMENT_LEADER_OUTSIDE.set(0);
    }

    async fn check(&self, leadership: &mut Option<Leadership>, term: u64) -> Result<(), M::Error> {
        let ctx = Context::of_cluster(&*self.member)?;
        let placement = self.member.read(&ctx, &CurrentPlacement).await?.content;
        if placement.is_none() && self.member.store().cluster().hosts().stand_in().is_none() {
            self.clear();
            return Ok(());
        }

        if leadership.as_ref().is_none_or(|earlier| earlier.term != term) {
            let steps = self.member.read(&ctx, &PlacementSteps).await?.content;
            let began_unix_ms = self.member.unix_ms();
            *leadership = Some(Leadership {
                term,
                contacts: Contacts::default(),
                vacancies: Contacts::default(),
                history: StepHistory::of_records(&steps, began_unix_ms),
                began: Instant::now(),
                began_unix_ms,
            });
        }
        if let Some(leadership) = leadership {
            self.step(leadership, placement.as_ref()).await;
        }
        Ok(())
    }

    /// Decides what to do now, and does it.
    async fn step(&self, leadership: &mut Leadership, placement: Option<&Placement>) {
        let replica = self.member.replica();
        let seen = replica.member_progress();
        if seen.is_empty() {
            return;
        }

        let now_ms = leadership.now_ms();
        let answering = seen.iter().map(|member| (member.id, member.answers));
        leadership.contacts.update(answering, now_ms);
        let (hosts, peers) = (self.member.store().cluster().hosts(), replica.status().members);
        let members = seen.iter().filter_map(|seen| {
            let peer = peers.iter().find(|peer| peer.id == seen.id)?;
            Some(observed(peer, seen, &leadership.contacts, now_ms))
        });
        let members: Vec<Member> = members.collect();

        let (leader, is_halted) = (self.member.id(), self.member.is_halted());
        let decision = if let Some(Placement { policy, paused, .. }) = placement {
            let awaits_voter = leadership.awaits_voter(policy, &hosts, &peers);
            Some(self.follow_policy(&Situation {
                policy,
                limits: &Limits::of(policy),
                members: &members,
                leader,
                changing: replica.is_changing_votes() || awaits_voter,
                paused: *paused || is_halted,
                history: &leadership.history,
                now_ms,
            }))
        } else if is_halted || replica.is_changing_votes() {
            None
        } else {
            return_vote(&hosts, &members, leader, &leadership.history, now_ms)
        };
        let Some(decision) = decision.filter(|it| it.step != Step::Wait) else {
            return;
        };
        if decision.step == Step::Nothing {
            // The policy is met, so a stand-in that still votes is meant to.
            if let Some(host) = hosts.stand_in()
                && let Err(error) = self.member.set_host_state(host.member, HostState::Active).await
            {
                tracing::debug!(%error, "could not record the role of a member");
            }
            return;
        }

        let result = self.execute(&decision).await;
        let ended_ms = leadership.now_ms();
        let succeeded = result.is_ok();
        leadership.history.record(&decision.step, succeeded, ended_ms);
        self.record(&decision, result.err(), ended_ms).await;
    }

    /// Tells the replica which members the policy prefers, and decides the next step.
    fn follow_policy(&self, situation: &Situation<'_>) -> Decision {
        let (replica, Situation { policy, members, .. }) = (self.member.replica(), situation);
        let ranks = members.iter();
        let ranks = ranks.map(|member| (member.id, policy.leader_rank(&member.region) as u32));
        replica.set_leader_ranks(ranks.collect());
        replica.set_spares(if situation.paused { BTreeMap::new() } else { spares(situation) });

        let decision = next_step(situation);
        self.report(policy, members, &decision);
        decision
    }

    /// Publishes the decision for the status and the metrics.
    fn report(&self, policy: &Policy, members: &[Member], decision: &Decision) {
        let missing = policy.shortfalls(members);
        let own = self.member.id();
        let own = members.iter().find(|member| member.id == own);
        let leader_preferred = own.is_none_or(|own| policy.leader_rank(&own.region) == 0);
        metrics::PLACEMENT_UNMET.set(i64::from(!missing.is_empty()));
        metrics::PLACEMENT_LEADER_OUTSIDE.set(i64::from(!leader_preferred));
        *self.progress.lock() = Some(PlacementProgress {
            satisfied: missing.is_empty(),
            step: decision.step.to_string(),
            reason: decision.reason.to_string(),
            missing: missing.iter().map(wire::shortfall).collect(),
            leader_preferred,
        });
    }

    /// Executes a step. The audit record with its reason is written before.
    async fn execute(&self, decision: &Decision) -> Result<(), M::Error> {
        let ctx = Context::of_cluster(&*self.member)?;
        let (replica, deadline) = (self.member.replica(), ctx.deadline);
        let work = async {
            let change = match decision.step {
                Step::Nothing | Step::Wait => return Ok(()),
                Step::Promote { member } => VoteChange::Promote(member),
                Step::Demote { member } => VoteChange::Demote(member),
                Step::Swap { promote, demote } => VoteChange::Swap { promote, demote },
                Step::Replace { lost, spare } => {
                    let mut change = VoteChange::Swap { promote: spare, demote: lost };
                    if mutant::is_on("lost-voter-not-replaced") {
                        change = VoteChange::Demote(lost);
                    }
                    change
                }
                Step::MoveLeadership { to } => {
                    let moved = replica.transfer_leader(to, deadline).await;
                    return moved.map_err(M::Error::from);
                }
            };
            let changed = replica.change_votes(change, deadline).await;
            changed.map(drop).map_err(refusal).map_err(M::Error::from)
        };
        let what = format!("placement: {}, because {}", decision.step, decision.reason);
        tracing::info!(step = %decision.step, reason = %decision.reason, "placement: next step");
        self.member.audit_member_change(&ctx, what, Box::pin(work)).await
    }

    /// Records a step in the cluster.
    async fn record(&self, decision: &Decision, error: Option<M::Error>, unix_ms: u64) {
        let outcome = if error.is_none() { "done" } else { "failed" };
        metrics::PLACEMENT_STEPS.with_label_values(&[outcome]).inc();
        if let Some(error) = &error {
            tracing::warn!(step = %decision.step, %error, "placement: a step failed");
        }
        let record = StepRecord {
            unix_ms,
            leader: self.member.id(),
            step: decision.step.to_string().into(),
            reason: decision.reason.to_string().into(),
            is_transfer: matches!(decision.step, Step::MoveLeadership { .. }),
            error: error.map(|error| error.to_string().into()),
        };
        let recorded = async {
            let ctx = Context::of_cluster(&*self.member)?;
            let intent = Intent::feature(RecordStep(record));
            self.member.write(&ctx, intent).await
        };
        if let Err(error) = recorded.await {
            tracing::warn!(%error, "placement: a step is missing in the history");
        }
    }
}

/// A member as the leader sees it.
fn observed(peer: &Peer, seen: &MemberProgress, contacts: &Contacts, now_ms: u64) -> Member {
    let (answers, since_ms) = contacts.of(peer.id).unwrap_or((seen.answers, now_ms));
    Member { answers, since_ms, lag: seen.lag, may_lead: seen.is_suitable, ..placed(peer) }
}

/// A member with its place, without the state of its connection.
pub fn placed(peer: &Peer) -> Member {
    Member {
        id: peer.id,
        region: peer.region.clone(),
        zone: peer.zone.clone(),
        voter: peer.voter,
        answers: true,
        since_ms: 0,
        lag: 0,
        may_lead: true,
    }
}

/// The membership has changed since the decision.
fn refusal(error: VoteChangeError) -> MembershipError {
    match error {
        VoteChangeError::Membership(error) => error,
        VoteChangeError::NotVoter(_) => MembershipError::NotFound,
        VoteChangeError::Leader(_) => MembershipError::BadTransferee,
    }
}
