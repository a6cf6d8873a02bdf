//! The last minutes of this member: the writes that it has answered, elections and backups.
//!
//! The overview of the cluster adds up those of all members. Everything is in memory and has a
//! fixed maximum size, so a restart forgets it. Metrics are for longer times.

use std::collections::VecDeque;
use std::time::Duration;

use meridian_store_proto::api::v1::{
    ActivityEvent, ActivityInterval, ActivityKind, ClusterActivity,
};
use parking_lot::Mutex;

/// The length of an interval, in milliseconds. Intervals begin at its multiples on all members.
const INTERVAL_MS: u64 = 5_000;
/// How long intervals are kept, in milliseconds.
pub const WINDOW_MS: u64 = 15 * 60 * 1_000;
const INTERVALS_MAX: usize = (WINDOW_MS / INTERVAL_MS) as usize + 1;
const EVENTS_MAX: usize = 64;

/// The activity of a member. Times are milliseconds since the Unix epoch.
#[derive(Debug)]
pub struct Activity {
    started_ms: u64,
    /// Only intervals with writes, so that an idle member needs no timer.
    intervals: Mutex<VecDeque<Writes>>,
    events: Mutex<VecDeque<ActivityEvent>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Writes {
    start_ms: u64,
    count: u32,
    total: Duration,
    longest: Duration,
}

impl Activity {
    pub fn new(now_ms: u64) -> Self {
        Self { started_ms: now_ms, intervals: Mutex::default(), events: Mutex::default() }
    }

    /// Counts a write that has succeeded.
    pub fn add_write(&self, now_ms: u64, duration: Duration) {
        let start_ms = interval_start(now_ms);
        let mut intervals = self.intervals.lock();
        if intervals.back().is_none_or(|last| last.start_ms != start_ms) {
            push(&mut intervals, Writes { start_ms, ..Writes::default() }, INTERVALS_MAX);
        }
        if let Some(writes) = intervals.back_mut() {
            writes.count = writes.count.saturating_add(1);
            writes.total = writes.total.saturating_add(duration);
            writes.longest = writes.longest.max(duration);
        }
    }

    pub fn add_event(&self, now_ms: u64, kind: ActivityKind, text: String) {
        let event = ActivityEvent { at_unix_ms: now_ms, kind: kind.into(), text };
        push(&mut self.events.lock(), event, EVENTS_MAX);
    }

    /// All finished intervals of the window since the start, and all events that are kept.
    pub fn read(&self, now_ms: u64) -> ClusterActivity {
        let kept = self.intervals.lock().clone();
        let first = interval_start(self.started_ms.max(now_ms.saturating_sub(WINDOW_MS)));
        let starts = (first..interval_start(now_ms)).step_by(INTERVAL_MS as usize);
        let intervals = starts.map(|start_ms| {
            // Concurrent writes at the border of two intervals can split them into several parts.
            let parts = || kept.iter().filter(move |writes| writes.start_ms == start_ms);
            let writes = parts().fold(0, |sum, part| part.count.saturating_add(sum));
            let total: Duration = parts().map(|part| part.total).sum();
            let longest = parts().map(|part| part.longest).max().unwrap_or_default();
            ActivityInterval {
                start_unix_ms: start_ms,
                writes,
                latency_ms: milliseconds(total) / f64::from(writes.max(1)),
                latency_max_ms: milliseconds(longest),
            }
        });

        ClusterActivity {
            interval_seconds: (INTERVAL_MS / 1_000) as u32,
            intervals: intervals.collect(),
            events: self.events.lock().iter().cloned().collect(),
        }
    }
}

pub fn milliseconds(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

fn interval_start(unix_ms: u64) -> u64 {
    unix_ms - unix_ms % INTERVAL_MS
}

fn push<T>(queue: &mut VecDeque<T>, item: T, length_max: usize) {
    if queue.len() >= length_max {
        queue.pop_front();
    }
    queue.push_back(item);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiet_intervals_are_reported_and_the_unfinished_one_is_not() {
        let activity = Activity::new(11_000);
        for (at, ms) in [(12_000, 2), (14_999, 6), (26_000, 1)] {
            activity.add_write(at, Duration::from_millis(ms));
        }

        let read = activity.read(27_000).intervals;
        let shown = read.iter().map(|it| {
            format!("{} {} {} {}", it.start_unix_ms, it.writes, it.latency_ms, it.latency_max_ms)
        });
        assert_eq!(shown.collect::<Vec<_>>(), ["10000 2 4 6", "15000 0 0 0", "20000 0 0 0"]);
    }

    #[test]
    fn memory_stays_bounded_and_the_window_complete() {
        let activity = Activity::new(0);
        for at in (0..=3 * WINDOW_MS).step_by(1_000) {
            activity.add_write(at, Duration::from_millis(1));
            activity.add_event(at, ActivityKind::Election, String::new());
        }

        let read = activity.read(3 * WINDOW_MS);
        assert_eq!(activity.intervals.lock().len(), INTERVALS_MAX);
        assert_eq!((read.intervals.len(), read.events.len()), (180, EVENTS_MAX));
        assert!(read.intervals.iter().all(|interval| interval.writes == 5));
    }
}
