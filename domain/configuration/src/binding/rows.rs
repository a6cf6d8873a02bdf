//! The stored rows of schemas, their versions and their bindings.
//!
//! ```text
//!   schema     the latest version, the required compatibility of the next one, references of all versions
//!   version    the text, which never changes
//!   binding    of a layer or of raw keys to a schema: to its latest version or to a fixed one
//! ```
//!
//! A version contains the hash of its text and of the versions it refers to. Therefore a compiled schema can be found
//! in the cache without reading these texts.

use meridian_core::codec::{Encoding, Reader, Writer};
use meridian_core::text::excerpt;
use meridian_core::{encoding, text_encoding};
use meridian_schema::catalogue;
use meridian_schema::compatible::Mode;
use sha2::{Digest as _, Sha256};

use crate::format::Format;
pub use crate::key::KeySelector;
use crate::name::SchemaName;
use crate::rejection::ConfigRejection;
use crate::row::RowState;

/// The prefix of references between the tenant's schemas: `urn:meridian:schema:NAME:VERSION`.
pub const URN: &str = "urn:meridian:schema:";

/// The prefix of names of catalogue schemas outside of schemas: `catalogue:retry`.
pub const CATALOGUE: &str = "catalogue:";

/// A version of a schema of the tenant.
pub type Version = (SchemaName, u32);

/// The name of a schema, with an optional version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum SchemaRef {
    /// A schema of the catalogue.
    Catalogue(Box<str>),
    /// A schema of the tenant; without a version, the latest one.
    Tenant(SchemaName, Option<u32>),
}

impl SchemaRef {
    /// Parses the text that [`Display`](std::fmt::Display) writes: `limits`, `limits/3`, `catalogue:retry`.
    pub fn parse(text: &str) -> Result<Self, ConfigRejection> {
        let not_found = || ConfigRejection::NotFound { what: "schema", name: excerpt(text).into() };
        if let Some(noun) = text.strip_prefix(CATALOGUE) {
            catalogue::entry(noun).ok_or_else(not_found)?;
            return Ok(Self::Catalogue(noun.into()));
        }
        let Some((name, version)) = text.split_once('/') else {
            return Ok(Self::Tenant(SchemaName::new(text)?, None));
        };
        let version = version.parse().ok().filter(|version| *version > 0);
        Ok(Self::Tenant(SchemaName::new(name)?, Some(version.ok_or_else(not_found)?)))
    }
}

impl std::fmt::Display for SchemaRef {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Catalogue(noun) => write!(f, "{CATALOGUE}{noun}"),
            Self::Tenant(name, None) => write!(f, "{name}"),
            Self::Tenant(name, Some(version)) => write!(f, "{name}/{version}"),
        }
    }
}

/// Parses a reference to a version of another schema; none if the text is something else.
pub fn parse_urn(urn: &str) -> Option<Version> {
    let (name, version) = urn.strip_prefix(URN)?.rsplit_once(':')?;
    let version = version.parse().ok().filter(|version| *version > 0)?;
    Some((SchemaName::new(name).ok()?, version))
}

/// The text by which schemas refer to a version of another schema.
pub fn urn(name: &SchemaName, version: u32) -> String {
    format!("{URN}{name}:{version}")
}

/// The required compatibility of a new version with previous ones. Stored documents are always validated.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Compatibility {
    pub mode: Mode,
    /// Whether to compare with all previous versions and not only with the latest.
    pub transitive: bool,
}

impl Default for Compatibility {
    fn default() -> Self {
        Self { mode: Mode::None, transitive: false }
    }
}

/// A schema: the data that its versions share.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SchemaState {
    /// The latest version; the first one is 1.
    pub latest: u32,
    /// The requirement for the next version.
    pub compatibility: Compatibility,
    /// The versions of other schemas that any of its versions refers to.
    pub uses: Vec<Version>,
}

/// A version of a schema.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionState {
    /// The schema, as JSON.
    pub source: Box<str>,
    /// The versions of other schemas that it refers to.
    pub uses: Vec<Version>,
    /// The hash of the text and of all referenced versions.
    pub digest: [u8; 32],
}

/// The binding of a layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BindingState {
    pub to: SchemaRef,
}

/// The binding of raw keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyBindingState {
    pub to: SchemaRef,
    /// The format of the values.
    pub format: Format,
}

/// The hash of a schema: of its text, and of the hashes of the referenced versions in their order.
pub fn digest<'d>(source: &str, uses: impl IntoIterator<Item = &'d [u8; 32]>) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(b"meridian schema 1\0");
    hash.update((source.len() as u64).to_be_bytes());
    hash.update(source);
    for used in uses {
        hash.update(used);
    }
    hash.finalize().into()
}

encoding! {
    struct SchemaState { latest, compatibility, uses }
    struct VersionState { source, uses, digest }
    struct BindingState { to }
    struct KeyBindingState { to, format }
}

impl Encoding for Compatibility {
    fn write(&self, row: &mut Writer) {
        row.text(self.mode.name());
        row.flag(self.transitive);
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        Some(Self { mode: Mode::read(&row.text()?)?, transitive: row.flag()? })
    }
}

text_encoding! {
    SchemaRef: SchemaRef::to_string, |text: &str| match text.strip_prefix(CATALOGUE) {
        // The catalogue of a newer version may have more schemas. A missing one is reported when it is used.
        Some(noun) => Some(SchemaRef::Catalogue(noun.into())),
        None => SchemaRef::parse(text).ok(),
    };
}

impl RowState for SchemaState {
    const KIND: &'static str = "a schema";
}

impl RowState for VersionState {
    const KIND: &'static str = "a version of a schema";
}

impl RowState for BindingState {
    const KIND: &'static str = "a binding";
}

impl RowState for KeyBindingState {
    const KIND: &'static str = "a binding of keys";
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::hex::hex;

    use super::*;

    fn name(text: &str) -> SchemaName {
        SchemaName::new(text).unwrap()
    }

    #[test]
    fn short_names_of_schemas_are_parsed() {
        for text in ["limits", "limits/3", "catalogue:retry"] {
            assert_eq!(SchemaRef::parse(text).unwrap().to_string(), text);
        }
        for bad in ["", "a/0", "a/x", "a/1/2", "catalogue:none", "a b"] {
            assert!(SchemaRef::parse(bad).is_err(), "{bad}");
        }
        assert_eq!(parse_urn(&urn(&name("a"), 2)), Some((name("a"), 2)));
        for bad in ["urn:meridian:schema:a", "urn:meridian:schema:a:0", "a:1"] {
            assert_eq!(parse_urn(bad), None, "{bad}");
        }
    }

    /// Only add lines: changing a line means that existing rows on disk can no longer be read.
    #[test]
    fn frozen_bytes_of_every_row() {
        let schema = SchemaState {
            latest: 3,
            compatibility: Compatibility { mode: Mode::Backward, transitive: true },
            uses: vec![(name("b"), 300)],
        };
        assert_eq!(hex(schema.encode()), "03086261636b7761726401010162ac02");
        assert_eq!(SchemaState::decode(&schema.encode()), Ok(schema));
        let version =
            VersionState { source: "{}".into(), uses: vec![(name("b"), 1)], digest: [7; 32] };
        let frozen = format!("027b7d01016201{}", "07".repeat(32));
        assert_eq!(hex(version.encode()), frozen);
        assert_eq!(VersionState::decode(&version.encode()), Ok(version));
        let binding = BindingState { to: SchemaRef::parse("a/2").unwrap() };
        assert_eq!(hex(binding.encode()), "03612f32");
        assert_eq!(BindingState::decode(&binding.encode()), Ok(binding));
        let keys = KeyBindingState {
            to: SchemaRef::parse("catalogue:retry").unwrap(),
            format: Format::Yaml,
        };
        let frozen = "0f636174616c6f6775653a72657472790479616d6c";
        assert_eq!(hex(keys.encode()), frozen);
        assert_eq!(KeyBindingState::decode(&keys.encode()), Ok(keys));
    }

    /// Compiled schemas are cached by this hash.
    #[test]
    fn the_hash_of_a_schema_covers_its_references() {
        let own = digest("{}", []);
        assert_ne!(own, digest("{}", [&own]));
        assert_ne!(own, digest("{ }", []));
        assert_eq!(own, digest("{}", []));
    }
}
