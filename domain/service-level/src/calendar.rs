//! Months and periods, in UTC.

use std::fmt;

use chrono::{DateTime, Datelike as _, NaiveDate, Timelike as _, Utc};
use meridian_core::time::{DAY_MS, HOUR_MS};

/// A month, as its number since January 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Month(pub u32);

impl Month {
    pub fn of(unix_ms: u64) -> Self {
        let date = date(unix_ms);
        let years = u32::try_from(date.year() - 1970).unwrap_or(0);
        Self(years * 12 + date.month0())
    }

    /// Parses a month such as `2026-11`.
    pub fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.split_once('-')?;
        if year.len() != 4
            || month.len() != 2
            || !text.bytes().all(|b| b.is_ascii_digit() || b == b'-')
        {
            return None;
        }
        let (year, month): (u32, u32) = (year.parse().ok()?, month.parse().ok()?);
        let is_valid = (1970..=9999).contains(&year) && (1..=12).contains(&month);
        is_valid.then(|| Self((year - 1970) * 12 + month - 1))
    }

    pub fn start_ms(self) -> u64 {
        let year = i32::try_from(1970 + self.0 / 12).unwrap_or(i32::MAX);
        start_of(year, self.0 % 12 + 1)
    }

    pub fn end_ms(self) -> u64 {
        Self(self.0 + 1).start_ms()
    }
}

impl fmt::Display for Month {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:04}-{:02}", 1970 + self.0 / 12, self.0 % 12 + 1)
    }
}

fn date(unix_ms: u64) -> DateTime<Utc> {
    let unix_ms = i64::try_from(unix_ms).unwrap_or(i64::MAX);
    DateTime::from_timestamp_millis(unix_ms).unwrap_or_default()
}

fn start_of(year: i32, month: u32) -> u64 {
    let day = NaiveDate::from_ymd_opt(year, month, 1).and_then(|day| day.and_hms_opt(0, 0, 0));
    let unix_ms = day.map_or(0, |day| day.and_utc().timestamp_millis());
    u64::try_from(unix_ms).unwrap_or(0)
}

/// Parses a time such as `2026-11-05T22:00:00Z`.
pub fn time(text: &str) -> Option<u64> {
    let time = DateTime::parse_from_rfc3339(text).ok()?;
    u64::try_from(time.timestamp_millis()).ok()
}

/// A time for people: `2026-11-05 22:00 UTC`.
pub(crate) fn time_in_words(unix_ms: u64) -> String {
    let (month, at) = (Month::of(unix_ms), date(unix_ms));
    format!("{month}-{:02} {:02}:{:02} UTC", at.day(), at.hour(), at.minute())
}

/// A duration for people, in whole minutes: `2 d 5 min`.
pub fn length_in_words(ms: u64) -> String {
    let parts = [(ms / DAY_MS, "d"), (ms % DAY_MS / HOUR_MS, "h"), (ms % HOUR_MS / 60_000, "min")];
    let parts = parts.into_iter().filter(|(count, _)| *count > 0);
    let parts: Vec<String> = parts.map(|(count, unit)| format!("{count} {unit}")).collect();
    if parts.is_empty() { "0 min".into() } else { parts.join(" ") }
}

/// The period of an error budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Period {
    pub length_ms: u64,
    /// Otherwise it begins with the calendar: a week on Monday, then months, quarters and years.
    pub is_rolling: bool,
}

impl Period {
    /// The start of the period that contains a time.
    pub fn start_ms(self, now_ms: u64) -> u64 {
        if self.is_rolling {
            return now_ms.saturating_sub(self.length_ms);
        }
        let (date, days) = (date(now_ms), self.length_ms / DAY_MS);
        match days {
            0..=6 => now_ms - now_ms % self.length_ms.max(DAY_MS),
            7..=27 => {
                let monday = u64::from(date.weekday().num_days_from_monday());
                (now_ms - now_ms % DAY_MS).saturating_sub(monday * DAY_MS)
            }
            28..=88 => start_of(date.year(), date.month()),
            89..=360 => start_of(date.year(), date.month0() / 3 * 3 + 1),
            _ => start_of(date.year(), 1),
        }
    }

    /// The end of the period of the calendar that contains a time: the start of the next one.
    pub fn end_ms(self, now_ms: u64) -> u64 {
        let start_ms = self.start_ms(now_ms);
        let after_months = |count| Month(Month::of(start_ms).0 + count).start_ms();
        match self.length_ms / DAY_MS {
            0..=6 => start_ms.saturating_add(self.length_ms.max(DAY_MS)),
            7..=27 => start_ms.saturating_add(7 * DAY_MS),
            28..=88 => after_months(1),
            89..=360 => after_months(3),
            _ => after_months(12),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn months_have_their_length() {
        let leap = Month::parse("2028-02").unwrap();
        assert_eq!((leap.end_ms() - leap.start_ms()) / DAY_MS, 29);
        assert_eq!(Month::of(leap.end_ms() - 1), leap);
        assert_eq!(Month::of(leap.end_ms()).to_string(), "2028-03");
        assert_eq!(Month::of(0).to_string(), "1970-01");
        for text in ["", "2026", "2026-13", "2026-00", "26-01", "2026-1", "+026-01", "1969-12"] {
            assert_eq!(Month::parse(text), None, "{text}");
        }
    }

    #[test]
    fn a_period_of_the_calendar_begins_on_its_first_day() {
        // A Thursday.
        let now_ms = time("2026-11-05T22:10:00Z").unwrap();
        for (days, start, end) in [
            (1, "2026-11-05T00:00:00Z", "2026-11-06T00:00:00Z"),
            (7, "2026-11-02T00:00:00Z", "2026-11-09T00:00:00Z"),
            (28, "2026-11-01T00:00:00Z", "2026-12-01T00:00:00Z"),
            (30, "2026-11-01T00:00:00Z", "2026-12-01T00:00:00Z"),
            (90, "2026-10-01T00:00:00Z", "2027-01-01T00:00:00Z"),
            (365, "2026-01-01T00:00:00Z", "2027-01-01T00:00:00Z"),
        ] {
            let period = Period { length_ms: days * DAY_MS, is_rolling: false };
            assert_eq!(period.start_ms(now_ms), time(start).unwrap(), "{days} days");
            assert_eq!(period.end_ms(now_ms), time(end).unwrap(), "{days} days");
        }
        let rolling = Period { length_ms: DAY_MS, is_rolling: true };
        assert_eq!(rolling.start_ms(now_ms), now_ms - DAY_MS);
    }
}
