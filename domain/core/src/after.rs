//! The rows of a tenant after a transaction that is only planned.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::key::{KeyRange, Space};
use crate::kv::{KeyValue, Range, RangeReply};
use crate::rejection::Rejection;
use crate::revision::Revision;
use crate::txn::Op;
use crate::view::{Overlay, View};

/// A view with planned operations. It answers reads of the present state in key order.
pub struct After<'v> {
    view: &'v dyn View,
    /// Written values by space and key.
    rows: BTreeMap<(u8, Bytes), Bytes>,
    deleted: Vec<(Space, KeyRange)>,
}

impl<'v> After<'v> {
    pub fn new(view: &'v dyn View, ops: &[Op]) -> Self {
        let mut after = Self { view, rows: BTreeMap::new(), deleted: vec![] };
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

    /// The keys of a space that the transaction writes.
    pub fn written(&self, space: Space) -> impl Iterator<Item = &Bytes> {
        let rows = self.rows.keys().filter(move |(other, _)| *other == space.0);
        rows.map(|(_, key)| key)
    }

    /// Whether the transaction deletes something of a space.
    pub fn deletes(&self, space: Space) -> bool {
        self.deleted.iter().any(|(other, _)| *other == space)
    }

    fn is_deleted(&self, space: Space, key: &Bytes) -> bool {
        self.deleted.iter().any(|(other, range)| *other == space && range.contains(key))
    }
}

impl Overlay for After<'_> {
    fn base(&self) -> &dyn View {
        self.view
    }

    fn current_revision(&self) -> Revision {
        self.view.revision() + 1
    }

    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        let space = range.space;
        let is_past = (1..=self.view.revision()).contains(&range.revision);
        if is_past || (self.written(space).next().is_none() && !self.deletes(space)) {
            return self.view.range(range);
        }
        let own = self.rows.range((space.0, range.range.start.clone())..);
        let own =
            own.take_while(|((other, key), _)| *other == space.0 && range.range.contains(key));
        // Rows that the transaction hides must not count for the limit.
        let all = Range { limit: 0, count_only: false, ..range.clone() };
        let mut rows: BTreeMap<Bytes, KeyValue> = BTreeMap::new();
        for row in self.view.range(&all)?.kvs {
            if !self.is_deleted(space, &row.key) {
                rows.insert(row.key.clone(), row);
            }
        }
        for ((_, key), value) in own {
            let before = rows.get(key);
            let (create_revision, version) =
                before.map_or((self.revision(), 0), |row| (row.create_revision, row.version));
            let mod_revision = self.revision();
            let row = KeyValue {
                key: key.clone(),
                value: value.clone(),
                create_revision,
                mod_revision,
                version: version + 1,
                lease: 0,
            };
            rows.insert(key.clone(), row);
        }
        let count = rows.len();
        let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
        let limit = if range.count_only { 0 } else { limit.unwrap_or(usize::MAX) };
        Ok(RangeReply {
            kvs: rows.into_values().take(limit).collect(),
            more: !range.count_only && count > limit,
            count: count as i64,
        })
    }
}
