//! The tenant service: creates, lists, changes, restores, swaps and deletes tenants.
//!
//! These requests apply to the cluster. The tenant in their metadata is replaced by the tenant `default`, which has the
//! access rules for the cluster.

use std::sync::Arc;

use meridian_data_plane::service::Answer;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::settings::mode;
use meridian_member::status::{EtcdError, RequestError};
use meridian_storage::store;
use meridian_store::access::Action;
use meridian_store::access::change::AccessChange;
use meridian_store::access::principal::Subject;
use meridian_store::command::Applied;
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::query;
use meridian_store::rejection::Rejection;
use meridian_store::tenant::{TenantRecord, Usage};
use meridian_store::view::View;
use meridian_store_proto::api::v1::tenant_service_server::TenantService;
use meridian_store_proto::api::v1::{
    ChangeTenantRequest, ChangeTenantResponse, CreateTenantRequest, CreateTenantResponse,
    DeleteTenantRequest, DeleteTenantResponse, GetTenantRequest, GetTenantResponse,
    ListTenantsRequest, ListTenantsResponse, RestoreTenantRequest, RestoreTenantResponse,
    SwapTenantsRequest, SwapTenantsResponse, Tenant,
};
use meridian_store_proto::api::{tenant as wire, v1};
use tonic::{Request, Response, Status};

use crate::hooks::{Hooks, TenantTransfer};

pub struct Tenants {
    pipeline: Arc<Pipeline>,
    hooks: Arc<Hooks>,
}

impl Tenants {
    pub fn new(pipeline: Arc<Pipeline>, hooks: Arc<Hooks>) -> Self {
        Self { pipeline, hooks }
    }

    fn transfer(&self) -> Result<&dyn TenantTransfer, Status> {
        let missing = || Status::unimplemented("this member has no feature that moves tenants");
        self.hooks.transfer.as_deref().ok_or_else(missing)
    }

    /// Returns the context of a request, with the tenant `default`, which always exists.
    fn context<T>(&self, request: &Request<T>) -> Result<RequestContext, RequestError> {
        let mut ctx = self.pipeline.context(request)?;
        ctx.tenant = TenantName::new(TenantName::DEFAULT)?;
        Ok(ctx)
    }

    async fn write(&self, ctx: &RequestContext, intent: Intent) -> Result<Applied, RequestError> {
        self.pipeline.write(ctx, intent).await
    }

    async fn all<T>(
        &self,
        request: &Request<T>,
    ) -> Result<Vec<(TenantRecord, Usage)>, RequestError> {
        let ctx = self.context(request)?;
        let answer = self.pipeline.read(&ctx, &query::Tenants, Consistency::Linearizable).await?;
        Ok(answer.content)
    }

    fn present_message(&self, name: &str) -> Result<Tenant, RequestError> {
        let tenant = tenant_named(&self.pipeline, &TenantName::new(name)?)?;
        Ok(self.tenant_message(&tenant.record(), tenant.view().usage()))
    }

    /// Converts a tenant to a protobuf message. The revisions are those that this member has applied.
    fn tenant_message(&self, record: &TenantRecord, usage: Usage) -> Tenant {
        let Some(tenant) = self.pipeline.store.tenant(record.id) else {
            return wire::tenant(record, usage, 0, 0);
        };
        let view = tenant.view();
        let mut message = wire::tenant(record, usage, view.revision(), view.compacted());
        if let Some(usage) = &mut message.usage {
            usage.watchers = tenant.hub().watchers() as u64;
            usage.history_bytes = history_bytes(&tenant);
            usage.audit_bytes = self.pipeline.growth.trail_bytes(&tenant.audit());
        }
        for hook in &self.hooks.tenants {
            hook.describe(&view, &mut message);
        }
        message
    }

    /// The tenant that a write created or changed.
    fn changed_tenant(&self, applied: Applied) -> Result<Tenant, RequestError> {
        let record: TenantRecord = applied.reply_as()?;
        let tenant = self.pipeline.store.tenant(record.id);
        let usage = tenant.map(|tenant| tenant.view().usage());
        Ok(self.tenant_message(&record, usage.unwrap_or_default()))
    }
}

/// Creates the first administrator of a new tenant. `created` is the result of creating the tenant.
///
/// This is a second write: a member may stop after it has created the tenant and before it creates the
/// administrator. So that the request can be repeated, an existing tenant is accepted if it has no access rules.
pub async fn create_administrator(
    pipeline: &Pipeline,
    name: &TenantName,
    administrator: Subject,
    created: Result<Applied, RequestError>,
) -> Result<TenantRecord, RequestError> {
    let tenant = pipeline.store.tenant_named(name.as_str());
    let has_rules = tenant.is_none_or(|tenant| tenant.root().rules_revision() != 0);
    match created {
        Err(RequestError::Rejection(Rejection::TenantExists { .. })) if !has_rules => {}
        created => drop(created?),
    }
    let ctx = pipeline.system_context(name.clone());
    let change = AccessChange::Bootstrap { administrator: Some(administrator), token: None };
    pipeline.write(&ctx, Intent::Access(change)).await?;
    let tenant = tenant_named(pipeline, name)?;
    Ok((*tenant.record()).clone())
}

/// A tenant that a write of this request created or changed, so this member has it unless it was deleted since.
pub fn tenant_named(
    pipeline: &Pipeline,
    name: &TenantName,
) -> Result<Arc<store::Tenant>, Rejection> {
    let missing = || Rejection::TenantNotFound { name: name.to_string() };
    let tenant = pipeline.store.tenant_named(name.as_str());
    tenant.ok_or_else(missing)
}

/// Checks the permission before anything else, so that the error reveals nothing to callers without it.
pub async fn permit(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    intent: &Intent,
) -> Result<(), RequestError> {
    let rules = tenant_named(pipeline, &ctx.tenant)?;
    let action = Action::Write(intent);
    pipeline.permit(ctx, &rules, action).await
}

/// `None` if the request names no administrator.
pub fn parse_administrator(text: &str) -> Result<Option<Subject>, EtcdError> {
    let named = Some(text).filter(|text| !text.is_empty());
    named.map(|text| mode::parse_subject(text).ok_or(EtcdError::InvalidAdministrator)).transpose()
}

/// The size of the deleted keys and earlier versions of a tenant that are not compacted.
pub fn history_bytes(tenant: &store::Tenant) -> u64 {
    let root = tenant.root();
    root.stored_bytes().saturating_sub(root.usage().bytes)
}

#[meridian_macros::async_service]
impl TenantService for Tenants {
    async fn create(&self, request: Request<CreateTenantRequest>) -> Answer<CreateTenantResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let intent = wire::create(&request)?;
        let administrator = parse_administrator(&request.administrator)?;
        let created = self.write(&ctx, intent).await;
        let tenant = match administrator {
            None => self.changed_tenant(created?)?,
            Some(administrator) => {
                let name = TenantName::new(&request.name)?;
                let record =
                    create_administrator(&self.pipeline, &name, administrator, created).await?;
                self.tenant_message(&record, Usage::default())
            }
        };
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(CreateTenantResponse { tenant: Some(tenant), revision }))
    }

    async fn list(&self, request: Request<ListTenantsRequest>) -> Answer<ListTenantsResponse> {
        let tenants = self.all(&request).await?;
        let tenants =
            tenants.iter().map(|(record, usage)| self.tenant_message(record, *usage)).collect();
        Ok(Response::new(ListTenantsResponse { tenants }))
    }

    async fn get(&self, request: Request<GetTenantRequest>) -> Answer<GetTenantResponse> {
        let tenants = self.all(&request).await?;
        let request = request.into_inner();
        let name = TenantName::new(&request.name)?;
        let (record, usage) =
            tenants.into_iter().find(|(record, _)| record.name == name).ok_or_else(|| {
                RequestError::from(Rejection::TenantNotFound { name: name.to_string() })
            })?;
        let tenant = Some(self.tenant_message(&record, usage));
        Ok(Response::new(GetTenantResponse { tenant }))
    }

    async fn change(&self, request: Request<ChangeTenantRequest>) -> Answer<ChangeTenantResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let intent = wire::change(&request)?;
        let tenant = Some(self.changed_tenant(self.write(&ctx, intent).await?)?);
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(ChangeTenantResponse { tenant, revision }))
    }

    async fn delete(&self, request: Request<DeleteTenantRequest>) -> Answer<DeleteTenantResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let intent = wire::delete(&request)?;
        permit(&self.pipeline, &ctx, &intent).await?;
        for hook in &self.hooks.tenants {
            hook.before_deletion(&ctx, &request.name).await?;
        }
        let tenant = self.pipeline.store.tenant_named(&request.name);
        let last = tenant.map(|tenant| (tenant.view().usage(), history_bytes(&tenant)));
        self.write(&ctx, intent).await?;
        let (usage, history_bytes) = last.unwrap_or_default();
        let Usage { bytes, keys } = usage;
        // Nothing else is known about the tenant from now on.
        tracing::info!(tenant = request.name, keys, bytes, history_bytes, "deleted a tenant");
        let last_usage = Some(v1::Usage { bytes, keys, history_bytes, ..v1::Usage::default() });
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(DeleteTenantResponse { last_usage, revision }))
    }

    async fn swap(&self, request: Request<SwapTenantsRequest>) -> Answer<SwapTenantsResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let answer = self.transfer()?.swap(&ctx, &request).await?;
        Ok(Response::new(SwapTenantsResponse {
            tenant: Some(self.present_message(&request.name)?),
            other: Some(self.present_message(&request.other)?),
            revision: self.pipeline.applied_revision(&ctx),
            ..answer
        }))
    }

    async fn restore(
        &self,
        request: Request<RestoreTenantRequest>,
    ) -> Answer<RestoreTenantResponse> {
        let ctx = self.context(&request)?;
        let request = request.into_inner();
        let name = request.name.clone();
        self.transfer()?.restore(ctx.clone(), request).await?;

        let tenant = Some(self.present_message(&name)?);
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(RestoreTenantResponse { tenant, revision }))
    }
}
