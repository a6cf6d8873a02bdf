//! Evaluating conditions. An attribute of another type is like a missing one: the condition does not hold.

use serde_json::Value;

use super::{EvaluationError, Evaluator, ignore};
use crate::context::Attribute;
use crate::definition::Instant;
use crate::key::Key;
use crate::set::{Flag, FlagTest, Segment, Test, ValueList};
use crate::version::Version;

impl<'s> Evaluator<'s, '_> {
    /// `flag` is the one that is evaluated, also in the conditions of its segments.
    pub(super) fn holds(&self, test: &'s Test, flag: &'s Flag) -> Result<bool, EvaluationError> {
        Ok(match test {
            Test::All(tests) => {
                for test in tests {
                    if !self.holds(test, flag)? {
                        return Ok(false);
                    }
                }
                true
            }
            Test::Any(tests) => {
                for test in tests {
                    if self.holds(test, flag)? {
                        return Ok(true);
                    }
                }
                false
            }
            Test::Not(test) => !self.holds(test, flag)?,
            Test::Exists(attribute) => attribute.find(self.context).is_some(),
            Test::In(attribute, values) => {
                let value = self.find(attribute)?;
                value
                    .is_some_and(|value| is_in(value, values) || key_passes(attribute, value, test))
            }
            Test::Number(attribute, ..) => {
                attribute.find(self.context).is_some_and(|value| passes(value, test))
            }
            Test::Contains(attribute, _)
            | Test::StartsWith(attribute, _)
            | Test::EndsWith(attribute, _)
            | Test::Version(attribute, _)
            | Test::Time(attribute, ..)
            | Test::Element(attribute, _)
            | Test::AsNumber(attribute, _) => self
                .find(attribute)?
                .is_some_and(|value| passes(value, test) || key_passes(attribute, value, test)),
            Test::Segment(at) => match self.set.segments.get(*at) {
                Some(segment) => self.is_in_segment(segment, flag)?,
                None => false,
            },
            Test::Flag(test) => self.has_variant(test)?,
            Test::Slot(group, slot) => {
                let Some(group) = self.set.groups.get(*group) else {
                    return Ok(false);
                };
                self.examine_unit(&group.split.unit)?;
                group.split.choose(self.context) == Some(*slot)
            }
            Test::After(time) => self.now_s >= *time,
            Test::Logic(expression) => expression.is_truthy(&self.environment(flag))?,
        })
    }

    fn is_in_segment(&self, segment: &'s Segment, flag: &'s Flag) -> Result<bool, EvaluationError> {
        let has_lists = !segment.include.is_empty() || !segment.exclude.is_empty();
        let has_lists = has_lists || segment.keys.is_some();
        if has_lists && let Some(key) = self.find(&segment.by)?.and_then(Key::of) {
            let key = key.text();
            if segment.include.contains(key) {
                return Ok(true);
            }
            if segment.exclude.contains(key) {
                return Ok(false);
            }
            if let Some(keys) = &segment.keys {
                let keys = keys.as_ref().ok_or(EvaluationError::MissingKeys)?;
                if keys.contains(key) {
                    return Ok(true);
                }
            }
        }
        match &segment.condition {
            Some(condition) => self.holds(condition, flag),
            None => Ok(false),
        }
    }

    /// Whether another flag has one of some variants for this context.
    pub(super) fn has_variant(&self, test: &'s FlagTest) -> Result<bool, EvaluationError> {
        let Some(flag) = self.set.flags.get(test.flag) else {
            return Ok(false);
        };
        let found = self.decide(flag, &mut ignore)?;
        let Some(variant) = found.variant else {
            return Ok(false);
        };
        let mut accepted = test.variants.iter();
        Ok(accepted.any(|index| {
            flag.variant(*index).is_some_and(|accepted| std::ptr::eq(accepted, variant))
        }))
    }
}

/// Whether a numeric targeting key passes a test as text: 42 is also the user "42".
pub(crate) fn key_passes(attribute: &Attribute, value: &Value, test: &Test) -> bool {
    attribute.key_text(value).is_some_and(|text| passes(&text, test))
}

/// Whether the value of an attribute, or one of its elements, passes a test.
pub(crate) fn passes(value: &Value, test: &Test) -> bool {
    match (test, value) {
        (Test::All(tests), _) => tests.iter().all(|test| passes(value, test)),
        (Test::Not(test), _) => !passes(value, test),
        (Test::Exists(_), _) => !value.is_null(),
        (Test::In(_, values), _) => is_in(value, values),
        (Test::Contains(_, part), Value::String(text)) => text.contains(&**part),
        (Test::Contains(_, part), Value::Array(elements)) => {
            elements.iter().filter_map(Value::as_str).any(|element| *element == **part)
        }
        (Test::StartsWith(_, start), Value::String(text)) => text.starts_with(&**start),
        (Test::EndsWith(_, end), Value::String(text)) => text.ends_with(&**end),
        (Test::Number(_, relation, bound), _) => {
            let ordering = value.as_f64().and_then(|number| number.partial_cmp(bound));
            ordering.is_some_and(|ordering| relation.holds(ordering))
        }
        (Test::Version(_, range), Value::String(text)) => {
            Version::parse(text).is_some_and(|version| range.contains(&version))
        }
        (Test::Time(_, relation, bound), _) => {
            let unix_ms =
                value.as_f64().or_else(|| Instant::parse(value.as_str()?).map(Instant::unix_ms));
            let ordering = unix_ms.and_then(|unix_ms| unix_ms.partial_cmp(&bound.unix_ms()));
            ordering.is_some_and(|ordering| relation.holds(ordering))
        }
        (Test::Element(_, test), Value::Array(elements)) => {
            elements.iter().any(|element| !element.is_array() && passes(element, test))
        }
        (Test::Element(_, test), _) | (Test::AsNumber(_, test), Value::Number(_)) => {
            passes(value, test)
        }
        (Test::AsNumber(_, test), Value::String(text)) => {
            let number = text.trim().parse().ok().and_then(serde_json::Number::from_f64);
            number.is_some_and(|number| passes(&Value::Number(number), test))
        }
        _ => false,
    }
}

fn is_in(value: &Value, values: &ValueList) -> bool {
    match (values, value) {
        (ValueList::Text(expected), Value::String(text)) => **expected == **text,
        (ValueList::Texts(texts), Value::String(text)) => {
            texts.binary_search_by(|held| (**held).cmp(text)).is_ok()
        }
        (ValueList::Numbers(numbers), Value::Number(number)) => {
            number.as_f64().is_some_and(|number| {
                numbers.get(numbers.partition_point(|held| *held < number)) == Some(&number)
            })
        }
        (ValueList::Bool(expected), Value::Bool(value)) => expected == value,
        _ => false,
    }
}
