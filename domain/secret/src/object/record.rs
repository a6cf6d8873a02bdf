//! The record of an object that a client of Vault has written: its versions, the types of its values, and its metadata.
//!
//! ```text
//!   space secret   j <path> 0 <environment>
//! ```
//!
//! The secrets stay the only source of keys and values, and can be changed without the record. Such changes are added to its newest
//! version number ([`ObjectRecord::version`]), so that a write with `cas` notices them. So are changes of inherited keys.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_configuration::key::SecretRowKind;
use meridian_configuration::name::Environment;
use meridian_configuration::rejection::ConfigRejection;
use meridian_core::codec::{Encoding, Reader, StoredRow, Writer};
use meridian_core::encoding;
use meridian_core::rejection::Rejection;

/// How many versions a record keeps at most; the default of Vault.
pub(super) const VERSIONS_MAX: u32 = 10;
/// How many times of removals a record keeps: each version can remove keys, and be deleted.
const REMOVALS_MAX: usize = 2 * VERSIONS_MAX as usize;

/// What is known of an object in one environment, besides its secrets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectRecord {
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub created_ms: u64,
    /// Whether every write must name the version that it replaces.
    pub is_cas_required: bool,
    /// How many versions the client wants to be kept; zero: the default.
    pub versions_max: u32,
    /// Names and texts of the client, which are not secret.
    pub custom: BTreeMap<Box<str>, Box<str>>,
    /// Oldest first.
    pub versions: Vec<ObjectVersion>,
    /// What the environment inherited when the newest version was written.
    pub inherited: InheritedKeys,
    pub(super) extension: Extension,
}

/// The fields that need [`meridian_core::level::OBJECT_EXTENSIONS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Extension {
    /// The keys that are no valid parts of names, by the parts under which they are stored.
    pub spellings: BTreeMap<Box<str>, Box<str>>,
    /// The inherited keys of each version, by the names of their secrets with environment.
    pub inherited: BTreeMap<u64, RecordedKeys>,
    /// The latest times at which clients of Vault have removed keys.
    pub removals_ms: Vec<u64>,
    /// An addend for the versions of descendants. These are computed from their keys, and would
    /// otherwise fall back to earlier numbers when a write here removes or overrides a key.
    pub offset: u64,
    /// The sum of the offsets of the ancestors when the newest version was written.
    pub inherited_offset: u64,
    /// The versions that proposed writes have recorded. If the same change has deleted one,
    /// the environment has never had its inherited values.
    pub proposed: Vec<u64>,
}

/// The numbers of the versions of inherited secrets, by their names with environment.
pub type InheritedKeys = BTreeMap<Box<str>, u32>;

/// A version of an object.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectVersion {
    pub number: u64,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub created_ms: u64,
    pub deleted_ms: Option<u64>,
    /// The keys of the environment itself, without inherited ones.
    pub keys: RecordedKeys,
}

/// The keys of a version, by name.
pub type RecordedKeys = BTreeMap<Box<str>, RecordedKey>;

/// A key in a version of an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RecordedKey {
    /// The version of its secret.
    pub number: u32,
    /// Whether the value is no text, so that the secret contains its JSON.
    pub is_json: bool,
}

encoding! {
    struct Extension { spellings, inherited, removals_ms, offset, inherited_offset, proposed }
    struct ObjectVersion { number, created_ms, deleted_ms, keys }
    struct RecordedKey { number, is_json }
}

/// Earlier versions cannot read the last two fields, so empty ones at the end are omitted.
impl Encoding for ObjectRecord {
    fn write(&self, row: &mut Writer) {
        self.created_ms.write(row);
        self.is_cas_required.write(row);
        self.versions_max.write(row);
        self.custom.write(row);
        self.versions.write(row);

        let is_extended = self.extension != Extension::default();
        if is_extended || !self.inherited.is_empty() {
            self.inherited.write(row);
        }
        if is_extended {
            self.extension.write(row);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let mut record = Self {
            created_ms: Encoding::read(row)?,
            is_cas_required: Encoding::read(row)?,
            versions_max: Encoding::read(row)?,
            custom: Encoding::read(row)?,
            versions: Encoding::read(row)?,
            ..Self::default()
        };

        if !row.is_at_end() {
            record.inherited =
                InheritedKeys::read(row).filter(|keys| !keys.is_empty() || !row.is_at_end())?;
        }
        if !row.is_at_end() {
            record.extension = Extension::read(row).filter(|it| *it != Extension::default())?;
        }
        Some(record)
    }
}

impl StoredRow for ObjectRecord {}

impl ObjectRecord {
    /// The metadata with Vault's names, for plans and the history.
    pub(super) fn metadata(&self) -> Vec<(&'static str, String)> {
        let custom = self.custom.iter().map(|(name, text)| format!("{name:?}: {text:?}"));
        vec![
            ("cas_required", self.is_cas_required.to_string()),
            ("max_versions", self.versions_max.to_string()),
            ("custom_metadata", custom.collect::<Vec<_>>().join(", ")),
        ]
    }

    /// The beginning of the keys of all records whose path begins with a text.
    pub(super) fn prefix(path: &str) -> Bytes {
        [&SecretRowKind::Object.prefix(), path.as_bytes()].concat().into()
    }

    /// The key of a row. Without an environment it is also the prefix for all environments.
    pub(super) fn key(path: &str, environment: Option<&Environment>) -> Bytes {
        format!("j{path}\0{}", environment.map_or("", Environment::as_str)).into()
    }

    /// The path and the environment in the key of a row.
    pub(super) fn place(key: &[u8]) -> Option<(&str, Option<Environment>)> {
        let (path, environment) =
            std::str::from_utf8(key.strip_prefix(b"j")?).ok()?.split_once('\0')?;
        Some((path, Environment::new(environment).ok()))
    }

    pub(super) fn of_row(value: &[u8]) -> Result<Self, Rejection> {
        let unreadable = || ConfigRejection::Unreadable { what: "an object of secrets" }.into();
        Self::decode(value).ok_or_else(unreadable)
    }

    /// The number of the object's present version, which has these keys. `None` if no version was recorded.
    pub(super) fn version(&self, present: &RecordedKeys, inherited: &InheritedKeys) -> Option<u64> {
        let newest = self.versions.last()?;
        let none = RecordedKeys::new();
        let recorded = if newest.deleted_ms.is_some() { &none } else { &newest.keys };
        let own = distance(recorded, present, |key| key.number);
        Some(newest.number + own + distance(&self.inherited, inherited, |number| *number))
    }

    /// Whether a version of a key's secret was written as JSON. One that was written in another way has the type of the one before it.
    pub(super) fn is_json(&self, key: &str, number: u32) -> bool {
        let recorded = self.versions.iter().filter_map(|version| version.keys.get(key));
        let last = recorded.filter(|key| key.number <= number).max_by_key(|key| key.number);
        last.is_some_and(|key| key.is_json)
    }

    /// Whether a client of Vault has deleted a key's secret at this time. Unlike `secret delete`,
    /// that leaves earlier versions of the object readable.
    pub(super) fn has_dropped(&self, key: &str, deleted_ms: u64) -> bool {
        self.extension.removals_ms.contains(&deleted_ms)
            || self.versions.iter().any(|it| {
                it.deleted_ms == Some(deleted_ms)
                    || (it.created_ms == deleted_ms && !it.keys.contains_key(key))
            })
    }

    pub(super) fn add_removal(&mut self, now_ms: u64) {
        let times = &mut self.extension.removals_ms;
        times.insert(0, now_ms);
        times.truncate(REMOVALS_MAX);
    }

    pub(super) fn find(&self, number: u64) -> Option<&ObjectVersion> {
        self.versions.iter().find(|version| version.number == number)
    }

    /// Adds a version, and forgets the oldest ones beyond the limit.
    pub(super) fn add(&mut self, number: u64, keys: RecordedKeys, now_ms: u64) {
        self.versions.push(ObjectVersion { number, created_ms: now_ms, deleted_ms: None, keys });
        self.trim();
    }

    /// Forgets the oldest versions beyond the limit, and the details of versions that are gone.
    pub(super) fn trim(&mut self) {
        let kept =
            if self.versions_max == 0 { VERSIONS_MAX } else { self.versions_max.min(VERSIONS_MAX) };
        let surplus = self.versions.len().saturating_sub(kept as usize);
        self.versions.drain(..surplus);

        let is_kept = |number: &u64| self.versions.iter().any(|it| it.number == *number);
        self.extension.inherited.retain(|number, _| is_kept(number));
        self.extension.proposed.retain(is_kept);
    }
}

/// The number of versions between two states of keys.
fn distance<K>(
    recorded: &BTreeMap<Box<str>, K>,
    present: &BTreeMap<Box<str>, K>,
    number: fn(&K) -> u32,
) -> u64 {
    let before = |key: &str| recorded.get(key).map_or(0, number);
    // A new value counts twice, so that deleting a secret and storing it again gives two versions.
    let changed = present.iter().map(|(key, now)| 2 * u64::from(number(now).abs_diff(before(key))));
    let deleted = recorded.keys().filter(|key| !present.contains_key(*key)).count();
    changed.sum::<u64>() + deleted as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(numbers: &[(&str, u32)]) -> RecordedKeys {
        let key = |(name, number): &(&str, u32)| {
            (Box::from(*name), RecordedKey { number: *number, is_json: false })
        };
        numbers.iter().map(key).collect()
    }

    #[test]
    fn changes_of_single_secrets_change_the_version() {
        let mut record = ObjectRecord::default();
        assert_eq!(record.version(&keys(&[("a", 1)]), &InheritedKeys::new()), None);
        record.add(7, keys(&[("a", 1), ("b", 4)]), 0);
        let version =
            |numbers: &[(&str, u32)]| record.version(&keys(numbers), &InheritedKeys::new());
        assert_eq!(version(&[("a", 1), ("b", 4)]), Some(7));
        assert_eq!(version(&[("b", 4)]), Some(8));
        assert_eq!(version(&[("a", 2), ("b", 4)]), Some(9));
        assert_eq!(version(&[("a", 2), ("b", 3)]), Some(11));
    }

    /// Never change these bytes: stored records could no longer be read.
    #[test]
    fn frozen_bytes() {
        let custom = [("k".into(), "v".into())].into();
        let mut record = ObjectRecord { created_ms: 5, custom, ..ObjectRecord::default() };
        record.add(7, keys(&[("a", 2)]), 6);
        let frozen = b"\x01\x05\0\0\x01\x01k\x01v\x01\x07\x06\0\x01\x01a\x02\0";
        assert_eq!(record.encode(), &frozen[..]);
        assert_eq!(ObjectRecord::decode(frozen), Some(record.clone()));
        record.inherited.insert("s/b".into(), 3);
        let frozen = [&frozen[..], b"\x01\x03s/b\x03"].concat();
        assert_eq!(record.encode(), &frozen[..]);
        assert_eq!(ObjectRecord::decode(&frozen), Some(record.clone()));

        record.extension = Extension {
            spellings: [("p".into(), ":".into())].into(),
            inherited: [(7, keys(&[("s/b", 3)]))].into(),
            removals_ms: vec![6],
            offset: 8,
            inherited_offset: 9,
            proposed: vec![7],
        };
        let frozen =
            [&frozen[..], b"\x01\x01p\x01:\x01\x07\x01\x03s/b\x03\0\x01\x06\x08\x09\x01\x07"]
                .concat();
        assert_eq!(record.encode(), &frozen[..]);
        assert_eq!(ObjectRecord::decode(&frozen), Some(record));
    }
}
