//! Removes stale rows: alerts of removed rules and of programs that stopped, old silences and notifications.

use std::collections::BTreeSet;

use meridian_core::time::{DAY_MS, MINUTE_MS};

use super::ALERTS_MAX;
use crate::alert::{Alert, RESOLVED_KEPT_MS, Source, State};
use crate::documents::Documents;
use crate::documents::thresholds::Rule;
use crate::group::Group;
use crate::label::Id;
use crate::notification::KEPT_MS;
use crate::table::Tables;

/// The number of places for new alerts. Resolved alerts are removed before their time to make room.
const FREE_MIN: usize = 1_000;
/// How long other programs have to repeat their alerts to a new leader, in milliseconds. While there was none, they could not.
const REPEAT_TIMEOUT_MS: u64 = 5 * MINUTE_MS;
/// The maximum number of undelivered notifications that are kept for people to look at.
const UNDELIVERED_MAX: usize = 1_000;
/// How long a group without a receiver is kept if a document of its application has a problem, in milliseconds: the receiver may
/// only be missing until somebody corrects the document.
const DOUBT_MS: u64 = DAY_MS;

/// `signals` are the ids of the cluster's own signals. `began_ms` is when this leader began.
pub fn tidy(
    tables: &mut Tables,
    documents: &Documents,
    signals: &BTreeSet<Id>,
    began_ms: u64,
    now_ms: u64,
) {
    remove_lost_groups(tables, documents, now_ms);
    let notified = tables.notified();
    end_alerts(tables, documents, signals, &notified, began_ms, now_ms);
    remove_resolved(tables, &notified, now_ms);
    let silences = tables.silences.iter();
    let ended = silences.filter(|(_, silence)| silence.ends_ms <= now_ms);
    for id in ended.map(|(id, _)| id).collect::<Vec<_>>() {
        tables.silences.set(id, None);
    }
    remove_undelivered(tables, now_ms);
}

/// Ends the alerts whose rule or program does not exist any more. `notified` are the alerts that are still firing for a receiver.
fn end_alerts(
    tables: &mut Tables,
    documents: &Documents,
    signals: &BTreeSet<Id>,
    notified: &BTreeSet<Id>,
    began_ms: u64,
    now_ms: u64,
) {
    let rules: BTreeSet<Id> = documents.rules().flat_map(Rule::ids).collect();
    let is_over = |alert: &Alert| match alert.source {
        Source::Rule(rule) => !rules.contains(&rule),
        Source::Cluster(signal) => !signals.contains(&signal),
        Source::Received { expires_ms } => {
            expires_ms.max(began_ms.saturating_add(REPEAT_TIMEOUT_MS)) <= now_ms
        }
    };
    let over = tables.alerts.iter();
    let over = over.filter(|(_, alert)| alert.resolved_ms().is_none() && is_over(alert));
    let over = over.map(|(id, alert)| {
        let is_needed = alert.state != State::Pending || notified.contains(&id);
        (id, is_needed.then(|| alert.resolved(now_ms)))
    });
    for (id, alert) in over.collect::<Vec<_>>() {
        if tables.alerts.is_full() {
            break;
        }
        tables.alerts.set(id, alert);
    }
}

/// Removes resolved alerts after a while, unless a receiver must still be notified of their end.
fn remove_resolved(tables: &mut Tables, notified: &BTreeSet<Id>, now_ms: u64) {
    let surplus = (tables.alerts.len() + FREE_MIN).saturating_sub(ALERTS_MAX);
    let resolved = tables.alerts.iter().filter(|(id, _)| !notified.contains(id));
    let resolved = resolved.filter_map(|(id, alert)| Some((alert.resolved_ms()?, id)));
    let mut resolved: Vec<(u64, Id)> = resolved.collect();
    resolved.sort_unstable();
    for (index, (at_ms, id)) in resolved.into_iter().enumerate() {
        let is_old = at_ms.saturating_add(RESOLVED_KEPT_MS) <= now_ms;
        if tables.alerts.is_full() || !is_old && index >= surplus {
            break;
        }
        tables.alerts.set(id, None);
    }
}

fn remove_undelivered(tables: &mut Tables, now_ms: u64) {
    let undelivered = tables.notifications.iter();
    let undelivered = undelivered.filter(|(_, kept)| kept.delivery.next_ms.is_none());
    let mut undelivered: Vec<(u64, Id)> =
        undelivered.map(|(id, notification)| (notification.created_ms, id)).collect();
    undelivered.sort_unstable();
    let surplus = undelivered.len().saturating_sub(UNDELIVERED_MAX);
    for (index, (created_ms, id)) in undelivered.into_iter().enumerate() {
        if index < surplus || created_ms.saturating_add(KEPT_MS) <= now_ms {
            tables.notifications.set(id, None);
        }
    }
}

/// Removes groups whose receiver does not exist any more, once their alerts have ended: nobody can be notified.
fn remove_lost_groups(tables: &mut Tables, documents: &Documents, now_ms: u64) {
    let has_receiver = |group: &Group| {
        let channels = documents.channels(&group.scope);
        channels.is_some_and(|channels| channels.receiver(&group.receiver).is_some())
    };
    let is_in_doubt = |group: &Group| {
        let mut problems = documents.problems.iter();
        group.notified_ms.saturating_add(DOUBT_MS) > now_ms
            && problems.any(|problem| problem.application == group.scope.application)
    };
    let is_firing = |id: Id| tables.alerts.get(id).is_some_and(Alert::is_firing);
    let lost = tables.groups.iter().filter(|(_, group)| {
        let mut alerts = group.firing.iter();
        !has_receiver(group) && !is_in_doubt(group) && !alerts.any(|(id, _)| is_firing(*id))
    });
    for id in lost.map(|(id, _)| id).collect::<Vec<_>>() {
        tables.groups.set(id, None);
    }
}
