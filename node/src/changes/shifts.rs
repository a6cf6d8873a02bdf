//! Adds to the plan of a change who is on call now, and who would be, if it changes a document `escalation`.

use std::sync::Arc;

use meridian_domain::alert::Scope;
use meridian_domain::alert::documents::ESCALATION;
use meridian_domain::alert::documents::schedule::Shift;
use meridian_domain::alert::request::{CompareShifts, ComparedShift};
use meridian_domain::change::impact::Effect;
use meridian_domain::config::binding::plain_json;
use meridian_domain::config::query::{ChangePreview, Disclosure};
use meridian_domain::config::value::Value;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{OnCallChange, PlanChangeResponse};

/// The maximum number of documents whose schedules are compared.
const DOCUMENTS_MAX: usize = 64;

/// Adds the schedules that change. Only documents that the caller may read are examined.
pub async fn add_on_call_changes(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    answer: &mut PlanChangeResponse,
) -> Result<(), RequestError> {
    let effects = planned.effects.iter().zip(&planned.effects_shown);
    let effects = effects.filter(|(effect, shown)| {
        let target = &effect.target;
        let is_general =
            target.region.is_none() && target.labels.is_empty() && effect.label.is_none();
        **shown == Disclosure::Full && effect.document.as_str() == ESCALATION && is_general
    });
    for (effect, _) in effects.take(DOCUMENTS_MAX) {
        let compare = compare(effect);
        let found = pipeline.read(ctx, &compare, Consistency::Serializable).await?.content;
        answer.on_call.extend(found.into_iter().map(|shift| wire(&compare.scope, shift)));
    }
    Ok(())
}

fn compare(effect: &Effect) -> CompareShifts {
    let environment = effect.target.environment.as_ref();
    let plain = |value: &Option<Arc<Value>>| plain_json::from_value(value.as_deref()?).ok();
    CompareShifts {
        scope: Scope {
            application: effect.application.as_str().into(),
            environment: environment.map_or("", |name| name.as_str()).into(),
        },
        before: plain(&effect.before),
        after: plain(&effect.after),
    }
}

fn wire(scope: &Scope, compared: ComparedShift) -> OnCallChange {
    let ComparedShift { schedule, before, after } = compared;
    let user = |user: Option<Box<str>>| user.unwrap_or_default().into();
    let after = after.unwrap_or(Shift { user: None, until_ms: 0, next: None });
    OnCallChange {
        application: scope.application.to_string(),
        environment: scope.environment.to_string(),
        schedule: schedule.into(),
        user_now: user(before.and_then(|shift| shift.user)),
        user: user(after.user),
        until_unix_ms: after.until_ms,
        next_user: user(after.next),
    }
}
