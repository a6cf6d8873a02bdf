//! History: a record of every change with all changed rows, before and after. Of large layers, only the
//! [differences](layer_states) are stored.
//!
//! History is stored as separate rows, so compaction of the tenant's keys does not affect it. Plans that read history
//! do not depend on its rows, so a new record does not cause a conflict.
//!
//! History is kept forever unless the tenant limits it ([`RetentionState`]). With a limit, each change removes some of the
//! records that are too old or too many, but none since the oldest labelled revision. Queries for earlier revisions are
//! rejected ([`check_retained`]).
//!
//! Records are changed only to remove secrets that were ordinary configuration before ([`redaction`]).
//!
//! | module | content |
//! |---|---|
//! | `record`, [`layer_states`] | what a write adds to the history; the earlier states of large layers, as differences |
//! | `index`, `row_history` | the indexes by change and by row |
//! | `past_rows`, `gaps` | the rows at an earlier revision, and where the records cannot rebuild them |
//! | `past_state`, `past_difference` | what readers get from an earlier state, and how another one differs |
//! | [`past_impact`] | the effect that an applied change had |
//! | [`recent_activity`] | what has happened since a revision, also without a record |
//! | [`applied_files`], [`applied_secret`] | what directories of files have applied last |
//! | [`directory_owners`] | the directory that owns an object, and the pending changes that it supersedes |
//! | [`redaction`] | removing secrets from the records |

pub mod applied_files;
pub mod applied_secret;
pub mod directory_owners;
pub(crate) mod gaps;
mod index;
pub mod layer_states;
pub(super) mod past_difference;
pub mod past_impact;
pub(crate) mod past_rows;
pub(crate) mod past_state;
pub mod recent_activity;
pub(super) mod record;
pub mod redaction;
pub(crate) mod row_history;

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use meridian_core::codec::{Encoding, Reader, Writer};
use meridian_core::key::{KeyRange, RangeEnd, Space};
use meridian_core::kv::{Order, Range};
use meridian_core::rejection::Rejection;
use meridian_core::revision::Revision;
use meridian_core::view::View;

use self::index::{HistoryIndex, Position};
use self::past_rows::PastRows;
use self::row_history::RowHistory;
use crate::change::Approval;
use crate::change::guard::exception_uses::ExceptionUse;
use crate::key::{Key, RowKind};
use crate::name::{ChangeId, Environment};
use crate::reader::{DecodedRow, Rows};
use crate::rejection::ConfigRejection;
use crate::row::{LabelState, RetentionState, Row, RowState, WriteStamp, last_text};
use crate::time::When;

pub use crate::row::ChangedRow;

/// The key of a record begins with its kind and its time.
const TIME_KEY_BYTES: usize = 9;

/// The history record of a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub author: Box<str>,
    /// The person who applied the change, if different from the author; otherwise empty.
    pub applied_by: Box<str>,
    pub reason: Box<str>,
    pub ticket: Box<str>,
    pub approvals: Vec<Approval>,
    /// Descriptions of the bypassed approvals and freeze windows.
    pub bypassed: Vec<Box<str>>,
    /// All changed rows, ordered by key.
    pub items: Vec<ChangedRow>,
    /// See [`ChangeSet::owner`](crate::change::set::ChangeSet::owner).
    pub owner: Box<str>,
    /// See [`ChangeSet::not_before_ms`](crate::change::set::ChangeSet::not_before_ms). Zero below the level
    /// [`SCHEDULES_IN_HISTORY`](meridian_core::level::SCHEDULES_IN_HISTORY).
    pub not_before_ms: u64,
    /// The environments with [scope tags](crate::change::guard::scope) that it has reached. `None`: this was not recorded.
    pub reached: Option<BTreeSet<Environment>>,
}

/// A history record with its change, time and revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HistoryEntry {
    pub change: ChangeId,
    /// In milliseconds since 1970-01-01T00:00:00Z.
    pub at_ms: u64,
    pub revision: Revision,
    pub record: Record,
    /// The exception that it used. Only the answers of reads have it.
    pub exception: Option<ExceptionUse>,
}

/// Earlier versions cannot read the last three fields, so they are omitted if they are empty.
impl Encoding for Record {
    fn write(&self, row: &mut Writer) {
        for text in [&self.author, &self.applied_by, &self.reason, &self.ticket] {
            row.text(text);
        }
        self.approvals.write(row);
        self.bypassed.write(row);
        self.items.write(row);
        if self.not_before_ms == 0 && self.reached.is_none() {
            last_text::write(&self.owner, row);
        } else {
            row.text(&self.owner);
            row.number(self.not_before_ms);
        }
        if let Some(reached) = &self.reached {
            reached.write(row);
        }
    }

    fn read(row: &mut Reader<'_>) -> Option<Self> {
        let mut record = Self {
            author: row.text()?,
            applied_by: row.text()?,
            reason: row.text()?,
            ticket: row.text()?,
            approvals: Encoding::read(row)?,
            bypassed: Encoding::read(row)?,
            items: Encoding::read(row)?,
            owner: "".into(),
            not_before_ms: 0,
            reached: None,
        };
        if row.is_at_end() {
            return Some(record);
        }
        // Empty fields have one encoding: none.
        record.owner = row.text()?;
        if row.is_at_end() {
            return (!record.owner.is_empty()).then_some(record);
        }
        record.not_before_ms = row.number()?;
        if row.is_at_end() {
            return (record.not_before_ms != 0).then_some(record);
        }
        record.reached = Some(Encoding::read(row)?);
        Some(record)
    }
}

impl RowState for Record {
    const KIND: &'static str = "history";
}

impl Record {
    pub(super) fn item(&self, key: &Bytes) -> Option<&ChangedRow> {
        self.items.get(self.items.binary_search_by(|item| item.key.cmp(key)).ok()?)
    }

    /// The size of the states that it holds, in bytes.
    pub(crate) fn state_bytes(&self) -> usize {
        self.items.iter().flat_map(|it| it.before.iter().chain(&it.after)).map(Bytes::len).sum()
    }
}

impl HistoryEntry {
    /// The entry with the [states of its large layers](layer_states).
    pub fn loaded(mut self, view: &dyn View) -> Result<Self, Rejection> {
        for item in &mut self.record.items {
            *item = layer_states::load_item(view, item)?;
            view.spend(item.before.iter().chain(&item.after).map(Bytes::len).sum())?;
        }
        Ok(self)
    }

    pub(super) fn stamp(&self) -> WriteStamp {
        let (author, change) = (self.record.author.clone(), self.change.clone());
        WriteStamp { revision: self.revision, author, at_ms: self.at_ms, change }
    }
}

/// The records before a revision, latest first; with `prefixes`, only those that have changed such a row. Each is read when it is
/// needed, and is not [loaded](HistoryEntry::loaded).
pub fn before<'v>(
    view: &'v dyn View,
    revision: Revision,
    prefixes: Option<&BTreeSet<Bytes>>,
) -> Result<impl Iterator<Item = Result<HistoryEntry, Rejection>> + use<'v>, Rejection> {
    let index = HistoryIndex::of_view(view)?;
    let positions: Box<dyn Iterator<Item = Position>> = match prefixes {
        Some(prefixes) => {
            let all = RowHistory::after(view, 0)?.positions(prefixes).into_iter();
            Box::new(all.rev().skip_while(move |position| position.revision >= revision))
        }
        None => Box::new(index.before(revision)),
    };
    let records = positions.filter_map(move |position| index.record(position).transpose());
    Ok(records.map(|found| found.and_then(|(key, held)| decode_entry(&key, &held))))
}

/// Up to `limit` records after a revision, oldest first. They are not [loaded](HistoryEntry::loaded).
pub fn after(
    rows: &impl Rows,
    revision: Revision,
    limit: usize,
) -> Result<Vec<HistoryEntry>, Rejection> {
    let index = HistoryIndex::of(rows)?;
    let positions = index.after(revision, limit).into_iter();
    let records = positions.filter_map(|position| index.record(position).transpose());
    records.map(|found| found.and_then(|(key, held)| decode_entry(&key, &held))).collect()
}

/// When the change with exactly this revision took effect, if it has a record.
pub fn time_of(rows: &impl Rows, revision: Revision) -> Result<Option<u64>, Rejection> {
    let next = HistoryIndex::of(rows)?.after(revision - 1, 1).into_iter().next();
    Ok(next.filter(|position| position.revision == revision).map(|position| position.at_ms))
}

/// The keys of all rows that were changed after a time, in milliseconds since 1970-01-01T00:00:00Z.
pub fn changed_after(
    rows: &impl Rows,
    after_ms: u64,
    now_ms: u64,
) -> Result<BTreeSet<Bytes>, Rejection> {
    // Keys begin with the time, so that records of the same 4.7 hours share a prefix. Clocks of members may be ahead by
    // some seconds.
    let period = |ms: u64| ms >> 24;
    let mut found = BTreeSet::new();
    for period in period(after_ms)..=period(now_ms.max(after_ms).saturating_add(60_000)) {
        let mut prefix = vec![b'h'];
        prefix.extend((period << 24).to_be_bytes().into_iter().take(5));
        for (key, held) in rows.peek(&prefix.into(), false)? {
            if matches!(key, Key::History { at_ms, .. } if at_ms > after_ms) {
                let record: Record = held.state()?;
                found.extend(record.items.into_iter().map(|item| item.key));
            }
        }
    }
    Ok(found)
}

/// The record of a change.
pub fn find(rows: &impl Rows, change: &ChangeId) -> Result<HistoryEntry, Rejection> {
    find_unloaded(rows, change)?.loaded(rows.untracked())
}

/// As [`find`], for those who need no states of layers.
pub fn find_unloaded(rows: &impl Rows, change: &ChangeId) -> Result<HistoryEntry, Rejection> {
    let found = HistoryIndex::of(rows)?.find(change)?;
    let missing = || ConfigRejection::NotFound { what: "change", name: change.to_string() };
    let (key, held) = found.ok_or_else(missing)?;
    decode_entry(&key, &held)
}

pub(super) fn decode_entry(key: &Key, held: &DecodedRow) -> Result<HistoryEntry, Rejection> {
    let Key::History { at_ms, change } = key else {
        return Err(ConfigRejection::Unreadable { what: "history" }.into());
    };
    Ok(HistoryEntry {
        change: change.clone(),
        at_ms: *at_ms,
        revision: held.written_at(),
        record: held.state()?,
        exception: None,
    })
}

/// Converts a point in the past to a revision. For a time, it is that of the last change at or before this time, or 1
/// if there is none.
pub fn revision_of(rows: &impl Rows, view: &dyn View, when: &When) -> Result<Revision, Rejection> {
    let current = view.revision();
    let revision = match when {
        When::Now => current,
        When::Revision(revision) => *revision,
        When::Time(at_ms) => revision_at(rows.untracked(), *at_ms)?,
        When::Label(name) => {
            let found = rows.state::<LabelState>(&Key::Label(name.clone()))?;
            let found = found.ok_or_else(|| ConfigRejection::NotFound {
                what: "label",
                name: name.to_string(),
            })?;
            found.revision
        }
    };
    if revision > current {
        return Err(Rejection::FutureRevision { current });
    }
    Ok(revision)
}

/// The revision of the last change at or before a time; 1 if there is none.
fn revision_at(view: &dyn View, at_ms: u64) -> Result<Revision, Rejection> {
    let start = RowKind::History.prefix();
    // No name begins with this byte.
    let end = RangeEnd::Before([&start[..], &at_ms.to_be_bytes(), &[0xff]].concat().into());
    let until = Range::of(Space::CONFIG, KeyRange { start, end });
    let last = view.range(&Range { order: Order::Descend, limit: 1, ..until })?.kvs;
    let Some(time) = last.first().and_then(|row| row.key.get(..TIME_KEY_BYTES)) else {
        return Ok(1);
    };

    // Changes that were due together have the same time, and their keys are ordered by name.
    let mut revision = 1;
    for row in Space::CONFIG.rows(view, KeyRange::prefix(Bytes::copy_from_slice(time)))? {
        let written_at = DecodedRow::new(row.mod_revision, Row::decode(&row.value)?).written_at();
        revision = revision.max(written_at);
    }
    Ok(revision)
}

/// Converts the point of a restore to a revision. A point before the first change is rejected, because restoring it would
/// delete all configuration.
pub fn revision_to_restore(
    rows: &impl Rows,
    view: &dyn View,
    when: &When,
) -> Result<Revision, Rejection> {
    let revision = revision_of(rows, view, when)?;
    check_retained(rows, revision)?;
    match HistoryIndex::of(rows)?.begins() {
        Some(first) if revision < first => {
            let what = "the configuration".into();
            Err(ConfigRejection::NotYetCreated { what }.into())
        }
        _ => Ok(revision),
    }
}

/// Up to `limit` expired records that a change at `now_ms` must remove. `keep` is the retention after the change.
pub fn expired(
    rows: &impl Rows,
    keep: &RetentionState,
    now_ms: u64,
    limit: usize,
) -> Result<Vec<Key>, Rejection> {
    // A label that is set concurrently may need these records. Guard the labels, so that the change is then planned
    // again.
    let mut oldest_labelled = Revision::MAX;
    for (_, held) in rows.peek(&RowKind::Label.prefix(), true)? {
        oldest_labelled = oldest_labelled.min(held.state::<LabelState>()?.revision);
    }
    let index = HistoryIndex::of(rows)?;
    let (count, oldest) = index.oldest(limit + 1);
    let next = oldest.iter().skip(1).map(|position| position.revision).chain([Revision::MAX]);
    let candidates = oldest.iter().zip(next).take(limit);
    let mut expired = vec![];
    for (before, (position, next)) in candidates.enumerate() {
        // Count the record of the planned change, too.
        let is_one_too_many = keep.changes != 0 && (count + 1 - before) as u64 > keep.changes;
        let is_too_old = keep.age_ms != 0 && position.at_ms.saturating_add(keep.age_ms) < now_ms;
        // A labelled revision needs the last record at or before it.
        if next > oldest_labelled || !(is_one_too_many || is_too_old) {
            break;
        }
        expired.extend(index.record(*position)?.map(|(key, _)| key));
    }
    Ok(expired)
}

/// Returns an error if history no longer covers a revision.
pub fn check_retained(rows: &impl Rows, revision: Revision) -> Result<(), Rejection> {
    let has_limit = rows.get(&Key::Retention)?.is_some();
    let Some(begins) = HistoryIndex::of(rows)?.begins().filter(|it| revision < *it) else {
        return Ok(());
    };

    // A limit that was reverted can have removed records, too.
    let key = Key::Retention.encode();
    if has_limit || !RowHistory::after(rows.untracked(), 0)?.keys(&key).is_empty() {
        return Err(ConfigRejection::HistoryExpired { begins }.into());
    }
    Ok(())
}

/// The old states of all rows that have changed since a revision. This works for the whole history, also after compaction.
pub fn states_at(
    rows: &impl Rows,
    revision: Revision,
) -> Result<BTreeMap<Bytes, Option<Bytes>>, Rejection> {
    check_retained(rows, revision)?;
    let changed = PastRows::at(rows.untracked(), revision)?.changed_rows(&KeyRange::all())?;
    Ok(changed.into_iter().map(|(key, row)| (key, row.map(|row| row.state))).collect())
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// Never change these bytes: the history of configuration could no longer be read.
    #[test]
    fn frozen_bytes_of_records() {
        const BEGIN: &[u8] = b"\x01a\0\x01r\0\0\0\x01\x01k\0\0";
        let record = |owner: &str, not_before_ms| Record {
            author: "a".into(),
            applied_by: "".into(),
            reason: "r".into(),
            ticket: "".into(),
            approvals: vec![],
            bypassed: vec![],
            items: vec![ChangedRow { key: Bytes::from_static(b"k"), before: None, after: None }],
            owner: owner.into(),
            not_before_ms,
            reached: None,
        };
        for (owner, not_before_ms, end) in [
            ("", 0, &b""[..]),
            ("o", 0, b"\x01o"),
            ("", 300, b"\0\xac\x02"),
            ("o", 1, b"\x01o\x01"),
        ] {
            let record = record(owner, not_before_ms);
            let bytes = [BEGIN, end].concat();
            assert_eq!(record.encode(), bytes);
            assert_eq!(Record::decode(&bytes), Ok(record));
        }
        let prod = Environment::new("prod").unwrap();
        for (reached, end) in [([].into(), &b"\0\0\0"[..]), ([prod].into(), b"\0\0\x01\x04prod")] {
            let record = Record { reached: Some(reached), ..record("", 0) };
            let bytes = [BEGIN, end].concat();
            assert_eq!(record.encode(), bytes);
            assert_eq!(Record::decode(&bytes), Ok(record));
        }
        for end in [&b"\0"[..], b"\x01o\0", b"\0\0", b"\x01o\x01\x01"] {
            assert!(Record::decode(&[BEGIN, end].concat()).is_err(), "{end:?}");
        }
    }
}
