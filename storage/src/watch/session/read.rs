//! Finds the next batch of a session.
//!
//! Cursors with pending revisions are in one of three queues: `ready` (probably in the ring), `behind` (older than the
//! ring) and `parked` (marked, but not dispatched yet). The cursors in `behind` share the last part of history that was
//! read. If `ready` and `behind` both have cursors, they alternate.

use std::sync::Arc;

use meridian_core::command::Commit;
use meridian_core::limits::WATCH_BATCH_REVISIONS_MAX;
use meridian_core::revision::Revision;

use super::Session;
use super::batch::{Batch, Step};
use crate::mutant;
use crate::watch::cursor::{Cursor, Queue};
use crate::watch::event::Entry;
use crate::watch::metrics;

/// The maximum number of commits per read from the ring. The watches of a session share the result.
const PIECE_COMMITS_MAX: usize = 256;
/// The approximate maximum accounted size of these commits, in bytes.
const PIECE_BYTES_MAX: usize = 256 << 10;
/// The number of revisions to check before other tasks get a turn.
const CHECKED_REVISIONS_MAX: usize = 8_192;

/// Contiguous entries.
#[derive(Debug, Default)]
pub(super) struct EntryRange {
    from: Revision,
    entries: Vec<Arc<Entry>>,
}

impl EntryRange {
    fn holds(&self, revision: Revision) -> bool {
        revision >= self.from && revision - self.from < self.entries.len() as Revision
    }

    pub(super) fn clear(&mut self) {
        self.entries = Vec::new();
    }
}

/// The location of a batch in a piece.
struct BatchRange {
    slot: u32,
    past: bool,
    first: usize,
    end: usize,
    events: usize,
    bytes: usize,
    live: Option<Revision>,
}

impl Session {
    /// Returns the next step. A batch has at most [`WATCH_BATCH_REVISIONS_MAX`] revisions and about `budget` bytes, but
    /// at least one revision.
    pub fn next(&mut self, budget: usize) -> Step<'_> {
        let mut looks = 0;
        let found = loop {
            if looks > CHECKED_REVISIONS_MAX {
                return Step::Yield;
            }
            let past_can = !self.behind.is_empty() && !self.past.entries.is_empty();
            if past_can && (self.serve_history_next || self.ready.is_empty()) {
                self.serve_history_next = false;
                if let Some(found) = self.next_from_history(budget, &mut looks) {
                    break found;
                }
                continue;
            }
            self.serve_history_next = true;
            let Some(slot) = self.ready.pop_front() else {
                self.recent.clear();
                return self.request_history();
            };
            if let Some(found) = self.next_from_ring(slot, budget, &mut looks) {
                break found;
            }
        };
        metrics::EVENTS.inc_by(found.events as u64);
        self.batch_of(&found)
    }

    /// Releases the entries read from the ring. Call this before waiting for an unknown time.
    pub fn release(&mut self) {
        self.recent.clear();
    }

    /// Accepts commits read from history: contiguous revisions that begin with the requested `from`. Returns false and
    /// ignores them if they are empty or not contiguous. If they lack previous versions and a watch added meanwhile
    /// needs them, they are dropped and requested again.
    pub fn add_history(&mut self, from: Revision, mut commits: Vec<Commit>) -> bool {
        self.reading = false;
        if self.lacks_previous && self.wants_prev() {
            return true;
        }
        commits.truncate(usize::try_from(self.up_to + 1 - from).unwrap_or(0));
        let contiguous = (from..).zip(&commits).all(|(at, commit)| commit.changes.revision == at);
        if commits.is_empty() || !contiguous {
            return false;
        }
        let entries = commits.into_iter().map(|c| Arc::new(Entry::unshared(c))).collect();
        self.past = EntryRange { from, entries };
        true
    }

    /// Reports that history could not be read. The next call of [`Self::next`] requests it again.
    pub fn history_unavailable(&mut self) {
        self.reading = false;
    }

    fn next_from_ring(
        &mut self,
        slot: u32,
        budget: usize,
        looks: &mut usize,
    ) -> Option<BatchRange> {
        let Self { hub, cursors, ready, behind, parked, recent, up_to, low, .. } = self;
        let cursor = cursors.get_mut(slot as usize)?.as_mut()?;
        if cursor.next > *up_to {
            rest(cursor, Queue::Parked);
            parked.push(slot);
            return None;
        }
        if !recent.holds(cursor.next) {
            let near = cursor.next - PIECE_COMMITS_MAX as Revision;
            let from = if (near..cursor.next).contains(low) { *low } else { cursor.next };
            recent.entries.clear();
            recent.from = from;
            let mut read =
                hub.read(from, *up_to, PIECE_COMMITS_MAX, PIECE_BYTES_MAX, &mut recent.entries);
            if read.is_err() || !recent.holds(cursor.next) {
                recent.entries.clear();
                recent.from = cursor.next;
                read = hub.read(
                    cursor.next,
                    *up_to,
                    PIECE_COMMITS_MAX,
                    PIECE_BYTES_MAX,
                    &mut recent.entries,
                );
            }
            if read.is_err() {
                if !cursor.catching_up {
                    cursor.catching_up = true;
                    metrics::SLOW_WATCHERS.inc();
                }
                cursor.queue = Queue::Behind;
                behind.push_back(slot);
                return None;
            }
        }
        let found = scan(cursor, recent, *up_to, self.compacted, budget, looks);
        // The cursor has reached its start revision.
        self.future -= usize::from(std::mem::take(&mut cursor.future));
        if cursor.is_pending() {
            ready.push_back(slot);
        } else {
            rest(cursor, Queue::Idle);
        }
        found.map(|found| BatchRange { slot, past: false, ..found })
    }

    /// Serves the first cursor whose next revision is in the part of history; drops this part if there is none.
    fn next_from_history(&mut self, budget: usize, looks: &mut usize) -> Option<BatchRange> {
        let Self { cursors, ready, behind, past, up_to, .. } = self;
        for _ in 0..behind.len() {
            let slot = behind.pop_front()?;
            let Some(Some(cursor)) = cursors.get_mut(slot as usize) else {
                continue;
            };
            if !past.holds(cursor.next) {
                *looks += 1;
                behind.push_back(slot);
                continue;
            }
            let found = scan(cursor, past, *up_to, self.compacted, budget, looks);
            if !cursor.is_pending() {
                rest(cursor, Queue::Idle);
            } else if past.holds(cursor.next) {
                behind.push_back(slot);
            } else {
                // The ring may contain the next revision now. If not, the cursor returns to this queue.
                cursor.queue = Queue::Ready;
                ready.push_back(slot);
            }
            if let Some(found) = found {
                return Some(BatchRange { slot, past: true, ..found });
            }
        }
        let reached = behind
            .iter()
            .any(|slot| matches!(cursors.get(*slot as usize), Some(Some(c)) if past.holds(c.next)));
        if !reached {
            past.clear();
        }
        None
    }

    fn request_history(&mut self) -> Step<'_> {
        if self.reading {
            return Step::Idle;
        }
        let lowest = self.behind.iter().filter_map(|slot| Some(self.cursor(*slot)?.next)).min();
        let Some(from) = lowest else {
            return Step::Idle;
        };
        self.reading = true;
        self.lacks_previous = !self.wants_prev();
        let mut before = !self.lacks_previous;
        if mutant::is_on("past-lacks-previous") {
            before = false;
        }
        Step::ReadHistory { from, before, to: self.up_to.min(self.hub.oldest() - 1).max(from) }
    }

    fn batch_of(&self, found: &BatchRange) -> Step<'_> {
        let piece = if found.past { &self.past } else { &self.recent };
        let entries = piece.entries.get(found.first..found.end);
        match (self.cursor(found.slot), entries) {
            (Some(cursor), Some(entries)) => Step::Batch(Batch {
                slot: found.slot,
                id: cursor.id,
                live: found.live,
                events: found.events,
                bytes: found.bytes,
                cursor,
                entries,
                compacted: self.compacted,
            }),
            _ => Step::Yield,
        }
    }
}

/// Moves a cursor without readable revisions to `queue` and ends its catching up.
fn rest(cursor: &mut Cursor, queue: Queue) {
    cursor.queue = queue;
    if std::mem::take(&mut cursor.catching_up) {
        metrics::SLOW_WATCHERS.dec();
    }
}

/// Advances the cursor over the piece, up to its last marked revision or `up_to`, until the batch is full.
fn scan(
    cursor: &mut Cursor,
    piece: &EntryRange,
    up_to: Revision,
    compacted: Revision,
    budget: usize,
    looks: &mut usize,
) -> Option<BatchRange> {
    let stop = cursor.last.min(up_to);
    let mut first = None;
    let mut end = 0;
    let mut revisions = 0;
    let mut events = 0;
    let mut bytes = 0;
    let mut last = 0;
    *looks += 1;
    let skip = (cursor.next - piece.from) as usize;
    for (index, entry) in piece.entries.iter().enumerate().skip(skip) {
        if entry.revision() > stop {
            break;
        }
        *looks += 1;
        let (found, more) = cursor.count_events(entry, compacted);
        if found > 0 {
            let full = bytes + more > budget || revisions == WATCH_BATCH_REVISIONS_MAX;
            if first.is_some() && full {
                break;
            }
            first.get_or_insert(index);
            revisions += 1;
            events += found;
            bytes += more;
            end = index + 1;
            last = entry.revision();
        }
        cursor.next = entry.revision() + 1;
    }
    let live = (!cursor.catching_up).then_some(last);
    first.map(|first| BatchRange { slot: 0, past: false, first, end, events, bytes, live })
}
