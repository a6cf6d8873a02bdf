//! Clauses of LaunchDarkly: conditions on one attribute, of which one value must match.

use serde::Deserialize;
use serde_json::Value;

use crate::condition::{always, any, attribute, never, not, on_elements, one_of, pattern, version};
use crate::draft::{Converted, Difference, Unsupported};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::definition::{AttributeTest, Condition, Instant, Relation, Scalar};
use meridian_flags::problem::Location;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Clause {
    #[serde(default)]
    context_kind: Option<String>,
    #[serde(default)]
    attribute: String,
    op: String,
    #[serde(default)]
    values: Vec<Value>,
    #[serde(default)]
    negate: bool,
}

/// The path of an attribute here. Those of other contexts than the user are in an object with the name of their kind.
/// `is_reference`: a slash leads into objects, as it does where a definition names the kind of the context.
pub(super) fn attribute_path(
    kind: &str,
    name: &str,
    is_reference: bool,
    place: &Location<'_>,
) -> Converted<String> {
    if name == "kind" {
        let reason = "conditions on the kind of a context can not be converted";
        return Err(Unsupported::at(place, reason));
    }
    let name = match name.strip_prefix('/').filter(|_| is_reference) {
        Some(path) => {
            let names = path.split('/');
            let names: Vec<String> =
                names.map(|name| name.replace("~1", "/").replace("~0", "~")).collect();
            // Here, a number would also be the place in a list, and a dot would lead into an object.
            let is_plain = |name: &String| !name.contains('.') && name.parse::<usize>().is_err();
            if names.len() > 1 && !names.iter().all(is_plain) {
                let reason = format!("the attribute `{path}` can not be converted");
                return Err(Unsupported::at(place, reason));
            }
            names.join(".")
        }
        None => name.to_owned(),
    };
    Ok(match kind {
        "" | "user" if name == "key" => TARGETING_KEY.to_owned(),
        "" | "user" => name,
        kind => format!("{kind}.{name}"),
    })
}

impl Clause {
    /// What the condition accepts there and not here.
    pub fn difference(&self) -> Option<Difference> {
        match self.op.as_str() {
            operator if operator.starts_with("semVer") => Some(Difference::Versions),
            _ if self.attribute.contains('.') => Some(Difference::DottedName),
            _ => None,
        }
    }

    pub fn convert(&self, place: &Location<'_>) -> Converted<Condition> {
        if self.op == "segmentMatch" {
            let segments = self.texts(place)?.into_iter();
            let segments = segments.map(|name| Condition::Segment(name.to_owned()));
            let condition = any(segments.collect());
            return Ok(if self.negate { not(condition) } else { condition });
        }
        let kind = self.context_kind.as_deref().unwrap_or_default();
        let is_reference = self.context_kind.is_some();
        let name = attribute_path(kind, &self.attribute, is_reference, place)?;
        if self.attribute == "anonymous" {
            return self.on_anonymous(kind, &name, place);
        }
        let mut condition = self.test(&name, place)?;
        if self.attribute != "key" {
            condition = on_elements(condition);
        }
        // A missing attribute never matches.
        Ok(if self.negate {
            let exists = attribute(&name, AttributeTest::Exists(true));
            Condition::All(vec![exists, not(condition)])
        } else {
            condition
        })
    }

    /// Every context has this attribute: it is not anonymous unless it says so.
    fn on_anonymous(&self, kind: &str, name: &str, place: &Location<'_>) -> Converted<Condition> {
        let is_anonymous = attribute(name, AttributeTest::Equals(Scalar::Bool(true)));
        let has = |value: bool| self.op == "in" && self.values.contains(&Value::Bool(value));
        let (matches_true, matches_false) = (has(true) != self.negate, has(false) != self.negate);
        let condition = match (matches_true, matches_false) {
            (true, true) => always(),
            (true, false) => return Ok(is_anonymous),
            (false, true) => not(is_anonymous),
            (false, false) => return Ok(never()),
        };
        let key = attribute_path(kind, "key", false, place)?;
        let exists = attribute(&key, AttributeTest::Exists(true));
        Ok(Condition::All(vec![exists, condition]))
    }

    fn test(&self, name: &str, place: &Location<'_>) -> Converted<Condition> {
        let each = |test: &dyn Fn(&str) -> Converted<Condition>| -> Converted<Condition> {
            let texts = self.texts(place)?.into_iter();
            Ok(any(texts.map(test).collect::<Converted<_>>()?))
        };
        let on_text = |test: fn(String) -> AttributeTest| {
            each(&|text: &str| Ok(attribute(name, test(text.to_owned()))))
        };
        let on_version = |relation| each(&|text: &str| version(name, relation, text, place));
        match self.op.as_str() {
            "in" => one_of(name, &self.values, place),
            "startsWith" => on_text(AttributeTest::StartsWith),
            "endsWith" => on_text(AttributeTest::EndsWith),
            "contains" => on_text(AttributeTest::Contains),
            "matches" => each(&|text: &str| pattern(name, text, place)),
            "lessThan" => self.numbers(name, Relation::Less, place),
            "lessThanOrEqual" => self.numbers(name, Relation::LessOrEqual, place),
            "greaterThan" => self.numbers(name, Relation::Greater, place),
            "greaterThanOrEqual" => self.numbers(name, Relation::GreaterOrEqual, place),
            "before" => self.times(name, AttributeTest::EarlierThan, place),
            "after" => self.times(name, AttributeTest::LaterThan, place),
            "semVerEqual" => on_version(Relation::Equal),
            "semVerLessThan" => on_version(Relation::Less),
            "semVerGreaterThan" => on_version(Relation::Greater),
            operator => {
                let reason = format!("the operator `{operator}` can not be converted");
                Err(Unsupported::at(place, reason))
            }
        }
    }

    fn texts(&self, place: &Location<'_>) -> Converted<Vec<&str>> {
        let texts: Option<Vec<&str>> = self.values.iter().map(Value::as_str).collect();
        texts.ok_or_else(|| Unsupported::at(place, format!("`{}` needs text", self.op)))
    }

    /// Values that are neither a number nor a time with an offset match nothing there.
    fn times(
        &self,
        name: &str,
        test: fn(Instant) -> AttributeTest,
        place: &Location<'_>,
    ) -> Converted<Condition> {
        let mut times = vec![];
        for value in &self.values {
            match value {
                Value::String(text) => times.extend(Instant::parse(text)),
                Value::Number(number) => {
                    let whole = number.as_f64().filter(|number| number.fract() == 0.0);
                    let time = whole.and_then(|whole| Instant::from_unix_ms(whole as i64));
                    let reason = || format!("{number} is not a time in whole milliseconds");
                    times.push(time.ok_or_else(|| Unsupported::at(place, reason()))?);
                }
                _ => {}
            }
        }
        Ok(any(times.into_iter().map(|time| attribute(name, test(time))).collect()))
    }

    fn numbers(
        &self,
        name: &str,
        relation: Relation,
        place: &Location<'_>,
    ) -> Converted<Condition> {
        let numbers = self.values.iter().map(|value| match value {
            Value::Number(number) => {
                Ok(attribute(name, AttributeTest::Number(relation, number.clone())))
            }
            _ => Err(Unsupported::at(place, format!("`{}` needs numbers", self.op))),
        });
        Ok(any(numbers.collect::<Converted<_>>()?))
    }
}
