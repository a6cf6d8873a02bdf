//! Steps of ramps whose time had already passed when they were written.
//!
//! With such a step, an author states the present share. If it waited for a freeze, readers would get an earlier share, or none at
//! all. The layer cannot show the difference to a step that has come due in the window: it must keep the times of its file, and it
//! has one stamp for all rules of a flag. So a row beside the layer lists these steps.
//!
//! Like a reference row, it follows from the layer's writes and is not part of the history. It outlasts the steps, so that a revert
//! brings back the share that readers had. Releases before 0.5.0 write no such row, so without one the stamp of the rules decides.

use std::collections::BTreeSet;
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
pub(super) struct Step {
    flag: Box<str>,
    rule: Box<str>,
    /// In seconds since 1970-01-01T00:00:00Z.
    at_s: u64,
    percent: Box<str>,
}

#[derive(Default)]
struct PastSteps {
    steps: BTreeSet<Step>,
}

encoding! {
    struct Step { flag, rule, at_s, percent }
    struct PastSteps { steps }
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

/// The steps that were already past when they were written to a layer. `None` if the layer has no such list.
pub(super) fn listed(rows: &dyn Rows, layer: &Layer) -> Result<Option<BTreeSet<Step>>, Rejection> {
    let held = rows.get(&Key::PastSteps(layer.clone()))?;
    Ok(state::<PastSteps>(held.as_ref())?.map(|list| list.steps))
}

/// Whether the value at a path of a layer was written within these seconds.
pub(super) fn is_written_within(
    filled: &FilledLayer,
    path: &Pointer,
    seconds: &Range<i64>,
) -> bool {
    let row = &filled.held.row;
    let is_within = |stamp: &WriteStamp| seconds.contains(&(stamp.at_ms / 1_000).cast_signed());
    let stamp = || {
        let leaf = filled.content.leaves().iter().position(|(leaf, _)| leaf.is_prefix_of(path))?;
        row.stamps.get(row.blame.get(leaf).copied().unwrap_or(0) as usize)
    };
    // Finding the leaf is slow in a large layer, and rarely needed.
    row.stamps.iter().any(is_within) && stamp().is_some_and(is_within)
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

    // For a proposal, its own time counts, so that its effect and its approvals stay the same while it waits.
    let [now_s, written_s] =
        [now.at_ms, draft.proposed_ms.unwrap_or(now.at_ms)].map(|ms| (ms / 1_000).cast_signed());
    let is_any_waiting = steps.iter().any(|step| waiting(step).contains(&now_s));

    let (mut known, mut past) = (BTreeSet::new(), BTreeSet::new());
    for source in sources(draft, layer)? {
        let is_late = |step: &Step| is_written_within(&source, &step.rules_path(), &waiting(step));
        match listed(draft.stored(), &source.layer)? {
            Some(list) => past.extend(list),
            None => past.extend(Step::all(&source.content).filter(is_late)),
        }
        known.extend(Step::all(&source.content));
    }
    let stored = listed(draft.stored(), layer)?;
    past.extend(stored.iter().flatten().cloned());

    // A step that the layer already has or inherits states nothing new, and neither does one that a revert brings back.
    let is_new = |step: &Step| !draft.is_revert && !known.contains(step);
    steps.retain(|step| past.contains(step) || is_new(step) && waiting(step).contains(&written_s));

    // Even an empty list is needed, or the new stamp of the rules would release their steps.
    let is_current = match &stored {
        Some(stored) => steps.is_subset(stored),
        None => steps.is_empty() && !is_any_waiting,
    };
    if !is_current {
        // A removed step matters only as long as it could wait again.
        steps.extend(stored.into_iter().flatten().filter(|step| now_s < waiting(step).end));
        let row = Row::new(PastSteps { steps }.encode(), vec![now.clone()]);
        draft.set(&Key::PastSteps(layer.clone()), Some(row));
    }
    Ok(())
}

/// The stored layers from which a write can have copied steps: the layer itself, and those that it overrides.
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
