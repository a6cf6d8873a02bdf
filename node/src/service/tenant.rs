//! The tenant service: creates, lists, changes, restores, swaps and deletes tenants.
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
use meridian_domain::change::plan::author;
use meridian_domain::command::Applied;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::cost::rows::names;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::query;
use meridian_domain::rejection::Rejection;
use meridian_domain::restore::{RestoreStep, RestoreTenant};
use meridian_domain::subject::protection::is_protected;
use meridian_domain::subject::{SubjectRejection, scheduled, unfinished};
use meridian_domain::tenant::{TenantRecord, Usage};
use meridian_domain::view::{ClusterView as _, View};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::settings::mode;
use meridian_member::status::{EtcdError, RequestError};
use meridian_proto::api::subject::shred;
use meridian_proto::api::tenant as wire;
use meridian_proto::api::v1;
use meridian_proto::api::v1::tenant_service_server::TenantService;
use meridian_proto::api::v1::{
    ChangeTenantRequest, ChangeTenantResponse, CreateTenantRequest, CreateTenantResponse,
    DeleteTenantRequest, DeleteTenantResponse, GetTenantRequest, GetTenantResponse,
    ListTenantsRequest, ListTenantsResponse, RestoreTenantRequest, RestoreTenantResponse, SwapStep,
    SwapTenantsRequest, SwapTenantsResponse, Tenant,
};
use meridian_storage::store;
use tokio::time::Instant;
use tonic::{Request, Response};

use super::swap::{Swap, effect};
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

    /// Rejects the deletion of a protected or partly swapped tenant, and of one whose data will be
    /// deleted: everybody has time to notice that, and the audit trail and the certificate remain.
    async fn check_deletion(&self, ctx: &RequestContext, name: &str) -> Result<(), RequestError> {
        // Another member may have protected it a moment ago.
        self.pipeline.barrier(ctx).await?;
        let Some(view) = self.pipeline.store.tenant_named(name).map(|it| it.view()) else {
            return Ok(());
        };
        if let (Some(scheduled), _) = scheduled::read(&view)? {
            return Err(SubjectRejection::ShredRequested { author: scheduled.author }.into());
        }
        if is_protected(&view).unwrap_or(true) {
            let tenant = name.into();
            return Err(SubjectRejection::Protected { tenant }.into());
        }
        Ok(unfinished::check_swap_finished(&view)?)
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

    /// The caller as the author of a record in the history of another tenant.
    fn author(&self, ctx: &RequestContext) -> Result<Box<str>, RequestError> {
        let rules = self.pipeline.known_tenant(ctx)?.view();
        let principal = self.pipeline.authn.principal(&rules, &ctx.requester)?;
        Ok(author(ctx.call(&rules, &principal))?)
    }

    /// Creates a tenant that is marked as incomplete, and then its first administrator.
    async fn begin_restore(
        self,
        ctx: RequestContext,
        request: RestoreTenantRequest,
        begin: RestoreTenant,
    ) -> Result<(), RequestError> {
        let administrator = parse_administrator(&request.administrator)?;
        let create = CreateTenantRequest { name: request.name, ..CreateTenantRequest::default() };
        let created = self.write(&ctx, wire::create(&create)?).await?;

        let TenantRecord { id, name, .. } = created.clone().reply_as()?;
        let system = self.pipeline.system_context(name.clone());
        self.write(&system, Intent::feature(RestoreTenant { id, ..begin })).await?;
        if let Some(administrator) = administrator {
            self.create_administrator(&name, administrator, Ok(created)).await?;
        }
        Ok(())
    }

    fn present_message(&self, tenant: &Arc<store::Tenant>) -> Tenant {
        self.tenant_message(&tenant.record(), tenant.view().usage())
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
        message.incomplete = unfinished::is_incomplete(&view).unwrap_or_default();
        if let Ok(Some(other)) = unfinished::partner(&view) {
            message.unfinished_swap = other.into();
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

/// `None` if the request names no administrator.
fn parse_administrator(text: &str) -> Result<Option<Subject>, EtcdError> {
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
        self.permit(&ctx, &intent).await?;
        // Another member may have written to the tenants a moment ago.
        self.pipeline.barrier(&ctx).await?;
        let first = self.tenant_named(&TenantName::new(&request.name)?)?;
        let second = self.tenant_named(&TenantName::new(&request.other)?)?;
        let (author, change) = (self.author(&ctx)?, ctx.generated_change_id()?);
        let swap = Swap {
            pipeline: &self.pipeline,
            request: &request,
            tenants: [Arc::clone(&first), Arc::clone(&second)],
            stamp: WriteStamp { revision: 0, author, at_ms: unix_ms(), change },
        };

        let mut answer = SwapTenantsResponse::default();
        if request.only_compare {
            answer.next_key = swap.division()?;
        } else {
            Box::pin(swap.run(&ctx)).await?;
            let position = swap.position()?.filter(|_| request.step() != SwapStep::Unspecified);
            let change = position.as_ref().map_or(&swap.stamp.change, |it| &it.change);
            answer.has_position = position.is_some();
            answer.continued = *change != swap.stamp.change;
            answer.next_key = position.as_ref().and_then(|it| it.next_key.clone());

            let is_first = matches!(request.step(), SwapStep::Unspecified | SwapStep::Begin);
            if is_first && wire::swap_ranges(&request).len() > 1 {
                let describe = |both| Box::pin(effect::of_swap(&self.pipeline, &ctx, both, change));
                answer.description = Some(describe([&first, &second]).await);
                answer.other_description = Some(describe([&second, &first]).await);
            }
        }
        Ok(Response::new(SwapTenantsResponse {
            tenant: Some(self.present_message(&first)),
            other: Some(self.present_message(&second)),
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
        let (ctx, name) = (ctx.with_reason(&request.reason), TenantName::new(&request.name)?);
        let (id, step) = wire::restore_step(&request).map(|(id, step)| (TenantId(id), step))?;
        let change = ChangeId::new(&format!("restore-{}", ctx.generated_change_id()?))?;
        let write =
            RestoreTenant { id, step, change, author: "".into(), reason: ctx.reason.clone() };
        self.permit(&ctx, &Intent::feature(write.clone())).await?;
        let write = RestoreTenant { author: self.author(&ctx)?, ..write };

        if matches!(write.step, RestoreStep::Begin) {
            self.pipeline.barrier(&ctx).await?;
            self.pipeline.store.cluster().require_level(level::RESTORED_ROWS)?;
            // The mark must follow the creation also if the caller is gone.
            let service = Self::new(Arc::clone(&self.pipeline));
            let begun = tokio::spawn(service.begin_restore(ctx.clone(), request, write));
            begun.await??;
        } else {
            let system = self.pipeline.system_context(name.clone());
            let system = RequestContext { request_id: ctx.request_id.clone(), ..system };
            self.write(&system, Intent::feature(write)).await?;
        }

        let tenant = Some(self.present_message(&self.tenant_named(&name)?));
        let revision = self.pipeline.applied_revision(&ctx);
        Ok(Response::new(RestoreTenantResponse { tenant, revision }))
    }
}
