//! Schemas: describe valid documents and are checked on every change.
//!
//! ```text
//! text --compile--> Schema --check(document)--> violations, each with path, rule, message and value
//! ```
//!
//! A schema is JSON Schema 2020-12 ([`drafts`] converts older ones) with additional keywords that start with
//! `x-meridian-`, so other tools can read the same file:
//!
//! | keyword | meaning |
//! |---|---|
//! | `x-meridian-rules` | conditions across fields, in CEL ([`rule`]) |
//! | `x-meridian-merge` | how layers are merged at this path ([`merge`]) |
//! | `x-meridian-sensitive` | the value is never displayed; `writeOnly` has the same effect |
//! | `x-meridian-unit` | the unit of a number |
//! | `x-meridian-bounds` | the reason for the bounds |
//! | `x-meridian-minimum`, `-maximum` | bounds of durations and quantities ([`mod@format`]) |
//! | `x-meridian-formats` | at the root: `assert` checks `format`; otherwise it is an annotation, as in the standard |
//!
//! Schemas are user input, so everything about them is bounded: size, depth, subschemas, and the work of patterns
//! and rules. A reference can point to the schema itself, to another schema of the tenant
//! or to the [`catalogue`]; nothing is ever fetched. The formats defined here are always checked.
//!
//! Deliberately absent: which document has which schema in which version, and storage; these are up to the caller. This
//! crate is pure, and apply does not use it.

mod source;

pub mod invalid;
pub mod keyword;
pub mod merge;

pub mod catalogue;
pub mod lookup;
pub mod resources;

mod complexity;
pub mod format;
mod pattern;
pub mod rule;
mod validator;
pub mod violation;

pub mod field_error;
pub mod fields;

pub mod defaults;
pub mod drafts;
mod schema;

pub mod cache;
pub mod compatible;
pub mod narrow;

pub use self::invalid::Invalid;
pub use self::resources::Resources;
pub use self::schema::Schema;
pub use self::source::read;
pub use self::violation::Violation;
