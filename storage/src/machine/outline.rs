//! The position of every tenant in a snapshot, read from its facts without loading the machine.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_audit::tree::Hash;
use meridian_core::name::{TenantId, TenantName};
use meridian_core::revision::Revision;

use super::facts::{self, Fact};
use crate::fault::Fault;

/// A summary of a state, for the description of backups.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outline {
    /// The state hash: see [`crate::store::Digest`].
    pub hash: u64,
    /// The level of the record formats.
    pub level: u32,
    /// The number of records and the root of the cluster's audit trail.
    pub audit: (u64, Hash),
    /// All tenants, ordered by number.
    pub tenants: Vec<TenantOutline>,
}

/// The position of a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TenantOutline {
    pub id: TenantId,
    pub name: TenantName,
    pub revision: Revision,
    /// The number of records and the root of its audit trail.
    pub audit: (u64, Hash),
}

impl Outline {
    /// Reads the facts of a state.
    pub fn read(facts: &[(Bytes, Bytes)]) -> Result<Self, Fault> {
        let mut outline = Self::default();
        let mut names = BTreeMap::new();
        let mut revisions = BTreeMap::new();
        let mut trails = BTreeMap::new();
        for (key, value) in facts {
            match facts::decode(key, value)? {
                Fact::Digest(hash) => outline.hash = hash,
                Fact::Level(level, _) => outline.level = level,
                Fact::Tenant(record) => {
                    names.insert(record.id, record.name);
                }
                Fact::Counters(tenant, counters) => {
                    revisions.insert(tenant, counters.revision);
                }
                Fact::Trail(tenant, head) => {
                    trails.insert(tenant, (head.tree.size(), head.tree.root()));
                }
                _ => {}
            }
        }
        let trail = |id| trails.get(&id).copied().unwrap_or_default();
        outline.audit = trail(TenantId::SYSTEM);
        let tenants = names.into_iter().map(|(id, name)| TenantOutline {
            id,
            name,
            revision: revisions.get(&id).copied().unwrap_or_default(),
            audit: trail(id),
        });
        outline.tenants = tenants.collect();
        Ok(outline)
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_core::stamp::Stamp;
    use meridian_core::tenant::{Quota, Retention, TenantRecord};

    use super::*;

    #[test]
    fn every_tenant_has_its_name_and_revision() {
        let id = TenantId(7);
        let name = TenantName::new("shop").unwrap();
        let record = TenantRecord {
            id,
            name: name.clone(),
            quota: Quota::default(),
            retention: Retention::default(),
            created: Stamp::default(),
        };
        let counters = facts::Counters { revision: 40, compacted: 12, ..Default::default() };
        let facts = [
            (facts::digest_key(), facts::digest(11)),
            (facts::next_tenant_key(), facts::next_tenant(8)),
            (facts::tenant_key(id), facts::tenant(&record)),
            (facts::counters_key(id), facts::counters(counters)),
        ];
        let outline = Outline::read(&facts).unwrap();
        assert_eq!(outline.hash, 11);
        let [tenant] = outline.tenants.as_slice() else {
            panic!("there is one tenant");
        };
        assert_eq!((&tenant.name, tenant.revision), (&name, 40));
    }
}
