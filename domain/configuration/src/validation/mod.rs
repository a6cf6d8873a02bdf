//! Validation of effective documents and of raw keys against the schemas they are bound to, and of feature flags.

mod dotted_names;
pub mod flags;
pub mod purpose;
pub mod raw_keys;
pub mod readers;
pub mod swapped_keys;

use crate::binding::{BoundSchema, plain_json};
use crate::layer::Target;
use crate::pointer::Pointer;
use crate::rejection::{ConfigRejection, Violation};
use crate::resolve::Effective;
use crate::value::Value;

/// Validates an effective document against its schemas.
pub fn check(
    bound: &[BoundSchema],
    effective: &Effective,
    document: &str,
    target: &Target,
) -> Vec<Violation> {
    if bound.is_empty() {
        return vec![];
    }
    let violation = |path: String, rule: String, value: String| Violation {
        document: document.to_owned(),
        target: target.to_string(),
        layer: origin(effective, &path),
        path,
        rule,
        value,
    };
    let value = match plain_json::from_value(&effective.value) {
        Ok(value) => value,
        Err(at) => {
            let rule = ConfigRejection::NUMBER_TOO_LARGE.to_owned();
            return vec![violation(at.to_string(), rule, String::new())];
        }
    };
    let mut all: Vec<Violation> = vec![];
    for schema in bound {
        for found in schema.compiled.schema.check(&value) {
            // The value of a secret is masked here, so rules for its text do not apply.
            if has_secret(effective, &found.path) {
                continue;
            }
            let rule =
                format!("{} ({} of schema {})", found.message, found.rule, schema.compiled.name);
            all.push(violation(found.path.into(), rule, found.value.into()));
        }
    }

    for (path, rule) in dotted_names::check(bound, effective) {
        if !has_secret(effective, &path) {
            all.push(violation(path, rule, String::new()));
        }
    }
    all
}

/// Whether the text at a path contains a secret.
fn has_secret(effective: &Effective, path: &str) -> bool {
    let secrets = effective.secrets.as_deref();
    secrets.is_some_and(|secrets| secrets.places().any(|(at, _)| at.to_string() == path))
}

/// The highest layer with a value at a path, or else at its nearest parent; empty if there is none.
fn origin(effective: &Effective, path: &str) -> String {
    let mut path = path;
    loop {
        if let Some(pointer) = Pointer::parse(path) {
            let mut layers = effective.layers.iter().rev();
            let has_value = |content: &Value| {
                let value = content.at(&pointer);
                // Each layer with a value inside an object also contains the object.
                value.is_some_and(|value| *value != Value::Null)
            };
            if let Some(filled) = layers.find(|filled| has_value(&filled.content)) {
                return filled.layer.to_string();
            }
        }
        match path.rsplit_once('/') {
            Some((above, _)) => path = above,
            None => return String::new(),
        }
    }
}
