//! What people did with changes: who wrote them, which plans they were shown, and who approved.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::people::{Credential, People};
use super::view::View;
use super::writers::operations;
use crate::api::{list, number, text};
use crate::commands::APPLY;
use crate::script::Call;

#[derive(Clone)]
pub struct Change {
    pub author: Credential,
    /// Whether its author declared an emergency.
    pub breaks_glass: bool,
    pub sets_retention: bool,
    pub allows_exchange: bool,
    pub is_chaos: bool,
    /// Whether the leader applies it as soon as it is approved.
    pub follows_approval: bool,
    /// The kinds of its edits, the permission paths of the layers that they name, and the values that they set.
    pub kinds: Vec<String>,
    pub layers: Vec<String>,
    pub values: Vec<Value>,
    /// The operation on a flag for which the member has returned its edits.
    pub operation: Option<String>,
    pub edits: Vec<Value>,
    /// The [time](Ledger::time) at which it was proposed, rebased or committed.
    pub written_at: u64,
    pub is_scheduled: bool,
    pub is_rolled_out: bool,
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
    /// The number of calls that have succeeded.
    pub time: u64,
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
    /// Who has declined each change, and not approved it since.
    objections: BTreeMap<String, Vec<Credential>>,
    /// Who has created an experiment that may bypass approvals, with the roles of that time: a guardrail outlasts its owner.
    pub guardrail_owners: Vec<(Credential, People)>,
    /// Who has granted a range to the forecast.
    pub forecast_owner: Option<Credential>,
    /// The files that `meridian apply` has applied, the newest last.
    pub files: Vec<Value>,
    /// The last operation on a flag, with its edits.
    operation: Option<(String, Value)>,
    /// The methods that have succeeded, the kinds of their edits, and the documents that these have replaced.
    mentions: BTreeSet<String>,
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

    /// Whether a successful call had this method, kind of edit or document.
    pub fn mentions(&self, name: &str) -> bool {
        self.mentions.contains(name)
    }

    pub fn ids(&self) -> Vec<String> {
        self.changes.keys().cloned().collect()
    }

    pub fn approvals(&self, id: &str) -> &[Approval] {
        self.approvals.get(id).map_or(&[], Vec::as_slice)
    }

    pub fn objections(&self, id: &str) -> &[Credential] {
        self.objections.get(id).map_or(&[], Vec::as_slice)
    }

    /// The last plan that a caller has seen of the change in their request.
    pub fn shown(&self, call: &Call) -> Shown {
        let key = (call.actor.clone(), change_of(call).to_owned());
        self.plans.get(&key).cloned().unwrap_or_default()
    }

    /// Takes note of a call that has succeeded. `view` is the last one before it.
    pub fn note(&mut self, people: &People, view: &View, call: &Call, response: &Value) {
        self.time += 1;
        let Some(caller) = people.credential(&call.actor) else { return };
        let (id, set) = (change_of(call).to_owned(), &call.request["change"]);
        let edits = list(&set["edits"]);
        let values = edits.iter().map(|edit| text(&edit["set_path"]["value"]));
        let has_edit = |kind| edits.iter().any(|edit| edit.get(kind).is_some());
        let mut change = Change {
            author: caller.clone(),
            breaks_glass: set["break_glass"] == true || call.breaks_glass,
            allows_exchange: has_edit("allow_exchange"),
            is_chaos: call.request["kind"] == "chaos",
            sets_retention: has_edit("keep_history"),
            follows_approval: set["not_before_unix_ms"] == 1,
            kinds: edits
                .iter()
                .flat_map(|edit| edit.as_object().unwrap().keys())
                .cloned()
                .collect(),
            layers: edits.iter().filter_map(layer).collect(),
            values: values.filter_map(|value| serde_json::from_str(value).ok()).collect(),
            operation: self.operation.clone().filter(|(_, it)| *it == set["edits"]).map(|it| it.0),
            is_scheduled: set.get("not_before_unix_ms").is_some(),
            is_rolled_out: false,
            edits: edits.to_vec(),
            written_at: self.time,
            automated_for: set.get("not_before_unix_ms").map(|_| caller.clone()),
        };
        let documents = edits.iter().map(|edit| text(&edit["set_content"]["layer"]["document"]));
        self.mentions.extend(documents.chain([call.method.as_str()]).map(str::to_owned));
        self.mentions.extend(change.kinds.iter().cloned());
        if call.method == "Forecast.Grant" {
            self.forecast_owner = Some(caller.clone());
        }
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
                let objections = self.objections.entry(id.clone()).or_default();
                objections.retain(|objector| people.are_independent(objector, caller));
                self.approvals.entry(id).or_default().push(approval);
            }
            "Change.Decline" => self.objections.entry(id).or_default().push(caller.clone()),
            "Change.Rebase" => {
                self.objections.remove(&id);
                self.changes.entry(id).and_modify(|change| change.written_at = self.time);
            }
            "Experiment.Create" if call.request["definition"]["bypass_approval"] == true => {
                self.guardrail_owners.push((caller.clone(), people.clone()));
            }
            "Flag.Edits" => {
                let name = operations().into_iter().find(|name| call.request.get(name).is_some());
                self.operation = name.map(|name| (name, response["edits"].clone()));
            }
            APPLY => self.files.extend(call.request.get("file").cloned()),
            "Rollout.Start" => {
                if let Some(change) = self.changes.get_mut(&id) {
                    change.is_rolled_out = true;
                    change.automated_for = Some(caller.clone());
                }
            }
            "Run.Start" => {
                change.automated_for = Some(caller.clone());
                self.runs.insert(format!("run-{}-", number(&response["run"]["number"])), change);
            }
            "Subject.ProtectTenant" => self.is_tenant_protected = call.request["protected"] == true,
            "Change.Commit" | "Change.Propose" => drop(self.changes.insert(id, change)),
            _ if call.secret_pointer().is_some() => {}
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

/// Whether a call says that its change was reviewed elsewhere.
pub fn claims_review(Call { request, .. }: &Call) -> bool {
    list(&request["change"]["edits"]).iter().any(|edit| edit.get("reviewed").is_some())
        || list(&request["arguments"]).contains(&"--reviewed-at".into())
}

/// The secrets that a call stores, each with its name and value.
pub fn secrets_in(Call { method, request, .. }: &Call) -> Vec<&Value> {
    let edits = list(&request["change"]["edits"]).iter().filter_map(|edit| edit.get("set_secret"));
    let own = match method.as_str() {
        "Secret.Put" => Some(request),
        APPLY => request.get("secret"),
        _ => None,
    };
    edits.chain(own).collect()
}

fn layer(edit: &Value) -> Option<String> {
    let layer = &edit.get("set_path").or(edit.get("set_content"))?["layer"];
    let part = |name: &str, default| {
        Some(text(&layer[name])).filter(|it| !it.is_empty()).unwrap_or(default)
    };
    Some([part("place", "defaults"), part("application", "*"), part("document", "")].join("/"))
}
