//! Public keys that verify checkpoints, in the format C2SP `signed-note`.
//!
//! ```text
//!   meridian/7f3a/9c01+5e1f0a2b+AWp3..        name, id, base64(algorithm | public key): the text form of a key
//!
//!   id        = SHA-256(name | "\n" | algorithm | public key), the first 4 bytes
//!   signature = base64(id | 64 bytes)          follows the name in a line of the note
//! ```
//!
//! This module is pure; the caller verifies the signatures. Lines with unknown keys are ignored.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_core::hex::hex;

use crate::checkpoint::{Checkpoint, Signature};
use crate::sha256::sha256;

/// The number of Ed25519 in the standard; the only supported algorithm.
pub const ED25519: u8 = 1;

/// The maximum length of a key as text, in bytes.
pub const TEXT_BYTES_MAX: usize = 1_024;

/// The name and public key of a signer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct VerifierKey {
    /// The name in front of its signatures.
    pub name: String,
    /// The Ed25519 public key.
    pub public: [u8; 32],
}

impl VerifierKey {
    /// The key id, with which its signatures start.
    pub fn id(&self) -> [u8; 4] {
        let [a, b, c, d, ..] = sha256(&[self.name.as_bytes(), &[b'\n', ED25519], &self.public]);
        [a, b, c, d]
    }

    /// Creates the signature line of a note.
    pub fn line(&self, signature: &[u8; 64]) -> Signature {
        let mut value = self.id().to_vec();
        value.extend_from_slice(signature);
        Signature { name: self.name.clone(), value }
    }

    /// Returns the signature in a line; `None` if the line belongs to another key.
    pub fn of_line<'a>(&self, line: &'a Signature) -> Option<&'a [u8; 64]> {
        let (id, signature) = line.value.split_first_chunk::<4>()?;
        if line.name != self.name || *id != self.id() {
            return None;
        }
        signature.try_into().ok()
    }

    /// Parses the text form of a key; `None` if it is not exact.
    pub fn parse(text: &str) -> Option<Self> {
        if text.len() > TEXT_BYTES_MAX {
            return None;
        }
        let mut parts = text.splitn(3, '+');
        let (name, id, key) = (parts.next()?, parts.next()?, parts.next()?);
        let bytes = STANDARD.decode(key).ok()?;
        let (algorithm, public) = bytes.split_first()?;
        let key = Self { name: name.to_owned(), public: public.try_into().ok()? };
        let is_exact = *algorithm == ED25519 && key.to_string() == text && key.hex_id() == id;
        (is_exact && key.is_named()).then_some(key)
    }

    fn hex_id(&self) -> String {
        hex(self.id())
    }

    fn is_named(&self) -> bool {
        !self.name.is_empty() && !self.name.contains(|c: char| c.is_whitespace() || c == '+')
    }
}

impl std::fmt::Display for VerifierKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut key = vec![ED25519];
        key.extend_from_slice(&self.public);
        write!(f, "{}+{}+{}", self.name, self.hex_id(), STANDARD.encode(&key))
    }
}

/// Returns the keys of `known` with a valid signature on a note, according to `is_valid(public, text, signature)`, and
/// whether a known key has an invalid one, which means that the note was modified.
pub fn signers<'a>(
    note: &(Checkpoint, Vec<Signature>),
    known: &'a [VerifierKey],
    is_valid: &dyn Fn(&[u8; 32], &[u8], &[u8; 64]) -> bool,
) -> (Vec<&'a VerifierKey>, bool) {
    let (checkpoint, lines) = note;
    signers_of_text(&checkpoint.text(), lines, known, is_valid)
}

/// As [`signers`], for any signed text.
pub fn signers_of_text<'a>(
    text: &str,
    lines: &[Signature],
    known: &'a [VerifierKey],
    is_valid: &dyn Fn(&[u8; 32], &[u8], &[u8; 64]) -> bool,
) -> (Vec<&'a VerifierKey>, bool) {
    let (mut valid, mut any_invalid) = (vec![], false);
    for line in lines {
        for key in known {
            let Some(signature) = key.of_line(line) else {
                continue;
            };
            if is_valid(&key.public, text.as_bytes(), signature) {
                valid.push(key);
            } else {
                any_invalid = true;
            }
        }
    }
    (valid, any_invalid)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// The key of the example in the package `golang.org/x/mod/sumdb/note`.
    const PETER: &str = "PeterNeumann+c74f20a3+ARpc2QcUPDhMQegwxbzhKqiBfsVkmqq/LDE4izWy10TW";

    #[test]
    fn the_published_example_of_a_key_is_parsed_and_written() {
        let key = VerifierKey::parse(PETER).unwrap();
        assert_eq!(key.name, "PeterNeumann");
        assert_eq!(key.id(), [0xc7, 0x4f, 0x20, 0xa3]);
        assert_eq!(key.to_string(), PETER);
    }

    #[test]
    fn malformed_keys_are_rejected() {
        let bad = [
            String::new(),
            PETER.replace("c74f", "c74e"),
            PETER.replace("c74f20a3", "C74F20A3"),
            PETER.replace("Peter", "Pieter"),
            PETER.replace("+AR", "+AQ"),
            PETER.replace("10TW", "10T"),
            format!("{PETER} "),
            PETER.replace("PeterNeumann", ""),
        ];
        for bad in bad {
            assert_eq!(VerifierKey::parse(&bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_signature_is_only_valid_for_its_own_key() {
        let key = VerifierKey::parse(PETER).unwrap();
        let other = VerifierKey { public: [7; 32], ..key.clone() };
        let line = key.line(&[9; 64]);
        assert_eq!(key.of_line(&line), Some(&[9; 64]));
        assert_eq!(other.of_line(&line), None);
        let checkpoint = Checkpoint { origin: "o".into(), size: 1, root: [0; 32] };
        let note = (checkpoint, vec![line, other.line(&[8; 64])]);
        let known = [key.clone(), other.clone()];
        let is_valid = |public: &[u8; 32], _: &[u8], _: &[u8; 64]| *public == key.public;
        assert_eq!(signers(&note, &known, &is_valid), (vec![&key], true));
        let no_signers = signers(&note, &[], &is_valid);
        assert_eq!(no_signers, (vec![], false));
    }
}
