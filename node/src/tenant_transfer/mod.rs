//! Swaps the contents of two tenants, and restores a tenant from a backup.

pub mod swap;
mod wire;

use std::sync::Arc;

use meridian_delivery::Programs;
use meridian_documents::context::generated_change_id;
use meridian_domain::change::plan::author;
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::row::WriteStamp;
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::restore::{RestoreStep, RestoreTenant};
use meridian_domain::tenant::TenantRecord;
use meridian_domain::view::ClusterView as _;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Pipeline, RequestContext};
use meridian_member::status::RequestError;
use meridian_proto::api::tenant;
use meridian_proto::api::v1::{
    CreateTenantRequest, RestoreTenantRequest, SwapStep, SwapTenantsRequest, SwapTenantsResponse,
};
use meridian_server::feature::Setup;
use meridian_server::hooks::{Pending, TenantTransfer};
use meridian_server::service::tenant::{
    create_administrator, parse_administrator, permit, tenant_named,
};

use self::swap::{Swap, effect};
use crate::Feature;

pub const FEATURE: Feature = Feature { install, routes: &[] };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    member.hooks.transfer = Some(Arc::new(Transfer { pipeline: member.pipeline() }));
}

#[derive(Clone)]
struct Transfer {
    pipeline: Arc<Pipeline>,
}

impl TenantTransfer for Transfer {
    fn swap<'a>(
        &'a self,
        ctx: &'a RequestContext,
        request: &'a SwapTenantsRequest,
    ) -> Pending<'a, SwapTenantsResponse> {
        Box::pin(async move {
            let intent = wire::swap(request)?;
            permit(&self.pipeline, ctx, &intent).await?;
            // Another member may have written to the tenants a moment ago.
            self.pipeline.barrier(ctx).await?;
            let first = tenant_named(&self.pipeline, &TenantName::new(&request.name)?)?;
            let second = tenant_named(&self.pipeline, &TenantName::new(&request.other)?)?;
            let (author, change) = (self.author(ctx)?, generated_change_id(ctx)?);
            let swap = Swap {
                pipeline: &self.pipeline,
                request,
                tenants: [Arc::clone(&first), Arc::clone(&second)],
                stamp: WriteStamp { revision: 0, author, at_ms: unix_ms(), change },
            };

            let mut answer = SwapTenantsResponse::default();
            if request.only_compare {
                answer.next_key = swap.division()?;
            } else {
                Box::pin(swap.run(ctx)).await?;
                let position = swap.position()?.filter(|_| request.step() != SwapStep::Unspecified);
                let change = position.as_ref().map_or(&swap.stamp.change, |it| &it.change);
                answer.has_position = position.is_some();
                answer.continued = *change != swap.stamp.change;
                answer.next_key = position.as_ref().and_then(|it| it.next_key.clone());

                let is_first = matches!(request.step(), SwapStep::Unspecified | SwapStep::Begin);
                if is_first && wire::swap_ranges(request).len() > 1 {
                    let describe =
                        |both| Box::pin(effect::of_swap(&self.pipeline, ctx, both, change));
                    answer.description = Some(describe([&first, &second]).await);
                    answer.other_description = Some(describe([&second, &first]).await);
                }
            }
            Ok(answer)
        })
    }

    fn restore(&self, ctx: RequestContext, request: RestoreTenantRequest) -> Pending<'_, ()> {
        Box::pin(async move {
            let (ctx, name) = (ctx.with_reason(&request.reason), TenantName::new(&request.name)?);
            let (id, step) = wire::restore_step(&request).map(|(id, step)| (TenantId(id), step))?;
            let change = ChangeId::new(&format!("restore-{}", generated_change_id(&ctx)?))?;
            let write =
                RestoreTenant { id, step, change, author: "".into(), reason: ctx.reason.clone() };
            permit(&self.pipeline, &ctx, &Intent::feature(write.clone())).await?;
            let write = RestoreTenant { author: self.author(&ctx)?, ..write };

            if matches!(write.step, RestoreStep::Begin) {
                self.pipeline.barrier(&ctx).await?;
                self.pipeline.store.cluster().require_level(level::RESTORED_ROWS)?;
                // The mark must follow the creation also if the caller is gone.
                let begun = tokio::spawn(self.clone().begin_restore(ctx, request, write));
                begun.await??;
            } else {
                let system = self.pipeline.system_context(name.clone());
                let system = RequestContext { request_id: ctx.request_id.clone(), ..system };
                self.pipeline.write(&system, Intent::feature(write)).await?;
            }
            Ok(())
        })
    }
}

impl Transfer {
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
        let created = self.pipeline.write(&ctx, tenant::create(&create)?).await?;

        let TenantRecord { id, name, .. } = created.clone().reply_as()?;
        let system = self.pipeline.system_context(name.clone());
        self.pipeline.write(&system, Intent::feature(RestoreTenant { id, ..begin })).await?;
        if let Some(administrator) = administrator {
            create_administrator(&self.pipeline, &name, administrator, Ok(created)).await?;
        }
        Ok(())
    }
}
