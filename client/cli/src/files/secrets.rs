//! The secrets of `apply --secret`. Only the member can compare them with the stored values.

use meridian_client::Client;
use meridian_client::config::api;

use super::applied::Owner;
use super::reconcile::Outcome;
use crate::config::ChangeOptions;
use crate::failure::Failure;

/// Adds the edits of secrets, unless they are the only ones and would change nothing.
pub(super) async fn add(
    client: &Client,
    owner: &str,
    mut edits: Vec<api::Edit>,
    overwrite: bool,
    found: &mut Outcome,
) {
    if edits.is_empty() {
        return;
    }
    if overwrite {
        expect_current_versions(client, &mut edits).await;
    }

    if found.difference.edits.is_empty() && found.keeps_files {
        let all = edits.iter().cloned().chain([api::Edit::Owner(owner.into())]).collect();
        let set =
            ChangeOptions::default().change_set(&Owner::directory(owner).generated_name(), all);
        let request = api::PlanChangeRequest { change: Some(api::Planned::Set(set)) };
        // The change itself reports any error.
        if let Ok(plan) = client.change_plan(request).await
            && plan.items.is_empty()
        {
            found.kept.extend(plan.warnings);
            return;
        }
    }
    found.difference.edits.extend(edits);
}

/// Lets the edits replace the values that others have stored, if the caller may list them.
async fn expect_current_versions(client: &Client, edits: &mut [api::Edit]) {
    let stored = client.secrets("").await.unwrap_or_default();
    for edit in edits {
        if let api::Edit::SetSecret(edit) = edit
            && let Some(secret) = stored.iter().find(|secret| secret.name == edit.name)
        {
            let current = secret.versions.iter().find(|version| version.label == "CURRENT");
            edit.expected_version = current.map(|version| version.number);
        }
    }
}

/// Adds the advice for a secret that both the job and somebody else have changed.
pub(super) fn explain(failure: Failure) -> Failure {
    if failure.error_code() != Some("SECRET_MOVED") {
        return failure;
    }
    failure.add_hint(
        "it was changed in another way since this directory stored it: pass its current value \
         with --secret, leave it out, or replace it with --overwrite",
    )
}
