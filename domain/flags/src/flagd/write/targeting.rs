//! Writing the rules of a flag as one expression whose result is the name of a variant.

use serde_json::{Value, json};

use super::expression::{all, call, is_one_of, not, variable};
use super::{Inside, Refusal, Writer};
use crate::context::TARGETING_KEY;
use crate::definition::{FlagDefinition, Requirement, RuleDefinition, only_part};
use crate::hashing::Hashing;

impl<'d> Writer<'d> {
    /// The variant of a flag that is on. `otherwise` is the result if no rule applies: `null` for the flag itself, and the
    /// default variant where the expression is a part of another flag.
    pub(super) fn targeting(
        &mut self,
        name: &'d str,
        flag: &'d FlagDefinition,
        otherwise: Option<&'d str>,
    ) -> Result<Value, Refusal> {
        // The rules do not matter then. An SDK must not need a member for them, or it would miss the kill switch in an outage.
        if self.is_exact && self.is_blocked(name, flag) {
            let variant = json!(flag.off_variant().or(otherwise));
            return Ok(if otherwise.is_some() { variant } else { json!({"if": [true, variant]}) });
        }
        let mut rules = flag.rules.iter().filter(|rule| rule.is_enabled());
        let hashing = flag.hashing.unwrap_or_default();
        if !self.can_hash(hashing) && rules.any(RuleDefinition::hashes_units) {
            return Err(Refusal::Hashing);
        }
        let inside = match otherwise {
            Some(_) => Inside::Reference(name),
            None => Inside::Flag,
        };
        let mut branches = vec![];
        for Requirement { flag: required, variants } in flag.requires.iter().flatten() {
            let is_met = self.has_variant(required, variants)?;
            branches.extend([not(is_met), json!(flag.off_variant().or(otherwise))]);
        }
        for variant in flag.variants.keys() {
            let users = flag.users.iter();
            let users = users.filter(|(key, held)| {
                // An empty key identifies nobody.
                !key.is_empty() && held.as_deref() == Some(variant.as_str())
            });
            let users: Vec<&str> = users.map(|(key, _)| key.as_str()).collect();
            if !users.is_empty() {
                self.spend(users.iter().map(|key| key.len() + 3).sum())?;
                branches.extend([is_one_of(TARGETING_KEY, &users), json!(variant)]);
            }
        }
        let mut last = json!(otherwise);
        for rule in flag.rules.iter().filter(|rule| rule.is_enabled()) {
            let condition = self.applies(rule, name, inside)?;
            let result = self.result(rule, name, otherwise, inside)?;
            match condition {
                Value::Bool(false) => {}
                // The rules after it are never reached.
                Value::Bool(true) => {
                    last = result;
                    break;
                }
                condition => branches.extend([condition, result]),
            }
        }
        if branches.is_empty() {
            return Ok(last);
        }
        branches.push(last);
        Ok(call("if", branches))
    }

    /// Whether no context meets a requirement of a flag, because a flag that it requires directly or indirectly is off.
    fn is_blocked(&mut self, name: &'d str, flag: &'d FlagDefinition) -> bool {
        if let Some(is_blocked) = self.blocked.get(name) {
            return *is_blocked;
        }
        let definitions = self.definitions;
        let is_blocked = flag.requires.iter().flatten().any(|requirement| {
            let Some(required) = definitions.flags.get(&requirement.flag) else {
                return false;
            };
            let variant = if !required.is_on() {
                required.off_variant()
            } else if self.is_blocked(&requirement.flag, required) {
                required.off_variant().or(required.default_variant())
            } else {
                return false;
            };
            !requirement.variants.iter().any(|accepted| Some(accepted.as_str()) == variant)
        });
        self.blocked.insert(name, is_blocked);
        is_blocked
    }

    /// Whether a rule applies: its condition holds, and the unit exists and is included.
    fn applies(
        &mut self,
        rule: &'d RuleDefinition,
        flag: &'d str,
        inside: Inside<'d>,
    ) -> Result<Value, Refusal> {
        let mut conditions = vec![];
        if let Some(condition) = &rule.condition {
            conditions.push(self.condition(condition, inside)?);
        }
        let seed = rule.exposure_seed(flag, Hashing::default());
        let unit = self.unit(self.hashing(flag), rule.unit_attribute(), &seed);
        if rule.split.as_ref().is_some_and(|parts| only_part(parts).is_none()) {
            conditions.push(unit.exists());
        }
        let included = match (&rule.percent, &rule.ramp) {
            (Some(percent), _) => unit.is_included(percent.thousandths),
            (None, Some(steps)) => {
                let mut branches = vec![];
                let mut share = Value::Bool(false);
                for step in steps {
                    let is_before = json!({"<": [variable("$flagd.timestamp"), step.at.unix_s]});
                    branches.extend([is_before, share]);
                    share = unit.is_included(step.percent.thousandths);
                }
                branches.push(share);
                call("if", branches)
            }
            (None, None) => Value::Bool(true),
        };
        if included == Value::Bool(false) {
            return Ok(included);
        }
        if included != Value::Bool(true) {
            conditions.push(included);
        }
        let written = all(conditions);
        self.spend(written.to_string().len())?;
        Ok(written)
    }

    fn result(
        &mut self,
        rule: &'d RuleDefinition,
        flag: &'d str,
        otherwise: Option<&'d str>,
        inside: Inside<'d>,
    ) -> Result<Value, Refusal> {
        if let Some(parts) = &rule.split {
            if let Some(only) = only_part(parts) {
                return Ok(json!(only));
            }
            let seed = rule.split_seed(flag);
            let unit = self.unit(self.hashing(flag), rule.unit_attribute(), seed);
            let written = unit.choose(parts);
            self.spend(written.to_string().len())?;
            return Ok(written);
        }
        let Some(logic) = &rule.logic else {
            return Ok(json!(rule.serve));
        };
        let written = self.logic(logic, inside)?;
        Ok(match otherwise {
            // `null` stands for the default variant.
            Some(default) => json!({"if": [{"===": [written, null]}, default, written]}),
            None => written,
        })
    }

    /// Whether another flag has one of some variants.
    pub(super) fn has_variant(
        &mut self,
        flag: &'d str,
        variants: &'d [String],
    ) -> Result<Value, Refusal> {
        let definition = self.definitions.flags.get(flag).ok_or(Refusal::Invalid)?;
        let accepted = |name: Option<&str>| {
            Value::Bool(name.is_some_and(|name| variants.iter().any(|variant| variant == name)))
        };
        if !definition.is_on() {
            return Ok(accepted(definition.off_variant()));
        }
        // Without a default variant, the flag has none of the accepted ones.
        let otherwise = definition.default_variant().unwrap_or_default();
        let variant = self.targeting(flag, definition, Some(otherwise))?;
        let mut names: Vec<Value> = variants.iter().map(|name| json!(name)).collect();
        if definition.rules.iter().any(|rule| rule.logic.is_some()) {
            // JSON logic can return `true` for the variant with this name, and also a number.
            let scalars = variants.iter().map(|name| serde_json::from_str::<Value>(name));
            names.extend(scalars.flatten().filter(|it| it.is_boolean() || it.is_number()));
        }
        Ok(match (variant, names.as_slice()) {
            (Value::String(name), _) => accepted(Some(&name)),
            (variant, [only]) => json!({"===": [variant, only]}),
            (variant, names) => json!({"in": [variant, names]}),
        })
    }

    /// Copies JSON logic.
    pub(super) fn logic(&mut self, logic: &Value, inside: Inside<'_>) -> Result<Value, Refusal> {
        if self.is_exact {
            return Err(Refusal::Logic);
        }
        self.spend(logic.to_string().len())?;
        // Restores what could not be read in an imported rule, so that the clients report it as well.
        let logic = logic.get("$invalid").unwrap_or(logic);
        match inside {
            Inside::Flag => Ok(logic.clone()),
            Inside::Reference(flag) => inline(logic, Some(flag)),
            Inside::Segment => inline(logic, None),
        }
    }
}

/// Replaces the name of the evaluated flag. Fails if the name is not known, or if it is used implicitly.
fn inline(logic: &Value, flag: Option<&str>) -> Result<Value, Refusal> {
    let members = match logic {
        Value::Object(members) => members,
        Value::Array(elements) => {
            let elements = elements.iter().map(|element| inline(element, flag));
            return elements.collect::<Result<_, _>>().map(Value::Array);
        }
        _ => return Ok(logic.clone()),
    };
    let first_argument = |operator: &str| match members.get(operator)? {
        Value::Array(arguments) => arguments.first(),
        argument => Some(argument),
    };
    if first_argument("var").and_then(Value::as_str) == Some("$flagd.flagKey") {
        return flag.map(Value::from).ok_or(Refusal::FlagName);
    }
    if first_argument("fractional").is_some_and(Value::is_array) {
        return Err(Refusal::FlagName);
    }
    let members = members.iter();
    let members = members.map(|(name, value)| Ok((name.clone(), inline(value, flag)?)));
    members.collect::<Result<_, _>>().map(Value::Object)
}
