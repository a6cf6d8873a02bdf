//! Keeps the list of a layer's [past steps](crate::ramp_delay::past_steps) up to date when the layer is written.

use std::collections::{BTreeMap, BTreeSet};

use meridian_core::rejection::Rejection;

use crate::key::Key;
use crate::layer::{Layer, Target};
use crate::pointer::Pointer;
use crate::ramp_delay::past_steps::{PastSteps, of_layer};
use crate::ramp_delay::step::Step;
use crate::ramp_delay::{first_free_second, windows};
use crate::reader::{Draft, Rows as _};
use crate::rejection::ConfigRejection;
use crate::resolve::{FilledLayer, Resolver};
use crate::row::{Row, RowState as _, WriteStamp};
use crate::value::Value;

/// The maximum number of steps that a list keeps although its layer has lost them.
const REMOVED_MAX: usize = 1_000;

/// Lists the new steps of a layer's `content` that are past, and would wait for a freeze.
pub(super) fn record(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    content: &Value,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    // For a proposal its own time counts, so that its effect and its approvals stay the same while it waits.
    let written_s = draft.proposed_ms.unwrap_or(now.at_ms) / 1_000;
    let windows = windows(draft.stored())?;
    let due_s = |at_s: u64| first_free_second(&windows, at_s.cast_signed()).cast_unsigned();

    // Flags rarely refer to the times of other documents, so those are only searched during a freeze.
    let has_flags = layer.document.as_str() == meridian_flags::DOCUMENT;
    if windows.is_empty() || !has_flags && due_s(written_s) == written_s {
        return Ok(());
    }
    let mut steps = Step::all(&layer.document, content);
    steps.retain(|step| due_s(step.at_s) != step.at_s);
    if steps.is_empty() {
        return Ok(());
    }

    let (known, stored) = (known(draft, layer, &steps)?, of_layer(draft.stored(), layer)?);
    steps.retain(|step| match known.get(step) {
        Some(is_past) => *is_past || stored.contains(step),
        // A revert states nothing new.
        None if draft.is_revert => stored.contains(step),
        None => (step.at_s..due_s(step.at_s)).contains(&written_s) || stored.contains(step),
    });
    if steps.is_subset(&stored) {
        return Ok(());
    }

    // A removed step matters only as long as it could wait again.
    let removed = stored.difference(&steps).filter(|step| written_s < due_s(step.at_s));
    steps.extend(Vec::from_iter(removed.take(REMOVED_MAX).cloned()));

    let key = Key::PastSteps(layer.clone());
    let earlier = draft.stored().state::<PastSteps>(&key)?.unwrap_or_default().steps;
    let steps = steps.into_iter().map(|step| {
        let since = earlier.get(&step).copied().unwrap_or_else(|| draft.revision());
        (step, since)
    });
    let row = Row::new(PastSteps { steps: steps.collect() }.encode(), vec![now.clone()]);
    draft.set(&key, Some(row));
    Ok(())
}

/// Those of the steps that a layer already has or inherits, each with whether it is listed as past. They keep that status.
fn known(
    draft: &Draft<'_, '_>,
    layer: &Layer,
    steps: &BTreeSet<Step>,
) -> Result<BTreeMap<Step, bool>, Rejection> {
    let (sources, mut known) = (sources(draft, layer)?, BTreeMap::new());
    for (index, source) in sources.iter().enumerate() {
        let listed = of_layer(draft.stored(), &source.layer)?;
        for step in Step::all(&layer.document, &source.content).intersection(steps) {
            // The highest layer with a value hides those below it.
            let leaf = Pointer::parse(&step.leaf).unwrap_or_default();
            if sources.iter().rposition(|it| it.content.at(&leaf).is_some()) == Some(index) {
                known.insert(step.clone(), listed.contains(step));
            }
        }
    }
    Ok(known)
}

/// The stored layers from which a write can have copied steps: the layer itself, and those that it overrides, lowest first.
fn sources(draft: &Draft<'_, '_>, layer: &Layer) -> Result<Vec<FilledLayer>, Rejection> {
    let resolver = Resolver::new(draft.stored());
    let inherited = layer.application.as_ref().map(|application| {
        resolver.layers(application, &layer.document, &Target::of(&layer.place))
    });
    let mut found = match inherited {
        Some(Ok((layers, _))) => layers,
        // The same change can create the application or the environment.
        Some(Err(why)) if !matches!(why.feature(), Some(ConfigRejection::NotFound { .. })) => {
            return Err(why);
        }
        _ => vec![],
    };

    // Profiles can be above the layer. The layer itself is missing if it is another profile, or one of all applications.
    if let Some(own) = found.iter().position(|filled| filled.layer == *layer) {
        found.truncate(own + 1);
    } else if let Some(held) = draft.stored().get(&Key::Content(layer.clone()))? {
        let content = held.content()?;
        found.push(FilledLayer { layer: layer.clone(), held, content, has_stops: false });
    }
    Ok(found)
}
