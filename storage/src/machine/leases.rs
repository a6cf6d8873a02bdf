//! Lease commands.

use meridian_core::command::{Command, Reply};
use meridian_core::kv::LeaseId;
use meridian_core::limits::{LEASE_TTL_SECONDS_MAX, LEASES_PER_TENANT_MAX};
use meridian_core::name::TenantId;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::tenant::QuotaKind;

use super::{EntryContext, Machine, facts};
use crate::mutant;
use crate::mvcc::cell::Cell;
use crate::mvcc::lease::Lease;
use crate::mvcc::range::ReadError;

impl Machine {
    pub(super) fn grant(
        &mut self,
        entry: &EntryContext<'_>,
        id: LeaseId,
        ttl_seconds: i64,
    ) -> Result<Reply, Rejection> {
        let keyspace = self.keyspace(entry.tenant)?;
        if id == 0 || keyspace.lease(id).is_some() {
            return Err(Rejection::LeaseExists);
        }
        if ttl_seconds > LEASE_TTL_SECONDS_MAX {
            return Err(Rejection::LeaseTtlTooLarge);
        }
        let held = keyspace.leases().weight().counted as usize;
        if held >= LEASES_PER_TENANT_MAX {
            return Err(Rejection::QuotaExceeded {
                tenant: keyspace.record().name.clone(),
                kind: QuotaKind::Leases,
                used: held as u64 + 1,
                limit: LEASES_PER_TENANT_MAX as u64,
            });
        }
        let mut lease = Lease::new(id, ttl_seconds, 0);
        lease.granted_at = entry.at.index;
        let fact = facts::lease(&lease);
        keyspace.grant(lease);
        self.pending.touch(entry.tenant);
        self.pending.set_fact(entry.at, facts::lease_key(entry.tenant, id), Some(fact));
        Ok(Reply::LeaseGranted { id, ttl_seconds })
    }

    /// Whether all keys of the lease were last modified at or before the revision at which the revocation was
    /// authorized. A newer key must not be deleted based on the old decision.
    pub(super) fn is_lease_unchanged(
        &self,
        tenant: TenantId,
        command: &Command,
        attached: Option<Revision>,
    ) -> bool {
        let (Command::LeaseRevoke { id }, Some(checked_revision)) = (command, attached) else {
            return true;
        };
        let Some(tenant_state) = self.tenants.get(&tenant) else {
            return true;
        };
        let keyspace = &tenant_state.keyspace;
        keyspace.lease(*id).is_none_or(|lease| {
            let cells = lease.keys().filter_map(|(space, key)| keyspace.live(space, key));
            cells.map(Cell::mod_revision).all(|at| at <= checked_revision)
        })
    }

    /// Deletes the keys of a lease, in key order and in one revision, and removes the lease.
    pub(super) fn revoke(
        &mut self,
        entry: EntryContext<'_>,
        id: LeaseId,
    ) -> Result<Reply, ReadError> {
        let (at, tenant) = (entry.at, entry.tenant);
        self.write(entry, false, |work, _| {
            let keyspace = work.keyspace();
            let lease = keyspace.lease(id).ok_or(Rejection::LeaseNotFound)?;
            let attached = lease.keys().filter_map(|(space, key)| {
                keyspace.live(space, key).map(|cell| (space, cell.clone()))
            });
            for (space, cell) in attached.collect::<Vec<_>>() {
                if mutant::is_on("lease-keys-stay") {
                    break;
                }
                work.delete(space, cell.key());
            }
            work.forget_lease(id);
            Ok(())
        })?;
        self.pending.touch(tenant);
        self.pending.set_fact(at, facts::lease_key(tenant, id), None);
        Ok(Reply::Done)
    }

    /// Stores the remaining time of leases. Leases that no longer exist are ignored.
    pub(super) fn checkpoint(
        &mut self,
        entry: &EntryContext<'_>,
        remaining: &[(LeaseId, i64)],
    ) -> Result<Reply, Rejection> {
        let mut changed_facts = vec![];
        let keyspace = self.keyspace(entry.tenant)?;
        for (id, seconds) in remaining {
            keyspace.change_lease(*id, |lease| {
                lease.checkpoint_seconds = (*seconds).max(0);
                changed_facts.push((facts::lease_key(entry.tenant, *id), facts::lease(lease)));
            });
        }
        if !changed_facts.is_empty() {
            self.pending.touch(entry.tenant);
        }
        for (key, fact) in changed_facts {
            self.pending.set_fact(entry.at, key, Some(fact));
        }
        Ok(Reply::Done)
    }
}
