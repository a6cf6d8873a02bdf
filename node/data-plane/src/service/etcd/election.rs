//! The service Election: elects one leader per name, and notifies observers about it.
//!
//! The first key of the queue is the leader, and its value is the leader's proclamation. Requests of a leader are
//! guarded by the `create_revision` of its key, so they fail after it was replaced.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;
use futures::Stream;
use meridian_member::authn::Requester;
use meridian_member::status::{EtcdError, Failure, RequestError};
use meridian_storage::store::Tenant;
use meridian_storage::watch::Filters;
use meridian_store::access::Action;
use meridian_store::key::{KeyRange, Space};
use meridian_store::kv::{KeyValue, Put};
use meridian_store::revision::Revision;
use meridian_store::txn::Op;
use meridian_store_proto::etcdserverpb::ResponseHeader;
use meridian_store_proto::mvccpb;
use meridian_store_proto::v3electionpb::{
    CampaignRequest, CampaignResponse, LeaderKey, LeaderRequest, LeaderResponse, ProclaimRequest,
    ProclaimResponse, ResignRequest, ResignResponse, election_server,
};
use tonic::{Request, Response, Status};

use crate::service::Answer;
use crate::service::etcd::lock_queue::{LockQueue, first_local, queue_range};
use crate::service::etcd::notifier::ChangeNotifier;

pub struct Election {
    lock_queue: LockQueue,
}

impl Election {
    /// Creates the service from the shared implementation of locks and elections.
    pub fn new(lock_queue: LockQueue) -> Self {
        Self { lock_queue }
    }

    fn header(&self, revision: Revision) -> Option<ResponseHeader> {
        Some(self.lock_queue.pipeline.header(revision))
    }

    async fn run_campaign(
        &self,
        request: Request<CampaignRequest>,
    ) -> Result<CampaignResponse, RequestError> {
        let mut call = self.lock_queue.start_call(&request)?;
        let CampaignRequest { name, lease, value } = request.into_inner();
        let lease = call.lease(lease).await?;
        let entry = call.join(&name, lease, value.clone()).await?;
        if entry.before.as_ref().is_some_and(|kv| kv.value != value) {
            let put = put_with_lease(&entry.key, value, lease);
            call.change(&entry.key, entry.create_revision, put)
                .await?
                .ok_or(EtcdError::ElectionNotLeader)?;
        }
        call.wait(&name, &entry, EtcdError::ElectionNotLeader).await?;
        let (key, rev) = (entry.key, entry.create_revision);
        let leader = Some(LeaderKey { name, key, rev, lease });
        Ok(CampaignResponse { header: self.header(entry.revision), leader })
    }

    async fn run_proclaim(
        &self,
        request: Request<ProclaimRequest>,
    ) -> Result<ProclaimResponse, RequestError> {
        let mut call = self.lock_queue.start_call(&request)?;
        let ProclaimRequest { leader, value } = request.into_inner();
        let LeaderKey { key, rev, lease, .. } = leader.ok_or(EtcdError::ElectionLeaderMissing)?;
        let lease = call.lease(lease).await?;
        let revision_if_leader = call.change(&key, rev, put_with_lease(&key, value, lease)).await?;
        let revision = revision_if_leader.ok_or(EtcdError::ElectionNotLeader)?;
        Ok(ProclaimResponse { header: self.header(revision) })
    }

    async fn run_leader(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<LeaderResponse, RequestError> {
        let call = self.lock_queue.start_call(&request)?;
        let (leader, revision) = call.first(&request.into_inner().name).await?;
        let kv = Some(wire(leader.ok_or(EtcdError::ElectionNoLeader)?));
        Ok(LeaderResponse { header: self.header(revision), kv })
    }

    async fn run_resign(
        &self,
        request: Request<ResignRequest>,
    ) -> Result<ResignResponse, RequestError> {
        let call = self.lock_queue.start_call(&request)?;
        let LeaderKey { key, rev, .. } =
            request.into_inner().leader.ok_or(EtcdError::ElectionLeaderMissing)?;
        let range = KeyRange::single(key.clone());
        let delete = Op::delete(Space::RAW, range);
        let revision = match call.change(&key, rev, delete).await? {
            Some(revision) => revision,
            // It was not the leader, so there is nothing to do.
            None => call.tenant().await?.root().revision(),
        };
        Ok(ResignResponse { header: self.header(revision) })
    }

    async fn observation(
        &self,
        request: Request<LeaderRequest>,
    ) -> Result<Observation, RequestError> {
        let call = self.lock_queue.start_call(&request)?;
        let name = request.into_inner().name;
        let tenant = call.tenant().await?;
        let notifier =
            ChangeNotifier::open(&self.lock_queue, &tenant, queue_range(&name), Filters::default());
        // Reads behind a barrier, so that the leader at the time of the call is not missed.
        call.first(&name).await?;
        Ok(Observation {
            lock_queue: self.lock_queue.clone(),
            requester: call.requester().clone(),
            tenant,
            name,
            notifier,
            last: None,
        })
    }
}

/// An observer of an election.
struct Observation {
    lock_queue: LockQueue,
    requester: Requester,
    tenant: Arc<Tenant>,
    name: Bytes,
    notifier: ChangeNotifier,
    /// The create and mod revision of the last leader's key.
    last: Option<(Revision, Revision)>,
}

impl Observation {
    /// Returns the next leader or proclamation. Intermediate ones may be skipped.
    async fn next(&mut self) -> Result<LeaderResponse, RequestError> {
        loop {
            self.is_permitted()?;
            let (leader, read_at) = first_local(&self.tenant, &self.name)?;
            let is_outdated = self.notifier.has_outdated_rules()?;
            if let Some(kv) = leader.filter(|_| !is_outdated) {
                let now = (kv.create_revision, kv.mod_revision);
                let before = self.last.replace(now);
                if before != Some(now) {
                    let same_leader =
                        before.is_some_and(|(created, _)| created == kv.create_revision);
                    let revision = if same_leader { kv.mod_revision } else { read_at };
                    let header = Some(self.lock_queue.pipeline.header(revision));
                    return Ok(LeaderResponse { header, kv: Some(wire(kv)) });
                }
            }
            tokio::select! {
                // Also wakes up when permissions are revoked, so that the stream ends.
                notifier = self.notifier.next_for_caller(&self.requester) => notifier?,
                () = self.lock_queue.stop.cancelled() => {
                    return Err(meridian_raft::Unavailable::Stopped.into());
                }
            }
        }
    }
}

impl Observation {
    fn is_permitted(&self) -> Result<(), RequestError> {
        let line = queue_range(&self.name);
        let watch = Action::Watch { space: Space::RAW, range: &line };
        let pipeline = &self.lock_queue.pipeline;
        Ok(pipeline.permits(&self.tenant, &self.requester, watch)?)
    }
}

fn put_with_lease(key: &Bytes, value: Bytes, lease: i64) -> Op {
    Op::Put(Put {
        space: Space::RAW,
        key: key.clone(),
        value: Some(value),
        lease: Some(lease),
        prev_kv: false,
    })
}

fn wire(kv: KeyValue) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: kv.key,
        create_revision: kv.create_revision,
        mod_revision: kv.mod_revision,
        version: kv.version,
        value: kv.value,
        lease: kv.lease,
    }
}

#[meridian_macros::async_service]
impl election_server::Election for Election {
    async fn campaign(&self, request: Request<CampaignRequest>) -> Answer<CampaignResponse> {
        self.run_campaign(request).await.map(Response::new).map_err(Failure::unknown)
    }

    async fn proclaim(&self, request: Request<ProclaimRequest>) -> Answer<ProclaimResponse> {
        self.run_proclaim(request).await.map(Response::new).map_err(Failure::unknown)
    }

    async fn leader(&self, request: Request<LeaderRequest>) -> Answer<LeaderResponse> {
        self.run_leader(request).await.map(Response::new).map_err(Failure::unknown)
    }

    type ObserveStream = Pin<Box<dyn Stream<Item = Result<LeaderResponse, Status>> + Send>>;

    async fn observe(&self, request: Request<LeaderRequest>) -> Answer<Self::ObserveStream> {
        let observation = self.observation(request).await.map_err(Failure::unknown)?;
        let answers = futures::stream::unfold(Some(observation), |observation| async {
            let mut observation = observation?;
            match observation.next().await {
                Ok(leader) => Some((Ok(leader), Some(observation))),
                Err(refusal) => Some((Err(refusal.into_unknown_status()), None)),
            }
        });
        Ok(Response::new(Box::pin(answers)))
    }

    async fn resign(&self, request: Request<ResignRequest>) -> Answer<ResignResponse> {
        self.run_resign(request).await.map(Response::new).map_err(Failure::unknown)
    }
}
