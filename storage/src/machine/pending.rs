//! Applied changes that are not published yet, and the rolling state hash.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::name::TenantId;
use meridian_core::revision::LogId;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::key_writer::WrittenRows;
use super::{TenantState, facts};
use crate::audit::TrailWriter;
use crate::row::{Batch, Fact, RowPosition, Series};
use crate::store::Tenant;

/// The changes to be published.
#[derive(Debug, Default)]
pub(super) struct Pending {
    /// The state hash. Every effect of an entry is added to it, in order.
    hash: u64,
    facts: Vec<Fact>,
    touched: BTreeSet<TenantId>,
    dropped: Vec<(TenantId, RowPosition)>,
    dropped_tenants: Vec<TenantId>,
    /// Deleted tenants that readers still find.
    removed: Vec<TenantId>,
    cluster_changed: bool,
    /// Changed audit trails.
    audited: BTreeSet<TenantId>,
    /// The last actor, so that consecutive rows share the string.
    actor: Option<Arc<str>>,
}

impl Pending {
    /// Creates an empty list of changes for a state with this hash.
    pub(super) fn after(hash: u64) -> Self {
        Self { hash, ..Self::default() }
    }

    pub(super) fn hash(&self) -> u64 {
        self.hash
    }

    fn fold_number(&mut self, number: u64) {
        self.hash = xxh3_64_with_seed(&number.to_le_bytes(), self.hash);
    }

    fn fold(&mut self, bytes: &[u8]) {
        self.hash = xxh3_64_with_seed(bytes, self.hash);
    }

    /// Adds a fact that an entry wrote or removed.
    pub(super) fn set_fact(&mut self, at: LogId, key: Bytes, value: Option<Bytes>) {
        self.fold_number(at.index);
        self.fold(&key);
        match &value {
            Some(value) => self.fold(value),
            None => self.fold_number(u64::MAX),
        }
        self.facts.push(Fact { key, value });
    }

    /// Adds an effect to the state hash that is neither a row nor a fact.
    pub(super) fn hash_effect(&mut self, at: LogId, what: &str, numbers: &[u64]) {
        self.fold_number(at.index);
        self.fold(what.as_bytes());
        for number in numbers {
            self.fold_number(*number);
        }
    }

    /// Adds the rows of an entry to the state hash.
    pub(super) fn hash_rows(&mut self, at: LogId, tenant: TenantId, changed: &WrittenRows) {
        self.fold_number(at.index);
        self.fold_number(u64::from(tenant.0));
        self.fold_number(changed.revision() as u64);
        for (space, sum) in changed.checksums() {
            // The checksum covers key, position and content.
            self.hash = xxh3_64_with_seed(&sum.to_le_bytes(), self.hash ^ u64::from(space.0));
        }
    }

    /// Returns the name of the actor, shared between rows.
    pub(super) fn actor(&mut self, name: &str) -> Arc<str> {
        match &self.actor {
            Some(last) if **last == *name => Arc::clone(last),
            _ => {
                let actor: Arc<str> = Arc::from(name);
                self.actor = Some(Arc::clone(&actor));
                actor
            }
        }
    }

    /// Marks a tenant whose root must be replaced.
    pub(super) fn touch(&mut self, tenant: TenantId) {
        self.touched.insert(tenant);
    }

    /// Marks a trail that has new records or other changes, and adds its state to the state hash.
    pub(super) fn trail_changed(&mut self, at: LogId, tenant: TenantId, trail: &TrailWriter) {
        self.audited.insert(tenant);
        let tree = &trail.head().tree;
        self.hash_effect(at, "audit", &[u64::from(tenant.0), tree.size()]);
        // The last root covers all leaves since the previous full subtree.
        self.hash = xxh3_64_with_seed(tree.roots().last().map_or(&[][..], |root| root), self.hash);
    }

    /// Marks a trail of which this member has sealed more. That is no effect of an entry.
    pub(super) fn trail_sealed(&mut self, tenant: TenantId) {
        self.audited.insert(tenant);
    }

    /// Returns the changed trails, which must be published.
    pub(super) fn take_audited(&mut self) -> BTreeSet<TenantId> {
        std::mem::take(&mut self.audited)
    }

    /// Marks the facts of the cluster, which must be replaced.
    pub(super) fn change_cluster(&mut self) {
        self.cluster_changed = true;
    }

    /// Records versions that were removed from the index, so that history may remove them.
    pub(super) fn drop_versions(&mut self, tenant: TenantId, versions: Vec<RowPosition>) {
        self.dropped.extend(versions.into_iter().map(|at| (tenant, at)));
    }

    /// Records that a tenant was removed with all its data.
    pub(super) fn drop_tenant(&mut self, id: TenantId, tenant: &Tenant) {
        tenant.remove();
        self.removed.push(id);
        self.forget_tenant(id);
        self.audited.remove(&id);
        for series in [Series::Bodies, Series::Tiles] {
            self.forget_tenant(series.of(id));
        }
    }

    /// Records that history must remove the versions of a tenant.
    pub(super) fn forget_tenant(&mut self, id: TenantId) {
        self.touched.remove(&id);
        self.dropped.retain(|(of, _)| *of != id);
        self.dropped_tenants.push(id);
    }

    /// Returns the batch with which history reaches the position `applied`.
    pub(super) fn batch(
        &mut self,
        applied: LogId,
        tenants: &mut BTreeMap<TenantId, TenantState>,
        system: &mut TrailWriter,
    ) -> Batch {
        let mut batch = Batch {
            applied,
            created: vec![],
            dropped: std::mem::take(&mut self.dropped),
            dropped_tenants: std::mem::take(&mut self.dropped_tenants),
            facts: std::mem::take(&mut self.facts),
        };
        for id in &self.touched {
            let Some(tenant_state) = tenants.get_mut(id) else {
                continue;
            };
            batch.created.extend(tenant_state.new_versions.drain(..).map(|version| (*id, version)));
            let value = Some(facts::counters(&tenant_state.keyspace));
            batch.facts.push(Fact { key: facts::counters_key(*id), value });
        }
        for id in &self.audited {
            let trail = match tenants.get_mut(id) {
                Some(tenant_state) => &mut tenant_state.trail,
                None if *id == TenantId::SYSTEM => &mut *system,
                None => continue,
            };
            batch.created.extend(trail.take_rows(*id));
            let value = Some(facts::trail(trail.head()));
            batch.facts.push(Fact { key: facts::trail_key(*id), value });
        }
        if !batch.is_empty() {
            let value = Some(facts::digest(self.hash));
            batch.facts.push(Fact { key: facts::digest_key(), value });
        }
        batch
    }

    pub(super) fn take_touched(&mut self) -> BTreeSet<TenantId> {
        std::mem::take(&mut self.touched)
    }

    /// Returns the tenants that readers must not find any more.
    pub(super) fn take_removed(&mut self) -> Vec<TenantId> {
        std::mem::take(&mut self.removed)
    }

    pub(super) fn take_cluster_changed(&mut self) -> bool {
        std::mem::take(&mut self.cluster_changed)
    }
}
