//! `meridian change`: configuration changes that wait for approval, and changes that took effect.

use std::path::Path as FilePath;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::access::reach::Exception;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::config::query::WAITING_PLANS_MAX;
use serde_json::json;

use super::config::{
    ChangeMode, ChangeOptions, DocumentPath, SecretFiles, Sources, changes_json, description,
    effect, effects, items, name_invalid_file, notes, plan, plan_json, read_content, remarks_json,
    set_content, show_changes, submit_edits, submit_files, time, wire,
};
use super::failure::Failure;
use super::out::{Out, plain};
use crate::approval::approve;
use crate::config::pending::waiting_plan;
use crate::exceptions;
use crate::terminal::person;

#[derive(Debug, Args)]
pub(super) struct Change {
    #[command(subcommand)]
    verb: Verb,
}

/// The edits of a change. A layer is APPLICATION/DOCUMENT@PLACE, for example checkout/limits@environment/prod.
#[derive(Debug, Args)]
struct Edits {
    /// Set a value, for example checkout/limits@environment/prod#/max=5; can be repeated
    #[arg(long = "set", value_name = "LAYER#/PATH=VALUE")]
    sets: Vec<String>,
    /// Remove a value from a layer; can be repeated
    #[arg(long = "unset", value_name = "LAYER#/PATH")]
    unsets: Vec<String>,
    /// Replace the content of a layer with a file; can be repeated
    #[arg(long = "content", value_name = "LAYER=FILE")]
    contents: Vec<String>,
    /// Remove the content of a layer; can be repeated
    #[arg(long = "remove", value_name = "LAYER")]
    removes: Vec<String>,
    #[command(flatten)]
    secrets: SecretFiles,
    /// Undo the values of an applied change; can be repeated
    #[arg(long = "undo", value_name = "CHANGE")]
    undo: Vec<String>,
    /// With --undo: also restore environments with their approvals, schemas and freeze windows
    #[arg(long, requires = "undo")]
    with_settings: bool,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Create a change that waits for approval
    Create {
        /// Name of the change; generated if omitted
        #[arg(value_name = "CHANGE", default_value = "")]
        id: String,
        #[command(flatten)]
        edits: Edits,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Show the effect of a pending change, its missing approvals and its hash
    Plan {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
    },
    /// Approve a pending change
    Approve {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
        /// The hash that `meridian change plan` shows; without it, the present effect of the change is approved
        #[arg(long)]
        hash: Option<String>,
        /// Do not ask; without it and without --hash, a terminal shows the plan and asks
        #[arg(long, short)]
        yes: bool,
    },
    /// Decline a pending change: it cannot take effect until you approve it, or its author proposes it again
    Decline {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
        /// What has to be different
        #[arg(long, short = 'm', value_name = "TEXT")]
        reason: String,
        /// The hash that `meridian change plan` shows; without it, the current state of the change is declined
        #[arg(long)]
        hash: Option<String>,
    },
    /// Comment on a pending change
    Comment {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
        /// The comment
        #[arg(long = "message", short = 'm', value_name = "TEXT")]
        text: String,
    },
    /// Apply a pending change
    Apply {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
    },
    /// Propose a pending change again, based on the current configuration
    Rebase {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
    },
    /// Delete a pending change
    Withdraw {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
    },
    /// List pending changes
    List,
    /// List the changes that bypassed the approvals of protected environments and still need a review
    Exceptions,
    /// Mark changes that bypassed approvals as reviewed
    Review {
        /// Names of the changes
        #[arg(value_name = "CHANGE", required_unless_present = "all")]
        ids: Vec<String>,
        /// All bypasses of this kind that you may review
        #[arg(long, value_name = "EXCEPTION", value_parser = Exception::ALL.map(Exception::name))]
        all: Option<String>,
        /// A comment
        #[arg(
            long = "message",
            short = 'm',
            value_name = "TEXT",
            default_value = "",
            hide_default_value = true
        )]
        text: String,
    },
    /// Show the edits of an applied change, and the effect that it had
    Show {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
    },
    /// Repeat in the next environment what an applied change did in one
    Promote(super::config::transfer::Promote),
    /// Create a change that undoes the values of an applied one, or all its edits if it set no values
    Revert {
        /// Name of the change
        #[arg(value_name = "CHANGE")]
        id: String,
        /// Also restore environments with their approvals, schemas and freeze windows
        #[arg(long)]
        with_settings: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
}

impl Change {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match self.verb.run(client, out).await {
            Err(failure) if failure.missing() == Some("change") => match self.verb.id() {
                Some(id) => Err(explain_missing(client, id, failure).await),
                None => Err(failure),
            },
            result => result,
        }
    }
}

/// Replaces the next step if the change exists, but waits or has taken effect already.
async fn explain_missing(client: &Client, id: &str, failure: Failure) -> Failure {
    let waiting = client.change_waiting(api::ListWaitingRequest {}).await;
    if waiting.is_ok_and(|waiting| waiting.changes.iter().any(|change| change.id == id)) {
        return failure.hint(format!(
            "{id} is waiting and has changed nothing yet: `meridian change plan {id}` shows its effect"
        ));
    }
    let request =
        api::ChangeHistoryRequest { id: id.to_owned(), ..api::ChangeHistoryRequest::default() };
    let applied = client.change_history(request).await;
    match applied.as_ref().map(|found| found.changes.first()) {
        Ok(Some(change)) => failure.hint(format!(
            "{id} has taken effect at revision {}: `meridian change show {id}` shows it, `meridian change revert {id}` \
             undoes it",
            change.revision
        )),
        _ => failure.hint(
            "`meridian change list` shows waiting changes, `meridian config history` applied ones",
        ),
    }
}

impl Verb {
    /// The name of the change that must exist.
    fn id(&self) -> Option<&str> {
        match self {
            Self::Plan { id }
            | Self::Approve { id, .. }
            | Self::Decline { id, .. }
            | Self::Comment { id, .. }
            | Self::Apply { id }
            | Self::Rebase { id }
            | Self::Withdraw { id }
            | Self::Show { id }
            | Self::Revert { id, .. } => Some(id),
            Self::Promote(promote) => Some(&promote.change),
            Self::Create { .. } | Self::List | Self::Exceptions | Self::Review { .. } => None,
        }
    }

    async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match self {
            Self::Create { id, edits, options } => {
                let id = options.proposal_name().unwrap_or(id);
                let (all, sources) = edits.read()?;
                let set = options.change_set(id, all);
                let mode = match options.mode() {
                    ChangeMode::DryRun => ChangeMode::DryRun,
                    _ => ChangeMode::Propose,
                };
                let submitted = submit_files(client, out, mode, set, "", &sources).await;
                submitted.map_err(|failure| name_invalid_file(failure, edits.files(), None))?;
            }
            Self::Plan { id } => plan(out, &waiting_plan(client, id).await?)?,
            Self::Approve { id, hash, yes } => {
                approve(client, out, id, hash.as_deref(), *yes).await?;
            }
            Self::Decline { id, reason, hash } => {
                let hash = match hash {
                    Some(hash) => hash.clone(),
                    None => waiting_plan(client, id).await?.hash,
                };
                let (id, text) = (id.clone(), reason.clone());
                let request = api::DeclineChangeRequest { id: id.clone(), hash, text };
                let declined = client.change_decline(request).await?;
                show_state(out, &id, "declined")?;
                description::report_hints(&declined.hints);
            }
            Self::Comment { id, text } => {
                let request = api::CommentChangeRequest { id: id.clone(), text: text.clone() };
                client.change_comment(request).await?;
                show_state(out, id, "has your comment")?;
            }
            Self::Apply { id } => {
                let request = api::ApplyChangeRequest { id: id.clone() };
                let applied = client.change_apply_described(request).await?;
                let revision = applied.revision;
                let text = format!("revision {revision} by change {id}");
                let json = json!({"id": id, "revision": revision});
                description::done(out, json, &text, applied.description.as_ref())?;
            }
            Self::Rebase { id } => {
                let request = api::RebaseChangeRequest { id: id.clone() };
                client.change_rebase(request).await?;
                show_state(out, id, "is waiting again, without approvals")?;

                // The stored keys of a segment are one value, so they replace those of others.
                let planned = waiting_plan(client, id).await.unwrap_or_default();
                for line in crate::config::replaced_keys(&planned) {
                    note!("meridian: if applied: {line}");
                }
            }
            Self::Withdraw { id } => {
                let request = api::WithdrawChangeRequest { id: id.clone() };
                let hints = client.change_withdraw_with_hints(request).await?;
                show_state(out, id, "withdrawn")?;
                description::report_hints(&hints);
            }
            Self::Promote(promote) => promote.run(client, out).await?,
            Self::List => list(client, out).await?,
            Self::Exceptions => exceptions::list(client, out).await?,
            Self::Review { ids, all, text } => {
                exceptions::review(client, out, ids, all.as_ref(), text).await?;
            }
            Self::Show { id } => show(client, out, id).await?,
            Self::Revert { id, with_settings, options } => {
                let edit = revert_edit(id, *with_settings);
                submit_edits(client, out, options, vec![edit]).await?;
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

async fn show(client: &Client, out: &mut Out, id: &str) -> Result<(), Failure> {
    let request =
        api::ChangeHistoryRequest { id: id.into(), ..api::ChangeHistoryRequest::default() };
    let changes = client.change_history(request).await?.changes;
    let had = effect::of_applied(client, id).await;
    let effect = had.as_ref().map(plan_json);
    let json = json!({"changes": changes_json(&changes), "effect": effect});
    out.show(&json, |out| {
        show_changes(out, &changes)?;
        let approvals = changes.iter().flat_map(|change| &change.approvals);
        for approval in approvals {
            let who = person::shown(&approval.who_name, &approval.who);
            let line = plain(&format!("approved by {who} at {}", time(approval.unix_ms)));
            out.aside(line)?;
        }
        // The simple form is for scripts. It has the edits already, and nothing else.
        if out.is_simple() {
            return Ok(());
        }
        changes.iter().try_for_each(|change| items(out, &change.items))?;
        had.map_or(Ok(()), |had| effects(out, &had))
    })
}

/// Says what happened to a change.
fn show_state(out: &mut Out, id: &str, state: &str) -> Result<(), Failure> {
    out.done(&json!({"id": id}), format!("change {id} {state}"))
}

/// The edit that reverts a change.
fn revert_edit(change: &str, with_settings: bool) -> api::Edit {
    if with_settings {
        api::Edit::RevertWithSettings(change.into())
    } else {
        api::Edit::Revert(change.into())
    }
}

async fn list(client: &Client, out: &mut Out) -> Result<(), Failure> {
    const SENTENCES_MAX: usize = 3;
    let is_simple = out.is_simple();
    // Only the table has effects, and they are costly.
    let all = if out.is_json() || is_simple {
        client.change_waiting(api::ListWaitingRequest {}).await?.changes
    } else {
        let request = api::WaitingPlansRequest { plans: WAITING_PLANS_MAX as u32 };
        match client.change_waiting_plans(request).await {
            Ok(found) => found.changes,
            // Plans that are too large must not prevent the list.
            Err(_) => client.change_waiting(api::ListWaitingRequest {}).await?.changes,
        }
    };
    let each = all.iter().map(|change| {
        let when_approved = change.not_before_unix_ms == ChangeSet::WHEN_APPROVED;
        let not_before = Some(time(change.not_before_unix_ms)).filter(|at| !at.is_empty() && !when_approved);
        json!({"id": change.id, "author": change.author, "author_name": change.author_name,
            "at": time(change.unix_ms), "hash": change.hash,
            "reason": change.reason, "ticket": change.ticket, "not_before": not_before, "apply_when_approved": when_approved,
            "problems": change.problems, "remarks": remarks_json(&change.remarks),
            "approvals": change.approvals.iter().map(|approval| &approval.who).collect::<Vec<_>>()})
    });
    let json = json!({"changes": each.collect::<Vec<_>>()});
    out.show(&json, |out| {
        if is_simple {
            for change in &all {
                out.line(&change.id)?;
            }
            show_problems(&all);
            return Ok(());
        }
        let rows = all.into_iter().map(|change| {
            let approvers: Vec<String> =
                change.approvals.iter().map(|one| person::shown(&one.who_name, &one.who)).collect();
            let not_before = match change.not_before_unix_ms {
                ChangeSet::WHEN_APPROVED => "its approval".to_owned(),
                at_ms => time(at_ms),
            };
            let problems = change.problems.iter().map(|problem| plain(problem));
            let described = change.plan.and_then(|plan| plan.description);
            vec![
                change.id,
                person::shown(&change.author_name, &change.author),
                time(change.unix_ms),
                approvers.join(", "),
                not_before,
                plain(&change.reason),
                problems.collect::<Vec<_>>().join("\n"),
                description::sentences(described.as_ref(), SENTENCES_MAX).join("\n"),
            ]
        });
        let header = [
            "CHANGE",
            "AUTHOR",
            "CREATED",
            "APPROVED BY",
            "NOT BEFORE",
            "REASON",
            "PROBLEM",
            "EFFECT",
        ];
        Ok(out.table(&header, rows.collect())?)
    })
}

/// Names the changes that cannot take effect on standard error, because each line of the list is the name of a change.
fn show_problems(all: &[api::WaitingChange]) {
    for change in all {
        for problem in &change.problems {
            note!("meridian: {}: {}", change.id, plain(problem));
        }
    }
}

/// Parses APPLICATION/DOCUMENT@PLACE; without a place, the layer of the defaults.
fn layer(text: &str) -> Result<api::ConfigLayer, Failure> {
    let (path, place) = text.split_once('@').unwrap_or((text, "defaults"));
    let path: DocumentPath =
        path.parse().map_err(|error: String| Failure::usage(format!("{text:?}: {error}")))?;
    Ok(wire(&path, place))
}

fn split<'a>(text: &'a str, mark: char, form: &str) -> Result<(&'a str, &'a str), Failure> {
    text.split_once(mark)
        .ok_or_else(|| Failure::usage(format!("{text:?} does not have the form {form}")))
}

impl Edits {
    /// The files with contents of layers.
    fn files(&self) -> impl Iterator<Item = &FilePath> {
        let files = self.contents.iter();
        files.filter_map(|text| Some(FilePath::new(text.rsplit_once('=')?.1)))
    }

    /// The edits, and the files with their contents.
    fn read(&self) -> Result<(Vec<api::Edit>, Sources), Failure> {
        const SET: &str = "LAYER#/PATH=VALUE";
        let (mut all, mut sources) = (vec![], Sources::default());
        for text in &self.contents {
            // Split at the last `=`: the labels of a layer contain others.
            let (of, file) = text.rsplit_once('=').ok_or_else(|| {
                Failure::usage(format!("{text:?} does not have the form LAYER=FILE"))
            })?;
            let (body, format) = read_content(FilePath::new(file), None)?;
            notes::report(file, &body, &format);
            let layer = layer(of)?;
            sources.add(FilePath::new(file), &body, &format, &layer);
            all.push(set_content(layer, body, format, None));
        }
        for text in &self.sets {
            let (of, rest) = split(text, '#', SET)?;
            let (path, value) = split(rest, '=', SET)?;
            // The first sign of `>=` or `+=` would become a part of a new key.
            if path.ends_with(['<', '>', '!', '+']) {
                return Err(Failure::usage(format!("{text:?} does not have the form {SET}"))
                    .hint("if the key really ends with this sign, use `meridian config set`"));
            }
            notes::report_value(path, value);
            all.push(api::Edit::SetPath(api::SetPath {
                layer: Some(layer(of)?),
                path: super::config::typed_path(path)?,
                value: super::config::json_or_text(value),
            }));
        }
        for text in &self.unsets {
            let (of, path) = split(text, '#', "LAYER#/PATH")?;
            all.push(api::Edit::UnsetPath(api::UnsetPath {
                layer: Some(layer(of)?),
                path: path.into(),
            }));
        }
        for text in &self.removes {
            let layer = Some(layer(text)?);
            all.push(api::Edit::RemoveContent(api::RemoveContent { layer, base: None }));
        }
        let undo = self.undo.iter().map(|id| revert_edit(id, self.with_settings));
        all.extend(undo);
        all.extend(self.secrets.edits()?);
        Ok((all, sources))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn edits_are_parsed_from_arguments() {
        let edits = Edits {
            sets: vec!["checkout/limits@environment/prod#/a/b=7".into()],
            unsets: vec!["*/limits#/c".into()],
            contents: vec![],
            removes: vec!["checkout/limits@labels/tier=canary".into()],
            secrets: SecretFiles::default(),
            undo: vec!["c1".into()],
            with_settings: false,
        };
        let (all, _) = edits.read().unwrap();
        let api::Edit::SetPath(set) = &all[0] else {
            panic!("{all:?}");
        };
        assert_eq!(set.layer.as_ref().unwrap().place, "environment/prod");
        assert_eq!((set.path.as_str(), set.value.as_str()), ("/a/b", "7"));
        let api::Edit::UnsetPath(unset) = &all[1] else {
            panic!("{all:?}");
        };
        assert_eq!(unset.layer.as_ref().unwrap().application, "");
        let api::Edit::RemoveContent(remove) = &all[2] else {
            panic!("{all:?}");
        };
        assert_eq!(remove.layer.as_ref().unwrap().place, "labels/tier=canary");
        assert_eq!(all[3], api::Edit::Revert("c1".into()));
    }
}
