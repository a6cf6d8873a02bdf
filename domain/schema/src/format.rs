//! Formats for values without a JSON type: durations, quantities, cron expressions.
//!
//! ```text
//!   go-duration   1h30m  250ms  0.25s  7d       as in Go, plus d, w and y as in Prometheus; a unit is required
//!   quantity      500m  2  1.5Gi  10k  1e3      as in Kubernetes: decimal and binary suffixes
//!   cron          30 2 * * 1-5                  five fields; names of days and months are allowed
//! ```
//!
//! Durations are whole nanoseconds. Quantities are floats: exact to 15 digits, which is enough for comparisons.
//! `x-meridian-minimum` and `x-meridian-maximum` are the bounds of both.

use jsonschema::paths::Location;
use jsonschema::{Keyword, ValidationError};
use serde_json::{Map, Value};

use crate::keyword::{FORMATS, MAXIMUM, MINIMUM};

const UNITS: &[(&str, u64)] = &[
    ("ns", 1),
    ("us", 1_000),
    ("µs", 1_000),
    ("ms", 1_000_000),
    ("s", 1_000_000_000),
    ("m", 60_000_000_000),
    ("h", 3_600_000_000_000),
    ("d", 86_400_000_000_000),
    ("w", 604_800_000_000_000),
    ("y", 31_536_000_000_000_000),
];

/// Parses a duration and returns nanoseconds. Returns `None` if it is invalid, negative, or longer than about 580
/// years.
pub fn duration(text: &str) -> Option<u64> {
    if text == "0" {
        return Some(0);
    }
    let mut rest = text;
    let mut whole: u64 = 0;
    while !rest.is_empty() {
        let digits = rest.find(|c: char| !c.is_ascii_digit() && c != '.')?;
        let (number, tail) = rest.split_at_checked(digits)?;
        let unit = tail.find(|c: char| c.is_ascii_digit()).unwrap_or(tail.len());
        let (unit, tail) = tail.split_at_checked(unit)?;
        let (_, unit) = UNITS.iter().find(|(name, _)| *name == unit)?;
        whole = whole.checked_add(part(number, *unit)?)?;
        rest = tail;
    }
    (!text.is_empty()).then_some(whole)
}

/// Multiplies `number`, which has at most 9 decimals, by `unit`.
fn part(number: &str, unit: u64) -> Option<u64> {
    let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
    if whole.is_empty() && decimals.is_empty() || decimals.len() > 9 || decimals.contains('.') {
        return None;
    }
    let whole: u64 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
    let mut nanos = u128::from(whole) * u128::from(unit);
    if !decimals.is_empty() {
        let parts: u64 = decimals.parse().ok()?;
        let scale = 10_u128.pow(u32::try_from(decimals.len()).ok()?);
        nanos += u128::from(parts) * u128::from(unit) / scale;
    }
    u64::try_from(nanos).ok()
}

/// Parses a quantity; `None` if it is invalid.
pub fn quantity(text: &str) -> Option<f64> {
    let digits = text
        .find(|c: char| !c.is_ascii_digit() && !matches!(c, '.' | '+' | '-'))
        .unwrap_or(text.len());
    let (number, suffix) = text.split_at_checked(digits)?;
    let unsigned = number.trim_start_matches(['+', '-']);
    let plain = unsigned.chars().all(|c| c.is_ascii_digit() || c == '.');
    if unsigned.is_empty() || unsigned == "." || !plain || number.len() > unsigned.len() + 1 {
        return None;
    }
    let number: f64 = number.parse().ok()?;
    let factor = match suffix {
        "" => 1.0,
        "n" => 1e-9,
        "u" => 1e-6,
        "m" => 1e-3,
        "k" => 1e3,
        "M" => 1e6,
        "G" => 1e9,
        "T" => 1e12,
        "P" => 1e15,
        "E" => 1e18,
        "Ki" => 1024.0,
        "Mi" => 1024.0_f64.powi(2),
        "Gi" => 1024.0_f64.powi(3),
        "Ti" => 1024.0_f64.powi(4),
        "Pi" => 1024.0_f64.powi(5),
        "Ei" => 1024.0_f64.powi(6),
        _ => {
            let exponent = suffix.strip_prefix(['e', 'E'])?;
            let exponent: i32 = exponent.parse().ok()?;
            if exponent.abs() > 24 {
                return None;
            }
            10_f64.powi(exponent)
        }
    };
    Some(number * factor)
}

const DAYS: &[&str] = &["sun", "mon", "tue", "wed", "thu", "fri", "sat"];
const MONTHS: &[&str] =
    &["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"];

/// Parses a size as in postgresql.conf: `128MB` or `4 GB`, in powers of 1024. Rules accept it where a schema allows it.
pub fn postgres_size(text: &str) -> Option<f64> {
    const UNITS: [(&str, i32); 4] = [("kB", 1), ("MB", 2), ("GB", 3), ("TB", 4)];
    let (number, power) =
        UNITS.iter().find_map(|(unit, power)| Some((text.strip_suffix(unit)?, *power)))?;
    let number: u64 = number.trim_end().parse().ok()?;
    Some(number as f64 * 1024_f64.powi(power))
}

/// Parses a time as in postgresql.conf, in nanoseconds: like [`duration`], also with the unit `min` and a space.
pub fn postgres_time(text: &str) -> Option<u64> {
    let text = text.replace(' ', "");
    match text.strip_suffix("min") {
        Some(minutes) => duration(&format!("{minutes}m")),
        None => duration(&text),
    }
}

/// Whether `text` is a cron expression with five fields: minute, hour, day of month, month, day of week.
pub fn is_cron(text: &str) -> bool {
    let fields: Vec<&str> = text.split_ascii_whitespace().collect();
    let [minute, hour, day, month, weekday] = fields.as_slice() else {
        return false;
    };
    let none: &[&str] = &[];
    is_field(minute, 0, 59, none)
        && is_field(hour, 0, 23, none)
        && is_field(day, 1, 31, none)
        && is_field(month, 1, 12, MONTHS)
        && is_field(weekday, 0, 7, DAYS)
}

fn is_field(text: &str, low: u32, high: u32, names: &[&str]) -> bool {
    let number = |text: &str| -> Option<u32> {
        let named = names.iter().position(|name| text.eq_ignore_ascii_case(name));
        let number = match named {
            Some(index) => index as u32 + low,
            None if text.len() <= 2 && text.chars().all(|c| c.is_ascii_digit()) => {
                text.parse().ok()?
            }
            None => return None,
        };
        (low..=high).contains(&number).then_some(number)
    };
    text.split(',').all(|part| {
        let (range, step) = match part.split_once('/') {
            Some((range, step)) => (range, Some(step)),
            None => (part, None),
        };
        let stepped = step.is_none_or(|step| step.parse::<u32>().is_ok_and(|s| s > 0 && s <= high));
        let ranged = range == "*"
            || match range.split_once('-') {
                Some((first, last)) => {
                    matches!((number(first), number(last)), (Some(first), Some(last)) if first <= last)
                }
                None => number(range).is_some(),
            };
        stepped && ranged
    })
}

/// Parses a duration (as nanoseconds) or a quantity into a comparable number.
pub fn parse_ordered(format: &str, text: &str) -> Option<f64> {
    match format {
        "go-duration" => duration(text).map(|nanos| nanos as f64),
        "quantity" => quantity(text),
        _ => None,
    }
}

/// The keywords `x-meridian-minimum` and `x-meridian-maximum`.
struct Bound {
    format: String,
    limit: f64,
    /// The bound as it was written.
    written: String,
    is_minimum: bool,
}

impl Bound {
    fn holds(&self, value: &Value) -> bool {
        let Some(text) = value.as_str() else {
            return true;
        };
        // `format` reports values that cannot be parsed.
        parse_ordered(&self.format, text).is_none_or(|value| {
            if self.is_minimum { value >= self.limit } else { value <= self.limit }
        })
    }
}

impl<'i> Keyword<'i> for Bound {
    fn validate(&self, instance: &'i Value) -> Result<(), ValidationError<'i>> {
        if self.holds(instance) {
            return Ok(());
        }
        let (word, written) = (if self.is_minimum { "less" } else { "more" }, &self.written);
        Err(ValidationError::custom(format!("value is {word} than {written}")))
    }

    fn is_valid(&self, instance: &'i Value) -> bool {
        self.holds(instance)
    }
}

fn bound<'a>(
    parent: &Map<String, Value>,
    value: &Value,
    is_minimum: bool,
) -> Result<Box<dyn for<'i> Keyword<'i>>, ValidationError<'a>> {
    let keyword = if is_minimum { MINIMUM } else { MAXIMUM };
    let format = parent.get("format").and_then(Value::as_str).unwrap_or_default();
    let written = value.as_str().unwrap_or_default();
    let Some(limit) = parse_ordered(format, written) else {
        return Err(ValidationError::schema(format!(
            "{keyword} must be a value of the schema's format, which must be `go-duration` or `quantity`"
        )));
    };
    Ok(Box::new(Bound {
        format: format.to_owned(),
        limit,
        written: written.to_owned(),
        is_minimum,
    }))
}

/// The standard formats, which are annotations unless a schema enables their checks.
const STANDARD: &[&str] = &[
    "date",
    "date-time",
    "duration",
    "email",
    "hostname",
    "idn-email",
    "idn-hostname",
    "ipv4",
    "ipv6",
    "iri",
    "iri-reference",
    "json-pointer",
    "regex",
    "relative-json-pointer",
    "time",
    "uri",
    "uri-reference",
    "uri-template",
    "uuid",
];

/// Whether a schema has standard formats, but does not say whether they are checked.
pub fn is_undecided(schema: &Value) -> bool {
    schema.get(FORMATS).is_none() && has_standard_format(schema)
}

/// Also searches below unknown keywords, because references can point there.
fn has_standard_format(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(has_standard_format),
        Value::Object(fields) => {
            let own = fields.get("format").and_then(Value::as_str);
            own.is_some_and(|name| STANDARD.contains(&name))
                || fields.values().any(has_standard_format)
        }
        _ => false,
    }
}

/// Adds the formats and keywords of this module to the options of a validator; `asserts` enables checks of the standard
/// formats.
pub fn add(
    mut options: jsonschema::ValidationOptions<'_>,
    asserts: bool,
) -> jsonschema::ValidationOptions<'_> {
    if !asserts {
        for name in STANDARD {
            options = options.with_format(*name, |_: &str| true);
        }
    }
    options
        .with_format("go-duration", |text: &str| duration(text).is_some())
        .with_format("quantity", |text: &str| quantity(text).is_some())
        .with_format("cron", is_cron)
        .with_keyword(MINIMUM, |parent, value, _: Location| bound(parent, value, true))
        .with_keyword(MAXIMUM, |parent, value, _: Location| bound(parent, value, false))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::float_cmp, reason = "tests")]

    use super::*;

    #[test]
    fn durations_of_go_and_prometheus_are_parsed() {
        assert_eq!(duration("1h30m"), Some(5_400_000_000_000));
        assert_eq!(duration("0.25s"), Some(250_000_000));
        assert_eq!(duration("1.5h"), Some(5_400_000_000_000));
        assert_eq!(duration("7d"), Some(604_800_000_000_000));
        assert_eq!(duration("0"), Some(0));
        for wrong in [
            "",
            "5",
            "s",
            "-1s",
            "1 s",
            "1x",
            "1..5s",
            ".s",
            "1.0000000001s",
            "99999999999y",
            "1s1",
        ] {
            assert_eq!(duration(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn quantities_are_those_of_kubernetes() {
        assert_eq!(quantity("500m"), Some(0.5));
        assert_eq!(quantity("1.5Gi"), Some(1.5 * 1024.0 * 1024.0 * 1024.0));
        assert_eq!(quantity("1e3"), Some(1000.0));
        assert_eq!(quantity("-2"), Some(-2.0));
        for wrong in ["", "m", "1g", "1GiB", "--1", "1e99", "1.2.3", "1e", "."] {
            assert_eq!(quantity(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn sizes_and_times_of_postgresql_have_their_own_units() {
        assert_eq!(postgres_size("128MB"), Some(134_217_728.0));
        assert_eq!(postgres_size("4 GB"), Some(4_294_967_296.0));
        assert_eq!(postgres_time("5min"), duration("5m"));
        assert_eq!(postgres_time("250 ms"), duration("250ms"));
        assert_eq!((postgres_size("4G"), postgres_time("5 minutes")), (None, None));
    }

    #[test]
    fn cron_has_five_fields_in_their_ranges() {
        for right in ["* * * * *", "*/5 0-6,22 1 jan-mar MON-fri", "0 0 31 12 7"] {
            assert!(is_cron(right), "{right}");
        }
        for wrong in
            ["* * * *", "60 * * * *", "* * 0 * *", "5-1 * * * *", "*/0 * * * *", "a * * * *"]
        {
            assert!(!is_cron(wrong), "{wrong}");
        }
    }
}
