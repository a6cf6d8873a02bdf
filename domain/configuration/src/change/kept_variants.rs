//! A stopped flag keeps the variant that its readers get, unless a request names that variant.
//!
//! Files, imports and rollbacks replace whole layers, so their authors may not know that a flag is
//! stopped. If such a write would change or hide the variant, the [remnant](crate::stop::remnant) of
//! the stop becomes fixed in the same change.

use std::collections::BTreeSet;

use meridian_core::rejection::Rejection;

use crate::change::layer_order::{may_override, share_readers};
use crate::change::set::Edit;
use crate::change::switches::{self, parts_below};
use crate::key::{self, Key};
use crate::layer::Layer;
use crate::reader::{Draft, Rows};
use crate::resolve::Resolver;
use crate::row::{Row, RowState as _};
use crate::stop::overlay::part_of;
use crate::stop::remnant::{FIXED_BYTES_MAX, LOOSE_BYTES_MAX, Remnant};
use crate::stop::{Switch, SwitchRow, SwitchState};
use crate::value::Value;

/// Updates the remnants of the stops whose flags a draft edits.
pub(super) fn keep(draft: &mut Draft<'_, '_>, edits: &[Edit]) -> Result<(), Rejection> {
    let mut layers = switches::changed_layers(draft);
    layers.extend(edits.iter().filter_map(Edit::flag_layer).cloned());

    let stored = Draft::over(draft.stored());
    for stop in switches::near(draft, &layers)? {
        // Each application can have its own variant for a flag that all share. A row that the draft
        // has written, as a new stop or in a revert, has the right remnant.
        let is_kept = stop.state.is_stop()
            && stop.switch.layer.application.is_some()
            && stored.state(&Key::Switch(stop.switch.clone()))?.as_ref() == Some(&stop.state);
        if !is_kept {
            continue;
        }

        let present = Remnant::decode(&stop.state.remnant);
        let wanted = remnant_after(&stored, draft, edits, &layers, &stop.switch, present.clone())?;
        if wanted != present {
            replace(draft, &stop, wanted.as_ref());
        }
    }
    Ok(())
}

/// The remnant that a stop needs after a draft. `layers` are those that the draft edits.
fn remnant_after(
    stored: &Draft<'_, '_>,
    draft: &Draft<'_, '_>,
    edits: &[Edit],
    layers: &BTreeSet<Layer>,
    switch: &Switch,
    present: Option<Remnant>,
) -> Result<Option<Remnant>, Rejection> {
    let resolver = Resolver::new(draft);
    let is_near = |layer: &Layer| share_readers(&resolver, layer, &switch.layer);

    // The variant of a stop may have been wrong, so a request for it counts. One for a higher layer
    // must not release the variant for all other readers.
    let named = edits.iter().filter(|edit| names_variant(draft, edit, switch, present.as_ref()));
    let named: Vec<&Layer> = named.filter_map(Edit::flag_layer).filter(|it| is_near(it)).collect();
    if named.iter().any(|layer| !may_override(&resolver, layer, &switch.layer)) {
        let loose = present.map(Remnant::loosened);
        return Ok(served(draft, switch, loose.clone(), LOOSE_BYTES_MAX).or(loose));
    }
    if !named.is_empty() || present.as_ref().is_some_and(|it| it.is_fixed) {
        return Ok(present);
    }

    let (mut is_edited, mut is_hidden) = (false, false);
    for layer in layers.iter().filter(|layer| is_near(layer)) {
        let [before, after] = [part_in(stored, layer, switch)?, part_in(draft, layer, switch)?];
        is_edited |= before != after;
        is_hidden |= before != after && after == Some(Value::Null);
    }
    if !is_edited {
        return Ok(present);
    }

    let [before, after] =
        [stored, draft].map(|rows| served(rows, switch, present.clone(), FIXED_BYTES_MAX));
    Ok(if is_hidden || before != after { before.map(Remnant::fixed).or(present) } else { present })
}

/// Whether an edit names the variant that a flag serves while it is off, or removes the flag by name.
fn names_variant(
    draft: &Draft<'_, '_>,
    edit: &Edit,
    switch: &Switch,
    kept: Option<&Remnant>,
) -> bool {
    let (pointer, value) = match edit {
        Edit::SetPath { pointer, value, .. } => (pointer, Some(value)),
        Edit::UnsetPath { pointer, .. } => (pointer, None),
        _ => return false,
    };
    let at = switch.definition();
    if !at.is_prefix_of(pointer) {
        return false;
    }

    // While a file has chosen another variant, a new value of the fixed one must not release that.
    let is_served = |name: &str| {
        let parts = parts_below(draft, switch);
        parts.iter().rev().find_map(|part| part.step("off")) == Some(&Value::text(name))
            && kept.is_none_or(|it| !it.is_fixed || *it.name == *name)
    };
    let steps: Vec<&str> = pointer.steps().iter().skip(at.steps().len()).map(|it| &**it).collect();
    match steps.as_slice() {
        [] => value.is_none_or(|value| *value == Value::Null),
        ["off"] => true,
        ["variants", name, ..] => is_served(name),
        _ => false,
    }
}

fn part_in(rows: &dyn Rows, layer: &Layer, switch: &Switch) -> Result<Option<Value>, Rejection> {
    let held = rows.get(&Key::Content(layer.clone()))?;
    let content = held.map(|held| held.content()).transpose()?;
    Ok(content.and_then(|content| part_of(&content, &switch.flag).cloned()))
}

/// The variant that all readers of a switch get while it is off, if its stop has the remnant `kept`.
/// `None` if they get different ones, or if it cannot be kept.
pub(super) fn served(
    draft: &Draft<'_, '_>,
    switch: &Switch,
    kept: Option<Remnant>,
    bytes_max: usize,
) -> Option<Remnant> {
    let parts = parts_below(draft, switch);
    let parts: Vec<&Value> = parts.iter().collect();
    if kept.as_ref().is_some_and(|it| it.is_fixed || it.addition(&parts).is_some()) {
        return kept;
    }

    // One remnant cannot serve readers with different variants, and a stop must change none.
    let found = Remnant::of(&parts, bytes_max)?;
    let (resolver, at) = (Resolver::new(draft), switch.definition());
    let Layer { application, document, .. } = &switch.layer;
    let owners = BTreeSet::from([None, application.as_ref()]);
    let layers = owners.into_iter().filter_map(|it| draft.scan(&key::layers(it, document)).ok());
    let differs = layers.flatten().any(|(key, held)| {
        matches!(&key, Key::Content(layer) if may_override(&resolver, layer, &switch.layer))
            && held
                .content()
                .is_ok_and(|it| it.at(&at).is_some_and(|part| found.is_overridden(part)))
    });
    (!differs).then_some(found)
}

/// The remnant of a stop that holds for all readers of a switch. A further stop for them takes
/// it over, so that they keep their variant when the first one is lifted.
pub(super) fn of_other_stop(draft: &Draft<'_, '_>, switch: &Switch) -> Option<Remnant> {
    let (resolver, all) =
        (Resolver::new(draft), SwitchRow::all(draft, switch.layer.application.as_ref()).ok()?);
    let covers = |stop: &&SwitchRow| {
        let own = &stop.switch.layer;
        stop.switch.flag == switch.flag
            && (*own == switch.layer || may_override(&resolver, &switch.layer, own))
            && stop.spared(&all).next().is_none()
    };
    let remnants = all.iter().filter(covers).filter_map(|it| Remnant::decode(&it.state.remnant));
    remnants.max_by_key(|it| it.is_fixed)
}

/// Gives a stop another remnant. It keeps its author and its time.
pub(super) fn replace(draft: &mut Draft<'_, '_>, stop: &SwitchRow, remnant: Option<&Remnant>) {
    let state = SwitchState { remnant: switches::encoded(remnant), ..stop.state.clone() };
    let stamps = stop.held.kept_stamp().into_iter().collect();
    draft.set(&Key::Switch(stop.switch.clone()), Some(Row::new(state.encode(), stamps)));
}
