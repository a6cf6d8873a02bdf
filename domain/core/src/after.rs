//! The rows of a tenant after a transaction that is only planned.

use std::collections::BTreeMap;
use std::sync::OnceLock;

use bytes::Bytes;

use crate::key::{KeyRange, Space};
use crate::kv::{KeyValue, Order, Range, RangeReply};
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::txn::Op;
use crate::view::{CachedRow, Overlay, RowCache, View};

/// A view with planned operations. It sorts the present state only by key.
pub struct After<'v> {
    view: &'v dyn View,
    /// Written values by space and key.
    rows: BTreeMap<(u8, Bytes), Bytes>,
    deleted: Vec<(Space, KeyRange)>,
    /// The indexes of the base must not learn of planned rows.
    derived: OnceLock<CachedRow>,
}

impl<'v> After<'v> {
    pub fn new(view: &'v dyn View, ops: &[Op]) -> Self {
        let mut after =
            Self { view, rows: BTreeMap::new(), deleted: vec![], derived: OnceLock::new() };
        for op in ops {
            match op {
                Op::Put(put) => {
                    if let Some(value) = &put.value {
                        let key = (put.space.0, put.key.clone());
                        after.rows.insert(key, value.clone());
                    }
                }
                Op::Delete(delete) => {
                    let is_deleted = |space: u8, key: &Bytes| {
                        space == delete.space.0 && delete.range.contains(key)
                    };
                    after.rows.retain(|(space, key), _| !is_deleted(*space, key));
                    after.deleted.push((delete.space, delete.range.clone()));
                }
                // Features write no nested transactions.
                Op::Range(_) | Op::Txn(_) => {}
            }
        }
        after
    }

    /// Frees the indexes that were built for this view.
    pub fn drop_indexes(&mut self) {
        self.derived.take();
    }

    /// The keys of a space that the transaction writes.
    pub fn written(&self, space: Space) -> impl Iterator<Item = &Bytes> {
        let rows = self.rows.keys().filter(move |(other, _)| *other == space.0);
        rows.map(|(_, key)| key)
    }

    /// Whether the transaction deletes something of a space.
    pub fn deletes(&self, space: Space) -> bool {
        self.deleted.iter().any(|(other, _)| *other == space)
    }

    /// Whether the transaction writes or deletes a key of a range.
    pub fn changes(&self, space: Space, range: &KeyRange) -> bool {
        let overlaps = |own: &KeyRange| own.contains(&range.start) || range.contains(&own.start);
        self.written_in(space, range).next().is_some()
            || self.deleted.iter().any(|(other, own)| *other == space && overlaps(own))
    }

    fn written_in<'a>(
        &'a self,
        space: Space,
        range: &'a KeyRange,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Bytes)> {
        let rows = self.rows.range((space.0, range.start.clone())..);
        rows.take_while(move |((other, key), _)| *other == space.0 && range.contains(key))
            .map(|((_, key), value)| (key, value))
    }

    fn is_deleted(&self, space: Space, key: &Bytes) -> bool {
        self.deleted.iter().any(|(other, range)| *other == space && range.contains(key))
    }

    /// The cache of the base, if it may have the rows of a revision.
    fn cache_for(&self, revision: Revision) -> Option<&dyn RowCache> {
        self.view.row_cache().filter(|_| revision <= self.view.revision())
    }
}

impl Overlay for After<'_> {
    fn base(&self) -> &dyn View {
        self.view
    }

    fn current_revision(&self) -> Revision {
        self.view.revision() + 1
    }

    fn cache(&self) -> Option<&dyn RowCache> {
        Some(self)
    }

    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        if (1..=self.view.revision()).contains(&range.revision) {
            return self.view.range(range);
        }
        let (space, present) = (range.space, Range { revision: 0, ..range.clone() });
        if !self.changes(space, &range.range) {
            return self.view.range(&present);
        }

        // Rows that the transaction hides must not count for the limit.
        let all = Range { keys_only: range.keys_only, ..Range::of(space, present.range) };
        let mut kvs = self.view.range(&all)?.kvs;
        kvs.retain(|row| !self.is_deleted(space, &row.key));

        // Both lists are sorted. A range can have the whole history of a tenant, so its rows stay in place.
        let (stored, revision) = (kvs.len(), self.revision());
        for (key, value) in self.written_in(space, &range.range) {
            let found =
                kvs.get(..stored).unwrap_or_default().binary_search_by(|it| it.key.cmp(key));
            if let Some(row) = found.ok().and_then(|at| kvs.get_mut(at)) {
                (row.value, row.mod_revision, row.lease) = (value.clone(), revision, 0);
                row.version += 1;
                continue;
            }
            kvs.push(KeyValue {
                key: key.clone(),
                value: value.clone(),
                create_revision: revision,
                mod_revision: revision,
                version: 1,
                lease: 0,
            });
        }
        kvs.sort_by(|one, other| one.key.cmp(&other.key));

        let count = kvs.len() as i64;
        kvs.retain(|row| range.bounds.admit(row));
        if range.order == Order::Descend {
            kvs.reverse();
        }
        let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
        let limit = if range.count_only { 0 } else { limit.unwrap_or(usize::MAX) };
        let more = !range.count_only && kvs.len() > limit;
        kvs.truncate(limit);
        Ok(RangeReply { kvs, more, count })
    }
}

impl RowCache for After<'_> {
    fn get(&self, space: Space, key: &Bytes, revision: Revision) -> Option<CachedRow> {
        self.cache_for(revision)?.get(space, key, revision)
    }

    fn insert(&self, space: Space, key: &Bytes, revision: Revision, bytes: usize, row: CachedRow) {
        if let Some(cache) = self.cache_for(revision) {
            cache.insert(space, key, revision, bytes, row);
        }
    }

    fn derived(&self) -> &OnceLock<CachedRow> {
        &self.derived
    }
}
