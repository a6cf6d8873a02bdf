//! Alerts become notifications: one for each group and receiver.
//!
//! ```text
//!   first alert of a group                --> after `group_wait`
//!   more alerts, ended alerts             --> `group_interval` after the last notification
//!   the first critical alert among others --> after `group_wait`
//!   a step of an escalation, a reminder   --> at once; if the alert ends and fires again, as for more alerts
//!   no news                               --> after `repeat_interval`, unless all alerts are acknowledged
//! ```
//!
//! Silenced, muted and inhibited alerts are no news. A receiver that was notified of a firing alert is always notified of its
//! end; if all others of the group are suppressed, together with their end or when one of them is not suppressed any more.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::time::MINUTE_MS;

use crate::alert::Alert;
use crate::documents::channels::{Channels, Receiver, Routed};
use crate::documents::route::Timing;
use crate::documents::{Documents, Scope};
use crate::group::{Group, group_id};
use crate::label::{CRITICAL, Id, LabelSet, SEVERITY};
use crate::notification::{Delivery, Event, Notification, NotifiedAlert};
use crate::step::suppression::Suppression;
use crate::table::Tables;

/// The maximum number of notifications of a tenant that wait for their delivery. Groups wait until there is room, so nothing is
/// lost.
pub const WAITING_MAX: usize = 10_000;
/// The maximum number of them for one endpoint, so that an unavailable endpoint does not block the others.
const ENDPOINT_WAITING_MAX: usize = 2_000;
/// The maximum size of the alerts in a notification, in bytes. Further ones are only counted.
const ALERTS_BYTES_MAX: usize = 128 << 10;
/// How long an Alertmanager is told again that an alert has ended, in milliseconds. After this time, it ends alerts by itself.
const ENDED_MS: u64 = 5 * MINUTE_MS;

/// A group as it is now.
struct Draft<'d> {
    scope: Scope,
    labels: LabelSet,
    receiver: &'d Receiver,
    timing: Timing,
    /// The firing alerts that are not suppressed, each with its escalation step.
    active: BTreeMap<Id, u32>,
}

/// What has happened to a group since its receiver was notified.
struct News {
    /// Alerts that fire for the receiver and in fact, but are suppressed or sent elsewhere now.
    suppressed: Vec<(Id, u32)>,
    has_ended: bool,
    /// Whether an alert is new, fires again for people on call, or has reached another step of its escalation.
    is_firing: bool,
    /// Whether an escalation calls the receiver now.
    is_called: bool,
    /// When the first critical alert fired, if the receiver only knows of others.
    critical_ms: Option<u64>,
}

/// The notifications that their receivers have not accepted yet.
#[derive(Default)]
struct Waiting {
    groups: BTreeSet<Id>,
    /// Their number by endpoint.
    endpoints: BTreeMap<Box<str>, usize>,
}

impl Waiting {
    fn of(tables: &Tables) -> Self {
        let mut waiting = Self::default();
        let notifications = tables.notifications.iter();
        for (_, each) in notifications.filter(|(_, each)| each.delivery.next_ms.is_some()) {
            waiting.add(each);
        }
        waiting
    }

    fn add(&mut self, notification: &Notification) {
        self.groups.insert(notification.group);
        let endpoint = notification.endpoint.clone();
        *self.endpoints.entry(endpoint).or_default() += 1;
    }

    fn has_room(&self, endpoint: &str) -> bool {
        let own = self.endpoints.get(endpoint).copied().unwrap_or(0);
        own < ENDPOINT_WAITING_MAX && self.endpoints.values().sum::<usize>() < WAITING_MAX
    }
}

/// Creates the notifications that are due.
pub fn notify(tables: &mut Tables, documents: &Documents, now_ms: u64) {
    let drafts = drafts(tables, documents, now_ms);
    let mut waiting = Waiting::of(tables);
    for (id, draft) in drafts {
        if tables.notifications.is_full() || tables.groups.is_full() {
            return;
        }
        if !waiting.has_room(&draft.receiver.endpoint) {
            continue;
        }
        let is_waiting = waiting.groups.contains(&id);
        let known = tables.groups.get(id);
        let Some((after, event)) = draft.next(known, tables, is_waiting, now_ms) else {
            continue;
        };
        if let Some(event) = event {
            let notification = draft.notification(event, &after, tables, now_ms);
            waiting.add(&notification);
            let place = notification.id();
            tables.notifications.set(place, Some(notification));
        }
        let after = (!after.firing.is_empty()).then_some(after);
        tables.groups.set(id, after);
    }
}

/// All groups that have firing alerts, or had some when the receiver was notified.
fn drafts<'d>(tables: &Tables, documents: &'d Documents, now_ms: u64) -> BTreeMap<Id, Draft<'d>> {
    let suppression = Suppression::new(tables, documents, now_ms);
    let mut drafts: BTreeMap<Id, Draft<'d>> = BTreeMap::new();
    for (_, group) in tables.groups.iter() {
        // A receiver that was removed gets no more notifications.
        let found = documents.channels(&group.scope);
        let found =
            found.and_then(|channels| Some((channels, channels.receiver(&group.receiver)?)));
        if let Some((channels, receiver)) = found {
            let routed = channels.route_to(receiver);
            let draft = Draft::new(&group.scope, routed, group.labels.clone());
            drafts.insert(group.id(), draft);
        }
    }
    for (id, alert) in tables.alerts.iter().filter(|(_, alert)| alert.is_firing()) {
        let Some(channels) = documents.channels(&alert.scope) else {
            continue;
        };
        if suppression.applies_to(alert) {
            continue;
        }
        for (routed, step) in receivers(channels, alert, now_ms) {
            let labels = routed.route.group_labels(&alert.labels);
            let group = group_id(&alert.scope, &routed.receiver.name, &labels);
            let draft =
                drafts.entry(group).or_insert_with(|| Draft::new(&alert.scope, routed, labels));
            // The route of a firing alert determines the times, not any other route to this receiver.
            draft.timing = routed.timing();
            draft.active.insert(id, step);
        }
    }
    drafts
}

/// The receivers of an alert, each with the last step of the escalation in which it was called.
fn receivers<'c>(channels: &'c Channels, alert: &Alert, now_ms: u64) -> Vec<(Routed<'c>, u32)> {
    let routed = channels.receivers_of(&alert.labels, now_ms);
    let mut found: Vec<(Routed<'c>, u32)> = routed.into_iter().map(|routed| (routed, 0)).collect();
    for (name, step) in &alert.escalation.receivers {
        if let Some((_, known)) = found.iter_mut().find(|(known, _)| known.receiver.name == *name) {
            *known = *step;
        } else if let Some(receiver) = channels.receiver(name) {
            found.push((channels.route_to(receiver), *step));
        }
    }
    found
}

impl<'d> Draft<'d> {
    fn new(scope: &Scope, routed: Routed<'d>, labels: LabelSet) -> Self {
        Self {
            scope: scope.clone(),
            labels,
            receiver: routed.receiver,
            timing: routed.timing(),
            active: BTreeMap::new(),
        }
    }

    /// Compares the alerts with those that the receiver knows.
    fn news(&self, known: Option<&Group>, tables: &Tables) -> News {
        let reported = known.into_iter().flat_map(|known| &known.firing);
        let reported: BTreeMap<Id, u32> = reported.copied().collect();
        let is_firing = |id: Id| tables.alerts.get(id).is_some_and(Alert::is_firing);
        let new = self.active.iter();
        let new = new.filter(|(id, step)| reported.get(id).is_none_or(|known| known < *step));
        let new_steps: Vec<u32> = new.map(|(_, step)| *step).collect();
        let notified_ms = known.map(|known| known.notified_ms);
        // An alert that has ended meanwhile can fire again. People on call are notified at once.
        let fires_again = self.active.iter().any(|(id, step)| {
            let pause_ms = if *step > 0 { 0 } else { self.timing.interval_ms };
            let known_ms = notified_ms.map(|at_ms| at_ms.saturating_add(pause_ms));
            tables.alerts.get(*id).and_then(Alert::fired_ms) > known_ms
        });
        let is_critical = |id: &&Id| {
            tables.alerts.get(**id).is_some_and(|alert| alert.label(SEVERITY) == CRITICAL)
        };
        let critical_ms = if reported.keys().any(|id| is_critical(&id)) {
            None
        } else {
            let critical = self.active.keys().filter(is_critical);
            critical.filter_map(|id| tables.alerts.get(*id)?.fired_ms()).min()
        };
        let suppressed =
            reported.iter().filter(|(id, _)| is_firing(**id) && !self.active.contains_key(id));
        News {
            suppressed: suppressed.map(|(id, step)| (*id, *step)).collect(),
            has_ended: reported.keys().any(|id| !is_firing(*id)),
            is_firing: !new_steps.is_empty() || fires_again,
            is_called: new_steps.iter().any(|step| *step > 0),
            critical_ms,
        }
    }

    /// The state of the group after this step, and the notification to send. `None`: nothing changes. `is_waiting` is whether
    /// the receiver has not accepted the last notification yet. Repeating it would not help.
    fn next(
        &self,
        known: Option<&Group>,
        tables: &Tables,
        is_waiting: bool,
        now_ms: u64,
    ) -> Option<(Group, Option<Event>)> {
        let news = self.news(known, tables);
        let active = self.active.iter().map(|(id, step)| (*id, *step));
        let firing: Vec<(Id, u32)> = active.chain(news.suppressed).collect();
        let acknowledged = |(id, _): &(Id, u32)| {
            let alert = tables.alerts.get(*id);
            alert.is_some_and(|alert| alert.is_acknowledged(now_ms))
        };
        let event = if firing.is_empty() {
            Event::Resolved
        } else if firing.iter().all(acknowledged) {
            Event::Acknowledged
        } else {
            Event::Firing
        };
        let is_acknowledged = event == Event::Acknowledged;
        let was_acknowledged = known.is_some_and(|known| known.is_acknowledged);
        let is_changed = is_acknowledged != was_acknowledged && event != Event::Resolved;
        // If all are suppressed, services with incidents only learn that somebody takes care of them.
        let is_reported = is_acknowledged && is_changed && !self.receiver.is_alertmanager();
        if self.active.is_empty() && event != Event::Resolved && !is_reported {
            return None;
        }
        let notified_ms = known.map_or(0, |known| known.notified_ms);
        let since_ms = now_ms.saturating_sub(notified_ms);
        let Timing { wait_ms, interval_ms, repeat_ms } = self.timing;
        let is_due = if news.is_called {
            true
        } else if known.is_none() {
            news.is_firing && self.first_fired_ms(tables).saturating_add(wait_ms) <= now_ms
        } else if is_changed
            || news.critical_ms.is_some_and(|fired_ms| fired_ms.saturating_add(wait_ms) <= now_ms)
        {
            true
        } else if news.is_firing || news.has_ended {
            since_ms >= interval_ms
        } else {
            // An Alertmanager ends alerts that are not repeated.
            let is_open = !is_acknowledged || self.receiver.is_alertmanager();
            is_open && !self.active.is_empty() && since_ms >= repeat_ms && !is_waiting
        };
        if !is_due {
            return None;
        }
        // The clock of a new leader may be behind, but notifications are sent in the order of their times.
        let notified_ms = now_ms.max(notified_ms.saturating_add(1));
        let after = Group {
            scope: self.scope.clone(),
            receiver: self.receiver.name.clone(),
            labels: self.labels.clone(),
            notified_ms,
            is_acknowledged,
            firing,
        };
        let has_news = news.is_firing || is_changed;
        let is_silent = news.has_ended && !has_news && !self.receiver.sends_resolved;
        Some((after, (!is_silent).then_some(event)))
    }

    fn first_fired_ms(&self, tables: &Tables) -> u64 {
        let fired = self.active.keys().filter_map(|id| tables.alerts.get(*id)?.fired_ms());
        fired.min().unwrap_or(0)
    }

    /// `after` is what the receiver knows once it has the notification.
    fn notification(
        &self,
        event: Event,
        after: &Group,
        tables: &Tables,
        now_ms: u64,
    ) -> Notification {
        let group = after.id();
        let known = tables.groups.get(group);
        let reported = known.into_iter().flat_map(|group| &group.firing);
        let ended = reported.map(|(id, _)| *id).filter(|id| {
            let alert = tables.alerts.get(*id);
            alert.is_some_and(|alert| !alert.is_firing())
        });
        let mut all: Vec<Id> = self.active.keys().copied().collect();
        if all.is_empty() {
            // The suppressed alerts that somebody has acknowledged.
            all.extend(after.firing.iter().map(|(id, _)| *id));
        }
        let firing = all.len();
        all.extend(ended);
        if self.receiver.is_alertmanager() {
            // It gets the others again, but learns only once of those that have ended.
            all.rotate_left(firing);
        }
        let mut alerts = vec![];
        let (mut bytes, mut omitted) = (0, 0);
        for id in all {
            let Some(alert) = tables.alerts.get(id) else {
                continue;
            };
            if alerts.len() >= self.receiver.alerts_max || bytes > ALERTS_BYTES_MAX {
                omitted += 1;
                continue;
            }
            bytes += alert.text_bytes();
            alerts.push(notified(id, alert, now_ms));
        }
        let Receiver { name, endpoint, to, credential, .. } = self.receiver;
        Notification {
            event,
            scope: self.scope.clone(),
            group,
            group_labels: self.labels.clone(),
            receiver: name.clone(),
            endpoint: endpoint.clone(),
            to: to.clone(),
            credential: credential.clone(),
            alerts,
            omitted,
            created_ms: after.notified_ms,
            delivery: Delivery { next_ms: Some(now_ms), ..Delivery::default() },
            change: None,
        }
    }
}

/// Adds the alerts that a notification to an Alertmanager omits, because the stored row has a limited size. It ends alerts that it
/// does not get again, so it needs all of them.
pub fn complete(
    notification: &mut Notification,
    tables: &Tables,
    documents: &Documents,
    now_ms: u64,
) {
    let Some(channels) = documents.channels(&notification.scope) else {
        return;
    };
    let receiver = channels.receiver(&notification.receiver);
    if notification.omitted == 0 || !receiver.is_some_and(Receiver::is_alertmanager) {
        return;
    }
    let group = drafts(tables, documents, now_ms).remove(&notification.group);
    let firing = group.into_iter().flat_map(|draft| draft.active.into_keys());
    let mut missing: BTreeSet<Id> = firing.collect();
    let is_in_group = |alert: &Alert| {
        let routed = channels.receivers_of(&alert.labels, now_ms);
        let mut routed =
            routed.iter().filter(|routed| routed.receiver.name == notification.receiver);
        routed.any(|routed| routed.route.group_labels(&alert.labels) == notification.group_labels)
    };
    let ended = tables.alerts.iter().filter(|(_, alert)| {
        let ended_ms = alert.resolved_ms().unwrap_or(0);
        alert.scope == notification.scope
            && ended_ms.saturating_add(ENDED_MS) > now_ms
            && is_in_group(alert)
    });
    missing.extend(ended.map(|(id, _)| id));
    for known in &notification.alerts {
        missing.remove(&known.id);
    }
    let missing = missing.into_iter();
    let missing = missing.filter_map(|id| Some(notified(id, tables.alerts.get(id)?, now_ms)));
    notification.alerts.extend(missing);
    notification.omitted = 0;
}

fn notified(id: Id, alert: &Alert, now_ms: u64) -> NotifiedAlert {
    let acknowledgement = alert.acknowledgement.as_ref();
    let acknowledgement = acknowledgement.filter(|_| alert.is_acknowledged(now_ms));
    // An alert that is pending again has ended, too.
    let ended_ms = (!alert.is_firing()).then(|| alert.resolved_ms().unwrap_or(now_ms));
    NotifiedAlert {
        id,
        labels: alert.labels.clone(),
        annotations: alert.annotations.clone(),
        value: alert.value.clone(),
        started_ms: alert.active_ms,
        ended_ms,
        acknowledged_by: acknowledgement.map_or_else(Default::default, |given| given.by.clone()),
    }
}
