//! The names of the changes that runs make: `run-NUMBER-STEP`.
//!
//! ```text
//!   start      the run gets a number for which no change has such a name
//!   until it ends, nobody else can create a change with one of its names
//! ```
//!
//! Otherwise, somebody who may write could prevent a step of a runbook during an incident. Names of runs that do not exist, or have
//! ended, are free.

use std::collections::BTreeSet;

use meridian_configuration::key::{Key, RowKind};
use meridian_configuration::name::ChangeId;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Op, Operand, Relation, Txn};
use meridian_core::view::View;

use crate::rejection::IncidentRejection;
use crate::rows::ROWS;
use crate::run::state::{Run, run_key};

const PREFIX: &str = "run-";
/// How far the clocks of two members may differ.
const CLOCK_SKEW_MS: u64 = 60_000;

/// The name of the change of a step. It is the same for each attempt.
pub(crate) fn change_of(run: u32, step: u32) -> Result<ChangeId, Rejection> {
    Ok(ChangeId::new(&format!("{PREFIX}{run}-{}", step + 1))?)
}

/// The number of the run to which a name belongs.
pub fn run_of(change: &ChangeId) -> Option<u32> {
    let (run, step) = change.as_str().strip_prefix(PREFIX)?.split_once('-')?;
    let number = |text: &str| text.parse::<u32>().ok().filter(|number| number.to_string() == text);
    number(step).and(number(run))
}

/// The first free number of a run from `first` on, and what must not change until the run has it.
pub(crate) fn free_number(
    view: &dyn View,
    first: u32,
    now_ms: u64,
) -> Result<(u32, [Compare; 2]), Rejection> {
    let mut taken = BTreeSet::new();
    for kind in [RowKind::Waiting, RowKind::History] {
        let rows = Space::CONFIG.rows(view, KeyRange::prefix(kind.prefix()))?;
        taken.extend(rows.iter().filter_map(|row| run_of(&created_change(&row.key)?)));
    }
    let mut number = first;
    while taken.contains(&number) {
        number = number.saturating_add(1);
    }
    // Changes that are applied between this plan and its transaction.
    let start = format!("{}{PREFIX}{number}-", char::from(RowKind::Waiting as u8));
    let waiting = KeyRange::prefix(start.into());
    let mut start = RowKind::History.prefix().to_vec();
    start.extend(now_ms.saturating_sub(CLOCK_SKEW_MS).to_be_bytes());
    let history = KeyRange {
        start: start.into(),
        end: RangeEnd::Before(vec![RowKind::History as u8 + 1].into()),
    };
    let unchanged = |range| Compare {
        space: Space::CONFIG,
        range,
        relation: Relation::Less,
        operand: Operand::Mod(view.revision() + 1),
    };
    Ok((number, [unchanged(waiting), unchanged(history)]))
}

/// The change that a row belongs to, if it is a waiting or an applied one.
fn created_change(key: &[u8]) -> Option<ChangeId> {
    let kinds = [RowKind::Waiting, RowKind::History].map(|kind| kind as u8);
    match key.first().filter(|first| kinds.contains(first)).and_then(|_| Key::decode(key))? {
        Key::Waiting(change) | Key::History { change, .. } => Some(change),
        _ => None,
    }
}

/// Rejects a new change with the name of a change that an open run makes. The run itself may create it.
pub fn check(view: &dyn View, txn: &mut Txn) -> Result<(), Rejection> {
    let mut free = vec![];
    for op in &txn.success {
        let Op::Put(put) = op else { continue };
        let change = created_change(&put.key).filter(|_| put.space == Space::CONFIG);
        let Some(change) = change else { continue };
        let Some(number) = run_of(&change) else { continue };
        if Space::CONFIG.row(view, put.key.clone())?.is_some() {
            // For example, a record of the history from which a secret is removed.
            continue;
        }
        let key = run_key(number);
        let is_own = |op: &Op| matches!(op, Op::Put(put) if put.space == ROWS && put.key == key);
        if txn.success.iter().any(is_own)
            || Space::CONFIG.row(view, Key::Waiting(change.clone()).encode())?.is_some()
        {
            // The run proposes it, or people approve, decline or apply it.
            continue;
        }
        let row = ROWS.row(view, key.clone())?;
        let has_ended = |value: &[u8]| Run::decode(value).is_some_and(|run| run.has_ended());
        if row.as_ref().is_some_and(|row| !has_ended(&row.value)) {
            let name = change.to_string();
            return Err(IncidentRejection::NameOfRun { name, number }.into());
        }
        free.push(ROWS.unchanged(key, row.map_or(0, |row| row.mod_revision)));
    }
    txn.compares.extend(free);
    Ok(())
}
