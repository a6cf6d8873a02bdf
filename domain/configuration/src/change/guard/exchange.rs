//! The guard for an exchange of two tenants, which an operator of the cluster requests from outside of both.
//!
//! ```text
//!   a change of the tenant agrees  -->  [`check`] --> use of the exception --> exchange --> record in the history
//!   (approvals, freeze windows)                       ([`RecordExchange`])                  ([`RecordExchange`])
//! ```
//!
//! The other tenant can change until the exchange is applied, so the exchange counts as reaching every environment. It is one entry
//! of the log for two tenants and cannot contain their records. The use of the exception is therefore stored before it: after a crash
//! in between, people review an exchange that did not happen, but never miss one that did.
//!
//! Reads and restores of the past rely on the history having every replaced row, so a large
//! exchange gets several records.

use std::collections::BTreeMap;

use meridian_access::description::Description;
use meridian_access::principal::Principal;
use meridian_access::reach::{Exception, Reach, Setting};
use meridian_access::request::{Call, LeaderWrite};
use meridian_core::key::Space;
use meridian_core::name::TenantName;
use meridian_core::rejection::Rejection;
use meridian_core::time::HOUR_MS;
use meridian_core::txn::Txn;
use meridian_core::view::View;

use super::declared_reach::{readable_by_all_members, setting_row};
use super::exchange_stops::{self, CopiedStop};
use super::{Claim, Passage, decide, exception_uses, scope};
use crate::change::history::{ChangedRow, Record, decode_entry};
use crate::change::history_index::HistoryIndex;
use crate::change::impact::Impact;
use crate::change::{layer_states, plan, record};
use crate::exchange;
use crate::key::{Key, RowKind};
use crate::name::ChangeId;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ExchangeState, Row, RowState as _, WriteStamp};
use crate::value::Value;

/// How long an agreement is valid: enough to exchange the tenants, and to undo that.
pub const AGREEMENT_MS: u64 = HOUR_MS;
/// The maximum size of the rows in one record, unless it has only one. This leaves room in the
/// request for the stamps and guards of many small rows, and for removing expired records.
const RECORDED_BYTES_MAX: usize = 2 << 20;
/// The property that says which of several records of an exchange this is.
const PART: &str = "record";
/// The path of the item that marks a record of an exchange, and the beginning of its name.
const PATH: &str = "environment";
const NAME: &str = "exchange with tenant ";
/// The end of the reason of a record without its rows. Stored records have no other mark, so it
/// must never change.
const GAP: &str = "its content could not be recorded, so only `tenant swap` undoes it";

/// Whether the tenant has recently agreed to an exchange with `other`.
pub fn is_agreed(view: &dyn View, other: &TenantName, now_ms: u64) -> Result<bool, Rejection> {
    let agreed: Option<ExchangeState> = RowReader::of(view).state(&Key::Exchange)?;
    Ok(agreed.is_some_and(|it| *it.tenant == *other.as_str() && now_ms < it.until_ms))
}

/// Checks that the configuration of a tenant may be exchanged with that of `other`.
pub fn check(view: &dyn View, other: &TenantName, now_ms: u64) -> Result<Passage, Rejection> {
    let reader = RowReader::of(view);
    let mut draft = Draft::over(&reader);
    draft.add_setting(item(other, None));
    let exception = Some(Exception::TenantExchange);
    let claim =
        Claim { mandate: None, principal: &Principal::System, waiting: None, exception, now_ms };
    let passage = decide(&draft, &Impact::without_documents(&draft)?, &claim)?;
    if passage.exception.is_some() && !is_agreed(view, other, now_ms)? {
        let (tenant, other) = (view.tenant().name.to_string(), other.to_string());
        return Err(ConfigRejection::ExchangeNotAgreed { tenant, other }.into());
    }
    Ok(passage)
}

fn item(other: &TenantName, part: Option<String>) -> ChangedRow {
    let mut after = vec![("tenant", other.to_string())];
    after.extend(part.map(|part| (PART, part)));
    setting_row(&Setting {
        what: format!("{NAME}{other}"),
        path: PATH.into(),
        before: vec![],
        after,
    })
}

/// The beginning of the keys of the items that mark records of exchanges.
pub(in crate::change) fn item_prefix() -> bytes::Bytes {
    Key::Setting { path: PATH.into(), what: NAME.into() }.encode()
}

/// Whether an item says that its record has only a part of an exchange.
pub(crate) fn marks_part(item: &ChangedRow) -> bool {
    part(item).is_some()
}

fn part(item: &ChangedRow) -> Option<Value> {
    let setting = Some(item).filter(|item| RowKind::of(&item.key) == Some(RowKind::Setting));
    Value::decode(setting?.after.as_ref()?).ok()?.as_object()?.get(PART).cloned()
}

/// How many records an exchange has, according to one of them.
pub(in crate::change) fn number_of_records(record: &Record) -> usize {
    let Some(Value::Text(part)) = record.items.iter().find_map(part) else { return 1 };
    part.rsplit(' ').next().and_then(|count| count.parse().ok()).unwrap_or(1)
}

/// Whether a record of an exchange is the substitute for one that could not be stored.
pub(in crate::change) fn lacks_rows(record: &Record) -> bool {
    record.items.len() == 1 && record.reason.ends_with(GAP)
}

/// The rows that an exchange replaces, if a tenant has `view` before it and `other` afterwards.
pub fn changed_rows(view: &dyn View, other: &dyn View) -> Result<Vec<ChangedRow>, Rejection> {
    let mut rows: BTreeMap<_, [Option<_>; 2]> = BTreeMap::new();
    let ranges = exchange::ranges().into_iter().filter(|(space, _)| *space == Space::CONFIG);
    for (space, range) in ranges.filter(|(_, range)| range.start != RowKind::Reference.prefix()) {
        for row in space.rows(view, range.clone())? {
            let [before, _] = rows.entry(row.key).or_default();
            *before = Some(Row::decode(&row.value)?.state);
        }
        for row in space.rows(other, range)? {
            let [_, after] = rows.entry(row.key).or_default();
            *after = Some(Row::decode(&row.value)?.state);
        }
    }
    let changed = rows.into_iter().filter(|(_, [before, after])| before != after);
    Ok(changed.map(|(key, [before, after])| ChangedRow { key, before, after }).collect())
}

/// Divides rows among records, of which there is at least one.
fn divide(rows: Vec<ChangedRow>) -> Vec<Vec<ChangedRow>> {
    let (mut parts, mut part, mut part_bytes) = (vec![], vec![], 0);
    for row in rows {
        let states = row.before.iter().chain(&row.after);
        let bytes = row.key.len() + states.map(bytes::Bytes::len).sum::<usize>();
        if !part.is_empty() && part_bytes + bytes > RECORDED_BYTES_MAX {
            parts.push(std::mem::take(&mut part));
            part_bytes = 0;
        }
        part_bytes += bytes;
        part.push(row);
    }
    parts.push(part);
    parts
}

/// Records an exchange in one of its tenants.
#[derive(Clone, Debug)]
pub struct RecordExchange {
    pub other: TenantName,
    /// The name of the record, the operator of the cluster, and the time of the request.
    pub change: ChangeId,
    pub author: Box<str>,
    pub at_ms: u64,
    pub reason: Box<str>,
    pub step: ExchangeStep,
}

#[derive(Clone, Debug)]
pub enum ExchangeStep {
    /// Checks the guard, and stores the use of the exception if one is needed.
    Before,
    /// Adds the stops of the other tenant, with a record of their own.
    Stops(Vec<CopiedStop>),
    /// Adds a record to the history, unless an earlier attempt of the request has done so.
    After { rows: Vec<ChangedRow>, passage: Passage, part: Option<String> },
}

impl RecordExchange {
    /// The steps that follow the exchange, for the results of [`changed_rows`] and [`check`].
    pub fn after(&self, rows: Vec<ChangedRow>, passage: &Passage) -> Result<Vec<Self>, Rejection> {
        if rows.is_empty() && passage.bypassed.is_empty() {
            // Both tenants have the same configuration.
            return Ok(vec![]);
        }

        let parts = divide(rows);
        let (count, mut steps) = (parts.len(), vec![]);
        for (number, rows) in (1..).zip(parts) {
            // Reviews belong to records, so each has a use of the exception. That of the first is
            // stored already. The history orders records of the same time by their names.
            let (change, exception) = match number {
                1 => (self.change.clone(), None),
                _ => (ChangeId::new(&format!("{}-{number:02}", self.change))?, passage.exception),
            };
            let passage = Passage { exception, ..passage.clone() };
            let part = (count > 1).then(|| format!("{number} of {count}"));
            let step = ExchangeStep::After { rows, passage, part };
            steps.push(Self { change, step, ..self.clone() });
        }
        Ok(steps)
    }

    /// The step that precedes the exchange if the tenant [lacks](exchange_stops::lacking) stops.
    pub fn with_stops(&self, stops: Vec<CopiedStop>) -> Result<Self, Rejection> {
        let change = ChangeId::new(&format!("{}-stops", self.change))?;
        Ok(Self { change, step: ExchangeStep::Stops(stops), ..self.clone() })
    }

    /// A small substitute for a record that could not be stored, so that the history shows its gap.
    #[must_use]
    pub fn without_rows(mut self) -> Self {
        if let ExchangeStep::After { rows, .. } = &mut self.step {
            rows.clear();
        }
        self.reason = format!("{}; {GAP}", self.recorded_reason()).into();
        self
    }

    /// Whether another attempt of the request has written the record. The name is no proof of
    /// that, because callers choose both request ids and the names of their changes.
    fn is_recorded(&self, reader: &RowReader<'_>) -> Result<bool, Rejection> {
        // That attempt may still be running.
        reader.depend_on(RowKind::History.prefix());
        let Some((key, held)) = HistoryIndex::of(reader)?.find(&self.change)? else {
            return Ok(false);
        };

        let found = decode_entry(&key, &held)?;
        let is_exchange = found.record.item(&item(&self.other, None).key).is_some();
        Ok(is_exchange && found.at_ms.abs_diff(self.at_ms) < AGREEMENT_MS)
    }

    fn recorded_reason(&self) -> Box<str> {
        match &*self.reason {
            "" => format!("exchange with tenant {}", self.other).into(),
            given => given.into(),
        }
    }
}

/// The permission is one of the cluster. The member checks it in the tenant `default`.
impl LeaderWrite for RecordExchange {
    fn describe(&self) -> Description {
        let verb = match self.step {
            ExchangeStep::Before | ExchangeStep::Stops(_) => "prepare",
            ExchangeStep::After { .. } => "record",
        };
        Description::new(format!("{verb} the exchange with the tenant {}", self.other))
            .because(&self.reason)
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Change
    }

    /// A record can be as large as that of any other change.
    fn growth(&self) -> usize {
        4
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (view, at_ms) = (call.view, self.at_ms);
        let (author, change) = (self.author.clone(), self.change.clone());
        let stamp = WriteStamp { revision: 0, author, at_ms, change };
        let reason = self.recorded_reason();

        let reader = RowReader::of(view);
        if self.is_recorded(&reader)? {
            return Ok(Txn::default());
        }

        let ops = match &self.step {
            ExchangeStep::Before => {
                let passage = check(view, &self.other, at_ms)?;
                let record = Record::of(&self.author, &passage, vec![item(&self.other, None)]);
                let record = Record { reason, ..record };
                exception_uses::put(view, &record, &passage, &stamp).into_iter().collect()
            }
            ExchangeStep::Stops(stops) => {
                let (passage, mut draft) = (check(view, &self.other, at_ms)?, Draft::over(&reader));
                exchange_stops::add(&mut draft, stops, &stamp)?;
                let items = record::changed_rows(&draft)?;
                if items.is_empty() {
                    return Ok(Txn::default());
                }

                let record = Record::of(&self.author, &passage, items);
                let record = Record { reason, reached: scope::all(view)?, ..record };
                [plan::row_ops(&reader, &draft)?, record::ops(&draft, &record, &passage, &stamp)?]
                    .concat()
            }
            ExchangeStep::After { rows, passage, part } => {
                let draft = Draft::over(&reader);
                let mut items: Vec<_> =
                    rows.iter().cloned().chain([item(&self.other, part.clone())]).collect();
                let mut ops = layer_states::store(&draft, &mut items, &stamp)?;

                let record =
                    Record::of(&self.author, passage, readable_by_all_members(view, items));
                let record = Record { reason, reached: scope::all(view)?, ..record };
                ops.extend(record::ops(&draft, &record, passage, &stamp)?);
                ops.extend(meridian_access::environments::changed(view));
                ops
            }
        };
        Ok(Txn::guarded(reader.guards()?, ops))
    }
}
