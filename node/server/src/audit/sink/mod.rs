//! Sinks receive audit records. Each one works independently.
//!
//! A sink accepts a batch completely or not at all, as far as it can tell. The cursor moves only after the sink has
//! confirmed the batch. After an error the batch is sent again, so a receiver may get a record twice; it can recognise
//! it by its uid.
//!
//! | sink | a batch is confirmed when |
//! |---|---|
//! | file | it is flushed to disk |
//! | webhook | the endpoint has responded with status 2xx |
//! | syslog over TCP, TLS | the connection has stayed open for [`syslog::SETTLE_TIME`], as the protocol has no responses |
//! | syslog over UDP | it was sent: the protocol has no confirmations, and packets can be lost |

pub mod file;
pub mod syslog;
pub mod tls;
pub mod webhook;

use bytes::Bytes;
use meridian_member::settings::audit as settings;
use meridian_member::settings::secret::SecretFileError;
use meridian_store::audit::record::Record;
use meridian_store::name::TenantId;

use crate::audit::ocsf::PositionedRecord;

/// Consecutive records of a tree for delivery. Only records with pruned bodies are missing.
#[derive(Clone, Debug)]
pub struct Batch {
    /// The cluster id.
    pub cluster: u64,
    pub tenant: TenantId,
    /// The tenant name. Empty for the tree of the cluster.
    pub name: String,
    /// Index of the first record in the range of this batch.
    pub from: u64,
    /// Index after the last record.
    pub to: u64,
    /// Number of records in the tree.
    pub size: u64,
    /// The records, each with its index and its encoded form.
    pub records: Vec<(u64, Bytes, Record)>,
    /// The newest signed checkpoint, if there is one. Stored outside of the cluster, it can reveal a rewritten trail.
    pub checkpoint: Option<String>,
}

impl Batch {
    /// Returns the records with their positions.
    pub fn positioned_records(&self) -> impl Iterator<Item = PositionedRecord<'_>> {
        self.records.iter().map(|(index, bytes, record)| PositionedRecord {
            cluster: self.cluster,
            tenant: &self.name,
            index: *index,
            size: self.size,
            bytes,
            record,
        })
    }

    /// An id of the batch. Batches with the same records have the same id, regardless of the sending member.
    pub fn key(&self) -> String {
        let Self { cluster, tenant, from, to, .. } = self;
        format!("{cluster:x}-{}-{from}-{to}", tenant.0)
    }
}

/// Why a batch was not delivered. It will be sent again.
#[derive(Debug, thiserror::Error)]
pub enum DeliveryError {
    /// The secret cannot be used.
    #[error(transparent)]
    Secret(#[from] SecretFileError),
    /// An I/O operation failed.
    #[error("{what}: {source}")]
    Io { what: String, source: std::io::Error },
    /// The time limit was exceeded.
    #[error("no answer within {seconds} s")]
    Timeout {
        /// The time limit.
        seconds: u64,
    },
    /// The endpoint responded with an error status.
    #[error("the endpoint responded with status {status}")]
    Status {
        /// The HTTP status.
        status: u16,
    },
    /// The settings are invalid, or the records cannot be read.
    #[error("{0}")]
    Unusable(String),
    /// The receiver cannot be reached, or its settings are invalid.
    #[error(transparent)]
    Request(#[from] meridian_notifier::Failure),
}

impl DeliveryError {
    /// Creates an I/O error for an operation.
    pub fn io(what: impl Into<String>) -> impl FnOnce(std::io::Error) -> Self {
        let what = what.into();
        move |source| Self::Io { what, source }
    }
}

/// A sink. It is opened with the first batch.
pub enum Sink {
    /// A file.
    File(file::File),
    /// A syslog receiver.
    Syslog(syslog::Syslog),
    /// A webhook.
    Webhook(webhook::Webhook),
}

impl Sink {
    /// Creates a sink for these settings. Does not open it.
    pub fn new(kind: &settings::Kind) -> Self {
        match kind {
            settings::Kind::File(file) => Self::File(file::File::new(file.clone())),
            settings::Kind::Syslog(syslog) => Self::Syslog(syslog::Syslog::new(syslog.clone())),
            settings::Kind::Webhook(hook) => Self::Webhook(webhook::Webhook::new(hook.clone())),
        }
    }

    /// Delivers a batch. If this returns without an error, the batch is confirmed.
    pub async fn deliver(&mut self, batch: &Batch) -> Result<(), DeliveryError> {
        match self {
            Self::File(file) => file.deliver(batch).await,
            Self::Syslog(syslog) => syslog.deliver(batch).await,
            Self::Webhook(webhook) => webhook.deliver(batch).await,
        }
    }
}
