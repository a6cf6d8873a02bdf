//! Renders the content of a file: a document in a format, or a template with several documents.
//!
//! A template accesses its documents by name (a single one is `document`). Unknown names are errors, the work and the
//! output are limited, and a template cannot read files. In addition to the filters of Jinja, there are `urlencode`, which also
//! encodes `/`, and `b64decode`.

use std::collections::BTreeMap;
use std::io::{self, Write};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_domain::config::format::Format;
use meridian_domain::config::format::env_readers::{self, Reader};
use meridian_domain::config::format::variables::Naming;
use meridian_domain::config::value::Value;
use minijinja::value::{Value as TemplateValue, ValueKind};
use minijinja::{AutoEscape, Environment, Error, ErrorKind, UndefinedBehavior};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::file::FileEntry;
use crate::run::DocumentValue;

/// Maximum number of steps of a template.
const FUEL: u64 = 5_000_000;
/// Maximum output of a template, in bytes.
const BYTES_MAX: usize = 16 << 20;

/// The characters that have the same meaning in every part of a URL (RFC 3986, section 2.3).
const UNRESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Renders the content of a file. Blocks.
pub(super) fn file(
    item: &FileEntry,
    documents: Vec<(String, DocumentValue)>,
) -> Result<Vec<u8>, String> {
    if let (None, true, [(_, document)]) = (&item.template, item.is_text(), documents.as_slice())
        && let Some(bytes) = &document.bytes
    {
        return Ok(bytes.clone());
    }

    let documents = documents.into_iter().map(|(name, document)| (name, document.value));
    let documents: Vec<(String, Value)> = documents.collect();
    match (&item.template, documents.as_slice()) {
        (Some(template), _) => {
            let source = crate::input::read_to_string(template)
                .map_err(|error| format!("cannot read {}: {error}", template.display()))?;
            self::template(&source, &documents)
                .map_err(|reason| format!("{}: {reason}", template.display()))
        }
        (None, [(_, document)]) if item.is_text() => match document {
            Value::Text(text) => Ok(text.as_bytes().to_vec()),
            other => Err(format!(
                "the format text is for documents that are one text, this one is {}",
                other.kind()
            )),
        },
        (None, [(_, document)]) => {
            let format = item.format().ok_or("its format is unknown")?;
            let reader = item.reader()?;
            let bytes = self::document(document, format, item.naming()?, reader)?;
            if (format, reader) == (Format::Env, Reader::Dotenv)
                && let Some(warning) = env_readers::warning(&String::from_utf8_lossy(&bytes))
            {
                item.warn(warning.replace("--reader", "the setting `reader`:"));
            }
            Ok(bytes)
        }
        (None, _) => Err("several documents need a `template`".into()),
    }
}

/// Renders a document in a format.
pub(super) fn document(
    value: &Value,
    format: Format,
    naming: Naming,
    reader: Reader,
) -> Result<Vec<u8>, String> {
    let mut text = match format {
        Format::Env => reader.write(value, naming)?,
        format => format.write_effective(value)?,
    };
    if !text.ends_with('\n') {
        text.push('\n');
    }
    Ok(text.into_bytes())
}

/// Renders a template with documents.
pub(super) fn template(source: &str, documents: &[(String, Value)]) -> Result<Vec<u8>, String> {
    let mut environment = Environment::new();
    environment.set_undefined_behavior(UndefinedBehavior::Strict);
    environment.set_auto_escape_callback(|_| AutoEscape::None);
    environment.set_fuel(Some(FUEL));
    environment.add_filter("urlencode", url_encode);
    environment.add_filter("b64decode", base64_decode);
    // Jinja has Python's methods, and templates usually iterate over a map with this one.
    environment.set_unknown_method_callback(|state, value, method, arguments| {
        if method == "items" && value.kind() == ValueKind::Map && arguments.is_empty() {
            return state.apply_filter("items", std::slice::from_ref(value));
        }
        Err(Error::from(ErrorKind::UnknownMethod))
    });
    let values: BTreeMap<&str, TemplateValue> =
        documents.iter().map(|(name, value)| (name.as_str(), to_template_value(value))).collect();
    let mut sink = LimitedOutput(vec![]);
    let template =
        environment.template_from_str(source).map_err(|error| describe_error(&error, source))?;
    template
        .render_captured_to(TemplateValue::from(values), &mut sink)
        .map_err(|error| describe_error(&error, source))?;
    let LimitedOutput(mut bytes) = sink;
    // The engine removes the line break at the end of the template.
    if source.ends_with('\n') {
        bytes.push(b'\n');
    }
    Ok(bytes)
}

/// Encodes a text for any part of a URL. Jinja's own filter keeps `/`, which ends the password in `postgres://user:password@host`.
fn url_encode(value: &TemplateValue) -> Result<String, Error> {
    if value.is_undefined() || value.is_none() {
        return Err(Error::new(ErrorKind::InvalidOperation, "urlencode needs a text"));
    }
    let text = value.to_string();
    Ok(utf8_percent_encode(&text, UNRESERVED).to_string())
}

/// Decodes Base64, with or without line breaks. Errors do not contain the value.
fn base64_decode(value: &TemplateValue) -> Result<String, Error> {
    let failed = |reason| Error::new(ErrorKind::InvalidOperation, reason);
    let text = value.as_str().ok_or_else(|| failed("b64decode needs a text"))?;
    let text: String = text.split_ascii_whitespace().collect();
    let bytes = STANDARD.decode(text).map_err(|_| failed("b64decode: the text is not Base64"))?;
    String::from_utf8(bytes).map_err(|_| {
        failed(
            "b64decode: the bytes are no text; write them with `format = \"text\"` and a document that is only the secret",
        )
    })
}

/// The error with its line and the undefined name, without values of documents.
fn describe_error(error: &minijinja::Error, source: &str) -> String {
    let line = error.line().map(|line| format!("line {line}: ")).unwrap_or_default();
    let undefined = match error.kind() {
        ErrorKind::UndefinedError => error.range().and_then(|range| source.get(range)),
        _ => None,
    };
    let detail =
        error.detail().or(undefined).map(|detail| format!(" ({detail})")).unwrap_or_default();
    format!("{line}{}{detail}", error.kind())
}

/// Converts a document for templates. A number that the engine would print differently from its literal becomes text.
fn to_template_value(value: &Value) -> TemplateValue {
    match value {
        Value::Null => TemplateValue::from(()),
        Value::Bool(boolean) => TemplateValue::from(*boolean),
        Value::Text(text) => TemplateValue::from(&**text),
        Value::Number(number) => {
            let literal = number.literal();
            let integer = literal.parse::<i64>().ok().map(TemplateValue::from);
            let float = || literal.parse::<f64>().ok().map(TemplateValue::from);
            let number_value = integer.or_else(float).filter(|shown| shown.to_string() == literal);
            number_value.unwrap_or_else(|| TemplateValue::from(literal))
        }
        Value::List(items) => items.iter().map(to_template_value).collect(),
        Value::Object(members) => {
            let members = members.in_order();
            TemplateValue::from_pairs(
                members.map(|(name, value)| (&**name, to_template_value(value))),
            )
        }
    }
}

struct LimitedOutput(Vec<u8>);

impl Write for LimitedOutput {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > BYTES_MAX {
            return Err(io::Error::other("the output is too large"));
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;
    use meridian_domain::config::format::json;

    fn made(source: &str) -> Result<String, String> {
        let text = r#"{"port":80,"rate":1.10,"hosts":["a","b"],"tag":"<x>"}"#;
        let document = json::read(text.as_bytes()).unwrap();
        let bytes = template(source, &[("web".into(), document)])?;
        Ok(String::from_utf8(bytes).unwrap())
    }

    #[test]
    fn a_template_sees_documents_by_name_and_numbers_as_they_were_written() {
        let source = "listen {{ web.port + 1 }} {{ web.rate }} {{ web.tag }}\n{% for h in web.hosts %}{{ h }};{% endfor %}\n";
        assert_eq!(made(source).unwrap(), "listen 81 1.10 <x>\na;b;\n");
        let names = made("{% for name, _ in web.items() %}{{ name }} {% endfor %}");
        assert_eq!(names.unwrap(), "port rate hosts tag ");
    }

    #[test]
    fn template_errors_contain_the_line_but_no_values() {
        for (source, part) in [
            ("x\n{{ web.nothing }}", "line 2"),
            ("{{ web.nothing }}", "web.nothing"),
            ("{% for %}", "line 1"),
            (
                "{% for i in range(100000) %}{% for j in range(100000) %}x{% endfor %}{% endfor %}",
                "fuel",
            ),
            ("{{ web.tag + 1 }}", "line 1"),
        ] {
            let refused = made(source).unwrap_err();
            assert!(refused.contains(part) && !refused.contains("<x>"), "{source}: {refused}");
        }
    }

    #[test]
    fn secrets_can_be_encoded_and_decoded() {
        let render = |source: &str, text: &str| {
            let bytes = template(source, &[("secret".into(), Value::text(text))])?;
            Ok::<_, String>(String::from_utf8(bytes).unwrap())
        };
        for (text, encoded) in [
            ("p@ss/w#rd?%41 {:}", "p%40ss%2Fw%23rd%3F%2541%20%7B%3A%7D"),
            ("a-b_c.d~9", "a-b_c.d~9"),
            ("ä&=+", "%C3%A4%26%3D%2B"),
            ("", ""),
        ] {
            assert_eq!(render("{{ secret | urlencode }}", text).unwrap(), encoded);
        }
        for (text, decoded) in [("aGVsbG8=", "hello"), ("aGVs\nbG8=\n", "hello"), ("", "")] {
            assert_eq!(render("{{ secret | b64decode }}", text).unwrap(), decoded);
        }
        for wrong in ["s3cret!", "AP8K"] {
            let refused = render("{{ secret | b64decode }}", wrong).unwrap_err();
            assert!(refused.contains("b64decode") && !refused.contains(wrong), "{refused}");
        }
    }

    #[test]
    fn documents_are_written_in_every_format() {
        let value = json::read(br#"{"a":{"b":"x\"$y"},"n":1.0}"#).unwrap();
        let text = |format| {
            String::from_utf8(document(&value, format, Naming::default(), Reader::Dotenv).unwrap())
                .unwrap()
        };
        assert_eq!(text(Format::Env), "A_B='x\"$y'\nN=\"1.0\"\n");
        for format in [Format::Json, Format::Yaml, Format::Toml] {
            let back = format.read(text(format).as_bytes()).unwrap();
            assert_eq!(back, value, "{format:?}");
        }
    }
}
