//! Definitions for Rust programs of version 0.1.
//!
//! They reject a whole document if one condition has a test that they do not know, and would then miss all further changes, also kill
//! switches. So they get the document without the flags that depend on such a test, for which they use the default value in their code.
//! A flag that is off needs no rules, and stays.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::definition::{Condition, Definitions, Reference};

/// The names of the tests, as they appear in JSON. Most documents have none, and need not be parsed.
const RECENT_TESTS: [&str; 4] = ["\"some\"", "\"asNumber\"", "\"earlierThan\"", "\"laterThan\""];

/// Reduces the text of a document with flags. `None` if these programs can use it as it is, or if it is invalid for all programs.
pub fn reduced(text: &str) -> Option<String> {
    if !RECENT_TESTS.iter().any(|name| text.contains(name)) {
        return None;
    }
    let definitions = Definitions::parse(text).ok().filter(Definitions::has_recent_test)?;
    let mut document: Value = serde_json::from_str(text).ok()?;
    for affected in affected(&definitions) {
        let (part, name) = match affected {
            Reference::Flag(name) => ("flags", name),
            Reference::Segment(name) => ("segments", name),
            Reference::Group(_) => continue,
        };
        let all = document.get_mut(part)?.as_object_mut()?;
        if is_off(&definitions, affected) {
            let flag = all.get_mut(name)?.as_object_mut()?;
            flag.retain(|field, _| field != "rules" && field != "requires");
        } else {
            all.remove(name);
        }
    }
    Some(document.to_string())
}

fn is_off(definitions: &Definitions, part: Reference<'_>) -> bool {
    let Reference::Flag(name) = part else { return false };
    definitions.flags.get(name).is_some_and(|flag| !flag.is_on())
}

/// The flags and segments that have a recent test, or refer to one that is left out.
fn affected(definitions: &Definitions) -> BTreeSet<Reference<'_>> {
    let (mut open, mut users) = (vec![], vec![]);
    for (name, flag) in &definitions.flags {
        let own = Reference::Flag(name);
        let mut conditions = flag.rules.iter().filter_map(|rule| rule.condition.as_ref());
        open.extend(conditions.any(Condition::has_recent_test).then_some(own));
        users.extend(flag.references().into_iter().map(|used| (used, own)));
    }
    for (name, segment) in &definitions.segments {
        let own = Reference::Segment(name);
        open.extend(segment.condition.iter().any(Condition::has_recent_test).then_some(own));
        users.extend(segment.references().into_iter().map(|used| (used, own)));
    }
    users.sort_unstable();
    let mut found = BTreeSet::new();
    while let Some(next) = open.pop() {
        if found.insert(next) && !is_off(definitions, next) {
            let from = users.iter().skip(users.partition_point(|(used, _)| *used < next));
            open.extend(from.take_while(|(used, _)| *used == next).map(|(_, user)| *user));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use serde_json::json;

    use super::*;
    use crate::{Context, FlagSet};

    fn flag(condition: &Value) -> Value {
        json!({"variants": {"on": true, "off": false}, "default": "on", "off": "off",
            "rules": [{"name": "some", "if": condition, "serve": "off"}]})
    }

    #[test]
    fn only_flags_that_depend_on_a_recent_test_are_left_out() {
        let plain = json!({"attribute": "team", "equals": "qa"});
        assert_eq!(reduced(&json!({"flags": {"plain": flag(&plain)}}).to_string()), None);
        for recent in [
            json!({"attribute": "groups", "some": {"equals": "a"}}),
            json!({"not": {"attribute": "age", "asNumber": {">=": 18}}}),
            json!({"attribute": "joined", "laterThan": "2026-01-01T00:00:00Z"}),
        ] {
            let mut document = json!({
                "segments": {"new": {"if": recent}, "wider": {"if": {"segment": "new"}}, "qa": {"if": plain}},
                "flags": {
                    "direct": flag(&recent), "indirect": flag(&json!({"segment": "wider"})),
                    "plain": flag(&json!({"segment": "qa"})), "killed": flag(&json!({"segment": "new"})),
                    "needs-direct": flag(&plain), "needs-killed": flag(&plain),
                },
            });
            let flags = &mut document["flags"];
            flags["killed"]["killed"] = json!(true);
            flags["needs-direct"]["requires"] = json!([{"flag": "direct", "variants": ["on"]}]);
            flags["needs-killed"]["requires"] = json!([{"flag": "killed", "variants": ["on"]}]);
            let whole = FlagSet::compile(&Definitions::parse(&document.to_string()).unwrap());
            let rest = Definitions::parse(&reduced(&document.to_string()).unwrap()).unwrap();
            assert!(!rest.has_recent_test());
            assert!(rest.flags.keys().eq(["killed", "needs-killed", "plain"]), "{rest:?}");
            let sets = [whole.unwrap(), FlagSet::compile(&rest).unwrap()];
            let ann = Context::new("ann");
            for name in rest.flags.keys() {
                let [one, other] = sets.each_ref().map(|set| set.evaluate(name, &ann, 0).unwrap());
                assert_eq!(one.value(), other.value(), "{name}");
            }
        }
    }
}
