//! The tenant service: creates, lists, changes and deletes tenants.
//!
//! These requests apply to the cluster. The tenant in their metadata is replaced by the tenant `default`, which has the
//! access rules for the cluster.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_data_plane::service::Answer;
use meridian_domain::access::Action;
use meridian_domain::access::change::AccessChange;
use meridian_domain::access::principal::Subject;
use meridian_domain::command::Applied;
use meridian_domain::cost::rows::names;
use meridian_domain::intent::Intent;
use meridian_domain::key::Space;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::query;
use meridian_domain::rejection::Rejection;
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::{SubjectRejection, scheduled};
use meridian_domain::swap::SwapRejection;
use meridian_domain::tenant::{TenantRecord, Usage};
use meridian_domain::view::View;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::settings::mode;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::threads::at_low_priority;
use meridian_proto::api::subject::shred;
use meridian_proto::api::tenant as wire;
use meridian_proto::api::v1;
use meridian_proto::api::v1::tenant_service_server::TenantService;
use meridian_proto::api::v1::{
    ChangeTenantRequest, ChangeTenantResponse, CreateTenantRequest, CreateTenantResponse,
    DeleteTenantRequest, DeleteTenantResponse, GetTenantRequest, GetTenantResponse,
    ListTenantsRequest, ListTenantsResponse, SwapTenantsRequest, SwapTenantsResponse, Tenant,
};
use meridian_storage::mvcc::exchange::{self, Work};
use meridian_storage::store;
use tokio::time::Instant;
use tonic::{Request, Response};

use super::subject::origins;
use crate::cost::ASK_STORE;

/// How long a deletion waits for the leader to store the name of a new tenant for its bill.
const BILL_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Tenants {
    pipeline: Arc<Pipeline>,
}

impl Tenants {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self { pipeline }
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

    /// Creates the first administrator of a new tenant. `created` is the result of creating the tenant.
    ///
    /// This is a second write: a member may stop after it has created the tenant and before it creates the
    /// administrator. So that the request can be repeated, an existing tenant is accepted if it has no access rules.
    async fn create_administrator(
        &self,
        name: &TenantName,
        administrator: Subject,
        created: Result<Applied, RequestError>,
    ) -> Result<TenantRecord, RequestError> {
        let tenant = self.pipeline.store.tenant_named(name.as_str());
        let has_rules = tenant.is_none_or(|tenant| tenant.root().rules_revision() != 0);
        match created {
            Err(RequestError::Rejection(Rejection::TenantExists { .. })) if !has_rules => {}
            created => drop(created?),
        }
        let ctx = self.pipeline.system_context(name.clone());
        let change = AccessChange::Bootstrap { administrator: Some(administrator), token: None };
        self.pipeline.write(&ctx, Intent::Access(change)).await?;
        let tenant = self.tenant_named(name)?;
        Ok((*tenant.record()).clone())
    }

    /// A tenant that a write of this request created or changed, so this member has it unless it was deleted since.
    fn tenant_named(&self, name: &TenantName) -> Result<Arc<store::Tenant>, Rejection> {
        let missing = || Rejection::TenantNotFound { name: name.to_string() };
        let tenant = self.pipeline.store.tenant_named(name.as_str());
        tenant.ok_or_else(missing)
    }

    async fn all<T>(
        &self,
        request: &Request<T>,
    ) -> Result<Vec<(TenantRecord, Usage)>, RequestError> {
        let ctx = self.context(request)?;
        let answer = self.pipeline.read(&ctx, &query::Tenants, Consistency::Linearizable).await?;
        Ok(answer.content)
    }

    /// Checks the permission before anything else, so that the error reveals nothing to callers without it.
    async fn permit(&self, ctx: &RequestContext, intent: &Intent) -> Result<(), RequestError> {
        let rules = self.tenant_named(&ctx.tenant)?;
        let action = Action::Write(intent);
        self.pipeline.permit(ctx, &rules, action).await
    }

    /// Rejects the deletion of a protected tenant, and of one whose data will be deleted: everybody has time to notice
    /// that, and the audit trail and the certificate remain.
    async fn check_deletion(&self, ctx: &RequestContext, name: &str) -> Result<(), RequestError> {
        // Another member may have protected it a moment ago.
        self.pipeline.barrier(ctx).await?;
        self.check_shreds(&[name])?;
        let tenant = self.pipeline.store.tenant_named(name);
        if tenant.is_some_and(|tenant| is_protected(&tenant.view()).unwrap_or(true)) {
            let tenant = name.into();
            return Err(SubjectRejection::Protected { tenant }.into());
        }
        Ok(())
    }

    /// Lets the leader store the usage if the tenant is newer than the last collection: only collections store names for bills.
    /// If that fails, the bill has the number of the tenant instead of its name.
    async fn keep_name_for_bill(&self, ctx: &RequestContext, name: &str) {
        let store = &self.pipeline.store;
        let id = store.tenant_named(name).map(|tenant| tenant.id());
        let is_new = id.zip(store.tenant(TenantId::DEFAULT)).is_some_and(|(id, default)| {
            id != TenantId::DEFAULT
                && names(&default.view()).is_ok_and(|known| !known.contains_key(&id.0))
        });
        let deadline = Instant::now() + BILL_TIMEOUT;
        // The deletion itself needs time, too.
        if !is_new || ctx.deadline < deadline + BILL_TIMEOUT {
            return;
        }
        let stored = self.pipeline.replica.request_leader(ASK_STORE, Bytes::new(), deadline).await;
        if let Err(error) = stored {
            tracing::debug!(tenant = name, %error, "cannot store the usage before a deletion");
        }
    }

    /// Rejects the exchange of a tenant whose data will be deleted: the confirmation does not cover the data of the other one.
    fn check_shreds(&self, names: &[&str]) -> Result<(), RequestError> {
        for name in names {
            let Some(tenant) = self.pipeline.store.tenant_named(name) else {
                continue;
            };
            if let (Some(scheduled), _) = scheduled::read(&tenant.view())? {
                let author = scheduled.author;
                return Err(SubjectRejection::ShredRequested { author }.into());
            }
        }
        Ok(())
    }

    /// Rejects an exchange that would delay other tenants. If the request only compares the tenants, returns the first key
    /// after the part that should be exchanged first.
    fn check_size(&self, request: &SwapTenantsRequest) -> Result<Option<Bytes>, RequestError> {
        let first = self.tenant_named(&TenantName::new(&request.name)?)?.root();
        let second = self.tenant_named(&TenantName::new(&request.other)?)?.root();
        let ranges = wire::swap_ranges(request);
        let limit = if request.only_compare { &Work::PART } else { &Work::STEP_MAX };
        match at_low_priority(|| exchange::first_beyond(limit, &first, &second, &ranges)) {
            None => Ok(None),
            Some((Space::RAW, key)) if request.only_compare => Ok(Some(key)),
            Some(_) => Err(SwapRejection::TooLarge.into()),
        }
    }

    async fn exchange(
        &self,
        ctx: &RequestContext,
        request: &SwapTenantsRequest,
        intent: Intent,
    ) -> Result<(), RequestError> {
        let first = self.tenant_named(&TenantName::new(&request.name)?)?;
        let second = self.tenant_named(&TenantName::new(&request.other)?)?;
        super::exchange::check_unprotected([&first, &second])?;
        super::exchange::check_predecessors([&first, &second])?;
        let has_configuration =
            wire::swap_ranges(request).iter().any(|(space, _)| *space != Space::RAW);
        if has_configuration && first.id() != second.id() {
            return super::exchange::with_configuration(
                &self.pipeline,
                ctx,
                [&first, &second],
                intent,
            )
            .await;
        }
        origins::exchange(&self.pipeline, [&first, &second]).await?;
        self.pipeline.write(ctx, intent).await.map(drop)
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
        // A row of a newer version is not shown here, because that must not hide all tenants.
        let (scheduled, _) = scheduled::read(&view).unwrap_or_default();
        message.shred = scheduled.as_ref().map(shred);
        message.protected = is_protected(&view).unwrap_or_default();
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
        let administrator = match request.administrator.as_str() {
            "" => None,
            text => Some(
                mode::parse_subject(text)
                    .ok_or(RequestError::from(EtcdError::InvalidAdministrator))?,
            ),
        };
        let created = self.write(&ctx, intent).await;
        let tenant = match administrator {
            None => self.changed_tenant(created?)?,
            Some(administrator) => {
                let name = TenantName::new(&request.name)?;
                let record = self.create_administrator(&name, administrator, created).await?;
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
        self.permit(&ctx, &intent).await?;
        self.keep_name_for_bill(&ctx, &request.name).await;
        self.check_deletion(&ctx, &request.name).await?;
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
        let intent = wire::swap(&request)?;
        let names = [&*request.name, &*request.other];
        self.permit(&ctx, &intent).await?;
        // Another member may have written to the tenants a moment ago.
        self.pipeline.barrier(&ctx).await?;
        self.check_shreds(&names)?;
        let next_key = self.check_size(&request)?;
        if !request.only_compare {
            self.exchange(&ctx, &request, intent).await?;
        }
        let shown = |name: &str| -> Result<Tenant, RequestError> {
            let tenant = self.tenant_named(&TenantName::new(name)?)?;
            Ok(self.tenant_message(&tenant.record(), tenant.view().usage()))
        };
        Ok(Response::new(SwapTenantsResponse {
            tenant: Some(shown(&request.name)?),
            other: Some(shown(&request.other)?),
            next_key,
            revision: self.pipeline.applied_revision(&ctx),
        }))
    }
}
