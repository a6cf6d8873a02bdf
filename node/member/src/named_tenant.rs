//! The tenant in the header `meridian-tenant` of answers that clients keep in their caches.
//!
//! Credentials can select the tenant of a request, so a client does not always know whose data it
//! has received. Like the mark of stale answers, the name is kept in the task of the request, so
//! that gRPC and all gateways send it.

use std::cell::Cell;

use http::{HeaderMap, HeaderValue};
use meridian_store::name::TenantName;

use crate::context::TENANT_KEY;

tokio::task_local! {
    static NAME: Cell<Option<HeaderValue>>;
}

/// Runs a request, within which [`set`] and [`add_to`] work.
pub fn scope<F: Future>(request: F) -> impl Future<Output = F::Output> {
    NAME.scope(Cell::new(None), request)
}

/// Names the tenant in the response to the current request. The caller must be authenticated:
/// otherwise forged tokens would reveal the names of all tenants.
pub fn set(tenant: &TenantName) {
    let _ = NAME.try_with(|name| name.set(HeaderValue::from_str(tenant.as_str()).ok()));
}

/// Adds the header to the response, if the request has named its tenant.
pub fn add_to(headers: &mut HeaderMap) {
    if let Ok(Some(name)) = NAME.try_with(Cell::take) {
        headers.insert(TENANT_KEY, name);
    }
}
