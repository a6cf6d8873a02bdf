//! Faults: errors after which this replica cannot continue normally.
//!
//! A write that fails with a fault is never reported to the client as applied. A fault names the operation and its
//! object, and keeps the original error as its source.

use std::path::PathBuf;
use std::sync::Arc;

/// An error of this member's storage.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Fault {
    /// An operation on a file failed. If the file belongs to the log, the process ends: a failed write or flush must
    /// not be retried, because the kernel may have dropped the pages.
    #[error("{operation} of {path}: {source}")]
    Io { operation: &'static str, path: PathBuf, source: Arc<std::io::Error> },
    /// Stored data failed verification. Damaged data is never skipped and never served.
    #[error("{path} is damaged at byte {offset}: {what}")]
    Damaged {
        path: PathBuf,
        offset: u64,
        /// A description of the damage.
        what: String,
    },
    /// The file was written by a newer version of the program.
    #[error("{path} has format {found}; this version reads up to {known}. Start a newer version")]
    NewerFormat {
        path: PathBuf,
        /// The format of the file.
        found: u32,
        /// The newest format that this version supports.
        known: u32,
    },
    /// The file is encrypted with a key that this member does not have, or the operating system provides no random
    /// numbers for its encryption.
    #[error("{path} cannot be decrypted or encrypted: {what}")]
    Key {
        path: PathBuf,
        /// The reason, and what the operator can do.
        what: String,
    },
    /// The disk is full, or less than the required space is free. Writes are rejected until more space is available.
    #[error("the disk of {path} is full: {available} bytes are free, {reserve} bytes are reserved")]
    DiskFull {
        path: PathBuf,
        /// The free space, in bytes.
        available: u64,
        /// The space that must be free, in bytes.
        reserve: u64,
    },
    /// An earlier fault stopped this component. It rejects all further requests.
    #[error("{part} stopped after an earlier fault: {cause}")]
    Poisoned {
        /// The name of the component.
        part: &'static str,
        /// The text of the first fault.
        cause: String,
    },
    /// A sled database cannot be used, but is not damaged: for example, access was denied. A
    /// damaged database is reported as [`Fault::Damaged`], moved aside and rebuilt.
    #[error("{operation} on the version store: {source}")]
    Backend { operation: &'static str, source: Arc<sled::Error> },
    /// The data directory belongs to another cluster or member, or another process uses it.
    #[error("the data directory {path} cannot be used: {what}")]
    Directory {
        path: PathBuf,
        /// The reason, and what the operator can do.
        what: String,
    },
    /// The history was replaced by that of a snapshot while it was read. The operation can be repeated.
    #[error("the state was replaced by a newer one while it was read; repeat the operation")]
    Replaced,
    /// A part of an audit trail is not on this member: it was not fetched yet, or it is damaged.
    /// The operation can be repeated later, or on another member.
    #[error("this member does not have the part of an audit trail with record {record}")]
    AuditPartMissing { record: u64 },
    /// Parts of the state contradict each other, because of a bug or undetected damage. The replica stops serving.
    #[error("the state of this replica is inconsistent: {what}")]
    Inconsistent {
        /// A description of the invalid.
        what: String,
    },
}

impl Fault {
    /// Wraps an error of the operating system with the operation and the file.
    pub fn io(operation: &'static str, path: impl Into<PathBuf>, source: std::io::Error) -> Self {
        Self::Io { operation, path: path.into(), source: Arc::new(source) }
    }

    /// Damage that belongs to no particular byte of a file. `what` describes it.
    pub fn damaged(path: impl Into<PathBuf>, what: impl Into<String>) -> Self {
        Self::Damaged { path: path.into(), offset: 0, what: what.into() }
    }
}
