//! The facts of a report as JSON. Field names are part of the API.

use std::time::Duration;

use meridian_domain::incident::state::{EntryKind, Incident, LogEntry, Status};
use meridian_domain::incident::timeline::{Event, EventSource, Timeline};
use meridian_domain::time::rfc3339;
use serde_json::{Value, json};

fn duration(ms: u64) -> String {
    humantime::format_duration(Duration::from_secs(ms / 1_000)).to_string()
}

/// How long something took, compared with its target.
fn measure(
    what: &str,
    incident: &Incident,
    reached_ms: Option<u64>,
    target_ms: Option<u64>,
) -> Value {
    let after_ms = reached_ms.map(|at| at.saturating_sub(incident.started_ms));
    let is_met = after_ms.zip(target_ms);
    json!({
        "what": what,
        "at": reached_ms.map(rfc3339),
        "after": after_ms.map(duration),
        "target": target_ms.map(duration),
        "met": is_met.map(|(after, target)| after <= target),
    })
}

fn event(event: &Event) -> Value {
    json!({
        "at": rfc3339(event.at_ms),
        "source": event.source.name(),
        "actor": event.actor,
        "actor_name": event.actor_name,
        "text": event.text,
        "revision": event.revision,
        "record": event.record,
        "count": event.count,
    })
}

/// The time of the first response. Reopening removes it from the incident, but not from the log.
fn first_acknowledged_ms(log: &[LogEntry]) -> Option<u64> {
    let mut changes = log.iter().filter(|entry| entry.kind == EntryKind::Status);
    let first = changes.find(|entry| Status::named(&entry.text) >= Some(Status::Acknowledged));
    first.map(|entry| entry.at_ms)
}

/// The person who is paged often acknowledges the alert first, and opens the incident later.
fn alert_acknowledged_ms(timeline: &Timeline) -> Option<u64> {
    let Incident { started_ms, opened_ms, .. } = timeline.incident.incident;
    let acknowledgements = timeline.events.iter().filter(|event| event.is_acknowledgement);
    acknowledgements.map(|event| event.at_ms).find(|at_ms| (started_ms..=opened_ms).contains(at_ms))
}

/// The facts about an incident.
pub(crate) fn incident(timeline: &Timeline) -> Value {
    let stored = &timeline.incident;
    let incident = &stored.incident;
    let targets = incident.targets;
    let acknowledged_ms = alert_acknowledged_ms(timeline)
        .or_else(|| first_acknowledged_ms(&stored.log))
        .or(incident.acknowledged_ms);
    let measures = [
        measure("opened", incident, Some(incident.opened_ms), None),
        measure("acknowledged", incident, acknowledged_ms, targets.acknowledge_ms),
        measure("mitigated", incident, incident.mitigated_ms, targets.mitigate_ms),
        measure("resolved", incident, incident.resolved_ms, None),
    ];
    let roles = incident.roles.iter();
    let roles = roles.map(|(role, person)| json!({"role": role.name(), "person": person}));
    let actions = incident.actions.iter().map(|action| {
        json!({
            "text": action.text,
            "owner": action.owner,
            "due": action.due,
            "done": action.is_done,
        })
    });
    let is_earlier_change =
        |event: &&Event| event.source == EventSource::Change && event.at_ms <= incident.started_ms;
    let earlier = timeline.events.iter().filter(is_earlier_change);
    json!({
        "number": stored.number,
        "title": incident.title,
        "severity": incident.severity.to_string(),
        "status": incident.status().name(),
        "environment": incident.environment.as_ref().map(ToString::to_string),
        "started": rfc3339(incident.started_ms),
        "opened_by": meridian_domain::actor::credential(&incident.opened_by),
        "opened_by_name": meridian_domain::actor::name(&incident.opened_by),
        "postmortem": targets.postmortem,
        "measures": measures,
        "roles": roles.collect::<Vec<_>>(),
        "actions": actions.collect::<Vec<_>>(),
        "earlier_changes": earlier.map(event).collect::<Vec<_>>(),
        "events": timeline.events.iter().map(event).collect::<Vec<_>>(),
        "omitted": timeline.omitted,
        "audited": timeline.is_audited,
        "revision": stored.revision,
    })
}
