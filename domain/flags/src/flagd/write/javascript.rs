//! Assigning units like `fractional-v3` in the client for JavaScript.
//!
//! `fractional-v3` hashes the CBOR of a text: one or two bytes with its length, then the text. `@openfeature/flagd-core` 4.0.1
//! hashes only the text. Its definitions therefore add the length:
//!
//! ```text
//!   {"fractional": [{"cat": [{"$ref": "text 6 targetingKey"}, "basket", {"var": "targetingKey"}]}, ..]}
//!                                      '--> "l" for basket + ann..., the letter of a text with 12 bytes
//! ```
//!
//! The client hashes each character up to U+00FF as one byte, so that it can express these bytes. The expression first finds out
//! whether the client already adds the length, as later versions will.

use serde_json::{Value, json};

use super::expression::{Unit, variable};
use crate::context::TARGETING_KEY;

/// A text that falls into the first half with `fractional-v2` and into the second half with `fractional-v3`.
const PROBE: &str = "aa";

/// The evaluator with the characters for lengths. Its name is the last one, because the client replaces references in the order
/// of their names.
const CHARACTERS: &str = "texts";

/// The lengths that CBOR writes into the first byte.
const SHORT: i64 = 24;

/// The name of the evaluator for texts that consist of a seed with this length and of a unit.
fn name(seed_bytes: usize, by: &str) -> String {
    format!("text {seed_bytes} {by}")
}

/// The bytes before the text that is hashed for a unit.
pub(super) fn length(unit: Unit<'_>) -> Value {
    json!({"$ref": name(unit.seed.len(), unit.by)})
}

/// The evaluators for seeds with these lengths and attributes with units.
pub(super) fn evaluators<'d>(
    used: impl Iterator<Item = (usize, &'d str)>,
) -> impl Iterator<Item = (String, Value)> {
    let mut used = used.peekable();
    let characters = used.peek().map(|_| {
        let characters = ('\u{18}'..='\u{ff}').collect::<String>();
        (CHARACTERS.to_owned(), characters.into())
    });
    let heads = used.map(|(seed_bytes, by)| (name(seed_bytes, by), head(seed_bytes, by)));
    heads.chain(characters)
}

/// The bytes with the length, or an empty text if the client adds them. Texts with up to 255 bytes are supported.
fn head(seed_bytes: usize, by: &str) -> Value {
    let seed_bytes = seed_bytes as i64;
    let unit = length_of_unit(by);
    let long = json!({"cat": [
        "x",
        {"substr": [{"$ref": CHARACTERS}, {"+": [unit, seed_bytes - SHORT]}, 1]},
    ]});
    let bytes = if seed_bytes >= SHORT - 1 {
        long
    } else {
        let short =
            json!({"substr": ["abcdefghijklmnopqrstuvw", {"+": [unit, seed_bytes - 1]}, 1]});
        json!({"if": [{"<": [unit, SHORT - seed_bytes]}, short, long]})
    };
    let is_missing = json!({"===": [{"fractional": [PROBE, ["old"], ["new"]]}, "old"]});
    json!({"if": [is_missing, bytes, ""]})
}

/// The length of a text, or the number of digits of a whole number that is not negative.
fn length_of_unit(by: &str) -> Value {
    const DIGITS_MAX: u32 = 16;
    let length = variable(&format!("{by}.length"));
    if by == TARGETING_KEY {
        return length;
    }
    let digits = (1..DIGITS_MAX).map(|digits| json!({">=": [variable(by), 10_i64.pow(digits)]}));
    let digits: Vec<Value> = std::iter::once(json!(1)).chain(digits).collect();
    json!({"if": [length, length, {"+": digits}]})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::logic::{Budget, Environment, Expression};
    use crate::problem::{Location, Problems};
    use crate::{Context, Hashing};

    /// Evaluates the bytes for a unit that has this length.
    fn evaluate(hashing: Hashing, seed_bytes: usize, by: &str, unit: Value) -> String {
        let evaluators: Vec<(String, Value)> = evaluators([(seed_bytes, by)].into_iter()).collect();
        let [(_, head), (name, characters)] = evaluators.as_slice() else {
            panic!("{evaluators:?}");
        };
        let reference = json!({"$ref": name}).to_string();
        let text = head.to_string().replace(&reference, &characters.to_string());
        let logic = serde_json::from_str(&text).unwrap();
        let parsed = Expression::parse(
            &logic,
            crate::logic::Dialect::Flagd,
            &Location::ROOT,
            &mut Problems::default(),
        )
        .unwrap();
        let environment = Environment {
            context: &Context::default().with(by, unit),
            flag: "flag",
            hashing,
            now_s: 0,
            budget: &Budget::default(),
        };
        let found = parsed.evaluate(&environment).unwrap();
        found.as_str().unwrap().to_owned()
    }

    #[test]
    fn texts_begin_with_their_length_unless_the_client_adds_it() {
        for (seed_bytes, unit_bytes, expected) in [
            (1, 1, "b"),
            (6, 17, "w"),
            (6, 18, "x\u{18}"),
            (22, 1, "w"),
            (23, 1, "x\u{18}"),
            (30, 98, "x\u{80}"),
            (200, 55, "x\u{ff}"),
        ] {
            for by in [TARGETING_KEY, "company"] {
                // Only JavaScript knows the length of a text.
                let unit = || json!({"length": unit_bytes});
                let found = evaluate(Hashing::FractionalV2, seed_bytes, by, unit());
                assert_eq!(found, expected, "{seed_bytes} {unit_bytes} {by}");
                let newer = evaluate(Hashing::FractionalV3, seed_bytes, by, unit());
                assert_eq!(newer, "");
            }
        }
        for (number, expected) in [(0, "b"), (9, "b"), (10, "c"), (123_456, "g")] {
            let found = evaluate(Hashing::FractionalV2, 1, "company", json!(number));
            assert_eq!(found, expected, "{number}");
        }
    }
}
