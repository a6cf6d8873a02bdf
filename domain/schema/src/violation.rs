//! Violations: the errors of a document, each with path, rule and value.
//!
//! A value is displayed only if it is a scalar, and it is truncated. It is hidden if any schema that may apply to its
//! path or to a parent path contains `writeOnly` or `x-meridian-sensitive`. Messages never contain the value.

use jsonschema::ValidationError;
use jsonschema::error::ValidationErrorKind;
use meridian_core::limits::VALUE_SHOWN_CHARS_MAX;
use serde_json::Value;

use crate::keyword::{SENSITIVE, escape_token};
use crate::lookup::{ApplicableSchemas, SchemaLookup};

/// A part of a document that violates the schema.
///
/// The caller knows the document and the layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The JSON pointer in the document; empty for the whole document.
    pub path: Box<str>,
    /// The JSON pointer in the schema.
    pub schema_path: Box<str>,
    /// The violated keyword: `maximum`, `required`, `x-meridian-rules`.
    pub rule: Box<str>,
    /// The condition that must hold, without the value.
    pub message: Box<str>,
    /// A scalar as JSON, truncated to [`VALUE_SHOWN_CHARS_MAX`] characters; for other or sensitive values a
    /// description.
    pub value: Box<str>,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let path = if self.path.is_empty() { "/" } else { &self.path };
        write!(to, "{path}: {} ({}; it is {})", self.message, self.rule, self.value)
    }
}

/// Formats a value for display.
pub fn display_value(value: &Value, sensitive: bool) -> Box<str> {
    let text = match value {
        Value::Array(items) => return format!("a list of {}", items.len()).into(),
        Value::Object(fields) => {
            let plural = if fields.len() == 1 { "" } else { "s" };
            return format!("an object of {} field{plural}", fields.len()).into();
        }
        _ if sensitive => return "hidden".into(),
        Value::String(text) => {
            let truncated: String = text.chars().take(VALUE_SHOWN_CHARS_MAX + 1).collect();
            Value::String(truncated).to_string()
        }
        scalar => scalar.to_string(),
    };
    if text.chars().count() <= VALUE_SHOWN_CHARS_MAX {
        return text.into();
    }
    let truncated: String = text.chars().take(VALUE_SHOWN_CHARS_MAX - 1).collect();
    format!("{truncated}…").into()
}

/// Returns the value at a pointer, or the nearest existing parent.
pub fn nearest<'v>(value: &'v Value, pointer: &str) -> &'v Value {
    let mut pointer = pointer;
    loop {
        if let Some(found) = value.pointer(pointer) {
            return found;
        }
        match pointer.rsplit_once('/') {
            Some((above, _)) => pointer = above,
            None => return value,
        }
    }
}

/// Whether a subschema marks its value as sensitive.
pub(crate) fn is_marked(schema: &serde_json::Map<String, Value>) -> bool {
    ["writeOnly", SENSITIVE].iter().any(|keyword| schema.get(*keyword) == Some(&Value::Bool(true)))
}

/// Whether the value at `pointer` must not be displayed. `shape` should include schemas that apply only sometimes.
pub fn is_sensitive(shape: &SchemaLookup<'_>, pointer: &str) -> bool {
    let marked =
        |applicable: &ApplicableSchemas<'_>| applicable.iter().any(|(_, schema)| is_marked(schema));
    let mut applicable = shape.whole();
    if marked(&applicable) {
        return true;
    }
    for token in pointer.split('/').skip(1) {
        let name = token.replace("~1", "/").replace("~0", "~");
        let mut child = shape.field(&applicable, &name);
        if let Ok(index) = name.parse() {
            child.extend(shape.item(&applicable, index));
        }
        if marked(&child) {
            return true;
        }
        applicable = child;
    }
    false
}

/// Converts an error of the validator to a violation.
pub fn from_error(error: &ValidationError<'_>, shape: &SchemaLookup<'_>) -> Violation {
    let path = error.instance_path().as_str();
    let schema_path = error.schema_path().as_str();
    let keyword = error.kind().keyword();
    let last = schema_path.rsplit('/').next().unwrap_or_default();
    let rule = match error.kind() {
        ValidationErrorKind::Custom { .. } => last,
        ValidationErrorKind::FalseSchema => keyword_of_false(schema_path),
        _ => keyword,
    };
    let sensitive = is_sensitive(shape, path);
    Violation {
        path: path.into(),
        schema_path: schema_path.into(),
        rule: rule.into(),
        message: message(error, sensitive).into(),
        value: display_value(error.instance(), sensitive),
    }
}

/// Returns the keyword that contains a schema `false`.
fn keyword_of_false(schema_path: &str) -> &str {
    let mut tokens = schema_path.rsplit('/');
    let last = tokens.next().unwrap_or_default();
    if ["properties", "patternProperties", "dependentSchemas"]
        .contains(&tokens.next().unwrap_or_default())
    {
        return "false";
    }
    if last.is_empty() { "false" } else { last }
}

fn message(error: &ValidationError<'_>, sensitive: bool) -> String {
    let names = |names: &[String]| {
        let quoted = names.iter().take(8).map(|name| format!("{name:?}"));
        quoted.collect::<Vec<_>>().join(", ")
    };
    match error.kind() {
        ValidationErrorKind::Required { property } => {
            format!("{property} is required")
        }
        ValidationErrorKind::AdditionalProperties { unexpected }
        | ValidationErrorKind::UnevaluatedProperties { unexpected } => {
            format!("{} is not a field of this schema", names(unexpected))
        }
        ValidationErrorKind::Enum { options } if !sensitive => {
            format!("value is not one of {}", display_values(options))
        }
        ValidationErrorKind::Constant { expected_value } if !sensitive => {
            format!("value is not {}", display_value(expected_value, false))
        }
        ValidationErrorKind::Pattern { pattern } => format!("value does not match {pattern:?}"),
        ValidationErrorKind::Format { format } => {
            format!("value is not {}", describe_format(format))
        }
        ValidationErrorKind::BacktrackLimitExceeded { .. } => {
            "the pattern takes too many steps for this value; simplify the pattern".into()
        }
        ValidationErrorKind::FalseSchema => "nothing is allowed here".into(),
        ValidationErrorKind::PropertyNames { error } => {
            format!("a name here is not allowed: {}", error.masked_with("it"))
        }
        _ => error.masked().to_string(),
    }
}

fn display_values(options: &Value) -> String {
    let Value::Array(options) = options else {
        return display_value(options, false).into();
    };
    let mut all: Vec<_> = options.iter().take(16).map(|o| display_value(o, false)).collect();
    if options.len() > all.len() {
        all.push("…".into());
    }
    all.join(", ")
}

fn describe_format(format: &str) -> String {
    match format {
        "go-duration" => "a duration with its unit: 250ms, 1h30m, 7d".into(),
        "quantity" => "a quantity: 500m, 2, 1.5Gi".into(),
        "cron" => "five fields of cron: minute, hour, day, month, weekday".into(),
        other => format!("in the format {other}"),
    }
}

/// The place of a value in a document. It is displayed as a JSON pointer, which is written only for a violation: one for each of many
/// values below a long name would take minutes.
#[derive(Clone, Copy, Debug)]
pub enum Place<'p> {
    Document,
    Field(&'p Place<'p>, &'p str),
    Item(&'p Place<'p>, usize),
}

impl std::fmt::Display for Place<'_> {
    fn fmt(&self, to: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Document => Ok(()),
            Self::Field(above, name) => write!(to, "{above}/{}", escape_token(name)),
            Self::Item(above, index) => write!(to, "{above}/{index}"),
        }
    }
}

/// Appends a name to a JSON pointer.
pub fn child_pointer(path: &str, name: &str) -> String {
    format!("{path}/{}", escape_token(name))
}
