//! Recognises a change that takes back the last edits by writing the earlier values again, as `apply` does after `git revert`.

use std::collections::BTreeMap;

use bytes::Bytes;
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;

use crate::change::description::diff::{Difference, diff};
use crate::change::history::{self, layer_states};
use crate::change::waiting::content_of;
use crate::key::Key;
use crate::reader::{Draft, Rows as _};
use crate::value::Value;

/// The number of recorded changes in which the last edits are searched.
const RECORDS_MAX: usize = 1_000;

/// Whether each row that a draft changes gets the state that it had before its last edit. An edit of a layer does not count if
/// `must_stay` is true for all its differences.
pub(crate) fn undoes_last_edits(
    draft: &Draft<'_, '_>,
    must_stay: impl Fn(&Difference) -> bool,
) -> Result<bool, Rejection> {
    let mut wanted = BTreeMap::new();
    for (bytes, held) in draft.changed() {
        let Some(key) = Key::decode(bytes) else { return Ok(false) };
        // It follows from a layer, and has no edits in the history.
        if matches!(key, Key::PastSteps(_)) {
            continue;
        }
        let state = held.map(|held| &held.row.state);
        let stored = draft.stored().get(&key)?;
        if !is_same(&key, stored.as_ref().map(|held| &held.row.state), state) {
            wanted.insert(bytes, (key, state));
        }
    }
    let (view, mut is_undone) = (draft.untracked(), true);
    for past in history::before(view, Revision::MAX, None)?.take(RECORDS_MAX) {
        for item in &past?.record.items {
            let Some((key, state)) = wanted.get(&item.key) else { continue };
            let item = layer_states::load_item(view, item)?;
            let (before, after) = (item.before.as_ref(), item.after.as_ref());
            if is_same(key, before, after) {
                continue;
            }
            let is_kept = matches!(key, Key::Content(_))
                && diff(values(before).as_ref(), values(after).as_ref()).iter().all(&must_stay);
            is_undone &= !is_kept && is_same(key, before, *state);
            wanted.remove(&item.key);
        }
        if !is_undone || wanted.is_empty() {
            break;
        }
    }
    Ok(is_undone && wanted.is_empty())
}

/// Comments and notation of a layer have no effect on programs.
fn is_same(key: &Key, one: Option<&Bytes>, other: Option<&Bytes>) -> bool {
    match (key, values(one), values(other)) {
        (Key::Content(_), Some(one), Some(other)) => one.is_identical(&other),
        _ => one == other,
    }
}

fn values(state: Option<&Bytes>) -> Option<Value> {
    content_of(state).ok().flatten().map(|content| content.value)
}
