//! Steps of ramps whose time had already passed when they were written.
//!
//! With such a step, an author states the present share. If it waited for a freeze, readers would get an earlier share, or none at
//! all. The layer cannot show the difference to a step that has come due in the window: it must keep the times of its file, and it
//! has one stamp for all rules of a flag. So a row beside the layer lists these steps. A step that is not listed waits.
//!
//! Like a reference row, the list follows from the layer's writes and is not part of the history. It outlasts its steps, so that a
//! revert brings back the share that readers had.

use std::collections::BTreeSet;

use meridian_core::encoding;
use meridian_core::rejection::Rejection;

use super::step::Step;
use crate::key::{self, Key};
use crate::layer::Layer;
use crate::name::{Application, Document};
use crate::reader::{Draft, Rows, state};
use crate::row::RowState;

#[derive(Default)]
pub(crate) struct PastSteps {
    pub steps: BTreeSet<Step>,
}

encoding! {
    struct PastSteps { steps }
}

impl RowState for PastSteps {
    const KIND: &'static str = "the past steps of ramps";
}

pub(crate) fn of_layer(rows: &dyn Rows, layer: &Layer) -> Result<BTreeSet<Step>, Rejection> {
    let held = rows.get(&Key::PastSteps(layer.clone()))?;
    Ok(state::<PastSteps>(held.as_ref())?.unwrap_or_default().steps)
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
    if of_layer(draft, layer)? != of_layer(from, layer)? {
        let key = Key::PastSteps(layer.clone());
        draft.set_decoded(&key, from.get(&key)?);
    }
    Ok(())
}
