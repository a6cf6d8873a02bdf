//! The included schemas, and the official test suite of JSON Schema.

mod catalogue;
mod json_schema;
mod older_drafts;
