//! The incident service: halts of automation, emergency freezes, and incidents.
//!
//! A halt of the cluster is stored in the tenant `default`, whose access rules apply, and copied to all other tenants before
//! the response.

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_domain::access::{Action, Operation};
use meridian_domain::alert::request::OpenAlertHistory;
use meridian_domain::config::name::{ChangeId, Environment};
use meridian_domain::incident::IncidentRejection;
use meridian_domain::incident::freeze::{EmergencyFreeze, SECONDS_DEFAULT};
use meridian_domain::incident::halt::{ReadHalts, Resume, Scope, SetHalt};
use meridian_domain::incident::request::{
    ListIncidents, OpenIncident, ReadIncident, UpdateIncident,
};
use meridian_domain::incident::timeline::{ReadTimeline, Timeline};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rollout::request::ListRollouts;
use meridian_member::authn::unix_ms;
use meridian_member::cluster_halt;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_proto::api::v1::incident_service_server::IncidentService;
use meridian_proto::api::v1::{
    EmergencyFreezeRequest, EmergencyFreezeResponse, GetHaltsRequest, GetHaltsResponse,
    GetIncidentRequest, GetIncidentResponse, IncidentReportRequest, IncidentReportResponse,
    IncidentTimelineRequest, IncidentTimelineResponse, ListIncidentsRequest, ListIncidentsResponse,
    OpenIncidentRequest, OpenIncidentResponse, ResumeRequest, ResumeResponse, SetHaltRequest,
    SetHaltResponse, UpdateIncidentRequest, UpdateIncidentResponse,
};
use meridian_report::Format;
use meridian_runtime::task;
use tonic::{Request, Response, Status};

use super::wire;
use crate::incident::alerts as incident_alerts;
use crate::incident::timeline::add_records;
use crate::rollout::service::timeline::events;

pub struct Incidents {
    pipeline: Arc<Pipeline>,
}

impl Incidents {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
    }

    /// The timeline of an incident, with the rollouts and alerts that the caller may see, and the audit trail if the caller may read it.
    async fn timeline_of<T>(
        &self,
        request: &Request<T>,
        number: u32,
        at: i64,
    ) -> Result<Timeline, RequestError> {
        let read = ReadTimeline(ReadIncident { number, at });
        let mut timeline = self.pipeline.read_for(request, read).await?;
        let rollouts = ListRollouts { with_ended: true, at: timeline.incident.revision };
        let mut rollouts = self.pipeline.read_for(request, rollouts).await?;
        rollouts.retain(|stored| {
            stored
                .documents
                .iter()
                .any(|it| timeline.environments.contains(it.environment.as_ref()))
        });
        timeline.add(rollouts.iter().flat_map(events));

        let ctx = self.pipeline.context(request)?;
        let tenant = self.pipeline.known_tenant(&ctx)?;
        let action = Action::Operate(Operation::AuditRead);
        let permitted = self.pipeline.permits(&tenant, &ctx.requester, action);
        let is_audited = permitted.is_ok() && tenant.is_audited();
        let alerts = self.pipeline.read_for(request, OpenAlertHistory).await?;
        let pipeline = Arc::clone(&self.pipeline);
        let read = move || {
            at_low_priority(|| {
                incident_alerts::add(&mut timeline, &alerts, pipeline.store.history(), &tenant)?;
                if is_audited {
                    add_records(&tenant.audit(), timeline.audit())
                } else {
                    Ok(timeline)
                }
            })
        };
        Ok(task::spawn_blocking(read).await??)
    }

    /// Changes a halt. Returns the revision.
    async fn change_halt(
        &self,
        mut ctx: RequestContext,
        scope: Scope,
        intent: Intent,
    ) -> Result<i64, RequestError> {
        if scope == Scope::Cluster {
            ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        }
        // A tenant learns which changes were missed from the end of its copy. The halt of a restored
        // cluster may be resumed before the leader has copied it.
        if scope == Scope::Cluster && self.pipeline.cluster_halt().is_some() {
            cluster_halt::copy_to_tenants(&self.pipeline).await?;
        }

        let revision = self.pipeline.write(&ctx, intent).await?.revision;
        if scope == Scope::Cluster {
            cluster_halt::copy_to_tenants(&self.pipeline).await?;
        }
        Ok(revision)
    }
}

/// A name for the change that creates a freeze window.
fn change_id() -> Result<ChangeId, RequestError> {
    let name = format!("freeze-{:012x}", rand::random::<u64>() >> 16);
    Ok(ChangeId::new(&name)?)
}

/// The environment of a request; none if it is empty.
fn environment(name: &str) -> Result<Option<Environment>, RequestError> {
    if name.is_empty() {
        return Ok(None);
    }
    Ok(Some(Environment::new(name)?))
}

#[meridian_macros::async_service]
impl IncidentService for Incidents {
    async fn halts(&self, request: Request<GetHaltsRequest>) -> Answer<GetHaltsResponse> {
        let halts = self.pipeline.read_for(&request, ReadHalts).await?;
        Ok(Response::new(wire::halts(&halts)))
    }

    async fn halt(&self, request: Request<SetHaltRequest>) -> Answer<SetHaltResponse> {
        let ctx = self.pipeline.context(&request)?;
        let SetHaltRequest { cluster, reason } = request.into_inner();
        let scope = wire::scope(cluster);
        let intent = Intent::feature(SetHalt { scope, reason: reason.into() });
        let revision = self.change_halt(ctx, scope, intent).await?;
        Ok(Response::new(SetHaltResponse { revision }))
    }

    async fn resume(&self, request: Request<ResumeRequest>) -> Answer<ResumeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let ResumeRequest { cluster, reason } = request.into_inner();
        let scope = wire::scope(cluster);
        let intent = Intent::feature(Resume { scope, reason: reason.into() });
        let revision = self.change_halt(ctx, scope, intent).await?;
        Ok(Response::new(ResumeResponse { revision }))
    }

    async fn freeze(
        &self,
        request: Request<EmergencyFreezeRequest>,
    ) -> Answer<EmergencyFreezeResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.into_inner();
        let seconds = match message.seconds {
            0 => SECONDS_DEFAULT,
            seconds => seconds,
        };
        let now_ms = unix_ms();
        let freeze = EmergencyFreeze {
            change: change_id()?,
            environment: environment(&message.environment)?,
            seconds,
            reason: message.reason.into(),
        };
        let written = self.pipeline.write(&ctx.at(now_ms), Intent::feature(freeze)).await?;
        Ok(Response::new(EmergencyFreezeResponse {
            revision: written.revision,
            until_unix_ms: now_ms.saturating_add(seconds.saturating_mul(1_000)),
        }))
    }

    async fn open(&self, request: Request<OpenIncidentRequest>) -> Answer<OpenIncidentResponse> {
        let ctx = self.pipeline.context(&request)?;
        let message = request.into_inner();
        let policy = wire::policy(&message.policy, &message.environment);
        let severity = wire::severity(message.severity);
        let open = OpenIncident {
            title: message.title.into(),
            severity: severity?,
            environment: environment(&message.environment)?,
            started_ms: message.started_unix_ms,
            policy: policy?,
            freezes: message.freeze,
            change: change_id()?,
        };
        let opened = self.pipeline.write_answered(&ctx, open).await?;
        Ok(Response::new(OpenIncidentResponse {
            incident: Some(wire::incident(&opened.content)),
            revision: opened.revision,
        }))
    }

    async fn list(&self, request: Request<ListIncidentsRequest>) -> Answer<ListIncidentsResponse> {
        let all = request.get_ref().all;
        let found = self.pipeline.read_for(&request, ListIncidents { all }).await?;
        Ok(Response::new(ListIncidentsResponse {
            incidents: found.iter().map(wire::incident).collect(),
        }))
    }

    async fn get(&self, request: Request<GetIncidentRequest>) -> Answer<GetIncidentResponse> {
        let number = request.get_ref().number;
        let found = self.pipeline.read_for(&request, ReadIncident { number, at: 0 }).await?;
        Ok(Response::new(GetIncidentResponse {
            incident: Some(wire::incident(&found)),
            log: wire::log(&found),
        }))
    }

    async fn update(
        &self,
        request: Request<UpdateIncidentRequest>,
    ) -> Answer<UpdateIncidentResponse> {
        let changes = wire::changes(request.get_ref())?;
        let update = UpdateIncident { number: request.get_ref().number, changes };
        let revision = self.pipeline.write_for(&request, update).await?;
        Ok(Response::new(UpdateIncidentResponse { revision }))
    }

    async fn timeline(
        &self,
        request: Request<IncidentTimelineRequest>,
    ) -> Answer<IncidentTimelineResponse> {
        let IncidentTimelineRequest { number, revision } = *request.get_ref();
        let timeline = self.timeline_of(&request, number, revision).await?;
        Ok(Response::new(wire::timeline(&timeline)))
    }

    async fn report(
        &self,
        request: Request<IncidentReportRequest>,
    ) -> Answer<IncidentReportResponse> {
        let message = request.get_ref();
        let (number, revision) = (message.number, message.revision);
        let format = Format::named(&message.format).ok_or_else(|| {
            let what = "the format must be markdown, html or json".into();
            RequestError::from(IncidentRejection::Invalid { what })
        })?;
        let timeline = self.timeline_of(&request, number, revision).await?;
        let revision = timeline.incident.revision;
        let text = meridian_report::incident(&timeline, format).map_err(|error| {
            tracing::error!(%error, "a template is wrong");
            Status::internal(error.to_string())
        })?;
        Ok(Response::new(IncidentReportResponse { text, revision }))
    }
}
