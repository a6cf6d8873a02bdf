//! The work between batches: publishing, removing compacted versions, and freezing the state for snapshots.
//!
//! The order of publishing is important: history first, so that readers of a new root find the replaced versions; then
//! the roots, so that woken watchers find the new state; then the watchers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use meridian_core::name::TenantId;

use super::{Frozen, Machine, TenantState};
use crate::mvcc::compact::{Dropped, Pass};
use crate::store::Tenants;

impl Machine {
    /// Publishes the applied changes to readers and watchers, and passes the rows to history. Blocks while history has
    /// too much to write.
    pub fn publish(&mut self) {
        if self.fault.is_some() {
            return;
        }
        let batch = self.pending.batch(self.applied, &mut self.tenants, &mut self.trail);
        if !batch.is_empty() || self.applied != self.submitted {
            self.submitted = self.applied;
            // Before the roots, so that their readers find the replaced versions.
            self.history.submit(batch);
        }
        self.publish_views();
    }

    /// Replaces the changed roots and facts, then wakes the watchers.
    pub(super) fn publish_views(&mut self) {
        let tenants = Tenants::clone(&self.shared.tenants.load());
        self.publish_after(tenants, self.shared.stored_bytes.load(Ordering::Relaxed));
    }

    /// Publishes a state that replaces the whole former one.
    pub(super) fn publish_all_views(&mut self) {
        let (mut tenants, mut stored) = (Tenants::default(), 0);
        for TenantState { tenant, .. } in self.tenants.values() {
            tenants.insert(tenant);
            stored += tenant.root().stored_bytes();
        }
        self.publish_after(tenants, stored);
    }

    /// `tenants` are those that are published already, with their size.
    fn publish_after(&mut self, mut tenants: Tenants, mut stored: u64) {
        let (touched, removed) = (self.pending.take_touched(), self.pending.take_removed());
        // First, because a new tenant can have the name of a removed one.
        for tenant in removed.into_iter().filter_map(|id| tenants.remove(id)) {
            stored = stored.saturating_sub(tenant.root().stored_bytes());
        }
        for tenant_state in touched.iter().filter_map(|id| self.tenants.get(id)) {
            let tenant = &tenant_state.tenant;
            if tenants.get(tenant.id()).is_some() {
                stored = stored.saturating_sub(tenant.root().stored_bytes());
            } else {
                tenants.insert(tenant);
            }
            stored = stored.saturating_add(tenant_state.keyspace.stored_bytes());
            tenant.publish(tenant_state.keyspace.clone());
        }
        self.shared.stored_bytes.store(stored, Ordering::Relaxed);
        if self.pending.take_cluster_changed() {
            let facts = self.cluster.facts(&tenants, self.trail.cell());
            self.shared.cluster.store(Arc::new(facts));
            self.shared.tenants.store(Arc::new(tenants));
        }
        let audited = self.pending.take_audited();
        for id in &audited {
            match self.tenants.get(id) {
                Some(tenant_state) => tenant_state.trail.publish(),
                None if *id == TenantId::SYSTEM => self.trail.publish(),
                None => {}
            }
        }
        self.shared.applied.store(Arc::new(self.applied));
        for id in &touched {
            let Some(tenant_state) = self.tenants.get_mut(id) else {
                continue;
            };
            let commits = std::mem::take(&mut tenant_state.commits);
            let (hub, revision) = (tenant_state.tenant.hub(), tenant_state.keyspace.revision());
            if hub.revision() != revision {
                hub.publish(commits, revision);
            }
        }
    }

    /// Removes versions that compaction does not retain, checking up to `budget_keys` keys, and publishes the result.
    /// Returns whether there is more to do. Call it between batches.
    pub fn reclaim(&mut self, budget_keys: usize) -> bool {
        // After most batches. Publishing again would take as long as applying a put.
        if self.unpruned.is_empty() && self.unpruned_trails.is_empty() {
            return false;
        }
        let mut budget = budget_keys;
        let mut done = vec![];
        while budget > 0 {
            let next = self.unpruned.range(self.next_unpruned..).next();
            let Some(id) = next.or_else(|| self.unpruned.first()).copied() else {
                break;
            };
            let Some(tenant_state) = self.tenants.get_mut(&id) else {
                self.unpruned.remove(&id);
                continue;
            };
            let keyspace = &mut tenant_state.keyspace;
            let pass = tenant_state.pass.get_or_insert_with(|| Pass::new(keyspace.compacted()));
            let mut dropped = Dropped::default();
            let is_complete = pass.step(keyspace, &mut budget, &mut dropped);
            if is_complete {
                let target = pass.target;
                tenant_state.pass = None;
                if target == keyspace.compacted() {
                    self.unpruned.remove(&id);
                }
                done.push((Arc::clone(&tenant_state.tenant), target));
                // A tenant that compacts faster than its keys can be checked must not keep the others waiting.
                self.next_unpruned = TenantId(id.0.saturating_add(1));
            }
            if !dropped.positions.is_empty() {
                self.pending.touch(id);
                self.pending.drop_versions(id, dropped.positions);
            }
        }
        self.reclaim_bodies(budget);
        self.publish();
        for (tenant, target) in done {
            tenant.hub().release_compacted(target);
            tenant.set_reclaimed(target);
        }
        !self.unpruned.is_empty() || !self.unpruned_trails.is_empty()
    }

    /// Removes about `budget` rows of audit records that are pruned or sealed.
    pub(super) fn reclaim_bodies(&mut self, mut budget: usize) {
        while budget > 0 {
            let Some(id) = self.unpruned_trails.first().copied() else {
                return;
            };
            let trail = match self.tenants.get_mut(&id) {
                Some(tenant_state) => &mut tenant_state.trail,
                None if id == TenantId::SYSTEM => &mut self.trail,
                None => {
                    self.unpruned_trails.remove(&id);
                    continue;
                }
            };
            for (series, positions) in trail.reclaim(budget) {
                budget = budget.saturating_sub(positions.len());
                self.pending.drop_versions(series.of(id), positions);
            }
            if !trail.has_to_reclaim() {
                self.unpruned_trails.remove(&id);
            }
        }
    }

    /// The whole state as of the last [`Machine::publish`], for a snapshot. O(tenants): keys are shared, and facts are
    /// encoded on first use.
    pub fn freeze(&self) -> Frozen {
        debug_assert_eq!(self.applied, self.submitted, "freeze after publish");
        let roots = self.tenants.iter().map(|(id, tenant_state)| (*id, tenant_state.tenant.root()));
        let requests =
            self.tenants.iter().map(|(id, tenant_state)| (*id, tenant_state.requests.clone()));
        let system = (TenantId::SYSTEM, self.trail.head().clone());
        let trails =
            self.tenants.iter().map(|(id, tenant_state)| (*id, tenant_state.trail.head().clone()));
        Frozen::new(
            self.digest(),
            &self.cluster,
            roots.collect(),
            requests.collect(),
            std::iter::once(system).chain(trails).collect(),
        )
    }
}
