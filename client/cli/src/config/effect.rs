//! Prints the parts of an effect that are no differences of documents: secrets, and where a change does not arrive.

use meridian_client::Client;
use meridian_client::config::api;
use serde_json::{Value, json};

use crate::failure::Failure;
use crate::out::{Out, plain};

/// The effect of an applied change. `None` if the caller may not see it, or the member is of an earlier version.
pub(crate) async fn of_applied(client: &Client, id: &str) -> Option<api::PlanChangeResponse> {
    let change = Some(api::Planned::Applied(id.to_owned()));
    client.change_plan(api::PlanChangeRequest { change }).await.ok()
}

/// Whether a change edits values, and can therefore have notes.
pub(super) fn has_values(set: &api::ChangeSet) -> bool {
    use api::Edit::{SetContent, SetFlatContent, SetPath, UnsetPath};
    let mut edits = set.edits.iter().filter_map(|edit| edit.edit.as_ref());
    edits.any(|edit| matches!(edit, SetContent(_) | SetFlatContent(_) | SetPath(_) | UnsetPath(_)))
}

/// The [`notes`] of a change that was just applied.
pub(super) async fn notes_of_applied(client: &Client, id: &str) -> Vec<String> {
    of_applied(client, id).await.iter().flat_map(notes).cloned().collect()
}

/// Where the change does not arrive, and what it leaves empty.
pub(super) fn notes(plan: &api::PlanChangeResponse) -> impl Iterator<Item = &String> {
    plan.unreached.iter().map(|value| &value.text).chain(&plan.warnings)
}

/// Prints one line for each secret and each pair of versions.
pub(super) fn secrets(out: &mut Out, all: &[api::SecretEffect]) -> Result<(), Failure> {
    let version = |side: &Option<api::AppliedSecretVersion>| match side {
        Some(applied) => format!("version {} of {}", applied.version, applied.name),
        None => "no value".to_owned(),
    };
    let mut lines: Vec<(String, Vec<&str>)> = vec![];
    for secret in all {
        let change =
            format!("{}: {} -> {}", secret.name, version(&secret.before), version(&secret.after));
        let place =
            if secret.environment.is_empty() { "no environment" } else { &secret.environment };
        match lines.iter_mut().find(|(known, _)| *known == change) {
            Some((_, places)) => places.push(place),
            None => lines.push((change, vec![place])),
        }
    }
    for (change, places) in lines {
        out.line(plain(&format!("secret {change} ({})", places.join(", "))))?;
    }
    Ok(())
}

/// The same parts as members of a JSON object.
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
