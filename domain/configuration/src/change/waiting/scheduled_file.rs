//! A scheduled change that replaces a layer with a file.
//!
//! The file is merged like an edit of its differences, so later edits of others stay. But the
//! [end of a sale](super::scheduled_end) has no difference where its start will change the layer.
//! A file therefore also stands for the paths of the steps that it undoes. These are chosen at its
//! proposal ([`undone_steps`]), and stored by name.

use std::borrow::Cow;

use meridian_core::rejection::Rejection;

use super::later_edits::LaterEdits;
use super::scheduled_end::{all_waiting, stored};
use super::{MovedRows, content_at_proposal, planned_revert, scheduled_paths};
use crate::change::WaitingChange;
use crate::change::description::diff::{by_element, diff};
use crate::change::impact::touched::{NewValue, Touched, TouchedValue};
use crate::change::set::{ChangeSet, Edit};
use crate::key::Key;
use crate::layer::Layer;
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::RowReader;
use crate::source::Content;
use crate::value::Value;

/// A file with more differences than this is compared by whole lists, or as a whole layer.
const COMPARED_MAX: usize = 1_000;

/// The file with which a scheduled change replaces a layer.
pub(crate) struct File<'c> {
    change: &'c WaitingChange,
    pub layer: &'c Layer,
    pub content: &'c Value,
    /// The values of the layer when the change was proposed.
    before: Option<Value>,
    /// Whether the change has a planned revert.
    is_temporary: bool,
}

impl File<'_> {
    /// Whether it takes over all paths of another change. A file with differences of its own also
    /// follows the steps of other authors, but only in the values that both change.
    pub fn undoes(&self, step: &ChangeId, author: &str, not_before_ms: u64) -> bool {
        // A step at the same time is the revert of a sale, whose values must not return for good.
        let is_own_plan = self.change.has_author(author)
            && (not_before_ms != self.change.set.not_before_ms || self.is_temporary);
        self.change.follows.contains(step) && (self.is_only_end() || is_own_plan)
    }

    /// The same for a change that still waits. An end that was proposed before its start cannot
    /// name it, and stands for its author's earlier steps.
    pub fn will_undo(&self, step: &WaitingChange) -> bool {
        let is_own_step = self.change.has_author(&step.author)
            && step.set.scheduled_ms().is_some_and(|at_ms| at_ms < self.change.set.not_before_ms);
        self.undoes(&step.set.id, &step.author, step.set.not_before_ms)
            || self.is_only_end() && self.change.follows.is_empty() && is_own_step
    }

    /// The paths in which it differs from the layer of its proposal.
    pub fn differences(&self) -> Vec<Pointer> {
        let found = diff(self.before.as_ref(), Some(self.content)).into_iter();
        found.flat_map(by_element).map(|it| it.pointer).collect()
    }

    /// The paths of the steps that it undoes, whether they still wait or not.
    pub fn undone_paths(&self, reader: &RowReader<'_>) -> Result<Vec<Pointer>, Rejection> {
        let reader = RowReader::of(reader.view());
        let mut paths = MovedRows::of(&reader, self.change)?.later.paths_of_steps(self)?;

        let key = Key::Content(self.layer.clone()).encode();
        let mut steps = all_waiting(&reader)?;
        steps.retain(|it| self.will_undo(it) && it.bases.iter().any(|(row, _)| *row == key));
        for step in &steps {
            if let Some(file) = of_layer(&reader, step, self.layer)? {
                paths.extend(file.differences());
            } else {
                let values = Touched::of_waiting(&reader, step).values.into_iter();
                paths.extend(values.filter(|it| it.layer == *self.layer).map(|it| it.path));
            }
        }

        // A step with very many values is only known to touch the layer.
        if paths.iter().any(|path| path.steps().is_empty()) {
            return Ok(self.content.leaves().into_iter().map(|(path, _)| path).collect());
        }
        Ok(paths)
    }

    /// Whether it has differences of its own, and no planned revert.
    pub(super) fn is_permanent_edit(&self) -> bool {
        !self.is_only_end() && !self.is_temporary
    }

    fn is_only_end(&self) -> bool {
        self.before.as_ref() == Some(self.content)
    }
}

/// The file that a change has for a layer.
pub(super) fn of_layer<'c>(
    reader: &RowReader<'_>,
    change: &'c WaitingChange,
    layer: &'c Layer,
) -> Result<Option<File<'c>>, Rejection> {
    let Some((_, content)) = files(&change.set).find(|(of, _)| *of == layer) else {
        return Ok(None);
    };
    let before = content_at_proposal(reader, change, &Key::Content(layer.clone()))?;
    let is_temporary = !change.follows.is_empty() && planned_revert::exists_for(reader, change)?;
    Ok(Some(File { change, layer, content, before, is_temporary }))
}

/// Which of the `earlier` changes the files of a change undo.
///
/// A file replaces its author's earlier files. Steps for single values, such as a price rise, are
/// no part of that plan, unless the file would have no effect at all without them.
pub(super) fn undone_steps(
    reader: &RowReader<'_>,
    change: &WaitingChange,
    earlier: &[WaitingChange],
) -> Result<Vec<ChangeId>, Rejection> {
    let is_own = |other: &WaitingChange| change.has_author(&other.author);
    let mut undone = vec![];
    for (layer, file) in files(&change.set) {
        let key = Key::Content(layer.clone()).encode();
        let is_file = |other: &WaitingChange| {
            let mut edits = other.set.edits.iter();
            edits.any(|edit| matches!(edit, Edit::SetContent { layer: of, .. } if of == layer))
        };
        let has_difference = stored(reader, layer, &Pointer::root())?.as_ref() != Some(file);

        // The first kind of which there are any: own files, own values, files, values.
        let rank = |other: &&WaitingChange| (!is_own(other), !is_file(other));
        let mut steps: Vec<_> =
            earlier.iter().filter(|other| other.bases.iter().any(|(row, _)| *row == key)).collect();
        if has_difference {
            steps.retain(|other| {
                is_own(other) && is_file(other) && other.set.scheduled_ms().is_some()
            });
        }
        let best = steps.iter().map(rank).min();
        undone.extend(steps.iter().filter(|it| Some(rank(it)) == best).map(|it| it.set.id.clone()));
    }
    Ok(undone)
}

/// The values that a change edits. Those of a file are its differences from the present layer, in
/// which each element of a list is a separate value.
pub(super) fn values(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<Vec<TouchedValue>, Rejection> {
    let mut values = Touched::of_waiting(reader, change).values;
    for (layer, file) in files(&change.set) {
        let present = stored(reader, layer, &Pointer::root())?;
        let differences: Vec<_> =
            diff(present.as_ref(), Some(file)).into_iter().flat_map(by_element).collect();
        if differences.len() <= COMPARED_MAX {
            values.retain(|it| it.layer != *layer);
            values.extend(
                differences
                    .iter()
                    .map(|it| TouchedValue::of(layer, &it.pointer, it.after.as_ref())),
            );
        }
    }
    Ok(values)
}

/// What a waiting change will write. Unlike [`Touched::of_waiting`], it omits the values in which a
/// file only differs because others have edited the layer since. That needs the history, so it is done
/// only for the first file whose layer `is_wanted`.
pub fn touched(
    reader: &RowReader<'_>,
    change: &WaitingChange,
    is_wanted: impl Fn(&Layer) -> bool,
) -> Result<Touched, Rejection> {
    let mut touched = Touched::of_waiting(reader, change);
    if let Some((layer, _)) = files(&change.set).find(|(layer, _)| is_wanted(layer)) {
        // An end without a start undoes any next edit.
        let file = of_layer(reader, change, layer)?;
        if let Some(file) = file.filter(|it| !it.is_only_end() || !change.follows.is_empty()) {
            let paths = [file.differences(), file.undone_paths(reader)?].concat();
            touched.values.retain(|it| {
                it.layer != *layer
                    || paths.iter().any(|at| at.is_prefix_of(&it.path) || it.path.is_prefix_of(at))
            });
        }
    }
    Ok(touched)
}

/// Whether a value of a change is in one that another change edits, or contains it.
///
/// A file that adds or removes an element replaces the whole list, although its author has not
/// chosen the other elements. It must not win over an edit of these.
pub(super) fn shares(set: &ChangeSet, own: &TouchedValue, other: &TouchedValue) -> bool {
    let is_resized_list = matches!(own.after, NewValue::Set(Value::List(_)))
        && files(set).any(|(layer, _)| *layer == own.layer);
    other.contains(own) || own.contains(other) && !is_resized_list
}

/// The paths of a layer that a file sets besides its differences; none if the change has no file
/// for the layer. `sides` are the content at the proposal, and that of the file.
pub(super) fn restated_paths(
    reader: &RowReader<'_>,
    later: &LaterEdits<'_>,
    change: &WaitingChange,
    layer: &Layer,
    sides: [Option<&Content>; 2],
    now_ms: u64,
) -> Result<Vec<Pointer>, Rejection> {
    let has_file = files(&change.set).any(|(of, _)| of == layer);
    let [before, Some(after)] = sides.map(|side| side.filter(|_| has_file)) else {
        return Ok(vec![]);
    };
    let before = before.map(|it| it.value.clone());
    let is_temporary = later.restored_before_ms != 0;
    let file = File { change, layer, content: &after.value, before, is_temporary };
    let is_only_end = matches!(sides, [Some(before), Some(after)] if before.value == after.value
        && (before.source == after.source || !change.follows.is_empty()));

    // If nobody else has edited the layer, the comments and the order of the file count, too.
    let root = Pointer::root();
    if later.are_all_steps(&file)
        || is_only_end && change.follows.is_empty() && later.may_be_undone(change, layer, &root)
    {
        return Ok(vec![root]);
    }

    let paths = later.paths_of_steps(&file)?;
    if !is_only_end || !paths.is_empty() {
        return Ok(paths);
    }

    // Without a start, nothing tells the sale from other edits, so they are all a conflict.
    let is_start_ahead = now_ms < change.set.not_before_ms
        && all_waiting(reader)?.iter().any(|other| change.follows.contains(&other.set.id));
    Ok(if is_start_ahead { vec![] } else { vec![root] })
}

/// The edits of a change, with an edit for each path to which a file gives its earlier value again.
/// An approval then covers these values, like those of any other scheduled path.
pub(crate) fn as_paths<'c>(
    reader: &RowReader<'_>,
    change: &'c WaitingChange,
) -> Result<Cow<'c, ChangeSet>, Rejection> {
    let mut set = Cow::Borrowed(&change.set);
    for (layer, _) in files(&change.set) {
        let Some(file) = of_layer(reader, change, layer)? else { continue };
        let mut paths = vec![Pointer::root()];
        paths.extend(file.undone_paths(reader)?);
        paths.retain(|at| file.before.as_ref().and_then(|it| it.at(at)) == file.content.at(at));

        for pointer in paths {
            let layer = layer.clone();
            set.to_mut().edits.push(match file.content.at(&pointer).cloned() {
                Some(value) => Edit::SetPath { layer, pointer, value },
                None => Edit::UnsetPath { layer, pointer },
            });
        }
    }
    Ok(set)
}

/// The layers that a scheduled change replaces, with their values.
pub(super) fn files(set: &ChangeSet) -> impl Iterator<Item = (&Layer, &Value)> {
    let whole = scheduled_paths(set).filter(|(_, path, _)| path.steps().is_empty());
    whole.filter_map(|(layer, _, value)| Some((layer, value?)))
}
