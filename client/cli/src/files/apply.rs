//! `meridian plan` and `meridian apply`: one change that brings the files of a directory into a
//! cluster, or several [steps](super::steps) if one cannot hold them.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::change::set::ChangeSet;
use meridian_domain::config::key::Key;
use meridian_domain::hex::hex;
use meridian_domain::limits::{CHANGE_EDITS_MAX, REASON_BYTES_MAX};
use meridian_domain::text::counted;
use meridian_runtime::clock::unix_ms;
use serde_json::json;

use super::applied::{Owner, digests_of_step, report_pending, split_digests};
use super::checkout::Checkout;
use super::comparison::{Comparison, Scope};
use super::digest::hash;
use super::reconcile::{Outcome, report_kept};
use super::state::ConfigObject;
use super::steps::{Steps, is_removal, is_too_large, may_fit, preview};
use super::tree::Tree;
use super::{markdown, secrets, settled, texts};
use crate::config::pending::waiting_plan;
use crate::config::{
    ChangeMode, ChangeOptions, SecretFiles, is_incomplete, plan, submit_files, time,
};
use crate::failure::Failure;
use crate::out::{Out, plain};

/// How often a directory is compared if somebody edits the store at the same moment.
const ATTEMPTS_MAX: u32 = 3;

/// A directory, and the options of its comparison with the cluster.
#[derive(Debug, Args)]
struct Files {
    /// The directory with the configuration
    #[arg(long, short, value_name = "DIR")]
    file: PathBuf,
    /// Identifies the directory: the cluster remembers what it applied last, and only that is pruned
    #[arg(long, value_name = "NAME", default_value = "files")]
    owner: String,
    /// Delete what this directory applied earlier and no longer contains
    #[arg(long)]
    prune: bool,
    /// Also replace values that were changed in another way. Flags that were switched off stay off
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    secrets: SecretFiles,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum PlanFormat {
    /// For the comment of a pull request
    Markdown,
}

#[derive(Debug, Args)]
pub(crate) struct Plan {
    #[command(flatten)]
    files: Files,
    /// Print the plan in this format instead of that of --output
    #[arg(long, value_name = "FORMAT")]
    format: Option<PlanFormat>,
    /// Exit with 2 if there are differences
    #[arg(long)]
    exit_code: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Apply {
    #[command(flatten)]
    files: Files,
    /// Where people have reviewed the files, such as a pull request; can be repeated. It replaces the approvals of environments that accept your reviews
    #[arg(long, value_name = "URL", requires = "commit")]
    #[arg(conflicts_with_all = ["propose", "apply_when_approved", "not_before", "break_glass"])]
    reviewed_at: Vec<String>,
    /// The commit that was reviewed there
    #[arg(long, value_name = "HASH", requires = "reviewed_at")]
    commit: Option<String>,
    #[command(flatten)]
    options: ChangeOptions,
}

impl Files {
    async fn outcome(&self, client: &Client, files: &Tree) -> Result<Outcome, Failure> {
        let comparison =
            Comparison::fetch(client, &self.file, files, &self.owner, Scope::Directory).await?;
        let texts = texts::changed(&self.file, files, &comparison.recorded);
        let checkout = Checkout::of(&self.file, &comparison.recorded);
        let is_settled = |commit: &String| self.overwrite || comparison.settled.contains(commit);
        let missing = checkout.as_ref().and_then(|it| it.missing.clone());
        let (is_behind, missing) = (missing.is_some(), missing.filter(|it| !is_settled(it)));

        // The export of another tenant says nothing about earlier states of this one.
        let mut reverted = comparison.back_at_export();
        if !reverted.is_empty() && comparison.exported.revision(client).await == 0 {
            reverted.clear();
        }

        let mut found = comparison.outcome(client, self.prune, self.overwrite).await?;
        let secrets = self.secrets.edits()?;
        secrets::add(client, &self.owner, secrets, self.overwrite, &mut found).await;
        found.difference.edits.extend(files.repeated_stops(self.overwrite));
        let has_edits = !found.difference.edits.is_empty();
        if let Some(commit) = missing.filter(|_| has_edits) {
            return Err(Failure::general(format!(
                "this checkout lacks the commit {commit}, which was applied last, so its files would undo that"
            ))
            .hint(format!(
                "pull and merge it first; if it is meant to be undone, add its hash to {}",
                self.file.join(settled::NAME).display()
            )));
        }
        if checkout.is_none() && !reverted.is_empty() {
            note!(
                "meridian: this undoes a later apply, because the files have their exported values again; if it is no revert, this copy of the directory is outdated: {}",
                reverted.join(", ")
            );
        }

        if found.keeps_files {
            // A squashed branch has the applied files in another commit.
            let is_applied = has_edits || is_behind && found.files.is_empty();
            found.files.extend(checkout.and_then(|it| it.row).filter(|_| is_applied));
            found.files.extend(texts);
        }
        if !found.difference.conflicts.is_empty() {
            return Err(Failure::general(format!(
                "content was changed in another way and differs from this directory: {}",
                found.difference.conflicts.join("; ")
            ))
            .hint(format!(
                "give the files the values of the store, or let them win: against one change, add its name to {}; against all, use --overwrite",
                self.file.join(settled::NAME).display()
            )));
        }
        Ok(found)
    }

    fn owner(&self) -> Owner {
        Owner::directory(&self.owner)
    }
}

/// The digests that a single change takes along, and the others. A full tenant accepts a change that
/// only prunes, unless it stores a digest.
fn digests_of_change(found: &Outcome) -> (Vec<api::AppliedFile>, Vec<api::AppliedFile>) {
    let only_prunes = found.difference.edits.iter().all(is_removal);
    let (allowed, separate): (Vec<_>, Vec<_>) =
        found.files.iter().cloned().partition(|file| !only_prunes || file.digest.is_empty());
    let (own, rest) = split_digests(&allowed);
    (own.to_vec(), [rest, separate.as_slice()].concat())
}

fn steps_of(found: &Outcome, files: &Tree) -> Steps {
    let mut steps = Steps::new(found.difference.edits.clone(), files, &found.store);
    steps.keep_whole(&found.objects);
    steps
}

/// Whether a pending change has the schedule that a command asks for, if it asks for any.
fn has_schedule(change: &api::WaitingChange, wanted_ms: u64) -> bool {
    /// How much the delays of two runs with the same relative time, such as `1h`, can differ.
    const TOLERANCE_MS: u64 = 5_000;

    let held_ms = change.not_before_unix_ms;
    let delays = [held_ms.checked_sub(change.unix_ms), wanted_ms.checked_sub(unix_ms())];
    wanted_ms == 0
        || wanted_ms == ChangeSet::WHEN_APPROVED && held_ms != 0
        || wanted_ms == held_ms
        || matches!(delays, [Some(held), Some(wanted)] if held.abs_diff(wanted) <= TOLERANCE_MS)
}

/// The addresses of reviews, as many as fit. A change that needs no approvals records them only here.
fn ticket_of(urls: &[String]) -> String {
    let mut ticket = String::new();
    for url in urls {
        if ticket.len() + url.len() < REASON_BYTES_MAX
            && !ticket.split(' ').any(|known| known == url)
        {
            ticket = ticket + url + " ";
        }
    }
    ticket.trim_end().to_owned()
}

/// Lists the pending changes of the owner that the member has withdrawn, and withdraws the
/// proposals for files that have the values of the store again, as after a revert in Git. Such
/// files edit nothing, so the member cannot know of them, and they leave a schedule alone.
async fn supersede(
    client: &Client,
    files: &Tree,
    found: &Outcome,
    newer: &str,
) -> Result<(), Failure> {
    let earlier: Vec<_> = found.waiting.iter().filter(|id| *id != newer).collect();
    if earlier.is_empty() {
        return Ok(());
    }
    let Ok(remaining) = client.change_waiting(api::ListWaitingRequest {}).await else {
        return Ok(());
    };

    // Each directory creates the environments and applications that it uses.
    let objects = files.digests().into_keys().filter(|object| {
        !matches!(object, ConfigObject::Environment(_) | ConfigObject::Application(_))
            || found.objects.contains(object)
    });
    let rows: BTreeSet<String> =
        objects.filter_map(|object| Some(Key::decode(&object.key()?)?.to_string())).collect();

    for id in earlier {
        if let Some(change) = remaining.changes.iter().find(|change| change.id == *id) {
            let has_own_row = |plan: api::PlanChangeResponse| {
                plan.items.iter().any(|item| rows.contains(&item.what))
            };
            if change.not_before_unix_ms > ChangeSet::WHEN_APPROVED
                || !waiting_plan(client, id).await.is_ok_and(has_own_row)
            {
                continue;
            }
            match client.change_withdraw(api::WithdrawChangeRequest { id: id.clone() }).await {
                Err(error) if *error.kind() != Kind::NotFound => return Err(error.into()),
                _ => {}
            }
        }
        note!("meridian: change {id} is withdrawn, because it has earlier files");
    }
    Ok(())
}

fn report_no_differences(out: &mut Out, files: &Tree, found: &Outcome) -> Result<(), Failure> {
    // No member is asked for a plan, but "no differences" must not suggest that these flags are on.
    for api::FlagStop { layer, flag, command, .. } in &found.store.stops {
        let Some(api::ConfigLayer { application, document, place }) = layer else { continue };
        if files.documents.keys().any(|key| key.0 == *application && key.1 == *document) {
            let application = if application.is_empty() { "*" } else { application };
            let text = format!("flag {application}/{flag} stays stopped at {place}");
            note!("meridian: {}", plain(&format!("{text}; `{command}` lifts the stop")));
        }
    }

    let (secrets, kept) = (files.secrets().len(), &found.kept);
    let json = json!({"edits": 0, "secrets_not_compared": secrets, "kept": kept});
    out.show(&json, |out| {
        let more = if kept.is_empty() {
            ""
        } else {
            " to apply, but the store has edits that the files lack"
        };
        out.line(format!("no differences{more}"))?;
        if secrets > 0 {
            let secrets = counted(secrets, "secret");
            out.line(format!(
                "{secrets} not compared: a directory contains references, not values"
            ))?;
        }
        Ok(())
    })
}

/// The plan of all edits. `change` makes a change of some of them.
async fn planned(
    client: &Client,
    out: &mut Out,
    files: &Tree,
    found: &Outcome,
    change: impl Fn(Vec<api::Edit>) -> api::ChangeSet,
) -> Result<api::PlanChangeResponse, Failure> {
    let edits = &found.difference.edits;
    let mut whole = None;
    if may_fit(edits) {
        let request =
            api::PlanChangeRequest { change: Some(api::Planned::Set(change(edits.clone()))) };
        let answer = client.change_plan(request).await.map_err(Failure::from);
        whole = Some(answer).filter(|it| edits.len() == 1 || !it.as_ref().is_err_and(is_too_large));
    }

    let answer = match whole {
        Some(answer) => answer,
        None => Box::pin(preview::plan(client, steps_of(found, files), change)).await,
    };
    let mut answer = answer.map_err(|failure| files.name_in_error(failure))?;
    files.sources.name_in_plan(out, &mut answer);
    Ok(answer)
}

impl Plan {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let files = Tree::read_for(client, &self.files.file).await?;
        let outcome = self.files.outcome(client, &files).await?;
        let differs = !outcome.difference.edits.is_empty();
        let found = if differs {
            let name = self.files.owner().generated_name();
            let change = |edits| ChangeOptions::default().change_set(&name, edits);
            planned(client, out, &files, &outcome, change).await?
        } else {
            api::PlanChangeResponse::default()
        };

        let kept = &outcome.kept;
        if let Some(PlanFormat::Markdown) = self.format {
            out.line(markdown::comment(&self.files.owner, &found, kept)?.trim_end())?;
        } else {
            report_kept(kept);
            if differs {
                plan(out, &found)?;
            } else {
                report_no_differences(out, &files, &outcome)?;
                report_pending(client, &files.documents).await;
            }
        }
        if is_incomplete(&found) || !found.violations.is_empty() {
            return Ok(ExitCode::FAILURE);
        }
        Ok(ExitCode::from(if differs && self.exit_code { 2 } else { 0 }))
    }
}

impl Apply {
    pub(crate) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let files = Tree::read_for(client, &self.files.file).await?;
        let mut attempts = 1;
        loop {
            match self.attempt(client, out, &files).await {
                Err(failure)
                    if failure.error_code() == Some("CONFIG_MOVED") && attempts < ATTEMPTS_MAX =>
                {
                    attempts += 1;
                }
                result => return result.map_err(|it| files.name_in_error(secrets::explain(it))),
            }
        }
    }

    async fn attempt(
        &self,
        client: &Client,
        out: &mut Out,
        files: &Tree,
    ) -> Result<ExitCode, Failure> {
        let found = self.files.outcome(client, files).await?;
        let (mode, edits) = (self.options.mode(), &found.difference.edits);
        report_kept(&found.kept);
        if edits.is_empty() {
            report_no_differences(out, files, &found)?;
            if !matches!(mode, ChangeMode::DryRun) {
                self.files.owner().record(client, &found.files).await;
                supersede(client, files, &found, "").await?;
            }
            report_pending(client, &files.documents).await;
            return Ok(ExitCode::SUCCESS);
        }

        let (digests, rest) = &digests_of_change(&found);
        if matches!(mode, ChangeMode::DryRun) {
            let name = self.files.owner().generated_name();
            let change = |edits| self.change(&name, edits, digests);
            let found = planned(client, out, files, &found, change).await?;
            plan(out, &found)?;
            return Ok(ExitCode::from(u8::from(
                is_incomplete(&found) || !found.violations.is_empty(),
            )));
        }

        if may_fit(edits) {
            match self.submit(client, out, files, &found, edits.clone(), digests).await {
                Err(failure) if edits.len() > 1 && is_too_large(&failure) => {}
                Err(failure) => return Err(failure),
                Ok(name) => {
                    if matches!(mode, ChangeMode::Commit) {
                        self.files.owner().record(client, rest).await;
                    }
                    supersede(client, files, &found, &name).await?;
                    return Ok(ExitCode::SUCCESS);
                }
            }
        }

        note!(
            "meridian: this is too large for one change, so it takes several steps and is not atomic; after an interruption, repeat the command"
        );
        let mut steps = steps_of(&found, files);
        let protected = steps.protect_last(&found.store);
        if !protected.is_empty() {
            note!("meridian: only the last step sets the approvals of {}", protected.join(", "));
        }
        match mode {
            ChangeMode::Commit => {
                self.files.owner().clear(client, &found.cleared).await?;
                Box::pin(self.commit_steps(client, out, files, steps, found.files.clone())).await?;
                supersede(client, files, &found, "").await?;
            }
            _ => Box::pin(self.propose_step(client, out, files, steps, &found)).await?,
        }
        Ok(ExitCode::SUCCESS)
    }

    /// Commits or proposes one change, and prints the result. Returns the name of the change.
    async fn submit(
        &self,
        client: &Client,
        out: &mut Out,
        files: &Tree,
        found: &Outcome,
        mut edits: Vec<api::Edit>,
        digests: &[api::AppliedFile],
    ) -> Result<String, Failure> {
        let (mode, count) = (self.options.mode(), edits.len());
        let name = match (&mode, self.options.proposal_name()) {
            (_, Some(name)) => name.to_owned(),
            (ChangeMode::Propose, None) => match self.proposal_name(client, &edits).await {
                (name, None) => name,
                (id, Some(api::WaitingChange { hash, not_before_unix_ms, .. })) => {
                    if not_before_unix_ms > ChangeSet::WHEN_APPROVED {
                        note!("meridian: it stays scheduled for {}", time(not_before_unix_ms));
                    }
                    let text = format!("change {id} is waiting already, hash {hash}");
                    out.done(&json!({"id": id, "hash": hash, "edits": count}), text)?;
                    return Ok(id);
                }
            },
            _ => self.files.owner().generated_name(),
        };

        // The member's rules for owners also hold for a change without digests.
        if found.keeps_files && digests.is_empty() {
            edits.push(api::Edit::Owner(self.files.owner.clone()));
        }
        let more = format!(", {}", counted(count, "edit"));
        let change = self.change(&name, edits, digests);
        submit_files(client, out, mode, change, &more, &files.sources).await?;
        Ok(name)
    }

    async fn commit_steps(
        &self,
        client: &Client,
        out: &mut Out,
        files: &Tree,
        mut steps: Steps,
        mut digests: Vec<api::AppliedFile>,
    ) -> Result<(), Failure> {
        let (mut ids, mut count, mut revision) = (vec![], 0, 0);
        while let Some(edits) = steps.current() {
            let ((own, others), size) = (digests_of_step(&digests, &edits), edits.len());
            let change = Some(self.change(&self.files.owner().generated_name(), edits, &own));
            let answer = client.change_commit(api::CommitChangeRequest { change }).await;
            let committed = match answer.map_err(Failure::from) {
                Ok(committed) => committed,
                Err(failure) if is_too_large(&failure) && steps.shrink() => continue,
                Err(failure) => {
                    note!(
                        "meridian: stopped after {}, which stay applied; the same command continues",
                        steps.progress()
                    );
                    return Err(files.sources.name_in_error(steps.explain(failure)));
                }
            };

            (digests, count, revision) = (others, count + size, committed.revision);
            steps.advance_at(revision);
            for warning in &committed.warnings {
                note!("meridian: {warning}");
            }
            note!("meridian: applied {}, change {}", steps.progress(), committed.id);
            ids.push(committed.id);
        }
        self.files.owner().record(client, &digests).await;

        let text = format!("revision {revision} by {} changes, {count} edits", ids.len());
        let json = json!({"id": ids.last(), "revision": revision, "edits": count, "unchanged": false, "steps": ids});
        out.done(&json, text)?;
        Ok(())
    }

    /// Proposes the next step. Later ones may only be valid once it is applied, so the command fails
    /// while any remain: a job must not take a part for the whole.
    async fn propose_step(
        &self,
        client: &Client,
        out: &mut Out,
        files: &Tree,
        mut steps: Steps,
        found: &Outcome,
    ) -> Result<(), Failure> {
        steps.join_secrets();
        while let Some(edits) = steps.current() {
            // The caller may only be allowed to propose, so the step clears as many digests as fit.
            let (mut own, _) = digests_of_step(&found.files, &edits);
            own.extend(digests_of_step(&found.cleared, &edits).1);
            self.files
                .owner()
                .clear(client, &own.split_off(own.len().min(CHANGE_EDITS_MAX)))
                .await?;

            let proposed = self.submit(client, out, files, found, edits, &own).await;
            if !(proposed.as_ref().is_err_and(is_too_large) && steps.shrink()) {
                let name = proposed.map_err(|failure| steps.explain(failure))?;
                supersede(client, files, found, &name).await?;
                break;
            }
        }

        steps.advance();
        if steps.current().is_none() {
            return Ok(());
        }
        Err(Failure::general(format!("only {} are proposed", steps.progress()))
            .hint("repeat the command when this change is applied"))
    }

    /// A change with the options and reviews of the command.
    fn change(
        &self,
        name: &str,
        edits: Vec<api::Edit>,
        digests: &[api::AppliedFile],
    ) -> api::ChangeSet {
        let mut set = self.files.owner().change(&self.options, name, edits, digests);
        if let Some(commit) = &self.commit {
            if set.ticket.is_empty() {
                set.ticket = ticket_of(&self.reviewed_at);
            }
            set.edits.extend(self.reviewed_at.iter().map(|url| {
                let review = api::ExternalReview { commit: commit.clone(), url: url.clone() };
                api::ConfigEdit { edit: Some(api::Edit::Reviewed(review)) }
            }));
        }
        set
    }

    /// The name for proposing these edits, with the change if it waits already. A repeated job finds its earlier proposal, and
    /// leaves its approvals alone. One that names another time replaces that proposal.
    async fn proposal_name(
        &self,
        client: &Client,
        edits: &[api::Edit],
    ) -> (String, Option<api::WaitingChange>) {
        // A name must not depend on the value of a secret.
        if edits.iter().any(|edit| matches!(edit, api::Edit::SetSecret(_))) {
            return (self.files.owner().generated_name(), None);
        }
        let name = format!("apply-{}-{}", self.files.owner, hex(&hash(format!("{edits:?}"))[..4]));
        let waiting =
            client.change_waiting(api::ListWaitingRequest {}).await.map(|all| all.changes);
        if let Some(earlier) =
            waiting.unwrap_or_default().into_iter().find(|change| change.id == name)
        {
            let wanted_ms = self.options.change_set(&name, vec![]).not_before_unix_ms;
            return (name, Some(earlier).filter(|it| has_schedule(it, wanted_ms)));
        }
        // The same edits can have been applied and undone.
        let request = api::ChangeHistoryRequest { id: name.clone(), ..Default::default() };
        let is_used =
            client.change_history(request).await.is_ok_and(|found| !found.changes.is_empty());
        (if is_used { self.files.owner().generated_name() } else { name }, None)
    }
}
