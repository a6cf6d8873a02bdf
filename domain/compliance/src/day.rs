//! Days, in UTC.

use std::fmt;

use chrono::{DateTime, NaiveDate};
use meridian_core::codec::{Encoding, Reader, Writer};
use meridian_core::time::DAY_MS;

/// The number of days since 1970-01-01.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Day(pub u32);

impl Day {
    /// The day of a time in milliseconds since 1970-01-01T00:00:00Z.
    pub fn of(unix_ms: u64) -> Self {
        Self(u32::try_from(unix_ms / DAY_MS).unwrap_or(u32::MAX))
    }

    /// Parses `YYYY-MM-DD`.
    pub fn parse(text: &str) -> Option<Self> {
        let date = NaiveDate::parse_from_str(text, "%Y-%m-%d").ok()?;
        let start = date.and_hms_opt(0, 0, 0)?.and_utc().timestamp();
        let parsed = Self(u32::try_from(start / 86_400).ok().filter(|_| start >= 0)?);
        // Accepts exactly one text for each day.
        (parsed.to_string() == text).then_some(parsed)
    }

    /// The first moment, in milliseconds since 1970-01-01T00:00:00Z.
    pub fn start_ms(self) -> u64 {
        u64::from(self.0) * DAY_MS
    }

    /// The number of days since an earlier day; zero if it is later.
    pub fn since(self, earlier: Self) -> u32 {
        self.0.saturating_sub(earlier.0)
    }

    #[must_use]
    pub fn plus(self, days: u32) -> Self {
        Self(self.0.saturating_add(days))
    }
}

/// The days that a report is about, with the first and the last one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Period {
    pub from: Day,
    pub until: Day,
}

impl Period {
    /// The 365 days that end with a day.
    pub fn year_until(until: Day) -> Self {
        Self { from: Day(until.0.saturating_sub(364)), until }
    }

    pub fn contains(self, day: Day) -> bool {
        self.from <= day && day <= self.until
    }
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} to {}", self.from, self.until)
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let start = DateTime::from_timestamp(i64::from(self.0) * 86_400, 0);
        write!(f, "{}", start.unwrap_or_default().format("%Y-%m-%d"))
    }
}

impl Encoding for Day {
    fn write(&self, row: &mut Writer) {
        self.0.write(row);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Encoding::read(row).map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_day_has_one_text() {
        let day = Day::of(1_798_761_599_999);
        assert_eq!(day.to_string(), "2026-12-31");
        assert_eq!(Day::parse("2026-12-31"), Some(day));
        assert_eq!(day.plus(1).to_string(), "2027-01-01");
        for wrong in ["", "2026-12-32", "2026-2-01", "31.12.2026", "1969-12-31", "2026-12-31T00:00"]
        {
            assert_eq!(Day::parse(wrong), None, "{wrong}");
        }
    }
}
