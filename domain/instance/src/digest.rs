//! How an instance says which content it uses, without sending it.

use meridian_core::hex::hex;
use sha2::{Digest as _, Sha256};

use crate::rejection::DriftRejection;

/// Identifies the content of a document: the first 16 bytes of the SHA-256 of its text in the format `json`, as members
/// send it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ContentDigest([u8; 16]);

impl ContentDigest {
    pub fn of(text: &[u8]) -> Self {
        let digest = Sha256::digest(text);
        Self(digest.first_chunk().copied().unwrap_or_default())
    }

    /// Parses 32 to 64 hexadecimal digits, for example the output of `sha256sum`. The first 32 count.
    pub fn parse(text: &str) -> Result<Self, DriftRejection> {
        let is_valid =
            (32..=64).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_hexdigit());
        let first = text.get(..32).filter(|_| is_valid);
        let number = first.and_then(|digits| u128::from_str_radix(digits, 16).ok());
        match number {
            Some(number) => Ok(Self(number.to_be_bytes())),
            None => Err(DriftRejection::Invalid {
                what: "a SHA-256 has 64 hexadecimal digits; at least the first 32 are required"
                    .into(),
            }),
        }
    }
}

impl std::fmt::Display for ContentDigest {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&hex(self.0))
    }
}
