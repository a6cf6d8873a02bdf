//! Spring files with several documents, some of which apply to a profile only.
//!
//! ```yaml
//! port: 8080
//! ---
//! spring.config.activate.on-profile: prod     # before Spring Boot 2.4: spring.profiles
//! port: 80
//! ```

use std::borrow::Cow;
use std::path::Path;

use meridian_domain::config::format::{Format, ParseError, properties, yaml};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::value::Value;
use meridian_domain::shell;

use crate::config::parse_document;
use crate::failure::Failure;
use meridian_domain::config::format::flat::{Entry, flatten_all};

/// Properties that limit a document to profiles.
const ON_PROFILE: [&str; 2] = ["spring.config.activate.on-profile", "spring.profiles"];
const ON_PLATFORM: &str = "spring.config.activate.on-cloud-platform";

/// A document of a file.
#[derive(Debug)]
pub(crate) struct Part {
    /// The document applies if any of these profiles is active; always if the list is empty.
    pub(crate) profiles: Vec<String>,
    /// The values, without the properties that limit the document to profiles.
    pub(crate) entries: Vec<Entry>,
}

/// Splits a file into the texts of its documents. Separators are at the beginning of a line, where no value can contain
/// them.
fn split<'t>(text: &'t str, format: &str) -> Vec<&'t str> {
    let is_separator = |line: &str| match format {
        "properties" => matches!(line.trim_end(), "#---" | "!---"),
        _ => {
            let rest = line.strip_prefix("---").or_else(|| line.strip_prefix("..."));
            rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '\t', '\r', '\n']))
        }
    };
    let mut found = vec![];
    let (mut start, mut at) = (0, 0);
    for line in text.split_inclusive('\n') {
        if is_separator(line) {
            found.push(text.get(start..at).unwrap_or_default());
            // Text after the separator on the same line belongs to the next document.
            start = at + if format == "properties" { line.len() } else { 3 };
        }
        at += line.len();
    }
    found.push(text.get(start..).unwrap_or_default());
    found.retain(|text| !is_blank(text));
    found
}

fn is_blank(text: &str) -> bool {
    let mut lines = text.trim_start_matches('\u{feff}').lines().map(str::trim);
    lines.all(|line| line.is_empty() || line.starts_with(['#', '%']))
}

fn decode<'b>(body: &'b [u8], format: &str) -> Result<Cow<'b, str>, ParseError> {
    let format = Format::named(format).unwrap_or(Format::Yaml);
    format.decode(body)
}

/// Parses the documents of a file. A document that cannot be converted is returned as the reason.
pub(crate) fn read(body: &[u8], format: &str) -> Result<Vec<Result<Part, String>>, Failure> {
    let text = decode(body, format).map_err(|fault| Failure::general(fault.to_string()))?;
    let mut found = vec![];
    for text in split(&text, format) {
        let value = parse_for_spring(text, format)?;
        if value.as_object().is_none() {
            found.push(Err("it is not an object".into()));
            continue;
        }
        found.push(part(&value));
    }
    Ok(found)
}

/// Parses a document as Spring does.
pub(crate) fn parse_for_spring(text: &str, format: &str) -> Result<Value, Failure> {
    let (format, parsed) = match Format::named(format) {
        Some(Format::Yaml) => (Format::Yaml, yaml::read_for_spring(text.as_bytes())),
        Some(Format::Properties) => {
            let parsed = properties::read_for_spring(text.as_bytes());
            (Format::Properties, parsed)
        }
        _ => return parse_document(text.as_bytes(), format),
    };
    parsed.map_err(|fault| {
        let format = format.name();
        Failure::general(ConfigRejection::Syntax { format, fault }.to_string())
    })
}

fn part(value: &Value) -> Result<Part, String> {
    let mut profiles = vec![];
    let mut entries = flatten_all(value);
    for entry in &entries {
        let name = entry.name.split('[').next().unwrap_or_default();
        if entry.name == ON_PLATFORM {
            return Err("it applies to a cloud platform only".into());
        }
        if ON_PROFILE.contains(&name) {
            let Value::Text(text) = &entry.value else {
                return Err(format!("{name} is not text"));
            };
            profiles.extend(parse_profiles(text)?);
        }
    }
    entries.retain(|entry| {
        let name = entry.name.split('[').next().unwrap_or_default();
        !ON_PROFILE.contains(&name)
    });
    Ok(Part { profiles, entries })
}

/// Parses a list of alternative profiles. Expressions with `!` or `&` have no equivalent environment. Without them,
/// parentheses have no effect.
fn parse_profiles(text: &str) -> Result<Vec<String>, String> {
    if text.contains(['!', '&']) {
        return Err(format!(
            "it applies to the profile expression {text:?}, which has no equivalent environment"
        ));
    }
    let each = text.split([',', '|', '(', ')']).map(str::trim);
    let each = each.filter(|name| !name.is_empty());
    Ok(each.map(str::to_owned).collect())
}

/// Rejects a file with documents for profiles where a single document is needed, and suggests `meridian import spring`.
pub(crate) fn reject_profiles(file: &Path, body: &[u8], format: &str) -> Result<(), Failure> {
    let Ok(text) = decode(body, format) else {
        return Ok(());
    };
    let documents = split(&text, format);
    if documents.len() < 2 {
        return Ok(());
    }
    let is_for_profile = |text: &&str| {
        parse_document(text.as_bytes(), format)
            .is_ok_and(|value| part(&value).is_ok_and(|part| !part.profiles.is_empty()))
    };
    if !documents.iter().any(is_for_profile) {
        return Ok(());
    }
    let (file, word) = (file.display(), shell::quote(&file.display().to_string()));
    Err(Failure::general(format!(
        "{file} contains {} documents, some of them for Spring profiles, but a layer has only one",
        documents.len()
    ))
    .hint(format!(
        "`meridian import spring {word} --to APPLICATION/DOCUMENT` imports each document to its environment"
    )))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn shown(text: &str, format: &str) -> Vec<String> {
        let found = read(text.as_bytes(), format).unwrap().into_iter();
        let each = found.map(|part| match part {
            Ok(part) => {
                let names: Vec<&str> = part.entries.iter().map(|e| e.name.as_str()).collect();
                format!("{}: {}", part.profiles.join("+"), names.join(" "))
            }
            Err(reason) => reason,
        });
        each.collect()
    }

    #[test]
    fn documents_are_only_split_at_markers() {
        let text = concat!(
            "# first\n---\na: 1\nt: |\n  ---\n  x\n--- # second\nspring.config.activate.on-profile: prod\n",
            "b: 1\n---\nspring: {profiles: 'eu, us'}\nc.d: 1\n---\n# nothing\n",
        );
        assert_eq!(shown(text, "yaml"), [": a t", "prod: b", "eu+us: c.d"]);
        let text = "a=1\n#---\nspring.config.activate.on-profile=(prod | eu)\nb=#---\n";
        assert_eq!(shown(text, "properties"), [": a", "prod+eu: b"]);
        // As Windows tools save it.
        let text = "\u{feff}a: 1\r\n---\r\nspring.profiles: prod\r\nb: 1\r\n";
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let parts = read(&bytes, "yaml").unwrap();
        assert_eq!(parts.len(), 2);
        assert_eq!(parts[1].as_ref().unwrap().profiles, ["prod"]);
        let parts = read(b"city=K\xf6ln\n", "properties").unwrap();
        let entries = &parts[0].as_ref().unwrap().entries;
        assert_eq!(entries[0].value, Value::text("Köln"));
    }

    #[test]
    fn booleans_are_those_of_spring() {
        let parts = read(b"enabled: no\n", "yaml").unwrap();
        let entries = &parts[0].as_ref().unwrap().entries;
        assert_eq!(entries[0].value, Value::Bool(false));
    }

    #[test]
    fn expressions_without_an_environment_are_reported() {
        let text = "spring.config.activate.on-profile: '!prod'\na: 1\n";
        assert!(shown(text, "yaml")[0].contains("\"!prod\""));
        let text = "spring.config.activate.on-cloud-platform: kubernetes\na: 1\n";
        assert!(shown(text, "yaml")[0].contains("cloud platform"));
    }

    #[test]
    fn a_file_for_profiles_names_the_command_that_reads_it() {
        let file = Path::new("app.yml");
        let text = b"a: 1\n---\nspring.profiles: prod\na: 2\n";
        let refused = reject_profiles(file, text, "yml").unwrap_err();
        let text = refused.to_text(false);
        assert!(text.contains("meridian import spring app.yml"), "{text}");
        for plain in ["a: 1\n", "a: 1\n---\na: 2\n", "---\nspring.profiles: x\n"] {
            assert!(reject_profiles(file, plain.as_bytes(), "yml").is_ok());
        }
    }
}
