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

use meridian_domain::config::format::{Format, ParseError, parse_scalar, properties, yaml};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::config::value::Value;
use meridian_domain::shell;

use crate::config::parse_document;
use crate::failure::Failure;
use meridian_domain::config::format::flat::{Entry, check_depth, flatten_all};

/// Properties that limit a document to profiles.
const ON_PROFILE: [&str; 2] = ["spring.config.activate.on-profile", "spring.profiles"];
const ON_PLATFORM: &str = "spring.config.activate.on-cloud-platform";

/// A document of a file.
#[derive(Debug)]
pub(crate) struct Part {
    /// The document applies if any of these profiles is active; always if the list is empty. The error says why it cannot be
    /// converted.
    pub(crate) profiles: Result<Vec<String>, String>,
    /// The values, without the properties that limit the document to profiles.
    pub(crate) entries: Vec<Entry>,
    pub(crate) text: String,
    /// The line of the file in which the text begins.
    pub(crate) first_line: usize,
}

/// Splits a file into the texts of its documents, each with its first line. Separators are at the beginning of a line, where no
/// value can contain them.
fn split<'t>(text: &'t str, format: &str) -> Vec<(usize, &'t str)> {
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    let mut found = vec![];
    let (mut first_line, mut start, mut at) = (1, 0, 0);
    for (index, line) in lines.iter().enumerate() {
        let is_properties = format == "properties";
        let separates =
            if is_properties { separates_properties(&lines, index) } else { separates_yaml(line) };
        if separates {
            found.push((first_line, text.get(start..at).unwrap_or_default()));
            // Text after the separator on the same line belongs to the next document.
            (first_line, start) = (index + 1, at + if is_properties { 4 } else { 3 });
        }
        at += line.len();
    }
    found.push((first_line, text.get(start..).unwrap_or_default()));
    found.retain(|(_, text)| !is_blank(text));
    found
}

fn separates_yaml(line: &str) -> bool {
    let rest = line.strip_prefix("---").or_else(|| line.strip_prefix("..."));
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with([' ', '\t', '\r', '\n']))
}

/// For Spring, a separator beside a comment is a part of that comment.
fn separates_properties(lines: &[&str], index: usize) -> bool {
    let mark = match lines.get(index).map(|line| line.trim_end()) {
        Some("#---") => '#',
        Some("!---") => '!',
        _ => return false,
    };
    let before = index.checked_sub(1).and_then(|before| lines.get(before));
    let after = lines.get(index + 1);
    ![before, after].into_iter().flatten().any(|line| line.trim_start().starts_with(mark))
}

fn is_blank(text: &str) -> bool {
    let mut lines = text.trim_start_matches('\u{feff}').split(['\n', '\r']).map(str::trim);
    lines.all(|line| line.is_empty() || line.starts_with(['#', '%']))
}

fn decode<'b>(body: &'b [u8], format: &str) -> Result<Cow<'b, str>, ParseError> {
    let format = Format::named(format).unwrap_or(Format::Yaml);
    format.decode(body)
}

/// Parses the documents of a file.
pub(crate) fn read(body: &[u8], format: &str) -> Result<Vec<Part>, Failure> {
    let text = decode(body, format).map_err(|fault| Failure::general(fault.to_string()))?;
    let mut found = vec![];
    for (first_line, text) in split(&text, format) {
        let value = parse_for_spring(text, format)?;
        let mut entries = flatten_all(&value);
        if format == "properties" {
            entries = entries.into_iter().flat_map(elements).collect();
        }
        entries.iter().try_for_each(|it| check_depth(&it.name)).map_err(Failure::general)?;
        let profiles = if value.as_object().is_some() {
            profiles(&entries)
        } else {
            Err("it is not an object".into())
        };
        entries.retain(|entry| !is_condition(entry));
        found.push(Part { profiles, entries, text: text.to_owned(), first_line });
    }
    Ok(found)
}

/// Expands `list[]=a,b` to the elements of a list.
fn elements(entry: Entry) -> Vec<Entry> {
    let Some(list) = entry.name.strip_suffix("[]") else { return vec![entry] };
    let values: Vec<Value> = match &entry.value {
        Value::Text(text) => {
            let each = text.strip_suffix(',').unwrap_or(text).split(',');
            each.map(|element| parse_scalar(element.trim_start())).collect()
        }
        other => vec![other.clone()],
    };
    let each = values.into_iter().enumerate();
    each.map(|(index, value)| Entry { name: format!("{list}[{index}]"), value, revision: 0 })
        .collect()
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

fn is_condition(entry: &Entry) -> bool {
    ON_PROFILE.contains(&entry.name.split('[').next().unwrap_or_default())
}

/// The profiles to which a document is limited.
fn profiles(entries: &[Entry]) -> Result<Vec<String>, String> {
    if entries.iter().any(|entry| entry.name == ON_PLATFORM) {
        return Err("it applies to a cloud platform only".into());
    }
    let mut profiles = vec![];
    for entry in entries.iter().filter(|entry| is_condition(entry)) {
        let Value::Text(text) = &entry.value else {
            return Err(format!("{} is not text", entry.name));
        };
        profiles.extend(parse_profiles(text)?);
    }
    Ok(profiles)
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
    let is_for_profile = |(_, text): &(usize, &str)| {
        parse_document(text.as_bytes(), format)
            .is_ok_and(|value| profiles(&flatten_all(&value)).is_ok_and(|names| !names.is_empty()))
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
        let each = found.map(|part| match part.profiles {
            Ok(profiles) => {
                let names: Vec<&str> = part.entries.iter().map(|e| e.name.as_str()).collect();
                format!("{}: {}", profiles.join("+"), names.join(" "))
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
        assert_eq!(parts[1].profiles.clone().unwrap(), ["prod"]);
        let parts = read(b"city=K\xf6ln\n", "properties").unwrap();
        let entries = &parts[0].entries;
        assert_eq!(entries[0].value, Value::text("Köln"));
    }

    #[test]
    fn properties_have_the_lists_and_separators_of_spring() {
        let text = "a[]=x, y,\n# comment\n#---\nb=1\n#---\nc=1\n";
        assert_eq!(shown(text, "properties"), [": a[0] a[1] b", ": c"]);
    }

    #[test]
    fn booleans_are_those_of_spring() {
        let parts = read(b"enabled: no\n", "yaml").unwrap();
        let entries = &parts[0].entries;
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
