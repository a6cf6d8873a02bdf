//! API tokens: create, parse and verify.
//!
//! ```text
//!   mrd_t_<tenant>-<id>_<secret><sum>
//!          hex      16   64      8      hexadecimal digits
//! ```
//!
//! The secret has 256 random bits, so a fast keyed hash is sufficient: verifying a token takes about a microsecond. The
//! checksum allows scanners for leaked secrets to recognise tokens. Public tokens begin with `mrd_p_`, so that neither scanners nor
//! people take them for secrets.

use hmac::Mac;
use meridian_store::access::key::SecretKey;
use meridian_store::hex::hex;
use meridian_store::name::TenantId;
use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;

use super::session::{from_hex, hmac};

/// Prefix of a token.
pub const PREFIX: &[u8] = b"mrd_t_";
/// Prefix of a public token.
pub const PUBLIC_PREFIX: &[u8] = b"mrd_p_";

/// The parts of a token.
pub struct Parts<'a> {
    pub tenant: TenantId,
    /// Public id, including the tenant.
    pub id: &'a str,
    secret: [u8; 32],
}

/// A new token. Its text is returned once and not stored.
pub struct NewToken {
    /// Public id.
    pub id: Box<str>,
    /// Keyed hash of the secret, which is stored.
    pub digest: [u8; 32],
    /// The token.
    pub text: String,
}

/// Creates a token for a tenant.
pub fn make(key: &SecretKey, tenant: TenantId) -> NewToken {
    make_with(PREFIX, key, tenant)
}

/// Creates a public token for a tenant.
pub fn make_public(key: &SecretKey, tenant: TenantId) -> NewToken {
    make_with(PUBLIC_PREFIX, key, tenant)
}

fn make_with(prefix: &[u8], key: &SecretKey, tenant: TenantId) -> NewToken {
    let secret: [u8; 32] = rand::random();
    let id = format!("{:x}-{:016x}", tenant.0, rand::random::<u64>());
    let mut text = format!("{}{id}_", prefix.escape_ascii());
    text.push_str(&hex(secret));
    let sum = checksum(text.as_bytes());
    text.push_str(&hex(sum));
    NewToken { id: id.into(), digest: digest(key, &secret), text }
}

/// Parses a token. `None` if it is invalid.
pub fn read(text: &[u8]) -> Option<Parts<'_>> {
    read_with(PREFIX, text)
}

/// Parses a public token. `None` if it is invalid.
pub fn read_public(text: &[u8]) -> Option<Parts<'_>> {
    read_with(PUBLIC_PREFIX, text)
}

fn read_with<'t>(prefix: &[u8], text: &'t [u8]) -> Option<Parts<'t>> {
    let (head, digits) = text.split_last_chunk::<8>()?;
    if from_hex::<4>(digits)? != checksum(head) {
        return None;
    }
    let head = std::str::from_utf8(head.strip_prefix(prefix)?).ok()?;
    let (id, secret) = head.split_once('_')?;
    let (tenant, _) = id.split_once('-')?;
    Some(Parts {
        tenant: TenantId(u32::from_str_radix(tenant, 16).ok()?),
        id,
        secret: from_hex(secret.as_bytes())?,
    })
}

/// Whether a token has the secret with the stored hash. Takes constant time.
pub fn matches(key: &SecretKey, parts: &Parts<'_>, stored: &[u8; 32]) -> bool {
    digest(key, &parts.secret).ct_eq(stored).into()
}

fn digest(key: &SecretKey, secret: &[u8; 32]) -> [u8; 32] {
    let mut mac = hmac(key);
    mac.update(secret);
    mac.finalize().into_bytes().into()
}

fn checksum(text: &[u8]) -> [u8; 4] {
    let [a, b, c, d, ..]: [u8; 32] = Sha256::digest(text).into();
    [a, b, c, d]
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn a_token_only_matches_its_own_digest() {
        let key = SecretKey([3; 32]);
        let (one, other) = (make(&key, TenantId(26)), make(&key, TenantId(26)));
        let parts = read(one.text.as_bytes()).unwrap();
        assert_eq!((parts.tenant, parts.id), (TenantId(26), &*one.id));
        assert!(matches(&key, &parts, &one.digest));
        assert!(!matches(&key, &parts, &other.digest));
        assert!(!matches(&SecretKey([4; 32]), &parts, &one.digest));
    }

    #[test]
    fn a_changed_token_is_rejected() {
        let text = make(&SecretKey([3; 32]), TenantId(1)).text.into_bytes();
        for at in 0..text.len() {
            let mut other = text.clone();
            other[at] ^= 1;
            assert!(read(&other).is_none(), "byte {at}");
        }
        assert!(read(b"").is_none());
    }
}
