//! The position of a watch in the history. It determines which part of a response is new.

use meridian_api::mvccpb;
use meridian_api::mvccpb::event::EventType;

use crate::kv::key_value;
use crate::watch::{Changes, Event};

/// The next revision that a watch needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Cursor {
    /// Zero until the watch is open: start with the next change.
    next: i64,
}

impl Cursor {
    /// A cursor that starts at `revision`. Zero means the next change.
    pub(super) fn at(revision: i64) -> Self {
        Self { next: revision }
    }

    /// The start revision for opening the watch again.
    pub(super) fn next(self) -> i64 {
        self.next
    }

    /// Called when a member with the current revision `revision` has opened the watch. Resolves a start at "now" to the
    /// revision after it.
    pub(super) fn opened_at(&mut self, revision: i64) {
        if self.next == 0 {
            self.next = revision + 1;
        }
    }

    /// Returns the changes of a response that were not delivered yet, with the cursor after them. `None` if there are
    /// none.
    pub(super) fn skip_delivered(
        self,
        events: Vec<mvccpb::Event>,
        revision: i64,
    ) -> Option<(Changes, Self)> {
        if events.is_empty() {
            // Progress notification: all changes up to `revision` were delivered.
            let advanced = revision >= self.next.saturating_sub(1);
            return advanced.then(|| {
                (Changes { events: vec![], revision }, Self { next: self.next.max(revision + 1) })
            });
        }
        let events: Vec<_> =
            events.into_iter().filter_map(event).filter(|e| e.revision() >= self.next).collect();
        let revision = events.last()?.revision();
        Some((Changes { events, revision }, Self { next: revision + 1 }))
    }
}

/// Converts an event from the wire format. `None` if it has no key.
fn event(event: mvccpb::Event) -> Option<Event> {
    let deleted = event.r#type() == EventType::Delete;
    let kv = event.kv?;
    let prev_kv = event.prev_kv.map(key_value);
    Some(if deleted {
        Event::Delete { key: kv.key, mod_revision: kv.mod_revision, prev_kv }
    } else {
        Event::Put { kv: key_value(kv), prev_kv }
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn puts(revisions: &[i64]) -> Vec<mvccpb::Event> {
        let kv = |revision: &i64| mvccpb::KeyValue {
            key: b"k".as_slice().into(),
            mod_revision: *revision,
            ..Default::default()
        };
        revisions.iter().map(|r| mvccpb::Event { kv: Some(kv(r)), ..Default::default() }).collect()
    }

    fn revisions(changes: &Changes) -> Vec<i64> {
        changes.events.iter().map(Event::revision).collect()
    }

    #[test]
    fn a_watch_from_now_starts_after_the_revision_of_its_creation() {
        let mut cursor = Cursor::at(0);
        cursor.opened_at(7);
        assert_eq!(cursor.next(), 8);
        // Opened again at a member that lags behind: the cursor never goes back.
        cursor.opened_at(3);
        assert_eq!(cursor.next(), 8);
    }

    #[test]
    fn events_seen_before_are_dropped_and_whole_revisions_kept() {
        let (changes, after) = Cursor::at(5).skip_delivered(puts(&[3, 4, 5, 5, 6]), 9).unwrap();
        assert_eq!(revisions(&changes), [5, 5, 6]);
        assert_eq!((changes.revision, after.next()), (6, 7));
        assert!(after.skip_delivered(puts(&[5, 6]), 9).is_none());
    }

    #[test]
    fn progress_moves_the_cursor_and_old_progress_is_dropped() {
        let (changes, after) = Cursor::at(5).skip_delivered(vec![], 9).unwrap();
        assert_eq!((changes.revision, after.next()), (9, 10));
        assert!(after.skip_delivered(vec![], 9).is_some());
        assert!(after.skip_delivered(vec![], 8).is_none());
    }
}
