//! The watches of one client stream.
//!
//! A session is owned by the task of its stream, which repeats three steps:
//!
//! 1. [`Session::collect`] takes the marks and determines how far the session may read.
//! 2. [`Session::next`] returns the next batch: complete revisions of one watch, in order.
//! 3. If a watch needs revisions from history, the owner reads them where it may block and passes them to the session.
//!    Meanwhile, the other watches continue.
//!
//! Watches of a stream that read from history share the reads: each read begins at the watch that is furthest behind,
//! and serves all watches whose next revision it contains.

mod batch;
mod read;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::Waker;

use meridian_core::key::{KeyRange, Space};
use meridian_core::revision::Revision;

pub use self::batch::{Batch, Event, Step};
use self::read::EntryRange;
pub use super::cursor::Filters;
use super::cursor::{Cursor, Queue};
use super::event::EventOptions;
use super::hub::{Hub, Owner};
use super::mailbox::Mailbox;
use super::metrics;
use super::span::Span;
use crate::mutant;

/// The parameters of a watch.
#[derive(Clone, Debug)]
pub struct Watch {
    /// The id chosen by the owner.
    pub id: i64,
    /// The space of the keys.
    pub space: Space,
    /// The keys. Must not be empty.
    pub range: KeyRange,
    /// The first revision, past or future. Zero: begin with the next revision.
    pub start: Revision,
    /// A revision that the owner may have read already. If `start` is zero, the watch begins after this revision.
    pub seen: Revision,
    /// The excluded events.
    pub filters: Filters,
    /// The content of events.
    pub form: EventOptions,
    /// Data of the owner, not interpreted here.
    pub notes: u8,
}

/// The result of adding a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Added {
    /// The slot in the session.
    pub slot: u32,
    /// The current revision of the tenant. A watch without a start revision gets the events after it.
    pub revision: Revision,
}

/// The watches of one client stream for one tenant. Dropping the session removes them.
#[derive(Debug)]
pub struct Session {
    hub: Arc<Hub>,
    mailbox: Arc<Mailbox>,
    number: u32,
    owner: Owner,
    cursors: Vec<Option<Cursor>>,
    free: Vec<u32>,
    /// The session reads only up to this revision.
    up_to: Revision,
    compacted: Revision,
    ready: VecDeque<u32>,
    behind: VecDeque<u32>,
    parked: Vec<u32>,
    recent: EntryRange,
    past: EntryRange,
    /// An estimate of the lowest next revision of the ready cursors. A read from there serves the most cursors.
    low: Revision,
    /// A read from history is pending.
    reading: bool,
    /// The pending or current part of history lacks previous versions, because no watch needed them when it was
    /// requested.
    lacks_previous: bool,
    /// Whether the next batch comes from history, if both live and slow watches have events.
    serve_history_next: bool,
    future: usize,
    prev: usize,
}

impl Session {
    /// Like [`Self::open`], for watches that do not count for the usage and quota of the tenant.
    pub fn open_internal(hub: Arc<Hub>) -> Self {
        let mut session = Self::open(hub);
        session.owner = Owner::Member;
        session
    }

    /// Opens a session without watches.
    pub fn open(hub: Arc<Hub>) -> Self {
        let mailbox = Arc::new(Mailbox::default());
        let number = hub.add_session(mailbox.clone());
        Self {
            up_to: hub.dispatched(),
            hub,
            mailbox,
            number,
            owner: Owner::Tenant,
            cursors: vec![],
            free: vec![],
            compacted: 0,
            ready: VecDeque::new(),
            behind: VecDeque::new(),
            parked: vec![],
            recent: EntryRange::default(),
            past: EntryRange::default(),
            low: 0,
            reading: false,
            lacks_previous: false,
            serve_history_next: false,
            future: 0,
            prev: 0,
        }
    }

    /// The hub of the session.
    pub fn hub(&self) -> &Arc<Hub> {
        &self.hub
    }

    /// The number of watches.
    pub fn watches(&self) -> usize {
        self.cursors.len() - self.free.len()
    }

    /// Adds a watch. Returns `None` if the tenant already has `limit` watches on this member (zero: no limit).
    pub fn add(&mut self, watch: &Watch, limit: u64) -> Option<Added> {
        if !self.hub.count_watch(self.owner, limit) {
            return None;
        }
        let slot = self.free.pop().unwrap_or_else(|| {
            if self.cursors.len() < 4 {
                self.cursors.reserve_exact(1);
            }
            self.cursors.push(None);
            self.cursors.len() as u32 - 1
        });
        self.mailbox.reserve(self.cursors.len());
        self.mailbox.clear(slot);
        let span = Span::new(&watch.range);
        let place = (watch.space, &span);
        let (watcher, present) = self.hub.add(place, watch.filters, self.mailbox.clone(), slot);
        self.up_to = self.up_to.max(present);
        let now = present.max(watch.seen);
        let mut cursor = Cursor::new(watch, span, watcher, present);
        self.future += usize::from(cursor.future);
        self.prev += usize::from(cursor.wants_prev());
        if self.lacks_previous && cursor.wants_prev() {
            self.past.clear();
        }
        if cursor.catching_up {
            metrics::SLOW_WATCHERS.inc();
            cursor.queue = Queue::Ready;
            self.ready.push_back(slot);
        }
        if let Some(place) = self.cursors.get_mut(slot as usize) {
            *place = Some(cursor);
        }
        Some(Added { slot, revision: now })
    }

    /// Removes a watch. It gets no more events.
    pub fn remove(&mut self, slot: u32) {
        let Some(cursor) = self.cursors.get_mut(slot as usize).and_then(Option::take) else {
            return;
        };
        match cursor.queue {
            Queue::Idle => {}
            Queue::Ready => self.ready.retain(|s| *s != slot),
            Queue::Behind => self.behind.retain(|s| *s != slot),
            Queue::Parked => self.parked.retain(|s| *s != slot),
        }
        self.future -= usize::from(cursor.future);
        self.prev -= usize::from(cursor.wants_prev());
        if cursor.catching_up {
            metrics::SLOW_WATCHERS.dec();
        }
        self.hub.remove(self.owner, cursor.place(), cursor.watcher);
        self.mailbox.clear(slot);
        self.free.push(slot);
        if self.behind.is_empty() {
            self.past.clear();
        }
    }

    /// The id of a watch, as chosen by the owner.
    pub fn id(&self, slot: u32) -> Option<i64> {
        self.cursor(slot).map(|cursor| cursor.id)
    }

    /// The key range of a watch.
    pub fn range(&self, slot: u32) -> Option<KeyRange> {
        self.cursor(slot).map(Cursor::range)
    }

    /// All watches: slot, id and data of the owner.
    pub fn each(&self) -> impl Iterator<Item = (u32, i64, u8)> {
        self.cursors
            .iter()
            .enumerate()
            .filter_map(|(slot, c)| c.as_ref().map(|c| (slot as u32, c.id, c.notes)))
    }

    /// Sets the owner's data of a watch.
    pub fn set_notes(&mut self, slot: u32, notes: u8) {
        if let Some(Some(cursor)) = self.cursors.get_mut(slot as usize) {
            cursor.notes = notes;
        }
    }

    /// Whether a watch wants previous versions. Then [`Self::collect`] needs the compacted revision.
    pub fn wants_prev(&self) -> bool {
        self.prev > 0
    }

    /// Takes the marks. From now on, `waker` is called for new marks. Events at or below `compacted` contain no
    /// previous versions.
    pub fn collect(&mut self, waker: &Waker, compacted: Revision) {
        self.mailbox.register(waker);
        self.compacted = self.compacted.max(compacted);
        if self.ready.is_empty() {
            self.low = 0;
        }
        if self.take_marks() {
            // The dispatcher has written a mark, but not advanced `dispatched` yet. If this mailbox was already marked
            // as woken, the dispatcher does not wake it again. One repetition is sufficient, because later marks cause
            // a new wake-up.
            self.hub.wait_for_dispatcher();
            self.take_marks();
        }
        for slot in self.parked.drain(..) {
            if let Some(Some(cursor)) = self.cursors.get_mut(slot as usize) {
                cursor.queue = Queue::Ready;
                self.ready.push_back(slot);
            }
        }
        if self.future > 0 {
            for cursor in self.cursors.iter_mut().flatten() {
                if cursor.future && cursor.next <= self.up_to {
                    cursor.future = false;
                    self.future -= 1;
                }
            }
        }
    }

    /// Empties the mailbox. Returns whether a mark is above the revision that may be read.
    fn take_marks(&mut self) -> bool {
        // Read `dispatched` first: then all marks up to this revision are in the mailbox.
        self.up_to = self.up_to.max(self.hub.dispatched());
        let Self { mailbox, cursors, ready, low, up_to, .. } = self;
        let mut beyond = false;
        mailbox.collect(|slot, mark| {
            let Some(Some(cursor)) = cursors.get_mut(slot as usize) else {
                return;
            };
            beyond |= mark.last > *up_to;
            cursor.add_mark(mark);
            if cursor.is_pending() && cursor.queue == Queue::Idle {
                cursor.queue = Queue::Ready;
                ready.push_back(slot);
                *low = if *low == 0 { cursor.next } else { cursor.next.min(*low) };
            }
        });
        beyond
    }

    /// Dispatches all published commits, so that [`Self::collect`] reaches the current revision.
    pub fn dispatch_all(&self) {
        self.hub.dispatch_to_present();
    }

    /// The slots of watches whose next revision was compacted. They must be canceled.
    pub fn compacted_watches(&self, compacted: Revision) -> Vec<u32> {
        let lost = |slot: &u32| self.cursor(*slot).is_some_and(|c| c.next < compacted);
        self.behind.iter().copied().filter(lost).collect()
    }

    /// Whether a watch needs revisions older than the ring.
    pub fn reads_history(&self) -> bool {
        self.reading || !self.behind.is_empty()
    }

    /// Whether no watch is catching up.
    pub fn is_synced(&self) -> bool {
        !self.cursors.iter().flatten().any(|c| c.catching_up)
    }

    /// The revision up to which all watches have received all their events. `None` if a watch has pending events or
    /// starts in the future.
    pub fn synced_revision(&self) -> Option<Revision> {
        if mutant::is_on("progress-overtakes-events") {
            return Some(self.hub.revision());
        }
        let settled = self.ready.is_empty() && self.behind.is_empty() && self.future == 0;
        settled.then_some(self.up_to)
    }

    /// The revision up to which this watch has received all its events. `None` if it has pending events or starts in
    /// the future.
    pub fn watch_synced_revision(&self, slot: u32) -> Option<Revision> {
        let cursor = self.cursor(slot)?;
        let rests = matches!(cursor.queue, Queue::Idle | Queue::Parked);
        (rests && !cursor.future).then_some(self.up_to)
    }

    fn cursor(&self, slot: u32) -> Option<&Cursor> {
        self.cursors.get(slot as usize)?.as_ref()
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        let slow = self.cursors.iter().flatten().filter(|c| c.catching_up).count();
        metrics::SLOW_WATCHERS.sub(slow as i64);
        let watches = self.cursors.iter().flatten().map(|c| (c.place(), c.watcher));
        self.hub.remove_session(self.number, self.owner, watches);
    }
}
