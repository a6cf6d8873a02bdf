//! Compliance: the controls of standards, evaluated on the state of a tenant.
//!
//! ```text
//!   rows of a tenant --collect--> Facts <-- members: keys, clocks, certificates, backups, audit trail
//!                                   |
//!                                   | one pure function for each control       [`control`]
//!                                   v
//!        attestations, exceptions --> Report about a period: its changes, and a result for each control       [`report`]
//! ```
//!
//! A control that needs a fact which the cluster does not have says so. It passes only if a person has confirmed the rest
//! ([`record::Attestation`]). Evidence that was removed or not read is a gap, with which no control passes.
//!
//! A control can be a protection: then [`guard`] rejects writes that add a failure.
//!
//! Results contain names, numbers and revisions, but no values. Ages and expiry dates are calculated for a day and not for a moment,
//! so that the same state has the same result for a day.
//!
//! Deliberately absent: I/O, clocks, signatures, and the formats of reports.

mod rejection;

pub mod day;
pub mod tag;

pub mod facts;
pub mod record;

pub mod reference;

pub mod check;
pub mod control;
pub mod standard;

pub mod collect;
pub mod report;
pub mod scope;
pub mod signature;

pub mod guard;
pub mod request;

mod description;

pub use day::{Day, Period};
pub use rejection::ComplianceRejection;
pub use standard::Standard;
pub use tag::Tag;
