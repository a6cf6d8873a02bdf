//! An HTTP service of the operator that accepts credentials.
//!
//! ```text
//!   POST <url>
//!   Content-Type: application/json
//!   Idempotency-Key: <run>-<step>                     a repeated change has the same key, and each check another one
//!   Meridian-Timestamp: 1790000000                    Unix time in seconds
//!   Meridian-Signature: v1=<hex of HMAC-SHA256(secret, timestamp "." body)>
//!
//!   {"step":"set","tenant":"shop","secret":"orders/token","run":1790000000123,"value":"..."}
//! ```
//!
//! | step | the service | status |
//! |---|---|---|
//! | `prepare` | checks that it could accept another value | 2xx |
//! | `set` | accepts `value` from now on, unless it has seen a higher `run` | 2xx |
//! | `test` | says whether it accepts `value` | 2xx, or 409 if not |
//! | `retire` | does not accept `value` any more | 2xx |
//!
//! Requests are repeated after other 5xx statuses, 408, 429 and lost connections. All others are refusals, including
//! redirects: only the settings determine where values are sent. A value that is not UTF-8 is sent as `value_base64`.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header};
use meridian_domain::hex::hex;
use meridian_domain::rotation::Cause;
use meridian_notifier::targets::Webhook as Settings;
use meridian_notifier::url::Url;
use meridian_notifier::{Client, secret_file};
use meridian_runtime::clock::unix_time;
use serde_json::json;
use sha2::Sha256;

use crate::{CALL_TIMEOUT, Call, Failure, Prepared, random};

pub struct Webhook {
    settings: Settings,
    client: Client,
}

impl Webhook {
    pub fn new(settings: Settings) -> Self {
        let client = Client::new(CALL_TIMEOUT);
        Self { settings, client }
    }

    /// See [`crate::Rotator::prepare`].
    pub async fn prepare(&self, call: &Call, current: Option<&[u8]>) -> Result<Prepared, Failure> {
        let status = self.send("prepare", call, None).await?;
        accepted(status)?;
        let is_current_valid = match current {
            Some(current) => self.test(call, current).await?,
            None => false,
        };
        Ok(Prepared { value: random::password()?, is_current_valid })
    }

    /// See [`crate::Rotator::test`].
    pub async fn test(&self, call: &Call, value: &[u8]) -> Result<bool, Failure> {
        match self.send("test", call, Some(value)).await? {
            StatusCode::CONFLICT => Ok(false),
            status => accepted(status).map(|()| true),
        }
    }

    /// See [`crate::Rotator::set`].
    pub async fn set(&self, call: &Call, value: &[u8]) -> Result<(), Failure> {
        accepted(self.send("set", call, Some(value)).await?)
    }

    /// See [`crate::Rotator::retire`].
    pub async fn retire(&self, call: &Call, previous: &[u8]) -> Result<(), Failure> {
        accepted(self.send("retire", call, Some(previous)).await?)
    }

    async fn send(
        &self,
        step: &str,
        call: &Call,
        value: Option<&[u8]>,
    ) -> Result<StatusCode, Failure> {
        let invalid = |what: &str| Failure::new(Cause::NoTarget, what);
        let url = Url::parse(&self.settings.url).ok_or_else(|| invalid("the URL is not valid"))?;
        let secret = secret_file::read(&self.settings.secret_file)?;
        let body = body(step, call, value);
        let now = unix_time();
        let seconds = now.as_secs().to_string();
        let signature = signature(&secret, &seconds, &body);
        let mut headers = HeaderMap::new();
        let json = HeaderValue::from_static("application/json");
        headers.insert(header::CONTENT_TYPE, json);
        for (name, value) in [
            ("idempotency-key", idempotency_key(step, call, now)),
            ("meridian-timestamp", seconds),
            ("meridian-signature", format!("v1={signature}")),
        ] {
            let value = HeaderValue::try_from(value).map_err(|_| invalid("not a valid header"))?;
            headers.insert(HeaderName::from_static(name), value);
        }
        let ca_file = &self.settings.ca_file;
        let response = self.client.post(&url, ca_file, headers, body).await?;
        Ok(response.status)
    }
}

/// The service may answer a request whose key it has seen as it did before. For `prepare` and `test`, this would hide that it has lost
/// the credential since.
fn idempotency_key(step: &str, call: &Call, now: Duration) -> String {
    let key = format!("{}-{step}", call.fence);
    match step {
        "set" | "retire" => key,
        _ => format!("{key}-{}", now.as_nanos()),
    }
}

fn accepted(status: StatusCode) -> Result<(), Failure> {
    if status.is_success() {
        return Ok(());
    }
    let is_temporary = status.is_server_error()
        || matches!(status, StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS);
    let cause = match status {
        _ if is_temporary => Cause::Unreachable,
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Cause::NotPermitted,
        _ => Cause::Refused,
    };
    let advice = if is_temporary { "the leader tries again" } else { cause.explanation() };
    Err(Failure::explained(cause, format!("the service answered {status}; {advice}")))
}

fn body(step: &str, call: &Call, value: Option<&[u8]>) -> Vec<u8> {
    let mut body = json!({
        "step": step,
        "tenant": call.tenant,
        "secret": call.secret,
        "run": call.fence,
    });
    if let (Some(value), Some(members)) = (value, body.as_object_mut()) {
        let (name, value) = match std::str::from_utf8(value) {
            Ok(text) => ("value", text.to_owned()),
            Err(_) => ("value_base64", STANDARD.encode(value)),
        };
        members.insert(name.into(), value.into());
    }
    body.to_string().into_bytes()
}

/// The signature includes the time, so that an old request cannot be sent again as a new one.
fn signature(secret: &[u8], seconds: &str, body: &[u8]) -> String {
    // HMAC accepts keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(secret) else {
        return String::new();
    };
    for part in [seconds.as_bytes(), b".", body] {
        mac.update(part);
    }
    hex(mac.finalize().into_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_repeated_changes_have_the_same_key() {
        let call = Call {
            tenant: "shop".into(),
            secret: "shop/token".into(),
            fence: 7,
            ends_connections: false,
            takes_over: false,
        };
        for (step, is_same) in
            [("prepare", false), ("set", true), ("test", false), ("retire", true)]
        {
            let key = |seconds| idempotency_key(step, &call, Duration::from_secs(seconds));
            assert_eq!(key(1) == key(2), is_same, "{step}");
        }
    }
}
