//! Times as arguments and in the output of the command line.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{Local, NaiveDate, SecondsFormat, Utc};
pub(crate) use meridian_domain::time::rfc3339 as rfc3339_ms;
use meridian_proto::timestamp::{self, TimestampError};
use meridian_runtime::clock::unix_time;

/// Milliseconds since 1970-01-01T00:00:00Z. A time without an offset is in the user's time zone, a date is the beginning of
/// the day, and standard error shows the full time.
pub(crate) fn parse_local(text: &str) -> Result<u64, TimestampError> {
    let midnight = format!("{text}T00:00");
    let whole = if is_date(text) { midnight.as_str() } else { text };
    let (at, has_offset) = timestamp::parse(whole, &Local)?;
    if !has_offset {
        let local = at.to_rfc3339_opts(SecondsFormat::AutoSi, true);
        let utc = at.with_timezone(&Utc).to_rfc3339_opts(SecondsFormat::AutoSi, true);
        if local == utc {
            note!("meridian: {text} is {utc}");
        } else {
            note!("meridian: {text} is {local} ({utc})");
        }
    }
    timestamp::unix_ms(text, &at)
}

/// Whether a text is a date without a time.
pub(crate) fn is_date(text: &str) -> bool {
    NaiveDate::parse_from_str(text, "%Y-%m-%d").is_ok()
}

/// Parses a time in the past: RFC 3339, or a duration before now. The result is in milliseconds since
/// 1970-01-01T00:00:00Z.
pub(crate) fn parse_past(text: &str) -> Result<u64, String> {
    if let Ok(ago) = humantime::parse_duration(text.strip_suffix(" ago").unwrap_or(text)) {
        return Ok(unix_time().saturating_sub(ago).as_millis() as u64);
    }
    parse_local(text).map_err(|error| format!("{error}, or a duration such as 2h"))
}

/// Parses a time in the future: a time as for [`parse_local`], or a duration from now such as `1h` or `in 1h`. The result is in
/// milliseconds since 1970-01-01T00:00:00Z.
pub(crate) fn parse_future(text: &str) -> Result<u64, String> {
    if let Ok(length) = humantime::parse_duration(text.strip_prefix("in ").unwrap_or(text)) {
        let at = SystemTime::now().checked_add(length);
        let since = at.and_then(|at| at.duration_since(SystemTime::UNIX_EPOCH).ok());
        let since = since.ok_or_else(|| format!("{text:?} is too far in the future"))?;
        return Ok(since.as_millis() as u64);
    }
    parse_local(text).map_err(|error| format!("{error}, or a duration from now such as 2h"))
}

/// Parses a positive number of seconds: `30`, or a duration such as `30s` or `5m`.
pub(crate) fn parse_seconds(text: &str) -> Result<u64, String> {
    let whole = |length: Duration| (length.subsec_nanos() == 0).then_some(length.as_secs());
    let seconds = text.parse().ok().or_else(|| whole(humantime::parse_duration(text).ok()?));
    seconds.filter(|seconds| *seconds > 0).ok_or_else(|| {
        "expected a whole number of seconds from 1, or a duration such as 30s or 5m".to_owned()
    })
}

/// A time in RFC 3339, for people and programs.
pub(crate) fn rfc3339(time: SystemTime) -> String {
    let since = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    rfc3339_ms(since.as_millis().try_into().unwrap_or(u64::MAX))
}

/// A duration for people. humantime writes months and years, which are averages: 90 days would be `2months 29days 2h 52m 48s`.
pub(crate) fn duration(duration: Duration) -> String {
    const DAY: u64 = 86_400;
    let days = duration.as_secs() / DAY;
    let rest = duration.saturating_sub(Duration::from_secs(days * DAY));
    let days = match days {
        0 => return humantime::format_duration(rest).to_string(),
        1 => "1day".into(),
        days => format!("{days}days"),
    };
    if rest.is_zero() { days } else { format!("{days} {}", humantime::format_duration(rest)) }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn times_are_absolute_or_relative_to_now() {
        assert_eq!(parse_past("1970-01-01T00:00:01Z"), Ok(1_000));
        assert_eq!(parse_past("1970-01-02 01:00:00+01:00"), Ok(86_400_000));
        let ago = parse_past("1h").unwrap();
        assert!(parse_past("2h ago").unwrap() < ago);
        assert!(parse_past("yesterday").is_err());
        let later = parse_future("1h").unwrap();
        assert!(ago < later && later < parse_future("in 2h").unwrap());
        assert_eq!(parse_future("1970-01-01T00:00:01Z"), Ok(1_000));
        assert!(parse_future("tomorrow").unwrap_err().contains("2h"));
        assert_eq!(parse_local("2026-01-31"), parse_local("2026-01-31T00:00"));
    }

    #[test]
    fn durations_are_shown_in_days_and_can_be_entered_again() {
        for text in ["0s", "90days", "1day 1h", "400days 2m 3s", "500ms"] {
            let parsed = humantime::parse_duration(text).unwrap();
            assert_eq!(duration(parsed), text);
        }
    }
}
