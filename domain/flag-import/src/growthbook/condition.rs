//! Conditions of GrowthBook, which have the form of MongoDB's queries.
//!
//! A saved group with a list becomes a segment.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::attribute_name;
use crate::condition::{all, always, any, attribute, not, on_elements, one_of, pattern, version};
use crate::draft::{Converted, Unsupported};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{AttributeTest, Condition, Relation, SegmentDefinition};
use meridian_flags::limits;
use meridian_flags::problem::Location;

type Segments = BTreeMap<String, SegmentDefinition>;

/// The saved groups of the document by name.
#[derive(Clone, Copy)]
pub(super) struct SavedGroups<'g>(pub &'g Map<String, Value>);

impl SavedGroups<'_> {
    /// Returns none for a condition that always holds.
    pub fn condition(
        self,
        condition: &Map<String, Value>,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Option<Condition>> {
        let mut conditions = vec![];
        for (name, value) in condition {
            let place = place.member(name);
            match name.as_str() {
                "$and" => conditions.extend(all(self.list(value, segments, &place)?)),
                "$or" => {
                    let alternatives = self.list(value, segments, &place)?;
                    if !alternatives.is_empty() {
                        conditions.push(Condition::Any(alternatives));
                    }
                }
                "$nor" => {
                    let alternatives = self.list(value, segments, &place)?;
                    conditions.push(not(if alternatives.is_empty() {
                        always()
                    } else {
                        Condition::Any(alternatives)
                    }));
                }
                "$not" => {
                    let inner = self.object(value, segments, &place)?;
                    conditions.push(not(inner.unwrap_or_else(always)));
                }
                name if name.starts_with('$') && name != "$groups" => {
                    let reason = format!("the operator `{name}` can not be converted");
                    return Err(Unsupported::at(&place, reason));
                }
                name => {
                    let name = attribute_name(name);
                    conditions.extend(self.on_attribute(name, value, segments, &place)?);
                }
            }
        }
        Ok(all(conditions))
    }

    fn object(
        self,
        value: &Value,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Option<Condition>> {
        match value {
            Value::Object(condition) => self.condition(condition, segments, place),
            _ => Err(Unsupported::at(place, "a condition is an object")),
        }
    }

    fn list(
        self,
        value: &Value,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Vec<Condition>> {
        let conditions = elements(value, place)?.iter().enumerate();
        let conditions = conditions.map(|(at, condition)| {
            let condition = self.object(condition, segments, &place.element(at))?;
            Ok(condition.unwrap_or_else(always))
        });
        conditions.collect()
    }

    /// A value, or operators.
    fn on_attribute(
        self,
        name: &str,
        value: &Value,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Option<Condition>> {
        let operators = match value {
            Value::Object(members) if members.keys().all(|key| key.starts_with('$')) => members,
            Value::Object(_) | Value::Array(_) => {
                let reason = "comparing with an object or a list can not be converted";
                return Err(Unsupported::at(place, reason));
            }
            scalar => return one_of(name, std::slice::from_ref(scalar), place).map(Some),
        };
        let mut conditions = vec![];
        for (operator, operand) in operators {
            let place = place.member(operator);
            conditions.push(self.operator(name, operator, operand, segments, &place)?);
        }
        Ok(all(conditions))
    }

    fn operator(
        self,
        name: &str,
        operator: &str,
        operand: &Value,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Condition> {
        let number = |relation| match operand {
            Value::Number(number) => {
                Ok(attribute(name, AttributeTest::Number(relation, number.clone())))
            }
            _ => Err(Unsupported::at(place, "only numbers can be compared")),
        };
        let text = || {
            let text = operand.as_str();
            text.ok_or_else(|| Unsupported::at(place, "text is needed here"))
        };
        let on_version =
            |relation| -> Converted<Condition> { version(name, relation, text()?, place) };
        Ok(match operator {
            "$eq" => one_of(name, std::slice::from_ref(operand), place)?,
            "$ne" => not(one_of(name, std::slice::from_ref(operand), place)?),
            "$in" => on_elements(one_of(name, elements(operand, place)?, place)?),
            "$nin" => not(on_elements(one_of(name, elements(operand, place)?, place)?)),
            "$lt" => number(Relation::Less)?,
            "$lte" => number(Relation::LessOrEqual)?,
            "$gt" => number(Relation::Greater)?,
            "$gte" => number(Relation::GreaterOrEqual)?,
            "$veq" => on_version(Relation::Equal)?,
            "$vne" => not(on_version(Relation::Equal)?),
            "$vlt" => on_version(Relation::Less)?,
            "$vlte" => on_version(Relation::LessOrEqual)?,
            "$vgt" => on_version(Relation::Greater)?,
            "$vgte" => on_version(Relation::GreaterOrEqual)?,
            "$exists" => attribute(name, AttributeTest::Exists(is_truthy(operand))),
            "$regex" => pattern(name, text()?, place)?,
            "$not" => {
                let inner = self.on_attribute(name, operand, segments, place)?;
                not(inner.unwrap_or_else(always))
            }
            "$inGroup" => self.in_group(name, text()?, segments, place)?,
            "$notInGroup" => not(self.in_group(name, text()?, segments, place)?),
            // An element of a list.
            "$elemMatch" => match operand.get("$eq").and_then(Value::as_str) {
                Some(element) => attribute(name, AttributeTest::Contains(element.to_owned())),
                None => {
                    let reason = "only `$eq` with text can be converted in `$elemMatch`";
                    return Err(Unsupported::at(place, reason));
                }
            },
            _ => {
                let reason = format!("the operator `{operator}` can not be converted");
                return Err(Unsupported::at(place, reason));
            }
        })
    }

    fn in_group(
        self,
        name: &str,
        group: &str,
        segments: &mut Segments,
        place: &Location<'_>,
    ) -> Converted<Condition> {
        let saved = self.0.get(group);
        let values =
            saved.and_then(|saved| saved.as_array().or_else(|| saved.get("values")?.as_array()));
        let Some(values) = values else {
            let reason = format!("the document has no list for the saved group `{group}`");
            return Err(Unsupported::at(place, reason));
        };
        let keys: Option<Vec<&str>> = values.iter().map(Value::as_str).collect();
        let Some(keys) = keys.filter(|keys| !keys.is_empty()) else {
            return one_of(name, values, place).map(on_elements);
        };
        let is_key = name == TARGETING_KEY;
        let segment = if is_key { group.to_owned() } else { format!("{group} by {name}") };
        if !segments.contains_key(&segment) {
            let mut definition = SegmentDefinition::default();
            if is_key {
                definition.include = keys.into_iter().collect();
            } else {
                // Other attributes can be lists, into which `include` does not look.
                let parts = values.chunks(limits::LIST_VALUES_MAX);
                let parts = parts.map(|part| one_of(name, part, place));
                definition.condition = Some(on_elements(any(parts.collect::<Converted<_>>()?)));
            }
            segments.insert(segment.clone(), definition);
        }
        Ok(Condition::Segment(segment))
    }
}

/// Whether a condition has an operator for versions, such as `$vgt`.
pub(super) fn compares_versions(condition: &Map<String, Value>) -> bool {
    condition.iter().any(|(name, value)| {
        name.starts_with("$v")
            || match value {
                Value::Object(members) => compares_versions(members),
                Value::Array(elements) => {
                    elements.iter().filter_map(Value::as_object).any(compares_versions)
                }
                _ => false,
            }
    })
}

fn elements<'v>(value: &'v Value, place: &Location<'_>) -> Converted<&'v [Value]> {
    match value {
        Value::Array(elements) => Ok(elements),
        _ => Err(Unsupported::at(place, "a list is needed here")),
    }
}

/// As in JavaScript.
fn is_truthy(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        _ => true,
    }
}
