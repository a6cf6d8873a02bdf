//! Signed texts that a browser keeps for the member, as cookies.
//!
//! ```text
//!   <kind>_<time, ms>_<JSON, deflated, base64url>.<HMAC-SHA256, hex>
//! ```
//!
//! They are signed with the key of sessions, so every member can verify them. The kinds differ from the prefixes of sessions
//! ([`super::session`]), so that neither can be used in place of the other. The content is not secret.

use std::io::{Read as _, Write as _};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use flate2::Compression;
use flate2::read::DeflateDecoder;
use flate2::write::DeflateEncoder;
use hmac::Mac as _;
use meridian_store::access::key::SecretKey;
use meridian_store::hex::hex;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::session::{from_hex, signer};

/// Browsers ignore cookies of more than 4,096 bytes, including name and attributes.
const TEXT_BYTES_MAX: usize = 3_800;
/// Maximum size of the decoded content, in bytes.
const CONTENT_BYTES_MAX: u64 = 256 << 10;

/// Encodes and signs content. `None` if the text would be too large for a cookie.
pub fn write(
    key: &SecretKey,
    kind: &str,
    time_ms: u64,
    content: &impl Serialize,
) -> Option<String> {
    let json = serde_json::to_vec(content).ok()?;
    let mut encoder = DeflateEncoder::new(vec![], Compression::best());
    encoder.write_all(&json).ok()?;
    let packed = URL_SAFE_NO_PAD.encode(encoder.finish().ok()?);
    let mut text = format!("{kind}_{time_ms:x}_{packed}");
    let signature = signer(key, text.as_bytes()).finalize().into_bytes();
    text.push('.');
    text.push_str(&hex(signature));
    (text.len() <= TEXT_BYTES_MAX).then_some(text)
}

/// Decodes a text of this kind with its time. `None` if the signature is invalid.
pub fn read<T: DeserializeOwned>(key: &SecretKey, kind: &str, text: &str) -> Option<(u64, T)> {
    let (head, signature) = text.rsplit_once('.')?;
    let signature = from_hex::<32>(signature.as_bytes())?;
    // The comparison takes constant time.
    signer(key, head.as_bytes()).verify_slice(&signature).ok()?;
    let rest = head.strip_prefix(kind)?.strip_prefix('_')?;
    let (time, packed) = rest.split_once('_')?;
    let time_ms = u64::from_str_radix(time, 16).ok()?;
    let packed = URL_SAFE_NO_PAD.decode(packed).ok()?;
    let mut json = vec![];
    let mut decoder = DeflateDecoder::new(packed.as_slice()).take(CONTENT_BYTES_MAX);
    decoder.read_to_end(&mut json).ok()?;
    Some((time_ms, serde_json::from_slice(&json).ok()?))
}

/// Derives a secret from a random seed: the browser may know the seed, but not the result.
pub fn derive(key: &SecretKey, purpose: &str, seed: &[u8; 32]) -> String {
    URL_SAFE_NO_PAD.encode(derive_bytes(key, purpose, seed))
}

/// The same without an encoding.
pub fn derive_bytes(key: &SecretKey, purpose: &str, seed: &[u8; 32]) -> [u8; 32] {
    let text = [purpose.as_bytes(), b":", seed].concat();
    signer(key, &text).finalize().into_bytes().into()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const KEY: SecretKey = SecretKey([9; 32]);

    #[test]
    fn a_text_with_any_byte_changed_is_invalid() {
        let text = write(&KEY, "a", 7, &["x", "y"]).unwrap();
        let read =
            |key: &SecretKey, kind: &str, text: &str| super::read::<Vec<String>>(key, kind, text);
        let (time_ms, content) = read(&KEY, "a", &text).unwrap();
        assert_eq!((time_ms, content.join(" ")), (7, "x y".to_owned()));
        assert_eq!(read(&KEY, "b", &text), None);
        assert_eq!(read(&SecretKey([8; 32]), "a", &text), None);
        for at in 0..text.len() {
            let mut other = text.clone().into_bytes();
            if let Some(byte) = other.get_mut(at) {
                *byte ^= 1;
            }
            let other = String::from_utf8(other).unwrap();
            assert_eq!(read(&KEY, "a", &other), None, "byte {at}");
        }
    }

    #[test]
    fn derived_secrets_differ_by_purpose_and_seed() {
        let one = derive(&KEY, "state", &[1; 32]);
        assert_eq!(one.len(), 43);
        assert_eq!(one, derive(&KEY, "state", &[1; 32]));
        assert_ne!(one, derive(&KEY, "nonce", &[1; 32]));
        assert_ne!(one, derive(&KEY, "state", &[2; 32]));
    }
}
