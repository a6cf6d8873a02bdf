//! SHA-256 for the data of every write: values, audit records and snapshots.
//!
//! It comes from AWS-LC, whose vector code is much faster than the crate `sha2` on processors
//! without SHA instructions.

use aws_lc_rs::digest::{Context, Digest, SHA256, digest};

/// A SHA-256 hash.
pub type Hash = [u8; 32];

/// Up to this size, joining the parts costs less than the allocations of a [`Sha256`].
const JOINED_BYTES_MAX: usize = 512;

/// The hash of the concatenated parts.
pub fn sha256(parts: &[&[u8]]) -> Hash {
    let mut buffer = [0; JOINED_BYTES_MAX];
    let length: usize = parts.iter().map(|part| part.len()).sum();
    let Some(joined) = buffer.get_mut(..length) else {
        let mut hasher = Sha256::default();
        for part in parts {
            hasher.update(part);
        }
        return hasher.finish();
    };

    let mut rest = &mut *joined;
    for part in parts {
        bytes::BufMut::put_slice(&mut rest, part);
    }
    to_hash(digest(&SHA256, joined))
}

/// Hashes data that arrives in pieces.
#[derive(Clone)]
pub struct Sha256(Context);

impl Default for Sha256 {
    fn default() -> Self {
        Self(Context::new(&SHA256))
    }
}

impl Sha256 {
    pub fn update(&mut self, data: &[u8]) {
        self.0.update(data);
    }

    pub fn finish(self) -> Hash {
        to_hash(self.0.finish())
    }
}

fn to_hash(digest: Digest) -> Hash {
    let mut hash = Hash::default();
    hash.copy_from_slice(digest.as_ref());
    hash
}

#[cfg(test)]
mod tests {
    use sha2::Digest as _;

    use super::*;

    #[test]
    fn parts_of_any_length_have_the_hash_of_another_library() {
        for length in 0..2 * JOINED_BYTES_MAX {
            let data: Vec<u8> = (0..length).map(|n| n as u8).collect();
            let (first, second) = data.split_at(length / 3);
            assert_eq!(sha256(&[first, &[], second]), Hash::from(sha2::Sha256::digest(&data)));
        }
    }
}
