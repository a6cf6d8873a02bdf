//! The setting of the cluster.
//!
//! ```text
//!   version 1   location  recipients  cluster key  minute of the day  5 numbers of the retention  paused
//! ```

use meridian_core::codec::StoredRow;
use meridian_core::encoding;

use crate::rejection::BackupRejection;

/// The maximum length of a location, in bytes.
pub const LOCATION_BYTES_MAX: usize = 2_048;

/// The maximum number of public keys. Each of them adds 100 bytes to every stored object.
pub const RECIPIENTS_MAX: usize = 16;

/// The minutes of a day.
pub const DAY_MINUTES: u32 = 24 * 60;

/// The maximum of each number of the retention.
pub const KEPT_MAX: u32 = 3_660;

/// Where backups are stored, for whom they are encrypted, when they are created and how long they are kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Setting {
    /// A bucket or a folder; empty: there are no backups.
    pub location: Box<str>,
    /// Public keys of operators. Data can be decrypted with the private key of each of them.
    pub recipients: Vec<Box<str>>,
    /// Whether members can decrypt the backups, too, with a key that is part of the data of the cluster. Otherwise they
    /// cannot verify them.
    pub has_cluster_key: bool,
    /// The time of the daily full backup, in minutes after midnight UTC.
    pub full_at_minute: u32,
    pub retention: Retention,
    /// Whether nothing is written for now.
    pub is_paused: bool,
}

/// How long backups are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retention {
    /// The number of days for which every second can be restored.
    pub log_days: u32,
    /// The number of days, weeks, months and years whose last full backup is kept.
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
    pub yearly: u32,
}

impl Default for Retention {
    fn default() -> Self {
        Self { log_days: 7, daily: 7, weekly: 5, monthly: 12, yearly: 7 }
    }
}

impl Setting {
    /// Whether backups are written.
    pub fn is_active(&self) -> bool {
        !self.location.is_empty() && !self.is_paused
    }

    /// Checks everything that does not need a library for locations or keys.
    pub fn check(&self) -> Result<(), BackupRejection> {
        let invalid = |what: &str| Err(BackupRejection::Invalid { what: what.into() });
        if self.location.is_empty() {
            return Ok(());
        }
        if self.location.len() > LOCATION_BYTES_MAX {
            return invalid("the location of the backups is too long");
        }
        if self.recipients.is_empty() {
            return invalid(
                "backups need a public key: create a key pair with `meridian backup keygen FILE`, and keep the file offline",
            );
        }
        if self.recipients.len() > RECIPIENTS_MAX {
            return invalid("there are too many public keys; at most 16 are supported");
        }
        if self.full_at_minute >= DAY_MINUTES {
            return invalid("the time of the full backup must be before 24:00");
        }
        let Retention { log_days, daily, weekly, monthly, yearly } = self.retention;
        if log_days == 0 {
            return invalid("the log must be kept for at least one day");
        }
        if [log_days, daily, weekly, monthly, yearly].iter().any(|count| *count > KEPT_MAX) {
            return invalid("a number of the retention is too large; at most 3660 is supported");
        }
        Ok(())
    }
}

encoding! {
    struct Setting { location, recipients, has_cluster_key, full_at_minute, retention, is_paused }
    struct Retention { log_days, daily, weekly, monthly, yearly }
}

impl StoredRow for Setting {}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use proptest::prelude::*;

    use super::*;

    fn setting() -> Setting {
        Setting {
            location: "s3://b?region=r".into(),
            recipients: vec!["age1a".into(), "age1b".into()],
            has_cluster_key: true,
            full_at_minute: 150,
            retention: Retention::default(),
            is_paused: false,
        }
    }

    /// Rows of this format exist in clusters: the sample must never change.
    #[test]
    fn the_row_has_the_format_of_version_1() {
        let sample =
            b"\x01\x0fs3://b?region=r\x02\x05age1a\x05age1b\x01\x96\x01\x07\x07\x05\x0c\x07\x00";
        assert_eq!(setting().encode(), &sample[..]);
        assert_eq!(Setting::decode(sample).unwrap(), setting());
        assert_eq!(Setting::decode(&sample[..sample.len() - 1]), None);
        assert_eq!(Setting::decode(&[&sample[..], b"\0"].concat()), None);
        assert_eq!(Setting::decode(&[&b"\x02"[..], &sample[1..]].concat()), None);
    }

    #[test]
    fn impossible_settings_are_rejected() {
        setting().check().unwrap();
        Setting::default().check().unwrap();
        let changes: [fn(&mut Setting); 5] = [
            |setting| setting.recipients.clear(),
            |setting| setting.full_at_minute = DAY_MINUTES,
            |setting| setting.retention.log_days = 0,
            |setting| setting.retention.yearly = KEPT_MAX + 1,
            |setting| setting.location = "x".repeat(LOCATION_BYTES_MAX + 1).into(),
        ];
        for change in changes {
            let mut changed = setting();
            change(&mut changed);
            assert!(changed.check().is_err(), "{changed:?}");
        }
    }

    #[test]
    fn backups_have_up_to_16_public_keys() {
        let check = |count: usize| {
            let recipients = (0..count).map(|n| format!("age1{n}").into()).collect();
            Setting { recipients, ..setting() }.check()
        };
        check(16).unwrap();
        let rejection = check(17).unwrap_err();
        assert!(rejection.to_string().contains("at most 16 "), "{rejection}");
    }

    proptest! {
        #[test]
        fn any_value_is_decoded_without_a_panic(value in prop::collection::vec(any::<u8>(), 0..80)) {
            if let Some(setting) = Setting::decode(&value) {
                prop_assert_eq!(setting.encode(), value);
            }
        }
    }
}
