//! Conversions between `meridian.v1.IncidentService` and the domain.

use meridian_domain::actor;
use meridian_domain::config::name::Environment;
use meridian_domain::incident::halt::{Halts, PastHalt, Scope};
use meridian_domain::incident::request::{IncidentChanges, StoredIncident};
use meridian_domain::incident::state::{Action, Role, Severity, Status};
use meridian_domain::incident::timeline::Timeline;
use meridian_domain::incident::{IncidentRejection, Source};
use meridian_domain::rejection::Rejection;
use meridian_proto::api::change::optional;
use meridian_proto::api::halt::halt;
use meridian_proto::api::v1;

/// What a request applies to.
pub fn scope(cluster: bool) -> Scope {
    if cluster { Scope::Cluster } else { Scope::Tenant }
}

fn past_halt(past: &PastHalt) -> v1::PastHalt {
    v1::PastHalt {
        halt: Some(halt(&past.halt)),
        cluster: past.scope == Scope::Cluster,
        until_unix_ms: past.until_ms,
        resumed_by: actor::credential(&past.resumed_by),
        resume_reason: past.resume_reason.to_string(),
    }
}

/// Converts the halts of a tenant to their message.
pub fn halts(halts: &Halts) -> v1::GetHaltsResponse {
    let missed = halts.missed.iter().map(|change| v1::MissedChange {
        id: change.id.to_string(),
        author: actor::credential(&change.author),
        due_unix_ms: change.due_ms,
    });
    v1::GetHaltsResponse {
        tenant: halts.tenant.as_ref().map(halt),
        cluster: halts.cluster.as_ref().map(halt),
        past: halts.past.iter().map(past_halt).collect(),
        missed: missed.collect(),
    }
}

/// Converts an incident to its message.
pub fn incident(stored: &StoredIncident) -> v1::Incident {
    let incident = &stored.incident;
    let roles = incident.roles.iter().map(|(role, person)| v1::IncidentRole {
        role: role.name().into(),
        person: person.to_string(),
    });
    let actions = incident.actions.iter().map(|action| v1::IncidentAction {
        text: action.text.to_string(),
        owner: action.owner.to_string(),
        due: action.due.to_string(),
        done: action.is_done,
    });
    v1::Incident {
        number: stored.number,
        title: incident.title.to_string(),
        severity: incident.severity.number(),
        status: incident.status().name().into(),
        environment: incident.environment.as_ref().map(ToString::to_string).unwrap_or_default(),
        opened_by: actor::credential(&incident.opened_by),
        started_unix_ms: incident.started_ms,
        opened_unix_ms: incident.opened_ms,
        acknowledged_unix_ms: incident.acknowledged_ms.unwrap_or_default(),
        mitigated_unix_ms: incident.mitigated_ms.unwrap_or_default(),
        resolved_unix_ms: incident.resolved_ms.unwrap_or_default(),
        acknowledge_within_ms: incident.targets.acknowledge_ms.unwrap_or_default(),
        mitigate_within_ms: incident.targets.mitigate_ms.unwrap_or_default(),
        postmortem: incident.targets.postmortem,
        roles: roles.collect(),
        actions: actions.collect(),
    }
}

/// Converts the log of an incident to its messages.
pub fn log(stored: &StoredIncident) -> Vec<v1::IncidentEntry> {
    let entries = stored.log.iter().map(|entry| v1::IncidentEntry {
        unix_ms: entry.at_ms,
        author: actor::credential(&entry.author),
        kind: entry.kind.name().into(),
        text: entry.text.to_string(),
    });
    entries.collect()
}

/// Converts a timeline to its message.
pub fn timeline(timeline: &Timeline) -> v1::IncidentTimelineResponse {
    let events = timeline.events.iter().map(|event| v1::TimelineEvent {
        unix_ms: event.at_ms,
        source: event.source.name().into(),
        actor: event.actor.to_string(),
        text: event.text.to_string(),
        revision: event.revision,
        record: event.record,
        count: event.count,
    });
    v1::IncidentTimelineResponse {
        events: events.collect(),
        omitted: timeline.omitted,
        audited: timeline.is_audited,
        revision: timeline.incident.revision,
    }
}

/// A value of a request that is not valid, with what is possible.
pub fn invalid(what: &str) -> Rejection {
    let what = what.into();
    IncidentRejection::Invalid { what }.into()
}

/// Parses the document with the policy.
pub fn policy(text: &str, environment: &str) -> Result<Option<Source>, Rejection> {
    if text.is_empty() {
        return Ok(None);
    }
    source(text, environment).map(Some)
}

/// Parses a document, which is read for an environment; none if that is empty.
pub fn source(text: &str, environment: &str) -> Result<Source, Rejection> {
    let environment = optional(environment, Environment::new)?;
    let source: Source = text.parse()?;
    Ok(Source { environment, ..source })
}

/// Parses a severity.
pub fn severity(number: u32) -> Result<Severity, Rejection> {
    Severity::new(number).ok_or_else(|| invalid("the severity must be between 1 and 5"))
}

/// Converts the changes of an incident from their message.
pub fn changes(request: &v1::UpdateIncidentRequest) -> Result<IncidentChanges, Rejection> {
    let severity = match request.severity {
        0 => None,
        number => Some(severity(number)?),
    };
    let status = match request.status.as_str() {
        "" => None,
        name => Some(Status::named(name).ok_or_else(|| {
            invalid("the status must be open, acknowledged, mitigated or resolved")
        })?),
    };
    let roles = request.roles.iter().map(|given| {
        let role = Role::named(&given.role);
        let role = role.ok_or_else(|| invalid("there is no such role, see the documentation"))?;
        Ok((role, given.person.as_str().into()))
    });
    let actions = request.new_actions.iter().map(|action| Action {
        text: action.text.as_str().into(),
        owner: action.owner.as_str().into(),
        due: action.due.as_str().into(),
        is_done: false,
    });
    Ok(IncidentChanges {
        title: request.title.as_str().into(),
        severity,
        policy: policy(&request.policy, "")?,
        status,
        roles: roles.collect::<Result<_, Rejection>>()?,
        note: request.note.as_str().into(),
        new_actions: actions.collect(),
        finished_actions: request.finished_actions.clone(),
    })
}
