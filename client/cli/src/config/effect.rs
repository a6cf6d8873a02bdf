//! The parts of an effect that are no differences of documents: secrets, and where a change does not arrive.

use meridian_client::Client;
use meridian_client::config::api;
use serde_json::{Value, json};

/// The effect of an applied change. `None` if the caller may not see it, or the member is of an earlier version.
pub(crate) async fn of_applied(client: &Client, id: &str) -> Option<api::PlanChangeResponse> {
    let change = Some(api::Planned::Applied(id.to_owned()));
    client.change_plan(api::PlanChangeRequest { change }).await.ok()
}

/// Where the change does not arrive, and what it leaves empty.
pub(super) fn notes(plan: &api::PlanChangeResponse) -> impl Iterator<Item = &String> {
    plan.unreached.iter().map(|value| &value.text).chain(&plan.warnings)
}

/// These parts as members of a JSON object.
pub(super) fn as_json(plan: &api::PlanChangeResponse) -> [(&'static str, Value); 5] {
    let environments = plan.environments.iter().map(|one| {
        json!({"name": one.name, "approvals_needed": one.approvals_needed, "approvals_given": one.approvals_given,
            "frozen": one.frozen, "approval_denied": one.approval_denied})
    });
    let version = |side: &Option<api::AppliedSecretVersion>| {
        side.as_ref().map(|applied| json!({"name": applied.name, "version": applied.version}))
    };
    let secrets = plan.secrets.iter().map(|one| {
        json!({"name": one.name, "environment": one.environment, "before": version(&one.before), "after": version(&one.after)})
    });
    let unreached = plan.unreached.iter().map(|one| {
        json!({"application": one.application, "document": one.document, "path": one.path,
            "environments": one.environments, "place": one.layer.as_ref().map(|layer| &layer.place), "text": one.text})
    });
    [
        ("environments", environments.collect()),
        ("secrets", secrets.collect()),
        ("unreached", unreached.collect()),
        ("warnings", json!(plan.warnings)),
        ("effect_hash", json!(plan.effect_hash)),
    ]
}
