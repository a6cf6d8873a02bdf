//! Removing a flag.
//!
//! In the defaults, the flag is removed from every layer of the application: a remaining override would be an invalid definition.
//! In another layer, it is hidden there. Either is an ordinary change, so the history keeps the flag, and an undo restores it.

use meridian_access::request::Call;
use meridian_configuration::change::set::Edit;
use meridian_configuration::format::json;
use meridian_configuration::key::{self, Key};
use meridian_configuration::layer::Place;
use meridian_configuration::query::When;
use meridian_configuration::reader::{RowReader, Rows as _};
use meridian_configuration::value::Value;
use meridian_configuration::visibility::Visibility;
use meridian_core::rejection::Rejection;
use meridian_flags::Definitions;
use meridian_flags::effect::dependents;

use crate::rejection::FlagRejection;
use crate::request::FlagEdits;

impl FlagEdits {
    pub(crate) fn removal(&self, call: Call<'_>) -> Result<Vec<Edit>, Rejection> {
        let (layer, pointer) = (self.layer()?, self.pointer());
        let present = self.definitions(call.view, When::Now)?;
        // Invalid definitions may be the reason for the removal.
        if let Ok(definitions) = Definitions::parse(&json::write(&present)) {
            let by = dependents(&definitions, &self.name);
            if !by.is_empty() {
                let by = by.into_iter().map(str::to_owned).collect();
                return Err(FlagRejection::Required { name: self.name.clone(), by }.into());
            }
        }
        let mut edits = vec![];
        if self.place == Place::Defaults {
            let visibility = Visibility::of(call.principal);
            let layers = key::layers(Some(&self.application), &layer.document);
            for (key, held) in RowReader::of(call.view).scan(&layers)? {
                if let Key::Content(layer) = key
                    && visibility.can_read(&layer)
                    && held.content()?.at(&pointer).is_some()
                {
                    edits.push(Edit::UnsetPath { layer, pointer: pointer.clone() });
                }
            }
            if edits.is_empty() && self.is_remnant(call.view)? {
                edits.push(Edit::UnsetPath { layer, pointer });
            }
        } else if present.at(&pointer).is_some() {
            edits.push(Edit::SetPath { layer, pointer, value: Value::Null });
        }
        if edits.is_empty() { Err(self.no_flag().into()) } else { Ok(edits) }
    }
}
