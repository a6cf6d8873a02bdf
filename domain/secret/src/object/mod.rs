//! The secrets below a path as the keys of one object, for clients of Vault.
//!
//! ```text
//!   shop/db/user, shop/db/password    -->  shop/db    user, password
//!   shop/key                          -->  shop/key   value
//! ```
//!
//! All keys have the versions of one revision: a change that sets several secrets is visible completely or not at all. The answer
//! has no values. They are read afterwards by the ids of these versions, which never change.
//!
//! An object that a client of Vault has [written](mod@write) also has an [`ObjectRecord`], with versions of the whole object.
//!
//! A read with the name of a proposal includes the writes that its caller has proposed under that
//! name, because Terraform reads each object after writing it.

mod history;
pub mod inheritance;
mod record;
mod rejection;
pub mod squash;
mod state;
pub mod value;
pub mod write;

use std::collections::BTreeSet;

use meridian_access::filter::{VisibleRange, allowed_part, filter};
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::change::guard::joined_writes::proposed_state;
use meridian_configuration::layer::Place;
use meridian_configuration::name::{Environment, SecretName};
use meridian_configuration::paths::{any_key, path, secret_path};
use meridian_configuration::reader::RowReader;
use meridian_configuration::secret::resolve::AppliedSecret;
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_configuration::visibility::Visibility;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::{Label, Selector, VersionRejection, Versions};

use self::record::RecordedKey;
pub use self::record::{ObjectRecord, ObjectVersion};
pub use self::rejection::ObjectRejection;
use self::state::ObjectState;
use crate::read::List;

/// The key of a secret whose whole name is requested.
pub const WHOLE: &str = "value";

/// Reads the versions of the secrets below a path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadObject {
    /// The name of a secret, or the beginning of the names of several: `shop/db`.
    pub path: Box<str>,
    pub environment: Option<Environment>,
    /// The number of a version; `None` is the present one.
    pub version: Option<u32>,
    /// Whether the answer has all earlier versions, also those that the stored record lacks.
    pub lists_versions: bool,
}

/// A key of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectKey {
    /// The last part of the name of its secret.
    pub key: Box<str>,
    /// The key for clients. It differs if it is no valid part of a name.
    pub spelling: Box<str>,
    pub secret: AppliedSecret,
    /// All versions of the secret.
    pub versions: Versions,
    /// Whether the value is no text, so that the secret contains its JSON.
    pub is_json: bool,
}

impl ObjectKey {
    fn recorded(&self) -> RecordedKey {
        RecordedKey { number: self.secret.version.number, is_json: self.is_json }
    }
}

/// The keys that the caller may reveal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretObject {
    pub keys: Vec<ObjectKey>,
    /// The number of keys that the caller may not reveal.
    pub hidden: usize,
    /// Whether this is an earlier version that was recorded without its inherited keys.
    pub lacks_inherited: bool,
    /// Whether the object is a single secret, whose versions are those of the object.
    pub is_whole: bool,
    /// Whether the answer includes writes that wait for approval.
    pub is_proposed: bool,
    /// The number of this version of the object.
    pub version: u64,
    /// The record of the object in this environment, if a client of Vault has written it.
    pub record: Option<ObjectRecord>,
}

impl SecretObject {
    /// What the record says about this version.
    pub fn recorded(&self) -> Option<&ObjectVersion> {
        self.record.as_ref()?.find(self.version)
    }
}

/// Lists the paths of the objects below a path that the caller may see, in all environments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListObjects {
    /// The beginning of their names: `shop/db`. Empty: all secrets.
    pub path: Box<str>,
    /// Where the caller needs the permission if there are none.
    pub environment: Option<Environment>,
}

/// The permission path of an object.
fn permission_path(path: &str, environment: Option<&Environment>) -> String {
    let place = match environment {
        Some(environment) => Place::Environment(environment.clone()),
        None => Place::Defaults,
    };
    format!("secret/{place}/{path}")
}

impl ReadObject {
    fn permission_path(&self) -> String {
        permission_path(&self.path, self.environment.as_ref())
    }

    /// Checks that the caller could reveal the object or a part of it, whether it exists or not: others must not take a missing
    /// permission for a missing secret.
    fn check_permission(&self, principal: &Principal) -> Result<(), Rejection> {
        let Principal::Caller(caller) = principal else {
            return Ok(());
        };
        let at = self.permission_path();
        // The range of a pattern also contains paths that it cannot match.
        let is_allowed = |range: &KeyRange| {
            allowed_part(&caller.rights, Verb::Reveal, Space::CONFIG, range).is_some()
        };
        let prefix = format!("{at}/");
        // Secrets further below belong to other objects.
        let has_key = |found: VisibleRange| {
            let key = found.range.start.get(prefix.len()..);
            key.is_some_and(|key| !key.contains(&b'/')) && is_allowed(&found.range)
        };
        let below = KeyRange::prefix(prefix.clone().into());
        let below = filter(&caller.rights, Verb::Reveal, Space::CONFIG, &below);
        if is_allowed(&KeyRange::single(at.clone().into())) || below.into_iter().any(has_key) {
            return Ok(());
        }
        Err(Rejection::Forbidden { needs: Box::new(path(Verb::Reveal, at)) })
    }

    /// The requested version, as far as the caller may see it.
    fn object(
        &self,
        call: Call<'_>,
        state: &ObjectState<'_, '_>,
        applied: &[ObjectKey],
        is_proposed: bool,
    ) -> Result<SecretObject, Rejection> {
        let (keys, hidden) = self.revealable(call, state.keys.clone(), applied, is_proposed);
        let (version, record) =
            (state.version(&keys), state.record().map(|(record, _)| record.clone()));
        let is_whole = record.as_ref().is_none_or(|record| record.versions.is_empty())
            && matches!(keys.as_slice(), [only] if &*only.key == WHOLE && u64::from(only.secret.version.number) == version);
        let mut object = SecretObject {
            keys,
            hidden,
            lacks_inherited: false,
            is_whole,
            is_proposed,
            version,
            record,
        };

        // Without a record, a caller who sees only some keys has other version numbers.
        let earlier = self.version.filter(|number| u64::from(*number) != version);
        if (self.lists_versions || earlier.is_some())
            && !is_whole
            && version == state.version(&state.keys)
        {
            let record = state.completed_record(0)?;
            if !record.versions.is_empty() {
                object.record = Some(record);
            }
        }

        let is_forbidden = object.keys.is_empty() && hidden > 0;
        if let Some(number) = earlier
            && !is_forbidden
        {
            object.version = number.into();
            object.lacks_inherited = !is_whole
                && object.keys.iter().any(|key| key.secret.name.environment != self.environment)
                && object
                    .record
                    .as_ref()
                    .is_some_and(|it| !it.extension.inherited.contains_key(&object.version));
            let keys = self.earlier_keys(state, &object, number)?;
            let was_proposed =
                object.record.iter().any(|it| it.extension.proposed.contains(&object.version));
            (object.keys, object.hidden) =
                self.revealable(call, keys, applied, is_proposed || was_proposed);
        }

        if object.keys.is_empty() && object.hidden > 0 {
            let needs = path(Verb::Reveal, self.permission_path());
            return Err(Rejection::Forbidden { needs: Box::new(needs) });
        }
        Ok(object)
    }

    /// The keys of another version than the present one. None if the version never existed, or was deleted.
    fn earlier_keys(
        &self,
        state: &ObjectState<'_, '_>,
        object: &SecretObject,
        number: u32,
    ) -> Result<Vec<ObjectKey>, Rejection> {
        if let (true, [only]) = (object.is_whole, object.keys.as_slice()) {
            let found = state.key(only.key.clone(), &only.secret.name, Selector::Number(number))?;
            return Ok(found.into_iter().collect());
        }
        let gone = || -> Rejection {
            ObjectRejection::VersionGone { path: self.path.to_string(), version: number.into() }
                .into()
        };
        match object.record.as_ref().zip(object.recorded()) {
            Some((record, version)) if version.deleted_ms.is_none() => {
                state.keys_of(record, version)?.ok_or_else(gone)
            }
            None if state.record().is_none() && !object.keys.is_empty() => Err(gone()),
            _ => Ok(vec![]),
        }
    }

    /// Removes the keys that the caller may not reveal, and counts them. `applied` are the keys that
    /// the environment has now.
    fn revealable(
        &self,
        call: Call<'_>,
        mut keys: Vec<ObjectKey>,
        applied: &[ObjectKey],
        is_proposed: bool,
    ) -> (Vec<ObjectKey>, usize) {
        let visibility = Visibility::of(call.principal);
        let may_reveal =
            |name: &SecretName| visibility.allows_path(Verb::Reveal, secret_path(name));
        let count = keys.len();

        keys.retain(|key| {
            let name = &key.secret.name;
            let here = name.at(self.environment.clone());
            let applies = applied.iter().any(|other| other.secret.name == *name);

            // A value that is no longer inherited can be in use elsewhere. Only writers get a shared
            // one that their environment has had, because they need it for a rollback.
            let is_for_rollback = !is_proposed
                && name.environment.is_none()
                && visibility.allows_path(Verb::Write, secret_path(&here));
            may_reveal(&here) && (applies || is_for_rollback || may_reveal(name))
        });
        let hidden = count - keys.len();
        (keys, hidden)
    }
}

impl Read for ReadObject {
    type Answer = SecretObject;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::Reveal)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<SecretObject, Rejection> {
        self.check_permission(call.principal)?;
        let reader = RowReader::of(call.view);
        let stored = ObjectState::read(&reader, &self.path, self.environment.as_ref())?;
        let Some(proposed) = proposed_state(call)? else {
            return self.object(call, &stored, &stored.keys, false);
        };

        let reader = RowReader::of(&proposed);
        let state = ObjectState::read(&reader, &self.path, self.environment.as_ref())?;
        if state.keys == stored.keys && state.record() == stored.record() {
            return self.object(call, &stored, &stored.keys, false);
        }

        // A proposal to restore a secret must not reveal it before the approval.
        let object = self.object(call, &state, &stored.keys, true)?;
        for ObjectKey { secret, .. } in &object.keys {
            if rows::versions(call.view, &secret.name)?.0.deleted().contains(&secret.version) {
                let what = "deleted values cannot be read with the name of a proposal: leave out meridian-propose";
                return Err(ObjectRejection::Invalid { what }.into());
            }
        }
        Ok(object)
    }
}

impl Read for ListObjects {
    type Answer = BTreeSet<String>;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(Requirements::from_iter([any_key(Verb::List)]))
    }

    fn answer(&self, call: Call<'_>) -> Result<BTreeSet<String>, Rejection> {
        let proposed = proposed_state(call)?;
        let call = proposed.as_ref().map_or(call, |view| Call { view, ..call });

        let prefix = match &*self.path {
            "" => String::new(),
            path => format!("{path}/"),
        };
        let visibility = Visibility::of(call.principal);
        let records = KeyRange::prefix(ObjectRecord::prefix(&self.path));
        let records =
            call.view.range(&Range { keys_only: true, ..Range::of(Space::SECRET, records) })?;
        let (mut written, mut found) = (BTreeSet::new(), BTreeSet::new());
        for (path, environment) in
            records.kvs.iter().filter_map(|row| ObjectRecord::place(&row.key))
        {
            written.insert(path);
            if visibility.allows_path(Verb::List, permission_path(path, environment.as_ref())) {
                found.insert(path.to_owned());
            }
        }
        for secret in List::default().answer(call)? {
            found.extend(objects_with(&secret.name, &written));
        }
        found.retain(|path| path.starts_with(&prefix));
        if let (Principal::Caller(caller), true) = (call.principal, found.is_empty()) {
            // Others must not take a missing permission for an empty list.
            let at = permission_path(&prefix, self.environment.as_ref());
            let below = KeyRange::prefix(at.clone().into());
            if allowed_part(&caller.rights, Verb::List, Space::CONFIG, &below).is_none() {
                let needs = path(Verb::List, at.trim_end_matches('/').to_owned());
                return Err(Rejection::Forbidden { needs: Box::new(needs) });
            }
        }
        Ok(found)
    }
}

/// The paths of the objects with a secret. The last part of its name is a key of the object. A secret directly below the
/// application is also an object of its own, because clients expect it below the application, unless one of them has written it as a
/// key.
fn objects_with(name: &SecretName, written: &BTreeSet<&str>) -> Vec<String> {
    let whole = name.at(None).to_string();
    let mut found = vec![];
    if let Some((object, _)) = whole.rsplit_once('/') {
        found.push(object.to_owned());
    }
    if !name.key.as_str().contains('/') && !written.contains(name.application.as_str()) {
        found.push(whole);
    }
    found
}

/// Whether a secret has no value, in contrast to one that cannot be read.
pub fn is_missing(rejection: &Rejection) -> bool {
    let rejection: Option<&SecretRejection> = rejection.feature();
    match rejection {
        Some(
            SecretRejection::NotFound { .. }
            | SecretRejection::Deleted { .. }
            | SecretRejection::Erased { .. },
        ) => true,
        Some(SecretRejection::Version { why, .. }) => matches!(
            why,
            // Its first rotation is not finished, or the change that created it was reverted.
            VersionRejection::NoSuchLabel(Label::Current)
                | VersionRejection::NoSuchVersion(_)
                | VersionRejection::Deleted(_)
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_paths_in_lists_can_be_read() {
        for (name, expected) in [
            ("shop/db", &["shop", "shop/db"][..]),
            ("shop/db@prod", &["shop", "shop/db"]),
            ("shop/db/user", &["shop/db"]),
            ("shop/db/a/b", &["shop/db/a"]),
            ("written/key", &["written"]),
        ] {
            let found = objects_with(&name.parse().unwrap(), &BTreeSet::from(["written"]));
            assert_eq!(found, expected, "{name}");
        }
    }
}
