//! A TOML parser and writer, based on the document tree of the `toml` crate, which keeps literals and positions.
//!
//! Decimal numbers keep their literal without a leading `+` and without `_`, which JSON does not allow. Other radices
//! become decimal. Infinities and NaN are rejected. Dates and times become text.

use std::fmt::Write as _;
use std::ops::Range;
use std::sync::Arc;

use toml::Spanned;
use toml::de::{DeInteger, DeTable, DeValue};

use super::{Bounds, ParseError, json};
use crate::value::{Number, Object, Value};

/// Parses a document.
pub fn read(bytes: &[u8]) -> Result<Value, ParseError> {
    let text = super::text(bytes, super::ParserLimits::DOCUMENT.bytes)?;
    let text = &*text;
    let table = DeTable::parse(text).map_err(|error| {
        let at = error.span().map_or(0, |span| span.start);
        ParseError::at(text, at, error.message())
    })?;
    let mut bounds = Bounds::default();
    let span = table.span();
    object(text, &mut bounds, 1, &span, table.get_ref())
}

fn object(
    text: &str,
    bounds: &mut Bounds,
    depth: usize,
    span: &Range<usize>,
    table: &DeTable<'_>,
) -> Result<Value, ParseError> {
    bounds.count_value(depth).map_err(|why| ParseError::at(text, span.start, why))?;
    let mut members: Vec<(Arc<str>, Value)> = Vec::with_capacity(table.len());
    let mut written: Vec<_> = table.iter().collect();
    written.sort_by_key(|(name, _)| name.span().start);
    for (name, value) in written {
        let name: &str = name.get_ref();
        members.push((name.into(), convert(text, bounds, depth + 1, value)?));
    }
    Object::from_members(members)
        .map(Value::Object)
        .map_err(|name| ParseError::at(text, span.start, super::duplicate_name(&name)))
}

fn convert(
    text: &str,
    bounds: &mut Bounds,
    depth: usize,
    value: &Spanned<DeValue<'_>>,
) -> Result<Value, ParseError> {
    let span = value.span();
    let fault = |why: &str| ParseError::at(text, span.start, why);
    if let DeValue::Table(table) = value.get_ref() {
        return object(text, bounds, depth, &span, table);
    }
    bounds.count_value(depth).map_err(|why| ParseError::at(text, span.start, why))?;
    Ok(match value.get_ref() {
        DeValue::String(string) => Value::text(string),
        DeValue::Boolean(flag) => Value::Bool(*flag),
        DeValue::Integer(integer) => Value::Number(to_number(integer).ok_or_else(|| {
            fault("an integer has at most 512 digits, or 128 bits in another radix")
        })?),
        DeValue::Float(float) => {
            let literal = float.as_str().replace('_', "");
            let literal = literal.strip_prefix('+').unwrap_or(&literal);
            Value::Number(
                Number::parse(literal)
                    .ok_or_else(|| fault("infinity and NaN are not supported"))?,
            )
        }
        DeValue::Datetime(moment) => Value::text(&moment.to_string()),
        DeValue::Array(array) => {
            let elements = array.iter().map(|element| convert(text, bounds, depth + 1, element));
            Value::List(elements.collect::<Result<_, _>>()?)
        }
        DeValue::Table(_) => return Err(fault("a table in a table")),
    })
}

fn to_number(integer: &DeInteger<'_>) -> Option<Number> {
    let digits = integer.as_str().replace('_', "");
    let digits = digits.strip_prefix('+').unwrap_or(&digits);
    if integer.radix() == 10 {
        return Number::parse(digits);
    }
    let number = u128::from_str_radix(digits, integer.radix()).ok()?;
    Number::parse(&number.to_string())
}

/// Writes a document. TOML has no `null`, and its top level is a table.
pub fn write(value: &Value) -> Result<String, Box<str>> {
    let Value::Object(object) = value else {
        return Err(format!("the top level of TOML is a table, not {}", value.kind()).into());
    };
    let mut text = String::new();
    table(&mut text, &mut vec![], object)?;
    Ok(text)
}

/// Writes members that are not tables first, because everything after a table header belongs to that table.
fn table(text: &mut String, path: &mut Vec<String>, object: &Object) -> Result<(), Box<str>> {
    let is_table = |value: &Value| matches!(value, Value::Object(_));
    for (name, value) in object.in_order().filter(|(_, value)| !is_table(value)) {
        let _ = write!(text, "{} = ", key(name));
        inline(text, value, path)?;
        text.push('\n');
    }
    for (name, value) in object.in_order() {
        let Value::Object(inner) = value else {
            continue;
        };
        path.push(key(name));
        let only_tables = !inner.is_empty() && inner.iter().all(|(_, value)| is_table(value));
        if !only_tables {
            let blank = if text.is_empty() { "" } else { "\n" };
            let _ = writeln!(text, "{blank}[{}]", path.join("."));
        }
        table(text, path, inner)?;
        path.pop();
    }
    Ok(())
}

fn key(name: &str) -> String {
    let bare = !name.is_empty()
        && name.bytes().all(|b| b.is_ascii_alphanumeric() || matches!(b, b'-' | b'_'));
    if bare {
        return name.to_owned();
    }
    let mut quoted = String::new();
    json::write_string(&mut quoted, name);
    quoted
}

pub(super) fn inline(text: &mut String, value: &Value, path: &[String]) -> Result<(), Box<str>> {
    match value {
        Value::Null => {
            return Err(format!("TOML cannot express null, as below {:?}", path.join(".")).into());
        }
        Value::Bool(flag) => {
            let _ = write!(text, "{flag}");
        }
        Value::Number(number) => text.push_str(number.literal()),
        Value::Text(string) => json::write_string(text, string),
        Value::List(list) => {
            text.push('[');
            for (index, element) in list.iter().enumerate() {
                text.push_str(if index == 0 { "" } else { ", " });
                inline(text, element, path)?;
            }
            text.push(']');
        }
        Value::Object(object) => {
            text.push('{');
            for (index, (name, member)) in object.in_order().enumerate() {
                let _ = write!(text, "{}{} = ", if index == 0 { " " } else { ", " }, key(name));
                inline(text, member, path)?;
            }
            text.push_str(if object.is_empty() { "}" } else { " }" });
        }
    }
    Ok(())
}
