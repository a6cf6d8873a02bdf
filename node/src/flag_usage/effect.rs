//! Adds to the plan of a change how many recently seen users would get another variant of a feature flag.
//!
//! Each member examines the users in its own sample, so that their contexts stay in its memory.

use std::collections::BTreeMap;
use std::time::Duration;

use meridian_data_plane::members::ask_members;
use meridian_delivery::flag_usage::ASK_EFFECT;
use meridian_domain::config::format::json;
use meridian_domain::config::query::{ChangePreview, Disclosure};
use meridian_domain::flags::DOCUMENT;
use meridian_member::pipeline::Pipeline;
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::{PlanChangeResponse, ReassignedFlag};
use meridian_proto::peer;
use tokio::time::Instant;

/// Timeout for the answers of the members. It is short because the caller waits for the plan.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);
/// The largest definitions that are sent to other members, before and after the change together, in bytes.
const DEFINITIONS_BYTES_MAX: usize = 4 * 1024 * 1024;
/// The maximum number of applications and environments that are examined.
const SETS_MAX: usize = 16;

/// Adds the flags that would change for users. Documents that are too large are not examined.
pub async fn add_reassigned_users(
    pipeline: &Pipeline,
    ctx: &RequestContext,
    planned: &ChangePreview,
    answer: &mut PlanChangeResponse,
) -> Result<(), RequestError> {
    let effects = planned.effects.iter().zip(&planned.effects_shown);
    let flags = effects.filter(|(effect, shown)| {
        // Members evaluate for an environment, and not for regions and labels.
        effect.document.as_str() == DOCUMENT
            && effect.is_changed()
            && effect.label.is_none()
            && effect.target.region.is_none()
            && effect.target.labels.is_empty()
            && **shown == Disclosure::Full
    });
    let tenant = pipeline.known_tenant(ctx)?;
    for (effect, _) in flags.take(SETS_MAX) {
        let (Some(before), Some(after)) = (&effect.before, &effect.after) else {
            continue;
        };
        let [before, after] = [before, after].map(|value| json::write(value).into_bytes());
        if before.len() + after.len() > DEFINITIONS_BYTES_MAX {
            continue;
        }
        let environment = effect.target.environment.as_ref();
        let question = peer::FlagEffectQuestion {
            tenant: tenant.id().0,
            application: effect.application.to_string(),
            environment: environment.map(ToString::to_string).unwrap_or_default(),
            before: before.into(),
            after: after.into(),
        };
        let deadline = Instant::now() + ANSWER_TIMEOUT;
        let answers = ask_members(pipeline, ASK_EFFECT, &question, deadline).await;
        let answers = answers.into_iter().filter_map(|(_, answer)| answer);
        answer.reassigned.extend(sum(&question, answers));
    }
    Ok(())
}

/// The sums of the answers of all members.
fn sum(
    question: &peer::FlagEffectQuestion,
    answers: impl Iterator<Item = peer::FlagEffectAnswer>,
) -> Vec<ReassignedFlag> {
    let mut users = 0;
    let mut flags: BTreeMap<String, u64> = BTreeMap::new();
    for answer in answers {
        users += answer.contexts;
        for effect in answer.flags {
            *flags.entry(effect.flag).or_default() += effect.changed;
        }
    }
    let flags = flags.into_iter().map(|(flag, changed)| ReassignedFlag {
        application: question.application.clone(),
        environment: question.environment.clone(),
        flag,
        changed,
        users,
    });
    flags.collect()
}
