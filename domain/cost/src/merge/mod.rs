//! Adds what members have counted to the rows of a pack of tenants, and removes what is too old. A pack whose tenants were all deleted
//! has no new rows, so the rows of all packs together decide what is old.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_access::description::Description;
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::rejection::Rejection;
use meridian_core::time::HOUR_MS;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use crate::batch::Batch;
use crate::closed::Closed;
use crate::month::Month;
use crate::rows::{
    Cursor, DAYS_MAX, HOURS_MAX, MergedBatch, Names, PACK_TENANTS, Packed, Span, Versioned, Writes,
    add, corrected, cursor_key, names_key, periods, read,
};
use crate::usage::Usage;

/// The longest time between two samples of stored data for which it is charged. Nobody can know what was stored while the cluster
/// did not run, or how long it was after a clock has jumped.
const SAMPLED_MS_MAX: u64 = 2 * HOUR_MS;
/// The number of processes whose last batch is remembered.
const PROCESSES_MAX: usize = 1_024;

/// What a tenant stores at the moment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    pub tenant: u32,
    pub name: Box<str>,
    /// With earlier versions.
    pub bytes: u64,
    pub keys: u64,
    /// The creation of the tenant, in milliseconds since 1970-01-01T00:00:00Z.
    pub created_ms: u64,
}

/// Adds batches and samples to the rows of a pack. Batches that they already contain change nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MergeUsage {
    pub pack: u32,
    /// All batches, also with usage of other packs.
    pub batches: Arc<[Batch]>,
    /// The tenants of the pack.
    pub samples: Vec<Sample>,
}

/// The rows of periods that a write changes.
struct Periods<'v> {
    view: &'v dyn View,
    pack: u32,
    /// Those that were read, by whether they are days.
    rows: BTreeMap<(bool, u32), Versioned<Packed>>,
}

impl Periods<'_> {
    fn row(&mut self, span: Span, period: u32) -> Result<&mut Packed, Rejection> {
        let key = (span == Span::Day, period);
        if !self.rows.contains_key(&key) {
            let row = read(self.view, span.key(period, self.pack))?;
            self.rows.insert(key, row);
        }
        Ok(&mut self.rows.entry(key).or_default().row)
    }

    /// The periods of this pack, also new ones.
    fn own(&self, span: Span) -> Result<BTreeSet<u32>, Rejection> {
        let stored = periods(self.view, span)?.into_iter();
        let stored = stored.filter(|(_, pack)| *pack == self.pack).map(|(period, _)| period);
        let new = self.rows.keys().filter(|(is_day, _)| *is_day == (span == Span::Day));
        Ok(stored.chain(new.map(|(_, period)| *period)).collect())
    }

    /// The periods that exceed the number that is kept, oldest first.
    fn surplus(&self, span: Span, kept: usize) -> Result<Vec<u32>, Rejection> {
        let own = self.own(span)?;
        let mut all: BTreeSet<u32> =
            periods(self.view, span)?.into_iter().map(|(period, _)| period).collect();
        all.extend(&own);
        let oldest = all.into_iter().rev().nth(kept - 1).unwrap_or_default();
        Ok(own.into_iter().take_while(|period| *period < oldest).collect())
    }

    /// Adds old hours to their days, and removes old days. Returns whether there may be fewer tenants than before.
    fn expire(&mut self) -> Result<bool, Rejection> {
        for hour in self.surplus(Span::Hour, HOURS_MAX)? {
            let usage = std::mem::take(self.row(Span::Hour, hour)?);
            let day = self.row(Span::Day, hour / 24)?;
            for (tenant, usage) in usage.tenants {
                add(&mut day.tenants, tenant, &usage);
            }
        }
        let old_days = self.surplus(Span::Day, DAYS_MAX)?;
        for day in &old_days {
            self.row(Span::Day, *day)?.tenants.clear();
        }
        let is_empty = self.own(Span::Hour)?.is_empty() && self.own(Span::Day)?.is_empty();
        Ok(!old_days.is_empty() || is_empty)
    }

    /// The tenants with usage.
    fn tenants(&mut self) -> Result<BTreeSet<u32>, Rejection> {
        let mut found = BTreeSet::new();
        for span in [Span::Hour, Span::Day] {
            for period in self.own(span)? {
                let known = self.rows.get(&(span == Span::Day, period));
                let stored = match known {
                    Some(_) => None,
                    None => Some(read::<Packed>(self.view, span.key(period, self.pack))?),
                };
                let row = known.or(stored.as_ref());
                found.extend(row.into_iter().flat_map(|row| row.row.tenants.keys()));
            }
        }
        Ok(found)
    }

    /// Writes the rows that were read.
    fn write(self, writes: &mut Writes) {
        for ((is_day, period), Versioned { row, version }) in self.rows {
            let key = if is_day { Span::Day } else { Span::Hour }.key(period, self.pack);
            match (row.tenants.is_empty(), version) {
                (true, 0) => {}
                (true, _) => writes.delete(key, version),
                (false, _) => writes.put(key, version, &row),
            }
        }
    }
}

/// The hour to which usage is added. The clock of a member can be wrong, only recent hours have rows, and a closed month does not
/// change.
fn open_hour(call: Call<'_>, hour: u32) -> Result<u32, Rejection> {
    let now = (call.now_ms / HOUR_MS) as u32;
    let hour = hour.clamp(now.saturating_sub(HOURS_MAX as u32 - 1), now);
    let month = Month::at(u64::from(hour) * HOUR_MS);
    let is_closed = Closed::read(call.view, month, call.now_ms)?.is_some();
    Ok(if is_closed { month.next().first_day() * 24 } else { hour })
}

impl MergeUsage {
    fn holds(&self, tenant: u32) -> bool {
        tenant / PACK_TENANTS == self.pack
    }

    /// Adds the new batches. Returns whether there were any.
    fn add_batches(
        &self,
        call: Call<'_>,
        cursor: &mut Cursor,
        periods: &mut Periods<'_>,
    ) -> Result<bool, Rejection> {
        let mut has_new = false;
        for batch in &*self.batches {
            if cursor.contains(batch.id) {
                continue;
            }
            let hour = open_hour(call, batch.hour)?;
            let own = batch.tenants.iter().filter(|(tenant, _)| self.holds(**tenant));
            for (tenant, usage) in own {
                add(&mut periods.row(Span::Hour, hour)?.tenants, *tenant, usage);
                has_new = true;
            }
            let merged = MergedBatch { number: batch.id.number, hour };
            cursor.merged.insert(batch.id.incarnation, merged);
        }
        while cursor.merged.len() > PROCESSES_MAX {
            let oldest = cursor.merged.iter().min_by_key(|(_, merged)| merged.hour);
            let Some(oldest) = oldest.map(|(incarnation, _)| *incarnation) else {
                break;
            };
            cursor.merged.remove(&oldest);
        }
        Ok(has_new)
    }

    /// Adds what tenants have stored since the last time.
    fn add_samples(
        &self,
        call: Call<'_>,
        cursor: &mut Cursor,
        periods: &mut Periods<'_>,
    ) -> Result<(), Rejection> {
        let since_ms = cursor.stored_until_ms;
        cursor.stored_until_ms = call.now_ms;
        let elapsed_ms = match since_ms {
            0 => 0,
            since_ms => call.now_ms.saturating_sub(since_ms).min(SAMPLED_MS_MAX),
        };
        // Whole seconds; the rest counts next time.
        cursor.stored_until_ms -= elapsed_ms % 1_000;
        let seconds = elapsed_ms / 1_000;
        let hour = open_hour(call, ((call.now_ms - elapsed_ms / 2) / HOUR_MS) as u32)?;
        for sample in self.samples.iter().filter(|sample| seconds > 0 && sample.bytes > 0) {
            let seconds = seconds.min(call.now_ms.saturating_sub(sample.created_ms) / 1_000);
            let usage = Usage {
                byte_seconds: sample.bytes.saturating_mul(seconds),
                key_seconds: sample.keys.saturating_mul(seconds),
                ..Usage::default()
            };
            add(&mut periods.row(Span::Hour, hour)?.tenants, sample.tenant, &usage);
        }
        Ok(())
    }
}

impl LeaderWrite for MergeUsage {
    fn describe(&self) -> Description {
        Description::new("store the usage of tenants")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        let pack = self.pack;
        let Versioned { row: mut cursor, version } = read::<Cursor>(view, cursor_key(pack))?;
        let mut rows = Periods { view, pack, rows: BTreeMap::new() };
        let mut writes = Writes::default();
        let has_new = self.add_batches(call, &mut cursor, &mut rows)?;
        let is_used = has_new || !self.samples.is_empty();
        if is_used {
            self.add_samples(call, &mut cursor, &mut rows)?;
            writes.put(cursor_key(pack), version, &cursor);
        }
        let mut names = read::<Names>(view, names_key(pack))?;
        let before = names.row.clone();
        let present = self.samples.iter().map(|sample| (sample.tenant, sample.name.clone()));
        names.row.tenants.extend(present);
        if rows.expire()? {
            let mut used = rows.tenants()?;
            if !is_used && used.is_empty() && version > 0 {
                writes.delete(cursor_key(pack), version);
            }
            used.extend(self.samples.iter().map(|sample| sample.tenant));
            used.extend(corrected(view)?);
            names.row.tenants.retain(|tenant, _| used.contains(tenant));
        }
        if names.row.tenants.is_empty() && names.version > 0 {
            writes.delete(names_key(pack), names.version);
        } else if names.row != before {
            writes.put(names_key(pack), names.version, &names.row);
        }
        rows.write(&mut writes);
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
pub(crate) mod tests;
