//! The summary of a tenant from its facts, without loading the machine; and the facts of a new cluster with only such a
//! tenant.

use bytes::Bytes;
use meridian_core::kv::LeaseId;
use meridian_core::name::{TenantId, TenantName};
use meridian_core::revision::Revision;
use meridian_core::stamp::Stamp;
use meridian_core::tenant::{Quota, Retention, TenantRecord};

use super::facts::{self, Counters, Fact};
use crate::fault::Fault;
use crate::mvcc::lease;
use crate::row::Rows;

/// The state of a tenant without its keys.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TenantSummary {
    pub revision: Revision,
    /// The compacted revision.
    pub compacted: Revision,
    /// The leases, ordered by id as an unsigned number: id, time to live, and remaining time at the last checkpoint
    /// (zero if there was none), both in seconds.
    pub leases: Vec<(LeaseId, i64, i64)>,
}

impl TenantSummary {
    /// Reads the summary of tenant `id`. It is empty if the tenant does not exist.
    pub fn read(rows: &mut dyn Rows, id: TenantId) -> Result<Self, Fault> {
        let mut outline = Self::default();
        for (key, value) in rows.facts()? {
            match facts::decode(&key, &value)? {
                Fact::Counters(tenant, counters) if tenant == id => {
                    outline.revision = counters.revision;
                    outline.compacted = counters.compacted;
                }
                Fact::Lease(tenant, lease) if tenant == id => {
                    outline.leases.push((lease.id(), lease.ttl_seconds, lease.checkpoint_seconds));
                }
                _ => {}
            }
        }
        outline.leases.sort_by_key(|(id, _, _)| *id as u64);
        Ok(outline)
    }

    /// Returns the facts of a cluster without members whose only tenant is `default` with this state.
    pub fn as_default_tenant(&self) -> Result<Vec<(Bytes, Bytes)>, Fault> {
        let id = TenantId::DEFAULT;
        let name = TenantName::new(TenantName::DEFAULT).map_err(|_| Fault::Inconsistent {
            what: "the name `default` is not valid for a tenant".into(),
        })?;
        let record = TenantRecord {
            id,
            name,
            quota: Quota::default(),
            retention: Retention::default(),
            created: Stamp::default(),
        };
        let (revision, compacted) = (self.revision, self.compacted);
        let counters = Counters { revision, compacted, ..Counters::default() };
        let mut all = vec![
            (facts::digest_key(), facts::digest(0)),
            (facts::next_tenant_key(), facts::next_tenant(id.0 + 1)),
            (facts::tenant_key(id), facts::tenant(&record)),
            (facts::counters_key(id), facts::counters(counters)),
        ];
        for (lease, ttl_seconds, checkpoint_seconds) in &self.leases {
            let granted = lease::Lease::new(*lease, *ttl_seconds, *checkpoint_seconds);
            all.push((facts::lease_key(id, *lease), facts::lease(&granted)));
        }
        Ok(all)
    }
}
