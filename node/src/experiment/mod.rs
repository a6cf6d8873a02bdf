//! The experiment service, and the events that it counts.
//!
//! ```text
//!   gRPC, REST            --events--> [`collection`] --------one write for many requests----> sums
//!   OFREP ([`tracking`])  --events-->      |                                                   |
//!                                     any member                          leader: [`guardrails`] <--'
//! ```

mod collection;
mod guardrails;
mod metrics;
mod routes;
pub mod tracking;
mod wire;

use std::sync::Arc;

use futures::FutureExt as _;
use meridian_data_plane::service::Answer;
use meridian_delivery::Programs;
use meridian_delivery::service::flags::Placement;
use meridian_documents::context::generated_change_id;
use meridian_domain::config::layer::Place;
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::experiment::collect::BatchId;
use meridian_domain::experiment::{
    ChangeExperiment, ExperimentName, ExperimentRejection, ListExperiments, Operation,
    ReadExperiment,
};
use meridian_domain::flag_edit::{self, FlagEdits, PreparedEdits, RuleChange};
use meridian_domain::intent::Intent;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_proto::api::flag::rule_change;
use meridian_proto::api::v1::experiment_service_server::{
    ExperimentService, ExperimentServiceServer,
};
use meridian_proto::api::v1::{
    CreateExperimentRequest, CreateExperimentResponse, DecideExperimentRequest,
    DecideExperimentResponse, ExperimentStatusRequest, ExperimentStatusResponse,
    ListExperimentsRequest, ListExperimentsResponse, RemoveExperimentRequest,
    RemoveExperimentResponse, StartExperimentRequest, StartExperimentResponse,
    StopExperimentRequest, StopExperimentResponse, TrackEventsRequest, TrackEventsResponse,
};
use meridian_server::add_service;
use meridian_server::feature::Setup;
use tonic::{Request, Response};

pub use self::collection::Collection;
use self::collection::{Report, work_on};
use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    metrics::create();
    let events = Arc::new(Collection::new(member.pipeline()));
    member.spawn_finishing(Arc::clone(&events).run(member.stop.clone()).boxed());
    member.spawn(guardrails::watch(member.pipeline()));

    add_service!(
        member,
        ExperimentServiceServer::new(Experiments::new(member.pipeline(), Arc::clone(&events)))
    );
    member.add_http(move |callers, paths| paths.add_api(tracking::router(&events, callers)));
}

pub struct Experiments {
    pipeline: Arc<Pipeline>,
    events: Arc<Collection>,
}

fn name(text: &str) -> Result<ExperimentName, RequestError> {
    let name: Result<ExperimentName, ExperimentRejection> = text.parse();
    Ok(name?)
}

/// The application and the environment of a request.
fn place(application: &str, environment: &str) -> Result<(Application, Environment), RequestError> {
    let application = Application::new(application)?;
    let environment = Environment::new(environment)?;
    Ok((application, environment))
}

impl Experiments {
    pub fn new(pipeline: Arc<Pipeline>, events: Arc<Collection>) -> Self {
        Self { pipeline, events }
    }

    /// Changes an experiment. Returns the revision.
    async fn change<T>(
        &self,
        request: &Request<T>,
        experiment: &str,
        operation: Operation,
    ) -> Result<i64, RequestError> {
        let ctx = self.pipeline.context(request)?;
        let change = ChangeExperiment {
            name: name(experiment)?,
            operation,
            change: generated_change_id(&ctx)?,
        };
        let written = self.pipeline.write(&ctx, Intent::feature(change));
        Ok(written.await?.revision)
    }

    /// What a request to start an experiment does, with the notices about its rule.
    async fn start_operation(
        &self,
        request: &Request<StartExperimentRequest>,
    ) -> Result<(Operation, Vec<String>), RequestError> {
        let StartExperimentRequest { experiment, definition, rule } = request.get_ref();
        let Some(definition) = definition else {
            if rule.is_some() {
                let what = "a start that changes the rule needs the definition".into();
                return Err(ExperimentRejection::Invalid { what }.into());
            }
            return Ok((Operation::Start, vec![]));
        };
        let definition = wire::definition(definition)?;
        let Some(rule) = rule.clone().map(rule_change) else {
            return Ok((Operation::Launch { definition, edits: vec![] }, vec![]));
        };

        let rule = RuleChange { rule: definition.rule.to_string(), enabled: Some(true), ..rule };
        let read = FlagEdits {
            application: name(experiment)?.application,
            place: Place::Environment(definition.environment.clone()),
            name: definition.flag.to_string(),
            base: None,
            operation: flag_edit::Operation::Rule(rule),
            launch: None,
        };
        let PreparedEdits { edits, notices } = self.pipeline.read_for(request, read).await?;
        Ok((Operation::Launch { definition, edits }, notices))
    }
}

#[meridian_macros::async_service]
impl ExperimentService for Experiments {
    async fn create(
        &self,
        request: Request<CreateExperimentRequest>,
    ) -> Answer<CreateExperimentResponse> {
        let message = request.get_ref();
        let definition = message.definition.clone().unwrap_or_default();
        let definition = wire::definition(&definition)?;
        let operation = Operation::Create(definition);
        let revision = self.change(&request, &message.experiment, operation);
        let revision = revision.await?;
        Ok(Response::new(CreateExperimentResponse { revision }))
    }

    async fn start(
        &self,
        request: Request<StartExperimentRequest>,
    ) -> Answer<StartExperimentResponse> {
        let (operation, warnings) = self.start_operation(&request).await?;
        let revision = self.change(&request, &request.get_ref().experiment, operation).await?;
        Ok(Response::new(StartExperimentResponse { revision, warnings }))
    }

    async fn stop(
        &self,
        request: Request<StopExperimentRequest>,
    ) -> Answer<StopExperimentResponse> {
        let message = request.get_ref();
        let operation = Operation::Stop { keeps_rule: message.keep_rule };
        let revision = self.change(&request, &message.experiment, operation);
        let revision = revision.await?;
        Ok(Response::new(StopExperimentResponse { revision }))
    }

    async fn decide(
        &self,
        request: Request<DecideExperimentRequest>,
    ) -> Answer<DecideExperimentResponse> {
        let message = request.get_ref();
        let operation = Operation::Decide {
            variant: message.variant.as_str().into(),
            keeps_rule: message.keep_rule,
        };
        let revision = self.change(&request, &message.experiment, operation);
        let revision = revision.await?;
        Ok(Response::new(DecideExperimentResponse { revision }))
    }

    async fn remove(
        &self,
        request: Request<RemoveExperimentRequest>,
    ) -> Answer<RemoveExperimentResponse> {
        let experiment = &request.get_ref().experiment;
        let revision = self.change(&request, experiment, Operation::Remove).await?;
        Ok(Response::new(RemoveExperimentResponse { revision }))
    }

    async fn list(
        &self,
        request: Request<ListExperimentsRequest>,
    ) -> Answer<ListExperimentsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let application = match request.get_ref().application.as_str() {
            "" => None,
            name => Some(Application::new(name)?),
        };
        let read = ListExperiments { application };
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        let found = found.await?.content;
        Ok(Response::new(ListExperimentsResponse {
            experiments: found.iter().map(wire::experiment).collect(),
        }))
    }

    async fn status(
        &self,
        request: Request<ExperimentStatusRequest>,
    ) -> Answer<ExperimentStatusResponse> {
        let ctx = self.pipeline.context(&request)?;
        let read = ReadExperiment(name(&request.get_ref().experiment)?);
        let found = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        let found = found.await?.content;
        Ok(Response::new(ExperimentStatusResponse {
            experiment: Some(wire::experiment(&found.stored)),
            report: Some(wire::report(&found.report)),
        }))
    }

    async fn track(&self, request: Request<TrackEventsRequest>) -> Answer<TrackEventsResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.into_inner();
        let (application, environment) = place(&message.application, &message.environment)?;
        let events = message.events;
        let events = work_on(events.len(), || events.into_iter().map(wire::event).collect());
        let report = Report {
            placement: Placement::default(),
            application,
            environment,
            events,
            batch: (message.sender != 0)
                .then_some(BatchId { sender: message.sender, number: message.number }),
        };
        let outcomes = self.events.count(&ctx, &report).await?;
        Ok(Response::new(wire::outcomes(&outcomes)))
    }
}
