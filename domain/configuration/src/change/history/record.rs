//! What a write adds to the history after it has passed the guard.

use meridian_core::key::Space;
use meridian_core::limits;
use meridian_core::rejection::Rejection;
use meridian_core::txn::Op;

use crate::change::guard::{Passage, exception_uses, scope};
use crate::change::history::layer_states::ExpiredStates;
use crate::change::history::{self, ChangedRow, Record};
use crate::key::Key;
use crate::reader::{Draft, Rows as _};
use crate::rejection::ConfigRejection;
use crate::row::{Row, RowState as _, WriteStamp};

/// The maximum number of records that a change of the retention removes. Their keys fit into one request.
const REMOVED_ON_REQUEST_MAX: usize = 10_000;

impl Record {
    /// A record without reason, ticket, owner and schedule.
    pub(crate) fn of(author: &str, passage: &Passage, items: Vec<ChangedRow>) -> Self {
        Self {
            author: author.into(),
            applied_by: "".into(),
            reason: "".into(),
            ticket: "".into(),
            approvals: passage.approvals.clone(),
            bypassed: passage.bypassed.clone(),
            items,
            owner: "".into(),
            not_before_ms: 0,
            reached: None,
        }
    }
}

/// The rows whose state a draft changes, without those that follow from layers, and its settings.
pub(crate) fn changed_rows(draft: &Draft<'_, '_>) -> Result<Vec<ChangedRow>, Rejection> {
    let mut found = vec![];
    for (bytes, held) in draft.changed() {
        let key = Key::decode(bytes).ok_or(ConfigRejection::Unreadable { what: "a key" })?;
        if matches!(key, Key::Reference { .. } | Key::PastSteps(_)) {
            continue;
        }
        let before = draft.stored().get(&key)?.map(|held| held.row.state.clone());
        let after = held.map(|held| held.row.state.clone());
        if before != after {
            found.push(ChangedRow { key: bytes.clone(), before, after });
        }
    }
    found.extend_from_slice(draft.settings());
    Ok(found)
}

/// Whether a draft asks again for a retention that the history still exceeds. One record would only make room for its own.
pub(crate) fn continues_removal(draft: &Draft<'_, '_>) -> Result<bool, Rejection> {
    if !draft.sets_retention {
        return Ok(false);
    }
    let keep = draft.state(&Key::Retention)?.unwrap_or_default();
    Ok(history::expired(draft.stored(), &keep, draft.at_ms, 2)?.len() > 1)
}

/// The operations that store a record and the use of an exception, and remove expired records.
pub(crate) fn ops(
    draft: &Draft<'_, '_>,
    record: &Record,
    passage: &Passage,
    stamp: &WriteStamp,
) -> Result<Vec<Op>, Rejection> {
    let reader = draft.stored();
    let (view, now_ms) = (reader.view(), stamp.at_ms);
    let used = exception_uses::put(view, record, passage, stamp);
    let key = Key::History { at_ms: now_ms, change: stamp.change.clone() };
    let row = Row::new(record.encode(), vec![stamp.clone()]);
    let mut ops = vec![Space::CONFIG.put(key.encode(), row.encode())];
    ops.extend(used);
    // Removing records can rewrite large states, for which a kill switch has neither time nor space.
    let Some(keep) = draft.state(&Key::Retention)?.filter(|_| !draft.is_stop) else {
        return Ok(ops);
    };
    let limit =
        if draft.sets_retention { REMOVED_ON_REQUEST_MAX } else { limits::HISTORY_REMOVED_MAX };
    let expired = history::expired(reader, &keep, now_ms, limit)?;
    if let Some(Key::History { at_ms, .. }) = expired.last() {
        ops.extend(scope::remove_rollouts(view, *at_ms)?);
    }
    let mut states = ExpiredStates::default();
    for key in expired {
        if let Some(row) = Space::CONFIG.row(view, key.encode())? {
            states.add(&Record::decode(&Row::decode(&row.value)?.state)?.items);
        }
        ops.push(Space::CONFIG.delete(key.encode()));
        if let Key::History { change, .. } = &key {
            ops.extend(exception_uses::remove_reviewed(view, change)?);
        }
    }
    ops.extend(states.ops(reader, record, stamp)?);
    Ok(ops)
}
