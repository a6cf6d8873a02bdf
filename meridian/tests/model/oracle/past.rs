//! The past has one answer: a read at a revision returns what programs got at that revision, or an error.

use serde_json::{Value, json};

use super::Violation;
use super::view::View;
use crate::reach::Reached;
use crate::tenant::Tenant;

/// The number of earlier answers that are requested again at one time.
const SAMPLES: usize = 6;

#[derive(Default)]
pub struct Past {
    /// A revision, a document of `prod`, and its body at that revision. The oldest are first.
    answers: Vec<(u64, &'static str, Value)>,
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
