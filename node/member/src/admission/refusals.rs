//! The size of the last write of each tenant that this member has refused for space.
//!
//! Refused writes leave a tenant just below its limit, so its size alone does not show that its
//! writers fail. The verdict therefore asks whether such a write would fit now.

use std::collections::HashMap;
use std::time::Duration;

use meridian_domain::limits::TENANTS_MAX;
use meridian_domain::name::TenantId;
use parking_lot::Mutex;
use tokio::time::Instant;

/// A single large write must not count as an outage for ever.
const MEMORY: Duration = Duration::from_mins(10);

/// Has at most [`TENANTS_MAX`] entries.
#[derive(Debug, Default)]
pub struct Refusals(Mutex<HashMap<TenantId, (u64, Instant)>>);

impl Refusals {
    pub fn record(&self, tenant: TenantId, cost: u64) {
        let mut all = self.0.lock();
        if all.len() < TENANTS_MAX || all.contains_key(&tenant) {
            all.insert(tenant, (cost, Instant::now()));
        }
    }

    /// The sizes of the recent ones, in bytes. Forgets the others.
    pub fn recent(&self) -> HashMap<TenantId, u64> {
        let mut all = self.0.lock();
        all.retain(|_, (_, at)| at.elapsed() < MEMORY);
        all.iter().map(|(tenant, (cost, _))| (*tenant, *cost)).collect()
    }
}
