//! Restoring a backup: the rows of a snapshot with modified facts.
//!
//! A cluster that is restored from a backup is a new cluster, with other members and another ID. Clients may have seen
//! revisions that the backup does not contain. So that revisions never go backwards for them, the restore can increase
//! the revision above all revisions they saw; their watches and caches then start again. All of this is stored in facts
//! (counters, membership); versions are not modified.
//!
//! ```text
//!   snapshot           --> RestoredRows  (facts modified by a function of the machine) --> write_rows --> a new data directory
//!   snapshot and log   --> RestoredState (the same)                                    --> write      --> a new data directory
//! ```

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::name::TenantId;
use meridian_core::revision::{LogId, Revision};

use super::SnapshotState;
use crate::fault::Fault;
use crate::machine::Frozen;
use crate::row::{RowPosition, Rows, Version};

/// Modifies the facts. Provided by the machine, which knows their encoding.
pub type ChangeFacts<'a> =
    Box<dyn FnMut(Vec<(Bytes, Bytes)>) -> Result<Vec<(Bytes, Bytes)>, Fault> + 'a>;

/// Rows with modified facts and another applied position.
pub struct RestoredRows<'a> {
    rows: &'a mut dyn Rows,
    applied: LogId,
    change: ChangeFacts<'a>,
}

impl<'a> RestoredRows<'a> {
    /// Wraps `rows` with the applied position `applied` and the facts that `change` returns.
    pub fn new(rows: &'a mut dyn Rows, applied: LogId, change: ChangeFacts<'a>) -> Self {
        Self { rows, applied, change }
    }
}

/// A frozen state with modified facts and another applied position.
pub struct RestoredState<'a> {
    state: &'a Frozen,
    applied: LogId,
    membership: Bytes,
    facts: Vec<(Bytes, Bytes)>,
}

impl<'a> RestoredState<'a> {
    /// The state with the applied position `applied` and other facts, in any order. `membership` is the one in the facts.
    pub fn new(
        state: &'a Frozen,
        applied: LogId,
        membership: Bytes,
        mut facts: Vec<(Bytes, Bytes)>,
    ) -> Self {
        facts.sort_unstable();
        Self { state, applied, membership, facts }
    }
}

impl SnapshotState for RestoredState<'_> {
    fn applied(&self) -> LogId {
        self.applied
    }

    fn membership(&self) -> Option<Bytes> {
        Some(self.membership.clone())
    }

    fn facts(&self) -> &[(Bytes, Bytes)] {
        &self.facts
    }

    fn tenants(&self) -> Vec<(TenantId, Revision)> {
        self.state.tenants()
    }

    fn retains(&self, tenant: TenantId, space: Space, key: &[u8], at: RowPosition) -> bool {
        self.state.retains(tenant, space, key, at)
    }

    fn retained(&self, tenant: TenantId) -> u64 {
        self.state.retained(tenant)
    }
}

impl Rows for RestoredRows<'_> {
    fn applied(&self) -> LogId {
        self.applied
    }

    fn facts(&mut self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let facts = self.rows.facts()?;
        (self.change)(facts)
    }

    fn versions(
        &mut self,
        each: &mut dyn FnMut(TenantId, Version) -> Result<(), Fault>,
    ) -> Result<(), Fault> {
        self.rows.versions(each)
    }
}
