//! `meridian schema`: manages schemas and their bindings to documents and raw keys.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, Subcommand};
use meridian_client::Client;
use meridian_client::config::api;
use meridian_domain::config::binding::{compile_catalogue, violations};
use meridian_domain::rejection::Detail;
use meridian_domain::schema::catalogue::ENTRIES;
use meridian_domain::schema::drafts;
use serde_json::{Value, json};

use super::config::{
    ChangeOptions, DocumentPath, LayerOptions, Sources, layer, name_invalid_file, read_content,
    submit_edits, time, violation,
};
use super::failure::Failure;
use super::out::Out;

#[derive(Debug, Args)]
pub(super) struct Schema {
    #[command(subcommand)]
    verb: Verb,
}

/// What a schema is bound to: a layer of a document, a raw key, or all raw keys with a prefix.
#[derive(Debug, Args)]
struct BindingTarget {
    /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    #[arg(required_unless_present_any = ["raw", "raw_prefix"])]
    path: Option<DocumentPath>,
    #[command(flatten)]
    layer: LayerOptions,
    /// Use this raw key instead of a document
    #[arg(long, value_name = "KEY", conflicts_with_all = ["path", "raw_prefix"])]
    raw: Option<String>,
    /// Use all raw keys with this prefix instead of a document
    #[arg(long, value_name = "PREFIX", conflicts_with = "path")]
    raw_prefix: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Verb {
    /// List the included schemas, or show one of them
    Catalogue {
        /// Name of the included schema, for example retry
        noun: Option<String>,
        /// Show a valid document instead of the schema
        #[arg(long, requires = "noun")]
        example: bool,
    },
    /// List the schemas of the tenant
    List,
    /// Show a schema
    Show {
        /// NAME, NAME/VERSION or catalogue:NOUN
        schema: String,
    },
    /// Create the next version of a schema; all stored documents must be valid against it
    Put {
        /// Name of the schema
        name: String,
        /// File with the schema, in JSON or YAML; - is standard input
        #[arg(long, short, required_unless_present = "extends")]
        file: Option<PathBuf>,
        /// The schema to extend: catalogue:NOUN or NAME/VERSION; the file can only narrow it
        #[arg(long, value_name = "SCHEMA")]
        extends: Option<String>,
        /// Required compatibility of later versions with this one: none, backward, forward or full
        #[arg(long, value_name = "MODE")]
        compatibility: Option<String>,
        /// Require compatibility with all earlier versions, not only the previous one
        #[arg(long, requires = "compatibility")]
        transitive: bool,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Delete a schema that is not in use, with all its versions
    Delete {
        /// Name of the schema
        name: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Bind a layer of a document, or raw keys, to a schema
    Bind {
        /// NAME (always its latest version), NAME/VERSION or catalogue:NOUN
        schema: String,
        #[command(flatten)]
        target: BindingTarget,
        /// Format of the values of raw keys: json, yaml, toml or properties
        #[arg(long, value_name = "FORMAT", default_value = "json")]
        format: String,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// Remove the binding of a layer or of raw keys
    Unbind {
        #[command(flatten)]
        target: BindingTarget,
        #[command(flatten)]
        options: ChangeOptions,
    },
    /// List the bindings
    Bindings,
    /// Validate a file against a schema; catalogue:NOUN needs no cluster
    Validate {
        /// NAME, NAME/VERSION or catalogue:NOUN
        #[arg(required_unless_present = "against")]
        schema: Option<String>,
        /// File with the document; - is standard input
        #[arg(long, short)]
        file: PathBuf,
        /// File with the schema, in JSON, instead of a stored schema
        #[arg(long, value_name = "FILE", conflicts_with = "schema")]
        against: Option<PathBuf>,
        /// Format of the document; default: from the file name
        #[arg(long, value_name = "FORMAT")]
        format: Option<String>,
    },
}

/// The URN with which a schema refers to another one.
fn urn(schema: &str) -> Result<String, Failure> {
    if let Some(noun) = schema.strip_prefix("catalogue:") {
        return Ok(format!("urn:meridian:catalogue:{noun}"));
    }
    match schema.split_once('/') {
        Some((name, version)) => Ok(format!("urn:meridian:schema:{name}:{version}")),
        None => Err(Failure::usage(format!("{schema:?} has no version"))
            .hint("use catalogue:NOUN or NAME/VERSION")),
    }
}

/// The text and format of a schema: the content of the file, with a `$ref` to the schema that it extends.
fn schema_text(
    file: Option<&PathBuf>,
    extends: Option<&str>,
) -> Result<(Vec<u8>, String), Failure> {
    let Some(extends) = extends else {
        let file = file.ok_or_else(|| Failure::usage("specify a file"))?;
        let (body, format) = read_content(file, None)?;
        let format = if format == "yml" { "yaml" } else { &format };
        return Ok((body, format.into()));
    };
    let mut schema = match file {
        None => json!({}),
        Some(file) => {
            let (body, format) = read_content(file, None)?;
            let read = super::config::document_json(&body, &format)?;
            // Older drafts ignore all keywords next to the `$ref` that is added below.
            let converted =
                drafts::converted(&read).map_err(|error| Failure::general(error.to_string()))?;
            let read = converted.unwrap_or(read);
            serde_json::from_str(&read).map_err(|error| Failure::general(error.to_string()))?
        }
    };
    let Value::Object(fields) = &mut schema else {
        return Err(Failure::general("a schema that extends another one must be an object"));
    };
    if fields.contains_key("$ref") {
        return Err(Failure::general("the file already contains $ref; omit --extends"));
    }
    fields.insert("$ref".into(), urn(extends)?.into());
    Ok((schema.to_string().into_bytes(), "json".into()))
}

impl BindingTarget {
    fn keys(&self) -> Option<api::RawKeys> {
        let (key, prefix) = match (&self.raw, &self.raw_prefix) {
            (Some(key), _) => (key, false),
            (None, Some(prefix)) => (prefix, true),
            (None, None) => return None,
        };
        Some(api::RawKeys { key: key.clone().into(), prefix })
    }

    fn layer(&self) -> Result<api::ConfigLayer, Failure> {
        let path = self.path.as_ref();
        let path = path.ok_or_else(|| Failure::usage("specify a document, a key or a prefix"))?;
        Ok(self.layer.wire(path))
    }

    fn bind(&self, schema: &str, format: &str) -> Result<api::Edit, Failure> {
        Ok(match self.keys() {
            Some(keys) => api::Edit::BindKeys(api::BindKeys {
                keys: Some(keys),
                schema: schema.to_owned(),
                format: format.to_owned(),
            }),
            None => api::Edit::BindSchema(api::BindSchema {
                layer: Some(self.layer()?),
                schema: schema.to_owned(),
                base: None,
            }),
        })
    }

    fn unbind(&self) -> Result<api::Edit, Failure> {
        Ok(match self.keys() {
            Some(keys) => api::Edit::UnbindKeys(keys),
            None => api::Edit::UnbindSchema(self.layer()?),
        })
    }
}

impl Schema {
    /// Whether the command needs no cluster.
    pub(super) fn is_offline(&self) -> bool {
        match &self.verb {
            Verb::Catalogue { .. } => true,
            Verb::Validate { schema, .. } => {
                let schema = schema.as_deref().unwrap_or_default();
                schema.starts_with("catalogue:")
            }
            _ => false,
        }
    }

    /// Runs a command that needs no cluster.
    pub(super) fn run_offline(&self, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Catalogue { noun, example } => {
                catalogue(out, noun.as_deref(), *example)?;
                Ok(ExitCode::SUCCESS)
            }
            Verb::Validate { schema, file, format, .. } => {
                let noun = schema.as_deref().and_then(|name| name.strip_prefix("catalogue:"));
                let known = compile_catalogue(noun.unwrap_or_default())
                    .map_err(|error| Failure::not_found(error.to_string()))?;
                let (body, format) = read_content(file, format.as_deref())?;
                let value = super::config::parse_document(&body, &format);
                let value = value.map_err(|failure| failure.within(&file.display().to_string()))?;
                let found = violations(&known, &value);
                let found: Vec<api::ChangeViolation> =
                    found.iter().map(meridian_proto::api::change::violation).collect();
                report_violations(out, found, &Sources::of_document(file, &body, &format))
            }
            _ => Err(Failure::usage("this command needs a cluster")),
        }
    }

    pub(super) async fn run(&self, client: &Client, out: &mut Out) -> Result<ExitCode, Failure> {
        match &self.verb {
            Verb::Catalogue { .. } => return self.run_offline(out),
            Verb::List => list(client, out).await?,
            Verb::Show { schema } => {
                let request = api::GetSchemaRequest { schema: schema.clone() };
                let found = client.schema_get(request).await?;
                out.raw(&found.body)?;
                out.line("")?;
            }
            Verb::Put { name, file, extends, compatibility, transitive, options } => {
                let (body, format) = schema_text(file.as_ref(), extends.as_deref())?;
                let edit = api::Edit::PutSchema(api::PutSchema {
                    name: name.clone(),
                    body: body.into(),
                    format,
                    compatibility: compatibility
                        .clone()
                        .map(|mode| api::SchemaCompatibility { mode, transitive: *transitive }),
                    base: None,
                });
                let submitted = submit_edits(client, out, options, vec![edit]).await;
                submitted.map_err(|failure| name_schema_file(failure, file.as_deref()))?;
            }
            Verb::Delete { name, options } => {
                let edit = api::Edit::RemoveSchema(name.clone());
                submit_edits(client, out, options, vec![edit]).await?;
            }
            Verb::Bind { schema, target, format, options } => {
                let edit = target.bind(schema, format)?;
                submit_edits(client, out, options, vec![edit]).await?;
            }
            Verb::Unbind { target, options } => {
                submit_edits(client, out, options, vec![target.unbind()?]).await?;
            }
            Verb::Bindings => bindings(client, out).await?,
            Verb::Validate { schema, file, against, format } => {
                let (body, format_name) = read_content(file, format.as_deref())?;
                let sources = Sources::of_document(file, &body, &format_name);
                let by = match (schema, against) {
                    (Some(schema), _) => api::By::Schema(schema.clone()),
                    (None, Some(file)) => api::By::Text(read_content(file, None)?.0.into()),
                    (None, None) => return Err(Failure::usage("specify a schema")),
                };
                let request = api::CheckSchemaRequest {
                    by: Some(by),
                    body: body.into(),
                    format: format_name,
                };
                let found = client.schema_check(request).await.map_err(|error| {
                    let files = [Some(&**file), against.as_deref()].into_iter().flatten();
                    name_invalid_file(error.into(), files, format.as_deref())
                })?;
                return report_violations(out, found.violations, &sources);
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Adds the file, and the line of the invalid keyword, to an error about a schema.
fn name_schema_file(failure: Failure, file: Option<&Path>) -> Failure {
    let failure = name_invalid_file(failure, file, None);
    let path = failure.details().get(Detail::Path).filter(|path| path.starts_with('/'));
    let content =
        file.filter(|file| file.as_os_str() != "-").map(|file| (file, read_content(file, None)));
    match (path, content) {
        (Some(path), Some((file, Ok((body, format))))) => {
            let position = Sources::of_document(file, &body, &format).position_of(path);
            failure.within(&position)
        }
        _ => failure,
    }
}

fn report_violations(
    out: &mut Out,
    mut violations: Vec<api::ChangeViolation>,
    sources: &Sources,
) -> Result<ExitCode, Failure> {
    let each = violations
        .iter()
        .map(|found| json!({"path": found.path, "rule": found.rule, "value": found.value}));
    let json = json!({"violations": each.collect::<Vec<_>>()});
    out.show(&json, |out| {
        sources.name_in_violations(&mut violations);
        for found in &violations {
            violation(out, found)?;
        }
        if violations.is_empty() {
            out.line("valid")?;
        }
        Ok(())
    })?;
    Ok(if violations.is_empty() { ExitCode::SUCCESS } else { ExitCode::from(1) })
}

fn catalogue(out: &mut Out, noun: Option<&str>, example: bool) -> Result<(), Failure> {
    let Some(noun) = noun else {
        let rows = ENTRIES.iter().map(|entry| {
            vec![
                entry.noun.to_owned(),
                entry.text("x-meridian-group"),
                entry.text("title"),
                entry.systems().join(", "),
            ]
        });
        let rows: Vec<Vec<String>> = rows.collect();
        let each = ENTRIES.iter().map(|entry| {
            json!({"noun": entry.noun, "group": entry.text("x-meridian-group"),
                "title": entry.text("title"), "systems": entry.systems()})
        });
        let json = json!({"catalogue": each.collect::<Vec<_>>()});
        let lines = ENTRIES.iter().map(|entry| entry.noun);
        out.list(&json, lines, &["SCHEMA", "GROUP", "TITLE", "MODELLED ON"], rows)?;
        return Ok(());
    };
    let noun = noun.strip_prefix("catalogue:").unwrap_or(noun);
    let entry = meridian_domain::schema::catalogue::entry(noun).ok_or_else(|| {
        Failure::not_found(format!("the catalogue does not contain {noun:?}"))
            .hint("see `meridian schema catalogue`")
    })?;
    let text = if example { entry.valid } else { entry.source };
    Ok(out.raw(text.as_bytes())?)
}

async fn list(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let all = client.schema_list(api::ListSchemasRequest { catalogue: false }).await?.schemas;
    let mode = |schema: &api::ListedSchema| {
        let compatibility = schema.compatibility.clone().unwrap_or_default();
        let every = if compatibility.transitive { ", every version" } else { "" };
        format!("{}{every}", compatibility.mode)
    };
    let each = all.iter().map(|schema| {
        json!({"name": schema.name, "latest": schema.latest, "compatibility": mode(schema),
            "revision": schema.revision})
    });
    let json = json!({"schemas": each.collect::<Vec<_>>()});
    let lines = all.iter().map(|schema| format!("{}/{}", schema.name, schema.latest));
    let rows = all.iter().map(|schema| {
        let stamp = schema.stamp.clone().unwrap_or_default();
        vec![
            schema.name.clone(),
            schema.latest.to_string(),
            mode(schema),
            stamp.who,
            time(stamp.unix_ms),
        ]
    });
    let header = ["SCHEMA", "LATEST", "COMPATIBILITY", "AUTHOR", "TIME"];
    out.list(&json, lines, &header, rows.collect())
}

async fn bindings(client: &Client, out: &mut Out) -> Result<(), Failure> {
    let all = client.schema_bindings(api::ListBoundRequest {}).await?.bindings;
    let target = |binding: &api::ListedBinding| match &binding.bound {
        Some(api::Bound::Layer(config_layer)) => {
            let application =
                if config_layer.application.is_empty() { "*" } else { &config_layer.application };
            format!("{application}/{} {}", config_layer.document, layer(Some(config_layer)))
        }
        Some(api::Bound::Keys(keys)) => {
            let star = if keys.prefix { "*" } else { "" };
            format!("keys {}{star} ({})", keys.key.escape_ascii(), binding.format)
        }
        None => String::new(),
    };
    let each = all.iter().map(
        |binding| json!({"what": target(binding), "schema": binding.schema, "revision": binding.revision}),
    );
    let json = json!({"bindings": each.collect::<Vec<_>>()});
    let lines = all.iter().map(|binding| format!("{} {}", binding.schema, target(binding)));
    let rows = all.iter().map(|binding| {
        let stamp = binding.stamp.clone().unwrap_or_default();
        vec![target(binding), binding.schema.clone(), stamp.who, time(stamp.unix_ms)]
    });
    out.list(&json, lines, &["TARGET", "SCHEMA", "AUTHOR", "TIME"], rows.collect())
}
