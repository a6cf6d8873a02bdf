//! Notes about the new content of a layer: what is stored in another way than it may look.
//!
//! - YAML is read as version 1.2, where `no` and `0644` are texts. The program that has read the file so far may follow version 1.1.
//! - Ruby's templates and symbols in YAML are texts, which get quotes when a document is written.
//! - In a properties file, every line is a key, also the fence of a block that was copied from Markdown.
//! - Of a very large file, only the values are stored.
//! - In properties and env files, `true` is a boolean, while `TRUE` and `"true"` are texts: programs receive a text as it was
//!   typed. Schemas and references distinguish both.

use meridian_domain::config::format::{Format, yaml};
use meridian_domain::config::row::RowState as _;
use meridian_domain::config::source::{Content, STATE_BYTES_MAX, Source};
use meridian_domain::config::value::Value;

use super::commands::parse_document;
use super::node_dotenv;

/// Prints the notes about a file.
pub(crate) fn report(file: &str, body: &[u8], format: &str) {
    super::interpolation::report(file, body, format);
    if Format::named(format.trim_start_matches('.')) == Some(Format::Env) {
        let names = node_dotenv::differences(&Format::Env.decode(body).unwrap_or_default());
        if !names.is_empty() {
            note!("meridian: {file}: {}: {}", names.join(", "), node_dotenv::NOTE);
        }
    }

    let scalars = ambiguous_scalars(body, format);
    if !scalars.is_empty() {
        note!(
            "meridian: {file}: these have another type here than in YAML 1.1 (PyYAML, Ruby, Helm, Ansible): {}; write true, \
             false or a decimal number, or put text and names in quotes",
            scalars.join(", ")
        );
    }
    if let Some(line) = line_of_ruby(body, format) {
        note!(
            "meridian: {file}: line {line} has a template or symbol of Ruby, which programs get as a text in quotes; use --format text \
             to keep the file as it is"
        );
    }
    if let Some(line) = markdown_fence(body, format) {
        note!(
            "meridian: {file}: line {line} looks like a fence of Markdown, but is stored as a key; remove such lines"
        );
    }
    if is_too_large(body, format) {
        note!("meridian: {file} is too large to be stored with its comments; only its values are");
    }
    let names = textual_booleans(body, format);
    if !names.is_empty() {
        note!(
            "meridian: {file}: stored as text, not as a boolean: {}; write true or false without capitals and quotation marks for a \
             boolean",
            names.join(", ")
        );
    }
}

/// Prints the note about a value from the command line that the shell has probably altered.
pub(crate) fn report_value(path: &str, value: &str) {
    if value.is_empty() {
        note!(
            "meridian: the value for {path} is empty; if it is a reference such as '${{secret:NAME}}', put it in single quotes"
        );
    } else if value.trim_start().starts_with(['{', '['])
        && let Err(error) = serde_json::from_str::<serde::de::IgnoredAny>(value)
    {
        note!(
            "meridian: the value for {path} is stored as text, because it is not valid JSON: {error}"
        );
    }
}

/// The number of the first line of a YAML file with ERB, or with a symbol such as `:warn`.
fn line_of_ruby(body: &[u8], format: &str) -> Option<usize> {
    Format::named(format.trim_start_matches('.')).filter(|it| *it == Format::Yaml)?;
    let is_symbol = |word: &str| {
        word.strip_prefix(':')
            .is_some_and(|name| name.starts_with(|c: char| c.is_ascii_lowercase()))
    };
    let is_ruby = |line: &str| {
        let line = line.trim_start().trim_start_matches("- ");
        let value =
            line.split_once(": ").map_or("", |(_, value)| value.trim_start_matches([' ', '[']));
        !line.starts_with('#') && (line.contains("<%") || is_symbol(line) || is_symbol(value))
    };
    Some(Format::Yaml.decode(body).ok()?.lines().position(is_ruby)? + 1)
}

/// The number of the first line of a properties file that begins or ends a block of Markdown.
fn markdown_fence(body: &[u8], format: &str) -> Option<usize> {
    Format::named(format.trim_start_matches('.')).filter(|it| *it == Format::Properties)?;
    let text = Format::Properties.decode(body).ok()?;
    let is_fence = |line: &str| ["```", "~~~"].iter().any(|it| line.trim_start().starts_with(it));
    Some(text.lines().position(is_fence)? + 1)
}

/// The paths of texts in a flat format that look like a boolean.
fn textual_booleans(body: &[u8], format: &str) -> Vec<String> {
    /// The maximum number of paths in the note.
    const PATHS_MAX: usize = 8;
    if !Format::named(format.trim_start_matches('.')).is_some_and(Format::has_flat_names) {
        return vec![];
    }
    let Ok(value) = parse_document(body, format) else {
        return vec![];
    };
    let is_boolean =
        |text: &str| ["true", "false"].iter().any(|name| text.eq_ignore_ascii_case(name));
    let leaves = value.leaves().into_iter();
    let found = leaves.filter(|(_, leaf)| matches!(leaf, Value::Text(text) if is_boolean(text)));
    found.take(PATHS_MAX).map(|(path, _)| path.to_string()).collect()
}

/// The scalars of a YAML file that have another meaning in version 1.1, with their lines.
fn ambiguous_scalars(body: &[u8], format: &str) -> Vec<String> {
    let is_yaml = Format::named(format.trim_start_matches('.')) == Some(Format::Yaml);
    // Only Meridian reads flags, whose variants are often called `on` and `off`.
    if !is_yaml || yaml::read(body).is_ok_and(|value| has_flags(&value)) {
        return vec![];
    }
    let found = yaml::ambiguous_scalars(body).into_iter();
    let each = found.map(|(line, text)| {
        // Digits can be a credential.
        let is_word = text.bytes().all(|byte| byte.is_ascii_alphabetic());
        let is_date = text.get(4..5) == Some("-") && text.get(7..8) == Some("-");
        let kind = if is_date { "a date" } else { "a number" };
        format!("line {line}: {}", if is_word { &text } else { kind })
    });
    each.collect()
}

fn has_flags(document: &Value) -> bool {
    let flags = document.as_object().and_then(|document| document.get("flags")?.as_object());
    flags.is_some_and(|flags| flags.iter().all(|(_, flag)| flag.as_object().is_some()))
}

fn is_too_large(body: &[u8], format: &str) -> bool {
    let source =
        Source::new(format, body.to_vec()).filter(|_| !Source::is_only_values(format, body));
    let value = source.as_ref().and_then(|source| source.read().ok());
    value.is_some_and(|value| Content { value, source }.encode().len() > STATE_BYTES_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn templates_and_symbols_of_ruby_are_named() {
        for line in ["size: <%= 2 * 3 %>", ":level: 1", "level: :warn", "- :a"] {
            let text = format!("# <% %>\nlisten: :8080\n{line}\n");
            assert_eq!(line_of_ruby(text.as_bytes(), "yaml"), Some(3), "{line}");
        }
    }

    #[test]
    fn a_fence_of_markdown_is_named() {
        assert_eq!(markdown_fence(b"\n```properties\na=1\n```\n", ".properties"), Some(2));
        assert_eq!(markdown_fence(b"a=```\n", "properties"), None);
    }

    #[test]
    fn scalars_with_another_meaning_in_yaml_1_1_are_named_with_their_lines() {
        let text = "debug: no\nmode: 0644\nlimit: 10_000\nok: ['no', 10, true, 0x1F]\nerrors:\n  404: missing\n";
        let named = ["line 1: no", "line 2: a number", "line 3: a number", "line 6: a number"];
        assert_eq!(ambiguous_scalars(text.as_bytes(), "yaml"), named);
        assert_eq!(ambiguous_scalars(b"at: 2026-01-05T09:00:00+01:00", "yaml"), ["line 1: a date"]);
        assert!(ambiguous_scalars(b"flags:\n  pay: {default: off}\n", "yaml").is_empty());
        assert!(ambiguous_scalars(b"debug=no\n", "properties").is_empty());
    }

    #[test]
    fn texts_that_look_like_booleans_are_named() {
        for (format, text, paths) in [
            ("properties", "a=true\nb=TRUE\nc.d=False\n", &["/b", "/c/d"][..]),
            ("env", "A=true\nB=\"true\"\nC=FALSE\nD=truely\n", &["/B", "/C"]),
            ("yaml", "a: TRUE\nb: \"true\"\n", &[]),
        ] {
            assert_eq!(textual_booleans(text.as_bytes(), format), paths, "{format}: {text}");
        }
    }
}
