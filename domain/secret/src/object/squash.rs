//! Removes the states between the writes of one change from the versions of secrets and objects.
//!
//! No program has received such a state and nobody has approved it, so no rollback may deliver it.
//! Its numbers stay unused, because the author may have read them for a write with `cas`.

use std::collections::BTreeSet;

use meridian_configuration::key::Key;
use meridian_configuration::reader::RowReader;
use meridian_configuration::row::{Row, RowState};
use meridian_configuration::secret::rows;
use meridian_core::after::After;
use meridian_core::codec::StoredRow;
use meridian_core::key::{KeyRange, Space};
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;
use meridian_core::view::View;
use meridian_secret_value::Versions;

use super::record::ObjectRecord;
use super::state::ObjectState;

/// Corrects the operations of a write that was planned on `proposed`, which is `live` with the
/// earlier writes of its change.
pub fn squash(live: &dyn View, proposed: &dyn View, ops: &mut Vec<Op>) -> Result<(), Rejection> {
    let (mut paths, mut deletions) = (BTreeSet::new(), vec![]);
    for op in ops.iter_mut() {
        paths.extend(object_path(op));
        if let Op::Put(put) = op
            && put.space == Space::CONFIG
            && let Some(Key::Secret(name)) = Key::decode(&put.key)
        {
            let row = Row::decode(put.value.as_deref().unwrap_or_default())?;
            let versions = <Versions as RowState>::decode(&row.state)?;
            let edit = versions.squashed(&rows::versions(live, &name)?.0);
            put.value = Some(Row::new(edit.versions.encode(), row.stamps).encode());

            deletions.extend(edit.deleted.iter().map(|number| rows::delete_value(&name, *number)));
            if edit.versions.all().is_empty() {
                let owner = rows::owner_of(proposed, &name, versions.all())?;
                deletions.extend(owner.map(|id| rows::delete_owner(id, &name)));
            }
        }
    }
    ops.extend(deletions);

    // The write also changes the objects of the environments that inherit from it.
    let after = After::new(proposed, ops);
    let (live, reader) = (RowReader::of(live), RowReader::of(&after));
    for path in &paths {
        for row in reader.rows_of(Space::SECRET, KeyRange::prefix(ObjectRecord::key(path, None)))? {
            let Some((_, environment)) = ObjectRecord::place(&row.key) else { continue };
            if row.mod_revision <= live.view().revision() {
                continue;
            }

            let before = ObjectState::read(&live, path, environment.as_ref())?;
            let state = ObjectState::read(&reader, path, environment.as_ref())?;
            let record = ObjectRecord::of_row(&row.value)?;
            let squashed = squashed_record(&record, &before, &state)?;
            if squashed != record {
                ops.retain(|op| !matches!(op, Op::Put(put) if put.space == Space::SECRET && put.key == row.key));
                ops.push(Space::SECRET.put(row.key, StoredRow::encode(&squashed)));
            }
        }
    }
    Ok(())
}

/// The path of the object whose key or record an operation changes.
fn object_path(op: &Op) -> Option<String> {
    let (space, key) = match op {
        Op::Put(put) => (put.space, &put.key),
        Op::Delete(delete) => (delete.space, &delete.range.start),
        Op::Range(_) | Op::Txn(_) => return None,
    };
    if space == Space::SECRET {
        return Some(ObjectRecord::place(key)?.0.to_owned());
    }
    let Key::Secret(name) = Key::decode(key).filter(|_| space == Space::CONFIG)? else {
        return None;
    };
    Some(name.at(None).to_string().rsplit_once('/')?.0.to_owned())
}

/// A proposed record with only the live versions and the result of the change.
fn squashed_record(
    proposed: &ObjectRecord,
    live: &ObjectState<'_, '_>,
    after: &ObjectState<'_, '_>,
) -> Result<ObjectRecord, Rejection> {
    let mut record = proposed.clone();
    let Some(newest) = proposed.versions.last() else { return Ok(record) };
    let mut history = live.completed_record(proposed.created_ms)?;
    if history.created_ms != proposed.created_ms {
        // The change deletes the record and creates a new one.
        history = ObjectRecord::default();
    }
    if history.find(newest.number) == Some(newest) {
        return Ok(record);
    }

    record.versions = history.versions;
    record.versions.retain(|version| version.number < newest.number);
    for version in &mut record.versions {
        if proposed.find(version.number).is_some_and(|it| it.deleted_ms.is_none()) {
            version.deleted_ms = None;
        }
    }
    let inherited = history.extension.inherited.into_iter();
    record.extension.inherited.extend(inherited.filter(|(number, _)| *number < newest.number));
    record.extension.proposed = history.extension.proposed;

    let mut number = newest.number;
    if newest.deleted_ms.is_some() {
        record.versions.push(newest.clone());
    } else {
        let mut keys = after.keys.clone();
        keys.retain(|key| !after.is_whole_name(key));
        number = after.version(&after.keys);
        after.add_version(&mut record, number, &keys, newest.created_ms);
        record.inherited = after.inherited();
        record.extension.inherited_offset = after.inherited_offset();
    }
    record.extension.proposed.push(number);
    record.trim();
    Ok(record)
}
