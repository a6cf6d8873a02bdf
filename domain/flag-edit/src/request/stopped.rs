//! Operations on a flag that has stops.
//!
//! An operation replaces its layer, as a file does, and that leaves every stop and its variant alone.
//! So further edits name what the user has asked for.

use meridian_configuration::change::set::Edit;
use meridian_configuration::reader::RowReader;
use meridian_configuration::stop::SwitchRow;
use meridian_configuration::value::Value;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use super::{FlagEdits, Operation};
use crate::difference::FieldChange;

impl FlagEdits {
    /// The edits before and after the one that gives the layer `content`, which has `changes`.
    pub(super) fn edits_for_stops(
        &self,
        view: &dyn View,
        changes: &[FieldChange],
        content: &Value,
    ) -> Result<[Vec<Edit>; 2], Rejection> {
        let (layer, at) = (self.layer()?, self.pointer());
        let mut rows = SwitchRow::all(&RowReader::of(view), Some(&self.application))?;
        rows.retain(|row| row.switch.definition() == at);
        if rows.is_empty() {
            return Ok([vec![], vec![]]);
        }

        // Removing the name first makes this a new flag, without the stops of an earlier one.
        if matches!(self.operation, Operation::Create(_)) {
            let is_own = rows.iter().any(|row| row.switch.layer.application.is_some());
            return Ok([
                Vec::from_iter(is_own.then_some(Edit::UnsetPath { layer, pointer: at })),
                vec![],
            ]);
        }

        let fields = [at.child("off"), at.child("variants")];
        let named = changes.iter().filter_map(|(pointer, _)| {
            let value = content.at(pointer)?.clone();
            let edit = Edit::SetPath { layer: layer.clone(), pointer: pointer.clone(), value };
            fields.iter().any(|field| field.is_prefix_of(pointer)).then_some(edit)
        });
        Ok([vec![], named.collect()])
    }
}
