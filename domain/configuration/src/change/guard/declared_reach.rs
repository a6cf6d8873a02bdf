//! Checks the transaction of every write against what the write has declared, and passes direct writes to the guard.

use meridian_access::authorize::authorize;
use meridian_access::reach::{DirectWrite, Exception, Reach, Setting};
use meridian_access::request::Call;
use meridian_core::hex::hex;
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use sha2::{Digest as _, Sha256};

use super::effective_rows::has_effect;
use super::prepared_write::PreparedWrite;
use super::{Claim, decide, scope};
use crate::change::guard::protection;
use crate::change::history::{ChangedRow, Record, record};
use crate::change::impact::Impact;
use crate::change::plan::{self, author};
use crate::change::set::{ChangeSet, Edit};
use crate::change::{ChangeOperation, ConfigIntent};
use crate::key::{Key, RowKind};
use crate::name::ChangeId;
use crate::paths::{path, row_path};
use crate::reader::{Draft, RowReader};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState as _, WriteStamp};
use crate::value::{Object, Value};

/// Returns the transaction with which a planned write may take effect: the same one, one that also has a record, or one that
/// stores the write as a waiting change.
pub fn enforce(call: Call<'_>, reach: Reach, txn: Txn) -> Result<Txn, Rejection> {
    if reach == Reach::Change && call.guard.propose.is_some_and(|id| !only_proposes(&txn, id)) {
        // Otherwise a request that was meant as a proposal would take effect.
        return Err(ConfigRejection::NotProposable.into());
    }
    let is_declared = match reach {
        Reach::Direct(write) => return pass(call, &write, txn),
        Reach::Nothing => !has_effect(&txn),
        // Only `record::ops` writes such a row, and it needs the decision of the guard.
        Reach::Change => txn.success.iter().any(is_record) || !has_effect(&txn),
        Reach::Shred => true,
    };
    if is_declared { Ok(txn) } else { Err(ConfigRejection::UndeclaredEffect.into()) }
}

/// Whether a transaction stores the waiting change with this name, and has no effect.
fn only_proposes(txn: &Txn, id: &str) -> bool {
    let Ok(id) = ChangeId::new(id) else { return false };
    let key = Key::Waiting(id).encode();
    let stores =
        |op: &Op| matches!(op, Op::Put(put) if put.space == Space::CONFIG && put.key == key);
    txn.success.iter().any(stores) && !has_effect(txn)
}

fn is_record(op: &Op) -> bool {
    let history = RowKind::History as u8;
    matches!(op, Op::Put(put) if put.space == Space::CONFIG && put.key.first() == Some(&history))
}

/// Passes a direct write to the guard.
fn pass(call: Call<'_>, write: &DirectWrite, txn: Txn) -> Result<Txn, Rejection> {
    let Call { view, principal, now_ms, guard: options, .. } = call;
    if let Some(id) = options.propose {
        let set = proposal(call, view, ChangeId::new(id)?, write, &txn)?;
        return plan::plan(call, &ConfigIntent { operation: ChangeOperation::Propose(set) });
    }
    if txn.success.is_empty() {
        return Ok(txn);
    }
    let reader = RowReader::of(view);
    let draft = draft_of(&reader, write, &txn)?;
    if !protection::has_restrictions(&reader, now_ms)? && scope::tagged(view)?.is_none() {
        return with_more(txn, &reader, vec![]);
    }
    let items = record::changed_rows(&draft)?;
    if options.break_glass {
        check_emergency(call, &items)?;
    }
    let exception = options.break_glass.then_some(Exception::EmergencyChange).or(write.exception);
    let claim = Claim { mandate: None, principal, waiting: None, exception, now_ms };
    let impact = Impact::without_documents(&draft)?;
    let passage = decide(&draft, &impact, &claim)?;
    let reached = scope::reached(&draft, &impact)?;
    if passage.exception.is_none() && reached.iter().flatten().next().is_none() {
        return with_more(txn, &reader, vec![]);
    }
    let change = generated_id(view, &write.summary, now_ms)?;
    let stamp = WriteStamp { revision: 0, author: author(call)?, at_ms: now_ms, change };
    let record = Record {
        reason: reason(call, write),
        ticket: options.ticket.into(),
        reached,
        ..Record::of(&stamp.author, &passage, readable_by_all_members(view, items))
    };
    let ops = record::ops(&draft, &record, &passage, &stamp)?;
    with_more(txn, &reader, ops)
}

/// The rows of configuration after a transaction, with the setting of the write.
fn draft_of<'s, 'v>(
    reader: &'s RowReader<'v>,
    write: &DirectWrite,
    txn: &Txn,
) -> Result<Draft<'s, 'v>, Rejection> {
    let decode = |key| Key::decode(key).ok_or(ConfigRejection::UndeclaredEffect);
    let mut draft = Draft::over(reader);
    for op in &txn.success {
        match op {
            Op::Put(put) if put.space == Space::CONFIG => {
                let row = Row::decode(put.value.as_deref().unwrap_or_default())?;
                draft.set(&decode(&put.key)?, Some(row));
            }
            Op::Delete(delete) if delete.space == Space::CONFIG => {
                let KeyRange { start, end: RangeEnd::Single } = &delete.range else {
                    return Err(ConfigRejection::UndeclaredEffect.into());
                };
                draft.set(&decode(start)?, None);
            }
            Op::Txn(_) => return Err(ConfigRejection::UndeclaredEffect.into()),
            Op::Put(_) | Op::Delete(_) | Op::Range(_) => {}
        }
    }
    // Only changes are validated, and compared with their documents.
    let is_direct =
        |key: &[u8]| matches!(Key::decode(key), Some(Key::Secret(_) | Key::Detection(_)));
    if !draft.changed().all(|(key, _)| is_direct(key)) {
        return Err(ConfigRejection::UndeclaredEffect.into());
    }
    if let Some(setting) = &write.setting {
        draft.add_setting(setting_row(setting));
    }
    Ok(draft)
}

/// A setting as an item of a plan or of the history.
pub(in crate::change) fn setting_row(setting: &Setting) -> ChangedRow {
    let state = |properties: &[(&str, String)]| {
        let mut object = Object::default();
        for (name, text) in properties {
            object.set(name, Value::text(text));
        }
        (!object.is_empty()).then(|| Value::Object(object).encode())
    };
    let key =
        Key::Setting { path: setting.path.as_str().into(), what: setting.what.as_str().into() };
    ChangedRow { key: key.encode(), before: state(&setting.before), after: state(&setting.after) }
}

/// The same conditions as for a change with `break_glass`.
fn check_emergency(call: Call<'_>, items: &[ChangedRow]) -> Result<(), Rejection> {
    if call.guard.reason.is_empty() {
        let what = "a reason, which break-glass requires";
        return Err(ConfigRejection::Incomplete { what }.into());
    }
    let paths = items.iter().filter_map(|item| row_path(&Key::decode(&item.key)?));
    let required: Requirements = paths.map(|at| path(Verb::Bypass, at)).collect();
    for one in &required {
        authorize(call.view, call.principal, one)?;
    }
    Ok(())
}

/// The state of a proposal whose write has no effect.
const NOT_NEEDED: &str = "not needed: the request changes nothing that needs approvals";

/// Whether a proposal was rejected because its write has no effect.
pub fn is_not_needed(rejection: &Rejection) -> bool {
    matches!(rejection.feature(), Some(ConfigRejection::ChangeState { state: NOT_NEEDED, .. }))
}

/// A planned write as a change. Unlike `stored`, the view of the call can include proposed writes.
pub(super) fn proposal(
    call: Call<'_>,
    stored: &dyn View,
    id: ChangeId,
    write: &DirectWrite,
    txn: &Txn,
) -> Result<ChangeSet, Rejection> {
    let reader = RowReader::of(call.view);
    let items = record::changed_rows(&draft_of(&reader, write, txn)?)?;
    if call.guard.break_glass {
        check_emergency(call, &items)?;
    }
    if txn.success.is_empty() || items.is_empty() {
        return Err(ConfigRejection::ChangeState { id: id.to_string(), state: NOT_NEEDED }.into());
    }

    let setting = write.setting.as_ref().map(setting_row);
    let prepared = PreparedWrite::of(call.view, stored, txn, setting)?;
    Ok(ChangeSet {
        reason: reason(call, write),
        ticket: call.guard.ticket.into(),
        break_glass: call.guard.break_glass,
        ..ChangeSet::new(id, vec![Edit::Prepared(prepared)])
    })
}

fn reason(call: Call<'_>, write: &DirectWrite) -> Box<str> {
    match call.guard.reason {
        "" => write.summary.as_str().into(),
        given => given.into(),
    }
}

/// Earlier versions cannot show a record with a setting.
pub(in crate::change) fn readable_by_all_members(
    view: &dyn View,
    mut items: Vec<ChangedRow>,
) -> Vec<ChangedRow> {
    if view.cluster().level() < level::GUARD_RECORDS {
        items.retain(|item| item.key.first() != Some(&(RowKind::Setting as u8)));
    }
    items
}

/// A name for the record of a write that has none. Planning has no random numbers.
pub(super) fn generated_id(
    view: &dyn View,
    summary: &str,
    now_ms: u64,
) -> Result<ChangeId, Rejection> {
    let mut digits = hex(Sha256::digest(format!("{summary}\0{}\0{now_ms}", view.revision())));
    digits.truncate(12);
    Ok(ChangeId::new(&format!("c-{digits}"))?)
}

/// Adds operations to a transaction, and makes it depend on what the guard has read.
fn with_more(mut txn: Txn, reader: &RowReader<'_>, ops: Vec<Op>) -> Result<Txn, Rejection> {
    txn.compares.extend(reader.preconditions()?);
    txn.success.extend(ops);
    Ok(Txn::guarded(txn.compares, txn.success))
}
