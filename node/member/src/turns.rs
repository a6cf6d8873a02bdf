//! Turns for work that needs much of a member: tenants take them in order, and one with many waiting requests does not delay the others.

use std::collections::HashMap;
use std::sync::Arc;

use meridian_store::limits::TENANTS_MAX;
use meridian_store::name::TenantId;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The turns for one kind of work.
#[derive(Debug)]
pub struct Turns {
    per_tenant: usize,
    together: Arc<Semaphore>,
    tenants: Mutex<HashMap<TenantId, Arc<Semaphore>>>,
}

/// A turn, until it is dropped.
#[derive(Debug)]
pub struct Turn {
    _own: OwnedSemaphorePermit,
    _together: OwnedSemaphorePermit,
}

impl Turns {
    /// `per_tenant` and `together` are the numbers of turns that a tenant and all of them have at the same time.
    pub fn new(per_tenant: usize, together: usize) -> Self {
        let together = Arc::new(Semaphore::new(together));
        Self { per_tenant, together, tenants: Mutex::default() }
    }

    /// Waits for a turn. `None` only if the semaphores were closed, which never happens.
    pub async fn begin(&self, tenant: TenantId) -> Option<Turn> {
        self.begin_many(tenant, 1).await
    }

    /// Waits for several turns at once, at most as many as a tenant has.
    pub async fn begin_many(&self, tenant: TenantId, count: u32) -> Option<Turn> {
        // First the one of the tenant, so that its waiting requests take no turns of others.
        let own = self.of_tenant(tenant).acquire_many_owned(count).await.ok()?;
        let together = Arc::clone(&self.together).acquire_many_owned(count).await.ok()?;
        Some(Turn { _own: own, _together: together })
    }

    /// Takes several turns if they are free and nobody waits for them.
    pub fn try_many(&self, tenant: TenantId, count: u32) -> Option<Turn> {
        let own = self.of_tenant(tenant).try_acquire_many_owned(count).ok()?;
        let together = Arc::clone(&self.together).try_acquire_many_owned(count).ok()?;
        Some(Turn { _own: own, _together: together })
    }

    fn of_tenant(&self, tenant: TenantId) -> Arc<Semaphore> {
        let mut tenants = self.tenants.lock();
        if tenants.len() > TENANTS_MAX {
            tenants.retain(|_, turns| Arc::strong_count(turns) > 1);
        }
        let turns = tenants.entry(tenant);
        Arc::clone(turns.or_insert_with(|| Arc::new(Semaphore::new(self.per_tenant))))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_tenant_with_many_requests_waits_and_others_do_not() {
        let turns = Turns::new(2, 3);
        let (one, other) = (TenantId(1), TenantId(2));
        let first = turns.begin(one).await;
        let second = turns.begin(one).await;
        let mut third = Box::pin(turns.begin(one));
        assert!(third.as_mut().now_or_never().is_none());
        let of_other = turns.begin(other).now_or_never().flatten();
        assert!(of_other.is_some());
        assert!(turns.begin(TenantId(3)).now_or_never().is_none(), "all turns are taken");
        drop(first);
        assert!(third.await.is_some());
        drop((second, of_other));
    }
}
