//! The space that kill switches and other stops may take beyond `--quota-backend-bytes`.
//!
//! Each tenant has a reserve of its own, so that none can use up that of another. It is complete again
//! as soon as an ordinary change of the tenant has found space. Like the quota, it is local to a member.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use meridian_store::name::TenantId;

#[derive(Debug, Default)]
pub struct StopReserve {
    used: Mutex<BTreeMap<TenantId, u64>>,
}

impl StopReserve {
    /// Takes `cost` bytes from the reserve of a tenant. Returns false if it would have used more than `limit`.
    pub fn take(&self, tenant: TenantId, cost: u64, limit: u64) -> bool {
        let mut all = self.used.lock().unwrap_or_else(PoisonError::into_inner);
        let used = all.entry(tenant).or_default();
        let fits = cost <= limit.saturating_sub(*used);
        if fits {
            *used += cost;
        }
        fits
    }

    pub fn refill(&self, tenant: TenantId) {
        self.used.lock().unwrap_or_else(PoisonError::into_inner).remove(&tenant);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tenant_can_use_up_only_its_own_reserve() {
        let (reserve, busy, other) = (StopReserve::default(), TenantId(7), TenantId(8));
        assert!(reserve.take(busy, 90, 100));
        assert!(!reserve.take(busy, 1, 50));
        assert!(!reserve.take(busy, 11, 100));
        assert!(reserve.take(busy, 10, 100), "a refusal takes nothing");
        assert!(reserve.take(other, 100, 100));

        reserve.refill(busy);
        assert!(reserve.take(busy, 100, 100));
        assert!(!reserve.take(other, 1, 100));
    }
}
