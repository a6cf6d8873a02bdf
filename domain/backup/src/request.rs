//! The read and the writes of the rows, with their permissions.

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, LeaderWrite, Required};
use meridian_access::setting::SettingRead;
use meridian_core::codec::StoredRow as _;
use meridian_core::level::CLOUD_BUCKETS;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::{Target, on_cluster};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::known::KnownArchive;
use crate::rejection::BackupRejection;
use crate::rows::{
    self, ARCHIVE_KEY, Appointment, REQUEST_KEY, Requested, SETTING_KEY, WRITER_KEY,
};
use crate::setting::{Retention, Setting};

/// The default time of the daily full backup: 02:00 UTC.
const FULL_AT_MINUTE: u32 = 120;

/// Reads [`BackupState`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadState;

/// All rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BackupState {
    pub setting: Setting,
    pub writer: Appointment,
    pub requested: Requested,
    pub archive: KnownArchive,
}

/// A change of the setting. What it does not mention is kept.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    /// The new location; empty: no backups any more.
    pub location: Option<Box<str>>,
    pub recipients: Option<Vec<Box<str>>>,
    pub has_cluster_key: Option<bool>,
    pub full_at_minute: Option<u32>,
    pub retention: Option<Retention>,
    pub is_paused: Option<bool>,
}

/// Requests a full backup or a verification that covers the log up to an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Request {
    Full { index: u64 },
    Verification { index: u64 },
}

/// Forgets requests for positions that the log has not reached; see [`Requested::reached`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Forget {
    /// The row that contains them. If it was replaced meanwhile, the new requests stay.
    pub requested: Requested,
    /// An entry that was applied after the row was read.
    pub applied: u64,
}

/// Appoints the member that writes the backups. Only the leader does this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appoint {
    pub member: u64,
    /// The number of the appointment that this one replaces.
    pub replaces: u64,
}

impl BackupState {
    /// Reads the rows from a view of the tenant `default`.
    pub fn of(view: &dyn View) -> Result<Self, Rejection> {
        Ok(Self {
            setting: rows::read(view, SETTING_KEY, Setting::decode)?.0,
            writer: rows::read(view, WRITER_KEY, Appointment::decode)?.0,
            requested: rows::read(view, REQUEST_KEY, Requested::decode)?.0,
            archive: rows::read(view, ARCHIVE_KEY, KnownArchive::decode)?.0,
        })
    }
}

impl SettingRead for ReadState {
    type Value = BackupState;

    fn permission(&self) -> (Verb, Target) {
        (Verb::BackupCreate, Target::Cluster)
    }

    fn read(&self, view: &dyn View) -> Result<BackupState, Rejection> {
        BackupState::of(view)
    }
}

impl Change {
    /// The setting after the change.
    fn apply(&self, mut setting: Setting) -> Result<Setting, BackupRejection> {
        let changed = self.clone();
        setting.location = changed.location.unwrap_or(setting.location);
        setting.recipients = changed.recipients.unwrap_or(setting.recipients);
        setting.has_cluster_key = changed.has_cluster_key.unwrap_or(setting.has_cluster_key);
        setting.full_at_minute = changed.full_at_minute.unwrap_or(setting.full_at_minute);
        setting.retention = changed.retention.unwrap_or(setting.retention);
        setting.is_paused = changed.is_paused.unwrap_or(setting.is_paused);
        if self.location.is_none() && setting.location.is_empty() {
            return Err(BackupRejection::NotConfigured);
        }
        setting.check()?;
        Ok(setting)
    }
}

impl FeatureWrite for Change {
    fn describe(&self) -> Description {
        let pause = if self.is_paused == Some(true) { "pause" } else { "resume" };
        Description::listing(
            "change automatic backups",
            [
                self.location.is_some().then_some("location"),
                self.recipients.is_some().then_some("recipients"),
                self.has_cluster_key.map(|_| "key of the cluster"),
                self.full_at_minute.map(|_| "time of full backups"),
                self.retention.is_some().then_some("retention"),
                self.is_paused.map(|_| pause),
            ],
        )
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::BackupCreate))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (before, version) =
            rows::read(call.view, SETTING_KEY, |row| Setting::decode(row).map(Some))?;
        // Members can verify the first backups, unless the operator decides otherwise.
        let new =
            Setting { has_cluster_key: true, full_at_minute: FULL_AT_MINUTE, ..Setting::default() };
        let setting = self.apply(before.unwrap_or(new))?;
        if ["gs://", "az://"].iter().any(|scheme| setting.location.starts_with(scheme)) {
            call.view.cluster().require_level(CLOUD_BUCKETS)?;
        }

        let mut txn = rows::write(SETTING_KEY, version, setting.encode());
        let (known, version) = rows::read(call.view, ARCHIVE_KEY, KnownArchive::decode)?;
        // Without a location, the operator may delete the archive.
        if setting.location.is_empty() && known != KnownArchive::default() {
            let forget = rows::write(ARCHIVE_KEY, version, KnownArchive::default().encode());
            txn.compares.extend(forget.compares);
            txn.success.extend(forget.success);
        }
        Ok(txn)
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl FeatureWrite for Request {
    fn describe(&self) -> Description {
        Description::new(match self {
            Self::Full { .. } => "request a full backup",
            Self::Verification { .. } => "request a verification of the backups",
        })
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::BackupCreate))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    /// A member that leaves out entries requests the full backup that must follow.
    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (setting, _) = rows::read(call.view, SETTING_KEY, Setting::decode)?;
        if setting.location.is_empty() {
            return Err(BackupRejection::NotConfigured.into());
        }
        let (mut requested, version) = rows::read(call.view, REQUEST_KEY, Requested::decode)?;
        match *self {
            Self::Full { index } => requested.full = index.max(requested.full),
            Self::Verification { index } => {
                requested.verification = index.max(requested.verification);
            }
        }
        Ok(rows::write(REQUEST_KEY, version, requested.encode()))
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl Forget {
    /// The requests that stay in the row; `None` if it does not change.
    fn remaining(self, row: Requested) -> Option<Requested> {
        (row == self.requested)
            .then(|| row.reached(self.applied))
            .filter(|remaining| *remaining != row)
    }
}

impl FeatureWrite for Forget {
    fn describe(&self) -> Description {
        Description::new("mark requests for backups as done")
    }

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(on_cluster(Verb::BackupCreate))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (requested, version) = rows::read(call.view, REQUEST_KEY, Requested::decode)?;
        let remaining = self.remaining(requested);
        let write = remaining.map(|row| rows::write(REQUEST_KEY, version, row.encode()));
        Ok(write.unwrap_or_default())
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

impl LeaderWrite for Appoint {
    fn describe(&self) -> Description {
        let Self { member, .. } = self;
        Description::new(format!("let member {member:x} write the backups"))
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let (before, version) = rows::read(call.view, WRITER_KEY, Appointment::decode)?;
        if before.number != self.replaces {
            // Another leader was faster.
            return Ok(Txn::default());
        }
        let next = Appointment { member: self.member, number: before.number.saturating_add(1) };
        Ok(rows::write(WRITER_KEY, version, next.encode()))
    }

    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn is_heavy(&self) -> bool {
        false
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn requests_of_an_earlier_log_are_forgotten() {
        let requested = |full, verification| Requested { full, verification };
        assert_eq!(requested(500, 7).reached(60), requested(0, 7));
        assert_eq!(requested(7, 500).reached(60), requested(7, 0));
        assert_eq!(requested(60, 60).reached(60), requested(60, 60));
        assert_eq!(requested(0, 0).reached(0), requested(0, 0));
        let forget = Forget { requested: requested(500, 7), applied: 60 };
        assert_eq!(forget.remaining(requested(500, 7)), Some(requested(0, 7)));
        assert_eq!(forget.remaining(requested(61, 0)), None, "a new request replaced the row");
        let forget = Forget { requested: requested(60, 7), applied: 60 };
        assert_eq!(forget.remaining(requested(60, 7)), None);
    }

    #[test]
    fn omitted_settings_keep_their_value() {
        let first = Change {
            location: Some("/mnt/backups".into()),
            recipients: Some(vec!["age1a".into()]),
            ..Change::default()
        };
        let setting = first.apply(Setting::default()).unwrap();
        let pause = Change { is_paused: Some(true), ..Change::default() };
        let paused = pause.apply(setting.clone()).unwrap();
        assert!(setting.is_active() && !paused.is_active());
        assert_eq!((&*paused.location, paused.recipients.len()), ("/mnt/backups", 1));
        let off = Change { location: Some("".into()), ..Change::default() };
        assert!(!off.apply(setting).unwrap().is_active());
        let error = pause.apply(Setting::default()).unwrap_err();
        assert_eq!(error, BackupRejection::NotConfigured);
    }
}
