//! A waiting change never serves a variant to more users if a guardrail has stopped that variant
//! after its proposal. As after a [kill switch](super::later_switch), it has a conflict.
//!
//! The stop is the leader's change in the history, so it outlasts its experiment. It holds for the
//! environments whose rule it has edited, and for their descendants.

use std::collections::{BTreeMap, BTreeSet};

use meridian_access::principal::Principal;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_flags::comparison::{Effort, Move};
use meridian_flags::{DOCUMENT, Variant};

use crate::change::WaitingChange;
use crate::change::history::Record;
use crate::change::impact::flag_excerpt::{Excerpt, affected_flags, edited_parts};
use crate::change::impact::{Effect, impact};
use crate::change::switches::kill_switch;
use crate::change::waiting::later_edits::LaterEdits;
use crate::key::{self, Key, RowKind};
use crate::layer::{Layer, Place};
use crate::reader::{Draft, Rows as _};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;

const REASON_END: &str = " is worse than the control";

/// A variant that a guardrail has taken out of a rule.
pub(crate) struct GuardrailStop {
    pub layer: Layer,
    pub flag: Box<str>,
    /// See [`reason`]. No other part of the record names the variant.
    pub reason: Box<str>,
    pub revision: Revision,
}

/// The reason of a guardrail's change. Stored records are recognised by it, so it must not change.
pub fn reason(experiment: &str, metric: &str, variant: &str) -> String {
    format!("the experiment {experiment} was stopped: {metric} of {variant}{REASON_END}")
}

/// Whether a record is that of a guardrail's change. Users cannot write as the system.
pub(crate) fn is_by_guardrail(record: &Record) -> bool {
    *record.author == *Principal::System.name() && record.reason.ends_with(REASON_END)
}

/// Fails with a conflict if the edits in `draft` serve a variant that was stopped after `proposed`.
pub(crate) fn check(
    draft: &Draft<'_, '_>,
    waiting: &WaitingChange,
    proposed: Revision,
) -> Result<(), Rejection> {
    if kill_switch::are_switches(&waiting.set.edits) {
        return Ok(());
    }
    let stops = later_stops(draft, proposed)?;
    if stops.is_empty() {
        return Ok(());
    }

    let resolver = Resolver::new(draft);
    for effect in impact(draft, &|_| false)?.effects {
        let lineage = resolver.lineage_if_exists(effect.target.environment.as_ref())?;
        let lineage = lineage.unwrap_or_default();
        let holds = |GuardrailStop { layer, .. }: &&GuardrailStop| {
            layer.application.as_ref() == Some(&effect.application)
                && layer.document == effect.document
                && matches!(&layer.place, Place::Environment(name) if lineage.contains(name))
        };

        if let Some(stop) = stops.iter().filter(holds).find(|stop| stop.is_undone_by(&effect)) {
            let GuardrailStop { layer, flag, reason, revision } = stop;
            return Err(ConfigRejection::Conflict {
                what: format!(
                    "a guardrail has stopped the variant of the flag {flag:?} that this change \
                     would serve to more users ({reason}); {}",
                    Key::Content(layer.clone())
                ),
                expected: proposed,
                found: *revision,
                who: Principal::System.name().into(),
            }
            .into());
        }
    }
    Ok(())
}

/// The stops after a revision, in the applications whose flags a draft edits.
fn later_stops(draft: &Draft<'_, '_>, since: Revision) -> Result<Vec<GuardrailStop>, Rejection> {
    let is_of_flags = |layer: &&Layer| layer.document.as_str() == DOCUMENT;
    let keys: Vec<Key> = draft.changed().filter_map(|(key, _)| Key::decode(key)).collect();
    let edited = keys.iter().filter_map(Key::value_layer).filter(is_of_flags);
    let documents: BTreeSet<_> = edited.map(|it| (&it.application, &it.document)).collect();

    let (reader, mut moved) = (draft.stored(), BTreeMap::new());
    for (application, document) in documents {
        let rows = match application {
            Some(application) => reader.scan(&key::layers(Some(application), document))?,
            None => reader.peek(&RowKind::Content.prefix(), false)?,
        };
        for (key, held) in rows {
            if held.revision > since && key.value_layer().as_ref().is_some_and(is_of_flags) {
                moved.insert(key.encode(), since);
            }
        }
    }
    LaterEdits::of(reader, &moved)?.of_guardrails()
}

impl GuardrailStop {
    /// Whether further users get the variant, or that cannot be ruled out.
    fn is_undone_by(&self, effect: &Effect) -> bool {
        let sides @ [_, after] = [effect.before.as_deref(), effect.after.as_deref()];
        let edited = edited_parts(sides);
        if affected_flags(after, &edited).iter().all(|(flag, _)| **flag != *self.flag) {
            return false;
        }

        let effort = Effort::default();
        let [old, new] = sides.map(|side| Excerpt::of(side, &self.flag, &effort));
        let comparison = old.compare(&new, &self.flag, &effort);
        // The reason cannot be split, because the names of metrics and variants are free text.
        let is_stopped =
            |it: &Variant| self.reason.ends_with(&format!(" of {}{REASON_END}", it.name));
        let gains = |Move { before, after, .. }: &Move| {
            let is_new = |it: &Variant| before.as_ref().is_none_or(|old| old.name != it.name);
            after.as_ref().is_some_and(|it| is_stopped(it) && is_new(it))
        };
        !comparison.is_complete || comparison.cases.iter().flat_map(|case| &case.moves).any(gains)
    }
}
