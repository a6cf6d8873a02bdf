//! The results of a session: steps, batches and events.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use meridian_core::revision::Revision;

use crate::watch::cursor::Cursor;
use crate::watch::event::{Entry, EventOptions};

/// The next step of a session.
#[derive(Debug)]
pub enum Step<'a> {
    /// Nothing to do until the session is woken.
    Idle,
    /// Many revisions were checked without finding events. Let other tasks run, then call again.
    Yield,
    /// Events of one watch.
    Batch(Batch<'a>),
    /// Read the revisions `from..=to` from history (or complete revisions from the beginning of this range) and pass
    /// them to the session. Returned only once until the session gets them, or is told that they cannot be read.
    ReadHistory {
        /// The first revision.
        from: Revision,
        /// The last revision.
        to: Revision,
        /// Whether the previous versions of changed keys are needed.
        before: bool,
    },
}

/// Consecutive events of one watch: complete revisions, never empty.
#[derive(Debug)]
pub struct Batch<'a> {
    /// The slot of the watch.
    pub slot: u32,
    /// The id of the watch.
    pub id: i64,
    /// The revision of the last event, or `None` if the watch is catching up.
    pub live: Option<Revision>,
    /// The number of events.
    pub events: usize,
    /// The encoded size of the events, in bytes.
    pub bytes: usize,
    pub(super) cursor: &'a Cursor,
    pub(super) entries: &'a [Arc<Entry>],
    pub(super) compacted: Revision,
}

impl Batch<'_> {
    /// The owner's data of the watch.
    pub fn notes(&self) -> u8 {
        self.cursor.notes
    }

    /// The events, in order.
    pub fn events(&self) -> impl Iterator<Item = Event<'_>> {
        self.entries.iter().flat_map(move |entry| {
            let form = self.cursor.form(entry.revision(), self.compacted);
            entry
                .changes()
                .iter()
                .enumerate()
                .filter(|(_, change)| self.cursor.wants(change))
                .map(move |(index, _)| Event { entry, index, form })
        })
    }
}

/// An event of a [`Batch`], with the content requested by its watch.
#[derive(Clone, Copy, Debug)]
pub struct Event<'a> {
    entry: &'a Entry,
    index: usize,
    form: EventOptions,
}

impl<'a> Event<'a> {
    /// The revision of the event.
    pub fn revision(&self) -> Revision {
        self.entry.revision()
    }

    /// The key that changed.
    pub fn key(&self) -> &'a [u8] {
        self.entry.changes().get(self.index).map_or(&[], |change| change.key.as_ref())
    }

    /// The length of the encoded event.
    pub fn encoded_len(&self) -> usize {
        self.entry.encoded_len(self.index, self.form)
    }

    /// Appends the encoded event: one field `events` of a `WatchResponse`.
    pub fn write(&self, into: &mut BytesMut) {
        self.entry.write(self.index, self.form, into);
    }

    /// The encoded event as a shared buffer.
    pub fn shared(&self) -> Bytes {
        self.entry.encoded_shared(self.index, self.form)
    }
}
