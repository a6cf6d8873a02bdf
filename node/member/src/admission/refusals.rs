//! The last write of each tenant that this member has refused for space.
//!
//! Refused writes leave a tenant just below its limit, so its size alone does not show that its
//! writers fail. The verdict therefore asks whether such a write would fit now, unless the tenant
//! has written something since.

use std::collections::HashMap;
use std::time::Duration;

use meridian_store::limits::TENANTS_MAX;
use meridian_store::name::TenantId;
use meridian_store::revision::Revision;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A single large write must not count as an outage for ever.
const MEMORY: Duration = Duration::from_mins(10);

#[derive(Clone, Copy, Debug)]
pub struct Refusal {
    /// The size of the write, in bytes.
    pub cost: u64,
    /// The revision of its tenant at that time.
    pub revision: Revision,
    at: Instant,
}

/// Has at most [`TENANTS_MAX`] entries.
#[derive(Debug, Default)]
pub struct Refusals(Mutex<HashMap<TenantId, Refusal>>);

impl Refusals {
    pub fn record(&self, tenant: TenantId, revision: Revision, cost: u64) {
        let mut all = self.0.lock();
        if all.len() < TENANTS_MAX || all.contains_key(&tenant) {
            all.insert(tenant, Refusal { cost, revision, at: Instant::now() });
        }
    }

    /// The recent ones. Forgets the others.
    pub fn recent(&self) -> HashMap<TenantId, Refusal> {
        let mut all = self.0.lock();
        all.retain(|_, refusal| refusal.at.elapsed() < MEMORY);
        all.clone()
    }
}
