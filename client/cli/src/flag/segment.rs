//! `meridian flag segment`: segments with stored keys.
//!
//! ```text
//!   import, add, remove   keys --upload--> stored keys, not used yet --change of the definitions--> the segment uses them
//! ```
//!
//! The change has the options of all commands for configuration, so that it can wait for approval.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Subcommand};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use meridian_client::Client;
use meridian_client::config::api;
use meridian_client::segment::{SegmentKeys, StoredChange};
use meridian_domain::flags::{Context, DOCUMENT, Definitions, StoredKeys};
use meridian_runtime::clock::unix_s;
use serde_json::{Value, json};

use super::edit::{Content, based_on, content, escaped, target_of};
use super::key_file;
use super::query::{ALL, compile, read, read_or_empty};
use crate::arguments::flag_name::{reject_surplus, split_application};
use crate::config::{
    ChangeMode, ChangeOptions, DocumentPath, LayerOptions, Target, pending, submit_edits,
};
use crate::failure::Failure;
use crate::out::Out;

/// How often keys are added or removed again because somebody else has changed the layer meanwhile.
const ATTEMPTS_MAX: u32 = 20;

/// A segment in a layer.
#[derive(Debug, Args)]
pub(super) struct SegmentPath {
    /// The segment as APPLICATION/SEGMENT, or only its application; * is the defaults of all applications
    #[arg(value_name = "APPLICATION[/SEGMENT]")]
    application: String,
    /// The name of the segment; leave it out after APPLICATION/SEGMENT
    #[arg(value_name = "SEGMENT", default_value = "", hide_default_value = true)]
    name: String,
    #[command(flatten)]
    layer: LayerOptions,
}

/// Keys on the command line or in a file.
#[derive(Debug, Args)]
pub(super) struct Keys {
    /// The keys
    #[arg(value_name = "KEYS")]
    given: Vec<String>,
    /// File with more keys: one per line, or CSV; - is standard input
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// The column of a CSV file, by its name in the first line
    #[arg(long, value_name = "NAME", requires = "file")]
    column: Option<String>,
}

#[derive(Debug, Subcommand)]
pub(super) enum SegmentCommand {
    /// Replace the stored keys of a segment by those in a file. A missing segment is created
    Import {
        #[command(flatten)]
        path: SegmentPath,
        /// The file: one key per line, or CSV; - is standard input
        #[arg(long, short)]
        file: PathBuf,
        /// The column of a CSV file, by its name in the first line
        #[arg(long, value_name = "NAME")]
        column: Option<String>,
        /// The attribute whose values are the keys, for example company; default: the targeting key
        #[arg(long, value_name = "ATTRIBUTE")]
        by: Option<String>,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Add keys to the stored keys of a segment
    Add {
        #[command(flatten)]
        path: SegmentPath,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove keys from the stored keys of a segment
    Remove {
        #[command(flatten)]
        path: SegmentPath,
        #[command(flatten)]
        keys: Keys,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Show the segments of an application with the number of their keys
    Show {
        /// The application, or one segment as APPLICATION/SEGMENT
        application: String,
        /// Only this segment
        segment: Option<String>,
        #[command(flatten)]
        target: Target,
    },
    /// Check whether keys are in a segment: by its lists, its stored keys and its condition
    Check {
        /// The segment as APPLICATION/SEGMENT, or only its application
        #[arg(value_name = "APPLICATION[/SEGMENT]")]
        application: String,
        /// The name of the segment; leave it out after APPLICATION/SEGMENT
        #[arg(default_value = "", hide_default_value = true)]
        segment: String,
        /// The keys
        keys: Vec<String>,
        #[command(flatten)]
        target: Target,
    },
}

fn missing(application: &str, segment: &str) -> Failure {
    Failure::not_found(format!("there is no segment {segment:?}"))
        .hint(format!("see `meridian flag segment show {application}`"))
}

/// Reads a segment of all applications. Only in the lowest layer is the content also what is effective.
fn shared(
    (body, _): &Content,
    layer: &api::ConfigLayer,
    name: &str,
) -> Result<Definitions, Failure> {
    if layer.place != "defaults" {
        let message = "stored keys for all applications can only be in their defaults";
        let hint = "name an application, or leave out the environment";
        return Err(Failure::usage(message).hint(hint));
    }
    let content: Value = serde_json::from_slice(body)
        .map_err(|error| Failure::general(format!("the layer is no JSON: {error}")))?;
    let mut definitions = Definitions::default();
    if let Some(segment) = content.pointer(&format!("/segments/{}", escaped(name))) {
        let segment = serde_json::from_value(segment.clone());
        let segment = segment.map_err(|error| {
            Failure::general(format!("the segment {name:?} is invalid: {error}"))
        })?;
        definitions.segments.insert(name.to_owned(), segment);
    }
    Ok(definitions)
}

impl SegmentPath {
    fn document(&self) -> DocumentPath {
        DocumentPath { application: self.application.clone(), document: DOCUMENT.into() }
    }
}

impl Keys {
    fn read(&self) -> Result<Vec<String>, Failure> {
        let mut keys = self.given.clone();
        if let Some(file) = &self.file {
            keys.extend(key_file::read(file, self.column.as_deref())?);
        }
        Ok(keys)
    }
}

/// Splits `APPLICATION/SEGMENT`, and returns what the parser took for the segment behind it.
fn split(application: &mut String, segment: &mut String) -> Result<Option<String>, Failure> {
    let next = split_application(application, segment);
    if segment.is_empty() {
        return Err(
            Failure::usage("the name of the segment is missing").hint("write APPLICATION/SEGMENT")
        );
    }
    Ok(next)
}

impl SegmentCommand {
    /// Brings the name into one form. Also checks the keys, whose position depends on that form.
    pub fn split_name(&mut self) -> Result<(), Failure> {
        let (first, keys, has_file) = match self {
            Self::Import { path, .. } => {
                return reject_surplus(split(&mut path.application, &mut path.name)?);
            }
            Self::Show { application, .. } if !application.contains('/') => return Ok(()),
            Self::Show { application, segment, .. } => {
                return reject_surplus(split(application, segment.get_or_insert_default())?);
            }
            Self::Add { path, keys, .. } | Self::Remove { path, keys, .. } => (
                split(&mut path.application, &mut path.name)?,
                &mut keys.given,
                keys.file.is_some(),
            ),
            Self::Check { application, segment, keys, .. } => {
                (split(application, segment)?, keys, false)
            }
        };
        keys.splice(..0, first);
        if keys.is_empty() && !has_file {
            return Err(Failure::usage("the keys are missing")
                .hint("write them after the name of the segment"));
        }
        Ok(())
    }

    pub async fn run(&self, client: &Client, out: &mut Out) -> Result<(), Failure> {
        match self {
            Self::Import { path, file, column, by, options } => {
                let keys = key_file::read(file, column.as_deref())?;
                let layer = Segment::read(client, path).await?;
                layer.import(client, out, &keys, by.as_deref(), options).await
            }
            Self::Add { path, keys, options } => {
                let keys = keys.read()?;
                edit(client, out, path, &keys, &[], options).await
            }
            Self::Remove { path, keys, options } => {
                let keys = keys.read()?;
                let segment = Segment::read(client, path).await?;
                if segment.present.is_none() {
                    let message = format!("the segment {:?} has no stored keys", path.name);
                    return Err(Failure::not_found(message).hint(
                        "`meridian config set` changes the lists `include` and `exclude` of a segment",
                    ));
                }
                segment.edit(client, out, &[], &keys, options).await
            }
            Self::Show { application, segment, target } => {
                let definitions = read(client, application, target, None).await?;
                if let Some(name) = segment
                    && !definitions.segments.contains_key(name)
                {
                    return Err(missing(application, name));
                }
                show(out, &definitions, segment.as_deref())
            }
            Self::Check { application, segment, keys, target } => {
                check(client, out, application, target, segment, keys).await
            }
        }
    }
}

/// Adds and removes keys. If somebody else changes the layer meanwhile, begins again with the newer keys, which would be lost
/// otherwise.
async fn edit(
    client: &Client,
    out: &mut Out,
    path: &SegmentPath,
    add: &[String],
    remove: &[String],
    options: &ChangeOptions,
) -> Result<(), Failure> {
    let mut attempt = 1;
    loop {
        let segment = Segment::read(client, path).await?;
        match segment.edit(client, out, add, remove, options).await {
            Err(failure)
                if failure.error_code() == Some("CONFIG_MOVED") && attempt < ATTEMPTS_MAX =>
            {
                tokio::time::sleep(Duration::from_millis(20) * attempt).await;
                attempt += 1;
            }
            result => return result,
        }
    }
}

/// A segment that is edited.
struct Segment<'p> {
    path: &'p SegmentPath,
    /// The content of the layer, read before the definitions: a change by somebody else in between is then a conflict.
    before: Content,
    /// As effective in the layer.
    definitions: Definitions,
    owner: SegmentKeys,
    /// Its stored keys.
    present: Option<StoredKeys>,
}

impl<'p> Segment<'p> {
    async fn read(client: &Client, path: &'p SegmentPath) -> Result<Self, Failure> {
        let layer = path.layer.wire(&path.document());
        let before = content(client, &layer).await?;
        let definitions = if path.application == ALL {
            shared(&before, &layer, &path.name)?
        } else {
            read_or_empty(client, &path.application, &target_of(&path.layer)).await?
        };
        let segment = definitions.segments.get(&path.name);
        Ok(Self {
            path,
            before,
            present: segment.and_then(|segment| segment.keys),
            owner: client.segment_keys(layer.application, layer.place),
            definitions,
        })
    }

    async fn import(
        self,
        client: &Client,
        out: &mut Out,
        keys: &[String],
        by: Option<&str>,
        options: &ChangeOptions,
    ) -> Result<(), Failure> {
        let upload = self.owner.compare(self.present, keys).await?;
        let (added, removed) = (upload.added(), upload.removed());
        if matches!(options.mode(), ChangeMode::DryRun) {
            return self.print(out, upload.count(), added, removed);
        }
        let is_new = self.present.is_none() || added > 0 || removed > 0;
        let stored = if is_new {
            let bar = progress_bar(upload.requests());
            let stored = upload.send(|done| bar.set_position(done as u64)).await;
            bar.finish_and_clear();
            Some(stored?)
        } else {
            None
        };
        let mut edits = vec![];
        let present = self.definitions.segments.get(&self.path.name);
        if by.is_some() && present.and_then(|segment| segment.by.as_deref()) != by {
            edits.push(api::Edit::SetPath(api::SetPath {
                layer: Some(self.path.layer.wire(&self.path.document())),
                path: format!("/segments/{}/by", escaped(&self.path.name)),
                value: json!(by).to_string(),
            }));
        }
        let change = stored.map(|keys| StoredChange { keys, added, removed });
        let edits = self.edits(change, edits);
        self.submit(client, out, edits, change, options).await
    }

    /// Adds and removes keys.
    async fn edit(
        self,
        client: &Client,
        out: &mut Out,
        add: &[String],
        remove: &[String],
        options: &ChangeOptions,
    ) -> Result<(), Failure> {
        if matches!(options.mode(), ChangeMode::DryRun) {
            let added = self.count(add, false).await?;
            let removed = self.count(remove, true).await?;
            let before = self.present.map_or(0, |keys| keys.count);
            return self.print(out, before + added - removed, added, removed);
        }
        let change = self.owner.edit(self.present, add, remove).await?;
        let change = (self.present != Some(change.keys)).then_some(change);
        let mut edits = self.edits(change, vec![]);
        // A waiting change compares its layers itself when it is applied.
        if matches!(options.mode(), ChangeMode::Commit) && !edits.is_empty() {
            let layer = self.path.layer.wire(&self.path.document());
            edits = based_on(&self.before, layer, edits);
        }
        self.submit(client, out, edits, change, options).await
    }

    /// The number of keys that are stored, or that are not.
    async fn count(&self, keys: &[String], is_stored: bool) -> Result<u64, Failure> {
        let found = match &self.present {
            Some(stored) => self.owner.contains(stored, keys.to_vec(), None).await?,
            None => vec![false; keys.len()],
        };
        let found = found.into_iter().filter(|found| *found == is_stored);
        Ok(found.count() as u64)
    }

    fn print(&self, out: &mut Out, count: u64, added: u64, removed: u64) -> Result<(), Failure> {
        let segment = &self.path.name;
        let json = json!({
            "segment": segment, "keys": count, "added": added, "removed": removed,
        });
        out.done(&json, summary(segment, count, added, removed))
    }

    /// The edits that also make the segment use other stored keys.
    fn edits(&self, change: Option<StoredChange>, mut edits: Vec<api::Edit>) -> Vec<api::Edit> {
        let Some(StoredChange { keys, .. }) = change else {
            return edits;
        };
        edits.push(self.owner.switch(&self.path.name, &keys));
        edits
    }

    async fn submit(
        self,
        client: &Client,
        out: &mut Out,
        edits: Vec<api::Edit>,
        change: Option<StoredChange>,
        options: &ChangeOptions,
    ) -> Result<(), Failure> {
        if edits.is_empty() {
            out.line("nothing changed")?;
            let segment = format!("/segments/{}/", escaped(&self.path.name));
            let is_concerned = |item: &api::ChangeItem| {
                pending::is_of_document(item, &self.path.application, DOCUMENT)
                    && item.differences.iter().any(|it| it.path.starts_with(&segment))
            };
            pending::report(client, is_concerned).await;
            return Ok(());
        }
        submit_edits(client, out, options, edits).await?;
        if let Some(StoredChange { keys, added, removed }) = change {
            let stored = summary(&self.path.name, keys.count, added, removed);
            note!("meridian: {stored}");
        }
        Ok(())
    }
}

fn summary(segment: &str, count: u64, added: u64, removed: u64) -> String {
    format!("segment {segment}: {count} stored keys, {added} added, {removed} removed")
}

fn progress_bar(requests: usize) -> ProgressBar {
    let bar = ProgressBar::with_draw_target(Some(requests as u64), ProgressDrawTarget::stderr());
    let template = "storing keys {wide_bar} {percent} %, {eta} left";
    match ProgressStyle::with_template(template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}

/// Prints segments.
fn show(out: &mut Out, definitions: &Definitions, only: Option<&str>) -> Result<(), Failure> {
    let segments = definitions.segments.iter();
    let segments = segments.filter(|(name, _)| only.is_none_or(|only| only == name.as_str()));
    let (mut rows, mut listed) = (vec![], vec![]);
    for (name, segment) in segments {
        let by = segment.by.as_deref().unwrap_or("targetingKey");
        let stored = segment.keys.map_or(0, |keys| keys.count);
        rows.push(vec![
            name.clone(),
            by.to_owned(),
            stored.to_string(),
            segment.include.len().to_string(),
            segment.exclude.len().to_string(),
            if segment.condition.is_some() { "yes" } else { "no" }.to_owned(),
        ]);
        listed.push(json!({
            "segment": name,
            "by": by,
            "stored": stored,
            "keys": segment.keys,
            "included": segment.include.len(),
            "excluded": segment.exclude.len(),
            "condition": segment.condition,
        }));
    }
    out.show(&json!({"segments": listed}), |out| {
        if rows.is_empty() {
            return Ok(out.line("no segments")?);
        }
        let header = ["SEGMENT", "BY", "STORED KEYS", "INCLUDED", "EXCLUDED", "CONDITION"];
        Ok(out.table(&header, rows)?)
    })
}

/// Prints whether keys are in a segment.
async fn check(
    client: &Client,
    out: &mut Out,
    application: &str,
    target: &Target,
    segment: &str,
    keys: &[String],
) -> Result<(), Failure> {
    let mut definitions = read(client, application, target, None).await?;
    let Some(definition) = definitions.segments.get(segment) else {
        return Err(missing(application, segment));
    };
    let by = definition.by.clone().unwrap_or_else(|| "targetingKey".into());
    let mut name = "segment".to_owned();
    while definitions.flags.contains_key(&name) {
        name.push('_');
    }
    let flag = json!({
        "variants": {"in": true, "out": false}, "default": "out",
        "rules": [{"name": "segment", "if": {"segment": segment}, "serve": "in"}],
    });
    let flag = serde_json::from_value(flag).map_err(|error| Failure::general(error.to_string()))?;
    definitions.flags.insert(name.clone(), flag);
    let mut found = vec![];
    for key in keys {
        let context = context(&by, key);
        let set = compile(client, application, target, None, &definitions, &context).await?;
        let result = set.evaluate(&name, &context, unix_s());
        let result = result.map_err(|error| Failure::general(error.to_string()))?;
        found.push((key, result.value() == Some(&Value::Bool(true))));
    }
    let json = {
        let found = found.iter();
        let found = found.map(|(key, is_in)| json!({"key": key, "contained": is_in}));
        json!({"keys": found.collect::<Vec<_>>()})
    };
    out.show(&json, |out| {
        for (key, is_in) in found {
            let verb = if is_in { "is in" } else { "is not in" };
            out.line(format!("{key} {verb} the segment {segment}"))?;
        }
        Ok(())
    })
}

/// A context with a value at a path.
fn context(path: &str, key: &str) -> Context {
    let mut names = path.split('.');
    let first = names.next().unwrap_or_default();
    let value = names.rev().fold(json!(key), |value, name| json!({name: value}));
    Context::default().with(first, value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_can_be_below_other_attributes() {
        for path in ["targetingKey", "user.company.id"] {
            assert_eq!(context(path, "7").find(path), Some(&json!("7")), "{path}");
        }
    }
}
