//! Writes of objects. All keys change in one transaction, which is put together from the writes of their secrets.
//!
//! Unlike the replacement of a single secret, such a write is no exception from approvals: programs such as Terraform make it routinely.

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{DirectWrite, Reach, Setting};
use meridian_access::request::{AnsweredWrite, Call, FeatureWrite, Required};
use meridian_configuration::name::{Application, Environment, SecretName};
use meridian_configuration::paths::path;
use meridian_configuration::reader::RowReader;
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_core::after::After;
use meridian_core::codec::StoredRow as _;
use meridian_core::key::{KeyRange, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::reserve;
use meridian_core::revision::Revision;
use meridian_core::txn::{Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;

use super::record::{Extension, ObjectRecord, ObjectVersion};
use super::state::ObjectState;
use super::{ObjectKey, ObjectRejection, WHOLE, permission_path};
use crate::write::{SealedWith, SecretOperation, SecretWrite, has_versions};

/// The maximum number of keys in one write.
const WRITTEN_KEYS_MAX: usize = 256;
/// The maximum length of a key, in bytes.
const KEY_BYTES_MAX: usize = 1_024;
/// The limits of Vault for custom metadata: entries, bytes of a name, bytes of a text.
const CUSTOM_MAX: (usize, usize, usize) = (64, 128, 512);

/// A write of an object in one environment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectWrite {
    pub path: Box<str>,
    /// `None`: for all environments without values of their own.
    pub environment: Option<Environment>,
    pub operation: ObjectOperation,
    /// The new values of [`ObjectOperation::Put`] and [`ObjectOperation::Patch`].
    pub values: Vec<NewKey>,
}

/// What happens to an object. `cas` is the version that it must have; zero: it must never have had one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ObjectOperation {
    /// Replace all keys.
    Put { cas: Option<u64> },
    /// Replace and remove some keys of an existing object.
    Patch { cas: Option<u64>, removed: Vec<Box<str>> },
    /// Delete all keys. Version numbers and metadata stay.
    Delete,
    /// Take back the deletion of these versions.
    Undelete { versions: Vec<u64> },
    /// Delete all keys and the record.
    Forget,
    /// Change the metadata.
    Configure(MetadataEdit),
}

/// A change of the metadata of an object. What is `None` stays.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MetadataEdit {
    pub is_cas_required: Option<bool>,
    pub versions_max: Option<u32>,
    /// Whether the entries that `custom` does not name are removed.
    pub replaces_custom: bool,
    /// `None` removes an entry.
    pub custom: BTreeMap<Box<str>, Option<Box<str>>>,
}

/// A new value of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewKey {
    /// As the client has written it.
    pub key: Box<str>,
    /// The secret for which the value is sealed; see [`ObjectWrite::secret_names`].
    pub name: SecretName,
    pub value: SealedWith,
    pub is_json: bool,
}

impl ObjectWrite {
    /// The permission for the object as a whole. Each changed secret needs its own, too.
    pub fn required_for_object(&self) -> Requirements {
        let verb = if self.deletes() { Verb::Delete } else { Verb::Write };
        Requirements::from_iter([path(
            verb,
            permission_path(&self.path, self.environment.as_ref()),
        )])
    }

    /// The secrets that get the values of these keys.
    pub fn secret_names(
        &self,
        view: &dyn View,
        keys: &[&str],
    ) -> Result<Vec<SecretName>, Rejection> {
        let reader = RowReader::of(view);
        self.names_in(&self.state(&reader)?, keys)
    }

    fn names_in(
        &self,
        state: &ObjectState<'_, '_>,
        keys: &[&str],
    ) -> Result<Vec<SecretName>, Rejection> {
        if keys.len() > WRITTEN_KEYS_MAX {
            return Err(SecretRejection::TooManyValues { limit: WRITTEN_KEYS_MAX }.into());
        }
        if keys.iter().any(|key| key.len() > KEY_BYTES_MAX) {
            return Err(ObjectRejection::Invalid { what: "a key has at most 1024 bytes" }.into());
        }
        let parts: BTreeSet<_> = keys.iter().map(|key| self.part(key)).collect();
        let is_taken = |key: &&str| {
            let part = self.part(key);
            let known = state.spelling(&part);
            known != part && *known != **key
        };
        if parts.len() < keys.len() || keys.iter().any(is_taken) {
            let what = "two keys of the object would be stored as the same secret: rename one";
            return Err(ObjectRejection::Invalid { what }.into());
        }

        // Also an object without keys needs a path below which there can be secrets.
        if self.path.contains('/') {
            SecretName::parse(&self.path)?;
        } else {
            Application::new(&self.path)?;
        }
        let is_whole = keys == [WHOLE] && state.is_one_secret()?;
        let name = |key: &&str| {
            let text = if is_whole {
                self.path.to_string()
            } else {
                format!("{}/{}", self.path, self.part(key))
            };
            Ok(SecretName::parse(&text)?.at(self.environment.clone()))
        };
        keys.iter().map(name).collect()
    }

    fn part(&self, key: &str) -> Box<str> {
        SecretName::part_for_key(&self.path, key)
    }

    /// The deleted version whose keys the write brings back.
    fn undeleted<'s>(&self, state: &'s ObjectState<'_, '_>) -> Option<&'s ObjectVersion> {
        let ObjectOperation::Undelete { versions } = &self.operation else { return None };
        let newest = state.record()?.0.versions.last()?;
        let is_deleted = newest.deleted_ms.is_some() && state.own_keys().next().is_none();
        (is_deleted && versions.contains(&newest.number)).then_some(newest)
    }

    fn state<'r, 'v>(
        &'r self,
        reader: &'r RowReader<'v>,
    ) -> Result<ObjectState<'r, 'v>, Rejection> {
        ObjectState::read(reader, &self.path, self.environment.as_ref())
    }

    fn deletes(&self) -> bool {
        matches!(self.operation, ObjectOperation::Delete | ObjectOperation::Forget)
    }

    /// The secret that is written, if the path is its whole name. It has no record, because it has versions of its own.
    fn whole_secret(&self) -> Option<&SecretName> {
        let mut names = self.values.iter().map(|new| &new.name);
        names.find(|name| name.at(None).to_string() == *self.path)
    }

    /// The writes of the secrets.
    fn parts(&self, state: &ObjectState<'_, '_>) -> Result<Vec<SecretWrite>, Rejection> {
        if let Some(version) = self.undeleted(state) {
            let names = version.keys.keys().map(|key| state.own_name(key));
            return names
                .map(|name| Ok(SecretWrite { name: name?, operation: SecretOperation::Restore }))
                .collect();
        }

        let is_removed = |old: &ObjectKey| match &self.operation {
            ObjectOperation::Put { .. } => {
                self.values.iter().all(|new| new.name != old.secret.name)
            }
            ObjectOperation::Patch { removed, .. } => removed.contains(&old.spelling),
            ObjectOperation::Delete | ObjectOperation::Forget => true,
            ObjectOperation::Undelete { .. } | ObjectOperation::Configure(_) => false,
        };
        let mut removed: Vec<_> = state.own_keys().filter(|old| is_removed(old)).collect();
        if self.deletes() && state.is_one_secret()? {
            removed.extend(
                state.keys.iter().filter(|old| old.secret.name.environment == self.environment),
            );
        }
        let puts = self.values.iter().map(|new| SecretWrite {
            name: new.name.clone(),
            operation: SecretOperation::Put { value: new.value.clone(), expected: None },
        });
        let deletions = removed.into_iter().map(|old| SecretWrite {
            name: old.secret.name.clone(),
            operation: SecretOperation::Delete,
        });
        Ok(puts.chain(deletions).collect())
    }

    fn check(&self, state: &ObjectState<'_, '_>) -> Result<(), Rejection> {
        let keys: Vec<&str> = self.values.iter().map(|new| &*new.key).collect();
        if !self.names_in(state, &keys)?.iter().eq(self.values.iter().map(|new| &new.name)) {
            // The member seals the values again, for the other names.
            return Err(SecretRejection::OtherKeys.into());
        }
        let record = state.record().map(|(record, _)| record);
        let newest = record.and_then(|record| record.versions.last());
        let is_empty_object =
            newest.is_some_and(|one| one.keys.is_empty() && one.deleted_ms.is_none());
        let cas = match &self.operation {
            ObjectOperation::Put { cas } | ObjectOperation::Patch { cas, .. } => *cas,
            ObjectOperation::Delete | ObjectOperation::Forget => {
                let inherits = state.keys.iter().any(|key| !state.is_whole_name(key))
                    || state.is_one_secret()?;
                if record.is_none() && inherits && self.parts(state)?.is_empty() {
                    return Err(ObjectRejection::Inherited { path: self.path.to_string() }.into());
                }
                return Ok(());
            }
            ObjectOperation::Undelete { .. } => {
                if let Some(version) = self.undeleted(state) {
                    for (key, recorded) in &version.keys {
                        if state.earlier_key(state.own_name(key)?, *recorded)?.is_none() {
                            let (path, version) = (self.path.to_string(), version.number);
                            return Err(ObjectRejection::VersionGone { path, version }.into());
                        }
                    }
                }
                return Ok(());
            }
            ObjectOperation::Configure(_) => return Ok(()),
        };
        let version = state.version(&state.keys);
        let is_patch = matches!(self.operation, ObjectOperation::Patch { .. });
        let missing = || Rejection::from(SecretRejection::NotFound { name: self.path.to_string() });
        // The order of the checks is that of Vault.
        match cas {
            _ if is_patch && version == 0 => Err(missing()),
            Some(expected) if expected != version => Err(ObjectRejection::Moved.into()),
            None if record.is_some_and(|record| record.is_cas_required) => {
                Err(ObjectRejection::CasRequired.into())
            }
            _ if is_patch && state.keys.is_empty() && !is_empty_object => Err(missing()),
            _ => Ok(()),
        }
    }

    /// What programs notice of the write apart from secrets. `None` if its secrets show all of it.
    fn setting(&self, view: &dyn View) -> Result<Option<Setting>, Rejection> {
        let reader = RowReader::of(view);
        let state = self.state(&reader)?;
        let stored = state.record().map(|(record, _)| record.clone());
        let before = stored.as_ref().map(ObjectRecord::metadata).unwrap_or_default();
        let stored = stored.unwrap_or_default();
        let after = match &self.operation {
            ObjectOperation::Configure(edit) => edit.applied_to(stored)?.metadata(),
            ObjectOperation::Forget => vec![],
            ObjectOperation::Put { .. }
            | ObjectOperation::Patch { .. }
            | ObjectOperation::Undelete { .. }
            | ObjectOperation::Delete => before.clone(),
        };
        // An object without keys still has versions.
        if before == after && !self.parts(&state)?.is_empty() {
            return Ok(None);
        }
        let place = self.environment.as_ref().map(|name| format!("@{name}")).unwrap_or_default();
        let what = format!("metadata of {}{place}", self.path);
        let path = permission_path(&self.path, self.environment.as_ref());
        Ok(Some(Setting { what, path, before, after }))
    }

    /// The record after the write, whose secrets change by `ops`; `None` if there is none.
    fn next_record(
        &self,
        call: Call<'_>,
        state: &ObjectState<'_, '_>,
        ops: &[Op],
    ) -> Result<Option<ObjectRecord>, Rejection> {
        let stored = state.record().map(|(record, _)| record.clone());
        let newest = stored.as_ref().and_then(|record| record.versions.last());
        let is_deleted = state.own_keys().next().is_none()
            && newest.is_none_or(|it| it.deleted_ms.is_some() || !it.keys.is_empty());
        let undelete = |mut record: ObjectRecord, numbers: &[u64]| {
            for version in record.versions.iter_mut().filter(|it| numbers.contains(&it.number)) {
                version.deleted_ms = None;
            }
            record
        };

        let mut record = match &self.operation {
            _ if self.whole_secret().is_some() => return Ok(stored),
            ObjectOperation::Forget => return Ok(None),
            ObjectOperation::Delete if is_deleted => return Ok(stored),
            ObjectOperation::Configure(edit) => {
                let new = || ObjectRecord { created_ms: call.now_ms, ..ObjectRecord::default() };
                return edit.applied_to(stored.unwrap_or_else(new)).map(Some);
            }
            ObjectOperation::Undelete { versions } if self.undeleted(state).is_none() => {
                return Ok(stored.map(|record| undelete(record, versions)));
            }
            ObjectOperation::Undelete { versions } => {
                undelete(state.completed_record(call.now_ms)?, versions)
            }
            ObjectOperation::Put { .. }
            | ObjectOperation::Patch { .. }
            | ObjectOperation::Delete => state.completed_record(call.now_ms)?,
        };

        let view = After::new(call.view, ops);
        let reader = RowReader::of(&view);
        let after = self.state(&reader)?;
        self.record_version(&mut record, state, &after, call.now_ms);
        self.record_keys(&mut record, state, &after, call.now_ms)?;
        if call.guard.propose.is_some() {
            let is_new = |number: &u64| stored.as_ref().is_none_or(|it| it.find(*number).is_none());
            let numbers = record.versions.iter().map(|version| version.number);
            record.extension.proposed.extend(numbers.filter(is_new));
        }

        if !record.extension.spellings.is_empty() || self.undeleted(state).is_some() {
            call.view.cluster().require_level(level::OBJECT_EXTENSIONS)?;
        } else if call.view.cluster().level() < level::OBJECT_EXTENSIONS {
            record.extension = Extension::default();
        }
        Ok(Some(record))
    }

    /// Adds the new version to the record, or marks the present one as deleted.
    fn record_version(
        &self,
        record: &mut ObjectRecord,
        before: &ObjectState<'_, '_>,
        after: &ObjectState<'_, '_>,
        now_ms: u64,
    ) {
        record.extension.inherited_offset = after.inherited_offset();
        if self.deletes() {
            if let Some(newest) = record.versions.last_mut() {
                newest.deleted_ms = Some(now_ms);
            }
            // The keys that are inherited from now on make another version.
            record.inherited.clear();
            return;
        }

        record.inherited = after.inherited();
        let highest =
            record.versions.iter().map(|it| it.number).fold(before.version(&before.keys), u64::max);
        if self.undeleted(before).is_some_and(|version| version.number == highest) {
            return;
        }

        let mut keys = after.keys.clone();
        keys.retain(|key| !after.is_whole_name(key));
        for key in &mut keys {
            let new = self.values.iter().find(|new| new.name == key.secret.name);
            key.is_json = new.map_or(key.is_json, |new| new.is_json);
        }
        after.add_version(record, highest + 1, &keys, now_ms);
    }

    /// Records the keys that cease to apply, and the spellings of new ones.
    fn record_keys(
        &self,
        record: &mut ObjectRecord,
        before: &ObjectState<'_, '_>,
        after: &ObjectState<'_, '_>,
        now_ms: u64,
    ) -> Result<(), Rejection> {
        let remaining: BTreeSet<_> = after.keys.iter().map(|key| &key.secret.name).collect();
        let lost: Vec<_> =
            before.keys.iter().filter(|key| !remaining.contains(&key.secret.name)).collect();
        if lost.iter().any(|key| before.is_own(key)) {
            record.add_removal(now_ms);
        }
        // A key adds at most twice its own version to that of an object.
        record.extension.offset +=
            lost.iter().map(|key| 2 * u64::from(key.secret.version.number) + 1).sum::<u64>();

        // Deleted secrets keep their spellings until they are purged.
        let stored: BTreeSet<_> = after.secrets()?.into_values().collect();
        let spellings = &mut record.extension.spellings;
        spellings.extend(self.values.iter().map(|new| (self.part(&new.key), new.key.clone())));
        spellings.retain(|part, key| part != key && stored.contains(part));
        Ok(())
    }
}

impl MetadataEdit {
    fn applied_to(&self, mut record: ObjectRecord) -> Result<ObjectRecord, Rejection> {
        record.is_cas_required = self.is_cas_required.unwrap_or(record.is_cas_required);
        record.versions_max = self.versions_max.unwrap_or(record.versions_max);
        record.custom.retain(|name, _| !self.replaces_custom && !self.custom.contains_key(name));
        let entries =
            self.custom.iter().filter_map(|(name, text)| Some((name.clone(), text.clone()?)));
        record.custom.extend(entries);
        let (count_max, name_max, text_max) = CUSTOM_MAX;
        let mut sizes = record.custom.iter().map(|(name, text)| (name.len(), text.len()));
        if record.custom.len() > count_max
            || sizes.any(|(name, text)| name > name_max || text > text_max)
        {
            let what =
                "custom metadata has at most 64 entries, with names of 128 and texts of 512 bytes";
            return Err(ObjectRejection::Invalid { what }.into());
        }
        Ok(record)
    }
}

impl FeatureWrite for ObjectWrite {
    fn describe(&self) -> Description {
        let what = match self.operation {
            ObjectOperation::Put { .. } => "replace",
            ObjectOperation::Patch { .. } => "change",
            ObjectOperation::Delete | ObjectOperation::Forget => "delete",
            ObjectOperation::Undelete { .. } => "restore",
            ObjectOperation::Configure(_) => "set the metadata of",
        };
        Description::new(format!("{what} the secrets at {}", self.path))
            .within(self.environment.as_ref())
    }

    fn required_permissions(&self, view: &dyn View, caller: Option<&Caller>) -> Required {
        let mut required = self.required_for_object();
        let reader = RowReader::of(view);
        // The plan fails with the same error, which only a permitted caller may see.
        let parts = self.state(&reader).and_then(|state| self.parts(&state));
        for part in parts.unwrap_or_default() {
            required.extend(part.required_permissions(view, caller)?);
        }
        Ok(required)
    }

    fn stop_reserve(&self, view: &dyn View) -> Option<u64> {
        let only_replaces = self.values.iter().all(|key| has_versions(view, &key.name));
        (only_replaces && !self.values.is_empty()).then_some(reserve::REPAIR_BYTES)
    }

    fn reach(&self, view: &dyn View) -> Reach {
        // If the rows cannot be read, the plan fails.
        let setting = self.setting(view).ok().flatten();
        Reach::Direct(DirectWrite { summary: self.describe().operation, exception: None, setting })
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        call.view.cluster().require_level(level::SECRET_OBJECTS)?;
        let reader = RowReader::of(call.view);
        let state = self.state(&reader)?;
        self.check(&state)?;
        let key = ObjectRecord::key(&self.path, self.environment.as_ref());
        let stored = state.record();
        let mut compares = reader.preconditions()?;
        compares.push(
            Space::SECRET.unchanged(key.clone(), stored.map_or(0, |(_, revision)| *revision)),
        );
        let mut ops = vec![];
        for part in self.parts(&state)? {
            let txn = part.plan(call)?;
            for compare in txn.compares {
                if !compares.contains(&compare) {
                    compares.push(compare);
                }
            }
            ops.extend(txn.success);
        }
        let next = self.next_record(call, &state, &ops)?;
        if next.as_ref() != stored.map(|(record, _)| record) {
            ops.push(match next {
                Some(record) => Space::SECRET.put(key, record.encode()),
                None => Space::SECRET.delete(key),
            });
        }
        Ok(if ops.is_empty() { Txn::default() } else { Txn::guarded(compares, ops) })
    }

    /// Only deletions read more than the rows of the object.
    fn is_heavy(&self) -> bool {
        !matches!(self.operation, ObjectOperation::Configure(_))
    }
}

impl AnsweredWrite for ObjectWrite {
    /// The number of the written version, and the record with it.
    type Answer = (u64, ObjectRecord);

    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<Self::Answer, Rejection> {
        if self.deletes() {
            return Ok((0, ObjectRecord::default()));
        }
        if let Some(name) = self.whole_secret() {
            return Ok((
                rows::current_after(view, name, revision)?.into(),
                ObjectRecord::default(),
            ));
        }
        let key = ObjectRecord::key(&self.path, self.environment.as_ref());
        let mut row = Space::SECRET.row(view, key.clone())?;
        if row.as_ref().is_none_or(|row| row.mod_revision > revision) {
            row = match Space::SECRET.rows_at(view, KeyRange::single(key), revision) {
                Err(Rejection::Compacted { .. }) => {
                    return Err(Rejection::AlreadyApplied { revision });
                }
                earlier => earlier?.pop(),
            };
        }
        let record =
            row.map(|row| ObjectRecord::of_row(&row.value)).transpose()?.unwrap_or_default();
        Ok((record.versions.last().map_or(0, |newest| newest.number), record))
    }
}
