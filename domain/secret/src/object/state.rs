//! The present keys and records of an object, regardless of permissions. Reads and writes get its version from here.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_configuration::key::{self, Key};
use meridian_configuration::name::{Application, Environment, SecretName};
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::resolve::Resolver;
use meridian_configuration::secret::resolve::{AppliedSecret, find};
use meridian_configuration::secret::{SecretRejection, rows};
use meridian_core::key::{KeyRange, Space};
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;
use meridian_secret_value::{Label, Selector};

use super::record::{InheritedKeys, ObjectRecord, RecordedKey, RecordedKeys};
use super::{ObjectKey, WHOLE, is_missing};

/// The maximum number of keys of an object.
pub(super) const KEYS_MAX: usize = 1_000;

/// The records of a path with their revisions, by environment.
type Records = BTreeMap<Option<Environment>, (ObjectRecord, Revision)>;

/// An object as an environment gets it.
pub(super) struct ObjectState<'r, 'v> {
    reader: &'r RowReader<'v>,
    path: &'r str,
    environment: Option<&'r Environment>,
    /// The environment and its ancestors.
    lineage: Vec<Environment>,
    records: Records,
    /// The CURRENT versions, also inherited ones.
    pub keys: Vec<ObjectKey>,
    inherited: InheritedKeys,
}

impl<'r, 'v> ObjectState<'r, 'v> {
    pub fn read(
        reader: &'r RowReader<'v>,
        path: &'r str,
        environment: Option<&'r Environment>,
    ) -> Result<Self, Rejection> {
        let lineage = Resolver::new(reader).lineage(environment)?;
        let records = records(reader.view(), path)?;
        let mut state = Self {
            reader,
            path,
            environment,
            lineage,
            records,
            keys: vec![],
            inherited: InheritedKeys::new(),
        };
        for (name, key) in state.names()? {
            let found = state.key(key, &name, Selector::Label(Label::Current))?;
            state.keys.extend(found);
        }
        if state.record().is_some() {
            state.inherited = state.inherited_beside(&state.recorded_keys())?;
        }
        Ok(state)
    }

    /// The names of the secrets of the object, without environment, with their keys.
    fn names(&self) -> Result<BTreeMap<SecretName, Box<str>>, Rejection> {
        let all = self.secrets()?.into_iter();
        let found: BTreeMap<_, _> = all.map(|(name, key)| (name.at(None), key)).collect();
        if found.len() > KEYS_MAX {
            return Err(SecretRejection::TooManyValues { limit: KEYS_MAX }.into());
        }
        Ok(found)
    }

    /// The secrets of the object in all environments, with their keys.
    pub fn secrets(&self) -> Result<BTreeMap<SecretName, Box<str>>, Rejection> {
        let (application, rest) = self.path.split_once('/').unwrap_or((self.path, ""));
        let mut found = BTreeMap::new();
        let Ok(application) = Application::new(application) else {
            return Ok(found);
        };
        // As narrow as possible, because a write is planned again if another one changes the range.
        let prefix: Bytes = [&key::secrets_of(&application)[..], rest.as_bytes()].concat().into();
        let is_written = has_versions(&self.records);
        for (row, _) in self.reader.scan(&prefix)? {
            let Key::Secret(name) = row else { continue };
            let text = name.at(None).to_string();
            let key = match text.strip_prefix(self.path) {
                // For clients of Vault, this secret is a key of the object above.
                Some("") if is_written => None,
                Some("") => Some(WHOLE),
                Some(rest) => rest.strip_prefix('/').filter(|key| !key.contains('/')),
                None => None,
            };
            if let Some(key) = key {
                found.insert(name, key.into());
            }
        }
        Ok(found)
    }

    /// A key with a version of its secret; `None` if the environment has no such value.
    pub fn key(
        &self,
        key: Box<str>,
        name: &SecretName,
        selector: Selector,
    ) -> Result<Option<ObjectKey>, Rejection> {
        let name = name.at(self.environment.cloned());
        let secret = match find(self.reader, &self.lineage, &name, selector) {
            Ok(Some(secret)) => secret,
            // It belongs to another environment.
            Ok(None) => return Ok(None),
            Err(rejection) if is_missing(&rejection) => return Ok(None),
            Err(rejection) => return Err(rejection),
        };
        let (versions, _) = rows::versions(self.reader.view(), &secret.name)?;
        let record = self.records.get(&secret.name.environment);
        let is_json = record.is_some_and(|(record, _)| record.is_json(&key, secret.version.number));
        Ok(Some(ObjectKey { key, secret, versions, is_json, is_dropped: false }))
    }

    /// A recorded key of the environment itself; `None` if that version of its secret is gone.
    pub fn own_key(&self, key: &str, number: u32) -> Result<Option<ObjectKey>, Rejection> {
        let name =
            SecretName::parse(&format!("{}/{key}", self.path))?.at(self.environment.cloned());
        let (versions, _) = rows::versions(self.reader.view(), &name)?;
        let selector = Selector::Number(number);
        let (Some((record, _)), Ok(version)) = (self.record(), versions.find(selector)) else {
            return Ok(None);
        };
        let is_dropped = versions.readable(selector).is_err();
        if is_dropped && !versions.deleted_unix_ms().is_some_and(|at| record.has_dropped(key, at)) {
            return Ok(None);
        }
        let secret = AppliedSecret { name, version: version.clone() };
        let is_json = record.is_json(key, number);
        Ok(Some(ObjectKey { key: key.into(), secret, versions, is_json, is_dropped }))
    }

    /// The CURRENT version of a secret for an environment with these ancestors.
    pub fn current(
        &self,
        lineage: &[Environment],
        name: &SecretName,
    ) -> Result<Option<AppliedSecret>, Rejection> {
        match find(self.reader, lineage, name, Selector::Label(Label::Current)) {
            Err(rejection) if is_missing(&rejection) => Ok(None),
            found => found,
        }
    }

    /// What the environment inherits if it has these keys of its own.
    pub fn inherited_beside(&self, own: &RecordedKeys) -> Result<InheritedKeys, Rejection> {
        let mut found = InheritedKeys::new();
        let Some((_, ancestors)) = self.lineage.split_first() else { return Ok(found) };
        if self.reader.view().cluster().level() < level::INHERITED_KEYS {
            return Ok(found);
        }
        for key in
            self.keys.iter().filter(|it| !own.contains_key(&it.key) && !self.is_whole_name(it))
        {
            let secret = self.current(ancestors, &key.secret.name.at(None))?;
            found.extend(secret.map(|it| (it.name.to_string().into(), it.version.number)));
        }
        Ok(found)
    }

    /// The record of this environment, with the revision of its row.
    pub fn record(&self) -> Option<&(ObjectRecord, Revision)> {
        self.records.get(&self.environment.cloned())
    }

    /// Whether a key is the secret whose whole name is the path.
    pub fn is_whole_name(&self, key: &ObjectKey) -> bool {
        key.secret.name.at(None).to_string() == self.path
    }

    /// Whether writes of the object replace the secret whose whole name is the path. They do not if that is a key of an object
    /// that a client of Vault has written.
    pub fn is_one_secret(&self) -> Result<bool, Rejection> {
        let is_only = matches!(self.keys.as_slice(), [only] if self.is_whole_name(only));
        match self.path.rsplit_once('/') {
            Some((parent, _)) if is_only => {
                Ok(!has_versions(&records(self.reader.view(), parent)?))
            }
            _ => Ok(false),
        }
    }

    /// The keys below the path that the environment does not inherit.
    pub fn own_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        let is_own = move |key: &&ObjectKey| {
            key.secret.name.environment.as_ref() == self.environment && !self.is_whole_name(key)
        };
        self.keys.iter().filter(is_own)
    }

    /// The same keys as a record has them.
    pub fn recorded_keys(&self) -> RecordedKeys {
        let recorded = |key: &ObjectKey| {
            let number = key.secret.version.number;
            (key.key.clone(), RecordedKey { number, is_json: key.is_json })
        };
        self.own_keys().map(recorded).collect()
    }

    /// The present version. Without a recorded one, it is the sum of the versions of `keys`, which increases with each of them.
    pub fn version(&self, keys: &[ObjectKey]) -> u64 {
        let recorded = self
            .record()
            .and_then(|(record, _)| record.version(&self.recorded_keys(), &self.inherited));
        recorded
            .unwrap_or_else(|| keys.iter().map(|key| u64::from(key.secret.version.number)).sum())
    }
}

fn records(view: &dyn View, path: &str) -> Result<Records, Rejection> {
    let mut found = Records::new();
    for row in Space::SECRET.rows(view, KeyRange::prefix(ObjectRecord::key(path, None)))? {
        if let Some((_, environment)) = ObjectRecord::place(&row.key) {
            found.insert(environment, (ObjectRecord::of_row(&row.value)?, row.mod_revision));
        }
    }
    Ok(found)
}

fn has_versions(records: &Records) -> bool {
    records.values().any(|(record, _)| !record.versions.is_empty())
}
