//! Rows: the persistent form of the state machine.
//!
//! The state of the machine is a set of rows. The version store and snapshots each contain the rows of one
//! applied log position. The machine can be rebuilt from them.
//!
//! - A [`Version`] is one change of one key. It is immutable until compaction removes it. Versions are ordered by
//!   `(tenant, revision, sub)`.
//! - The rows of audit trails are stored like versions, see [`Series`].
//! - A [`Fact`] is data that is overwritten in place: counters, tenants, leases, request ids, alarms, members.
//!   `machine` encodes its key and value; for history and snapshots they are opaque bytes.

use std::sync::Arc;

use bytes::Bytes;
use meridian_core::changes::Change;
use meridian_core::key::Space;
use meridian_core::kv::KeyValue;
use meridian_core::limits::TENANT_ID_MAX;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};

/// The type of a tenant's rows: the two highest bits of the number under which they are stored on disk and in
/// snapshots.
///
/// Rows of an audit trail are written, pinned, copied and removed like versions, but in separate series. The position
/// of a body is the number of its record. The position of a tile is the number of records when it became full, and its
/// level. The content is in the field `key` of [`Version`]. Audit trails exist from level
/// [`meridian_core::level::AUDIT`] on; below this level there are only versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Series {
    /// Versions of keys.
    Versions,
    /// Encoded audit records.
    Bodies,
    /// Full tiles of the audit tree: 256 hashes each.
    Tiles,
}

impl Series {
    const SHIFT: u32 = 30;

    /// The number under which these rows of a tenant are stored.
    pub fn of(self, tenant: TenantId) -> TenantId {
        TenantId(tenant.0 | (self as u32) << Self::SHIFT)
    }

    /// The inverse of [`Self::of`]. `None` if no version of this program uses the number.
    pub fn split(number: TenantId) -> Option<(Self, TenantId)> {
        let tenant = TenantId(number.0 & TENANT_ID_MAX);
        let series = match number.0 >> Self::SHIFT {
            0 => Self::Versions,
            1 => Self::Bodies,
            2 => Self::Tiles,
            _ => return None,
        };
        Some((series, tenant))
    }
}

/// The position of a version: unique within a tenant, and ordered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RowPosition {
    /// The revision of the transaction.
    pub revision: Revision,
    /// The index within the revision.
    pub sub: u32,
}

/// An immutable change of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Version {
    pub at: RowPosition,
    pub space: Space,
    pub key: Bytes,
    /// The new version, or `None` if the key was deleted.
    pub after: Option<Arc<KeyValue>>,
    /// The position of the previous version, if the key existed before.
    pub prev: Option<RowPosition>,
    /// The time of the proposal, from the clock of the member that received the request, in milliseconds since the Unix
    /// epoch.
    pub stamp_ms: u64,
    /// The user or service that made the request.
    pub actor: Arc<str>,
}

impl Version {
    /// Converts the version to a change. `before` is the previous version.
    pub fn to_change(&self, before: Option<Arc<KeyValue>>) -> Change {
        Change { space: self.space, key: self.key.clone(), before, after: self.after.clone() }
    }
}

/// A row that is overwritten in place.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fact {
    /// The key, as encoded by `machine`.
    pub key: Bytes,
    /// The value, as encoded by `machine`. `None` removes the row.
    pub value: Option<Bytes>,
}

/// The changes of the rows by a batch of applied entries. Written to the backend atomically.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    /// The last entry in the batch.
    pub applied: LogId,
    /// New versions with their tenants, in order.
    pub created: Vec<(TenantId, Arc<Version>)>,
    /// Versions that compaction removed.
    pub dropped: Vec<(TenantId, RowPosition)>,
    /// Removed tenants, whose versions must all be removed.
    pub dropped_tenants: Vec<TenantId>,
    /// Written and removed facts. For equal keys, the last one counts.
    pub facts: Vec<Fact>,
}

impl Batch {
    /// Whether there is nothing to write except the applied position.
    pub fn is_empty(&self) -> bool {
        self.created.is_empty()
            && self.dropped.is_empty()
            && self.dropped_tenants.is_empty()
            && self.facts.is_empty()
    }
}

/// All rows of the machine at one applied position, for loading.
pub trait Rows {
    /// The applied position.
    fn applied(&self) -> LogId;
    /// All facts, in any order.
    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, crate::fault::Fault>;
    /// Passes every version to `each`, ordered by `(tenant, revision, sub)`.
    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), crate::fault::Fault>,
    ) -> Result<(), crate::fault::Fault>;
}
