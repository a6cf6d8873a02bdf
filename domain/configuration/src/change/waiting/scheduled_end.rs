//! The end of a sale that is scheduled before its start has taken effect.
//!
//! If it states what its paths have now, it changes no row yet. It will undo the start, and then
//! needs the approvals of that edit. People must learn this while there is still time to give them.
//!
//! An end undoes only its start. That is a change of any author for another value, which was
//! waiting when the end was proposed, or has been scheduled since. Without such a change, the sale
//! is started by hand, so the start is the next edit of the value.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::level;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use crate::change::draft::{set_layer, set_path};
use crate::change::impact::touched::{NewValue, Touched, TouchedValue};
use crate::change::impact::{Effect, Impact, impact_within};
use crate::change::set::{ChangeSet, Edit};
use crate::change::waiting::named_list::Layered;
use crate::change::waiting::reapply::SamePath;
use crate::change::waiting::{planned_revert, scheduled_file, uncovered_values};
use crate::change::{WaitingChange, history, waiting};
use crate::key::{Key, RowKind};
use crate::layer::Layer;
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::WriteStamp;
use crate::source::Content;
use crate::value::Value;

/// The maximum number of changes that one follows. Edits of further ones are a conflict.
pub(super) const FOLLOWED_MAX: usize = 100;

/// The changes of other authors that will edit some of the same values at an earlier time, and the
/// starts of an end.
///
/// They are kept by name, so the end of a sale still ends it after its price has been corrected.
pub(crate) fn followed(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<Vec<ChangeId>, Rejection> {
    let is_supported = reader.level() >= level::SHARED_SCHEDULES;
    // A revert undoes one change, and not the steps that others have scheduled since.
    let is_revert = change.set.edits.iter().all(|edit| matches!(edit, Edit::Revert { .. }));
    if !is_supported || is_revert || change.set.scheduled_ms().is_none() {
        return Ok(vec![]);
    }

    let has_row = |key: &Bytes| change.bases.binary_search_by(|it| it.0.cmp(key)).is_ok();
    let mut all = all_waiting(reader)?;
    all.retain(|other| {
        other.set.id != change.set.id
            && other.turn() < change.turn()
            && other.bases.iter().any(|(key, _)| has_row(key))
    });

    let reader = RowReader::of(reader.view());
    let mut restated = vec![];
    for (layer, path, wanted) in waiting::scheduled_paths(&change.set) {
        if !path.steps().is_empty() && stored(&reader, layer, &path)?.as_ref() == wanted {
            restated.push(TouchedValue::of(layer, &path, wanted));
        }
    }
    let undone = scheduled_file::undone_steps(&reader, change, &all)?;
    let own = scheduled_file::values(&reader, change)?;

    // The history does not say that a revert at the same time came first on purpose.
    let must_be_named = |other: &WaitingChange| {
        other.set.scheduled_ms().is_some() && !change.has_author(&other.author)
            || other.set.not_before_ms == change.set.not_before_ms
    };
    all.retain(|other| {
        !restated.is_empty() || must_be_named(other) || undone.contains(&other.set.id)
    });
    // The author's own steps are no conflict anyway, so the limit leaves them out first.
    all.sort_by_key(|other| !must_be_named(other));
    let mut followed = vec![];
    for other in all {
        let is_shared = |value: &TouchedValue| {
            own.iter().any(|own| scheduled_file::shares(&change.set, own, value))
        };
        let is_start = |value: &TouchedValue| restated.iter().any(|it| it.contradicts(value));
        if undone.contains(&other.set.id)
            || must_be_named(&other)
                && scheduled_file::values(&reader, &other)?.iter().any(is_shared)
            || Touched::of_waiting(&reader, &other).values.iter().any(is_start)
        {
            followed.push(other.set.id);
        }
        if followed.len() == FOLLOWED_MAX {
            break;
        }
    }
    Ok(followed)
}

/// Whether the write of a value at a revision is not the start of an end, because the planned start
/// was withdrawn, or still waits to set another value. A [timeline](super::timeline) counts changes
/// as applied that are still stored.
pub(crate) fn has_other_start(
    reader: &RowReader<'_>,
    end: &WaitingChange,
    written: &TouchedValue,
    revision: Revision,
    is_applied: &dyn Fn(&ChangeId) -> bool,
) -> Result<bool, Rejection> {
    let all = all_waiting(reader)?;
    let is_withdrawn = |id: &ChangeId| {
        all.iter().all(|other| other.set.id != *id) && history::find_unloaded(reader, id).is_err()
    };
    if end.follows.iter().any(is_withdrawn) {
        return Ok(true);
    }

    // An end does not name a start that was proposed later, and those of 0.4.0 none of their author.
    let layer = Key::Content(written.layer.clone()).encode();
    let was_planned = |start: &&WaitingChange| {
        end.follows.contains(&start.set.id)
            || start.set.scheduled_ms().is_some_and(|at_ms| at_ms < end.set.not_before_ms)
                && start.bases.iter().any(|(key, base)| *key == layer && *base < revision)
    };
    let own = waiting::scheduled_paths(&end.set).flat_map(|(layer, path, value)| {
        match &written.after {
            // A file only ends the values that the write has changed.
            NewValue::Set(content) if written.path.steps().is_empty() && path == written.path => {
                TouchedValue::between(layer, Some(content), value)
            }
            _ => vec![TouchedValue::of(layer, &path, value)],
        }
    });
    let own: Vec<TouchedValue> = own.collect();
    let planned = all.iter().filter(was_planned).filter(|start| !is_applied(&start.set.id));
    let mut values = planned.flat_map(|start| Touched::of_edits(reader, &start.set.edits).values);
    Ok(values.any(|it| it.contradicts(written) && own.iter().any(|own| own.contradicts(&it))))
}

/// Adds what a change will do if its paths have other values at its time. Fails if that affects
/// more than `values_max` values.
pub(crate) fn anticipate(
    found: &mut Impact,
    reader: &RowReader<'_>,
    change: &WaitingChange,
    now: &WriteStamp,
    values_max: usize,
) -> Result<(), Rejection> {
    if change.set.not_before_ms <= now.at_ms {
        return Ok(());
    }

    let uncovering = uncovered_values::find(reader, &change.set)?.into_iter();
    found.reached.extend(uncovering.filter(|it| it.is_earlier).map(|it| Some(it.environment)));

    // A planned revert will change all that its start changes.
    let mut started = Draft::over(reader);
    let start = planned_revert::waiting_start(reader, &change.set);
    if let Some(start) = &start {
        waiting::apply(&mut started, start, SamePath::IsReplaced, now).ok();
    }
    let change = start.as_ref().unwrap_or(change);
    let set = &change.set;

    // Only the difference matters, and not whether the value is valid. A path may have no place for
    // a text before the start, such as one below a number. The guard demands its approvals at the
    // time of the change.
    let other = Value::text(&format!("the value until {}", set.id));
    for (layer, path, wanted) in waiting::scheduled_paths(set) {
        let paths = unchanged_paths(reader, change, layer, &path, wanted)?;
        if !path.steps().is_empty() {
            for path in &paths {
                set_path(&mut started, layer, path, &other, now).ok();
            }
        } else if !paths.is_empty() {
            // A file can have thousands of them, so its layer is written only once.
            let held = started.get(&Key::Content(layer.clone()))?;
            let content = held.map(|held| held.content()).transpose()?;
            let mut value = content.map_or_else(Value::empty, Arc::unwrap_or_clone);
            for path in &paths {
                value.set_at(path, other.clone());
            }
            set_layer(&mut started, layer, Some(Content { value, source: None }), now).ok();
        }
    }

    if started.changed().next().is_some() {
        let mut of_start = impact_within(&started, &|_| false, values_max)?;
        found.reached.append(&mut of_start.reached);
        found.anticipated = of_start.effects.into_iter().map(Effect::reversed).collect();
    }
    Ok(())
}

/// The paths that a scheduled edit or file stands for, and that have its values already.
fn unchanged_paths(
    reader: &RowReader<'_>,
    change: &WaitingChange,
    layer: &Layer,
    path: &Pointer,
    wanted: Option<&Value>,
) -> Result<Vec<Pointer>, Rejection> {
    let held = reader.get(&Key::Content(layer.clone()))?;
    let present = held.map(|held| held.content()).transpose()?;
    let own = |at: &Pointer| present.as_deref().and_then(|it| it.at(at));

    // Approvals of flags have their own rule for inherited values.
    let lower = Layered::now(&Draft::over(reader), layer, None).ok();
    let lower = lower.filter(|_| layer.document.as_str() != meridian_flags::DOCUMENT);
    let has = |at: &Pointer, value: Option<&Value>| {
        own(at) == value
            || own(at).is_none() && lower.as_ref().is_some_and(|it| it.inherited(at) == value)
    };

    if !path.steps().is_empty() {
        return Ok(has(path, wanted).then(|| path.clone()).into_iter().collect());
    }
    let Some(file) = scheduled_file::of_layer(reader, change, layer)? else { return Ok(vec![]) };
    let mut paths = file.undone_paths(reader)?;
    paths.retain(|at| has(at, file.content.at(at)));

    // An earlier step has set these since the proposal, and their approval must outlast that.
    paths.extend(file.differences().into_iter().filter(|at| own(at) == file.content.at(at)));
    paths.retain(|at| !at.steps().is_empty());
    Ok(paths)
}

/// Whether a change removes values that do not exist yet, and that waiting changes will set.
/// Any other missing value stays an error, because a mistyped path would end nothing.
pub(crate) fn removes_future_values(
    reader: &RowReader<'_>,
    set: &ChangeSet,
) -> Result<bool, Rejection> {
    let mut missing = vec![];
    for (layer, path, wanted) in waiting::scheduled_paths(set) {
        if wanted.is_none() && stored(reader, layer, &path)?.is_none() {
            missing.push((layer, path));
        }
    }
    if missing.is_empty() {
        return Ok(false);
    }

    for other in all_waiting(reader)? {
        for value in Touched::of_edits(&RowReader::of(reader.view()), &other.set.edits).values {
            missing.retain(|(layer, path)| !value.sets(layer, path));
        }
    }
    Ok(missing.is_empty())
}

/// The waiting changes, without a precondition on them. A damaged row must not hold up the others.
pub(crate) fn all_waiting(reader: &RowReader<'_>) -> Result<Vec<WaitingChange>, Rejection> {
    let rows = reader.peek(&RowKind::Waiting.prefix(), false)?;
    Ok(rows.iter().filter_map(|(_, held)| held.state().ok()).collect())
}

/// The same, but only those that may name one of these changes or documents. Decoding a change
/// parses its contents, so the others are skipped by their bytes.
pub(super) fn waiting_with(
    reader: &RowReader<'_>,
    names: &BTreeSet<&str>,
) -> Result<Vec<WaitingChange>, Rejection> {
    let rows = RowReader::of(reader.view()).peek(&RowKind::Waiting.prefix(), false)?;
    let named = rows.iter().filter(|(_, held)| {
        let text = String::from_utf8_lossy(&held.row.state);
        names.iter().any(|name| text.contains(name))
    });
    Ok(named.filter_map(|(_, held)| held.state().ok()).collect())
}

pub(super) fn stored(
    reader: &RowReader<'_>,
    layer: &Layer,
    at: &Pointer,
) -> Result<Option<Value>, Rejection> {
    let held = reader.get(&Key::Content(layer.clone()))?;
    Ok(held.map(|held| held.content()).transpose()?.and_then(|content| content.at(at).cloned()))
}
