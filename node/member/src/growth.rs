//! How fast the data and the audit trails of this member grow, and when that fills the quota or the disk.
//!
//! The rate is the average of the last day, or of the time since the first minutes of the member. What a retention removes again does not grow
//! for ever, so it only counts if the writes of one retention do not fit.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use meridian_storage::audit::Trail;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::old_versions::reach::Reach;
use crate::shortage::{self, Shortage};

const WINDOW: Duration = Duration::from_hours(24);
/// The distance between the samples that are kept.
const STEP: Duration = Duration::from_mins(15);
/// A shorter time says nothing about the future.
const MEASURED_MIN: Duration = Duration::from_secs(10);
/// Nobody needs a warning about a later day.
const HORIZON: Duration = Duration::from_hours(24 * 365);
/// A forecast reaches at most so many times as far as was measured. Otherwise the few writes that set up a cluster would fill it.
const EXTRAPOLATION_MAX: u32 = 20_000;
/// The size of an audit record of a put, for trails that were not measured yet.
const RECORD_BYTES: u64 = 200;
/// The hash of a record, which stays when its body is pruned.
const HASH_BYTES: u64 = 32;

/// What becomes full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Space {
    /// `--quota-backend-bytes`, by keys and their old versions.
    Quota,
    /// The same if old versions give way, by the data that does not.
    QuotaByLastingData,
    /// The disk, by the audit trails.
    Disk,
}

/// When a space is full at the present rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Full {
    pub space: Space,
    pub after: Duration,
    pub bytes_per_day: u64,
}

/// The use of a space at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Sample {
    /// The time since the first sample.
    pub at: Duration,
    /// All bytes.
    pub total: u64,
    /// The part of them that no retention removes.
    pub lasting: u64,
}

/// The samples of one space.
#[derive(Debug, Default)]
pub struct Series {
    samples: VecDeque<Sample>,
    /// The highest values since the space was last emptied.
    peak: Sample,
}

impl Series {
    /// Adds a sample, and returns when `free` more bytes are used. `retention` is the time for which the bytes stay that are not lasting.
    pub fn add(
        &mut self,
        space: Space,
        now: Sample,
        free: u64,
        retention: Duration,
    ) -> Option<Full> {
        self.forget_removed(now, |sample| &mut sample.total);
        self.forget_removed(now, |sample| &mut sample.lasting);
        self.keep(now);
        while self.samples.front().is_some_and(|first| now.at > first.at + WINDOW) {
            self.samples.pop_front();
        }
        let first = self.samples.front()?;
        let measured = now.at.checked_sub(first.at).filter(|time| *time >= MEASURED_MIN)?;
        let full = |before: u64, now: u64, within: Duration| {
            let rate = now.saturating_sub(before) as f64 / measured.as_secs_f64();
            // Without growth, the quotient is no duration.
            let after = Duration::try_from_secs_f64(free as f64 / rate).ok()?;
            let bytes_per_day = (rate * WINDOW.as_secs_f64()) as u64;
            (after < within.min(measured * EXTRAPOLATION_MAX)).then_some(Full {
                space,
                after,
                bytes_per_day,
            })
        };

        // What a retention will remove is part of the way to the steady state, also after a restart.
        let growth = now.total.saturating_sub(first.total) as f64;
        let passing = now.total.saturating_sub(now.lasting) as f64;
        let covered = Duration::try_from_secs_f64(measured.as_secs_f64() * passing / growth);
        full(first.total, now.total, retention.saturating_sub(covered.unwrap_or_default()))
            .or_else(|| full(first.lasting, now.lasting, HORIZON))
    }

    /// Keeps a sample if one is due. During the first step they follow at doubling times, and only
    /// the last two stay, so that the first fill of a store does not count for a day.
    fn keep(&mut self, now: Sample) {
        let is_young = now.at < STEP;
        let pause = |last: &Sample| if is_young { last.at.max(MEASURED_MIN) } else { STEP };
        if self.samples.back().is_none_or(|last| now.at >= last.at + pause(last)) {
            self.samples.push_back(now);
        }
        if is_young && self.samples.len() > 2 {
            self.samples.pop_front();
        }
    }

    /// When most of the bytes were removed, growth counts from the rest. The samples keep their
    /// times, because the first seconds after each regular compaction would look like a trend.
    fn forget_removed(&mut self, mut now: Sample, bytes: fn(&mut Sample) -> &mut u64) {
        let (now, peak) = (*bytes(&mut now), bytes(&mut self.peak));
        if now >= *peak / 2 {
            *peak = now.max(*peak);
            return;
        }
        *peak = now;
        for sample in &mut self.samples {
            *bytes(sample) = now;
        }
    }
}

/// What a measurement of the quotas leaves for the next one.
#[derive(Debug, Default)]
pub struct QuotaMeter {
    pub series: Series,
    pub shortages: shortage::Search,
    /// The time of the first sample.
    pub began: Option<Instant>,
    /// Until then, the last results stay in use.
    pub rests_until: Option<Instant>,
}

/// The results of the last measurement.
#[derive(Debug, Default)]
pub struct Growth {
    pub quota_meter: Mutex<QuotaMeter>,
    pub full_quota: Mutex<Option<Full>>,
    pub full_disk: Mutex<Option<Full>>,
    /// The quotas that are almost used up: that of the store, and then the fullest tenants first.
    pub shortages: Mutex<Vec<Shortage>>,
    /// How far the history of keys reaches; `None` before the first measurement.
    pub reach: Mutex<Option<Reach>>,
    /// The average size of the newest records of each trail.
    record_bytes: Mutex<HashMap<TenantId, u64>>,
}

impl Growth {
    /// The space that is full first; `None` if nothing grows.
    pub fn full(&self) -> Option<Full> {
        let quota = *self.full_quota.lock();
        quota.into_iter().chain(*self.full_disk.lock()).min_by_key(|full| full.after)
    }

    pub fn set_record_bytes(&self, averages: HashMap<TenantId, u64>) {
        *self.record_bytes.lock() = averages;
    }

    /// An estimate of the size of a trail. The exact one would need all its records.
    pub fn trail_bytes(&self, trail: &Trail) -> u64 {
        let each = self.record_bytes.lock().get(&trail.tenant()).copied().unwrap_or(RECORD_BYTES);
        let bodies = trail.size().saturating_sub(trail.oldest_body());
        bodies.saturating_mul(each).saturating_add(hash_bytes(trail))
    }
}

/// What pruning frees of a record in a part, where it is compressed to about two fifths and its
/// hash is not stored.
pub fn sealed_body_bytes(record_bytes: u64) -> u64 {
    (record_bytes * 2 / 5).saturating_sub(HASH_BYTES)
}

/// The part of a trail that stays when its records are pruned.
pub fn hash_bytes(trail: &Trail) -> u64 {
    trail.size().saturating_mul(HASH_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_hours(1);

    /// The forecast after some hours. `bytes` gives the total and the lasting bytes in each of them.
    fn after(hours: u32, retention: Duration, bytes: impl Fn(u64) -> (u64, u64)) -> Option<u64> {
        let mut series = Series::default();
        let mut last = None;
        for hour in 0..=hours {
            let (total, lasting) = bytes(hour.into());
            let sample = Sample { at: HOUR * hour, total, lasting };
            last = series.add(Space::Quota, sample, 360_000, retention);
        }
        last.map(|full| full.after.as_secs() / HOUR.as_secs())
    }

    #[test]
    fn steady_growth_uses_up_the_free_space() {
        assert_eq!(after(5, Duration::ZERO, |hour| (3_600 * hour, 3_600 * hour)), Some(100));
        assert_eq!(after(0, Duration::ZERO, |_| (1, 1)), None);
        assert_eq!(after(5, Duration::ZERO, |_| (1, 1)), None);
        assert_eq!(after(5, Duration::ZERO, |hour| (9 - hour, 9 - hour)), None);
    }

    #[test]
    fn old_versions_count_only_if_their_retention_is_too_long() {
        assert_eq!(after(5, HOUR * 72, |hour| (3_600 * hour, 0)), None);
        assert_eq!(after(5, HOUR * 200, |hour| (3_600 * hour, 0)), Some(100));
        assert_eq!(after(5, HOUR * 72, |hour| (3_600 * hour, 1_800 * hour)), Some(200));
    }

    #[test]
    fn a_history_that_is_almost_as_long_as_its_retention_fills_nothing() {
        let after_a_restart = |kept: u64| after(5, HOUR * 200, |hour| (3_600 * (kept + hour), 0));
        assert_eq!(after_a_restart(190), None);
        assert_eq!(after_a_restart(50), Some(100));
    }

    #[test]
    fn a_few_writes_in_a_short_time_are_no_trend() {
        let after_a_minute = |bytes| {
            let mut series = Series::default();
            series.add(Space::Quota, Sample::default(), 1 << 30, Duration::ZERO);
            let sample = Sample { at: Duration::from_mins(1), total: bytes, lasting: bytes };
            series.add(Space::Quota, sample, 1 << 30, Duration::ZERO)
        };
        assert_eq!(after_a_minute(5_000), None);
        assert!(after_a_minute(150_000).is_some());
    }

    #[test]
    fn the_first_fill_is_no_trend() {
        let after_100_seconds = |bytes: fn(u64) -> u64| {
            let mut series = Series::default();
            let forecasts = (0..=100).step_by(5).map(|seconds| {
                let (at, total) = (Duration::from_secs(seconds), bytes(seconds));
                let sample = Sample { at, total, lasting: total };
                series.add(Space::Quota, sample, 1 << 20, Duration::ZERO)
            });
            forecasts.collect::<Vec<_>>().pop().flatten()
        };
        assert_eq!(after_100_seconds(|seconds| seconds.min(15) * 10_000), None);
        assert!(after_100_seconds(|seconds| seconds * 10_000).is_some());
    }

    #[test]
    fn only_new_growth_counts_after_the_store_was_emptied() {
        let bytes =
            |hour: u64| [0, 900_000, 9_000, 9_000, 45_000].map(|it| (it, it))[hour as usize];
        let forecasts = [1, 2, 3, 4].map(|hours| after(hours, Duration::ZERO, bytes));
        assert_eq!(forecasts, [Some(0), None, None, Some(40)]);
    }

    #[test]
    fn an_import_is_forgotten_after_a_day() {
        let import = |hour| if hour == 0 { (0, 0) } else { (90_000, 90_000) };
        assert!(after(24, Duration::ZERO, import).is_some());
        assert_eq!(after(25, Duration::ZERO, import), None);
    }
}
