//! The differences of a document as short lines, for messages that leave the cluster.
//!
//! Such a message reaches more people than the console does, and stays in their chat. So only short single values are shown, and none
//! that a schema marks as sensitive or that looks like a credential or personal data. A document with references shows none, because the
//! schema of their source is not known here. The link has the complete difference.

use meridian_core::rejection::Rejection;
use meridian_secret_value::detect::inspect;

use crate::binding::SchemaReader;
use crate::change::diff::Difference;
use crate::change::impact::Effect;
use crate::change::rule_words;
use crate::format::json;
use crate::key;
use crate::reader::{RowReader, Rows as _};
use crate::value::Value;

/// The maximum length of a value that is shown, in bytes.
const VALUE_BYTES_MAX: usize = 100;

/// Whether the state of a row can take values from another document.
pub(super) fn has_reference(state: &[u8]) -> bool {
    const MARK: &[u8] = b"${ref:";
    state.windows(MARK.len()).any(|part| part == MARK)
}

/// Up to `limit` lines such as `/max: 5 -> 7`, and the number of all differences.
pub fn lines(
    reader: &RowReader<'_>,
    effect: &Effect,
    mut shows_values: bool,
    limit: usize,
) -> Result<(Vec<String>, usize), Rejection> {
    let differences = effect.differences();
    let (schemas, mut bound) = (SchemaReader::new(reader), vec![]);
    // Also the schemas of other environments, which may inherit the same value.
    for application in [None, Some(&effect.application)].into_iter().filter(|_| limit > 0) {
        for (_, schema, _) in schemas.bindings(application, &effect.document)?.iter() {
            bound.push(schemas.schema(schema)?);
        }
        let layers = reader.peek(&key::layers(application, &effect.document), false)?;
        shows_values &= !layers.iter().any(|(_, held)| has_reference(&held.row.state));
    }
    let each = differences.iter().take(limit).map(|difference| {
        let path = difference.pointer.to_string();
        let is_sensitive = bound.iter().any(|compiled| compiled.schema.is_sensitive(&path));
        let shows_values = shows_values && !is_sensitive;
        let has_rules =
            effect.document.as_str() == meridian_flags::DOCUMENT && path.ends_with("/rules");
        match new_rules(difference).filter(|_| shows_values && has_rules) {
            Some(rules) => format!("{path}: {rules}"),
            None => line(difference, shows_values),
        }
    });
    Ok((each.collect(), differences.len()))
}

/// The rules of a flag that are new or edited. Their conditions can name users, so they are left out.
fn new_rules(Difference { before, after, .. }: &Difference) -> Option<String> {
    let Some(Value::List(rules)) = after else { return None };
    let is_new = |rule: &&Value| !matches!(before, Some(Value::List(old)) if old.contains(rule));
    let each = rules.iter().filter(is_new).map(|rule| {
        let mut fields = rule.as_object()?.clone();
        let condition = fields.remove("if").map_or("", |_| ", under a condition");
        let words = rule_words::of(&Value::Object(fields))?;
        let is_harmless = words.len() <= VALUE_BYTES_MAX && inspect("", &words).is_none();
        is_harmless.then(|| words + condition)
    });
    Some(each.collect::<Option<Vec<_>>>()?.join("; ")).filter(|words| !words.is_empty())
}

fn line(Difference { pointer, before, after }: &Difference, shows_values: bool) -> String {
    let name = pointer.steps().last().map_or("", |step| &**step);
    let shown = |value: &Value| {
        let text = match value {
            Value::List(_) | Value::Object(_) => return None,
            Value::Text(text) => text.to_string(),
            Value::Null | Value::Bool(_) | Value::Number(_) => json::write(value),
        };
        let is_harmless = text.len() <= VALUE_BYTES_MAX && inspect(name, &text).is_none();
        (shows_values && is_harmless).then(|| json::write(value))
    };
    let what = match (before.as_ref().map(shown), after.as_ref().map(shown)) {
        (Some(Some(before)), Some(Some(after))) => format!("{before} -> {after}"),
        (None, Some(Some(after))) => format!("{after} (new)"),
        (None, _) => "added".into(),
        (_, None) => "removed".into(),
        _ => "changed".into(),
    };
    if pointer.steps().is_empty() { what } else { format!("{pointer}: {what}") }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::pointer::Pointer;

    #[test]
    fn only_short_and_harmless_values_are_shown() {
        let long = format!("\"{}\"", "x".repeat(200));
        for (path, before, after, expected) in [
            ("/max", "5", "7", "/max: 5 -> 7"),
            ("/mode", "", r#""fast""#, r#"/mode: "fast" (new)"#),
            ("/mode", "true", "", "/mode: removed"),
            ("/hosts", "[1]", "[2]", "/hosts: changed"),
            ("/text", "1", &long, "/text: changed"),
            ("/db/password", r#""""#, r#""kq8Zr2vL0pXw""#, "/db/password: changed"),
            ("/url", "", r#""postgres://shop:kq8Zr2vL@db/shop""#, "/url: added"),
        ] {
            let value = |text: &str| json::read(text.as_bytes()).ok();
            let pointer = Pointer::parse(path).unwrap();
            let difference = Difference { pointer, before: value(before), after: value(after) };
            assert_eq!(line(&difference, true), expected);
            assert!(!line(&difference, false).contains(['5', '"']), "{path}");
        }
    }
}
