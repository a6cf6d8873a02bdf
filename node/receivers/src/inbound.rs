//! Webhooks of PagerDuty and Jira Service Management: acknowledgements of incidents, with their authentication.
//!
//! ```text
//!   PagerDuty                  X-PagerDuty-Signature: v1=<hex of HMAC-SHA256(secret, body)>,v1=..   one for each secret
//!   Jira Service Management    Authorization: Bearer <secret>, because it signs nothing
//! ```
//!
//! The secret file has one secret in each line, so that another one can be used before the old one is removed. [`Senders`] keeps it
//! in memory for a moment, so that requests of strangers do not cause file accesses.
//!
//! Deliberately absent: a list of received requests. A repeated event has no effect, because the state of an alert is newer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use chrono::DateTime;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, header};
use meridian_domain::alert::Id;
use meridian_domain::name::TenantName;
use meridian_notifier::settings::Kind;
use meridian_notifier::{Endpoint, Failure, secret_file};
use parking_lot::Mutex;
use serde_json::Value as Json;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::receiver::parse_incident_key;

/// The maximum number of secrets in a file: one, and another while it is replaced.
const SECRETS_MAX: usize = 2;
/// How long the content of a file is kept in memory. A changed file is used after this time.
const MAX_AGE: Duration = Duration::from_secs(10);
/// Times above this value are not in milliseconds, but in smaller units.
const MILLISECONDS_MAX: u64 = 100_000_000_000_000;

/// What somebody has done with the incident of a group of alerts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ServiceEvent {
    pub tenant: TenantName,
    pub group: Id,
    /// Whether the incident was acknowledged; otherwise this was taken back.
    pub is_acknowledged: bool,
    /// The name of the person at the service; empty: unknown.
    pub by: String,
    pub at_ms: u64,
}

fn mac(key: &[u8], content: &[u8]) -> Option<Hmac<Sha256>> {
    // HMAC accepts keys of any length.
    let mut mac = Hmac::<Sha256>::new_from_slice(key).ok()?;
    mac.update(content);
    Some(mac)
}

/// The content of a secret file, and when it was read. `None`: it could not be used.
type ReadFile = (Instant, Option<Arc<Zeroizing<String>>>);

/// Recognises the services of endpoints by their secrets.
#[derive(Default)]
pub struct Senders {
    /// By path. There are at most as many as there are settings.
    files: Mutex<BTreeMap<String, ReadFile>>,
}

impl Senders {
    /// Whether a request comes from the service of an endpoint. Fails if the secret file cannot be used, once for each attempt to
    /// read it.
    pub fn is_authentic(
        &self,
        endpoint: &Endpoint,
        headers: &HeaderMap,
        body: &[u8],
    ) -> Result<bool, Failure> {
        self.is_authentic_at(endpoint, headers, body, Instant::now())
    }

    fn is_authentic_at(
        &self,
        endpoint: &Endpoint,
        headers: &HeaderMap,
        body: &[u8],
        now: Instant,
    ) -> Result<bool, Failure> {
        let text = |name: &str| headers.get(name)?.to_str().ok();
        let proof = match endpoint.kind {
            Kind::Pagerduty => text("x-pagerduty-signature"),
            Kind::JiraServiceManagement => {
                text(header::AUTHORIZATION.as_str()).and_then(|value| value.strip_prefix("Bearer "))
            }
            _ => None,
        };
        let Some(proof) = proof.filter(|_| !endpoint.events_secret_file.is_empty()) else {
            return Ok(false);
        };
        let Some(secrets) = self.secrets(&endpoint.events_secret_file, now)? else {
            return Ok(false);
        };
        let secrets = secrets.lines().map(str::trim);
        let mut secrets = secrets.filter(|secret| !secret.is_empty()).take(SECRETS_MAX);
        Ok(secrets.any(|secret| match endpoint.kind {
            Kind::Pagerduty => is_signed(secret, proof, body),
            _ => is_equal(secret, proof.trim()),
        }))
    }

    fn secrets(&self, path: &str, now: Instant) -> Result<Option<Arc<Zeroizing<String>>>, Failure> {
        let mut files = self.files.lock();
        if let Some((read, secrets)) = files.get(path)
            && now.saturating_duration_since(*read) < MAX_AGE
        {
            return Ok(secrets.clone());
        }
        let content = secret_file::read_text(path).map(Arc::new);
        files.insert(path.to_owned(), (now, content.as_ref().ok().cloned()));
        content.map(Some)
    }
}

/// Whether one of the signatures in a header of PagerDuty is valid.
fn is_signed(secret: &str, signatures: &str, body: &[u8]) -> bool {
    let Some(expected) = mac(secret.as_bytes(), body) else {
        return false;
    };
    let signatures = signatures.split(',').map(str::trim);
    let mut signatures = signatures.filter_map(|signature| decode(signature.strip_prefix("v1=")?));
    signatures.any(|signature| expected.clone().verify_slice(&signature).is_ok())
}

/// The bytes of hexadecimal digits.
fn decode(digits: &str) -> Option<Vec<u8>> {
    let pairs = digits.as_bytes().chunks(2);
    let bytes = pairs.map(|pair| u8::from_str_radix(std::str::from_utf8(pair).ok()?, 16).ok());
    bytes.collect()
}

/// Compares a secret with a text in constant time, by the codes of both.
fn is_equal(secret: &str, text: &str) -> bool {
    let (own, given) = (mac(secret.as_bytes(), b""), mac(text.as_bytes(), b""));
    own.zip(given).is_some_and(|(own, given)| {
        let given = given.finalize().into_bytes();
        own.verify_slice(&given).is_ok()
    })
}

/// Reads a request. `None` if it is about something else than the acknowledgement of alerts of Meridian.
pub fn parse(kind: Kind, body: &Json) -> Option<ServiceEvent> {
    let text = |path: &str| body.pointer(path)?.as_str();
    let (key, is_acknowledged, by, at_ms) = match kind {
        Kind::Pagerduty => {
            let is_acknowledged = match text("/event/event_type")? {
                "incident.acknowledged" => true,
                "incident.unacknowledged" => false,
                _ => return None,
            };
            let at = DateTime::parse_from_rfc3339(text("/event/occurred_at")?).ok()?;
            let at_ms = u64::try_from(at.timestamp_millis()).ok()?;
            let key = text("/event/data/incident_key")?;
            (key, is_acknowledged, text("/event/agent/summary"), at_ms)
        }
        Kind::JiraServiceManagement => {
            let is_acknowledged = match text("/action")? {
                "Acknowledge" => true,
                "UnAcknowledge" => false,
                _ => return None,
            };
            let mut at_ms = body.pointer("/alert/updatedAt")?.as_u64()?;
            while at_ms > MILLISECONDS_MAX {
                at_ms /= 1_000;
            }
            let key = text("/alert/alias")?;
            (key, is_acknowledged, text("/alert/username"), at_ms)
        }
        _ => return None,
    };
    let (tenant, group) = parse_incident_key(key)?;
    Some(ServiceEvent {
        tenant,
        group,
        is_acknowledged,
        by: by.unwrap_or_default().to_owned(),
        at_ms,
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    const BODY: &[u8] = br#"{"event":{"event_type":"incident.acknowledged"}}"#;
    /// Computed with Python's `hmac` for `first secret` and `PagerDuty+secret/1=`.
    const SIGNATURES: [&str; 2] = [
        "v1=525dc793783c07731a5959f10467bc93ccf806f585008a2e595cda040b47f897",
        "v1=e362f65c7ea6cd7ea296e55dc7717a32627ad44fa936d7a44f33c36e58361719",
    ];

    #[test]
    fn one_valid_signature_is_enough() {
        let [first, second] = SIGNATURES;
        let secret = "PagerDuty+secret/1=";
        for valid in [second, &format!("{first}, {second}"), &format!("v2=0,{second}")] {
            assert!(is_signed(secret, valid, BODY), "{valid}");
            assert!(!is_signed(secret, valid, b"{}"), "{valid}");
        }
        let shortened = second.get(..60).unwrap();
        let without_version = second.get(3..).unwrap();
        for invalid in ["", "v1=", "v1=xy", first, shortened, without_version] {
            assert!(!is_signed(secret, invalid, BODY), "{invalid}");
        }
        assert!(is_equal(secret, secret) && !is_equal(secret, "") && !is_equal(secret, "Pager"));
    }

    #[test]
    fn a_changed_secret_is_used_after_a_while() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let endpoint = Endpoint {
            events_secret_file: file.path().to_str().unwrap().into(),
            ..toml::from_str("name = \"jira\"\nkind = \"jira-service-management\"").unwrap()
        };
        let (senders, start) = (Senders::default(), Instant::now());
        let accepts = |secret: &str, after| {
            let value = format!("Bearer {secret}").parse().unwrap();
            let headers = HeaderMap::from_iter([(header::AUTHORIZATION, value)]);
            senders.is_authentic_at(&endpoint, &headers, BODY, start + after)
        };
        let strange = senders.is_authentic_at(&endpoint, &HeaderMap::new(), BODY, start);
        assert_eq!(strange, Ok(false), "the file is not read");
        // An empty file is reported once, and not for each request.
        assert!(accepts("first", Duration::ZERO).is_err());
        assert_eq!(accepts("first", Duration::ZERO), Ok(false));
        std::fs::write(file.path(), "first\n").unwrap();
        assert_eq!(accepts("first", MAX_AGE), Ok(true));
        std::fs::write(file.path(), "second\n").unwrap();
        assert_eq!(accepts("second", MAX_AGE), Ok(false));
        assert_eq!(accepts("second", 2 * MAX_AGE), Ok(true));
        assert_eq!(accepts("first", 2 * MAX_AGE), Ok(false));
    }

    #[test]
    fn acknowledgements_are_read_and_everything_else_is_ignored() {
        let group = Id([7; 16]);
        let pagerduty = |kind: &str, key: &str| {
            json!({"event": {
                "id": "5ac64822-4adc-4fda-ade0-410becf0de4f",
                "event_type": kind,
                "occurred_at": "2026-09-21T14:13:20.123Z",
                "agent": {"summary": "Ada Lovelace", "type": "user_reference"},
                "data": {"id": "PGR0VU2", "type": "incident", "incident_key": key},
            }})
        };
        // Its times are in nanoseconds.
        let jira = |action: &str, key: &str| {
            let alert = json!({"alias": key, "username": "Ada Lovelace", "updatedAt": 1_790_000_000_123_456_789_u64});
            json!({"action": action, "alert": alert, "integrationName": "Meridian"})
        };
        let key = format!("shop-{group}");
        for (kind, body, is_acknowledged) in [
            (Kind::Pagerduty, pagerduty("incident.acknowledged", &key), true),
            (Kind::Pagerduty, pagerduty("incident.unacknowledged", &key), false),
            (Kind::JiraServiceManagement, jira("Acknowledge", &key), true),
            (Kind::JiraServiceManagement, jira("UnAcknowledge", &key), false),
        ] {
            let expected = ServiceEvent {
                tenant: TenantName::new("shop").unwrap(),
                group,
                is_acknowledged,
                by: "Ada Lovelace".into(),
                at_ms: 1_790_000_000_123,
            };
            assert_eq!(parse(kind, &body), Some(expected), "{body}");
        }
        for (kind, body) in [
            (Kind::Pagerduty, pagerduty("incident.resolved", &key)),
            (Kind::Pagerduty, pagerduty("incident.acknowledged", "srv01/HTTP")),
            (Kind::Pagerduty, json!({"event": {"event_type": "pagey.ping"}})),
            (Kind::JiraServiceManagement, jira("Close", &key)),
            (Kind::Webhook, jira("Acknowledge", &key)),
        ] {
            assert_eq!(parse(kind, &body), None, "{body}");
        }
    }
}
