//! Callers that this member has accepted, and that the table of people does not have yet.
//!
//! Authentication must not wait for a write, so it only leaves them here, and `people::store_newcomers` stores them. One who is
//! dropped is noticed again when their permissions are compiled the next time.

use std::collections::BTreeSet;

use meridian_store::access::newcomer::Newcomer;
use meridian_store::access::{Caller, IdentityKind};
use meridian_store::name::TenantName;
use meridian_store::view::View;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The maximum number of waiting callers of one tenant.
const PER_TENANT_MAX: usize = 256;
/// The same for all tenants.
const WAITING_MAX: usize = 16 * PER_TENANT_MAX;

#[derive(Default)]
pub struct Newcomers {
    waiting: Mutex<BTreeSet<(TenantName, Newcomer)>>,
    /// Wakes the task that stores them.
    pub arrived: Notify,
}

impl Newcomers {
    /// Notes a caller with roles. Public identity providers also vouch for strangers, who have none.
    pub(super) fn note(&self, view: &dyn View, caller: &Caller) {
        if matches!(caller.identity.kind, IdentityKind::Jwt | IdentityKind::Certificate)
            && caller.rights.grants_count() > 0
            && let Ok(Some(newcomer)) = Newcomer::of(view, caller.rights.person())
        {
            let (tenant, mut waiting) = (&view.tenant().name, self.waiting.lock());
            let own = waiting.iter().filter(|(other, _)| other == tenant).count();
            if own < PER_TENANT_MAX && waiting.len() < WAITING_MAX {
                waiting.insert((tenant.clone(), newcomer));
                self.arrived.notify_one();
            }
        }
    }

    /// Those who wait, in one tenant or in all. They stay until they are [removed](Self::remove), so that whoever reads the table
    /// meanwhile can store them first.
    pub(crate) fn waiting(&self, tenant: Option<&TenantName>) -> Vec<(TenantName, Newcomer)> {
        let waiting = self.waiting.lock();
        waiting.iter().filter(|(own, _)| tenant.is_none_or(|it| it == own)).cloned().collect()
    }

    pub(crate) fn remove(&self, stored: &(TenantName, Newcomer)) {
        self.waiting.lock().remove(stored);
    }
}
