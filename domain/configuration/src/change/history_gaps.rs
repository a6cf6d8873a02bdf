//! Where the records do not say what the configuration was.
//!
//! An exchange of tenants is recorded after it has happened, in one or more records, of which some
//! can be missing or lack their rows. A state that is rebuilt across such a gap has never existed.

use std::collections::BTreeMap;

use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use crate::change::guard::exchange;
use crate::change::history::HistoryEntry;
use crate::change::history_index::HistoryIndex;
use crate::change::row_history::RowHistory;
use crate::key::Key;
use crate::reader::{RowReader, Rows as _};
use crate::rejection::ConfigRejection;

/// Fails if the records after a revision lack rows that have changed.
pub(super) fn check_complete(view: &dyn View, revision: Revision) -> Result<(), Rejection> {
    exchanges_after(view, revision).map(drop)
}

/// As [`check_complete`], and fails if the revision may lie between an exchange and its record.
pub(super) fn check_readable(view: &dyn View, revision: Revision) -> Result<(), Rejection> {
    let Some(first) = exchanges_after(view, revision)?.into_iter().next() else { return Ok(()) };
    let previous = HistoryIndex::of_view(view)?.before(first.revision).next();
    if previous.is_some_and(|it| it.revision >= revision) {
        return Ok(());
    }

    // A row that nobody has changed since the exchange still has its revision.
    let present = RowReader::of(view);
    for key in first.record.items.iter().filter_map(|item| Key::decode(&item.key)) {
        if let Some(held) = present.get(&key)?.filter(|held| held.revision < first.revision) {
            return if revision < held.revision { Ok(()) } else { Err(gap(revision, &first)) };
        }
    }
    Err(gap(revision, &first))
}

/// The first record of each later exchange, oldest first. Fails if one of them is incomplete.
fn exchanges_after(view: &dyn View, revision: Revision) -> Result<Vec<HistoryEntry>, Rejection> {
    let history = RowHistory::after(view, revision)?;
    let positions = history.positions([&exchange::item_prefix()]);

    // All records of an exchange have the same time.
    let mut found: BTreeMap<u64, (HistoryEntry, usize)> = BTreeMap::new();
    for position in positions.into_iter().filter(|it| it.revision > revision) {
        let Some(entry) = history.entry(position)? else { continue };
        if exchange::lacks_rows(&entry.record) {
            return Err(gap(revision, &entry));
        }
        found.entry(entry.at_ms).or_insert((entry, 0)).1 += 1;
    }

    let mut firsts = vec![];
    for (first, count) in found.into_values() {
        if count < exchange::number_of_records(&first.record) {
            return Err(gap(revision, &first));
        }
        firsts.push(first);
    }
    firsts.sort_by_key(|first| first.revision);
    Ok(firsts)
}

fn gap(revision: Revision, exchange: &HistoryEntry) -> Rejection {
    ConfigRejection::HistoryIncomplete { revision, change: exchange.change.to_string() }.into()
}
