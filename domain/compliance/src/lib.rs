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
//! A control passes only if the cluster has enforced or recorded it for the whole period. For settings, that record is the continuous
//! evaluation ([`span`]). Searches, attestations and present settings can fail, but give no verdict.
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
pub mod span;

pub mod reference;

pub mod check;
pub mod control;
pub mod standard;

pub mod collect;
pub mod report;
pub mod scope;
pub mod signature;

pub mod evaluation;
pub mod guard;
pub mod request;

pub use day::{Day, Period};
pub use rejection::ComplianceRejection;
pub use standard::Standard;
pub use tag::Tag;
