//! Fields that a document has, but its schema does not, or marks as ignored.
//!
//! Where a document is used, an unknown field has no effect: a misspelt protection is no protection. Each is therefore reported with its
//! place and the name that was probably meant:
//!
//! ```text
//!   /analisys              a name here that differs in few letters, in case or in `_`: `analysis`
//!   /route/routes          a field of an object above
//!   /metrics               a field of an object here
//!   /anything              the names that are possible
//! ```

use meridian_core::limits::VIOLATIONS_MAX;
use serde_json::{Map, Value};

use crate::keyword::IGNORED;
use crate::lookup::{ApplicableSchemas, SchemaLookup, is_never};
use crate::schema::Schema;
use crate::violation::Place;

/// The number of characters of a name that are displayed, and compared with others.
const NAME_CHARS_MAX: usize = 64;
/// The number of possible names that are listed.
const NAMES_LISTED_MAX: usize = 32;

/// A field that the schema does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownField {
    /// The JSON pointer of the field.
    pub path: Box<str>,
    /// What is wrong, and the name that was probably meant. It contains no values.
    pub message: Box<str>,
    /// Whether there is a field with a similar name.
    pub is_misspelt: bool,
}

impl std::fmt::Display for UnknownField {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.path, self.message)
    }
}

/// Returns at most [`VIOLATIONS_MAX`] unknown fields, in the order of the document. Other violations are not looked for.
pub fn unknown_fields(schema: &Schema, document: &Value) -> Vec<UnknownField> {
    search(schema, document).found
}

/// Returns the JSON pointers of at most [`VIOLATIONS_MAX`] fields that are marked as [`IGNORED`].
pub fn ignored_fields(schema: &Schema, document: &Value) -> Vec<String> {
    search(schema, document).ignored
}

fn search<'s>(schema: &'s Schema, document: &Value) -> Search<'s> {
    let lookup = schema.lookup(false);
    let mut search = Search { lookup, found: vec![], ignored: vec![] };
    let whole =
        Inside { place: Place::Document, applicable: &search.lookup.whole(), object_above: None };
    search.visit(document, &whole);
    search
}

struct Search<'s> {
    lookup: SchemaLookup<'s>,
    found: Vec<UnknownField>,
    ignored: Vec<String>,
}

/// The place of a value with its schemas.
struct Inside<'p, 's> {
    place: Place<'p>,
    applicable: &'p ApplicableSchemas<'s>,
    /// The nearest object that contains the value.
    object_above: Option<&'p Inside<'p, 's>>,
}

impl<'s> Search<'s> {
    fn visit(&mut self, value: &Value, at: &Inside<'_, 's>) {
        match value {
            Value::Object(fields) => self.visit_object(fields, at),
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    let child = self.lookup.item(at.applicable, index);
                    let place = Place::Item(&at.place, index);
                    let object_above = at.object_above;
                    self.visit(item, &Inside { place, applicable: &child, object_above });
                }
            }
            _ => {}
        }
    }

    fn visit_object(&mut self, fields: &Map<String, Value>, at: &Inside<'_, 's>) {
        let applicable = at.applicable;
        for (name, field) in fields {
            if self.found.len() >= VIOLATIONS_MAX {
                return;
            }
            let place = Place::Field(&at.place, name);
            let child = self.lookup.field(applicable, name);
            if child.iter().any(|(_, schema)| is_never(schema)) {
                let shown: String = name.chars().take(NAME_CHARS_MAX).collect();
                let closest = closest(&shown, &names(applicable));
                let message = match closest {
                    Some(closest) => {
                        format!("there is no field `{shown}`; did you mean `{closest}`?")
                    }
                    None => self.explain(name, &shown, at),
                };
                self.found.push(UnknownField {
                    path: place.to_string().into(),
                    message: message.into(),
                    is_misspelt: closest.is_some(),
                });
                continue;
            }
            if self.ignored.len() < VIOLATIONS_MAX && is_ignored(&child, fields) {
                self.ignored.push(place.to_string());
            }
            self.visit(field, &Inside { place, applicable: &child, object_above: Some(at) });
        }
    }

    /// Where the field belongs, or which fields are possible.
    fn explain(&self, name: &str, shown: &str, at: &Inside<'_, 's>) -> String {
        let known = names(at.applicable);
        let has_name = |schemas: &ApplicableSchemas<'s>| names(schemas).contains(&name);
        let mut above = std::iter::successors(at.object_above, |object| object.object_above);
        if let Some(object) = above.find(|object| has_name(object.applicable)) {
            let place = match object.place {
                Place::Document => "the top level".to_owned(),
                place => place.to_string(),
            };
            return format!("there is no field `{shown}` here; it belongs to {place}");
        }
        let mut inner = known.iter();
        if let Some(inner) = inner.find(|field| has_name(&self.lookup.field(at.applicable, field)))
        {
            return format!("there is no field `{shown}` here; it belongs into `{inner}`");
        }
        let mut listed: Vec<&str> = known.iter().copied().take(NAMES_LISTED_MAX).collect();
        if known.len() > listed.len() {
            listed.push("…");
        }
        format!("there is no field `{shown}`; the fields here are {}", listed.join(", "))
    }
}

fn is_ignored(field: &ApplicableSchemas<'_>, siblings: &Map<String, Value>) -> bool {
    field.iter().filter_map(|(_, schema)| schema.get(IGNORED)).any(|mark| {
        mark.get("unless").and_then(Value::as_str).is_none_or(|name| !siblings.contains_key(name))
    })
}

/// The names of the fields of an object.
fn names<'s>(applicable: &ApplicableSchemas<'s>) -> Vec<&'s str> {
    let properties = applicable.iter().filter_map(|(_, schema)| schema.get("properties"));
    let properties = properties.filter_map(Value::as_object);
    properties.flat_map(|fields| fields.keys().map(String::as_str)).collect()
}

/// The known name that differs least from another one, if it differs in at most a third of its letters. Capitals, `_` and `-` make
/// no difference.
pub fn closest<'n>(name: &str, known: &[&'n str]) -> Option<&'n str> {
    let letters = |name: &str| -> Vec<char> {
        let letters = name.chars().filter(|letter| !matches!(letter, '_' | '-'));
        letters.flat_map(char::to_lowercase).take(NAME_CHARS_MAX).collect()
    };
    let name = letters(name);
    let candidates = known.iter().map(|known| {
        let other = letters(known);
        (distance(&name, &other), name.len().max(other.len()), *known)
    });
    let candidates = candidates.filter(|(distance, length, _)| distance * 3 <= *length);
    candidates.min_by_key(|(distance, ..)| *distance).map(|(.., known)| known)
}

/// The number of letters that must be added, removed, replaced or exchanged with their neighbour (optimal string alignment).
fn distance(a: &[char], b: &[char]) -> usize {
    let mut before: Vec<usize> = vec![];
    let mut last: Vec<usize> = (0..=b.len()).collect();
    for (row, letter) in a.iter().enumerate() {
        let mut next = vec![row + 1];
        for (column, other) in b.iter().enumerate() {
            let at =
                |line: &[usize], column: usize| line.get(column).copied().unwrap_or(usize::MAX);
            let replaced = at(&last, column) + usize::from(letter != other);
            let mut least = replaced.min(at(&last, column + 1) + 1).min(at(&next, column) + 1);
            let is_exchanged = row > 0
                && column > 0
                && a.get(row - 1) == Some(other)
                && b.get(column - 1) == Some(letter);
            if is_exchanged {
                least = least.min(at(&before, column - 1) + 1);
            }
            next.push(least);
        }
        before = std::mem::replace(&mut last, next);
    }
    last.last().copied().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;
    use crate::catalogue::{self, ENTRIES};
    use crate::resources::Resources;

    fn find(noun: &str, document: &Value) -> Vec<String> {
        let source = catalogue::entry(noun).unwrap().source;
        let schema = Schema::parse(source.as_bytes(), &Resources::none()).unwrap();
        unknown_fields(&schema, document).iter().map(ToString::to_string).collect()
    }

    #[test]
    fn an_unknown_field_is_reported_with_the_name_that_was_meant() {
        let metric = |field: &str| json!({"analysis": {"metrics": [{"name": "a", field: 1}]}});
        for (noun, document, expected) in [
            (
                "canary",
                json!({"analisys": {}}),
                "/analisys: there is no field `analisys`; did you mean `analysis`?",
            ),
            (
                "canary",
                json!({"webhook": []}),
                "/webhook: there is no field `webhook`; did you mean `webhooks`?",
            ),
            (
                "canary",
                json!({"Bake": "1m"}),
                "/Bake: there is no field `Bake`; did you mean `bake`?",
            ),
            (
                "canary",
                metric("failure_limit"),
                "/analysis/metrics/0/failure_limit: there is no field `failure_limit`; did you mean `failureLimit`?",
            ),
            (
                "canary",
                json!({"steps": [{"setWeight": 1, "region": ["eu"]}]}),
                "/steps/0/region: there is no field `region`; did you mean `regions`?",
            ),
            (
                "canary",
                json!({"steps": [{"pause": {"durations": "1m"}}]}),
                "/steps/0/pause/durations: there is no field `durations`; did you mean `duration`?",
            ),
            (
                "canary",
                json!({"metrics": []}),
                "/metrics: there is no field `metrics` here; it belongs into `analysis`",
            ),
            (
                "canary",
                json!({"analysis": {"templates": []}}),
                "/analysis/templates: there is no field `templates`; the fields here are metrics, startingStep",
            ),
            (
                "canary",
                json!({"analysis": {"webhooks": []}}),
                "/analysis/webhooks: there is no field `webhooks` here; it belongs to the top level",
            ),
            (
                "recovery-procedures",
                json!({"procedures": [{"steps": [{"onFail": "abort"}]}]}),
                "/procedures/0/steps/0/onFail: there is no field `onFail`; did you mean `onFailure`?",
            ),
        ] {
            assert_eq!(find(noun, &document), [expected]);
        }
    }

    #[test]
    fn examples_custom_fields_and_wrong_types_have_no_unknown_field() {
        for entry in ENTRIES {
            let valid = serde_json::from_str(entry.valid).unwrap();
            assert_eq!(find(entry.noun, &valid), Vec::<String>::new(), "{}", entry.noun);
        }
        for document in
            [json!({"x-owner": {"any": 1}}), json!([]), json!({"steps": 1}), json!(null)]
        {
            assert_eq!(find("canary", &document), Vec::<String>::new(), "{document}");
        }
    }

    #[test]
    fn the_number_of_reported_fields_is_limited() {
        let many = (0..2 * VIOLATIONS_MAX).map(|n| (format!("field{n}"), Value::Null));
        assert_eq!(find("canary", &Value::Object(many.collect())).len(), VIOLATIONS_MAX);
    }
}
