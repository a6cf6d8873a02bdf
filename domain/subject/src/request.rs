//! The requests for data subjects and erasures, with the permissions that they need.
//!
//! ```text
//!   read_meta    the secrets of a subject; certificates          on the path `subject`
//!   reveal       the names of all subjects                       on the path `subject`
//!   keys.shred   erase a subject; certificates
//! ```

use bytes::Bytes;
use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Read, Required};
use meridian_configuration::key::Key;
use meridian_configuration::name::SecretName;
use meridian_configuration::paths::path;
use meridian_configuration::reader::{RowReader, Rows as _, state};
use meridian_configuration::secret::{SecretRejection, SubjectId, Versions, rows, usage};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Requirement, Requirements, Target};
use meridian_core::revision::Revision;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_experiment::ledger::erasure::{self, UnitKey};
use meridian_secret::destroyed_keys::are_subjects_restorable;
use meridian_secret::destroyed_keys::keys_reach;
use meridian_secret::write::stamp;

use crate::record::{self, Deleted, Erased, Erasure, ErasureEnd, StoredErasure};
use crate::rejection::SubjectRejection;
use crate::shred::shred_or;

/// The permission path.
const PATH: &str = "subject";
/// The maximum number of certificates in a list.
const LISTED_MAX: usize = 1_000;

fn on_subjects(verb: Verb) -> Requirements {
    Requirements::from_iter([path(verb, PATH.into())])
}

/// Reads the encrypted keys and names of all data subjects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListSubjects;

impl Read for ListSubjects {
    type Answer = Vec<(SubjectId, Bytes, Revision)>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_subjects(Verb::Reveal))
    }

    fn answer(&self, call: Call<'_>) -> Result<Self::Answer, Rejection> {
        rows::all_subjects(call.view)
    }
}

/// Reads the names of the secrets of a data subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadSubject(pub SubjectId);

impl Read for ReadSubject {
    type Answer = Vec<SecretName>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_subjects(Verb::ReadMeta))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<SecretName>, Rejection> {
        let row = rows::subject_row(call.view, self.0)?;
        row.ok_or(SubjectRejection::NotFound)?;
        rows::secrets_of_subject(call.view, self.0)
    }
}

/// Lists the newest erasures, newest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListErasures {
    /// Only this one.
    pub number: Option<u64>,
}

impl Read for ListErasures {
    type Answer = Vec<StoredErasure>;

    fn required_permissions(&self, _: &dyn View, caller: Option<&Caller>) -> Required {
        Ok(shred_or(path(Verb::ReadMeta, PATH.into()), caller))
    }

    fn answer(&self, call: Call<'_>) -> Result<Vec<StoredErasure>, Rejection> {
        match self.number {
            Some(number) => Ok(vec![record::read(call.view, number)?]),
            None => record::newest(call.view, LISTED_MAX),
        }
    }
}

/// Stores the encrypted key of a subject: a new one, or the same with another key of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSubject {
    pub id: SubjectId,
    pub sealed: Bytes,
    /// The revision of the row that it replaces; zero if there was none.
    pub replaces: Revision,
    /// The revision of the tenant's keys with which it was encrypted.
    pub keys: Revision,
}

impl LeaderWrite for StoreSubject {
    fn describe(&self) -> Description {
        Description::new("store the key of a data subject")
    }

    /// It completes the request of a user.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(level::SECRETS)?;
        let keys = rows::tenant_keys(view)?.map_or(0, |(_, revision)| revision);
        let found = rows::subject_row(view, self.id)?.map_or(0, |(_, revision)| revision);
        if (keys, found) != (self.keys, self.replaces) {
            return Err(SecretRejection::OtherKeys.into());
        }
        let guards = vec![rows::keys_unchanged(keys), rows::subject_unchanged(self.id, found)];
        let ops = vec![rows::put_subject(self.id, self.sealed.clone())];
        Ok(Txn::guarded(guards, ops))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

/// Destroys the key of a data subject, and deletes all its values.
///
/// Secrets that documents need keep their versions, so that the documents can still be read: they contain a mask. The rows of the
/// versions are written again, because only a changed row makes followers of the documents read them again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EraseSubject {
    pub id: SubjectId,
    /// The subject in the record.
    pub what: Erased,
    /// Its name, which experiments may know as the key of a user.
    pub unit: UnitKey,
}

/// The permissions for the erasure of a data subject.
pub fn required_to_erase() -> Requirements {
    Requirements::from_iter([Requirement::new(Verb::KeysShred, Target::Tenant)])
}

impl FeatureWrite for EraseSubject {
    /// The audit trail outlasts an erasure, so no description names a data subject.
    fn describe(&self) -> Description {
        Description::new("erase a data subject")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(required_to_erase())
    }

    fn reach(&self, _: &dyn View) -> Reach {
        // Values that documents need lose only their key, so the rows of the secrets do not show the effect.
        keys_reach("erase a data subject", "the key of a data subject is destroyed")
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        if are_subjects_restorable(view)? {
            // Earlier values of the person could come back with the keys.
            return Err(SecretRejection::RestorableKeys.into());
        }
        let (_, revision) = rows::subject_row(view, self.id)?.ok_or(SubjectRejection::NotFound)?;
        let reader = RowReader::of(view);
        let needed = usage::all_referenced(&reader)?;
        let mut ops = rows::delete_subject(self.id);
        let mut deleted = vec![Deleted { what: "key of the subject".into(), count: 1 }];
        for name in rows::secrets_of_subject(view, self.id)? {
            let held = reader.get(&Key::Secret(name.clone()))?;
            let versions: Versions = state(held.as_ref())?.unwrap_or_default();
            if rows::owner_of(view, &name, versions.all())? != Some(self.id) {
                // The secret was deleted, and has another kind of value now.
                continue;
            }
            let is_needed = needed.contains(&name.at(None)) && !versions.is_deleted();
            if is_needed || rows::is_rotated(view, &name)? {
                ops.push(rows::delete_values(&name));
                let now = stamp(call.without_claimed_name())?;
                let key = Key::Secret(name.clone());
                let present = versions.purge().versions;
                ops.push(rows::write_row(&key, Some(present.encode()), now));
            } else {
                ops.extend(rows::delete_ops(&name));
            }
            deleted.push(Deleted {
                what: name.to_string().into(),
                count: versions.all().len() as u64,
            });
        }

        let removal = erasure::remove(view, &self.unit)?;
        ops.extend(removal.ops);
        if removal.experiments > 0 {
            let what = "the user with this key in experiments".into();
            deleted.push(Deleted { what, count: removal.experiments });
        }

        let erasure = Erasure {
            number: record::next_number(view)?,
            what: self.what,
            author: call.principal.recorded_name(call.view).into(),
            erased_ms: call.now_ms,
            deleted,
            end: None,
        };
        ops.push(record::put(&erasure));
        let mut guards =
            vec![rows::subject_unchanged(self.id, revision), record::unchanged(erasure.number, 0)];
        guards.extend(reader.preconditions()?);
        guards.extend(removal.guards);
        Ok(Txn::guarded(guards, ops))
    }
}

/// Records that no file contains the erased data any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FinishErasure {
    pub number: u64,
    pub end: ErasureEnd,
}

impl LeaderWrite for FinishErasure {
    fn describe(&self) -> Description {
        let Self { number, .. } = self;
        Description::new(format!("finish the erasure {number}"))
    }

    /// It completes the request of a user.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let StoredErasure { erasure, revision } = record::read(call.view, self.number)?;
        if erasure.end.is_some() {
            // Another member has finished it.
            return Ok(Txn::default());
        }
        let finished = Erasure { end: Some(self.end), ..erasure };
        let guards = vec![record::unchanged(self.number, revision)];
        Ok(Txn::guarded(guards, vec![record::put(&finished)]))
    }

    fn is_heavy(&self) -> bool {
        false
    }
}
