//! What a tenant loses if it gets another configuration: flags and rules that are off, and approvals.
//!
//! In an incident, people switch a flag off first and restore a backup later. That backup still has
//! the flag on, which a list of differing documents does not show.

use std::collections::{BTreeMap, BTreeSet};

use meridian_domain::config::format::json;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;
use meridian_domain::flags::DOCUMENT as FLAGS;

use super::compare::values;
use super::steps::effective_approvals;
use super::switches::{flag, of_layer};
use super::tree::Tree;

impl Tree {
    /// One sentence for each safeguard that `next` lacks. Flags are compared layer by layer.
    pub(crate) fn safeguards_lost_with(&self, next: &Self) -> Vec<String> {
        let mut lost = vec![];
        for name in self.environments.keys().filter(|name| next.environments.contains_key(*name)) {
            let [before, after] = [self, next].map(|tree| effective_approvals(tree, name));
            if after < before {
                lost.push(format!("the approvals of {name} fall from {before} to {after}"));
            }
        }

        for (key, content) in self.documents.iter().filter(|(key, _)| key.1 == FLAGS) {
            let before = values(content).unwrap_or_default();
            let after = next.documents.get(key).and_then(|it| values(it)).unwrap_or_default();
            let application = if key.0.is_empty() { "*" } else { key.0.as_str() };
            let place = &key.2;

            for name in flags_off(&before).difference(&flags_off(&after)) {
                lost.push(format!("the flag {application}/{name} is no longer off in {place}"));
            }
            for (name, rule) in enabled_rules(&before, &after) {
                lost.push(format!(
                    "the rule {rule} of the flag {application}/{name} is no longer disabled in {place}"
                ));
            }
        }
        lost
    }
}

fn flags_off(layer: &Value) -> BTreeSet<Box<str>> {
    of_layer(layer).into_iter().map(|(name, _)| name).collect()
}

/// The flags and rules that a layer disables, and its successor does not. A list of rules without
/// the rule does not serve it either; without a list, the rules are inherited.
fn enabled_rules(before: &Value, after: &Value) -> Vec<(String, String)> {
    let flags = before.at(&Pointer::root().child("flags")).and_then(Value::as_object);
    let mut found = vec![];
    for (name, _) in flags.into_iter().flat_map(|all| all.iter()) {
        let later = rules(after, name);
        for (rule, is_enabled) in rules(before, name).unwrap_or_default() {
            if !is_enabled && later.as_ref().is_none_or(|later| later.get(&rule) == Some(&true)) {
                found.push((name.to_string(), rule));
            }
        }
    }
    found
}

/// The rules of a flag by their names, and whether each is enabled.
fn rules(layer: &Value, name: &str) -> Option<BTreeMap<String, bool>> {
    let Value::List(rules) = layer.at(&flag(name).child("rules"))? else { return None };
    let each = rules.iter().filter_map(|rule| {
        let rule = rule.as_object()?;
        Some((json::write(rule.get("name")?), rule.get("enabled") != Some(&Value::Bool(false))))
    });
    Some(each.collect())
}
