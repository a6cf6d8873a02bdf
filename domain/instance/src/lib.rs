//! What a running program reports about itself: its name, the content that it uses, and the latency of its requests.
//!
//! Clients write these reports and members read them. They are in a crate of their own so that a client does not compile the rules of
//! drift and service levels.

pub mod latency;
pub mod rejection;

mod digest;
mod name;

pub use digest::ContentDigest;
pub use name::{InstanceName, NAME_BYTES_MAX};

/// The maximum number of documents in one report. Programs follow a few.
pub const DOCUMENTS_MAX: usize = 64;

/// In place of a document in a report: the secrets of the application, as `meridian run` and the
/// agent pass them on. With the place `/DOCUMENT`, only those to which that document refers. The
/// entry has no content, and their revision as the prepared one, or zero if that is unknown. So
/// members of earlier versions accept it, and see no drift.
pub const SECRETS_DOCUMENT: &str = "meridian.secrets";

/// The longest place of a problem, in bytes.
pub const PLACE_BYTES_MAX: usize = 256;
