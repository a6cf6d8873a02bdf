//! Files with definitions: checking them, and exchange with other systems.

use std::path::PathBuf;
use std::process::ExitCode;

use clap::Args;
use meridian_client::config::api;
use meridian_client::{Client, Kind};
use meridian_domain::flag_import::layer::{self, Present};
use meridian_domain::flag_import::{self, Options, Source};
use meridian_domain::flags::{DOCUMENT, Definitions, FlagSet, Hashing, Problems, flagd};
use meridian_domain::limits::{CONFIG_CONTENT_BYTES_MAX, FLAG_LAYER_BYTES_MAX, FLAG_NODES_MAX};
use meridian_domain::text::counted;
use serde_json::{Value, json};

use super::divide::{Part, divide, ordered};
use super::edit::{content, target_of};
use super::query::{invalid, read_or_empty};
use crate::config::{
    ChangeMode, ChangeOptions, DocumentPath, LayerOptions, document_json, pending, read_content,
    set_content, submit_change, wire,
};
use crate::failure::Failure;
use crate::files::{DefinitionTexts, MergedDefinitions, Owner};
use crate::out::{self, Out};
use crate::terminal::input;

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
    /// How the services that use definitions of flagd assign users: fractional-v1, fractional-v2 or fractional-v3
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
    /// Also replace flags, segments and groups that were created or changed in another way
    #[arg(long)]
    overwrite: bool,
    /// Divide definitions that are too large for one layer among the defaults and the profiles of the application, with a change
    /// for each layer
    #[arg(long, conflicts_with = "place")]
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
        note!(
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
                    note!("{}: {problem}", self.file.display());
                }
                Ok(ExitCode::from(1))
            }
            Err(problems) => Err(invalid(&problems)),
        }
    }
}

impl ForeignFile {
    /// Converts the file. It can refer to the `existing` definitions.
    fn read(&self, existing: Definitions) -> Result<flagd::Import, Failure> {
        let (body, _) = read_content(&self.file, Some("json"))?;
        let text = input::decode(&self.file, &body)?;
        let options = Options {
            source: self.from,
            fractional: self.hashing,
            environment: self.source_env.clone(),
            existing,
        };
        flag_import::read(&text, &options)
            .map_err(|problem| Failure::general(format!("{}: {problem}", self.file.display())))
    }

    /// Prints what was left out or behaves differently.
    fn report(&self, notes: &Problems) {
        let file = self.file.display();
        for note in notes {
            note!("{file}: {note}");
        }
        if notes.omitted() > 0 {
            note!("{file}: and {} more", notes.omitted());
        }
    }
}

impl Convert {
    pub fn run(&self, out: &mut Out) -> Result<(), Failure> {
        let converted = self.source.read(Definitions::default())?;
        out.json(&json!(converted.definitions))?;
        self.source.report(&converted.notes);
        Ok(())
    }
}

impl Import {
    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        // Read before the definitions, so that a change by somebody else in between is a conflict.
        let parts = self.layers(client).await?;
        let known = read_or_empty(client, &self.application, &target_of(&self.layer)).await?;
        let converted = self.source.read(known.clone())?;

        let result = Box::pin(self.import(client, out, converted.definitions, known, parts)).await;
        self.source.report(&converted.notes);
        result
    }

    async fn import(
        &self,
        client: &Client,
        out: &mut Out,
        imported: Definitions,
        known: Definitions,
        mut parts: Vec<Part>,
    ) -> Result<(), Failure> {
        if imported.flags.is_empty() && imported.segments.is_empty() {
            return Err(Failure::general("no flag could be converted"));
        }
        let (digests, left) = self.merge(client, &imported, &known, &mut parts).await?;
        let written = self.submit(client, out, (imported, known), parts, &digests).await;
        if let Some(left) = left {
            note!(
                "meridian: flags of earlier imports keep their state, because this file lacks them or they were left out{}; \
                 `meridian flag remove` removes one",
                out::plain(&left)
            );
        }
        written
    }

    async fn submit(
        &self,
        client: &Client,
        out: &mut Out,
        (imported, mut known): (Definitions, Definitions),
        mut parts: Vec<Part>,
        digests: &[api::AppliedFile],
    ) -> Result<(), Failure> {
        if parts.iter().all(|part| part.added == 0) {
            if !matches!(self.options.mode(), ChangeMode::Commit) {
                out.line("nothing changed")?;
                pending::report(client, |item| {
                    pending::is_of_document(item, &self.application, DOCUMENT)
                })
                .await;
                return Ok(());
            }
            Owner::import("flags").record(client, digests).await;

            // For a layer that is written again, the member names the flags that stay stopped.
            parts.truncate(1);
            return self.write(client, out, parts, &[]).await;
        }
        parts.retain(|part| part.added > 0);

        if imported.has_recent_test() && !known.has_recent_test() {
            note!("meridian: {NEEDS_RECENT_CLIENTS}");
        }
        note_remote_flags(&imported);
        if parts.len() > 1 {
            known.groups.extend(imported.groups);
            known.segments.extend(imported.segments);
            known.flags.extend(imported.flags);
            check_together(&known)?;
            note!("{} changes, one after the other:", parts.len());
            for Part { layer, added, .. } in &parts {
                note!("  {}: {added} flags, segments and groups", layer.place);
            }
        }
        self.write(client, out, parts, digests).await
    }

    /// Gives the layers the imported definitions, except those that stay as they were edited.
    /// Returns what the cluster should remember of the import, and the flags that it no longer has.
    async fn merge(
        &self,
        client: &Client,
        imported: &Definitions,
        known: &Definitions,
        parts: &mut [Part],
    ) -> Result<(Vec<api::AppliedFile>, Option<String>), Failure> {
        let (all, effective, place) = (ordered(imported), json!(known), self.layer.place());
        let (mut texts, mut present_texts) = (DefinitionTexts::new(), DefinitionTexts::new());
        let mut wanted = vec![];
        for (kind, name, definition) in all {
            let present = Present {
                own: parts.iter().find_map(|part| part.get(kind, name)),
                effective: effective.get(kind).and_then(|all| all.get(name)),
                is_defaults: place == "defaults",
            };
            let found = present.own.or(present.effective);
            texts.insert((kind, name), layer::canonical(&definition));
            present_texts.extend(found.map(|it| ((kind, name), layer::canonical(it))));
            wanted.push((kind, name, layer::content(kind, &definition, present)));
        }

        let (owner, layer) = (Owner::import("flags"), wire(&self.document(), &place));
        let present = Some(&present_texts).filter(|_| *known != Definitions::default());
        let others = known.flags.keys().filter(|name| !imported.flags.contains_key(*name));
        let others: Vec<&str> = others.map(AsRef::as_ref).collect();
        let merged =
            MergedDefinitions::of(client, &owner, &layer, &texts, present, &others, self.overwrite)
                .await?;
        wanted.retain(|(kind, name, _)| !merged.kept.contains(&(*kind, *name)));

        match divide(&wanted, parts, self.divide) {
            0 => Ok((merged.digests, merged.left)),
            left => Err(self.too_large(left)),
        }
    }

    fn document(&self) -> DocumentPath {
        DocumentPath { application: self.application.clone(), document: DOCUMENT.into() }
    }

    /// The layers that can get definitions, with their present content. An earlier import into the
    /// defaults can have divided its definitions among the profiles.
    async fn layers(&self, client: &Client) -> Result<Vec<Part>, Failure> {
        let mut places = vec![self.layer.place()];
        if self.layer.place() == "defaults" {
            let applications =
                match client.config_applications(api::ListApplicationsRequest {}).await {
                    Ok(listed) => listed.applications,
                    Err(error) if self.divide || *error.kind() != Kind::Denied => {
                        return Err(error.into());
                    }
                    Err(_) => vec![],
                };
            let application = applications.into_iter().find(|it| it.name == self.application);
            let state = application.and_then(|found| found.state);
            let profiles = state.unwrap_or_default().profiles.into_iter();
            places.extend(profiles.map(|name| format!("profile/{name}")));
        }

        let mut parts = vec![];
        for place in places {
            let layer = wire(&self.document(), &place);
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
    async fn write(
        &self,
        client: &Client,
        out: &mut Out,
        parts: Vec<Part>,
        digests: &[api::AppliedFile],
    ) -> Result<(), Failure> {
        let (count, name) = (parts.len(), self.options.proposal_name().unwrap_or_default());
        for (at, part) in parts.into_iter().enumerate() {
            let body = part.content.to_string().into_bytes();
            let edit = set_content(part.layer, body, "json".into(), Some(part.revision));

            // With the new base, the layers that are still to be written would count as edited.
            let digests = if at + 1 == count { digests } else { &[] };
            let change = Owner::import("flags").change(&self.options, name, vec![edit], digests);
            let written = submit_change(client, out, self.options.mode(), change, "").await;
            written.map_err(|failure| match at {
                0 => failure,
                _ => failure.add_hint(format!(
                    "{at} of {count} changes are applied; the same command continues"
                )),
            })?;
            if count > 1 && !matches!(self.options.mode(), ChangeMode::Commit) {
                note!(
                    "this is the first of {count} changes; after it is applied, the same command continues"
                );
                break;
            }
        }
        Ok(())
    }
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
        note!("meridian: {problem}");
    }
    Ok(out.json(&export.document)?)
}
