//! Time zones and times of the day.

use chrono::{DateTime, Datelike as _, Month, NaiveDateTime, Timelike as _, Utc, Weekday};
use chrono_tz::Tz;
use meridian_core::text::excerpt;
use serde::Deserialize;
use serde_json::Value as Json;

/// The local time in a time zone.
pub(crate) fn local(zone: Tz, unix_ms: u64) -> NaiveDateTime {
    utc(unix_ms).with_timezone(&zone).naive_local()
}

pub(crate) fn utc(unix_ms: u64) -> DateTime<Utc> {
    let unix_ms = i64::try_from(unix_ms).unwrap_or(i64::MAX);
    DateTime::from_timestamp_millis(unix_ms).unwrap_or_default()
}

/// The time at which clocks in a zone show a local time. If they are set forward over it, the time after the gap.
pub(crate) fn unix_ms(zone: Tz, local: NaiveDateTime) -> u64 {
    let found = (0..=4).find_map(|half_hours| {
        let local = local + chrono::TimeDelta::minutes(30 * half_hours);
        local.and_local_timezone(zone).earliest()
    });
    let unix_ms = found.map_or(local.and_utc().timestamp_millis(), |time| time.timestamp_millis());
    u64::try_from(unix_ms).unwrap_or(0)
}

pub(crate) fn zone(name: Option<&str>) -> Result<Tz, String> {
    let name = name.unwrap_or("UTC");
    let shown = excerpt(name);
    name.parse().map_err(|_| format!("{shown:?} is not a time zone such as Europe/Berlin"))
}

/// A named interval, in the form of Alertmanager.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimeInterval {
    pub name: Box<str>,
    /// A time belongs to the interval if it is in one of them.
    periods: Vec<Period>,
}

/// Times that meet all of its conditions. An empty list is no condition.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Period {
    /// The first and the last day, as days since Monday.
    weekdays: Vec<(i32, i32)>,
    /// Negative days count from the end of the month.
    days_of_month: Vec<(i32, i32)>,
    months: Vec<(i32, i32)>,
    years: Vec<(i32, i32)>,
    /// The first and the last minute of the day; the last one is excluded.
    minutes: Vec<(u32, u32)>,
    zone: Tz,
}

#[derive(Deserialize)]
pub(crate) struct TimeIntervalDocument {
    pub name: Box<str>,
    /// The form of Alertmanager: several periods. The fields of a single one can also be beside the name.
    time_intervals: Option<Vec<PeriodDocument>>,
    #[serde(flatten)]
    period: PeriodDocument,
}

#[derive(Deserialize)]
struct PeriodDocument {
    #[serde(default)]
    weekdays: Vec<Json>,
    #[serde(default)]
    days_of_month: Vec<Json>,
    #[serde(default)]
    months: Vec<Json>,
    #[serde(default)]
    years: Vec<Json>,
    #[serde(default)]
    times: Vec<TimesDocument>,
    location: Option<String>,
}

#[derive(Deserialize)]
struct TimesDocument {
    start_time: String,
    end_time: String,
}

fn weekday(name: &str) -> Result<i32, String> {
    let day: Result<Weekday, _> = name.parse();
    day.map(|day| day.num_days_from_monday() as i32)
        .map_err(|_| format!("{name:?} is not a day such as monday"))
}

fn month(name: &str) -> Result<i32, String> {
    let invalid = || format!("{name:?} is not a month such as january or 1");
    let number = name.parse().ok().filter(|number| (1..=12).contains(number));
    let named = || name.parse().ok().map(|month: Month| month.number_from_month() as i32);
    number.or_else(named).ok_or_else(invalid)
}

fn day_of_month(text: &str) -> Result<i32, String> {
    let day: Option<i32> = text.parse().ok();
    let day = day.filter(|day| (1..=31).contains(&day.abs()));
    day.ok_or_else(|| format!("{text:?} is not a day of a month, such as 1 or -1 for the last one"))
}

fn year(text: &str) -> Result<i32, String> {
    text.parse().map_err(|_| format!("{text:?} is not a year"))
}

/// Parses ranges such as `monday:friday`, or single values.
fn ranges(
    documents: &[Json],
    parse: fn(&str) -> Result<i32, String>,
) -> Result<Vec<(i32, i32)>, String> {
    let ranges = documents.iter().map(|document| {
        let text = document.as_str().map_or_else(|| document.to_string(), str::to_lowercase);
        let (first, last) = text.split_once(':').unwrap_or((&text, &text));
        Ok((parse(first.trim())?, parse(last.trim())?))
    });
    ranges.collect()
}

/// The first and the last minute of an interval within a day.
fn minutes(times: &TimesDocument) -> Result<(u32, u32), String> {
    let (start, end) = (minute(&times.start_time)?, minute(&times.end_time)?);
    if start >= end {
        return Err(format!(
            "the time from {} to {} must end on the same day; use one until 24:00 and one from 00:00",
            times.start_time, times.end_time
        ));
    }
    Ok((start, end))
}

fn minute(text: &str) -> Result<u32, String> {
    let parts = text.split_once(':');
    let parts = parts.and_then(|(hour, minute)| Some((hour.parse().ok()?, minute.parse().ok()?)));
    parts
        .filter(|(hour, minute)| *hour < 24 && *minute < 60 || (*hour, *minute) == (24, 0))
        .map(|(hour, minute): (u32, u32)| hour * 60 + minute)
        .ok_or_else(|| format!("{text:?} is not a time such as 08:30"))
}

impl TimeInterval {
    pub(crate) fn parse(document: TimeIntervalDocument) -> Result<Self, String> {
        let TimeIntervalDocument { name, time_intervals, period } = document;
        let periods = time_intervals.unwrap_or_else(|| vec![period]);
        let periods = periods.iter().map(Period::parse).collect::<Result<_, _>>();
        let periods = periods.map_err(|problem| format!("time interval {name}: {problem}"))?;
        Ok(Self { name, periods })
    }

    pub fn contains(&self, unix_ms: u64) -> bool {
        self.periods.iter().any(|period| period.contains(unix_ms))
    }
}

impl Period {
    fn parse(document: &PeriodDocument) -> Result<Self, String> {
        Ok(Self {
            weekdays: ranges(&document.weekdays, weekday)?,
            days_of_month: ranges(&document.days_of_month, day_of_month)?,
            months: ranges(&document.months, month)?,
            years: ranges(&document.years, year)?,
            minutes: document.times.iter().map(minutes).collect::<Result<_, String>>()?,
            zone: zone(document.location.as_deref())?,
        })
    }

    fn contains(&self, unix_ms: u64) -> bool {
        let local = local(self.zone, unix_ms);
        let minute = local.hour() * 60 + local.minute();
        let (weekday, month) = (local.weekday().num_days_from_monday(), local.month());
        let days = i32::from(local.num_days_in_month());
        let from_start = |day: i32| if day < 0 { days + 1 + day } else { day };
        let is_day = |(first, last): &(i32, i32)| {
            (from_start(*first)..=from_start(*last)).contains(&(local.day() as i32))
        };
        let is_minute = |(start, end): &(u32, u32)| (*start..*end).contains(&minute);
        is_in(&self.weekdays, weekday as i32)
            && (self.days_of_month.is_empty() || self.days_of_month.iter().any(is_day))
            && is_in(&self.months, month as i32)
            && is_in(&self.years, local.year())
            && (self.minutes.is_empty() || self.minutes.iter().any(is_minute))
    }
}

/// Whether a value is in one of the ranges, or there are none.
fn is_in(ranges: &[(i32, i32)], value: i32) -> bool {
    let contains = |(first, last): &(i32, i32)| {
        if first <= last {
            (*first..=*last).contains(&value)
        } else {
            // From Saturday to Monday, for example.
            value >= *first || value <= *last
        }
    };
    ranges.is_empty() || ranges.iter().any(contains)
}

/// Monday to Friday, 9:00 to 17:00.
pub(crate) fn is_business_hour(zone: Tz, unix_ms: u64) -> bool {
    let local = local(zone, unix_ms);
    local.weekday().num_days_from_monday() < 5 && (9..17).contains(&local.hour())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn at(text: &str) -> u64 {
        let time = DateTime::parse_from_rfc3339(text).unwrap();
        time.timestamp_millis().try_into().unwrap()
    }

    #[test]
    fn an_interval_follows_the_clocks_of_its_time_zone() {
        let document = r#"{"name": "night", "weekdays": ["saturday:monday"],
            "times": [{"start_time": "22:00", "end_time": "24:00"}], "location": "Europe/Berlin"}"#;
        let night = TimeInterval::parse(serde_json::from_str(document).unwrap()).unwrap();
        for (time, is_in) in [
            ("2026-07-04T20:00:00Z", true),
            ("2026-07-04T19:59:00Z", false),
            ("2026-12-05T21:30:00Z", true),
            ("2026-12-05T20:30:00Z", false),
            // A Tuesday.
            ("2026-12-08T21:30:00Z", false),
        ] {
            assert_eq!(night.contains(at(time)), is_in, "{time}");
        }
        for wrong in [
            r#"{"name": "a", "weekdays": ["caturday"]}"#,
            r#"{"name": "a", "months": ["13"]}"#,
            r#"{"name": "a", "time_intervals": [{"days_of_month": ["0"]}]}"#,
            r#"{"name": "a", "location": "Europe/Atlantis"}"#,
            r#"{"name": "a", "times": [{"start_time": "25:00", "end_time": "26:00"}]}"#,
            r#"{"name": "a", "times": [{"start_time": "22:00", "end_time": "06:00"}]}"#,
        ] {
            assert!(TimeInterval::parse(serde_json::from_str(wrong).unwrap()).is_err());
        }
    }

    /// An example of Alertmanager's documentation, with a second period.
    #[test]
    fn an_interval_of_alertmanager_has_several_periods() {
        let document = r#"{"name": "quiet", "time_intervals": [
            {"days_of_month": ["-3:-1"], "months": ["february", "12"], "years": [2026, "2028:2030"]},
            {"months": ["may:august"], "weekdays": ["saturday", "sunday"], "location": "America/New_York"}]}"#;
        let quiet = TimeInterval::parse(serde_json::from_str(document).unwrap()).unwrap();
        for (time, is_in) in [
            ("2026-02-26T00:00:00Z", true),
            ("2026-02-25T23:59:00Z", false),
            ("2028-02-26T23:59:00Z", false),
            ("2028-02-29T23:59:00Z", true),
            ("2027-12-31T00:00:00Z", false),
            ("2026-12-29T00:00:00Z", true),
            // It is still Friday in New York.
            ("2026-05-02T03:00:00Z", false),
            ("2026-05-02T04:00:00Z", true),
        ] {
            assert_eq!(quiet.contains(at(time)), is_in, "{time}");
        }
    }

    #[test]
    fn a_local_time_that_clocks_skip_is_the_next_one() {
        let zone = zone(Some("Europe/Berlin")).unwrap();
        let skipped = "2026-03-29T02:30:00".parse().unwrap();
        assert_eq!(unix_ms(zone, skipped), at("2026-03-29T01:00:00Z"));
    }
}
