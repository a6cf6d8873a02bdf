//! The stored keys that a tenant needs for the configuration that a swap gives it.
//!
//! ```text
//!   chunks that it lacks   staged in earlier entries; without a set, they expire after an hour
//!   heads of the sets      in the transaction of the swap
//! ```
//!
//! The sets are copied and not moved, because labels, pending changes and the history stay in
//! their tenant, and refer to its earlier sets.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_configuration::segment::{CHUNKS, LastUse, REMOVALS, SETS, USES, put, row, row_key};
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;
use meridian_core::view::View;
use meridian_flags::hashed_keys::{Sum, chunk_sums};

use crate::read::{chunk_row, hashes, is_used};
use crate::used;

/// Adds the sets of the layers of `other` to the transaction of `own`. Returns the writes for the
/// chunks that it lacks, each with about `bytes_max`: after those, the swap must be planned again.
pub fn copy_sets(
    [own, other]: [&dyn View; 2],
    txn: &mut Txn,
    now_ms: u64,
    bytes_max: usize,
) -> Result<Vec<CopyChunks>, Rejection> {
    if !is_used(other)? {
        return Ok(vec![]);
    }

    let (in_use, mut chunks) = (used::in_layers(own)?, BTreeSet::new());
    for sum in BTreeSet::from_iter(used::in_layers(other)?) {
        let key = row_key(SETS, &sum);
        let is_present = in_use.contains(&sum) && row(own, key.clone())?.is_some();
        let Some(head) = row(other, key.clone())?.filter(|_| !is_present) else { continue };

        chunks.extend(chunk_sums(&head.value));
        let last = LastUse { at_ms: now_ms, is_draft: false };
        txn.success.extend([put(key, head.value), put(row_key(USES, &sum), last.encode())]);
    }

    // Chunks are only removed together with this row.
    let removed = row(own, REMOVALS.into())?.map_or(0, |row| row.mod_revision);
    txn.compares.push(Space::SEGMENT.unchanged(REMOVALS.into(), removed));

    let (mut writes, mut room): (Vec<CopyChunks>, usize) = (vec![], 0);
    for sum in chunks {
        let key = row_key(CHUNKS, &sum);
        if row(own, key.clone())?.is_some() {
            continue;
        }
        let Some(hashes) = row(other, key)?.and_then(|row| hashes(&row.value)) else { continue };

        let bytes = sum.len() + hashes.len();
        match writes.last_mut() {
            Some(last) if bytes <= room => last.0.push((sum, hashes)),
            _ => {
                writes.push(CopyChunks(vec![(sum, hashes)]));
                room = bytes_max;
            }
        }
        room = room.saturating_sub(bytes);
    }
    Ok(writes)
}

/// Stores chunks of another tenant before a swap.
pub struct CopyChunks(Vec<(Sum, Bytes)>);

impl std::fmt::Debug for CopyChunks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} chunks", self.0.len())
    }
}

impl LeaderWrite for CopyChunks {
    fn describe(&self) -> Description {
        Description::new("copy keys of segments for a swap")
    }

    /// It is part of the request of an operator.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let chunks = self.0.iter();
        let ops = chunks.map(|(sum, it)| put(row_key(CHUNKS, sum), chunk_row(it, call.now_ms)));
        Ok(Txn::guarded(vec![], ops.collect()))
    }
}
