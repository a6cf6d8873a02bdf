//! The keyspace of one tenant: an immutable root for readers, a working copy for the machine.

use std::ops::Bound;
use std::sync::Arc;

use meridian_core::key::Space;
use meridian_core::kv::LeaseId;
use meridian_core::revision::{GENESIS, Revision};
use meridian_core::tenant::{TenantRecord, Usage};

use super::cell::Cell;
use super::compact;
use super::lease::{self, Lease};
use super::slot::{OlderVersion, Slot};
use super::tree::{Filter, Tree};
use crate::mutant;
use crate::row::RowPosition;

/// The replicated keys and leases of one tenant at one revision. Cheap to clone; a clone never changes.
#[derive(Clone, Debug)]
pub struct Keyspace {
    pub(crate) record: Arc<TenantRecord>,
    pub(crate) revision: Revision,
    /// The number of rows written at the current revision. Changes of rules and credentials that do not increase the
    /// revision are numbered after them.
    pub(crate) rows: u32,
    pub(crate) compacted: Revision,
    pub(crate) rules_revision: u64,
    pub(crate) skipped: Skipped,
    /// Sorted by space. There are few: one per layer.
    spaces: Vec<(Space, Tree<Slot>)>,
    leases: Tree<Lease>,
    usage: Usage,
    /// See [`Keyspace::stored_bytes`].
    stored_bytes: u64,
}

/// Revisions that a restore left out, because clients of the earlier cluster may have seen them with another content: those after
/// `after` and before `until`. With equal numbers, there are none.
///
/// ```text
///   restored versions    skipped      versions of this cluster
///   42  43  44  45     |---------|    1045  1046  1047  ..
///               after                 until
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Skipped {
    pub after: Revision,
    pub until: Revision,
}

impl Skipped {
    pub fn contains(self, revision: Revision) -> bool {
        self.after < revision && revision < self.until
    }

    /// The revision at the same distance from the current one if skipped revisions are not counted.
    fn without(self, revision: Revision) -> Revision {
        let skipped = if revision <= self.until { self.until - self.after } else { 0 };
        revision.saturating_sub(skipped)
    }
}

impl Keyspace {
    /// The keyspace of a new tenant.
    pub fn new(record: Arc<TenantRecord>) -> Self {
        Self {
            record,
            revision: GENESIS,
            rows: 0,
            compacted: 0,
            rules_revision: 0,
            skipped: Skipped::default(),
            spaces: vec![],
            leases: Tree::new(),
            usage: Usage::default(),
            stored_bytes: 0,
        }
    }

    /// The tenant.
    pub fn record(&self) -> &Arc<TenantRecord> {
        &self.record
    }

    /// The current revision.
    pub fn revision(&self) -> Revision {
        self.revision
    }

    /// The oldest readable revision; zero before the first compaction.
    pub fn compacted(&self) -> Revision {
        self.compacted
    }

    /// The revisions that the last restore left out. Applying entries must not depend on them: earlier versions do not know them.
    pub fn skipped(&self) -> Skipped {
        self.skipped
    }

    /// The oldest revision at which a watch can start; zero if there is no limit. A watch that began before a restore would miss
    /// that keys went back to earlier versions.
    pub fn oldest_watched(&self) -> Revision {
        self.compacted.max(self.skipped.until)
    }

    /// The revision `count` changes ago, or a negative number.
    pub fn revision_before(&self, count: u64) -> Revision {
        self.skipped.without(self.revision.saturating_sub_unsigned(count))
    }

    /// The rules revision of the tenant.
    pub fn rules_revision(&self) -> u64 {
        self.rules_revision
    }

    /// The number of live keys and their size.
    pub fn usage(&self) -> Usage {
        self.usage
    }

    /// The size of all stored versions, including older ones, with [`meridian_core::limits::PUT_OVERHEAD_BYTES`]
    /// added for each. It decreases when compacted versions are actually removed, which can happen at different times
    /// on different members. Therefore replicated state must not depend on it.
    pub fn stored_bytes(&self) -> u64 {
        self.stored_bytes
    }

    /// Subtracts the size of removed versions.
    pub(super) fn subtract_stored_bytes(&mut self, cost: u64) {
        self.stored_bytes = self.stored_bytes.saturating_sub(cost);
    }

    /// All spaces that were ever written to, ascending, with their keys.
    pub fn spaces(&self) -> impl Iterator<Item = (Space, &Tree<Slot>)> {
        self.spaces.iter().map(|(space, slots)| (*space, slots))
    }

    /// The keys of a space.
    pub fn space(&self, space: Space) -> Option<&Tree<Slot>> {
        self.spaces.iter().find(|(at, _)| *at == space).map(|(_, slots)| slots)
    }

    /// The newest version of a key; `None` if the key is deleted or was never written.
    pub fn live(&self, space: Space, key: &[u8]) -> Option<&Cell> {
        self.space(space)?.get(key)?.live()
    }

    /// The lease with this ID.
    pub fn lease(&self, id: LeaseId) -> Option<&Lease> {
        self.leases.get(&lease::sort_key(id))
    }

    /// All leases, by ID.
    pub fn leases(&self) -> &Tree<Lease> {
        &self.leases
    }

    /// Whether compaction retains the version of `key` at `at`. Returns false if there is no such version.
    pub fn retains(&self, space: Space, key: &[u8], at: RowPosition) -> bool {
        let Some(slot) = self.space(space).and_then(|slots| slots.get(key)) else {
            return false;
        };
        slot.has(at)
            && compact::first_retained(slot, self.compacted).is_some_and(|first| at >= first)
    }

    fn space_mut(&mut self, space: Space) -> &mut Tree<Slot> {
        let at = match self.spaces.binary_search_by_key(&space, |(at, _)| *at) {
            Ok(at) => at,
            Err(at) => {
                self.spaces.insert(at, (space, Tree::new()));
                at
            }
        };
        #[expect(clippy::indexing_slicing, reason = "the index was just found or inserted")]
        &mut self.spaces[at].1
    }

    /// Adds a version of `key`, which must be after all its other versions.
    pub(crate) fn put(&mut self, space: Space, key: &[u8], cell: Cell) {
        let (cost, lease) = (cell.cost(), cell.lease());
        let (old_cost, old_lease) = self.supersede(space, key, cell);
        self.usage.bytes = self.usage.bytes.saturating_sub(old_cost) + cost;
        self.stored_bytes += cost;
        self.usage.keys += u64::from(old_cost == 0);
        if old_lease != lease {
            if !mutant::is_on("moved-key-stays-attached") {
                self.detach(old_lease, space, key);
            }
            self.change_lease(lease, |lease| lease.attach(space, key));
        }
    }

    /// Deletes the keys between two bounds that exist, ascending. `tombstone` returns the version that follows the last one.
    pub(crate) fn delete_range(
        &mut self,
        space: Space,
        lower: Bound<&[u8]>,
        upper: Bound<&[u8]>,
        mut tombstone: impl FnMut(&Cell) -> Cell,
    ) {
        let (mut deleted, mut leased) = (Usage::default(), vec![]);
        self.space_mut(space).replace(lower, upper, Filter::Counted, |slot| {
            let old = slot.newest();
            deleted.bytes += old.cost();
            deleted.keys += 1;
            if old.lease() != 0 {
                leased.push(old.clone());
            }
            slot.superseded_by(tombstone(old))
        });
        self.usage.bytes = self.usage.bytes.saturating_sub(deleted.bytes);
        self.usage.keys = self.usage.keys.saturating_sub(deleted.keys);
        for cell in leased {
            self.detach(cell.lease(), space, cell.key());
        }
    }

    /// Makes `cell` the newest version of a key. Returns cost and lease of the previous version.
    fn supersede(&mut self, space: Space, key: &[u8], cell: Cell) -> (u64, LeaseId) {
        let mut old = (0, 0);
        self.space_mut(space).edit(key, |slot| {
            Some(match slot {
                None => Slot::new(cell),
                Some(slot) => {
                    old = (slot.newest().cost(), slot.newest().lease());
                    slot.superseded_by(cell)
                }
            })
        });
        old
    }

    fn detach(&mut self, lease: LeaseId, space: Space, key: &[u8]) {
        self.change_lease(lease, |lease| lease.detach(space, key));
    }

    /// Changes a lease, if it exists.
    pub(crate) fn change_lease(&mut self, id: LeaseId, change: impl FnOnce(&mut Lease)) {
        if id == 0 {
            return;
        }
        self.leases.edit(&lease::sort_key(id), |lease| {
            let mut lease = lease?.clone();
            change(&mut lease);
            Some(lease)
        });
    }

    /// Adds a lease. Replaces an existing lease with the same ID.
    pub(crate) fn grant(&mut self, lease: Lease) {
        self.leases.insert(&lease::sort_key(lease.id()), lease);
    }

    /// Removes a lease. The caller deletes its keys.
    pub(crate) fn remove_lease(&mut self, id: LeaseId) {
        self.leases.remove(&lease::sort_key(id));
    }

    /// Removes an older version of a key without a compaction.
    pub(crate) fn forget(&mut self, space: Space, key: &[u8], at: RowPosition) {
        let mut cost = 0;
        self.space_mut(space).edit(key, |slot| {
            let slot = slot?;
            cost = slot.past_at(at).map_or(0, OlderVersion::cost);
            Some(slot.without(&[at]))
        });
        self.subtract_stored_bytes(cost);
    }

    /// Replaces a slot with its pruned version, or removes it. Readers cannot observe a difference.
    pub(super) fn replace(&mut self, space: Space, key: &[u8], slot: Option<Slot>) {
        self.space_mut(space).edit(key, |_| slot);
    }

    /// Sets all keys of a space and updates the usage. The leases must already exist; returns the ID of the first
    /// missing one.
    pub(super) fn fill(&mut self, space: Space, slots: Vec<Slot>) -> Result<(), LeaseId> {
        self.stored_bytes += slots.iter().map(Slot::cost).sum::<u64>();
        for cell in slots.iter().filter_map(Slot::live) {
            self.usage.bytes += cell.cost();
            self.usage.keys += 1;
            if mutant::is_on("usage-not-loaded") {
                self.usage.keys = 0;
            }
            let lease = cell.lease();
            if lease != 0 {
                if self.leases.get(&lease::sort_key(lease)).is_none() {
                    return Err(lease);
                }
                self.change_lease(lease, |lease| lease.attach(space, cell.key()));
            }
        }
        *self.space_mut(space) = Tree::from_ascending(slots);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn skipped_revisions_are_not_counted() {
        let skipped = Skipped { after: 45, until: 1_000 };
        for (revision, expected) in
            [(1_007, 1_007), (1_001, 1_001), (1_000, 45), (990, 35), (900, -55)]
        {
            assert_eq!(skipped.without(revision), expected, "{revision}");
        }
        for (revision, is_skipped) in [(45, false), (46, true), (999, true), (1_000, false)] {
            assert_eq!(skipped.contains(revision), is_skipped, "{revision}");
        }
        assert_eq!(Skipped::default().without(0), 0);
        assert_eq!(Skipped::default().without(Revision::MIN), Revision::MIN);
    }
}
