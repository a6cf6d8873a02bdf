//! A write of the value that a path has already. It changes no row, but its author has still
//! decided on that value.
//!
//! Another value would be a conflict for a scheduled change of the path. The same one becomes an
//! objection, which also holds until the change is rebased or proposed again.

use meridian_access::request::Call;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Txn;

use crate::change::persons::author;
use crate::change::plan::read_waiting_row;
use crate::change::review::{REMARKS_MAX, Remark, Verdict, dated_stamps, standing_objections};
use crate::change::set::Edit;
use crate::change::touched::{NewValue, Touched, TouchedValue};
use crate::change::waiting;
use crate::key::Key;
use crate::name::ChangeId;
use crate::reader::{RowReader, Rows as _};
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

/// Plans the caller's objection to a waiting change, if that would replace a restated value.
pub fn object(call: Call<'_>, change: &ChangeId, restated: &Touched) -> Result<Txn, Rejection> {
    let (view, reader) = (call.view, RowReader::of(call.view));
    let (held, mut waiting) = read_waiting_row(&reader, change)?;
    if view.cluster().level() < level::CHANGE_COMMENTS
        || waiting.remarks.len() >= 2 * REMARKS_MAX
        || !standing_objections(view, &waiting)?.is_empty()
    {
        return Ok(Txn::default());
    }

    // The end of a sale was scheduled against another value than that of the sale, which it may replace.
    let planned = Touched::of_edits(&reader, &waiting.set.edits);
    let mut is_overruled = false;
    for own in restated.values.iter().filter(|it| planned.values.iter().any(|p| it.contradicts(p)))
    {
        if let NewValue::Set(value) = &own.after {
            is_overruled |= waiting::replaces(&reader, &waiting, &own.layer, &own.path, value)?;
        }
    }
    if !is_overruled {
        return Ok(Txn::default());
    }

    let text = format!(
        "has set a value again that this change would replace; `meridian change rebase {change}` \
         schedules it again"
    );
    waiting.remarks.push(Remark {
        author: author(call)?,
        at_ms: call.now_ms,
        text: text.into(),
        verdict: Verdict::Declined,
    });
    let key = Key::Waiting(change.clone()).encode();
    let row = Row::new(waiting.encode(), dated_stamps(&held));
    let unchanged = Space::CONFIG.unchanged(key.clone(), held.revision);
    Ok(Txn::guarded(vec![unchanged], vec![Space::CONFIG.put(key, row.encode())]))
}
