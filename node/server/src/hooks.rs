//! The places at which features take part in the requests and tasks of the store.

use std::sync::Arc;

use futures::future::BoxFuture;
use meridian_member::pipeline::RequestContext;
use meridian_member::status::RequestError;
use meridian_storage::store::view::TenantView;
use meridian_store::details::Details;
use meridian_store_proto::api::v1;

/// The result of a hook that makes requests.
pub type Pending<'a, T> = BoxFuture<'a, Result<T, RequestError>>;

/// The hooks of all features. Lists are called in the order of their installation.
#[derive(Default)]
pub struct Hooks {
    pub tenants: Vec<Arc<dyn TenantHook>>,
    pub transfer: Option<Arc<dyn TenantTransfer>>,
    pub key_holder: Option<Arc<dyn KeyHolder>>,
    pub details: Details,
}

/// A feature that keeps something about whole tenants.
pub trait TenantHook: Send + Sync {
    /// Prepares the deletion of a tenant, or rejects it. The caller has the permission.
    fn before_deletion<'a>(&'a self, ctx: &'a RequestContext, name: &'a str) -> Pending<'a, ()>;

    /// Adds to the description of a tenant.
    fn describe(&self, _: &TenantView, _: &mut v1::Tenant) {}
}

/// Moves whole tenants. Only features know which of their rows belong together.
pub trait TenantTransfer: Send + Sync {
    /// The service adds both tenants and the revision to the response.
    fn swap<'a>(
        &'a self,
        ctx: &'a RequestContext,
        request: &'a v1::SwapTenantsRequest,
    ) -> Pending<'a, v1::SwapTenantsResponse>;

    fn restore(&self, ctx: RequestContext, request: v1::RestoreTenantRequest) -> Pending<'_, ()>;
}

/// A feature that encrypts the keys of tenants with the root key of the cluster.
pub trait KeyHolder: Send + Sync {
    /// Encrypts them with the newest root key. Returns how many had an older one.
    fn rewrap(&self) -> Pending<'_, usize>;

    /// Removes destroyed keys from the memory of this member.
    fn forget_destroyed(&self);

    /// What each tenant would lose with its keys.
    fn protected_data(&self) -> Pending<'_, Vec<v1::LostSecrets>>;

    /// Deletes the keys of all tenants, because the root key is lost.
    fn delete_all<'a>(&'a self, caller: &'a RequestContext) -> Pending<'a, ()>;
}
