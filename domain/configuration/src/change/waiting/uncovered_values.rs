//! Edits that an environment does not see yet, because a sale overrides the value there.
//!
//! The edit needs no approval for that environment while the sale runs. But the
//! [end of the sale](super::planned_revert) uncovers it, so whichever of the two comes last needs one.

use meridian_core::rejection::Rejection;

use super::planned_revert;
use super::scheduled_end::{stored, waiting_with};
use crate::change::impact::touched::{NewValue, Touched, TouchedValue};
use crate::change::set::ChangeSet;
use crate::layer::Place;
use crate::name::{ChangeId, Environment};
use crate::reader::RowReader;

/// The maximum number of planned reverts that are compared with a change.
const REVERTS_MAX: usize = 20;

/// A planned revert that removes the value with which an environment hides an edit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Uncovering {
    pub revert: ChangeId,
    pub environment: Environment,
    /// The value of the sale.
    pub value: TouchedValue,
    /// Whether the revert is due before the edit.
    pub is_earlier: bool,
}

/// Finds the planned reverts that uncover the edits of a change in the defaults or a profile.
pub(crate) fn find(reader: &RowReader<'_>, set: &ChangeSet) -> Result<Vec<Uncovering>, Rejection> {
    let reader = RowReader::of(reader.view());
    let is_below_environments = |value: &TouchedValue| {
        matches!(value.layer.place, Place::Defaults | Place::Profile(_))
            && value.layer.document.as_str() != meridian_flags::DOCUMENT
    };
    let mut own = Touched::of_edits(&reader, &set.edits).values;
    own.retain(is_below_environments);
    if own.is_empty() {
        return Ok(vec![]);
    }

    let mut found = vec![];
    let all = waiting_with(&reader, &own.iter().map(|it| it.layer.document.as_str()).collect())?;
    for revert in all.iter().filter(|it| planned_revert::start_of(it).is_some()).take(REVERTS_MAX) {
        // The environment sees an edit that comes before the sale.
        let start = planned_revert::waiting_start(&reader, &revert.set);
        if start.is_some_and(|start| set.not_before_ms < start.set.not_before_ms) {
            continue;
        }

        for value in Touched::of_waiting(&reader, revert).values {
            let Place::Environment(environment) = value.layer.place.clone() else { continue };
            let is_hidden = |edit: &TouchedValue| {
                (&edit.layer.application, &edit.layer.document)
                    == (&value.layer.application, &value.layer.document)
                    && (edit.path.is_prefix_of(&value.path) || value.path.is_prefix_of(&edit.path))
            };
            if own.iter().any(is_hidden)
                && (value.after == NewValue::Removed
                    || stored(&reader, &value.layer, &value.path)?.is_none())
            {
                let is_earlier = revert.set.not_before_ms <= set.not_before_ms;
                let revert = revert.set.id.clone();
                found.push(Uncovering { revert, environment, value, is_earlier });
                break;
            }
        }
    }
    Ok(found)
}
