//! The rollout service. [`crate::rollout`] advances the rollouts.

pub mod aborts;
pub mod reports;
pub mod timeline;

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::config::layer::Target;
use meridian_domain::config::name::{Application, ChangeId, Document};
use meridian_domain::config::query::Effective;
use meridian_domain::config::validation::purpose::Purpose;
use meridian_domain::intent::Intent;
use meridian_domain::rejection::Rejection;
use meridian_domain::rollout::observation::UsualCounts;
use meridian_domain::rollout::request::{
    ChangeRollout, ListRollouts, Operation, ReadRollout, RolloutDocuments, StartRollout,
};
use meridian_domain::rollout::{Cohort, Plan, RolloutRejection, Source, StoredRollout};
use meridian_domain::text::excerpt;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_notifier::Client;
use meridian_notifier::prometheus::{CHECK_TIMEOUT, query};
use meridian_notifier::settings::{Kind, find};
use meridian_proto::api::rollout as wire;
use meridian_proto::api::v1::rollout_service_server::RolloutService;
use meridian_proto::api::v1::{
    AbortRolloutRequest, AbortRolloutResponse, ApproveRolloutRequest, ApproveRolloutResponse,
    FinishRolloutRequest, FinishRolloutResponse, ListRolloutsRequest, ListRolloutsResponse,
    PauseRolloutRequest, PauseRolloutResponse, ResumeRolloutRequest, ResumeRolloutResponse,
    RolloutInstances, ShowRolloutRequest, ShowRolloutResponse, StartRolloutRequest,
    StartRolloutResponse,
};
use tonic::{Request, Response};

pub struct Rollouts {
    pipeline: Arc<Pipeline>,
}

fn change_id(name: &str) -> Result<ChangeId, RequestError> {
    Ok(ChangeId::new(name)?)
}

impl Rollouts {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// Changes a rollout. `seen_ms` is the time of the last transition that the caller has seen; zero: unknown. Returns the
    /// revision.
    async fn change<T>(
        &self,
        request: &Request<T>,
        change: &str,
        operation: Operation,
        seen_ms: u64,
    ) -> Result<i64, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let change = change_id(change)?;
        let follows_ms = match operation {
            Operation::Resume | Operation::Approve if seen_ms != 0 => Some(seen_ms),
            // Two people who decide at the same time must not begin two steps.
            Operation::Resume | Operation::Approve => self.last_transition(&ctx, &change).await,
            Operation::Pause | Operation::Abort | Operation::Finish => None,
        };
        let write = ChangeRollout { change, operation, follows_ms };
        let written = self.pipeline.write(&ctx, Intent::feature(write));
        Ok(written.await?.revision)
    }

    /// The time of the last transition of a rollout; `None` if there is none, which is then the result of the request.
    async fn last_transition(&self, ctx: &RequestContext, change: &ChangeId) -> Option<u64> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = ReadRollout(change.clone());
        let found = self.pipeline.read(&system, &read, Consistency::Linearizable);
        let stored = found.await.ok()?.content;
        stored.transitions.last().map(|last| last.at_ms)
    }

    /// The plan in a document, if `name` is that of a document. The caller needs the permission to read it.
    async fn stored_plan(
        &self,
        ctx: &RequestContext,
        name: &str,
    ) -> Result<Option<Plan>, RequestError> {
        let Some((application, document)) = name.split_once('/') else {
            return Ok(None);
        };
        let application = Application::new(application)?;
        let document = Document::new(document)?;
        let read = Effective::now(&application, &document, &Target::default());
        let found = self.pipeline.read(ctx, &read, Consistency::Linearizable).await?;
        if let Some(field) = Purpose::RolloutPlan.misspelt_field(&found.content.value)? {
            return Err(RolloutRejection::Invalid { what: format!("{name}{field}") }.into());
        }

        let plan = Plan::from_document(&found.content.value).map_err(|error| match error {
            RolloutRejection::Invalid { what } => {
                RolloutRejection::Invalid { what: format!("{name}: {what}") }
            }
            other => other,
        });
        Ok(Some(plan?))
    }

    /// Checks that the tenant has the endpoints of a plan. Endpoints are settings of the members.
    fn check_endpoints(&self, tenant: &str, start: &StartRollout) -> Result<(), RequestError> {
        for analysis in &start.plan.analyses {
            let (name, kind) = match &analysis.source {
                Source::Prometheus { endpoint, .. } => (endpoint, Kind::Prometheus),
                Source::Webhook { endpoint } => (endpoint, Kind::Webhook),
            };
            let found = find(&self.pipeline.settings.endpoints, tenant, name);
            if found.is_none_or(|found| found.kind != kind) {
                let endpoint = excerpt(name);
                let what = match kind {
                    Kind::Prometheus => "prometheus",
                    _ => "webhook",
                };
                let what = format!(
                    "this tenant has no endpoint {endpoint:?} of the kind {what}; operators add it to `[[endpoints]]` in the settings of all members"
                );
                return Err(RolloutRejection::Invalid { what }.into());
            }
        }
        Ok(())
    }

    /// Rejects a query that Prometheus cannot parse. Other failures can end during the rollout.
    async fn check_queries(&self, tenant: &str, plan: &Plan) -> Result<(), RequestError> {
        let client = &Client::new(CHECK_TIMEOUT);
        let checks = plan.analyses.iter().map(|analysis| async move {
            let Source::Prometheus { endpoint, query: text, .. } = &analysis.source else {
                return None;
            };
            let endpoint = find(&self.pipeline.settings.endpoints, tenant, endpoint)?;
            let at_ms = unix_ms().saturating_sub(analysis.lag_ms());
            let failure = query(client, endpoint, text, at_ms).await.err()?;
            let reason = failure.invalid_query()?;
            Some(format!("the query of the analysis {}: {reason}", analysis.name))
        });
        match futures::future::join_all(checks).await.into_iter().flatten().next() {
            Some(what) => Err(RolloutRejection::Invalid { what }.into()),
            None => Ok(()),
        }
    }

    /// The requests and errors of the instances of a change, before any of them has its values.
    async fn usual(&self, ctx: &RequestContext, change: &ChangeId) -> Result<Cohort, RequestError> {
        let system = self.pipeline.system_context(ctx.tenant.clone());
        let read = RolloutDocuments(change.clone());
        let documents =
            self.pipeline.read(&system, &read, Consistency::Linearizable).await?.content;

        let tenant = self.pipeline.known_tenant(ctx)?.id();
        let found = reports::collect(&self.pipeline, tenant, &documents).await;
        let living = found.instances.iter().filter(|it| !it.known.is_silent);
        let reports = living.map(|it| &it.known.report).collect();
        let read = UsualCounts { change, documents: &documents, reports };
        Ok(self.pipeline.read(&system, &read, Consistency::Serializable).await?.content)
    }

    /// The number of instances that use the new values. The caller may see the rollout.
    async fn count_instances(
        &self,
        ctx: &RequestContext,
        stored: &StoredRollout,
    ) -> Result<Option<RolloutInstances>, RequestError> {
        if stored.rollout.has_ended() {
            return Ok(None);
        }
        let tenant = self.pipeline.known_tenant(ctx)?;
        let found = reports::collect(&self.pipeline, tenant.id(), &stored.documents).await;
        let (observation, now_ms) = (found.observation(stored), unix_ms());
        let system = self.pipeline.system_context(ctx.tenant.clone()).at(now_ms);
        match self.pipeline.read(&system, &observation, Consistency::Serializable).await {
            Ok(answer) => {
                let (stored, counts) = (&answer.content.stored, answer.content.counts(now_ms));
                Ok(Some(wire::instances(stored, &counts, found.unheard.clone())))
            }
            // It has ended meanwhile.
            Err(RequestError::Rejection(Rejection::Feature(_))) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

#[meridian_macros::async_service]
impl RolloutService for Rollouts {
    async fn start(&self, request: Request<StartRolloutRequest>) -> Answer<StartRolloutResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.get_ref();
        let stored = self.stored_plan(&ctx, &message.plan_name).await?;
        let start = StartRollout {
            change: change_id(&message.change)?,
            plan: wire::plan(message, stored)?,
            usual: Cohort::default(),
        };
        let plan_check = start.plan.check();
        plan_check?;
        let intent = Intent::feature(start.clone());
        // Others must not learn which endpoints exist.
        let tenant = self.pipeline.tenant(&ctx).await?;
        let action = meridian_domain::access::Action::Write(&intent);
        self.pipeline.permit(&ctx, &tenant, action).await?;
        self.check_endpoints(ctx.tenant.as_str(), &start)?;
        self.check_queries(ctx.tenant.as_str(), &start.plan).await?;

        let usual = match self.usual(&ctx, &start.change).await {
            // The start has the same problem, and explains it with the rights of the caller.
            Err(RequestError::Rejection(_)) => Cohort::default(),
            usual => usual?,
        };
        let start = StartRollout { usual, ..start };
        let written = self.pipeline.write(&ctx, Intent::feature(start)).await?;
        let revision = written.revision;
        Ok(Response::new(StartRolloutResponse { revision }))
    }

    async fn list(&self, request: Request<ListRolloutsRequest>) -> Answer<ListRolloutsResponse> {
        let read = ListRollouts { with_ended: request.get_ref().all, at: 0 };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(ListRolloutsResponse {
            rollouts: found.iter().map(wire::rollout).collect(),
        }))
    }

    async fn show(&self, request: Request<ShowRolloutRequest>) -> Answer<ShowRolloutResponse> {
        let ctx = self.pipeline.context(&request)?;
        let read = ReadRollout(change_id(&request.get_ref().change)?);
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        let stored = found.await?.content;
        let mut rollout = wire::rollout(&stored);
        rollout.instances = self.count_instances(&ctx, &stored).await?;
        Ok(Response::new(ShowRolloutResponse { rollout: Some(rollout) }))
    }

    async fn pause(&self, request: Request<PauseRolloutRequest>) -> Answer<PauseRolloutResponse> {
        let change = &request.get_ref().change;
        let revision = self.change(&request, change, Operation::Pause, 0).await?;
        Ok(Response::new(PauseRolloutResponse { revision }))
    }

    async fn resume(
        &self,
        request: Request<ResumeRolloutRequest>,
    ) -> Answer<ResumeRolloutResponse> {
        let message = request.get_ref();
        let (change, seen_ms) = (&message.change, message.seen_unix_ms);
        let revision = self.change(&request, change, Operation::Resume, seen_ms).await?;
        Ok(Response::new(ResumeRolloutResponse { revision }))
    }

    async fn approve(
        &self,
        request: Request<ApproveRolloutRequest>,
    ) -> Answer<ApproveRolloutResponse> {
        let message = request.get_ref();
        let (change, seen_ms) = (&message.change, message.seen_unix_ms);
        let revision = self.change(&request, change, Operation::Approve, seen_ms).await?;
        Ok(Response::new(ApproveRolloutResponse { revision }))
    }

    async fn abort(&self, request: Request<AbortRolloutRequest>) -> Answer<AbortRolloutResponse> {
        let change = &request.get_ref().change;
        let revision = self.change(&request, change, Operation::Abort, 0).await?;
        Ok(Response::new(AbortRolloutResponse { revision }))
    }

    async fn finish(
        &self,
        request: Request<FinishRolloutRequest>,
    ) -> Answer<FinishRolloutResponse> {
        let change = &request.get_ref().change;
        let revision = self.change(&request, change, Operation::Finish, 0).await?;
        Ok(Response::new(FinishRolloutResponse { revision }))
    }
}
