//! The readers of the documents `alert-thresholds`, `notification-channels` and `escalation`, with labels and matchers.
//!
//! The leader uses them to evaluate alerts, and a change of configuration to reject what the leader could not read. A reader returns what
//! is valid, and a problem for each other part.
//!
//! Deliberately absent: where documents are stored, and the states of alerts.

pub mod label;
pub mod matcher;
pub mod template;

mod document;

pub mod calendar;
pub mod channels;
pub mod route;
pub mod subscription;

pub mod escalation;
pub mod schedule;

pub mod data;
pub mod events;
pub mod origin;
mod service_level;
pub mod thresholds;

pub mod notice;

mod encoding;

pub use document::{Parsed, Scope};

/// The endpoint of queries that name none.
pub const DEFAULT_ENDPOINT: &str = "prometheus";
