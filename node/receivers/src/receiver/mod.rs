//! Notifications in the formats of their receivers.
//!
//! ```text
//!   notification --> request of the service's public API --> response --> accepted, again later, or refused
//! ```
//!
//! All notifications about a group have the same key, and each notification has its own id in every attempt. Labels and
//! annotations may contain anything, so each format writes them as plain text.

mod alertmanager;
mod email;
mod jira;
mod pagerduty;
mod slack;
mod teams;
mod text;
mod webhook;

use std::time::Duration;

use http::{HeaderMap, HeaderValue, StatusCode, header};
use meridian_domain::alert::{Attempt, Id, Notification};
use meridian_domain::name::TenantName;
use meridian_domain::text::first_chars;
use meridian_notifier::client::Response;
use meridian_notifier::settings::Kind;
use meridian_notifier::{Client, Endpoint, Failure, secret_file};
use serde_json::Value as Json;

/// The longest text of a service in a problem, in characters.
const TEXT_CHARS_MAX: usize = 200;

/// A notification on its way to an endpoint.
pub struct Sending<'s> {
    pub client: &'s Client,
    pub endpoint: &'s Endpoint,
    /// The name of the tenant.
    pub tenant: &'s str,
    pub notification: &'s Notification,
    /// The key of the tenant for the service; `None`: that of the endpoint.
    pub key: Option<&'s str>,
    /// The page with the alerts or the change, for links.
    pub page: &'s str,
    /// The host of this member, for services that ask who sends.
    pub host: &'s str,
    pub now_ms: u64,
}

/// The key of a group of alerts at services that several tenants can share: `shop-0123..cdef`. Without the tenant, the end of an
/// alert could close the incident of another tenant with the same names.
fn incident_key(tenant: &str, group: Id) -> String {
    format!("{tenant}-{group}")
}

/// The tenant and the group of a key. `None` if it is not one of Meridian.
pub(crate) fn parse_incident_key(key: &str) -> Option<(TenantName, Id)> {
    let (tenant, group) = key.rsplit_once('-')?;
    Some((TenantName::new(tenant).ok()?, Id::parse(group)?))
}

impl Sending<'_> {
    /// Makes one attempt.
    pub async fn attempt(&self) -> Attempt {
        let sent = match self.endpoint.kind {
            Kind::Alertmanager | Kind::JiraServiceManagement
                if self.notification.change.is_some() =>
            {
                Ok(only_incidents())
            }
            Kind::Alertmanager => alertmanager::send(self).await,
            Kind::Pagerduty => pagerduty::send(self).await,
            Kind::JiraServiceManagement => jira::send(self).await,
            Kind::Slack => slack::send(self).await,
            Kind::Teams => teams::send(self).await,
            Kind::Webhook => webhook::send(self).await,
            Kind::Email => email::send(self).await,
            Kind::Prometheus => Ok(wrong("the endpoint receives no alerts")),
        };
        sent.unwrap_or_else(|failure| {
            let (endpoint, tenant) = (&self.endpoint.name, self.tenant);
            tracing::warn!(%endpoint, tenant, %failure, "a notification could not be sent");
            wrong(&failure.public())
        })
    }

    /// The key of the incident at the service.
    fn incident_key(&self) -> String {
        incident_key(self.tenant, self.notification.group)
    }

    /// The key for the service.
    fn key(&self) -> Result<String, Failure> {
        match self.key {
            Some(key) => Ok(key.to_owned()),
            None => Ok(secret_file::read_text(&self.endpoint.secret_file)?.to_string()),
        }
    }

    /// Posts a JSON document to the URL of the endpoint.
    async fn post(&self, body: &Json) -> Result<Response, Failure> {
        let url = self.endpoint.http_url()?;
        let client = self.client;
        client.post(&url, &self.endpoint.ca_file, json_headers(), body.to_string()).await
    }
}

/// The answer to a message about a change for a service that would keep it open.
fn only_incidents() -> Attempt {
    let problem = "the endpoint opens incidents; send changes to Slack, Teams, e-mail or a webhook";
    Attempt::Refused { problem: problem.into() }
}

/// A mistake that somebody can correct.
fn wrong(problem: &str) -> Attempt {
    Attempt::Failed { problem: problem.to_owned(), pause_ms: None }
}

fn json_headers() -> HeaderMap {
    let json = HeaderValue::from_static("application/json");
    HeaderMap::from_iter([(header::CONTENT_TYPE, json)])
}

/// The result of a request whose success is its status.
///
/// Some services report errors with a status of success, so a JSON body is examined as well. Redirects are refusals: only the
/// settings determine where notifications go.
fn judge(response: &Response) -> Attempt {
    let status = response.status;
    let text = String::from_utf8_lossy(&response.body);
    let text = first_chars(text.trim(), TEXT_CHARS_MAX);
    if status.is_success() {
        return match response.reported_error() {
            Some(error) => failed(
                format!("status {status}, but the response reports an error: {error}"),
                response,
            ),
            None => Attempt::Accepted,
        };
    }
    let problem = match text {
        "" => format!("status {status}"),
        text => format!("status {status}: {text}"),
    };
    let is_temporary = status.is_server_error()
        || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    if is_temporary {
        failed(problem, response)
    } else if status.is_redirection() {
        let problem = format!("status {status}: redirects are not followed; correct the URL");
        Attempt::Refused { problem }
    } else {
        Attempt::Refused { problem }
    }
}

fn failed(problem: String, response: &Response) -> Attempt {
    let pause = response.retry_after();
    Attempt::Failed { problem, pause_ms: pause.map(|pause: Duration| pause.as_millis() as u64) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_an_incident_names_its_tenant() {
        let group = Id([7; 16]);
        for tenant in ["default", "team-a.prod_1"] {
            let parsed = parse_incident_key(&incident_key(tenant, group));
            let parsed = parsed.map(|(tenant, group)| (tenant.to_string(), group));
            assert_eq!(parsed, Some((tenant.to_owned(), group)));
        }
        let without_tenant = group.to_string();
        for other in ["", "-", "shop-", "srv01/HTTP", "SHOP-07", &without_tenant] {
            assert_eq!(parse_incident_key(other), None, "{other}");
        }
    }

    fn response(status: u16, body: &'static str) -> Response {
        Response {
            status: StatusCode::from_u16(status).unwrap_or_default(),
            headers: HeaderMap::from_iter([(header::RETRY_AFTER, HeaderValue::from_static("7"))]),
            body: body.into(),
            is_truncated: false,
        }
    }

    #[test]
    fn a_response_says_whether_another_attempt_makes_sense() {
        for (status, body) in [
            (200, ""),
            (202, r#"{"status":"success"}"#),
            (204, ""),
            (200, r#"{"error":null,"ok":true}"#),
            (200, "error"),
        ] {
            assert_eq!(judge(&response(status, body)), Attempt::Accepted, "{body}");
        }
        for (status, body) in
            [(429, ""), (503, "busy"), (200, r#"{"ok":false}"#), (200, r#"{"error":"no"}"#)]
        {
            let attempt = judge(&response(status, body));
            let is_later = matches!(attempt, Attempt::Failed { pause_ms: Some(7_000), .. });
            assert!(is_later, "{status} {body}");
        }
        for status in [301, 307, 400, 401, 404, 410] {
            let attempt = judge(&response(status, ""));
            assert!(matches!(attempt, Attempt::Refused { .. }), "{status}");
        }
    }
}
