//! Whether the person behind a rollout may still apply its change.
//!
//! A rollout continues for hours or days in the name of the person who started it, or resumed it last. Like a scheduled change
//! ([`meridian_configuration::change::reauthorization`]), it must not if this person was removed meanwhile or lost the permission. Then
//! instances keep their values until somebody else resumes the rollout. Nothing prevents its abort.

use meridian_configuration::change::reauthorization;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;
use meridian_core::{actor, level};

use crate::rows::StoredRollout;

/// Why the person behind a rollout is no reason to continue it any more; `None` if it can continue, or if somebody has to resume it
/// anyway.
pub(crate) fn lapse(
    view: &dyn View,
    stored: &StoredRollout,
    now_ms: u64,
) -> Result<Option<Box<str>>, Rejection> {
    let can_be_stored = view.cluster().level() >= level::SUSPENDED_ROLLOUTS;
    if !can_be_stored || !stored.rollout.continues_by_itself() {
        return Ok(None);
    }
    let (who, since) = (&stored.responsible.author, stored.responsible.revision);
    let lapse = reauthorization::of_applicant(view, &stored.change, who, since, now_ms)?;
    let who = actor::name(who);
    Ok(lapse.map(|lapse| format!("{who}, who started or resumed it, {}", lapse.text()).into()))
}
