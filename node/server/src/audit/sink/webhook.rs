//! Webhook: sends batches of OCSF events over HTTP, with a signature.
//!
//! ```text
//!   POST <url>
//!   Content-Type: application/json
//!   Idempotency-Key: <cluster>-<tenant id>-<from>-<to>        the same records have the same key
//!   Meridian-Timestamp: 1790000000                            Unix time in seconds
//!   Meridian-Signature: v1=<hex of HMAC-SHA256(secret, timestamp "." body)>
//!
//!   {"cluster":"7f3a","tenant":"default","from":10,"to":12,"size":12,"checkpoint":"...","events":[{..},{..}]}
//! ```
//!
//! All 2xx statuses count as success. All others are errors, including redirects, because only the settings determine
//! where records are sent. The response body is ignored. Each batch uses a new connection, so that a load balancer can
//! select another receiver.

use std::time::Duration;

use hmac::{Hmac, KeyInit as _, Mac};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use meridian_member::authn::unix_ms;
use meridian_member::settings::{audit as settings, secret};
use meridian_notifier::Client;
use meridian_notifier::url::Url;
use meridian_store::hex::hex;
use serde_json::json;
use sha2::Sha256;

use super::{Batch, DeliveryError};
use crate::audit::ocsf;

/// The webhook sink.
pub struct Webhook {
    settings: settings::Webhook,
    client: Client,
}

impl Webhook {
    /// Creates the sink.
    pub fn new(settings: settings::Webhook) -> Self {
        let timeout = settings::duration(&settings.timeout).unwrap_or(Duration::from_secs(10));
        let client = Client::new(timeout);
        Self { settings, client }
    }

    /// Sends a batch and waits for the response.
    pub async fn deliver(&mut self, batch: &Batch) -> Result<(), DeliveryError> {
        let unusable = |what: &str| DeliveryError::Unusable(what.into());
        let url = Url::parse(&without_user(&self.settings.url))
            .ok_or_else(|| unusable("the URL is not valid"))?;
        // Read for each batch, because the file may have changed.
        let secret = secret::read(&self.settings.secret_file)?;
        let body = body(batch);
        let seconds = (unix_ms() / 1_000).to_string();
        let signature = signature(&secret, &seconds, &body);
        let mut headers = HeaderMap::new();
        let json = HeaderValue::from_static("application/json");
        headers.insert(header::CONTENT_TYPE, json);
        for (name, value) in [
            ("idempotency-key", batch.key()),
            ("meridian-timestamp", seconds),
            ("meridian-signature", format!("v1={signature}")),
        ] {
            let value = HeaderValue::try_from(value).map_err(|_| unusable("not a valid header"))?;
            headers.insert(HeaderName::from_static(name), value);
        }
        let ca_file = &self.settings.ca_file;
        let response = self.client.post(&url, ca_file, headers, body).await?;
        if response.status.is_success() {
            Ok(())
        } else {
            Err(DeliveryError::Status { status: response.status.as_u16() })
        }
    }
}

/// Settings may contain a URL with a user. It was never sent, and is ignored.
fn without_user(url: &str) -> String {
    let Some((scheme, rest)) = url.split_once("://") else {
        return url.to_owned();
    };
    let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
    let host = authority.rsplit('@').next().unwrap_or_default();
    format!("{scheme}://{host}{path}")
}

fn body(batch: &Batch) -> Vec<u8> {
    let events: Vec<_> = batch.positioned_records().map(|placed| ocsf::event(&placed)).collect();
    let body = json!({
        "cluster": format!("{:x}", batch.cluster),
        "tenant": if batch.name.is_empty() { "cluster" } else { &batch.name },
        "from": batch.from,
        "to": batch.to,
        "size": batch.size,
        "checkpoint": batch.checkpoint,
        "events": events,
    });
    body.to_string().into_bytes()
}

/// The signature includes the time, so that an old batch cannot be sent again as a new one.
fn signature(secret: &[u8], seconds: &str, body: &[u8]) -> String {
    // HMAC accepts keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret) else {
        return String::new();
    };
    mac.update(seconds.as_bytes());
    mac.update(b".");
    mac.update(body);
    hex(mac.finalize().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_in_the_url_is_ignored() {
        for (url, expected) in
            [("https://u:p@h/x?a=b@c", "https://h/x?a=b@c"), ("http://h:1", "http://h:1")]
        {
            assert_eq!(without_user(url), expected);
        }
    }

    /// Compares with an HMAC over the timestamp and the body.
    #[test]
    fn the_signature_is_hmac_over_time_and_body() {
        let whole = signature(b"Jefe", "what do ya want for nothing?", b"");
        assert_eq!(whole.len(), 64);
        assert_ne!(whole, signature(b"Jefe", "what do ya want for nothing?", b" "));
        let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(b"Jefe") else {
            return;
        };
        mac.update(b"7.body");
        let published = hex(mac.finalize().into_bytes());
        assert_eq!(signature(b"Jefe", "7", b"body"), published);
    }
}
