//! What people did with changes: who wrote them, which plans they were shown, and who approved.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::people::{Credential, People};
use super::view::View;
use crate::api::{list, number};
use crate::script::Call;

#[derive(Clone)]
pub struct Change {
    pub author: Credential,
    /// Whether its author declared an emergency.
    pub breaks_glass: bool,
    pub sets_retention: bool,
    pub allows_exchange: bool,
    pub is_chaos: bool,
    /// The places of the layers that it names.
    pub places: Vec<String>,
    /// For whom the leader applies it: who scheduled it, or started its run or rollout.
    pub automated_for: Option<Credential>,
}

/// A plan that somebody was shown.
#[derive(Clone, Default)]
pub struct Shown {
    pub plan: Value,
    /// The revision of the newest record in the history, and the environments, at that time.
    pub after_revision: u64,
    pub environments: Vec<String>,
}

pub struct Approval {
    pub approver: Credential,
    /// The last plan that the approver had seen.
    pub shown: Shown,
}

#[derive(Default)]
pub struct Ledger {
    changes: BTreeMap<String, Change>,
    /// The changes of each run, by the start of their IDs.
    runs: BTreeMap<String, Change>,
    approvals: BTreeMap<String, Vec<Approval>>,
    /// By credential and change.
    plans: BTreeMap<(String, String), Shown>,
    /// The IDs of all records that the history has had.
    pub applied: BTreeSet<String>,
    /// Whether the tenant is protected against its deletion.
    pub is_tenant_protected: bool,
}

impl Ledger {
    pub fn change(&self, id: &str) -> Option<&Change> {
        let run = self.runs.iter().find(|(start, _)| id.starts_with(*start));
        self.changes.get(id).or(run.map(|(_, change)| change))
    }

    /// The number of applied changes that have limited the history.
    pub fn retentions(&self) -> usize {
        self.applied
            .iter()
            .filter_map(|id| self.change(id))
            .filter(|one| one.sets_retention)
            .count()
    }

    pub fn ids(&self) -> Vec<String> {
        self.changes.keys().cloned().collect()
    }

    pub fn approvals(&self, id: &str) -> &[Approval] {
        self.approvals.get(id).map_or(&[], Vec::as_slice)
    }

    /// The last plan that a caller has seen of the change in their request.
    pub fn shown(&self, call: &Call) -> Shown {
        let key = (call.actor.clone(), change_of(call).to_owned());
        self.plans.get(&key).cloned().unwrap_or_default()
    }

    /// Takes note of a call that has succeeded. `view` is the last one before it.
    pub fn note(&mut self, people: &People, view: &View, call: &Call, response: &Value) {
        let Some(caller) = people.credential(&call.actor) else { return };
        let (id, set) = (change_of(call).to_owned(), &call.request["change"]);
        let has_edit = |kind| list(&set["edits"]).iter().any(|edit| edit.get(kind).is_some());
        let mut change = Change {
            author: caller.clone(),
            breaks_glass: set["break_glass"] == true || call.breaks_glass,
            allows_exchange: has_edit("allow_exchange"),
            is_chaos: call.request["kind"] == "chaos",
            sets_retention: has_edit("keep_history"),
            places: list(&set["edits"]).iter().filter_map(place).collect(),
            automated_for: set.get("not_before_unix_ms").map(|_| caller.clone()),
        };
        match call.method.as_str() {
            "Change.Plan" => {
                let shown = Shown {
                    plan: response.clone(),
                    after_revision: view.newest_record(),
                    environments: view.environments.keys().cloned().collect(),
                };
                self.plans.insert((call.actor.clone(), id), shown);
            }
            "Change.Approve" => {
                let approval = Approval { approver: caller.clone(), shown: self.shown(call) };
                self.approvals.entry(id).or_default().push(approval);
            }
            "Rollout.Start" => {
                if let Some(change) = self.changes.get_mut(&id) {
                    change.automated_for = Some(caller.clone());
                }
            }
            "Run.Start" => {
                change.automated_for = Some(caller.clone());
                self.runs.insert(format!("run-{}-", number(&response["run"]["number"])), change);
            }
            "Subject.ProtectTenant" => self.is_tenant_protected = call.request["protected"] == true,
            "Change.Commit" | "Change.Propose" => drop(self.changes.insert(id, change)),
            "Access.IssueToken" => {}
            _ if !call.creates.is_empty() => drop(self.changes.insert(id, change)),
            _ => {}
        }
    }
}

/// The ID of the change that a call is about; empty if there is none.
pub fn change_of(call: &Call) -> &str {
    let request = &call.request;
    let fields =
        [&request["change"]["id"], &request["change"], &request["waiting"], &request["id"]];
    fields.into_iter().find_map(Value::as_str).unwrap_or(&call.creates)
}

fn place(edit: &Value) -> Option<String> {
    let content = edit.get("set_path").or(edit.get("set_content"))?;
    Some(
        content["layer"]["place"]
            .as_str()
            .filter(|place| !place.is_empty())
            .unwrap_or("defaults")
            .into(),
    )
}
