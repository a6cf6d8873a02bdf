//! Halts of automation, emergency freezes, incidents, runbooks and chaos experiments. Meridian only.
//!
//! The calls use the messages of the protobuf package `meridian.v1`, available in [`api`].
//!
//! ```no_run
//! # use meridian_client::incident::api;
//! # async fn example(client: meridian_client::Client) -> meridian_client::Result<()> {
//! let reason = "payments fail".into();
//! // Later versions can add fields to requests.
//! let request = api::SetHaltRequest { cluster: true, reason, ..Default::default() };
//! client.halt(request).await?;
//! let request = api::OpenIncidentRequest {
//!     title: "Payments fail".into(),
//!     severity: 1,
//!     ..Default::default()
//! };
//! let incident = client.incident_open(request).await?.incident.unwrap_or_default();
//! println!("incident {}", incident.number);
//! # Ok(()) }
//! ```

use meridian_api::v1::{incident_methods, run_methods};

use crate::connect::{Call, Client, calls};
use crate::error::Result;

/// Request and response messages.
pub mod api {
    pub use meridian_api::v1::{
        ConfirmStepRequest, ConfirmStepResponse, EmergencyFreezeRequest, EmergencyFreezeResponse,
        GetHaltsRequest, GetHaltsResponse, GetIncidentRequest, GetIncidentResponse, GetRunRequest,
        GetRunResponse, Halt, Incident, IncidentAction, IncidentEntry, IncidentReportRequest,
        IncidentReportResponse, IncidentRole, IncidentTimelineRequest, IncidentTimelineResponse,
        ListIncidentsRequest, ListIncidentsResponse, ListProceduresRequest, ListProceduresResponse,
        ListRunsRequest, ListRunsResponse, MissedChange, OpenIncidentRequest, OpenIncidentResponse,
        PastHalt, Procedure, ResumeRequest, ResumeResponse, Run, RunStep, SetHaltRequest,
        SetHaltResponse, StartRunRequest, StartRunResponse, StopRunRequest, StopRunResponse,
        TimelineEvent, UpdateIncidentRequest, UpdateIncidentResponse,
    };
}

calls! {
    /// Returns whether automation is halted, and the scheduled changes that were missed because of a halt.
    halts(GetHaltsRequest) -> GetHaltsResponse = incident_methods::HALTS read "halt --status";
    /// Halts automation: afterwards nothing changes the tenant or the cluster without the request of a user.
    halt(SetHaltRequest) -> SetHaltResponse = incident_methods::HALT write "halt";
    /// Ends a halt.
    resume(ResumeRequest) -> ResumeResponse = incident_methods::RESUME write "resume";
    /// Freezes the configuration from now on.
    freeze_now(EmergencyFreezeRequest) -> EmergencyFreezeResponse = incident_methods::FREEZE write "freeze now";
    /// Opens an incident.
    incident_open(OpenIncidentRequest) -> OpenIncidentResponse = incident_methods::OPEN write "incident open";
    /// Lists incidents, newest first.
    incident_list(ListIncidentsRequest) -> ListIncidentsResponse = incident_methods::LIST read "incident list";
    /// Returns an incident with its log.
    incident_get(GetIncidentRequest) -> GetIncidentResponse = incident_methods::GET read "incident show";
    /// Changes an incident.
    incident_update(UpdateIncidentRequest) -> UpdateIncidentResponse = incident_methods::UPDATE write "incident update";
    /// Returns everything that happened from an hour before an incident until its end.
    incident_timeline(IncidentTimelineRequest) -> IncidentTimelineResponse = incident_methods::TIMELINE read "incident timeline";
    /// Returns the report about an incident.
    incident_report(IncidentReportRequest) -> IncidentReportResponse = incident_methods::REPORT read "incident report";
    /// Returns the procedures or experiments of a document.
    procedures(ListProceduresRequest) -> ListProceduresResponse = run_methods::PROCEDURES read "runbook list";
    /// Starts a runbook or a chaos experiment.
    run_start(StartRunRequest) -> StartRunResponse = run_methods::START write "runbook start";
    /// Lists runs, newest first.
    run_list(ListRunsRequest) -> ListRunsResponse = run_methods::LIST read "runbook runs";
    /// Returns a run with its steps.
    run_get(GetRunRequest) -> GetRunResponse = run_methods::GET read "runbook show";
    /// Approves a step of a run, or reports its result.
    run_confirm(ConfirmStepRequest) -> ConfirmStepResponse = run_methods::CONFIRM write "runbook confirm";
    /// Stops a run.
    run_stop(StopRunRequest) -> StopRunResponse = run_methods::STOP write "runbook stop";
}
