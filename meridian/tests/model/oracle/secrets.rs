//! Searches all answers, and all requests to outside services, for the values of secrets.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::ledger::secrets_in;
use super::people::{Credential, People};
use super::view::{PRODUCTION, View};
use super::{Event, Violation};
use crate::api::{list, text};
use crate::commands::AGENT;
use crate::reach::Reached;
use crate::script::Call;
use crate::tenant::{SECRETS, planted};

pub struct Secrets {
    /// Each value, with the name under which it was stored.
    values: BTreeMap<String, String>,
    /// The secrets that somebody who may reveal them has named in the settings for an outside service.
    entrusted: BTreeSet<String>,
}

impl Secrets {
    pub fn new(tenant: &str) -> Self {
        let values = SECRETS.map(|name| (planted(name, tenant), name.to_owned()));
        Self { values: values.into(), entrusted: BTreeSet::new() }
    }

    /// Takes note of a call that has succeeded.
    pub fn note(&mut self, people: &People, call: &Call) {
        let edits = list(&call.request["change"]["edits"]);
        for secret in secrets_in(call) {
            if text(&secret["value"]).starts_with("planted-") {
                self.values.insert(text(&secret["value"]).into(), text(&secret["name"]).into());
            }
        }
        let Some(caller) = people.credential(&call.actor) else { return };
        let contents = edits.iter().map(|edit| text(&edit["set_content"]["body"]));
        for content in contents.filter(|content| content.contains("\"endpoint\"")) {
            let is_named = |name: &&String| content.contains(name.split('@').next().unwrap());
            let named = self.values.values().filter(is_named);
            self.entrusted.extend(named.filter(|name| may_reveal(people, caller, name)).cloned());
        }
    }

    /// Takes note of values that rotations have created.
    pub fn note_view(&mut self, view: &View) {
        // The requests of the table have values that any text can contain.
        let long = view.stored.iter().filter(|(value, _)| value.len() >= 16);
        self.values.extend(long.map(|(value, name)| (value.clone(), name.clone())));
    }

    pub fn check_answer(
        &self,
        people: &People,
        event: Event<'_>,
        reached: &mut Reached,
    ) -> Result<(), Violation> {
        let answer = event.answer.as_ref().map_or_else(String::clone, Value::to_string);
        let caller = people.credential(&event.call.actor);
        for (_, name) in self.values.iter().filter(|(value, _)| answer.contains(*value)) {
            if !caller.is_some_and(|caller| may_reveal(people, caller, name)) {
                let who = caller.map_or(event.call.actor.clone(), |caller| people.describe(caller));
                let details = format!("{name} to {who} by {}", event.call.method);
                return Err(Violation::new("a secret was revealed without permission", details));
            }
            reached.count(if event.call.method == AGENT {
                "secret in a file of the agent"
            } else {
                "secret revealed with permission"
            });
        }
        Ok(())
    }

    pub fn check_sent(&self, request: &str, reached: &mut Reached) -> Result<(), Violation> {
        for (_, name) in self.values.iter().filter(|(value, _)| request.contains(*value)) {
            if !self.entrusted.contains(name) {
                return Err(Violation::new("a secret was sent out without permission", name));
            }
            reached.count("secret sent out with permission");
        }
        Ok(())
    }
}

/// Whether somebody may reveal a secret in one of the environments that can get its value.
fn may_reveal(people: &People, caller: &Credential, secret: &str) -> bool {
    let (name, stored_in) = secret.split_once('@').unwrap_or((secret, ""));
    let mut places = vec![format!("environment/{stored_in}")];
    if ["", "prod"].contains(&stored_in) {
        places.extend(PRODUCTION.map(|name| format!("environment/{name}")));
    }
    if stored_in.is_empty() {
        places.extend(["defaults".into(), "environment/staging".into()]);
    }
    places.iter().any(|place| people.may(caller, "reveal", &format!("secret/{place}/{name}")))
}
