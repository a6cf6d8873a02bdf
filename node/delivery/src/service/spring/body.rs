//! Writes response bodies exactly like Spring Cloud Config's server.

use std::fmt::Write as _;

use meridian_domain::config::format::flat::{self, DOCUMENT, Properties};
use meridian_domain::config::format::{json, yaml};
use meridian_domain::config::value::{Number, Value};
use meridian_domain::hex::hex;
use sha2::{Digest as _, Sha256};

use super::environment::Sources;
use super::path::{EnvironmentRequest, MergedFormat};

/// Bytes of the content hash in the version of an environment; enough to distinguish successive versions.
const HASH_BYTES: usize = 6;

/// Writes an environment with its property sources. `origins` adds the origin of each value.
///
/// Clients compare `version` to detect changes. It consists of the newest revision in the sources and a hash of their
/// content, because removing an old layer does not change the newest revision. Unrelated writes do not change the
/// version.
pub fn environment(wanted: &EnvironmentRequest, sources: &Sources, origins: bool) -> String {
    let text = |text: &str| json::write(&Value::text(text));
    let mut all = String::new();
    let mut hasher = Sha256::new();
    for (place, source) in sources.all.iter().enumerate() {
        let name = text(&source.name);
        hasher.update(&name);
        if place > 0 {
            all.push(',');
        }
        all.push_str("{\"name\":");
        all.push_str(&name);
        all.push_str(",\"source\":{");
        for (place, entry) in source.entries.iter().enumerate() {
            // A removed value is an empty text, as Spring writes null. Otherwise the client would use a lower source.
            let value = match &entry.value {
                Value::Null => text(""),
                Value::Number(number) if !is_kept_by_java(number) => text(number.literal()),
                value => json::write(value),
            };
            let name = text(&entry.name);
            // Both are hashed as JSON, so that different pairs cannot have the same text.
            hasher.update(&name);
            hasher.update(&value);
            if place > 0 {
                all.push(',');
            }
            all.push_str(&name);
            all.push(':');
            if origins {
                let origin = format!("{}, revision {}", source.layer, entry.revision);
                let origin = text(&origin);
                // Writing to a string does not fail.
                let _ = write!(all, "{{\"value\":{value},\"origin\":{origin}}}");
            } else {
                all.push_str(&value);
            }
        }
        all.push_str("}}");
    }
    let profiles: Vec<String> = wanted.profiles.split(',').map(text).collect();
    let or_null = |value: Option<String>| value.map_or("null".to_owned(), |value| text(&value));
    let version = sources.revision.map(|revision| {
        let mut digits = hex(hasher.finalize());
        digits.truncate(2 * HASH_BYTES);
        format!("{revision}-{digits}")
    });
    format!(
        "{{\"name\":{},\"profiles\":[{}],\"label\":{},\"version\":{},\"state\":null,\"propertySources\":[{all}]}}",
        text(&wanted.application),
        profiles.join(","),
        or_null(wanted.label.clone()),
        or_null(version),
    )
}

/// Whether a Java program that parses a number as JSON and converts it to text gets the original text. This is not the
/// case for 1.10, nor for decimals that Java prints with an exponent.
fn is_kept_by_java(number: &Number) -> bool {
    let literal = number.literal();
    let is_short = || {
        let value = literal.parse::<f64>().map(f64::abs);
        value.is_ok_and(|value| (1e-3..1e7).contains(&value))
    };
    number.is_plain() && (!literal.contains('.') || is_short())
}

/// Writes merged properties.
pub fn merged(properties: &Properties, form: MergedFormat) -> String {
    if form == MergedFormat::Properties {
        let lines = properties.iter().map(|(name, value)| format!("{name}: {}", plain(value)));
        return lines.collect::<Vec<_>>().join("\n");
    }
    let nested = flat::nest(properties);
    if form == MergedFormat::Json {
        return json::write(&nested);
    }
    // A document that was not an object is written without its artificial name.
    let alone = nested.as_object().filter(|members| members.len() == 1);
    let alone = alone.and_then(|members| members.get(DOCUMENT));
    yaml::write(alone.unwrap_or(&nested))
}

/// A value as text.
fn plain(value: &Value) -> String {
    match value {
        Value::Text(text) => text.to_string(),
        other => json::write(other),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn numbers_for_java_keep_their_notation() {
        let is_kept = |text: &str| is_kept_by_java(&Number::parse(text).unwrap());
        assert!(["8080", "-1", "0.25", "12345678"].into_iter().all(is_kept));
        let others = ["1.10", "1e3", "0.0001", "12345678.5"];
        assert!(!others.into_iter().any(is_kept));
    }
}
