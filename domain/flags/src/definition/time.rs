//! Times in definitions, as text in the formats of RFC 3339.

use std::fmt;
use std::str::FromStr;

use chrono::{DateTime, Datelike as _, NaiveDate, SecondsFormat, Utc};
use serde::{Deserialize, Serialize};

/// A point in time, for example `2026-12-01T08:00:00Z`. Fractions of a second are dropped: flagd's clients know only
/// whole seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Timestamp {
    /// Seconds since 1970-01-01T00:00:00Z.
    pub unix_s: i64,
}

impl FromStr for Timestamp {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let time = DateTime::parse_from_rfc3339(text).map_err(|_| not_a_time(text))?;
        Ok(Self { unix_s: time.timestamp() })
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match DateTime::from_timestamp(self.unix_s, 0) {
            Some(time) => write!(f, "{}", time.format("%Y-%m-%dT%H:%M:%SZ")),
            None => write!(f, "{} s after 1970", self.unix_s),
        }
    }
}

impl TryFrom<String> for Timestamp {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Timestamp> for String {
    fn from(time: Timestamp) -> Self {
        time.to_string()
    }
}

/// A point in time with milliseconds, with which attributes are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Instant(DateTime<Utc>);

impl Instant {
    /// None outside the years 0 to 9999, which RFC 3339 can write.
    pub fn from_unix_ms(unix_ms: i64) -> Option<Self> {
        let time = DateTime::from_timestamp_millis(unix_ms);
        time.filter(|time| (0..=9999).contains(&time.year())).map(Self)
    }

    /// Reads the format of RFC 3339, and drops fractions of a millisecond.
    pub fn parse(text: &str) -> Option<Self> {
        Self::from_unix_ms(DateTime::parse_from_rfc3339(text).ok()?.timestamp_millis())
    }

    /// Milliseconds since 1970-01-01T00:00:00Z.
    pub(crate) fn unix_ms(self) -> f64 {
        self.0.timestamp_millis() as f64
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_rfc3339_opts(SecondsFormat::AutoSi, true))
    }
}

impl TryFrom<String> for Instant {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        Self::parse(&text).ok_or_else(|| not_a_time(&text))
    }
}

impl From<Instant> for String {
    fn from(time: Instant) -> Self {
        time.to_string()
    }
}

fn not_a_time(text: &str) -> String {
    format!("`{text}` is not a time; write it as 2026-12-01T08:00:00Z or with an offset")
}

/// A day in UTC, for example `2026-12-01`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Day(NaiveDate);

impl Day {
    /// Whether this whole day is before a time.
    pub fn is_before(self, now: Timestamp) -> bool {
        DateTime::from_timestamp(now.unix_s, 0).is_some_and(|now| self.0 < now.date_naive())
    }
}

impl FromStr for Day {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        text.parse()
            .map(Self)
            .map_err(|_| format!("`{text}` is not a date; write it as 2026-12-01"))
    }
}

impl fmt::Display for Day {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

impl TryFrom<String> for Day {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Day> for String {
    fn from(day: Day) -> Self {
        day.to_string()
    }
}
