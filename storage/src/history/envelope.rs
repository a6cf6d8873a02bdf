//! The header of every value in the version store: format and checksum, followed by the content.
//!
//! ```text
//!  byte 0   format   2 for blocks, 1 for all others
//!       1   kind     'b' block, 'r' chunk of a run, 'm' the table of contents, 'p' the last purge
//!       2   CRC-32 (IEEE, little endian) of: key, format, kind, content
//!       6   content
//! ```
//!
//! The checksum includes the key, so a value stored under the wrong key is detected. Keys:
//!
//! ```text
//!  'b' tenant (4) revision (8) sub (4)    a block, identified by its first row
//!  'm'                                    the table of contents
//!  'p'                                    the last purge (purge.rs)
//!  'r' run (8) chunk (4)                  a chunk of a run of facts
//! ```
//!
//! All numbers are big-endian, so keys sort in the order of the rows.

use std::path::Path;

use bytes::Bytes;
use meridian_core::name::TenantId;

use crate::fault::Fault;
use crate::row::RowPosition;

/// The newest format of values: blocks whose keys share prefixes. All other values have format 1.
pub const FORMAT: u8 = 2;

/// The size of the header of a value.
pub const HEADER_BYTES: usize = 6;

/// The maximum size of the content of a value, unless its rows or entries are large. A read verifies the complete value,
/// and the index needs memory for each.
pub const CONTENT_BYTES: usize = 6 << 10;

/// The key of the table of contents.
pub const CONTENTS: &[u8] = b"m";
/// The key of the last purge.
pub const PURGED: &[u8] = b"p";
/// The prefix of the keys of blocks.
pub const BLOCK: &[u8] = b"b";
/// The prefix of the keys of chunks of runs.
pub const RUN: &[u8] = b"r";

/// The key of the block that begins with the row `first`.
pub fn block_key(tenant: TenantId, first: RowPosition) -> Bytes {
    let mut key = Vec::with_capacity(17);
    key.extend_from_slice(BLOCK);
    key.extend_from_slice(&tenant.0.to_be_bytes());
    key.extend_from_slice(&first.revision.to_be_bytes());
    key.extend_from_slice(&first.sub.to_be_bytes());
    key.into()
}

/// Parses the key of a block: tenant and first row. `None` if it is not such a key.
pub fn parse_block_key(key: &[u8]) -> Option<(TenantId, RowPosition)> {
    let rest = key.strip_prefix(BLOCK)?;
    let (tenant, rest) = rest.split_first_chunk::<4>()?;
    let (revision, rest) = rest.split_first_chunk::<8>()?;
    let sub: [u8; 4] = rest.try_into().ok()?;
    let revision = i64::from_be_bytes(*revision);
    let at = RowPosition { revision, sub: u32::from_be_bytes(sub) };
    (revision >= 0).then_some((TenantId(u32::from_be_bytes(*tenant)), at))
}

/// The key of a chunk of a run.
pub fn run_key(run: u64, chunk: u32) -> Bytes {
    let mut key = Vec::with_capacity(13);
    key.extend_from_slice(RUN);
    key.extend_from_slice(&run.to_be_bytes());
    key.extend_from_slice(&chunk.to_be_bytes());
    key.into()
}

/// Parses the key of a chunk: numbers of the run and of the chunk. `None` if it is not such a key.
pub fn parse_run_key(key: &[u8]) -> Option<(u64, u32)> {
    let (run, rest) = key.strip_prefix(RUN)?.split_first_chunk::<8>()?;
    let chunk: [u8; 4] = rest.try_into().ok()?;
    Some((u64::from_be_bytes(*run), u32::from_be_bytes(chunk)))
}

/// Prepends the header for its key to the content of a value.
pub fn wrap(key: &[u8], content: &[u8]) -> Bytes {
    wrap_in_place(key, [&[0; HEADER_BYTES], content].concat())
}

/// As [`wrap`], for content that follows [`HEADER_BYTES`] of room.
pub fn wrap_in_place(key: &[u8], mut value: Vec<u8>) -> Bytes {
    let kind = key.first().copied().unwrap_or_default();
    let format = if key.starts_with(BLOCK) { FORMAT } else { 1 };
    if let Some((header, content)) = value.split_first_chunk_mut::<HEADER_BYTES>() {
        let [a, b, c, d] = checksum(format, key, kind, content).to_le_bytes();
        *header = [format, kind, a, b, c, d];
    }
    value.into()
}

/// Verifies a value and returns its content. `dir` is the path in errors.
pub fn unwrap(dir: &Path, key: &[u8], value: &Bytes) -> Result<Bytes, Fault> {
    let damaged = |what: &str| Fault::damaged(dir, what);
    let kind = key.first().copied().unwrap_or_default();
    let Some((&[format, written_kind, a, b, c, d], content)) =
        value.split_first_chunk::<HEADER_BYTES>()
    else {
        return Err(damaged("a value is shorter than its header"));
    };
    if u32::from_le_bytes([a, b, c, d]) != checksum(format, key, written_kind, content) {
        return Err(damaged("the checksum of a value does not match"));
    }
    if format == 0 {
        return Err(damaged("a value has no format"));
    }
    if format > FORMAT {
        return Err(Fault::NewerFormat {
            path: dir.to_path_buf(),
            found: u32::from(format),
            known: u32::from(FORMAT),
        });
    }
    if written_kind != kind {
        return Err(damaged("the kind of a value does not match its key"));
    }
    Ok(value.slice(HEADER_BYTES..))
}

/// The hash of a value that the checksum in the table of contents adds up.
pub fn row_hash(key: &[u8], value: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64_with_seed(value, xxhash_rust::xxh3::xxh3_64(key))
}

fn checksum(format: u8, key: &[u8], kind: u8, content: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(key);
    hasher.update(&[format, kind]);
    hasher.update(content);
    hasher.finalize()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn every_flipped_bit_and_every_cut_of_a_value_is_found() {
        let (dir, key) = (Path::new("x"), run_key(7, 1));
        let value = wrap(&key, b"hello world");
        assert_eq!(unwrap(dir, &key, &value).unwrap(), "hello world");
        for bit in 0..value.len() * 8 {
            let mut flipped = value.to_vec();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert!(unwrap(dir, &key, &flipped.into()).is_err(), "bit {bit}");
        }
        for length in 0..value.len() {
            assert!(unwrap(dir, &key, &value.slice(..length)).is_err(), "length {length}");
        }
        assert!(unwrap(dir, &run_key(7, 2), &value).is_err(), "under another key");
    }

    #[test]
    fn a_newer_format_is_distinguished_from_damage() {
        let (dir, key) = (Path::new("x"), run_key(7, 1));
        let mut value = wrap(&key, b"hello").to_vec();
        value[0] = 3;
        let sum = checksum(3, &key, b'r', b"hello");
        value[2..6].copy_from_slice(&sum.to_le_bytes());
        let read = unwrap(dir, &key, &value.into());
        assert!(matches!(read, Err(Fault::NewerFormat { found: 3, known: 2, .. })));
    }

    #[test]
    fn keys_are_ordered_as_the_rows_are() {
        let at = |revision, sub| RowPosition { revision, sub };
        let ordered = [
            block_key(TenantId(0), at(300, 0)),
            block_key(TenantId(1), at(2, 0)),
            block_key(TenantId(1), at(2, 1)),
            block_key(TenantId(1), at(256, 0)),
            block_key(TenantId(256), at(1, 0)),
            CONTENTS.into(),
            run_key(1, 0),
            run_key(1, 1),
            run_key(256, 0),
        ];
        assert!(ordered.is_sorted());
        assert_eq!(parse_block_key(&ordered[3]), Some((TenantId(1), at(256, 0))));
        assert_eq!(parse_run_key(&ordered[7]), Some((1, 1)));
        assert_eq!(parse_block_key(b"bshort"), None);
    }
}
