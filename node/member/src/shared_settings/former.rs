//! The shared settings that a recovered cluster had, and that its first member lacks.
//!
//! Settings are in the files of the hosts, so they are lost with them. Without a reminder, an audit
//! sink would stop unnoticed, and a shorter retention would destroy what has just been recovered.
//!
//! ```text
//!   records of the lost members --recover--> file --start--> record of the first member
//! ```
//!
//! The file is deleted by the first start with all of its settings, or by an operator who wants
//! the new values.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, io};

use meridian_store::command::MemberRecord;

use super::values::{DIGEST_MARK, published};
use crate::directory::write_durably;
use crate::settings::Settings;

/// The file in the data directory, with a JSON object.
const FILE: &str = "former-settings";
/// Precedes the key of a former setting in the record of a member.
const PREFIX: &str = "former:";

/// Values of the lost cluster, by their keys in the settings file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormerSettings(BTreeMap<String, String>);

impl FormerSettings {
    /// The most common values of the lost members. Those that they had not got back after an earlier
    /// recovery take precedence.
    pub fn of(records: &[MemberRecord]) -> Self {
        let mut counts: BTreeMap<&(String, String), usize> = BTreeMap::new();
        for setting in records.iter().flat_map(|record| &record.settings) {
            *counts.entry(setting).or_default() += 1;
        }

        // A later entry replaces an earlier one with the same key.
        let mut ranked: Vec<_> = counts.into_iter().collect();
        ranked.sort_by_key(|((key, _), count)| (key.starts_with(PREFIX), *count));
        let values = ranked.into_iter().map(|((key, value), _)| (plain(key).into(), value.clone()));
        Self(values.collect())
    }

    /// Writes the file, if there are any values. Blocks.
    pub fn write(&self, data_dir: &Path) -> io::Result<()> {
        if self.0.is_empty() {
            return Ok(());
        }
        write_durably(data_dir, FILE, &serde_json::to_vec_pretty(&self.0)?)
    }

    /// Reads the values that a starting member lacks, and deletes the file if there are none. Blocks.
    pub fn load(settings: &Settings) -> Self {
        let path = settings.data_dir().join(FILE);
        let values = match fs::read(&path).and_then(|text| Ok(serde_json::from_slice(&text)?)) {
            Ok(values) => values,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Self::default(),
            Err(error) => {
                tracing::warn!(%error, file = %path.display(), "could not read the settings of the lost cluster");
                return Self::default();
            }
        };

        let lacking = Self(values).lacking_in(settings);
        if let Some(changes) = lacking.describe(settings) {
            tracing::warn!("the settings differ from those of the lost cluster: {changes}");
        } else if let Err(error) = fs::remove_file(&path) {
            tracing::warn!(%error, file = %path.display(), "could not delete the settings of the lost cluster");
        }
        lacking
    }

    /// Keeps the values that differ from `settings`.
    #[must_use]
    pub fn lacking_in(mut self, settings: &Settings) -> Self {
        let present: BTreeMap<String, String> = published(settings).into_iter().collect();
        self.0.retain(|key, value| present.get(key).is_some_and(|now| now != value));
        self
    }

    /// Names each setting that differs from `settings`, with both values.
    pub fn describe(&self, settings: &Settings) -> Option<String> {
        let shown = |value: &str| value.split(DIGEST_MARK).next().unwrap_or_default().to_owned();
        let changes = published(settings).into_iter().filter_map(|(key, now)| {
            let before = self.get(&key).filter(|before| *before != now)?;
            let (before, now) = (shown(before), shown(&now));
            let content = if before == now { " with other content" } else { "" };
            Some(format!("{key} was {before}, and is now {now}{content}"))
        });
        Some(changes.collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
    }

    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    /// The entries for the record of this member, from which other leaders learn the values.
    pub fn published(&self) -> impl Iterator<Item = (String, String)> {
        self.0.iter().map(|(key, value)| (format!("{PREFIX}{key}"), value.clone()))
    }
}

/// The key of an entry in a record, whether its value is a present or a former one.
pub(crate) fn plain(key: &str) -> &str {
    key.strip_prefix(PREFIX).unwrap_or(key)
}

/// Whether a member has published a former value of a setting.
pub(crate) fn is_published(records: &[MemberRecord], key: &str) -> bool {
    let mut settings = records.iter().flat_map(|record| &record.settings);
    settings.any(|(known, _)| known.strip_prefix(PREFIX) == Some(key))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    const SINK: &str = "[[audit.sinks]]\nname = 'a'\nwebhook = { url = 'https://a.test/s3cret', secret-file = 'f' }";

    fn settings(text: &str) -> Settings {
        toml::from_str(text).unwrap()
    }

    fn record(text: &str) -> MemberRecord {
        MemberRecord { settings: published(&settings(text)), ..MemberRecord::default() }
    }

    #[test]
    fn the_most_common_values_are_compared_without_their_content() {
        let former = FormerSettings::of(&[record(SINK), record(""), record(SINK)]);
        let describe = |text: &str| former.describe(&settings(text));
        assert_eq!(describe(SINK), None);
        assert_eq!(describe("").unwrap(), "audit.sinks was 1 entry, and is now none");
        assert_eq!(
            describe(&SINK.replace("s3cret", "other")).unwrap(),
            "audit.sinks was 1 entry, and is now 1 entry with other content"
        );
        assert_eq!(FormerSettings::of(&[MemberRecord::default()]), FormerSettings::default());
    }

    #[test]
    fn a_second_recovery_remembers_the_values_from_before_the_first() {
        let lacking = FormerSettings::of(&[record(SINK)]).lacking_in(&settings(""));
        let mut first = record("");
        first.settings.extend(lacking.published());
        let records = [first, record(""), record("")];
        assert!(is_published(&records, "audit.sinks") && !is_published(&records, "mode"));
        assert_eq!(FormerSettings::of(&records).lacking_in(&settings("")), lacking);
    }
}
