//! What the scheduled changes of a layer will do to one another's values.
//!
//! The differences in a plan are those from the present layer, but a scheduled change meets the
//! layer that earlier steps have left. So the steps are played in the order of their times:
//!
//! ```text
//!   present     adult: 20, child: 10
//!   raise       child: 11               a colleague's value
//!   start       adult: 25               a file with `child: 10`: keeps the value of `raise`
//!   end         adult: 20               replaces the value of `start`
//! ```
//!
//! The result is only shown to people. It assumes that each step gets its approvals in time.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::rejection::Rejection;

use super::layer_files::reapply_content;
use super::reapply::SamePath;
use super::review::standing_objections;
use super::scheduled_end::all_waiting;
use super::{
    MovedRow, MovedRows, Repetition, content_of, overdue_steps, planned_revert, put,
    scheduled_file, scheduled_paths,
};
use crate::change::WaitingChange;
use crate::change::description::diff::{Difference, by_element, diff};
use crate::change::draft::conflict;
use crate::change::history;
use crate::key::Key;
use crate::layer::Layer;
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::row::{ChangedRow, Row, RowState as _, WriteStamp};
use crate::source::Content;
use crate::value::Value;

/// The maximum number of layers of a change, and of steps of a layer, that are played.
const LAYERS_MAX: usize = 5;
const STEPS_MAX: usize = 20;
/// The bytes that the steps of a layer may decode. For each of its values, a step can decode the
/// layer before and after each earlier step.
const DECODED_BYTES_MAX: usize = 32 << 20;

/// A value that one pending change sets, and for which a later one has another value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlap {
    pub earlier: ChangeId,
    pub later: ChangeId,
    pub layer: Layer,
    pub path: Pointer,
    /// The value after the earlier change, and the value in the later one.
    pub values: [Option<Value>; 2],
    pub outcome: Outcome,
}

/// What the later change does to the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The later change will not be applied.
    Conflict,
    /// The later change is a start that waits, because the earlier one cannot be applied.
    HeldUp,
    /// As one of the two above at first, but a further step removes the obstacle.
    Delayed,
    Replaced,
    /// The later change is a file that does not [undo](scheduled_file) the earlier one.
    Kept,
    /// The earlier change states the value that it finds, like an end that comes before its start.
    NotEnded,
}

/// The overlaps of a scheduled change, and whether all steps of its layers were played.
#[derive(Clone, Debug, Default)]
pub struct Overlaps {
    pub found: Vec<Overlap>,
    pub is_partial: bool,
}

/// Finds the overlaps of a scheduled change with earlier and later ones. It need not be stored yet.
pub(crate) fn overlaps(
    reader: &RowReader<'_>,
    change: &WaitingChange,
) -> Result<Overlaps, Rejection> {
    // The rules of flags are repeated one by one, and have their own hints.
    let layers = change.bases.iter().filter_map(|(key, _)| match Key::decode(key)? {
        Key::Content(layer) if layer.document.as_str() != meridian_flags::DOCUMENT => Some(layer),
        _ => None,
    });
    let layers: Vec<Layer> = layers.collect();
    let mut overlaps = Overlaps::default();
    if layers.is_empty() || change.set.scheduled_ms().is_none() {
        return Ok(overlaps);
    }

    let reader = RowReader::of(reader.view());
    let mut all = all_waiting(&reader)?;
    all.retain(|other| other.set.id != change.set.id);
    all.push(change.clone());

    let shared = layers.iter().map(|layer| (layer, steps_of(layer, &all)));
    for (count, (layer, steps)) in shared.filter(|(_, steps)| steps.len() > 1).enumerate() {
        if count == LAYERS_MAX {
            overlaps.is_partial = true;
            break;
        }
        let mut timeline = Timeline::new(&reader, layer)?;
        timeline.starts = all.iter().filter_map(planned_revert::start_of).collect();
        overlaps.is_partial |= steps.len() > STEPS_MAX;
        for step in steps.into_iter().take(STEPS_MAX) {
            // Somebody must act before a declined or overruled change can take effect.
            if !standing_objections(reader.view(), step)?.is_empty() {
                timeline.blocked.push(step);
                continue;
            }
            if !timeline.reserve(&reader, step)? {
                overlaps.is_partial = true;
                break;
            }
            timeline.advance(&reader, step)?;
        }
        overlaps.is_partial |= timeline.decoded_bytes > DECODED_BYTES_MAX;

        // What a value ends up as also depends on the steps after the next one.
        let is_own = |it: &&Overlap| [&it.earlier, &it.later].contains(&&change.set.id);
        let first = timeline.found.iter().position(|it| is_own(&it)).unwrap_or_default();
        let own: BTreeSet<_> = timeline.found.iter().filter(is_own).map(|it| &it.path).collect();
        let rest = timeline.found.iter().skip(first);
        overlaps.found.extend(rest.filter(|it| own.contains(&it.path)).cloned());
    }
    Ok(overlaps)
}

/// The scheduled changes of a layer in the order of their times, after the starts that people will
/// apply by hand.
fn steps_of<'w>(layer: &Layer, all: &'w [WaitingChange]) -> Vec<&'w WaitingChange> {
    let key = Key::Content(layer.clone()).encode();
    let mut steps: Vec<_> =
        all.iter().filter(|it| it.bases.iter().any(|(row, _)| *row == key)).collect();
    let followed: BTreeSet<&ChangeId> = steps.iter().flat_map(|it| &it.follows).collect();
    steps.retain(|it| it.set.scheduled_ms().is_some() || followed.contains(&it.set.id));
    planned_revert::sort_in_turn(&mut steps, all);
    steps
}

/// A layer after some steps.
struct Timeline<'t> {
    layer: &'t Layer,
    state: Option<Bytes>,
    /// The steps that have changed the layer, oldest first.
    edits: Vec<(&'t WaitingChange, ChangedRow)>,
    /// The previous step, if it has changed nothing.
    idle: Option<&'t WaitingChange>,
    /// The last step that has changed each path.
    writers: BTreeMap<Pointer, &'t ChangeId>,
    /// The changes that have a planned revert.
    starts: BTreeSet<&'t ChangeId>,
    /// The steps that were not applied at their time, oldest first.
    overdue: Vec<&'t WaitingChange>,
    /// The steps with an objection. They are never tried, but can hold up a start.
    blocked: Vec<&'t WaitingChange>,
    decoded_bytes: usize,
    found: Vec<Overlap>,
}

impl<'t> Timeline<'t> {
    fn new(reader: &RowReader<'_>, layer: &'t Layer) -> Result<Self, Rejection> {
        let state = reader.get(&Key::Content(layer.clone()))?.map(|held| held.row.state.clone());
        let (edits, idle, writers, starts, overdue, blocked, found) = Default::default();
        Ok(Self {
            layer,
            state,
            edits,
            idle,
            writers,
            starts,
            overdue,
            blocked,
            decoded_bytes: 0,
            found,
        })
    }

    /// Counts the work of the next step. Returns false if it is too much.
    fn reserve(&mut self, reader: &RowReader<'_>, step: &WaitingChange) -> Result<bool, Rejection> {
        let file = scheduled_file::of_layer(reader, step, self.layer)?;
        let own = file.map_or(step.set.edits.len(), |it| it.differences().len());
        let states = self.edits.iter().flat_map(|(_, it)| it.before.iter().chain(&it.after));
        let bytes: usize = states.chain(&self.state).map(Bytes::len).sum();

        let work = bytes.saturating_mul(own + self.writers.len());
        self.decoded_bytes = self.decoded_bytes.saturating_add(work);
        Ok(self.decoded_bytes <= DECODED_BYTES_MAX)
    }

    /// Plays the next step. Like the leader, it then tries the overdue ones again.
    fn advance(
        &mut self,
        reader: &RowReader<'_>,
        step: &'t WaitingChange,
    ) -> Result<(), Rejection> {
        // A revert withdraws its overdue start.
        self.overdue.retain(|it| Some(&it.set.id) != planned_revert::start_of(step));
        if !self.play(reader, step)? {
            self.overdue.push(step);
            return Ok(());
        }

        self.blocked.retain(|earlier| !overdue_steps::is_ended_by(reader, earlier, step));
        for earlier in std::mem::take(&mut self.overdue) {
            if overdue_steps::is_ended_by(reader, earlier, step) {
                continue;
            }
            let at_ms = step.set.not_before_ms;
            let is_applicable = self.awaited_by(reader, earlier)?.is_none()
                && self.reserve(reader, earlier)?
                && self.state_after(reader, earlier, SamePath::Conflicts, at_ms).is_ok();
            if !is_applicable || !self.play(reader, earlier)? {
                self.overdue.push(earlier);
                continue;
            }

            for overlap in self.found.iter_mut().filter(|it| it.later == earlier.set.id) {
                if matches!(overlap.outcome, Outcome::Conflict | Outcome::HeldUp) {
                    overlap.outcome = Outcome::Delayed;
                }
            }
        }
        Ok(())
    }

    /// The overdue step for which a start has to wait.
    fn awaited_by(
        &self,
        reader: &RowReader<'_>,
        step: &WaitingChange,
    ) -> Result<Option<&'t ChangeId>, Rejection> {
        let mut overdue = self.overdue.iter().chain(&self.blocked).map(|it| &it.set.id).peekable();
        if overdue.peek().is_none() || !self.starts.contains(&step.set.id) {
            return Ok(None);
        }
        let earlier = planned_revert::earlier_steps(reader, step)?;
        Ok(overdue.find(|id| earlier.iter().any(|it| it.set.id == **id)))
    }

    /// Plays one step. Returns whether it is applied.
    fn play(&mut self, reader: &RowReader<'_>, step: &'t WaitingChange) -> Result<bool, Rejection> {
        let due_ms = step.set.not_before_ms.max(step.at_ms);
        let at_its_time = |same_path| self.state_after(reader, step, same_path, due_ms);
        let (state, outcome) = match at_its_time(SamePath::Conflicts) {
            Ok(state) => (state, Outcome::Replaced),
            Err(_) => {
                // The plan of a step reports a problem that it has without the earlier ones.
                let alone = Self::new(reader, self.layer)?;
                let fits = alone.state_after(reader, step, SamePath::Conflicts, step.at_ms);
                match fits.and_then(|_| at_its_time(SamePath::IsReplaced)) {
                    Ok(state) => (state, Outcome::Conflict),
                    Err(_) => return Ok(false),
                }
            }
        };
        let [before, after] = [&self.state, &state].map(|it| it.as_deref().map(Value::decode));
        let (before, after) = (before.transpose()?, after.transpose()?);
        let changed: Vec<Difference> =
            diff(before.as_ref(), after.as_ref()).into_iter().flat_map(by_element).collect();

        if let Some(earlier) = self.awaited_by(reader, step)? {
            self.found.extend(changed.into_iter().map(|it| Overlap {
                earlier: earlier.clone(),
                later: step.set.id.clone(),
                layer: self.layer.clone(),
                path: it.pointer,
                values: [it.before, it.after],
                outcome: Outcome::HeldUp,
            }));
            return Ok(false);
        }

        self.compare(step, &changed, after.as_ref(), outcome);
        // Only the next step can be the start that an end has missed.
        self.idle = changed.is_empty().then_some(step);
        if outcome != Outcome::Conflict && state != self.state {
            for Difference { pointer, .. } in changed {
                self.writers.retain(|at, _| !pointer.is_prefix_of(at));
                self.writers.insert(pointer, &step.set.id);
            }
            let key = Key::Content(self.layer.clone()).encode();
            let before = std::mem::replace(&mut self.state, state.clone());
            self.edits.push((step, ChangedRow { key, before, after: state }));
        }
        Ok(outcome != Outcome::Conflict)
    }

    /// Records the overlaps of a step with the earlier ones. `after` is the layer with its changes.
    fn compare(
        &mut self,
        step: &WaitingChange,
        changed: &[Difference],
        after: Option<&Value>,
        outcome: Outcome,
    ) {
        let overlap = |earlier: &ChangeId, path: &Pointer, values, outcome| Overlap {
            earlier: earlier.clone(),
            later: step.set.id.clone(),
            layer: self.layer.clone(),
            path: path.clone(),
            values,
            outcome,
        };
        let replaced = |earlier, it: &Difference| {
            overlap(earlier, &it.pointer, [it.before.clone(), it.after.clone()], outcome)
        };
        let file = scheduled_file::files(&step.set).find(|(of, _)| *of == self.layer);

        let mut found = vec![];
        for (written, earlier) in &self.writers {
            let is_met = |it: &&Difference| {
                it.pointer.is_prefix_of(written) || written.is_prefix_of(&it.pointer)
            };
            found.extend(changed.iter().filter(is_met).map(|it| replaced(earlier, it)));

            if let Some((_, file)) = file
                && outcome != Outcome::Conflict
                && let [stays, stated] = [after, Some(file)].map(|it| it?.at(written).cloned())
                && stays != stated
            {
                found.push(overlap(earlier, written, [stays, stated], Outcome::Kept));
            }
        }

        if let Some(idle) = self.idle.filter(|_| outcome == Outcome::Replaced) {
            let stated: Vec<_> = scheduled_paths(&idle.set).collect();
            let is_stated = |it: &&Difference| {
                stated
                    .iter()
                    .any(|(layer, at, _)| *layer == self.layer && at.is_prefix_of(&it.pointer))
            };
            let unended = changed.iter().filter(is_stated);
            let unended = unended.map(|it| replaced(&idle.set.id, it));
            found.extend(unended.map(|it| Overlap { outcome: Outcome::NotEnded, ..it }));
        }

        // A file without a start has a conflict with edits of any value.
        if let Some((last, _)) = self.edits.last()
            && outcome == Outcome::Conflict
            && found.is_empty()
        {
            found.extend(changed.iter().map(|it| replaced(&last.set.id, it)));
        }
        found.dedup();
        self.found.extend(found);
    }

    /// Repeats a step on the layer with the code that will apply it, as if the earlier steps were
    /// in the history already.
    fn state_after(
        &self,
        reader: &RowReader<'_>,
        step: &WaitingChange,
        same_path: SamePath,
        at_ms: u64,
    ) -> Result<Option<Bytes>, Rejection> {
        if let Some(start) = planned_revert::start_of(step) {
            return self.state_without(reader, start, same_path);
        }
        let key = Key::Content(self.layer.clone());
        let now = WriteStamp { at_ms, ..step.stamp() };

        let mut moved = MovedRows::of(reader, step)?;
        moved.later.restored_before_ms = planned_revert::restored_before_ms(reader, step)?;
        for (earlier, edit) in &self.edits {
            let base = reader.get(&key)?.map_or(0, |held| held.revision);
            let was = Some(edit.before.clone());
            moved.rows.entry(key.encode()).or_insert(MovedRow { base, was });
            moved.later.add_expected(earlier, edit.clone());
        }

        let mut draft = Draft::over(reader);
        draft.set(&key, self.state.clone().map(|state| Row::new(state, vec![now.clone()])));
        let repetition = Repetition::of(reader, &moved, step, &now)?;
        repetition.row(&mut draft, &key, &key.encode(), same_path, &now)?;
        Ok(draft.get(&key)?.map(|held| held.row.state.clone()))
    }

    /// The layer after a revert of a step that was played or applied.
    fn state_without(
        &self,
        reader: &RowReader<'_>,
        start: &ChangeId,
        same_path: SamePath,
    ) -> Result<Option<Bytes>, Rejection> {
        let key = Key::Content(self.layer.clone());
        let played = self.edits.iter().filter(|(step, _)| step.set.id == *start);
        let applied = history::find(reader, start).map(|it| it.record.items).unwrap_or_default();
        let mut edits = played.map(|(_, edit)| edit).chain(&applied);
        let Some(edit) = edits.find(|it| it.key == key.encode()) else {
            return Ok(self.state.clone());
        };

        let [after, before, present] =
            [&edit.after, &edit.before, &self.state].map(|it| content_of(it.as_ref()));
        let sides = [after?, before?, present?];
        let sides @ [after, before, present] = sides.each_ref().map(Option::as_ref);
        if let Ok(content) = reapply_content(sides, &[], &|_| false, SamePath::Conflicts) {
            return Ok(content.map(|content| content.fitted().encode()));
        }

        let [before, after, present] = [before, after, present].map(|it| Some(it?.value.clone()));
        let of_start = [before, after];
        if same_path == SamePath::Conflicts
            && !planned_revert::is_intact(&of_start, present.as_ref())
        {
            return Err(conflict(key.to_string(), 0, None).into());
        }
        let ([before, after], mut value) = (of_start, present.unwrap_or_else(Value::empty));
        for it in diff(before.as_ref(), after.as_ref()).into_iter().flat_map(by_element) {
            put(&mut value, &it.pointer, it.before);
        }
        Ok(Some(Content { value, source: None }.encode()))
    }
}
