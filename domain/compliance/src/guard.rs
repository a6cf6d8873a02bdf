//! Controls as protections: a write that would add a failure is rejected, and the plan of a change says so.
//!
//! ```text
//!   rows before --facts--> failures         new ones?  rejected
//!   rows after  --facts--> failures ------------^
//! ```
//!
//! A control that fails already does not prevent other writes. One that repairs a failure of a control may add another one: the change
//! that makes approvals necessary needs none yet. Only the rows that a write changes are read, and tenants without protections only read
//! that they have none. Exceptions count until the day of the last evaluation, because planning has no clock.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_configuration::change::Approval;
use meridian_configuration::change::history::Record;
use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::query::ChangePreview;
use meridian_configuration::row::{Row, RowState as _, WriteStamp};
use meridian_core::after::After;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Op, Txn};
use meridian_core::view::View;

use crate::ComplianceRejection;
use crate::check::{Check, Status};
use crate::collect::{Extent, collect};
use crate::control::Control;
use crate::facts::Facts;
use crate::record::{Records, has_protections, marker};
use crate::report::{Selection, run};

/// A failure that a write would add.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewFailure {
    pub control: &'static str,
    pub title: &'static str,
    pub failure: Box<str>,
}

impl std::fmt::Display for NewFailure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "it would break the control {} ({}): {}", self.control, self.title, self.failure)
    }
}

/// Rejects a transaction that would break a protection.
pub fn check(view: &dyn View, txn: &Txn) -> Result<(), Rejection> {
    if txn.success.is_empty() || !has_protections(view)? {
        return Ok(());
    }
    match new_failures(view, &txn.success)?.into_iter().next() {
        None => Ok(()),
        Some(NewFailure { control, title, failure }) => {
            let failure = failure.to_string();
            Err(ComplianceRejection::Protected { control, title, failure }.into())
        }
    }
}

/// The protections that a planned change would break.
pub fn preview(
    view: &dyn View,
    planned: &ChangePreview,
    author: &str,
    approvals: &[Approval],
    now_ms: u64,
) -> Result<Vec<NewFailure>, Rejection> {
    let (set, rows) = (&planned.set, &planned.items);
    if rows.is_empty() || !has_protections(view)? {
        return Ok(vec![]);
    }
    let stamp =
        WriteStamp { revision: 0, author: author.into(), at_ms: now_ms, change: set.id.clone() };
    let row = |state: &Bytes| Row::new(state.clone(), vec![stamp.clone()]);
    let mut ops: Vec<Op> = rows
        .iter()
        .map(|changed| match &changed.after {
            Some(state) => Op::put(Space::CONFIG, changed.key.clone(), row(state).encode()),
            None => Space::CONFIG.delete(changed.key.clone()),
        })
        .collect();
    let record = Record {
        author: author.into(),
        applied_by: "".into(),
        reason: set.reason.clone(),
        ticket: set.ticket.clone(),
        approvals: approvals.to_vec(),
        // What is bypassed is only known when the change is committed.
        bypassed: if set.break_glass || set.review.is_some() {
            vec!["approvals".into()]
        } else {
            vec![]
        },
        items: rows.clone(),
        owner: "".into(),
        not_before_ms: 0,
        reached: Some(planned.environments.iter().map(|one| one.name.clone()).collect()),
    };
    let key = Key::History { at_ms: now_ms, change: set.id.clone() }.encode();
    ops.push(Op::put(Space::CONFIG, key, row(&record.encode()).encode()));
    new_failures(view, &ops)
}

fn new_failures(view: &dyn View, ops: &[Op]) -> Result<Vec<NewFailure>, Rejection> {
    let after = After::new(view, ops);
    let is_relevant = |key: &&Bytes| {
        let kinds = [RowKind::Content, RowKind::Environment, RowKind::History];
        kinds.iter().any(|kind| key.first() == Some(&(*kind as u8)))
    };
    let rows: BTreeSet<Bytes> = after.written(Space::CONFIG).filter(is_relevant).cloned().collect();
    let extents = [
        (!rows.is_empty()).then_some(Extent::Rows(&rows)),
        changes_rules(&after).then_some(Extent::Access),
    ];
    let mut found = vec![];
    for extent in extents.into_iter().flatten() {
        let records = Records::read(view)?;
        let selection =
            Selection { controls: protections(&records, extent), ..Selection::default() };
        if selection.controls.is_empty() {
            continue;
        }
        let today = records.runs.keys().next_back().copied().unwrap_or_default();
        let before = failures(&collect(view, today, &selection, extent)?, &selection);
        let after = failures(&collect(&after, today, &selection, extent)?, &selection);
        for (result, after) in after {
            let before = before.get(&result).map(Vec::as_slice).unwrap_or_default();
            let is_repaired = before.iter().any(|failure| !after.contains(failure));
            if !is_repaired {
                found.extend(after.into_iter().filter(|failure| !before.contains(failure)));
            }
        }
    }
    Ok(found)
}

/// Whether access rules change, or a token is issued. The records of this feature change only [`marker`].
fn changes_rules(after: &After<'_>) -> bool {
    let mut written = after.written(Space::ACCESS);
    let mut credentials = after.written(Space::CREDENTIALS);
    written.any(|key| *key != marker())
        || after.deletes(Space::ACCESS)
        || credentials.any(|key| key.starts_with(b"token/"))
}

/// The protections that such a write can break.
fn protections(records: &Records, extent: Extent<'_>) -> BTreeSet<u8> {
    let is_about_access = matches!(extent, Extent::Access);
    let numbers = records.protections.iter().copied();
    numbers
        .filter(|number| {
            let control = Control::numbered(*number);
            control.is_some_and(|control| control.depends_on_access == is_about_access)
        })
        .collect()
}

/// The failures of each control and environment.
fn failures(
    facts: &Facts,
    selection: &Selection,
) -> BTreeMap<(&'static str, Box<str>), Vec<NewFailure>> {
    let results = run(facts, selection).results.into_iter();
    let failed = results.filter(|result| result.status == Status::Fail);
    let each = failed.map(|result| {
        let Check { failures, .. } = result.check;
        let (control, title) = (result.control.id, result.control.title);
        let failures = failures.into_iter().map(|failure| NewFailure { control, title, failure });
        ((control, result.environment), failures.collect())
    });
    each.collect()
}
