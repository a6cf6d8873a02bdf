//! JSON logic that has the same result in all published engines.
//!
//! Observed in `@openfeature/flagd-core` 4.0.1, `openfeature-flagd-core` 2.0.0 for Python, and flagd 0.19 for Go:
//!
//! ```text
//!   {"<": [x, 18]}                 true if x is missing; an error in JavaScript if x is "abc"
//!   {"in": [x, ["a", "20"]]}       true in Go if x is 0 or 20
//!   {"===": [x, 1]}                true in Python if x is true
//!   {"in": ["a", x]}               an error in JavaScript if x is 5
//!   {"starts_with": [x, ""]}       true for text and false for everything else, everywhere
//! ```

use std::cmp::Ordering;

use serde_json::{Map, Number, Value, json};

use super::javascript;
use crate::context::TARGETING_KEY;
use crate::definition::{AttributeTest, Part, Relation, Scalar, Tests};
use crate::set::Share;

/// The largest whole number that identifies a unit: 2^53 - 1.
const WHOLE_MAX: i64 = 9_007_199_254_740_991;

pub(super) fn variable(path: &str) -> Value {
    json!({"var": path})
}

pub(super) fn call(operator: &str, arguments: Vec<Value>) -> Value {
    let mut call = Map::new();
    call.insert(operator.to_owned(), arguments.into());
    call.into()
}

pub(super) fn not(condition: Value) -> Value {
    call("!", vec![condition])
}

/// All conditions must hold. An empty list always holds.
pub(super) fn all(mut conditions: Vec<Value>) -> Value {
    match conditions.pop() {
        None => Value::Bool(true),
        Some(only) if conditions.is_empty() => only,
        Some(last) => {
            conditions.push(last);
            call("and", conditions)
        }
    }
}

fn is_text(value: &Value) -> Value {
    json!({"starts_with": [value, ""]})
}

/// Versions distinguish the number 1 from `true`, also in Python. They have three numbers, as flagd's schema demands: otherwise the
/// client for Go logs megabytes of warnings.
fn is_no_bool(value: &Value) -> Value {
    json!({"or": [
        {"and": [{"!==": [value, true]}, {"!==": [value, false]}]},
        {"sem_ver": [value, "=", "1.0.0"]},
        {"sem_ver": [value, "=", "0.0.0"]},
    ]})
}

/// The value is text from a list.
pub(super) fn is_one_of(path: &str, texts: &[&str]) -> Value {
    let value = variable(path);
    match texts {
        [text] => json!({"===": [value, text]}),
        _ => all(vec![is_text(&value), json!({"in": [value, texts]})]),
    }
}

/// The test for Meridian's SDKs, which have the operator `passes` for tests that JSON logic lacks.
pub(super) fn exact_attribute(path: &str, test: &AttributeTest) -> Option<Value> {
    let is_numeric = match test {
        AttributeTest::Number(..) | AttributeTest::Equals(Scalar::Number(_)) => true,
        AttributeTest::In(values) => matches!(values.first(), Some(Scalar::Number(_))),
        _ => false,
    };

    // `var` reads a numeric targeting key as text.
    if test.is_recent() || (is_numeric && path == TARGETING_KEY) {
        return Some(json!({"passes": [path, Tests(std::slice::from_ref(test))]}));
    }
    attribute(path, test)
}

/// None if the engines cannot evaluate the test.
pub(super) fn attribute(path: &str, test: &AttributeTest) -> Option<Value> {
    let value = variable(path);
    Some(match test {
        AttributeTest::Exists(true) => json!({"!==": [value, null]}),
        AttributeTest::Exists(false) => json!({"===": [value, null]}),
        AttributeTest::Equals(Scalar::Text(text)) => is_one_of(path, &[text.as_str()]),
        AttributeTest::Equals(Scalar::Number(number)) => is_number_of(&value, &[number]),
        AttributeTest::Equals(Scalar::Bool(expected)) => json!({"===": [value, expected]}),
        AttributeTest::In(values) => {
            let texts: Vec<&str> = values.iter().filter_map(Scalar::as_text).collect();
            if texts.is_empty() {
                let numbers: Vec<&Number> = values.iter().filter_map(Scalar::as_number).collect();
                is_number_of(&value, &numbers)
            } else {
                is_one_of(path, &texts)
            }
        }
        AttributeTest::Contains(text) => {
            let is_searchable = json!({"or": [is_text(&value), has_elements(path)]});
            all(vec![is_searchable, json!({"in": [text, value]})])
        }
        AttributeTest::StartsWith(text) => json!({"starts_with": [value, text]}),
        AttributeTest::EndsWith(text) => json!({"ends_with": [value, text]}),
        AttributeTest::Number(relation, bound) => compare(&value, *relation, bound),
        AttributeTest::Version(range) => {
            let mut conditions = vec![is_text(&value)];
            for (relation, bound) in &range.0 {
                let bound = bound.to_string();
                conditions.push(json!({"sem_ver": [value, relation.symbol(), bound]}));
            }
            all(conditions)
        }
        AttributeTest::Element(tests) => return element(path, tests),
        AttributeTest::EarlierThan(_)
        | AttributeTest::LaterThan(_)
        | AttributeTest::AsNumber(_) => {
            return None;
        }
    })
}

fn has_elements(path: &str) -> Value {
    json!({"!==": [variable(&format!("{path}.0")), null]})
}

/// The engines can search a list for a text. They differ in everything else that concerns elements.
fn element(path: &str, tests: &[AttributeTest]) -> Option<Value> {
    let values = match tests {
        [AttributeTest::In(values)] => values.as_slice(),
        [AttributeTest::Equals(value)] => std::slice::from_ref(value),
        _ => return None,
    };
    let texts: Vec<&str> = values.iter().map(Scalar::as_text).collect::<Option<_>>()?;
    let value = variable(path);
    let each = texts.iter().map(|text| json!({"in": [text, value]}));
    let in_list = all(vec![not(is_text(&value)), has_elements(path), call("or", each.collect())]);
    Some(json!({"or": [is_one_of(path, &texts), in_list]}))
}

fn is_number_of(value: &Value, numbers: &[&Number]) -> Value {
    let condition = match numbers {
        [number] => json!({"===": [value, number]}),
        _ => json!({"in": [value, numbers]}),
    };
    let is_ambiguous = |number: &&Number| [Some(0.0), Some(1.0)].contains(&number.as_f64());
    if numbers.iter().any(is_ambiguous) {
        return all(vec![condition, is_no_bool(value)]);
    }
    condition
}

fn compare(value: &Value, relation: Relation, bound: &Number) -> Value {
    let holds_for = |number: f64| {
        let ordering = bound.as_f64().and_then(|bound| number.partial_cmp(&bound));
        relation.holds(ordering.unwrap_or(Ordering::Equal))
    };
    let mut conditions = vec![not(is_text(value))];
    // The engines convert `null` and `false` to 0, and `true` to 1.
    if holds_for(0.0) || holds_for(1.0) {
        conditions.extend([json!({"!==": [value, null]}), is_no_bool(value)]);
    }
    conditions.push(json!({relation.symbol(): [value, bound]}));
    all(conditions)
}

/// The unit of a split: which attribute identifies it, and what is hashed with it.
#[derive(Clone, Copy)]
pub(super) struct Unit<'u> {
    pub by: &'u str,
    pub seed: &'u str,
    /// Whether the hashed text needs its length before it.
    pub needs_length: bool,
}

impl Unit<'_> {
    /// The context has a unit: text that is not empty, or a whole number.
    pub fn exists(self) -> Value {
        let value = variable(self.by);
        if self.by == TARGETING_KEY {
            return json!({"!!": [value]});
        }
        let is_exact = json!({"<=": [-WHOLE_MAX, value, WHOLE_MAX]});
        let is_whole = json!({"===": [{"%": [value, 1]}, 0]});
        json!({"if": [
            is_text(&value),
            {"!==": [value, ""]},
            all(vec![json!({"!==": [value, null]}), is_no_bool(&value), is_exact, is_whole]),
        ]})
    }

    pub fn choose(self, parts: &[Part]) -> Value {
        let mut text = vec![json!(self.seed), variable(self.by)];
        if self.needs_length {
            text.insert(0, javascript::length(self));
        }
        let mut arguments = vec![call("cat", text)];
        arguments.extend(parts.iter().map(|part| json!(part)));
        json!({"fractional": arguments})
    }

    /// There is a unit, and it is in the first part of all units. `share` is in thousandths of a percent; everybody is in the
    /// whole.
    pub fn is_included(self, share: u32) -> Value {
        const INCLUDED: &str = "in";
        match share {
            0 => Value::Bool(false),
            Share::WHOLE.. => Value::Bool(true),
            _ => {
                let part = |name: &str, weight| Part { name: name.to_owned(), weight };
                let parts = [part(INCLUDED, share), part("out", Share::WHOLE - share)];
                all(vec![self.exists(), json!({"===": [self.choose(&parts), INCLUDED]})])
            }
        }
    }
}
