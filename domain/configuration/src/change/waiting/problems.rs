//! Problems of waiting changes: why a change cannot take effect, or who behind it does not count any more.
//!
//! A scheduled change that is due is planned like the leader does, so that the reason is that of its rejection. Conflicts and
//! people who have left are known earlier. Missing approvals are a problem only when the time of the change has come.

use meridian_access::principal::Principal;
use meridian_access::request::Call;
use meridian_core::actor;
use meridian_core::rejection::Rejection;

use crate::change::WaitingChange;
use crate::change::guard::approvals::{Tally, present_effect};
use crate::change::guard::protection::{self, Restrictions};
use crate::change::permissions::reauthorization;
use crate::change::plan::{apply_rolled_out, read_waiting_row};
use crate::change::set::ChangeSet;
use crate::change::waiting::{self, review};
use crate::name::ChangeId;
use crate::reader::RowReader;
use crate::rejection::ConfigRejection;

/// The maximum number of affected values of a change whose approvals are counted for a note.
pub const TALLIED_VALUES_MAX: usize = 100_000;

/// The problems of a waiting change, as sentences. Values that the caller may not see are hidden. `is_visible`: the caller may see
/// all rows of the change, so that reasons can name them.
pub(crate) fn problems(
    call: Call<'_>,
    change: &ChangeId,
    is_visible: bool,
) -> Result<Vec<String>, Rejection> {
    let Call { view, now_ms, .. } = call;
    let reader = RowReader::of(view);
    let (held, waiting) = read_waiting_row(&reader, change)?;
    let scheduled_ms = waiting.set.not_before_ms;
    let mut found = vec![];
    let (_, lapsed) = reauthorization::of_approvers(view, &held, &waiting, now_ms)?;
    for (approval, lapse) in lapsed {
        let who = actor::name(&approval.approver);
        found.push(format!("the approval of {who} does not count: {who} {}", lapse.text()));
    }
    for objection in waiting.objections() {
        if let Some(lapse) = review::lapse_of(view, objection)? {
            let who = actor::name(&objection.author);
            found.push(format!("the objection of {who} does not count: {who} {}", lapse.text()));
        }
    }
    let author = actor::name(&waiting.author);
    let lapse = match scheduled_ms {
        0 => reauthorization::of_proposer(view, &held, &waiting)?,
        _ => reauthorization::of_author(view, &held, &waiting, now_ms)?,
    };
    match lapse {
        Some(lapse) if scheduled_ms == 0 => {
            found.push(format!("its author {author} {}", lapse.text()));
        }
        Some(lapse) => found.push(format!("suspended: its author {author} {}", lapse.text())),
        None => {}
    }
    if (1..=now_ms).contains(&scheduled_ms) {
        let planned = apply_rolled_out(call, change, Principal::System.name());
        let rejection = planned.err().filter(|why| !awaits_approval(&waiting.set, why));
        found.extend(rejection.map(|rejection| {
            if is_visible {
                sentence(&rejection.to_string())
            } else {
                format!("it is rejected ({})", rejection.code())
            }
        }));
    } else {
        let objection = review::blocking_objection(view, &waiting)?;
        found.extend(objection.map(|it| sentence(&review::declined(&waiting, it).to_string())));
        let conflicts = waiting::conflicts(&reader, &waiting)?;
        if is_visible {
            found.extend(conflicts.iter().map(|conflict| sentence(conflict)));
        } else if !conflicts.is_empty() {
            found.push("others have changed the same values".into());
        }
    }
    Ok(found)
}

/// The sentences that the problems of a change have for its objections.
pub fn of_objections(waiting: &WaitingChange) -> Vec<String> {
    let each = waiting.objections().map(|it| sentence(&review::declined(waiting, it).to_string()));
    each.collect()
}

/// Why approvals do not count for the present effect of a change. Fails if the change affects more
/// than `values_max` values.
pub(crate) fn of_approvals(
    call: Call<'_>,
    change: &ChangeId,
    values_max: usize,
) -> Result<Vec<String>, Rejection> {
    Ok(tally(call, change, values_max)?.0.problems)
}

/// Whether a change needs more approvals than count for it.
pub fn lacks_approvals(call: Call<'_>, set: &ChangeSet) -> Result<bool, Rejection> {
    if set.break_glass || set.review.is_some() {
        return Ok(false);
    }
    let (tally, restrictions) = tally(call, &set.id, TALLIED_VALUES_MAX)?;
    Ok(restrictions.approvals.iter().any(|(name, needed)| tally.count(name) < *needed))
}

/// What keeps a scheduled change from taking effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blocker {
    /// Its author has left, or has lost a permission.
    Author,
    Conflict,
    /// Approvals have lapsed, or are overdue.
    Approvals,
}

/// Finds the blocker of a scheduled change. Fails if its approvals must be counted, and it affects
/// more than `values_max` values.
pub fn blocker(
    call: Call<'_>,
    change: &ChangeId,
    values_max: usize,
) -> Result<Option<Blocker>, Rejection> {
    let Call { view, now_ms, .. } = call;
    let reader = RowReader::of(view);
    let (held, waiting) = read_waiting_row(&reader, change)?;
    if reauthorization::of_author(view, &held, &waiting, now_ms)?.is_some() {
        return Ok(Some(Blocker::Author));
    }
    if !waiting::conflicts(&reader, &waiting)?.is_empty() {
        return Ok(Some(Blocker::Conflict));
    }

    // Until then, it is normal that approvals are still missing.
    let Some(due_ms) = waiting.set.scheduled_ms() else { return Ok(None) };
    let is_approval_expected = due_ms <= now_ms
        || !reauthorization::of_approvers(view, &held, &waiting, now_ms)?.1.is_empty()
        || !waiting.approvals.is_empty() && !of_approvals(call, change, values_max)?.is_empty();
    Ok((is_approval_expected && lacks_approvals(call, &waiting.set)?).then_some(Blocker::Approvals))
}

fn tally(
    call: Call<'_>,
    change: &ChangeId,
    values_max: usize,
) -> Result<(Tally, Restrictions), Rejection> {
    let reader = RowReader::of(call.view);
    let (held, waiting) = read_waiting_row(&reader, change)?;
    let (draft, impact) = present_effect(&reader, &waiting, call.now_ms, Some(values_max))?;
    let restrictions = protection::restrictions(&draft, &impact, call.now_ms)?;
    Ok((Tally::of(&draft, &impact, &restrictions, &held, &waiting, call.now_ms)?, restrictions))
}

/// Whether the rejection only says that a change which is applied when approved is not approved yet.
fn awaits_approval(set: &ChangeSet, rejection: &Rejection) -> bool {
    set.not_before_ms == ChangeSet::WHEN_APPROVED
        && matches!(rejection.feature(), Some(ConfigRejection::ApprovalNeeded { .. }))
}

/// The text of a rejection without the name of the product.
fn sentence(text: &str) -> String {
    text.strip_prefix("meridian: ").unwrap_or(text).to_owned()
}
