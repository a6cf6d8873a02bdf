//! The effect of moving or deleting a label: what programs that are pinned to it get.
//!
//! ```text
//!   the label is    programs on it get, before and after        reached environments
//!   created         nothing; its state                          none: no program can depend on it yet
//!   moved           the state of each revision                  those in which a document differs
//!   deleted         its state; nothing                          all, because its name is free again
//! ```
//!
//! Spring's clients ask for [`RevisionLabel::PRESENT`] and get the present state unless such a label
//! exists. So creating or deleting one of these is a move from or to the present state.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use crate::change::history::past_state::PastState;
use crate::change::history::row_history::RowHistory;
use crate::change::history::{gaps, past_difference};
use crate::change::impact::affected_environments::{self, Sides};
use crate::change::impact::document_effects::DocumentEffects;
use crate::change::impact::{Impact, Request, bytes_for_showing};
use crate::key::{Key, RowKind};
use crate::name::{Environment, RevisionLabel};
use crate::ramp_delay::past_steps;
use crate::reader::{Draft, Rows as _, state};
use crate::rejection::ConfigRejection;
use crate::resolve::Resolver;
use crate::row::LabelState;

/// Adds the effects of the labels that a draft changes.
pub(crate) fn add(
    impact: &mut Impact,
    draft: &Draft<'_, '_>,
    sides: Sides<'_, '_>,
    request: &Request<'_>,
) -> Result<(), Rejection> {
    let labels = draft.changed().filter(|(key, _)| RowKind::of(key) == Some(RowKind::Label));
    for (key, held) in labels {
        let Some(Key::Label(name)) = Key::decode(key) else { continue };
        let old: Option<LabelState> = draft.stored().state(&Key::Label(name.clone()))?;
        let [old, new] = [old, state(held)?].map(|it| it.map(|label| label.revision));
        let is_present = RevisionLabel::PRESENT.contains(&name.as_str());
        let fallback = is_present.then(|| draft.stored().revision());
        let Some(from) = old.or(fallback).filter(|_| old != new) else { continue };

        let all = affected_environments::all_environments(sides)?;
        match compare(draft, from, new.or(fallback), &all, request) {
            Ok(found) => {
                if request.lists_effects {
                    draft.spend(bytes_for_showing(&found.effects))?;
                }
                impact.reached.extend(found.reached);
                impact.checked += found.checked;
                impact.resolved += found.resolved;
                impact.is_partial |= found.is_partial;
                for (document, variants) in found.documents {
                    impact.documents.entry(document).or_insert(variants);
                }
                impact.effects.extend(found.effects.into_iter().map(|it| it.on_label(&name)));
                if old.is_some() && new.is_some() && found.violations.is_empty() {
                    continue;
                }
            }
            // Neither its size nor a gap in the history may keep a label, and with it the history.
            Err(why) if why.feature::<ConfigRejection>().is_some() => {
                impact.is_partial = true;
                impact.unlisted_labels.push(name);
            }
            Err(why) => return Err(why),
        }

        // Also a document that lacks a secret on both sides may differ, once the secret is back.
        impact.reached.extend(all);
    }
    Ok(())
}

/// Compares the state of one revision with that of another one, or with nothing. `environments` are
/// the present ones.
fn compare(
    draft: &Draft<'_, '_>,
    from: Revision,
    to: Option<Revision>,
    environments: &BTreeSet<Option<Environment>>,
    request: &Request<'_>,
) -> Result<DocumentEffects, Rejection> {
    let view = draft.untracked();
    let oldest = from.min(to.unwrap_or(from));
    let history = RowHistory::after(view, oldest)?;
    let old = PastState::pinned(view, from)?;
    let old_rows = old.reader();

    let mut moved = Draft::over(&old_rows);
    if let Some(to) = to {
        gaps::check_complete(view, oldest)?;
        let new = PastState::pinned(view, to)?;
        let new_rows = new.reader();
        for key in history.keys_after(&Bytes::new(), oldest) {
            if past_difference::is_input(&key) {
                let (before, after) = (old_rows.get(&key)?, new_rows.get(&key)?);
                if before.as_ref().map(|it| &it.row.state) != after.as_ref().map(|it| &it.row.state)
                {
                    moved.set_decoded(&key, after);
                }
                past_steps::copy(&mut moved, &key, &new_rows)?;
            }
        }
    } else {
        for (key, _) in old_rows.scan(&RowKind::Application.prefix())? {
            moved.set(&key, None);
        }
    }
    let mut found = past_difference::compare(&moved, &history, request.focus, request.values_max)?;

    // Spring's clients can get the documents without an environment for one that a state lacks: if
    // it is named `default`, or is one of several profiles.
    if found.reached.contains(&None) {
        let resolver = Resolver::new(&old_rows);
        let known = resolver.environment_tree()?;
        let later = environments.iter().flatten().filter(|name| !known.contains_key(*name));
        found.reached.extend(later.cloned().map(Some));
    }
    Ok(found)
}
