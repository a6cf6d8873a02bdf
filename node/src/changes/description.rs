//! The descriptions in plans and in the answers of writes, with the hints of all features.
//!
//! A write has succeeded before it is described, so nothing here may fail it.

use std::mem::take;

use meridian_domain::access::Action;
use meridian_domain::change::description::Hint;
use meridian_domain::change::set::ChangeSet;
use meridian_domain::config::name::SecretName;
use meridian_domain::config::query::{ChangePreview, Disclosure, Written};
use meridian_domain::flags;
use meridian_domain::pending::WorkNearWrite;
use meridian_domain::revision::Revision;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{EffectDescription, PlanChangeResponse};
use meridian_proto::api::{change, description};

/// The plan of a change that has not taken effect.
pub fn plan(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
) -> Result<PlanChangeResponse, RequestError> {
    let mut plan = change::write_plan(planned)?;
    let effects = planned.effects.iter().zip(&planned.effects_shown);
    let readable = effects.filter(|(effect, shown)| {
        effect.document.as_str() == flags::DOCUMENT && **shown == Disclosure::Full
    });
    let readable = readable.map(|(effect, _)| effect.clone()).collect();
    let touched = planned.description.touched.clone();
    let near = WorkNearWrite { touched, flags: readable, ..of_set(&planned.set) };
    plan.description = plan.description.map(|it| with_work(pipeline, ctx, it, &near));
    Ok(plan)
}

/// Describes a change that was just proposed.
pub async fn describe_proposal(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    set: &ChangeSet,
) -> Option<EffectDescription> {
    let proposed = Written::Proposed(&set.id);
    let answer = pipeline.read(ctx, &proposed, Consistency::Serializable).await.ok()?;
    let (mut described, flags) = answer.content;
    let near = WorkNearWrite { touched: take(&mut described.touched), flags, ..of_set(set) };
    Some(with_work(pipeline, ctx, description::write(described), &near))
}

fn of_set(set: &ChangeSet) -> WorkNearWrite {
    let (change, is_scheduled) = (Some(set.id.clone()), set.scheduled_ms().is_some());
    WorkNearWrite { change, is_scheduled, ..WorkNearWrite::default() }
}

/// Describes a change that has taken effect. If reads are audited, there is no description without its record.
pub async fn describe(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    written: Written<'_>,
) -> Option<EffectDescription> {
    let description = compute(pipeline, ctx, written)?;
    if !description.statements.is_empty() {
        let tenant = pipeline.known_tenant(ctx).ok()?;
        pipeline.audit_revealed_keys(&tenant, ctx, Action::Read(&written)).await.ok()?;
    }
    Some(description)
}

/// The work is limited, so it takes no turn: the answer to a kill switch must not wait behind the plans of others.
fn compute(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    written: Written<'_>,
) -> Option<EffectDescription> {
    let tenant = pipeline.known_tenant(ctx).ok()?;
    let (mut described, flags) = pipeline.answer_from_view(&tenant, ctx, &written).ok()?.content;
    let change = match written {
        Written::Nothing(change, _) | Written::Applied(change, _) | Written::Proposed(change) => {
            Some(change.clone())
        }
        Written::Secret(..) => None,
    };
    let (touched, is_applied) =
        (take(&mut described.touched), !matches!(written, Written::Proposed(_)));
    let near = WorkNearWrite { change, is_scheduled: false, is_applied, touched, flags };
    Some(with_work(pipeline, ctx, description::write(described), &near))
}

/// Most kinds of pending work are built on configuration, so its description cannot know them.
fn with_work(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    mut described: EffectDescription,
    near: &WorkNearWrite,
) -> EffectDescription {
    let hints = pending_work(pipeline, ctx, near);
    described.hints.splice(0..0, hints.into_iter().map(description::hint));
    described
}

/// The hints about the pending work on what a request touches.
pub fn pending_work(pipeline: &Pipeline, ctx: &RequestContext, near: &WorkNearWrite) -> Vec<Hint> {
    if near.touched.is_empty() && near.flags.is_empty() {
        return vec![];
    }
    let Ok(tenant) = pipeline.known_tenant(ctx) else { return vec![] };
    pipeline.answer_from_view(&tenant, ctx, near).map(|hints| hints.content).unwrap_or_default()
}

/// Describes the direct write of a secret, unless it only waits for approval.
pub fn describe_secret(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    name: &SecretName,
    revision: Revision,
) -> Option<EffectDescription> {
    ctx.propose.is_none().then(|| compute(pipeline, ctx, Written::Secret(name, revision)))?
}
