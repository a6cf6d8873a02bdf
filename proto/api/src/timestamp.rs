//! Timestamps: RFC 3339, when parsed with or without an offset.
//!
//! ```text
//!   2026-01-31T12:00:00Z   2026-01-31T12:00:00.5+01:00   2026-01-31 12:00 +0100      with an offset
//!   2026-01-31T12:00:00    2026-01-31 12:00                                          without: in the default time zone
//! ```
//!
//! The default time zone is the local one on the command line, and UTC over HTTP.

use chrono::{DateTime, LocalResult, NaiveDateTime, SecondsFormat, TimeZone, Utc};

/// Why a text is not a valid time.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TimestampError {
    /// Not a timestamp.
    #[error("{0:?} is not a time such as 2026-01-31T12:00:00+01:00")]
    Malformed(String),
    /// A local time that exists twice or not at all because of daylight saving time.
    #[error(
        "{0:?} is ambiguous or does not exist in your time zone because of daylight saving time; add the offset, such as +01:00"
    )]
    Ambiguous(String),
}

/// Parses a time from a request, in milliseconds since 1970-01-01T00:00:00Z. A time without an offset is UTC.
pub fn parse_utc(text: &str) -> Result<u64, TimestampError> {
    let (at, _) = parse(text, &Utc)?;
    unix_ms(text, &at)
}

/// Milliseconds since 1970-01-01T00:00:00Z.
pub fn unix_ms<Z: TimeZone>(text: &str, at: &DateTime<Z>) -> Result<u64, TimestampError> {
    u64::try_from(at.timestamp_millis()).map_err(|_| TimestampError::Malformed(text.into()))
}

/// Formats a time in milliseconds since 1970-01-01T00:00:00Z. Times beyond the calendar stay numbers.
pub fn format_utc(unix_ms: u64) -> String {
    let ms = i64::try_from(unix_ms).ok();
    let at = ms.and_then(DateTime::<Utc>::from_timestamp_millis);
    at.map_or_else(|| format!("{unix_ms} ms"), |at| at.to_rfc3339_opts(SecondsFormat::Millis, true))
}

/// Parses a time. The flag says whether the text has an offset.
pub fn parse<Z: TimeZone>(text: &str, zone: &Z) -> Result<(DateTime<Z>, bool), TimestampError> {
    const FORMATS: [&str; 4] =
        ["%Y-%m-%dT%H:%M:%S%.f", "%Y-%m-%dT%H:%M", "%Y-%m-%d %H:%M:%S%.f", "%Y-%m-%d %H:%M"];
    let malformed = || TimestampError::Malformed(text.chars().take(80).collect());
    let plain = text.trim().to_ascii_uppercase();
    // The search starts behind the date, because the date contains dashes.
    let zone_at = plain
        .char_indices()
        .skip("2026-01-31T12:00".len())
        .find_map(|(at, c)| matches!(c, 'Z' | '+' | '-').then_some(at));
    let (local, offset) = match zone_at {
        Some(at) => plain.split_at_checked(at).ok_or_else(malformed)?,
        None => (plain.as_str(), ""),
    };
    let local = local.trim_end();
    let mut forms = FORMATS.iter();
    let local = forms
        .find_map(|form| NaiveDateTime::parse_from_str(local, form).ok())
        .ok_or_else(malformed)?;
    if !offset.is_empty() {
        let whole = format!("{}{offset}", local.format("%Y-%m-%dT%H:%M:%S%.f"));
        let at = DateTime::parse_from_str(&whole, "%Y-%m-%dT%H:%M:%S%.f%#z");
        let at = at.map_err(|_| malformed())?;
        return Ok((at.with_timezone(zone), true));
    }
    match zone.from_local_datetime(&local) {
        LocalResult::Single(at) => Ok((at, false)),
        _ => Err(TimestampError::Ambiguous(text.into())),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use chrono::FixedOffset;

    use super::*;

    #[test]
    fn a_time_has_an_offset_or_that_of_the_zone() {
        let zone = FixedOffset::east_opt(2 * 3600).unwrap();
        for (text, ms, has_offset) in [
            ("1970-01-01T00:00:01Z", 1_000, true),
            ("1970-01-01t00:00:01z", 1_000, true),
            ("1970-01-01T01:00:01.5+01:00", 1_500, true),
            ("1970-01-01T01:00+0100", 0, true),
            ("1970-01-01 01:00:00 +01", 0, true),
            ("1969-12-31T19:00:00-05:00", 0, true),
            ("1970-01-01T02:00:01", 1_000, false),
            ("1970-01-01 02:00", 0, false),
        ] {
            let (at, found_offset) = parse(text, &zone).unwrap();
            assert_eq!((at.timestamp_millis(), found_offset), (ms, has_offset), "{text}");
        }
        for bad in [
            "",
            "x",
            "2026-01-31",
            "2026-13-01T00:00:00Z",
            "2026-01-31T12:00:00+",
            "2026-01-31T12:00:00+99:00",
            "2026-01-31T12:00:00Zx",
            "2026-01-31T12:00:00Ä",
        ] {
            assert!(parse(bad, &zone).is_err(), "{bad}");
        }
        assert_eq!(parse_utc("1970-01-02 00:00:00"), Ok(86_400_000));
        assert!(parse_utc("1969-01-01T00:00:00Z").is_err());
        assert_eq!(format_utc(86_400_001), "1970-01-02T00:00:00.001Z");
        assert_eq!(format_utc(u64::MAX), "18446744073709551615 ms");
    }
}
