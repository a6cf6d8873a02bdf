//! Builds validators of the crate `jsonschema` without any access to the network or to files.
//!
//! The size and run time of patterns are limited ([`pattern`]). The retriever returns the given schemas and
//! rejects all other references.

use std::sync::{Arc, Mutex, PoisonError};

use jsonschema::error::ValidationErrorKind;
use jsonschema::{PatternOptions, Retrieve, Uri, ValidationError, Validator};
use meridian_core::limits::PATTERN_BYTES_MAX;
use serde_json::Value;

use crate::invalid::Invalid;
use crate::resources::Resources;
use crate::{complexity, format, pattern};

/// The common options of all validators.
pub fn options<'o>(asserts: bool, has_look_around: bool) -> jsonschema::ValidationOptions<'o> {
    let options = jsonschema::options().should_validate_formats(true);
    let bytes = PATTERN_BYTES_MAX;
    let options = if has_look_around {
        let engine = PatternOptions::fancy_regex().backtrack_limit(pattern::BACKTRACKS_MAX);
        options.with_pattern_options(engine.size_limit(bytes).dfa_size_limit(bytes))
    } else {
        options
            .with_pattern_options(PatternOptions::regex().size_limit(bytes).dfa_size_limit(bytes))
    };
    format::add(options, asserts)
}

/// Returns the known schemas to the validator and records the first missing one.
struct LocalRetriever {
    resources: Resources,
    missing: Arc<Mutex<Option<String>>>,
}

impl Retrieve for LocalRetriever {
    fn retrieve(
        &self,
        uri: &Uri<String>,
    ) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        if let Some(found) = self.resources.get(uri.as_str()) {
            return Ok(found.as_ref().clone());
        }
        let mut missing = self.missing.lock().unwrap_or_else(PoisonError::into_inner);
        *missing = Some(uri.as_str().to_owned());
        Err("nothing is fetched".into())
    }
}

/// Builds the validator of a schema, and says whether its patterns need look-around.
pub fn build(
    root: &Value,
    resources: &Resources,
    asserts: bool,
) -> Result<(Validator, bool), Invalid> {
    match build_with(options(asserts, false), root, resources) {
        Err(Invalid::Pattern { .. }) => {}
        linear => return Ok((linear?, false)),
    }

    let mut prepared = Resources::none();
    for (name, schema) in resources.iter() {
        prepared = prepared.with(name, pattern::prepare(schema, "")?);
    }
    Ok((build_with(options(asserts, true), &pattern::prepare(root, "")?, &prepared)?, true))
}

fn build_with(
    options: jsonschema::ValidationOptions<'_>,
    root: &Value,
    resources: &Resources,
) -> Result<Validator, Invalid> {
    let missing = Arc::new(Mutex::new(None));
    let retriever = LocalRetriever { resources: resources.clone(), missing: Arc::clone(&missing) };
    options.with_retriever(retriever).build(root).map_err(|error| {
        let mut missing = missing.lock().unwrap_or_else(PoisonError::into_inner);
        invalid_schema(&error, missing.take())
    })
}

/// Converts an error of the validator about a schema. The instance of the error is the schema.
fn invalid_schema(error: &ValidationError<'_>, missing: Option<String>) -> Invalid {
    let path = complexity::display_pointer(error.instance_path().as_str());
    if let Some(reference) = missing {
        return Invalid::Reference { path, reference };
    }
    match error.kind() {
        ValidationErrorKind::Referencing(why) => {
            Invalid::Reference { path, reference: why.to_string() }
        }
        ValidationErrorKind::Format { format } if format == "regex" => Invalid::Pattern {
            path,
            pattern: error.instance().as_str().unwrap_or_default().to_owned(),
            why: pattern::UNSUPPORTED.into(),
        },
        _ => Invalid::Keyword { path, why: error.to_string() },
    }
}
