//! Drift: differences between the declared configuration and the one that is in use.
//!
//! ```text
//!   reports of instances ----------.                                   .--> state of each document    [`instances`]
//!   a second environment ----------+--> compare effective documents ---+--> differences               [`documents`]
//!   the edits of a directory ------'          with defaults            '--> without the exceptions    [`exception`]
//! ```
//!
//! Documents are compared by value: layers, formats, comments and defaults that are written out make no difference.
//!
//! Deliberately absent: clocks, and the reports themselves. Members keep them in memory and pass them in.

pub use meridian_instance::rejection;

pub mod report;

pub mod exception;
pub mod state;

pub mod candidate;
mod content;
mod declared;
pub mod documents;
pub mod instances;
mod processes;
mod versions;

pub use exception::{Exception, Exceptions};
pub use rejection::DriftRejection;
pub use report::{ContentDigest, InstanceName, InstanceReport, ReportedDocument, ReportedStatus};
pub use state::DocumentState;
pub use versions::digest_with_secrets;
