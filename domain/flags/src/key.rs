//! Keys: what identifies a user, a company or another unit in a context.
//!
//! Programs send the key 42 as a number or as text. Both are the same unit in lists, segments and splits.

use std::fmt::{self, Write as _};

use serde_json::Value;

/// Largest integer that all programming languages represent exactly: 2^53 - 1.
pub(crate) const WHOLE_MAX: f64 = 9_007_199_254_740_991.0;

/// The text of a key, without memory from the heap.
pub(crate) enum Key<'v> {
    Text(&'v str),
    Whole(Digits),
}

impl<'v> Key<'v> {
    /// None if the value identifies nothing: only text that is not empty and whole numbers do.
    pub fn of(value: &'v Value) -> Option<Self> {
        match value {
            Value::String(text) if !text.is_empty() => Some(Self::Text(text)),
            Value::Number(number) => Digits::of(number.as_f64()?).map(Self::Whole),
            _ => None,
        }
    }

    pub fn text(&self) -> &str {
        match self {
            Self::Text(text) => text,
            Self::Whole(digits) => digits.text(),
        }
    }
}

/// The text of a key that is a whole number.
pub(crate) fn digits(value: &Value) -> Option<Value> {
    Digits::of(value.as_f64()?).map(|digits| digits.text().into())
}

/// The number that is the same key as a text.
pub(crate) fn number(text: &str) -> Option<i64> {
    let number: i64 = text.parse().ok()?;
    let digits = Digits::of(number as f64)?;
    (digits.text() == text).then_some(number)
}

/// The decimal digits of a whole number, on the stack.
pub(crate) struct Digits {
    bytes: [u8; 20],
    length: usize,
}

impl Digits {
    fn of(number: f64) -> Option<Self> {
        if number.fract() != 0.0 || number.abs() > WHOLE_MAX {
            return None;
        }
        let mut digits = Self { bytes: [0; 20], length: 0 };
        write!(digits, "{}", number as i64).ok()?;
        Some(digits)
    }

    fn text(&self) -> &str {
        let bytes = self.bytes.get(..self.length).unwrap_or_default();
        std::str::from_utf8(bytes).unwrap_or_default()
    }
}

impl fmt::Write for Digits {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let end = self.length + text.len();
        let free = self.bytes.get_mut(self.length..end).ok_or(fmt::Error)?;
        free.copy_from_slice(text.as_bytes());
        self.length = end;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn whole_numbers_and_their_text_are_one_key() {
        for (value, expected) in [
            (json!("42"), Some("42")),
            (json!(42), Some("42")),
            (json!(42.0), Some("42")),
            (json!(-0.0), Some("0")),
            (json!(9_007_199_254_740_991_i64), Some("9007199254740991")),
            (json!(9_007_199_254_740_992_i64), None),
            (json!(1.5), None),
            (json!(""), None),
            (json!(true), None),
            (json!(null), None),
            (json!(["a"]), None),
        ] {
            let key = Key::of(&value);
            assert_eq!(key.as_ref().map(Key::text), expected, "{value}");
        }
        for (text, expected) in [
            ("42", Some(42)),
            ("-7", Some(-7)),
            ("042", None),
            ("+4", None),
            ("4.0", None),
            ("x", None),
        ] {
            assert_eq!(number(text), expected, "{text}");
        }
    }
}
