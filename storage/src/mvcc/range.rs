//! Range reads, with etcd's rules for revisions, count, filters, order and limit.
//!
//! 1. Revision: zero or less means the current one; future and compacted revisions are rejected.
//! 2. `count` is the number of keys in the range at that revision, regardless of limit and bounds. At the current
//!    revision it is the difference of two subtree weights; at an older revision it is corrected by the keys that have
//!    changed since.
//! 3. The bounds filter, then the rows are sorted, then the limit applies; `more` is set if rows were cut off.
//! 4. A quirk of etcd that clients can observe: without an order but with a target other than the key, the limit is
//!    applied in key order first, and the remaining rows are sorted.
//! 5. A page that is limited by bytes ends last. In key order, one row beyond it is read.
//!
//! Sorting is stable, so rows with equal targets stay in key order.

use std::ops::Bound;
use std::sync::Arc;

use meridian_core::key::{KeyRange, RangeEnd};
use meridian_core::kv::{KeyValue, Order, Range, RangeReply, Target};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use super::cell::Cell;
use super::keyspace::Keyspace;
use super::slot::{OlderVersion, Slot, VersionRef};
use super::tree::{Filter, Tree};
use crate::fault::Fault;
use crate::mutant;

/// The error of a read.
#[derive(Clone, Debug)]
pub enum ReadError {
    /// The request is invalid, or not possible at this revision.
    Rejected(Rejection),
    /// This member is faulty: the history does not match the index.
    Fault(Fault),
}

impl From<Rejection> for ReadError {
    fn from(rejection: Rejection) -> Self {
        Self::Rejected(rejection)
    }
}

impl From<Fault> for ReadError {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Reads the content of an older version from the history.
pub type Fetch<'a> = &'a dyn Fn(OlderVersion) -> Result<Arc<KeyValue>, ReadError>;

/// Verifies a version from the history with the checksum in the index.
pub fn verify_content(past: OlderVersion, kv: Arc<KeyValue>) -> Result<Arc<KeyValue>, ReadError> {
    if OlderVersion::of(&Cell::alive(past.at().sub, &kv)) == past {
        return Ok(kv);
    }
    let at = past.at();
    let what = format!(
        "the content of the history at {}.{} differs from the applied content",
        at.revision, at.sub
    );
    Err(Fault::Inconsistent { what }.into())
}

/// Validates the requested revision of a read. Returns `None` for the current revision.
pub fn resolve_revision(
    keyspace: &Keyspace,
    requested: Revision,
) -> Result<Option<Revision>, Rejection> {
    if requested <= 0 {
        return Ok(None);
    }
    if requested > keyspace.revision() {
        return Err(Rejection::FutureRevision { current: keyspace.revision() });
    }
    if requested < keyspace.compacted() {
        return Err(Rejection::Compacted { compacted: keyspace.compacted() });
    }
    Ok((requested < keyspace.revision()).then_some(requested))
}

/// Reads a range at a validated revision; `None` is the current one.
pub fn read(
    keyspace: &Keyspace,
    range: &Range,
    at: Option<Revision>,
    fetch: Fetch<'_>,
) -> Result<RangeReply, ReadError> {
    let Some(slots) = keyspace.space(range.space) else {
        return Ok(RangeReply::default());
    };
    let reader = Reader { slots, keys: &range.range, at, mod_min: range.bounds.mod_min };
    let count = reader.count();
    if range.count_only || count == 0 {
        return Ok(RangeReply { kvs: vec![], more: false, count });
    }
    let limit = usize::try_from(range.limit).ok().filter(|limit| *limit > 0);
    let sorts = range.target != Target::Key;
    // Sorting needs all rows, except where etcd applies the limit before it sorts.
    let cuts_first = !sorts || (range.order == Order::Unordered && range.bounds.is_off());
    let wanted = limit.filter(|_| cuts_first).map_or(usize::MAX, |limit| limit.saturating_add(1));

    let mut found = Vec::with_capacity(wanted.min(count as usize).min(1024));
    let backwards = range.order == Order::Descend && !sorts;
    let mut bytes = 0;
    reader.walk(backwards, &mut |version| {
        let row = match version {
            VisibleVersion::Cell(cell) => Row::Cell(cell),
            VisibleVersion::Past(past) => Row::Fetched(fetch(past)?),
        };
        if !range.bounds.is_off() && !range.bounds.admit(&row.numbers()) {
            return Ok(true);
        }

        // The first row after a full page only shows that there are more.
        let is_surplus = !sorts && range.is_page_full(bytes);
        if range.page_bytes > 0 {
            bytes += row.key().len() + if range.keys_only { 0 } else { row.value().len() };
        }
        found.push(row);
        Ok(found.len() < wanted && !is_surplus)
    })?;

    if sorts {
        sort(&mut found, range.target, range.order);
    }
    let more = limit.is_some_and(|limit| found.len() > limit);
    found.truncate(limit.unwrap_or(usize::MAX));
    let kvs = found.iter().map(|row| row.to_key_value(range.keys_only)).collect();
    Ok(RangeReply { kvs, more, count }.into_page(range))
}

/// A row of the result.
enum Row<'a> {
    Cell(&'a Cell),
    Fetched(Arc<KeyValue>),
}

enum VisibleVersion<'a> {
    Cell(&'a Cell),
    Past(OlderVersion),
}

impl Row<'_> {
    fn numbers(&self) -> KeyValue {
        match self {
            Self::Cell(cell) => cell.to_numbers(),
            Self::Fetched(kv) => KeyValue::clone(kv),
        }
    }

    fn number(&self, target: Target) -> i64 {
        let numbers = match self {
            Self::Cell(cell) => (cell.version(), cell.create_revision(), cell.mod_revision()),
            Self::Fetched(kv) => (kv.version, kv.create_revision, kv.mod_revision),
        };
        match target {
            Target::Version => numbers.0,
            Target::Create => numbers.1,
            Target::Mod => numbers.2,
            Target::Key | Target::Value => 0,
        }
    }

    fn key(&self) -> &[u8] {
        match self {
            Self::Cell(cell) => cell.key(),
            Self::Fetched(kv) => &kv.key,
        }
    }

    fn value(&self) -> &[u8] {
        match self {
            Self::Cell(cell) => cell.value(),
            Self::Fetched(kv) => &kv.value,
        }
    }

    fn to_key_value(&self, keys_only: bool) -> KeyValue {
        match (self, keys_only) {
            (Self::Cell(cell), false) => cell.to_key_value(),
            (Self::Cell(cell), true) => cell.to_key_only(),
            (Self::Fetched(kv), false) => KeyValue::clone(kv),
            (Self::Fetched(kv), true) => {
                KeyValue { value: bytes::Bytes::new(), ..KeyValue::clone(kv) }
            }
        }
    }
}

fn sort(rows: &mut [Row<'_>], target: Target, order: Order) {
    rows.sort_by(|a, b| {
        let ordering = match target {
            Target::Value => a.value().cmp(b.value()),
            _ => a.number(target).cmp(&b.number(target)),
        };
        if order == Order::Descend { ordering.reverse() } else { ordering }
    });
}

/// Reads one range of one space at one revision.
struct Reader<'a> {
    slots: &'a Tree<Slot>,
    keys: &'a KeyRange,
    at: Option<Revision>,
    /// Keys that were last written before this revision need not be visited.
    mod_min: Revision,
}

/// Converts a range of keys into bounds.
pub fn bounds(keys: &KeyRange) -> (Bound<&[u8]>, Bound<&[u8]>) {
    let upper: Bound<&[u8]> = match &keys.end {
        RangeEnd::Single => Bound::Included(&keys.start),
        RangeEnd::Before(end) => Bound::Excluded(end),
        RangeEnd::Open => Bound::Unbounded,
    };
    (Bound::Included(&keys.start), upper)
}

impl<'a> Reader<'a> {
    fn visible_version(&self, slot: &'a Slot) -> Option<VisibleVersion<'a>> {
        let found = match self.at {
            None => slot.live().map(VersionRef::Newest),
            Some(mut revision) => {
                if mutant::is_on("past-read-one-late") {
                    revision += 1;
                }
                slot.alive_at(revision)
            }
        };
        found.map(|found| match found {
            VersionRef::Newest(cell) => VisibleVersion::Cell(cell),
            VersionRef::Older(past) => VisibleVersion::Past(past),
        })
    }

    /// The number of keys in the range.
    fn count(&self) -> i64 {
        if self.keys.is_single() {
            let version =
                self.slots.get(&self.keys.start).and_then(|slot| self.visible_version(slot));
            return i64::from(version.is_some());
        }
        let (lower, upper) = bounds(self.keys);
        let current = i64::from(self.slots.weight_within(lower, upper).counted);
        let Some(revision) = self.at else { return current };
        let changed = self.slots.ascend(lower, upper, Filter::ChangedAfter(revision));
        changed.fold(current, |count, slot| {
            count - i64::from(slot.live().is_some())
                + i64::from(self.visible_version(slot).is_some())
        })
    }

    /// Passes every key in the range to `take`, in ascending or descending order, until `take` returns false.
    fn walk(
        &self,
        backwards: bool,
        take: &mut dyn FnMut(VisibleVersion<'a>) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        if self.keys.is_single() {
            if let Some(version) =
                self.slots.get(&self.keys.start).and_then(|slot| self.visible_version(slot))
            {
                take(version)?;
            }
            return Ok(());
        }
        let only = match self.at {
            _ if self.mod_min > 1 => Filter::ChangedAfter(self.mod_min - 1),
            None => Filter::Counted,
            Some(_) => Filter::All,
        };
        let (lower, upper) = bounds(self.keys);
        if backwards {
            self.walk_over(self.slots.descend(lower, upper, only), take)
        } else {
            self.walk_over(self.slots.ascend(lower, upper, only), take)
        }
    }

    fn walk_over(
        &self,
        slots: impl Iterator<Item = &'a Slot>,
        take: &mut dyn FnMut(VisibleVersion<'a>) -> Result<bool, ReadError>,
    ) -> Result<(), ReadError> {
        for slot in slots {
            if let Some(version) = self.visible_version(slot)
                && !take(version)?
            {
                break;
            }
        }
        Ok(())
    }
}
