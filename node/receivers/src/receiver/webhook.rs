//! A service of the operator. The body has the format of Alertmanager's webhooks, version 4, so that services for them work.
//! A message about a change has a format of its own, because these services would take it for an alert.

use std::collections::BTreeMap;

use http::StatusCode;
use meridian_domain::alert::message::ChangeMessage;
use meridian_domain::alert::notification::NotifiedAlert;
use meridian_domain::alert::{Attempt, Event, LabelSet};
use meridian_domain::time::rfc3339_millis;
use meridian_notifier::{Failure, webhook};
use serde_json::{Value as Json, json};

use super::{Sending, failed, judge};

/// The pairs that all alerts have.
fn common(
    alerts: &[NotifiedAlert],
    of: impl Fn(&NotifiedAlert) -> &LabelSet,
) -> BTreeMap<&str, &str> {
    let Some((first, others)) = alerts.split_first() else {
        return BTreeMap::new();
    };
    let shared = of(first).iter().filter(|(name, value)| {
        let mut others = others.iter();
        others.all(|other| of(other).get(*name) == Some(*value))
    });
    shared.map(|(name, value)| (&**name, &**value)).collect()
}

fn alert(sending: &Sending<'_>, alert: &NotifiedAlert) -> Json {
    let status = if alert.ended_ms.is_some() { "resolved" } else { "firing" };
    json!({
        "status": status,
        "labels": alert.labels,
        "annotations": alert.annotations,
        "startsAt": rfc3339_millis(alert.started_ms),
        // Go's zero time means that there is none.
        "endsAt": alert.ended_ms.map_or_else(|| "0001-01-01T00:00:00Z".into(), rfc3339_millis),
        "generatorURL": sending.page,
        "fingerprint": alert.id.to_string(),
        "acknowledgedBy": alert.acknowledged_by,
    })
}

fn body(sending: &Sending<'_>) -> Json {
    let notification = sending.notification;
    let alerts = &notification.alerts;
    let status = match notification.event {
        Event::Firing | Event::Acknowledged => "firing",
        Event::Resolved | Event::Test | Event::Change => "resolved",
    };
    let each = alerts.iter().map(|each| alert(sending, each));
    json!({
        "version": "4",
        "groupKey": sending.incident_key(),
        "truncatedAlerts": notification.omitted,
        "status": status,
        "event": notification.event.name(),
        "receiver": notification.receiver,
        "groupLabels": notification.group_labels,
        "commonLabels": common(alerts, |alert| &alert.labels),
        "commonAnnotations": common(alerts, |alert| &alert.annotations),
        "externalURL": sending.page,
        "alerts": each.collect::<Vec<_>>(),
    })
}

fn change(sending: &Sending<'_>, message: &ChangeMessage) -> Json {
    json!({
        "type": format!("change.{}", message.event.name()),
        "timestamp": rfc3339_millis(sending.notification.created_ms),
        "data": {
            "tenant": sending.tenant,
            "change": message.change,
            "revision": message.revision,
            "who": message.who,
            "why": message.why,
            "environments": message.environments,
            "effect": message.lines,
            "url": sending.page,
        },
    })
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let id = sending.notification.id().to_string();
    let about = sending.notification.change.as_ref();
    let body = about.map_or_else(|| body(sending), |message| change(sending, message)).to_string();
    let response = webhook::send(sending.client, sending.endpoint, &id, body).await?;
    let Attempt::Refused { mut problem } = judge(&response) else {
        return Ok(judge(&response));
    };
    // By Standard Webhooks, only this status means that the receiver does not exist any more. Others can come from a proxy while the
    // service is replaced.
    if response.status == StatusCode::GONE {
        return Ok(Attempt::Refused { problem });
    }
    if response.status.is_client_error()
        && let Some(key) = webhook::unusual_key(sending.endpoint)
    {
        problem = format!("{problem}; {key}");
    }
    Ok(failed(problem, &response))
}
