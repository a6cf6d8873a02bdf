//! `meridian config get APPLICATION/DOCUMENT /PATH`: one value of an effective document.
//!
//! A text is printed as it is, so that scripts can use it. Objects and lists are printed in the requested format, and other
//! values as JSON.

use meridian_client::config::api;
use meridian_domain::config::format::{Format, json as text};
use meridian_domain::config::pointer::Pointer;
use meridian_domain::config::value::Value;
use meridian_domain::text::counted;
use serde_json::json;

use super::commands::{is_text, parse_document};
use crate::failure::Failure;
use crate::out::Out;

/// Prints the value at a path.
pub(super) fn show(
    out: &mut Out,
    found: &api::GetConfigResponse,
    path: &str,
    format: &str,
) -> Result<(), Failure> {
    let pointer = Pointer::parse(path)
        .ok_or_else(|| Failure::usage(format!("{path:?} is not a JSON pointer")))?;
    let document = parse_document(&found.body, "json")?;
    let value = document.at(&pointer).ok_or_else(|| missing(&document, &pointer))?;
    let json = {
        let value: serde_json::Value =
            serde_json::from_str(&text::write(value)).unwrap_or_default();
        json!({
            "revision": found.revision,
            "read_revision": found.read_revision,
            "path": path,
            "value": value,
        })
    };
    out.show(&json, |out| match value {
        Value::Text(text) if Format::named(format) != Some(Format::Json) => Ok(out.line(text)?),
        Value::List(_) | Value::Object(_) if !is_text(format) => {
            let shown = Format::named(format).map(|format| format.write_effective(value));
            match shown {
                Some(Ok(text)) => Ok(out.raw(text.as_bytes())?),
                Some(Err(reason)) => Err(Failure::general(format!(
                    "the value cannot be written as {format}: {reason}"
                ))),
                None => Err(Failure::usage(format!("{format:?} is not a format"))
                    .hint("select json, yaml, toml, properties or env")),
            }
        }
        value => Ok(out.line(text::write(value))?),
    })
}

/// The error for a path without a value, with the names that exist beside it.
fn missing(document: &Value, pointer: &Pointer) -> Failure {
    /// The maximum number of names in the hint.
    const NAMES_MAX: usize = 12;
    let steps = pointer.steps().len();
    let above = (0..steps).rev().map(|depth| pointer.first_steps(depth));
    let parent = above.into_iter().find_map(|at| Some((document.at(&at)?, at)));
    let failure =
        Failure::not_found(format!("the document has no value at {:?}", pointer.to_string()));
    let Some((value, at)) = parent else {
        return failure;
    };
    let place = if at.steps().is_empty() { "the document".to_owned() } else { at.to_string() };
    match value {
        Value::Object(object) if !object.is_empty() => {
            let names: Vec<&str> = object.iter().take(NAMES_MAX).map(|(name, _)| &**name).collect();
            let more = if object.len() > NAMES_MAX { ", ..." } else { "" };
            failure.hint(format!("{place} has {}{more}", names.join(", ")))
        }
        Value::List(list) => {
            failure.hint(format!("{place} is a list with {}", counted(list.len(), "element")))
        }
        other => failure.hint(format!("{place} is {}", other.kind())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::out::OutputFormat;
    use crate::tests::printed;

    fn shown(output: OutputFormat, path: &str, format: &str) -> String {
        let found = api::GetConfigResponse {
            body: r#"{"db":{"host":"main","ports":[1,2]},"max":1.50,"on":true}"#.into(),
            revision: 7,
            ..api::GetConfigResponse::default()
        };
        printed(output, |out| show(out, &found, path, format))
    }

    #[test]
    fn one_value_is_printed_for_scripts() {
        for (path, format, text) in [
            ("/db/host", "yaml", "main\n"),
            ("/db/host", "json", "\"main\"\n"),
            ("/max", "yaml", "1.50\n"),
            ("/on", "toml", "true\n"),
            ("/db/ports/1", "yaml", "2\n"),
            ("/db/ports", "yaml", "- 1\n- 2\n"),
        ] {
            assert_eq!(shown(OutputFormat::Simple, path, format), text, "{path}");
        }
        let json = shown(OutputFormat::Json, "/db/host", "yaml");
        assert!(json.contains(r#""value":"main""#) && json.contains(r#""revision":7"#), "{json}");
    }

    #[test]
    fn a_missing_path_names_what_exists() {
        let document = text::read(br#"{"db":{"host":1,"port":2},"list":[1]}"#).unwrap_or_default();
        for (path, hint) in [
            ("/db/hots", "/db has host, port"),
            ("/dbs/host", "the document has db, list"),
            ("/list/4", "/list is a list with 1 element"),
            ("/db/host/x", "/db/host is a number"),
        ] {
            let pointer = Pointer::parse(path).unwrap_or_default();
            let message = missing(&document, &pointer).to_text(false);
            assert!(message.contains(hint) && message.contains(path), "{message}");
        }
    }
}
