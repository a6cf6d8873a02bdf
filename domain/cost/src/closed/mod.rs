//! The bills of months that have ended. They are stored, because usage expires and the calculation may change.
//!
//! ```text
//!   i <month> <part>    the bills of some tenants, without corrections
//!   m <month>           the price list and the number of parts. It is written last, and closes the month
//! ```
//!
//! A month is closed when all members have handed over their usage, and at the latest when [merging](crate::merge) could not add to it
//! any more. Usage that arrives later counts for the next month. Corrections stay rows of their own, so nothing rewrites a bill.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::codec::{Encoding, Reader, StoredRow, Writer};
use meridian_core::encoding;
use meridian_core::key::KeyRange;
use meridian_core::level::STORED_BILLS;
use meridian_core::rejection::Rejection;
use meridian_core::time::{DAY_MS, HOUR_MS};
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::bill::{Bill, Item, Line, Quantity, TenantBill};
use crate::money::{Money, Price};
use crate::month::Month;
use crate::rejection::CostRejection;
use crate::rows::{
    HOURS_MAX, MONTHS_MAX, PinnedPrices, ROWS, Span, Writes, first_kept_day, pack_key, periods,
    read,
};

/// How long after its end a month stays open, for members whose clocks are behind.
const SETTLE_MS: u64 = 60_000;
/// The number of lines after which a part ends. A line has about 40 bytes.
const PART_LINES: usize = 4_000;
const HEAD: u8 = b'm';
const PART: u8 = b'i';

/// What a stored bill is based on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Closed {
    /// None if the month had no prices.
    pub prices: Option<PinnedPrices>,
    pub currency: Box<str>,
    /// When usage was last added before the month was closed, in milliseconds since 1970.
    pub counted_ms: u64,
    pub parts: u32,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Part {
    tenants: Vec<TenantBill>,
}

encoding! {
    struct Closed { prices, currency, counted_ms, parts }
    struct Part { tenants }
    struct TenantBill { id, name, total, lines, usage }
    struct Quantity { amount as wide, per as wide, price }
    enum Item {
        0 => Reads, 1 => Writes, 2 => Ingress, 3 => Egress, 4 => Watches, 5 => Storage, 6 => Keys, 7 => Work, 8 => Processor,
        9 => Memory, 10 => Shared, 11 => Markup, 12 => Correction
    }
}
impl StoredRow for Closed {}
impl StoredRow for Part {}

/// Numbers of 128 bits are stored as two halves, of which the first is mostly zero.
mod wide {
    use super::{Reader, Writer};

    pub fn write(number: &u128, row: &mut Writer) {
        row.number((number >> 64) as u64);
        row.number(*number as u64);
    }

    pub fn read(row: &mut Reader<'_>) -> Option<u128> {
        Some(u128::from(row.number()?) << 64 | u128::from(row.number()?))
    }
}

macro_rules! amounts {
    ($($name:ident),+) => {$(
        impl Encoding for $name {
            fn write(&self, row: &mut Writer) {
                wide::write(&self.0.cast_unsigned(), row);
            }

            fn read(row: &mut Reader<'_>) -> Option<Self> {
                wide::read(row).map(|number| Self(number.cast_signed()))
            }
        }
    )+};
}
amounts!(Money, Price);

/// Only corrections have their own description and revision.
impl Encoding for Line {
    fn write(&self, row: &mut Writer) {
        self.item.write(row);
        self.quantity.write(row);
        self.cost.write(row);
        (self.days.start, self.days.end).write(row);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let (item, quantity) = <(Item, Option<Quantity>)>::read(row)?;
        let (cost, (start, end)) = <(Money, (u32, u32))>::read(row)?;
        Some(Self { quantity, ..Self::plain(item, cost, start..end) })
    }
}

fn head_key(month: Month) -> Bytes {
    pack_key(HEAD, month.number())
}

fn parts_key(month: Month) -> Bytes {
    pack_key(PART, month.number())
}

fn part_key(month: Month, number: u32) -> Bytes {
    [&parts_key(month)[..], &number.to_be_bytes()].concat().into()
}

impl Closed {
    /// None if the month is not closed. The present month never is, even if a wrong clock has once ended it.
    pub fn read(view: &dyn View, month: Month, now_ms: u64) -> Result<Option<Self>, Rejection> {
        let head = read::<Self>(view, head_key(month))?;
        Ok((head.version > 0 && month < Month::at(now_ms)).then_some(head.row))
    }

    /// The stored bill, without corrections.
    pub fn bill(&self, view: &dyn View, month: Month) -> Result<Bill, Rejection> {
        let mut tenants = vec![];
        for number in 0..self.parts {
            let part = read::<Part>(view, part_key(month, number))?;
            if part.version == 0 {
                return Err(CostRejection::Unreadable.into());
            }
            tenants.extend(part.row.tenants);
        }
        Ok(Bill::of(&self.currency, tenants))
    }
}

/// The months with a stored bill, oldest first.
fn stored_months(view: &dyn View) -> Result<Vec<Month>, Rejection> {
    let rows = ROWS.rows(view, KeyRange::prefix(Bytes::from_static(&[HEAD])))?;
    let numbers = rows.iter().filter_map(|row| row.key.get(1..)?.try_into().ok());
    Ok(numbers.map(|number| Month::numbered(u32::from_be_bytes(number))).collect())
}

/// The months to close after a collection of usage that began at a time. `is_complete`: all members have answered.
pub fn due(view: &dyn View, began_ms: u64, is_complete: bool) -> Result<Vec<Month>, Rejection> {
    if view.cluster().level() < STORED_BILLS {
        return Ok(vec![]);
    }
    let mut months = BTreeSet::new();
    for (span, span_ms) in [(Span::Hour, HOUR_MS), (Span::Day, DAY_MS)] {
        let periods = periods(view, span)?.into_iter();
        months.extend(periods.map(|(period, _)| Month::at(u64::from(period) * span_ms)));
    }
    let (stored, first_day) = (stored_months(view)?, first_kept_day(view)?);
    let wait_ms = if is_complete { SETTLE_MS } else { HOURS_MAX as u64 * HOUR_MS };
    months.retain(|month| {
        let has_ended = month.span_ms().1 + wait_ms <= began_ms;
        has_ended && first_day <= month.first_day() && !stored.contains(month)
    });
    Ok(months.into_iter().collect())
}

/// Stores a row of a bill, unless its month is closed. Only the leader does this.
#[derive(Clone, Debug, PartialEq)]
pub struct StoreBill {
    pub month: Month,
    row: BillRow,
}

#[derive(Clone, Debug, PartialEq)]
enum BillRow {
    Part(u32, Part),
    Head(Closed),
}

impl StoreBill {
    /// The writes that close a month, in their order. The bill of 10,000 tenants does not fit into one.
    pub(crate) fn all(
        month: Month,
        bill: Bill,
        prices: Option<PinnedPrices>,
        counted_ms: u64,
    ) -> Vec<Self> {
        let (mut parts, mut lines): (Vec<Part>, _) = (vec![], PART_LINES);
        for tenant in bill.tenants {
            if lines >= PART_LINES {
                parts.push(Part::default());
                lines = 0;
            }
            // Name and usage need as much as two lines.
            lines += tenant.lines.len() + 2;
            if let Some(part) = parts.last_mut() {
                part.tenants.push(tenant);
            }
        }
        let head =
            Closed { prices, currency: bill.currency, counted_ms, parts: parts.len() as u32 };
        let parts = (0..).zip(parts).map(|(number, part)| BillRow::Part(number, part));
        parts.chain([BillRow::Head(head)]).map(|row| Self { month, row }).collect()
    }
}

impl LeaderWrite for StoreBill {
    fn describe(&self) -> Description {
        Description::new(format!("store the bill for {}", self.month))
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (view, head) = (call.view, head_key(self.month));
        view.cluster().require_level(STORED_BILLS)?;
        let mut writes = Writes::default();
        if ROWS.row(view, head.clone())?.is_none() {
            match &self.row {
                BillRow::Head(closed) => writes.put(head, 0, closed),
                BillRow::Part(number, part) => {
                    // An earlier leader may have begun.
                    let key = part_key(self.month, *number);
                    let version = ROWS.row(view, key.clone())?.map_or(0, |row| row.version);
                    writes.guard(&head, 0);
                    writes.put(key, version, part);
                }
            }
        }
        Ok(writes.into_txn())
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Removes the oldest bills beyond [`MONTHS_MAX`], and those that a wrong clock has stored before the end of their month. Only the
/// leader does this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RemoveBills;

impl LeaderWrite for RemoveBills {
    fn describe(&self) -> Description {
        Description::new("remove old bills")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (view, mut writes) = (call.view, Writes::default());
        let months = stored_months(view)?;
        let surplus = months.len().saturating_sub(MONTHS_MAX);
        for (place, month) in months.into_iter().enumerate() {
            // It may be this clock that is wrong, so the bill must follow from the usage again.
            let is_early =
                month >= Month::at(call.now_ms) && first_kept_day(view)? <= month.first_day();
            if place < surplus || is_early {
                let head = ROWS.row(view, head_key(month))?;
                for row in
                    ROWS.rows(view, KeyRange::prefix(parts_key(month)))?.into_iter().chain(head)
                {
                    writes.delete(row.key, row.version);
                }
            }
        }
        Ok(writes.into_txn())
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests;
