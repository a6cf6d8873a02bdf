//! Secrets as they are stored, for taking them from a backup to a running cluster.

use bytes::Bytes;

/// A row of a secret, or the keys of the tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SecretRow {
    pub key: Bytes,
    pub value: Bytes,
    /// Whether the row is in the space `secret`; otherwise in `config`.
    pub is_sealed: bool,
}
