//! Runs the readers of the documents for alerts on a change, so that a document that the leader cannot use does not replace one that works.
//!
//! Only new problems count: a document that an earlier version has stored can still be changed and repaired.

use meridian_alert_rules::origin::Origins;
use meridian_alert_rules::{Parsed, Scope, channels, escalation, thresholds};

use super::purpose::Purpose;
use crate::binding::plain_json;
use crate::layer::Target;
use crate::name::Document;
use crate::rejection::Violation;
use crate::resolve::Effective;

/// What a reader makes of a document.
struct Reading {
    /// Whether a field is missing without which nothing is read.
    is_incomplete: bool,
    problems: Vec<String>,
}

impl<T> From<Parsed<T>> for Reading {
    fn from(parsed: Parsed<T>) -> Self {
        Self { is_incomplete: parsed.is_incomplete, problems: parsed.problems }
    }
}

/// Whether an environment exists.
pub type Exists<'e> = &'e dyn Fn(&str) -> bool;

fn read(purpose: Purpose, effective: &Effective, exists: Exists<'_>) -> Option<Reading> {
    let json = || plain_json::from_value(&effective.template).ok();
    match purpose {
        Purpose::AlertRules => {
            Some(thresholds::parse(&Scope::default(), &json()?, &Origins::default()).into())
        }
        Purpose::NotificationChannels => {
            let mut parsed = channels::parse(&json()?);
            let subscriptions = parsed.content.iter().flat_map(channels::Channels::subscriptions);
            let unknown =
                subscriptions.flat_map(|each| &each.environments).filter(|name| !exists(name));
            parsed.problems.extend(unknown.map(|name| {
                format!("changes: the environment {name:?} does not exist; `meridian env list` shows the names")
            }));
            Some(parsed.into())
        }
        Purpose::Escalation => Some(escalation::parse(&json()?).into()),
        _ => None,
    }
}

/// The problems that a change adds to an effective document. `name` is the one for people.
pub fn check(
    document: &Document,
    name: &str,
    target: &Target,
    before: Option<&Effective>,
    after: &Effective,
    exists: Exists<'_>,
) -> Vec<Violation> {
    // The leader reads documents for environments only.
    if *target != (Target { environment: target.environment.clone(), ..Target::default() }) {
        return vec![];
    }
    let Some(purpose) = Purpose::of_name(document) else { return vec![] };
    let Some(Reading { is_incomplete, mut problems }) = read(purpose, after, exists) else {
        return vec![];
    };
    if problems.is_empty() {
        return vec![];
    }
    let before = before.and_then(|before| read(purpose, before, exists));
    // A document may be written in steps, or be completed by the layers of environments.
    if is_incomplete && before.as_ref().is_none_or(|before| before.is_incomplete) {
        return vec![];
    }
    // Without numbers: an element that is added to a list moves the others.
    let unnumbered = |problem: &str| problem.replace(|c: char| c.is_ascii_digit(), "");
    for known in before.iter().flat_map(|before| &before.problems) {
        let same = problems.iter().position(|problem| problem == known);
        let moved = || problems.iter().position(|problem| unnumbered(problem) == unnumbered(known));
        if let Some(at) = same.or_else(moved) {
            problems.remove(at);
        }
    }
    let violations = problems.into_iter().map(|rule| Violation {
        document: name.to_owned(),
        target: target.to_string(),
        layer: String::new(),
        path: String::new(),
        rule,
        value: String::new(),
    });
    violations.collect()
}
