//! Describes a swap for those who agree to it, and for its operator.
//!
//! Its effect on one tenant reveals the configuration of the other. So a caller gets it only if
//! they may read all of that, or if the other tenant has agreed to give it to this one.

use std::sync::Arc;

use meridian_documents::secrets::Secrets;
use meridian_domain::access::Action;
use meridian_domain::change::description::EffectDescription;
use meridian_domain::change::guard::exchange::is_agreed;
use meridian_domain::change::set::{ChangeSet, Edit};
use meridian_domain::config::name::ChangeId;
use meridian_domain::config::query::ChangePreview;
use meridian_domain::config::row::AgreedEffect;
use meridian_domain::config::swaps::{AppliedSwap, OtherTenant, PlannedSwap, WholeConfiguration};
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_domain::subject::unfinished;
use meridian_domain::view::ClusterView as _;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::{change as wire, description, v1};
use meridian_storage::store::Tenant;
use meridian_storage::store::view::TenantView;

/// Adds the effect of a swap to the plan of the change that agrees to it.
pub async fn add_to_plan(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    plan: &mut v1::PlanChangeResponse,
) -> Result<(), RequestError> {
    let author = planned.waiting.as_ref().map(|waiting| &*waiting.author);
    let Some((described, whole)) = of_agreement(pipeline, ctx, &planned.set, author).await? else {
        return Ok(());
    };
    append(&mut plan.description, described);

    if let Some(whole) = whole.as_ref().map(wire::write_plan).transpose()? {
        plan.effects.extend(whole.effects);
        plan.effects_hidden += whole.effects_hidden;
        plan.sensitive_paths.extend(whole.sensitive_paths);
    }
    Ok(())
}

/// The same for the answer of a write, which has succeeded already.
pub async fn add_to_answer(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    set: &ChangeSet,
    description: &mut Option<v1::EffectDescription>,
) {
    if let Ok(Some((described, _))) = of_agreement(pipeline, ctx, set, None).await {
        append(description, described);
    }
}

fn append(description: &mut Option<v1::EffectDescription>, of_swap: EffectDescription) {
    let (all, of_swap) = (description.get_or_insert_default(), description::write(of_swap));
    let statements = of_swap.statements.into_iter();
    all.statements.extend(
        statements.map(|it| v1::EffectStatement { text: format!("swap: {}", it.text), ..it }),
    );
    all.hints.extend(of_swap.hints);
    all.omitted += of_swap.omitted;
    all.hidden |= of_swap.hidden;
}

/// `None` if the change agrees to no swap. `author` is that of a waiting change.
async fn of_agreement(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    set: &ChangeSet,
    author: Option<&str>,
) -> Result<Option<(EffectDescription, Option<ChangePreview>)>, RequestError> {
    let last = set.edits.iter().rfind(|edit| matches!(edit, Edit::AllowExchange { .. }));
    let Some(Edit::AllowExchange { tenant, effect }) = last else { return Ok(None) };

    // What was proposed before the upgrade has no effect, and covers none.
    let is_bound = author.is_some() && pipeline.store.cluster().level() >= level::ATOMIC_SWAPS;
    let agreed = effect.or(is_bound.then(AgreedEffect::default));

    let name = TenantName::new(tenant)?;
    let (own, view) = (pipeline.known_tenant(ctx)?, visible(pipeline, ctx, &name).await);
    let mut states =
        vec![unfinished::restore_hint(&own.view())?, unfinished::swap_hint(&own.view())?];
    let mut uncopied = vec![];
    if let Some(view) = &view {
        states.push(unfinished::restore_hint(view)?);
        uncopied = Secrets::new(pipeline).uncopied(ctx, view, &own).await?;
    }

    let other =
        OtherTenant { name: &name, view: view.as_ref().map(|view| view as _), uncopied: &uncopied };
    let read = PlannedSwap { other, change: &set.id, agreed, author };
    let (mut described, whole) =
        Box::pin(pipeline.read(ctx, &read, Consistency::Serializable)).await?.content;
    described.hints = states.into_iter().flatten().chain(described.hints).collect();
    Ok(Some((described, whole)))
}

/// What a swap has done in the tenant `own`. It has succeeded, so nothing here may fail it.
pub async fn of_swap(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    [own, other]: [&Arc<Tenant>; 2],
    change: &ChangeId,
) -> v1::EffectDescription {
    let mut ctx = RequestContext { tenant: own.record().name.clone(), ..ctx.clone() };
    ctx.restart(pipeline.settings.request_timeout());
    let name = other.record().name.clone();
    let view = visible(pipeline, &ctx, &name).await;
    let other =
        OtherTenant { name: &name, view: view.as_ref().map(|view| view as _), uncopied: &[] };
    let read = AppliedSwap { other, change };

    // Most operators are unknown in the tenant, whose audit trail should not list them as denied.
    let mut described = EffectDescription { has_hidden: true, ..EffectDescription::default() };
    if pipeline.permits(own, &ctx.requester, Action::Read(&read)).is_ok()
        && let Ok(answer) = pipeline.read(&ctx, &read, Consistency::Serializable).await
    {
        described = answer.content;
    }
    if let Some(hint) = read.returned_secrets(&own.view()) {
        described.hints.retain(|known| known.kind != hint.kind);
        described.hints.insert(0, hint);
    }
    description::write(described)
}

/// The other tenant of a swap, if a caller in the tenant of `ctx` may learn its configuration.
async fn visible(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    name: &TenantName,
) -> Option<TenantView> {
    let other = pipeline.store.tenant_named(name.as_str())?;
    let view = other.view();
    if is_agreed(&view, &ctx.tenant, unix_ms()).ok()? {
        return Some(view);
    }

    let action = Action::Read(&WholeConfiguration);
    pipeline.permits(&other, &ctx.requester, action).ok()?;
    let ctx = RequestContext { tenant: name.clone(), ..ctx.clone() };
    pipeline.audit_revealed_keys(&other, &ctx, action).await.ok()?;
    Some(view)
}
