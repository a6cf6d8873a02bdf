//! Adds alerts, their notifications and silences to the timeline of an incident.

use std::collections::BTreeMap;

use meridian_domain::access::Principal;
use meridian_domain::alert::request::AlertHistory;
use meridian_domain::command::Commit;
use meridian_domain::config::name::Environment;
use meridian_domain::incident::timeline::{self, Environments, Event, EventSource, Timeline};
use meridian_domain::key::Space;
use meridian_domain::revision::Revision;
use meridian_storage::fault::Fault;
use meridian_storage::history::History;
use meridian_storage::store::Tenant;

/// The limits of one read.
const STEP_REVISIONS: usize = 1_000;
const STEP_BYTES: usize = 4 << 20;
/// The maximum number of reads.
const STEPS_MAX: usize = 1_000;
/// A storm of alerts must leave room for the other events.
const EVENTS_MAX: usize = timeline::EVENTS_MAX / 2;

/// Reads the history of the tenant in the time of the incident. Blocks.
pub fn add(
    timeline: &mut Timeline,
    alerts: &AlertHistory,
    history: &History,
    tenant: &Tenant,
) -> Result<(), Fault> {
    let (from_ms, until_ms) = timeline::span(&timeline.incident);
    let last = timeline.incident.revision;
    let read =
        |from, count, before| history.commits(tenant.id(), from, last, count, STEP_BYTES, before);
    let first = first_since(history, tenant, from_ms, last)?;

    let (mut events, mut next, mut is_complete) = (vec![], first, false);
    for _ in 0..STEPS_MAX {
        let commits = read(next, STEP_REVISIONS, false)?;
        let mut commits = commits.iter().filter(|it| it.stamp.unix_ms < until_ms).peekable();
        is_complete = commits.peek().is_none();
        if is_complete || events.len() > EVENTS_MAX {
            break;
        }
        for Commit { changes, .. } in commits {
            next = changes.revision + 1;
            // Previous versions cost a lookup each, so only writes of alerts are read with them.
            if changes.rows.first().is_some_and(|row| row.space == Space::ALERT)
                && let Some(commit) = read(changes.revision, 1, true)?.first()
            {
                events.extend(events_of(commit, alerts, &timeline.environments));
            }
        }
    }
    timeline.omitted +=
        events.len().saturating_sub(EVENTS_MAX).max(usize::from(!is_complete)) as u64;
    events.truncate(EVENTS_MAX);

    let compacted = tenant.root().compacted();
    if compacted > 0 && first <= compacted + 1 {
        let text = format!("alerts up to revision {compacted} are missing: it was compacted");
        events.push(Event::new(EventSource::Alert, from_ms, Principal::System.name(), text));
    }
    timeline.add(events);
    Ok(())
}

/// The events of a write. Alerts that differ only in their labels are counted.
fn events_of(commit: &Commit, alerts: &AlertHistory, environments: &Environments) -> Vec<Event> {
    let mut counts = BTreeMap::new();
    for event in commit.changes.rows.iter().filter_map(|row| alerts.event(row)) {
        if environments.contains(Environment::new(&event.scope.environment).ok().as_ref()) {
            *counts.entry(event).or_insert(0) += 1;
        }
    }

    let events = counts.into_iter().map(|(event, count)| {
        let actor = event.by.as_deref().unwrap_or(&commit.actor);
        let (revision, is_acknowledgement) = (commit.changes.revision, event.is_acknowledgement);
        let event = Event::new(EventSource::Alert, commit.stamp.unix_ms, actor, event.text);
        Event { revision, count, is_acknowledgement, ..event }
    });
    events.collect()
}

/// The first readable revision since a time, by bisection.
fn first_since(
    history: &History,
    tenant: &Tenant,
    from_ms: u64,
    last: Revision,
) -> Result<Revision, Fault> {
    let (mut low, mut high) = (tenant.root().compacted() + 1, last + 1);
    while low < high {
        let middle = low + (high - low) / 2;
        let found = history.commits(tenant.id(), middle, last, 1, STEP_BYTES, false)?;
        if found.first().is_some_and(|commit| commit.stamp.unix_ms < from_ms) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    Ok(low)
}
