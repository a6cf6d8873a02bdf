//! Removing stored keys that are not used any more.
//!
//! | stored keys | are removed |
//! |---|---|
//! | of a layer, or of a change that waits for approval | never |
//! | that were replaced | a week after their last use, or earlier if there are more than [`REPLACED_MAX`] |
//! | that no change has referred to | a day after their upload |
//! | chunks without a set, after an interrupted upload | after an hour |
//!
//! Until then, a rollback can use them again.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashSet};

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::segment::{CHUNKS, LastUse, REMOVALS, SETS, USES, put, row, row_key};
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::time::{DAY_MS, HOUR_MS};
use meridian_core::txn::{Compare, Operand, Relation, Txn};
use meridian_core::view::View;
use meridian_flags::DOCUMENT;
use meridian_flags::hashed_keys::{Sum, chunk_sums, references};

use crate::read::written_ms;

/// How long replaced keys are kept.
const REPLACED_MS: u64 = 7 * DAY_MS;
/// The maximum number of replaced sets that are kept.
const REPLACED_MAX: usize = 100;
/// The maximum number of chunks that are removed at once.
const REMOVED_MAX: usize = 2_048;

/// Removes stored keys that are not used any more.
#[derive(Clone, Copy, Debug)]
pub struct CleanKeys;

/// A set with its last use.
struct StoredSet {
    sum: Sum,
    head: KeyValue,
    last: LastUse,
    /// The revision of the row with the last use.
    used_at: Revision,
}

impl LeaderWrite for CleanKeys {
    fn describe(&self) -> Description {
        Description::new("remove unused keys of segments")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let used = used_sums(view)?;
        let (mut guards, mut ops) = (vec![], vec![]);
        let mut kept_chunks = HashSet::new();
        let mut replaced = 0;
        for set in sets(view)? {
            let key = row_key(USES, &set.sum);
            let age_ms = call.now_ms.saturating_sub(set.last.at_ms);
            let is_kept = if used.contains(&set.sum) {
                if age_ms >= DAY_MS {
                    // The time since which it is not used is then known to a day.
                    let last = LastUse { at_ms: call.now_ms, is_draft: false };
                    guards.push(Space::SEGMENT.unchanged(key.clone(), set.used_at));
                    ops.push(put(key.clone(), last.encode()));
                }
                true
            } else if set.last.is_draft {
                age_ms < DAY_MS
            } else {
                replaced += 1;
                replaced <= REPLACED_MAX && age_ms < REPLACED_MS
            };
            if is_kept {
                kept_chunks.extend(chunk_sums(&set.head.value));
            } else {
                guards.push(Space::SEGMENT.unchanged(key.clone(), set.used_at));
                ops.extend([key, row_key(SETS, &set.sum)].map(|key| Space::SEGMENT.delete(key)));
            }
        }
        let unused = unused_chunks(call, &kept_chunks)?;
        if !unused.is_empty() {
            // No new set may have them.
            guards.push(Compare {
                space: Space::SEGMENT,
                range: KeyRange::prefix(vec![SETS].into()),
                relation: Relation::Less,
                operand: Operand::Mod(view.revision() + 1),
            });
            ops.extend(unused.into_iter().map(|row| Space::SEGMENT.delete(row.key)));
            ops.push(put(REMOVALS.into(), vec![1].into()));
        }
        if ops.is_empty() {
            return Ok(Txn::default());
        }
        Ok(Txn::guarded(guards, ops))
    }
}

/// The chunks that no kept set has. Those that were written recently can belong to an upload.
fn unused_chunks(call: Call<'_>, kept: &HashSet<Sum>) -> Result<Vec<KeyValue>, Rejection> {
    let mut unused = vec![];
    for chunk in rows(call.view, CHUNKS, true)? {
        if sum_of(&chunk).is_none_or(|sum| kept.contains(&sum)) {
            continue;
        }
        let written = row(call.view, chunk.key.clone())?;
        let written_ms = written.map_or(0, |row| written_ms(&row.value));
        if call.now_ms.saturating_sub(written_ms) >= HOUR_MS {
            unused.push(chunk);
        }
        if unused.len() == REMOVED_MAX {
            break;
        }
    }
    Ok(unused)
}

fn rows(view: &dyn View, letter: u8, keys_only: bool) -> Result<Vec<KeyValue>, Rejection> {
    let range =
        Range { keys_only, ..Range::of(Space::SEGMENT, KeyRange::prefix(vec![letter].into())) };
    Ok(view.range(&range)?.kvs)
}

/// The sum in the key of a row.
fn sum_of(row: &KeyValue) -> Option<Sum> {
    row.key.get(1..)?.try_into().ok()
}

/// All sets, the ones that were used last first.
fn sets(view: &dyn View) -> Result<Vec<StoredSet>, Rejection> {
    let uses = rows(view, USES, false)?.into_iter();
    let uses = uses.filter_map(|row| {
        let last = LastUse::decode(&row.value)?;
        Some((sum_of(&row)?, (last, row.mod_revision)))
    });
    let uses: BTreeMap<Sum, (LastUse, Revision)> = uses.collect();
    let sets = rows(view, SETS, false)?.into_iter().filter_map(|head| {
        let sum = sum_of(&head)?;
        let (last, used_at) = *uses.get(&sum)?;
        Some(StoredSet { sum, head, last, used_at })
    });
    let mut sets: Vec<StoredSet> = sets.collect();
    sets.sort_by_key(|set| Reverse(set.last.at_ms));
    Ok(sets)
}

/// The sums in all layers with definitions, and in changes that wait for approval.
fn used_sums(view: &dyn View) -> Result<HashSet<Sum>, Rejection> {
    let reader = RowReader::of(view);
    let mut used = HashSet::new();
    for (key, held) in reader.peek(&RowKind::Content.prefix(), false)? {
        if matches!(key, Key::Content(layer) if layer.document.as_str() == DOCUMENT) {
            used.extend(references(&held.row.state));
        }
    }
    for (_, held) in reader.peek(&RowKind::Waiting.prefix(), false)? {
        used.extend(references(&held.row.state));
    }
    Ok(used)
}
