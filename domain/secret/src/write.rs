//! The writes of secrets. The member that receives a value seals it first, so these requests contain only ciphertext.
//!
//! ```text
//!   SecretWrite       a new version, a moved label, or a deletion          planned with the versions of the secret
//!                     deleted versions are kept for [`DELETED_DAYS`]
//!   TenantKeysWrite   the encrypted keys of the tenant                     planned by a member with an open keyring
//! ```
//!
//! A sealed value is stored only if the keys of the tenant are still those with which it was sealed. Otherwise it is
//! rejected with [`SecretRejection::OtherKeys`], and the member seals it again.

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::{Exception, Reach};
use meridian_access::request::{AnsweredWrite, Call, FeatureWrite, Required};
use meridian_configuration::change::impact::affected_environments::served_by;
use meridian_configuration::change::plan::author;
use meridian_configuration::key::Key;
use meridian_configuration::name::{ChangeId, Environment, SecretName};
use meridian_configuration::paths::{path, row_path, secret_path};
use meridian_configuration::reader::{RowReader, Rows as _, state};
use meridian_configuration::rejection::ConfigRejection;
use meridian_configuration::row::{RowState, WriteStamp};
use meridian_configuration::secret::detection::DetectionMode;
use meridian_configuration::secret::{SecretRejection, rows, usage};
use meridian_configuration::visibility::Visibility;
use meridian_core::command::AlarmKind;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target, system_only};
use meridian_core::reserve;
use meridian_core::revision::Revision;
use meridian_core::time::DAY_MS;
use meridian_core::txn::{Compare, Op, Txn};
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::{Edit, Label, SealedVersion, Selector, SubjectId, Versions};

use crate::destroyed_keys::keys_reach;

/// The maximum number of secrets of a data subject. All of them are erased in one transaction.
pub const SECRETS_OF_SUBJECT_MAX: usize = 1_000;

/// How long deleted secrets can be restored, in days.
pub const DELETED_DAYS: u64 = 7;
/// The same time in milliseconds.
pub const DELETED_MS: u64 = DELETED_DAYS * DAY_MS;

/// A limit for the bytes that a deletion adds to the row of a secret.
const DELETION_BYTES: u64 = 1_024;

/// A write of one secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretWrite {
    pub name: SecretName,
    pub operation: SecretOperation,
}

/// A value with the revision of the tenant's keys when it was sealed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedWith {
    pub version: SealedVersion,
    pub keys: Revision,
    /// The data subject to whom the value belongs, with the revision of its key.
    pub subject: Option<(SubjectId, Revision)>,
}

/// What happens to a secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretOperation {
    /// Add a version and make it CURRENT.
    Put {
        value: SealedWith,
        /// The expected number of the present CURRENT version; zero: there must be none.
        expected: Option<u32>,
    },
    /// Add a version as PENDING.
    Stage { value: SealedWith },
    /// Make the PENDING version CURRENT.
    Promote { number: u32 },
    /// Delete the PENDING version.
    Discard { number: u32 },
    /// Make an older version CURRENT again.
    Rollback { number: u32 },
    /// Remove the label PREVIOUS.
    ExpirePrevious,
    /// Replace sealed values by the same values with another key. Versions that were deleted in the meantime are skipped.
    Reseal {
        /// The numbers of the versions with their new values.
        values: Vec<(u32, SealedVersion)>,
        /// The revision of the tenant's keys when the values were sealed.
        keys: Revision,
    },
    /// Delete the secret with all versions, so that it can be restored.
    Delete,
    /// Restore the deleted versions.
    Restore,
    /// Delete the secret with all versions, also those that were deleted before, for good.
    Destroy,
    /// Delete versions for good that were deleted before this time, in milliseconds since 1970-01-01T00:00:00Z. Only for the
    /// leader.
    Purge { before_ms: u64 },
}

impl SecretOperation {
    fn value(&self) -> Option<&SealedWith> {
        match self {
            Self::Put { value, .. } | Self::Stage { value } => Some(value),
            Self::Reseal { .. }
            | Self::Promote { .. }
            | Self::Discard { .. }
            | Self::Rollback { .. }
            | Self::ExpirePrevious
            | Self::Delete
            | Self::Restore
            | Self::Destroy
            | Self::Purge { .. } => None,
        }
    }

    /// Whether the secret may be missing or deleted before.
    fn creates(&self) -> bool {
        matches!(self, Self::Put { .. } | Self::Stage { .. } | Self::Restore)
    }

    /// Whether the value and the versions that users see stay as they are. The cluster does this by itself.
    fn is_housekeeping(&self) -> bool {
        matches!(self, Self::Reseal { .. } | Self::ExpirePrevious | Self::Purge { .. })
    }

    /// Whether a user deletes the secret.
    fn deletes(&self) -> bool {
        matches!(self, Self::Delete | Self::Destroy)
    }

    /// The revision of the tenant's keys when the values of the operation were sealed.
    fn keys(&self) -> Option<Revision> {
        match self {
            Self::Reseal { keys, .. } => Some(*keys),
            _ => self.value().map(|value| value.keys),
        }
    }

    /// Writes the values that were sealed again, if their versions still exist.
    fn put_resealed(&self, name: &SecretName, versions: &Versions) -> Vec<Op> {
        let Self::Reseal { values, .. } = self else {
            return vec![];
        };
        let exists = |number, id| {
            let found = versions.find(Selector::Number(number));
            found.is_ok_and(|version| version.id == id)
        };
        let stored = values.iter().filter(|(number, value)| exists(*number, value.id));
        stored.map(|(number, value)| rows::put_value(name, *number, value.sealed.clone())).collect()
    }
}

/// Whether a write to this secret replaces a value.
pub(crate) fn has_versions(view: &dyn View, name: &SecretName) -> bool {
    rows::versions(view, name)
        .is_ok_and(|(versions, _)| versions.find(Selector::Label(Label::Current)).is_ok())
}

/// Whether the row of a secret can become a little larger.
fn has_space(view: &dyn View) -> bool {
    let (used, limit) = (view.usage().bytes, view.tenant().quota.bytes);
    let is_raised = view.cluster().alarms().iter().any(|(_, kind)| *kind == AlarmKind::NoSpace);
    !is_raised && (limit == 0 || used.saturating_add(DELETION_BYTES) <= limit)
}

/// The transaction of a deletion for good: the edit, or the deletion of all rows.
type Removal = (Option<Edit>, Vec<Op>);

impl SecretWrite {
    /// Plans the new versions.
    fn edit(&self, call: Call<'_>, versions: &Versions) -> Result<Edit, Rejection> {
        let now_ms = call.now_ms;
        let planned = match &self.operation {
            SecretOperation::Put { value, expected } => {
                let found = versions.labelled(Label::Current).unwrap_or_default();
                if let Some(expected) = *expected
                    && expected != found
                {
                    return Err(SecretRejection::Conflict {
                        name: self.name.to_string(),
                        expected,
                        found,
                    }
                    .into());
                }
                versions.put(&value.version, now_ms)
            }
            SecretOperation::Stage { value } => versions.stage(&value.version, now_ms),
            SecretOperation::Promote { number } => versions.promote(*number),
            SecretOperation::Discard { number } => versions.discard(*number),
            SecretOperation::Rollback { number } => versions.rollback(*number),
            SecretOperation::ExpirePrevious => versions.expire_previous(),
            SecretOperation::Reseal { values, .. } => {
                let mut edit = Edit { versions: versions.clone(), written: None, deleted: vec![] };
                for (number, value) in values {
                    // Fails if the version was deleted.
                    edit = edit.versions.reseal(*number, value).unwrap_or(edit);
                }
                Ok(edit)
            }
            SecretOperation::Restore => versions.restore(),
            SecretOperation::Delete | SecretOperation::Destroy | SecretOperation::Purge { .. } => {
                Ok(versions.delete(now_ms))
            }
        };
        planned.map_err(|why| rows::rejected(&self.name, why))
    }

    /// Whether rows are removed for good. Older members cannot read rows with deleted versions, and a tenant without space must be
    /// able to delete something.
    fn removes_rows(&self, view: &dyn View, versions: &Versions) -> bool {
        let is_restorable = || {
            view.cluster().level() >= level::DELETED_SECRETS
                && !versions.all().is_empty()
                && has_space(view)
        };
        match self.operation {
            SecretOperation::Destroy | SecretOperation::Purge { .. } => true,
            SecretOperation::Delete => !is_restorable(),
            _ => false,
        }
    }

    /// Removes versions for good, with the records of the subjects to whom only they belong.
    fn remove(&self, view: &dyn View, versions: &Versions) -> Result<Removal, Rejection> {
        let purged = match self.operation {
            SecretOperation::Purge { .. } => versions.purge(),
            _ => Edit { versions: Versions::default(), written: None, deleted: vec![] },
        };
        let owner = rows::owner(view, &self.name, &purged.versions)?;
        let mut owners = vec![
            rows::owner(view, &self.name, versions)?,
            rows::owner_of(view, &self.name, versions.deleted())?,
        ];
        owners.dedup();
        let lost = owners.into_iter().flatten().filter(|former| Some(*former) != owner);
        let mut ops: Vec<Op> = lost.map(|id| rows::delete_owner(id, &self.name)).collect();
        if purged.versions.all().is_empty() {
            ops.extend(rows::delete_ops(&self.name));
            ops.extend(rows::removal_op(&RowReader::of(view), &self.name)?);
            return Ok((None, ops));
        }
        Ok((Some(purged), ops))
    }

    /// The versions beside which a new value can be stored, and the operations for the others: deleted values of another subject
    /// are removed for good, because all values of a secret belong to the same one.
    fn without_others(
        &self,
        view: &dyn View,
        versions: Versions,
    ) -> Result<(Versions, Vec<Op>), Rejection> {
        let Some(value) = self.operation.value().filter(|_| !versions.deleted().is_empty()) else {
            return Ok((versions, vec![]));
        };
        let former = rows::owner_of(view, &self.name, versions.deleted())?;
        if former == value.subject.map(|(subject, _)| subject) {
            return Ok((versions, vec![]));
        }
        let purged = versions.purge();
        let values = purged.deleted.iter();
        let mut ops: Vec<Op> =
            values.map(|number| rows::delete_value(&self.name, *number)).collect();
        ops.extend(former.map(|id| rows::delete_owner(id, &self.name)));
        Ok((purged.versions, ops))
    }

    /// The guards and operations for a value that belongs to a data subject: it must still exist, and the secret must not belong
    /// to another one.
    fn record_owner(
        &self,
        view: &dyn View,
        versions: &Versions,
        subject: SubjectId,
        revision: Revision,
    ) -> Result<(Compare, Vec<Op>), Rejection> {
        let found = rows::subject_row(view, subject)?.map_or(0, |(_, revision)| revision);
        if found != revision {
            return Err(SecretRejection::OtherKeys.into());
        }
        if let Some(owner) = rows::owner(view, &self.name, versions)?
            && owner != subject
        {
            let name = self.name.to_string();
            return Err(SecretRejection::OtherSubject { name }.into());
        }
        let owned = rows::secrets_of_subject(view, subject)?;
        let mut ops = vec![];
        if !owned.contains(&self.name) {
            if owned.len() >= SECRETS_OF_SUBJECT_MAX {
                let limit = SECRETS_OF_SUBJECT_MAX;
                return Err(SecretRejection::TooManyOfSubject { limit }.into());
            }
            ops.push(rows::put_owner(subject, &self.name));
        }
        Ok((rows::subject_unchanged(subject, revision), ops))
    }

    /// Rejects operations on a secret that does not exist, or was deleted.
    fn check_exists(&self, has_row: bool, versions: &Versions) -> Result<(), SecretRejection> {
        let name = || self.name.to_string();
        match self.operation {
            SecretOperation::Put { .. } | SecretOperation::Stage { .. } => Ok(()),
            _ if !has_row => Err(SecretRejection::NotFound { name: name() }),
            SecretOperation::Restore
            | SecretOperation::Destroy
            | SecretOperation::Purge { .. }
            | SecretOperation::Reseal { .. } => Ok(()),
            _ if versions.is_deleted() => Err(SecretRejection::Deleted { name: name() }),
            _ => Ok(()),
        }
    }
}

/// The permissions for a new version of a secret.
pub fn required_to_set(name: &SecretName) -> Requirements {
    Requirements::from_iter([path(Verb::Write, secret_path(name))])
}

impl FeatureWrite for SecretWrite {
    fn describe(&self) -> Description {
        let what = match &self.operation {
            SecretOperation::Put { .. } => "set".into(),
            SecretOperation::Stage { .. } => "stage a new version of".into(),
            SecretOperation::Promote { number } => format!("promote version {number} of"),
            SecretOperation::Discard { number } => format!("discard version {number} of"),
            SecretOperation::Rollback { number } => format!("roll back to version {number} of"),
            SecretOperation::ExpirePrevious => "expire the previous version of".into(),
            SecretOperation::Reseal { .. } => "change the encryption of".into(),
            SecretOperation::Delete => "delete".into(),
            SecretOperation::Restore => "restore".into(),
            SecretOperation::Destroy => "destroy".into(),
            SecretOperation::Purge { .. } => "purge".into(),
        };
        Description::new(format!("{what} the secret {}", self.name))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let verbs: &[Verb] = match &self.operation {
            SecretOperation::Purge { .. } => return Ok(system_only(Verb::Destroy)),
            SecretOperation::Delete => &[Verb::Delete],
            SecretOperation::Restore => &[Verb::Delete, Verb::Write],
            SecretOperation::Destroy => &[Verb::Delete, Verb::Destroy],
            SecretOperation::Reseal { .. } => &[Verb::KeysRewrap],
            _ => return Ok(required_to_set(&self.name)),
        };
        let at = secret_path(&self.name);
        Ok(verbs.iter().map(|verb| path(*verb, at.clone())).collect())
    }

    /// A leaked value can be replaced. A new secret has to wait for space.
    fn stop_reserve(&self, view: &dyn View) -> Option<u64> {
        let revokes = match self.operation {
            SecretOperation::Put { .. } => has_versions(view, &self.name),
            SecretOperation::Promote { .. }
            | SecretOperation::Discard { .. }
            | SecretOperation::Rollback { .. }
            | SecretOperation::ExpirePrevious => true,
            _ => false,
        };
        revokes.then_some(reserve::REPAIR_BYTES)
    }

    fn reach(&self, _: &dyn View) -> Reach {
        let name = &self.name;
        let replacement = Some(Exception::SecretReplacement);
        let (verb, exception) = match self.operation {
            SecretOperation::Put { .. } | SecretOperation::Promote { .. } => {
                ("replace", replacement)
            }
            SecretOperation::Rollback { .. } => ("roll back", replacement),
            SecretOperation::Delete | SecretOperation::Destroy => ("delete", None),
            SecretOperation::Restore => ("restore", None),
            // The current version stays.
            SecretOperation::Stage { .. }
            | SecretOperation::Discard { .. }
            | SecretOperation::ExpirePrevious
            | SecretOperation::Reseal { .. }
            | SecretOperation::Purge { .. } => ("maintain", None),
        };
        Reach::direct(format!("{verb} the secret {name}"), exception)
    }

    /// The leader seals values again after a rotation of keys, rotates credentials, and removes deleted secrets.
    fn is_allowed_for_system(&self) -> bool {
        !matches!(self.operation, SecretOperation::Delete | SecretOperation::Destroy)
    }

    /// While automation is halted, deleted secrets stay: somebody may need them.
    fn is_automation(&self, _: &dyn View) -> bool {
        matches!(self.operation, SecretOperation::Purge { .. })
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(self.name.key.level())?;
        let reader = RowReader::of(view);
        let held = reader.get(&Key::Secret(self.name.clone()))?;
        let versions: Versions = state(held.as_ref())?.unwrap_or_default();
        let is_missing = held.is_none() || versions.is_deleted();
        if let (SecretOperation::Delete, Some(environment)) =
            (&self.operation, &self.name.environment)
            && versions.is_deleted()
            && reader.get(&Key::Environment(environment.clone()))?.is_none()
        {
            // Scripts for earlier releases delete the secrets after their environment.
            return Ok(Txn::default());
        }
        self.check_exists(held.is_some(), &versions)?;
        if let SecretOperation::Purge { before_ms } = self.operation
            && versions.deleted_unix_ms().is_none_or(|deleted_ms| deleted_ms > before_ms)
        {
            // It was restored or deleted again in the meantime.
            return Ok(Txn::default());
        }
        if let Some(environment) = &self.name.environment
            && is_missing
            && self.operation.creates()
            && reader.get(&Key::Environment(environment.clone()))?.is_none()
        {
            return Err(missing_environment(environment).into());
        }
        let (versions, mut more) = self.without_others(view, versions)?;
        let mut guards = vec![];
        if let Some(keys) = self.operation.keys() {
            let present = rows::tenant_keys(view)?.map_or(0, |(_, revision)| revision);
            if present != keys {
                return Err(SecretRejection::OtherKeys.into());
            }
            guards.push(rows::keys_unchanged(keys));
        }
        if let Some(value) = self.operation.value() {
            if let Some((subject, revision)) = value.subject {
                let (guard, ops) = self.record_owner(view, &versions, subject, revision)?;
                guards.push(guard);
                more.extend(ops);
            } else if matches!(self.operation, SecretOperation::Put { .. })
                && rows::owner(view, &self.name, &versions)?.is_some()
            {
                // A new version belongs to the same subject, so the value has to be sealed with its key.
                return Err(SecretRejection::OtherKeys.into());
            }
        }
        if self.operation.deletes() && !versions.is_deleted() {
            usage::check_unused(&reader, &self.name)?;
            if rows::is_rotated(view, &self.name)? {
                let name = self.name.to_string();
                return Err(SecretRejection::Rotated { name }.into());
            }
            guards.push(rows::not_rotated(&self.name));
        }
        let (edit, removed) = if self.removes_rows(view, &versions) {
            self.remove(view, &versions)?
        } else {
            (Some(self.edit(call, &versions)?), vec![])
        };
        more.extend(removed);
        let mut ops = vec![];
        if let Some(edit) = edit {
            let kept = held.as_ref().filter(|_| self.operation.is_housekeeping());
            let now = match kept.and_then(|held| held.kept_stamp()) {
                Some(stamp) => stamp,
                None => stamp(call)?,
            };
            let sealed = self.operation.value().map(|value| &value.version);
            more.extend(self.operation.put_resealed(&self.name, &edit.versions));
            ops = rows::edit_ops(&self.name, &edit, sealed, now);
        }
        ops.extend(more);
        guards.extend(reader.preconditions()?);
        Ok(Txn::guarded(guards, ops))
    }

    /// Only a deletion reads more than a few rows.
    fn is_heavy(&self) -> bool {
        self.operation.deletes()
    }
}

impl AnsweredWrite for SecretWrite {
    /// The number of the version that the write has made CURRENT; zero for operations that keep or remove it.
    type Answer = u32;

    fn answer_at(&self, view: &dyn View, revision: Revision) -> Result<u32, Rejection> {
        match self.operation {
            SecretOperation::Put { .. }
            | SecretOperation::Rollback { .. }
            | SecretOperation::Restore => rows::current_after(view, &self.name, revision),
            _ => Ok(0),
        }
    }
}

/// The environments that get the value of a secret, as far as the caller may see them. For the answer to a write of this secret.
pub fn served_environments(
    call: Call<'_>,
    name: &SecretName,
) -> Result<Vec<Environment>, Rejection> {
    let visibility = Visibility::of(call.principal);
    let is_visible = |environment: &Environment| {
        visibility.environment(environment)
            || visibility.allows_path(Verb::Write, secret_path(&name.at(Some(environment.clone()))))
    };
    Ok(served_by(&RowReader::of(call.view), name)?
        .into_iter()
        .flatten()
        .filter(is_visible)
        .collect())
}

/// Why the keys of a tenant change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeysChange {
    /// The tenant has its first secret.
    Create,
    /// A data key is added, activated, retired or destroyed, or the keys are encrypted with another root key.
    Rotate,
    /// The tenant's own keys change.
    Slots,
    /// All keys are destroyed: no secret of the tenant can be read any more.
    Destroy,
}

impl KeysChange {
    pub fn required_permissions(self) -> Requirements {
        let (verb, target) = match self {
            Self::Create => (Verb::Write, Target::SystemOnly),
            Self::Rotate => (Verb::KeysRotate, Target::Tenant),
            Self::Slots => (Verb::KeysSlot, Target::Tenant),
            Self::Destroy => (Verb::KeysShred, Target::Tenant),
        };
        Requirements::from_iter([Requirement::new(verb, target)])
    }
}

/// Replaces the encrypted keys of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantKeysWrite {
    pub change: KeysChange,
    /// The new row. `None` deletes it.
    pub keys: Option<Bytes>,
    /// The revision of the row that it replaces; zero if there was none.
    pub replaces: Revision,
}

impl FeatureWrite for TenantKeysWrite {
    fn describe(&self) -> Description {
        let verb = match self.change {
            KeysChange::Create => "create",
            KeysChange::Rotate => "rotate",
            KeysChange::Slots => "change the slots of",
            KeysChange::Destroy => "destroy",
        };
        Description::new(format!("{verb} the keys of the tenant"))
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(self.change.required_permissions())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        match self.keys {
            Some(_) => Reach::Nothing,
            None => keys_reach("destroy the keys of the tenant", "destroyed"),
        }
    }

    fn is_allowed_for_system(&self) -> bool {
        matches!(self.change, KeysChange::Create | KeysChange::Rotate)
    }

    /// It completes the request of a user who stores a secret or rotates keys.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let found = rows::tenant_keys(call.view)?.map_or(0, |(_, revision)| revision);
        if found != self.replaces {
            return Err(SecretRejection::OtherKeys.into());
        }
        let mut ops = vec![match &self.keys {
            Some(keys) => rows::put_tenant_keys(keys.clone()),
            None => rows::delete_tenant_keys(),
        }];
        if found == 0 || self.keys.is_none() {
            // Nobody can decrypt the keys of data subjects any more, and new ones get other ids.
            ops.extend(rows::delete_all_subjects());
        }
        Ok(Txn::guarded(vec![rows::keys_unchanged(found)], ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Sets what happens to credentials in ordinary configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetDetection {
    /// The environment, including its descendants without a setting of their own. `None`: all others.
    pub environment: Option<Environment>,
    /// `None` removes the setting.
    pub mode: Option<DetectionMode>,
}

impl FeatureWrite for SetDetection {
    fn describe(&self) -> Description {
        let mode = self.mode.map_or("the inherited mode", DetectionMode::name);
        Description::new(format!("set the detection of credentials to {mode}"))
            .within(self.environment.as_ref())
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        let key = Key::Detection(self.environment.clone());
        let at = row_path(&key).unwrap_or_default();
        Ok(Requirements::from_iter([path(Verb::Write, at)]))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::direct("change the setting for credentials", None)
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let reader = RowReader::of(call.view);
        let key = Key::Detection(self.environment.clone());
        reader.get(&key)?;
        if let Some(name) = &self.environment
            && reader.get(&Key::Environment(name.clone()))?.is_none()
        {
            return Err(missing_environment(name).into());
        }
        let now = stamp(call)?;
        let op = rows::write_row(&key, self.mode.map(|mode| RowState::encode(&mode)), now);
        Ok(Txn::guarded(reader.preconditions()?, vec![op]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

fn missing_environment(name: &Environment) -> ConfigRejection {
    ConfigRejection::NotFound { what: "environment", name: name.to_string() }
}

/// The stamp of a write. Secrets have no changes, so all have the same id.
pub fn stamp(call: Call<'_>) -> Result<WriteStamp, Rejection> {
    Ok(WriteStamp {
        revision: 0,
        author: author(call)?,
        at_ms: call.now_ms,
        change: ChangeId::new("secret")?,
    })
}
