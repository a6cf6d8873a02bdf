//! Counts the situations that sequences have reached. A test in which every request is refused would pass, too.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::api::METHODS;
use crate::stories::samples::EXCLUDED;

/// What a run must reach, and how often.
const REQUIRED: &[(&str, u64)] = &[
    ("approved change", 12),
    ("change with two approvals", 1),
    ("approved change of a secret", 1),
    ("approved change of settings", 1),
    ("approved retention", 1),
    ("approved rollout", 1),
    ("new environment with own values", 1),
    ("change by a run", 3),
    ("emergency change", 5),
    ("kill switch", 1),
    ("replaced secret", 1),
    ("rotated secret", 1),
    ("end of a chaos experiment", 1),
    ("destroyed keys", 1),
    ("exchange of tenants", 1),
    ("reviewed exception", 3),
    ("reported exception", 10),
    ("reported change", 12),
    ("ended credential refused", 3),
    ("secret revealed with permission", 3),
    ("secret sent out with permission", 1),
];

#[derive(Default)]
pub struct Reached {
    situations: BTreeMap<String, u64>,
    called: BTreeSet<String>,
}

impl Reached {
    pub fn count(&mut self, situation: &str) {
        *self.situations.entry(situation.to_owned()).or_default() += 1;
    }

    pub fn call(&mut self, method: &str) {
        self.count("request");
        self.called.insert(method.to_owned());
    }

    pub fn add(&mut self, other: Self) {
        for (situation, count) in other.situations {
            *self.situations.entry(situation).or_default() += count;
        }
        self.called.extend(other.called);
    }

    /// The situations that were too rare, and the methods that nobody has called.
    pub fn missing(&self) -> Vec<&'static str> {
        let count = |situation: &str| self.situations.get(situation).copied().unwrap_or(0);
        let rare = REQUIRED.iter().filter(|(situation, needed)| count(situation) < *needed);
        let methods = METHODS.keys().map(String::as_str);
        let unused =
            methods.filter(|name| !self.called.contains(*name) && !EXCLUDED.contains(name));
        rare.map(|(situation, _)| *situation).chain(unused).collect()
    }
}

impl fmt::Display for Reached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (situation, count) in &self.situations {
            writeln!(f, "{count:8} {situation}")?;
        }
        write!(f, "{:8} of {} methods", self.called.len(), METHODS.len())
    }
}
