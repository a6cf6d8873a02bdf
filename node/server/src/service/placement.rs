//! The placement service: the policy, the steps of the controller, and dry runs.
//!
//! These requests apply to the cluster. The tenant in their metadata is replaced by the tenant `default`, which has the
//! settings of the cluster and its access rules. What the controller does now is known only to the leader.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_raft::Unavailable;
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::placement::{
    CurrentPlacement, PauseController, PlacementRejection, PlacementSteps, Policy, SetPolicy,
    preview,
};
use meridian_store::query::Read;
use meridian_store_proto::api::placement as wire;
use meridian_store_proto::api::v1::placement_service_server::PlacementService;
use meridian_store_proto::api::v1::{
    GetPlacementRequest, GetPlacementResponse, PausePlacementRequest, PausePlacementResponse,
    PlacementHistoryRequest, PlacementHistoryResponse, PlacementProgress, PlanPlacementRequest,
    PlanPlacementResponse, ResumePlacementRequest, ResumePlacementResponse, SetPlacementRequest,
    SetPlacementResponse,
};
use meridian_tasks::placement::placed;
use prost::Message as _;
use tokio::time::Instant;
use tonic::{Request, Response};

/// The request to the leader for what its controller does now.
pub const ASK_PLACEMENT: u16 = 8;

/// How long the answer of the leader may take. Without it, the policy is shown alone.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

pub struct Placements {
    pipeline: Arc<Pipeline>,
}

impl Placements {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Returns the context of a request, with the tenant `default`.
    fn context<T>(&self, request: &Request<T>) -> Result<RequestContext, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        Ok(ctx)
    }

    async fn read<T, R: Read>(
        &self,
        request: &Request<T>,
        read: R,
    ) -> Result<R::Answer, RequestError> {
        let ctx = self.context(request)?;
        let answer = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        Ok(answer.await?.content)
    }

    /// Returns the revision.
    async fn write<T>(&self, request: &Request<T>, intent: Intent) -> Result<i64, RequestError> {
        let ctx = self.context(request)?;
        Ok(self.pipeline.write(&ctx, intent).await?.revision)
    }

    /// What the controller does now, if the leader answers.
    async fn progress(&self) -> Option<PlacementProgress> {
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let replica = &self.pipeline.replica;
        let answer = replica.request_leader(ASK_PLACEMENT, Bytes::new(), deadline);
        let progress = PlacementProgress::decode(answer.await.ok()?).ok()?;
        // Empty if the leader has not read the policy yet.
        (!progress.step.is_empty()).then_some(progress)
    }
}

#[meridian_macros::async_service]
impl PlacementService for Placements {
    async fn get(&self, request: Request<GetPlacementRequest>) -> Answer<GetPlacementResponse> {
        let Some(placement) = self.read(&request, CurrentPlacement).await? else {
            return Ok(Response::new(GetPlacementResponse::default()));
        };
        Ok(Response::new(GetPlacementResponse {
            policy: Some(wire::policy_message(placement.policy.as_unchecked())),
            paused: placement.paused,
            progress: self.progress().await,
        }))
    }

    async fn set(&self, request: Request<SetPlacementRequest>) -> Answer<SetPlacementResponse> {
        let policy = rejected(wire::policy(request.get_ref().policy.as_ref()))?;
        let intent = Intent::feature(SetPolicy(policy));
        let revision = self.write(&request, intent).await?;
        Ok(Response::new(SetPlacementResponse { revision }))
    }

    async fn plan(&self, request: Request<PlanPlacementRequest>) -> Answer<PlanPlacementResponse> {
        // This read checks the permission and that this member knows the newest membership.
        self.read(&request, CurrentPlacement).await?;
        let policy = rejected(wire::policy(request.get_ref().policy.as_ref()))?;
        let status = self.pipeline.replica.status();
        let leader = status.leader.ok_or(Unavailable::NoLeader)?;
        let members: Vec<_> = status.members.iter().map(placed).collect();
        let policy = Policy::for_members(policy, &members).map_err(PlacementRejection::Policy);
        let policy = rejected(policy)?;
        let steps = preview(&policy, &members, leader);
        Ok(Response::new(PlanPlacementResponse {
            steps: steps.iter().map(wire::planned).collect(),
        }))
    }

    async fn pause(
        &self,
        request: Request<PausePlacementRequest>,
    ) -> Answer<PausePlacementResponse> {
        let intent = Intent::feature(PauseController { paused: true });
        let revision = self.write(&request, intent).await?;
        Ok(Response::new(PausePlacementResponse { revision }))
    }

    async fn resume(
        &self,
        request: Request<ResumePlacementRequest>,
    ) -> Answer<ResumePlacementResponse> {
        let intent = Intent::feature(PauseController { paused: false });
        let revision = self.write(&request, intent).await?;
        Ok(Response::new(ResumePlacementResponse { revision }))
    }

    async fn history(
        &self,
        request: Request<PlacementHistoryRequest>,
    ) -> Answer<PlacementHistoryResponse> {
        let steps = self.read(&request, PlacementSteps).await?;
        Ok(Response::new(PlacementHistoryResponse {
            steps: steps.iter().map(wire::step).collect(),
        }))
    }
}

fn rejected<T>(result: Result<T, PlacementRejection>) -> Result<T, RequestError> {
    Ok(result?)
}
