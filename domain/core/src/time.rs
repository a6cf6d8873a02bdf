//! Units of time, and times as text. A time is a number of milliseconds since 1970 in UTC.
//!
//! Deliberately absent: the present time, which callers pass in.

use chrono::{DateTime, SecondsFormat, Utc};

pub const MINUTE_MS: u64 = 60_000;
pub const HOUR_MS: u64 = 60 * MINUTE_MS;
pub const DAY_MS: u64 = 24 * HOUR_MS;

/// The end of the year 9999. RFC 3339 cannot express later times.
const LAST_MS: u64 = 253_402_300_799_999;

/// A time such as `2026-01-31T12:00:00Z`, at most the end of the year 9999.
pub fn rfc3339(unix_ms: u64) -> String {
    utc(unix_ms).to_rfc3339_opts(SecondsFormat::Secs, true)
}

/// A time such as `2026-01-31T12:00:00.250Z`, at most the end of the year 9999.
pub fn rfc3339_millis(unix_ms: u64) -> String {
    utc(unix_ms).to_rfc3339_opts(SecondsFormat::Millis, true)
}

/// The date and time of day, at most the end of the year 9999.
pub fn utc(unix_ms: u64) -> DateTime<Utc> {
    DateTime::from_timestamp_millis(unix_ms.min(LAST_MS).cast_signed()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_time_can_be_formatted() {
        let unix_ms = DAY_MS + 2 * HOUR_MS + 3 * MINUTE_MS + 4_999;
        assert_eq!(rfc3339(unix_ms), "1970-01-02T02:03:04Z");
        assert_eq!(rfc3339_millis(unix_ms), "1970-01-02T02:03:04.999Z");
        assert_eq!(rfc3339_millis(u64::MAX), "9999-12-31T23:59:59.999Z");
    }
}
