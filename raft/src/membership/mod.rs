//! Membership changes: one at a time, on the leader, with etcd's checks and errors.
//!
//! Every new member starts as a learner: a voter that has not caught up would block commits. If a member was added as a
//! voter, the leader promotes it as soon as it is in sync. Until then it is marked as joining, and member lists show it
//! as a voter.
//!
//! Changes are serialised, and each is committed before the next begins: openraft is least reliable when changes follow
//! each other quickly during elections (openraft #1544).

mod audit_records;
mod change;
mod check;
mod lag;
mod votes;

mod leader;
mod successor;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use meridian_core::host::HostState;
use meridian_core::revision::LogId;
use meridian_storage::mutant;
use meridian_storage::store::Store;
use openraft::ChangeMembers;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout_at};

use crate::leadership::Leadership;
use crate::metrics;
use crate::network::lanes::Peers;
use crate::proposal_gate::ProposalGate;
use crate::roster::Roster;
use crate::runtime::watch;
use crate::settings::Settings;
use crate::state_machine::Raft;
use crate::status::Peer;
use crate::suitability::Suitability;
use crate::tick::{TICK, next_tick};
use crate::type_config::{self, Address};
use crate::unavailable::{Delay, Unavailable};

pub use self::change::{Change, MembershipError, NewMember};
use self::check::{are_in_use, are_valid};
use self::lag::LogEnds;
use self::votes::Leaving;
pub use self::votes::{VoteChange, VoteChangeError};

/// The interval for checking whether joining members have caught up.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// A removal stops waiting this long before its deadline, so that the caller learns the reason.
const REFUSAL_MARGIN: Duration = Duration::from_secs(1);

/// Makes membership changes on the leader.
pub struct Changes {
    raft: Raft,
    peers: Arc<Peers>,
    roster: Roster,
    store: Store,
    learners_max: usize,
    /// etcd's `--strict-reconfig-check`.
    strict: bool,
    election_timeout: Duration,
    leadership: watch::Receiver<Leadership>,
    gate: Arc<ProposalGate>,
    suitability: Suitability,
    log_ends: LogEnds,
    /// The order in which members should lead after this one.
    leader_ranks: Mutex<BTreeMap<u64, u32>>,
    /// Which learner gets the vote of a removed voter.
    spares: Mutex<BTreeMap<u64, u64>>,
    change_lock: tokio::sync::Mutex<()>,
}

/// What the leader knows about the replication to a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberProgress {
    pub id: u64,
    /// Whether it answered within the last election timeout, plus a few of its round trips.
    pub answers: bool,
    /// How many entries it lacks of those that the leader had one election timeout ago.
    pub lag: u64,
    /// Whether it may lead: see [`crate::suitability`].
    pub is_suitable: bool,
}

impl Changes {
    pub fn new(
        raft: Raft,
        peers: Arc<Peers>,
        store: Store,
        leadership: watch::Receiver<Leadership>,
        suitability: Suitability,
        settings: &Settings,
    ) -> Self {
        Self {
            raft,
            roster: peers.roster().clone(),
            peers,
            store,
            learners_max: settings.learners_max,
            strict: settings.strict_reconfiguration,
            election_timeout: settings.election_timeout(),
            leadership,
            gate: Arc::default(),
            suitability,
            log_ends: LogEnds::new(settings.election_timeout()),
            leader_ranks: Mutex::default(),
            spares: Mutex::default(),
            change_lock: tokio::sync::Mutex::default(),
        }
    }

    /// The gate that is closed while leadership is transferred.
    pub fn gate(&self) -> &Arc<ProposalGate> {
        &self.gate
    }

    /// How long the target of a leadership transfer may wait for its disk: half of the time for which the leader waits
    /// for its response.
    pub fn campaign_delay_max(&self) -> Duration {
        self.election_timeout / 4
    }

    /// The progress of all members, ordered by id. Empty unless this member is the leader.
    pub fn progress(&self) -> Vec<MemberProgress> {
        if !self.raft.is_leader() {
            return vec![];
        }
        let answering = self.answered_within(self.election_timeout);
        let membership = self.roster.membership();
        let own = self.roster.identity().member_id;
        let ids = membership.membership().nodes().map(|(id, _)| *id);
        let progress = ids.map(|id| {
            let (matched, last) = self.matched(id);
            let lag = self.log_ends.lag(matched, last, Instant::now());
            MemberProgress {
                id,
                answers: answering.contains(&id),
                lag: if id == own { 0 } else { lag },
                is_suitable: self.suitability.of(id),
            }
        });
        progress.collect()
    }

    /// Whether the cluster has two sets of voters, because a change of the voters is not complete.
    pub fn is_joint(&self) -> bool {
        let membership = self.roster.membership();
        membership.membership().get_joint_config().len() > 1
    }

    /// Sets which learner gets the vote of a voter when that one is removed.
    pub fn set_spares(&self, spares: BTreeMap<u64, u64>) {
        *self.spares.lock() = spares;
    }

    /// Makes a change and waits until it is committed. Returns its log position.
    pub async fn make(&self, change: Change, deadline: Instant) -> Result<LogId, MembershipError> {
        let timed_out = |_| MembershipError::Unavailable(Unavailable::TimedOut(Delay::Plain));
        let promotes = matches!(change, Change::Promote(_));
        let result = loop {
            // Other changes continue between the attempts.
            let attempt = async {
                let _one = self.change_lock.lock().await;
                self.retry_while_unhealthy(change.clone()).await
            };
            match timeout_at(deadline, attempt).await.map_err(timed_out)? {
                Err(MembershipError::AuditRecordsNeeded)
                    if Instant::now() + REFUSAL_MARGIN < deadline =>
                {
                    tokio::time::sleep(CHECK_INTERVAL).await;
                }
                result => break result,
            }
        };

        if promotes {
            match &result {
                Ok(_) => metrics::LEARNER_PROMOTIONS.inc(),
                Err(_) => metrics::LEARNER_PROMOTIONS_FAILED.inc(),
            }
        }
        result
    }

    /// Adds a member that is known to run, also while other members are down. That cannot endanger the quorum, because it gets its vote
    /// only when it has caught up. Returns the log position of the change.
    pub async fn admit(
        &self,
        member: NewMember,
        deadline: Instant,
    ) -> Result<LogId, MembershipError> {
        let added = async {
            let _one = self.change_lock.lock().await;
            if !self.raft.is_leader() {
                return Err(MembershipError::NotLeader);
            }
            self.complete_joint().await?;
            self.check_new(&self.roster.peers(), &member)?;
            self.submit(addition(member), Leaving::BecomeLearners).await
        };
        let timed_out = |_| MembershipError::Unavailable(Unavailable::TimedOut(Delay::Plain));
        timeout_at(deadline, added).await.map_err(timed_out)?
    }

    /// A new leader has not had answers from all members yet, so `Unhealthy` is returned only if the condition lasts.
    async fn retry_while_unhealthy(&self, change: Change) -> Result<LogId, MembershipError> {
        let began = Instant::now();
        loop {
            match self.check_and_submit(change.clone()).await {
                Err(MembershipError::Unhealthy) if began.elapsed() < self.election_timeout * 2 => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                result => return result,
            }
        }
    }

    async fn check_and_submit(&self, change: Change) -> Result<LogId, MembershipError> {
        if !self.raft.is_leader() {
            return Err(MembershipError::NotLeader);
        }
        self.complete_joint().await?;
        self.apply_committed().await;
        let peers = self.roster.peers();
        match change {
            Change::Add(member) => {
                self.check_add(&peers, &member)?;
                self.submit(addition(member), Leaving::BecomeLearners).await
            }
            Change::Promote(id) => {
                self.check_promote(&peers, id)?;
                let change = ChangeMembers::AddVoterIds(BTreeSet::from([id]));
                self.submit(change, Leaving::BecomeLearners).await
            }
            Change::Remove(id) => {
                let peer = self.check_remove(&peers, id)?;
                self.check_audit_records(&peers, id).await?;
                let membership = self.roster.membership();
                let address = membership.membership().get_node(&id);
                let address = address.ok_or(MembershipError::NotFound)?;
                self.submit(removal(&peer, address, self.spare_of(&peer, &peers)), Leaving::Removed)
                    .await
            }
            Change::Update { id, peer_urls } => {
                let membership = self.roster.membership();
                let address = membership.membership().get_node(&id);
                let address = address.ok_or(MembershipError::NotFound)?;
                // etcd accepts any text here and can then not reach the member any more.
                if !are_valid(&peer_urls) {
                    return Err(MembershipError::InvalidUrls);
                }
                // Members that have exchanged their addresses are updated one after the other.
                if are_in_use(&peers, &peer_urls, id)
                    && !self.peers.answers_at(id, &peer_urls).await
                {
                    return Err(MembershipError::PeerUrlExists);
                }
                let address = Address { peer_urls, ..address.clone() };
                let change = ChangeMembers::SetNodes(BTreeMap::from([(id, address)]));
                self.submit(change, Leaving::BecomeLearners).await
            }
        }
    }

    /// The learner that gets the vote of a removed member in the same change.
    fn spare_of(&self, removed: &Peer, peers: &[Peer]) -> Option<u64> {
        let id = self.spares.lock().get(&removed.id).copied()?;
        let spare = peers.iter().find(|peer| peer.id == id && peer.learner)?;

        // A replacement takes the vote in a moment, so it does not leave its region for that time.
        let state = self.roster.hosts().of_member(removed.id).map(|host| host.state);
        let is_kept = state == Some(HostState::Vacant) && spare.region != removed.region;
        (!is_kept && self.is_in_sync(id)).then_some(id)
    }

    /// Waits until everything committed is applied, so that the checks see what the other members have published.
    async fn apply_committed(&self) {
        let committed = self.raft.metrics().borrow_watched().local_committed.map(|id| id.index());
        let wait = self.raft.wait(Some(Duration::from_secs(1)));
        if wait.applied_index_at_least(committed, "committed entries are applied").await.is_err() {
            tracing::debug!("a membership change is checked against an older state");
        }
    }

    /// Another task updates the roster. Without this wait, the caller and the checks of the next change could see the former members.
    async fn wait_for_roster(&self, index: u64) {
        let deadline = Instant::now() + Duration::from_secs(1);
        while self.roster.membership_index() < index && Instant::now() < deadline {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }

    async fn submit(
        &self,
        change: ChangeMembers<u64, Address>,
        leaving: Leaving,
    ) -> Result<LogId, MembershipError> {
        let retain = leaving == Leaving::BecomeLearners;
        loop {
            let error = match self.raft.change_membership(change.clone(), retain).await {
                Ok(done) => {
                    let position = type_config::to_domain(&done.log_id);
                    self.wait_for_roster(position.index).await;
                    return Ok(position);
                }
                Err(RaftError::Fatal(_)) => return Err(Unavailable::Stopped.into()),
                Err(RaftError::APIError(error)) => error,
            };
            match error {
                ClientWriteError::ForwardToLeader(_) => return Err(MembershipError::NotLeader),
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::InProgress(_)
                    | ChangeMembershipError::UncommittedLeaderLog(_),
                ) => tokio::time::sleep(Duration::from_millis(10)).await,
                ClientWriteError::ChangeMembershipError(
                    ChangeMembershipError::LearnerNotFound(_),
                ) => return Err(MembershipError::NotFound),
                ClientWriteError::ChangeMembershipError(error) => {
                    tracing::warn!(%error, "openraft rejected a membership change");
                    return Err(MembershipError::NotEnoughStarted);
                }
                ClientWriteError::LogEntryDiscarded(_)
                | ClientWriteError::PreconditionFailed(_) => {
                    return Err(Unavailable::OutcomeUnknown.into());
                }
            }
        }
    }

    /// While this member is the leader, promotes members that were added as voters as soon as they have caught up.
    /// Never returns.
    pub async fn promote_joining(&self) {
        loop {
            next_tick(TICK).await;
            if !self.raft.is_leader() {
                self.log_ends.clear();
                continue;
            }
            self.log_ends.add(self.last_index(), Instant::now());
            let membership = self.roster.membership();
            if membership.membership().get_joint_config().len() > 1 {
                self.finish_joint().await;
                continue;
            }
            let voters: BTreeSet<u64> = membership.voter_ids().collect();
            let ready = membership
                .membership()
                .nodes()
                .filter(|(id, address)| address.joining && !voters.contains(id))
                .map(|(id, _)| *id)
                .find(|id| self.is_in_sync(*id));
            let Some(id) = ready else { continue };
            let _one = self.change_lock.lock().await;
            let change = ChangeMembers::AddVoterIds(BTreeSet::from([id]));
            let time = Duration::from_secs(10);
            match tokio::time::timeout(time, self.submit(change, Leaving::BecomeLearners)).await {
                Ok(Ok(_)) => {
                    metrics::LEARNER_PROMOTIONS.inc();
                    tracing::info!(
                        member = format_args!("{id:x}"),
                        "a new member has caught up and is now a voter"
                    );
                }
                Ok(Err(error)) => {
                    metrics::LEARNER_PROMOTIONS_FAILED.inc();
                    tracing::warn!(member = format_args!("{id:x}"), %error, "a new member was not promoted");
                }
                Err(_) => metrics::LEARNER_PROMOTIONS_FAILED.inc(),
            }
        }
    }

    /// Completes a change that is stuck in the joint configuration, unless this member is making a change now.
    async fn finish_joint(&self) {
        if mutant::is_on("joint-change-stays") {
            return;
        }
        let Ok(_one) = self.change_lock.try_lock() else {
            return;
        };
        match tokio::time::timeout(Duration::from_secs(10), self.complete_joint()).await {
            Ok(Ok(Some(at))) => tracing::info!(%at, "completed a membership change"),
            Ok(Ok(None)) => {}
            Ok(Err(error)) => {
                tracing::warn!(%error, "a membership change is stuck in the joint configuration");
            }
            Err(_) => tracing::warn!("a membership change is stuck in the joint configuration"),
        }
    }
}

/// The addition of a member without a vote.
fn addition(member: NewMember) -> ChangeMembers<u64, Address> {
    let NewMember { id, name, peer_urls, learner, location } = member;
    let address =
        Address { is_planned: !name.is_empty(), name, peer_urls, joining: !learner, location };
    ChangeMembers::AddNodes(BTreeMap::from([(id, address)]))
}

/// The removal of a member from the cluster. `spare` is the learner that gets its vote in the same change.
fn removal(peer: &Peer, address: &Address, spare: Option<u64>) -> ChangeMembers<u64, Address> {
    let ids = BTreeSet::from([peer.id]);
    if !peer.voter {
        return ChangeMembers::RemoveNodes(ids);
    }
    // If this leader is lost before the second half of the change, the next one must know that the member does not
    // become a learner.
    let address =
        Address { name: peer.name.clone(), is_planned: false, joining: true, ..address.clone() };
    let mut steps = vec![ChangeMembers::SetNodes(BTreeMap::from([(peer.id, address)]))];
    steps.extend(spare.map(|spare| ChangeMembers::AddVoterIds(BTreeSet::from([spare]))));
    steps.push(ChangeMembers::RemoveVoters(ids));
    ChangeMembers::Batch(steps)
}
