//! Bindings of documents to schemas.
//!
//! ```text
//!   binding of a layer --latest or fixed version--> schema --compile--> validates the effective document
//! ```
//!
//! A layer can be bound to a schema like it can have content: for one or all applications, at any place. An effective
//! document must satisfy every schema that is bound at a layer that applies to its target. The schema of a higher layer
//! can only narrow those of lower layers ([`narrowing`]).
//!
//! The schema at `defaults` also defines how layers are merged, for all targets. That of the application has precedence
//! over that of all applications. Schemas refer to fixed versions of other schemas, so a compiled schema is identified
//! by a hash ([`rows::digest`]) and cached ([`meridian_schema::cache`]).

pub mod defaults;
pub mod narrowing;
pub mod plain_json;
pub mod rows;
mod strategy;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_schema::keyword::references;
use meridian_schema::resources::for_each_subschema;
use meridian_schema::{Invalid, Resources, Schema, cache, catalogue};

use crate::key::{self, Key};
use crate::layer::{Layer, Place};
use crate::merge::Strategies;
use crate::name::{Application, Document, SchemaName};
use crate::reader::Rows;
use crate::rejection::{ConfigRejection, Violation};
use crate::row::RowState as _;
use crate::value::Value;

use self::rows::{
    BindingState, SchemaRef, SchemaState, Version, VersionState, digest, parse_urn, urn,
};

/// A compiled schema with its name.
#[derive(Clone, Debug)]
pub struct CompiledSchema {
    /// The name for display: `limits/3`, `catalogue:retry`.
    pub name: Box<str>,
    /// The hash of the schema and of all schemas it refers to.
    pub digest: [u8; 32],
    /// The newest revision of its rows; zero for a schema of the catalogue.
    pub revision: Revision,
    pub schema: Arc<Schema>,
}

/// A schema that is bound at a layer.
#[derive(Clone, Debug)]
pub struct BoundSchema {
    pub layer: Layer,
    pub compiled: Arc<CompiledSchema>,
}

/// A binding: the layer, the schema, and the revision of the row.
pub type Binding = (Layer, SchemaRef, Revision);

/// Reads bindings and schemas from rows, and caches them.
pub struct SchemaReader<'r> {
    rows: &'r dyn Rows,
    bindings: RefCell<BTreeMap<(Option<Application>, Document), Arc<Vec<Binding>>>>,
    schemas: RefCell<BTreeMap<SchemaRef, Arc<CompiledSchema>>>,
}

impl<'r> SchemaReader<'r> {
    pub fn new(rows: &'r dyn Rows) -> Self {
        Self { rows, bindings: RefCell::default(), schemas: RefCell::default() }
    }

    /// The bindings of the layers of a document, for one application or for all of them (none).
    pub fn bindings(
        &self,
        application: Option<&Application>,
        document: &Document,
    ) -> Result<Arc<Vec<Binding>>, Rejection> {
        let document_key = (application.cloned(), document.clone());
        if let Some(found) = self.bindings.borrow().get(&document_key) {
            return Ok(Arc::clone(found));
        }
        let mut found = vec![];
        for (key, held) in self.rows.scan(&key::bindings(application, document))? {
            if let Key::Binding(layer) = key {
                let state: BindingState = held.state()?;
                found.push((layer, state.to, held.revision));
            }
        }
        let found = Arc::new(found);
        let mut bindings = self.bindings.borrow_mut();
        bindings.insert(document_key, Arc::clone(&found));
        Ok(found)
    }

    /// The merge strategies that the schema of a document defines, with the newest revision of the schema and its
    /// binding; zero if there are none.
    pub fn strategies(
        &self,
        application: &Application,
        document: &Document,
        contents: &[&Value],
    ) -> Result<(Strategies, Revision), Rejection> {
        Ok(match self.at_defaults(application, document)? {
            Some((known, revision)) if known.schema.has_merge_strategies() => {
                (strategy::from_schema(&known.schema, contents), revision)
            }
            _ => (Strategies::default(), 0),
        })
    }

    /// The schema of the lowest layer, with the newest revision of the schema and its binding.
    pub(crate) fn at_defaults(
        &self,
        application: &Application,
        document: &Document,
    ) -> Result<Option<(Arc<CompiledSchema>, Revision)>, Rejection> {
        let own = self.bindings(Some(application), document)?;
        let all = self.bindings(None, document)?;
        let at_defaults = |binding: &&Binding| binding.0.place == Place::Defaults;
        let own_binding = own.iter().find(at_defaults);
        let Some((_, to, revision)) = own_binding.or_else(|| all.iter().find(at_defaults)) else {
            return Ok(None);
        };
        let known = self.schema(to)?;
        let revision = known.revision.max(*revision);
        Ok(Some((known, revision)))
    }

    /// Reads and compiles a schema.
    pub fn schema(&self, to: &SchemaRef) -> Result<Arc<CompiledSchema>, Rejection> {
        if let Some(found) = self.schemas.borrow().get(to) {
            return Ok(Arc::clone(found));
        }
        let found = Arc::new(match to {
            SchemaRef::Catalogue(noun) => compile_catalogue(noun)?,
            SchemaRef::Tenant(name, version) => self.compile_version(name, *version)?,
        });
        let mut schemas = self.schemas.borrow_mut();
        schemas.insert(to.clone(), Arc::clone(&found));
        Ok(found)
    }

    fn compile_version(
        &self,
        name: &SchemaName,
        version: Option<u32>,
    ) -> Result<CompiledSchema, Rejection> {
        let mut revision = 0;
        let version = match version {
            Some(version) => version,
            None => {
                let held = self.rows.get(&Key::Schema(name.clone()))?;
                let held = held.ok_or_else(|| schema_not_found(name.to_string()))?;
                revision = held.revision;
                held.state::<SchemaState>()?.latest
            }
        };
        let (state, at) = self.read_version(&(name.clone(), version))?;
        let schema = cache::get_or_compile(&state.digest, || {
            let resources = self.referenced_schemas(&state)?;
            Ok::<_, Rejection>(
                Schema::parse(state.source.as_bytes(), &resources)
                    .map_err(|fault| invalid_schema(name, fault))?,
            )
        })?;
        Ok(CompiledSchema {
            name: format!("{name}/{version}").into(),
            digest: state.digest,
            revision: revision.max(at),
            schema,
        })
    }

    fn read_version(&self, version: &Version) -> Result<(VersionState, Revision), Rejection> {
        let (name, number) = version;
        let key = Key::SchemaVersion(name.clone(), *number);
        let held = self.rows.get(&key)?;
        let held = held.ok_or_else(|| schema_not_found(format!("{name}/{number}")))?;
        Ok((held.state()?, held.revision))
    }

    /// All versions of schemas that a version refers to, directly or indirectly.
    pub fn referenced_schemas(&self, state: &VersionState) -> Result<Resources, Rejection> {
        let mut found = Resources::none();
        let mut open = state.uses.clone();
        let mut seen: Vec<Version> = vec![];
        while let Some(version) = open.pop() {
            if seen.contains(&version) {
                continue;
            }
            if seen.len() >= limits::SCHEMA_REFERENCES_MAX {
                return Err(ConfigRejection::TooMany {
                    what: "schemas that one schema refers to, directly or indirectly",
                    limit: limits::SCHEMA_REFERENCES_MAX,
                }
                .into());
            }
            let (used, _) = self.read_version(&version)?;
            let unreadable = ConfigRejection::Unreadable { what: VersionState::KIND };
            let value = serde_json::from_str(&used.source).map_err(|_| unreadable)?;
            found = found.with(urn(&version.0, version.1), value);
            open.extend(used.uses.iter().cloned());
            seen.push(version);
        }
        Ok(found)
    }

    /// Compiles a new version, which has no row yet. The schemas that it refers to must exist.
    pub fn compile_draft(
        &self,
        name: &SchemaName,
        source: &serde_json::Value,
        uses: Vec<Version>,
    ) -> Result<(VersionState, Arc<Schema>), Rejection> {
        let mut digests = vec![];
        for version in &uses {
            digests.push(self.read_version(version)?.0.digest);
        }
        let source: Box<str> = source.to_string().into();
        let state = VersionState { digest: digest(&source, &digests), source, uses };
        let resources = self.referenced_schemas(&state)?;
        let schema = cache::get_or_compile(&state.digest, || {
            Schema::parse(state.source.as_bytes(), &resources)
                .map_err(|fault| Rejection::from(invalid_schema(name, fault)))
        })?;
        Ok((state, schema))
    }
}

/// The versions of other schemas that a schema refers to.
pub fn referenced_versions(source: &serde_json::Value) -> Vec<Version> {
    let mut found = vec![];
    for_each_subschema(source, &mut |_, schema| {
        for (_, reference) in references(schema) {
            let name = reference.split('#').next().unwrap_or_default();
            found.extend(parse_urn(name));
        }
    });
    found.sort();
    found.dedup();
    found
}

/// The rejection of a reference to a missing schema.
pub(crate) fn schema_not_found(name: String) -> ConfigRejection {
    ConfigRejection::NotFound { what: "schema", name }
}

/// The rejection of an invalid schema.
pub fn invalid_schema(name: &SchemaName, fault: Invalid) -> ConfigRejection {
    ConfigRejection::InvalidSchema { name: name.to_string(), fault: Box::new(fault) }
}

/// Compiles a schema of the catalogue.
pub fn compile_catalogue(noun: &str) -> Result<CompiledSchema, Rejection> {
    let name = format!("{}{noun}", rows::CATALOGUE);
    let entry = catalogue::entry(noun).ok_or_else(|| schema_not_found(name.clone()))?;
    let digest = digest(entry.source, []);
    let schema = cache::get_or_compile(&digest, || {
        let compiled = Schema::parse(entry.source.as_bytes(), &Resources::none());
        compiled.map_err(|fault| {
            Rejection::from(ConfigRejection::InvalidSchema {
                name: name.clone(),
                fault: Box::new(fault),
            })
        })
    })?;
    Ok(CompiledSchema { name: name.into(), digest, revision: 0, schema })
}

/// Validates a document that has no target and no layers.
pub fn violations(compiled: &CompiledSchema, document: &Value) -> Vec<Violation> {
    let violation = |path: String, rule: String, value: String| Violation {
        document: "the document".to_owned(),
        target: "no environment".to_owned(),
        path,
        layer: String::new(),
        rule,
        value,
    };
    match plain_json::from_value(document) {
        Err(at) => {
            let rule = ConfigRejection::NUMBER_TOO_LARGE.to_owned();
            vec![violation(at.to_string(), rule, String::new())]
        }
        Ok(value) => {
            let each = compiled.schema.check(&value).into_iter();
            each.map(|found| {
                let rule =
                    format!("{} ({} of schema {})", found.message, found.rule, compiled.name);
                violation(found.path.into(), rule, found.value.into())
            })
            .collect()
        }
    }
}
