//! The edits that name the switch of a flag. They make and lift [stops](crate::stop).
//!
//! | edit of `/flags/NAME/enabled` or `killed` | stops | the layer |
//! |---|---|---|
//! | set to "off" | a new one, also if the flag is off already | unchanged |
//! | set to anything else | its own is lifted; lower ones spare the layer | gets the value |
//! | unset | its own is lifted; lower ones cover the layer | loses the value |
//!
//! They are recognised here, and not by a kind of edit, because released clients send nothing else.
//! Below the level [`FLAG_STOPS`](level::FLAG_STOPS), they only edit the layer.
//!
//! | module | content |
//! |---|---|
//! | `kill_switch` | changes that only turn flags off, and who may make them |
//! | `layer_order` | the layers that can override a kill switch |
//! | `kept_variants` | the variant that a flag keeps while it is off |
//! | `needless_stop` | kill switches of flags that are off already |
//! | `rollback_stops`, `renamed_stops` | the kill switches that a rollback repeats, also under the earlier name of a flag |
//! | [`exported_stops`] | the values that have the same effect in an export |
//! | [`earlier_switches`] | the flags that were turned off before the cluster recorded kill switches |

pub mod earlier_switches;
pub mod exported_stops;
pub(super) mod kept_variants;
pub(crate) mod kill_switch;
pub(super) mod layer_order;
pub(super) mod needless_stop;
pub(super) mod renamed_stops;
pub(super) mod rollback_stops;

use std::collections::BTreeSet;

use meridian_core::level;
use meridian_core::rejection::Rejection;

use self::layer_order::{may_override, share_readers};
use crate::change::draft::{self, inherited_lists};
use crate::change::history::past_state::{self, PastState};
use crate::change::plan::read_waiting;
use crate::change::set::{ChangeSet, Edit};
use crate::key::{self, Key, RowKind};
use crate::layer::{Layer, Place, Target};
use crate::name::{Application, Environment};
use crate::paths::environment_of;
use crate::pointer::Pointer;
use crate::reader::{Draft, RowReader, Rows};
use crate::resolve::{Resolver, ancestry};
use crate::row::{ChangedRow, RowState as _, WriteStamp};
use crate::stop::overlay::part_of;
use crate::stop::remnant::Remnant;
use crate::stop::{
    Field, Position, Switch, SwitchRow, SwitchState, are_one_stop, is_same_stop, is_stop,
};
use crate::value::Value;

/// The maximum number of labelled revisions in which an unknown flag is searched.
const LABELS_MAX: usize = 50;

/// The switch that an edit names, with its value; `None` as the value if it is unset.
pub(crate) fn named_by(edit: &Edit) -> Option<(Switch, Option<&Value>)> {
    match edit {
        Edit::SetPath { layer, pointer, value } => Some((Switch::at(layer, pointer)?, Some(value))),
        Edit::UnsetPath { layer, pointer } => Some((Switch::at(layer, pointer)?, None)),
        _ => None,
    }
}

/// The layer and the flag whose whole definition an edit removes by name.
pub(crate) fn removed_by(edit: &Edit) -> Option<(&Layer, &str)> {
    let Edit::UnsetPath { pointer, .. } = edit else { return None };
    let [section, flag] = pointer.steps() else { return None };
    edit.flag_layer().filter(|_| &**section == "flags").map(|layer| (layer, &**flag))
}

/// Applies an edit to the rows of switches. Returns whether nothing remains to be done in its layer.
pub(super) fn apply(
    draft: &mut Draft<'_, '_>,
    edit: &Edit,
    now: &WriteStamp,
) -> Result<bool, Rejection> {
    if draft.level() < level::FLAG_STOPS {
        return Ok(false);
    }
    if let Some((layer, flag)) = removed_by(edit) {
        // If only stops are left of the flag, there is nothing to remove in the layer.
        let switch = Switch { layer: layer.clone(), flag: flag.into(), field: Field::Enabled };
        return Ok(!of_flag(draft, layer, flag)?.is_empty()
            && value_at(&*draft, layer, &switch.definition())?.is_none());
    }
    let Some((switch, value)) = named_by(edit) else { return Ok(false) };
    let all = SwitchRow::like(&*draft, &switch)?;
    let own = all.iter().find(|row| row.switch == switch);

    if value == Some(&switch.field.value(false)) {
        let earlier = kept_variants::inherited(draft, &switch)?;

        // The switch of a misspelt flag is rejected as an incomplete definition.
        let is_known = own.is_some() || earlier != Remnant::default();
        if !is_known
            && !is_defined(draft, &switch)?
            && !is_referred(draft, &switch)
            && !is_on_label(draft, &switch)?
        {
            return Ok(false);
        }

        let (order, position) = (next_order(draft, &all), stop(draft, &switch, &all)?);
        let remnant = kept_variants::for_new_stop(draft, &switch, earlier).encode();
        let state = SwitchState { order, position, remnant };
        return draft::set(draft, &Key::Switch(switch), Some(state.encode()), now).map(|()| true);
    }

    let lower = lower_stops(&Resolver::new(&*draft), &switch.layer, &all);
    if value.is_some() {
        let is_on = own.is_some_and(|row| row.state.position == Position::On);
        if lower.iter().any(|stop| !stop.spares(&switch.layer, &all)) {
            write(draft, &switch, Some(Position::On), &all, now)?;
        } else if !is_on {
            write(draft, &switch, None, &all, now)?;
        }
        return Ok(false);
    }

    let was_spared = lower.iter().any(|stop| stop.has_spared(&switch.layer));
    write(draft, &switch, was_spared.then_some(Position::Inherited), &all, now)?;
    match value_in(&*draft, &switch)? {
        None => Ok(own.is_some()),
        Some(_) => remove_new_layer(draft, &switch, now),
    }
}

/// Makes a stop of a switch that is off in the stored layer, for the same readers.
pub(super) fn adopt(
    draft: &mut Draft<'_, '_>,
    switch: &Switch,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Switch(switch.clone());
    if has_place(draft, switch)? && !draft.state(&key)?.is_some_and(|it: SwitchState| it.is_stop())
    {
        let order = next_order(draft, &SwitchRow::like(&*draft, switch)?);
        let state = as_stop(draft.stored(), switch, order)?;
        draft::set(draft, &key, Some(state.encode()), now)?;
    }
    Ok(())
}

/// The stop that has the effect of a switch in a layer.
pub(super) fn as_stop(
    reader: &RowReader<'_>,
    switch: &Switch,
    order: i64,
) -> Result<SwitchState, Rejection> {
    let spared = enabling_layers(reader, switch)?;
    let remnant =
        kept_variants::for_new_stop(&Draft::over(reader), switch, Remnant::default()).encode();
    Ok(SwitchState { order, position: Position::Off { spared, pause: None }, remnant })
}

/// The definition of a flag in the layer of its switch and in the lower ones, lowest first. A flag
/// can be stopped whatever state its definitions are in, so this does not fail.
pub(super) fn parts_below(draft: &Draft<'_, '_>, switch: &Switch) -> Vec<Value> {
    let lower = inherited_lists::lower_layers(draft, &switch.layer).unwrap_or_default();
    let at = switch.definition();
    let own = value_at(draft, &switch.layer, &at).unwrap_or_default();
    lower.iter().filter_map(|(_, content)| content.at(&at).cloned()).chain(own).collect()
}

/// The rows of both switches of a flag, for the application of a layer.
fn of_flag(draft: &Draft<'_, '_>, layer: &Layer, flag: &str) -> Result<Vec<SwitchRow>, Rejection> {
    let mut found = SwitchRow::all(draft, layer.application.as_ref())?;
    found.retain(|SwitchRow { switch, .. }| {
        *switch.flag == *flag
            && (layer.application.is_none() || switch.layer.application == layer.application)
    });
    Ok(found)
}

/// Ends what is left of the flags that some edits remove by name. Their remnants disappear, and their
/// stops stay. If the edits also define the name again, as those of `flag create` do, it is a new
/// flag, which begins without these stops.
pub(super) fn end_removed_flags(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
) -> Result<(), Rejection> {
    // A renaming stops the new name. Services still ask for the old one.
    let stops =
        |(switch, value): (Switch, Option<&Value>)| value == Some(&switch.field.value(false));
    let is_renaming = edits.iter().filter_map(named_by).any(stops);

    let stored = Draft::over(draft.stored());
    for (layer, flag) in edits.iter().filter_map(removed_by) {
        for row in of_flag(draft, layer, flag)? {
            let switch = &row.switch;
            if value_at(draft, layer, &switch.definition().child("variants"))?.is_some() {
                if is_of_earlier_flag(&stored, layer, &row)? {
                    draft.set(&Key::Switch(switch.clone()), None);
                }
            } else if !is_renaming
                && !row.state.remnant.is_empty()
                && has_place(draft, switch)?
                && parts_below(draft, switch).is_empty()
            {
                kept_variants::replace(draft, &row, &Remnant::default());
            }
        }
    }
    Ok(())
}

/// Whether a row belongs to an earlier flag with the name of a new one in `layer`.
fn is_of_earlier_flag(
    stored: &Draft<'_, '_>,
    layer: &Layer,
    row: &SwitchRow,
) -> Result<bool, Rejection> {
    let (switch, at) = (&row.switch, row.switch.definition());
    let is_earlier = stored.state(&Key::Switch(switch.clone()))?.as_ref() == Some(&row.state);
    if !is_earlier || !share_readers(&Resolver::new(stored), layer, &switch.layer) {
        return Ok(false);
    }

    // Other environments can still have the earlier flag, if only as a remnant, and need its stop.
    if !row.state.remnant.is_empty() && may_override(&Resolver::new(stored), layer, &switch.layer) {
        return Ok(false);
    }
    let was_hidden = switch.layer == *layer && value_at(stored, layer, &at)? == Some(Value::Null);
    Ok(was_hidden || !is_defined(stored, switch)?)
}

/// The layers of flags that a draft changes.
pub(super) fn changed_layers(draft: &Draft<'_, '_>) -> BTreeSet<Layer> {
    let changed = draft.changed().filter_map(|(key, _)| match Key::decode(key)? {
        Key::Content(layer) if layer.document.as_str() == meridian_flags::DOCUMENT => Some(layer),
        _ => None,
    });
    changed.collect()
}

/// The rows that can concern some layers. Most changes have one application, and need not read all.
pub(super) fn near(
    draft: &Draft<'_, '_>,
    layers: &BTreeSet<Layer>,
) -> Result<Vec<SwitchRow>, Rejection> {
    let Some(first) = layers.first().filter(|_| draft.level() >= level::FLAG_STOPS) else {
        return Ok(vec![]);
    };
    let is_narrow = layers.iter().all(|layer| layer.application == first.application);
    SwitchRow::all(draft, first.application.as_ref().filter(|_| is_narrow))
}

/// Lets stops cover the layers that they have spared, if a file or an earlier state takes the switch
/// of such a layer away. Otherwise its pinned programs would stay on, and the next file could switch
/// the flag on for the others.
pub(super) fn end_exceptions(
    draft: &mut Draft<'_, '_>,
    edits: &[Edit],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let changed = changed_layers(draft);
    let all = near(draft, &changed)?;
    let mut spared = BTreeSet::new();
    for stop in all.iter().filter(|row| row.state.is_stop()) {
        let layers = stop.spared(&all).filter(|layer| changed.contains(layer));
        spared.extend(layers.map(|layer| Switch { layer: layer.clone(), ..stop.switch.clone() }));
    }

    for switch in spared {
        let [before, after] = [value_in(draft.stored(), &switch)?, value_in(&*draft, &switch)?];
        let is_taken =
            before.is_some() && after != before && after != Some(switch.field.value(true));
        let is_named = edits.iter().filter_map(named_by).any(|(named, _)| named == switch);
        let is_stopped = all.iter().any(|row| row.switch == switch && row.state.is_stop());
        if is_taken && !is_named && !is_stopped {
            write(draft, &switch, Some(Position::Inherited), &all, now)?;
        }
    }
    Ok(())
}

/// `flag on` sets a switch and then unsets it. A layer that only this has created must not stay.
fn remove_new_layer(
    draft: &mut Draft<'_, '_>,
    switch: &Switch,
    now: &WriteStamp,
) -> Result<bool, Rejection> {
    let key = Key::Content(switch.layer.clone());
    let content = draft.get(&key)?.map(|held| held.content()).transpose()?;
    if draft.stored().get(&key)?.is_some() || content.is_none_or(|it| it.leaf_count() > 1) {
        return Ok(false);
    }
    draft::set_content(draft, &switch.layer, None, now).map(|()| true)
}

/// The stops among `all` that a layer can override.
pub(super) fn lower_stops<'a>(
    resolver: &Resolver<'_>,
    layer: &Layer,
    all: &'a [SwitchRow],
) -> Vec<&'a SwitchRow> {
    let stops = all.iter().filter(|row| row.state.is_stop());
    stops.filter(|stop| may_override(resolver, layer, &stop.switch.layer)).collect()
}

fn value_in(rows: &dyn Rows, switch: &Switch) -> Result<Option<Value>, Rejection> {
    value_at(rows, &switch.layer, &switch.pointer())
}

pub(super) fn value_at(
    rows: &dyn Rows,
    layer: &Layer,
    at: &Pointer,
) -> Result<Option<Value>, Rejection> {
    let held = rows.get(&Key::Content(layer.clone()))?;
    let content = held.map(|held| held.content()).transpose()?;
    Ok(content.and_then(|content| content.at(at).cloned()))
}

/// The position of a new stop.
fn stop(draft: &Draft<'_, '_>, switch: &Switch, all: &[SwitchRow]) -> Result<Position, Rejection> {
    // A stop switches nothing on: a layer that is covered now is not spared.
    let (resolver, mut spared) = (Resolver::new(draft), vec![]);
    for own in own_switches(draft.stored(), switch)? {
        let is_free =
            lower_stops(&resolver, &own.layer, all).iter().all(|it| it.spares(&own.layer, all));
        if is_free && value_in(draft, &own)? == Some(own.field.value(true)) {
            spared.push(own.layer);
        }
    }

    let replaced = all.iter().find(|row| row.switch == *switch);
    let unscheduled = replaced.map_or(0, |row| match row.state.position {
        Position::Off { pause, .. } => pause.unwrap_or(row.held.written_at()),
        Position::On | Position::Inherited => 0,
    });
    let is_scheduled = draft.not_before_ms > ChangeSet::WHEN_APPROVED;
    Ok(Position::Off { spared, pause: is_scheduled.then_some(unscheduled) })
}

/// The switches with which environments above the layer of `switch` enable its flag.
fn own_switches(rows: &dyn Rows, switch: &Switch) -> Result<Vec<Switch>, Rejection> {
    if switch.field == Field::Killed {
        return Ok(vec![]);
    }
    let layers = enabling_layers(rows, switch)?.into_iter();
    let environments = layers.filter(|layer| matches!(layer.place, Place::Environment(_)));
    Ok(environments.map(|layer| Switch { layer, ..switch.clone() }).collect())
}

/// The layers above that of `switch` that set it to "on".
pub(super) fn enabling_layers(rows: &dyn Rows, switch: &Switch) -> Result<Vec<Layer>, Rejection> {
    let (resolver, pointer, mut found) = (Resolver::new(rows), switch.pointer(), vec![]);
    let Layer { application, document, .. } = &switch.layer;
    for (key, held) in rows.scan(&key::layers(application.as_ref(), document))? {
        if let Key::Content(layer) = key
            && may_override(&resolver, &layer, &switch.layer)
            && held.content()?.at(&pointer) == Some(&switch.field.value(true))
        {
            found.push(layer);
        }
    }
    Ok(found)
}

/// Sets or removes the row of a switch that is no stop. `all` are the rows of its flag.
fn write(
    draft: &mut Draft<'_, '_>,
    switch: &Switch,
    position: Option<Position>,
    all: &[SwitchRow],
    now: &WriteStamp,
) -> Result<(), Rejection> {
    let key = Key::Switch(switch.clone());
    let Some(position) = position else { return draft::set(draft, &key, None, now) };

    // Unlike a stop, it is not recorded again when it is repeated.
    if let Some(held) = draft.stored().get(&key)? {
        let stored: SwitchState = held.state()?;
        let is_latest =
            all.iter().all(|row| row.switch == *switch || row.state.order < stored.order);
        if stored.position == position && is_latest {
            draft.set(&key, Some(held.row.clone()));
            return Ok(());
        }
    }
    let state = SwitchState { order: next_order(draft, all), position, remnant: "".into() };
    draft::set(draft, &key, Some(state.encode()), now)
}

/// The order of a new row. It also differs from those of lifted stops, so that the revert of such a
/// stop does not lift a later one.
pub(super) fn next_order(draft: &Draft<'_, '_>, all: &[SwitchRow]) -> i64 {
    all.iter().map(|row| row.state.order).fold(draft.stored().revision(), i64::max) + 1
}

/// Whether the flag, the application and the environment of a switch exist.
pub fn can_stop(draft: &Draft<'_, '_>, switch: &Switch) -> Result<bool, Rejection> {
    Ok(has_place(draft, switch)? && is_defined(draft, switch)?)
}

/// Whether the application and the environment of a switch exist.
pub(super) fn has_place(draft: &Draft<'_, '_>, switch: &Switch) -> Result<bool, Rejection> {
    let environment = environment_of(&Key::Switch(switch.clone())).cloned().map(Key::Environment);
    for key in environment.into_iter().chain(switch.layer.application.clone().map(Key::Application))
    {
        if draft.get(&key)?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether the programs on one of the newest labels have the flag of a switch.
pub fn is_on_label(draft: &Draft<'_, '_>, switch: &Switch) -> Result<bool, Rejection> {
    let view = draft.untracked();
    let mut revisions = past_state::labels(view)?.into_keys().rev().take(LABELS_MAX);
    Ok(revisions.any(|revision| {
        PastState::with_present_secrets(view, revision)
            .and_then(|state| is_defined(&Draft::over(&state.reader()), switch))
            .unwrap_or(false)
    }))
}

/// Whether a reference gives the readers of the layer of a switch its flag.
fn is_referred(draft: &Draft<'_, '_>, switch: &Switch) -> bool {
    let Layer { application: Some(application), document, place } = &switch.layer else {
        return false;
    };
    let flags = Resolver::new(draft).effective(application, document, &Target::of(place));
    flags.ok().flatten().is_some_and(|flags| {
        let is_text =
            |content: &Value| matches!(part_of(content, &switch.flag), Some(Value::Text(_)));
        flags.value.at(&switch.definition()).is_some()
            && flags.layers.iter().any(|it| is_text(&it.content))
    })
}

/// Whether readers of the layer of a switch can have its flag, now or through a rollout.
fn is_defined(draft: &Draft<'_, '_>, switch: &Switch) -> Result<bool, Rejection> {
    let (resolver, variants) = (Resolver::new(draft), switch.definition().child("variants"));
    let Layer { application, document, .. } = &switch.layer;
    let defines = |layer: &Layer, content: &Value| {
        content.at(&variants).is_some() && share_readers(&resolver, layer, &switch.layer)
    };
    let is_in_layers = |owner: Option<&Application>| -> Result<bool, Rejection> {
        for (key, held) in draft.scan(&key::layers(owner, document))? {
            if let Key::Content(layer) = key
                && defines(&layer, &*held.content()?)
            {
                return Ok(true);
            }
        }
        Ok(false)
    };

    if is_in_layers(application.as_ref())? || is_in_layers(None)? {
        return Ok(true);
    }
    if application.is_none() {
        for (name, _) in resolver.applications()? {
            if is_in_layers(Some(&name))? {
                return Ok(true);
            }
        }
    }

    for (key, _) in draft.scan(&RowKind::Rollout.prefix())? {
        let Key::Rollout(change) = key else { continue };
        let creates = |edit: &Edit| match (edit.flag_layer(), edit) {
            (Some(layer), Edit::SetContent { content, .. }) => defines(layer, content),
            (Some(layer), Edit::SetPath { pointer, value, .. }) => {
                let mut content = Value::empty();
                content.set_at(pointer, value.clone()) && defines(layer, &content)
            }
            _ => false,
        };
        if read_waiting(draft, &change).is_ok_and(|waiting| waiting.set.edits.iter().any(creates)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a draft leaves the stop of a switch as it is, apart from its remnant.
pub(super) fn is_same_stop_in(draft: &Draft<'_, '_>, switch: &Switch) -> Result<bool, Rejection> {
    let key = Key::Switch(switch.clone());
    let rows = [draft.stored().get(&key)?, draft.get(&key)?];
    Ok(are_one_stop(rows.each_ref().map(|held| held.as_ref().map(|held| &held.row.state))))
}

/// The environments that the changed row of a switch reaches, apart from its effect on the present
/// documents. Programs in a rollout or on a label can have a flag that is off for all others.
pub(super) fn reach(
    draft: &Draft<'_, '_>,
    resolver: &Resolver<'_>,
    switch: &Switch,
) -> Result<BTreeSet<Option<Environment>>, Rejection> {
    // Pinned readers do not get frozen layers, and the effect has what all others get.
    let after: Option<SwitchState> = draft.state(&Key::Switch(switch.clone()))?;
    if is_same_stop_in(draft, switch)?
        && after.is_some_and(|it| Remnant::decode(&it.remnant).frozen.is_some())
    {
        return Ok(BTreeSet::new());
    }

    let top = match &switch.layer.place {
        Place::Environment(name) => Some(name),
        _ => None,
    };
    let mut found: BTreeSet<_> = top.cloned().map(Some).into_iter().collect();
    let exists = |kind: RowKind| draft.peek(&kind.prefix(), false).map(|all| !all.is_empty());
    let has_rollouts = exists(RowKind::Rollout)?;
    if !has_rollouts && !exists(RowKind::Label)? {
        return Ok(found);
    }

    // These decide for themselves. A rollout can lift the stop of one, so that a lower one counts.
    let (before, after) =
        (SwitchRow::like(draft.stored(), switch)?, SwitchRow::like(draft, switch)?);
    let decides = |name: &Environment| {
        let layer = Layer { place: Place::Environment(name.clone()), ..switch.layer.clone() };
        [&before, &after].into_iter().all(|all| {
            all.iter().all(|row| row.switch != *switch || row.spares(&layer, all))
                && Some(name) != top
                && may_override(resolver, &layer, &switch.layer)
        }) || !has_rollouts
            && layer != switch.layer
            && [&before, &after]
                .into_iter()
                .all(|all| all.iter().any(|row| row.state.is_stop() && row.switch.layer == layer))
    };

    let tree = resolver.environment_tree()?;
    for name in tree.keys() {
        let lineage = || ancestry(tree, Some(name)).map(|(name, _)| name);
        if top.is_none_or(|top| lineage().any(|it| it == top)) && !lineage().any(decides) {
            found.insert(Some(name.clone()));
        }
    }
    Ok(found)
}

/// Whether the edits of a waiting change will have a conflict with the stops among `changed`.
pub fn would_lift(rows: &dyn Rows, edits: &[Edit], changed: &[ChangedRow]) -> bool {
    let resolver = Resolver::new(rows);
    let lifts = |stop: &Switch| {
        edits.iter().filter_map(named_by).any(|(switch, value)| {
            let overrides = value.is_some() && may_override(&resolver, &switch.layer, &stop.layer);
            switch.pointer() == stop.pointer()
                && value != Some(&switch.field.value(false))
                && (switch.layer == stop.layer || overrides)
        })
    };
    let mut stops = changed.iter().filter(|row| is_stop(row.after.as_ref()) && !is_same_stop(row));
    stops.any(|row| matches!(Key::decode(&row.key), Some(Key::Switch(stop)) if lifts(&stop)))
}

/// The edits that would give another flag or tenant the same stops. `selected` are rows of `rows`.
pub fn replay(
    rows: &dyn Rows,
    mut selected: Vec<SwitchRow>,
) -> Result<Vec<(Switch, Value)>, Rejection> {
    selected.sort_by_key(|row| row.state.order);
    let mut found = vec![];
    for row in &selected {
        let switch = row.switch.clone();
        match row.state.position {
            Position::Off { .. } => {
                found.push((switch, row.switch.field.value(false)));

                // The new stop would not know which of them the original spares.
                let is_stopped = |own: &Switch| {
                    selected.iter().any(|it| it.state.is_stop() && it.switch == *own)
                };
                for own in own_switches(rows, &row.switch)?.into_iter().filter(|it| !is_stopped(it))
                {
                    let value = own.field.value(row.spares(&own.layer, &selected));
                    found.push((own, value));
                }
            }
            Position::On => found.extend(value_in(rows, &switch)?.map(|value| (switch, value))),
            Position::Inherited => {}
        }
    }
    Ok(found)
}
