//! Metrics of backups. Every member has them, also those that write nothing.

use std::sync::LazyLock;
use std::time::Duration;

use prometheus::{IntGauge, register_int_gauge};

use super::ReportedState;

/// The clocks of members differ by less than this, in milliseconds.
pub(super) const FUTURE_MS: u64 = 60_000;

static ENABLED: LazyLock<IntGauge> = LazyLock::new(|| {
    gauge(
        "meridian_backup_enabled",
        "Whether the cluster has a location for backups and is not muted.",
    )
});
static LAG: LazyLock<IntGauge> = LazyLock::new(|| {
    gauge(
        "meridian_backup_archive_lag_seconds",
        "How long the oldest log entry that is not archived has been waiting.",
    )
});
static FULL_AGE: LazyLock<IntGauge> = LazyLock::new(|| {
    gauge(
        "meridian_backup_full_age_seconds",
        "The time since the newest full backup was up to date; without one, the time since backups were enabled.",
    )
});
static VERIFIED_AGE: LazyLock<IntGauge> = LazyLock::new(|| {
    gauge(
        "meridian_backup_verified_age_seconds",
        "The time since a full backup was verified; without one, the time since backups were enabled.",
    )
});

/// Shows that there are no backups.
pub(super) fn disable() {
    for gauge in [&ENABLED, &LAG, &FULL_AGE, &VERIFIED_AGE] {
        gauge.set(0);
    }
}

/// Shows what is known at `now_ms`. Backups have been enabled for `enabled`, or this member has been running that long.
pub(super) fn show(state: &ReportedState, enabled: Duration, now_ms: u64) {
    let progress = state.progress.as_ref();
    let age = |at_ms: Option<u64>| age(at_ms.unwrap_or(0), enabled, now_ms).as_secs() as i64;
    ENABLED.set(1);
    LAG.set((state.lag_ms / 1_000) as i64);
    // While nothing is written, the newest full backup stays up to date.
    FULL_AGE.set(age(progress.map(|own| match own.full_valid_unix_ms {
        0 => own.full_unix_ms,
        valid_ms => valid_ms,
    })));
    VERIFIED_AGE.set(age(progress.map(|progress| progress.verified_unix_ms)));
}

/// The age of something that happened at `at_ms`; zero: never. A time in the future is wrong and says nothing about the age.
fn age(at_ms: u64, enabled: Duration, now_ms: u64) -> Duration {
    let passed = now_ms.saturating_add(FUTURE_MS).checked_sub(at_ms).filter(|_| at_ms > 0);
    passed.map_or(enabled, |passed| Duration::from_millis(passed.saturating_sub(FUTURE_MS)))
}

#[expect(clippy::expect_used, reason = "names are constants of this file, each used once")]
fn gauge(name: &str, help: &str) -> IntGauge {
    register_int_gauge!(name, help).expect("the name is valid and unique")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_in_the_future_is_not_the_age_of_something() {
        let (enabled, hour, now) = (Duration::from_hours(9), 3_600_000, 20_000 * 86_400_000);
        for (what, at, expected) in [
            ("an hour ago", now - hour, Duration::from_hours(1)),
            ("now", now, Duration::ZERO),
            ("a clock that differs a little", now + 900, Duration::ZERO),
            ("two days ahead", now + 48 * hour, enabled),
            ("never", 0, enabled),
        ] {
            assert_eq!(age(at, enabled, now), expected, "{what}");
        }
    }
}
