//! Recognises values that are more than a password. Replacing one as a whole would lose its other parts.

use meridian_domain::rotation::Cause;
use serde::de::IgnoredAny;

use crate::Failure;

/// The kind of a value that has several parts, in the words of an error.
pub fn structure(value: &[u8]) -> Option<&'static str> {
    let text = std::str::from_utf8(value).ok()?.trim();
    let is_scheme = |scheme: &str| {
        scheme.len() > 1
            && scheme.chars().all(|c| c.is_ascii_alphanumeric() || "+:-_=\"' ".contains(c))
    };
    let is_secret_name = |name: &str| {
        let name = name.trim_end_matches([' ', '"', '\'']).to_ascii_lowercase();
        ["password", ";pwd", "accountkey", "accesskey"].iter().any(|end| name.ends_with(end))
    };
    let is_port = |port: &str| port == "*" || port.parse::<u16>().is_ok();

    if text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok() {
        Some("a JSON document")
    } else if text.split_once("://").is_some_and(|(scheme, _)| is_scheme(scheme)) {
        Some("a URL")
    } else if text.contains('\n') && !is_wrapped_base64(text) {
        Some("a file with several lines")
    } else if text.rsplit(['=', ':']).skip(1).any(is_secret_name) || text.contains("@tcp(") {
        Some("a connection string")
    } else if text.split(':').count() > 4 && text.split(':').nth(1).is_some_and(is_port) {
        Some("a line of a password file")
    } else {
        None
    }
}

/// `openssl rand -base64 64` prints two lines.
fn is_wrapped_base64(text: &str) -> bool {
    text.trim_end_matches('=').chars().all(|c| c.is_ascii_alphanumeric() || "+/\r\n".contains(c))
}

/// Checks that random characters can take the place of a value.
pub fn check_plain(value: &[u8]) -> Result<(), Failure> {
    structure(value).map_or(Ok(()), |kind| {
        let reason = format!("the value of the secret is {kind}, and this rotation would replace all of it with random characters; keep the password in a secret of its own, and rotate that");
        Err(Failure::explained(Cause::Unreadable, reason))
    })
}
