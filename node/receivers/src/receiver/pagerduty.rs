//! PagerDuty, by its Events API version 2.

use meridian_domain::alert::label::SEVERITY;
use meridian_domain::alert::notification::NotifiedAlert;
use meridian_domain::alert::{Attempt, Event};
use meridian_notifier::Failure;
use serde_json::{Value as Json, json};

use super::text::{details, headline, shorten};
use super::{Sending, judge};

/// The longest summary, in characters.
const SUMMARY_CHARS_MAX: usize = 1_024;
/// The largest details of all alerts, in bytes. An event can have 512 kB.
const DETAILS_BYTES_MAX: usize = 400_000;

/// The severity of the worst alert. PagerDuty knows critical, error, warning and info.
fn severity(alerts: &[NotifiedAlert]) -> &'static str {
    let has = |severity: &str| {
        let mut alerts = alerts.iter();
        alerts.any(|alert| alert.labels.get(SEVERITY).is_some_and(|own| **own == *severity))
    };
    let known = ["critical", "error", "warning", "info"].into_iter();
    let mut known = known.filter(|severity| has(severity));
    known.next().unwrap_or("error")
}

fn event(sending: &Sending<'_>, key: &str, action: &str) -> Json {
    let notification = sending.notification;
    let alerts = notification.alerts.iter();
    let alerts = alerts.map(|alert| json!({"summary": headline(alert), "details": details(alert)}));
    let mut bytes = 0;
    let shown = alerts.take_while(|alert| {
        bytes += alert.to_string().len();
        bytes <= DETAILS_BYTES_MAX
    });
    let shown: Vec<Json> = shown.collect();
    let omitted = notification.alerts.len() - shown.len() + notification.omitted as usize;
    let mut summary = notification.title();
    if let Some(first) = notification.alerts.first() {
        summary += &format!(": {}", headline(first));
    }
    json!({
        "routing_key": key,
        "event_action": action,
        "dedup_key": sending.incident_key(),
        "client": "Meridian",
        "client_url": sending.page,
        "payload": {
            "summary": shorten(&summary, SUMMARY_CHARS_MAX),
            "source": notification.scope.to_string(),
            "severity": severity(&notification.alerts),
            "group": notification.scope.application,
            "custom_details": {"alerts": shown, "omitted": omitted},
        },
    })
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let action = match sending.notification.event {
        Event::Firing | Event::Test => "trigger",
        Event::Acknowledged => "acknowledge",
        Event::Resolved => "resolve",
        Event::Change => return Ok(super::only_incidents()),
    };
    let key = sending.key()?;
    let response = sending.post(&event(sending, &key, action)).await?;
    let attempt = judge(&response);
    if sending.notification.event == Event::Test && attempt == Attempt::Accepted {
        // The test must not stay open.
        return Ok(judge(&sending.post(&event(sending, &key, "resolve")).await?));
    }
    Ok(attempt)
}
