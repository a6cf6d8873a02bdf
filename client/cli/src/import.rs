//! `meridian import APPLICATION/DOCUMENT`: imports one layer of a document from files or keys.
//!
//! ```text
//!   .properties .env .yaml .json .toml   read as by `config set`
//!   a directory                          nested: x/y.yaml becomes /x/y; others are text: x/tls.crt becomes /x/tls.crt
//!   a ConfigMap, also a mounted one      each key is a text with its whole name
//!   keys of etcd or Meridian             nested at `/` below the prefix
//!   output of `consul kv export`         nested at `/`
//! ```
//!
//! The text of a file is kept exactly, including the line break at its end, as Kubernetes mounts secrets. Values of
//! keys that are a JSON object, list or string are parsed as JSON, all others by [`parse_scalar`]. An import is one change of
//! one layer and is validated against schemas like any other change.

use std::path::{Path as FilePath, PathBuf};
use std::process::ExitCode;

use clap::Args;
use meridian_client::config::api::{ConfigLayer, Edit};
use meridian_client::{Client, Keys};
use meridian_domain::config::format::{Format, NameTree, Step, json, parse_scalar};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;

use crate::config::{
    ChangeOptions, DocumentPath, LayerOptions, Sources, interpolation, json_or_text, notes,
    parse_document, read_content, set_content, set_json_content,
};
use crate::failure::Failure;
use crate::files::{ImportFrom, LayerImport, exported, is_folder};
use crate::global_options::GlobalOptions;
use crate::out::Out;
use crate::terminal::input;

/// Imports one layer, or with a subcommand all configuration of another system.
#[derive(Debug, Args)]
#[command(subcommand_negates_reqs = true)]
pub(super) struct Import {
    /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    #[arg(required = true)]
    path: Option<DocumentPath>,
    #[command(subcommand)]
    from: Option<ImportFrom>,
    #[command(flatten)]
    layer: LayerOptions,
    #[command(flatten)]
    source: Source,
    /// Format of the file: json, yaml, toml, properties, env or text; default: from its name
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// Client URLs of the etcd cluster whose keys are imported; without it, keys of the current tenant are imported
    #[arg(long = "from", value_name = "URL", value_delimiter = ',', requires = "etcd")]
    etcd_endpoints: Vec<String>,
    /// Also replace values that were changed in another way since the last import
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    options: ChangeOptions,
}

#[derive(Debug, Args)]
#[group(required = true, multiple = false)]
struct Source {
    /// Import a file or a directory of files; - is standard input
    #[arg(long, short, value_name = "PATH")]
    file: Option<PathBuf>,
    /// Import the keys of an etcd cluster with this prefix
    #[arg(long, value_name = "PREFIX")]
    etcd: Option<String>,
    /// Import a file written by `consul kv export`
    #[arg(long, value_name = "FILE")]
    consul: Option<PathBuf>,
}

/// What an import left out or could not keep. It is printed last, where it is seen.
#[derive(Default)]
struct Remarks {
    lines: Vec<String>,
    /// The names, contents and formats of the files that were parsed.
    files: Vec<(String, Vec<u8>, String)>,
}

impl Remarks {
    fn binary(&mut self, name: &str) {
        self.lines.push(format!(
            "{name:?} is binary and was skipped; `meridian secret put --file` stores such files"
        ));
    }

    /// Adds a file that becomes a part of a layer.
    fn part(&mut self, file: &FilePath, body: Vec<u8>, format: String) {
        let name = file.display().to_string();
        let has_comments =
            |it: Format| !it.comments(&it.decode(&body).unwrap_or_default()).is_empty();
        if Format::named(&format).is_some_and(has_comments) {
            self.lines.push(format!(
                "{name}: its comments are not kept; import the file alone to keep them"
            ));
        }
        self.files.push((name, body, format));
    }

    fn print(&self) {
        for (name, body, format) in &self.files {
            notes::report(name, body, format);
        }
        for line in &self.lines {
            note!("meridian: {line}");
        }
    }
}

impl Import {
    pub(super) async fn run(
        &self,
        global: &GlobalOptions,
        client: &Client,
        out: &mut Out,
    ) -> Result<ExitCode, Failure> {
        let path = match (&self.from, &self.path) {
            (Some(from), _) => return from.run(global, client, out).await,
            (None, Some(path)) => path,
            (None, None) => {
                return Err(Failure::usage(
                    "specify a document, or a source: spring, consul or etcd",
                ));
            }
        };
        let layer = self.layer.wire(path);
        let (mut sources, mut remarks) = (Sources::default(), Remarks::default());
        let values = |value: &Value, flat_names| {
            set_json_content(layer.clone(), json::write_in_order(value), flat_names, None)
        };
        let edit = match &self.source {
            Source { file: Some(file), .. } if file.is_dir() => {
                values(&read_directory(file, &mut remarks)?, false)
            }
            Source { file: Some(file), .. } => {
                self.file(file, &layer, &mut sources, &mut remarks)?
            }
            Source { etcd: Some(prefix), .. } => {
                values(&self.etcd(global, client, prefix, &mut remarks).await?, true)
            }
            Source { consul: Some(file), .. } => values(&consul(file)?, true),
            Source { .. } => return Err(Failure::usage("specify --file, --etcd or --consul")),
        };
        crate::config::layer_file::reject_text_over_values(client, &edit).await?;
        let import = LayerImport {
            edit,
            overwrite: self.overwrite,
            options: &self.options,
            sources: &sources,
        };
        let result = Box::pin(import.submit(client, out)).await;
        remarks.print();
        result.map(|()| ExitCode::SUCCESS)
    }

    /// The edit that stores a file.
    fn file(
        &self,
        file: &FilePath,
        layer: &ConfigLayer,
        sources: &mut Sources,
        remarks: &mut Remarks,
    ) -> Result<Edit, Failure> {
        let (body, format) = read_content(file, self.format.as_deref())?;
        let (name, document) = (file.display().to_string(), parse_file(file, &body, &format)?);
        if let Some(data) = config_map(file, &document, remarks) {
            return Ok(set_json_content(layer.clone(), json::write_in_order(&data), false, None));
        }
        if layer.place != "defaults" {
            remarks.lines.extend(lists_of_dotnet(file, &document));
        }

        let converted = interpolation::remarks(&body, &format);
        remarks.lines.extend(converted.iter().map(|remark| format!("{name}: {remark}")));
        let body = interpolation::with_references(&body, &format).unwrap_or(body);
        sources.add(file, &body, &format, layer);
        remarks.files.push((name, body.clone(), format.clone()));
        Ok(set_content(layer.clone(), body, format, None))
    }

    async fn etcd(
        &self,
        global: &GlobalOptions,
        client: &Client,
        prefix: &str,
        remarks: &mut Remarks,
    ) -> Result<Value, Failure> {
        let elsewhere;
        let source = if self.etcd_endpoints.is_empty() {
            client
        } else {
            elsewhere = global.client_for_endpoints(&self.etcd_endpoints)?;
            &elsewhere
        };
        let found = source.range(Keys::prefix(prefix.as_bytes())).await?;
        let (folder, mut pairs) = (format!("{prefix}/"), vec![]);
        let has_folder = is_folder(prefix, found.kvs.iter().map(|kv| &*kv.key));
        for kv in &found.kvs {
            let key = text(&kv.key, "a key")?;
            if has_folder && key != prefix && !key.starts_with(&folder) {
                remarks.lines.push(format!("{key:?} is not below {folder} and was skipped"));
                continue;
            }
            pairs.push((key.to_owned(), text(&kv.value, key)?.to_owned()));
        }
        nested(prefix, pairs)
    }
}

fn text<'b>(bytes: &'b [u8], what: &str) -> Result<&'b str, Failure> {
    std::str::from_utf8(bytes).map_err(|_| Failure::general(format!("{what} is not UTF-8")))
}

fn parse_file(file: &FilePath, body: &[u8], format: &str) -> Result<Value, Failure> {
    parse_document(body, format).map_err(|failure| failure.within(&file.display().to_string()))
}

/// Parses the value of a key.
fn parse_value(text: &str) -> Result<Value, Failure> {
    if text.starts_with(['{', '[', '"']) {
        return parse_document(json_or_text(text).as_bytes(), "json");
    }
    Ok(parse_scalar(text))
}

/// Reads a file that is not a document as text, for example a certificate or a password.
fn read_text_file(file: &FilePath) -> Result<Value, Failure> {
    Ok(Value::text(&input::read_text(file, input::FILE_BYTES_MAX)?))
}

/// The note about the lists in an override for .NET, which merges them element by element.
fn lists_of_dotnet(file: &FilePath, document: &Value) -> Option<String> {
    let name = file.file_name()?.to_str()?.to_ascii_lowercase();
    let mut lists = document.leaves();
    lists.retain(|(_, value)| matches!(value, Value::List(_)));
    let paths: Vec<String> = lists.iter().map(|(path, _)| path.to_string()).collect();
    (name.starts_with("appsettings") && !paths.is_empty()).then(|| {
        format!(
            "{}: .NET merges lists by index, but here a list replaces that of the defaults; write these completely: {}",
            file.display(),
            paths.join(", ")
        )
    })
}

/// The keys of a ConfigMap of Kubernetes, if a document is its manifest.
fn config_map(file: &FilePath, document: &Value, remarks: &mut Remarks) -> Option<Value> {
    let manifest = document.as_object()?;
    let has = |name: &str, text: &str| manifest.get(name) == Some(&Value::text(text));
    if !has("apiVersion", "v1") || !has("kind", "ConfigMap") {
        return None;
    }
    note!("meridian: {} is a ConfigMap, so its `data` is imported", file.display());
    let binary = manifest.get("binaryData").and_then(Value::as_object);
    for (name, _) in binary.into_iter().flatten() {
        remarks.binary(name);
    }
    Some(manifest.get("data").cloned().unwrap_or_else(Value::empty))
}

/// Reads a ConfigMap that Kubernetes has mounted. Its keys are the files that do not begin with two dots.
fn read_mounted(folder: &FilePath, remarks: &mut Remarks) -> Result<Value, Failure> {
    let fail = |error| Failure::io(&format!("cannot read {}", folder.display()), &error);
    let mut found = Value::empty();
    for entry in std::fs::read_dir(folder).map_err(fail)? {
        let entry = entry.map_err(fail)?;
        let (name, path) = (entry.file_name().to_string_lossy().into_owned(), entry.path());
        if name.starts_with("..") {
            continue;
        }
        let value = if path.is_dir() {
            read_directory(&path, remarks)?
        } else if let Ok(text) = String::from_utf8(input::read(&path, input::FILE_BYTES_MAX)?) {
            Value::text(&text)
        } else {
            remarks.binary(&name);
            continue;
        };
        found.set_at(&Pointer::root().child(&name), value);
    }
    Ok(found.sorted())
}

/// Reads a directory. The path of each file determines where its content is placed.
fn read_directory(folder: &FilePath, remarks: &mut Remarks) -> Result<Value, Failure> {
    if folder.join("..data").is_dir() {
        return read_mounted(folder, remarks);
    }
    let mut found = Value::empty();
    let mut open = vec![(folder.to_owned(), Pointer::root())];
    let io =
        |path: &FilePath, error| Failure::io(&format!("cannot read {}", path.display()), &error);
    while let Some((path, at)) = open.pop() {
        let mut entries: Vec<PathBuf> = vec![];
        for entry in std::fs::read_dir(&path).map_err(|error| io(&path, error))? {
            entries.push(entry.map_err(|error| io(&path, error))?.path());
        }
        entries.sort();
        for entry in entries {
            let named = |name: Option<&std::ffi::OsStr>| {
                let name = name.and_then(|name| name.to_str()).map(str::to_owned);
                name.ok_or_else(|| {
                    Failure::general(format!("{}: the name is not UTF-8", entry.display()))
                })
            };
            let name = named(entry.file_name())?;
            if name.starts_with('.') {
                if Format::of_file(&name).is_some() && !entry.is_dir() {
                    remarks.lines.push(format!(
                        "{} is hidden and was skipped; --file imports it alone",
                        entry.display()
                    ));
                }
                continue;
            }
            if entry.is_dir() {
                if is_loop(&path, &entry) {
                    return Err(Failure::general(format!(
                        "{} is a link to a folder that contains it; remove the link",
                        entry.display()
                    )));
                }
                let at = at.child(&name);
                if at.steps().len() > meridian_domain::limits::CONFIG_DEPTH_MAX {
                    return Err(Failure::general(format!(
                        "{}: nested too deeply",
                        entry.display()
                    )));
                }
                open.push((entry, at));
                continue;
            }
            let (value, name) = if Format::of_file(&name).is_some() {
                let (body, format) = read_content(&entry, None)?;
                let value = parse_file(&entry, &body, &format)?;
                remarks.part(&entry, body, format);
                (value, named(entry.file_stem())?)
            } else {
                (read_text_file(&entry)?, name)
            };
            let at = at.child(&name);
            if found.at(&at).is_some() || !found.set_at(&at, value) {
                return Err(Failure::general(format!(
                    "{}: another file already has a value at {at}",
                    entry.display()
                )));
            }
        }
    }
    Ok(found)
}

/// Whether an entry of a folder is a link to the folder itself or to one above it.
fn is_loop(folder: &FilePath, entry: &FilePath) -> bool {
    match (folder.canonicalize(), entry.canonicalize()) {
        (Ok(folder), Ok(entry)) => folder.starts_with(entry),
        _ => false,
    }
}

fn consul(file: &FilePath) -> Result<Value, Failure> {
    let mut pairs = vec![];
    for (key, value) in exported(file)? {
        let key = text(&key, "a key")?;
        // Consul also stores a key for each folder.
        if !key.ends_with('/') || !value.is_empty() {
            pairs.push((key.to_owned(), text(&value, key)?.to_owned()));
        }
    }
    nested("", pairs)
}

/// Builds a tree from keys, which are nested at `/`.
fn nested(prefix: &str, mut pairs: Vec<(String, String)>) -> Result<Value, Failure> {
    if pairs.is_empty() {
        return Err(Failure::not_found("there is nothing to import"));
    }
    pairs.sort();
    let mut names = NameTree::default();
    for (key, value) in pairs {
        let below = key.strip_prefix(prefix).unwrap_or(&key);
        let steps = below.split('/').filter(|step| !step.is_empty());
        let steps: Vec<Step> = steps.map(|step| Step::Member(step.into())).collect();
        if steps.is_empty() || steps.len() > meridian_domain::limits::CONFIG_DEPTH_MAX {
            return Err(Failure::general(format!(
                "{:?} has no name below the prefix, or too many levels",
                meridian_domain::text::excerpt(&key)
            )));
        }
        names
            .insert(&steps, parse_value(&value).map_err(|failure| failure.within(&key))?)
            .map_err(|reason| Failure::general(format!("{key:?} {reason}")))?;
    }
    let value = names.value();
    value.map_err(|error| Failure::general(error.to_string()))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn read(folder: &FilePath) -> Result<Value, Failure> {
        read_directory(folder, &mut Remarks::default())
    }

    fn pairs(all: &[(&str, &str)]) -> Vec<(String, String)> {
        let each = all.iter();
        each.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn keys_are_nested_and_values_keep_their_type() {
        let keys = [("/c/a/b", "1.50"), ("/c/a/t", "some text"), ("/c/x", "[1]")];
        let found = nested("/c/", pairs(&keys)).unwrap();
        let text = r#"{"a":{"b":"1.50","t":"some text"},"x":[1]}"#;
        assert_eq!(json::write(&found), text);
        // A key with keys below it is ordinary in Consul.
        let found = nested("c/", pairs(&[("c/db", "postgres"), ("c/db/host", "x")])).unwrap();
        assert_eq!(json::write(&found), r#"{"db":{"":"postgres","host":"x"}}"#);
        for bad in [&[("a", r#"{"b":1}"#), ("a/b", "2")][..], &[("", "1")], &[]] {
            assert!(nested("", pairs(bad)).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn a_folder_nests_by_its_names() {
        let folder_of = tempfile::tempdir().unwrap();
        let put = |name: &str, text: &str| {
            let path = folder_of.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        put("a.yaml", "x: 1\n");
        put("b/c.properties", "y.z=true\n");
        let found = read(folder_of.path()).unwrap();
        assert_eq!(json::write(&found), r#"{"a":{"x":1},"b":{"c":{"y":{"z":true}}}}"#);
        let link = folder_of.path().join("b/up");
        std::os::unix::fs::symlink("..", &link).unwrap();
        let message = read(folder_of.path()).unwrap_err().to_text(false);
        assert!(message.contains("b/up is a link"), "{message}");
        std::fs::remove_file(link).unwrap();
        put("a.json", "{}");
        assert!(read(folder_of.path()).is_err());
    }

    #[test]
    fn a_config_map_has_the_same_keys_as_a_manifest_and_mounted() {
        let expected = r#"{"app.properties":"a=1\n"}"#;
        let manifest = b"{apiVersion: v1, kind: ConfigMap, data: {app.properties: \"a=1\\n\"}, binaryData: {x: /w==}}";
        let data = config_map(
            FilePath::new("map.yaml"),
            &parse_document(manifest, "yaml").unwrap(),
            &mut Remarks::default(),
        );
        assert_eq!(json::write(&data.unwrap()), expected);
        let mounted = tempfile::tempdir().unwrap();
        std::fs::create_dir(mounted.path().join("..data")).unwrap();
        std::fs::write(mounted.path().join("app.properties"), "a=1\n").unwrap();
        std::fs::write(mounted.path().join("x"), [0xff]).unwrap();
        assert_eq!(json::write(&read(mounted.path()).unwrap()), expected);
    }

    #[test]
    fn files_of_unknown_formats_are_imported_as_text() {
        let folder_of = tempfile::tempdir().unwrap();
        let files = [
            ("ca", "-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"),
            ("flag", "yes\n"),
            ("password", "s3cr3t: x"),
            ("pin", "0012345"),
            ("tls.crt", "a"),
            ("tls.key", "b"),
            ("token", "# starts with a hash"),
        ];
        for (name, text) in files {
            std::fs::write(folder_of.path().join(name), text).unwrap();
        }
        let found = read(folder_of.path()).unwrap();
        let each = found.as_object().unwrap().iter();
        let each: Vec<(&str, Value)> = each.map(|(name, one)| (&**name, one.clone())).collect();
        assert_eq!(each, files.map(|(name, text)| (name, Value::text(text))));
        std::fs::write(folder_of.path().join("store.jks"), [0xfe, 0xed, 0xfe, 0xed]).unwrap();
        let message = read(folder_of.path()).unwrap_err().to_text(false);
        assert!(message.contains("store.jks"), "{message}");
    }
}
