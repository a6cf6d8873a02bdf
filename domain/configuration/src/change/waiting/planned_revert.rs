//! A revert that is scheduled while the change that it undoes still waits: the end of a sale.
//!
//! Unlike an [end that states values](super::scheduled_end), it names its start. So it restores
//! whatever the start has replaced, also after a correction of the start or an earlier price rise.
//!
//! | the start | its planned revert |
//! |---|---|
//! | was applied | is an ordinary revert; its approval covers the values from before the start |
//! | still waits when the revert is due | changes nothing, and withdraws the start |
//! | is withdrawn | is withdrawn, too |
//! | is due while an earlier step of its values is overdue | waits, because the start does |
//! | is proposed again | stays, so the start must stay earlier and within its layers |

use std::collections::BTreeSet;
use std::slice;

use bytes::Bytes;
use meridian_core::key::Space;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;

use super::later_edits::LaterEdits;
use super::moved_elements;
use super::reapply::SamePath;
use super::review::{Verdict, dated_stamps};
use super::scheduled_end::{FOLLOWED_MAX, all_waiting, stored, waiting_with};
use super::{scheduled_file, scheduled_paths};
use crate::change::WaitingChange;
use crate::change::description::diff::{Difference, by_element, diff};
use crate::change::draft::{apply_each, apply_edits};
use crate::change::history::{self, past_impact};
use crate::change::impact::touched::{NewValue, Touched, TouchedValue};
use crate::change::impact::{Effect, Impact};
use crate::change::plan::{read_waiting, read_waiting_row};
use crate::change::set::{ChangeSet, Edit};
use crate::key::Key;
use crate::layer::Layer;
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState as _, WriteStamp};
use crate::value::Value;

/// The values of a layer before and after a change.
type Sides = [Option<Value>; 2];

/// The start of a planned revert, whether it still waits or not. Only a planned revert follows the
/// change that it undoes.
pub fn start_of(change: &WaitingChange) -> Option<&ChangeId> {
    reverted(&change.set).filter(|start| change.follows.contains(start))
}

/// Sorts changes in the order in which the leader applies them. `all` has their planned reverts.
///
/// A start comes after the other changes of its time, because its revert restores what it finds.
pub fn sort_in_turn(changes: &mut [&WaitingChange], all: &[WaitingChange]) {
    let starts: BTreeSet<&ChangeId> = all.iter().filter_map(start_of).collect();
    changes.sort_by_key(|&it| (it.turn(), starts.contains(&it.set.id), &it.set.id));
}

fn reverted(set: &ChangeSet) -> Option<&ChangeId> {
    match &set.edits[..] {
        [Edit::Revert { change, .. }] if *change != set.id => Some(change),
        _ => None,
    }
}

/// The waiting change that a scheduled change reverts, if that is all that it does.
pub(crate) fn waiting_start(reader: &RowReader<'_>, set: &ChangeSet) -> Option<WaitingChange> {
    read_waiting(reader, reverted(set).filter(|_| set.scheduled_ms().is_some())?).ok()
}

/// The reason in the history. A start that never took effect has no record, so that of its revert names it.
pub(crate) fn recorded_reason(reader: &RowReader<'_>, set: &ChangeSet) -> Box<str> {
    let Some(start) = waiting_start(reader, set) else { return set.reason.clone() };
    let dropped = format!("{} never took effect, and was withdrawn at its end", start.set.id);
    if set.reason.is_empty() { dropped } else { format!("{}; {dropped}", set.reason) }.into()
}

/// The start of a change that is proposed as a planned revert: one that waits, or a running one
/// whose end is moved to another time.
pub(crate) fn proposed_start(
    reader: &RowReader<'_>,
    set: &ChangeSet,
) -> Result<Option<ChangeId>, Rejection> {
    let is_planned = waiting_start(reader, set).is_some() || moved_by(reader, set)?.is_some();
    Ok(reverted(set).filter(|_| is_planned).cloned())
}

/// The planned reverts of some changes.
pub(crate) fn of_starts(
    reader: &RowReader<'_>,
    starts: &[ChangeId],
) -> Result<Vec<WaitingChange>, Rejection> {
    let mut all = waiting_with(reader, &starts.iter().map(ChangeId::as_str).collect())?;
    all.retain(|it| start_of(it).is_some_and(|start| starts.contains(start)));
    Ok(all)
}

/// Whether a change has a planned revert.
pub(super) fn exists_for(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<bool, Rejection> {
    Ok(!of_starts(reader, slice::from_ref(&change.set.id))?.is_empty())
}

/// The time of a start that has a planned revert; otherwise zero.
pub(super) fn restored_before_ms(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<u64, Rejection> {
    let Some(due_ms) = change.set.scheduled_ms() else { return Ok(0) };
    Ok(if exists_for(reader, change)? { due_ms } else { 0 })
}

/// Whether a change only edits values of documents. Flags do not count: they have kill switches,
/// guardrails and rules that others edit meanwhile.
pub(super) fn edits_only_documents(set: &ChangeSet) -> bool {
    use Edit::{RemoveContent, SetContent, SetPath, UnsetPath};
    set.edits.iter().all(|edit| {
        matches!(edit, SetPath { .. } | UnsetPath { .. } | SetContent { .. } | RemoveContent { .. })
            && edit.flag_layer().is_none()
    })
}

/// Fails if a revert cannot be planned for a start.
pub(crate) fn check(
    reader: &RowReader<'_>,
    start: &ChangeSet,
    revert: &ChangeSet,
) -> Result<(), Rejection> {
    let state = if reader.level() < level::PLANNED_REVERTS {
        "not applied yet, and its revert can only be scheduled after `meridian upgrade finish`"
    } else if !edits_only_documents(start) {
        "not applied yet, and a revert can only be scheduled in advance for values of documents; \
         schedule the earlier values instead"
    } else if start.not_before_ms == 0 {
        "not scheduled, so its revert cannot be scheduled in advance; give it a time with \
         --not-before, or revert it after it was applied"
    } else if start.not_before_ms >= revert.not_before_ms {
        "not due before its scheduled revert; schedule the revert for a later time first"
    } else {
        return Ok(());
    };
    Err(ConfigRejection::ChangeState { id: start.id.to_string(), state }.into())
}

/// Completes a new proposal of a start. Fails if it does not fit its planned reverts.
pub(crate) fn correct_start(
    reader: &RowReader<'_>,
    start: &mut WaitingChange,
) -> Result<(), Rejection> {
    for revert in of_starts(reader, slice::from_ref(&start.set.id))? {
        check(reader, &start.set, &revert.set)?;
        if layers(start).any(|key| layers(&revert).all(|known| known != key)) {
            let state = "to be reverted in other layers than this proposal edits; withdraw its \
                         scheduled revert first, and schedule it again afterwards";
            return Err(ConfigRejection::ChangeState { id: start.set.id.to_string(), state }.into());
        }
        follow_earlier(reader, start)?;
    }
    Ok(())
}

/// Fails if a proposal of a directory would withdraw the start of a sale with its end, and so
/// schedule the sale again without one.
pub(crate) fn check_superseded(
    reader: &RowReader<'_>,
    superseded: &[ChangeId],
) -> Result<(), Rejection> {
    let reverts = if superseded.is_empty() { vec![] } else { of_starts(reader, superseded)? };
    let Some(start) = reverts.iter().find_map(start_of) else { return Ok(()) };
    let state = "followed by a scheduled revert, which this proposal would not have; withdraw the \
                 change first, and schedule a revert of the new one";
    Err(ConfigRejection::ChangeState { id: start.to_string(), state }.into())
}

/// The scheduled changes that are due no later than a start, and edit one of its values for good.
pub(super) fn earlier_steps(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<Vec<WaitingChange>, Rejection> {
    let reader = RowReader::of(reader.view());
    let all = all_waiting(&reader)?;
    let mut steps: Vec<_> = all.iter().collect();
    steps.retain(|it| it.set.scheduled_ms().is_some() && it.set.id != change.set.id);
    steps.retain(|it| it.turn() <= change.turn() && !it.follows.contains(&change.set.id));
    steps.retain(|it| it.objections().all(|objection| objection.verdict != Verdict::Overruled));
    let starts: Vec<_> = all.iter().filter_map(start_of).collect();
    steps.retain(|it| !starts.contains(&&it.set.id));
    if steps.is_empty() {
        return Ok(vec![]);
    }

    let edited = Touched::of_edits(&reader, &change.set.edits).values;
    let stated =
        scheduled_paths(&change.set).map(|(of, path, _)| TouchedValue::of(of, &path, None));
    let stated: Vec<_> = stated.collect();
    steps.retain(|step| {
        // `Touched` has the whole layer for a revert of no value, or of very many.
        let restored = start_of(step).and_then(|_| values(&reader, step).ok());
        // A file can repeat the values of a running sale, so it meets each end in its layer.
        let is_end = restored.is_some() || change.follows.contains(&step.set.id);
        let stated = stated.iter().filter(|it| is_end || !it.path.steps().is_empty());
        let own: Vec<_> = edited.iter().chain(stated).collect();
        let theirs = restored.unwrap_or_else(|| Touched::of_waiting(&reader, step).values);
        theirs.iter().any(|it| own.iter().any(|own| own.contains(it) || it.contains(own)))
    });
    Ok(steps.into_iter().cloned().collect())
}

/// Fails while a sale must wait for an earlier step, such as the end of another sale. Otherwise its
/// revert would bring back the values from before that step.
pub(crate) fn check_turn(reader: &RowReader<'_>, change: &WaitingChange) -> Result<(), Rejection> {
    if !exists_for(reader, change)? || earlier_steps(reader, change)?.is_empty() {
        return Ok(());
    }
    let state = "held up by an earlier scheduled change of its values; `meridian change list` \
                 shows why that one is overdue";
    Err(ConfigRejection::ChangeState { id: change.set.id.to_string(), state }.into())
}

/// Lets a start follow the reverts of earlier sales, so that its file sets the values that it
/// shares with a running sale. A file without a revert must not: it may be a copy of the present layer.
fn follow_earlier(reader: &RowReader<'_>, start: &mut WaitingChange) -> Result<(), Rejection> {
    let reverts = earlier_steps(reader, start)?.into_iter().filter(|it| start_of(it).is_some());
    for id in reverts.map(|it| it.set.id).take(FOLLOWED_MAX) {
        if !start.follows.contains(&id) {
            start.follows.push(id);
        }
    }
    Ok(())
}

/// The operation that does [this](follow_earlier) when the revert of a start is proposed. A start
/// that is approved already stays as its approvers have seen it.
pub(crate) fn update_start(
    reader: &RowReader<'_>,
    revert: &WaitingChange,
) -> Result<Option<Op>, Rejection> {
    let Some(id) = start_of(revert) else { return Ok(None) };
    let Ok((held, mut start)) = read_waiting_row(reader, id) else { return Ok(None) };
    let count = start.follows.len();
    follow_earlier(reader, &mut start)?;

    let row = Row::new(start.encode(), dated_stamps(&held));
    let is_updated = start.follows.len() > count && start.approvals.is_empty();
    Ok(is_updated.then(|| Space::CONFIG.put(Key::Waiting(id.clone()).encode(), row.encode())))
}

/// The operations that detach files from a revert which is moved to an earlier time. A file for the
/// time of an end names it only to keep the order. A file for a later time would undo it.
pub(crate) fn detach_files(
    reader: &RowReader<'_>,
    revert: &WaitingChange,
) -> Result<Vec<Op>, Rejection> {
    // A proposal of a directory replaces the files of its owner anyway.
    let id = &revert.set.id;
    if reverted(&revert.set).is_none() || !revert.set.owner.is_empty() {
        return Ok(vec![]);
    }

    let mut ops = vec![];
    for other in waiting_with(&RowReader::of(reader.view()), &[id.as_str()].into())? {
        let Some((layer, _)) = scheduled_file::files(&other.set).next() else { continue };
        let is_later = revert.set.not_before_ms < other.set.not_before_ms;
        if !is_later || !other.follows.contains(id) || !other.has_author(&revert.author) {
            continue;
        }
        if scheduled_file::of_layer(reader, &other, layer)?.is_some_and(|it| it.is_permanent_edit())
        {
            let (held, mut file) = read_waiting_row(reader, &other.set.id)?;
            file.follows.retain(|followed| followed != id);
            let row = Row::new(file.encode(), dated_stamps(&held));
            ops.push(Space::CONFIG.put(Key::Waiting(file.set.id).encode(), row.encode()));
        }
    }
    Ok(ops)
}

/// The planned revert that a proposal moves to another time while its start is running.
pub(crate) fn moved_by(
    reader: &RowReader<'_>,
    set: &ChangeSet,
) -> Result<Option<WaitingChange>, Rejection> {
    let Some(start) = reverted(set).filter(|_| set.scheduled_ms().is_some()) else {
        return Ok(None);
    };
    let planned = of_starts(reader, slice::from_ref(start))?.pop();
    Ok(planned.map(|revert| WaitingChange { set: set.clone(), ..revert }))
}

/// Applies all that a change may write, to find the permissions for it. A planned revert can succeed
/// where its plain edit has a conflict.
pub(crate) fn apply_for_permissions(
    draft: &mut Draft<'_, '_>,
    set: &ChangeSet,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    match moved_by(draft.stored(), set)? {
        Some(revert) => apply(draft, &revert, SamePath::IsReplaced, now),
        None => apply_each(draft, &set.edits, now),
    }
}

/// The keys of the layers that a change edits.
pub(crate) fn layers(change: &WaitingChange) -> impl Iterator<Item = &Bytes> {
    let keys = change.bases.iter().map(|(key, _)| key);
    keys.filter(|key| matches!(Key::decode(key), Some(Key::Content(_))))
}

/// Applies a planned revert to the present rows.
pub(crate) fn apply(
    draft: &mut Draft<'_, '_>,
    revert: &WaitingChange,
    same_path: SamePath,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let reader = draft.stored();
    if let Some(start) = waiting_start(reader, &revert.set) {
        // Instances have its values already, so it cannot be withdrawn.
        if reader.get(&Key::Rollout(start.set.id.clone()))?.is_some() {
            let state = "being rolled out: finish or abort its rollout first";
            return Err(ConfigRejection::ChangeState { id: start.set.id.to_string(), state }.into());
        }
        return Ok(());
    }

    // Somebody has set its values earlier, and the sale would silently stay.
    let Some(start) = start_of(revert) else { return Ok(()) };
    let edited = contents(reader, start)?;
    if edited.iter().all(|(_, [before, after])| before == after) {
        let state = "applied, but has changed no value, so its revert has nothing to restore; \
                     withdraw the revert, and set the regular values yourself";
        return Err(ConfigRejection::ChangeState { id: start.to_string(), state }.into());
    }

    // An ordinary revert also restores the file of a layer, but takes the elements of lists as a whole.
    let conflict = match apply_edits(&mut Draft::over(reader), &revert.set.edits, now) {
        Ok(()) => return apply_edits(draft, &revert.set.edits, now),
        Err(conflict) => conflict,
    };
    for (layer, sides) in edited {
        let present = stored(reader, &layer, &Pointer::root())?;
        if same_path == SamePath::Conflicts && !is_intact(&sides, present.as_ref()) {
            return Err(conflict);
        }
    }
    apply_edits(draft, &rebased(reader, revert)?.edits, now)
}

/// Whether all values that a start has set are still in their places. `sides` are the layer before
/// and after the start.
pub(super) fn is_intact([before, after]: &Sides, present: Option<&Value>) -> bool {
    diff(before.as_ref(), after.as_ref()).into_iter().flat_map(by_element).all(|it| {
        let place = moved_elements::follow(&it.pointer, after.as_ref(), present);
        present.and_then(|content| content.at(&it.pointer)) == it.after.as_ref()
            && place.as_ref() == Some(&it.pointer)
    })
}

/// A revert never replaces the edit of somebody else, so its rebase states the earlier values.
pub(super) fn rebased(
    reader: &RowReader<'_>,
    revert: &WaitingChange,
) -> Result<ChangeSet, Rejection> {
    let mut set = revert.set.clone();
    let Some(start) = start_of(revert).filter(|_| waiting_start(reader, &set).is_none()) else {
        return Ok(set);
    };

    let revision = history::find_unloaded(reader, start)?.revision;
    let since = layers(revert).map(|key| (key.clone(), revision)).collect();
    let later = LaterEdits::of(reader, &since)?;
    set.edits.clear();
    for (layer, Difference { pointer, before, .. }) in differences(reader, start)? {
        let lost = |_| ConfigRejection::ElementLost {
            path: pointer.to_string(),
            layer: layer.to_string(),
        };
        let moved = later.follow(&layer, &pointer, 0).map_err(lost)?;
        let pointer = moved.map_or(pointer, |(followed, _)| followed);
        let present = stored(reader, &layer, &pointer)?;
        set.edits.extend(match before {
            Some(value) => Some(Edit::SetPath { layer, pointer, value }),
            None => present.map(|_| Edit::UnsetPath { layer, pointer }),
        });
    }
    Ok(set)
}

/// The values that a planned revert will restore. They are unknown until its start was applied.
pub(crate) fn values(
    reader: &RowReader<'_>,
    revert: &WaitingChange,
) -> Result<Vec<TouchedValue>, Rejection> {
    let Some(id) = start_of(revert) else { return Ok(vec![]) };
    if let Some(start) = waiting_start(reader, &revert.set) {
        let edited = Touched::of_edits(reader, &start.set.edits).values.into_iter();
        return Ok(edited.map(|it| TouchedValue { after: NewValue::Unknown, ..it }).collect());
    }
    let edited = differences(reader, id)?.into_iter();
    Ok(edited
        .map(|(layer, it)| TouchedValue::of(&layer, &it.pointer, it.before.as_ref()))
        .collect())
}

/// The effects that undo the start of a planned revert; none for any other change. These values
/// have passed the guard before, so an approval of the revert covers them without naming them.
pub(crate) fn undoing_effects(
    reader: &RowReader<'_>,
    revert: &WaitingChange,
    impact: &Impact,
) -> Result<Vec<Effect>, Rejection> {
    let Some(start) = start_of(revert) else { return Ok(vec![]) };
    if waiting_start(reader, &revert.set).is_some() {
        return Ok(impact.anticipated.clone());
    }
    let past = past_impact::impact(reader.view(), &history::find(reader, start)?)?;
    Ok(past.effects.into_iter().map(Effect::reversed).collect())
}

/// What an applied change did to the values of its layers.
fn differences(
    reader: &RowReader<'_>,
    change: &ChangeId,
) -> Result<Vec<(Layer, Difference)>, Rejection> {
    let each = contents(reader, change)?.into_iter().flat_map(|(layer, [before, after])| {
        let changed = diff(before.as_ref(), after.as_ref()).into_iter().flat_map(by_element);
        changed.map(move |it| (layer.clone(), it))
    });
    Ok(each.collect())
}

/// The layers that an applied change has edited.
fn contents(reader: &RowReader<'_>, change: &ChangeId) -> Result<Vec<(Layer, Sides)>, Rejection> {
    let mut found = vec![];
    for item in history::find(reader, change)?.record.items {
        let Some(Key::Content(layer)) = Key::decode(&item.key) else { continue };
        let [before, after] =
            [&item.before, &item.after].map(|it| it.as_deref().map(Value::decode));
        found.push((layer, [before.transpose()?, after.transpose()?]));
    }
    Ok(found)
}
