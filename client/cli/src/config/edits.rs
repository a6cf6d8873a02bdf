//! The commands of `meridian config` that change configuration with one edit.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use meridian_client::config::api;

use super::arguments::{ChangeOptions, DocumentPath, LayerOptions};
use super::commands::{name_invalid_file, read_content, set_content};
use super::{Sources, json_or_text, notes};
use crate::config::commands::is_text;
use crate::failure::Failure;

#[derive(Debug, Args)]
pub(super) struct SetArgs {
    /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    path: DocumentPath,
    /// Path of the value, as a JSON pointer such as /limits/max
    #[arg(conflicts_with = "file")]
    pointer: Option<String>,
    /// The value, as JSON; anything else is text. null removes an inherited value
    #[arg(allow_hyphen_values = true)]
    value: Option<String>,
    /// File with the new content of the layer; - is standard input
    #[arg(long, short)]
    file: Option<PathBuf>,
    /// Format of the file: json, yaml, toml, properties, env or text; default: from the file name
    #[arg(long, value_name = "FORMAT")]
    format: Option<String>,
    /// With --file: write only if the layer is at this revision; 0: only if it has no content
    #[arg(long, value_name = "REVISION", requires = "file")]
    base: Option<i64>,
    /// With --file: replace content by an empty file. Without it, empty input is taken for the failure of the command that should write it
    #[arg(long, requires = "file")]
    allow_empty: bool,
    #[command(flatten)]
    layer: LayerOptions,
    #[command(flatten)]
    pub(super) options: ChangeOptions,
}

impl SetArgs {
    /// The edit, and the file with its content.
    pub(super) fn edit(&self) -> Result<(api::Edit, Sources), Failure> {
        let layer = self.layer.wire(&self.path);
        match (&self.pointer, &self.value, &self.file) {
            (Some(pointer), Some(value), _) => {
                notes::report_value(pointer, value);
                let edit = api::Edit::SetPath(api::SetPath {
                    layer: Some(layer),
                    path: super::typed_path(pointer)?,
                    value: json_or_text(value),
                });
                Ok((edit, Sources::default()))
            }
            (_, _, Some(file)) => {
                let (body, format) = read_content(file, self.format.as_deref())?;
                notes::report(&file.display().to_string(), &body, &format);
                let sources = Sources::of(file, &body, &format, &layer);
                let base = self.base_for(&body)?;
                Ok((set_content(layer, body, format, base), sources))
            }
            (Some(pointer), None, None) => Err(missing_value(pointer)),
            (None, _, None) => Err(Failure::usage("the value is missing").hint(
                "name its path and the value, for example /max_items 50, or a file with --file",
            )),
        }
    }

    /// The revision that the layer must have. With zero, empty input can only create a layer.
    fn base_for(&self, body: &[u8]) -> Result<Option<i64>, Failure> {
        // A text is sent as a string of JSON.
        let is_empty_text = self.format.as_deref().is_some_and(is_text) && body == b"\"\"";
        match self.base {
            _ if self.allow_empty || !(is_empty_text || body.trim_ascii().is_empty()) => {
                Ok(self.base)
            }
            None | Some(0) => Ok(Some(0)),
            Some(_) => Err(empty_input()),
        }
    }

    /// Explains an error of the edit by its input.
    pub(super) fn explain(&self, edit: &api::Edit, failure: Failure) -> Failure {
        // Without --base, only empty input has one.
        let has_base = matches!(edit, api::Edit::SetContent(set) if set.base.is_some());
        if has_base && self.base.is_none() && failure.error_code() == Some("CONFIG_MOVED") {
            return empty_input();
        }
        name_invalid_file(failure, self.file.as_deref(), self.format.as_deref())
    }
}

fn empty_input() -> Failure {
    crate::terminal::input::empty("the layer", "add --allow-empty")
}

fn missing_value(pointer: &str) -> Failure {
    let failure = Failure::usage(format!("the value for {pointer:?} is missing"));
    match pointer.split_once('=') {
        Some((path, value)) => {
            let path = path.trim_start_matches('/');
            failure.hint(format!("write path and value as two arguments: /{path} {value}"))
        }
        None if pointer.starts_with('/') => {
            failure.hint(format!("write it after the path, for example {pointer} 50"))
        }
        None => failure.hint(format!("name the path of the value first: /PATH {pointer}")),
    }
}

#[derive(Debug, Args)]
pub(super) struct UnsetArgs {
    /// The document, as APPLICATION/DOCUMENT; */DOCUMENT for all applications
    path: DocumentPath,
    /// Path of the value, as a JSON pointer; without it, the whole content is removed
    pointer: Option<String>,
    #[command(flatten)]
    layer: LayerOptions,
    #[command(flatten)]
    pub(super) options: ChangeOptions,
}

impl UnsetArgs {
    pub(super) fn edit(&self) -> api::Edit {
        let layer = Some(self.layer.wire(&self.path));
        match &self.pointer {
            Some(pointer) => api::Edit::UnsetPath(api::UnsetPath { layer, path: pointer.clone() }),
            None => api::Edit::RemoveContent(api::RemoveContent { layer, base: None }),
        }
    }
}

#[derive(Debug, Args)]
pub(super) struct KeepArgs {
    /// Maximum number of changes; 0 is no limit
    #[arg(long, value_name = "NUMBER", default_value_t = 0)]
    changes: u64,
    /// Maximum age, for example 400days; 0s is no limit
    #[arg(long = "for", value_name = "DURATION", value_parser = humantime::parse_duration, default_value = "0s")]
    age: Duration,
    #[command(flatten)]
    pub(super) options: ChangeOptions,
}

impl KeepArgs {
    pub(super) fn edit(&self) -> api::Edit {
        api::Edit::KeepHistory(api::KeepHistory {
            changes: self.changes,
            age_ms: self.age.as_millis() as u64,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_with_its_value_is_explained() {
        for pointer in ["max=3", "/max=3"] {
            let text = missing_value(pointer).to_text(false);
            assert!(text.contains("two arguments: /max 3"), "{text}");
        }
        assert!(missing_value("/max").to_text(false).contains("for example /max 50"));
        assert!(missing_value("50").to_text(false).contains("/PATH 50"));
    }
}
