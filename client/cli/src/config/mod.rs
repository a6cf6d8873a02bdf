//! `meridian config`: reads effective documents, writes layers, and shows the history of configuration.

mod arguments;
mod commands;
pub(crate) mod description;
mod edits;
pub(crate) mod effect;
mod env_file;
mod excerpt;
mod history;
pub(crate) mod interpolation;
pub(crate) mod layer_file;
mod masks;
pub(crate) mod node_dotenv;
pub(crate) mod notes;
mod on_call;
pub(crate) mod pending;
mod plan;
pub(crate) mod profiles;
mod replacement;
mod rollback;
mod search;
mod secret_files;
pub(crate) mod secret_value;
mod show;
mod source;
mod submit;
pub(crate) mod transfer;
mod value;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::{Args, Subcommand};
use meridian_client::config::api;
use meridian_client::{Client, Error};
use meridian_domain::config::pointer::Pointer;
use serde_json::json;

pub(super) use self::arguments::{
    ChangeMode, ChangeOptions, DocumentPath, LayerOptions, Target, api_when, check_when,
    parse_when, wire,
};
use self::commands::{
    compare, edit, format_of_member, is_document_missing, list, show_content, show_document, watch,
};
pub(super) use self::commands::{
    document_json, is_text, name_invalid_file, parse_document, read_content, set_content,
    set_json_content,
};
use self::edits::{KeepArgs, SetArgs, UnsetArgs};
pub(super) use self::plan::{
    INCOMPLETE, effective_document_name, effects, hash_of, is_incomplete, needs, plan, plan_json,
    remarks_json, replaced_keys, violation, violations,
};
use self::rollback::RollbackArgs;
pub(super) use self::secret_files::SecretFiles;
pub(super) use self::show::{
    changes_json, difference_json, differences, items, layer, show_changes, time,
};
pub(super) use self::source::Sources;
pub(super) use self::submit::{submit_change, submit_edits, submit_files};
use self::transfer::{Named, Operation};
use super::failure::Failure;
use super::out::Out;

/// The message for a new epoch. Its data can be older or newer than what the program had.
pub(crate) const CLUSTER_RESTORED: &str = "the cluster was restored or recovered";

#[derive(Debug, Args)]
pub(super) struct Config {
    #[command(subcommand)]
    verb: Verb,
}

/// A document, its target, and a point in time.
#[derive(Debug, Args)]
struct DocumentQuery {
    /// The document, as APPLICATION/DOCUMENT
    path: DocumentPath,
    #[command(flatten)]
    target: Target,
    /// Read an earlier state: a revision, a time such as 2026-01-31T12:00:00+01:00, or a label
    #[arg(long, value_name = "WHEN", value_parser = check_when)]
    at: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// Show an effective document
    #[command(visible_alias = "show")]
    Get {
        #[command(flatten)]
        query: DocumentQuery,
        /// Path of one value, as a JSON pointer such as /limits/max; a text is printed without quotation marks
        #[arg(value_parser = pointer)]
        pointer: Option<String>,
        /// Format of the document: json, yaml, toml, properties or env; text, if it is one
        #[arg(long, value_name = "FORMAT", default_value = "yaml")]
        format: String,
        /// Read the local data of the member, if it lacks at most the changes of this time, for example 5s
        #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
        max_staleness: Option<Duration>,
        /// Mask every value; needs only the permission `read_masked`
        #[arg(long, conflicts_with = "max_staleness")]
        masked: bool,
        #[command(flatten)]
        env_file: env_file::EnvFileOptions,
    },
    /// Show the layer, author and time of each value, and the values that it hides
    Explain {
        #[command(flatten)]
        query: DocumentQuery,
    },
    /// Print an effective document, and again after each change of its value
    Watch {
        /// The document, as APPLICATION/DOCUMENT
        path: DocumentPath,
        #[command(flatten)]
        target: Target,
        /// Format of the document: json, yaml, toml, properties or env
        #[arg(long, value_name = "FORMAT", default_value = "yaml")]
        format: String,
    },
    /// Set one value of a layer, or replace its content with a file
    Set(SetArgs),
    /// Remove a value or the whole content of a layer, so that lower layers become visible
    Unset(UnsetArgs),
    /// Edit a layer with $EDITOR
    Edit {
        /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
        path: DocumentPath,
        /// Format in the editor: json, yaml, toml, properties, env or text; default: the file as it was written
        #[arg(long, value_name = "FORMAT")]
        format: Option<String>,
        #[command(flatten)]
        layer: LayerOptions,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Show the content of one layer
    Layer {
        /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
        path: DocumentPath,
        #[command(flatten)]
        layer: LayerOptions,
        /// Read an earlier state: a revision, a time, or a label
        #[arg(long, value_name = "WHEN", value_parser = check_when)]
        at: Option<String>,
        /// Format of the document: json, yaml, toml, properties, env or text; source is the file as it was written
        #[arg(long, value_name = "FORMAT", default_value = "yaml")]
        format: String,
    },
    /// List layers with content
    List {
        /// The application; without it, all applications
        #[arg(default_value = "")]
        application: String,
    },
    /// Find values, flags, documents, secrets, environments and applications
    Search(search::Search),
    /// Show the diff between two environments or points in time
    Diff {
        #[command(flatten)]
        query: DocumentQuery,
        /// The environment to compare with
        #[arg(long, value_name = "NAME", required_unless_present = "to")]
        against: Option<String>,
        /// The point in time to compare with
        #[arg(long, value_name = "WHEN", value_parser = check_when)]
        to: Option<String>,
    },
    /// Show applied changes with their author, reason and values
    History(history::HistoryArgs),
    /// Copy a document to another name, or its layer to another environment
    Copy(Named),
    /// Rename a document, with its schemas and the references to it
    Rename(Named),
    /// Restore earlier values; approvals, schemas and freeze windows stay as they are
    Rollback(RollbackArgs),
    /// Set the retention of history; everything since the oldest labelled revision is always kept
    Keep(KeepArgs),
    /// Validate a file as the content of a layer, without writing it
    Validate {
        /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
        path: DocumentPath,
        /// The file; - is standard input
        #[arg(long, short)]
        file: PathBuf,
        /// Format of the file: json, yaml, toml, properties, env or text; default: from the file name
        #[arg(long, value_name = "FORMAT")]
        format: Option<String>,
        #[command(flatten)]
        layer: LayerOptions,
    },
}

impl Config {
    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Get { query, pointer, format, max_staleness, masked, env_file } => {
                let is_converted = env_file.are_used(format)?;
                let of_member = if pointer.is_some() || is_converted {
                    "json"
                } else {
                    format_of_member(format)
                };
                let request = query.to_request(of_member, false)?;
                let found = match max_staleness {
                    _ if *masked => client.config_get_masked(request).await,
                    Some(age) => client.config_get_with_max_staleness(request, *age).await,
                    None => client.config_get(request).await,
                };
                let mut found = found.map_err(|error| query.failure(error))?;
                if is_converted {
                    env_file.convert(&mut found)?;
                }
                if !*masked {
                    masks::check(out, &found.masked, pointer.as_deref(), format)?;
                }
                match pointer {
                    Some(pointer) => value::show(out, &found, pointer, format)?,
                    None => {
                        env_file.warn(&found.body, format);
                        show_document(out, &found, format)?;
                    }
                }
            }
            Verb::Explain { query } => explain(client, out, query).await?,
            Verb::Watch { path, target, format } => {
                watch(client, out, path, target, format).await?;
            }
            Verb::Set(set) => {
                let (edit, sources) = set.edit()?;
                layer_file::reject_text_over_values(client, &edit).await?;
                let change = set.options.change_set_of(vec![edit.clone()]);
                let submitted =
                    submit_files(client, out, set.options.mode(), change, "", &sources).await;
                submitted.map_err(|failure| set.explain(&edit, failure))?;
            }
            Verb::Unset(unset) => {
                submit_edits(client, out, &unset.options, vec![unset.edit()]).await?;
            }
            Verb::Edit { path, format, layer, options } => {
                edit(client, out, &layer.wire(path), format.as_deref(), options).await?;
            }
            Verb::Layer { path, layer, at: when, format } => {
                let request = api::GetContentRequest {
                    layer: Some(layer.wire(path)),
                    when: api_when(when.as_deref()),
                    format: format.clone(),
                };
                show_content(out, &client.config_content(request).await?, format)?;
            }
            Verb::List { application } => list(client, out, application).await?,
            Verb::Search(search) => search.run(client, out).await?,
            Verb::Diff { query, against, to } => {
                let requests = query.compared(against.as_deref(), to.as_deref())?;
                compare(client, out, requests).await?;
            }
            Verb::History(history) => history.run(client, out).await?,
            Verb::Copy(named) => named.run(client, out, "document", Operation::Copy).await?,
            Verb::Rename(named) => named.run(client, out, "document", Operation::Rename).await?,
            Verb::Rollback(rollback) => rollback.run(client, out).await?,
            Verb::Keep(keep) => {
                submit_edits(client, out, &keep.options, vec![keep.edit()]).await?;
            }
            Verb::Validate { path, file, format, layer } => {
                let validated =
                    validate(client, out, file, format.as_deref(), layer.wire(path)).await;
                return validated
                    .map_err(|failure| name_invalid_file(failure, [&**file], format.as_deref()));
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

impl DocumentQuery {
    fn to_request(&self, format: &str, explain: bool) -> Result<api::GetConfigRequest, Failure> {
        Ok(api::GetConfigRequest {
            application: self.path.application.clone(),
            document: self.path.document.clone(),
            target: Some(self.target.to_api()?),
            when: api_when(self.at.as_deref()),
            format: format.into(),
            explain,
            serializable: false,
        })
    }

    /// The error of a request.
    fn failure(&self, error: Error) -> Failure {
        failure_at(self.at.as_deref(), error)
    }

    /// The requests for this document, and for the same document in another environment or at another time. Explained
    /// documents contain no secrets.
    fn compared(
        &self,
        environment: Option<&str>,
        at: Option<&str>,
    ) -> Result<[api::GetConfigRequest; 2], Failure> {
        let request = self.to_request("json", true)?;
        let mut other = request.clone();
        if let Some(environment) = environment {
            let target = other.target.get_or_insert_default();
            environment.clone_into(&mut target.environment);
        }
        if at.is_some() {
            other.when = api_when(at);
        }
        Ok([request, other])
    }
}

/// The error of a read, `at` an earlier time or now. What was missing then may exist now.
pub(super) fn failure_at(at: Option<&str>, error: Error) -> Failure {
    match at {
        Some(at) if is_document_missing(&error) => Failure::from(error).hint(format!(
            "this is the state at {at}; `meridian config history` shows when the document was created"
        )),
        _ => error.into(),
    }
}

async fn explain(client: &Client, out: &mut Out, query: &DocumentQuery) -> Result<(), Failure> {
    let found = client.config_get(query.to_request("json", true)?).await;
    let found = found.map_err(|error| query.failure(error))?;
    let leaves: Vec<_> = found.leaves.iter().map(show::leaf_json).collect();

    let document = (&*query.path.application, &*query.path.document);
    let work = match query.at {
        None => pending::read(client, document, &query.target, &Pointer::root()).await?,
        Some(_) => vec![],
    };
    let json =
        json!({"revision": found.revision, "leaves": leaves, "pending": pending::to_json(&work)});
    out.show(&json, |out| {
        show::leaves(out, &found.leaves)?;
        pending::print(out, &work)
    })
}

/// Shows the effect of a file as the content of a layer, without writing it. The exit code is 1 if a schema rejects it.
async fn validate(
    client: &Client,
    out: &mut Out,
    file: &Path,
    format: Option<&str>,
    layer: api::ConfigLayer,
) -> Result<ExitCode, Failure> {
    let (body, format) = read_content(file, format)?;
    let sources = Sources::of(file, &body, &format, &layer);
    let edit = set_content(layer, body, format, None);
    let set = ChangeOptions::default().change_set("", vec![edit]);
    let change = Some(api::Planned::Set(set));
    let mut found = client.change_plan(api::PlanChangeRequest { change }).await?;
    sources.name_in_plan(out, &mut found);
    plan(out, &found)?;
    if found.violations.is_empty() { Ok(ExitCode::SUCCESS) } else { Ok(ExitCode::from(1)) }
}

/// Checks the path of a value. Other texts are probably meant for an option.
fn pointer(text: &str) -> Result<String, String> {
    if text.starts_with('/') {
        return Ok(text.to_owned());
    }
    Err("a path is a JSON pointer such as /limits/max; --env names the environment".into())
}

/// Checks the path of a new value. A blank around a name is hard to see, and would make it another name.
pub(super) fn typed_path(path: &str) -> Result<String, Failure> {
    match path.split('/').find(|name| name.trim() != *name) {
        Some(name) => Err(Failure::usage(format!(
            "the name {name:?} in the path begins or ends with a blank"
        ))
        .hint("remove the blank; if it belongs to the name, set the object that contains it")),
        None => Ok(path.to_owned()),
    }
}

/// Returns valid JSON unchanged, and any other text as a JSON string.
pub(super) fn json_or_text(text: &str) -> String {
    match serde_json::from_str::<serde::de::IgnoredAny>(text) {
        Ok(_) => text.to_owned(),
        Err(_) => json!(text).to_string(),
    }
}
