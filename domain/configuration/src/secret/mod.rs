//! Secrets: sealed values that documents refer to.
//!
//! ```text
//!   space config   the versions of a secret and their labels           read when a document is resolved
//!   space secret   the sealed value of each version, and the keys of the tenant
//! ```
//!
//! A secret belongs to an application and, like the content of a layer, to all environments or to one and its
//! descendants. Documents refer to it with `${secret:app/name}`. Resolving a document finds the version that applies
//! ([`resolve`]), but its value stays masked: only the member that serves the document has the keys. Because the versions
//! are rows of the configuration, a new version reaches all followers of a document like any other change.
//!
//! Deliberately absent: encryption, and everything that needs the keys of a tenant.

pub mod rejection;
pub mod rows;

pub(crate) mod referenced;

pub mod detection;
pub mod resolve;
pub mod usage;

pub use meridian_secret_value::{
    Class, Edit, KeyNumber, Label, MASK, Mask, SealedVersion, Selector, SubjectId, VALUE_BYTES_MAX,
    Version, VersionId, VersionRejection, Versions, detect, reference, subject,
};

pub use self::rejection::SecretRejection;
pub use crate::name::{SecretKey, SecretName};
