//! The effect that an applied change had: the same comparison as for its plan, on the rows of that time.
//!
//! It is derived and not stored. So the values of a secret are removed in one place, the records of all releases have an effect, and
//! the change of a value that 500 applications use is as small as any other.

use bytes::Bytes;
use meridian_core::kv::{Range, RangeReply};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::{Overlay, View};

use crate::change::history::HistoryEntry;
use crate::change::history::past_rows::PastRows;
use crate::change::impact::affected_documents::Focus;
use crate::change::impact::{AFFECTED_VALUES_MAX, Impact, Request, of_applied};
use crate::key::Key;
use crate::ramp_delay::past_steps;
use crate::reader::{Draft, RowReader, Rows};
use crate::rejection::ConfigRejection;
use crate::row::Row;

/// The limit of [`if_small`] for the values in the affected documents.
const SMALL_VALUES_MAX: usize = 250_000;
const SMALL_FLAG_VALUES_MAX: usize = 5_000_000;

/// Computes the effect of a [loaded](HistoryEntry::loaded) record of the history.
pub(crate) fn impact(view: &dyn View, past: &HistoryEntry) -> Result<Impact, Rejection> {
    compute(
        view,
        past,
        Request { values_max: AFFECTED_VALUES_MAX, lists_effects: true, ..Request::default() },
    )
}

/// The effect for descriptions, which must not take long. Without it, they describe the edited rows.
pub fn if_small(view: &dyn View, past: &HistoryEntry) -> Option<Impact> {
    in_focus(view, past, None)
}

/// As [`if_small`], with the variables that the write has broken.
pub(crate) fn for_author(view: &dyn View, past: &HistoryEntry) -> Option<Impact> {
    limited(view, past, Request { has_variables: true, ..Request::default() })
}

/// As [`if_small`], for some of the documents.
pub(crate) fn in_focus(
    view: &dyn View,
    past: &HistoryEntry,
    focus: Option<Focus<'_>>,
) -> Option<Impact> {
    limited(view, past, Request { focus, ..Request::default() })
}

fn limited(view: &dyn View, past: &HistoryEntry, request: Request<'_>) -> Option<Impact> {
    // The flags of one application share most of their values between environments, so they cost much less.
    let has_only_flags = past.record.items.iter().all(|item| {
        let key = Key::decode(&item.key);
        key.as_ref().and_then(Key::value_layer).is_some_and(|layer| {
            layer.application.is_some() && layer.document.as_str() == meridian_flags::DOCUMENT
        })
    });
    let values_max = if has_only_flags { SMALL_FLAG_VALUES_MAX } else { SMALL_VALUES_MAX };
    compute(view, past, Request { values_max, ..request }).ok()
}

fn compute(
    view: &dyn View,
    past: &HistoryEntry,
    request: Request<'_>,
) -> Result<Impact, Rejection> {
    let row = |state: Bytes| Row::new(state, vec![past.stamp()]);
    let items = past.record.items.iter().map(|item| Some((Key::decode(&item.key)?, item)));
    let items: Vec<_> =
        items.collect::<Option<_>>().ok_or(ConfigRejection::Unreadable { what: "a key" })?;

    // The record has precedence: secrets can have been removed from it, and that of a swap below level 7 is written after the rows. Where the
    // store has the same, its row is better, because that is usually decoded already.
    let stored = |revision: Revision, key, state: Option<&Bytes>| {
        let held = RowReader::at(view, revision.max(1)).get(key).ok()?;
        (held.as_ref().map(|held| &held.row.state) == state).then_some(held)
    };
    let mut rows = PastRows::at(view, past.revision - 1)?;
    for (key, item) in &items {
        if stored(past.revision - 1, key, item.before.as_ref()).is_none() {
            rows.replaced.insert(item.key.clone(), item.before.clone().map(row));
        }
    }

    let reader = rows.reader();
    let mut draft = Draft::over(&reader);
    draft.at_ms = past.at_ms;
    for (key, item) in &items {
        match (key, stored(past.revision, key, item.after.as_ref())) {
            (Key::Setting { .. }, _) => draft.add_setting((*item).clone()),
            (_, Some(held)) => draft.set_decoded(key, held),
            (_, None) => draft.set(key, item.after.clone().map(row)),
        }
        // After a compaction, both sides have the present list, without its later entries.
        if !rows.is_compacted() {
            past_steps::copy(&mut draft, key, &RowReader::at(view, past.revision))?;
        }
    }

    let rules = Earlier { view, revision: past.revision - 1 };
    let rules = (rules.revision >= view.compacted().max(1)).then_some(&rules as &dyn View);
    let present = (past.revision < view.revision()).then(|| RowReader::of(view));
    let request = Request { has_notes: true, rules, past: Some(&rows), ..request };
    of_applied(&draft, &request, present.as_ref().map(|it| it as &dyn Rows))
}

/// A view at an earlier revision. Who has gained access by a change follows from the roles of that time.
struct Earlier<'v> {
    view: &'v dyn View,
    revision: Revision,
}

impl Overlay for Earlier<'_> {
    fn base(&self) -> &dyn View {
        self.view
    }

    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        self.view.range(&Range { revision: self.revision, ..range.clone() })
    }
}
