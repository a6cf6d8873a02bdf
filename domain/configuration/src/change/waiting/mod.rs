//! Applying and proposing again what waited, on rows that others have changed meanwhile.
//!
//! A waiting change has the revisions of the rows that it edits. If all are still the present ones, its edits are applied as they
//! are. Otherwise they are applied to the rows of that time, and what they changed there is repeated on the present rows
//! ([`reapply`]). Only another edit of the same path is a conflict. Rules of flags are repeated one by one
//! ([`rule_intention`]).
//!
//! The earlier rows come from the history of configuration, so that changes which were stored by earlier versions profit, too.
//! Without that history, a changed row is a conflict.
//!
//! | module | content |
//! |---|---|
//! | `later_edits` | the edits of some rows since the proposal |
//! | `reapply`, [`layer_files`] | repeating an edit on other content; the same for the order and the file of a layer |
//! | `named_list`, `rule_intention` | the same for single rules of flags |
//! | `moved_elements`, `copied_lists` | paths into a list whose elements have moved; copies of a list that has changed |
//! | `later_switch`, [`guardrail_stops`] | the conflicts with a later kill switch, and with a variant that a guardrail has stopped |
//! | `overdue_steps` | scheduled steps of one value that are due together |
//! | [`planned_revert`] | the end of a temporary change that names its start |
//! | [`handover`] | due changes that readers get together, such as an end and the next start |
//! | `scheduled_end`, [`scheduled_file`] | an end that states values; a scheduled file, which can be such an end |
//! | [`timeline`] | what the scheduled changes of a layer will do to one another's values |
//! | [`uncovered_values`] | edits that reach an environment only when a sale ends there |
//! | [`review`] | comments, and reasons for declining a change |
//! | [`problems`] | why a change cannot take effect |

mod copied_lists;
pub mod guardrail_stops;
pub mod handover;
pub(super) mod later_edits;
pub(super) mod later_switch;
pub mod layer_files;
pub(super) mod moved_elements;
pub(super) mod named_list;
pub(super) mod overdue_steps;
pub mod planned_revert;
pub mod problems;
pub(super) mod reapply;
pub mod review;
pub(super) mod rule_intention;
pub(super) mod scheduled_end;
pub mod scheduled_file;
pub mod timeline;
pub mod uncovered_values;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use self::later_edits::LaterEdits;
use self::layer_files::reapply_content;
use self::named_list::Repeated;
use self::reapply::SamePath;
use self::rule_intention::RuleIntention;
use crate::change::description::diff::{by_element, diff};
use crate::change::draft::{
    apply_each, apply_edits, complete, conflict, secret, set, set_layer, set_path,
};
use crate::change::impact::touched::Touched;
use crate::change::permissions::reauthorization;
use crate::change::set::schema::SchemaEdit;
use crate::change::set::{ChangeSet, Edit};
use crate::change::{WaitingChange, switches};
use crate::key::{Key, RowKind};
use crate::layer::{Layer, Place};
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{ApplicationState, EnvironmentState, Row, RowState, WriteStamp};
use crate::source::Content;
use crate::value::Value;

/// Applies a waiting change to the present rows.
pub(super) fn apply(
    draft: &mut Draft<'_, '_>,
    waiting: &WaitingChange,
    same_path: SamePath,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    draft.not_before_ms = waiting.set.not_before_ms;
    draft.proposed_ms = Some(waiting.at_ms);
    if planned_revert::start_of(waiting).is_some() {
        return planned_revert::apply(draft, waiting, same_path, now);
    }
    let moved = MovedRows::of(draft.stored(), waiting)?;

    // A plan shows what a rebase would do, and not an edit of the element that has the index now.
    let moves = |edit: &Edit| {
        let mut followed = edit.clone();
        moved.follow_element(&mut followed).is_ok() && followed != *edit
    };
    if same_path == SamePath::IsReplaced
        && !moved.rows.is_empty()
        && waiting.set.edits.iter().any(moves)
        && let Ok(set) = rebased(draft.stored(), waiting)
    {
        return apply_edits(draft, &set.edits, now);
    }

    repeat_edits(draft, waiting, &moved, same_path, now)?;
    repeat_rules(draft, waiting, &moved, same_path, now)?;
    match same_path {
        SamePath::Conflicts => {
            check_removed_flags(draft.stored(), waiting)?;
            copied_lists::check(draft.stored(), waiting)?;
            later_switch::check(draft, waiting)
        }
        SamePath::IsReplaced => Ok(()),
    }
}

/// Fails with a conflict if a scheduled change edits a flag that was removed after its proposal. A
/// new flag of that name is another feature, which the change must not release.
fn check_removed_flags(reader: &RowReader<'_>, waiting: &WaitingChange) -> Result<(), Rejection> {
    let edits = &waiting.set.edits;
    if waiting.set.not_before_ms == 0 || edits.iter().all(|edit| edit.flag_layer().is_none()) {
        return Ok(());
    }
    let Some(row) = reader.get(&Key::Waiting(waiting.set.id.clone()))? else { return Ok(()) };
    let proposed = reauthorization::acted_at(&row, &waiting.author);

    // The definition of a flag is in the defaults, so its removal edits another layer than the change.
    let (mut flags, mut since) = (BTreeSet::new(), BTreeMap::new());
    for value in Touched::of_edits(&RowReader::of(reader.view()), edits).values {
        let defaults = Key::Content(Layer { place: Place::Defaults, ..value.layer.clone() });
        if value.flag().is_some()
            && !value.switches_off()
            && reader.get(&defaults)?.is_some_and(|held| held.revision > proposed)
        {
            since.insert(defaults.encode(), proposed);
            flags.insert((defaults.encode(), value.path.first_steps(2)));
        }
    }

    let later = LaterEdits::of(reader, &since)?;
    match flags.iter().find(|(layer, flag)| later.have_removed(waiting, layer, flag)) {
        Some((layer, flag)) => Err(later.conflict(&decode(layer)?, flag, proposed).into()),
        None => Ok(()),
    }
}

/// Repeats the intentions for rules that others have changed, and returns the resulting lists.
fn repeat_rules<'w>(
    draft: &mut Draft<'_, '_>,
    waiting: &'w WaitingChange,
    moved: &MovedRows<'_>,
    same_path: SamePath,
    now: &WriteStamp,
) -> Result<Vec<(&'w RuleIntention, Vec<Value>)>, Rejection> {
    let mut lists = vec![];
    for intention in &waiting.intentions {
        let Some(Repeated { entries: rules, replaces }) = intention.repeat(draft)? else {
            continue;
        };
        let (key, at) = (Key::Content(intention.layer.clone()), intention.pointer());
        let bytes = key.encode();
        // Replacing a rule of a lower layer is what a layer is for.
        let stored = draft.stored().get(&key)?.map(|held| held.content()).transpose()?;
        let is_own = stored.is_some_and(|content| content.at(&at).is_some());
        if replaces
            && same_path == SamePath::Conflicts
            && let Some(row) = moved.rows.get(&bytes)
            && (is_own || row.had(&at)?)
            && !moved.later.yield_to(waiting, &bytes, &at)
        {
            return Err(moved.later.conflict(&key, &at, row.base).into());
        }
        set_path(draft, &intention.layer, &at, &Value::List(rules.clone()), now)?;
        lists.push((intention, rules));
    }
    Ok(lists)
}

/// Repeats the edits, with the lists of rules as they were proposed.
fn repeat_edits(
    draft: &mut Draft<'_, '_>,
    waiting: &WaitingChange,
    moved: &MovedRows<'_>,
    same_path: SamePath,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    if moved.rows.is_empty()
        || waiting.set.prepared().is_some()
        || still_reverts(draft.stored(), waiting)
    {
        return apply_edits(draft, &waiting.set.edits, now);
    }
    draft.is_revert = crate::change::draft::revert::is_revert(&waiting.set.edits);
    draft.is_stop = crate::change::switches::kill_switch::are_switches(&waiting.set.edits);
    let repetition = Repetition::of(draft.stored(), moved, waiting, now)?;
    let changed = repetition.proposed.changed().map(|(bytes, _)| Ok((decode(bytes)?, bytes)));
    let changed: Vec<(Key, &Bytes)> = changed.collect::<Result<_, ConfigRejection>>()?;
    // Documents can refer to secrets of the same change, so these come first.
    let (secrets, others): (Vec<_>, Vec<_>) =
        changed.into_iter().partition(|(key, _)| matches!(key, Key::Secret(_)));
    for (key, bytes) in secrets.into_iter().chain(others) {
        repetition.row(draft, &key, bytes, same_path, now)?;
    }
    for write in waiting.set.prepared_parts() {
        write.edit(draft, now)?;
    }
    complete(draft, &waiting.set.edits, now)
}

/// Whether a change consists of reverts that fit the present rows. A revert keeps the edits of
/// others by itself, also those of single rules.
fn still_reverts(reader: &RowReader<'_>, waiting: &WaitingChange) -> bool {
    let edits = &waiting.set.edits;
    edits.iter().all(|edit| matches!(edit, Edit::Revert { .. }))
        && apply_each(&mut Draft::over(reader), edits, &waiting.stamp()).is_ok()
}

/// A waiting change for the present configuration. Content that replaces a layer keeps what others have added meanwhile. Where
/// both changed the same path, the change replaces the value: its author asks for new approvals.
pub(super) fn rebased(
    reader: &RowReader<'_>,
    waiting: &WaitingChange,
) -> Result<ChangeSet, Rejection> {
    if planned_revert::start_of(waiting).is_some() {
        return planned_revert::rebased(reader, waiting);
    }
    let moved = MovedRows::of(reader, waiting)?;
    let mut set = waiting.set.clone();
    for edit in &mut set.edits {
        moved.follow_element(edit)?;
        let Some((key, base)) = base_of(edit) else {
            continue;
        };
        let present = reader.get(&key)?;
        if base.is_some() {
            *base = Some(present.as_ref().map_or(0, |held| held.revision));
        }
        let row = moved.rows.get(&key.encode());
        if let (
            Edit::SetContent { layer, content, source, .. },
            Some(MovedRow { was: Some(was), .. }),
        ) = (edit, row)
        {
            let was = content_of(was.as_ref())?;
            let held = was.as_ref().and_then(|was| was.source.as_ref());
            let written = source.clone().map(|source| source.replacing(held));
            let after =
                Content { value: content.clone(), source: written.or_else(|| held.cloned()) };
            let present = content_of(present.as_ref().map(|held| &held.row.state))?;
            let file = [was.as_ref(), Some(&after)];
            let named =
                scheduled_file::restated_paths(reader, &moved.later, waiting, layer, file, 0)?;

            let (mut after, mut named) = (after, named);
            let followed = moved.follow_file(layer, was.as_ref(), &mut after.value, &mut named)?;

            // A parent that is no object any more: the change replaces the whole layer, as its plan shows.
            let sides = [was.as_ref(), Some(&after), present.as_ref()];
            if let Ok(Some(mut merged)) =
                reapply_content(sides, &named, &|_| false, SamePath::IsReplaced)
            {
                for (path, value) in followed {
                    put(&mut merged.value, &path, value);
                }
                let merged = merged.fitted();
                (*content, *source) = (merged.value, merged.source);
            }
        }
    }
    if !waiting.intentions.is_empty() {
        let (mut draft, now) = (Draft::over(reader), waiting.stamp());
        repeat_edits(&mut draft, waiting, &moved, SamePath::IsReplaced, &now)?;
        for (intention, rules) in
            repeat_rules(&mut draft, waiting, &moved, SamePath::IsReplaced, &now)?
        {
            intention.write_into(reader, &mut set.edits, rules)?;
        }
    }
    Ok(set)
}

/// Descriptions of the paths that others have changed since a change was proposed, one for each row.
pub(crate) fn conflicts(
    reader: &RowReader<'_>,
    waiting: &WaitingChange,
) -> Result<Vec<String>, Rejection> {
    let outdated = waiting.set.prepared_parts().filter_map(|it| it.check(reader.view()).err());
    let outdated: Vec<String> = outdated.map(|why| why.to_string()).collect();
    if !outdated.is_empty() || waiting.set.prepared().is_some() {
        return Ok(outdated);
    }
    if planned_revert::start_of(waiting).is_some() {
        let applied =
            apply(&mut Draft::over(reader), waiting, SamePath::Conflicts, &waiting.stamp());
        return Ok(Vec::from_iter(applied.err().map(|rejection| rejection.to_string())));
    }

    let moved = MovedRows::of(reader, waiting)?;
    let (now, mut found) = (waiting.stamp(), vec![]);
    let has_moved = !moved.rows.is_empty() && !still_reverts(reader, waiting);
    if has_moved {
        let repetition = Repetition::of(reader, &moved, waiting, &now)?;
        for bytes in moved.rows.keys() {
            let mut draft = Draft::over(reader);
            match repetition.row(&mut draft, &decode(bytes)?, bytes, SamePath::Conflicts, &now) {
                Err(rejection) if rejection.feature::<ConfigRejection>().is_some() => {
                    found.push(rejection.to_string());
                }
                result => result?,
            }
        }
    }

    found.extend(copied_lists::check(reader, waiting).err().map(|conflict| conflict.to_string()));

    // Conflicts of rules and of stops appear only in the result.
    let can_lift_switch = waiting.set.edits.iter().any(|edit| {
        switches::named_by(edit).is_some()
            || edit.flag_layer().is_some()
            || waiting.set.not_before_ms != 0 && matches!(edit, Edit::Revert { .. })
    });
    if found.is_empty()
        && (can_lift_switch || has_moved && !waiting.intentions.is_empty())
        && let Err(rejection) = apply(&mut Draft::over(reader), waiting, SamePath::Conflicts, &now)
        && matches!(rejection.feature(), Some(ConfigRejection::Conflict { .. }))
    {
        found.push(rejection.to_string());
    }
    Ok(found)
}

/// The values that a layer had when a change was proposed. For a layer whose revision the change
/// has not noted, these are the present ones.
pub(super) fn content_at_proposal(
    reader: &RowReader<'_>,
    waiting: &WaitingChange,
    layer: &Key,
) -> Result<Option<Value>, Rejection> {
    let state = match MovedRows::of(reader, waiting)?.rows.remove(&layer.encode()) {
        Some(row) => row.was.flatten(),
        None => reader.get(layer)?.map(|held| held.row.state.clone()),
    };
    Ok(content_of(state.as_ref())?.map(|content| content.value))
}

/// The rows that were changed since a change was proposed, and that it edits.
struct MovedRows<'v> {
    rows: BTreeMap<Bytes, MovedRow>,
    later: LaterEdits<'v>,
}

struct MovedRow {
    /// The revision of the row when the change was proposed.
    base: Revision,
    /// The state at that revision, `Some(None)` if there was no row. `None`: the history does not go back that far.
    was: Option<Option<Bytes>>,
}

impl MovedRow {
    /// Whether the layer had a value at a path when the change was proposed.
    fn had(&self, at: &Pointer) -> Result<bool, ConfigRejection> {
        let content = content_of(self.was.as_ref().and_then(Option::as_ref))?;
        Ok(content.is_some_and(|content| content.value.at(at).is_some()))
    }
}

impl<'v> MovedRows<'v> {
    fn of(reader: &RowReader<'v>, waiting: &WaitingChange) -> Result<Self, Rejection> {
        let mut bases: BTreeMap<Bytes, Revision> = BTreeMap::new();
        for edit in &waiting.set.edits {
            if let Some((key, Some(base))) = base_of(&mut edit.clone()) {
                bases.insert(key.encode(), *base);
            }
        }
        bases.extend(waiting.bases.iter().cloned());
        // Two stops do not conflict, and `later_switch` protects a stop from being lifted.
        if !crate::change::draft::revert::is_revert(&waiting.set.edits) {
            bases.retain(|key, _| RowKind::of(key) != Some(RowKind::Switch));
        }
        let mut moved = BTreeMap::new();
        for (bytes, base) in bases {
            let key = decode(&bytes)?;
            if reader.get(&key)?.map_or(0, |held| held.revision) != base {
                moved.insert(bytes, base);
            }
        }
        let mut later = LaterEdits::of(reader, &moved)?;
        if !moved.is_empty() {
            later.restored_before_ms = planned_revert::restored_before_ms(reader, waiting)?;
        }
        let mut rows = BTreeMap::new();
        for (bytes, base) in moved {
            let was = later.state_at(&bytes, base)?;
            rows.insert(bytes, MovedRow { base, was });
        }
        Ok(Self { rows, later })
    }

    /// The present path of a value, if its element has moved.
    fn follow(&self, layer: &Layer, path: &Pointer) -> Result<Option<Pointer>, ConfigRejection> {
        let lost =
            |_| ConfigRejection::ElementLost { path: path.to_string(), layer: layer.to_string() };
        Ok(self.later.follow(layer, path, 0).map_err(lost)?.map(|(followed, _)| followed))
    }

    /// Points an edit at the present index of its element.
    fn follow_element(&self, edit: &mut Edit) -> Result<(), ConfigRejection> {
        if let Edit::SetPath { layer, pointer, .. } | Edit::UnsetPath { layer, pointer } = edit
            && let Some(followed) = self.follow(layer, pointer)?
        {
            *pointer = followed;
        }
        Ok(())
    }

    /// Takes the values whose elements have moved out of a file and its `named` paths. Returns
    /// them with their present paths.
    fn follow_file(
        &self,
        layer: &Layer,
        before: Option<&Content>,
        file: &mut Value,
        named: &mut Vec<Pointer>,
    ) -> Result<Vec<(Pointer, Option<Value>)>, ConfigRejection> {
        let before = before.map(|it| &it.value);
        let differences = diff(before, Some(file)).into_iter().flat_map(by_element);
        let paths: BTreeSet<Pointer> =
            differences.map(|it| it.pointer).chain(named.clone()).collect();

        let mut followed = vec![];
        for path in paths {
            let Some(present) = self.follow(layer, &path)? else { continue };
            followed.push((present, file.at(&path).cloned()));
            put(file, &path, before.and_then(|it| it.at(&path)).cloned());
            named.retain(|other| *other != path);
        }
        Ok(followed)
    }
}

/// Sets or removes the value at a path.
fn put(content: &mut Value, path: &Pointer, value: Option<Value>) {
    match value {
        Some(value) => content.set_at(path, value),
        None => content.remove_at(path),
    };
}

/// What a change did to the rows for which it was proposed, to be repeated on the present ones.
struct Repetition<'m, 's, 'v> {
    moved: &'m MovedRows<'m>,
    waiting: &'m WaitingChange,
    edits: Vec<Edit>,
    /// The rows of that time with the edits.
    proposed: Draft<'s, 'v>,
}

impl<'m, 's, 'v> Repetition<'m, 's, 'v> {
    fn of(
        reader: &'s RowReader<'v>,
        moved: &'m MovedRows<'m>,
        waiting: &'m WaitingChange,
        now: &WriteStamp,
    ) -> Result<Self, Rejection> {
        let edits: Vec<Edit> = waiting.set.edits.iter().cloned().map(without_base).collect();
        let mut proposed = Draft::over(reader);
        proposed.not_before_ms = waiting.set.not_before_ms;
        for (bytes, row) in &moved.rows {
            if let Some(was) = &row.was {
                let row = was.clone().map(|state| Row::new(state, vec![now.clone()]));
                proposed.set(&decode(bytes)?, row);
            }
        }
        apply_each(&mut proposed, &edits, now)?;
        Ok(Self { moved, waiting, edits, proposed })
    }

    /// Repeats the change of one row.
    fn row(
        &self,
        draft: &mut Draft<'_, '_>,
        key: &Key,
        bytes: &Bytes,
        same_path: SamePath,
        now: &WriteStamp,
    ) -> Result<(), Rejection> {
        // It follows from the content.
        if matches!(key, Key::Reference { .. } | Key::PastSteps(_)) {
            return Ok(());
        }
        let wanted = self.proposed.get(key)?.map(|held| held.row.state.clone());
        let held = draft.get(key)?;
        let present = held.as_ref().map(|held| held.row.state.clone());
        let is_replaced = same_path == SamePath::IsReplaced;
        let (was, base) = match self.moved.rows.get(bytes) {
            // Nobody else has changed the row.
            None => return replace(draft, key, wanted, now),
            Some(_) if wanted == present => return Ok(()),
            Some(MovedRow { was: None, .. }) if is_replaced => {
                return replace(draft, key, wanted, now);
            }
            Some(MovedRow { was: None, base }) => {
                return Err(conflict(key.to_string(), *base, held.as_ref()).into());
            }
            Some(MovedRow { was: Some(was), base }) => (was.as_ref(), *base),
        };
        match key {
            Key::Content(layer) => {
                let sides =
                    [content_of(was)?, content_of(wanted.as_ref())?, content_of(present.as_ref())?];
                let sides = sides.each_ref().map(Option::as_ref);
                let result = self.content(draft, layer, sides, base, same_path, now)?;
                set_layer(draft, layer, result, now)
            }
            Key::Secret(name) if secret::has_same_current(was, present.as_ref())? => {
                // Only its other versions or its labels have changed.
                secret::repeat(draft, &self.edits, name, now)
            }
            _ if wanted.as_ref() == was => Ok(()),
            _ => match repeat_state(key, was, wanted.as_ref(), present.as_ref())? {
                Some(state) => set(draft, key, state, now),
                None if is_replaced => set(draft, key, wanted, now),
                None => Err(conflict(key.to_string(), base, held.as_ref()).into()),
            },
        }
    }

    /// Repeats the edits of a layer that others have changed since the revision `base`. `sides` are
    /// its content at that revision, the proposed content and the present one.
    fn content(
        &self,
        draft: &Draft<'_, '_>,
        layer: &Layer,
        sides: [Option<&Content>; 3],
        base: Revision,
        same_path: SamePath,
        now: &WriteStamp,
    ) -> Result<Option<Content>, Rejection> {
        let key = &Key::Content(layer.clone());
        let (bytes, is_replaced) = (&key.encode(), same_path == SamePath::IsReplaced);

        // `repeat_rules` finds the conflicts in these lists.
        let intentions = self.waiting.intentions.iter().filter(|it| it.layer == *layer);
        let rules: Vec<Pointer> = intentions.map(RuleIntention::pointer).collect();
        let named = self.edits.iter().filter_map(|edit| named_path(edit, layer));

        let scheduled = scheduled_paths(&self.waiting.set)
            .filter(|(of, path, _)| *of == layer && !path.steps().is_empty());
        let mut scheduled: Vec<Pointer> = scheduled.map(|(_, path, _)| path).collect();
        let mut named: Vec<Pointer> = named.chain(rules.iter().cloned()).collect();
        let (reader, later) = (draft.stored(), &self.moved.later);
        let file = [sides[0], sides[1]];
        let restated =
            scheduled_file::restated_paths(reader, later, self.waiting, layer, file, now.at_ms)?;
        named.extend(restated.iter().cloned());
        scheduled.extend(restated);
        for path in named.iter().filter(|_| !is_replaced) {
            if let Some((_, conflict)) = self.moved.later.follow(layer, path, base)? {
                return Err(conflict.into());
            }
        }

        let is_overruled = |path: &&Pointer| {
            let [was, wanted, found] = sides.map(|side| side?.value.at(path));
            was == wanted
                && found != wanted
                && !self.moved.later.may_be_undone(self.waiting, layer, path)
        };
        let overruled = scheduled.iter().find(is_overruled);
        if let Some(path) = overruled.cloned().or_else(|| self.taken_back(layer, sides))
            && !is_replaced
        {
            return Err(self.moved.later.conflict(key, &path, base).into());
        }

        let is_next_step = |path: &Pointer| {
            rules.contains(path) || self.moved.later.yield_to(self.waiting, bytes, path)
        };
        let result = reapply_content(sides, &named, &is_next_step, same_path);
        Ok(result.map_err(|path| self.moved.later.conflict(key, &path, base))?)
    }

    /// A path of a scheduled change that a person or a later step has set to its old value again.
    /// The values show no conflict, so an overdue change would follow that write within seconds.
    fn taken_back(&self, layer: &Layer, sides: [Option<&Content>; 3]) -> Option<Pointer> {
        self.waiting.set.scheduled_ms()?;
        let [before, after, present] = sides.map(|side| Some(&side?.value));
        let of_switches = self.edits.iter().filter(|edit| switches::named_by(edit).is_some());
        let switches: Vec<Pointer> = of_switches.filter_map(|it| named_path(it, layer)).collect();

        let key = Key::Content(layer.clone()).encode();
        diff(before, after).into_iter().map(|difference| difference.pointer).find(|path| {
            !switches.contains(path)
                && before.and_then(|it| it.at(path)) == present.and_then(|it| it.at(path))
                && self.moved.later.is_last_written_out_of_turn(self.waiting, &key, path)
        })
    }
}

/// Gives a row the state that the change wants.
fn replace(
    draft: &mut Draft<'_, '_>,
    key: &Key,
    wanted: Option<Bytes>,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    match key {
        Key::Content(layer) => set_layer(draft, layer, content_of(wanted.as_ref())?, now),
        _ => set(draft, key, wanted, now),
    }
}

/// Repeats an edit of a row that is no content. Environments and applications are merged field by field. `None` if others have
/// changed the same.
pub(super) fn repeat_state(
    key: &Key,
    before: Option<&Bytes>,
    after: Option<&Bytes>,
    present: Option<&Bytes>,
) -> Result<Option<Option<Bytes>>, Rejection> {
    if present == before || present == after {
        return Ok(Some(after.cloned()));
    }

    // The remnant of a stop follows the layers, so a change of it is no conflict.
    if let Key::Switch(_) = key {
        if crate::stop::are_one_stop([before, after]) {
            return Ok(Some(present.cloned()));
        }
        return Ok(crate::stop::are_one_stop([before, present]).then(|| after.cloned()));
    }

    let (Some(before), Some(after), Some(present)) = (before, after, present) else {
        return Ok(None);
    };
    let merged = match key {
        Key::Environment(_) => {
            let [before, after, present] =
                decode_all::<EnvironmentState>([before, after, present])?;
            repeat_environment(&before, after, present).map(|state| state.encode())
        }
        Key::Application(_) => {
            let [before, after, present] =
                decode_all::<ApplicationState>([before, after, present])?;
            repeat_application(&before, after, present).map(|state| state.encode())
        }
        _ => None,
    };
    Ok(merged.map(Some))
}

fn repeat_environment(
    before: &EnvironmentState,
    after: EnvironmentState,
    present: EnvironmentState,
) -> Option<EnvironmentState> {
    Some(EnvironmentState {
        parent: field(&before.parent, after.parent, present.parent)?,
        profiles: field(&before.profiles, after.profiles, present.profiles)?,
        approvals: field(&before.approvals, after.approvals, present.approvals)?,
        description: field(&before.description, after.description, present.description)?,
    })
}

fn repeat_application(
    before: &ApplicationState,
    after: ApplicationState,
    present: ApplicationState,
) -> Option<ApplicationState> {
    Some(ApplicationState {
        profiles: field(&before.profiles, after.profiles, present.profiles)?,
        description: field(&before.description, after.description, present.description)?,
    })
}

/// The value of a field after both edits; `None` if they differ.
fn field<T: PartialEq>(before: &T, after: T, present: T) -> Option<T> {
    if after == *before {
        return Some(present);
    }
    (present == *before || present == after).then_some(after)
}

fn decode_all<S: RowState>(states: [&Bytes; 3]) -> Result<[S; 3], ConfigRejection> {
    let [before, after, present] = states.map(|state| S::decode(state));
    Ok([before?, after?, present?])
}

fn decode(key: &Bytes) -> Result<Key, ConfigRejection> {
    Key::decode(key).ok_or(ConfigRejection::Unreadable { what: "a key" })
}

/// Decodes the state of a layer.
pub(super) fn content_of(state: Option<&Bytes>) -> Result<Option<Content>, ConfigRejection> {
    state.map(|state| Content::decode(state)).transpose()
}

/// The path that an edit of this layer names.
fn named_path(edit: &Edit, of: &Layer) -> Option<Pointer> {
    match edit {
        Edit::SetPath { layer, pointer, .. } | Edit::UnsetPath { layer, pointer }
            if layer == of =>
        {
            Some(pointer.clone())
        }
        _ => None,
    }
}

/// The paths that a scheduled change names, with their new values. Switches of flags have their own rules.
/// A file names its whole layer, unless it is an edit of a certain revision.
pub(super) fn scheduled_paths(
    set: &ChangeSet,
) -> impl Iterator<Item = (&Layer, Pointer, Option<&Value>)> {
    let edits = set.edits.iter().filter(|_| set.scheduled_ms().is_some());
    edits.filter(|edit| switches::named_by(edit).is_none()).filter_map(|edit| match edit {
        Edit::SetPath { layer, pointer, value } => Some((layer, pointer.clone(), Some(value))),
        Edit::UnsetPath { layer, pointer } => Some((layer, pointer.clone(), None)),
        Edit::SetContent { layer, content, base: None, .. } if edit.flag_layer().is_none() => {
            Some((layer, Pointer::root(), Some(content)))
        }
        _ => None,
    })
}

/// The row whose revision an edit can require, with that revision.
fn base_of(edit: &mut Edit) -> Option<(Key, &mut Option<Revision>)> {
    Some(match edit {
        Edit::SetContent { layer, base, .. } | Edit::RemoveContent { layer, base } => {
            (Key::Content(layer.clone()), base)
        }
        Edit::SetEnvironment { name, base, .. } => (Key::Environment(name.clone()), base),
        Edit::SetApplication { name, base, .. } => (Key::Application(name.clone()), base),
        Edit::Schema(SchemaEdit::Put { name, base, .. }) => (Key::Schema(name.clone()), base),
        Edit::Schema(SchemaEdit::Bind { layer, base, .. }) => (Key::Binding(layer.clone()), base),
        _ => return None,
    })
}

/// An edit without a required revision: it was checked when the change was proposed.
fn without_base(mut edit: Edit) -> Edit {
    if let Some((_, base)) = base_of(&mut edit) {
        *base = None;
    }
    edit
}
