//! The templates of Prometheus in labels and annotations, as far as they only format a value.
//!
//! Conditions, loops and queries are deliberately absent. They stay in the text, and [`unknown`] finds them.

use crate::label::LabelSet;

/// Replaces `{{ $labels.NAME }}` and `{{ $value }}` in a text, also with a function such as `{{ $value | humanize }}`.
pub fn expand(text: &str, labels: &LabelSet, value: &str) -> Box<str> {
    let mut expanded = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("{{") {
        let Some((template, after)) = after.split_once("}}") else { break };
        expanded += if template.starts_with("- ") { before.trim_end() } else { before };
        expanded +=
            &evaluate(template, labels, value).unwrap_or_else(|| format!("{{{{{template}}}}}"));
        rest = if template.ends_with(" -") { after.trim_start() } else { after };
    }
    expanded += rest;
    expanded.into()
}

/// The first template of a text that [`expand`] leaves as it is, without its braces.
pub fn unknown(text: &str) -> Option<&str> {
    let mut templates = text.split("{{").skip(1).filter_map(|rest| Some(rest.split_once("}}")?.0));
    templates.find(|template| evaluate(template, &LabelSet::new(), "0").is_none()).map(str::trim)
}

/// The text of a template: an operand, and the functions that are applied to it.
fn evaluate(template: &str, labels: &LabelSet, value: &str) -> Option<String> {
    let template = template.strip_prefix("- ").unwrap_or(template);
    let template = template.strip_suffix(" -").unwrap_or(template);
    let mut stages = template.split('|').map(str::trim);
    let first = stages.next()?;

    // Both `$value | humanize` and `humanize $value` are usual.
    let text = operand(first, labels, value).or_else(|| {
        let (function, name) = first.rsplit_once(' ')?;
        apply(function.trim(), operand(name, labels, value)?)
    })?;
    stages.try_fold(text, |text, function| apply(function, text))
}

fn operand(name: &str, labels: &LabelSet, value: &str) -> Option<String> {
    let label = |name: &str| labels.get(name).map(ToString::to_string).unwrap_or_default();
    match name.split_whitespace().collect::<Vec<_>>().as_slice() {
        ["$value" | ".Value"] => {
            Some(value.parse().map(|number| go_number(number, 6)).unwrap_or_default())
        }
        ["$labels" | ".Labels"] => {
            let pairs: Vec<_> =
                labels.iter().map(|(name, text)| format!("{name}:{text}")).collect();
            Some(format!("map[{}]", pairs.join(" ")))
        }
        ["index", "$labels" | ".Labels", name] => {
            Some(label(name.strip_prefix('"')?.strip_suffix('"')?))
        }
        [name] => {
            let name = name.strip_prefix("$labels.").or_else(|| name.strip_prefix(".Labels."))?;
            name.chars().all(|c| c.is_alphanumeric() || c == '_').then(|| label(name))
        }
        _ => None,
    }
}

fn apply(function: &str, text: String) -> Option<String> {
    match function {
        "toUpper" => Some(text.to_uppercase()),
        "toLower" => Some(text.to_lowercase()),
        _ => {
            let number = text.parse().ok();
            let formatted = format_number(function, number.unwrap_or_default())?;
            Some(if number.is_some() { formatted } else { text })
        }
    }
}

fn format_number(function: &str, number: f64) -> Option<String> {
    const SMALL: [&str; 8] = ["m", "u", "n", "p", "f", "a", "z", "y"];
    let is_small = number != 0.0 && number.abs() < 1.0;
    Some(match function {
        "humanize" | "humanize1024" | "humanizeDuration" if !number.is_finite() => {
            four_digits(number)
        }
        "humanize" if is_small => scaled(number, 1e-3, &SMALL),
        "humanize" => scaled(number, 1e3, &["k", "M", "G", "T", "P", "E", "Z", "Y"]),
        "humanize1024" => scaled(number, 1024.0, &["ki", "Mi", "Gi", "Ti", "Pi", "Ei", "Zi", "Yi"]),
        "humanizePercentage" => format!("{}%", four_digits(number * 100.0)),
        "humanizeDuration" if is_small => format!("{}s", scaled(number, 1e-3, &SMALL)),
        "humanizeDuration" => duration(number),
        "humanizeTimestamp" => timestamp(number).unwrap_or_else(|| four_digits(number)),
        _ => printf(function.strip_prefix("printf \"")?.strip_suffix('"')?, number)?,
    })
}

/// Go's `printf` with one of the verbs `%f`, `%.2f` or `%.4g`, and text around it.
fn printf(format: &str, number: f64) -> Option<String> {
    let (before, rest) = format.split_once('%')?;
    let (precision, rest) = rest.split_at_checked(rest.find(['f', 'g'])?)?;
    let (verb, after) = rest.split_at_checked(1)?;
    let digits = match (precision.trim_start_matches('0'), verb) {
        ("", "f") => 6,
        (".", _) => 0,
        (precision, _) => {
            precision.strip_prefix('.')?.parse().ok().filter(|digits: &u8| *digits <= 17)?
        }
    };
    if format.contains(['"', '\\']) || after.replace("%%", "").contains('%') {
        return None;
    }

    let text = match verb {
        "f" if number.is_finite() => format!("{number:.*}", usize::from(digits)),
        _ => significant(number, digits.max(1)),
    };
    Some(format!("{before}{text}{}", after.replace("%%", "%")))
}

fn timestamp(seconds: f64) -> Option<String> {
    let ms = seconds.is_finite().then_some((seconds * 1e9) as i64 / 1_000_000)?;
    let time = chrono::DateTime::from_timestamp_millis(ms - ms.rem_euclid(1_000))?.naive_utc();
    let fraction = format!(".{:03}", ms.rem_euclid(1_000));
    Some(format!("{time}{} +0000 UTC", fraction.trim_end_matches(['0', '.'])))
}

/// A number as the API of Prometheus writes it: without an exponent.
pub fn plain_number(number: f64) -> String {
    match (number.is_infinite(), number > 0.0) {
        (true, true) => "+Inf".into(),
        (true, false) => "-Inf".into(),
        (false, _) => number.to_string(),
    }
}

/// Go's `%g`, which writes an exponent for small numbers, and for more than `digits` whole digits.
fn go_number(number: f64, digits: i32) -> String {
    let text = format!("{number:e}");
    let (mantissa, exponent) = text.split_once('e').unwrap_or_default();
    match exponent.parse::<i32>() {
        Ok(exponent) if !(-4..digits).contains(&exponent) => format!("{mantissa}e{exponent:+03}"),
        _ => plain_number(number),
    }
}

fn four_digits(number: f64) -> String {
    significant(number, 4)
}

fn significant(number: f64, digits: u8) -> String {
    let rounded = format!("{number:.*e}", usize::from(digits.saturating_sub(1)));
    go_number(rounded.parse().unwrap_or(number), digits.into())
}

/// The number with a prefix, each of which is `base` times the one before.
fn scaled(mut number: f64, base: f64, prefixes: &[&str]) -> String {
    let mut chosen = "";
    for prefix in prefixes {
        let fits = if base < 1.0 { number.abs() >= 1.0 } else { number.abs() < base };
        if fits {
            break;
        }
        (number, chosen) = (number / base, prefix);
    }
    format!("{}{chosen}", four_digits(number))
}

fn duration(seconds: f64) -> String {
    let (sign, whole) = (if seconds < 0.0 { "-" } else { "" }, seconds.abs() as u64);
    if whole < 60 {
        return format!("{}s", four_digits(seconds));
    }
    let parts = [
        (whole / 86_400, 'd'),
        (whole / 3_600 % 24, 'h'),
        (whole / 60 % 60, 'm'),
        (whole % 60, 's'),
    ];
    let parts = parts.iter().skip_while(|(count, _)| *count == 0);
    let parts: Vec<String> = parts.map(|(count, unit)| format!("{count}{unit}")).collect();
    format!("{sign}{}", parts.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_templates_are_expanded() {
        let labels = [("instance".into(), "web-1".into())].into();
        for (text, value, expanded) in [
            ("{{ $labels.instance }} has {{$value}} errors", "7", "web-1 has 7 errors"),
            ("{{ $labels.other }}.", "7", "."),
            ("{{ $value | humanizePercentage }}", "0.123456", "12.35%"),
            ("{{ humanize $value }}", "1234567", "1.235M"),
            ("{{ $value | humanize }}", "0.012", "12m"),
            ("{{ $value | humanize }}", "0", "0"),
            ("{{ .Value | humanize1024 }}B", "1048576", "1MiB"),
            ("{{ $value | humanizeDuration }}", "3605.5", "1h 0m 5s"),
            ("{{ $value | humanizeDuration }}", "0.25", "250ms"),
            ("{{ printf \"%.1f\" $value }}", "2.26", "2.3"),
            ("{{ $labels.instance | humanize }}", "7", "web-1"),
            ("{{ $value | humanizeTimestamp }}", "86400.5", "1970-01-02 00:00:00.5 +0000 UTC"),
            ("{{ open", "7", "{{ open"),
            ("", "7", ""),
        ] {
            assert_eq!(&*expand(text, &labels, value), expanded);
            assert_eq!(unknown(text), None, "{text}");
        }
    }

    #[test]
    fn other_templates_stay_and_are_found() {
        for template in ["if $value", "$value | title", "$externalURL", "$value | humanize | title"]
        {
            let text = format!("a {{{{ {template} }}}}");
            assert_eq!(*expand(&text, &LabelSet::new(), "7"), *text);
            assert_eq!(unknown(&text), Some(template));
        }
    }
}
