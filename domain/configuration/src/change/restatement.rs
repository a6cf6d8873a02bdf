//! A write of the value that a path has already. It changes no row, but its author has still
//! decided on that value.
//!
//! Another value would be a conflict for a scheduled change of the path. The same one
//! *overrules* the change. Like a conflict, that holds until the change is rebased or proposed
//! again, also if it breaks the glass.

use meridian_access::request::Call;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::{Compare, Op, Txn};

use crate::change::persons::author;
use crate::change::plan::read_waiting_row;
use crate::change::review::{REMARKS_MAX, Remark, Verdict, dated_stamps, standing_objections};
use crate::change::set::Edit;
use crate::change::touched::{NewValue, Touched, TouchedValue};
use crate::change::{WaitingChange, waiting};
use crate::key::Key;
use crate::name::ChangeId;
use crate::reader::{DecodedRow, RowReader, Rows as _};
use crate::row::{Row, RowState as _};

/// The maximum number of edits of a write that are examined. A person names only a few paths.
const EXAMINED_MAX: usize = 20;

/// The values that edits set although their layers have them. Switches of flags have stops instead.
pub fn restated(reader: &RowReader<'_>, edits: &[Edit]) -> Result<Touched, Rejection> {
    let mut found = Touched::default();
    for edit in edits.iter().take(EXAMINED_MAX) {
        if let Edit::SetPath { layer, pointer, value } = edit
            && let Some(held) = reader.get(&Key::Content(layer.clone()))?
            && held.content()?.at(pointer) == Some(value)
        {
            found.values.extend(TouchedValue::named_by(edit).filter(|it| !it.is_switch()));
        }
    }
    Ok(found)
}

/// Plans that the caller overrules a waiting change, if that would replace a restated value.
pub fn object(call: Call<'_>, change: &ChangeId, restated: &Touched) -> Result<Txn, Rejection> {
    let reader = RowReader::of(call.view);
    let (held, waiting) = read_waiting_row(&reader, change)?;

    // The end of a sale was scheduled against another value than that of the sale, which it may replace.
    let planned = Touched::of_edits(&reader, &waiting.set.edits);
    let mut is_overruled = false;
    for own in restated.values.iter().filter(|it| planned.values.iter().any(|p| it.contradicts(p)))
    {
        let layer = Key::Content(own.layer.clone());
        if let NewValue::Set(value) = &own.after
            && waiting.bases.iter().any(|(edited, _)| *edited == layer.encode())
        {
            let content = waiting::content_at_proposal(&reader, &waiting, &layer)?;
            is_overruled |= content.is_some_and(|content| content.at(&own.path) == Some(value));
        }
    }
    if !is_overruled {
        return Ok(Txn::default());
    }

    let text = format!(
        "has set a value again that this change would replace; `meridian change rebase {change}` \
         schedules it again"
    );
    let remark = overrule(&reader, &held, &author(call)?, &text, call.now_ms)?;
    Ok(Txn::guarded(vec![unchanged(change, &held)], remark.into_iter().collect()))
}

/// The guard of the row of a waiting change.
pub(super) fn unchanged(change: &ChangeId, held: &DecodedRow) -> Compare {
    Space::CONFIG.unchanged(Key::Waiting(change.clone()).encode(), held.revision)
}

/// The operation that overrules the waiting change in a row, unless it is overruled already.
pub(super) fn overrule(
    reader: &RowReader<'_>,
    held: &DecodedRow,
    author: &str,
    text: &str,
    now_ms: u64,
) -> Result<Option<Op>, Rejection> {
    let mut waiting: WaitingChange = held.state()?;
    // Until all members can read that verdict, an objection stands in.
    let verdict = if reader.level() >= level::OVERRULED_CHANGES {
        Verdict::Overruled
    } else {
        Verdict::Declined
    };
    if reader.level() < level::CHANGE_COMMENTS
        || standing_objections(reader.view(), &waiting)?.iter().any(|it| it.verdict == verdict)
    {
        return Ok(None);
    }

    if waiting.remarks.len() >= 2 * REMARKS_MAX {
        // The audit trail has the remark that makes room.
        let oldest = waiting.remarks.iter().position(|it| !it.is_objection());
        let Some(oldest) = oldest else { return Ok(None) };
        waiting.remarks.remove(oldest);
    }
    waiting.remarks.push(Remark {
        author: author.into(),
        at_ms: now_ms,
        text: text.into(),
        verdict,
    });
    let row = Row::new(waiting.encode(), dated_stamps(held));
    Ok(Some(Space::CONFIG.put(Key::Waiting(waiting.set.id).encode(), row.encode())))
}
