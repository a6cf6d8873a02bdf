//! Writing conditions and segments.
//!
//! Large segments are written once as an evaluator, to which flags refer.

use serde_json::{Number, Value, json};

use super::expression::{self, all, attribute, call, exact_attribute, not};
use super::{Inside, Refusal, Writer};
use crate::context::TARGETING_KEY;
use crate::definition::{AttributeTest, Condition, KeyList, Scalar, SegmentDefinition, only_part};
use crate::key;

/// A written segment.
pub(super) struct WrittenSegment {
    pub condition: Value,
    /// The size of the condition in bytes.
    size: usize,
    /// The name of the evaluator, if flags can refer to one instead of repeating the condition.
    pub evaluator: Option<String>,
    pub is_referenced: bool,
}

/// Smaller expressions are not worth a reference.
const SHARED_BYTES_MIN: usize = 256;

/// Whether the clients replace references to an expression correctly. They insert its text with functions for
/// replacement patterns: Python interprets `\`, which is also how it writes letters outside ASCII, and JavaScript `$`.
fn is_shareable(text: &str) -> bool {
    text.is_ascii() && !text.contains(['\\', '$'])
}

impl<'d> Writer<'d> {
    pub(super) fn condition(
        &mut self,
        condition: &'d Condition,
        inside: Inside<'d>,
    ) -> Result<Value, Refusal> {
        const CALL_BYTES: usize = 64;
        self.spend(CALL_BYTES)?;
        Ok(match condition {
            Condition::All(conditions) => call("and", self.conditions(conditions, inside)?),
            Condition::Any(conditions) => call("or", self.conditions(conditions, inside)?),
            Condition::Not(condition) => not(self.condition(condition, inside)?),
            Condition::Attribute { name, tests } => {
                let write = if self.is_exact { exact_attribute } else { attribute };
                let each: Option<_> = tests.iter().map(|test| write(name, test)).collect();
                let written = all(each.ok_or(Refusal::Test)?);
                self.spend(written.to_string().len())?;
                written
            }
            Condition::Segment(name) => self.segment(name)?,
            Condition::Flag { flag, variants } => self.has_variant(flag, variants)?,
            Condition::Slot { group, slot } => {
                let (group, definition) =
                    self.definitions.groups.get_key_value(group).ok_or(Refusal::Invalid)?;
                let hashing = definition.hashing.unwrap_or_default();
                if !self.can_hash(hashing) {
                    return Err(Refusal::Hashing);
                }
                if let Some(only) = only_part(&definition.slots) {
                    return Ok(Value::Bool(only == slot));
                }
                let seed = definition.split_seed(group);
                let unit = self.unit(hashing, definition.unit_attribute(), seed);
                let is_in = json!({"===": [unit.choose(&definition.slots), slot]});
                self.spend(is_in.to_string().len())?;
                all(vec![unit.exists(), is_in])
            }
            Condition::After(time) => {
                json!({">=": [expression::variable("$flagd.timestamp"), time.unix_s]})
            }
            Condition::Before(time) => {
                json!({"<": [expression::variable("$flagd.timestamp"), time.unix_s]})
            }
            Condition::Logic(logic) => self.logic(logic, inside)?,
        })
    }

    fn conditions(
        &mut self,
        conditions: &'d [Condition],
        inside: Inside<'d>,
    ) -> Result<Vec<Value>, Refusal> {
        let conditions = conditions.iter();
        conditions.map(|condition| self.condition(condition, inside)).collect()
    }

    fn segment(&mut self, name: &'d str) -> Result<Value, Refusal> {
        if !self.segments.contains_key(name) {
            let definition = self.definitions.segments.get(name);
            let definition = definition.ok_or(Refusal::Invalid)?;
            self.open_segments += 1;
            let condition = self.members(definition);
            self.open_segments -= 1;
            let condition = condition?;
            let text = condition.to_string();
            let is_shareable =
                text.len() >= SHARED_BYTES_MIN && is_shareable(&text) && is_shareable(name);
            let segment = WrittenSegment {
                condition,
                size: text.len(),
                evaluator: is_shareable.then(|| format!("segment {name}")),
                is_referenced: false,
            };
            self.segments.insert(name, segment);
        }
        let segment = self.segments.get_mut(name).ok_or(Refusal::Invalid)?;
        // Older clients do not replace references in evaluators.
        if let Some(evaluator) = &segment.evaluator
            && self.open_segments == 0
        {
            segment.is_referenced = true;
            return Ok(json!({"$ref": evaluator}));
        }
        let (condition, size) = (segment.condition.clone(), segment.size);
        self.spend(size)?;
        Ok(condition)
    }

    /// The condition of a segment.
    fn members(&mut self, definition: &'d SegmentDefinition) -> Result<Value, Refusal> {
        if definition.keys.is_some() {
            return Err(Refusal::StoredKeys);
        }
        let by = definition.key_attribute();
        let mut written = match &definition.condition {
            Some(condition) => self.condition(condition, Inside::Segment)?,
            None => Value::Bool(false),
        };
        if !definition.exclude.is_empty() && definition.condition.is_some() {
            written = all(vec![not(self.has_key(by, &definition.exclude)?), written]);
        }
        if !definition.include.is_empty() {
            let is_included = self.has_key(by, &definition.include)?;
            written = match definition.condition {
                Some(_) => call("or", vec![is_included, written]),
                None => is_included,
            };
        }
        Ok(written)
    }

    fn has_key(&mut self, by: &str, keys: &KeyList) -> Result<Value, Refusal> {
        self.spend(keys.iter().map(|key| key.len() + 3).sum())?;
        let texts: Vec<&str> = keys.iter().collect();
        let is_listed = expression::is_one_of(by, &texts);
        // Clients send the targeting key as text, and other keys as they are in the program.
        let numbers = texts.iter().filter(|_| by != TARGETING_KEY);
        let numbers: Vec<Number> =
            numbers.filter_map(|key| key::number(key)).map(Number::from).collect();
        if numbers.is_empty() {
            return Ok(is_listed);
        }
        self.spend(numbers.len() * 8)?;
        let number = expression::attribute(
            by,
            &AttributeTest::In(numbers.into_iter().map(Scalar::Number).collect()),
        );
        Ok(call("or", vec![is_listed, number.ok_or(Refusal::Test)?]))
    }
}
