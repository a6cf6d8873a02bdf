//! The effect that an applied change had: the same comparison as for its plan, on the rows of that time.

use bytes::Bytes;
use meridian_core::after::After;
use meridian_core::key::Space;
use meridian_core::rejection::Rejection;
use meridian_core::view::View;

use crate::change::history::{self, HistoryEntry};
use crate::change::impact::{Impact, impact_with_notes};
use crate::key::Key;
use crate::reader::{Draft, RowReader};
use crate::rejection::ConfigRejection;
use crate::row::{Row, WriteStamp};

/// Computes the effect of a record of the history.
pub(crate) fn impact(view: &dyn View, past: &HistoryEntry) -> Result<Impact, Rejection> {
    let (author, change) = (past.record.author.clone(), past.change.clone());
    let stamp = WriteStamp { revision: past.revision, author, at_ms: past.at_ms, change };
    let row = |state: Bytes| Row { state, stamps: vec![stamp.clone()], blame: vec![] };
    // The rows before the change come from its record. The record of an exchange is written after the rows.
    let undone = past.record.items.iter().map(|item| (item.key.clone(), item.before.clone()));
    let is_compacted = past.revision < view.compacted();
    let later = if is_compacted {
        history::states_at(&RowReader::of(view), past.revision)?
    } else {
        std::collections::BTreeMap::new()
    };
    let earlier = later.into_iter().map(|(key, (state, _))| (key, state)).chain(undone);
    let ops = earlier.map(|(key, state)| match state {
        Some(state) => Space::CONFIG.put(key, row(state).encode()),
        None => Space::CONFIG.delete(key),
    });
    let before = After::new(view, &ops.collect::<Vec<_>>());
    let reader = RowReader::at(&before, if is_compacted { 0 } else { past.revision });
    let mut draft = Draft::over(&reader);
    draft.at_ms = past.at_ms;
    for item in &past.record.items {
        match Key::decode(&item.key).ok_or(ConfigRejection::Unreadable { what: "a key" })? {
            Key::Setting { .. } => draft.add_setting(item.clone()),
            key => draft.set(&key, item.after.clone().map(row)),
        }
    }
    // It was valid then. Raw keys and stored keys of segments are those of today.
    Ok(Impact { violations: vec![], ..impact_with_notes(&draft, &|_| false)? })
}
