//! The keys that an action reveals to the caller, including reads that are part of writes.
//!
//! ```text
//!   range, also filtered or counted          the requested range
//!   transaction, in all branches             ranges, previous versions of puts and deletions, comparisons of values
//!   put, deletion                            the previous version, if requested
//!   read or write of a feature               what the feature defines, by default the keys it needs permission to read
//! ```
//!
//! This is an upper bound: keys that the caller may have seen are included.

use bytes::Bytes;
use meridian_store::access::Action;
use meridian_store::access::verb::Verb;
use meridian_store::audit::record::{ROWS_LISTED_MAX, Row};
use meridian_store::intent::Intent;
use meridian_store::key::{KeyRange, Space};
use meridian_store::query::{KeyRanges, keys_revealed_by_txn};
use meridian_store::rejection::Rejection;
use meridian_store::txn::{Op, Txn};
use meridian_store::view::View;

/// Maximum length of a key in a record, in bytes. Longer keys are truncated.
pub const KEY_BYTES_MAX: usize = 1_024;

/// Whether an action can reveal keys. Most writes cannot, so this check is their only cost.
pub(crate) fn may_reveal_keys(action: Action<'_>) -> bool {
    match action {
        Action::Read(_) | Action::Write(Intent::Txn(_)) => true,
        Action::Write(Intent::Put(put)) => put.prev_kv,
        Action::Write(Intent::Delete(delete)) => delete.prev_kv,
        Action::Write(_)
        | Action::Watch { .. }
        | Action::WatchFiltered { .. }
        | Action::KeepAlive(_)
        | Action::Operate(_)
        | Action::Prepare(_) => false,
    }
}

/// Returns all key ranges that an action reveals.
pub(crate) fn revealed_ranges(view: &dyn View, action: Action<'_>) -> Result<KeyRanges, Rejection> {
    Ok(match action {
        Action::Read(read) => read.revealed_keys(view)?,
        Action::Write(Intent::Put(put)) if put.prev_kv => {
            vec![(put.space, KeyRange::single(put.key.clone()))]
        }
        Action::Write(Intent::Delete(delete)) if delete.prev_kv => {
            vec![(delete.space, delete.range.clone())]
        }
        Action::Write(Intent::Txn(txn)) => keys_revealed_by_txn(txn),
        Action::Write(_)
        | Action::Watch { .. }
        | Action::WatchFiltered { .. }
        | Action::KeepAlive(_)
        | Action::Operate(_)
        | Action::Prepare(_) => vec![],
    })
}

/// Returns the verb of a request and the first key of each of its ranges.
pub(crate) fn requested_keys(view: &dyn View, action: Action<'_>) -> (Option<Verb>, Vec<Row>) {
    match action {
        Action::Write(Intent::Put(put)) => (Some(Verb::Write), vec![row(put.space, &put.key)]),
        Action::Write(Intent::Delete(delete)) => {
            let rows = vec![row(delete.space, &delete.range.start)];
            (Some(Verb::Delete), rows)
        }
        Action::Write(Intent::Txn(txn)) => (Some(Verb::Write), keys(txn)),
        Action::Read(read) => {
            let ranges = read.revealed_keys(view).unwrap_or_default();
            let rows = ranges.iter();
            let rows = rows.map(|(space, range)| row(*space, &range.start));
            (Some(Verb::Read), rows.collect())
        }
        Action::Watch { space, range } => (Some(Verb::Watch), vec![row(space, &range.start)]),
        Action::WatchFiltered { .. } => (Some(Verb::Watch), vec![]),
        Action::KeepAlive(_) => (Some(Verb::Write), vec![]),
        Action::Write(_) | Action::Operate(_) | Action::Prepare(_) => (None, vec![]),
    }
}

/// Returns the keys of a transaction's operations, without nested transactions.
fn keys(txn: &Txn) -> Vec<Row> {
    let ops = txn.success.iter().chain(&txn.failure);
    let rows = ops.filter_map(|op| match op {
        Op::Put(put) => Some(row(put.space, &put.key)),
        Op::Delete(delete) => Some(row(delete.space, &delete.range.start)),
        Op::Range(range) => Some(row(range.space, &range.range.start)),
        Op::Txn(_) => None,
    });
    rows.take(ROWS_LISTED_MAX).collect()
}

/// Returns a row with the name of a key.
pub(crate) fn row(space: Space, key: &Bytes) -> Row {
    Row {
        space,
        key: Bytes::copy_from_slice(key.get(..KEY_BYTES_MAX).unwrap_or(key)),
        before: None,
        after: None,
    }
}

#[cfg(test)]
mod tests {
    use meridian_store::kv::Put;

    use super::*;

    const SPACE: Space = Space::RAW;

    fn put(key: &'static str, prev_kv: bool) -> Put {
        Put { space: SPACE, key: key.into(), value: Some(Bytes::new()), lease: Some(0), prev_kv }
    }

    #[test]
    fn long_keys_are_truncated() {
        let long = Bytes::from(vec![b'k'; 9_000]);
        assert_eq!(row(SPACE, &long).key.len(), KEY_BYTES_MAX);
    }

    #[test]
    fn only_writes_that_return_previous_values_can_reveal_keys() {
        let plain = Intent::Put(put("a", false));
        assert!(!may_reveal_keys(Action::Write(&plain)));
        let shows = Intent::Put(put("a", true));
        assert!(may_reveal_keys(Action::Write(&shows)));
    }
}
