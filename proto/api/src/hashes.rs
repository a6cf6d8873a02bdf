//! Hashes of the audit trail in messages.

use bytes::Bytes;
use meridian_audit::tree::Hash;

/// Converts a path of hashes to its wire format.
pub fn path(path: &[Hash]) -> Vec<Bytes> {
    path.iter().map(|hash| Bytes::copy_from_slice(hash)).collect()
}

/// Converts hashes from their wire format; `None` if one of them does not have 32 bytes.
pub fn hashes(wire: &[Bytes]) -> Option<Vec<Hash>> {
    wire.iter().map(|hash| self::hash(hash)).collect()
}

/// Converts a hash from its wire format; `None` if it does not have 32 bytes.
pub fn hash(wire: &[u8]) -> Option<Hash> {
    wire.try_into().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_of_other_lengths_are_rejected() {
        assert_eq!(hashes(&path(&[[7; 32], [8; 32]])), Some(vec![[7; 32], [8; 32]]));
        assert_eq!(hash(&[0; 31]), None);
    }
}
