//! Parses the text of a schema: JSON with bounded size and depth and without duplicate names.
//!
//! JSON does not define the meaning of duplicate names in an object, and parsers differ. A schema that two parsers
//! would read differently is rejected.

use std::fmt;

use meridian_core::limits::{SCHEMA_BYTES_MAX, SCHEMA_DEPTH_MAX};
use serde_json::{Map, Value};

use crate::invalid::Invalid;

/// Parses a schema without compiling it.
pub fn read(source: &[u8]) -> Result<Value, Invalid> {
    check_limit("bytes", source.len(), SCHEMA_BYTES_MAX)?;
    let mut deserializer = serde_json::Deserializer::from_slice(source);
    let parsed =
        serde::Deserialize::deserialize(&mut deserializer).and_then(|UniqueNames(value)| {
            deserializer.end()?;
            Ok(value)
        });
    let value =
        parsed.map_err(|error: serde_json::Error| Invalid::Malformed { why: error.to_string() })?;
    check_limits(&value)?;
    Ok(value)
}

/// Checks the size and depth of a schema that was parsed elsewhere.
pub fn check_limits(schema: &Value) -> Result<(), Invalid> {
    check_limit("levels", depth(schema, 0), SCHEMA_DEPTH_MAX)?;
    check_limit("bytes", size(schema), SCHEMA_BYTES_MAX)
}

fn check_limit(what: &'static str, found: usize, limit: usize) -> Result<(), Invalid> {
    if found <= limit {
        return Ok(());
    }
    Err(Invalid::TooLarge { what, found: found as u64, limit: limit as u64 })
}

/// Returns the nesting depth of a value. Counting stops just above the limit, which also bounds the recursion.
pub fn depth(value: &Value, above: usize) -> usize {
    if above > SCHEMA_DEPTH_MAX {
        return above;
    }
    let below = match value {
        Value::Array(items) => items.iter().map(|v| depth(v, above + 1)).max(),
        Value::Object(fields) => fields.values().map(|v| depth(v, above + 1)).max(),
        _ => None,
    };
    below.unwrap_or(above)
}

/// Returns about the least size of a value as text, in bytes.
fn size(value: &Value) -> usize {
    // A comma or the closing bracket follows each part.
    let enclosed = |parts: usize| 1 + parts.max(1);
    match value {
        Value::Null | Value::Bool(_) => 4,
        // The source may have a shorter form, such as `1e15`.
        Value::Number(number) => number.to_string().len().min(4),
        Value::String(text) => text.len() + 2,
        Value::Array(items) => enclosed(items.iter().map(|item| size(item) + 1).sum()),
        Value::Object(fields) => {
            enclosed(fields.iter().map(|(name, field)| name.len() + 3 + size(field) + 1).sum())
        }
    }
}

/// A value without duplicate names.
struct UniqueNames(Value);

impl<'de> serde::Deserialize<'de> for UniqueNames {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        from.deserialize_any(Visitor).map(UniqueNames)
    }
}

struct Visitor;

impl<'de> serde::de::Visitor<'de> for Visitor {
    type Value = Value;

    fn expecting(&self, to: &mut fmt::Formatter<'_>) -> fmt::Result {
        to.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Value, E> {
        Ok(Value::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_u64<E>(self, value: u64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_f64<E>(self, value: f64) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_str<E>(self, value: &str) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_string<E>(self, value: String) -> Result<Value, E> {
        Ok(value.into())
    }

    fn visit_seq<A: serde::de::SeqAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut items = vec![];
        while let Some(UniqueNames(item)) = from.next_element()? {
            items.push(item);
        }
        Ok(Value::Array(items))
    }

    fn visit_map<A: serde::de::MapAccess<'de>>(self, mut from: A) -> Result<Value, A::Error> {
        let mut fields = Map::new();
        while let Some(name) = from.next_key::<String>()? {
            if fields.contains_key(&name) {
                return Err(serde::de::Error::custom(format!("{name:?} is defined twice")));
            }
            let UniqueNames(value) = from.next_value()?;
            fields.insert(name, value);
        }
        Ok(Value::Object(fields))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn why(source: &str) -> String {
        read(source.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn syntax_errors_have_line_and_column() {
        assert!(why("{\n  \"type\": }").contains("line 2 column 11"));
        assert!(why("{} x").contains("trailing characters"));
        assert!(why("").contains("EOF"));
        assert!(read(b"{\"a\":\"\xff\"}").is_err());
    }

    #[test]
    fn duplicate_names_are_rejected() {
        let why = why("{\"properties\": {\"a\": {}, \"a\": {}}}");
        assert!(why.contains("\"a\" is defined twice"), "{why}");
    }

    #[test]
    fn size_and_depth_are_limited() {
        let deep = format!("{}true{}", "{\"not\":".repeat(110), "}".repeat(110));
        assert_eq!(read(deep.as_bytes()).unwrap_err().code(), "SCHEMA_TOO_LARGE");
        let deeper = "[".repeat(100_000);
        assert_eq!(read(deeper.as_bytes()).unwrap_err().code(), "SCHEMA_MALFORMED");
        let long = format!("{{\"title\":\"{}\"}}", "x".repeat(SCHEMA_BYTES_MAX));
        assert_eq!(read(long.as_bytes()).unwrap_err().code(), "SCHEMA_TOO_LARGE");
    }

    #[test]
    fn parsed_values_equal_those_of_serde_json() {
        let text =
            "{\"maximum\":1.5,\"minimum\":-3,\"enum\":[null,true,18446744073709551615,\"é\"]}";
        let plain: Value = serde_json::from_str(text).unwrap();
        assert_eq!(read(text.as_bytes()).unwrap(), plain);
    }
}
