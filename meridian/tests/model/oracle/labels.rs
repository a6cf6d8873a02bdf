//! What programs in `prod` get that are pinned to a label: the values of its revision, with the current secrets.
//!
//! Apart from present kill switches, these values change only if the label is moved or deleted. That
//! is a difference like any other, also for the switches of flags. Creating a label is none.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};

use super::Violation;
use super::view::{DOCUMENTS, Difference, Object, Spot, View};
use crate::api::text;
use crate::reach::Reached;
use crate::tenant::Tenant;

/// What the programs on one label get.
#[derive(Clone, Default)]
pub struct Pinned {
    /// The leaves of the documents that can be read, by document and path.
    leaves: BTreeMap<(&'static str, String), Value>,
    /// The answers for `limits`, of the API and of Spring's endpoint.
    answers: Vec<String>,
    /// The paths of the flags that are switched off.
    disabled: BTreeSet<String>,
}

impl Pinned {
    pub fn read(tenant: &Tenant<'_>, view: &View, label: &str) -> Self {
        let mut pinned = Self::default();
        for name in DOCUMENTS {
            let request = json!({"application": "shop", "document": name,
                "target": {"environment": "prod"}, "when": {"label": label}});
            let Ok(response) = tenant.call("Config.Get", &request) else { continue };
            pinned.add(name, String::new(), view.without_secrets(&response));
            pinned.answers.extend((name == "limits").then(|| text(&response["body"]).to_owned()));
        }

        let line = format!("GET /spring/{label}/shop(_)limits-prod.properties");
        let properties = tenant.request(&[], line, String::new()).ok();
        pinned.answers.extend(properties.map(|answer| text(&answer["body"]).to_owned()));
        pinned
    }

    fn add(&mut self, name: &'static str, path: String, value: Value) {
        match value {
            Value::Object(members) => {
                for (field, member) in members {
                    self.add(name, format!("{path}/{field}"), member);
                }
            }
            leaf => {
                if let Some((flag, field @ ("enabled" | "killed"))) = path.rsplit_once('/') {
                    self.disabled.extend((leaf == (field == "killed")).then(|| flag.to_owned()));
                }
                self.leaves.insert((name, path), leaf);
            }
        }
    }

    /// Whether a stop can supply this leaf. It keeps the variant that its flag serves while it is off.
    fn can_be_of_stop(&self, path: &str) -> bool {
        let mut fields = self.disabled.iter().filter_map(|flag| path.strip_prefix(flag.as_str()));
        fields.any(|field| {
            ["/off", "/default", "/description"].contains(&field) || field.starts_with("/variants/")
        })
    }

    fn has(&self, document: &str) -> bool {
        self.leaves.keys().any(|(name, _)| *name == document)
    }

    fn differences(&self, later: &Self, label: &str) -> Vec<Difference> {
        let keys: BTreeSet<_> = self.leaves.keys().chain(later.leaves.keys()).collect();
        let differing =
            keys.into_iter().filter(|key| self.leaves.get(key) != later.leaves.get(key));
        let difference = |key @ (name, path): &(&'static str, String)| Difference {
            spot: Spot {
                path: path.clone(),
                ..Spot::whole("prod", Object::Pinned { name, label: label.into() })
            },
            before: self.leaves.get(key).cloned(),
            after: later.leaves.get(key).cloned(),
            is_new: false,
            is_of_whole_object: !self.has(name) || !later.has(name),
        };
        differing.map(difference).collect()
    }
}

/// Checks the labels of a later view, and returns the differences of those that were moved or deleted.
pub fn check(
    before: &View,
    after: &View,
    reached: &mut Reached,
) -> Result<Vec<Difference>, Violation> {
    for answer in after.pinned.values().flat_map(|pinned| &pinned.answers) {
        check_secrets(answer, after, reached)?;
    }

    let (mut found, deleted) = (vec![], Pinned::default());
    for (label, pinned) in &before.pinned {
        let later = after.pinned.get(label).unwrap_or(&deleted);
        let mut differences = pinned.differences(later, label);
        if before.labels.get(label) != after.labels.get(label) {
            if differences.iter().any(|it| is_of_switch(it) && !it.is_of_whole_object) {
                reached.count("switch that has moved with a label");
            }
            found.extend(differences);
            continue;
        }

        // A whole document comes and goes with its secrets.
        differences.retain(|it| {
            !it.is_of_whole_object
                && !is_of_switch(it)
                && ![pinned, later].iter().any(|side| side.can_be_of_stop(&it.spot.path))
        });
        if let Some(other) = differences.first() {
            return Err(Violation::new("a label that has not moved has other values", other));
        }
    }
    Ok(found)
}

fn is_of_switch(Difference { spot, .. }: &Difference) -> bool {
    spot.path.ends_with("/enabled") || spot.path.ends_with("/killed")
}

fn check_secrets(answer: &str, view: &View, reached: &mut Reached) -> Result<(), Violation> {
    // No value of `limits` has the name of an application.
    if answer.contains("shop/") {
        return Err(Violation::new("a pinned program got the name of a secret", answer));
    }

    let is_current = |value: &str| {
        let mut current = view.leaves.iter().filter(|(spot, _)| spot.environment == "prod");
        current.any(|(spot, it)| matches!(spot.object, Object::Secret(_)) && *it == value)
    };
    for (start, _) in answer.match_indices("planted-") {
        let value = answer[start..].split_inclusive('.').next().unwrap();
        if !is_current(value) {
            return Err(Violation::new("a pinned program got an outdated secret", value));
        }
        reached.count("current secret of a pinned program");
    }
    Ok(())
}
