//! The certificate of an erasure.

use meridian_core::hex::hex;

use crate::sha256::sha256;

/// What remains of the name of an erased subject: it can be recognised, but not read.
pub fn subject_hash(salt: [u8; 16], name: &str) -> [u8; 32] {
    sha256(&[&salt, name.as_bytes()])
}

/// The line that names the subject.
pub fn subject_line(salt: &[u8; 16], hash: &[u8; 32]) -> String {
    let (hash, salt) = (hex(hash), hex(salt));
    format!("subject: sha256 {hash} of salt {salt} and its name")
}

/// Whether a certificate is about the subject with this name.
pub fn is_about(text: &str, name: &str) -> bool {
    let salt = text.lines().find_map(|line| {
        let (_, rest) = line.strip_prefix("subject: sha256 ")?.split_once(" of salt ")?;
        let salt = rest.strip_suffix(" and its name")?;
        let number = u128::from_str_radix(salt, 16).ok()?;
        Some(number.to_be_bytes())
    });
    let Some(salt) = salt else { return false };
    let expected = subject_line(&salt, &subject_hash(salt, name));
    text.lines().any(|line| line == expected)
}

/// Whether a signed text is the certificate of an erasure.
pub fn is_certificate(text: &str) -> bool {
    let mut lines = text.lines();
    let origin = lines.next().unwrap_or_default();
    let is_origin = origin.starts_with("meridian/") && origin.ends_with("/erasure");
    let second = lines.next().unwrap_or_default();
    is_origin && second.starts_with("certificate: ")
}
