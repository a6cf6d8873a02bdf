//! Secrets: the reads and writes, and the permissions that they need.
//!
//! ```text
//!   domain/secret                       requests: put, rotate, delete, restore, tokens, masks
//!   domain/configuration/src/secret     names and rows, because resolving a document reads them
//!   domain/secret-value                 versions, labels and references, which the keyring uses, too
//! ```
//!
//! The two lower parts are exported here, so other crates need one path. Deliberately absent: encryption. The member that receives a
//! value seals it before it makes a request of it.

pub mod masks;
pub mod read;
pub mod write;

pub mod destroyed_keys;
pub mod history;
pub mod object;
pub mod restore;
pub mod tokens;

pub use meridian_configuration::secret::*;
