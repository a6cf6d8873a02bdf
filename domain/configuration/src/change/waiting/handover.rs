//! Scheduled changes of the same documents that are due together, such as the end of a sale and
//! the start of the next one.
//!
//! The end must be applied first, so that the next sale finds the regular values and restores them
//! later. Services must not get those values in between, so the leader applies these changes as
//! one sequence. Their order and their checks are the same as one by one.

use crate::change::WaitingChange;
use crate::change::set::Edit;
use crate::change::waiting::planned_revert::{edits_only_documents, layers, start_of};
use crate::key::Key;
use crate::layer::Layer;

/// The sequence that begins with the first change of `due`, which is ordered by
/// [turn](WaitingChange::turn). It is empty if that change stands alone.
pub fn of_first<'c>(due: &[&'c WaitingChange]) -> Vec<&'c WaitingChange> {
    if due.first().is_none_or(|first| first.set.scheduled_ms().is_none()) {
        return vec![];
    }
    let (related, others): (Vec<_>, Vec<_>) =
        due.iter().zip(related_to_first(due)).partition(|(_, is_related)| *is_related);

    // No change may overtake one that was scheduled for an earlier time.
    let until_ms = others.first().map_or(u64::MAX, |(other, _)| other.set.not_before_ms);

    // Later steps do not know the revisions of earlier ones. A label stores the present revision,
    // and other rows, such as kill switches, that of their last write.
    let mut wider_changes = 0;
    let sequence = related.into_iter().map(|(change, _)| *change).take_while(|change| {
        let has_label = change.set.edits.iter().any(|edit| matches!(edit, Edit::SetLabel { .. }));
        let is_of_documents = start_of(change).is_some() || edits_only_documents(&change.set);
        wider_changes += usize::from(!is_of_documents);
        change.set.not_before_ms <= until_ms && !has_label && wider_changes <= 1
    });
    let sequence: Vec<_> = sequence.collect();
    if sequence.len() > 1 { sequence } else { vec![] }
}

/// For each change, whether it shares a document with the first one, also through others: a start
/// can follow the ends of several sales.
fn related_to_first(changes: &[&WaitingChange]) -> Vec<bool> {
    let edited: Vec<Vec<Layer>> = changes.iter().map(|change| layers_of(change)).collect();
    let mut related: Vec<bool> = (0..changes.len()).map(|index| index == 0).collect();
    let mut unvisited: Vec<&Layer> = edited.iter().take(1).flatten().collect();
    while let Some(layer) = unvisited.pop() {
        for (is_related, own) in related.iter_mut().zip(&edited) {
            if !*is_related && own.iter().any(|it| have_same_readers(it, layer)) {
                *is_related = true;
                unvisited.extend(own);
            }
        }
    }
    related
}

fn layers_of(change: &WaitingChange) -> Vec<Layer> {
    let keys = layers(change).filter_map(|key| Key::decode(key));
    keys.filter_map(|key| key.value_layer().cloned()).collect()
}

/// Whether two layers can be part of the same effective document.
fn have_same_readers(one: &Layer, other: &Layer) -> bool {
    let is_shared = one.application.is_none() || other.application.is_none();
    one.document == other.document && (is_shared || one.application == other.application)
}
