//! The entries after a state in a log that may be damaged, read without changing it: for a member whose log does not open, and for
//! recovery after the loss of a majority.
//!
//! The state contains only committed entries, so no record about these is needed, and reading continues behind damage. The question is
//! whether the damage hides something that concerns later entries:
//!
//! ```text
//!   after records that cannot be read                                the entries after the state
//!   an entry or a truncation that the state covers                   begin again; nothing was lost
//!   the next entry, with the term of the previous one                continue: one leader wrote both (Log Matching Property)
//!   a checkpoint or a truncation that names an entry that was read   continue
//!   any other entry, or the end of the log                           end with the last one that is known to be committed
//! ```
//!
//! Records of an interrupted write are ignored as at the start of a member. The caller must hold the lock of the data directory.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::log_state::{LogState, StateChange};
use super::memory::{Memory, Source};
use super::record::{Header, Kind};
use super::repair::{self, Found, Report};
use super::segment::Segment;
use super::{Entry, read, recover};
use crate::disk::Disk;
use crate::fault::Fault;
use crate::seal::Seal;

/// The size of the cache of the newest entries, in bytes.
const TAIL_BYTES: usize = 4 * 1024 * 1024;

/// A log that cannot be written.
pub struct OfflineLog {
    entries: Continuation,
    seal: Arc<dyn Seal>,
    report: Report,
}

impl OfflineLog {
    /// Reads and verifies the log in `dir`, and keeps its entries after `state`; `None` if there is no log. A damaged log is no error,
    /// see [`OfflineLog::loss`].
    pub fn open(
        disk: &dyn Disk,
        seal: Arc<dyn Seal>,
        dir: &Path,
        state: LogId,
    ) -> Result<Option<Self>, Fault> {
        let mut entries = Continuation::new(state);
        let report = repair::inspect_with(disk, &*seal, dir, &mut |of| entries.add(of, &*seal))?;
        if entries.memory.segments.is_empty() && report.damage.is_empty() {
            return Ok(None);
        }
        if entries.rest == Rest::Replaced && report.damage.is_empty() {
            entries.rest = Rest::Complete;
        }
        if entries.rest != Rest::Complete {
            entries.truncate(entries.committed);
        }
        Ok(Some(Self { entries, seal, report }))
    }

    /// The damage, and the last vote.
    pub fn report(&self) -> &Report {
        &self.report
    }

    /// Why entries after the state may be missing that the member had flushed.
    pub fn loss(&self) -> Option<Fault> {
        if self.entries.rest == Rest::Complete {
            return None;
        }
        Some(match self.report.damage.last() {
            Some(repair::Damage { path, offset, what, .. }) => {
                Fault::Damaged { path: path.clone(), offset: *offset, what: what.clone() }
            }
            None => Fault::Inconsistent {
                what: format!("the log does not continue the newest state, at {}", self.state()),
            },
        })
    }

    /// Whether the member can continue with these entries as if there were no damage: see
    /// [`Quarantine::keep_entries`](super::quarantine::Quarantine::keep_entries).
    pub fn can_continue(&self) -> bool {
        let fits = self.entries.bytes < u64::from(super::SEGMENT_BYTES_MAX);
        self.loss().is_none() && self.report.vote_certain && self.state().index > 0 && fits
    }

    /// The position after which the entries begin.
    pub fn state(&self) -> LogId {
        self.entries.state
    }

    /// The last entry, or the state if there is none.
    pub fn last(&self) -> LogId {
        self.entries.last()
    }

    /// Whether this entry is in the log, or is the last one of the state.
    pub fn contains(&self, entry: LogId) -> bool {
        self.entries.contains(entry)
    }

    /// Reads entries after an index: about `max_bytes` bytes, but at least one entry if it exists.
    pub fn entries_after(&self, index: u64, max_bytes: usize) -> Result<Vec<Entry>, Fault> {
        let from = index.saturating_add(1);
        match self.entries.memory.find(from, u64::MAX, max_bytes) {
            Source::Entries(entries) => Ok(entries),
            Source::Files(first, places) => read::entries(first, &places, &*self.seal),
        }
    }
}

/// What is known about the log after the entries that were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rest {
    /// It ends with them.
    Complete,
    /// Unreadable records follow them.
    Unknown,
    /// It has entries that cannot be read, or that do not follow them.
    Lost,
    /// It has entries of another leader at the position of the state. A snapshot has replaced them and all that follow.
    Replaced,
}

/// The entries after a state, while the log is read.
struct Continuation {
    state: LogId,
    memory: Memory,
    /// The last of them that is known to be committed.
    committed: LogId,
    rest: Rest,
    /// The size of their records, at most.
    bytes: u64,
}

impl Continuation {
    fn new(state: LogId) -> Self {
        let at = Some(state);
        let memory =
            Memory::new(LogState { purged: at, last: at, ..LogState::default() }, TAIL_BYTES);
        Self { state, memory, committed: state, rest: Rest::Complete, bytes: 0 }
    }

    fn last(&self) -> LogId {
        self.memory.log_state().last.unwrap_or(self.state)
    }

    fn contains(&self, entry: LogId) -> bool {
        entry == self.state || self.memory.log_id(entry.index) == Some(entry)
    }

    /// Removes the entries after the state or one of them.
    fn truncate(&mut self, last: LogId) {
        // This cannot fail: nothing after the state is purged or marked as committed in `memory`.
        let _ = self.memory.apply(&StateChange::Truncated(Some(last)));
        self.committed = self.committed.min(last);
    }

    fn add(&mut self, found: Found<'_>, seal: &dyn Seal) -> Result<(), Fault> {
        match found {
            Found::Record(segment, header, body) => self.record(segment, header, body, seal)?,
            Found::DamagedEntry(entry) => self.ends_with(entry),
            Found::Gap if self.rest == Rest::Complete => self.rest = Rest::Unknown,
            Found::Gap => {}
        }
        Ok(())
    }

    fn record(
        &mut self,
        segment: &Segment,
        header: &Header,
        body: &Bytes,
        seal: &dyn Seal,
    ) -> Result<(), Fault> {
        let number = segment.header.binding.segment;
        self.memory.segments.entry(number).or_insert_with(|| segment.clone());
        let id = header.log_id.unwrap_or_default();
        match header.kind {
            Kind::Entry if self.continues_with(id) => {
                let entry = read::open(header, body.clone(), segment, seal)?;
                let place = recover::location(&entry, header, segment);
                self.bytes += u64::from(place.len) + crate::seal::OVERHEAD_BYTES as u64 + 8;
                let appended = self.memory.append(entry, Some(place));
                self.rest = if appended.is_ok() { Rest::Complete } else { Rest::Lost };
            }
            Kind::Entry | Kind::Truncated => self.ends_with(id),
            Kind::Checkpoint => {
                match LogState::decode(&segment.open_body(header, body.clone(), seal)?) {
                    Some(log_state) => self.ends_with(log_state.last.unwrap_or_default()),
                    None => self.rest = Rest::Lost,
                }
            }
            // The log continues after a snapshot of the leader.
            Kind::Purged if id.index > self.last().index => self.rest = Rest::Lost,
            Kind::Purged if id == self.state && self.rest == Rest::Replaced => self.ends_with(id),
            Kind::Committed if self.contains(id) => self.committed = self.committed.max(id),
            Kind::Purged | Kind::Committed | Kind::Vote | Kind::FlushMarker => {}
        }
        Ok(())
    }

    /// Whether an entry is certainly the next one.
    fn continues_with(&self, entry: LogId) -> bool {
        let last = self.last();
        let is_certain = match self.rest {
            Rest::Complete => entry.term >= last.term,
            Rest::Unknown => entry.term == last.term,
            Rest::Lost | Rest::Replaced => false,
        };
        is_certain && Some(entry.index) == last.index.checked_add(1)
    }

    /// Handles a record by which the log ends with an entry at this point.
    fn ends_with(&mut self, entry: LogId) {
        let is_older = entry.index < self.state.index;
        // Also if the log was truncated there in unreadable records: an entry with the same id is the same entry.
        if is_older || self.contains(entry) {
            self.truncate(if is_older { self.state } else { entry });
            self.rest = Rest::Complete;
        } else if entry.index == self.state.index || entry.term < self.state.term {
            self.truncate(self.state);
            self.rest = Rest::Replaced;
        } else if self.rest != Rest::Replaced {
            self.rest = Rest::Lost;
        }
    }
}
