//! Signed requests to HTTP services of the operator, by the specification Standard Webhooks.
//!
//! ```text
//!   POST <url>
//!   Content-Type: application/json
//!   webhook-id: <id>                        a repeated request has the same id
//!   webhook-timestamp: 1790000000           Unix time in seconds
//!   webhook-signature: v1,<base64 of HMAC-SHA256(key, id "." timestamp "." body)>
//! ```
//!
//! The secret file has one key for each line, so that the service can accept a new key before the old one is removed. A
//! request has one signature for each key, separated by spaces; one of them is enough for the service.
//!
//! A key is `whsec_` and the base64 of 24 to 64 bytes. Libraries decode every key as base64, also without `whsec_`. The first release
//! signed with the text of such a key instead. Services may depend on that, so a key without the prefix has both signatures.

use std::ops::RangeInclusive;

use base64::alphabet;
use base64::engine::general_purpose::{GeneralPurpose, GeneralPurposeConfig, STANDARD};
use base64::engine::{DecodePaddingMode, Engine as _};
use bytes::Bytes;
use hmac::{Hmac, KeyInit as _, Mac as _};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use meridian_runtime::clock::unix_s;
use sha2::Sha256;
use zeroize::Zeroizing;

use crate::client::Response;
use crate::{Client, Endpoint, Failure, secret_file};

/// The maximum number of keys in a secret file: one, and another while it is replaced.
const KEYS_MAX: usize = 2;

/// The prefix of keys in base64.
const ENCODED: &str = "whsec_";
/// The length of a key in bytes, by the specification.
const KEY_BYTES: RangeInclusive<usize> = 24..=64;
/// Base64 with or without padding.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// Sends a JSON document. Every status is a response; redirects are not followed.
pub async fn send(
    client: &Client,
    endpoint: &Endpoint,
    id: &str,
    body: impl Into<Bytes>,
) -> Result<Response, Failure> {
    let body = body.into();
    let seconds = unix_s().to_string();
    let signatures: Vec<String> = keys(&endpoint.secret_file)?
        .iter()
        .map(|key| signature(key, id, &seconds, &body))
        .collect();
    let mut headers = HeaderMap::new();
    let json = HeaderValue::from_static("application/json");
    headers.insert(header::CONTENT_TYPE, json);
    for (name, value) in [
        ("webhook-id", id.to_owned()),
        ("webhook-timestamp", seconds),
        ("webhook-signature", signatures.join(" ")),
    ] {
        let value = HeaderValue::try_from(value)
            .map_err(|_| Failure::Setting(format!("the {name} cannot be sent in a header")))?;
        headers.insert(HeaderName::from_static(name), value);
    }
    let url = endpoint.http_url()?;
    client.post(&url, &endpoint.ca_file, headers, body).await
}

type Key = Zeroizing<Vec<u8>>;

/// The keys with which a request is signed.
fn keys(path: &str) -> Result<Vec<Key>, Failure> {
    let invalid = |what: &str| Failure::Secret { path: path.to_owned(), what: what.to_owned() };
    let text = secret_file::read_text(path)?;
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    let lines: Vec<&str> = lines.collect();
    if lines.len() > KEYS_MAX {
        return Err(invalid("the file has more than two lines"));
    }
    let keys = lines.into_iter().map(|line| match line.strip_prefix(ENCODED) {
        Some(encoded) => match decode(encoded) {
            Some(key) => Ok(vec![key]),
            None => Err(invalid("the text after whsec_ is not base64")),
        },
        None => {
            let text = Zeroizing::new(line.as_bytes().to_vec());
            Ok(standard(line).into_iter().chain([text]).collect())
        }
    });
    Ok(keys.collect::<Result<Vec<_>, _>>()?.concat())
}

fn decode(encoded: &str) -> Option<Key> {
    BASE64.decode(encoded).ok().map(Zeroizing::new)
}

/// The key of a line in the form of the specification.
fn standard(line: &str) -> Option<Key> {
    let key = decode(line.strip_prefix(ENCODED).unwrap_or(line))?;
    KEY_BYTES.contains(&key.len()).then_some(key)
}

/// What is wrong with the keys of an endpoint, if libraries of Standard Webhooks cannot use them.
pub fn unusual_key(endpoint: &Endpoint) -> Option<String> {
    let text = secret_file::read_text(&endpoint.secret_file).ok()?;
    let mut lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.any(|line| standard(line).is_none()).then(|| {
        let path = &endpoint.secret_file;
        format!(
            "libraries of Standard Webhooks cannot use a key in {path}: it is not `whsec_` and the base64 of 24 to 64 bytes"
        )
    })
}

/// The signature includes the time, so that an old request cannot be sent again as a new one.
fn signature(key: &[u8], id: &str, seconds: &str, body: &[u8]) -> String {
    // HMAC accepts keys of any length.
    let Ok(mut mac) = Hmac::<Sha256>::new_from_slice(key) else {
        return String::new();
    };
    for part in [id.as_bytes(), b".", seconds.as_bytes(), b".", body] {
        mac.update(part);
    }
    format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// The example of the libraries of Standard Webhooks.
    #[test]
    fn a_signature_is_that_of_standard_webhooks() {
        let key = STANDARD.decode("MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let body = br#"{"test": 2432232314}"#;
        let signed = signature(&key, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", body);
        assert_eq!(signed, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }

    #[test]
    fn keys_are_used_in_every_form_that_services_may_have() {
        use std::os::unix::fs::PermissionsExt as _;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("key");
        let encoded = "MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";
        let bytes = STANDARD.decode(encoded).unwrap();
        // 32 bytes, whose base64 ends with padding.
        let padded = STANDARD.encode([7; 32]);
        for (text, expected) in [
            (format!("whsec_{encoded}"), Some(vec![bytes.clone()])),
            (encoded.to_owned(), Some(vec![bytes, encoded.into()])),
            (format!("whsec_{padded}\n"), Some(vec![vec![7; 32]])),
            (format!("whsec_{}", padded.trim_end_matches('=')), Some(vec![vec![7; 32]])),
            (padded.clone(), Some(vec![vec![7; 32], padded.clone().into()])),
            // Short keys of the first release still work.
            ("secret\nolder secret".into(), Some(vec!["secret".into(), "older secret".into()])),
            ("whsec_not base64".into(), None),
            ("a\nb\nc".into(), None),
        ] {
            std::fs::write(&path, &text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
            let found = keys(&path.display().to_string()).ok();
            let found = found.map(|keys| keys.iter().map(|key| key.to_vec()).collect::<Vec<_>>());
            assert_eq!(found, expected, "{text}");
        }
    }
}
