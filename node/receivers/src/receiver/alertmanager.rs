//! Alertmanager, by its API version 2.
//!
//! Alertmanager ends an alert by itself unless it gets it again, so each message says that firing alerts end a few minutes
//! later. Members of a cluster of Alertmanagers do not share alerts: each of them must get all.
//!
//! Alertmanager recognises an alert by its labels. Those of other tenants than the default one therefore have the label `tenant`.

use futures::future::join_all;
use http::HeaderMap;
use meridian_domain::alert::Attempt;
use meridian_domain::alert::notification::NotifiedAlert;
use meridian_domain::name::TenantName;
use meridian_domain::time::rfc3339_millis;
use meridian_notifier::Failure;
use meridian_notifier::url::Url;
use serde_json::{Value as Json, json};

use super::{Sending, json_headers, judge};

/// The maximum number of alerts in a request, as in Prometheus.
const ALERTS_MAX: usize = 256;
/// How long Alertmanager considers an alert to be firing, in milliseconds: four times the interval of the messages.
const DURATION_MS: u64 = 240_000;

fn alert(sending: &Sending<'_>, alert: &NotifiedAlert) -> Json {
    let ends_ms = alert.ended_ms.unwrap_or(sending.now_ms + DURATION_MS);
    let mut labels = alert.labels.clone();
    if sending.tenant != TenantName::DEFAULT {
        labels.insert("tenant".into(), sending.tenant.into());
    }
    json!({
        "labels": labels,
        "annotations": alert.annotations,
        "startsAt": rfc3339_millis(alert.started_ms),
        "endsAt": rfc3339_millis(ends_ms),
        "generatorURL": sending.page,
    })
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let mut headers = json_headers();
    headers.extend(sending.endpoint.request_headers()?);
    let urls: Vec<Url> = sending.endpoint.http_urls()?;
    let mut last = Ok(Attempt::Accepted);
    for attempt in join_all(urls.iter().map(|url| send_to(sending, url, &headers))).await {
        match attempt {
            // One of them is enough: the others get the alerts again in a minute.
            Ok(Attempt::Accepted) => return Ok(Attempt::Accepted),
            other => last = other,
        }
    }
    last
}

/// Sends all alerts to one instance. One that does not accept some of them still gets the others.
async fn send_to(
    sending: &Sending<'_>,
    url: &Url,
    headers: &HeaderMap,
) -> Result<Attempt, Failure> {
    let url = url.join("/api/v2/alerts");
    let mut result = Attempt::Accepted;
    for alerts in sending.notification.alerts.chunks(ALERTS_MAX) {
        let body: Json = alerts.iter().map(|each| alert(sending, each)).collect();
        let ca_file = &sending.endpoint.ca_file;
        let response = sending.client.post(&url, ca_file, headers.clone(), body.to_string());
        match judge(&response.await?) {
            Attempt::Accepted => {}
            failed @ Attempt::Failed { .. } => return Ok(failed),
            refused @ Attempt::Refused { .. } => result = refused,
        }
    }
    Ok(result)
}
