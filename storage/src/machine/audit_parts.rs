//! Moves finished audit records out of the state, into parts.
//!
//! ```text
//!   pin, freeze --> Frozen::seal --> parts are durable --> Machine::release_sealed --> reclaim
//!                        '--> a snapshot of this `Frozen` refers to the parts
//! ```
//!
//! This is no entry of the log: each member seals when it likes, and the state hash does not
//! change. After a crash at any step, the rows or the parts have every record.

use bytes::Bytes;
use meridian_audit::tree::Tree;
use meridian_core::name::TenantId;

use super::facts::{self, Fact};
use super::{Frozen, Machine};
use crate::audit::{Head, Parts, Reference, seal_next};
use crate::fault::Fault;
use crate::history::Pin;

impl Frozen {
    /// Seals all full tiles, if the level permits it. A snapshot of the result is the same on all
    /// members. `pin` was created before the machine was frozen. Blocks.
    pub fn seal(&mut self, parts: &Parts, pin: &Pin) -> Result<(), Fault> {
        let tenants: Vec<_> = self.trails.iter().map(|(tenant, _)| *tenant).collect();
        for tenant in tenants {
            while self.seal_part(tenant, parts, pin)? {}
        }
        Ok(())
    }

    /// As [`Frozen::seal`], for the next part of one trail. Returns whether there was one.
    pub fn seal_part(&mut self, tenant: TenantId, parts: &Parts, pin: &Pin) -> Result<bool, Fault> {
        let Some(head) = self.trail(tenant).filter(|_| self.may_seal()) else {
            return Ok(false);
        };
        let sealed = seal_next(parts, pin, tenant, head)?;
        let has_grown = sealed.size() > head.sealed.size();
        if has_grown {
            self.set_sealed(tenant, &sealed);
        }
        Ok(has_grown)
    }

    /// Deletes the parts of the tenants that were deleted before this state. Blocks.
    pub fn delete_orphaned(&self, parts: &Parts) -> Result<(), Fault> {
        let mut deleted = parts.tenants().into_iter().filter(|tenant| self.has_deleted(*tenant));
        deleted.try_for_each(|tenant| parts.delete_tenant(tenant))
    }
}

impl Machine {
    /// Lets the state refer to the parts that `frozen` has sealed. Returns whether any of them is
    /// new. Call it between batches.
    pub fn release_sealed(&mut self, frozen: &Frozen) -> bool {
        let mut is_new = false;
        for (tenant, head) in &frozen.trails {
            if self.trail(*tenant).is_some_and(|trail| trail.release(&head.sealed)) {
                self.pending.trail_sealed(*tenant);
                self.unpruned_trails.insert(*tenant);
                is_new = true;
            }
        }
        is_new
    }

    /// As [`Machine::reclaim`], only for about `budget` rows of sealed or pruned audit records.
    pub fn reclaim_audit_rows(&mut self, budget: usize) -> bool {
        self.reclaim_bodies(budget);
        self.publish();
        !self.unpruned_trails.is_empty()
    }
}

/// The parts that the facts of a state refer to, by tenant.
pub fn part_references(facts: &[(Bytes, Bytes)]) -> Result<Vec<Reference>, Fault> {
    let mut references = vec![];
    for (key, value) in facts.iter().filter(|(key, _)| facts::is_trail(key)) {
        if let Fact::Trail(tenant, head) = facts::decode(key, value)? {
            references.extend(head.reference(tenant));
        }
    }
    references.sort_unstable_by_key(|reference| reference.tenant);
    Ok(references)
}

/// Converts the facts for a state that has all audit records as rows.
pub(crate) fn without_parts(mut all: Vec<(Bytes, Bytes)>) -> Result<Vec<(Bytes, Bytes)>, Fault> {
    for (key, value) in all.iter_mut().filter(|(key, _)| facts::is_trail(key)) {
        if let Fact::Trail(_, head) = facts::decode(key, value)? {
            *value = facts::trail(&Head { sealed: Tree::default(), ..head });
        }
    }
    Ok(all)
}
