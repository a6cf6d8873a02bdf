//! Sends openraft's requests on the lanes.
//!
//! Requests with entries are as large as the log reader allows. Entries that arrive before the next request form a batch:
//! see [`super::pipeline`]. Every request has a deadline.
//!
//! openraft treats a member that reports a full disk like an unreachable one and pauses before it tries again.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::Stream;
use meridian_record::peer::envelope::Body;
use meridian_record::peer::{self, Lane, append_response, transfer_leader_reply};
use meridian_storage::mutant;
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{
    NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable,
};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderError,
    TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::{OptionalSend, RaftNetworkV2};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::encoding::{self, Malformed};
use crate::leadership::QuorumLoss;
use crate::log_retention::LogRetention;
use crate::network::connection::{CallError, Connection, TRANSFER_TIME_MAX};
use crate::network::lanes::{Link, Peers};
use crate::network::relay::Relays;
use crate::network::round_trip::Samples;
use crate::network::{announcements, pipeline, traffic};
use crate::pressure::DiskPressure;
use crate::progress::Tracker;
use crate::runtime;
use crate::snapshot::{self, Snapshot, SnapshotData, Snapshots};
use crate::type_config::{self, Address, RaftLogId, TypeConfig, Vote};

type RpcError = RPCError<TypeConfig>;
type Appended = Result<AppendResult<TypeConfig>, RpcError>;

/// Longer than a learner waits for its source ([`super::relay`]), so that its refusal is heard.
const PATIENCE_MIN: Duration = Duration::from_secs(2);
/// For so many election timeouts, a new leader repeats small requests early.
const EARLY_TIMEOUTS: u32 = 4;
/// The content of such a request, in bytes. Larger ones would congest a slow link.
const EARLY_BYTES_MAX: usize = 64 * 1024;
/// The timeout for the announcement of a snapshot.
const HEADER_TIMEOUT: Duration = Duration::from_secs(10);
/// The base timeout for installing a snapshot; more is added for its size.
const INSTALL_TIMEOUT: Duration = Duration::from_mins(1);
/// The assumed minimum speed of installing a snapshot.
const INSTALL_BYTES_PER_SECOND: u64 = 10 * 1024 * 1024;
/// The size of a snapshot chunk, in bytes.
const CHUNK_BYTES: usize = 1024 * 1024;

/// Creates a [`Sender`] for each member and lane.
#[derive(Clone)]
pub struct Senders {
    pub peers: Arc<Peers>,
    pub snapshots: Snapshots,
    pub pressure: Arc<DiskPressure>,
    pub retention: Arc<LogRetention>,
    pub relays: Arc<Relays>,
    pub quorum_loss: QuorumLoss,
    pub(crate) tracker: Arc<Tracker>,
    pub election_timeout: Duration,
}

/// Sends requests to one member on one lane.
pub struct Sender {
    shared: Senders,
    link: Arc<Link>,
    lane: Lane,
    /// openraft creates new senders for each term and membership.
    created_at: Instant,
    /// When the last heartbeat to a learner was sent.
    paced_at: Mutex<Option<Instant>>,
    /// The durations of the last heartbeats to a learner.
    round_trips: Mutex<Samples>,
}

impl RaftNetworkFactory<TypeConfig> for Senders {
    type Network = Sender;

    async fn new_client(&mut self, target: u64, node: &Address) -> Sender {
        self.sender(target, node, Lane::Entries)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Address) -> Sender {
        self.sender(target, node, Lane::Heartbeat)
    }

    async fn new_snapshot_client(&mut self, target: u64, node: &Address) -> Sender {
        self.sender(target, node, Lane::Snapshot)
    }
}

impl Senders {
    fn sender(&self, target: u64, node: &Address, lane: Lane) -> Sender {
        let link = self.peers.link(target, &node.peer_urls);
        Sender {
            shared: self.clone(),
            link,
            lane,
            created_at: Instant::now(),
            paced_at: Mutex::default(),
            round_trips: Mutex::default(),
        }
    }
}

impl Sender {
    async fn call(&self, lane: Lane, body: Body, time: Duration) -> Result<Body, CallError> {
        self.shared.peers.call(&self.link, lane, body, Instant::now() + time).await
    }

    fn failed(&self, action: RPCTypes, time: Duration, error: &CallError) -> RpcError {
        match error {
            // openraft waits before it tries again.
            CallError::NotSent(_) => RPCError::Unreachable(Unreachable::from_string(error)),
            CallError::Lost | CallError::Refused(_) => {
                RPCError::Network(NetworkError::from_string(error))
            }
            CallError::TimedOut => RPCError::Timeout(Timeout {
                action,
                id: self.shared.peers.roster().identity().member_id,
                target: self.link.id,
                timeout: time,
            }),
        }
    }

    async fn request_vote(
        &self,
        body: Body,
        option: &RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        // openraft's own timeout for this request: a shorter one would only lose the answers of distant members.
        let time = option.hard_ttl();
        match self.call(Lane::Heartbeat, body, time).await {
            Ok(Body::PreVoteResponse(response) | Body::VoteResponse(response)) => {
                encoding::parse_vote_response(&response).map_err(|e| malformed(&e))
            }
            Ok(_) => Err(malformed(&Malformed("response to a vote request"))),
            Err(error) => Err(self.failed(RPCTypes::Vote, time, &error)),
        }
    }
}

/// The message that announces a snapshot of `bytes` bytes.
fn snapshot_header(
    vote: &Vote,
    snapshot: &Snapshot,
    bytes: u64,
    transfer: u64,
) -> peer::SnapshotHeader {
    let membership = &snapshot.meta.last_membership;
    peer::SnapshotHeader {
        vote: Some(encoding::vote(vote)),
        last_log_id: encoding::log_id(snapshot.meta.last_log_id.as_ref()),
        membership: Some(encoding::membership(
            membership.log_id().as_ref().map(type_config::to_domain),
            membership.membership(),
        )),
        bytes,
        transfer,
    }
}

/// Decodes the answer to a request with the entries after `previous`, up to `end`.
fn parse_outcome(
    outcome: Option<append_response::Outcome>,
    previous: Option<RaftLogId>,
    end: Option<RaftLogId>,
) -> Appended {
    use append_response::Outcome;
    let invalid = || malformed(&Malformed("response to entries"));
    match outcome.ok_or_else(invalid)? {
        Outcome::Success(_) => Ok(Ok(end)),
        Outcome::Partial(partial) => Ok(Ok(encoding::parse_raft_log_id(partial.matching.as_ref()))),
        Outcome::Conflict(conflict) => {
            let log_id = previous.ok_or_else(invalid)?;
            Ok(Err(AppendError::Conflict { log_id, hint: encoding::parse_conflict(&conflict) }))
        }
        Outcome::HigherVote(vote) => {
            let vote = encoding::parse_vote(Some(&vote)).map_err(|error| malformed(&error))?;
            Ok(Err(AppendError::HigherVote(vote)))
        }
        Outcome::DiskFull(_) => {
            Err(RPCError::Unreachable(Unreachable::from_string("the member's disk is full")))
        }
    }
}

fn malformed(error: &Malformed) -> RpcError {
    RPCError::Unreachable(Unreachable::new(error))
}

impl RaftNetworkV2<TypeConfig> for Sender {
    type SnapshotData = SnapshotData;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        option: RPCOption,
    ) -> Appended {
        let connection = self.connect().await?;
        self.append(&connection, request, &option).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RpcError>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let sender: &'s Self = self;
        Box::pin(async move {
            // Requests that each waited for the connection could overtake one another.
            let connection = sender.connect().await?;
            let send = move |request| {
                let (connection, option) = (connection.clone(), option.clone());
                async move { sender.append(&connection, request, &option).await }
            };
            // Heartbeats confirm reads, so none of them may wait.
            let requests: BoxStream<'s, _> = match sender.lane {
                Lane::Entries => Box::pin(announcements::joined(requests, sender.link.id)),
                _ => Box::pin(requests),
            };
            let is_distant = || sender.link.is_distant();
            let results = pipeline::results(requests, is_distant, send);
            let results: BoxStream<'s, Appended> = Box::pin(results);
            Ok(results)
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.request_vote(Body::Vote(encoding::vote_request(&request)), &option).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        self.request_vote(Body::PreVote(encoding::vote_request(&request)), &option).await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        tokio::select! {
            biased;
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = self.send_snapshot(vote, snapshot) => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        // openraft's own timeout for this request: a shorter one would only lose the answers of distant members.
        let time = option.hard_ttl();
        let body = Body::Transfer(peer::TransferLeader {
            from_leader: Some(encoding::vote(request.from_leader())),
            to: *request.to_node_id(),
            last_log_id: encoding::log_id(request.last_log_id()),
        });
        let reply = match self.call(Lane::Heartbeat, body, time).await {
            Ok(Body::TransferReply(reply)) => reply,
            Ok(_) => return Err(malformed(&Malformed("response to a leadership transfer"))),
            Err(error) => return Err(self.failed(RPCTypes::TransferLeader, time, &error)),
        };
        match reply.outcome {
            Some(transfer_leader_reply::Outcome::Ok(_)) => Ok(Ok(())),
            Some(transfer_leader_reply::Outcome::VoteChanged(votes)) => {
                let parse = |vote: Option<&peer::Vote>| {
                    encoding::parse_vote(vote).map_err(|error| malformed(&error))
                };
                Ok(Err(TransferLeaderError::VoteChanged {
                    expected: parse(votes.expected.as_ref())?,
                    actual: parse(votes.actual.as_ref())?,
                }))
            }
            Some(transfer_leader_reply::Outcome::LogNotFlushed(logs)) => {
                Ok(Err(TransferLeaderError::LogNotFlushed {
                    expected: encoding::parse_raft_log_id(logs.expected.as_ref()),
                    actual: encoding::parse_raft_log_id(logs.actual.as_ref()),
                }))
            }
            None => Err(malformed(&Malformed("response to a leadership transfer"))),
        }
    }
}

impl Sender {
    /// Rejects requests of openraft that would damage the log of the other member.
    fn check(request: &AppendEntriesRequest<TypeConfig>) -> Result<(), RpcError> {
        let prev_fits = match (&request.prev_log_id, request.entries.first()) {
            (_, None) => true,
            (None, Some(first)) => first.log_id.index() == 0,
            (Some(prev), Some(first)) => first.log_id.index() == prev.index() + 1,
        };
        if !prev_fits {
            // openraft checks this in debug builds only; such entries would corrupt the other member's log.
            tracing::error!("the log returned entries that are not consecutive; they are not sent");
            return Err(malformed(&Malformed("order of entries")));
        }
        Ok(())
    }

    fn is_for_learner(&self) -> bool {
        !self.shared.peers.roster().membership().voter_ids().any(|id| id == self.link.id)
    }

    /// How long a heartbeat waits for its answer, or entries for any progress. A voter must get its
    /// next heartbeat before it begins an election.
    fn patience(&self) -> Duration {
        let (election_timeout, round_trip) = (self.shared.election_timeout, self.link.round_trip());
        if self.lane == Lane::Heartbeat && !self.is_for_learner() {
            (election_timeout / 2).max(round_trip * 2)
        } else {
            ((election_timeout + round_trip) * 4).max(PATIENCE_MIN)
        }
    }

    /// The patience for these entries. Writes have already waited for the election, so a request
    /// that is lost just after it must not cost them several further timeouts.
    fn patience_for(&self, message: &peer::AppendEntries) -> Duration {
        let election_timeout = self.shared.election_timeout;
        let is_early = self.created_at.elapsed() < election_timeout * EARLY_TIMEOUTS
            && message.content_from == 0
            && message.entries.iter().map(|it| it.payload.len()).sum::<usize>() <= EARLY_BYTES_MAX;
        if is_early { election_timeout + self.link.round_trip() * 2 } else { self.patience() }
    }

    async fn connect(&self) -> Result<Arc<Connection>, RpcError> {
        if self.lane == Lane::Heartbeat && self.shared.tracker.is_silent() && !self.is_for_learner()
        {
            return Err(self.append_failed(&CallError::NotSent("this leader gives way".into())));
        }

        let deadline = Instant::now() + self.patience();
        let connection = self.shared.peers.connection(&self.link, self.lane, deadline).await;
        connection.map_err(|error| self.append_failed(&error))
    }

    fn append_failed(&self, error: &CallError) -> RpcError {
        traffic::failed(self.link.id);
        if self.lane == Lane::Heartbeat {
            crate::metrics::HEARTBEAT_SEND_FAILURES.inc();
        }
        self.failed(RPCTypes::AppendEntries, self.patience(), error)
    }

    fn record_heartbeat(&self, duration: Duration) {
        traffic::round_trip(self.link.id, duration.as_secs_f64());
        if self.is_for_learner() {
            let mut round_trips = self.round_trips.lock();
            round_trips.add(duration);
            self.link.set_round_trip(round_trips.shortest());
        }
    }

    /// Delays a heartbeat to a learner; openraft skips those that are due meanwhile. It sends one to all members for each round of
    /// linearizable reads, but a learner confirms no reads and begins no elections. It learns of commits on the lane of entries.
    async fn pace_learner(&self) {
        let last = *self.paced_at.lock();
        if let Some(last) = last {
            // The last round trip is a part of the pause.
            tokio::time::sleep_until(last + self.shared.election_timeout / 5).await;
        }
        *self.paced_at.lock() = Some(Instant::now());
    }

    async fn append(
        &self,
        connection: &Connection,
        request: AppendEntriesRequest<TypeConfig>,
        option: &RPCOption,
    ) -> Appended {
        let heartbeat = self.lane == Lane::Heartbeat;
        let mut time = self.patience();
        if mutant::is_on("heartbeats-not-awaited") && heartbeat {
            time = option.hard_ttl();
        }
        if heartbeat && self.is_for_learner() {
            self.pace_learner().await;
        }

        Self::check(&request)?;
        let last = type_config::to_domain_or_zero(request.prev_log_id.as_ref());
        let has_entries = !heartbeat && !request.entries.is_empty();
        if has_entries && !self.shared.retention.serves(last.index) {
            // openraft purges the entries after this error, and sends the snapshot.
            let reason = "the member is so far behind that it gets the snapshot";
            return Err(RPCError::Network(NetworkError::from_string(reason)));
        }

        let previous = request.prev_log_id;
        let end = request.entries.last().map(|entry| entry.log_id).or(previous);
        let started = Instant::now();
        let pressure = &self.shared.pressure;
        let mut message = encoding::append(request, pressure.accepts_urgent_only());
        message.without_quorum = self.shared.quorum_loss.is_known();
        if heartbeat {
            message.full_members = pressure.full_members().into_iter().collect();
            message.durable_logs = self.shared.peers.recency().of_voters();
            self.shared.tracker.inform(self.link.id, &mut message);
        }
        let (peers, relays) = (&self.shared.peers, &self.shared.relays);
        let is_short = !heartbeat && relays.shorten(peers, self.link.id, &mut message);

        let answer = if heartbeat {
            connection.call(Body::Append(message), started + time).await
        } else {
            let patience = self.patience_for(&message);
            connection.transfer(Body::Append(message), patience).await
        };
        let response = match answer {
            Ok(Body::AppendResponse(response)) => response,
            Ok(_) => return Err(malformed(&Malformed("response to entries"))),
            Err(error) => {
                // After a cut, the members of a region need their shared stream most.
                if is_short && matches!(error, CallError::Refused(_)) {
                    relays.failed(self.link.id);
                }
                return Err(self.append_failed(&error));
            }
        };

        if heartbeat {
            self.record_heartbeat(started.elapsed());
            peers.recency().record(self.link.id, response.durable_index);
            self.shared.tracker.record_report(self.link.id, response.report.unwrap_or_default());
        }
        self.shared.pressure.record(self.link.id, response.full);
        parse_outcome(response.outcome, previous, end)
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let failed = |error: CallError| {
            StreamingError::from(self.failed(RPCTypes::InstallSnapshot, HEADER_TIMEOUT, &error))
        };
        let unreachable =
            |reason: String| StreamingError::Unreachable(Unreachable::from_string(reason));
        let opened = self.shared.snapshots.outgoing(&snapshot.snapshot).await;
        let outgoing = opened.map_err(|fault| unreachable(fault.to_string()))?;
        let bytes = outgoing.size();
        let transfer = runtime::random();
        let header = snapshot_header(&vote, &snapshot, bytes, transfer);
        tracing::info!(to = format_args!("{:x}", self.link.id), bytes, "sending a snapshot");
        // Chunks have no responses, so nothing else would notice that they are lost.
        self.shared.peers.doubt(&self.link);
        let deadline = Instant::now() + HEADER_TIMEOUT;
        let connection = self
            .shared
            .peers
            .connection(&self.link, Lane::Snapshot, deadline)
            .await
            .map_err(failed)?;
        // Nothing watches this lane between transfers, so its connection may be dead.
        let reply = connection.call(Body::SnapshotHeader(header), deadline).await;
        let reply = reply.inspect_err(|_| connection.end()).map_err(failed)?;
        if let Some(done) = self.snapshot_reply(reply)? {
            return Ok(done);
        }
        // All chunks belong to one request, because a chunk that cannot be stored is answered at once.
        let mut request = connection.open_request().map_err(failed)?;
        let mut offset = 0;
        loop {
            let file = outgoing.clone();
            let data = snapshot::run_blocking(move || file.read(offset, CHUNK_BYTES))
                .await
                .map_err(|fault| unreachable(fault.to_string()))?;
            let next = offset + data.len() as u64;
            let last = next >= bytes || data.is_empty();
            let chunk = peer::SnapshotChunk { transfer, offset, data, last };
            let body = Body::SnapshotChunk(chunk);
            request.send(body, Instant::now() + TRANSFER_TIME_MAX).await.map_err(failed)?;
            if last {
                let time = INSTALL_TIMEOUT + Duration::from_secs(bytes / INSTALL_BYTES_PER_SECOND);
                let reply = request.response(Instant::now() + time).await.map_err(failed)?;
                return self
                    .snapshot_reply(reply)?
                    .ok_or_else(|| unreachable("the member did not install the snapshot".into()));
            }
            if let Some(reply) = request.early_response().map_err(failed)? {
                return self
                    .snapshot_reply(reply)?
                    .ok_or_else(|| unreachable("the member ended the transfer".into()));
            }
            offset = next;
        }
    }

    /// Decodes the response to a snapshot message: `Some` if the transfer is complete, `None` if it continues.
    fn snapshot_reply(
        &self,
        reply: Body,
    ) -> Result<Option<SnapshotResponse<TypeConfig>>, StreamingError<TypeConfig>> {
        let Body::SnapshotReply(reply) = reply else {
            return Err(malformed(&Malformed("response to a snapshot")).into());
        };
        if !reply.error.is_empty() {
            tracing::warn!(
                to = format_args!("{:x}", self.link.id),
                error = reply.error,
                "a member rejected a snapshot"
            );
            return Err(StreamingError::Unreachable(Unreachable::from_string(reply.error)));
        }
        if reply.vote.is_none() {
            return Ok(None);
        }
        let vote = encoding::parse_vote(reply.vote.as_ref()).map_err(|e| malformed(&e))?;
        Ok(Some(SnapshotResponse::new(vote)))
    }
}
