//! The tenant that members name in their answers. Members and agents up to 0.3 name none.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

use meridian_core::name::TenantName;
use tonic::metadata::MetadataMap;

use crate::connect::Client;

/// What the answers to a client have said about its tenant.
#[derive(Debug, Default)]
pub(crate) struct NamedTenant {
    first: OnceLock<TenantName>,
    has_changed: AtomicBool,
    is_behind_agent: AtomicBool,
}

impl NamedTenant {
    /// Reads the headers of an answer.
    pub(super) fn note(&self, headers: &MetadataMap) {
        let Some(name) = headers.get("meridian-tenant").and_then(|name| name.to_str().ok()) else {
            if headers.contains_key("meridian-agent") {
                self.is_behind_agent.store(true, Ordering::Relaxed);
            }
            return;
        };
        if self.first.get().is_none_or(|first| first.as_str() != name)
            && let Ok(name) = TenantName::new(name)
            && *self.first.get_or_init(|| name.clone()) != name
        {
            self.has_changed.store(true, Ordering::Relaxed);
        }
    }

    /// Whether answers have named different tenants.
    pub(crate) fn has_changed(&self) -> bool {
        self.has_changed.load(Ordering::Relaxed)
    }

    /// Whether an agent has answered without a name. Its credentials then select the tenant.
    pub(crate) fn is_behind_agent(&self) -> bool {
        self.is_behind_agent.load(Ordering::Relaxed)
    }
}

impl Client {
    /// The tenant that a member has named with the documents, secrets or keys that this client has
    /// read. `None` before the first of them, with members up to 0.3, and if credentials of
    /// another tenant have replaced the first ones.
    pub fn named_tenant(&self) -> Option<&str> {
        let named = &self.inner().named_tenant;
        named.first.get().filter(|_| !named.has_changed()).map(TenantName::as_str)
    }
}
