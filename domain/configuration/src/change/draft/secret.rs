//! Secrets in changes: new versions that take effect with the other edits, at one revision.
//!
//! ```text
//!   value --sealed by the member that receives it--> edit --waits for approval--> sealed value of the version
//!                                                      |
//!                                                      '--> versions and labels --> plan, differences, history
//! ```
//!
//! A draft contains the versions and labels of a secret, as a row like any other. The sealed values of new versions are added
//! when the change is committed ([`value_ops`]). Reverting a change moves the label CURRENT back, because the earlier versions
//! are still stored.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::txn::{Compare, Op};
use meridian_core::view::View;
use meridian_secret_value::{
    Class, KeyNumber, Label, SealedVersion, Selector, Version, VersionId, VersionRejection,
    Versions,
};

use crate::change::WaitingChange;
use crate::change::draft::{self, conflict};
use crate::change::impact::environment_rows;
use crate::change::set::secret::SecretEdit;
use crate::change::set::{ChangeSet, Edit};
use crate::key::{Key, RowKind};
use crate::name::SecretName;
use crate::reader::{Draft, RowReader, Rows as _, state};
use crate::rejection::ConfigRejection;
use crate::row::{RowState, WriteStamp};
use crate::secret::{SecretRejection, rows, usage};

/// Adds a new version to the draft and makes it CURRENT.
pub(crate) fn set(
    draft: &mut Draft<'_, '_>,
    edit: &SecretEdit,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Secret(edit.name.clone());
    check_expected(draft, &edit.name, edit.expected)?;
    let present: Versions = draft.state(&key)?.unwrap_or_default();
    let value = edit.value.clone().unwrap_or_else(|| unsealed(0));
    let planned = present.put(&value, now.at_ms);
    let planned = planned.map_err(|why| rows::rejected(&edit.name, why))?;
    draft::set(draft, &key, Some(planned.versions.encode()), now)
}

/// Deletes a secret in the draft, so that it can be restored.
pub(crate) fn remove(
    draft: &mut Draft<'_, '_>,
    name: &SecretName,
    expected: Option<u32>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    check_expected(draft, name, expected)?;
    usage::check_unused(&*draft, name)?;
    delete(draft, name, now)
}

fn delete(draft: &mut Draft<'_, '_>, name: &SecretName, now: &WriteStamp) -> Result<(), Rejection> {
    let key = Key::Secret(name.clone());
    let present: Versions = draft.state(&key)?.unwrap_or_default();
    if present.present().is_empty() {
        return Err(SecretRejection::NotFound { name: name.to_string() }.into());
    }
    if rows::is_rotated(draft.stored().view(), name)? {
        return Err(SecretRejection::Rotated { name: name.to_string() }.into());
    }
    draft::set(draft, &key, Some(present.delete(now.at_ms).versions.encode()), now)
}

/// Deletes the secrets of the environments that the edits remove, so that the next environment with
/// such a name does not get them. A revert of the change restores them.
pub(crate) fn delete_with_environments(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    for edit in edits {
        let Edit::RemoveEnvironment { name: environment } = edit else { continue };
        if draft.get(&Key::Environment(environment.clone()))?.is_some() {
            // A later edit has created it again.
            continue;
        }

        for key in environment_rows::keys(draft, RowKind::Secret, environment)? {
            let versions: Versions = draft.state(&key)?.unwrap_or_default();
            // A rotation needs its value to revoke it.
            if let Key::Secret(name) = key
                && !versions.present().is_empty()
                && !rows::is_rotated(draft.stored().view(), &name)?
            {
                delete(draft, &name, now)?;
            }
        }
    }
    Ok(())
}

/// Applies the edits of one secret again, after they were checked with all others.
pub(crate) fn repeat(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    secret: &SecretName,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    edits.iter().try_for_each(|edit| match edit {
        Edit::SetSecret(edit) if edit.name == *secret => set(draft, edit, now),
        Edit::RemoveSecret { name, .. } if name == secret => delete(draft, name, now),
        _ => Ok(()),
    })
}

/// Compares the number of the stored CURRENT version.
fn check_expected(
    draft: &Draft<'_, '_>,
    name: &SecretName,
    expected: Option<u32>,
) -> Result<(), Rejection> {
    let stored: Versions = draft.stored().state(&Key::Secret(name.clone()))?.unwrap_or_default();
    let found = stored.labelled(Label::Current).unwrap_or_default();
    match expected {
        Some(expected) if expected != found => {
            Err(SecretRejection::Conflict { name: name.to_string(), expected, found }.into())
        }
        _ => Ok(()),
    }
}

/// A placeholder for the value in dry runs, which store nothing.
pub fn unsealed(bytes: usize) -> SealedVersion {
    SealedVersion {
        id: VersionId([0; 16]),
        class: Class::Secret,
        key: KeyNumber(0),
        sealed: vec![0; bytes].into(),
    }
}

/// Moves the label CURRENT back to the version that had it before a change, or removes the label if no version had it. Fails if
/// another version became CURRENT since then, or if the earlier one was deleted.
pub(crate) fn revert(
    draft: &mut Draft<'_, '_>,
    name: &SecretName,
    before: Option<&Bytes>,
    after: Option<&Bytes>,
    changed_at: Revision,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Secret(name.clone());
    let held = draft.get(&key)?;
    let present: Versions = state(held.as_ref())?.unwrap_or_default();
    let (before, after) = (current(before)?, current(after)?);
    let id = |version: Option<&Version>| version.map(|version| version.id);
    let found = present.find(Selector::Label(Label::Current)).ok();
    if id(found) != id(after.as_ref()) {
        return Err(conflict(key.to_string(), changed_at, held.as_ref()).into());
    }
    let planned = match before {
        None => present.retract(),
        // The change has deleted the secret.
        Some(before)
            if after.is_none() && present.deleted().iter().any(|known| known.id == before.id) =>
        {
            present.restore()
        }
        Some(before) if present.all().iter().any(|known| known.id == before.id) => {
            // A rotation removes the label PREVIOUS when it has revoked a credential.
            let is_previous = present.labelled(Label::Previous) == Some(before.number);
            if !is_previous && rows::is_rotated(draft.stored().view(), name)? {
                let (name, number) = (name.to_string(), before.number);
                return Err(SecretRejection::RotatedSince { name, number }.into());
            }
            present.rollback(before.number)
        }
        Some(before) => Err(VersionRejection::NoSuchVersion(before.number)),
    };
    let planned = planned.map_err(|why| rows::rejected(name, why))?;
    draft::set(draft, &key, Some(planned.versions.encode()), now)
}

/// Whether the same version is CURRENT in two states of a row.
pub(crate) fn has_same_current(
    before: Option<&Bytes>,
    after: Option<&Bytes>,
) -> Result<bool, ConfigRejection> {
    let id = |version: Option<Version>| version.map(|version| version.id);
    Ok(id(current(before)?) == id(current(after)?))
}

/// The CURRENT version in the state of a row.
pub(crate) fn current(state: Option<&Bytes>) -> Result<Option<Version>, ConfigRejection> {
    let Some(state) = state else { return Ok(None) };
    let versions = <Versions as RowState>::decode(state)?;
    Ok(versions.find(Selector::Label(Label::Current)).ok().cloned())
}

/// The operations on the sealed values of changed secrets: those of new versions are written, those of removed ones deleted.
pub(crate) fn value_ops(
    reader: &RowReader<'_>,
    draft: &Draft<'_, '_>,
    set: &ChangeSet,
) -> Result<Vec<Op>, Rejection> {
    let sealed = set.secrets().filter_map(|edit| edit.value.as_ref());
    let sealed: BTreeMap<VersionId, &Bytes> =
        sealed.map(|value| (value.id, &value.sealed)).collect();
    let mut ops = vec![];
    for (bytes, held) in draft.changed() {
        let Some(Key::Secret(name)) = Key::decode(bytes) else {
            continue;
        };
        let before: Versions = reader.state(&Key::Secret(name.clone()))?.unwrap_or_default();
        let after: Versions = state(held)?.unwrap_or_default();
        let is_in =
            |versions: &Versions, number: u32| versions.find(Selector::Number(number)).is_ok();
        for version in after.all() {
            if !is_in(&before, version.number) {
                let value = sealed.get(&version.id).ok_or_else(missing_value)?;
                ops.push(rows::put_value(&name, version.number, (*value).clone()));
            }
        }
        let removed = before.all().iter().map(|version| version.number);
        let removed = removed.filter(|number| !is_in(&after, *number));
        ops.extend(removed.map(|number| rows::delete_value(&name, number)));
    }
    Ok(ops)
}

fn missing_value() -> ConfigRejection {
    ConfigRejection::Incomplete { what: "the sealed value of a secret" }
}

/// The preconditions under which the sealed values of a change can be stored, and its secrets can be deleted.
///
/// A value that was just sealed must have the present keys of the tenant; otherwise it is sealed again. A value that waited for
/// approval can have an older key, which exists as long as a waiting change needs it ([`keys_in_use`]), unless the tenant
/// destroyed all its keys.
pub(crate) fn key_preconditions(
    view: &dyn View,
    set: &ChangeSet,
    has_waited: bool,
) -> Result<Vec<Compare>, Rejection> {
    let removed = set.edits.iter().filter_map(|edit| match edit {
        Edit::RemoveSecret { name, .. } => Some(rows::not_rotated(name)),
        _ => None,
    });
    let mut preconditions: Vec<Compare> = removed.collect();
    let mut secrets = set.secrets().peekable();
    if secrets.peek().is_none() {
        return Ok(preconditions);
    }
    // Zero if there are no keys.
    let (created, changed) = rows::keys_revisions(view)?.unwrap_or_default();
    for edit in secrets {
        if edit.value.is_none() {
            return Err(missing_value().into());
        }
        if has_waited && (created == 0 || created > edit.keys) {
            let name = edit.name.to_string();
            return Err(SecretRejection::KeysDestroyed { name }.into());
        }
        if !has_waited && changed != edit.keys {
            return Err(SecretRejection::OtherKeys.into());
        }
    }
    preconditions.push(rows::keys_unchanged(changed));
    Ok(preconditions)
}

/// The keys that encrypt values in waiting changes. They must not be destroyed.
pub fn keys_in_use(view: &dyn View) -> Result<Vec<KeyNumber>, Rejection> {
    let mut found = vec![];
    for (_, held) in RowReader::of(view).peek(&RowKind::Waiting.prefix(), false)? {
        let waiting: WaitingChange = held.state()?;
        let sealed = waiting.set.secrets().filter_map(|edit| edit.value.as_ref());
        found.extend(sealed.map(|value| value.key));
    }
    Ok(found)
}
