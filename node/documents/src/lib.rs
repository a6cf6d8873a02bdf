//! Changes of documents, and secrets, on a running member.
//!
//! The rules for both are pure, and are in `meridian_domain`. This crate adds the steps that need the keys of a member or several
//! requests. [`changes`] and [`secrets`] each have a type that borrows the pipeline: `Secrets::new(&pipeline).read_secret(..)`.
//!
//! Deliberately absent: services, and the streams that deliver documents to programs (`meridian-delivery`).

pub mod changes;
pub mod context;
pub mod secrets;
