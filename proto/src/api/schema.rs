//! Conversions between `meridian.v1.SchemaService` and the domain.

use meridian_domain::change::set::schema::SchemaEdit;
use meridian_domain::config::binding::rows::{Compatibility, KeySelector, SchemaRef};
use meridian_domain::config::format::{Format, ParserLimits, encoding, json, yaml};
use meridian_domain::config::name::SchemaName;
use meridian_domain::config::query::{
    self, BindingSubject, ListedBinding, ListedSchema, SchemaSource,
};
use meridian_domain::config::rejection::ConfigRejection;
use meridian_domain::schema::catalogue::Entry;
use meridian_domain::schema::compatible::Mode;
use meridian_domain::schema::drafts;

use super::change::{document, format, layer, write_layer};
use super::config::stamp;
use super::v1;

fn compatibility(request: &v1::SchemaCompatibility) -> Result<Compatibility, ConfigRejection> {
    let mode = match request.mode.as_str() {
        "" => Mode::None,
        name => Mode::read(name).ok_or_else(|| ConfigRejection::NotFound {
            what: "compatibility (none, backward, forward or full)",
            name: name.chars().take(80).collect(),
        })?,
    };
    Ok(Compatibility { mode, transitive: request.transitive })
}

fn show_compatibility(compatibility: Compatibility) -> v1::SchemaCompatibility {
    v1::SchemaCompatibility {
        mode: compatibility.mode.name().into(),
        transitive: compatibility.transitive,
    }
}

fn keys(keys: Option<&v1::RawKeys>) -> Result<KeySelector, ConfigRejection> {
    let keys = keys.ok_or(ConfigRejection::Incomplete { what: "keys" })?;
    if keys.key.is_empty() && !keys.prefix {
        return Err(ConfigRejection::Incomplete {
            what: "a key; for all keys, use an empty key with `prefix`",
        });
    }
    Ok(KeySelector { key: keys.key.clone(), prefix: keys.prefix })
}

fn show_keys(keys: &KeySelector) -> v1::RawKeys {
    v1::RawKeys { key: keys.key.clone(), prefix: keys.prefix }
}

/// Converts a schema to JSON of the draft in which schemas are stored. JSON of that draft is not changed.
fn source(schema: &str, body: &[u8], format: &str) -> Result<Box<str>, ConfigRejection> {
    let name = format;
    let format = super::change::format(name)?;
    let syntax = |fault| ConfigRejection::Syntax { format: format.name(), fault };
    let text = if format == Format::Json {
        let text = encoding::decode(body, ParserLimits::DOCUMENT.bytes).map_err(syntax)?;
        text.into_owned()
    } else {
        let is_empty =
            format == Format::Yaml && yaml::read_content(body).is_ok_and(|found| found.is_none());
        if is_empty {
            // Converted to JSON it would be `{}`, which accepts everything.
            return Err(ConfigRejection::Incomplete { what: "a schema" });
        }
        json::write(&document(body, name)?)
    };
    let converted = drafts::converted(&text).map_err(|fault| ConfigRejection::InvalidSchema {
        name: schema.into(),
        fault: Box::new(fault),
    })?;
    Ok(converted.unwrap_or(text).into())
}

/// Converts the edit that creates a schema version.
pub(super) fn put(request: &v1::PutSchema) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::Put {
        name: SchemaName::new(&request.name)?,
        source: source(&request.name, &request.body, &request.format)?,
        compatibility: request.compatibility.as_ref().map(compatibility).transpose()?,
        base: request.base,
    })
}

/// Converts the edit that removes a schema.
pub(super) fn remove(name: &str) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::Remove { name: SchemaName::new(name)? })
}

/// Converts the edit that binds a layer to a schema.
pub(super) fn bind(request: &v1::BindSchema) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::Bind {
        layer: layer(request.layer.as_ref())?,
        to: SchemaRef::parse(&request.schema)?,
        base: request.base,
    })
}

/// Converts the edit that unbinds a layer.
pub(super) fn unbind(request: &v1::ConfigLayer) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::Unbind { layer: layer(Some(request))? })
}

/// Converts the edit that binds raw keys to a schema.
pub(super) fn bind_keys(request: &v1::BindKeys) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::BindKeys {
        keys: keys(request.keys.as_ref())?,
        to: SchemaRef::parse(&request.schema)?,
        format: match format(&request.format)? {
            // Older members treat `env` as an alias of `properties`.
            Format::Env => Format::Properties,
            // Older members could not read the binding.
            Format::Text => {
                return Err(ConfigRejection::NotFound {
                    what: "format",
                    name: request.format.clone(),
                });
            }
            format => format,
        },
    })
}

/// Converts the edit that unbinds raw keys.
pub(super) fn unbind_keys(request: &v1::RawKeys) -> Result<SchemaEdit, ConfigRejection> {
    Ok(SchemaEdit::UnbindKeys { keys: keys(Some(request))? })
}

/// Converts a request for a schema.
pub fn get(request: &v1::GetSchemaRequest) -> Result<query::Schema, ConfigRejection> {
    Ok(query::Schema { schema: SchemaRef::parse(&request.schema)? })
}

/// Converts a request to validate a document against a schema.
pub fn check(request: &v1::CheckSchemaRequest) -> Result<query::Check, ConfigRejection> {
    use v1::check_schema_request::By;
    let schema = match &request.by {
        Some(By::Schema(name)) => SchemaSource::Stored(SchemaRef::parse(name)?),
        Some(By::Text(text)) => SchemaSource::Text(source("of this request", text, "json")?),
        None => return Err(ConfigRejection::Incomplete { what: "a schema" }),
    };
    Ok(query::Check { schema, document: document(&request.body, &request.format)? })
}

/// Converts a schema of the tenant to its message.
pub fn listed(listed: &ListedSchema) -> v1::ListedSchema {
    v1::ListedSchema {
        name: listed.name.to_string(),
        latest: listed.state.latest,
        compatibility: Some(show_compatibility(listed.state.compatibility)),
        revision: listed.revision,
        stamp: Some(stamp(&listed.stamp)),
    }
}

/// Converts a schema of the catalogue to its message.
pub fn entry(entry: &Entry) -> v1::CatalogueSchema {
    v1::CatalogueSchema {
        noun: entry.noun.into(),
        title: entry.text("title"),
        group: entry.text("x-meridian-group"),
        systems: entry.systems(),
    }
}

/// Converts a binding to its message.
pub fn binding(listed: &ListedBinding) -> v1::ListedBinding {
    use v1::listed_binding::Bound;
    let (bound, format) = match &listed.subject {
        BindingSubject::Layer(layer) => (Bound::Layer(write_layer(layer)), ""),
        BindingSubject::Keys(keys, format) => (Bound::Keys(show_keys(keys)), format.name()),
    };
    v1::ListedBinding {
        bound: Some(bound),
        format: format.into(),
        schema: listed.schema.to_string(),
        revision: listed.revision,
        stamp: Some(stamp(&listed.stamp)),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn json_schemas_stay_unchanged_and_yaml_schemas_are_converted() {
        let request = |body: &'static str, format: &str| v1::PutSchema {
            name: "s".into(),
            body: body.into(),
            format: format.into(),
            ..v1::PutSchema::default()
        };
        let text = |request: &v1::PutSchema| match put(request).unwrap() {
            SchemaEdit::Put { source, .. } => source,
            other => panic!("{other:?}"),
        };
        assert_eq!(&*text(&request("{ }", "")), "{ }");
        assert_eq!(&*text(&request("maximum: 1.50\n", "yaml")), r#"{"maximum":1.50}"#);
        assert!(put(&request("a: [", "yaml")).is_err());
        assert!(put(&request("{}", "xml")).is_err());
    }

    #[test]
    fn missing_and_unknown_fields_are_rejected() {
        assert!(bind_keys(&v1::BindKeys::default()).is_err());
        assert!(unbind_keys(&v1::RawKeys::default()).is_err());
        let every = v1::RawKeys { prefix: true, ..v1::RawKeys::default() };
        assert!(unbind_keys(&every).is_ok());
        let request = v1::SchemaCompatibility { mode: "upward".into(), transitive: false };
        assert!(compatibility(&request).is_err());
        assert!(check(&v1::CheckSchemaRequest::default()).is_err());
    }
}
