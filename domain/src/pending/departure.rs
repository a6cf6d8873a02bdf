//! What happens to the pending work of a person who is disabled or deleted.

use meridian_access::amend::plan_change;
use meridian_access::change::Preview;
use meridian_access::person;
use meridian_access::query::PreviewChange;
use meridian_access::request::{Call, Read};
use meridian_configuration::visibility::Visibility;
use meridian_core::after::After;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use super::{KINDS, Piece, Scope, list, schedule};

/// The preview of a change of the rules. That of a departure also has the person's work.
pub fn preview_with_work(call: Call<'_>, change: &PreviewChange) -> Result<Preview, Rejection> {
    let mut preview = change.answer(call)?;
    if let Some(departure) = &mut preview.departure {
        let txn = plan_change(call.view, call.principal.caller(), &change.0)?;
        departure.work = abandoned(call, &After::new(call.view, &txn.success))?;
    }
    Ok(preview)
}

/// A sentence for each piece whose owner or needed approver counts now, but not in the state `after`.
fn abandoned(call: Call<'_>, after: &dyn View) -> Result<Vec<String>, Rejection> {
    let (mut found, mut unnamed, mut planned) = (vec![], 0_usize, 0_usize);
    for &kind in KINDS {
        for piece in list(call, kind, Scope::All)? {
            let Some(owner) = &piece.owner else { continue };
            let owner = person::recorded(call.view, owner)?.person;
            let has_left = |view| person::lapse(view, &owner, Revision::MAX).map(|it| it.is_some());
            let may_plan = || {
                planned += 1;
                planned <= schedule::PLANNED_MAX
            };
            let fate = if !has_left(call.view)? && has_left(after)? {
                format!("{} {}", piece.title(), (kind.without_owner)(&piece))
            } else if piece.is_schedule()
                && schedule::loses_approval(call, after, &piece, may_plan)?
            {
                without_approval(&piece)
            } else {
                continue;
            };

            match piece.visible_to(Visibility::of(call.principal)) {
                Some(_) if found.len() < limits::ACCESS_PAGE_MAX => found.push(fate),
                _ => unnamed += 1,
            }
        }
    }

    found.extend((unnamed > 0).then(|| {
        format!(
            "pending work that is not listed here also loses its owner or an approval: {unnamed}"
        )
    }));
    Ok(found)
}

fn without_approval(piece: &Piece) -> String {
    format!(
        "{} loses an approval, and will not take effect until somebody else runs `meridian change \
         approve {}`",
        piece.title(),
        piece.name
    )
}
