//! The changes of a live map for one reader, in order and exactly once.
//!
//! A reader remembers the state that it has returned. Where events are missing, because the map was read again or the reader was too
//! slow, it returns the differences from that state instead. So a program that applies all batches always ends with the map's content.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::watch::live::LiveKeys;
use crate::watch::live::snapshot::{Entries, KeySnapshot, apply};
use crate::watch::{Changes, Event};

/// How many events wait for a reader.
const EVENTS_MAX: usize = 10_000;

/// Why a batch has differences instead of the events that happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ResetReason {
    /// It is the first batch, with the whole content.
    Start,
    /// The events were compacted while the client had no connection.
    Compacted,
    /// The cluster was restored from a backup. Revisions can be lower than before.
    Restored,
    /// More than 10,000 events waited for the reader, or the map had too many keys.
    Overflow,
    /// The map has started from the cache, and a member has answered now.
    Cached,
}

/// The changes of one or more complete revisions.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct KeyBatch {
    /// The revision of the state after these events.
    pub revision: i64,
    /// The events in order.
    pub events: Vec<Event>,
    /// Set if the events are only the differences from the state after the previous batch.
    pub reset: Option<ResetReason>,
}

/// What waits for a reader.
#[derive(Default)]
pub(super) struct Queue {
    waiting: VecDeque<Changes>,
    events: usize,
    /// Set if events are missing after those that wait. No further ones are added then.
    reset: Option<ResetReason>,
}

impl Queue {
    pub(super) fn push(&mut self, changes: &Changes) {
        if self.reset.is_some() {
            return;
        }
        if !self.waiting.is_empty() && self.events + changes.events.len() > EVENTS_MAX {
            tracing::warn!(
                "a reader of live keys is too slow; it gets differences instead of events"
            );
            self.reset = Some(ResetReason::Overflow);
            return;
        }
        self.events += changes.events.len();
        self.waiting.push_back(changes.clone());
    }

    /// Notes that the map was read again.
    pub(super) fn interrupt(&mut self, reason: ResetReason) {
        if self.reset != Some(ResetReason::Restored) {
            self.reset = Some(reason);
        }
    }

    fn pop(&mut self) -> Option<Changes> {
        let changes = self.waiting.pop_front()?;
        self.events -= changes.events.len();
        Some(changes)
    }
}

/// A reader of the changes of a [`LiveKeys`]. A slow reader delays neither the map nor other readers.
pub struct KeyBatches {
    map: LiveKeys,
    number: u64,
    /// The content for the first batch.
    first: Option<KeySnapshot>,
    /// The state after the last batch.
    known: Entries,
}

impl KeyBatches {
    pub(super) fn new(map: LiveKeys) -> Self {
        let (number, first) = map.shared.change(|state| {
            state.next_reader += 1;
            state.queues.insert(state.next_reader, Queue::default());
            (state.next_reader, state.snapshot.clone())
        });
        Self { map, number, first: Some(first), known: Entries::new() }
    }

    /// Waits for the next batch. The map already has its changes, and can have later ones. Cancel-safe.
    pub async fn next(&mut self) -> KeyBatch {
        let shared = Arc::clone(&self.map.shared);
        loop {
            let changed = shared.changed.notified();
            if let Some(batch) = self.take() {
                apply(&mut self.known, &batch.events);
                return batch;
            }
            changed.await;
        }
    }

    fn take(&mut self) -> Option<KeyBatch> {
        let (snapshot, reason) = match self.first.take() {
            Some(snapshot) => (snapshot, ResetReason::Start),
            None => {
                let mut state = self.map.shared.state();
                let queue = state.queues.get_mut(&self.number)?;
                if let Some(Changes { events, revision }) = queue.pop() {
                    return Some(KeyBatch { revision, events, reset: None });
                }
                // Under the same lock as the snapshot, so that the queue continues directly after it.
                let reason = queue.reset.take()?;
                (state.snapshot.clone(), reason)
            }
        };
        let events = snapshot.differences(&self.known);
        Some(KeyBatch { revision: snapshot.revision(), events, reset: Some(reason) })
    }
}

impl Drop for KeyBatches {
    fn drop(&mut self) {
        self.map.shared.state().queues.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use bytes::Bytes;
    use futures::FutureExt as _;
    use meridian_core::kv::KeyValue;
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::watch::live::Shared;

    fn map() -> LiveKeys {
        let shared = Arc::new(Shared::default());
        LiveKeys { shared, _stop: Arc::new(CancellationToken::new().drop_guard()) }
    }

    fn put(key: &'static str, revision: i64) -> Changes {
        let kv = KeyValue {
            key: Bytes::from_static(key.as_bytes()),
            create_revision: 1,
            mod_revision: revision,
            version: 1,
            value: Bytes::new(),
            lease: 0,
        };
        Changes { events: vec![Event::Put { kv, prev_kv: None }], revision }
    }

    /// The next batch as text: its reason, and the kind, key and revision of each event.
    fn next(batches: &mut KeyBatches) -> Option<String> {
        let batch = batches.next().now_or_never()?;
        let events = batch.events.iter().map(|event| {
            let sign = if matches!(event, Event::Put { .. }) { '+' } else { '-' };
            format!("{sign}{}{}", String::from_utf8_lossy(event.key()), event.revision())
        });
        Some(format!("{:?} {}", batch.reset, events.collect::<Vec<_>>().join(" ")))
    }

    #[test]
    fn a_reader_gets_the_content_then_events_and_differences_after_a_gap() {
        let map = map();
        map.shared.apply(&put("a", 1));
        let mut batches = map.batches();
        map.shared.apply(&put("b", 2));
        let earlier = map.snapshot();
        map.shared.apply(&put("c", 3));
        assert_eq!((earlier.len(), earlier.revision()), (2, 2));
        assert_eq!(earlier.entries_from(b"aa").count(), 1);
        map.shared.replace(earlier, ResetReason::Restored);
        map.shared.apply(&put("a", 3));
        let all: Vec<_> = std::iter::from_fn(|| next(&mut batches)).collect();
        assert_eq!(all, ["Some(Start) +a1", "None +b2", "None +c3", "Some(Restored) -c3 +a3"]);
        map.shared.apply(&put("d", 4));
        assert_eq!(next(&mut batches).unwrap(), "None +d4");
    }

    #[test]
    fn a_slow_reader_gets_what_has_waited_and_then_the_differences() {
        let map = map();
        let mut batches = map.batches();
        let last = EVENTS_MAX as i64 + 5;
        for revision in 1..=last {
            map.shared.apply(&put("a", revision));
        }
        let all: Vec<_> = std::iter::from_fn(|| next(&mut batches)).collect();
        assert_eq!(all.len(), EVENTS_MAX + 2);
        assert_eq!(all.last().unwrap(), &format!("Some(Overflow) +a{last}"));
    }
}
