//! Replaces the placeholders `${name}` and `${name:default}` by values of the same environment.
//!
//! An unknown placeholder without a default is not replaced, because the client may know it. A value that consists of
//! one placeholder keeps the type of the referenced value, for example a number. Names, defaults and values may contain
//! further placeholders. Depth and total size are limited; placeholders themselves count, because their values can be empty.

use std::collections::HashMap;

use meridian_domain::config::format::flat::Properties;
use meridian_domain::config::format::json;
use meridian_domain::config::value::Value;
use meridian_domain::limits;

const BEGINS: &str = "${";
/// Maximum depth of nested placeholders.
const DEPTH_MAX: usize = 32;

/// Why placeholders cannot be replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlaceholderError {
    /// A placeholder refers to itself, or the nesting is too deep.
    #[error("a placeholder refers to itself or is nested too deeply")]
    Cycle,
    /// The result is too large.
    #[error("the result of the placeholders exceeds the maximum size of a document")]
    TooLarge,
}

/// Replaces placeholders in all values.
pub fn resolve(properties: &Properties) -> Result<Properties, PlaceholderError> {
    let mut replacement = Replacement::new(properties);
    let mut found = Properties::new();
    for (name, value) in properties {
        let value = match value {
            Value::Text(text) if text.contains(BEGINS) => replacement.whole(text)?,
            other => other.clone(),
        };
        found.insert(name.clone(), value);
    }
    Ok(found)
}

/// Replaces placeholders in all texts of a document.
pub fn in_value(value: &Value, properties: &Properties) -> Result<Value, PlaceholderError> {
    fn walk(value: &Value, replacement: &mut Replacement<'_>) -> Result<Value, PlaceholderError> {
        Ok(match value {
            Value::Text(text) if text.contains(BEGINS) => replacement.whole(text)?,
            Value::List(list) => {
                let each = list.iter().map(|value| walk(value, replacement));
                Value::List(each.collect::<Result<_, _>>()?)
            }
            Value::Object(members) => {
                let mut found = members.clone();
                for (name, value) in members {
                    found.set(name, walk(value, replacement)?);
                }
                Value::Object(found)
            }
            other => other.clone(),
        })
    }
    walk(value, &mut Replacement::new(properties))
}

/// Replaces placeholders in a text.
pub fn in_text(text: &str, properties: &Properties) -> Result<String, PlaceholderError> {
    Replacement::new(properties).replace(text, 0)
}

/// Replaces placeholders until a limit is reached.
struct Replacement<'p> {
    properties: &'p Properties,
    /// The size of the texts that may still be read and written.
    left: usize,
}

impl<'p> Replacement<'p> {
    fn new(properties: &'p Properties) -> Self {
        Self { properties, left: limits::CONFIG_CONTENT_BYTES_MAX }
    }

    fn whole(&mut self, text: &str) -> Result<Value, PlaceholderError> {
        let name = text.strip_prefix(BEGINS).and_then(|t| t.strip_suffix('}'));
        if let Some(found) = name.and_then(|name| self.properties.get(name))
            && !matches!(found, Value::Text(_))
        {
            return Ok(found.clone());
        }
        Ok(Value::text(&self.replace(text, 0)?))
    }

    fn replace(&mut self, text: &str, depth: usize) -> Result<String, PlaceholderError> {
        if depth > DEPTH_MAX {
            return Err(PlaceholderError::Cycle);
        }
        let ends = closing_braces(text);
        let mut found = String::new();
        let mut at = 0;
        while let Some((before, after)) = text.get(at..).and_then(|rest| rest.split_once(BEGINS)) {
            let inside_at = text.len() - after.len();
            at = inside_at;
            if let Some(before) = before.strip_suffix('\\') {
                // An escaped placeholder is not replaced.
                self.put(&mut found, before)?;
                self.put(&mut found, BEGINS)?;
                continue;
            }
            self.put(&mut found, before)?;
            let Some(end) = ends.get(&(inside_at - 1)) else {
                self.put(&mut found, BEGINS)?;
                continue;
            };
            at = end + 1;
            self.charge("${}".len())?;
            let name = self.replace(text.get(inside_at..*end).unwrap_or_default(), depth + 1)?;
            self.put_value(&mut found, &name, depth)?;
        }
        self.put(&mut found, text.get(at..).unwrap_or_default())?;
        Ok(found)
    }

    /// Adds the value of the placeholder with this name, which can contain a default.
    fn put_value(
        &mut self,
        found: &mut String,
        name: &str,
        depth: usize,
    ) -> Result<(), PlaceholderError> {
        let (key, default) = match name.split_once(':') {
            Some((key, default)) => (key, Some(default)),
            None => (name, None),
        };
        let value = self.properties.get(name).or_else(|| self.properties.get(key));
        match (value, default) {
            (Some(Value::Text(value)), _) => {
                let value = self.replace(value, depth + 1)?;
                self.put(found, &value)
            }
            (Some(value), _) => self.put(found, &json::write(value)),
            (None, Some(default)) => self.put(found, default),
            (None, None) => self.put(found, &format!("{BEGINS}{name}}}")),
        }
    }

    fn put(&mut self, found: &mut String, text: &str) -> Result<(), PlaceholderError> {
        self.charge(text.len())?;
        found.push_str(text);
        Ok(())
    }

    fn charge(&mut self, bytes: usize) -> Result<(), PlaceholderError> {
        self.left = self.left.checked_sub(bytes).ok_or(PlaceholderError::TooLarge)?;
        Ok(())
    }
}

/// The positions of the opening braces of a text, with those of their closing ones.
fn closing_braces(text: &str) -> HashMap<usize, usize> {
    let (mut open, mut found) = (vec![], HashMap::new());
    for (at, byte) in text.bytes().enumerate() {
        match byte {
            b'{' => open.push(at),
            b'}' => found.extend(open.pop().map(|start| (start, at))),
            _ => {}
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(more: &[(&str, &str)]) -> Properties {
        let texts = [("host", "db"), ("url", "${host}:${port}"), ("name", "host")];
        let texts = texts.iter().chain(more);
        let mut all: Properties =
            texts.map(|(name, text)| ((*name).to_owned(), Value::text(text))).collect();
        all.insert("port".into(), Value::Number(5432_u64.into()));
        all
    }

    fn text(text: &str) -> String {
        in_text(text, &properties(&[])).unwrap_or_default()
    }

    #[test]
    fn placeholders_are_replaced_by_values_and_defaults() {
        assert_eq!(text("jdbc://${url}/x"), "jdbc://db:5432/x");
        assert_eq!(text("${none:a:b} ${none} ${${name}}"), "a:b ${none} db");
        assert_eq!(text("${none:${host}} \\${host} ${open"), "db ${host} ${open");
    }

    #[test]
    fn a_value_that_consists_of_a_placeholder_keeps_its_type() {
        let all = resolve(&properties(&[("same", "${port}"), ("text", ":${port}")]));
        let all = all.unwrap_or_default();
        assert_eq!(all.get("same"), all.get("port"));
        assert_eq!(all.get("text"), Some(&Value::text(":5432")));
    }

    #[test]
    fn braces_without_an_end_take_little_time() {
        // Searching the end of each of them separately would take minutes.
        let open = "${".repeat(120_000);
        assert_eq!(text(&open), open);
        assert_eq!(text("${a{b}${host}"), "${a{b}db");
        assert_eq!(text("{${host}} ${none:{}}"), "{db} {}");
    }

    #[test]
    fn placeholders_without_a_name_and_a_value_are_limited() {
        let (all, empty) = ("${e}".repeat(500), "${}".repeat(500));
        let found = resolve(&properties(&[("all", &all), ("e", &empty), ("", "")]));
        assert_eq!(found, Err(PlaceholderError::TooLarge));
    }

    #[test]
    fn cycles_and_exponential_growth_are_rejected() {
        let circle = properties(&[("loop", "a${loop}")]);
        assert_eq!(resolve(&circle), Err(PlaceholderError::Cycle));
        let many = (0..30).map(|n| {
            let below = format!("${{v{}}}", n + 1);
            (format!("v{n}"), Value::text(&below.repeat(9)))
        });
        assert_eq!(resolve(&many.collect()), Err(PlaceholderError::TooLarge));
    }
}
