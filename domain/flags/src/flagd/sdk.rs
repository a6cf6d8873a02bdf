//! The definitions that Meridian's SDKs evaluate with an engine for flagd's logic.
//!
//! ```text
//!   {"disabled": ["pay"],                   the flags that are killed or disabled, which can look like constants
//!    "extended": {"new": {..}},            more flags in flagd's format, which need the operator `passes`
//!    "flagd":    {"flags": {..}, ..},       the flags for which the engines have the results of a server
//!    "needs":    {"basket": {..}},          what the rules of each of them read
//!    "remote":   ["beta"]}                  all that `flagd` lacks: the SDK asks a member
//! ```
//!
//! `{"passes": [PATH, TEST]}` holds if the attribute exists and passes a test in the syntax of
//! conditions, such as `{"laterThan": TIME}`. Earlier SDKs lack it. They ignore `extended`, and find
//! its flags in `remote`.
//!
//! With `needs`, an SDK knows which attributes its engine must get, and when a result can be used again.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use serde_json::{Map, Value, json};

use super::write::write_exact;
use crate::FlagSet;
use crate::definition::Definitions;

/// Converts the text of a document with flags. If it is invalid, the result has the place of the first problem instead.
pub fn for_sdk(text: &str) -> String {
    let checked = Definitions::parse(text)
        .and_then(|definitions| FlagSet::compile(&definitions).map(|_| definitions));
    match checked {
        Ok(definitions) => convert(&definitions).to_string(),
        Err(problems) => {
            let place = problems.iter().next().map(|problem| &*problem.pointer);
            json!({"flagd": null, "invalid": place.unwrap_or_default()}).to_string()
        }
    }
}

fn convert(definitions: &Definitions) -> Value {
    let mut flagd = write_exact(definitions).document;
    let evaluators = flagd.get("$evaluators").and_then(Value::as_object);
    let mut search = Search { evaluators, known: BTreeMap::new() };
    let (mut needs, mut remote, mut extended) = (Map::new(), vec![], vec![]);
    for name in definitions.flags.keys() {
        let Some(flag) = flagd.get("flags").and_then(|flags| flags.get(name)) else {
            remote.push(name);
            continue;
        };
        let Some(targeting) = flag.get("targeting") else { continue };
        let mut found = Needs::default();
        search.visit(targeting, &mut found);
        needs.insert(name.clone(), json!(found));
        if found.is_extended {
            remote.push(name);
            extended.push(name);
        }
    }

    let take = |name: &String| flagd.get_mut("flags")?.as_object_mut()?.remove_entry(name);
    let extended: Map<String, Value> = extended.into_iter().filter_map(take).collect();
    let disabled = definitions.flags.iter().filter(|(_, flag)| !flag.is_on());
    let disabled: Vec<&String> = disabled.map(|(name, _)| name).collect();
    json!({"disabled": disabled, "extended": extended, "flagd": flagd, "needs": needs, "remote": remote})
}

/// What an expression reads.
#[derive(Clone, Default, Serialize)]
struct Needs<'e> {
    /// The first steps of all paths into the context.
    attributes: BTreeSet<&'e str>,
    hashing: bool,
    time: bool,
    #[serde(skip)]
    is_extended: bool,
}

impl<'e> Needs<'e> {
    fn add(&mut self, other: &Self) {
        self.attributes.extend(&other.attributes);
        self.hashing |= other.hashing;
        self.time |= other.time;
        self.is_extended |= other.is_extended;
    }

    fn add_variable(&mut self, path: &'e str) {
        match path.split_once('.').map_or(path, |(first, _)| first) {
            "$flagd" => self.time = true,
            attribute => drop(self.attributes.insert(attribute)),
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
                ("passes", _) => {
                    needs.is_extended = true;
                    needs
                        .add_variable(arguments.get(0).and_then(Value::as_str).unwrap_or_default());
                }
                ("fractional", _) => needs.hashing = true,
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

    fn converted(definitions: &Value) -> Value {
        serde_json::from_str(&for_sdk(&definitions.to_string())).unwrap()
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
        let found = converted(&definitions);
        let needs = |attributes: &[&str], hashing: bool, time: bool| json!({"attributes": attributes, "hashing": hashing, "time": time});
        let expected = json!({
            "inside": needs(&["targetingKey"], false, false),
            "plan": needs(&["account"], false, false),
            "part": needs(&["company"], true, false),
            "later": needs(&[], false, true),
        });
        assert_eq!((&found["needs"], &found["remote"]), (&expected, &json!([])));
        assert_eq!(found["flagd"]["flags"]["constant"]["defaultVariant"], "on");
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
            "some": flag(&json!({"name": "a", "if": {"attribute": "g", "some": {"equals": "a"}}, "serve": "on"})),
            "time": flag(&json!({"name": "a", "if": {"attribute": "t", "laterThan": "2026-01-01T00:00:00Z"}, "serve": "on"})),
        }});
        let found = converted(&definitions);
        assert_eq!(found["remote"], json!(["logic", "older", "some", "time"]));
        let local: Vec<&String> = found["flagd"]["flags"].as_object().unwrap().keys().collect();
        assert_eq!(local, ["killed"]);
        let extended: Vec<&String> = found["extended"].as_object().unwrap().keys().collect();
        assert_eq!(extended, ["some", "time"]);
        assert_eq!(found["needs"]["time"]["attributes"], json!(["t"]));
    }

    #[test]
    fn a_kill_switch_is_decided_by_the_sdk_also_through_prerequisites() {
        let needing = |required: &str| {
            let mut flag = flag(&json!({"name": "a", "logic": {"var": "variant"}}));
            flag["requires"] = json!([{"flag": required, "variants": ["on"]}]);
            flag
        };
        let mut definitions = json!({"flags": {
            "pay": flag(&json!({"name": "a", "serve": "on"})),
            "vip": needing("pay"),
            "gift": needing("vip"),
        }});
        definitions["flags"]["gift"]["off"] = json!("off");
        let found = converted(&definitions);
        assert_eq!((&found["disabled"], &found["remote"]), (&json!([]), &json!(["gift", "vip"])));
        definitions["flags"]["pay"]["killed"] = json!(true);
        let found = converted(&definitions);
        assert_eq!((&found["disabled"], &found["remote"]), (&json!(["pay"]), &json!([])));
        let targeting = |name: &str| found["flagd"]["flags"][name]["targeting"].clone();
        assert_eq!(targeting("vip"), json!({"if": [true, null]}));
        assert_eq!(targeting("gift"), json!({"if": [true, "off"]}));
    }

    #[test]
    fn invalid_definitions_have_the_place_of_their_problem() {
        let definitions = json!({"flags": {"a": {"variants": {"on": true}, "default": "of"}}});
        let expected = json!({"flagd": null, "invalid": "/flags/a/default"});
        assert_eq!(converted(&definitions), expected);
    }
}
