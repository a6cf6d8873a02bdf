//! The descriptions in plans and in the answers of writes, with the hints of all features.
//!
//! A write has succeeded before it is described, so nothing here may fail it.

use meridian_domain::access::Action;
use meridian_domain::change::impact::Effect;
use meridian_domain::config::name::{ChangeId, SecretName};
use meridian_domain::config::query::{ChangePreview, Disclosure, Written};
use meridian_domain::experiment::requests::SpoiledExperiments;
use meridian_domain::flags;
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
    plan.description = plan.description.map(|it| with_experiments(pipeline, ctx, it, readable));
    Ok(plan)
}

/// Describes a change that was just proposed.
pub async fn describe_proposal(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    change: &ChangeId,
) -> Option<EffectDescription> {
    let proposed = Written::Proposed(change);
    let answer = pipeline.read(ctx, &proposed, Consistency::Serializable).await.ok()?;
    let (described, flags) = answer.content;
    Some(with_experiments(pipeline, ctx, description::write(described), flags))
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
    let (described, flags) = pipeline.answer_from_view(&tenant, ctx, &written).ok()?.content;
    Some(with_experiments(pipeline, ctx, description::write(described), flags))
}

/// Experiments are built on configuration, so its description cannot know them.
fn with_experiments(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    mut described: EffectDescription,
    flags: Vec<Effect>,
) -> EffectDescription {
    if !flags.is_empty()
        && let Ok(tenant) = pipeline.known_tenant(ctx)
        && let Ok(spoiled) = pipeline.answer_from_view(&tenant, ctx, &SpoiledExperiments(flags))
    {
        described.hints.splice(0..0, spoiled.content.into_iter().map(description::hint));
    }
    described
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
