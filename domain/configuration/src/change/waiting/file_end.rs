//! The [end of a sale](super::scheduled_end) that is written as a whole file.
//!
//! The file has the values that its layer had at the proposal, so it changes nothing by itself. It
//! stands for the paths that its starts change, and leaves the other values of the layer alone.

use std::borrow::Cow;

use meridian_core::rejection::Rejection;

use super::later_edits::LaterEdits;
use super::scheduled_end::all_waiting;
use super::{content_at_proposal, scheduled_paths};
use crate::change::WaitingChange;
use crate::change::impact::touched::Touched;
use crate::change::set::{ChangeSet, Edit};
use crate::key::Key;
use crate::layer::Layer;
use crate::pointer::Pointer;
use crate::reader::RowReader;
use crate::source::Content;
use crate::value::Value;

/// Whether a change ends a sale with a file for a layer. `sides` are the content at the proposal,
/// and that of the file. Any other file is merged like an edit of its differences.
pub(super) fn is_end(change: &WaitingChange, layer: &Layer, sides: [Option<&Content>; 2]) -> bool {
    let [Some(before), Some(after)] = sides else { return false };
    let is_same = before.value == after.value
        && (before.source == after.source || !change.follows.is_empty());
    is_same && files(&change.set).any(|(of, _)| of == layer)
}

/// The paths of a layer that an end restores.
pub(super) fn restored_paths(
    reader: &RowReader<'_>,
    later: &LaterEdits<'_>,
    end: &WaitingChange,
    layer: &Layer,
    now_ms: u64,
) -> Result<Vec<Pointer>, Rejection> {
    // If nobody else has edited the layer, its comments and its order come back, too.
    let root = Pointer::root();
    if later.may_be_undone(end, layer, &root) {
        return Ok(vec![root]);
    }

    let paths = later.paths_of_starts(end, layer)?;
    let is_start_ahead = now_ms < end.set.not_before_ms
        && all_waiting(reader)?.iter().any(|other| end.follows.contains(&other.set.id));
    // Without a start, nothing tells the sale from other edits, so they are all a conflict.
    Ok(if paths.is_empty() && !is_start_ahead { vec![root] } else { paths })
}

/// The paths of a layer that the waiting changes for an earlier time will edit.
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

/// The edits of a change, in which each file that ends a sale sets the root path of its layer. An
/// approval then covers the values of the file, like those of any other scheduled path.
pub(crate) fn as_paths<'c>(
    reader: &RowReader<'_>,
    change: &'c WaitingChange,
) -> Result<Cow<'c, ChangeSet>, Rejection> {
    let mut set = Cow::Borrowed(&change.set);
    for (layer, file) in files(&change.set) {
        let before = content_at_proposal(reader, change, &Key::Content(layer.clone()))?;
        if before.as_ref() == Some(file) {
            let (layer, pointer, value) = (layer.clone(), Pointer::root(), file.clone());
            set.to_mut().edits.push(Edit::SetPath { layer, pointer, value });
        }
    }
    Ok(set)
}

/// The layers that a scheduled change replaces, with their values.
fn files(set: &ChangeSet) -> impl Iterator<Item = (&Layer, &Value)> {
    let whole = scheduled_paths(set).filter(|(_, path, _)| path.steps().is_empty());
    whole.filter_map(|(layer, _, value)| Some((layer, value?)))
}
