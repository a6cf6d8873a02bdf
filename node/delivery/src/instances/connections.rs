//! The processes that follow documents at this member. An open stream shows that a process runs, wherever it sends its reports.
//!
//! Their number is limited by that of the followed documents.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use meridian_domain::name::TenantId;
use parking_lot::Mutex;

use super::{ProcessKey, page};

/// For each process, the number of documents that it follows.
#[derive(Clone, Default)]
pub struct Connections(Arc<Mutex<HashMap<TenantId, BTreeMap<ProcessKey, usize>>>>);

/// A process counts as connected until this is dropped.
pub struct Connection {
    all: Connections,
    tenant: TenantId,
    place: ProcessKey,
}

impl Connections {
    pub fn add(&self, tenant: TenantId, place: ProcessKey) -> Connection {
        *self.0.lock().entry(tenant).or_default().entry(place.clone()).or_default() += 1;
        Connection { all: self.clone(), tenant, place }
    }

    /// As [`super::Registry::page`].
    pub fn page(
        &self,
        tenant: TenantId,
        prefix: &str,
        after: &str,
        limit: usize,
    ) -> (Vec<ProcessKey>, bool) {
        let all = self.0.lock();
        let found = all.get(&tenant).map(|own| page(own, prefix, after, limit, |_| true));
        let (found, more) = found.unwrap_or_default();
        (found.into_iter().map(|(place, _)| place).collect(), more)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut all = self.all.0.lock();
        let Some(own) = all.get_mut(&self.tenant) else { return };
        match own.get_mut(&self.place) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(own.remove(&self.place)),
        }
        if own.is_empty() {
            all.remove(&self.tenant);
        }
    }
}
