//! Constraints of Unleash: conditions on one attribute or on the time.

use serde::Deserialize;
use serde_json::{Number, Value};

use super::attribute_name;
use crate::condition::{any, attribute, not, one_of, pattern, version};
use crate::draft::{Converted, Difference, Unsupported};
use meridian_flags::definition::{AttributeTest, Condition, Relation, Scalar, Timestamp};
use meridian_flags::problem::Location;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Constraint {
    context_name: String,
    operator: String,
    #[serde(default)]
    values: Option<Vec<String>>,
    #[serde(default)]
    value: Option<Value>,
    #[serde(default)]
    inverted: bool,
    #[serde(default)]
    case_insensitive: bool,
}

pub(super) fn conditions(
    constraints: &[Constraint],
    place: &Location<'_>,
) -> Converted<Vec<Condition>> {
    let constraints = constraints.iter().enumerate();
    let converted = constraints.map(|(at, constraint)| constraint.convert(&place.element(at)));
    converted.collect()
}

/// The values that have one of these texts in a context of Unleash, which converts numbers, `true` and `false` to text.
pub(super) fn as_in_contexts<'t>(texts: impl Iterator<Item = &'t str>) -> Vec<Value> {
    let mut values = vec![];
    for text in texts {
        values.push(Value::from(text));
        let parsed: Option<Value> = serde_json::from_str(text).ok();
        let is_same = |value: &Value| match value {
            Value::Bool(_) => true,
            Value::Number(number) => {
                number.as_f64().is_some_and(|number| number.to_string() == text)
            }
            _ => false,
        };
        values.extend(parsed.filter(is_same));
    }
    values
}

impl Constraint {
    /// What the condition accepts there and not here.
    pub fn difference(&self) -> Option<Difference> {
        match self.operator.as_str() {
            operator if operator.starts_with("SEMVER_") => Some(Difference::Versions),
            _ if attribute_name(&self.context_name).contains('.') => Some(Difference::DottedName),
            _ => None,
        }
    }

    fn convert(&self, place: &Location<'_>) -> Converted<Condition> {
        let condition = self.test(place)?;
        Ok(if self.inverted { not(condition) } else { condition })
    }

    fn test(&self, place: &Location<'_>) -> Converted<Condition> {
        let unsupported = |reason: String| Err(Unsupported::at(place, reason));
        if self.case_insensitive {
            return unsupported("conditions that ignore case can not be converted".to_owned());
        }
        let name = attribute_name(&self.context_name);
        let texts = || {
            let texts = self.values.iter().flatten().filter(|text| !text.is_empty());
            texts.map(|text| text.trim())
        };
        let on_text = |test: fn(String) -> AttributeTest| {
            Ok(any(texts().map(|text| attribute(name, test(text.to_owned()))).collect()))
        };
        let values = || as_in_contexts(texts());
        match self.operator.as_str() {
            "IN" => one_of(name, &values(), place),
            "NOT_IN" => one_of(name, &values(), place).map(not),
            "STR_STARTS_WITH" => on_text(AttributeTest::StartsWith),
            "STR_ENDS_WITH" => on_text(AttributeTest::EndsWith),
            "STR_CONTAINS" => on_text(AttributeTest::Contains),
            "REGEX" => pattern(name, &self.text(place)?, place),
            "NUM_EQ" => self.number(name, Relation::Equal, place),
            "NUM_GT" => self.number(name, Relation::Greater, place),
            "NUM_GTE" => self.number(name, Relation::GreaterOrEqual, place),
            "NUM_LT" => self.number(name, Relation::Less, place),
            "NUM_LTE" => self.number(name, Relation::LessOrEqual, place),
            "SEMVER_EQ" => version(name, Relation::Equal, &self.text(place)?, place),
            "SEMVER_GT" => version(name, Relation::Greater, &self.text(place)?, place),
            "SEMVER_GTE" => version(name, Relation::GreaterOrEqual, &self.text(place)?, place),
            "SEMVER_LT" => version(name, Relation::Less, &self.text(place)?, place),
            "SEMVER_LTE" => version(name, Relation::LessOrEqual, &self.text(place)?, place),
            "DATE_AFTER" if name == "currentTime" => Ok(Condition::After(self.time(place)?)),
            "DATE_BEFORE" if name == "currentTime" => Ok(Condition::Before(self.time(place)?)),
            operator => {
                unsupported(format!("the operator `{operator}` on `{name}` can not be converted"))
            }
        }
    }

    fn text(&self, place: &Location<'_>) -> Converted<String> {
        match &self.value {
            Some(Value::String(text)) => Ok(text.clone()),
            Some(Value::Number(number)) => Ok(number.to_string()),
            _ => Err(Unsupported::at(place, format!("`{}` needs a value", self.operator))),
        }
    }

    fn number(&self, name: &str, relation: Relation, place: &Location<'_>) -> Converted<Condition> {
        let text = self.text(place)?;
        let number: Number = serde_json::from_str(text.trim())
            .map_err(|_| Unsupported::at(place, format!("`{text}` is not a number")))?;
        // Equality has its own test, so that both are written in the same way.
        let test = match relation {
            Relation::Equal => AttributeTest::Equals(Scalar::Number(number)),
            relation => AttributeTest::Number(relation, number),
        };
        // The contexts of Unleash consist of texts.
        Ok(attribute(name, AttributeTest::AsNumber(vec![test])))
    }

    fn time(&self, place: &Location<'_>) -> Converted<Timestamp> {
        let text = self.text(place)?;
        text.parse().map_err(|reason: String| Unsupported::at(place, reason))
    }
}
