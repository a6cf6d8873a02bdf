//! Key sets: the public keys of a JWT issuer, and verification of signatures.
//!
//! ```text
//!   RS256   RSA, 2048 to 8192 bits, PKCS #1 v1.5, SHA-256
//!   ES256   P-256, SHA-256, r and s of 32 bytes each
//!   EdDSA   Ed25519; RFC 9864 also defines `Ed25519` as the name of the algorithm
//! ```
//!
//! The key determines the algorithm. A token that names another algorithm is rejected, so a public key can never be
//! used as a shared secret. Unsupported keys in a set are ignored. A set with ambiguous key ids is rejected.

use aws_lc_rs::signature::{self, UnparsedPublicKey};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use meridian_store::access::trust::Algorithm;
use serde_json::{Map, Value};

use super::json;

/// Maximum number of keys in a set.
pub const KEYS_MAX: usize = 64;
/// Maximum length of a key id in bytes.
pub const KID_BYTES_MAX: usize = 256;

/// The key set of an issuer.
#[derive(Debug, Default)]
pub struct Keys {
    keys: Vec<Key>,
    /// The JWK set from which they were read.
    pub text: String,
}

/// A public key.
#[derive(Debug)]
struct Key {
    kid: Option<Box<str>>,
    kind: Kind,
}

#[derive(Debug)]
enum Kind {
    Rsa { n: Vec<u8>, e: Vec<u8> },
    P256([u8; 65]),
    Ed25519([u8; 32]),
}

impl Keys {
    /// Parses a JWK set. `None` if it is invalid, has too many keys, or has two keys with the same id and algorithm.
    pub fn read(text: &[u8]) -> Option<Self> {
        let mut set = json::object(text)?;
        let Some(Value::Array(all)) = set.remove("keys") else {
            return None;
        };
        if all.len() > KEYS_MAX {
            return None;
        }
        let mut keys: Vec<Key> = vec![];
        for value in &all {
            let Value::Object(members) = value else {
                return None;
            };
            let Some(key) = Key::read(members) else {
                continue;
            };
            let same = |other: &Key| {
                other.kid == key.kid && other.kind.algorithm() == key.kind.algorithm()
            };
            if key.kid.is_some() && keys.iter().any(same) {
                return None;
            }
            keys.push(key);
        }
        Some(Self { keys, text: String::from_utf8_lossy(text).into() })
    }

    /// Whether there is a key with this id and algorithm. Without an id, any key for the algorithm matches.
    pub fn has(&self, kid: Option<&str>, algorithm: Algorithm) -> bool {
        self.matching(kid, algorithm).next().is_some()
    }

    /// Verifies a signature. Without an id, all keys for the algorithm are tried.
    pub fn verify(
        &self,
        kid: Option<&str>,
        algorithm: Algorithm,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        self.matching(kid, algorithm).any(|key| key.kind.verify(message, signature))
    }

    fn matching(&self, kid: Option<&str>, algorithm: Algorithm) -> impl Iterator<Item = &Key> {
        self.keys.iter().filter(move |key| {
            key.kind.algorithm() == algorithm
                && kid.is_none_or(|kid| key.kid.as_deref() == Some(kid))
        })
    }
}

impl Key {
    fn read(members: &Map<String, Value>) -> Option<Self> {
        let text = |name: &str| members.get(name).and_then(Value::as_str);
        let bytes = |name: &str| URL_SAFE_NO_PAD.decode(text(name)?).ok();
        // SPIFFE marks the keys for its tokens.
        if members.contains_key("use") && !matches!(text("use"), Some("sig" | "jwt-svid")) {
            return None;
        }
        if let Some(operations) = members.get("key_ops") {
            let operations = operations.as_array()?;
            if !operations.iter().any(|operation| operation.as_str() == Some("verify")) {
                return None;
            }
        }
        let kind = match text("kty")? {
            "RSA" => {
                let (n, e) = (bytes("n")?, bytes("e")?);
                let bits = n.len() * 8;
                if !(2048..=8192).contains(&bits) || e.is_empty() || e.len() > 8 {
                    return None;
                }
                Kind::Rsa { n, e }
            }
            "EC" if text("crv")? == "P-256" => {
                let mut point = [4; 65];
                let (_, coordinates) = point.split_first_mut()?;
                let (x, y) = coordinates.split_at_mut_checked(32)?;
                x.copy_from_slice(&<[u8; 32]>::try_from(bytes("x")?).ok()?);
                y.copy_from_slice(&<[u8; 32]>::try_from(bytes("y")?).ok()?);
                Kind::P256(point)
            }
            "OKP" if text("crv")? == "Ed25519" => Kind::Ed25519(bytes("x")?.try_into().ok()?),
            _ => return None,
        };
        if members.contains_key("alg")
            && text("alg").and_then(Algorithm::named) != Some(kind.algorithm())
        {
            return None;
        }
        let kid = match members.get("kid") {
            None => None,
            Some(kid) => Some(kid.as_str().filter(|kid| kid.len() <= KID_BYTES_MAX)?),
        };
        Some(Self { kid: kid.map(Box::from), kind })
    }
}

impl Kind {
    fn algorithm(&self) -> Algorithm {
        match self {
            Self::Rsa { .. } => Algorithm::Rs256,
            Self::P256(_) => Algorithm::Es256,
            Self::Ed25519(_) => Algorithm::EdDsa,
        }
    }

    fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let verified = match self {
            Self::Rsa { n, e } => signature::RsaPublicKeyComponents { n, e }.verify(
                &signature::RSA_PKCS1_2048_8192_SHA256,
                message,
                signature,
            ),
            Self::P256(point) => UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point)
                .verify(message, signature),
            Self::Ed25519(point) => {
                UnparsedPublicKey::new(&signature::ED25519, point).verify(message, signature)
            }
        };
        verified.is_ok()
    }
}
