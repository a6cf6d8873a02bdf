//! The rows of usage, in the tenant `default`.
//!
//! ```text
//!   space usage      h <hour> <pack>     the usage of a pack of tenants within an hour
//!                    d <day> <pack>      the same for a day
//!                    c <pack>            the batches that the rows of the pack contain
//!                    n <pack>            the names of the tenants, also of deleted ones
//!                    p <month>           the price list of a month
//!                    b                   the state of budgets
//!                    i, m                the bills of closed months ([`crate::closed`])
//!   space cluster    cost-correction/<month>/<number>
//! ```
//!
//! All numbers in keys are big-endian with 4 bytes. A pack has the tenants of 1,000 successive ids. Hours become days after two
//! days, and days are removed after [`DAYS_MAX`] of them. Both are decided by the number of rows and not by the time, so that a clock
//! that jumped removes nothing. When a tenant was deleted, its rows stay as long as those of the others.
//!
//! Writes of the space `usage` create no revision of the tenant. Their guards compare the versions of rows.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::codec::StoredRow;
use meridian_core::encoding;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::{KeyValue, Put};
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Op, Operand, Txn};
use meridian_core::view::View;

use crate::batch::{BatchId, TenantUsage};
use crate::money::Money;
use crate::month::Month;
use crate::rejection::CostRejection;
use crate::usage::Usage;

/// The number of ids of tenants in a pack.
pub const PACK_TENANTS: u32 = 1_000;
/// The number of hours that are kept for a pack.
pub const HOURS_MAX: usize = 48;
/// The number of days that are kept for a pack.
pub const DAYS_MAX: usize = 62;
/// The number of months whose price list and bill are kept.
pub const MONTHS_MAX: usize = 24;
/// The number of corrections in a month.
pub const CORRECTIONS_MAX: usize = 1_000;

pub(crate) const ROWS: Space = Space::USAGE;
const CORRECTION: &[u8] = b"cost-correction/";

/// The usage of a pack within an hour or a day.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Packed {
    pub tenants: TenantUsage,
}

/// What the rows of a pack contain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cursor {
    /// The last batch of each process with its hour.
    pub merged: BTreeMap<u64, MergedBatch>,
    /// Until when stored bytes and keys are counted, in milliseconds since 1970.
    pub stored_until_ms: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MergedBatch {
    pub number: u64,
    pub hour: u32,
}

/// The names of the tenants of a pack.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Names {
    pub tenants: BTreeMap<u32, Box<str>>,
}

/// The price list of a month.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinnedPrices {
    /// The revision of the document in the tenant `default`.
    pub revision: i64,
    /// The document as JSON, because the revision may be compacted.
    pub document: Bytes,
}

/// A correction of the costs of a month.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Correction {
    pub tenant: u32,
    pub amount: Money,
    pub reason: Box<str>,
}

encoding! {
    struct Packed { tenants }
    struct MergedBatch { number, hour }
    struct Cursor { merged, stored_until_ms }
    struct Names { tenants }
    struct PinnedPrices { revision, document }
    struct Correction { tenant, amount as amount, reason }
}
impl StoredRow for Packed {}
impl StoredRow for Cursor {}
impl StoredRow for Names {}
impl StoredRow for PinnedPrices {}
impl StoredRow for Correction {}

/// Amounts are stored as 16 bytes.
mod amount {
    use meridian_core::codec::{Reader, Writer};

    use crate::money::Money;

    pub fn write(amount: &Money, row: &mut Writer) {
        row.fixed_bytes(&amount.0.to_be_bytes());
    }

    pub fn read(row: &mut Reader<'_>) -> Option<Money> {
        row.fixed_bytes().map(i128::from_be_bytes).map(Money)
    }
}

impl Cursor {
    pub fn contains(&self, id: BatchId) -> bool {
        self.merged.get(&id.incarnation).is_some_and(|last| last.number >= id.number)
    }
}

/// The kinds of rows with the usage of a period.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Span {
    Hour,
    Day,
}

impl Span {
    const fn letter(self) -> u8 {
        match self {
            Self::Hour => b'h',
            Self::Day => b'd',
        }
    }

    /// The key for the usage of a pack in a period: a number of hours or days since 1970.
    pub fn key(self, period: u32, pack: u32) -> Bytes {
        [&[self.letter()][..], &period.to_be_bytes(), &pack.to_be_bytes()].concat().into()
    }
}

pub(crate) fn pack_key(letter: u8, pack: u32) -> Bytes {
    [&[letter][..], &pack.to_be_bytes()].concat().into()
}

pub fn cursor_key(pack: u32) -> Bytes {
    pack_key(b'c', pack)
}

pub fn names_key(pack: u32) -> Bytes {
    pack_key(b'n', pack)
}

pub fn prices_key(month: Month) -> Bytes {
    pack_key(b'p', month.number())
}

pub fn budgets_key() -> Bytes {
    Bytes::from_static(b"b")
}

pub fn correction_key(month: Month, number: usize) -> Bytes {
    [CORRECTION, format!("{month}/{number:06}").as_bytes()].concat().into()
}

/// The period and the pack in a key of [`Span::key`].
fn period_and_pack(key: &[u8]) -> Option<(u32, u32)> {
    let (_, rest) = key.split_first()?;
    let (period, pack) = rest.split_first_chunk::<4>()?;
    Some((u32::from_be_bytes(*period), u32::from_be_bytes(pack.try_into().ok()?)))
}

/// A row with its version, which is zero if it does not exist.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Versioned<T> {
    pub row: T,
    pub version: i64,
}

/// Reads a row; the default if it does not exist.
pub fn read<T: StoredRow + Default>(
    view: &dyn View,
    key: Bytes,
) -> Result<Versioned<T>, Rejection> {
    match ROWS.row(view, key)? {
        None => Ok(Versioned::default()),
        Some(found) => decode(&found),
    }
}

fn decode<T: StoredRow>(found: &KeyValue) -> Result<Versioned<T>, Rejection> {
    let row = T::decode(&found.value).ok_or(CostRejection::Unreadable)?;
    Ok(Versioned { row, version: found.version })
}

/// The periods with rows, each with its pack, oldest first.
pub fn periods(view: &dyn View, span: Span) -> Result<Vec<(u32, u32)>, Rejection> {
    let rows = ROWS.rows(view, KeyRange::prefix(Bytes::copy_from_slice(&[span.letter()])))?;
    Ok(rows.iter().filter_map(|row| period_and_pack(&row.key)).collect())
}

/// The day before which usage may have expired, as a number since 1970; zero if none has.
pub fn first_kept_day(view: &dyn View) -> Result<u32, Rejection> {
    let days: BTreeSet<u32> = periods(view, Span::Day)?.into_iter().map(|(day, _)| day).collect();
    Ok(days.into_iter().rev().nth(DAYS_MAX - 1).unwrap_or_default())
}

/// The packs with rows, also those whose tenants were all deleted.
pub fn packs(view: &dyn View) -> Result<BTreeSet<u32>, Rejection> {
    let mut packs = BTreeSet::new();
    for letter in [b"c", b"n"] {
        let rows = ROWS.rows(view, KeyRange::prefix(Bytes::from_static(letter)))?;
        let numbers = rows.iter().filter_map(|row| row.key.get(1..)?.try_into().ok());
        packs.extend(numbers.map(u32::from_be_bytes));
    }
    Ok(packs)
}

/// Adds up the usage of all tenants between two days.
pub fn usage(view: &dyn View, days: std::ops::Range<u32>) -> Result<TenantUsage, Rejection> {
    let mut sum = TenantUsage::new();
    let hours = days.start.saturating_mul(24)..days.end.saturating_mul(24);
    for (span, periods) in [(Span::Hour, hours), (Span::Day, days)] {
        let end = RangeEnd::Before(span.key(periods.end, 0));
        let range = KeyRange { start: span.key(periods.start, 0), end };
        for row in ROWS.rows(view, range)? {
            for (tenant, usage) in decode::<Packed>(&row)?.row.tenants {
                add(&mut sum, tenant, &usage);
            }
        }
    }
    Ok(sum)
}

/// Adds up the usage of some tenants for each of these days.
pub fn usage_by_day(
    view: &dyn View,
    days: std::ops::Range<u32>,
    tenants: &BTreeSet<u32>,
) -> Result<BTreeMap<u32, TenantUsage>, Rejection> {
    let mut found = BTreeMap::new();
    let packs: BTreeSet<u32> = tenants.iter().map(|tenant| tenant / PACK_TENANTS).collect();
    for (span, hours) in [(Span::Hour, 1), (Span::Day, 24)] {
        for (period, pack) in periods(view, span)? {
            let day = period.saturating_mul(hours) / 24;
            if !days.contains(&day) || !packs.contains(&pack) {
                continue;
            }
            let usage = read::<Packed>(view, span.key(period, pack))?.row.tenants;
            for (tenant, usage) in usage.iter().filter(|(tenant, _)| tenants.contains(tenant)) {
                add(found.entry(day).or_default(), *tenant, usage);
            }
        }
    }
    Ok(found)
}

pub fn add(sum: &mut TenantUsage, tenant: u32, usage: &Usage) {
    sum.entry(tenant).or_default().add(usage);
}

/// The names of all tenants that have used something.
pub fn names(view: &dyn View) -> Result<BTreeMap<u32, Box<str>>, Rejection> {
    let mut names = BTreeMap::new();
    for row in ROWS.rows(view, KeyRange::prefix(Bytes::from_static(b"n")))? {
        names.extend(decode::<Names>(&row)?.row.tenants);
    }
    Ok(names)
}

/// When usage was stored last, in milliseconds since 1970; zero if never.
pub fn stored_until_ms(view: &dyn View) -> Result<u64, Rejection> {
    let mut last = 0;
    for row in ROWS.rows(view, KeyRange::prefix(Bytes::from_static(b"c")))? {
        last = last.max(decode::<Cursor>(&row)?.row.stored_until_ms);
    }
    Ok(last)
}

/// The months with a price list, oldest first.
pub fn priced_months(view: &dyn View) -> Result<Vec<Bytes>, Rejection> {
    let rows = ROWS.rows(view, KeyRange::prefix(Bytes::from_static(b"p")))?;
    Ok(rows.into_iter().map(|row| row.key).collect())
}

/// The tenants with corrections in any month.
pub fn corrected(view: &dyn View) -> Result<BTreeSet<u32>, Rejection> {
    let rows = Space::CLUSTER.rows(view, KeyRange::prefix(Bytes::from_static(CORRECTION)))?;
    rows.iter().map(|row| Ok(decode::<Correction>(row)?.row.tenant)).collect()
}

/// The corrections of a month with the revisions at which they were added, oldest first.
pub fn corrections(view: &dyn View, month: Month) -> Result<Vec<(i64, Correction)>, Rejection> {
    let prefix = [CORRECTION, format!("{month}/").as_bytes()].concat();
    let rows = Space::CLUSTER.rows(view, KeyRange::prefix(prefix.into()))?;
    rows.iter().map(|row| Ok((row.mod_revision, decode::<Correction>(row)?.row))).collect()
}

/// Writes of the space `usage` that are only valid if the rows still have the versions that were read.
#[derive(Debug, Default)]
pub struct Writes {
    guards: Vec<Compare>,
    ops: Vec<Op>,
}

impl Writes {
    pub fn put<T: StoredRow>(&mut self, key: Bytes, version: i64, row: &T) {
        self.guard(&key, version);
        self.ops.push(ROWS.put(key, row.encode()));
    }

    pub fn delete(&mut self, key: Bytes, version: i64) {
        self.guard(&key, version);
        self.ops.push(ROWS.delete(key));
    }

    pub(crate) fn guard(&mut self, key: &Bytes, version: i64) {
        let range = KeyRange::single(key.clone());
        self.guards.push(Compare::equal(ROWS, range, Operand::Version(version)));
    }

    pub fn is_empty(&self) -> bool {
        self.ops.is_empty()
    }

    pub fn into_txn(self) -> Txn {
        if self.ops.is_empty() {
            return Txn::default();
        }
        // The store rejects this operation if a row has changed. In another space, the transaction would create a revision.
        let conflict = Op::Put(Put {
            space: ROWS,
            key: Bytes::from_static(b"\0"),
            value: None,
            lease: Some(0),
            prev_kv: false,
        });
        Txn { failure: vec![conflict], ..Txn::guarded(self.guards, self.ops) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Rows of this format exist in clusters: the samples must never change.
    #[test]
    fn rows_have_the_format_of_version_1() {
        let usage = Usage { reads: 300, writes: 1, memory_byte_seconds: 5, ..Usage::default() };
        let packed = Packed { tenants: [(7, usage)].into() };
        let sample = b"\x01\x01\x07\xac\x02\x01\0\0\0\0\0\0\x05";
        assert_eq!((packed.encode(), Packed::decode(sample)), (sample[..].into(), Some(packed)));
        let merged = [(9, MergedBatch { number: 2, hour: 3 })].into();
        let cursor = Cursor { merged, stored_until_ms: 4 };
        let sample = b"\x01\x01\x09\x02\x03\x04";
        assert_eq!((cursor.encode(), Cursor::decode(sample)), (sample[..].into(), Some(cursor)));
        let correction = Correction { tenant: 2, amount: Money(-1), reason: "a".into() };
        let sample = [&b"\x01\x02"[..], &[0xff; 16], b"\x01a"].concat();
        assert_eq!(correction.encode(), sample);
        assert_eq!(Correction::decode(&sample), Some(correction));
        assert_eq!(Span::Day.key(1, 2), &b"d\0\0\0\x01\0\0\0\x02"[..]);
    }
}
