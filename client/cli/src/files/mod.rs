//! `meridian plan`, `apply`, `export` and `validate`: configuration as a directory of files.
//!
//! ```text
//!   directory --read--> tree --compare--> edits of one change --> planned, committed or proposed
//!                         |                  ^
//!                         |               configuration of the cluster
//!                         '--> validated in an empty tenant, without a cluster
//! ```

mod compare;
mod empty_tenant;
mod import;
mod outdated;
mod restored;
mod settings_file;
mod tree;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::access::Principal;
use meridian_domain::change::plan::dry_run;
use meridian_domain::config::name::ChangeId;
use meridian_domain::query::Call;
use serde_json::json;

pub(super) use self::import::{ImportFrom, exported, is_folder};

pub(super) use self::compare::ConfigObject;
pub(super) use self::tree::Tree;

use self::compare::{ClusterState, CompareOptions, Difference, compare};
use self::empty_tenant::EmptyTenant;
use super::config::{
    ChangeMode, ChangeOptions, SecretFiles, plan, submit_files, violations as show_violations,
};
use super::failure::Failure;
use super::out::Out;

/// The layout of a directory, for `--help`.
pub(super) const LAYOUT: &str = "\
The directory contains:
  environments.yaml                  NAME: {parent, profiles, approvals, description}
  applications.yaml                  NAME: {profiles, description}
  schemas/NAME.json                  or .yaml
  bindings.yaml                      - {document: APPLICATION/DOCUMENT, layer: PLACE, schema: SCHEMA}
  documents/APPLICATION/DOCUMENT/    defaults.yaml, environment/prod.yaml, profile/gold.yaml, region/eu.yaml,
                                     labels/tier=canary.yaml; or .json, .toml, .properties
  documents/_all/DOCUMENT/           the same for all applications";

/// A directory, and the options of its comparison with the cluster.
#[derive(Debug, Args)]
pub(super) struct Files {
    /// The directory with the configuration
    #[arg(long, short, value_name = "DIR")]
    file: PathBuf,
    /// Identifies the directory: content from other sources is neither replaced nor pruned
    #[arg(long, value_name = "NAME", default_value = "files")]
    owner: String,
    /// Delete what this directory created earlier and no longer contains
    #[arg(long)]
    prune: bool,
    /// Replace content that was changed in another way
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    secrets: SecretFiles,
}

#[derive(Debug, Args)]
pub(super) struct Plan {
    #[command(flatten)]
    files: Files,
}

#[derive(Debug, Args)]
pub(super) struct Apply {
    #[command(flatten)]
    files: Files,
    #[command(flatten)]
    options: ChangeOptions,
}

#[derive(Debug, Args)]
pub(super) struct Export {
    /// The directory; created if it does not exist
    directory: PathBuf,
}

#[derive(Debug, Args)]
pub(super) struct Validate {
    /// The directory with the configuration
    #[arg(long, short, value_name = "DIR")]
    file: PathBuf,
}

/// Reads the whole configuration of a tenant.
pub(super) async fn read_configuration(client: &Client) -> Result<Tree, Failure> {
    Ok(ClusterState::fetch(client, None).await?.tree)
}

/// The edits that create a configuration in an empty tenant.
pub(super) fn edits_for_empty_tenant(desired: &Tree) -> Vec<api::Edit> {
    let compare_options = CompareOptions { owner: "", prune: false, overwrite: true };
    compare(desired, &ClusterState::default(), compare_options).edits
}

/// The edits that would make the cluster equal to a directory. Content from other sources is only included if the directory
/// contains it, too.
pub(super) async fn edits_for_directory(
    client: &Client,
    directory: &Path,
    owner: &str,
) -> Result<Vec<api::Edit>, Failure> {
    let files = Files {
        file: directory.to_owned(),
        owner: owner.into(),
        prune: true,
        overwrite: true,
        secrets: SecretFiles::default(),
    };
    Ok(files.difference(client).await?.edits)
}

impl Files {
    async fn difference(&self, client: &Client) -> Result<Difference, Failure> {
        self.difference_of(client, &Tree::read(&self.file)?).await
    }

    async fn difference_of(&self, client: &Client, desired: &Tree) -> Result<Difference, Failure> {
        let mut current = ClusterState::fetch(client, Some(desired)).await?;
        current.find_owned(client, &self.owner).await;
        let owner = format!("apply-{}-", self.owner);
        let compare_options =
            CompareOptions { owner: &owner, prune: self.prune, overwrite: self.overwrite };
        let mut found = compare(desired, &current, compare_options);
        if found.conflicts.is_empty() {
            found.edits.extend(self.secrets.edits()?);
            return Ok(found);
        }
        Err(Failure::general(format!(
            "content was changed in another way and differs from this directory: {}",
            found.conflicts.join("; ")
        ))
        .hint("update the directory with `meridian export`, or use --overwrite"))
    }

    fn set(&self, options: &ChangeOptions, edits: Vec<api::Edit>) -> api::ChangeSet {
        match options.proposal_name() {
            // The name does not say to which directory the change belongs.
            Some(name) => {
                let owner = api::Edit::Owner(self.owner.clone());
                options.change_set(name, edits.into_iter().chain([owner]).collect())
            }
            None => {
                let name = format!("apply-{}-{:08x}", self.owner, rand::random::<u32>());
                options.change_set(&name, edits)
            }
        }
    }
}

impl Plan {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let desired = Tree::read(&self.files.file)?;
        let found = self.files.difference_of(client, &desired).await?;
        if found.edits.is_empty() {
            report_no_differences(out, &desired)?;
            return Ok(ExitCode::SUCCESS);
        }
        let set = self.files.set(&ChangeOptions::default(), found.edits);
        show(client, out, set, &desired).await
    }
}

fn report_no_differences(out: &mut Out, desired: &Tree) -> Result<(), Failure> {
    let secrets = desired.secrets().len();
    let json = json!({"edits": 0, "secrets_not_compared": secrets});
    out.show(&json, |out| {
        out.line("no differences")?;
        if secrets > 0 {
            let s = if secrets == 1 { "" } else { "s" };
            out.line(format!(
                "{secrets} secret{s} not compared: a directory contains references, not values"
            ))?;
        }
        Ok(())
    })
}

async fn show(
    client: &Client,
    out: &mut Out,
    set: api::ChangeSet,
    desired: &Tree,
) -> Result<ExitCode, Failure> {
    let change = Some(api::Planned::Set(set));
    let request = api::PlanChangeRequest { change };
    let found = client.change_plan(request).await;
    let mut found = found.map_err(|error| desired.name_in_error(error.into()))?;
    desired.sources.name_in_plan(out, &mut found);
    plan(out, &found)?;
    Ok(if found.violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(1) })
}

impl Apply {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let desired = Tree::read(&self.files.file)?;
        let found = self.files.difference_of(client, &desired).await?;
        if found.edits.is_empty() {
            report_no_differences(out, &desired)?;
            return Ok(ExitCode::SUCCESS);
        }
        let edits = found.edits.len();
        let set = self.files.set(&self.options, found.edits);
        match self.options.mode() {
            ChangeMode::DryRun => show(client, out, set, &desired).await,
            mode => {
                let s = if edits == 1 { "" } else { "s" };
                let more = format!(", {edits} edit{s}");
                let submitted =
                    submit_files(client, out, mode, set, (&more, &desired.sources)).await;
                submitted.map_err(|failure| desired.name_in_error(failure))?;
                Ok(ExitCode::SUCCESS)
            }
        }
    }
}

impl Export {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        let current = ClusterState::fetch(client, None).await?;
        let files = current.tree.write(&self.directory)?;
        let outdated = outdated::remove(client, &current.tree, &self.directory).await?;
        let secrets = current.tree.secrets();
        let json = json!({
            "files": files.count,
            "removed": outdated.removed,
            "only_here": outdated.kept,
            "secrets": secrets,
        });
        out.show(&json, |out| {
            out.line(format!("{} files in {}", files.count, self.directory.display()))?;
            for file in &outdated.removed {
                out.line(format!("removed {file}: it was deleted in the cluster"))?;
            }
            for file in &outdated.kept {
                out.line(format!(
                    "kept {file}: it was deleted in the cluster, but edited here; `meridian apply` creates it again"
                ))?;
            }
            for file in &files.without_comments {
                out.line(format!("replaced {file}, which had comments"))?;
            }
            if !secrets.is_empty() {
                out.line(format!(
                    "the files refer to secrets, which are not exported: {}; another cluster needs them first (`meridian secret put`)",
                    secrets.join(", ")
                ))?;
            }
            Ok(())
        })?;
        Ok(ExitCode::SUCCESS)
    }
}

impl Validate {
    /// Validates a change with the whole content of the directory, as a cluster would in an empty tenant.
    pub(super) fn run(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        let desired = Tree::read(&self.file)?;
        let edits = edits_for_empty_tenant(&desired);
        let count = edits.len();
        let failure = |rejection: meridian_domain::rejection::Rejection| {
            desired.name_in_error(Failure::rejected(&rejection))
        };
        if count == 0 {
            return Err(Failure::general(format!(
                "{} contains no configuration",
                self.file.display()
            )));
        }
        let set = ChangeOptions::default().change_set("", edits);
        let generated = ChangeId::new("validate").map_err(|rejection| failure(rejection.into()))?;
        let set = meridian_proto::api::change::read_change_set(Some(&set), &generated)
            .map_err(failure)?;
        let empty_tenant = EmptyTenant::new().map_err(failure)?;
        let outcome = dry_run(Call::new(&empty_tenant, &Principal::System, 0), &set).map_err(|rejection| {
            failure(rejection).hint(
                "this was checked without a cluster; `meridian plan -f` includes the cluster's configuration",
            )
        })?;
        let mut violations: Vec<api::ChangeViolation> =
            outcome.blast.violations.iter().map(meridian_proto::api::change::violation).collect();
        let each = violations.iter().map(|violated| {
            json!({"document": violated.document, "target": violated.target, "path": violated.path,
                "layer": violated.layer, "rule": violated.rule, "value": violated.value})
        });
        let each: Vec<_> = each.collect();
        let json = json!({"checked": outcome.blast.checked, "violations": each});
        out.show(&json, |out| {
            desired.sources.name_in_violations(&mut violations);
            show_violations(out, &violations)?;
            if violations.is_empty() {
                out.line(format!(
                    "{count} edits, {} effective documents: valid",
                    outcome.blast.checked
                ))?;
            }
            Ok(())
        })?;
        Ok(if violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(1) })
    }
}
