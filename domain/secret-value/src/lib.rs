//! The values of secrets: versions with labels, references in texts, masks, and the detection of credentials and personal data.
//!
//! ```text
//!   versions    CURRENT, PENDING, PREVIOUS: planned as edits, without keys
//!   reference   ${secret:app/name} in the texts of documents
//!   mask        the part of a value that is shown without the permission for all of it
//!   subject     the people to whom personal values belong
//!   detect      values of ordinary configuration that look like credentials or personal data
//! ```
//!
//! Everything here is pure. Deliberately absent: encryption (`keyring`), the requests for secrets (`domain/secret`), and
//! their names and rows, which are part of the configuration because documents depend on them (`domain/configuration/src/secret`).

pub mod detect;
pub mod mask;
pub mod personal;
pub mod reference;
pub mod subject;
pub mod versions;

mod row;
mod sealed;
mod text;

pub use self::mask::Mask;
pub use self::row::SecretRow;
pub use self::sealed::{Class, KeyNumber, SealedVersion, VersionId};
pub use self::subject::SubjectId;
pub use self::versions::{
    Edit, Label, Selector, VERSIONS_MAX, Version, VersionRejection, Versions,
};

/// What readers without permission see. The length does not depend on the value.
pub const MASK: &str = "********";

/// The largest value of a secret, in bytes. With its metadata, it fits into a request of the default size.
pub const VALUE_BYTES_MAX: usize = 1 << 20;
