//! Reads and writes configuration as a directory of files.
//!
//! ```text
//!   environments.yaml                      NAME: {parent, profiles, approvals, description}
//!   applications.yaml                      NAME: {profiles, description}
//!   schemas/NAME.json                      or .yaml
//!   bindings.yaml                          - {document: APPLICATION/DOCUMENT, layer: PLACE, schema: SCHEMA}
//!   documents/APPLICATION/DOCUMENT/        defaults.yaml, environment/prod.yaml, profile/gold.yaml, region/eu.yaml,
//!                                          labels/tier=canary.yaml; or .json, .toml, .properties, .env, or a text such as .conf
//!   documents/_all/DOCUMENT/               the same for all applications
//!   kill-switches.yaml                     the [kill switches](super::kill_switches) of an export
//! ```
//!
//! Every part is optional. Other files are errors, because they would be ignored silently; hidden files and directories
//! are skipped. Freeze windows, labels and bindings of raw keys are not included.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use meridian_client::config::api;
use meridian_domain::config::format::{Format, json};
use meridian_domain::config::layer::Place;
use meridian_domain::config::name::{Application as Name, Document};
use meridian_domain::config::order;
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::source::Source;
use meridian_domain::config::value::Value;
use meridian_domain::rejection::Detail;
use meridian_domain::schema::drafts;
use meridian_domain::secret::usage::referenced_secrets;
use serde::{Deserialize, Serialize};
use serde_json::to_string;

use super::kill_switches;
use super::settings_file::SettingsFile;
use super::state::ConfigObject;
use crate::config::layer_file::{TEXT_EXTENSIONS, is_text_extension, text_extension};
use crate::config::profiles::reject_profiles;
use crate::config::{Sources, parse_document};
use crate::failure::Failure;
use crate::terminal::input;

/// The directory for all applications. Names of applications cannot begin with an underscore.
const ALL: &str = "_all";
/// The files at the top level, without their extensions.
pub(super) const LISTS: [&str; 3] = ["environments", "applications", "bindings"];

/// The configuration in a directory or a cluster. Documents and schemas are JSON on one line.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    pub(crate) environments: BTreeMap<String, Environment>,
    pub(crate) applications: BTreeMap<String, Application>,
    /// Schemas by name.
    pub(crate) schemas: BTreeMap<String, String>,
    /// Names of schemas by layer.
    pub(crate) bindings: BTreeMap<LayerKey, String>,
    /// Content by layer.
    pub(crate) documents: BTreeMap<LayerKey, String>,
    /// The files of layers as they were written.
    pub(crate) originals: BTreeMap<LayerKey, Source>,
    /// The kill switches of a cluster, or of the tenant from which a directory was exported.
    pub(crate) stops: Vec<api::FlagStop>,
    /// The kill switches of another tenant that values in the files cannot replace.
    pub(super) foreign_stops: Vec<api::FlagStop>,
    /// The documents from formats with flat names.
    pub(super) flat_names: BTreeSet<LayerKey>,
    /// The files with documents, for errors of the cluster.
    pub(super) sources: Sources,
    /// The files with documents by layer.
    pub(super) files: BTreeMap<LayerKey, PathBuf>,
    /// The files with schemas by name.
    pub(super) schema_files: BTreeMap<String, PathBuf>,
    /// `environments.yaml` and `bindings.yaml`.
    lists: Vec<SettingsFile>,
}

/// A layer: application (empty: all applications), document and place.
pub(crate) type LayerKey = (String, String, String);

/// The lowest layer of the same document.
pub(super) fn defaults_of((application, document, _): &LayerKey) -> LayerKey {
    (application.clone(), document.clone(), "defaults".into())
}

/// An environment in `environments.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Environment {
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) parent: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) profiles: Vec<String>,
    #[serde(skip_serializing_if = "is_zero")]
    pub(super) approvals: u32,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) description: String,
}

#[expect(clippy::trivially_copy_pass_by_ref, reason = "what serde asks for")]
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// An application in `applications.yaml`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct Application {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) profiles: Vec<String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) description: String,
}

impl From<api::EnvironmentState> for Environment {
    fn from(state: api::EnvironmentState) -> Self {
        Self {
            parent: state.parent,
            profiles: state.profiles,
            approvals: state.approvals,
            description: state.description,
        }
    }
}

impl From<api::ApplicationState> for Application {
    fn from(state: api::ApplicationState) -> Self {
        Self { profiles: state.profiles, description: state.description }
    }
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Binding {
    document: String,
    #[serde(default = "defaults", skip_serializing_if = "is_defaults")]
    layer: String,
    schema: String,
}

fn defaults() -> String {
    "defaults".into()
}

fn is_defaults(layer: &str) -> bool {
    layer == "defaults"
}

/// Converts a layer to the type of the API.
pub(super) fn api_layer(layer_key: &LayerKey) -> api::ConfigLayer {
    let (application, document, place) = layer_key.clone();
    api::ConfigLayer { application, document, place }
}

/// Converts a layer from the type of the API.
pub(super) fn layer_key(layer: &api::ConfigLayer) -> LayerKey {
    (layer.application.clone(), layer.document.clone(), layer.place.clone())
}

fn fault(file: &Path, reason: impl std::fmt::Display) -> Failure {
    Failure::general(format!("{}: {reason}", file.display()))
}

fn format_of(file: &Path) -> Option<Format> {
    let name = file.file_name().and_then(|name| name.to_str());
    name.and_then(Format::of_file)
}

/// Reads a file in the format of its extension, and parses it.
fn read_file(file: &Path) -> Result<(Source, Value), Failure> {
    let extension = file.extension().and_then(|extension| extension.to_str());
    let source =
        Source::new(&format!(".{}", extension.unwrap_or_default()), input::read_document(file)?);
    let source = source.ok_or_else(|| fault(file, EXTENSIONS))?;
    let format = source.format().name();
    reject_profiles(file, source.bytes(), format)?;
    let value = parse_document(source.bytes(), format);
    Ok((source, value.map_err(|failure| failure.within(&file.display().to_string()))?))
}

/// The sorted entries of a directory, without hidden ones and a README: path, name, and whether it is a directory.
fn entries(folder: &Path) -> Result<Vec<(PathBuf, String, bool)>, Failure> {
    let io = |error| Failure::io(&format!("cannot read {}", folder.display()), &error);
    let mut found = vec![];
    for entry in std::fs::read_dir(folder).map_err(io)? {
        let path = entry.map_err(io)?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        let name = name.ok_or_else(|| fault(&path, "its name is not UTF-8"))?;
        let is_readme = name.to_ascii_lowercase().starts_with("readme");
        if !name.starts_with('.') && !is_readme {
            let is_folder = path.is_dir();
            found.push((path.clone(), name.to_owned(), is_folder));
        }
    }
    found.sort();
    Ok(found)
}

/// The file name without its extension.
fn stem(path: &Path, name: &str) -> Result<String, Failure> {
    match name.rsplit_once('.') {
        Some((stem, _)) if Format::of_file(name).is_some() => Ok(stem.to_owned()),
        _ => Err(fault(path, EXTENSIONS)),
    }
}

/// The same for the file of a layer, which can be a text.
fn layer_stem(path: &Path, name: &str) -> Result<String, Failure> {
    match name.rsplit_once('.') {
        Some((stem, _)) if text_extension(path).is_some() => Ok(stem.to_owned()),
        _ => stem(path, name).map_err(|failure| {
            failure.hint(format!("a text has one of .{}", TEXT_EXTENSIONS.join(", .")))
        }),
    }
}

impl Tree {
    /// Reads a directory.
    pub(super) fn read(folder: &Path) -> Result<Self, Failure> {
        Self::read_entries(entries(folder)?)
    }

    /// Reads a directory that may have unrelated files at its top level.
    pub(super) fn read_among_other_files(folder: &Path) -> Result<Self, Failure> {
        let mut found = entries(folder)?;
        found.retain(|(path, name, _)| {
            matches!(name.as_str(), "schemas" | "documents")
                || stem(path, name).is_ok_and(|stem| LISTS.contains(&stem.as_str()))
        });
        Self::read_entries(found)
    }

    fn read_entries(entries: Vec<(PathBuf, String, bool)>) -> Result<Self, Failure> {
        let mut tree = Self::default();
        for (path, name, is_folder) in entries {
            match (name.as_str(), is_folder) {
                ("schemas", true) => tree.read_schemas(&path)?,
                ("documents", true) => tree.read_documents(&path)?,
                (name, false) => match stem(&path, name)?.as_str() {
                    "environments" => {
                        let file = SettingsFile::read(&path)?;
                        tree.environments = file.named()?;
                        tree.lists.push(file);
                    }
                    "applications" => tree.applications = SettingsFile::read(&path)?.named()?,
                    "bindings" => tree.read_bindings(&path)?,
                    kill_switches::STEM => tree.stops = kill_switches::read(&path)?,
                    _ => return Err(fault(&path, UNEXPECTED_FILE)),
                },
                _ => return Err(fault(&path, UNEXPECTED_FILE)),
            }
        }
        Ok(tree)
    }

    fn read_schemas(&mut self, folder: &Path) -> Result<(), Failure> {
        for (path, name, is_folder) in entries(folder)? {
            if is_folder {
                return Err(fault(&path, UNEXPECTED_FILE));
            }
            let name = stem(&path, &name)?;
            let source = json::write(&read_file(&path)?.1);
            // The cluster stores the converted schema, so only that one can be compared.
            let converted = drafts::converted(&source).map_err(|reason| fault(&path, reason))?;
            let source = converted.unwrap_or(source);
            if self.schemas.insert(name.clone(), source).is_some() {
                return Err(fault(&path, DUPLICATE));
            }
            self.schema_files.insert(name, path);
        }
        Ok(())
    }

    fn read_bindings(&mut self, file: &Path) -> Result<(), Failure> {
        let file = SettingsFile::read(file)?;
        for (index, binding) in file.list::<Binding>()?.into_iter().enumerate() {
            let at = |field: &str| Pointer::root().child(&index.to_string()).child(field);
            let parts = binding.document.split_once('/');
            let (application, document) = parts.ok_or_else(|| {
                file.fault(&at("document"), "a document has the form APPLICATION/DOCUMENT")
            })?;
            if Place::parse(&binding.layer).is_err() {
                return Err(file.fault(&at("layer"), NO_PLACE));
            }
            let application = if application == "*" { "" } else { application };
            let layer_key = (application.to_owned(), document.to_owned(), binding.layer);
            if self.bindings.insert(layer_key, binding.schema).is_some() {
                let reason = format!("{} is bound twice", binding.document);
                return Err(file.fault(&at("document"), reason));
            }
        }
        self.lists.push(file);
        Ok(())
    }

    fn read_documents(&mut self, folder: &Path) -> Result<(), Failure> {
        for (path, application, is_folder) in entries(folder)? {
            if !is_folder {
                return Err(fault(&path, UNEXPECTED_FILE));
            }
            let application = if application == ALL { "" } else { &application };
            if !application.is_empty() {
                Name::new(application).map_err(|reason| fault(&path, without_prefix(&reason)))?;
            }
            for (path, document, is_folder) in entries(&path)? {
                Document::new(&document).map_err(|reason| fault(&path, without_prefix(&reason)))?;
                if !is_folder {
                    return Err(fault(&path, UNEXPECTED_FILE));
                }
                self.read_layers(&path, application, &document)?;
            }
        }
        Ok(())
    }

    fn read_layers(
        &mut self,
        folder: &Path,
        application: &str,
        document: &str,
    ) -> Result<(), Failure> {
        let mut files = vec![];
        for (path, name, is_folder) in entries(folder)? {
            if !is_folder {
                files.push((layer_stem(&path, &name)?, path));
                continue;
            }
            for (path, below, is_folder) in entries(&path)? {
                if is_folder {
                    return Err(fault(&path, UNEXPECTED_FILE));
                }
                files.push((format!("{name}/{}", layer_stem(&path, &below)?), path));
            }
        }
        for (place, path) in files {
            if Place::parse(&place).is_err() {
                return Err(fault(&path, NO_PLACE));
            }
            let layer_key = (application.to_owned(), document.to_owned(), place);
            let (source, value) = read_file(&path)?;
            if source.format().has_flat_names() {
                self.flat_names.insert(layer_key.clone());
            }
            if self.documents.insert(layer_key.clone(), json::write_in_order(&value)).is_some() {
                return Err(fault(&path, DUPLICATE));
            }
            self.sources.add(&path, source.bytes(), source.format().name(), &api_layer(&layer_key));
            self.originals.insert(layer_key.clone(), source);
            self.files.insert(layer_key, path);
        }
        Ok(())
    }

    /// Adds the file to an error about an object that does not exist, such as the environment of a layer.
    pub(super) fn name_in_error(&self, failure: Failure) -> Failure {
        let details = failure.details();
        let is_missing =
            |kind: &str, name: &str| !name.is_empty() && details.is_missing(kind, name);
        let position = self.lists.iter().find_map(|file| file.position_of(&is_missing));
        if let Some(file) = details.get(Detail::Schema).and_then(|name| self.schema_files.get(name))
        {
            let body = input::read_document(file).unwrap_or_default();
            let format = format_of(file).map_or("", Format::name);
            let position = match details.get(Detail::Path) {
                Some(path) => Sources::of_document(file, &body, format).position_of(path),
                None => file.display().to_string(),
            };
            return failure.within(&position);
        }
        let mut layers = self.files.iter();
        let layer = layers.find(|((application, _, place), _)| {
            let environment = place.strip_prefix("environment/").unwrap_or_default();
            is_missing("environment", environment) || is_missing("application", application)
        });
        match position.or_else(|| layer.map(|(_, file)| file.display().to_string())) {
            Some(position) => failure.within(&position),
            None => self.sources.name_in_error(failure),
        }
    }

    /// The file of an object, if it is a layer that somebody wrote as a file.
    pub(super) fn original(&self, object: &ConfigObject) -> Option<&Source> {
        let ConfigObject::Document(key) = object else { return None };
        self.originals.get(key)
    }

    /// The secrets to which documents refer.
    pub(super) fn secrets(&self) -> Vec<String> {
        let mut found = BTreeSet::new();
        for body in self.documents.values() {
            let value = parse_document(body.as_bytes(), "json");
            let names = value.iter().flat_map(referenced_secrets);
            found.extend(names.map(|name| name.to_string()));
        }
        found.into_iter().collect()
    }

    /// Writes a directory. A layer becomes the file that somebody wrote, if that is stored. For other objects, an existing file is
    /// edited in place, so that it keeps its comments; new ones are YAML, and schemas JSON.
    pub(super) fn write(&self, folder: &Path) -> Result<WrittenFiles, Failure> {
        let mut objects = self.settings(folder)?;
        for (name, source) in &self.schemas {
            let value = parse_document(source.as_bytes(), "json")?;
            let file = Source::new("json", json::write_pretty(&value));
            let file = file.unwrap_or_else(|| Source::of_value(&value));
            objects.push(Exported { file, ..Exported::of(format!("schemas/{name}"), value) });
        }

        let mut written = WrittenFiles::default();
        for object in &objects {
            object.write(folder, &mut written)?;
        }

        for (key @ (application, document, place), body) in &self.documents {
            let application = if application.is_empty() { ALL } else { application };
            let stem = format!("documents/{application}/{document}/{place}");
            let made = Exported::of(stem, parse_document(body.as_bytes(), "json")?);
            let object = match self.originals.get(key) {
                Some(file) => Exported { file: file.clone(), is_original: true, ..made },
                None => made,
            };
            let file = object.write(folder, &mut written)?;
            written.layers.insert(key.clone(), file);
        }
        Ok(written)
    }

    /// The lists of environments, applications and bindings that have entries or exist in a directory.
    fn settings(&self, folder: &Path) -> Result<Vec<Exported>, Failure> {
        let bindings = self.bindings.iter().map(|((application, document, place), schema)| {
            let application = if application.is_empty() { "*" } else { application };
            Binding {
                document: format!("{application}/{document}"),
                layer: place.clone(),
                schema: schema.clone(),
            }
        });
        let bindings: Vec<Binding> = bindings.collect();
        let held = Self::read_among_other_files(folder).unwrap_or_default();
        let lists = [
            ("environments", held.environments == self.environments, to_string(&self.environments)),
            ("applications", held.applications == self.applications, to_string(&self.applications)),
            ("bindings", held.bindings == self.bindings, to_string(&bindings)),
        ];
        let mut found = vec![];
        for (stem, is_held, text) in lists {
            let text = text.map_err(|error| Failure::general(error.to_string()))?;
            let is_empty = matches!(text.as_str(), "{}" | "[]");
            let value = match existing_files(folder, stem).first() {
                None if is_empty => continue,
                // The file can say the same in another order, or with defaults.
                Some(file) if is_held && !is_empty => read_file(file)?.1,
                _ => parse_document(text.as_bytes(), "json")?.sorted(),
            };
            found.push(Exported::of(stem.to_owned(), value));
        }
        Ok(found)
    }
}

/// An object that becomes a file.
struct Exported {
    /// The path in the directory, without an extension.
    stem: String,
    value: Value,
    file: Source,
    /// Whether somebody wrote `file`. Otherwise it was made from the value.
    is_original: bool,
}

impl Exported {
    fn of(stem: String, value: Value) -> Self {
        Self { stem, file: Source::of_value(&value), value, is_original: false }
    }

    /// Writes the file unless it is there. Returns its content.
    fn write(&self, folder: &Path, written: &mut WrittenFiles) -> Result<Source, Failure> {
        written.count += 1;
        let existing = existing_files(folder, &self.stem);
        let held = match existing.as_slice() {
            [only] => read_file(only).ok(),
            _ => None,
        };
        let edited = held.as_ref().filter(|_| !self.is_original).and_then(|it| self.edited(it));
        let file = edited.as_ref().unwrap_or(&self.file);
        let is_known = file.format() != Format::Text || is_text_extension(file.extension());
        let extension = if is_known { file.extension() } else { "txt" };
        let path = folder.join(format!("{}.{extension}", self.stem));
        let held = held.map(|(held, _)| held);
        if held.as_ref().is_some_and(|it| it.extension() == extension && it.bytes() == file.bytes())
        {
            return Ok(file.clone());
        }

        let io = |error| Failure::io(&format!("cannot write {}", path.display()), &error);
        // The same object in another format would be a duplicate.
        existing.iter().try_for_each(std::fs::remove_file).map_err(io)?;
        if let Some(above) = path.parent() {
            std::fs::create_dir_all(above).map_err(io)?;
        }
        std::fs::write(&path, file.bytes()).map_err(io)?;
        let kept: BTreeSet<String> = file.comments().into_iter().map(|(_, text)| text).collect();
        let has_lost =
            held.iter().flat_map(Source::comments).any(|(_, text)| !kept.contains(&text));
        let replaced = existing.first().map(|old| old.display().to_string());
        written.without_comments.extend(replaced.clone().filter(|_| has_lost));
        written.updated.extend(replaced);
        Ok(file.clone())
    }

    /// An existing file with the values of the object. If the cluster has them sorted, the file keeps its order.
    fn edited(&self, (file, held): &(Source, Value)) -> Option<Source> {
        // The cluster returns the converted schema.
        let is_schema = self.stem.starts_with("schemas/");
        let converted = is_schema.then(|| drafts::converted(&json::write(held)).ok()?).flatten();
        if converted
            .is_some_and(|text| json::read(text.as_bytes()).is_ok_and(|it| it == self.value))
        {
            return Some(file.clone());
        }
        if self.file.format() == Format::Text
            && file.format() != Format::Text
            && *held != self.value
        {
            return None;
        }
        if self.value.is_identical(&self.value.sorted()) {
            return file.patched(&order::merge(&self.value, [None, None, Some(held)]));
        }
        file.patched(&self.value)
    }
}

/// The result of writing a directory.
#[derive(Default)]
pub(super) struct WrittenFiles {
    pub(super) count: usize,
    pub(super) layers: BTreeMap<LayerKey, Source>,
    /// The existing files that got other content.
    pub(super) updated: Vec<String>,
    /// The replaced files that had comments.
    pub(super) without_comments: Vec<String>,
}

/// The extensions of files with values.
pub(super) const FORMATS: [&str; 7] = ["yaml", "yml", "json", "jsonc", "toml", "properties", "env"];

/// The files of an object in a directory, in any format.
pub(super) fn existing_files(folder: &Path, stem: &str) -> Vec<PathBuf> {
    let stem = folder.join(stem);
    let siblings =
        std::fs::read_dir(stem.parent().unwrap_or(folder)).into_iter().flatten().flatten();
    let is_own = |path: &PathBuf| {
        path.file_stem() == stem.file_name()
            && (format_of(path).is_some() || text_extension(path).is_some())
            && path.is_file()
    };
    siblings.map(|entry| entry.path()).filter(is_own).collect()
}

/// A text of the domain, without the name of the product.
fn without_prefix(reason: &impl std::fmt::Display) -> String {
    let text = reason.to_string();
    text.strip_prefix("meridian: ").unwrap_or(&text).to_owned()
}

const EXTENSIONS: &str = "the extension must be .yaml, .json, .toml, .properties or .env";
const UNEXPECTED_FILE: &str =
    "this file does not belong in a configuration directory; see `meridian apply --help`";
const NO_PLACE: &str = "this is not a layer: use defaults, environment/NAME, profile/NAME, region/NAME or labels/NAME=VALUE";
const DUPLICATE: &str = "it exists twice, in two formats";

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn put(folder: &Path, name: &str, text: &str) {
        let path = folder.join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    #[test]
    fn an_exported_directory_has_the_same_meaning() {
        let from = tempfile::tempdir().unwrap();
        let at = from.path();
        put(at, "environments.yaml", "base: {}\nprod: {parent: base, approvals: 1}\n");
        put(at, "applications.json", r#"{"shop":{"profiles":["gold"]}}"#);
        put(at, "README.md", "About this directory");
        put(at, "schemas/limits.yaml", "properties:\n  max: {maximum: 5}\n");
        put(at, "bindings.yaml", "- {document: '*/limits', schema: limits}\n");
        put(at, "documents/shop/limits/defaults.toml", "max = 1\n");
        put(at, "documents/shop/limits/environment/prod.yaml", "max: 2\n");
        put(at, "documents/_all/limits/labels/a=1,b=2.properties", "x.y=true\n");
        put(at, ".git/x", "left alone");
        let tree = Tree::read(at).unwrap();
        assert_eq!(tree.environments["prod"].approvals, 1);
        assert_eq!(tree.documents.len(), 3);
        let to = tempfile::tempdir().unwrap();
        assert_eq!(tree.write(to.path()).unwrap().count, 7);
        let back = Tree::read(to.path()).unwrap();
        assert_eq!(back.documents, tree.documents);
        assert_eq!(back.originals, tree.originals);
        assert_eq!(back.environments, tree.environments);
        assert_eq!(back.applications, tree.applications);
        assert_eq!(back.bindings, tree.bindings);
        assert_eq!(back.schemas, tree.schemas);
    }

    #[test]
    fn an_export_edits_existing_files_in_place() {
        let folder = tempfile::tempdir().unwrap();
        put(
            folder.path(),
            "environments.yaml",
            "# live\nprod: {approvals: 1} # two soon\nbase: {}\n",
        );
        let mut tree = Tree::read(folder.path()).unwrap();
        tree.environments.get_mut("prod").unwrap().approvals = 2;
        assert!(tree.write(folder.path()).unwrap().without_comments.is_empty());
        let text = std::fs::read_to_string(folder.path().join("environments.yaml")).unwrap();
        assert_eq!(text, "# live\nprod: {approvals: 2} # two soon\nbase: {}\n");
    }

    #[test]
    fn unexpected_and_malformed_files_are_errors() {
        for (name, text, reason) in [
            ("enviroments.yaml", "a: {}\n", "does not belong"),
            ("environments.yaml", "a: {parnt: b}\n", "parnt"),
            ("documents/shop/defaults.yaml", "a: 1\n", "does not belong"),
            ("documents/shop/l/defaults.yaml", "a: 1\na: 2\n", "line 2"),
            ("documents/shop/l/defaults.ymal", "a", "extension"),
            (
                "documents/shop/l/defaults.properties",
                "a=1\n#---\nspring.profiles=prod\na=2\n",
                "Spring profiles",
            ),
            ("bindings.yaml", "- {document: x, schema: y}\n", "line 1: a document has the form"),
            (
                "bindings.yaml",
                "- document: a/x\n  layer: x\n  schema: y\n",
                "line 2: this is not a layer",
            ),
            (
                "bindings.yaml",
                "- document: a/x\n- document: a/y\n  schema: y\n",
                "line 1: missing field",
            ),
            (
                "environments.yaml",
                "prod: {}\nstaging:\n  aprovals: 1\n",
                "line 3: unknown field `aprovals`",
            ),
            ("environments.yaml", "prod:\n  approvals: many\n", "line 2: invalid type"),
            ("environments.json", "{\"prod\": {},\n \"qa\": 1}", "line 2: invalid type"),
            ("applications.yaml", "shop: {}\ncart:\n", "line 2: \"cart\" has no content"),
            ("applications.yaml", "- shop\n", "NAME:"),
            ("documents/shop/l/environments/prod.yaml", "a: 1\n", "environment/NAME"),
            ("documents/shop/l l", "a: 1\n", "is not a document"),
        ] {
            let folder = tempfile::tempdir().unwrap();
            put(folder.path(), name, text);
            let message = Tree::read(folder.path()).unwrap_err().to_text(false);
            let end = name.rsplit('/').next().unwrap();
            assert!(message.contains(reason) && message.contains(end), "{name}: {message}");
        }
    }
}
