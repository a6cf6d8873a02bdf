//! Converts the JSON body of a request to the JSON form of a protobuf message.
//!
//! ```text
//!   {"edits":[{"set_content":{"layer":{"document":"limits"},"document":{"rate":1.50}}}]}
//!                                                            '-> body: the document, as bytes
//! ```
//!
//! Only documents differ: they are embedded as JSON values and not as strings. Their numbers must stay as they were
//! written, so the body is parsed by the document parser, which also reports the line of errors and rejects repeated
//! names. Editors and imports can send the text of a document instead, in a field with the name of its format: `yaml`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use meridian_data_plane::service::MESSAGE_BYTES_MAX;
use meridian_domain::config::format::{ParserLimits, json};
use meridian_domain::config::value::{Number, Value};
use meridian_domain::limits;
use meridian_domain::text::excerpt;
use prost_reflect::{EnumValueDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value as Json;

use super::readable::value_name;

/// Fields that contain a document: the message, the field, and the name of the embedded document.
pub const DOCUMENTS: &[(&str, &str, &str)] = &[
    ("PutSchema", "body", "document"),
    ("SetContent", "body", "document"),
    ("SetPath", "value", "value"),
];
/// Fields for the format of a document. They are not needed for embedded documents.
pub const FORMATS: &[(&str, &str)] = &[("PutSchema", "format"), ("SetContent", "format")];
/// The formats of documents as text, each with a message in which it is the name of a field.
pub const TEXTS: &[(&str, &str)] = &[
    ("PutSchema", "yaml"),
    ("SetContent", "yaml"),
    ("SetContent", "toml"),
    ("SetContent", "properties"),
    ("SetContent", "env"),
    ("SetContent", "json"),
    ("SetContent", "text"),
];

/// Maximum depth of a request around a document, which may have the full depth itself.
const DEPTH: usize = 16;
const ROOM: ParserLimits = ParserLimits {
    bytes: limits::CHANGE_MESSAGE_BYTES_MAX,
    depth: limits::CONFIG_DEPTH_MAX + DEPTH,
    // Each node needs at least two bytes. This is also enough for the largest document.
    nodes: MESSAGE_BYTES_MAX / 2,
};

/// Parses the body of a request. The error names the invalid field.
pub fn read(of: &MessageDescriptor, body: &[u8]) -> Result<Json, String> {
    let value = json::read_within(body, ROOM)
        .map_err(|fault| format!("the body is not valid JSON: {fault}"))?;
    single(&value, &Kind::Message(of.clone()), "")
}

fn wrong<T>(at: &str, wanted: &str) -> Result<T, String> {
    let place = if at.is_empty() { "the body" } else { at };
    Err(format!("{place} must be {wanted}"))
}

/// Finds the field of a name. The flag says whether it is an embedded document.
fn field(of: &MessageDescriptor, name: &str) -> Option<(FieldDescriptor, bool)> {
    let name = match (of.name(), name) {
        // The name in other requests.
        ("ExperimentDefinition", "break_glass") => "bypass_approval",
        _ => name,
    };
    let of_this = |(message, ..): &&(&str, &str, &str)| *message == of.name();
    let mut documents = DOCUMENTS.iter().filter(of_this);
    if let Some((_, field, _)) = documents.clone().find(|(.., called)| *called == name) {
        return Some((of.get_field_by_name(field)?, true));
    }
    let is_other =
        documents.any(|(_, field, _)| *field == name) || FORMATS.contains(&(of.name(), name));
    let field = of.get_field_by_name(name).filter(|_| !is_other);
    field.map(|field| (field, false))
}

fn message(value: &Value, of: &MessageDescriptor, at: &str) -> Result<Json, String> {
    let Value::Object(members) = value else {
        return wrong(at, "an object");
    };
    let mut found = serde_json::Map::new();
    for (name, value) in members.iter() {
        let at = format!("{at}/{}", excerpt(name));
        if TEXTS.contains(&(of.name(), &**name)) {
            let Value::Text(text) = value else {
                return wrong(&at, "text");
            };
            found.insert("format".into(), (&**name).into());
            if found.insert("body".into(), STANDARD.encode(&**text).into()).is_some() {
                return Err(format!("{at} and the document exclude each other"));
            }
            continue;
        }
        let Some((field, is_document)) = field(of, name) else {
            return Err(format!("{at} is unknown"));
        };
        let value = match field.kind() {
            Kind::Bytes if is_document => STANDARD.encode(json::write_in_order(value)).into(),
            _ if is_document => json::write_in_order(value).into(),
            _ => any(value, &field, &at)?,
        };
        if found.insert(field.name().to_owned(), value).is_some() {
            return Err(format!("{at} is given twice"));
        }
    }
    Ok(found.into())
}

/// Converts the value of a field, which may be a list or map.
fn any(value: &Value, field: &FieldDescriptor, at: &str) -> Result<Json, String> {
    match (value, field.kind()) {
        (Value::Object(members), Kind::Message(entry)) if field.is_map() => {
            let kind = entry.map_entry_value_field().kind();
            let each = members.iter().map(|(name, value)| {
                let at = format!("{at}/{}", excerpt(name));
                Ok((name.to_string(), single(value, &kind, &at)?))
            });
            Ok(Json::Object(each.collect::<Result<_, String>>()?))
        }
        (Value::List(list), kind) if field.is_list() => {
            let each = list.iter().enumerate();
            let each = each.map(|(place, value)| single(value, &kind, &format!("{at}/{place}")));
            Ok(Json::Array(each.collect::<Result<_, String>>()?))
        }
        _ if field.is_list() => wrong(at, "a list"),
        (_, kind) => single(value, &kind, at),
    }
}

fn single(value: &Value, kind: &Kind, at: &str) -> Result<Json, String> {
    match (kind, value) {
        (Kind::Message(of), value) => message(value, of, at),
        (Kind::Bool, Value::Bool(yes)) => Ok((*yes).into()),
        (Kind::Bool, _) => wrong(at, "true or false"),
        (Kind::Enum(of), Value::Text(text)) => {
            // Both names are valid: `allow` and `EFFECT_ALLOW`.
            let named = |value: &EnumValueDescriptor| value_name(value).as_deref() == Some(&**text);
            let name = of.values().find(named).map(|value| value.name().to_owned());
            Ok(name.unwrap_or_else(|| text.to_string()).into())
        }
        (Kind::String | Kind::Bytes, Value::Text(text)) => Ok((&**text).into()),
        (Kind::String | Kind::Bytes | Kind::Enum(_), _) => wrong(at, "text"),
        (Kind::Float | Kind::Double, Value::Number(number)) => {
            let number = number.literal().parse::<f64>();
            number.map_or_else(|_| wrong(at, "a number"), |number| Ok(number.into()))
        }
        (Kind::Float | Kind::Double, _) => wrong(at, "a number"),
        (_, Value::Number(number)) => parse_integer(number)
            .map_or_else(|| wrong(at, "a whole number from 0"), |number| Ok(number.into())),
        _ => wrong(at, "a whole number from 0"),
    }
}

/// Parses an integer without a sign. As in JSON Schema, `2.0` is valid.
fn parse_integer(number: &Number) -> Option<i64> {
    let literal = number.literal();
    let digits = match literal.split_once('.') {
        Some((digits, fraction)) if fraction.bytes().all(|byte| byte == b'0') => digits,
        _ => literal,
    };
    digits.parse().ok().filter(|number| *number >= 0)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use serde_json::json;

    use super::*;

    fn change(text: &str) -> Result<Json, String> {
        let pool = meridian_proto::descriptors();
        let of = pool.get_message_by_name("meridian.v1.ChangeSet");
        read(&of.unwrap(), text.as_bytes())
    }

    #[test]
    fn documents_are_embedded_as_json_with_unchanged_numbers() {
        let text = r#"{"edits": [
            {"set_content": {"layer": {"document": "limits"}, "document": {"rate": 1.50}, "base": 7.0}},
            {"set_path": {"path": "/a", "value": null}}
        ]}"#;
        let body = STANDARD.encode(r#"{"rate":1.50}"#);
        let expected = json!({"edits": [
            {"set_content": {"layer": {"document": "limits"}, "body": body, "base": 7}},
            {"set_path": {"path": "/a", "value": "null"}},
        ]});
        assert_eq!(change(text).unwrap(), expected);
    }

    #[test]
    fn a_document_can_be_yaml_text() {
        let text = r#"{"edits": [{"set_content": {"yaml": "rate: 1.50 # as text"}}]}"#;
        let body = STANDARD.encode("rate: 1.50 # as text");
        let expected = json!({"edits": [{"set_content": {"format": "yaml", "body": body}}]});
        assert_eq!(change(text).unwrap(), expected);
    }

    #[test]
    fn a_document_can_be_text_in_other_formats_unlike_a_schema() {
        for format in ["toml", "properties", "env"] {
            let text = format!(r#"{{"edits": [{{"set_flat_content": {{"{format}": "a=1"}}}}]}}"#);
            let body = STANDARD.encode("a=1");
            let expected =
                json!({"edits": [{"set_flat_content": {"format": format, "body": body}}]});
            assert_eq!(change(&text).unwrap(), expected);
        }
        let schema = r#"{"edits": [{"put_schema": {"toml": "a=1"}}]}"#;
        assert!(change(schema).unwrap_err().contains("/edits/0/put_schema/toml is unknown"));
    }

    #[test]
    fn enumerations_have_two_names() {
        let pool = meridian_proto::descriptors();
        let grant = pool.get_message_by_name("meridian.v1.Grant").unwrap();
        for name in ["deny", "EFFECT_DENY"] {
            let text = format!(r#"{{"effect": "{name}"}}"#);
            assert_eq!(read(&grant, text.as_bytes()).unwrap(), json!({"effect": "EFFECT_DENY"}));
        }
    }

    #[test]
    fn experiments_can_bypass_approvals_by_the_name_of_other_requests() {
        let pool = meridian_proto::descriptors();
        let definition = pool.get_message_by_name("meridian.v1.ExperimentDefinition").unwrap();
        for name in ["break_glass", "bypass_approval"] {
            let text = format!(r#"{{"{name}": true}}"#);
            let expected = json!({"bypass_approval": true});
            assert_eq!(read(&definition, text.as_bytes()).unwrap(), expected);
        }
    }

    #[test]
    fn undefined_fields_are_rejected_with_their_position() {
        for (text, why) in [
            (r#"{"edits": {}}"#, "/edits must be a list"),
            (r#"{"edit": []}"#, "/edit is unknown"),
            (
                r#"{"edits": [{"set_content": {"body": "e30="}}]}"#,
                "/edits/0/set_content/body is unknown",
            ),
            (
                r#"{"edits": [{"set_content": {"format": "yaml"}}]}"#,
                "/edits/0/set_content/format is unknown",
            ),
            (
                r#"{"edits": [{"set_content": {"document": {}, "yaml": ""}}]}"#,
                "/edits/0/set_content/yaml and the document exclude each other",
            ),
            (r#"{"not_before_unix_ms": -1}"#, "/not_before_unix_ms must be a whole number from 0"),
            (r#"{"not_before_unix_ms": 1.5}"#, "/not_before_unix_ms must be a whole number from 0"),
            ("{\"id\": \"a\",\n \"id\": \"b\"}", "line 2, column 2"),
            ("[]", "the body must be an object"),
        ] {
            let error = change(text).unwrap_err();
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
