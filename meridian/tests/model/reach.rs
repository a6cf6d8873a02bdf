//! Counts the situations that sequences have reached. A test in which every request is refused would pass, too.
//!
//! The lists of routes, exceptions, roles, kinds of identities and writers are those of the product, and each entry must be used
//! successfully. For a writer, that means on an object that another writer has changed before, or changes later.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use meridian_domain::access::reach::Exception;
use meridian_domain::access::{IdentityKind, builtin};

use crate::api::METHODS;
use crate::oracle::writers;
use crate::routes;
use crate::stories::samples::EXCLUDED;

/// What a run must reach, and how often.
const REQUIRED: &[(&str, u64)] = &[
    ("approved change", 12),
    ("change with two approvals", 1),
    ("approved change of a secret", 1),
    ("approved change of settings", 1),
    ("approved reader of a secret", 1),
    ("approved result of a flag", 1),
    ("feature that a kill switch has turned off", 1),
    ("approved retention", 1),
    ("approved rollout", 1),
    ("new environment with own values", 1),
    ("change by a run", 3),
    ("emergency-change", 5),
    ("approved end of a planned freeze", 1),
    ("approved metadata", 1),
    ("approved promotion", 1),
    ("approved copy", 1),
    ("change by its approval", 1),
    ("edit that an apply has kept", 1),
    ("change despite a used-up budget", 1),
    ("approval of a second identity refused", 1),
    ("approval of a program refused", 1),
    ("disabled subject refused", 1),
    ("message about a change", 1),
    ("secret in a file of the agent", 1),
    ("reported change of a child", 3),
    ("reviewed exception", 3),
    ("reported exception", 10),
    ("reported change", 12),
    ("ended credential refused", 3),
    ("secret revealed with permission", 3),
    ("secret sent out with permission", 1),
    ("stop that a rollback has restored", 1),
    ("stop that a rollback has repeated in an environment", 1),
    ("idle rollback to the present state", 1),
    ("idle rollback that names a difference", 1),
    ("flag that is off only on a label", 1),
    ("flag that is on for a pinned service", 1),
    ("stopped flag for a pinned child", 1),
    ("switch that has moved with a label", 1),
    ("pinned values of an ancestor", 1),
    ("pinned values of an ancestor for Spring", 1),
    ("error for an environment that is newer than its label", 1),
    ("value that a kill switch has kept", 1),
    ("named change of a stopped value", 1),
    ("new flag with the name of a stopped one", 1),
    ("stop that was not recorded", 1),
];

/// The same for the situations that only meetings of writers reach.
const REQUIRED_OF_MEETINGS: &[(&str, u64)] = &[
    ("effect of a record", 10),
    ("repeated request", 3),
    ("compaction", 3),
    ("flag enabled after a stop", 5),
    ("removed file", 1),
    ("stopped flag for a child", 5),
    ("stopped flag for a region or label", 5),
    ("stopped flag for a pinned program", 1),
    ("stopped flag for an instance in a rollout", 1),
    ("stopped flag for a watch", 1),
    ("stopped flag for Spring", 1),
    ("stopped flag for OFREP", 1),
    ("stopped flag for flagd", 1),
    ("stopped flag for a sync", 1),
    ("restart", 1),
    ("answer about the past", 10),
    ("current secret of a pinned program", 10),
];

#[derive(Default)]
pub struct Reached {
    situations: BTreeMap<String, u64>,
    called: BTreeSet<String>,
    /// Entries of the product's lists, each after the name of its list.
    used: BTreeSet<String>,
    /// The writers that have changed the same object, in the order of their names.
    pairs: BTreeSet<[String; 2]>,
}

impl Reached {
    pub fn count(&mut self, situation: &str) {
        *self.situations.entry(situation.to_owned()).or_default() += 1;
    }

    pub fn call(&mut self, method: &str) {
        self.count("request");
        self.called.extend(METHODS.contains_key(method).then(|| method.to_owned()));
    }

    /// Notes the successful use of a `route`, `exception`, `role` or `identity`.
    pub fn used(&mut self, list: &str, entry: &str) {
        self.used.insert(format!("{list} {entry}"));
    }

    pub fn meet(&mut self, mut writers: [String; 2]) {
        writers.sort();
        self.pairs.insert(writers);
    }

    pub fn add(&mut self, other: Self) {
        for (situation, count) in other.situations {
            *self.situations.entry(situation).or_default() += count;
        }
        self.called.extend(other.called);
        self.used.extend(other.used);
        self.pairs.extend(other.pairs);
    }

    fn rare(&self, required: &[(&str, u64)]) -> Vec<String> {
        let count = |situation: &str| self.situations.get(situation).copied().unwrap_or(0);
        let rare = required.iter().filter(|(situation, needed)| count(situation) < *needed);
        rare.map(|(situation, _)| (*situation).to_owned()).collect()
    }

    fn alone(&self, mut writers: Vec<String>) -> Vec<String> {
        writers.retain(|writer| !self.pairs.iter().any(|pair| pair.contains(writer)));
        writers
    }

    /// The situations of meetings that were too rare, and the writers that have met no other.
    pub fn missing_meetings(&self) -> Vec<String> {
        let alone = self.alone(writers::required());
        let alone = alone.iter().map(|writer| format!("writer {writer}"));
        self.rare(REQUIRED_OF_MEETINGS).into_iter().chain(alone).collect()
    }

    /// The situations that were too rare, the methods that nobody has called, and the entries that nobody has used.
    pub fn missing(&self) -> Vec<String> {
        let methods = METHODS.keys().map(String::as_str);
        let unused =
            methods.filter(|name| !self.called.contains(*name) && !EXCLUDED.contains(name));
        let names = self.rare(REQUIRED).into_iter().chain(unused.map(str::to_owned));
        names.chain(listed().into_iter().filter(|entry| !self.used.contains(entry))).collect()
    }
}

/// The entries of the product's lists.
fn listed() -> Vec<String> {
    let routes = routes::required().into_iter().map(|route| format!("route {route}"));
    let exceptions = Exception::ALL.map(|exception| format!("exception {}", exception.name()));
    let roles = builtin::ROLES.iter().map(|role| format!("role meridian:{}", role.name));
    // A new kind does not compile without its place in this order.
    let kinds = std::iter::successors(Some(IdentityKind::User), |kind| match kind {
        IdentityKind::User => Some(IdentityKind::Certificate),
        IdentityKind::Certificate => Some(IdentityKind::Token),
        IdentityKind::Token => Some(IdentityKind::Jwt),
        IdentityKind::Jwt => Some(IdentityKind::BreakGlass),
        IdentityKind::BreakGlass => None,
    });
    let kinds = kinds.map(|kind| format!("identity {}", kind.name()));
    routes.chain(exceptions).chain(roles).chain(["role root".to_owned()]).chain(kinds).collect()
}

impl fmt::Display for Reached {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (situation, count) in &self.situations {
            writeln!(f, "{count:8} {situation}")?;
        }
        writeln!(f, "{:8} of {} methods", self.called.len(), METHODS.len())?;

        let writers = writers::listed();
        let met = self.pairs.iter().filter(|pair| pair.iter().all(|one| writers.contains(one)));
        let all = writers.len() * (writers.len() - 1) / 2;
        writeln!(f, "{:8} of {all} pairs of {} writers", met.count(), writers.len())?;
        let alone = self.alone(writers);
        writeln!(f, "{:8} writers that have met no other {alone:?}", alone.len())?;

        let listed = listed();
        let used = listed.iter().filter(|entry| self.used.contains(*entry)).count();
        write!(f, "{used:8} of {} routes, exceptions, roles and identities", listed.len())
    }
}
