//! The layer that contains the time of a resolved step, and whether it lists that step as [past](super::past_steps).
//!
//! One reference is followed, if it is the whole value. A time that is composed of several values, or passed on by further
//! references, has no single origin whose changes the guard would compare, so its step waits.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use meridian_core::rejection::Rejection;

use super::past_steps;
use super::step::Step;
use crate::layer::Layer;
use crate::pointer::Pointer;
use crate::reader::Rows;
use crate::reference::{self, Piece, ValueLocation};
use crate::shared::FilledLayer;
use crate::value::Value;

/// The layers of a document of flags, and the means to follow its references.
pub(crate) struct Origins<'o, F> {
    pub rows: &'o dyn Rows,
    pub layers: &'o [FilledLayer],
    /// Returns the layers of a referenced document, for the same target.
    pub layers_of: F,
    /// The lists that were read so far.
    pub lists: BTreeMap<Layer, BTreeSet<Step>>,
}

impl<F: Fn(&ValueLocation) -> Result<Vec<FilledLayer>, Rejection>> Origins<'_, F> {
    /// Whether the step with its time at this location was written after that time.
    pub(crate) fn is_past(&mut self, time: &ValueLocation, at_s: i64) -> Result<bool, Rejection> {
        let Some((filled, text, rest)) = highest_text(self.layers, &time.pointer) else {
            return Ok(false);
        };
        let pieces = reference::pieces(text).ok().flatten().unwrap_or_default();
        let [Piece::Reference(reference)] = pieces.as_slice() else {
            return self.is_listed(filled, &time.pointer, at_s);
        };

        let Ok(source) = ValueLocation::parse(reference, &time.application, &time.document) else {
            return Ok(false);
        };
        let layers = (self.layers_of)(&source)?;
        let path = source.pointer.join(&rest);
        highest_text(&layers, &path)
            .map_or(Ok(false), |(filled, ..)| self.is_listed(filled, &path, at_s))
    }

    fn is_listed(
        &mut self,
        filled: &FilledLayer,
        time: &Pointer,
        at_s: i64,
    ) -> Result<bool, Rejection> {
        let list = match self.lists.entry(filled.layer.clone()) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(place) => place.insert(past_steps::of_layer(self.rows, &filled.layer)?),
        };
        // If lists are merged, the layer can have another step at this position.
        let step = Step::at(&filled.layer.document, &filled.content, time);
        Ok(step.is_some_and(|step| step.at_s.cast_signed() == at_s && list.contains(&step)))
    }
}

/// The highest layer with a text at a path or above it, that text, and the rest of the path.
fn highest_text<'l>(
    layers: &'l [FilledLayer],
    path: &Pointer,
) -> Option<(&'l FilledLayer, &'l str, Pointer)> {
    layers.iter().rev().find_map(|filled| {
        let (mut value, mut steps) = (&*filled.content, path.steps().iter());
        loop {
            if let Value::Text(text) = value {
                let rest = steps.fold(Pointer::root(), |rest, step| rest.child(step));
                return Some((filled, &**text, rest));
            }
            value = value.step(steps.next()?)?;
        }
    })
}
