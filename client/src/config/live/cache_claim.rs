//! The part of a client's settings that selects its tenant, as a text.
//!
//! ```text
//!   tenant NAME                   the option
//!   token ID                      API tokens and sessions begin with the id of their tenant
//!   jwt ISSUER SUBJECT AUDIENCES  the audiences are separated by commas
//!   certificate HEX               the DER of the subject and of the alternative names
//!   (empty)                       none of these
//! ```
//!
//! A claim stays the same when a credential is renewed, and has nothing that is secret. All SDKs
//! compute the same text.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_core::hex::hex;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use serde_json::Value;

use crate::connect::Client;

/// The claim of the tokens of the tenant `default`.
pub(super) const DEFAULT_TOKEN: &str = "token 1";

const TOKEN_PREFIXES: [&str; 6] = ["mrd_t_", "mrd_p_", "mrs_", "mrj_", "mrt_", "mrb_"];
const VERSION_TAG: u8 = 0xa0;
const EXTENSIONS_TAG: u8 = 0xa3;
/// The object identifier 2.5.29.17.
const ALTERNATIVE_NAMES: &[u8] = &[6, 3, 0x55, 0x1d, 0x11];

/// The claim of a client's present credentials.
pub(super) fn of(client: &Client) -> String {
    if let Some(tenant) = &client.inner().options.tenant {
        return format!("tenant {tenant}");
    }
    let credentials = client.inner().credentials.get();
    let token = credentials.token.as_deref().filter(|_| credentials.login.is_none());
    let certificate = || Some(of_certificate(&client.pool().tls()?.identity?.0));
    token.and_then(of_token).or_else(certificate).unwrap_or_default()
}

/// `None` for other tokens, such as that of an agent. Their hash could be guessed.
fn of_token(token: &str) -> Option<String> {
    if let Some(rest) = TOKEN_PREFIXES.iter().find_map(|prefix| token.strip_prefix(prefix)) {
        return Some(format!("token {}", rest.split_once(['-', '_'])?.0));
    }
    let payload = URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?.trim_end_matches('=')).ok()?;
    let claims: Value = serde_json::from_slice(&payload).ok()?;
    let text = |name: &str| match claims.get(name) {
        Some(Value::Array(all)) => {
            all.iter().filter_map(Value::as_str).collect::<Vec<_>>().join(",")
        }
        one => one.and_then(Value::as_str).unwrap_or_default().to_owned(),
    };
    Some(format!("jwt {} {} {}", text("iss"), text("sub"), text("aud")))
}

fn of_certificate(pem: &[u8]) -> String {
    let der = CertificateDer::from_pem_slice(pem).ok();
    format!("certificate {}", hex(der.and_then(|der| names(&der)).unwrap_or_default()))
}

/// The subject and the alternative names of a certificate (RFC 5280, section 4.1).
fn names(certificate: &[u8]) -> Option<Vec<u8>> {
    let fields = parts(parts(certificate).first()?);
    let has_version = fields.first()?.starts_with(&[VERSION_TAG]);
    let mut names = fields.get(4 + usize::from(has_version))?.to_vec();
    if let Some(extensions) = fields.iter().find(|field| field.starts_with(&[EXTENSIONS_TAG])) {
        for extension in parts(parts(extensions).first()?) {
            if let [ALTERNATIVE_NAMES, .., value] = parts(extension).as_slice() {
                names.extend_from_slice(value);
            }
        }
    }
    Some(names)
}

/// The elements within an element of DER, each with its tag and length.
fn parts(element: &[u8]) -> Vec<&[u8]> {
    let mut rest = sizes(element).and_then(|(head, _)| element.get(head..)).unwrap_or_default();
    let mut found = vec![];
    while let Some((head, content)) = sizes(rest)
        && let Some((part, after)) = rest.split_at_checked(head.saturating_add(content))
    {
        found.push(part);
        rest = after;
    }
    found
}

/// The sizes of the head and the content of the first element.
fn sizes(der: &[u8]) -> Option<(usize, usize)> {
    let first = usize::from(*der.get(1)?);
    let Some(count) = first.checked_sub(0x80) else {
        return Some((2, first));
    };
    let digits = der.get(2..2 + count)?;
    Some((2 + count, digits.iter().fold(0, |size, digit| (size << 8) | usize::from(*digit))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_claim_has_no_secret_part_of_a_token() {
        let claims = br#"{"iss":"idp","sub":"ann","aud":["a","b"],"exp":7}"#;
        let jwt = format!("e30.{}.signature", URL_SAFE_NO_PAD.encode(claims));
        for (token, claim) in [
            ("mrd_t_1-00ff_secret", Some(DEFAULT_TOKEN)),
            ("mrs_2a_18c_1_YW5u.signature", Some("token 2a")),
            (jwt.as_str(), Some("jwt idp ann a,b")),
            ("the password of an agent", None),
        ] {
            assert_eq!(of_token(token).as_deref(), claim);
        }
    }
}
