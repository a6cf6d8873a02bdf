//! Files with definitions: checking them, and exchange with other systems.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::flag_import::{self, Options, Source};
use meridian_domain::flags::definition::FlagDefinition;
use meridian_domain::flags::{DOCUMENT, Definitions, FlagSet, Hashing, flagd};
use meridian_domain::limits::{CONFIG_CONTENT_BYTES_MAX, FLAG_LAYER_BYTES_MAX, FLAG_NODES_MAX};
use meridian_domain::text::counted;
use serde_json::{Value, json};

use super::divide::{Part, divide};
use super::edit::{content, target_of};
use super::query::{invalid, read_or_empty};
use crate::config::{
    ChangeMode, ChangeOptions, DocumentPath, LayerOptions, document_json, read_content,
    set_content, submit_edits, wire,
};
use crate::failure::Failure;
use crate::out::{self, Out};
use crate::{files, input};

/// Members cannot know which programs will read the definitions.
const NEEDS_RECENT_CLIENTS: &str = "some conditions look into lists, or convert times or numbers. Rust programs before version 0.2 \
    do not get the flags that depend on them, and flagd's in-process providers only some; they use the default value in their code";

#[derive(Debug, Args)]
pub(super) struct Check {
    /// The file; - is standard input
    file: PathBuf,
    /// Format of the file: json, yaml or toml; default: from the file name
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
}

/// A file of another system.
#[derive(Debug, Args)]
struct ForeignFile {
    /// The file, in JSON; - is standard input
    file: PathBuf,
    /// The system that wrote the file: flagd, unleash, launchdarkly or growthbook; default: from its content
    #[arg(long, value_name = "SYSTEM")]
    from: Option<Source>,
    /// How the programs that use definitions of flagd assign users: fractional-v1, fractional-v2 or fractional-v3
    #[arg(long, value_name = "ALGORITHM", value_parser = parse_hashing, default_value = "fractional-v3")]
    hashing: Hashing,
    /// The environment, for files of LaunchDarkly's REST API
    #[arg(long, value_name = "NAME")]
    source_env: Option<String>,
}

#[derive(Debug, Args)]
pub(super) struct Convert {
    #[command(flatten)]
    source: ForeignFile,
}

#[derive(Debug, Args)]
pub(super) struct Import {
    /// The application
    application: String,
    #[command(flatten)]
    source: ForeignFile,
    /// Replace flags, segments and groups that the application already has
    #[arg(long)]
    overwrite: bool,
    /// Divide definitions that are too large for one layer among the defaults and the profiles of the application, with a change
    /// for each layer
    #[arg(long, conflicts_with_all = ["place", "overwrite"])]
    divide: bool,
    #[command(flatten)]
    layer: LayerOptions,
    #[command(flatten)]
    options: ChangeOptions,
}

/// Names the flags that SDKs cannot evaluate by themselves, unlike those of the other system.
fn note_remote_flags(definitions: &Definitions) {
    const NAMES_MAX: usize = 20;

    let compiled: Value =
        serde_json::from_str(&flagd::for_sdk(&json!(definitions).to_string())).unwrap_or_default();
    let is_local = |name: &str| compiled.get("extended").is_some_and(|it| it.get(name).is_some());
    let remote = compiled.get("remote").and_then(Value::as_array).into_iter().flatten();
    let mut names: Vec<&str> =
        remote.filter_map(Value::as_str).filter(|name| !is_local(name)).collect();
    let count = names.len();
    names.truncate(NAMES_MAX);
    if count > 0 {
        eprintln!(
            "meridian: SDKs ask a member for {count} of these flags ({}), for example because of their hashing. In an outage, new \
             users get the default in the code, unless the program uses an agent",
            names.join(", ")
        );
    }
}

fn parse_hashing(text: &str) -> Result<Hashing, String> {
    serde_json::from_value(Value::from(text)).map_err(|error| error.to_string())
}

impl Check {
    pub fn run(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        let (body, format) = read_content(&self.file, self.format.as_deref())?;
        // Positions are exact for JSON; other formats are converted first.
        let is_json = format == "json";
        let text = if is_json {
            input::decode(&self.file, &body)?.into_owned()
        } else {
            document_json(&body, &format)?
        };
        let checked = Definitions::parse(&text).and_then(|definitions| {
            let count = definitions.flags.len();
            FlagSet::compile(&definitions).map(|_| count)
        });
        match checked {
            Ok(count) => {
                out.done(
                    &json!({"valid": true, "flags": count}),
                    format!("valid: {}", counted(count, "flag")),
                )?;
                Ok(ExitCode::SUCCESS)
            }
            Err(problems) if out.is_json() => {
                let problems = if is_json { problems.locate(&text) } else { problems };
                let problems = problems.iter().map(|problem| {
                    json!({
                        "path": problem.pointer, "message": problem.message,
                        "line": problem.position.map(|at| at.line), "column": problem.position.map(|at| at.column),
                    })
                });
                let problems: Vec<Value> = problems.collect();
                out.json(&json!({"valid": false, "problems": problems}))?;
                Ok(ExitCode::from(1))
            }
            Err(problems) if is_json => {
                for problem in &problems.locate(&text) {
                    eprintln!("{}: {problem}", self.file.display());
                }
                Ok(ExitCode::from(1))
            }
            Err(problems) => Err(invalid(&problems)),
        }
    }
}

impl ForeignFile {
    /// Converts the file. What could not be converted is printed to standard error.
    fn read(&self) -> Result<Definitions, Failure> {
        let (body, _) = read_content(&self.file, Some("json"))?;
        let text = input::decode(&self.file, &body)?;
        let options = Options {
            source: self.from,
            fractional: self.hashing,
            environment: self.source_env.clone(),
        };
        let file = self.file.display();
        let import = flag_import::read(&text, &options)
            .map_err(|problem| Failure::general(format!("{file}: {problem}")))?;
        for note in &import.notes {
            eprintln!("{file}: {note}");
        }
        if import.notes.omitted() > 0 {
            eprintln!("{file}: and {} more", import.notes.omitted());
        }
        Ok(import.definitions)
    }
}

impl Convert {
    pub fn run(&self, out: &mut Out) -> Result<(), Failure> {
        Ok(out.json(&json!(self.source.read()?))?)
    }
}

impl Import {
    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        let mut imported = self.source.read()?;
        if imported.flags.is_empty() {
            return Err(Failure::general("no flag could be converted"));
        }
        // Read before the definitions, so that a change by somebody else in between is a conflict.
        let mut parts = self.layers(client).await?;
        let mut known = read_or_empty(client, &self.application, &target_of(&self.layer)).await?;
        Box::pin(self.ignore_stops(client, &imported, &mut known)).await?;
        let taken = [
            retain_new("metadata", &mut imported.metadata, &known.metadata),
            retain_new("groups", &mut imported.groups, &known.groups),
            retain_new("segments", &mut imported.segments, &known.segments),
            retain_new("flags", &mut imported.flags, &known.flags),
        ];
        let taken = taken.concat();
        if !taken.is_empty() && !self.overwrite {
            let message = format!("the application already has {}", taken.join(", "));
            return Err(Failure::general(message).hint("--overwrite replaces them"));
        }
        let left = divide(&imported, &mut parts);
        if left > 0 {
            return Err(self.too_large(left));
        }
        parts.retain(|part| part.added > 0);
        if parts.is_empty() {
            return Ok(out.line("nothing changed")?);
        }
        if imported.has_recent_test() && !known.has_recent_test() {
            eprintln!("meridian: {NEEDS_RECENT_CLIENTS}");
        }
        note_remote_flags(&imported);

        if parts.len() > 1 {
            known.groups.extend(imported.groups);
            known.segments.extend(imported.segments);
            known.flags.extend(imported.flags);
            check_together(&known)?;
            eprintln!("{} changes, one after the other:", parts.len());
            for Part { layer, added, .. } in &parts {
                eprintln!("  {}: {added} flags, segments and groups", layer.place);
            }
        }
        self.write(client, out, parts).await
    }

    /// A stop is no edit of a definition, and no import lifts it. So a flag that differs in nothing else counts as imported.
    async fn ignore_stops(
        &self,
        client: &Client,
        imported: &Definitions,
        known: &mut Definitions,
    ) -> Result<(), Failure> {
        if known.flags.values().all(FlagDefinition::is_on) {
            return Ok(());
        }
        for api::FlagStop { flag: name, command, .. } in
            files::stops(client, &self.application).await?
        {
            let Some((new, old)) = imported.flags.get(&name).zip(known.flags.get_mut(&name)) else {
                continue;
            };
            let unstopped =
                FlagDefinition { enabled: new.enabled, killed: new.killed, ..old.clone() };
            if !old.is_on() && new.is_on() && unstopped == *new {
                *old = unstopped;
                let text =
                    format!("flag {}/{name} stays stopped until `{command}`", self.application);
                eprintln!("meridian: {}", out::plain(&text));
            }
        }
        Ok(())
    }

    /// The layers that can get definitions, with their present content.
    async fn layers(&self, client: &Client) -> Result<Vec<Part>, Failure> {
        let mut places = vec![self.layer.place()];
        if self.divide {
            let request = api::ListApplicationsRequest {};
            let applications = client.config_applications(request).await?.applications;
            let mut applications = applications.into_iter();
            let application = applications.find(|found| found.name == self.application);
            let state = application.and_then(|found| found.state);
            let profiles = state.unwrap_or_default().profiles.into_iter();
            places.extend(profiles.map(|name| format!("profile/{name}")));
        }
        let document =
            DocumentPath { application: self.application.clone(), document: DOCUMENT.into() };
        let mut parts = vec![];
        for place in places {
            let layer = wire(&document, &place);
            let (body, revision) = content(client, &layer).await?;
            parts.push(Part::new(layer, &body, revision, self.layer_bytes_max()));
        }
        Ok(parts)
    }

    /// Divided definitions also fit into the layers of a cluster whose upgrade is not finished.
    fn layer_bytes_max(&self) -> usize {
        if self.divide { CONFIG_CONTENT_BYTES_MAX } else { FLAG_LAYER_BYTES_MAX }
    }

    /// `left` is the size of the definitions for which there is no room.
    fn too_large(&self, left: usize) -> Failure {
        let limit = self.layer_bytes_max();
        let (size, most) = (out::size(left as u64), out::size(limit as u64));
        let failure = Failure::general(format!(
            "nothing was imported: there is no room for {size} of definitions, because the content of a layer has at most {most}"
        ));
        if !self.divide {
            return failure.hint("import them into several applications, or with --divide into the profiles of this one");
        }
        failure.hint(format!(
            "include at least {} more: `meridian app change {} --profile NAME`, repeated for each profile of the application",
            left.div_ceil(limit),
            self.application
        ))
    }

    /// Changes the layers one after the other. A change that is only shown or proposed ends it, because the next one needs it.
    async fn write(&self, client: &Client, out: &mut Out, parts: Vec<Part>) -> Result<(), Failure> {
        let count = parts.len();
        for (at, part) in parts.into_iter().enumerate() {
            let body = part.content.to_string().into_bytes();
            let edit = set_content(part.layer, body, "json".into(), Some(part.revision));
            let written = submit_edits(client, out, &self.options, vec![edit]).await;
            written.map_err(|failure| match at {
                0 => failure,
                _ => failure.add_hint(format!(
                    "{at} of {count} changes are applied; the same command continues"
                )),
            })?;
            if count > 1 && !matches!(self.options.mode(), ChangeMode::Commit) {
                eprintln!(
                    "this is the first of {count} changes; after it is applied, the same command continues"
                );
                break;
            }
        }
        Ok(())
    }
}

/// Removes definitions that the application already has. Returns the names of those that it has in another form.
fn retain_new<D: PartialEq>(
    kind: &str,
    imported: &mut BTreeMap<String, D>,
    known: &BTreeMap<String, D>,
) -> Vec<String> {
    imported.retain(|name, definition| known.get(name) != Some(definition));
    let taken = imported.keys().filter(|name| known.contains_key(*name));
    taken.map(|name| format!("{kind}/{name}")).collect()
}

/// Checks what the members could only reject after some of the changes.
fn check_together(definitions: &Definitions) -> Result<(), Failure> {
    FlagSet::compile(definitions).map_err(|problems| invalid(&problems))?;
    let values = count_values(&json!(definitions));
    if values > FLAG_NODES_MAX {
        return Err(Failure::general(format!(
            "nothing was imported: the definitions of the application would have {values} values; the limit is {FLAG_NODES_MAX}"
        )));
    }
    Ok(())
}

/// The number of objects, lists, texts and so on.
fn count_values(json: &Value) -> usize {
    1 + match json {
        Value::Array(elements) => elements.iter().map(count_values).sum::<usize>(),
        Value::Object(members) => members.values().map(count_values).sum(),
        _ => 0,
    }
}

/// Prints definitions for clients of flagd.
pub(super) fn export(out: &mut Out, definitions: &Definitions) -> Result<(), Failure> {
    FlagSet::compile(definitions).map_err(|problems| invalid(&problems))?;
    let export = flagd::write(definitions, flagd::Reader::Any);
    for problem in &export.omitted {
        eprintln!("meridian: {problem}");
    }
    Ok(out.json(&export.document)?)
}
