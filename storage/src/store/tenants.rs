//! All tenants, by number and by name.
//!
//! The machine publishes each new tenant at once. Clones share their nodes, so this takes as long with 10,000 tenants as with one.

use std::sync::Arc;

use arc_swap::ArcSwap;
use meridian_core::name::{TenantId, TenantName};

use super::Tenant;
use crate::mvcc::Keyspace;
use crate::mvcc::tree::{Entry, Tree, Weight};

/// All tenants.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tenants {
    by_id: Tree<Numbered>,
    by_name: Tree<Named<Arc<Tenant>>>,
    roots: Roots,
}

/// The roots of all tenants, ordered by name. Tenants refer to them, so they contain no tenants.
#[derive(Clone, Debug, Default)]
pub(super) struct Roots(Tree<Named<Arc<ArcSwap<Keyspace>>>>);

#[derive(Clone)]
struct Numbered {
    number: [u8; 4],
    tenant: Arc<Tenant>,
}

#[derive(Clone)]
struct Named<T> {
    name: Arc<TenantName>,
    value: T,
}

impl Entry for Numbered {
    type Head = ();

    fn key(&self) -> &[u8] {
        &self.number
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

impl<T: Clone> Entry for Named<T> {
    type Head = u64;

    fn key(&self) -> &[u8] {
        self.name.as_str().as_bytes()
    }

    fn weight(&self) -> Weight {
        Weight::ONE
    }
}

impl Tenants {
    pub(crate) fn get(&self, id: TenantId) -> Option<&Arc<Tenant>> {
        self.by_id.get(&id.0.to_be_bytes()).map(|found| &found.tenant)
    }

    pub(crate) fn named(&self, name: &str) -> Option<&Arc<Tenant>> {
        self.by_name.get(name.as_bytes()).map(|found| &found.value)
    }

    /// All tenants, ordered by number.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Arc<Tenant>> {
        self.by_id.iter().map(|found| &found.tenant)
    }

    pub(super) fn roots(&self) -> &Roots {
        &self.roots
    }

    /// Adds a tenant. Its name must be free.
    pub(crate) fn insert(&mut self, tenant: &Arc<Tenant>) {
        let number = tenant.id().0.to_be_bytes();
        let name = Arc::new(tenant.record().name.clone());
        let key = name.as_str().as_bytes();
        self.by_id.insert(&number, Numbered { number, tenant: Arc::clone(tenant) });
        self.by_name.insert(key, Named { name: Arc::clone(&name), value: Arc::clone(tenant) });
        let root = Named { name: Arc::clone(&name), value: tenant.root_cell() };
        self.roots.0.insert(key, root);
    }

    /// Removes a tenant, if there is one with this number.
    pub(crate) fn remove(&mut self, id: TenantId) -> Option<Arc<Tenant>> {
        let tenant = Arc::clone(self.get(id)?);
        let name = &tenant.record().name;
        self.by_id.remove(&id.0.to_be_bytes());
        self.by_name.remove(name.as_str().as_bytes());
        self.roots.0.remove(name.as_str().as_bytes());
        Some(tenant)
    }
}

impl Roots {
    pub(super) fn get(&self, name: &str) -> Option<&Arc<ArcSwap<Keyspace>>> {
        self.0.get(name.as_bytes()).map(|found| &found.value)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&TenantName, &Arc<ArcSwap<Keyspace>>)> {
        self.0.iter().map(|found| (&*found.name, &found.value))
    }
}
