//! Incidents: stopping automation, recording what happens, and executing prepared steps.
//!
//! ```text
//!   halt        nothing changes a tenant without the request of a user                    [`halt`]
//!   freeze      no changes of configuration, from now on                                  [`freeze`]
//!   incident    severity, people, notes, actions                                          [`request`]
//!   timeline    everything that happened, from the rows of a revision and the audit trail [`timeline`]
//!   run         the steps of a runbook or a chaos experiment, executed by the leader      [`run`]
//! ```
//!
//! Deliberately absent: I/O, clocks and random numbers.

mod document;
mod permission;
mod rejection;
mod rows;

pub mod halt;

pub mod freeze;

mod policy;
pub mod request;
mod response;
pub mod state;
pub mod timeline;

pub mod run;

pub use document::Source;
pub use rejection::IncidentRejection;
