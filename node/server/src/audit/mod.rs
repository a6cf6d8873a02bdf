//! Audit: signing of checkpoints, and delivery of audit records to sinks.
//!
//! ```text
//!   trail (storage) --heads, signed with the member's key--> checkpoints --stored (heads)--> export, proofs
//!                   --records after a cursor (export)------> sinks: file, syslog, webhook
//! ```
//!
//! None of this delays requests: the records are already in the trail. They are delivered as events of the Open
//! Cybersecurity Schema Framework ([`ocsf`]) and contain hashes instead of values.

pub mod checkpoints;
pub mod export;
pub mod journals;
pub mod key;
pub mod meter;
pub mod ocsf;
pub mod signing;
pub mod sink;
pub mod trees;
