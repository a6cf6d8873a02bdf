//! The edits of some rows since a revision: what a waiting change or a revert has to keep, or conflicts with.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::actor::Actor;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::change::WaitingChange;
use crate::change::description::diff::{Difference, by_element, diff};
use crate::change::history::layer_states;
use crate::change::history::row_history::RowHistory;
use crate::change::impact::flag_excerpt::edited_parts;
use crate::change::impact::touched::TouchedValue;
use crate::change::set::ChangeSet;
use crate::change::waiting::guardrail_stops::{self, GuardrailStop};
use crate::change::waiting::named_list::Layered;
use crate::change::waiting::reapply::has_same_parents;
use crate::change::waiting::scheduled_file::File;
use crate::change::waiting::{moved_elements, scheduled_end, scheduled_paths};
use crate::key::Key;
use crate::layer::{Layer, Place};
use crate::name::ChangeId;
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ChangedRow, RowState as _};
use crate::value::Value;

/// The edits of some rows since a revision of each.
pub(crate) struct LaterEdits<'v> {
    view: &'v dyn View,
    /// By key, latest first.
    edits: BTreeMap<Bytes, Vec<LaterEdit>>,
    /// The revision of the oldest available record; zero if there is none.
    begins: Revision,
    /// The waiting change may replace the edits before this time, because its
    /// [planned revert](super::planned_revert) will restore them.
    pub(super) restored_before_ms: u64,
}

struct LaterEdit {
    revision: Revision,
    at_ms: u64,
    author: Box<str>,
    not_before_ms: u64,
    change: ChangeId,
    /// The reason, if a guardrail has made the edit.
    stop_reason: Option<Box<str>>,
    /// Its large states are loaded when they are needed.
    item: ChangedRow,
}

impl LaterEdit {
    fn is_undone_by(&self, file: &File<'_>) -> bool {
        file.undoes(&self.change, &self.author, self.not_before_ms)
    }

    fn yields_to(&self, waiting: &WaitingChange) -> bool {
        let (due_ms, is_followed) =
            (waiting.set.not_before_ms, waiting.follows.contains(&self.change));
        let is_known = is_followed || waiting.has_author(&self.author);
        self.change.is_of_forecast()
            || is_known && (1..due_ms).contains(&self.not_before_ms)
            || is_followed && self.not_before_ms == due_ms
    }
}

impl<'v> LaterEdits<'v> {
    /// Finds the edits of rows after the given revision of each.
    pub fn of(
        reader: &RowReader<'v>,
        since: &BTreeMap<Bytes, Revision>,
    ) -> Result<Self, Rejection> {
        let mut found =
            Self { view: reader.view(), edits: BTreeMap::new(), begins: 0, restored_before_ms: 0 };
        let Some(&oldest) = since.values().min() else { return Ok(found) };

        let history = RowHistory::after(reader.untracked(), oldest)?;
        for position in
            history.positions(since.keys()).into_iter().rev().take_while(|it| it.revision > oldest)
        {
            let Some(past) = history.entry(position)? else { continue };
            let (revision, not_before_ms) = (past.revision, past.record.not_before_ms);
            let stop_reason =
                guardrail_stops::is_by_guardrail(&past.record).then_some(past.record.reason);
            for item in past.record.items {
                if since.get(&item.key).is_some_and(|since| revision > *since) {
                    let (edits, author) = (
                        found.edits.entry(item.key.clone()).or_default(),
                        past.record.author.clone(),
                    );
                    edits.push(LaterEdit {
                        revision,
                        at_ms: past.at_ms,
                        author,
                        not_before_ms,
                        change: past.change.clone(),
                        stop_reason: stop_reason.clone(),
                        item,
                    });
                }
            }
        }
        // Afterwards, because records may have expired meanwhile.
        Ok(Self { begins: history.begins().unwrap_or(0), ..found })
    }

    /// Adds the edit that a waiting change will make after all known ones.
    pub fn add_expected(&mut self, change: &WaitingChange, item: ChangedRow) {
        let edit = LaterEdit {
            revision: self.view.revision() + 1,
            at_ms: change.set.not_before_ms,
            author: change.author.clone(),
            not_before_ms: change.set.scheduled_ms().unwrap_or(0),
            change: change.set.id.clone(),
            stop_reason: None,
            item,
        };
        self.edits.entry(edit.item.key.clone()).or_default().insert(0, edit);
    }

    /// The state that a row had at its revision `base`, `Some(None)` if it did not exist. `None`: neither the history of
    /// configuration nor that of keys goes back that far.
    pub fn state_at(
        &self,
        key: &Bytes,
        base: Revision,
    ) -> Result<Option<Option<Bytes>>, Rejection> {
        if base == 0 {
            return Ok(Some(None));
        }
        let oldest = self.edits.get(key).and_then(|edits| edits.last());
        if let Some(oldest) = oldest.filter(|_| (1..=base).contains(&self.begins)) {
            return layer_states::load(self.view, key, oldest.item.before.as_ref()).map(Some);
        }
        // Some rows change without a record, such as secrets.
        let key = Key::decode(key).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
        let held = RowReader::at(self.view, base).get(&key).ok().flatten();
        let held = held.filter(|held| held.revision == base);
        Ok(held.map(|held| Some(held.row.state.clone())))
    }

    /// Whether a waiting change may replace all edits of a path of a layer: the steps of a forecast,
    /// and the changes for an earlier time that its author has scheduled or [knew of](WaitingChange::follows).
    pub fn yield_to(&self, waiting: &WaitingChange, layer: &Bytes, path: &Pointer) -> bool {
        let mut edits = self.of_path(layer, path).peekable();
        edits.peek().is_some()
            && edits.all(|edit| {
                edit.yields_to(waiting)
                    || self.may_hide(waiting, edit, path)
                    || self.is_ignored_by(waiting, edit, path)
            })
    }

    /// Whether a start may hide an edit of a path until its planned revert. It must not replace a
    /// list or an element that its author has not named: it would hide other values than its own.
    fn may_hide(&self, start: &WaitingChange, edit: &LaterEdit, path: &Pointer) -> bool {
        // The start has waited for the steps up to its own time, so they can be late.
        let earlier = ChangeSet::WHEN_APPROVED + 1..=self.restored_before_ms;
        if edit.at_ms >= self.restored_before_ms && !earlier.contains(&edit.not_before_ms) {
            return false;
        }
        let Ok(sides) = self.contents(edit) else { return false };
        let is_list = |at: &Pointer| {
            sides.iter().flatten().any(|side| matches!(side.at(at), Some(Value::List(_))))
        };
        let [before, after] = sides.each_ref().map(|side| side.as_ref()?.at(path));
        let mut edited = diff(before, after).into_iter().flat_map(|it| [it.before, it.after]);
        let edits_list = edited.any(|value| matches!(value, Some(Value::List(_))));
        let is_named = scheduled_paths(&start.set).any(|(_, named, _)| named == *path);
        !is_list(path)
            && !edits_list
            && (is_named || !moved_elements::possible_lists(path).any(|it| is_list(&it)))
    }

    /// Whether a change that restores the value of its proposal may replace all edits of a path:
    /// the first one must be [its start](scheduled_end), and the others its further steps.
    pub fn may_be_undone(&self, end: &WaitingChange, layer: &Layer, path: &Pointer) -> bool {
        let edits = self.of_path(&Key::Content(layer.clone()).encode(), path);
        let edits =
            edits.filter(|it| !it.change.is_of_forecast() && !self.is_ignored_by(end, it, path));
        let edits: Vec<_> = edits.collect();
        let Some((first, steps)) = edits.split_last() else { return true };
        if edits.iter().all(|edit| self.may_hide(end, edit, path)) && !path.steps().is_empty() {
            return true;
        }
        if !steps.iter().all(|step| step.yields_to(end)) {
            return false;
        }

        let is_followed = |edit: &&LaterEdit| end.follows.contains(&edit.change);
        if first.yields_to(end) || is_followed(first) {
            return true;
        }

        // Any other edit is the start only if no other start was planned.
        let Ok([_, after]) = self.contents(first) else { return false };
        let written = TouchedValue::of(layer, path, after.as_ref().and_then(|it| it.at(path)));
        let reader = RowReader::of(self.view);
        let is_applied = |id: &ChangeId| self.edits.values().flatten().any(|it| it.change == *id);
        !steps.iter().any(is_followed)
            && scheduled_end::has_other_start(&reader, end, &written, first.revision, &is_applied)
                == Ok(false)
    }

    /// Whether a layer has edits, and a file undoes all of them.
    pub fn are_all_steps(&self, file: &File<'_>) -> bool {
        let edits = self.edits.get(&Key::Content(file.layer.clone()).encode());
        edits.is_some_and(|all| all.iter().all(|edit| edit.is_undone_by(file)))
    }

    /// The paths that were edited by the steps which a file undoes.
    pub fn paths_of_steps(&self, file: &File<'_>) -> Result<Vec<Pointer>, Rejection> {
        let edits = self.edits.get(&Key::Content(file.layer.clone()).encode());
        let mut paths = vec![];
        for step in edits.into_iter().flatten().filter(|it| it.is_undone_by(file)) {
            let [before, after] = self.contents(step)?;
            let differences = diff(before.as_ref(), after.as_ref()).into_iter();
            paths.extend(differences.flat_map(by_element).map(|it| it.pointer));
        }
        Ok(paths)
    }

    /// Where these edits have [moved](moved_elements) a path of a layer, and the conflict with the
    /// last one that has moved it. The error is the conflict with the edit that has lost its element.
    pub fn follow(
        &self,
        layer: &Layer,
        path: &Pointer,
        base: Revision,
    ) -> Result<Option<(Pointer, ConfigRejection)>, ConfigRejection> {
        // Rules of flags have names, and are repeated one by one.
        if layer.document.as_str() == meridian_flags::DOCUMENT
            || moved_elements::possible_lists(path).next().is_none()
        {
            return Ok(None);
        }

        let key = Key::Content(layer.clone());
        let mut moved: Option<(Pointer, ConfigRejection)> = None;
        let mut with_removed_list = None;
        for edit in self.edits.get(&key.encode()).into_iter().flatten().rev() {
            let Ok([before, after]) = self.contents(edit) else { continue };
            let at = moved.as_ref().map_or(path, |(at, _)| at);
            // A list that was removed can come back in another order.
            let before = with_removed_list.take().or(before);
            if moved_elements::removes_list(at, before.as_ref(), after.as_ref()) {
                with_removed_list = before;
                continue;
            }

            let followed = moved_elements::follow(at, before.as_ref(), after.as_ref());
            if followed.as_ref() != Some(at) {
                let conflict = ConfigRejection::Conflict {
                    what: format!("the position of {:?} in {key}", path.to_string()),
                    expected: base,
                    found: edit.revision,
                    who: Actor::parse(&edit.author).name(),
                };
                let Some(followed) = followed else { return Err(conflict) };
                moved = Some((followed, conflict));
            }
        }
        Ok(moved.filter(|(at, _)| at != path))
    }

    /// The variants that guardrails have stopped with these edits.
    pub fn of_guardrails(&self) -> Result<Vec<GuardrailStop>, Rejection> {
        let mut found = vec![];
        for edit in self.edits.values().flatten() {
            let Some(reason) = &edit.stop_reason else { continue };
            let Some(Key::Content(layer)) = Key::decode(&edit.item.key) else { continue };
            let [before, after] = self.contents(edit)?;
            for flag in edited_parts([before.as_ref(), after.as_ref()]) {
                found.push(GuardrailStop {
                    layer: layer.clone(),
                    flag: flag.name.into(),
                    reason: reason.clone(),
                    revision: edit.revision,
                });
            }
        }
        Ok(found)
    }

    /// Whether the latest edit of a path of a layer was made by hand, or was scheduled for a later
    /// time than a waiting change. The steps of forecasts do not count, nor do edits that a revert
    /// restores.
    pub fn is_last_written_out_of_turn(
        &self,
        waiting: &WaitingChange,
        layer: &Bytes,
        path: &Pointer,
    ) -> bool {
        let latest =
            self.of_path(layer, path).find(|edit| !self.is_ignored_by(waiting, edit, path));
        latest.is_some_and(|it| {
            let earlier = ChangeSet::WHEN_APPROVED + 1..=waiting.set.not_before_ms;
            !earlier.contains(&it.not_before_ms)
                && !it.change.is_of_forecast()
                && it.at_ms >= self.restored_before_ms
        })
    }

    /// Whether an edit that a waiting change may not replace has removed a path of a layer.
    pub fn have_removed(&self, waiting: &WaitingChange, layer: &Bytes, path: &Pointer) -> bool {
        self.of_path(layer, path).filter(|edit| !edit.yields_to(waiting)).any(|edit| {
            let has_path = |content: Option<Value>| content.is_some_and(|it| it.at(path).is_some());
            self.contents(edit).is_ok_and(|sides| sides.map(has_path) == [true, false])
        })
    }

    /// An edit that has changed nothing for any reader does not block a schedule. It still ends a
    /// rollout, whose instances have another value.
    fn is_ignored_by(&self, waiting: &WaitingChange, edit: &LaterEdit, path: &Pointer) -> bool {
        let rollout = Key::Rollout(waiting.set.id.clone());
        waiting.set.not_before_ms != 0
            && RowReader::of(self.view).get(&rollout).is_ok_and(|row| row.is_none())
            && self.only_repeats_inherited(edit, path).unwrap_or(false)
    }

    /// Whether an edit of a path has only added or removed values that the layer inherited anyway.
    fn only_repeats_inherited(&self, edit: &LaterEdit, path: &Pointer) -> Result<bool, Rejection> {
        // What other layers inherit differs between their readers.
        let Some(Key::Content(
            layer @ Layer {
                application: Some(_),
                place: Place::Defaults | Place::Environment(_),
                ..
            },
        )) = Key::decode(&edit.item.key)
        else {
            return Ok(false);
        };

        let [before, after] = self.contents(edit)?;
        let mut leaves = diff(before.as_ref(), after.as_ref());
        leaves.retain(|it| path.is_prefix_of(&it.pointer) || it.pointer.is_prefix_of(path));
        // An empty object is a leaf, but the layer inherits its members.
        let value = |side: Option<Value>| side.filter(|it| *it != Value::empty());
        let mut repeated = vec![];
        for Difference { pointer, before, after } in leaves {
            match (value(before), value(after)) {
                (None, None) => {}
                (Some(_), Some(_)) => return Ok(false),
                (Some(own), None) | (None, Some(own)) => repeated.push((pointer, own)),
            }
        }

        let reader = RowReader::of(self.view);
        let then = Layered::then(&Draft::over(&reader), &layer, None, edit.revision - 1)?;
        Ok(repeated.iter().all(|(pointer, own)| then.inherited(pointer) == Some(own)))
    }

    /// The values of a layer before and after an edit.
    fn contents(&self, edit: &LaterEdit) -> Result<[Option<Value>; 2], Rejection> {
        let item = layer_states::load_item(self.view, &edit.item)?;
        Ok([&item.before, &item.after].map(|state| Value::decode(state.as_ref()?).ok()))
    }

    /// The edits of a path of a layer, latest first.
    fn of_path<'e>(
        &'e self,
        layer: &Bytes,
        path: &'e Pointer,
    ) -> impl Iterator<Item = &'e LaterEdit> + use<'e, 'v> {
        let has_changed = |edit: &&LaterEdit| {
            let Ok([before, after]) = self.contents(edit) else { return true };
            let at = |content: &Option<Value>| content.as_ref().and_then(|it| it.at(path)).cloned();
            // Or something above the path was removed.
            at(&before) != at(&after) || !has_same_parents(before.as_ref(), after.as_ref(), path)
        };
        self.edits.get(layer).into_iter().flatten().filter(has_changed)
    }

    /// The conflict with the latest edit of a path of a layer.
    pub fn conflict(&self, key: &Key, path: &Pointer, expected: Revision) -> ConfigRejection {
        let latest = self.of_path(&key.encode(), path).next();
        ConfigRejection::Conflict {
            what: match path.steps() {
                [] => key.to_string(),
                _ => format!("{:?} of {key}", path.to_string()),
            },
            expected,
            found: latest.map_or(expected, |edit| edit.revision),
            who: latest.map_or_else(|| "somebody".into(), |edit| Actor::parse(&edit.author).name()),
        }
    }
}
