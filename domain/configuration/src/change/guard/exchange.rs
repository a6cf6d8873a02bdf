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
use super::{Claim, Passage, decide, exception_uses, scope};
use crate::change::history::{ChangedRow, Record};
use crate::change::impact::Impact;
use crate::change::record;
use crate::exchange;
use crate::key::{Key, RowKind};
use crate::name::ChangeId;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ExchangeState, Row, WriteStamp};

/// How long an agreement is valid: enough to exchange the tenants, and to undo that.
pub const AGREEMENT_MS: u64 = HOUR_MS;
/// The maximum size of the rows in the record of an exchange. A larger record would not fit into a request.
const RECORDED_BYTES_MAX: usize = 512 << 10;

/// Whether the tenant has recently agreed to an exchange with `other`.
pub fn is_agreed(view: &dyn View, other: &TenantName, now_ms: u64) -> Result<bool, Rejection> {
    let agreed: Option<ExchangeState> = RowReader::of(view).state(&Key::Exchange)?;
    Ok(agreed.is_some_and(|it| *it.tenant == *other.as_str() && now_ms < it.until_ms))
}

/// Checks that the configuration of a tenant may be exchanged with that of `other`.
pub fn check(view: &dyn View, other: &TenantName, now_ms: u64) -> Result<Passage, Rejection> {
    let reader = RowReader::of(view);
    let mut draft = Draft::over(&reader);
    draft.add_setting(item(other));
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

fn item(other: &TenantName) -> ChangedRow {
    setting_row(&Setting {
        what: format!("exchange with tenant {other}"),
        path: "environment".into(),
        before: vec![],
        after: vec![("tenant", other.to_string())],
    })
}

/// The rows of a tenant that an exchange would replace. `None` if they are too large for a record.
pub fn changed_rows(
    view: &dyn View,
    other: &dyn View,
) -> Result<Option<Vec<ChangedRow>>, Rejection> {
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
    let changed: Vec<_> =
        changed.map(|(key, [before, after])| ChangedRow { key, before, after }).collect();
    let parts =
        changed.iter().flat_map(|row| [Some(&row.key), row.before.as_ref(), row.after.as_ref()]);
    let bytes: usize = parts.flatten().map(bytes::Bytes::len).sum();
    Ok((bytes <= RECORDED_BYTES_MAX).then_some(changed))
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
    /// Adds the record to the history, with the result of [`changed_rows`] and [`Passage::bypassed`] from before the exchange.
    After { rows: Vec<ChangedRow>, bypassed: Vec<Box<str>> },
}

/// The permission is one of the cluster. The member checks it in the tenant `default`.
impl LeaderWrite for RecordExchange {
    fn describe(&self) -> Description {
        let verb = match self.step {
            ExchangeStep::Before => "prepare",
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

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (view, at_ms) = (call.view, self.at_ms);
        let (author, change) = (self.author.clone(), self.change.clone());
        let stamp = WriteStamp { revision: 0, author, at_ms, change };
        let reason = match &*self.reason {
            "" => format!("exchange with tenant {}", self.other).into(),
            given => given.into(),
        };
        let reader = RowReader::of(view);
        let ops = match &self.step {
            ExchangeStep::Before => {
                let passage = check(view, &self.other, at_ms)?;
                let record = Record::of(&self.author, &passage, vec![item(&self.other)]);
                let record = Record { reason, ..record };
                exception_uses::put(view, &record, &passage, &stamp).into_iter().collect()
            }
            ExchangeStep::After { rows, bypassed } => {
                let items = rows.iter().cloned().chain([item(&self.other)]).collect();
                let passage = Passage { bypassed: bypassed.clone(), ..Passage::default() };
                let record =
                    Record::of(&self.author, &passage, readable_by_all_members(view, items));
                let record = Record { reason, reached: scope::all(view)?, ..record };
                let mut ops = record::ops(&Draft::over(&reader), &record, &passage, &stamp)?;
                ops.extend(meridian_access::environments::changed(view));
                ops
            }
        };
        Ok(Txn::guarded(reader.guards()?, ops))
    }
}
