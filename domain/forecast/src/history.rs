//! The history of a metric, in slots of local days.
//!
//! Load follows the clocks of people. So a slot is the same time of the day before and after clocks change: a day with 23 hours has a
//! gap, and the repeated hour of a day with 25 hours has the higher of its values. A gap is not zero.

use chrono::{NaiveDate, TimeDelta, Timelike as _};
use chrono_tz::Tz;
use meridian_core::time::{MINUTE_MS, utc};

/// The length of a slot, in milliseconds.
pub const SLOT_MS: u64 = 30 * MINUTE_MS;
/// The slots of a day.
pub const DAY: usize = 48;

/// Values by slot, oldest first; the first one is the beginning of a day. `None`: there is no value.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    first: NaiveDate,
    pub slots: Vec<Option<f64>>,
}

fn local(zone: Tz, unix_ms: u64) -> (NaiveDate, usize) {
    let local = utc(unix_ms).with_timezone(&zone).naive_local();
    (local.date(), local.time().num_seconds_from_midnight() as usize / 1_800)
}

impl History {
    /// Sorts samples into slots, which keep the highest: pairs of a time in milliseconds since 1970 and a value.
    pub fn new(samples: &[(u64, f64)], zone: Tz) -> Self {
        let placed = samples.iter().filter(|(_, value)| value.is_finite() && *value >= 0.0);
        let placed: Vec<(NaiveDate, usize, f64)> = placed
            .map(|(unix_ms, value)| {
                let (date, slot) = local(zone, *unix_ms);
                (date, slot, *value)
            })
            .collect();
        let Some(first) = placed.iter().map(|(date, ..)| *date).min() else {
            return Self::default();
        };
        let mut slots: Vec<Option<f64>> = vec![];
        for (date, slot, value) in placed {
            let day = usize::try_from((date - first).num_days()).unwrap_or_default();
            let index = day * DAY + slot;
            slots.resize(slots.len().max(index + 1), None);
            if let Some(highest) = slots.get_mut(index) {
                *highest = Some(highest.map_or(value, |highest| highest.max(value)));
            }
        }
        Self { first, slots }
    }

    /// The index of the slot that contains a time. It can be after the end of the history.
    pub fn index(&self, zone: Tz, unix_ms: u64) -> usize {
        let (date, slot) = local(zone, unix_ms);
        usize::try_from((date - self.first).num_days()).unwrap_or_default() * DAY + slot
    }

    /// When a slot begins, in milliseconds since 1970.
    pub fn start_ms(&self, zone: Tz, index: usize) -> u64 {
        let days = TimeDelta::days(i64::try_from(index / DAY).unwrap_or_default());
        let minutes = TimeDelta::minutes(i64::try_from(index % DAY * 30).unwrap_or_default());
        let local = (self.first + days).and_time(chrono::NaiveTime::MIN) + minutes;
        // Clocks may skip this time.
        let found = [0, 30, 60, 90, 120].into_iter().find_map(|more| {
            (local + TimeDelta::minutes(more)).and_local_timezone(zone).earliest()
        });
        let unix_ms = found.map_or(0, |time| time.timestamp_millis());
        u64::try_from(unix_ms).unwrap_or_default()
    }

    /// The number of days with values.
    pub fn days(&self) -> usize {
        let is_known = |day: &[Option<f64>]| day.iter().flatten().count() * 2 > DAY;
        self.slots.chunks(DAY).filter(|day| is_known(day)).count()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn slots_follow_the_clocks_of_people() {
        // Clocks in Berlin were set forward on 2026-03-29 at 01:00 UTC.
        let hour_ms = 3_600_000;
        let midnight = 1_774_566_000_000; // 2026-03-27T00:00 in Berlin
        let samples: Vec<(u64, f64)> =
            (0..4 * 24 * 2).map(|half| (midnight + half * hour_ms / 2, half as f64)).collect();
        let zone = Tz::Europe__Berlin;
        let history = History::new(&samples, zone);
        assert_eq!(history.slots[2 * DAY + 4..2 * DAY + 6], [None, None], "02:00 does not exist");
        for at_ms in [midnight, midnight + 3 * 24 * hour_ms] {
            assert_eq!(history.start_ms(zone, history.index(zone, at_ms)), at_ms);
        }
        let noon = |day: usize| history.slots[day * DAY + 24];
        assert_eq!((noon(0), noon(3)), (Some(24.0), Some(24.0 + 144.0 - 2.0)));
    }

    #[test]
    fn a_gap_is_not_zero() {
        let samples = [(0, 5.0), (3 * SLOT_MS, 7.0), (3 * SLOT_MS + 1, 9.0), (SLOT_MS, f64::NAN)];
        let history = History::new(&samples, Tz::UTC);
        assert_eq!(history.slots, [Some(5.0), None, None, Some(9.0)]);
        assert_eq!(History::new(&[], Tz::UTC).days(), 0);
    }
}
