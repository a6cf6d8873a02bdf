//! Where the time of a step is written, and whether it had already passed then.
//!
//! A layer of flags lists its [past steps](super::past_steps). A time can also come from references. Then it only matters when
//! the values at their ends were written, which their stamps show.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;

use meridian_core::rejection::Rejection;

use super::past_steps::{PastSteps, Step};
use crate::layer::{Layer, Target};
use crate::pointer::Pointer;
use crate::reader::Rows;
use crate::reference::{self, Piece, ValueLocation};
use crate::resolve::{FilledLayer, Resolver};
use crate::value::Value;

/// The maximum number of values that are examined for one step. With more references, the step waits.
const VALUES_MAX: usize = 64;

/// The layers of a document of flags, and the means to follow its references.
pub(crate) struct Origins<'o, 'r> {
    pub rows: &'o dyn Rows,
    pub resolver: &'o Resolver<'r>,
    pub target: &'o Target,
    pub layers: &'o [FilledLayer],
    /// The lists that were read so far.
    pub lists: BTreeMap<Layer, PastSteps>,
}

impl Origins<'_, '_> {
    /// Whether the step with its time at this location was written in the seconds in which it would wait.
    pub(crate) fn is_written_late(
        &mut self,
        time: ValueLocation,
        waiting: &Range<i64>,
    ) -> Result<bool, Rejection> {
        let mut open = vec![time];
        for examined in 0..VALUES_MAX {
            let Some(ValueLocation { application, document, pointer }) = open.pop() else { break };
            let referenced;
            let layers = if examined == 0 {
                self.layers
            } else {
                referenced = self.resolver.layers(&application, &document, self.target)?.0;
                &referenced
            };
            let highest =
                layers.iter().rev().find_map(|it| Some((it, text_on_path(&it.content, &pointer)?)));
            let Some((filled, (text, rest))) = highest else { continue };

            if !text.contains(reference::PREFIX) {
                let list = match self.lists.entry(filled.layer.clone()) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(place) => place.insert(PastSteps::of(self.rows, &filled.layer)?),
                };
                if list.is_late(filled, &pointer, step_at(filled, &pointer).as_ref(), waiting) {
                    return Ok(true);
                }
            }
            for piece in reference::pieces(text).ok().flatten().unwrap_or_default() {
                if let Piece::Reference(reference) = piece
                    && let Ok(next) = ValueLocation::parse(reference, &application, &document)
                {
                    open.push(ValueLocation { pointer: next.pointer.join(&rest), ..next });
                }
            }
        }
        Ok(false)
    }
}

/// The text at a path or above it, and the rest of the path.
fn text_on_path<'v>(content: &'v Value, path: &Pointer) -> Option<(&'v str, Pointer)> {
    let (mut value, mut steps) = (content, path.steps().iter());
    loop {
        if let Value::Text(text) = value {
            return Some((text, steps.fold(Pointer::root(), |rest, step| rest.child(step))));
        }
        value = value.step(steps.next()?)?;
    }
}

/// The step that has its time at this path, if there is one.
fn step_at(filled: &FilledLayer, time: &Pointer) -> Option<Step> {
    let [_flags, flag, _rules, _rule, _ramp, _step, _at] = time.steps() else { return None };
    let [rule, step] = [4, 6].map(|depth| filled.content.at(&time.first_steps(depth)));
    Step::of(flag, rule?, step?)
}
