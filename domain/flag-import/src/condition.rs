//! Building conditions from those of other systems.

use serde_json::Value;

use super::draft::{Converted, Unsupported};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{AttributeTest, Condition, Relation, Scalar};
use meridian_flags::problem::Location;

pub(super) fn attribute(name: &str, test: AttributeTest) -> Condition {
    Condition::Attribute { name: name.to_owned(), tests: vec![test] }
}

/// Makes the tests of a condition succeed for a list if they do for one element. The targeting key is never a list.
pub(super) fn on_elements(condition: Condition) -> Condition {
    match condition {
        Condition::Any(all) => Condition::Any(all.into_iter().map(on_elements).collect()),
        Condition::Attribute { name, tests }
            if name != TARGETING_KEY && !matches!(*tests, [AttributeTest::Exists(_)]) =>
        {
            Condition::Attribute { name, tests: vec![AttributeTest::Element(tests)] }
        }
        other => other,
    }
}

pub(super) fn not(condition: Condition) -> Condition {
    Condition::Not(Box::new(condition))
}

/// All conditions. None if there are none, which always holds.
pub(super) fn all(mut conditions: Vec<Condition>) -> Option<Condition> {
    if conditions.len() > 1 {
        return Some(Condition::All(conditions));
    }
    conditions.pop()
}

/// One of the conditions. Without conditions, the result never holds.
pub(super) fn any(mut conditions: Vec<Condition>) -> Condition {
    if conditions.len() > 1 {
        return Condition::Any(conditions);
    }
    conditions.pop().unwrap_or_else(never)
}

pub(super) fn always() -> Condition {
    Condition::Logic(Value::Bool(true))
}

pub(super) fn never() -> Condition {
    Condition::Logic(Value::Bool(false))
}

/// The attribute is one of the values, which can have different types.
pub(super) fn one_of(name: &str, values: &[Value], place: &Location<'_>) -> Converted<Condition> {
    let (mut texts, mut numbers, mut others) = (vec![], vec![], vec![]);
    for (at, value) in values.iter().enumerate() {
        match Scalar::try_from(value.clone()) {
            Ok(scalar @ Scalar::Text(_)) => texts.push(scalar),
            Ok(scalar @ Scalar::Number(_)) => numbers.push(scalar),
            Ok(scalar @ Scalar::Bool(_)) => {
                others.push(attribute(name, AttributeTest::Equals(scalar)));
            }
            Err(_) if value.is_null() => others.push(attribute(name, AttributeTest::Exists(false))),
            Err(needed) => return Err(Unsupported::at(&place.element(at), needed)),
        }
    }
    let lists = [texts, numbers].into_iter().filter(|list| !list.is_empty());
    let mut conditions: Vec<Condition> =
        lists.map(|list| attribute(name, AttributeTest::In(list))).collect();
    conditions.extend(others);
    Ok(any(conditions))
}

/// A comparison of versions.
pub(super) fn version(
    name: &str,
    relation: Relation,
    version: &str,
    place: &Location<'_>,
) -> Converted<Condition> {
    let range = format!("{}{}", relation.symbol(), version.trim_start_matches('v'));
    let range = range.parse().map_err(|reason: String| Unsupported::at(place, reason))?;
    Ok(attribute(name, AttributeTest::Version(range)))
}

/// A regular expression that is only a text with anchors, for example `@example\.com$`.
pub(super) fn pattern(name: &str, pattern: &str, place: &Location<'_>) -> Converted<Condition> {
    let unsupported = || {
        let reason =
            "regular expressions can not be converted, except for text with the anchors ^ and $";
        Unsupported::at(place, reason)
    };
    let (rest, is_start) = match pattern.strip_prefix('^') {
        Some(rest) => (rest, true),
        None => (pattern, false),
    };
    let mut text = String::new();
    let mut is_end = false;
    let mut characters = rest.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => {
                let escaped = characters.next().filter(char::is_ascii_punctuation);
                text.push(escaped.ok_or_else(unsupported)?);
            }
            '$' if characters.as_str().is_empty() => is_end = true,
            '.' | '*' | '+' | '?' | '(' | ')' | '[' | ']' | '{' | '}' | '|' | '^' | '$' => {
                return Err(unsupported());
            }
            character => text.push(character),
        }
    }
    if text.is_empty() {
        return Err(unsupported());
    }
    Ok(attribute(
        name,
        match (is_start, is_end) {
            (true, true) => AttributeTest::Equals(Scalar::Text(text)),
            (true, false) => AttributeTest::StartsWith(text),
            (false, true) => AttributeTest::EndsWith(text),
            (false, false) => AttributeTest::Contains(text),
        },
    ))
}
