//! `meridian import spring`, `import consul` and `import etcd`: imports configuration of other systems as documents.
//!
//! ```text
//!   files of Spring Cloud Config  --spring--.
//!                                            >-- Converted --wanted--> plan | change
//!   keys of Consul or etcd        --keys----'        |
//!                                                    '--> files and keys that were not converted, with reasons
//! ```
//!
//! Nothing is written without `--apply`. Existing applications and environments keep their settings.

mod definitions;
mod file_name;
mod keys;
mod spring;
mod wanted;

pub(crate) use self::definitions::{DefinitionTexts, MergedDefinitions};
pub(crate) use self::keys::{exported, is_folder};
pub(crate) use self::wanted::LayerImport;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::config::api;
use meridian_client::{Client, Keys};
use meridian_domain::config::format::json;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::Value;
use meridian_domain::text::{counted, shorten};
use serde_json::json;

use super::applied::{Owner, digests_of_step, split_digests};
use super::compare::ClusterState;
use super::reconcile::Outcome;
use super::steps::{Steps, commit, is_too_large, preview};
use super::tree::{Application, Environment, LayerKey, Tree};
use crate::config::{ChangeMode, ChangeOptions, DocumentPath, plan, plan_json, submit_change};
use crate::failure::Failure;
use crate::global_options::GlobalOptions;
use crate::out::Out;

/// The default target document.
const DOCUMENT: &str = "application";

/// Longer names of files and keys are shortened in remarks.
const SOURCE_CHARS_MAX: usize = 1_000;

/// The source of an import.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportFrom {
    /// Import a repository of Spring Cloud Config: application.yml, application-PROFILE.yml, APP.yml, APP-PROFILE.yml
    #[command(after_help = SPRING)]
    Spring(Spring),
    /// Import keys of Consul from the output of `consul kv export`
    #[command(after_help = KEYS)]
    Consul(Consul),
    /// Import keys of etcd, or raw keys of the current tenant
    #[command(after_help = KEYS)]
    Etcd(Etcd),
}

const SPRING: &str = "\
The name of a file selects its document and layer:
  application.yml          */application at defaults
  application-prod.yml     */application at environment/prod
  checkout.yml             checkout/application at defaults
  checkout-prod.yml        checkout/application at environment/prod
  logback-prod.xml         the text */logback.xml at environment/prod
  sql/init.sql             the text */sql__init.sql at defaults
Documents with spring.config.activate.on-profile go to the environment of that name.
Nothing is written without --apply.";

const KEYS: &str = "\
After the prefix, a key contains the application and the path of the value:
  checkout/db/host         checkout/application at defaults: db.host
  checkout,prod/db/host    checkout/application at environment/prod: db.host
  application/db/host      */application at defaults: db.host
Values that contain YAML or JSON objects are expanded. Nothing is written without --apply.";

/// Options for writing an import.
#[derive(Debug, Args)]
struct ImportOptions {
    /// Write the changes that the plan shows
    #[arg(long)]
    apply: bool,
    /// Also replace values that were changed in another way since the last import
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    change: ChangeOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Spring {
    /// The directory, or one file of it
    path: PathBuf,
    /// Treat these names as profiles if a file name is ambiguous
    #[arg(long = "profile", value_name = "NAME", value_delimiter = ',')]
    profiles: Vec<String>,
    /// Treat these names as applications if a file name is ambiguous
    #[arg(long = "application", value_name = "NAME", value_delimiter = ',')]
    applications: Vec<String>,
    /// Import all files to this document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    #[arg(long, value_name = "PATH")]
    to: Option<DocumentPath>,
    #[command(flatten)]
    confirm: ImportOptions,
}

/// The target of imported keys.
#[derive(Debug, Args)]
struct ImportTarget {
    /// Import all keys to this document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    #[arg(long, value_name = "PATH")]
    to: Option<DocumentPath>,
    /// With --to: import to the layer of this environment instead of the defaults
    #[arg(long, short, value_name = "NAME", requires = "to")]
    env: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Consul {
    /// File with the output of `consul kv export`; - is standard input
    file: PathBuf,
    /// Import keys with this prefix, which is removed; default: config/ if all keys begin with it
    #[arg(long, value_name = "PREFIX")]
    prefix: Option<String>,
    #[command(flatten)]
    to: ImportTarget,
    #[command(flatten)]
    confirm: ImportOptions,
}

#[derive(Debug, Args)]
pub(crate) struct Etcd {
    /// Import keys with this prefix, which is removed
    prefix: String,
    /// Client URLs of etcd; without it, raw keys of the current tenant are imported
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    from: Vec<String>,
    #[command(flatten)]
    to: ImportTarget,
    #[command(flatten)]
    confirm: ImportOptions,
}

/// Converted configuration.
#[derive(Debug, Default)]
struct Converted {
    /// The content of layers.
    documents: BTreeMap<LayerKey, Value>,
    /// The files of the layers that have one, with exactly their values.
    originals: BTreeMap<LayerKey, Source>,
    /// The target layer of each file or key.
    sources: Vec<(String, LayerKey)>,
    /// Files, keys and values that were not converted.
    skipped: Vec<Remark>,
    /// Values that were converted, and that programs may get in another way than before.
    different: Vec<Remark>,
}

/// What is not converted, or different, in a file, key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Remark {
    source: String,
    reason: String,
    /// The properties that it concerns, with those below them; empty if they are not known.
    properties: Vec<String>,
    /// The active profiles with which it matters; `None` for all.
    profiles: Option<String>,
}

impl Remark {
    fn new(what: impl Into<String>, reason: impl std::fmt::Display) -> Self {
        let source = shorten(&what.into(), SOURCE_CHARS_MAX);
        Self { source, reason: reason.to_string(), properties: vec![], profiles: None }
    }

    fn json(&self) -> serde_json::Value {
        json!({"from": self.source, "reason": self.reason, "properties": self.properties, "profiles": self.profiles})
    }
}

impl ImportFrom {
    pub(crate) async fn run(
        &self,
        global: &GlobalOptions,
        client: &Client,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let (owner, converted, confirm) = match self {
            Self::Spring(spring) => {
                let all = api::ListEnvironmentsRequest {};
                let all = client.config_environments(all).await?.environments;
                let environments = all.into_iter().map(|one| one.name).collect();
                ("spring", spring.convert(environments)?, &spring.confirm)
            }
            Self::Consul(consul) => {
                let pairs = keys::exported(&consul.file)?;
                let prefix = consul.prefix.as_deref();
                let prefix = prefix.unwrap_or_else(|| keys::common_prefix(&pairs));
                ("consul", consul.to.convert(prefix, &pairs)?, &consul.confirm)
            }
            Self::Etcd(etcd) => {
                let other_client;
                let source = if etcd.from.is_empty() {
                    client
                } else {
                    other_client = global.client_for_endpoints(&etcd.from)?;
                    &other_client
                };
                let prefix = &etcd.prefix;
                let found = source.range(Keys::prefix(prefix.as_bytes())).await?;
                let pairs = found.kvs.iter().map(|kv| (kv.key.to_vec(), kv.value.to_vec()));
                let pairs: Vec<_> = pairs.collect();
                ("etcd", etcd.to.convert(prefix, &pairs)?, &etcd.confirm)
            }
        };
        // An import from one system does not replace content of another import.
        Box::pin(confirm.submit(client, out, &Owner::import(owner), converted)).await
    }
}

impl Spring {
    fn convert(&self, environments: BTreeSet<String>) -> Result<Converted, Failure> {
        let hints = file_name::Hints {
            profiles: environments.into_iter().chain(self.profiles.iter().cloned()).collect(),
            applications: self.applications.iter().cloned().collect(),
            ..file_name::Hints::default()
        };
        let to = self.to.as_ref().map(document_key);
        let converted = spring::convert(&self.path, hints, to)?;

        // The repository shows neither the roles of services nor the settings of its server.
        note!(
            "meridian: to fetch a file with properties, or one of another profile or service, a service needs `read` on its layer"
        );
        if converted.sources.iter().any(|(file, key)| file.contains('/') && key.1.contains("__")) {
            note!(
                "meridian: texts named FOLDER__FILE keep the folder in their URL; if it is one of Spring's search-paths, import that folder, too"
            );
        }
        Ok(converted)
    }
}

impl ImportTarget {
    fn convert(&self, prefix: &str, pairs: &[(Vec<u8>, Vec<u8>)]) -> Result<Converted, Failure> {
        let place = match &self.env {
            Some(name) => format!("environment/{name}"),
            None => "defaults".into(),
        };
        let to = self.to.as_ref().map(|path| {
            let (application, document) = document_key(path);
            (application, document, place)
        });
        let found = keys::convert(prefix, pairs, to.as_ref());
        if found.documents.is_empty() && found.skipped.is_empty() {
            return Err(Failure::not_found(format!("no key has the prefix {prefix:?}")));
        }
        Ok(found)
    }
}

/// The application (empty: all applications) and the document of a path.
fn document_key(path: &DocumentPath) -> (String, String) {
    let application = match path.application.as_str() {
        "*" => String::new(),
        name => name.to_owned(),
    };
    (application, path.document.clone())
}

impl ImportOptions {
    /// Shows the plan of an import, and writes it if `--apply` is set.
    async fn submit(
        &self,
        client: &Client,
        out: &mut Out,
        owner: &Owner,
        converted: Converted,
    ) -> Result<ExitCode, Failure> {
        let (found, steps) = self.compare(client, owner, &converted).await?;
        let mode = match self.change.mode() {
            ChangeMode::Commit if !self.apply => ChangeMode::DryRun,
            mode => mode,
        };
        let (count, commits) = (found.difference.edits.len(), matches!(mode, ChangeMode::Commit));
        if count == 0 {
            if commits {
                owner.record(client, &found.files).await;
            }
            converted.show(out, None)?;
            out.note("no differences")?;
            super::applied::report_pending(client, &converted.documents).await;
            return Ok(ExitCode::SUCCESS);
        }

        let name = match self.change.proposal_name() {
            Some(name) => format!("{}{name}", owner.prefix),
            None => owner.generated_name(),
        };
        let (digests, rest) = split_digests(&found.files);
        let set = owner.change(&self.change, &name, found.difference.edits.clone(), digests);
        let step = |edits: Vec<api::Edit>| {
            let (digests, _) = digests_of_step(&found.files, &edits);
            owner.change(&self.change, &owner.generated_name(), edits, &digests)
        };

        if !matches!(mode, ChangeMode::DryRun) {
            let more = format!(", {}", counted(count, "edit"));
            match submit_change(client, out, mode, set, &more).await {
                Err(failure) if commits && is_too_large(&failure) => {
                    Box::pin(commit_steps(client, out, steps, step)).await?;
                    owner.record(client, &found.files).await;
                }
                Err(failure) => return Err(failure),
                Ok(()) if commits => owner.record(client, rest).await,
                Ok(()) => {}
            }
            converted.show_after_change(out)?;
            return Ok(ExitCode::SUCCESS);
        }

        let change = Some(api::Planned::Set(set));
        let planned = client.change_plan(api::PlanChangeRequest { change }).await;
        let planned = match planned.map_err(Failure::from) {
            Err(failure) if is_too_large(&failure) => {
                Box::pin(preview::plan(client, steps, step)).await?
            }
            planned => planned?,
        };
        converted.show(out, Some(&planned))?;
        if !planned.violations.is_empty() {
            return Ok(ExitCode::from(1));
        }
        out.note("\nnothing was written; use --apply to write these changes")?;
        Ok(ExitCode::SUCCESS)
    }

    /// What the import would do, and its edits in steps.
    async fn compare(
        &self,
        client: &Client,
        owner: &Owner,
        converted: &Converted,
    ) -> Result<(Outcome, Steps), Failure> {
        let mut desired = converted.tree();
        let current = ClusterState::fetch(client, Some(&desired)).await?;
        if !current.keeps_files && !desired.originals.is_empty() {
            note!(
                "meridian: this cluster stores only values, without files and comments; import again after its upgrade"
            );
        }

        let existing = &current.tree;
        desired.environments.retain(|name, _| !existing.environments.contains_key(name));
        desired.applications.retain(|name, _| !existing.applications.contains_key(name));
        let found = wanted::outcome(client, &desired, current, owner, self.overwrite).await?;
        let steps = Steps::new(found.difference.edits.clone(), &desired, &found.store);
        Ok((found, steps))
    }
}

/// Writes an import that is too large for one change.
async fn commit_steps(
    client: &Client,
    out: &mut Out,
    steps: Steps,
    change: impl Fn(Vec<api::Edit>) -> api::ChangeSet,
) -> Result<(), Failure> {
    note!(
        "meridian: this is too large for one change, so it takes several steps; after an interruption, repeat the command"
    );
    let (ids, revision) = commit::all(client, steps, change).await?;

    let json = json!({"id": ids.last(), "revision": revision, "unchanged": false, "steps": ids});
    out.done(&json, format!("revision {revision} by {} changes", ids.len()))
}

impl Converted {
    fn remarks(&self) -> [(&'static str, &[Remark]); 2] {
        [("not converted", self.skipped.as_slice()), ("different", self.different.as_slice())]
    }

    /// The documents, with the applications and environments to which they belong.
    fn tree(&self) -> Tree {
        let mut tree = Tree::default();
        for (layer_key, content) in &self.documents {
            let (application, _, place) = layer_key;
            if !application.is_empty() {
                let state = Application::default();
                tree.applications.insert(application.clone(), state);
            }
            if let Some(name) = place.strip_prefix("environment/") {
                let state = Environment::default();
                tree.environments.insert(name.to_owned(), state);
            }
            tree.documents.insert(layer_key.clone(), json::write_in_order(content));
            tree.flat_names.insert(layer_key.clone());
        }
        tree.originals.clone_from(&self.originals);
        tree
    }

    /// Prints the target of each file or key, the plan if there is one, and what was not converted.
    fn show(
        &self,
        out: &mut Out,
        planned: Option<&api::PlanChangeResponse>,
    ) -> Result<(), Failure> {
        let json = {
            let from = self.sources.iter().map(|(from, (application, document, place))| {
                json!({"from": from, "application": application, "document": document, "place": place})
            });
            json!({
                "converted": from.collect::<Vec<_>>(),
                "not_converted": self.skipped.iter().map(Remark::json).collect::<Vec<_>>(),
                "different": self.different.iter().map(Remark::json).collect::<Vec<_>>(),
                "plan": planned.map(plan_json),
            })
        };
        out.show(&json, |out| {
            for (from, (application, document, place)) in &self.sources {
                let application = if application.is_empty() { "*" } else { application };
                out.line(format!("{from} -> {application}/{document} at {place}"))?;
            }
            if let Some(planned) = planned {
                out.line("")?;
                plan(out, planned)?;
            }
            for (title, remarks) in self.remarks() {
                if !remarks.is_empty() {
                    out.line(format!("\n{title}:"))?;
                }
                for remark in remarks {
                    out.line(
                        out.colour(&format!("  {}: {}", remark.source, remark.reason), false),
                    )?;
                }
            }
            Ok(())
        })
    }

    fn show_after_change(&self, out: &mut Out) -> Result<(), Failure> {
        if !out.is_json() {
            return self.show(out, None);
        }
        // Standard output contains only the JSON object that every change prints.
        for (title, remarks) in self.remarks() {
            for remark in remarks {
                note!("meridian: {title}: {}: {}", remark.source, remark.reason);
            }
        }
        Ok(())
    }
}
