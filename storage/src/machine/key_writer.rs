//! Writes the keys of one proposal, all at one revision and in order.
//!
//! ```text
//!   put k            revision 2, rows 0..       creates a revision
//!   add a user       revision 2, rows 1..       keeps the revision: clients do not see rules and credentials as keys
//!   put k            revision 3, rows 0..
//! ```
//!
//! etcd stores users and roles outside its keyspace, and its clients expect that only changes of keys create revisions.
//! In Meridian, rules are ordinary rows. Therefore, a proposal that changes only rules or credentials appends its rows
//! to the current revision. The positions of rows remain unique and ascending, as history, snapshots and compaction
//! require, and watchers of keys do not notice it. A read of rules at this revision returns their last version. This
//! applies from level [`meridian_core::level::RULES_KEEP_REVISION`] on; earlier entries create revisions for rules
//! too.
//!
//! The same holds for the alerts that the leader raises by itself in a tenant without configuration, whose clients may know only
//! etcd's API. With configuration, alerts have revisions, by which messages and timelines order them among the changes.
//!
//! It also holds for the counted events of experiments. Their rows change several times a second
//! and are never read at earlier revisions, so replaced versions do not wait for a compaction.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::changes::{Change, Changes};
use meridian_core::key::Space;
use meridian_core::kv::{KeyValue, LeaseId, Put};
use meridian_core::rejection::Rejection;
use meridian_core::reserve::{quota_for_row, quota_for_stop};
use meridian_core::revision::Revision;
use meridian_core::stamp::Stamp;
use meridian_core::tenant::QuotaKind;

use crate::mvcc::Keyspace;
use crate::mvcc::cell::{self, Cell};
use crate::row::{RowPosition, Version};

/// The writes of a proposal to a keyspace.
pub(super) struct KeyWriter<'a> {
    keyspace: &'a mut Keyspace,
    /// The level of the cluster.
    level: u32,
    /// The reserve above the quota that the proposal may use.
    pub(super) reserve_bytes: Option<u64>,
    /// The position of the first row.
    first: RowPosition,
    rows: Vec<Row>,
}

/// The number of rows in a revision from which on changes of rules create a new revision too. Compaction and watchers
/// process complete revisions, so these must stay small.
pub(super) const ROWS_MAX: u32 = 16_384;

/// A change with the additional data for history and the state hash.
pub(super) struct Row {
    change: Change,
    prev: Option<RowPosition>,
    checksum: u64,
}

impl Row {
    /// The previous version of the key, if it existed.
    pub(super) fn before(&self) -> Option<&KeyValue> {
        self.change.before.as_deref()
    }
}

/// The rows written by a proposal; never empty.
pub(super) struct WrittenRows {
    /// The position of the first row; the others follow.
    first: RowPosition,
    rows: Vec<Row>,
}

impl<'a> KeyWriter<'a> {
    /// Writes at the next revision.
    pub(super) fn new(keyspace: &'a mut Keyspace, level: u32) -> Self {
        let first = RowPosition { revision: keyspace.revision() + 1, sub: 0 };
        Self { keyspace, level, reserve_bytes: None, first, rows: vec![] }
    }

    /// Appends to the rows of the current revision, or writes at the next revision if there are too many.
    pub(super) fn at_current_revision(keyspace: &'a mut Keyspace, level: u32) -> Self {
        if keyspace.rows >= ROWS_MAX {
            return Self::new(keyspace, level);
        }
        let first = RowPosition { revision: keyspace.revision(), sub: keyspace.rows };
        Self { keyspace, level, reserve_bytes: None, first, rows: vec![] }
    }

    /// The keyspace including the rows written so far. Its revision is still the previous one.
    pub(super) fn keyspace(&self) -> &Keyspace {
        self.keyspace
    }

    /// Whether rows were written.
    pub(super) fn has_written(&self) -> bool {
        !self.rows.is_empty()
    }

    /// The revision seen by reads within the proposal: that of the written rows, if there are any.
    pub(super) fn revision(&self) -> Revision {
        if self.has_written() { self.first.revision } else { self.keyspace.revision() }
    }

    fn next_at(&self) -> RowPosition {
        RowPosition { revision: self.first.revision, sub: self.first.sub + self.rows.len() as u32 }
    }

    /// Reverts all writes. `before` is a clone of the keyspace before the first write.
    pub(super) fn roll_back(&mut self, before: Keyspace) {
        *self.keyspace = before;
        self.rows.clear();
    }

    /// Writes a key and returns its previous version. Writes nothing if it returns an error, for example because of the
    /// quota.
    pub(super) fn put(&mut self, put: &Put) -> Result<Option<Arc<KeyValue>>, Rejection> {
        let old = self.keyspace.live(put.space, &put.key);
        let prev = old.map(Cell::at);
        let old_cost = old.map_or(0, Cell::cost);
        let old = old.map(|cell| Arc::new(cell.to_key_value()));
        let value = new_or_current(put.value.as_ref(), old.as_deref(), |kv| kv.value.clone())?;
        let lease = new_or_current(put.lease.as_ref(), old.as_deref(), |kv| kv.lease)?;
        if lease != 0 && self.keyspace.lease(lease).is_none() {
            return Err(Rejection::LeaseNotFound);
        }
        let new_cost = cell::cost(put.key.len(), value.len());
        self.check_quota(put, old_cost, new_cost)?;
        let before = old.clone().zip(prev);
        self.append(put.space, put.key.clone(), value, lease, before);
        Ok(old)
    }

    /// Gives a key the value of `new`, which is a version in another tenant. The key gets no lease.
    /// Does not check the quota.
    pub(super) fn replace(&mut self, space: Space, new: &Cell) {
        let old = self.keyspace.live(space, new.key());
        let before = old.map(|cell| (Arc::new(cell.to_key_value()), cell.at()));
        let KeyValue { key, value, .. } = new.to_key_value();
        self.append(space, key, value, 0, before);
    }

    /// Adds a version of a key. `before` is the present one with its position, if the key exists.
    fn append(
        &mut self,
        space: Space,
        key: Bytes,
        value: Bytes,
        lease: LeaseId,
        before: Option<(Arc<KeyValue>, RowPosition)>,
    ) {
        let at = self.next_at();
        let (before, prev) = before.unzip();
        let new = KeyValue {
            key,
            create_revision: before.as_ref().map_or(at.revision, |kv| kv.create_revision),
            mod_revision: at.revision,
            version: before.as_ref().map_or(0, |kv| kv.version) + 1,
            value,
            lease,
        };
        let cell = Cell::alive(at.sub, &new);
        let checksum = cell.checksum();
        // Watchers and the history share the memory of the cell, not that of the log.
        let after = Arc::new(cell.to_key_value());
        self.keyspace.put(space, &after.key, cell);
        let change = Change { space, key: after.key.clone(), before, after: Some(after) };
        if self.rows.is_empty() {
            // Most proposals write one key. The first push would allocate memory for four rows.
            self.rows.reserve_exact(1);
        }
        self.rows.push(Row { change, prev, checksum });
    }

    /// Deletes the keys between two bounds that exist, and returns their rows. A deletion can have very many keys, and other tenants
    /// wait for it.
    pub(super) fn delete_range(
        &mut self,
        space: Space,
        lower: Bound<&[u8]>,
        upper: Bound<&[u8]>,
    ) -> &[Row] {
        let slots = self.keyspace.space(space);
        let count = slots.map_or(0, |slots| slots.weight_within(lower, upper).counted);
        let begin = self.rows.len();
        if count > 0 {
            let Self { keyspace, rows, first, .. } = self;
            rows.reserve(count as usize);
            keyspace.delete_range(space, lower, upper, |old| {
                let sub = first.sub + rows.len() as u32;
                let at = RowPosition { revision: first.revision, sub };
                let before = Arc::new(old.to_key_value());
                // Shares the memory of `old`, which watchers need anyway.
                let key = before.key.clone();
                let tombstone = Cell::tombstone(at, &key);
                let change = Change { space, key, before: Some(before), after: None };
                let checksum = tombstone.checksum();
                rows.push(Row { change, prev: Some(old.at()), checksum });
                tombstone
            });
        }
        self.rows.get(begin..).unwrap_or_default()
    }

    /// Deletes a key, if it exists.
    pub(super) fn delete(&mut self, space: Space, key: &[u8]) {
        self.delete_range(space, Bound::Included(key), Bound::Included(key));
    }

    /// Removes a lease whose keys were deleted.
    pub(super) fn forget_lease(&mut self, id: LeaseId) {
        self.keyspace.remove_lease(id);
    }

    /// Rejects a write that grows the tenant beyond its quota. Writes that do not grow it are allowed, so that a tenant
    /// above a reduced quota can still shrink.
    fn check_quota(&self, put: &Put, old_cost: u64, new_cost: u64) -> Result<(), Rejection> {
        let usage = self.keyspace.usage();
        let record = self.keyspace.record();
        let quota = match self.reserve_bytes {
            Some(bytes) => quota_for_stop(record.quota, bytes),
            None => quota_for_row(record.quota, put.space, &put.key, self.level),
        };
        let exceeded = |kind, used, limit| {
            Err(Rejection::QuotaExceeded { tenant: record.name.clone(), kind, used, limit })
        };
        let bytes = usage.bytes.saturating_sub(old_cost).saturating_add(new_cost);
        if quota.bytes > 0 && new_cost > old_cost && bytes > quota.bytes {
            return exceeded(QuotaKind::Bytes, bytes, quota.bytes);
        }
        let keys = usage.keys + u64::from(old_cost == 0);
        if quota.keys > 0 && old_cost == 0 && keys > quota.keys {
            return exceeded(QuotaKind::Keys, keys, quota.keys);
        }
        Ok(())
    }

    /// Updates the revision of the keyspace and returns the written rows, if there are any.
    pub(super) fn finish(self) -> Option<WrittenRows> {
        if self.rows.is_empty() {
            return None;
        }
        let next = self.next_at();
        (self.keyspace.revision, self.keyspace.rows) = (next.revision, next.sub);
        Some(WrittenRows { first: self.first, rows: self.rows })
    }
}

/// Returns the new value if there is one, otherwise the current value of the key, which must exist.
fn new_or_current<T: Clone>(
    new: Option<&T>,
    old: Option<&KeyValue>,
    current: impl FnOnce(&KeyValue) -> T,
) -> Result<T, Rejection> {
    match (new, old) {
        (Some(new), _) => Ok(new.clone()),
        (None, Some(old)) => Ok(current(old)),
        (None, None) => Err(Rejection::KeyNotFound),
    }
}

impl WrittenRows {
    /// The revision of all rows.
    pub(super) fn revision(&self) -> Revision {
        self.first.revision
    }

    /// The space and the checksum of every row, in order.
    pub(super) fn checksums(&self) -> impl Iterator<Item = (Space, u64)> {
        self.rows.iter().map(|row| (row.change.space, row.checksum))
    }

    /// The rows for history.
    pub(super) fn versions(
        &self,
        stamp: Stamp,
        actor: &Arc<str>,
    ) -> impl Iterator<Item = Arc<Version>> {
        let subs = self.first.sub..;
        self.rows.iter().zip(subs).map(move |(row, sub)| {
            Arc::new(Version {
                at: RowPosition { revision: self.first.revision, sub },
                space: row.change.space,
                key: row.change.key.clone(),
                after: row.change.after.clone(),
                prev: row.prev,
                stamp_ms: stamp.unix_ms,
                actor: Arc::clone(actor),
            })
        })
    }

    /// Removes the versions of counted events that these rows replace, and returns their positions.
    pub(super) fn forget_replaced_events(&self, keyspace: &mut Keyspace) -> Vec<RowPosition> {
        let mut forgotten = vec![];
        for Row { change, prev, .. } in &self.rows {
            // Each revision keeps its first row, because watchers treat a missing one as damage.
            if let Some(at) = prev.filter(|at| at.sub > 0)
                && change.space.has_counted_events(&change.key)
            {
                keyspace.forget(change.space, &change.key, at);
                forgotten.push(at);
            }
        }
        forgotten
    }

    /// The rows for watchers.
    pub(super) fn into_changes(self) -> Changes {
        let rows = self.rows.into_iter().map(|row| row.change).collect();
        Changes { revision: self.first.revision, rows }
    }
}
