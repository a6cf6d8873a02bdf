//! An index of the history in memory, so that the cost of a change does not depend on the number of earlier ones.
//!
//! ```text
//!   rows     ordered by the clocks of the members
//!   index    the same records ordered by revision, and by the hash of their names
//! ```
//!
//! The index is derived from the keys of the rows when a member first needs it, and needs about 60 bytes for a record. It follows
//! later views with a few reads, because records are only removed in the order of their revisions, and the number of rows then says how
//! many are new.
//!
//! All views of a tenant share it, so it may be ahead of a view. Records that the view does not have yet are skipped, and those that
//! have expired since then are missing a moment early.

use std::collections::{BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, MutexGuard};

use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Order, Range};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::derived::Derived;
use crate::key::{Key, RowKind};
use crate::name::ChangeId;
use crate::reader::{DecodedRow, Rows};
use crate::rejection::ConfigRejection;
use crate::row::Row;

/// The row of a record, with its key.
pub(crate) type RecordRow = (Key, Arc<DecodedRow>);

/// Where a record is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    /// The revision of the change.
    pub(crate) revision: Revision,
    pub(crate) at_ms: u64,
    /// The hash of the name of the change.
    name: u64,
}

impl Position {
    fn of(row: &KeyValue) -> Option<Self> {
        let (at_ms, name) = row.key.get(1..)?.split_first_chunk::<8>()?;
        // A record keeps this revision if it is rewritten.
        let revision = row.create_revision;
        Some(Self { revision, at_ms: u64::from_be_bytes(*at_ms), name: hash(name) })
    }

    fn row(self, view: &dyn View) -> Result<Option<KeyValue>, Rejection> {
        let prefix = [&[RowKind::History as u8][..], &self.at_ms.to_be_bytes()].concat();
        let rows = Space::CONFIG.rows(view, KeyRange::prefix(prefix.into()))?;
        Ok(rows.into_iter().find(|row| Self::of(row) == Some(self)))
    }
}

fn hash(name: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(name);
    hasher.finish()
}

/// The positions of all records at one revision.
#[derive(Default)]
struct Positions {
    revision: Revision,
    by_revision: VecDeque<Position>,
    /// The name and the time of each.
    by_name: BTreeSet<(u64, u64)>,
}

impl Positions {
    fn update(&mut self, view: &dyn View) -> Result<(), Rejection> {
        if view.revision() <= self.revision {
            return Ok(());
        }
        if !self.follow(view)? {
            let all = view.range(&all_keys())?.kvs;
            *self = Self::default();
            self.append(all.iter());
        }
        self.revision = view.revision();
        Ok(())
    }

    /// Removes the expired records and adds the new ones. Returns false if all rows have to be read instead.
    fn follow(&mut self, view: &dyn View) -> Result<bool, Rejection> {
        while let Some(oldest) = self.by_revision.front().copied()
            && oldest.row(view)?.is_none()
        {
            self.by_revision.pop_front();
            self.by_name.remove(&(oldest.name, oldest.at_ms));
        }
        let (count, known) = (Space::CONFIG.count(view, all_keys().range)?, self.by_revision.len());
        let Some(missing) = count.checked_sub(known).filter(|_| known > 0) else {
            return Ok(false);
        };
        // New records are the last ones, unless the clock of a member is behind.
        let mut limit = missing;
        while (1..count).contains(&limit) {
            let last = Range { order: Order::Descend, limit: limit as i64, ..all_keys() };
            let mut new = view.range(&last)?.kvs;
            new.retain(|row| row.create_revision > self.revision);
            if new.len() == missing {
                self.append(new.iter());
                return Ok(true);
            }
            limit *= 4;
        }
        Ok(missing == 0)
    }

    fn append<'r>(&mut self, rows: impl Iterator<Item = &'r KeyValue>) {
        let mut new: Vec<Position> = rows.filter_map(Position::of).collect();
        new.sort_unstable();
        self.by_name.extend(new.iter().map(|position| (position.name, position.at_ms)));
        self.by_revision.extend(new);
    }
}

fn all_keys() -> Range {
    let all = KeyRange::prefix(RowKind::History.prefix());
    Range { keys_only: true, ..Range::of(Space::CONFIG, all) }
}

/// The history of a view.
#[derive(Clone)]
pub(crate) struct HistoryIndex<'v> {
    view: &'v dyn View,
    positions: Arc<Derived<Positions>>,
}

impl<'v> HistoryIndex<'v> {
    /// Reads all keys of the history if the view has no cache, or if this is the first use.
    pub(crate) fn of(rows: &'v impl Rows) -> Result<Self, Rejection> {
        Self::of_view(rows.untracked())
    }

    pub(crate) fn of_view(view: &'v dyn View) -> Result<Self, Rejection> {
        let index = Self { view, positions: Derived::of(view) };
        index.positions().update(view)?;
        Ok(index)
    }

    fn positions(&self) -> MutexGuard<'_, Positions> {
        self.positions.lock()
    }

    /// The number of all records, and the positions of the oldest ones.
    pub(crate) fn oldest(&self, limit: usize) -> (usize, Vec<Position>) {
        let all = &self.positions().by_revision;
        (all.len(), all.iter().take(limit).copied().collect())
    }

    /// The positions of the first records after a revision.
    pub(crate) fn after(&self, revision: Revision, limit: usize) -> Vec<Position> {
        let all = &self.positions().by_revision;
        let first = all.partition_point(|position| position.revision <= revision);
        all.range(first..).take(limit).copied().collect()
    }

    /// The revision of the oldest record.
    pub(crate) fn begins(&self) -> Option<Revision> {
        self.positions().by_revision.front().map(|oldest| oldest.revision)
    }

    /// The record at a position, if the view has it.
    pub(crate) fn record(&self, position: Position) -> Result<Option<RecordRow>, Rejection> {
        position.row(self.view)?.as_ref().map(decode).transpose()
    }

    /// The latest record of a change with this name.
    pub(crate) fn find(&self, change: &ChangeId) -> Result<Option<RecordRow>, Rejection> {
        let name = hash(change.as_str().as_bytes());
        for (_, at_ms) in self.positions().by_name.range((name, 0)..=(name, u64::MAX)).rev() {
            let key = Key::History { at_ms: *at_ms, change: change.clone() };
            if let Some(row) = Space::CONFIG.row(self.view, key.encode())? {
                return decode(&row).map(Some);
            }
        }
        Ok(None)
    }

    /// The positions of the records before a revision, latest first.
    pub(crate) fn before(&self, revision: Revision) -> impl Iterator<Item = Position> + use<> {
        let positions = Arc::clone(&self.positions);
        let previous = move |next: &Position| {
            let all = &positions.lock().by_revision;
            all.get(all.partition_point(|position| position < next).checked_sub(1)?).copied()
        };
        std::iter::successors(previous(&Position { revision, at_ms: 0, name: 0 }), previous)
    }
}

fn decode(row: &KeyValue) -> Result<RecordRow, Rejection> {
    let key = Key::decode(&row.key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
    Ok((key, DecodedRow::new(row.mod_revision, Row::decode(&row.value)?)))
}
