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

pub mod inheritance;
mod record;
mod rejection;
mod state;
pub mod write;

use std::collections::BTreeSet;

use meridian_access::filter::{VisibleRange, allowed_part, filter};
use meridian_access::principal::{Caller, Principal};
use meridian_access::request::{Call, Read, Required};
use meridian_configuration::layer::Place;
use meridian_configuration::name::{Environment, SecretName};
use meridian_configuration::paths::{any_key, path, secret_path};
use meridian_configuration::reader::RowReader;
use meridian_configuration::secret::SecretRejection;
use meridian_configuration::secret::resolve::AppliedSecret;
use meridian_configuration::visibility::Visibility;
use meridian_core::key::{KeyRange, Space};
use meridian_core::kv::Range;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::Requirements;
use meridian_core::verb::Verb;
use meridian_core::view::View;
use meridian_secret_value::{Label, Selector, VersionRejection, Versions};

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
}

/// A key of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ObjectKey {
    pub key: Box<str>,
    pub secret: AppliedSecret,
    /// All versions of the secret.
    pub versions: Versions,
    /// Whether the value is no text, so that the secret contains its JSON.
    pub is_json: bool,
    /// Whether a later version of the object has left the key out. Its secret is deleted, but a rollback needs the value.
    pub is_dropped: bool,
}

/// The keys that the caller may reveal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SecretObject {
    pub keys: Vec<ObjectKey>,
    /// The number of keys that the caller may not reveal.
    pub hidden: usize,
    /// Whether this is an earlier version in an environment that inherits keys. It has only those of the environment itself.
    pub lacks_inherited: bool,
    /// The number of this version of the object.
    pub version: u64,
    /// The record of the object in this environment, if a client of Vault has written it.
    pub record: Option<ObjectRecord>,
}

impl SecretObject {
    /// Whether the path of the object is the whole name of a secret, whose versions are then those of the object.
    pub fn is_whole(&self) -> bool {
        self.record.as_ref().is_none_or(|record| record.versions.is_empty())
            && matches!(self.keys.as_slice(), [only] if &*only.key == WHOLE)
    }

    /// What the record says about this version.
    pub fn recorded(&self) -> Option<&ObjectVersion> {
        self.record.as_ref()?.versions.iter().find(|one| one.number == self.version)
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

    /// The keys of another version than the present one. None if the version never existed, or was deleted.
    fn earlier_keys(
        &self,
        state: &ObjectState<'_, '_>,
        object: &SecretObject,
        number: u32,
    ) -> Result<Vec<ObjectKey>, Rejection> {
        if let (true, [only]) = (object.is_whole(), object.keys.as_slice()) {
            let found = state.key(only.key.clone(), &only.secret.name, Selector::Number(number))?;
            return Ok(found.into_iter().collect());
        }
        let gone = || -> Rejection {
            ObjectRejection::VersionGone { path: self.path.to_string(), version: number.into() }
                .into()
        };
        let version = match object.recorded() {
            Some(version) if version.deleted_ms.is_none() => version,
            None if object.record.is_none() && !object.keys.is_empty() => return Err(gone()),
            _ => return Ok(vec![]),
        };
        let mut keys = vec![];
        for (key, recorded) in &version.keys {
            let found = state.own_key(key, recorded.number)?;
            // A new secret with the name of a destroyed one can have a version with the same number.
            let is_same =
                |found: &ObjectKey| found.secret.version.created_unix_ms <= version.created_ms;
            keys.push(found.filter(is_same).ok_or_else(gone)?);
        }
        Ok(keys)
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
        let state = ObjectState::read(&reader, &self.path, self.environment.as_ref())?;
        let visibility = Visibility::of(call.principal);
        let split = |keys: Vec<ObjectKey>| {
            let (keys, hidden): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| {
                let here = key.secret.name.at(self.environment.clone());
                visibility.allows_path(Verb::Reveal, secret_path(&here))
            });
            (keys, hidden.len())
        };
        let (keys, hidden) = split(state.keys.clone());
        let record = state.record().map(|(record, _)| record.clone());
        let mut object = SecretObject {
            version: state.version(&keys),
            keys,
            hidden,
            lacks_inherited: false,
            record,
        };
        let is_forbidden = object.keys.is_empty() && hidden > 0;
        if let Some(number) = self.version.filter(|one| u64::from(*one) != object.version)
            && !is_forbidden
        {
            object.version = number.into();
            object.lacks_inherited = !object.is_whole()
                && object.keys.iter().any(|key| key.secret.name.environment != self.environment);
            (object.keys, object.hidden) = split(self.earlier_keys(&state, &object, number)?);
        }
        if object.keys.is_empty() && object.hidden > 0 {
            let needs = path(Verb::Reveal, self.permission_path());
            return Err(Rejection::Forbidden { needs: Box::new(needs) });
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
