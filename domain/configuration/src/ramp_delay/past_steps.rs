//! Steps of ramps whose time had already passed when they were written.
//!
//! With such a step, an author states the present share. If it waited for a freeze, readers would get an earlier share, or none at
//! all. The layer cannot show the difference to a step that has come due in the window: it must keep the times of its file, and it
//! has one stamp for all rules of a flag. So a row beside the layer lists these steps.
//!
//! Like a reference row, it follows from the layer's writes and is not part of the history. It outlasts the steps, so that a revert
//! brings back the share that readers had. Swaps and releases before 0.5.0 do not write it, so for rules that are newer than the row,
//! their stamp decides.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use meridian_core::encoding;
use meridian_core::rejection::Rejection;
use meridian_flags::definition::Timestamp;

use super::{first_free_second, windows};
use crate::format::json;
use crate::key::Key;
use crate::layer::{Layer, Target};
use crate::pointer::Pointer;
use crate::reader::{Draft, Rows, state};
use crate::rejection::ConfigRejection;
use crate::resolve::{FilledLayer, Resolver};
use crate::row::{Row, RowState, WriteStamp};
use crate::value::Value;

/// A step as it is recognised in another version of its layer, whatever its position and notation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Step {
    flag: Box<str>,
    rule: Box<str>,
    /// In seconds since 1970-01-01T00:00:00Z.
    at_s: u64,
    percent: Box<str>,
}

/// The steps that were already past when they were written to a layer.
#[derive(Default)]
pub(crate) struct PastSteps {
    pub(crate) steps: BTreeSet<Step>,
    /// The time of the last write that the list covers, in milliseconds since 1970-01-01T00:00:00Z.
    until_ms: u64,
}

encoding! {
    struct Step { flag, rule, at_s, percent }
    struct PastSteps { steps, until_ms }
}

impl RowState for PastSteps {
    const KIND: &'static str = "the past steps of ramps";
}

impl Step {
    /// `None` if the step is invalid, or gets its time from a reference.
    pub(super) fn of(flag: &str, rule: &Value, step: &Value) -> Option<Self> {
        let Value::Text(at) = step.step("at")? else { return None };
        let percent = json::write(step.step("percent")?);
        Some(Self {
            flag: flag.into(),
            rule: rule.step("name").map(json::write).unwrap_or_default().into(),
            at_s: at.parse::<Timestamp>().ok()?.unix_s.try_into().ok()?,
            percent: percent.parse::<f64>().map_or(percent, |number| number.to_string()).into(),
        })
    }

    fn rules_path(&self) -> Pointer {
        Pointer::root().child("flags").child(&self.flag).child("rules")
    }

    fn all(content: &Value) -> impl Iterator<Item = Self> {
        super::rules(content).flat_map(|(flag, _, rule)| {
            super::elements(rule, "ramp").iter().filter_map(move |step| Self::of(flag, rule, step))
        })
    }
}

impl PastSteps {
    pub(super) fn of(rows: &dyn Rows, layer: &Layer) -> Result<Self, Rejection> {
        let held = rows.get(&Key::PastSteps(layer.clone()))?;
        Ok(state(held.as_ref())?.unwrap_or_default())
    }

    /// Whether the time at a path of the layer was written within the seconds in which its step would wait.
    pub(super) fn is_late(
        &self,
        filled: &FilledLayer,
        time: &Pointer,
        step: Option<&Step>,
        waiting: &Range<i64>,
    ) -> bool {
        let row = &filled.held.row;
        let is_late = |stamp: &WriteStamp| {
            stamp.at_ms > self.until_ms && waiting.contains(&whole_seconds(stamp.at_ms))
        };
        let stamp = || {
            let leaf = filled.content.leaves().iter().position(|(at, _)| at.is_prefix_of(time))?;
            row.stamps.get(row.blame.get(leaf).copied().unwrap_or(0) as usize)
        };

        // Finding the leaf is slow in a large layer, and rarely needed.
        step.is_some_and(|step| self.steps.contains(step))
            || row.stamps.iter().any(is_late) && stamp().is_some_and(is_late)
    }
}

/// Lists the new steps of a layer's `content` that are past, and would wait for a freeze.
pub(crate) fn record(
    draft: &mut Draft<'_, '_>,
    layer: &Layer,
    content: &Value,
    now: &WriteStamp,
) -> Result<(), Rejection> {
    if layer.document.as_str() != meridian_flags::DOCUMENT {
        return Ok(());
    }
    let windows = windows(draft.stored())?;
    if windows.is_empty() {
        return Ok(());
    }
    let waiting = |step: &Step| {
        let at_s = step.at_s.cast_signed();
        at_s..first_free_second(&windows, at_s)
    };
    let mut steps = BTreeSet::from_iter(Step::all(content).filter(|it| !waiting(it).is_empty()));
    if steps.is_empty() {
        return Ok(());
    }
    let now_s = whole_seconds(now.at_ms);
    let is_any_waiting = steps.iter().any(|step| waiting(step).contains(&now_s));

    // A step that the layer already has or inherits stays what it was. The highest layer with rules hides those below it.
    let (sources, mut known) = (sources(draft, layer)?, BTreeMap::new());
    for (index, source) in sources.iter().enumerate() {
        let list = PastSteps::of(draft.stored(), &source.layer)?;
        for step in Step::all(&source.content).filter(|step| steps.contains(step)) {
            let rules = step.rules_path();
            if sources.iter().rposition(|it| it.content.at(&rules).is_some()) == Some(index) {
                let is_late = list.is_late(source, &rules, Some(&step), &waiting(&step));
                known.insert(step, is_late);
            }
        }
    }

    // A revert states nothing new. For a proposal its own time counts, so that its effect and approvals stay while it waits.
    let stored = PastSteps::of(draft.stored(), layer)?;
    let written_s = draft.proposed_ms.map_or(now_s, whole_seconds);
    steps.retain(|step| match known.get(step) {
        Some(is_late) => *is_late || stored.steps.contains(step),
        None if draft.is_revert => stored.steps.contains(step),
        None => waiting(step).contains(&written_s),
    });

    // While a step waits, even an empty list is needed, or the new stamp of the rules would release it.
    if is_any_waiting || !steps.is_subset(&stored.steps) {
        // A removed step matters only as long as it could wait again.
        steps.extend(stored.steps.into_iter().filter(|step| now_s < waiting(step).end));
        // The clock of another member can have been ahead.
        let until_ms = now.at_ms.max(stored.until_ms);
        let row = Row::new(PastSteps { steps, until_ms }.encode(), vec![now.clone()]);
        draft.set(&Key::PastSteps(layer.clone()), Some(row));
    }
    Ok(())
}

fn whole_seconds(unix_ms: u64) -> i64 {
    (unix_ms / 1_000).cast_signed()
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

    // A profile, or a layer of all applications, is not among them.
    if found.iter().all(|filled| filled.layer != *layer)
        && let Some(held) = draft.stored().get(&Key::Content(layer.clone()))?
    {
        let content = held.content()?;
        found.push(FilledLayer { layer: layer.clone(), held, content, has_stops: false });
    }
    Ok(found)
}
