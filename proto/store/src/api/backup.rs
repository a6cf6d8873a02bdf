//! Conversions between `meridian.v1.BackupService` and the domain.

use meridian_store::backup::{Retention, Setting};

use super::v1;

/// Converts the setting to its message.
pub fn setting(setting: &Setting) -> v1::BackupSetting {
    let Setting { location, recipients, has_cluster_key, full_at_minute, retention, is_paused } =
        setting;
    v1::BackupSetting {
        location: location.to_string(),
        recipients: recipients.iter().map(ToString::to_string).collect(),
        cluster_key: *has_cluster_key,
        full_at_minute: *full_at_minute,
        retention: Some(v1::BackupRetention {
            log_days: retention.log_days,
            daily: retention.daily,
            weekly: retention.weekly,
            monthly: retention.monthly,
            yearly: retention.yearly,
        }),
        paused: *is_paused,
    }
}

/// Converts a retention from its message.
pub fn retention(retention: &v1::BackupRetention) -> Retention {
    Retention {
        log_days: retention.log_days,
        daily: retention.daily,
        weekly: retention.weekly,
        monthly: retention.monthly,
        yearly: retention.yearly,
    }
}
