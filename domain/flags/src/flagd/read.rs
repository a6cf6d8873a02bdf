//! Reading flagd's definitions (`https://flagd.dev/schema/v0/flags.json`).
//!
//! ```text
//!   {"if": [a, "on", b, "off", "x"]}        a rule with JSON logic as condition for `a` and `b`, then one for all
//!   any other targeting                     one rule with JSON logic
//!   {"$ref": "name"}                        the expression from `$evaluators`
//!   an unknown operator or reference        `$invalid`, which fails only if it is evaluated, as in flagd
//! ```
//!
//! The assignment of users does not change, because the fractional algorithm of the source becomes part of each flag.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use crate::definition::{Condition, Definitions, FlagDefinition, RuleDefinition, Scalar};
use crate::evaluate::name_of;
use crate::hashing::Hashing;
use crate::limits;
use crate::logic::{Dialect, Expression};
use crate::problem::{Location, Problem, Problems};
use crate::set::FlagSet;
use crate::source;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Import {
    /// They can be compiled.
    pub definitions: Definitions,
    /// What was left out or behaves differently, with its place in the source.
    pub notes: Problems,
}

/// Reads definitions. `hashing` is the algorithm of the programs that evaluate them at present.
pub fn read(text: &str, hashing: Hashing) -> Result<Import, Problem> {
    read_in(Dialect::Flagd, text, hashing)
}

/// Reads flags that [`super::for_sdk`] has written. [`FlagSet::compile_for_sdk`] compiles them.
pub fn read_for_sdk(text: &str) -> Result<Import, Problem> {
    read_in(super::dialect::SDK, text, Hashing::default())
}

fn read_in(dialect: Dialect, text: &str, hashing: Hashing) -> Result<Import, Problem> {
    let document: Map<String, Value> = source::read(text, text, "")?;
    let evaluators = document.get("$evaluators").and_then(Value::as_object);
    let empty = Map::new();
    let mut reader = Reader {
        dialect,
        evaluators: evaluators.unwrap_or(&empty),
        hashing,
        notes: Problems::of_import(),
    };
    let mut definitions = Definitions::default();
    let root = Location::ROOT;
    for (name, value) in &document {
        let place = root.member(name);
        match (name.as_str(), value) {
            ("flags", Value::Object(flags)) => {
                for (key, flag) in flags {
                    reader.add(&mut definitions, key, flag, &place.member(key));
                }
            }
            // The daemon also accepts a list, in which a flag has a key.
            ("flags", Value::Array(flags)) => {
                for (at, flag) in flags.iter().enumerate() {
                    let place = place.element(at);
                    match flag.get("key").and_then(Value::as_str) {
                        Some(key) => reader.add(&mut definitions, key, flag, &place),
                        None => reader.notes.add(&place, "left out: the flag has no `key`"),
                    }
                }
            }
            ("metadata", Value::Object(metadata)) => {
                definitions.metadata = reader.metadata(metadata, &place);
            }
            ("$evaluators" | "$schema", _) => {}
            _ => reader.notes.add(&place, "left out: unknown field, or a value of the wrong type"),
        }
    }
    Ok(Import { definitions, notes: reader.notes.locate(text) })
}

struct Reader<'r> {
    dialect: Dialect,
    evaluators: &'r Map<String, Value>,
    hashing: Hashing,
    notes: Problems,
}

impl Reader<'_> {
    /// Adds a flag if it can be compiled.
    fn add(&mut self, to: &mut Definitions, key: &str, flag: &Value, place: &Location<'_>) {
        let Some(flag) = flag.as_object() else {
            self.notes.add(place, "left out: a flag is an object");
            return;
        };
        let flag = self.flag(flag, place);
        let alone = Definitions {
            flags: BTreeMap::from([(key.to_owned(), flag)]),
            ..Definitions::default()
        };
        match FlagSet::compile_in(self.dialect, &alone, &|_| None) {
            Ok(_) => to.flags.extend(alone.flags),
            Err(problems) => {
                for problem in &problems {
                    self.notes.add(place, format!("left out: {}", problem.message));
                }
            }
        }
    }

    fn flag(&mut self, flag: &Map<String, Value>, place: &Location<'_>) -> FlagDefinition {
        let mut definition =
            FlagDefinition { hashing: Some(self.hashing), ..FlagDefinition::default() };
        let mut targeting = &Value::Null;
        for (name, value) in flag {
            match (name.as_str(), value) {
                ("state", Value::String(state)) if state == "ENABLED" => {}
                ("state", Value::String(state)) if state == "DISABLED" => {
                    definition.enabled = Some(false);
                }
                ("variants", Value::Object(variants)) => {
                    let variants = variants.clone().into_iter();
                    definition.variants = variants.collect();
                }
                ("defaultVariant", Value::String(name)) if !name.is_empty() => {
                    definition.default = Some(Some(name.clone()));
                }
                ("defaultVariant", Value::Bool(name)) => {
                    definition.default = Some(Some(name.to_string()));
                }
                ("description", Value::String(text)) => definition.description = Some(text.clone()),
                ("targeting", value) => targeting = value,
                ("metadata", Value::Object(metadata)) => {
                    let metadata = self.metadata(metadata, &place.member(name)).into_iter();
                    definition.metadata =
                        metadata.map(|(name, value)| (name, Some(value))).collect();
                }
                // No default variant; fields that the daemon adds; the name in a list.
                (
                    "defaultVariant" | "source" | "selector" | "flagSetId" | "priority" | "key",
                    _,
                ) => {}
                _ => {
                    let message = "left out: unknown field, or a value of the wrong type";
                    self.notes.add(&place.member(name), message);
                }
            }
        }
        definition.rules = self.rules(targeting, &definition, &place.member("targeting"));
        definition
    }

    fn metadata(
        &mut self,
        metadata: &Map<String, Value>,
        place: &Location<'_>,
    ) -> BTreeMap<String, Scalar> {
        let mut found = BTreeMap::new();
        for (name, value) in metadata {
            match Scalar::try_from(value.clone()) {
                Ok(value) => {
                    found.insert(name.clone(), value);
                }
                Err(needed) => {
                    self.notes.add(&place.member(name), format!("left out: {needed}"));
                }
            }
        }
        found
    }

    fn rules(
        &mut self,
        targeting: &Value,
        flag: &FlagDefinition,
        place: &Location<'_>,
    ) -> Vec<RuleDefinition> {
        if targeting.is_null() || targeting.as_object().is_some_and(Map::is_empty) {
            return vec![];
        }
        let mut resolver =
            Resolver { evaluators: self.evaluators, open: vec![], room: limits::STEPS_MAX };
        let resolved = resolver.resolve(targeting);
        let Some(resolved) = resolved.filter(|logic| Expression::is_valid(logic, self.dialect))
        else {
            let message = "the rule has an unknown operator or reference, or is nested too deeply: evaluating the flag \
                           fails, as in flagd";
            self.notes.add(place, message);
            return vec![rule(1, None, json!({"$invalid": targeting}), flag)];
        };
        let mut rules = vec![];
        let mut rest = resolved.clone();
        loop {
            let Some(arguments) = branches(&rest) else {
                if !rest.is_null() {
                    rules.push(rule(rules.len() + 1, None, rest, flag));
                }
                break;
            };
            let (pairs, otherwise) = arguments.as_chunks::<2>();
            for [condition, result] in pairs {
                rules.push(rule(rules.len() + 1, Some(condition), result.clone(), flag));
            }
            rest = otherwise.first().cloned().unwrap_or_default();
        }
        if rules.len() > limits::RULES_MAX {
            return vec![rule(1, None, resolved, flag)];
        }
        rules
    }
}

/// Replaces references with the expressions of `$evaluators`.
struct Resolver<'r> {
    evaluators: &'r Map<String, Value>,
    /// The references that are being replaced.
    open: Vec<String>,
    /// The number of values that may still be copied: references to references can grow exponentially.
    room: u32,
}

impl Resolver<'_> {
    /// None if a reference does not exist or contains itself, or if the result would be too large.
    fn resolve(&mut self, value: &Value) -> Option<Value> {
        self.room = self.room.checked_sub(1)?;
        Some(match value {
            Value::Array(elements) => {
                let elements = elements.iter().map(|element| self.resolve(element));
                Value::Array(elements.collect::<Option<_>>()?)
            }
            Value::Object(members) => {
                if let Some(Value::String(name)) = members.get("$ref")
                    && members.len() == 1
                {
                    if self.open.contains(name) || self.open.len() > limits::REFERENCE_DEPTH_MAX {
                        return None;
                    }
                    self.open.push(name.clone());
                    let resolved = self.resolve(self.evaluators.get(name)?);
                    self.open.pop();
                    return resolved;
                }
                let mut resolved = Map::new();
                for (name, value) in members {
                    resolved.insert(name.clone(), self.resolve(value)?);
                }
                Value::Object(resolved)
            }
            other => other.clone(),
        })
    }
}

/// The arguments of an `if` with at least one condition and result.
fn branches(value: &Value) -> Option<&[Value]> {
    let members = value.as_object().filter(|members| members.len() == 1)?;
    let arguments = members.get("if")?.as_array()?;
    (arguments.len() >= 2).then_some(arguments)
}

/// A rule that serves a variant if the result is the name of one, and the result of JSON logic otherwise.
fn rule(
    number: usize,
    condition: Option<&Value>,
    result: Value,
    flag: &FlagDefinition,
) -> RuleDefinition {
    let is_constant = !result.is_object() && !result.is_array();
    let name = name_of(&result).filter(|_| is_constant);
    let name = name.filter(|name| flag.variants.contains_key(&**name));
    let serve = name.map(std::borrow::Cow::into_owned);
    RuleDefinition {
        name: format!("rule-{number}"),
        condition: condition.cloned().map(Condition::Logic),
        logic: serve.is_none().then_some(result),
        serve,
        ..RuleDefinition::default()
    }
}
