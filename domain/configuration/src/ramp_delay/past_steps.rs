//! Steps of ramps whose time had already passed when they were written.
//!
//! With such a step, an author states the present share. If it waited for a freeze, readers would get an earlier share, or none at
//! all. The layer cannot show the difference to a step that has come due in the window: it must keep the times of its file, and it
//! has one stamp for all rules of a flag. So a row beside the layer lists these steps. A step that is not listed waits.
//!
//! Like a reference row, the list follows from the layer's writes and is not part of the history. It outlasts its steps, so that a
//! revert brings back the share that readers had.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::encoding;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use super::step::Step;
use crate::key::{self, Key};
use crate::layer::Layer;
use crate::name::{Application, Document};
use crate::reader::{Draft, Rows, state};
use crate::row::{Row, RowState};

#[derive(Default)]
pub(crate) struct PastSteps {
    /// Each with the revision at which its write was planned. After a compaction, a label is read with the present row, and must
    /// not get its later entries.
    pub steps: BTreeMap<Step, Revision>,
}

encoding! {
    struct PastSteps { steps }
}

impl RowState for PastSteps {
    const KIND: &'static str = "the past steps of ramps";
}

/// The steps that a layer lists at the revision of the rows.
pub(crate) fn of_layer(rows: &dyn Rows, layer: &Layer) -> Result<BTreeSet<Step>, Rejection> {
    let held = rows.get(&Key::PastSteps(layer.clone()))?;
    let all = state::<PastSteps>(held.as_ref())?.unwrap_or_default().steps.into_iter();
    Ok(all.filter(|(_, since)| *since <= rows.revision()).map(|(step, _)| step).collect())
}

/// Whether a layer of a document has a list.
pub(crate) fn exist(
    rows: &dyn Rows,
    application: &Application,
    document: &Document,
) -> Result<bool, Rejection> {
    for owner in [None, Some(application)] {
        if !rows.peek(&key::past_steps(owner, document), true)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Gives a layer of a draft the list that it has in other rows. For drafts that are built from the history.
pub(crate) fn copy(draft: &mut Draft<'_, '_>, key: &Key, from: &dyn Rows) -> Result<(), Rejection> {
    let Key::Content(layer) = key else { return Ok(()) };
    let steps = of_layer(from, layer)?;
    if steps != of_layer(draft, layer)? {
        let list = PastSteps { steps: steps.into_iter().map(|step| (step, 0)).collect() };
        draft.set(&Key::PastSteps(layer.clone()), Some(Row::new(list.encode(), vec![])));
    }
    Ok(())
}
