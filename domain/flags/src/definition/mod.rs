//! Definitions: flags, segments and groups as people and programs write them.
//!
//! ```json
//! {
//!   "flags": {
//!     "new-basket": {
//!       "variants": {"on": true, "off": false},
//!       "default": "off",
//!       "rules": [
//!         {"name": "staff", "if": {"segment": "staff"}, "serve": "on"},
//!         {"name": "rollout", "split": [["on", 10], ["off", 90]]}
//!       ]
//!     }
//!   },
//!   "segments": {"staff": {"if": {"attribute": "email", "endsWith": "@example.com"}}},
//!   "groups": {}
//! }
//! ```
//!
//! Files, the API and the store use this one form. A definition here is only well-formed; whether its names refer to
//! something and its numbers make sense is checked by [`crate::FlagSet::compile`].

mod condition;
mod flag;
mod group;
mod keys;
mod number;
mod reference;
mod rule;
mod scalar;
mod segment;
mod split;
mod time;
mod unique;

use std::collections::BTreeMap;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub(crate) use self::condition::Tests;
pub use self::condition::{AttributeTest, Condition, Relation, VersionRange};
pub use self::flag::{FlagDefinition, PUBLIC, Requirement};
pub use self::group::GroupDefinition;
pub use self::keys::KeyList;
pub use self::reference::Reference;
pub use self::rule::{Percent, RampStep, RuleDefinition, is_generated_rule_name};
pub use self::scalar::Scalar;
pub use self::segment::SegmentDefinition;
pub(crate) use self::split::only_part;
pub use self::split::{Part, ReweighError, reweigh};
pub use self::time::{Day, Instant, Timestamp};

use crate::hashed_keys::StoredKeys;
use crate::limits;
use crate::problem::{Location, Problem, Problems, list, push_member};
use crate::source::{self, Member};

/// All definitions that are evaluated together.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Definitions {
    pub flags: BTreeMap<String, FlagDefinition>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub segments: BTreeMap<String, SegmentDefinition>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub groups: BTreeMap<String, GroupDefinition>,
    /// Returned with each evaluation. The metadata of a flag has precedence.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, Scalar>,
    /// Whether members keep some of the contexts that they evaluate for an hour in memory, to show how many users a change
    /// would affect. The default is `true`.
    #[serde(rename = "sampleContexts", skip_serializing_if = "Option::is_none")]
    pub sample_contexts: Option<bool>,
    /// The flags whose values contain a secret that the caller may not read, with the reason. Only members write it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub withheld: BTreeMap<String, String>,
}

/// The members of definitions that people write.
pub const PARTS: [&str; 5] = ["flags", "segments", "groups", "metadata", "sampleContexts"];
/// The name of [`Definitions::withheld`].
pub const WITHHELD: &str = "withheld";

impl Definitions {
    /// Reads definitions from JSON. Reports the first problem of each flag, segment and group with its position.
    pub fn parse(text: &str) -> Result<Self, Problems> {
        if text.len() > limits::DEFINITIONS_BYTES_MAX {
            let mut problems = Problems::default();
            let message = format!(
                "the definitions have {} bytes; the limit is {}",
                text.len(),
                limits::DEFINITIONS_BYTES_MAX
            );
            problems.add(&Location::ROOT, message);
            return Err(problems);
        }
        let mut definitions = Self::default();
        let mut problems = Problems::default();
        for member in source::members(text, text, "")? {
            let Member { name, value } = &member;
            match &**name {
                "flags" => definitions.flags = parts(text, &member, &mut problems),
                "segments" => definitions.segments = parts(text, &member, &mut problems),
                "groups" => definitions.groups = parts(text, &member, &mut problems),
                "metadata" => match source::read(text, value.get(), "/metadata") {
                    Ok(metadata) => definitions.metadata = metadata,
                    Err(problem) => problems.push(|| problem),
                },
                "sampleContexts" => match source::read(text, value.get(), "/sampleContexts") {
                    Ok(samples) => definitions.sample_contexts = samples,
                    Err(problem) => problems.push(|| problem),
                },
                WITHHELD => match source::read(text, value.get(), "/withheld") {
                    Ok(withheld) => definitions.withheld = withheld,
                    Err(problem) => problems.push(|| problem),
                },
                // For editors.
                "$schema" => {}
                _ => problems.push(|| unknown_part(text, name)),
            }
        }
        problems.or(definitions)
    }
}

impl Definitions {
    /// Whether versions up to 0.1.1 reject the definitions because of a test in a condition.
    pub fn has_recent_test(&self) -> bool {
        let rules = self.flags.values().flat_map(|flag| &flag.rules);
        let of_segments = self.segments.values().map(|segment| &segment.condition);
        let conditions = rules.map(|rule| &rule.condition).chain(of_segments);
        conditions.flatten().any(Condition::has_recent_test)
    }

    /// The stored keys of all segments, with the attributes whose values they are.
    pub fn stored_keys(&self) -> impl Iterator<Item = (&str, &StoredKeys)> {
        let segments = self.segments.values();
        segments.filter_map(|segment| Some((segment.key_attribute(), segment.keys.as_ref()?)))
    }
}

fn unknown_part(text: &str, name: &str) -> Problem {
    let mut pointer = String::new();
    push_member(&mut pointer, name);
    Problem {
        position: source::locate(text, &pointer, source::Target::Name),
        pointer,
        message: format!("unknown field `{name}`, expected one of {}", list(PARTS.into_iter())),
    }
}

/// Reads the named definitions of one kind. Invalid ones are reported and left out.
fn parts<T: DeserializeOwned>(
    text: &str,
    kind: &Member<'_>,
    problems: &mut Problems,
) -> BTreeMap<String, T> {
    let pointer = format!("/{}", kind.name);
    let members = match source::members(text, kind.value.get(), &pointer) {
        Ok(members) => members,
        Err(problem) => {
            problems.push(|| problem);
            return BTreeMap::new();
        }
    };
    let mut found = BTreeMap::new();
    for Member { name, value } in members {
        let mut pointer = pointer.clone();
        push_member(&mut pointer, &name);
        match source::read(text, value.get(), &pointer) {
            Ok(definition) => {
                found.insert(name.into_owned(), definition);
            }
            Err(problem) => problems.push(|| problem),
        }
    }
    found
}

/// Distinguishes a missing field from `null`, which removes an inherited value.
fn explicit<'de, D, T>(deserializer: D) -> Result<Option<Option<T>>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de>,
{
    Option::<T>::deserialize(deserializer).map(Some)
}

/// Distinguishes a missing field from JSON logic that is `null`.
pub fn present<'de, D: serde::Deserializer<'de>>(
    deserializer: D,
) -> Result<Option<Value>, D::Error> {
    Value::deserialize(deserializer).map(Some)
}

#[cfg(test)]
mod tests;
