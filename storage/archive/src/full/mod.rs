//! Full backups: snapshots of the whole state.
//!
//! ```text
//!   snapshot file --4 MiB each--> data/SHA-256, data/SHA-256, ..  --all stored--> full/INDEX      (upload)
//!
//!   full/INDEX --> data/SHA-256, .. --> snapshot file, verified                                   (download)
//! ```
//!
//! The manifest is created last, so a full backup is complete or does not exist. It names its parts by their hashes: a
//! damaged, missing or exchanged part is detected. Parts of an upload that was abandoned are deleted after a day.
//!
//! Deliberately absent: incremental backups. The log already contains all changes.

pub mod audit;
mod download;
mod manifest;
mod upload;

pub use download::download;
pub use manifest::{Contents, Full, LogAnchor, Manifest, TenantState, Verified, mark_verified};
pub use upload::{Source, upload};

pub(crate) use manifest::{read_manifest, read_verified};
