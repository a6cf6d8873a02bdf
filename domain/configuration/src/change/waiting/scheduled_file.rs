//! A scheduled change that replaces a layer with a file.
//!
//! The file is merged like an edit of its differences, so later edits of others stay. But the
//! [end of a sale](super::scheduled_end) has no difference where its start will change the layer.
//! A file therefore also stands for the paths of the steps that it undoes. These are chosen at its
//! proposal ([`undone_steps`]), and stored by name.

use std::borrow::Cow;

use meridian_core::actor::Actor;
use meridian_core::rejection::Rejection;

use super::later_edits::LaterEdits;
use super::scheduled_end::{all_waiting, stored};
use super::{MovedRows, content_at_proposal, scheduled_paths};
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

/// Which of the `earlier` changes the files of a change undo.
///
/// A file replaces its author's earlier files. Steps for single values, such as a price rise, are
/// no part of that plan, unless the file would have no effect at all without them.
pub(super) fn undone_steps(
    reader: &RowReader<'_>,
    set: &ChangeSet,
    author: &str,
    earlier: &[WaitingChange],
) -> Result<Vec<ChangeId>, Rejection> {
    let is_own =
        |other: &WaitingChange| Actor::parse(&other.author).person == Actor::parse(author).person;
    let mut undone = vec![];
    for (layer, file) in files(set) {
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
    if files(&change.set).all(|(of, _)| of != layer) {
        return Ok(vec![]);
    }
    let has_difference =
        !matches!(sides, [Some(before), Some(after)] if before.value == after.value);
    let is_only_end = matches!(sides, [Some(before), Some(after)] if before.value == after.value
        && (before.source == after.source || !change.follows.is_empty()));

    // If nobody else has edited the layer, the comments and the order of the file count, too.
    let root = Pointer::root();
    if later.are_all_steps(change, layer, has_difference)
        || is_only_end && change.follows.is_empty() && later.may_be_undone(change, layer, &root)
    {
        return Ok(vec![root]);
    }

    let paths = later.paths_of_steps(change, layer, has_difference)?;
    if !is_only_end || !paths.is_empty() {
        return Ok(paths);
    }

    // Without a start, nothing tells the sale from other edits, so they are all a conflict.
    let is_start_ahead = now_ms < change.set.not_before_ms
        && all_waiting(reader)?.iter().any(|other| change.follows.contains(&other.set.id));
    Ok(if is_start_ahead { vec![] } else { vec![root] })
}

/// The paths of a layer that the waiting changes for an earlier time will edit. The caller decides
/// which of them the file restores.
pub(super) fn future_paths(
    reader: &RowReader<'_>,
    end: &ChangeSet,
    layer: &Layer,
    file: &Value,
) -> Result<Vec<Pointer>, Rejection> {
    let mut starts = all_waiting(reader)?;
    starts.retain(|other| other.set.id != end.id && other.set.not_before_ms < end.not_before_ms);

    let reader = RowReader::of(reader.view());
    let values =
        starts.iter().flat_map(|start| Touched::of_edits(&reader, &start.set.edits).values);
    let paths: Vec<Pointer> = values.filter(|it| it.layer == *layer).map(|it| it.path).collect();

    // A start with very many values is only known to touch the layer.
    if paths.iter().any(|path| path.steps().is_empty()) {
        return Ok(file.leaves().into_iter().map(|(path, _)| path).collect());
    }
    Ok(paths)
}

/// The edits of a change, with an edit for each path to which a file gives its earlier value again.
/// An approval then covers these values, like those of any other scheduled path.
pub(crate) fn as_paths<'c>(
    reader: &RowReader<'_>,
    change: &'c WaitingChange,
) -> Result<Cow<'c, ChangeSet>, Rejection> {
    let mut set = Cow::Borrowed(&change.set);
    for (layer, file) in files(&change.set) {
        let before = content_at_proposal(reader, change, &Key::Content(layer.clone()))?;
        let mut paths = vec![Pointer::root()];
        paths.extend(future_paths(reader, &change.set, layer, file)?);
        paths.extend(MovedRows::of(reader, change)?.later.paths_of_steps(
            change,
            layer,
            before.as_ref() != Some(file),
        )?);
        paths.retain(|path| before.as_ref().and_then(|it| it.at(path)) == file.at(path));

        for pointer in paths {
            let layer = layer.clone();
            set.to_mut().edits.push(match file.at(&pointer).cloned() {
                Some(value) => Edit::SetPath { layer, pointer, value },
                None => Edit::UnsetPath { layer, pointer },
            });
        }
    }
    Ok(set)
}

/// The layers that a scheduled change replaces, with their values.
fn files(set: &ChangeSet) -> impl Iterator<Item = (&Layer, &Value)> {
    let whole = scheduled_paths(set).filter(|(_, path, _)| path.steps().is_empty());
    whole.filter_map(|(layer, _, value)| Some((layer, value?)))
}
