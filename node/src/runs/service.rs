//! The run service: runbooks and chaos experiments. [`crate::runs::execution`] executes them.

use std::sync::Arc;

use futures::future::join_all;
use meridian_data_plane::service::Answer;
use meridian_domain::config::query::DryRun;
use meridian_domain::incident::request::ReadIncident;
use meridian_domain::incident::run::request::{
    ConfirmStep, ListRuns, ReadProcedures, ReadRun, StartRun, StopRun, StoredRun,
};
use meridian_domain::incident::run::{Kind, Work};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_notifier::{Client, prometheus};
use meridian_proto::api::v1::run_service_server::RunService;
use meridian_proto::api::v1::{
    ConfirmStepRequest, ConfirmStepResponse, GetRunRequest, GetRunResponse, ListProceduresRequest,
    ListProceduresResponse, ListRunsRequest, ListRunsResponse, PlanChangeResponse, PlanStepRequest,
    StartRunRequest, StartRunResponse, StopRunRequest, StopRunResponse,
};
use tonic::{Request, Response};

use super::wire;
use crate::incident::wire as incident;
use crate::runs::execution::prometheus_of;

/// The maximum number of changes of a run that its start plans.
const PLANNED_MAX: usize = 10;
/// The maximum number of different queries of a run that its start checks.
const CHECKED_MAX: usize = 16;

pub struct Runs {
    pipeline: Arc<Pipeline>,
}

impl Runs {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// The notes in the plans of a run's changes, for example that an environment hides a value.
    async fn notes(&self, ctx: &RequestContext, stored: &StoredRun) -> Vec<String> {
        let mut notes = vec![];
        let steps = stored.run.steps.iter().filter(|step| matches!(step.work, Work::Change(_)));
        for step in steps.take(PLANNED_MAX).collect::<Vec<_>>() {
            // A change can depend on earlier steps, so only its execution decides about errors.
            let Ok(set) = stored.planned_change(&step.id) else { continue };
            let Ok(plan) =
                self.pipeline.read(ctx, &DryRun { set }, Consistency::Serializable).await
            else {
                continue;
            };
            let hints = plan.content.description.hints.into_iter();
            let hints = hints.filter(|hint| hint.kind.name() == "note");
            notes.extend(hints.map(|hint| format!("step {}: {}", step.id, hint.text)));
        }
        notes
    }

    /// The queries of a run that cannot be answered. A step would only fail after its timeout, and
    /// might then roll back a repair that has worked. The start is not refused, because the other
    /// steps can be urgent.
    async fn query_problems(&self, ctx: &RequestContext, stored: &StoredRun) -> Vec<String> {
        let mut queries: Vec<(&str, &str)> = vec![];
        for step in &stored.run.steps {
            let Work::Check { conditions, .. } = &step.work else { continue };
            for query in conditions.iter().map(|condition| &*condition.query) {
                if queries.len() < CHECKED_MAX && queries.iter().all(|(_, known)| *known != query) {
                    queries.push((&step.id, query));
                }
            }
        }

        // Nobody should be invited to inject faults without the check of the steady state.
        let outcome = match stored.run.kind {
            Kind::Runbook => "the step fails unless a person marks it as done",
            Kind::Chaos => "the step fails",
        };
        let Some(source) = prometheus_of(&self.pipeline, &ctx.tenant) else {
            let problem = queries.first().map(|(step, _)| {
                format!(
                    "step {step}: this tenant has no endpoint of the kind prometheus, so {outcome}; operators add an endpoint to `[[endpoints]]` in the settings of all members"
                )
            });
            return problem.into_iter().collect();
        };

        let client = &Client::new(prometheus::CHECK_TIMEOUT);
        let mut checks = vec![];
        for (step, query) in queries {
            checks.push(async move {
                let failure = prometheus::query(client, source, query, unix_ms()).await.err()?;
                let reason = failure.invalid_query()?;
                Some(format!(
                    "step {step}: Prometheus rejects the query {query} ({reason}), so {outcome}; correct the document for the next run"
                ))
            });
        }
        join_all(checks).await.into_iter().flatten().collect()
    }
}

#[meridian_macros::async_service]
impl RunService for Runs {
    async fn procedures(
        &self,
        request: Request<ListProceduresRequest>,
    ) -> Answer<ListProceduresResponse> {
        let message = request.get_ref();
        let source = incident::source(&message.document, &message.environment);
        let read = ReadProcedures { kind: wire::kind(&message.kind)?, source: source? };
        let found = self.pipeline.read_for(&request, read).await?;
        Ok(Response::new(ListProceduresResponse {
            procedures: found.procedures.iter().map(wire::procedure).collect(),
            problems: found.problems.iter().map(ToString::to_string).collect(),
        }))
    }

    async fn start(&self, request: Request<StartRunRequest>) -> Answer<StartRunResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.into_inner();
        let kind = wire::kind(&message.kind)?;
        let mut source = incident::source(&message.document, &message.environment)?;
        let system = self.pipeline.system_context(ctx.tenant.clone());
        // A repair belongs to the environment of its incident. A fault needs an explicit one.
        if kind == Kind::Runbook && message.incident > 0 && source.environment.is_none() {
            let read = ReadIncident { number: message.incident, at: 0 };
            match self.pipeline.read(&system, &read, Consistency::Linearizable).await {
                Ok(found) => source.environment = found.content.incident.environment,
                // The write reports a missing incident, after it has checked the permissions.
                Err(RequestError::Rejection(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }

        // Whoever may start it may read its document.
        let document = ReadProcedures { kind, source: source.clone() };
        let start = StartRun {
            kind,
            source,
            name: message.name.into(),
            incident: (message.incident > 0).then_some(message.incident),
        };
        let started = self.pipeline.write_answered(&ctx, start).await?;

        let mut notes = self.query_problems(&ctx, &started.content).await;
        notes.extend(self.notes(&ctx, &started.content).await);
        let found = self.pipeline.read(&system, &document, Consistency::Serializable).await;
        let problems = found.map(|found| found.content.problems).unwrap_or_default();
        Ok(Response::new(StartRunResponse {
            run: Some(wire::run(&started.content)),
            problems: problems.iter().map(ToString::to_string).chain(notes).collect(),
            revision: started.revision,
        }))
    }

    async fn list(&self, request: Request<ListRunsRequest>) -> Answer<ListRunsResponse> {
        let message = request.get_ref();
        let kind = match message.kind.as_str() {
            "" => None,
            name => Some(wire::kind(name)?),
        };
        let all = message.all;
        let found = self.pipeline.read_for(&request, ListRuns { kind, all }).await?;
        Ok(Response::new(ListRunsResponse { runs: found.iter().map(wire::run).collect() }))
    }

    async fn get(&self, request: Request<GetRunRequest>) -> Answer<GetRunResponse> {
        let read = ReadRun(request.get_ref().number);
        let found = self.pipeline.read_for(&request, read).await?;
        let run = Some(wire::run(&found));
        Ok(Response::new(GetRunResponse { run }))
    }

    async fn plan(&self, request: Request<PlanStepRequest>) -> Answer<PlanChangeResponse> {
        let message = request.get_ref();
        let found = self.pipeline.read_for(&request, ReadRun(message.number)).await?;
        let set = found.planned_change(&message.step)?;
        let planned = self.pipeline.read_for(&request, DryRun { set }).await?;
        let ctx = self.pipeline.context(&request)?;
        Ok(Response::new(crate::changes::description::plan(&self.pipeline, &ctx, &planned)?))
    }

    async fn confirm(&self, request: Request<ConfirmStepRequest>) -> Answer<ConfirmStepResponse> {
        let message = request.get_ref();
        let confirmation = wire::confirmation(&message.confirmation);
        let confirm = ConfirmStep {
            run: message.number,
            step: message.step.as_str().into(),
            confirmation: confirmation?,
            note: message.note.as_str().into(),
        };
        let revision = self.pipeline.write_for(&request, confirm).await?;
        Ok(Response::new(ConfirmStepResponse { revision }))
    }

    async fn stop(&self, request: Request<StopRunRequest>) -> Answer<StopRunResponse> {
        let message = request.get_ref();
        let stop = StopRun { run: message.number, reason: message.reason.as_str().into() };
        let revision = self.pipeline.write_for(&request, stop).await?;
        Ok(Response::new(StopRunResponse { revision }))
    }
}
