//! The definitions that Meridian's SDKs evaluate with an engine for flagd's logic.
//!
//! ```text
//!   {"flagd":  {"flags": {..}, ..},       the flags for which the engines have the results of a server
//!    "needs":  {"basket": {..}},          what the rules of each of them read
//!    "remote": ["beta"]}                  all others: the SDK asks a member
//! ```
//!
//! An SDK needs `needs` to recognise the contexts that its engine gets wrong, and to know when a result can be used again.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::write::{Reader, write_exact};
use crate::FlagSet;
use crate::definition::Definitions;

/// The longest seed for JavaScript, in bytes. Its engine hashes texts of up to 255 bytes correctly, and the unit needs the rest.
const JAVASCRIPT_SEED_BYTES_MAX: usize = 127;

/// Converts the text of a document with flags. If it is invalid, the result has the place of the first problem instead.
pub fn for_sdk(text: &str, reader: Reader) -> String {
    let checked = Definitions::parse(text)
        .and_then(|definitions| FlagSet::compile(&definitions).map(|_| definitions));
    match checked {
        Ok(definitions) => convert(&definitions, reader).to_string(),
        Err(problems) => {
            let place = problems.iter().next().map(|problem| &*problem.pointer);
            json!({"flagd": null, "invalid": place.unwrap_or_default()}).to_string()
        }
    }
}

fn convert(definitions: &Definitions, reader: Reader) -> Value {
    let mut flagd = write_exact(definitions, reader).document;
    let evaluators = flagd.get("$evaluators").and_then(Value::as_object);
    let mut search = Search { evaluators, known: BTreeMap::new() };
    let (mut needs, mut remote) = (Map::new(), vec![]);
    for name in definitions.flags.keys() {
        let Some(flag) = flagd.get("flags").and_then(|flags| flags.get(name)) else {
            remote.push(name);
            continue;
        };
        let Some(targeting) = flag.get("targeting") else { continue };
        let mut found = Needs::default();
        search.visit(targeting, &mut found);
        if reader == Reader::JavaScript && found.has_unusual_seed {
            remote.push(name);
        } else {
            needs.insert(name.clone(), json!(found));
        }
    }
    if let Some(Value::Object(flags)) = flagd.get_mut("flags") {
        for name in &remote {
            flags.remove(*name);
        }
    }
    json!({"flagd": flagd, "needs": needs, "remote": remote})
}

/// What an expression reads.
#[derive(Clone, Default, Serialize)]
struct Needs<'e> {
    /// The first steps of all paths into the context.
    attributes: BTreeSet<&'e str>,
    /// The paths of the attributes that are hashed.
    units: BTreeSet<&'e str>,
    hashing: bool,
    time: bool,
    /// Whether the engine for JavaScript would hash a seed differently.
    #[serde(skip)]
    has_unusual_seed: bool,
}

impl<'e> Needs<'e> {
    fn add(&mut self, other: &Self) {
        self.attributes.extend(&other.attributes);
        self.units.extend(&other.units);
        self.hashing |= other.hashing;
        self.time |= other.time;
        self.has_unusual_seed |= other.has_unusual_seed;
    }

    fn add_variable(&mut self, path: &'e str) {
        match path.split_once('.').map_or(path, |(first, _)| first) {
            "$flagd" => self.time = true,
            attribute => drop(self.attributes.insert(attribute)),
        }
    }

    /// `fractional` hashes a text that ends with the seed and the unit.
    fn add_split(&mut self, arguments: &'e Value) {
        self.hashing = true;
        let text = arguments.pointer("/0/cat").and_then(Value::as_array);
        if let Some([.., Value::String(seed), unit]) = text.map(Vec::as_slice) {
            self.has_unusual_seed |= !seed.is_ascii() || seed.len() > JAVASCRIPT_SEED_BYTES_MAX;
            self.units.extend(unit.get("var").and_then(Value::as_str));
        }
    }
}

/// Finds the needs of expressions. The depth of those is limited by the definitions, and evaluators have no cycles.
struct Search<'e> {
    evaluators: Option<&'e Map<String, Value>>,
    /// Those of the evaluators, which many flags can share.
    known: BTreeMap<&'e str, Needs<'e>>,
}

impl<'e> Search<'e> {
    fn visit(&mut self, expression: &'e Value, needs: &mut Needs<'e>) {
        for element in expression.as_array().into_iter().flatten() {
            self.visit(element, needs);
        }
        for (operator, arguments) in expression.as_object().into_iter().flatten() {
            match (operator.as_str(), arguments) {
                ("var", Value::String(path)) => needs.add_variable(path),
                ("$ref", Value::String(name)) => needs.add(self.evaluator(name)),
                ("fractional", _) => needs.add_split(arguments),
                _ => {}
            }
            self.visit(arguments, needs);
        }
    }

    fn evaluator(&mut self, name: &'e str) -> &Needs<'e> {
        let mut found = Needs::default();
        if !self.known.contains_key(name)
            && let Some(expression) = self.evaluators.and_then(|all| all.get(name))
        {
            self.visit(expression, &mut found);
        }
        self.known.entry(name).or_insert(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn converted(definitions: &Value, reader: Reader) -> Value {
        serde_json::from_str(&for_sdk(&definitions.to_string(), reader)).unwrap()
    }

    fn flag(rule: &Value) -> Value {
        json!({"variants": {"on": true, "off": false}, "default": "off", "rules": [rule]})
    }

    #[test]
    fn each_flag_names_what_it_reads_also_through_segments_and_other_flags() {
        let staff: Vec<String> = (0..60).map(|number| format!("user-{number}")).collect();
        let definitions = json!({
            "segments": {"staff": {"include": staff}},
            "flags": {
                "constant": {"variants": {"on": true}, "default": "on"},
                "inside": flag(&json!({"name": "a", "if": {"segment": "staff"}, "serve": "on"})),
                "plan": flag(&json!({"name": "a", "if": {"attribute": "account.plan", "equals": "pro"}, "serve": "on"})),
                "part": flag(&json!({"name": "a", "percent": 20, "by": "company", "serve": "on"})),
                "later": flag(&json!({"name": "a", "if": {"after": "2030-01-01T00:00:00Z"}, "serve": "on"})),
            },
        });
        for reader in [Reader::Any, Reader::JavaScript] {
            let found = converted(&definitions, reader);
            let needs = |attributes: &[&str], units: &[&str], time: bool| json!({"attributes": attributes, "units": units, "hashing": !units.is_empty(), "time": time});
            let expected = json!({
                "inside": needs(&["targetingKey"], &[], false),
                "plan": needs(&["account"], &[], false),
                "part": needs(&["company"], &["company"], false),
                "later": needs(&[], &[], true),
            });
            assert_eq!((&found["needs"], &found["remote"]), (&expected, &json!([])));
            assert_eq!(found["flagd"]["flags"]["constant"]["defaultVariant"], "on");
        }
    }

    #[test]
    fn flags_that_an_engine_could_get_wrong_are_left_to_members() {
        let part = json!({"name": "a", "percent": 20, "serve": "on"});
        let mut older = flag(&part);
        older["hashing"] = json!("fractional-v1");
        let mut killed = older.clone();
        killed["killed"] = json!(true);
        let definitions = json!({"flags": {
            "killed": killed,
            "logic": flag(&json!({"name": "a", "logic": {"if": [{"<": [{"var": "age"}, 18]}, "on", "off"]}})),
            "older": older,
            "umlaut": flag(&json!({"name": "a", "split": [["on", 1], ["off", 1]], "seed": "größe"})),
        }});
        assert_eq!(converted(&definitions, Reader::Any)["remote"], json!(["logic", "older"]));
        let found = converted(&definitions, Reader::JavaScript);
        assert_eq!(found["remote"], json!(["logic", "older", "umlaut"]));
        let local: Vec<&String> = found["flagd"]["flags"].as_object().unwrap().keys().collect();
        assert_eq!(local, ["killed"]);
    }

    #[test]
    fn invalid_definitions_have_the_place_of_their_problem() {
        let definitions = json!({"flags": {"a": {"variants": {"on": true}, "default": "of"}}});
        let expected = json!({"flagd": null, "invalid": "/flags/a/default"});
        assert_eq!(converted(&definitions, Reader::Any), expected);
    }
}
