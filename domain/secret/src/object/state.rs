//! The keys and records of an object, regardless of permissions. Reads and writes get its version from here.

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
use meridian_secret_value::{Label, Selector};

use super::record::{InheritedKeys, ObjectRecord, RecordedKey, RecordedKeys};
use super::{ObjectKey, WHOLE, is_missing};

/// The maximum number of keys of an object.
pub(super) const KEYS_MAX: usize = 1_000;

/// The records of a path with their revisions, by environment.
type Records = BTreeMap<Option<Environment>, (ObjectRecord, Revision)>;

/// An object as an environment gets it.
pub(super) struct ObjectState<'r, 'v> {
    pub reader: &'r RowReader<'v>,
    pub path: &'r str,
    pub environment: Option<&'r Environment>,
    /// The environment and its ancestors.
    lineage: Vec<Environment>,
    records: Records,
    /// The CURRENT versions, also inherited ones.
    pub keys: Vec<ObjectKey>,
}

impl<'r, 'v> ObjectState<'r, 'v> {
    pub fn read(
        reader: &'r RowReader<'v>,
        path: &'r str,
        environment: Option<&'r Environment>,
    ) -> Result<Self, Rejection> {
        let lineage = Resolver::new(reader).lineage(environment)?;
        let records = records(reader, path)?;
        let mut state = Self { reader, path, environment, lineage, records, keys: vec![] };
        for (name, key) in state.names()? {
            let found = state.key(key, &name, Selector::Label(Label::Current))?;
            state.keys.extend(found);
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
        let versions = self.reader.state(&Key::Secret(secret.name.clone()))?.unwrap_or_default();
        let record = self.records.get(&secret.name.environment);
        let is_json = record.is_some_and(|(record, _)| record.is_json(&key, secret.version.number));
        Ok(Some(ObjectKey { spelling: self.spelling(&key), key, secret, versions, is_json }))
    }

    /// A key as clients have written it.
    pub fn spelling(&self, key: &str) -> Box<str> {
        let mut records = self.records.values();
        let found = records.find_map(|(record, _)| record.extension.spellings.get(key));
        found.cloned().unwrap_or_else(|| key.into())
    }

    /// A key of an earlier version; `None` if that version of its secret is gone.
    pub fn earlier_key(
        &self,
        name: SecretName,
        recorded: RecordedKey,
    ) -> Result<Option<ObjectKey>, Rejection> {
        let text = name.at(None).to_string();
        let key = text.get(self.path.len() + 1..).unwrap_or(WHOLE);
        let (versions, _) = rows::versions(self.reader.view(), &name)?;
        let selector = Selector::Number(recorded.number);
        let Ok(version) = versions.find(selector) else { return Ok(None) };

        let deletion = self.records.get(&name.environment).zip(versions.deleted_unix_ms());
        let is_dropped =
            deletion.is_some_and(|((record, _), at_ms)| record.has_dropped(key, at_ms));
        if versions.readable(selector).is_err() && !is_dropped {
            return Ok(None);
        }

        let secret = AppliedSecret { name, version: version.clone() };
        let (spelling, is_json) = (self.spelling(key), recorded.is_json);
        Ok(Some(ObjectKey { key: key.into(), spelling, secret, versions, is_json }))
    }

    /// The secret of a key in the environment itself.
    pub fn own_name(&self, key: &str) -> Result<SecretName, Rejection> {
        Ok(SecretName::parse(&format!("{}/{key}", self.path))?.at(self.environment.cloned()))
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

    /// The versions of the secrets that the environment inherits.
    pub fn inherited(&self) -> InheritedKeys {
        if self.reader.level() < level::INHERITED_KEYS {
            return InheritedKeys::new();
        }
        let inherited =
            self.keys.iter().filter(|key| !self.is_own(key) && !self.is_whole_name(key));
        inherited
            .map(|key| (key.secret.name.to_string().into(), key.secret.version.number))
            .collect()
    }

    /// The sum of the offsets in the records of the ancestors.
    pub fn inherited_offset(&self) -> u64 {
        let above = self.records.iter().filter(|(place, _)| {
            place.as_ref() != self.environment && self.reaches(place.as_ref())
        });
        above.map(|(_, (record, _))| record.extension.offset).sum()
    }

    /// Whether the values of a place can apply to this environment.
    fn reaches(&self, place: Option<&Environment>) -> bool {
        place.is_none_or(|place| self.lineage.contains(place))
    }

    /// The revision of the last write of a secret that can apply to this environment; zero if none.
    pub fn written_at(&self) -> Result<Revision, Rejection> {
        let mut last = 0;
        for name in self.secrets()?.into_keys().filter(|it| self.reaches(it.environment.as_ref())) {
            last = last.max(self.reader.get(&Key::Secret(name))?.map_or(0, |held| held.revision));
        }
        Ok(last)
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
            Some((parent, _)) if is_only => Ok(!has_versions(&records(self.reader, parent)?)),
            _ => Ok(false),
        }
    }

    /// The keys below the path that the environment does not inherit.
    pub fn own_keys(&self) -> impl Iterator<Item = &ObjectKey> {
        self.keys.iter().filter(|key| self.is_own(key))
    }

    pub fn is_own(&self, key: &ObjectKey) -> bool {
        key.secret.name.environment.as_ref() == self.environment && !self.is_whole_name(key)
    }

    /// The same keys as a record has them.
    pub fn recorded_keys(&self) -> RecordedKeys {
        self.own_keys().map(|key| (key.key.clone(), key.recorded())).collect()
    }

    /// The present version. Without a recorded one, it is the sum of the versions of `keys`, which increases with each of them.
    pub fn version(&self, keys: &[ObjectKey]) -> u64 {
        let offset = self.inherited_offset();
        let recorded = self.record().and_then(|(record, _)| {
            let number = record.version(&self.recorded_keys(), &self.inherited())?;
            Some(number + offset.saturating_sub(record.extension.inherited_offset))
        });
        let sum: u64 = keys.iter().map(|key| u64::from(key.secret.version.number)).sum();
        recorded.unwrap_or(if keys.is_empty() { 0 } else { sum + offset })
    }
}

fn records(reader: &RowReader<'_>, path: &str) -> Result<Records, Rejection> {
    let mut found = Records::new();
    let range = KeyRange::prefix(ObjectRecord::key(path, None));
    for row in reader.rows_of(Space::SECRET, range)? {
        if let Some((_, environment)) = ObjectRecord::place(&row.key) {
            found.insert(environment, (ObjectRecord::of_row(&row.value)?, row.mod_revision));
        }
    }
    Ok(found)
}

fn has_versions(records: &Records) -> bool {
    records.values().any(|(record, _)| !record.versions.is_empty())
}
