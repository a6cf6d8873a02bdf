//! When entries were committed, by the leader's clock.
//!
//! Entries are often archived later than they were committed: the storage may have been away for an hour. So that a
//! restore can still stop at any second of that hour, the times are recorded when entries are committed, and the log is
//! cut into segments at these times.
//!
//! ```text
//!   record(120, 9:00:01)   record(250, 9:00:02)   record(255, 9:00:03)
//!            |                      |                     |
//!   ..  119  120 | 121  ..  249  250 | 251  ..  254  255  |        three batches, whenever they are uploaded
//! ```

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use meridian_storage::store::Digest;
use meridian_storage::wal::Entry;

use super::segment::Batch;

/// The duration of a segment, in milliseconds.
const SEGMENT_MS: u64 = 1_000;

/// A segment is closed when its entries reach this size, in bytes. Packing makes three copies of it, which should stay in the
/// processor's cache and reuse the same memory.
const SEGMENT_BYTES: usize = 1 << 20;

/// The maximum number of recorded times: two hours and a quarter. Beyond it, every second one is dropped, so that the
/// log is restored to every two seconds, then four.
const TIMES_MAX: usize = 8_192;

/// All entries up to `index` were committed by `time_ms`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Mark {
    index: u64,
    time_ms: u64,
    /// When this was recorded. Unlike the time of the leader, it cannot be set.
    at: Instant,
}

/// The times at which entries were committed, for entries that are not archived yet.
#[derive(Clone, Debug, Default)]
pub struct CommitTimes {
    marks: VecDeque<Mark>,
}

impl CommitTimes {
    /// Records that the log is committed up to `index` at the leader's time `time_ms`. Call this at least every second
    /// while entries are committed. A time that is less than a second before the last one is replaced by it, because the
    /// clocks of leaders differ a little. After a larger step, the clock was wrong before or is wrong now.
    pub fn record(&mut self, index: u64, time_ms: u64) {
        let time_ms = match self.marks.back() {
            Some(last) if index <= last.index => return,
            Some(last) if time_ms.saturating_add(SEGMENT_MS) > last.time_ms => {
                time_ms.max(last.time_ms)
            }
            _ => time_ms,
        };
        let mark = Mark { index, time_ms, at: Instant::now() };
        let before = self.marks.iter().nth_back(1);
        let passed = before.and_then(|before| time_ms.checked_sub(before.time_ms));
        let is_open = passed.is_some_and(|passed| passed < SEGMENT_MS);
        match self.marks.back_mut() {
            Some(last) if is_open => *last = mark,
            _ => self.marks.push_back(mark),
        }
        if self.marks.len() > TIMES_MAX {
            // The newest one stays: it says how far the log is committed.
            let mut position = self.marks.len();
            self.marks.retain(|_| {
                position -= 1;
                position.is_multiple_of(2)
            });
        }
    }

    /// The last committed entry.
    pub fn committed(&self) -> u64 {
        self.marks.back().map_or(0, |mark| mark.index)
    }

    /// The time at which `index` was committed, or shortly after it. `None` if no later entry was recorded.
    pub fn time_of(&self, index: u64) -> Option<u64> {
        let after = self.marks.partition_point(|mark| mark.index < index);
        self.marks.get(after).map(|mark| mark.time_ms)
    }

    /// How long `index` has been committed. `None` if no later entry was recorded.
    pub fn age_of(&self, index: u64) -> Option<Duration> {
        let after = self.marks.partition_point(|mark| mark.index < index);
        self.marks.get(after).map(|mark| mark.at.elapsed())
    }

    /// Forgets the times of entries up to `index`, which are archived.
    pub fn forget(&mut self, index: u64) {
        while self.marks.front().is_some_and(|mark| mark.index <= index) {
            self.marks.pop_front();
        }
    }

    /// Cuts consecutive entries into segments. Entries that are not committed are left out. Each state hash of
    /// `digests` is stored with its entry.
    pub fn cut(&self, entries: Vec<Entry>, digests: &[Digest]) -> Vec<Batch> {
        let mut batches: Vec<Batch> = vec![];
        let (mut end, mut bytes) = (0, 0);
        for entry in entries {
            let index = entry.log_id.index;
            let after = self.marks.partition_point(|mark| mark.index < index);
            let Some(mark) = self.marks.get(after) else {
                break;
            };
            if end != mark.index || bytes >= SEGMENT_BYTES {
                (end, bytes) = (mark.index, 0);
                batches.push(Batch { time_ms: mark.time_ms, entries: vec![], digests: vec![] });
            }
            bytes += entry.payload.len();
            if let Some(batch) = batches.last_mut() {
                let digest = digests.iter().find(|digest| digest.applied == entry.log_id);
                batch.digests.extend(digest);
                batch.entries.push(entry);
            }
        }
        batches
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use bytes::Bytes;
    use meridian_core::revision::LogId;
    use meridian_storage::wal::Kind;
    use proptest::prelude::*;

    use super::*;

    fn entries(indexes: std::ops::RangeInclusive<u64>, bytes: usize) -> Vec<Entry> {
        let entry = |index| Entry {
            log_id: LogId { term: 1, index },
            kind: Kind::Normal,
            payload: Bytes::from(vec![0; bytes]),
        };
        indexes.map(entry).collect()
    }

    fn cuts(batches: &[Batch]) -> Vec<(u64, u64, u64)> {
        let ends = |batch: &Batch| {
            let (first, last) = (batch.entries.first().unwrap(), batch.entries.last().unwrap());
            (first.log_id.index, last.log_id.index, batch.time_ms)
        };
        batches.iter().map(ends).collect()
    }

    #[test]
    fn a_segment_ends_after_a_second() {
        let mut times = CommitTimes::default();
        for (index, time_ms) in [(5, 0), (8, 400), (9, 900), (12, 1_300), (20, 9_000)] {
            times.record(index, time_ms);
        }
        let all = times.cut(entries(4..=30, 1), &[]);
        assert_eq!(cuts(&all), [(4, 5, 0), (6, 9, 900), (10, 12, 1_300), (13, 20, 9_000)]);
        assert_eq!((times.time_of(7), times.time_of(21)), (Some(900), None));
        times.forget(9);
        assert_eq!(cuts(&times.cut(entries(10..=11, 1), &[])), [(10, 11, 1_300)]);
    }

    #[test]
    fn a_segment_ends_when_it_is_large() {
        let mut times = CommitTimes::default();
        times.record(10, 0);
        let all = times.cut(entries(1..=10, SEGMENT_BYTES * 3 / 8), &[]);
        assert_eq!(cuts(&all), [(1, 3, 0), (4, 6, 0), (7, 9, 0), (10, 10, 0)]);
    }

    #[test]
    fn state_hashes_are_stored_with_their_entries() {
        let mut times = CommitTimes::default();
        times.record(3, 0);
        times.record(9, 2_000);
        let digest = |index| Digest { applied: LogId { term: 1, index }, hash: index };
        let all = times.cut(entries(1..=5, 1), &[digest(0), digest(4), digest(8)]);
        assert!(all[0].digests.is_empty());
        assert_eq!(all[1].digests, [digest(4)]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 8, ..ProptestConfig::default() })]

        #[test]
        fn times_are_those_of_the_clock_and_stay_bounded(steps in prop::collection::vec((1u64..5, 0u64..3_000, any::<bool>()), 1..200)) {
            let mut times = CommitTimes::default();
            let (mut index, mut clock) = (0, 1_000_000_000_000);
            for (entries, ms, back) in steps.iter().cycle().take(12_000) {
                index += entries;
                clock = if *back { clock - ms } else { clock + ms };
                times.record(index, clock);
                let recorded = times.time_of(index).unwrap();
                prop_assert!((clock..clock + SEGMENT_MS).contains(&recorded));
                prop_assert!(times.marks.len() <= TIMES_MAX);
                prop_assert_eq!(times.committed(), index);
            }
            let marks = times.marks.make_contiguous();
            prop_assert!(marks.windows(2).all(|two| two[0].index < two[1].index));
        }
    }
}
