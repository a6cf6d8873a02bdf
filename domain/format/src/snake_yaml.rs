//! Scalars that SnakeYAML, Spring's parser, reads in another way than the core schema: it implements YAML 1.1.
//!
//! ```text
//!   yes, no, on, off       booleans
//!   0644, 0b101, 0x_1F     420, 5, 31
//!   1_000, 1_000.5         1000, 1000.5
//!   12:30, 1:00:00         750, 3600: numbers with the base 60
//!   .inf, .nan             Infinity, NaN: the text that a Java program receives
//!   0o17                   text
//! ```
//!
//! A number whose notation has the same meaning in both versions is left to the core schema, which keeps the notation.

use crate::value::{Number, Value};

/// Resolves a plain scalar. Returns `None` if the core schema gives it the same meaning.
pub(super) fn resolve(text: &str) -> Option<Value> {
    if let Some(value) = boolean(text) {
        return Some(Value::Bool(value));
    }
    let (is_negative, unsigned) = match text.strip_prefix('-') {
        Some(rest) => (true, rest),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    match unsigned {
        ".inf" | ".Inf" | ".INF" => {
            return Some(Value::text(if is_negative { "-Infinity" } else { "Infinity" }));
        }
        ".nan" | ".NaN" | ".NAN" => return Some(Value::text("NaN")),
        _ if text.starts_with("0o") => return Some(Value::text(text)),
        _ => {}
    }
    let number = integer(unsigned).map(|number| number.to_string());
    let number = number.or_else(|| grouped_fraction(unsigned))?;
    let sign = if is_negative && number != "0" { "-" } else { "" };
    Number::parse(&format!("{sign}{number}")).map(Value::Number)
}

/// SnakeYAML does not know `y` and `n`.
fn boolean(text: &str) -> Option<bool> {
    match text {
        "yes" | "Yes" | "YES" | "on" | "On" | "ON" => Some(true),
        "no" | "No" | "NO" | "off" | "Off" | "OFF" => Some(false),
        _ => None,
    }
}

/// An integer in a notation that only YAML 1.1 has.
fn integer(text: &str) -> Option<u128> {
    if !text.starts_with(|c: char| c.is_ascii_digit()) || text.contains(['+', '-']) {
        return None;
    }
    let digits = text.replace('_', "");
    if let Some(digits) = digits.strip_prefix("0b") {
        return u128::from_str_radix(digits, 2).ok();
    }
    if let Some(digits) = digits.strip_prefix("0x") {
        return u128::from_str_radix(digits, 16).ok();
    }
    if digits.len() > 1 && digits.starts_with('0') {
        return u128::from_str_radix(&digits, 8).ok();
    }
    if let Some((first, rest)) = digits.split_once(':') {
        let mut all = first.parse::<u128>().ok().filter(|first| *first > 0)?;
        for part in rest.split(':') {
            let is_valid = matches!(part.len(), 1 | 2) && part.bytes().all(|b| b.is_ascii_digit());
            let part = part.parse().ok().filter(|part| is_valid && *part < 60)?;
            all = all.checked_mul(60)?.checked_add(part)?;
        }
        return Some(all);
    }
    text.contains('_').then(|| digits.parse().ok())?
}

/// A decimal fraction with underscores.
fn grouped_fraction(text: &str) -> Option<String> {
    let (whole, fraction) = text.split_once('.')?;
    let is_part = |part: &str| part.bytes().all(|b| b.is_ascii_digit() || b == b'_');
    let is_number = text.contains('_')
        && whole.starts_with(|c: char| c.is_ascii_digit())
        && is_part(whole)
        && is_part(fraction);
    is_number.then(|| text.replace('_', ""))
}
