//! Reading stored keys from a view.

use bytes::Bytes;
use meridian_configuration::segment::{CHUNKS, SETS, row_key};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;
use meridian_flags::{HashedKeys, StoredKeys};

/// The format of a chunk.
const VERSION: u8 = 1;
/// The size of the version and the time before the hashes.
const CHUNK_HEAD_BYTES: usize = 9;

/// Whether the tenant has stored keys.
pub fn is_used(view: &dyn View) -> Result<bool, Rejection> {
    let first = Range { limit: 1, keys_only: true, ..Range::of(Space::SEGMENT, KeyRange::all()) };
    Ok(!view.range(&first)?.kvs.is_empty())
}

/// Reads stored keys at a revision; zero is the present one. The hashes are not copied. None if they do not exist.
pub fn read(
    view: &dyn View,
    keys: &StoredKeys,
    revision: Revision,
) -> Result<Option<HashedKeys>, Rejection> {
    let get = |key: Bytes| {
        let range = Range { revision, ..Range::of(Space::SEGMENT, KeyRange::single(key)) };
        let found = view.range(&range)?.kvs.into_iter().next();
        Ok::<_, Rejection>(found.map(|row| row.value))
    };
    let Some(head) = get(row_key(SETS, &keys.sum))? else {
        return Ok(None);
    };
    let mut failure = None;
    let found = HashedKeys::assemble(head, |sum, _| match get(row_key(CHUNKS, sum)) {
        Ok(row) => row.and_then(|row| hashes(&row)),
        Err(rejection) => {
            failure = Some(rejection);
            None
        }
    });
    match failure {
        Some(rejection) => Err(rejection),
        None => Ok(found),
    }
}

/// The stored keys of a view, for compiling definitions.
pub fn source(view: impl View) -> impl Fn(&StoredKeys) -> Option<HashedKeys> + Sync {
    move |keys| read(&view, keys, 0).ok().flatten()
}

/// The row of a chunk.
pub(crate) fn chunk_row(hashes: &Bytes, now_ms: u64) -> Bytes {
    let mut row = Vec::with_capacity(CHUNK_HEAD_BYTES + hashes.len());
    row.push(VERSION);
    row.extend_from_slice(&now_ms.to_be_bytes());
    row.extend_from_slice(hashes);
    row.into()
}

pub(crate) fn hashes(row: &Bytes) -> Option<Bytes> {
    let is_known = row.first() == Some(&VERSION) && row.len() >= CHUNK_HEAD_BYTES;
    is_known.then(|| row.slice(CHUNK_HEAD_BYTES..))
}

/// When a chunk was written, in milliseconds since 1970.
pub(crate) fn written_ms(row: &Bytes) -> u64 {
    let time = row.get(1..).and_then(|rest| rest.first_chunk());
    time.map_or(0, |time| u64::from_be_bytes(*time))
}
