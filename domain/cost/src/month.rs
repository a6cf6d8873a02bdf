//! Months of the calendar in UTC.

use chrono::{Datelike as _, NaiveDate};
use meridian_core::time::DAY_MS;

/// A month of the calendar in UTC. Ordered by time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Month {
    year: u16,
    /// 1 to 12.
    month: u8,
}

impl Month {
    /// Parses a text such as `2026-12`.
    pub fn parse(text: &str) -> Option<Self> {
        let (year, month) = text.split_once('-')?;
        let is_valid = year.len() == 4 && month.len() == 2;
        let is_number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let (year, month) = (is_valid && is_number(year) && is_number(month))
            .then(|| Some((year.parse().ok()?, month.parse().ok()?)))??;
        ((1970..=9998).contains(&year) && (1..=12).contains(&month)).then_some(Self { year, month })
    }

    /// The month of a time in milliseconds since 1970.
    pub fn at(unix_ms: u64) -> Self {
        let days = i32::try_from(unix_ms / DAY_MS).unwrap_or(i32::MAX);
        let date = NaiveDate::from_epoch_days(days).unwrap_or_default();
        Self { year: date.year().clamp(1970, 9998) as u16, month: date.month() as u8 }
    }

    #[must_use]
    pub fn next(self) -> Self {
        match self.month {
            12 => Self { year: self.year + 1, month: 1 },
            month => Self { month: month + 1, ..self },
        }
    }

    /// The first day, as a number of days since 1970.
    pub fn first_day(self) -> u32 {
        day(i32::from(self.year), u32::from(self.month), 1).unwrap_or(0)
    }

    /// The days of the month, as numbers since 1970.
    pub fn days(self) -> std::ops::Range<u32> {
        self.first_day()..self.next().first_day()
    }

    /// The first millisecond, and that after the last one.
    pub fn span_ms(self) -> (u64, u64) {
        let std::ops::Range { start, end } = self.days();
        (u64::from(start) * DAY_MS, u64::from(end) * DAY_MS)
    }

    /// A number for keys, which increases with time.
    pub fn number(self) -> u32 {
        u32::from(self.year) * 12 + u32::from(self.month) - 1
    }

    /// The month with a [number](Self::number).
    pub fn numbered(number: u32) -> Self {
        Self { year: (number / 12).clamp(1970, 9998) as u16, month: (number % 12) as u8 + 1 }
    }
}

impl std::fmt::Display for Month {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:04}-{:02}", self.year, self.month)
    }
}

fn day(year: i32, month: u32, day: u32) -> Option<u32> {
    u32::try_from(NaiveDate::from_ymd_opt(year, month, day)?.to_epoch_days()).ok()
}

/// Parses a date such as `2026-12-24` to a number of days since 1970.
pub fn parse_day(text: &str) -> Option<u32> {
    let is_date =
        text.len() == 10 && text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'-');
    let date = is_date.then(|| NaiveDate::parse_from_str(text, "%Y-%m-%d").ok())??;
    u32::try_from(date.to_epoch_days()).ok()
}

/// The date of a day, such as `2026-12-24`.
pub fn date(day: u32) -> String {
    let date = i32::try_from(day).ok().and_then(NaiveDate::from_epoch_days);
    date.unwrap_or_default().to_string()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn a_month_has_the_days_of_the_calendar() {
        let december = Month::parse("2026-12").unwrap();
        assert_eq!(december.days().len(), 31);
        assert_eq!(december.next().to_string(), "2027-01");
        assert_eq!(Month::parse("2028-02").unwrap().days().len(), 29);
        let (start, end) = december.span_ms();
        assert_eq!((Month::at(start), Month::at(end - 1)), (december, december));
        assert_eq!(Month::at(end), december.next());
        assert_eq!(
            (Month::at(0).to_string(), date(december.first_day())),
            ("1970-01".into(), "2026-12-01".into())
        );
        assert_eq!(Month::at(u64::MAX).next().to_string().len(), 7);
        for bad in ["", "2026", "2026-13", "2026-00", "26-12", "2026-1", "+026-12", "2026-12-01"] {
            assert_eq!(Month::parse(bad), None, "{bad:?}");
        }
    }

    #[test]
    fn a_day_is_parsed_exactly() {
        assert_eq!(parse_day("1970-01-02"), Some(1));
        for bad in ["2026-02-30", "2026-2-3", "24.12.2026", ""] {
            assert_eq!(parse_day(bad), None, "{bad:?}");
        }
    }
}
