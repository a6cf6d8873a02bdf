//! Jira Service Management, by its Integration Events API. It is that of Opsgenie at another address.

use http::{HeaderValue, Method, header};
use meridian_domain::alert::label::SEVERITY;
use meridian_domain::alert::{Attempt, Event};
use meridian_notifier::Failure;
use serde_json::{Value as Json, json};

use super::text::{full_text, shorten};
use super::{Sending, json_headers, judge, wrong};

/// The longest texts, in characters.
const MESSAGE_CHARS_MAX: usize = 130;
const DESCRIPTION_CHARS_MAX: usize = 15_000;
/// The longest value of a label, in characters.
const DETAIL_CHARS_MAX: usize = 500;
/// The longest labels together, in characters.
const DETAILS_CHARS_MAX: usize = 7_000;

/// The service shows HTML in some fields, and plain text in others. A `<` that is followed by an invisible space begins no tag, and
/// looks the same in both.
fn plain(text: &str) -> String {
    text.replace('<', "<\u{200b}")
}

fn priority(sending: &Sending<'_>) -> &'static str {
    let alerts = sending.notification.alerts.iter();
    let priorities = alerts.map(|alert| {
        let severity = alert.labels.get(SEVERITY).map_or("", |severity| severity);
        match severity {
            "critical" => "P1",
            "warning" => "P3",
            "info" => "P5",
            _ => "P2",
        }
    });
    priorities.min().unwrap_or("P3")
}

fn body(sending: &Sending<'_>) -> Json {
    let notification = sending.notification;
    let labels = notification.group_labels.iter();
    let labels =
        labels.map(|(name, value)| (name.to_string(), shorten(&plain(value), DETAIL_CHARS_MAX)));
    let mut chars = 0;
    let labels = labels.take_while(|(name, value)| {
        chars += name.chars().count() + value.chars().count();
        chars <= DETAILS_CHARS_MAX
    });
    let details: serde_json::Map<String, Json> =
        labels.map(|(name, value)| (name, value.into())).collect();
    json!({
        "message": shorten(&plain(&notification.title()), MESSAGE_CHARS_MAX),
        "alias": sending.incident_key(),
        "description": shorten(&plain(&full_text(notification, sending.page)), DESCRIPTION_CHARS_MAX),
        "priority": priority(sending),
        "source": "Meridian",
        "entity": notification.scope.to_string(),
        "tags": ["meridian"],
        "details": details,
    })
}

/// A request to the service: its method, path and body.
type Call = (Method, String, Json);

/// The requests for a notification, in their order.
///
/// For an alert that exists already, the service only counts a second one with the same alias. Its text and priority must be updated
/// separately, as Alertmanager does with `update_alerts`.
fn calls(sending: &Sending<'_>) -> Vec<Call> {
    // It needs no percent-encoding: the characters are those of a tenant's name.
    let alias = sending.incident_key();
    let path = |verb: &str| format!("/v2/alerts/{alias}/{verb}?identifierType=alias");
    let action = |verb: &str| (Method::POST, path(verb), json!({"source": "Meridian"}));
    let create = || {
        let created = body(sending);
        let update = |field: &str| (Method::PUT, path(field), json!({field: created.get(field)}));
        let updates = ["message", "description", "priority"].map(update);
        [vec![(Method::POST, "/v2/alerts".to_owned(), created.clone())], updates.to_vec()].concat()
    };
    match sending.notification.event {
        Event::Firing => create(),
        Event::Acknowledged => vec![action("acknowledge")],
        Event::Resolved => vec![action("close")],
        Event::Change => vec![],
        // The test must not stay open.
        Event::Test => vec![(Method::POST, "/v2/alerts".into(), body(sending)), action("close")],
    }
}

pub async fn send(sending: &Sending<'_>) -> Result<Attempt, Failure> {
    let key = sending.key()?;
    // It can be that of the tenant.
    let Ok(mut authorization) = HeaderValue::try_from(format!("GenieKey {key}")) else {
        return Ok(wrong("the API key cannot be sent in a header"));
    };
    authorization.set_sensitive(true);
    let mut headers = json_headers();
    headers.insert(header::AUTHORIZATION, authorization);
    let base = sending.endpoint.http_url()?;
    let ca_file = &sending.endpoint.ca_file;
    for (method, path, body) in calls(sending) {
        let (url, body) = (base.join(&path), body.to_string());
        let response = sending.client.request(method, &url, ca_file, headers.clone(), body).await?;
        let attempt = judge(&response);
        if attempt != Attempt::Accepted {
            return Ok(attempt);
        }
    }
    Ok(Attempt::Accepted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_of_labels_is_text() {
        let text = plain("a < b </b><img src=x><!-- <? <<i");
        let mut after = text.split('<').skip(1);
        assert!(after.all(|after| after.starts_with('\u{200b}')), "{text}");
    }
}
