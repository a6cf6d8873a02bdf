//! The rollouts that go on after a rollback or a swap. Their values are above the replaced layers.

use meridian_core::rejection::Rejection;
use meridian_core::verb::Verb;

use super::{Hint, HintKind, listed};
use crate::change::plan::read_waiting;
use crate::change::{WaitingChange, waiting};
use crate::key::{Key, RowKind};
use crate::layer::Layer;
use crate::reader::{RowReader, Rows as _};
use crate::visibility::Visibility;

/// A hint for each selected rollout that edits a visible layer for which `is_concerned` holds.
pub(crate) fn hints(
    present: &RowReader<'_>,
    visibility: Visibility<'_>,
    is_selected: impl Fn(&WaitingChange) -> bool,
    is_concerned: impl Fn(&Layer) -> Result<bool, Rejection>,
) -> Result<Vec<Hint>, Rejection> {
    let mut found = vec![];
    for (key, _) in present.peek(&RowKind::Rollout.prefix(), false)? {
        let Key::Rollout(change) = key else { continue };
        let Ok(rolled_out) = read_waiting(present, &change) else { continue };
        // A conflict aborts a rollout.
        if !is_selected(&rolled_out) || !waiting::conflicts(present, &rolled_out)?.is_empty() {
            continue;
        }

        let mut layers = vec![];
        for key in rolled_out.bases.iter().filter_map(|(key, _)| Key::decode(key)) {
            if let Key::Content(layer) = &key
                && is_concerned(layer)?
                && visibility.allows_row(Verb::ReadMeta, &key)
            {
                layers.push(layer.clone());
            }
        }
        if !layers.is_empty() {
            let text = format!(
                "the rollout of {change} goes on, unless this changes the same paths: its \
                 instances keep its values of {}",
                listed(&layers)
            );
            let command = format!("meridian rollout abort {change}");
            found.push(Hint { kind: HintKind::RolloutContinues, text, command });
        }
    }
    Ok(found)
}
