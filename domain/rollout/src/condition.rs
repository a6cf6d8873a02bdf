//! Conditions for the result of a query: comparisons with numbers, all of which must hold.
//!
//! ```text
//!   result[0] < 0.01           the form of Argo Rollouts
//!   >= 0.99 && <= 1            the same without the name of the result
//!   result[0] < 0.01 after 5m  it applies from five minutes after the start of the rollout
//! ```

use meridian_core::text::excerpt;
use meridian_core::text_encoding;
use meridian_schema::format::duration;

use crate::rejection::RolloutRejection;

/// The longest condition, in bytes.
const BYTES_MAX: usize = 256;
/// What precedes the delay.
const AFTER: &str = " after ";
/// The operators. A longer one is before the one with which it begins.
const OPERATORS: [(&str, Operator); 6] = [
    ("<=", Operator::AtMost),
    (">=", Operator::AtLeast),
    ("==", Operator::Equal),
    ("!=", Operator::Unequal),
    ("<", Operator::Below),
    (">", Operator::Above),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operator {
    AtMost,
    AtLeast,
    Equal,
    Unequal,
    Below,
    Above,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Condition {
    text: Box<str>,
    comparisons: Vec<(Operator, f64)>,
    delay_ms: Option<u64>,
}

impl Condition {
    pub fn parse(text: &str) -> Result<Self, RolloutRejection> {
        let parse = || {
            let (comparisons, delay_ms) = match text.split_once(AFTER) {
                Some((comparisons, delay)) => (comparisons, Some(duration(delay)? / 1_000_000)),
                None => (text, None),
            };
            let comparisons = comparisons.split("&&").map(comparison).collect::<Option<_>>()?;
            Some(Self { text: text.into(), comparisons, delay_ms })
        };
        (text.len() <= BYTES_MAX).then(parse).flatten().ok_or_else(|| RolloutRejection::Invalid {
            what: format!(
                "{:?} is not a condition; it must have the form `result[0] < 0.01`",
                excerpt(text)
            ),
        })
    }

    /// The same condition from a time after the start of the rollout on, such as `5m`.
    pub fn after(&self, delay: &str) -> Result<Self, RolloutRejection> {
        Self::parse(&format!("{}{AFTER}{delay}", self.without_delay().text))
    }

    #[must_use]
    pub fn without_delay(&self) -> Self {
        let text = self.text.split(AFTER).next().unwrap_or_default().into();
        Self { text, comparisons: self.comparisons.clone(), delay_ms: None }
    }

    pub fn delay_ms(&self) -> Option<u64> {
        self.delay_ms
    }

    /// As it was written.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Whether some result meets both conditions.
    pub fn overlaps(&self, other: &Self) -> bool {
        // The outcome changes only at the numbers in the comparisons.
        let limits = self.comparisons.iter().chain(&other.comparisons);
        let mut results = limits.flat_map(|&(_, limit)| {
            let distance = limit.abs().max(1.0) * 4.0 * f64::EPSILON;
            [limit - distance, limit, limit + distance]
        });
        results.any(|result| self.holds(result) && other.holds(result))
    }

    pub fn holds(&self, result: f64) -> bool {
        self.comparisons.iter().all(|(operator, number)| match operator {
            Operator::AtMost => result <= *number,
            Operator::AtLeast => result >= *number,
            Operator::Equal => (result - number).abs() < f64::EPSILON,
            Operator::Unequal => (result - number).abs() >= f64::EPSILON,
            Operator::Below => result < *number,
            Operator::Above => result > *number,
        })
    }
}

text_encoding! {
    Condition: Condition::text, |text: &str| Condition::parse(text).ok();
}

fn comparison(text: &str) -> Option<(Operator, f64)> {
    let text = text.trim();
    let text = text.strip_prefix("result").unwrap_or(text);
    let text = text.strip_prefix("[0]").unwrap_or(text).trim_start();
    let mut operators = OPERATORS.iter();
    let (operator, number) = operators.find_map(|(sign, operator)| {
        let number = text.strip_prefix(sign)?;
        Some((*operator, number))
    })?;
    let number: f64 = number.trim().parse().ok()?;
    number.is_finite().then_some((operator, number))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn all_comparisons_must_hold() {
        for (text, result, holds) in [
            ("result[0] < 0.01", 0.009, true),
            ("result[0] < 0.01", 0.01, false),
            (">= 0.99 && <= 1", 1.0, true),
            (">= 0.99 && <= 1", 1.1, false),
            ("result == 1", 1.0, true),
            ("result != 1", 1.0, false),
            ("> -5", 0.0, true),
            ("< 1 after 5m", 1.0, false),
            ("< 1", f64::NAN, false),
        ] {
            let condition = Condition::parse(text).unwrap();
            assert_eq!(condition.holds(result), holds, "{text} {result}");
        }
    }

    #[test]
    fn other_texts_are_rejected() {
        let long = format!("< 1{}", " ".repeat(300));
        for text in
            ["", "0.01", "< x", "< NaN", "result[1] < 1", "< 1 || > 2", "< 1 after x", &long]
        {
            assert!(Condition::parse(text).is_err(), "{text}");
        }
    }
}
