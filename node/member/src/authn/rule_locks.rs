//! Locks for changes of a tenant's rules and for writes that are planned under them.
//!
//! ```text
//!   change of rules    exclusive    |==|      |==|   |==|
//!   write              first try    |----x  the rules have changed: plan again
//!                      with a lock               |--|          this member does not change the rules in between
//! ```
//!
//! A plan is valid only for one rules revision. If a caller adds ten thousand users, the rules change ten thousand
//! times, and without these locks hardly any other write of the tenant could be planned in time. Locks are local to a
//! member; if another member changes the rules, the write is planned again.
//!
//! A request waits for a lock until its deadline. Unused locks are removed.

use std::collections::HashMap;
use std::sync::Arc;

use meridian_store::limits::TENANTS_MAX;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use tokio::sync::{OwnedRwLockReadGuard, OwnedRwLockWriteGuard, RwLock};

/// The locks of all tenants.
#[derive(Default)]
pub struct RuleLocks {
    tenants: Mutex<HashMap<TenantId, Arc<RwLock<()>>>>,
}

/// A lock, released when dropped.
pub enum RuleLock {
    /// For a change of rules.
    Exclusive(OwnedRwLockWriteGuard<()>),
    /// For a write, shared with other writes.
    Shared(OwnedRwLockReadGuard<()>),
}

impl RuleLocks {
    /// Waits for a lock. Requests are served in order.
    pub async fn acquire(&self, tenant: TenantId, changes_rules: bool) -> RuleLock {
        let lock = self.lock(tenant);
        if changes_rules {
            RuleLock::Exclusive(lock.write_owned().await)
        } else {
            RuleLock::Shared(lock.read_owned().await)
        }
    }

    fn lock(&self, tenant: TenantId) -> Arc<RwLock<()>> {
        let mut tenants = self.tenants.lock();
        if tenants.len() > TENANTS_MAX {
            tenants.retain(|_, lock| Arc::strong_count(lock) > 1);
        }
        Arc::clone(tenants.entry(tenant).or_default())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn rule_changes_are_exclusive_per_tenant_and_alternate_with_writes() {
        let locks = RuleLocks::default();
        let (one, other) = (TenantId(1), TenantId(2));
        let first = locks.acquire(one, true).await;
        assert!(locks.acquire(other, true).now_or_never().is_some());
        let mut write = Box::pin(locks.acquire(one, false));
        assert!(write.as_mut().now_or_never().is_none());
        let mut second = Box::pin(locks.acquire(one, true));
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        assert!(second.as_mut().now_or_never().is_none(), "it was not next");
        let writing = write.await;
        assert!(matches!(writing, RuleLock::Shared(_)));
        drop(writing);
        assert!(matches!(second.await, RuleLock::Exclusive(_)));
    }

    #[test]
    fn locks_of_inactive_tenants_are_removed() {
        let locks = RuleLocks::default();
        for id in 0..TENANTS_MAX as u32 * 3 {
            drop(locks.lock(TenantId(id)));
        }
        assert!(locks.tenants.lock().len() <= TENANTS_MAX + 1);
    }
}
