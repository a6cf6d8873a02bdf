//! Conversions between `meridian.v1.AlertService` and the domain.

use meridian_domain::actor;
use meridian_domain::alert::alert::Source;
use meridian_domain::alert::request::{
    AlertDetails, AlertList, ListedAlert, ListedSilence, OnCallShift,
};
use meridian_domain::alert::{Id, LabelSet, Notification};
use meridian_proto::api::v1;

/// The names of the states in the API.
pub const STATES: [&str; 5] = ["pending", "firing", "acknowledged", "silenced", "resolved"];

fn map(labels: &LabelSet) -> std::collections::HashMap<String, String> {
    let pairs = labels.iter();
    let pairs = pairs.map(|(name, value)| (name.to_string(), value.to_string()));
    pairs.collect()
}

/// Converts an alert to its message.
pub fn alert(listed: &ListedAlert) -> v1::Alert {
    let alert = &listed.alert;
    let acknowledgement = alert.acknowledgement.as_ref();
    let escalation = &alert.escalation;
    let escalated = escalation.receivers.iter().map(|(name, _)| name.to_string());
    let is_waiting = listed.state() == "firing" && escalation.steps > 0;
    v1::Alert {
        id: listed.id.to_string(),
        name: alert.name().into(),
        application: alert.scope.application.to_string(),
        environment: alert.scope.environment.to_string(),
        state: listed.state().into(),
        severity: alert.label("severity").into(),
        labels: map(&alert.labels),
        annotations: map(&alert.annotations),
        value: alert.value.to_string(),
        active_unix_ms: alert.active_ms,
        fired_unix_ms: alert.fired_ms().unwrap_or(0),
        resolved_unix_ms: alert.resolved_ms().unwrap_or(0),
        acknowledged_by: actor::credential(acknowledgement.map_or("", |given| &given.by)),
        acknowledged_unix_ms: acknowledgement.map_or(0, |given| given.at_ms),
        remind_unix_ms: acknowledgement.and_then(|given| given.until_ms).unwrap_or(0),
        silence: listed.silence.map(|id| id.to_string()).unwrap_or_default(),
        escalated_to: escalated.collect(),
        next_step_unix_ms: match escalation.next_ms {
            u64::MAX => 0,
            next_ms if is_waiting => next_ms,
            _ => 0,
        },
        source: match alert.source {
            Source::Rule(_) => "rule",
            Source::Cluster(_) => "cluster",
            Source::Received { .. } => "prometheus",
        }
        .into(),
    }
}

/// Converts a list to its message. Without a state, resolved alerts are left out.
pub fn list(found: &AlertList, state: &str) -> v1::ListAlertsResponse {
    let alerts = found.alerts.iter().filter(|alert| match state {
        "" => alert.state() != "resolved",
        state => alert.state() == state,
    });
    v1::ListAlertsResponse {
        alerts: alerts.map(alert).collect(),
        problems: found.problems.iter().map(ToString::to_string).collect(),
    }
}

/// Converts the details of an alert to their message.
pub fn details(found: &AlertDetails) -> v1::ShowAlertResponse {
    let undelivered = found.undelivered.iter();
    v1::ShowAlertResponse {
        alert: Some(alert(&found.alert)),
        receivers: found.receivers.iter().map(ToString::to_string).collect(),
        undelivered: undelivered.map(notification).collect(),
    }
}

/// Converts a notification that was not delivered to its message.
pub fn notification((id, notification): &(Id, Notification)) -> v1::Undelivered {
    let delivery = &notification.delivery;
    v1::Undelivered {
        id: id.to_string(),
        application: notification.scope.application.to_string(),
        receiver: notification.receiver.to_string(),
        title: notification.title(),
        created_unix_ms: notification.created_ms,
        attempts: delivery.attempts,
        problem: delivery.problem.to_string(),
        next_unix_ms: delivery.next_ms.unwrap_or(0),
    }
}

/// Converts a silence to its message.
pub fn silence(listed: &ListedSilence) -> v1::Silence {
    let silence = &listed.silence;
    let matchers = silence.matchers.iter();
    v1::Silence {
        id: listed.id.to_string(),
        application: silence.application.to_string(),
        matchers: matchers.map(|matcher| matcher.as_str().into()).collect(),
        starts_unix_ms: silence.starts_ms,
        ends_unix_ms: silence.ends_ms,
        created_by: actor::credential(&silence.by),
        comment: silence.comment.to_string(),
        alerts: listed.alerts as u32,
    }
}

/// Converts a shift to its message.
pub fn shift(shift: &OnCallShift) -> v1::OnCallShift {
    v1::OnCallShift {
        application: shift.scope.application.to_string(),
        environment: shift.scope.environment.to_string(),
        schedule: shift.schedule.to_string(),
        user: shift.user.as_deref().unwrap_or_default().into(),
        until_unix_ms: shift.until_ms,
        next_user: shift.next.as_deref().unwrap_or_default().into(),
    }
}
