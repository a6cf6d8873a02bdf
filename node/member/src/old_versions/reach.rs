//! How far the history of keys reaches back. A background task looks it up for the status.

use std::collections::HashMap;

use meridian_storage::store::Store;
use meridian_store::name::{TenantId, TenantName};
use meridian_store::revision::Revision;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reach {
    /// No tenant was compacted.
    Complete,
    /// The tenant whose oldest readable revision is the most recent one.
    Since {
        tenant: TenantName,
        revision: Revision,
        /// Zero if the version store has no time for it.
        unix_ms: u64,
    },
}

/// The compacted revision of each tenant and its time, so that only a compaction causes a read.
#[derive(Default)]
pub struct Search(HashMap<TenantId, (Revision, u64)>);

impl Search {
    /// Reads the disk.
    pub fn run(&mut self, store: &Store) -> Reach {
        let known = std::mem::take(&mut self.0);
        let tenants = store.tenants();
        let compacted = tenants.iter().filter_map(|tenant| {
            let revision = Some(tenant.root().compacted()).filter(|revision| *revision > 0)?;
            let cached = known.get(&tenant.id()).filter(|(of, _)| *of == revision);
            let unix_ms = cached.map(|(_, unix_ms)| *unix_ms).or_else(|| {
                let (_, stamp) = tenant.first_stamp_from(revision).ok()??;
                Some(stamp.unix_ms)
            });
            self.0.extend(unix_ms.map(|unix_ms| (tenant.id(), (revision, unix_ms))));
            Some((tenant, revision, unix_ms.unwrap_or(0)))
        });

        match compacted.max_by_key(|(_, _, unix_ms)| *unix_ms) {
            Some((tenant, revision, unix_ms)) => {
                Reach::Since { tenant: tenant.record().name.clone(), revision, unix_ms }
            }
            None => Reach::Complete,
        }
    }
}
