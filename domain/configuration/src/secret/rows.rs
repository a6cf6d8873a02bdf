//! The rows of secrets.
//!
//! ```text
//!   space config   x <application> 0 <name> 0 <environment>              versions and labels; see crate::key
//!   space secret   k                                                     the keys of the tenant, encrypted
//!                  v <application> 0 <name> 0 <environment> 0 <number 4>  a sealed value
//!                  d                                                    destroyed keys that can be restored
//!                  r <application> 0 <name> 0 <environment> 0           a value that was removed for good; empty
//!                  s <id 16>                                            the key of a data subject, encrypted
//!                  o <id 16> <application> 0 <name> 0 <environment>      a secret that belongs to the subject; empty
//! ```
//!
//! The number of a version is big-endian. 0 is the byte zero.

use bytes::Bytes;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::{KeyValue, Range};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
pub use meridian_core::tenant_keys::{KEYS, tenant_keys};
use meridian_core::txn::{Compare, Op, Operand};
use meridian_core::view::View;
use meridian_secret_value::{
    Class, Edit, KeyNumber, Label, SealedVersion, SubjectId, Version, VersionId, Versions, subject,
};

use super::{SecretName, SecretRejection};
use crate::key::{self, Key, SecretRowKind};
use crate::name::ChangeId;
use crate::reader::{RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState, WriteStamp};

impl RowState for Versions {
    const KIND: &'static str = "a secret";

    fn decode(bytes: &[u8]) -> Result<Self, ConfigRejection> {
        Versions::decode(bytes).ok_or(ConfigRejection::Unreadable { what: Self::KIND })
    }
}

/// The prefix of all sealed values of a secret for one environment.
fn values(name: &SecretName) -> Vec<u8> {
    with_kind(SecretRowKind::Value, name)
}

/// The key of the versions of a secret with another letter, and the byte zero.
fn with_kind(kind: SecretRowKind, name: &SecretName) -> Vec<u8> {
    let key = Key::Secret(name.clone()).encode();
    let mut bytes = vec![kind as u8];
    bytes.extend_from_slice(key.get(1..).unwrap_or_default());
    bytes.push(0);
    bytes
}

/// The key of a sealed value.
pub fn value_key(name: &SecretName, number: u32) -> Bytes {
    let mut bytes = values(name);
    bytes.extend_from_slice(&number.to_be_bytes());
    bytes.into()
}

// The store knows the key of this row, too.
const _: () = assert!(matches!(KEYS, [kind] if *kind == SecretRowKind::TenantKeys as u8));

fn single(view: &dyn View, key: Bytes) -> Result<Option<KeyValue>, Rejection> {
    let range = Range::of(Space::SECRET, KeyRange::single(key));
    Ok(view.range(&range)?.kvs.into_iter().next())
}

/// Reads a sealed value.
pub fn sealed_value(
    view: &dyn View,
    name: &SecretName,
    number: u32,
) -> Result<Option<Bytes>, Rejection> {
    Ok(single(view, value_key(name, number))?.map(|kv| kv.value))
}

/// The revisions at which the keys of the tenant were created and last changed. `None` if there are none.
pub fn keys_revisions(view: &dyn View) -> Result<Option<(Revision, Revision)>, Rejection> {
    let found = single(view, Bytes::from_static(KEYS))?;
    Ok(found.map(|kv| (kv.create_revision, kv.mod_revision)))
}

/// The row of a secret that a range asks for, as if every secret existed: for checks of configuration without a cluster.
pub fn assumed(range: &Range) -> Result<Option<KeyValue>, Rejection> {
    let key = range.range.start.clone();
    // The first row of a secret, which is also the prefix of the others.
    let is_secret = matches!(Key::decode(&key), Some(Key::Secret(_)));
    if range.space != Space::CONFIG || !is_secret {
        return Ok(None);
    }
    let version = SealedVersion {
        id: VersionId([0; 16]),
        class: Class::Secret,
        key: KeyNumber::FIRST,
        sealed: Bytes::new(),
    };
    let versions = Versions::default()
        .put(&version, 0)
        .map_or_else(|_| Versions::default(), |edit| edit.versions);
    let (author, change) = ("".into(), ChangeId::new("assumed")?);
    let stamps = vec![WriteStamp { revision: 1, author, at_ms: 0, change }];
    let value = Row::new(versions.encode(), stamps).encode();
    let (create_revision, mod_revision) = (1, 1);
    Ok(Some(KeyValue { key, value, create_revision, mod_revision, version: 1, lease: 0 }))
}

/// Reads the versions of a secret, with the revision of the row: zero if the secret does not exist.
pub fn versions(view: &dyn View, name: &SecretName) -> Result<(Versions, Revision), Rejection> {
    let held = RowReader::of(view).get(&Key::Secret(name.clone()))?;
    Ok(match held {
        Some(held) => (held.state()?, held.revision),
        None => (Versions::default(), 0),
    })
}

/// The number of the version that was CURRENT after the write with this revision, although others may have written since.
pub fn current_after(
    view: &dyn View,
    name: &SecretName,
    revision: Revision,
) -> Result<u32, Rejection> {
    let (mut versions, written_at) = versions(view, name)?;
    if written_at == 0 || written_at > revision {
        versions = match RowReader::at(view, revision).state(&Key::Secret(name.clone())) {
            Err(Rejection::Compacted { .. }) => return Err(Rejection::AlreadyApplied { revision }),
            earlier => earlier?.unwrap_or_default(),
        };
    }
    Ok(versions.labelled(Label::Current).unwrap_or_default())
}

/// Holds if the keys of the tenant have this revision; zero: if there are none.
pub fn keys_unchanged(revision: Revision) -> Compare {
    Compare::equal(
        Space::SECRET,
        KeyRange::single(Bytes::from_static(KEYS)),
        Operand::Mod(revision),
    )
}

/// Writes the keys of the tenant.
pub fn put_tenant_keys(keys: Bytes) -> Op {
    Op::put(Space::SECRET, Bytes::from_static(KEYS), keys)
}

/// Deletes the keys of the tenant, and with them all its secrets.
pub fn delete_tenant_keys() -> Op {
    Op::delete(Space::SECRET, KeyRange::single(Bytes::from_static(KEYS)))
}

/// Holds if the row of a secret has this revision; zero: if there is none.
pub fn secret_unchanged(name: &SecretName, revision: Revision) -> Compare {
    Compare::equal(
        Space::CONFIG,
        KeyRange::single(Key::Secret(name.clone()).encode()),
        Operand::Mod(revision),
    )
}

fn rotation(name: &SecretName) -> KeyRange {
    KeyRange::single(Key::Secret(name.clone()).encode())
}

/// Whether the secret has a rotation, which is stored under the same key in a space of its own.
pub fn is_rotated(view: &dyn View, name: &SecretName) -> Result<bool, Rejection> {
    let found = view.range(&Range::of(Space::ROTATION, rotation(name)))?;
    Ok(!found.kvs.is_empty())
}

/// Holds if the secret has no rotation.
pub fn not_rotated(name: &SecretName) -> Compare {
    Compare::equal(Space::ROTATION, rotation(name), Operand::Mod(0))
}

/// Writes a sealed value.
pub fn put_value(name: &SecretName, number: u32, sealed: Bytes) -> Op {
    Op::put(Space::SECRET, value_key(name, number), sealed)
}

/// Deletes a sealed value.
pub fn delete_value(name: &SecretName, number: u32) -> Op {
    Op::delete(Space::SECRET, KeyRange::single(value_key(name, number)))
}

/// Writes or deletes a row of the configuration.
pub fn write_row(key: &Key, state: Option<Bytes>, now: WriteStamp) -> Op {
    match state {
        Some(state) => {
            let row = Row::new(state, vec![now]);
            Op::put(Space::CONFIG, key.encode(), row.encode())
        }
        None => Op::delete(Space::CONFIG, KeyRange::single(key.encode())),
    }
}

/// The operations of a planned edit. `sealed` is the value of the version that the edit writes.
pub fn edit_ops(
    name: &SecretName,
    edit: &Edit,
    sealed: Option<&SealedVersion>,
    now: WriteStamp,
) -> Vec<Op> {
    let key = Key::Secret(name.clone());
    let mut ops = vec![write_row(&key, Some(edit.versions.encode()), now)];
    if let (Some(number), Some(new)) = (edit.written, sealed) {
        ops.push(put_value(name, number, new.sealed.clone()));
    }
    ops.extend(edit.deleted.iter().map(|number| delete_value(name, *number)));
    ops
}

/// The operations that delete a secret with all versions.
pub fn delete_ops(name: &SecretName) -> Vec<Op> {
    let row = KeyRange::single(Key::Secret(name.clone()).encode());
    vec![Op::delete(Space::CONFIG, row), delete_values(name)]
}

/// The operation that notes the removal of a secret. An inherited value then takes its place, and a
/// compaction would leave no trace that it was ever overridden. The notes end with the last value.
pub fn removal_op(reader: &RowReader<'_>, name: &SecretName) -> Result<Option<Op>, Rejection> {
    if reader.level() < level::SECRET_REMOVALS {
        return Ok(None);
    }
    let (own, prefix) = (Key::Secret(name.clone()), key::secrets(&name.application, &name.key));
    if reader.peek(&prefix, false)?.iter().any(|(key, _)| *key != own) {
        let key = with_kind(SecretRowKind::Removal, name).into();
        return Ok(name.environment.is_some().then(|| Op::put(Space::SECRET, key, Bytes::new())));
    }

    let all = [&SecretRowKind::Removal.prefix(), prefix.get(1..).unwrap_or_default()].concat();
    let all = KeyRange::prefix(all.into());
    let has_notes = Space::SECRET.count(reader.view(), all.clone())? > 0;
    Ok(has_notes.then(|| Op::delete(Space::SECRET, all)))
}

/// The revision of the last [removal](removal_op) of a secret; zero if none is known.
pub fn removed_at(view: &dyn View, name: &SecretName) -> Result<Revision, Rejection> {
    let found = single(view, with_kind(SecretRowKind::Removal, name).into())?;
    Ok(found.map_or(0, |row| row.mod_revision))
}

/// Deletes the sealed values of a secret. Its versions stay, and documents show a mask.
pub fn delete_values(name: &SecretName) -> Op {
    Op::delete(Space::SECRET, KeyRange::prefix(values(name).into()))
}

fn subject_key(id: SubjectId) -> Bytes {
    [&SecretRowKind::SubjectKey.prefix(), &id.0[..]].concat().into()
}

/// The prefix of the rows that name the secrets of a subject.
fn owned(id: SubjectId) -> Vec<u8> {
    [&SecretRowKind::SubjectSecret.prefix(), &id.0[..]].concat()
}

fn owned_secret(id: SubjectId, name: &SecretName) -> Bytes {
    let key = Key::Secret(name.clone()).encode();
    let mut bytes = owned(id);
    bytes.extend_from_slice(key.get(1..).unwrap_or_default());
    bytes.into()
}

/// Reads the encrypted key of a data subject, with the revision of the row.
pub fn subject_row(view: &dyn View, id: SubjectId) -> Result<Option<(Bytes, Revision)>, Rejection> {
    let found = single(view, subject_key(id))?;
    Ok(found.map(|kv| (kv.value, kv.mod_revision)))
}

/// Reads the encrypted key of the data subject to whom a stored value belongs. `None` if it belongs to none, or if the key was
/// destroyed.
pub fn subject_of_value(view: &dyn View, sealed: &[u8]) -> Result<Option<Bytes>, Rejection> {
    let Some((id, _)) = subject::read(sealed) else {
        return Ok(None);
    };
    Ok(subject_row(view, id)?.map(|(row, _)| row))
}

/// Reads the encrypted keys of all data subjects, with the revisions of the rows.
pub fn all_subjects(view: &dyn View) -> Result<Vec<(SubjectId, Bytes, Revision)>, Rejection> {
    let range = KeyRange::prefix(SecretRowKind::SubjectKey.prefix());
    let found = view.range(&Range::of(Space::SECRET, range))?.kvs;
    let each = found.into_iter().filter_map(|kv| {
        let id = kv.key.get(1..)?.try_into().ok()?;
        Some((SubjectId(id), kv.value, kv.mod_revision))
    });
    Ok(each.collect())
}

/// Reads the names of all secrets that belong to a subject.
pub fn secrets_of_subject(view: &dyn View, id: SubjectId) -> Result<Vec<SecretName>, Rejection> {
    let prefix = owned(id);
    let range = Range {
        keys_only: true,
        ..Range::of(Space::SECRET, KeyRange::prefix(prefix.clone().into()))
    };
    let found = view.range(&range)?.kvs.into_iter();
    let names = found.filter_map(|kv| {
        let rest = kv.key.get(prefix.len()..)?;
        match Key::decode(&[b"x", rest].concat()) {
            Some(Key::Secret(name)) => Some(name),
            _ => None,
        }
    });
    Ok(names.collect())
}

/// Holds if the key of a subject has this revision; zero: if there is none.
pub fn subject_unchanged(id: SubjectId, revision: Revision) -> Compare {
    Compare::equal(Space::SECRET, KeyRange::single(subject_key(id)), Operand::Mod(revision))
}

/// Writes the encrypted key of a subject.
pub fn put_subject(id: SubjectId, sealed: Bytes) -> Op {
    Op::put(Space::SECRET, subject_key(id), sealed)
}

/// Deletes the key of a subject, and the rows that name its secrets.
pub fn delete_subject(id: SubjectId) -> Vec<Op> {
    let key = KeyRange::single(subject_key(id));
    let secrets = KeyRange::prefix(owned(id).into());
    vec![Op::delete(Space::SECRET, key), Op::delete(Space::SECRET, secrets)]
}

/// Deletes the keys of all data subjects, and the rows that name their secrets.
pub fn delete_all_subjects() -> [Op; 2] {
    [SecretRowKind::SubjectKey, SecretRowKind::SubjectSecret]
        .map(|kind| Op::delete(Space::SECRET, KeyRange::prefix(kind.prefix())))
}

/// Records that a secret belongs to a subject.
pub fn put_owner(id: SubjectId, name: &SecretName) -> Op {
    Op::put(Space::SECRET, owned_secret(id, name), Bytes::new())
}

/// Removes the record that a secret belongs to a subject.
pub fn delete_owner(id: SubjectId, name: &SecretName) -> Op {
    Op::delete(Space::SECRET, KeyRange::single(owned_secret(id, name)))
}

/// The subject to whom the values of a secret belong. `None` if it has none, or if they were erased or lost with the keys of the
/// tenant. Deleted versions can belong to another one.
pub fn owner(
    view: &dyn View,
    name: &SecretName,
    versions: &Versions,
) -> Result<Option<SubjectId>, Rejection> {
    owner_of(view, name, versions.present())
}

/// The subject to whom some versions of a secret belong; see [`owner`].
pub fn owner_of(
    view: &dyn View,
    name: &SecretName,
    versions: &[Version],
) -> Result<Option<SubjectId>, Rejection> {
    for version in versions.iter().rev() {
        let sealed = sealed_value(view, name, version.number)?;
        if let Some((id, _)) = sealed.as_deref().and_then(subject::read) {
            return Ok(subject_row(view, id)?.map(|_| id));
        }
    }
    Ok(None)
}

/// The rejection of an edit, with the name of the secret.
pub fn rejected(name: &SecretName, why: meridian_secret_value::VersionRejection) -> Rejection {
    let name = name.to_string();
    SecretRejection::Version { name, why }.into()
}
