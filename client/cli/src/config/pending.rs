//! The work that will change values by itself: for `explain`, and for commands that write nothing.

use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::query::WAITING_PLANS_MAX;
use serde_json::{Value, json};

use super::{Target, time};
use crate::failure::Failure;
use crate::out::{Out, plain};

/// The work on a part of a document. Members of earlier versions name none.
pub(crate) async fn read(
    client: &Client,
    (application, document): (&str, &str),
    target: &Target,
    part: &Pointer,
) -> Result<Vec<api::PendingWork>, Failure> {
    let request = api::ExplainConfigRequest {
        application: application.into(),
        document: document.into(),
        target: Some(target.to_api()?),
        limit: 1,
        ..api::ExplainConfigRequest::default()
    };
    let mut found = match client.config_explain(request).await {
        Err(error) if *error.kind() == meridian_client::Kind::Unsupported => vec![],
        answer => answer?.pending,
    };

    let overlaps = |path: Pointer| path.is_prefix_of(part) || part.is_prefix_of(&path);
    found.retain(|work| {
        let mut paths = work.paths.iter().filter_map(|path| Pointer::parse(path));
        part.steps().is_empty() || paths.any(overlaps)
    });
    Ok(found)
}

pub(crate) fn to_json(all: &[api::PendingWork]) -> Value {
    let each = all.iter().map(|api::PendingWork { kind, name, paths, text, command }| {
        json!({"kind": kind, "name": name, "paths": paths, "text": text, "command": command})
    });
    each.collect()
}

pub(crate) fn print(out: &mut Out, all: &[api::PendingWork]) -> Result<(), Failure> {
    for api::PendingWork { text, command, .. } in all {
        out.aside(plain(&format!("note: {text}; see `{command}`")))?;
    }
    Ok(())
}

pub(crate) async fn waiting_plan(
    client: &Client,
    id: &str,
) -> Result<api::PlanChangeResponse, Failure> {
    let change = Some(api::Planned::Waiting(id.to_owned()));
    Ok(client.change_plan(api::PlanChangeRequest { change }).await?)
}

/// Whether a row of a plan is a layer of a document. The application `*` shares its readers with all.
pub(crate) fn is_of_document(item: &api::ChangeItem, application: &str, document: &str) -> bool {
    let is_shared = |name: &str| matches!(name, "" | "*");
    item.layer.as_ref().is_some_and(|layer| {
        layer.document == document
            && (layer.application == application
                || is_shared(&layer.application)
                || is_shared(application))
    })
}

/// Whether a change that is scheduled for an earlier time than `at_ms` edits a layer.
pub(crate) async fn is_edited_before(
    client: &Client,
    layer: &api::ConfigLayer,
    at_ms: u64,
) -> Result<bool, Failure> {
    let all = client.change_waiting(api::ListWaitingRequest {}).await?.changes;
    for change in all.iter().filter(|change| (1..at_ms).contains(&change.not_before_unix_ms)) {
        // A change that the caller may not see, or that fits the layers no more, starts nothing.
        let Ok(plan) = waiting_plan(client, &change.id).await else { continue };
        if plan.items.iter().any(|item| item.layer.as_ref() == Some(layer)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Lists the rollouts and schedules that edit certain rows, on standard error. A member does so in
/// the answer to a write; this is for a command that has found nothing to send.
///
/// The command has succeeded, and its caller may lack the permission for changes, so errors are ignored.
pub(crate) async fn report(client: &Client, is_concerned: impl Fn(&api::ChangeItem) -> bool) {
    let listed = client.change_waiting(api::ListWaitingRequest {}).await;
    let mut changes = listed.map(|all| all.changes).unwrap_or_default();
    if changes.is_empty() {
        return;
    }
    let rollouts = client.rollouts(false).await.unwrap_or_default();
    let is_rolled_out = |id: &str| rollouts.iter().any(|rollout| rollout.change == id);
    changes.retain(|change| change.not_before_unix_ms != 0 || is_rolled_out(&change.id));
    changes.sort_by_key(|change| (!is_rolled_out(&change.id), change.not_before_unix_ms));

    for api::WaitingChange { id, not_before_unix_ms, .. } in changes.iter().take(WAITING_PLANS_MAX)
    {
        let Ok(plan) = waiting_plan(client, id).await else { continue };
        let mut rows = plan.items.iter().filter(|item| is_concerned(item));
        let Some(first) = rows.next() else { continue };
        let what = match rows.count() {
            0 => first.what.clone(),
            more => format!("{} and {more} more", first.what),
        };

        let text = if is_rolled_out(id) {
            format!(
                "the rollout of {id} gives some instances other values of {what}; see `meridian rollout show {id}`"
            )
        } else {
            let when = match *not_before_unix_ms {
                ChangeSet::WHEN_APPROVED => "as soon as its approvals count".into(),
                at_ms => format!("at {}", time(at_ms)),
            };
            format!(
                "the pending change {id} is scheduled to change {what} {when}; see `meridian change plan {id}`"
            )
        };
        note!("meridian: note: {}", plain(&text));
    }
    if changes.len() > WAITING_PLANS_MAX {
        note!(
            "meridian: note: further pending changes may change these values; see `meridian change list`"
        );
    }
}
