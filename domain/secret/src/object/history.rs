//! The versions of an object, also those that no client of Vault has written in its environment.
//!
//! Inherited keys and writes of single secrets give an object new versions without changing its
//! record. These versions are found at earlier revisions of the store. The next write of the object
//! adds them to the record, where a compaction cannot remove them.

use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::level;
use meridian_core::rejection::Rejection;

use super::ObjectKey;
use super::record::{ObjectRecord, ObjectVersion, VERSIONS_MAX};
use super::state::ObjectState;

/// How many earlier revisions are read at most. Not every write of a secret makes a new version.
const REVISIONS_MAX: usize = 64;

impl ObjectState<'_, '_> {
    /// The record with the versions that it lacks, up to the present one.
    pub fn completed_record(&self, now_ms: u64) -> Result<ObjectRecord, Rejection> {
        let mut record = match self.record() {
            Some((record, _)) => record.clone(),
            None => ObjectRecord { created_ms: now_ms, ..ObjectRecord::default() },
        };
        let present = self.version(&self.keys);
        if record.versions.last().is_some_and(|newest| newest.number == present) {
            return Ok(record);
        }

        let is_extended = self.reader.level() >= level::OBJECT_EXTENSIONS;
        if is_extended {
            for (number, keys) in self.unrecorded(present)?.iter().rev() {
                self.add_version(&mut record, *number, keys, 0);
            }
        }
        if self.keys.iter().any(|key| is_extended || self.is_own(key)) {
            self.add_version(&mut record, present, &self.keys, 0);
        }
        Ok(record)
    }

    /// The readable versions between the newest recorded one and the present one, newest first.
    fn unrecorded(&self, present: u64) -> Result<Vec<(u64, Vec<ObjectKey>)>, Rejection> {
        let view = self.reader.view();
        let newest = self.record().and_then(|(record, _)| record.versions.last());
        let mut found: Vec<(u64, Vec<ObjectKey>)> = vec![];
        let mut revision = self.written_at()? - 1;

        for _ in 0..REVISIONS_MAX {
            if revision < view.compacted().max(1) || found.len() >= VERSIONS_MAX as usize {
                break;
            }
            let reader = RowReader::at(view, revision);
            let past = match ObjectState::read(&reader, self.path, self.environment) {
                // The environment did not exist yet.
                Err(why) if matches!(why.feature(), Some(ConfigRejection::NotFound { .. })) => {
                    break;
                }
                Err(Rejection::Compacted { .. }) => break,
                past => past?,
            };
            let number = past.version(&past.keys);
            if past.record().and_then(|(record, _)| record.versions.last()) != newest
                || newest.is_some_and(|newest| newest.number == number)
            {
                break;
            }

            revision = past.written_at()? - 1;
            let is_known = number == present || found.iter().any(|(known, _)| *known == number);
            if !is_known && !past.keys.is_empty() && self.has_values(&past.keys)? {
                found.push((number, past.keys));
            }
        }
        Ok(found)
    }

    fn has_values(&self, keys: &[ObjectKey]) -> Result<bool, Rejection> {
        for key in keys {
            if self.earlier_key(key.secret.name.clone(), key.recorded())?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Adds a version to a record. It begins at `from_ms`, but not before its newest secret.
    pub fn add_version(
        &self,
        record: &mut ObjectRecord,
        number: u64,
        keys: &[ObjectKey],
        from_ms: u64,
    ) {
        let created_ms =
            keys.iter().map(|key| key.secret.version.created_unix_ms).fold(from_ms, u64::max);
        let (own, inherited): (Vec<_>, Vec<_>) = keys.iter().partition(|key| self.is_own(key));

        if self.environment.is_some() || !inherited.is_empty() {
            let named =
                inherited.iter().map(|key| (key.secret.name.to_string().into(), key.recorded()));
            record.extension.inherited.insert(number, named.collect());
        }
        record.add(
            number,
            own.iter().map(|key| (key.key.clone(), key.recorded())).collect(),
            created_ms,
        );
    }

    /// The keys of a recorded version; `None` if one of their values is gone.
    pub fn keys_of(
        &self,
        record: &ObjectRecord,
        version: &ObjectVersion,
    ) -> Result<Option<Vec<ObjectKey>>, Rejection> {
        let mut keys = vec![];
        for (key, recorded) in &version.keys {
            keys.push(self.earlier_key(self.own_name(key)?, *recorded)?);
        }
        for (name, recorded) in
            record.extension.inherited.get(&version.number).into_iter().flatten()
        {
            keys.push(self.earlier_key(name.parse()?, *recorded)?);
        }

        // A new secret with the name of a destroyed one can have a version with the same number.
        let is_same = |key: &ObjectKey| key.secret.version.created_unix_ms <= version.created_ms;
        Ok(keys.into_iter().map(|key| key.filter(is_same)).collect())
    }
}
