//! The cursor of a watcher: its key range, and the revisions that it still has to check.
//!
//! ```text
//!             next        last
//!   delivered | to check    |  no known events
//!   ----------+-------------+------------------------------> revision
//! ```
//!
//! `next` never decreases. A cursor with `next > last` is idle. When it is marked at revision m, it has no events
//! before m, so `next` advances to m.

use meridian_core::changes::Change;
use meridian_core::key::{KeyRange, Space};
use meridian_core::revision::{GENESIS, Revision};

use super::event::{Entry, EventOptions};
use super::interest::WatcherId;
use super::mailbox::Mark;
use super::session::Watch;
use super::span::Span;
use crate::mutant;

/// The events that a watcher excludes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Filters {
    /// Exclude writes.
    pub no_put: bool,
    /// Exclude deletions.
    pub no_delete: bool,
}

/// The queue of a cursor in its session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Queue {
    /// No queue: nothing to check.
    Idle,
    /// Has revisions to check, probably in the ring.
    Ready,
    /// Has revisions to check that are older than the ring.
    Behind,
    /// Marked for revisions that the session may not read yet.
    Parked,
}

/// The cursor of a watcher. Most watchers are idle, so it is small: 64 bytes and the span.
#[derive(Debug)]
pub(super) struct Cursor {
    span: Span,
    pub(super) id: i64,
    pub(super) next: Revision,
    pub(super) last: Revision,
    pub(super) watcher: WatcherId,
    space: Space,
    filters: Filters,
    form: EventOptions,
    /// Data of the owner.
    pub(super) notes: u8,
    pub(super) queue: Queue,
    /// Whether it reads revisions from before its creation, or older than the ring.
    pub(super) catching_up: bool,
    /// Whether its start revision does not exist yet.
    pub(super) future: bool,
}

impl Cursor {
    pub(super) fn range(&self) -> KeyRange {
        self.span.range()
    }

    pub(super) fn new(watch: &Watch, span: Span, watcher: WatcherId, present: Revision) -> Self {
        // The first revision of a tenant contains no changes.
        let mut next = if watch.start > 0 {
            watch.start.max(GENESIS + 1)
        } else {
            present.max(watch.seen) + 1
        };
        if mutant::is_on("watch-resumes-one-late") {
            next += Revision::from(watch.start > 0);
        }
        Self {
            span,
            id: watch.id,
            next,
            last: if next <= present { present } else { 0 },
            watcher,
            space: watch.space,
            filters: watch.filters,
            form: watch.form,
            notes: watch.notes,
            queue: Queue::Idle,
            catching_up: next <= present,
            future: watch.start > present,
        }
    }

    pub(super) fn place(&self) -> (Space, &Span) {
        (self.space, &self.span)
    }

    pub(super) fn wants_prev(&self) -> bool {
        self.form.prev
    }

    /// Whether there are revisions to check.
    pub(super) fn is_pending(&self) -> bool {
        self.next <= self.last
    }

    pub(super) fn add_mark(&mut self, mark: Mark) {
        if !self.is_pending() {
            self.next = self.next.max(mark.from);
        }
        self.last = self.last.max(mark.last);
    }

    /// Whether the watcher gets an event for a change.
    pub(super) fn wants(&self, change: &Change) -> bool {
        let mut filtered =
            if change.is_delete() { self.filters.no_delete } else { self.filters.no_put };
        if mutant::is_on("filters-drop-all") {
            filtered |= self.filters.no_put;
        }
        !filtered && change.space == self.space && self.span.contains(&change.key)
    }

    /// The content of events at `revision`. Previous versions are included only if the revision before is not
    /// compacted.
    pub(super) fn form(&self, revision: Revision, compacted: Revision) -> EventOptions {
        EventOptions { prev: self.form.prev && revision > compacted, ..self.form }
    }

    /// The number of events of an entry for this watcher, and their encoded size in bytes.
    pub(super) fn count_events(&self, entry: &Entry, compacted: Revision) -> (usize, usize) {
        let form = self.form(entry.revision(), compacted);
        let mut events = 0;
        let mut bytes = 0;
        for (index, change) in entry.changes().iter().enumerate() {
            if self.wants(change) {
                events += 1;
                bytes += entry.encoded_len(index, form);
            }
        }
        (events, bytes)
    }
}
