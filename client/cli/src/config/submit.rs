//! Sends a change of configuration as a commit, a proposal or a dry run, and prints the result.
//!
//! `meridian config set` and the other commands that edit configuration end here.

use meridian_client::Client;
use meridian_client::config::api;
use serde_json::json;

use super::arguments::{ChangeMode, ChangeOptions};
use super::description;
use super::plan::plan;
use super::replacement::{self, Replacement};
use super::show::{items, items_json};
use super::source::Sources;
use crate::failure::Failure;
use crate::out::Out;

/// Applies or proposes edits, or shows their effect, depending on `options`.
pub(crate) async fn submit_edits(
    client: &Client,
    out: &mut Out,
    options: &ChangeOptions,
    edits: Vec<api::Edit>,
) -> Result<(), Failure> {
    submit_change(client, out, options.mode(), options.change_set_of(edits), "").await
}

/// Applies or proposes a change, or shows its effect. `more` is added to the message of an applied change.
pub(crate) async fn submit_change(
    client: &Client,
    out: &mut Out,
    mode: ChangeMode,
    set: api::ChangeSet,
    more: &str,
) -> Result<(), Failure> {
    submit_files(client, out, mode, set, more, &Sources::default()).await
}

/// As [`submit_change`], for contents of files. Errors name the files and lines.
pub(crate) async fn submit_files(
    client: &Client,
    out: &mut Out,
    mode: ChangeMode,
    set: api::ChangeSet,
    more: &str,
    sources: &Sources,
) -> Result<(), Failure> {
    let submitted = submit(client, out, mode, set, more, sources).await;
    submitted.map_err(|failure| sources.name_in_error(failure))
}

async fn dry_run(
    client: &Client,
    out: &mut Out,
    set: api::ChangeSet,
    sources: &Sources,
) -> Result<(), Failure> {
    let request = api::PlanChangeRequest { change: Some(api::Planned::Set(set)) };
    let mut planned = client.change_plan(request).await?;
    sources.name_in_plan(out, &mut planned);
    plan(out, &planned)?;
    if planned.violations.is_empty() {
        return Ok(());
    }
    Err(Failure::general("the change would be rejected because of these violations"))
}

async fn submit(
    client: &Client,
    out: &mut Out,
    mode: ChangeMode,
    set: api::ChangeSet,
    more: &str,
    sources: &Sources,
) -> Result<(), Failure> {
    let is_property = |edit: &api::Edit| {
        matches!(edit, api::Edit::Owner(_) | api::Edit::Reviewed(_) | api::Edit::AppliedFile(_))
    };
    let edits =
        set.edits.iter().filter(|edit| !edit.edit.as_ref().is_some_and(is_property)).count();
    let replacement = replacement::of(&set);

    let mut lost = vec![];
    let (mut shown, line, warnings, described) = match mode {
        ChangeMode::DryRun => return dry_run(client, out, set, sources).await,
        ChangeMode::Propose => {
            let request = api::ProposeChangeRequest { change: Some(set) };
            let proposed = client.change_propose(request).await?;
            (
                json!({"id": proposed.id, "hash": proposed.hash, "edits": edits}),
                format!("change {} is waiting, hash {}", proposed.id, proposed.hash),
                proposed.warnings,
                proposed.description,
            )
        }
        ChangeMode::Commit => {
            let request = api::CommitChangeRequest { change: Some(set) };
            let committed = client.change_commit(request).await?;

            let revision = committed.revision;
            let line = if committed.unchanged
                && description::still_differs(committed.description.as_ref())
            {
                format!("nothing changed, but programs do not get this state, revision {revision}")
            } else if committed.unchanged {
                format!(
                    "nothing changed: the configuration already has this state, revision {revision}"
                )
            } else {
                format!("revision {revision} by change {}{more}", committed.id)
            };
            let line = line + &description::missed_environments(committed.description.as_ref());
            if !committed.unchanged && replacement != Replacement::None {
                lost = replacement::differences(client, &committed.id, replacement).await;
            }

            let shown = json!({"id": committed.id, "revision": revision, "edits": edits,
                "unchanged": committed.unchanged});
            (shown, line, committed.warnings, committed.description)
        }
    };

    for warning in &warnings {
        note!("meridian: {warning}");
    }

    let more = [
        ("warnings", json!(warnings)),
        ("items", json!(items_json(&lost))),
        ("notes", json!(description::notes(described.as_ref()))),
        ("description", description::as_json(described.as_ref())),
    ];
    let more = more.into_iter().filter(|(_, list)| *list != json!([]));
    if let Some(object) = shown.as_object_mut() {
        object.extend(more.map(|(name, list)| (name.to_owned(), list)));
    }

    out.show(&shown, |out| {
        out.line(line)?;
        items(out, &lost)?;
        match mode {
            ChangeMode::Propose => description::report_planned(described.as_ref()),
            _ => description::report(described.as_ref()),
        }
        Ok(())
    })
}
