//! The values with which layers would have the effect of a stop, for a tenant that does not have it.
//!
//! Usually that is `enabled: false` in the layer of the stop. Higher layers that enable the flag get
//! the value, too. A region or labels can also have readers outside of the stop, so their layers stay
//! as they are, and the layer of the stop gets `killed: true` instead.

use meridian_core::rejection::Rejection;

use crate::change::layer_order::may_override;
use crate::change::switches;
use crate::key::{self, Key};
use crate::layer::{Layer, Place};
use crate::pointer::Pointer;
use crate::reader::{Draft, Rows as _};
use crate::resolve::Resolver;
use crate::stop::remnant::Remnant;
use crate::stop::{Field, Switch, SwitchRow};
use crate::value::Value;

/// A value at a path of a layer.
pub type LayerValue = (Layer, Pointer, Value);

/// `all` are the rows of the application of the stop.
pub(crate) fn values(
    rows: &Draft<'_, '_>,
    stop: &SwitchRow,
    all: &[SwitchRow],
) -> Result<Vec<LayerValue>, Rejection> {
    let (switch, mut found) = (&stop.switch, vec![]);
    if !switches::has_place(rows, switch)? {
        return Ok(found);
    }

    let remnant = Remnant::decode(&stop.state.remnant);
    let fixed = remnant.as_ref().filter(|it| it.is_fixed);
    let parts = switches::parts_below(rows, switch);
    let parts: Vec<&Value> = parts.iter().collect();
    let (is_defined, kept) = match parts.last() {
        None => (remnant.is_some(), remnant.as_ref().and_then(|it| it.addition(&[]))),
        Some(Value::Null) => (fixed.is_some(), fixed.map(Remnant::definition)),
        Some(_) => (true, remnant.as_ref().and_then(|it| it.addition(&parts))),
    };
    if is_defined {
        found.extend(disabling(&switch.layer, switch, kept));
    }

    let resolver = Resolver::new(rows);
    let spared: Vec<&Layer> = stop.spared(all).collect();
    let mut needs_kill = false;
    for (layer, part) in higher_parts(rows, &resolver, switch)? {
        let is_exempt = |it: &&Layer| {
            **it == layer || is_environment(&layer) && may_override(&resolver, &layer, it)
        };
        if spared.iter().any(is_exempt) {
            continue;
        }

        let enables =
            part.step(switch.field.name()).is_some_and(|it| *it != switch.field.value(false));
        let is_covered = (layer.application.is_some() || switch.layer.application.is_none())
            && match switch.layer.place {
                Place::Defaults => is_environment(&layer) || spared.is_empty(),
                _ => is_environment(&switch.layer) && is_environment(&layer),
            };
        let kept = fixed.filter(|it| part == Value::Null || it.is_overridden(&part));
        let defines = !is_defined && part.step("variants").is_some();
        if is_covered && (enables || defines || kept.is_some()) {
            found.extend(disabling(&layer, switch, kept.map(Remnant::definition)));
        }
        needs_kill |= enables && !is_covered;
    }

    if needs_kill && is_defined && switch.field == Field::Enabled {
        let killed = Switch { field: Field::Killed, ..switch.clone() };
        found.extend(disabling(&switch.layer, &killed, None));

        // Values cannot exempt a layer from only one of several stops. The flag then stays off.
        let is_free = |layer: &&Layer| {
            let lower = switches::lower_stops(&resolver, layer, all);
            let mut lower = lower.into_iter().filter(|it| it.switch.flag == switch.flag);
            lower.all(|it| it.switch.field == Field::Enabled && it.spares(layer, all))
        };
        let each = spared.into_iter().filter(is_free).cloned();
        found.extend(each.map(|layer| (layer, killed.pointer(), Field::Killed.value(true))));
    }
    Ok(found)
}

fn is_environment(layer: &Layer) -> bool {
    matches!(layer.place, Place::Environment(_))
}

/// The values that turn a switch off in a layer, with the fields that its stop keeps.
fn disabling(layer: &Layer, switch: &Switch, kept: Option<Value>) -> Vec<LayerValue> {
    let mut content = Value::empty();
    if let Some(kept) = kept {
        content.set_at(&switch.definition(), kept);
    }
    content.set_at(&switch.pointer(), switch.field.value(false));
    content.leaves().into_iter().map(|(at, value)| (layer.clone(), at, value.clone())).collect()
}

/// The parts of the definition in the layers above a switch.
fn higher_parts(
    rows: &Draft<'_, '_>,
    resolver: &Resolver<'_>,
    switch: &Switch,
) -> Result<Vec<(Layer, Value)>, Rejection> {
    let applications = match &switch.layer.application {
        Some(name) => vec![name.clone()],
        None => resolver.applications()?.into_iter().map(|(name, _)| name).collect(),
    };

    let (at, mut found) = (switch.definition(), vec![]);
    for owner in applications.iter().map(Some).chain([None]) {
        for (key, held) in rows.scan(&key::layers(owner, &switch.layer.document))? {
            if let Key::Content(layer) = key
                && may_override(resolver, &layer, &switch.layer)
                && let Some(part) = held.content()?.at(&at)
            {
                found.push((layer, part.clone()));
            }
        }
    }
    Ok(found)
}
