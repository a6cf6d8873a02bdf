//! The timer of all heartbeats of a port. Its task runs only while there are any.
//!
//! An entry of a response that has ended is removed when it is due, so at most one interval later.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::coop::unconstrained;
use tokio::time::Instant;

/// Heartbeats are sent up to this time early, so that many share one wake-up.
const TICK_MS: u64 = 250;
/// Other tasks run after so many heartbeats, which need about half a millisecond.
const BEATS_PER_TURN: usize = 64;

/// Something that sends heartbeats.
pub trait Beat: Send + Sync {
    /// Sends one. Never blocks.
    fn beat(&self);
}

/// Sends the heartbeats of many connections. Clones share their state.
#[derive(Clone, Default)]
pub struct HeartbeatTimer(Arc<Mutex<Option<Schedule>>>);

struct Schedule {
    began: Instant,
    /// By the number of the tick at which they are due.
    entries: BTreeMap<u64, Vec<Entry>>,
}

struct Entry {
    target: Weak<dyn Beat>,
    interval_ticks: u64,
}

impl Schedule {
    fn tick(&self) -> u64 {
        self.began.elapsed().as_millis() as u64 / TICK_MS
    }

    fn insert(&mut self, entries: impl IntoIterator<Item = Entry>, after: u64) {
        for entry in entries {
            self.entries.entry(after + entry.interval_ticks).or_default().push(entry);
        }
    }
}

impl HeartbeatTimer {
    /// Calls `target` at an interval until it is dropped.
    pub(super) fn add(&self, target: &Arc<dyn Beat>, interval: Duration) {
        let interval_ticks = (interval.as_millis() as u64 / TICK_MS).max(1);
        let mut schedule = self.0.lock();
        let schedule = schedule.get_or_insert_with(|| {
            // With a budget, sockets would refuse writes although they have room.
            tokio::spawn(unconstrained(self.clone().run()));
            Schedule { began: Instant::now(), entries: BTreeMap::new() }
        });
        let entry = Entry { target: Arc::downgrade(target), interval_ticks };
        schedule.insert([entry], schedule.tick());
    }

    async fn run(self) {
        while let Some((tick, next, mut due)) = self.take_due() {
            for turn in due.chunks(BEATS_PER_TURN) {
                turn.iter().filter_map(|entry| entry.target.upgrade()).for_each(|to| to.beat());
                tokio::task::yield_now().await;
            }
            due.retain(|entry| entry.target.strong_count() > 0);
            if let Some(schedule) = &mut *self.0.lock() {
                schedule.insert(due, tick);
            }
            tokio::time::sleep_until(next).await;
        }
    }

    /// The current tick, the time of the next one, and the entries that are due. `None` if the task must end.
    fn take_due(&self) -> Option<(u64, Instant, Vec<Entry>)> {
        let mut schedule = self.0.lock();
        schedule.take_if(|schedule| schedule.entries.is_empty());
        let schedule = schedule.as_mut()?;
        let tick = schedule.tick();
        let later = schedule.entries.split_off(&(tick + 1));
        let due = std::mem::replace(&mut schedule.entries, later).into_values().flatten();
        Some((tick, schedule.began + Duration::from_millis((tick + 1) * TICK_MS), due.collect()))
    }
}
