//! Compaction: which versions are retained, and the removal of all others in slices.
//!
//! A keyspace that is compacted to `C` retains for each key
//!
//! - every version at or above `C` (so a watch that starts at `C` receives all events at `C`, including deletes: etcd's
//!   issues 18089 and 19179), and
//! - the last version below `C`, if it is not a tombstone and the key did not change at `C`.
//!
//! ```text
//!   key a:  p3    p5        d9        C = 6: keeps p5, d9        C = 9: keeps d9      C = 10: nothing left
//!   key b:  p4         p6             C = 6: keeps p6            C = 9: keeps p6      C = 10: keeps p6
//! ```
//!
//! Retention is a pure function of the versions and `C`. Versions are removed from the index later, in slices. This
//! cannot be observed: reads below `C` are rejected immediately, and hashes and snapshots contain only retained
//! versions.

use std::ops::Bound;

use meridian_core::key::Space;
use meridian_core::revision::Revision;

use super::keyspace::Keyspace;
use super::slot::{OlderVersion, Slot, VersionRef};
use super::tree::Filter;
use crate::mutant;
use crate::row::RowPosition;

/// The position of the first retained version of a slot.
///
/// All versions at or after it are retained, and none before it. `None`: no version is retained.
pub fn first_retained(slot: &Slot, compacted: Revision) -> Option<RowPosition> {
    let floor = RowPosition { revision: compacted, sub: 0 };
    if compacted <= 0 {
        return Some(floor);
    }
    match slot.last_at(compacted) {
        // All versions are above C.
        None => Some(floor),
        Some(found) => {
            let (at, alive) = match found {
                VersionRef::Newest(cell) => (cell.at(), cell.is_alive()),
                VersionRef::Older(past) => (past.at(), past.is_alive()),
            };
            if at.revision == compacted || (!alive && slot.newest().at() > at) {
                Some(floor)
            } else if alive {
                Some(at)
            } else {
                None
            }
        }
    }
}

/// The result of pruning a slot.
#[derive(Debug)]
pub enum Pruned {
    /// Nothing could be removed.
    Unchanged,
    /// Some older versions were removed.
    Shorter(Slot),
    /// No version is left.
    Removed,
}

/// The removed versions.
#[derive(Debug, Default)]
pub struct Dropped {
    /// Their positions.
    pub positions: Vec<RowPosition>,
    /// The sum of their costs, see [`super::cell::Cell::cost`].
    pub cost: u64,
}

impl Dropped {
    fn add<'a>(&mut self, past: impl IntoIterator<Item = &'a OlderVersion>) {
        for past in past {
            self.positions.push(past.at());
            self.cost += past.cost();
        }
    }
}

/// Removes the versions that are not retained after a compaction to `compacted`, and adds them to `dropped`.
pub fn prune(slot: &Slot, mut compacted: Revision, dropped: &mut Dropped) -> Pruned {
    let previous = dropped.positions.len();
    if mutant::is_on("delete-lost-at-compaction") {
        compacted += 1;
    }
    match first_retained(slot, compacted) {
        None => {
            dropped.add(slot.past().iter());
            dropped.positions.push(slot.newest().at());
            dropped.cost += slot.newest().cost();
            Pruned::Removed
        }
        Some(first) => {
            dropped.add(&slot.past_before(first));
            match dropped.positions.get(previous..) {
                None | Some([]) => Pruned::Unchanged,
                Some(removed) => Pruned::Shorter(slot.without(removed)),
            }
        }
    }
}

/// A pass over a keyspace that removes versions that are not retained, in slices.
#[derive(Clone, Debug)]
pub struct Pass {
    /// The compacted revision when the pass started. Later compactions are left to the next pass.
    pub target: Revision,
    /// The last visited key, where the next step continues.
    next: Option<(Space, Vec<u8>)>,
}

impl Pass {
    /// Starts a pass at the first key.
    pub fn new(target: Revision) -> Self {
        Self { target, next: None }
    }

    /// Visits up to `budget` keys that have older versions or are deleted, and subtracts their number from `budget`.
    /// Returns whether the pass is complete.
    pub fn step(
        &mut self,
        keyspace: &mut Keyspace,
        budget: &mut usize,
        dropped: &mut Dropped,
    ) -> bool {
        let before = dropped.cost;
        let is_complete = self.walk(keyspace, budget, dropped);
        keyspace.subtract_stored_bytes(dropped.cost - before);
        is_complete
    }

    fn walk(&mut self, keyspace: &mut Keyspace, budget: &mut usize, dropped: &mut Dropped) -> bool {
        let spaces: Vec<Space> = keyspace.spaces().map(|(space, _)| space).collect();
        for space in spaces {
            let from = match &self.next {
                Some((at, _)) if *at > space => continue,
                Some((at, key)) if *at == space => Some(key.clone()),
                _ => None,
            };
            let lower = from.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
            let mut edits = vec![];
            let mut last = None;
            if let Some(slots) = keyspace.space(space) {
                for slot in slots.ascend(lower, Bound::Unbounded, Filter::Marked) {
                    if *budget == 0 {
                        break;
                    }
                    *budget -= 1;
                    last = Some(slot.key());
                    match prune(slot, self.target, dropped) {
                        Pruned::Unchanged => {}
                        Pruned::Shorter(shorter) => {
                            edits.push((slot.key().to_vec(), Some(shorter)));
                        }
                        Pruned::Removed => edits.push((slot.key().to_vec(), None)),
                    }
                }
            }
            let last = last.map(<[u8]>::to_vec);
            for (key, left) in edits {
                keyspace.replace(space, &key, left);
            }
            if let Some(last) = last {
                self.next = Some((space, last));
            }
            if *budget == 0 {
                return false;
            }
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use meridian_core::kv::KeyValue;

    use super::*;
    use crate::mvcc::cell::Cell;

    /// Builds a slot from a history: `p3` is a put at revision 3, `d5` is a delete at revision 5.
    fn slot(history: &str) -> Slot {
        let mut slot: Option<Slot> = None;
        for step in history.split_whitespace() {
            let revision: Revision = step[1..].parse().unwrap();
            let at = RowPosition { revision, sub: 0 };
            let cell = if step.starts_with('p') {
                Cell::alive(
                    0,
                    &KeyValue {
                        key: Bytes::from_static(b"k"),
                        create_revision: revision,
                        mod_revision: revision,
                        version: 1,
                        value: Bytes::new(),
                        lease: 0,
                    },
                )
            } else {
                Cell::tombstone(at, b"k")
            };
            slot = Some(match slot {
                None => Slot::new(cell),
                Some(slot) => slot.superseded_by(cell),
            });
        }
        slot.unwrap()
    }

    /// The revisions of a history that remain after a compaction to `compacted`.
    fn left(history: &str, compacted: Revision) -> Vec<Revision> {
        let before = slot(history);
        let mut dropped = Dropped::default();
        let after = match prune(&before, compacted, &mut dropped) {
            Pruned::Unchanged => before,
            Pruned::Shorter(slot) => slot,
            Pruned::Removed => return vec![],
        };
        let mut left: Vec<Revision> = after.past().iter().map(|p| p.at().revision).collect();
        left.push(after.newest().mod_revision());
        left
    }

    #[test]
    fn the_last_live_version_at_or_below_the_compacted_revision_stays() {
        assert_eq!(left("p3 p5 p9", 4), [3, 5, 9]);
        assert_eq!(left("p3 p5 p9", 5), [5, 9]);
        assert_eq!(left("p3 p5 p9", 8), [5, 9]);
        assert_eq!(left("p3 p5 p9", 9), [9]);
        assert_eq!(left("p3 p5 p9", 20), [9]);
    }

    #[test]
    fn a_delete_stays_at_exactly_the_compacted_revision_and_goes_after_it() {
        assert_eq!(left("p3 d5", 4), [3, 5]);
        assert_eq!(left("p3 d5", 5), [5]);
        assert_eq!(left("p3 d5", 6), [] as [Revision; 0]);
        assert_eq!(left("p3 d5 p7", 5), [5, 7]);
        assert_eq!(left("p3 d5 p7", 6), [7]);
        assert_eq!(left("p3 d5 p7 d8", 7), [7, 8]);
    }

    #[test]
    fn no_version_is_dropped_before_a_compaction() {
        assert_eq!(left("p3 d5 p7", 0), [3, 5, 7]);
        assert_eq!(left("p3 d5 p7", 2), [3, 5, 7]);
    }

    #[test]
    fn dropped_and_left_together_are_the_whole_history() {
        for history in ["p3 d5 p7 p8 p9 d10", "p2", "d4", "p2 d3 p4 d5"] {
            for compacted in 0..12 {
                let before = slot(history);
                let mut dropped = Dropped::default();
                prune(&before, compacted, &mut dropped);
                let mut all: Vec<Revision> =
                    dropped.positions.iter().map(|at| at.revision).collect();
                all.extend(left(history, compacted));
                all.sort_unstable();
                let expected: Vec<Revision> =
                    history.split_whitespace().map(|s| s[1..].parse().unwrap()).collect();
                assert_eq!(all, expected, "{history} compacted to {compacted}");
            }
        }
    }
}
