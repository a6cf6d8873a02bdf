//! Handles the requests of other members. [`super::receive`] reads them from the connections.
//!
//! ```text
//!   requests            answer            one response each
//!   forwarded writes    append_writes     a message only for rejected writes
//!   snapshots           ConnectionState   a response to the header, and to the last chunk or the first failed one
//! ```
//!
//! A process that is not a member yet uses the join lane. It can only request the member list, and its admission.
//! Members also send probes there.

use std::sync::Arc;
use std::time::Duration;

use meridian_core::revision::LogId;
use meridian_record::peer::{self, Lane, RefusalCode, envelope::Body};
use meridian_record::peer::{append_response, transfer_leader_reply};
use meridian_storage::mutant;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderError, TransferLeaderRequest,
};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::audit_parts::fetch::{self, ASK_AUDIT_PART};
use crate::audit_parts::holdings::{ASK_AUDIT_HOLDINGS, Holdings};
use crate::encoding::{self, Malformed};
use crate::join;
use crate::membership::{Change, MembershipError};
use crate::network::relay;
use crate::read_index::ask_raft;
use crate::replica::Core;
use crate::replica::forwarded::{append_forwarded, refuse_all};
use crate::replica::receive::refusal;
use crate::snapshot::Incoming;
use crate::staleness::CurrentAt;
use crate::type_config::{self, SnapshotMeta, StoredMembership, TypeConfig};
use crate::unavailable::Unavailable;

/// The maximum time for a request of another member.
const REQUEST_TIMEOUT_MAX: Duration = Duration::from_secs(30);

/// Handles one request and returns the response. `cluster` is the one that the other side has named in its handshake.
pub async fn answer(core: &Arc<Core>, lane: Lane, cluster: u64, body: Body) -> Body {
    if lane == Lane::Join {
        return match body {
            Body::MemberList(_) => member_list(core, cluster),
            Body::Probe(probe) => core.answer_probe(probe),
            Body::Ask(request) if request.method == u32::from(join::ASK_ADMISSION) => {
                let answer = ask(core, request).await;
                answer.unwrap_or_else(|Failed(code, reason)| refusal(code, &reason))
            }
            _ => refusal(
                RefusalCode::UnknownQuestion,
                "only the member list and admission are available before joining",
            ),
        };
    }
    let result = match body {
        Body::Append(request) => append(core, lane, request).await,
        Body::Vote(request) => vote(core, &request, false).await,
        Body::PreVote(request) => vote(core, &request, true).await,
        Body::Transfer(request) => transfer(core, &request).await,
        Body::ReadIndex(request) => read_index(core, &request).await,
        Body::Ask(request) if request.method == u32::from(ASK_AUDIT_PART) => {
            audit_part(core, request).await
        }
        Body::Ask(request) if request.method == u32::from(ASK_AUDIT_HOLDINGS) => {
            audit_holdings(core).await
        }
        Body::Ask(request) => ask(core, request).await,
        Body::Digest(request) => Ok(digests(core, request.from_index)),
        Body::MemberList(_) => Ok(member_list(core, cluster)),
        Body::Change(request) => change(core, request).await,
        Body::Obituary(question) => Ok(leader_loss(core, question).await),
        Body::Probe(probe) => Ok(core.answer_probe(probe)),
        Body::Fitness(question) => Ok(core.answer_fitness(question).await),
        Body::Entry(request) => entry(core, &request).await,
        _ => Ok(refusal(RefusalCode::UnknownQuestion, "not a request")),
    };
    result.unwrap_or_else(|Failed(code, reason)| refusal(code, &reason))
}

struct Failed(RefusalCode, String);

impl From<Malformed> for Failed {
    fn from(error: Malformed) -> Self {
        Self(RefusalCode::UnknownQuestion, error.to_string())
    }
}

impl From<Fatal<TypeConfig>> for Failed {
    fn from(error: Fatal<TypeConfig>) -> Self {
        match error {
            Fatal::Stopped => Self(RefusalCode::Stopped, error.to_string()),
            _ => Self(RefusalCode::Fault, error.to_string()),
        }
    }
}

impl From<RaftError<TypeConfig>> for Failed {
    fn from(error: RaftError<TypeConfig>) -> Self {
        match error {
            RaftError::Fatal(fatal) => fatal.into(),
            RaftError::APIError(never) => match never {},
        }
    }
}

impl From<Unavailable> for Failed {
    fn from(error: Unavailable) -> Self {
        Self(error.to_wire(), error.to_string())
    }
}

type Answer = Result<Body, Failed>;

fn deadline(timeout_ms: u64) -> Instant {
    Instant::now() + Duration::from_millis(timeout_ms).min(REQUEST_TIMEOUT_MAX)
}

async fn append(core: &Core, lane: Lane, mut request: peer::AppendEntries) -> Answer {
    use append_response::Outcome;
    // A complete request, too, must not overtake those that wait for their content.
    if lane == Lane::Entries {
        let completed = core.relays.complete(&core.peers, &mut request).await;
        completed.map_err(|reason| Failed(RefusalCode::Fault, reason))?;
    }
    let (reserve, has_quorum) = (request.reserve, !request.without_quorum);
    let full_members = (lane == Lane::Heartbeat).then(|| std::mem::take(&mut request.full_members));
    let durable_logs = std::mem::take(&mut request.durable_logs);
    let (uncommitted_ms, no_entries_ms) = (request.uncommitted_ms, request.no_entries_ms);
    let mut request = encoding::parse_append(request)?;
    let leader = *request.vote.leader_id();
    let entries = request.entries.iter().map(|entry| &entry.log_id);
    let entries = entries.chain(&request.prev_log_id).chain(&request.leader_commit);
    core.check_leader(leader.term, entries.map(type_config::to_domain))?;
    let has_entries = !request.entries.is_empty();
    if has_entries && core.pressure.is_displaced() {
        return Err(Unavailable::DirectoryLost.into());
    }
    let no_space = has_entries && !reserve && core.pressure.rejects_entries();
    if no_space {
        // Without its entries, the request is a heartbeat: openraft still checks the vote, so that a former leader
        // learns that it has been replaced.
        request.entries.clear();
        request.prev_log_id = None;
        request.leader_commit = None;
    }
    let response = if no_space || (lane == Lane::Heartbeat && request.entries.is_empty()) {
        heartbeat(core, request).await?
    } else {
        core.raft.append_entries(request).await?
    };
    let outcome = match response {
        Ok(_) if no_space => Outcome::DiskFull(peer::Empty {}),
        // openraft accepts all entries of a request or none.
        Ok(_) => Outcome::Success(peer::Empty {}),
        Err(AppendError::Conflict { hint, .. }) => {
            Outcome::Conflict(encoding::conflict(hint.as_ref()))
        }
        Err(AppendError::HigherVote(vote)) => Outcome::HigherVote(encoding::vote(&vote)),
    };
    let recency = core.peers.recency();
    if !matches!(outcome, Outcome::HigherVote(_)) {
        core.contact.record(leader.term, has_quorum);
        if let Some(full_members) = full_members {
            core.pressure.follow_leader(&full_members, reserve);
            core.tracker.record_heartbeat(leader.voted_for, uncommitted_ms, no_entries_ms);
        }
        for log in durable_logs {
            recency.record(log.member, log.index);
        }
    }
    Ok(Body::AppendResponse(peer::AppendResponse {
        outcome: Some(outcome),
        full: no_space || core.pressure.is_full_here(),
        durable_index: if lane == Lane::Heartbeat { recency.own_index() } else { 0 },
        report: (lane == Lane::Heartbeat).then(|| core.follower_report()),
    }))
}

/// Handles a heartbeat: responds whether this member still follows the leader, without waiting for the disk.
///
/// openraft responds only when all earlier entries are on disk. A member with a busy disk would then look lost. Reads
/// on the leader wait for a quorum of these responses, so they would wait for writes.
///
/// The result is known earlier: as soon as openraft has processed the heartbeat, it has either rejected it or stored
/// the leader's vote. Therefore this function also requests the vote from openraft, and uses what arrives first.
///
/// A success on the heartbeat lane therefore says nothing about the log. A success on another lane is openraft's own
/// response and confirms the entries.
async fn heartbeat(
    core: &Core,
    request: AppendEntriesRequest<TypeConfig>,
) -> Result<AppendResult<TypeConfig>, Failed> {
    let leader = request.vote;
    if mutant::is_on("heartbeat-always-agrees") {
        let _ = core.raft.append_entries(request).await;
        return Ok(Ok(None));
    }
    let answered = core.raft.append_entries(request);
    let seen = core.raft.with_raft_state(|state| *state.vote_ref());
    tokio::pin!(answered, seen);
    // This order matters: the heartbeat must be in openraft's queue before the request for the vote.
    tokio::select! {
        biased;
        response = &mut answered => {
            // The request for the vote may already be sent, and openraft logs an error if its response is not received.
            let _ = seen.await;
            Ok(response?)
        }
        vote = &mut seen => {
            let vote = vote?;
            if vote == leader {
                Ok(Ok(None))
            } else {
                Ok(Err(AppendError::HigherVote(vote)))
            }
        }
    }
}

async fn vote(core: &Core, request: &peer::VoteRequest, pre: bool) -> Answer {
    let request = encoding::parse_vote_request(request, core.log.vote())?;
    let may_vote = core.may_vote_for(type_config::to_domain_or_zero(request.last_log_id.as_ref()));
    if pre || !may_vote {
        // A pre-vote does not change the state of this member. A member that abstains handles every vote request as a
        // pre-vote and never grants it.
        let mut response = core.raft.pre_vote(request).await?;
        response.vote_granted &= may_vote;
        let response = encoding::vote_response(&response);
        return Ok(if pre {
            Body::PreVoteResponse(response)
        } else {
            Body::VoteResponse(response)
        });
    }
    let response = core.raft.vote(request).await?;
    Ok(Body::VoteResponse(encoding::vote_response(&response)))
}

async fn transfer(core: &Core, request: &peer::TransferLeader) -> Answer {
    use transfer_leader_reply::Outcome;
    if request.to == core.id() && (!core.may_campaign() || core.probation.is_on()) {
        let reason = "this member cannot become the leader now".into();
        return Err(Failed(RefusalCode::Fault, reason));
    }
    // The leader appends nothing while it transfers leadership. So if this member has later entries, the request was
    // delayed, the leader has continued, and a campaign would only interrupt it.
    if core.last_log_id() > encoding::parse_log_id(request.last_log_id.as_ref()) {
        let reason = "the leader has continued since it sent the request".into();
        return Err(Failed(RefusalCode::Fault, reason));
    }
    let request = TransferLeaderRequest::new(
        encoding::parse_vote(request.from_leader.as_ref())?,
        request.to,
        core.entry_to_await(encoding::parse_log_id(request.last_log_id.as_ref())),
    );
    // openraft waits until the last entry is on disk. The leader does not wait for ever, and a campaign after it has
    // continued would fail.
    let campaign = core.raft.handle_transfer_leader(request);
    let Ok(outcome) = tokio::time::timeout(core.changes.campaign_delay_max(), campaign).await
    else {
        let reason = "this member could not write the last entries to its disk in time".into();
        return Err(Failed(RefusalCode::Fault, reason));
    };
    let outcome = match outcome? {
        Ok(()) => Outcome::Ok(peer::Empty {}),
        Err(TransferLeaderError::VoteChanged { expected, actual }) => {
            Outcome::VoteChanged(peer::VoteChanged {
                expected: Some(encoding::vote(&expected)),
                actual: Some(encoding::vote(&actual)),
            })
        }
        Err(TransferLeaderError::LogNotFlushed { expected, actual }) => {
            Outcome::LogNotFlushed(peer::LogNotFlushed {
                expected: encoding::log_id(expected.as_ref()),
                actual: encoding::log_id(actual.as_ref()),
            })
        }
    };
    Ok(Body::TransferReply(peer::TransferLeaderReply { outcome: Some(outcome) }))
}

/// Returns the read index. Only the leader does this: otherwise members could forward the request to each other in a
/// cycle.
async fn read_index(core: &Core, request: &peer::ReadIndex) -> Answer {
    if !core.leadership.borrow().is_local {
        return Err(Unavailable::NotLeader.into());
    }
    let started_at = CurrentAt::now();
    let deadline = deadline(request.timeout_ms);
    let position = if request.at_once {
        ask_raft(&core.raft, deadline).await?
    } else {
        core.read_index.position(deadline).await?
    };
    if core.read_index.has_applied(position) {
        // The round also confirms the state of the leader, which therefore rarely needs rounds of its own.
        core.staleness.confirm(started_at);
    }
    let LogId { term, index } = position;
    let log_id = Some(peer::LogId { term, index });
    Ok(Body::ReadIndexReply(peer::ReadIndexReply { round: request.round, log_id }))
}

/// Passes a query to the delegate: the code above this crate that answers requests of other members.
async fn ask(core: &Core, request: peer::Ask) -> Answer {
    let method = u16::try_from(request.method).map_err(|_| Malformed("method"))?;
    if request.leader_only && !core.leadership.borrow().is_local {
        return Err(Unavailable::NotLeader.into());
    }
    let body = core.answer_request(method, request.body, deadline(request.timeout_ms)).await?;
    Ok(Body::AskReply(peer::AskReply { body }))
}

async fn audit_part(core: &Core, request: peer::Ask) -> Answer {
    let piece = fetch::answer(&core.store, &core.snapshots, &core.machine, request.body).await;
    let piece = piece.map_err(|fault| Failed(RefusalCode::Fault, fault.to_string()))?;
    Ok(Body::AskReply(peer::AskReply { body: piece.ok_or(Malformed("request for a part"))? }))
}

async fn audit_holdings(core: &Core) -> Answer {
    let held = Holdings::of(&core.store).await;
    let held = held.map_err(|fault| Failed(RefusalCode::Fault, fault.to_string()))?;
    Ok(Body::AskReply(peer::AskReply { body: held.to_bytes() }))
}

fn digests(core: &Core, from_index: u64) -> Body {
    let digests = core
        .store
        .digests()
        .iter()
        .filter(|digest| digest.applied.index >= from_index)
        .map(|digest| peer::DigestAt { index: digest.applied.index, digest: digest.hash })
        .collect();
    let unix_ms = core.clocks.own_ms();
    let replicated_index = crate::replicated::index_at_leader(&core.raft);
    Body::DigestReply(peer::DigestReply { digests, unix_ms, replicated_index })
}

fn member_list(core: &Core, asking_cluster: u64) -> Body {
    let roster = core.peers.roster();
    // A member that recovers its log can use a leader that waits for a quorum. For all others, such a cluster has no leader.
    let leader = if asking_cluster == roster.identity().cluster_id {
        core.leadership.borrow().leader
    } else {
        core.member_state.borrow().leader
    };
    let membership = roster.membership();
    let log_id = membership.log_id().as_ref().map(type_config::to_domain);
    Body::MemberListReply(peer::MemberList {
        cluster_id: roster.identity().cluster_id,
        membership: Some(encoding::membership(log_id, membership.membership())),
        leader_id: leader.unwrap_or_default(),
        empty: None,
    })
}

async fn change(core: &Core, request: peer::MembershipChange) -> Answer {
    let deadline = deadline(request.timeout_ms);
    let change = Change::from_wire(request).ok_or(Malformed("change"))?;
    let reply = match core.changes.make(change, deadline).await {
        Ok(at) => {
            peer::MembershipChangeReply { log_id: Some(encoding::domain_log_id(at)), refusal: 0 }
        }
        Err(MembershipError::Unavailable(error)) => return Err(error.into()),
        Err(error) => peer::MembershipChangeReply { log_id: None, refusal: error.to_wire() },
    };
    Ok(Body::ChangeReply(reply))
}

/// Reports whether the leader is lost, as seen from this member.
async fn leader_loss(core: &Core, question: peer::Obituary) -> Body {
    let is_gone = core.is_leader_lost(question).await;
    let last_log_id = is_gone.then(|| encoding::domain_log_id(core.last_log_id()));
    Body::ObituaryReply(peer::ObituaryReply { gone: is_gone, last_log_id })
}

/// Returns an entry of this member's log, for a member whose own copy is damaged, or several ones for a learner in the same
/// region.
async fn entry(core: &Core, request: &peer::EntryRequest) -> Answer {
    let log_id = encoding::parse_log_id(request.log_id.as_ref());
    if request.last.is_some() {
        let last = encoding::parse_log_id(request.last.as_ref());
        let found = relay::entries(&core.log, log_id, last, deadline(request.timeout_ms)).await;
        let found = found.map_err(|reason| Failed(RefusalCode::Fault, reason))?;
        return Ok(Body::EntryReply(found));
    }
    let read = core.log.entry(log_id).await;
    let found = read.map_err(|error| Failed(RefusalCode::Fault, error.to_string()))?;
    let entry = found.map(|entry| peer::LogEntry {
        log_id: Some(encoding::domain_log_id(entry.log_id)),
        kind: u32::from(entry.kind as u8),
        payload: entry.payload,
    });
    Ok(Body::EntryReply(peer::EntryReply { entry, following: vec![] }))
}

/// Appends writes that another member forwarded to this member as the leader. Reports rejected writes through `push`.
pub async fn append_writes(
    core: &Arc<Core>,
    from: u64,
    writes: peer::Propose,
    push: &mpsc::Sender<Body>,
) {
    let push = push.clone();
    let refuse = move |rejected: peer::ProposeRefused| {
        if push.try_send(Body::ProposeRefused(rejected)).is_err() {
            tracing::debug!(
                from = format_args!("{from:x}"),
                "could not notify a member of its rejected writes"
            );
        }
    };
    append_forwarded(core, writes, refuse).await;
}

/// Rejects the writes of a member that was removed from the cluster. It keeps them until it knows that, and then fails them.
pub fn refuse_writes(writes: &peer::Propose, push: &mpsc::Sender<Body>) {
    let rejected = refuse_all(writes, RefusalCode::NotLeader);
    if push.try_send(Body::ProposeRefused(rejected)).is_err() {
        tracing::debug!("could not notify a removed member of its rejected writes");
    }
}

/// The state of a connection that is kept between frames: the snapshot that is being received.
pub struct ConnectionState {
    member: u64,
    lane: Lane,
    snapshot: Option<Transfer>,
    /// The last transfer that failed, and the reason. More of its chunks may be on their way.
    failed: Option<(u64, String)>,
}

struct Transfer {
    id: u64,
    header: peer::SnapshotHeader,
    incoming: Incoming,
}

impl ConnectionState {
    /// The state of a new connection.
    pub fn new(member: u64, lane: Lane) -> Self {
        Self { member, lane, snapshot: None, failed: None }
    }

    /// Handles the header of a snapshot from the leader.
    pub async fn begin_snapshot(&mut self, core: &Core, header: peer::SnapshotHeader) -> Body {
        let id = header.transfer;
        if self.lane != Lane::Snapshot {
            return snapshot_reply(id, Err("snapshots must be sent on the snapshot lane".into()));
        }
        // Tells a former leader that it has been replaced before it sends the whole snapshot.
        match encoding::parse_vote(header.vote.as_ref()) {
            Ok(vote) if vote.leader_id().term < core.leadership.borrow().term => {
                let newer =
                    core.raft.with_raft_state(|state| encoding::vote(state.vote_ref())).await;
                return snapshot_reply(id, newer.map(Some).map_err(|error| error.to_string()));
            }
            Ok(_) => {}
            Err(error) => return snapshot_reply(id, Err(error.to_string())),
        }
        match core.snapshots.receive(header.bytes).await {
            Ok(incoming) => {
                let bytes = header.bytes;
                tracing::info!(
                    from = format_args!("{:x}", self.member),
                    bytes,
                    "receiving a snapshot"
                );
                self.snapshot = Some(Transfer { id, header, incoming });
                snapshot_reply(id, Ok(None))
            }
            Err(error) => snapshot_reply(id, Err(error.to_string())),
        }
    }

    /// Handles a chunk of a snapshot. The last chunk has a response, and so has a chunk that cannot be stored: then the
    /// leader does not have to send the rest.
    pub async fn receive_chunk(&mut self, core: &Core, chunk: peer::SnapshotChunk) -> Option<Body> {
        let id = chunk.transfer;
        let Some(mut transfer) = self.snapshot.take_if(|transfer| transfer.id == id) else {
            return chunk.last.then(|| snapshot_reply(id, Err(self.failure(id))));
        };
        match transfer.incoming.append(chunk.offset, chunk.data).await {
            Ok(incoming) => transfer.incoming = incoming,
            Err(fault) => {
                tracing::warn!(
                    from = format_args!("{:x}", self.member),
                    error = %fault,
                    "could not store a snapshot"
                );
                self.failed = Some((id, fault.to_string()));
                return Some(snapshot_reply(id, Err(fault.to_string())));
            }
        }
        if !chunk.last {
            self.snapshot = Some(transfer);
            return None;
        }
        let installed = install(core, transfer).await;
        Some(snapshot_reply(id, installed.map(Some)))
    }

    /// Why a transfer does not continue.
    fn failure(&self, id: u64) -> String {
        let failed = self.failed.as_ref().filter(|(failed, _)| *failed == id);
        failed.map_or_else(|| "no such transfer".into(), |(_, reason)| reason.clone())
    }
}

async fn install(core: &Core, transfer: Transfer) -> Result<peer::Vote, String> {
    let vote = encoding::parse_vote(transfer.header.vote.as_ref()).map_err(|e| e.to_string())?;
    let membership = transfer.header.membership.unwrap_or_default();
    let (at, membership) = encoding::parse_membership(&membership).map_err(|e| e.to_string())?;
    let at = at.and_then(type_config::to_raft);
    let meta = SnapshotMeta {
        last_log_id: encoding::parse_raft_log_id(transfer.header.last_log_id.as_ref()),
        last_membership: StoredMembership::new(at, membership),
    };
    // A snapshot with a name would be loaded at the next start.
    let last = meta.last_log_id.iter().map(type_config::to_domain);
    core.check_leader(vote.leader_id().term, last).map_err(Unavailable::hint)?;
    let data = transfer.incoming.finish().await.map_err(|fault| fault.to_string())?;
    if type_config::to_raft(data.applied()) != meta.last_log_id {
        return Err("the snapshot does not match its header".into());
    }
    let snapshot = openraft::Snapshot { meta, snapshot: data };
    let response =
        core.raft.install_full_snapshot(vote, snapshot).await.map_err(|error| error.to_string())?;
    Ok(encoding::vote(&response.vote))
}

fn snapshot_reply(transfer: u64, result: Result<Option<peer::Vote>, String>) -> Body {
    let (vote, error) = match result {
        Ok(vote) => (vote, String::new()),
        Err(error) => (None, error),
    };
    Body::SnapshotReply(peer::SnapshotReply { transfer, vote, error })
}
