//! The past has one answer: a read at a revision returns what programs got at that revision, or an error.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::Violation;
use super::verdict::Interval;
use super::view::View;
use crate::api::number;
use crate::reach::Reached;
use crate::tenant::Tenant;

/// The number of earlier answers that are requested again at one time.
const SAMPLES: usize = 6;

/// Each environment, followed by its ancestors.
type Lineages = BTreeMap<String, Vec<String>>;

#[derive(Default)]
pub struct Past {
    /// A revision, a document of `prod`, and its body at that revision. The oldest are first.
    answers: Vec<(u64, &'static str, Value)>,
    /// From each revision on; `None` between records that no view has separated.
    lineages: BTreeMap<u64, Option<Lineages>>,
}

impl Past {
    /// Keeps the bodies that differ from their predecessors.
    pub fn note(&mut self, view: &View) {
        for (name, body) in &view.bodies {
            let last = self.answers.iter().rev().find(|(_, document, _)| document == name);
            if last.is_none_or(|(.., known)| known != body) {
                self.answers.push((view.revision, name, body.clone()));
            }
        }
    }

    pub fn note_environments(&mut self, interval: &Interval<'_>) {
        let [before, after] = [interval.before, interval.after].map(View::lineages);
        if before != after {
            let revisions = interval.records().into_iter().map(|it| number(&it["revision"]));
            self.lineages.extend(revisions.map(|revision| (revision, None)));
        }
        self.lineages.insert(interval.before.newest_record(), Some(before));
        self.lineages.insert(interval.after.newest_record(), Some(after));
    }

    /// The environments at a revision, if they are known.
    pub fn lineages(&self, revision: u64) -> Option<&Lineages> {
        self.lineages.range(..=revision).next_back()?.1.as_ref()
    }

    /// Asks again for answers of all ages.
    pub fn check(&self, tenant: &Tenant<'_>, reached: &mut Reached) -> Result<(), Violation> {
        let distance = self.answers.len().div_ceil(SAMPLES).max(1);
        for (revision, document, body) in self.answers.iter().rev().step_by(distance) {
            let request = json!({"application": "shop", "document": document,
                "target": {"environment": "prod"}, "when": {"revision": revision}});
            let Ok(response) = tenant.call("Config.Get", &request) else { continue };
            if response["body"] != *body {
                let details = format!("{document} at {revision}: {body} -> {}", response["body"]);
                return Err(Violation::new("the past has a second answer", details));
            }
            reached.count("answer about the past");
        }
        Ok(())
    }
}
