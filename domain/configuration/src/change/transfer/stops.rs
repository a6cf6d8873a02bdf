//! Stops in transfers: a copy of a stopped flag is stopped, too, and no transfer lifts a stop.

use meridian_core::rejection::Rejection;

use super::{Copying, Expander};
use crate::change::set::Edit;
use crate::change::switches::{self, named_by};
use crate::layer::Layer;
use crate::name::Application;
use crate::stop::{Switch, SwitchRow};
use crate::value::Value;

impl Expander<'_, '_> {
    /// An edit that would lift a stop becomes one of the whole definition, which changes the same
    /// value in the layer.
    pub(super) fn without_lifting(&self, edit: Edit) -> Result<Edit, Rejection> {
        let Some((switch, value)) = named_by(&edit) else { return Ok(edit) };
        if value == Some(&switch.field.value(false)) || !self.has_stop(&switch)? {
            return Ok(edit);
        }

        let mut content = self.content(&switch.layer)?.as_deref().cloned().unwrap_or_default();
        match value {
            Some(value) => content.set_at(&switch.pointer(), value.clone()),
            None => content.remove_at(&switch.pointer()),
        };
        let (pointer, layer) = (switch.definition(), switch.layer);
        Ok(match content.at(&pointer) {
            Some(value) => Edit::SetPath { layer, value: value.clone(), pointer },
            None => Edit::UnsetPath { layer, pointer },
        })
    }

    fn has_stop(&self, switch: &Switch) -> Result<bool, Rejection> {
        Ok(SwitchRow::like(self.draft.stored(), switch)?.iter().any(|row| row.state.is_stop()))
    }

    /// The stops of the flags of an application, or of one of them, as requests that repeat them.
    /// This needs the source before a renaming removes it.
    pub(super) fn stops_of(
        &self,
        application: Option<&Application>,
        flag: Option<&str>,
    ) -> Result<Vec<(Switch, Value)>, Rejection> {
        let mut rows = SwitchRow::all(&self.draft, application)?;
        rows.retain(|SwitchRow { switch, .. }| {
            switch.layer.application.as_ref() == application
                && flag.is_none_or(|flag| *switch.flag == *flag)
        });
        switches::replay(&self.draft, rows)
    }

    /// Repeats [stops](Self::stops_of) in the target of a copy. Those of the source stay, for the
    /// case that a renaming is rolled back.
    pub(super) fn copy_stops<N: PartialEq>(
        &mut self,
        copying: &Copying<N>,
        stops: Vec<(Switch, Value)>,
        application: Option<&Application>,
        flag: Option<&str>,
    ) -> Result<(), Rejection> {
        for (source, value) in stops {
            let Some(place) = copying.target_of(&source.layer.place) else { continue };
            self.source(&source.layer)?;
            let switch = Switch {
                layer: Layer { application: application.cloned(), place, ..source.layer },
                flag: flag.map_or(source.flag, Into::into),
                field: source.field,
            };
            // A stop can have outlived its flag or its environment.
            if switches::can_stop(&self.draft, &switch)? {
                self.add(Edit::SetPath { pointer: switch.pointer(), layer: switch.layer, value })?;
            }
        }
        Ok(())
    }
}
