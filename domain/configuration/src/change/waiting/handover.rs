//! Scheduled changes of the same documents that are due together, such as the end of a sale and
//! the start of the next one.
//!
//! The end must be applied first, so that the next sale finds the regular values and restores them
//! later. Services must not get those values in between, so the leader applies these changes as
//! one sequence. Their order among themselves and their checks are the same as one by one.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::limits;

use crate::change::WaitingChange;
use crate::change::set::Edit;
use crate::change::waiting::planned_revert::{edits_only_documents, layers, start_of};
use crate::key::Key;
use crate::name::{Application, Document};

/// The sequence that begins with a change. It is empty if that change stands alone.
///
/// `due` is [in turn](super::planned_revert::sort_in_turn). The changes before `first` were
/// rejected, but `first` may remove their obstacle, so they follow it.
pub fn beginning_with<'c>(
    first: &'c WaitingChange,
    due: &[&'c WaitingChange],
) -> Vec<&'c WaitingChange> {
    if first.set.scheduled_ms().is_none() {
        return vec![];
    }
    let is_before = |it: &&WaitingChange| it.set.id != first.set.id;
    let overdue = due.iter().copied().take_while(is_before);
    let overdue = overdue.filter(|it| it.set.scheduled_ms().is_some() && is_of_documents(it));
    // Each of them is planned again after every step, and none may take the place of the next sale.
    let overdue = overdue.filter(|it| it.objections().next().is_none());
    let overdue: Vec<_> = [first].into_iter().chain(overdue).collect();
    let overdue = related(&overdue).skip(1).take(limits::DUE_CHANGES_TRIED_MAX);

    let mut later = due.iter().copied().skip_while(is_before).skip(1);
    let all: Vec<_> = [first].into_iter().chain(overdue).chain(later.clone()).collect();
    let related: Vec<&WaitingChange> = related(&all).collect();

    // No change may overtake one that was scheduled for an earlier time.
    let ids: BTreeSet<_> = related.iter().map(|it| &it.set.id).collect();
    let other = later.find(|it| !ids.contains(&it.set.id));
    let until_ms = other.map_or(u64::MAX, |other| other.set.not_before_ms);

    // Later steps do not know the revisions of earlier ones. A label stores the present revision,
    // and other rows, such as kill switches, that of their last write.
    let mut wider_changes = 0;
    let sequence = related.into_iter().take_while(|change| {
        let has_label = change.set.edits.iter().any(|edit| matches!(edit, Edit::SetLabel { .. }));
        wider_changes += usize::from(!is_of_documents(change));
        change.set.not_before_ms <= until_ms && !has_label && wider_changes <= 1
    });
    let sequence: Vec<_> = sequence.collect();
    if sequence.len() > 1 { sequence } else { vec![] }
}

fn is_of_documents(change: &WaitingChange) -> bool {
    start_of(change).is_some() || edits_only_documents(&change.set)
}

/// The first change, and those that share a document with it, also through others: a start can
/// follow the ends of several sales.
fn related<'c>(changes: &[&'c WaitingChange]) -> impl Iterator<Item = &'c WaitingChange> {
    let edited: Vec<Documents> = changes.iter().map(|change| documents_of(change)).collect();
    let mut related: Vec<bool> = (0..changes.len()).map(|index| index == 0).collect();
    let mut unvisited: Vec<&Documents> = edited.iter().take(1).collect();
    while let Some(documents) = unvisited.pop() {
        for (is_related, own) in related.iter_mut().zip(&edited) {
            if !*is_related && have_same_readers(own, documents) {
                *is_related = true;
                unvisited.push(own);
            }
        }
    }
    changes.iter().zip(related).filter_map(|(change, is_related)| is_related.then_some(*change))
}

/// The applications of each document; `None` for a layer that all applications share.
type Documents = BTreeMap<Document, BTreeSet<Option<Application>>>;

fn documents_of(change: &WaitingChange) -> Documents {
    let mut found = Documents::new();
    for key in layers(change).filter_map(|key| Key::decode(key)) {
        if let Key::Content(layer) = key {
            found.entry(layer.document).or_default().insert(layer.application);
        }
    }
    found
}

/// Whether some layers of both can be part of the same effective document.
fn have_same_readers(one: &Documents, other: &Documents) -> bool {
    let mut common = one.iter().filter_map(|(document, own)| Some((own, other.get(document)?)));
    common.any(|(own, theirs)| {
        own.contains(&None) || theirs.contains(&None) || !own.is_disjoint(theirs)
    })
}
