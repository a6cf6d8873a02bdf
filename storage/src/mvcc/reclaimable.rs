//! How far a keyspace must be compacted to free a number of bytes.
//!
//! The index has the position and the cost of every version, so the answer needs no disk. It is
//! ordered by key, though. Sorting millions of versions by revision would need much memory, so a
//! pass sums their costs in buckets of revisions, and a further pass divides one bucket if
//! necessary.

use std::ops::Bound::Unbounded;

use meridian_core::revision::Revision;

use super::keyspace::Keyspace;
use super::tree::Filter;

const BUCKETS: u64 = 1_024;
/// The result frees more than was asked for by at most this part, or by one revision.
const EXCESS_PART: u64 = 16;

/// The revision to compact to, so that at most `kept_bytes` of old versions remain. It is the
/// current revision if more must remain, and not above the compacted one if nothing has to be done.
///
/// Visits every old version, so it takes time.
pub fn revision_keeping(keyspace: &Keyspace, kept_bytes: u64) -> Revision {
    let old_bytes = keyspace.stored_bytes().saturating_sub(keyspace.usage().bytes);
    let wanted = old_bytes.saturating_sub(kept_bytes);

    // The result is in `low..=high`.
    let (mut low, mut high) = (keyspace.compacted(), keyspace.revision());
    while low < high {
        let width = high.abs_diff(low) / BUCKETS + 1;
        let mut buckets = vec![0; BUCKETS as usize];
        each_old_version(keyspace, |freed_at, cost| {
            let bucket = (freed_at.max(low).abs_diff(low) / width) as usize;
            if let Some(bytes) = buckets.get_mut(bucket).filter(|_| freed_at <= high) {
                *bytes += cost;
            }
        });

        let mut freed = 0;
        let Some(bucket) = buckets.iter().position(|bytes| {
            freed += bytes;
            freed >= wanted
        }) else {
            break;
        };
        low = low.saturating_add_unsigned(bucket as u64 * width);
        high = high.min(low.saturating_add_unsigned(width - 1));

        // In the first bucket, the last compaction may already be sufficient.
        if low > keyspace.compacted() && freed - wanted <= wanted / EXCESS_PART {
            break;
        }
    }
    high
}

/// Passes the cost of each old version, and the first revision whose compaction removes it.
fn each_old_version(keyspace: &Keyspace, mut visit: impl FnMut(Revision, u64)) {
    for (_, slots) in keyspace.spaces() {
        for slot in slots.ascend(Unbounded, Unbounded, Filter::Marked) {
            let mut replaced_at = slot.newest().mod_revision();
            for version in slot.past().descend(Unbounded, Unbounded, Filter::All) {
                // A compaction retains all versions of its own revision.
                let written_at = version.at().revision;
                visit(replaced_at.max(written_at.saturating_add(1)), version.cost());
                replaced_at = written_at;
            }
        }
    }
}
