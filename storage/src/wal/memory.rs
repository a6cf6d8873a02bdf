//! The part of the log in memory: the location of every entry, and the newest entries.
//!
//! ```text
//!   purged |  locations: term, segment, offset, length of every entry       | last
//!          |  0 1 2 3 4 5 6 7 8 9 . . . . . . . . . . . . . . . . . . . . . |
//!          |                               tail: the entries, newest bytes  |
//!          |                               | written ........ | not yet     |
//! ```
//!
//! - Locations need 24 bytes per entry and are limited by purging. The tail is limited in bytes, but keeps all entries
//!   that are not written to disk yet.
//! - Every appended entry gets a serial number, and its location once it is written. If the entry was truncated and
//!   replaced before that, the serial numbers differ and the old location is dropped.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use meridian_core::revision::LogId;

use super::Entry;
use super::log_state::{LogState, StateChange};
use super::segment::Segment;
use crate::seal::Progress;

/// The memory that an entry needs in addition to its payload, in bytes.
pub const ENTRY_OVERHEAD_BYTES: usize = 96;
/// The size from which a payload is not copied, in bytes.
const LARGE_PAYLOAD_BYTES: usize = 64 << 10;
/// The maximum number of written entries in the tail. A member that is further behind gets many with each read of a file.
const TAIL_ENTRIES_MAX: usize = 3_000;

/// The location of an entry in the segment files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Location {
    /// The term of the entry.
    pub term: u64,
    /// The number of the segment; 0 until the entry is written.
    pub segment: u64,
    /// The offset of the record in the segment.
    pub offset: u32,
    /// The length of the record, in bytes.
    pub len: u32,
}

/// A written entry: index, serial number, location.
pub type WrittenEntry = (u64, u64, Location);

/// The log as callers see it, including entries that are not flushed yet.
#[derive(Debug)]
pub struct Memory {
    log_state: LogState,
    /// The index of the first entry that has a location.
    first: u64,
    locations: VecDeque<Location>,
    tail: VecDeque<Cached>,
    tail_bytes: usize,
    tail_bytes_max: usize,
    serial: u64,
    /// The segments by number.
    pub segments: BTreeMap<u64, Segment>,
}

#[derive(Debug)]
struct Cached {
    entry: Entry,
    serial: u64,
    written: bool,
}

impl Cached {
    fn bytes(&self) -> usize {
        self.entry.payload.len() + ENTRY_OVERHEAD_BYTES
    }
}

/// Copies small payloads into one buffer, so that they do not keep larger buffers alive. Entries that are appended together also leave
/// the memory at about the same time. The buffer of a large payload has little else than its neighbours in the log.
pub fn copy_payloads(entries: &mut [Entry]) {
    let is_small = |entry: &Entry| entry.payload.len() < LARGE_PAYLOAD_BYTES;
    let small = entries.iter().filter(|entry| is_small(entry));
    let mut buffer = Vec::with_capacity(small.clone().map(|entry| entry.payload.len()).sum());
    for entry in small {
        buffer.extend_from_slice(&entry.payload);
    }
    let mut buffer = Bytes::from(buffer);
    for entry in entries.iter_mut().filter(|entry| is_small(entry)) {
        entry.payload = buffer.split_to(entry.payload.len());
    }
}

/// Where to read a range of entries.
#[derive(Debug)]
pub enum Source {
    /// From memory.
    Entries(Vec<Entry>),
    /// From these files: the index of the first entry, and the locations of consecutive entries.
    Files(u64, Vec<(Location, Segment)>),
}

impl Memory {
    /// Creates an empty log with the given state.
    pub fn new(log_state: LogState, tail_bytes_max: usize) -> Self {
        Self {
            first: log_state.next().unwrap_or(0),
            log_state,
            locations: VecDeque::new(),
            tail: VecDeque::new(),
            tail_bytes: 0,
            tail_bytes_max,
            serial: 0,
            segments: BTreeMap::new(),
        }
    }

    /// Resets the log to the state of a checkpoint, without entries.
    pub fn reset(&mut self, log_state: LogState) {
        self.locations.clear();
        self.tail.clear();
        self.tail_bytes = 0;
        self.first = log_state.next().unwrap_or(0);
        self.log_state = log_state;
    }

    /// The log state without entries.
    pub fn log_state(&self) -> &LogState {
        &self.log_state
    }

    /// The index of the first entry, or of the next entry if the log is empty.
    pub fn first(&self) -> u64 {
        self.first
    }

    /// Appends an entry and returns its serial number. Its payload must not be a small part of a larger buffer: see [`copy_payloads`].
    /// `place` is set if the entry is already on disk.
    pub fn append(&mut self, entry: Entry, place: Option<Location>) -> Result<u64, String> {
        self.log_state.apply(&StateChange::Entry(entry.log_id))?;
        if self.locations.is_empty() {
            self.first = entry.log_id.index;
        }
        self.serial += 1;
        let serial = self.serial;
        let term = entry.log_id.term;
        let unwritten = Location { term, segment: 0, offset: 0, len: 0 };
        self.locations.push_back(place.unwrap_or(unwritten));
        let cached = Cached { entry, serial, written: place.is_some() };
        self.tail_bytes += cached.bytes();
        self.tail.push_back(cached);
        self.shrink();
        Ok(serial)
    }

    /// Truncates the log so that an entry with this index can be appended. Returns the truncation, if one was
    /// necessary.
    pub fn truncate_for(&mut self, index: u64) -> Result<Option<StateChange>, String> {
        if self.log_state.next().is_none_or(|next| next <= index) {
            return Ok(None);
        }
        let purged = self.log_state.purged;
        let to = match index.checked_sub(1) {
            None => None,
            Some(before) => match self.log_id(before) {
                Some(kept) => Some(kept),
                None if purged.is_some_and(|purged| purged.index == before) => purged,
                None if self.first == index && purged.is_none() => None,
                None => {
                    return Err(format!("entry {index} is purged and cannot be written again"));
                }
            },
        };
        let step = StateChange::Truncated(to);
        self.apply(&step)?;
        Ok(Some(step))
    }

    /// The last appended entry.
    pub fn newest(&self) -> Option<&Entry> {
        self.tail.back().map(|cached| &cached.entry)
    }

    /// Applies a record that is not an entry.
    pub fn apply(&mut self, step: &StateChange) -> Result<(), String> {
        self.log_state.apply(step)?;
        match step {
            StateChange::Truncated(to) => {
                let keep = to.map_or(0, |to| to.index.saturating_add(1)).saturating_sub(self.first);
                while self.locations.len() as u64 > keep {
                    self.locations.pop_back();
                    if let Some(cached) = self.tail.pop_back() {
                        self.tail_bytes -= cached.bytes();
                    }
                }
            }
            StateChange::Purged(up_to) => {
                while self.first <= up_to.index && !self.locations.is_empty() {
                    if self.tail.len() == self.locations.len()
                        && let Some(cached) = self.tail.pop_front()
                    {
                        self.tail_bytes -= cached.bytes();
                    }
                    self.locations.pop_front();
                    self.first = self.first.saturating_add(1);
                }
                if self.locations.len() < self.locations.capacity() / 4 {
                    self.locations.shrink_to_fit();
                }
            }
            _ => {}
        }
        if self.locations.is_empty() {
            self.first = self.log_state.next().unwrap_or(0);
        }
        Ok(())
    }

    /// Records the locations of written entries. Entries that no longer exist are ignored.
    pub fn set_locations(&mut self, written: &[WrittenEntry]) {
        for (index, serial, place) in written {
            let Some(position) = index.checked_sub(self.first) else {
                continue;
            };
            let position = position as usize;
            let tail_start = self.locations.len() - self.tail.len();
            let cached = position.checked_sub(tail_start).and_then(|at| self.tail.get_mut(at));
            if let (Some(cached), Some(slot)) = (cached, self.locations.get_mut(position))
                && cached.serial == *serial
            {
                cached.written = true;
                *slot = *place;
            }
        }
        self.shrink();
    }

    /// Finds the entries from `from` (inclusive) to `to` (exclusive): at most `bytes_max` bytes, but at least one
    /// entry. The result is empty if `from` is purged or not written yet.
    pub fn find(&self, from: u64, to: u64, bytes_max: usize) -> Source {
        let Some(start) = from.checked_sub(self.first) else {
            return Source::Entries(Vec::new());
        };
        let end = to.saturating_sub(self.first).min(self.locations.len() as u64);
        if start >= end {
            return Source::Entries(Vec::new());
        }
        let (start, end) = (start as usize, end as usize);
        let tail_start = self.locations.len() - self.tail.len();
        let mut bytes = 0;
        if start >= tail_start {
            let wanted = self.tail.range(start - tail_start..end - tail_start);
            let fits = wanted.enumerate().take_while(|(i, cached)| {
                bytes += cached.entry.payload.len();
                *i == 0 || bytes <= bytes_max
            });
            return Source::Entries(fits.map(|(_, cached)| cached.entry.clone()).collect());
        }
        let wanted = self.locations.range(start..end.min(tail_start));
        let fits = wanted.enumerate().take_while(|(i, place)| {
            bytes += place.len as usize;
            *i == 0 || bytes <= bytes_max
        });
        let found =
            fits.map_while(|(_, place)| Some((*place, self.segments.get(&place.segment)?.clone())));
        Source::Files(from, found.collect())
    }

    /// The log id of the entry with this index, if the entry exists.
    pub fn log_id(&self, index: u64) -> Option<LogId> {
        let position = index.checked_sub(self.first)?;
        self.locations.get(position as usize).map(|place| LogId { term: place.term, index })
    }

    /// The approximate size of the entries from `from` to `to`, in bytes: the segments between them, rounded down.
    pub fn bytes_between(&self, from: u64, to: u64) -> u64 {
        let segment = |index: u64| {
            let position = index.checked_sub(self.first)?;
            let place = self.locations.get(position as usize)?;
            // Entries that are not written yet are in the newest segment.
            let newest = || self.segments.last_key_value().map(|(number, _)| *number);
            Some(place.segment).filter(|n| *n > 0).or_else(newest)
        };
        let (Some(first), Some(last)) = (segment(from.max(self.first)), segment(to)) else {
            return 0;
        };
        let sizes = self.segments.range(first..last.max(first));
        sizes.map(|(_, segment)| u64::from(segment.header.capacity)).sum()
    }

    /// The segments with entries, each with the end of its last one and with the index of that.
    pub fn written_segments(&self) -> Vec<(Segment, u64, u64)> {
        let written = |(number, segment): (&u64, &Segment)| {
            let count = self.locations.partition_point(|at| (1..=*number).contains(&at.segment));
            let last =
                self.locations.get(count.checked_sub(1)?).filter(|at| at.segment == *number)?;
            let end = u64::from(last.offset) + u64::from(last.len);
            Some((segment.clone(), end, self.first + count as u64 - 1))
        };
        self.segments.iter().filter_map(written).collect()
    }

    /// The last entry before the newest `bytes` of the log, or a few more, because it counts whole segments. `None` if the log
    /// is not larger.
    pub fn last_before_newest(&self, bytes: u64) -> Option<u64> {
        let mut newer_bytes = 0;
        // The newest segment is only partly full.
        let mut older = self.segments.iter().rev().skip(1);
        let (cut, _) = older.find(|(_, segment)| {
            let is_older = newer_bytes >= bytes;
            newer_bytes += u64::from(segment.header.capacity);
            is_older
        })?;
        let is_before = |place: &Location| (1..=*cut).contains(&place.segment);
        let before = self.locations.partition_point(is_before) as u64;
        before.checked_sub(1).map(|last| self.first + last)
    }

    /// How many segments are encrypted, and the last entry in one that is not.
    pub fn encryption(&self) -> (Progress, Option<LogId>) {
        let mut progress = Progress::default();
        let mut last_plain = 0;
        for (number, segment) in &self.segments {
            let is_encrypted = segment.header.binding.is_encrypted;
            progress.count(is_encrypted);
            if !is_encrypted {
                last_plain = *number;
            }
        }
        let is_plain = |place: &Location| (1..=last_plain).contains(&place.segment);
        let last = self.locations.iter().rposition(is_plain);
        let last = last.and_then(|last| self.log_id(self.first + last as u64));
        (progress, last)
    }

    fn shrink(&mut self) {
        while (self.tail_bytes > self.tail_bytes_max || self.tail.len() > TAIL_ENTRIES_MAX)
            && self.tail.front().is_some_and(|cached| cached.written)
        {
            if let Some(cached) = self.tail.pop_front() {
                self.tail_bytes -= cached.bytes();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;
    use crate::wal::Kind;

    fn entry(term: u64, index: u64, len: usize) -> Entry {
        let log_id = LogId { term, index };
        Entry { log_id, kind: Kind::Normal, payload: vec![index as u8; len].into() }
    }

    fn place(term: u64, offset: u32) -> Location {
        Location { term, segment: 1, offset, len: 10 }
    }

    fn indexes(source: Source) -> Vec<u64> {
        match source {
            Source::Entries(entries) => entries.iter().map(|e| e.log_id.index).collect(),
            Source::Files(..) => panic!("not in memory"),
        }
    }

    #[test]
    fn entries_of_one_segment_have_no_distance_and_missing_ones_neither() {
        let mut memory = Memory::new(LogState::default(), 0);
        for index in 0..4 {
            memory.append(entry(1, index, 100), None).unwrap();
        }
        assert_eq!(memory.bytes_between(0, 3), 0);
        assert_eq!(memory.bytes_between(3, 0), 0);
        assert_eq!(memory.bytes_between(2, 9), 0);
    }

    #[test]
    fn entries_not_yet_written_stay_whatever_the_bound() {
        let mut memory = Memory::new(LogState::default(), 0);
        let serials: Vec<u64> =
            (0..4).map(|i| memory.append(entry(1, i, 100), None).unwrap()).collect();
        assert_eq!(indexes(memory.find(0, 9, usize::MAX)), [0, 1, 2, 3]);
        memory.set_locations(&[(0, serials[0], place(1, 64)), (1, serials[1], place(1, 128))]);
        assert!(matches!(memory.find(0, 9, usize::MAX), Source::Files(0, _)));
        assert_eq!(indexes(memory.find(2, 9, usize::MAX)), [2, 3]);
    }

    #[test]
    fn the_position_of_a_replaced_entry_is_dropped() {
        let mut memory = Memory::new(LogState::default(), 1 << 20);
        let old = memory.append(entry(1, 0, 1), None).unwrap();
        memory.apply(&StateChange::Truncated(None)).unwrap();
        let new = memory.append(entry(1, 0, 1), None).unwrap();
        memory.set_locations(&[(0, old, place(1, 64))]);
        assert_eq!(memory.locations[0].segment, 0);
        memory.set_locations(&[(0, new, place(1, 128))]);
        assert_eq!(memory.locations[0].offset, 128);
    }

    #[test]
    fn a_read_returns_at_least_one_entry_and_stops_at_the_bytes() {
        let mut memory = Memory::new(LogState::default(), 1 << 20);
        for i in 5..10 {
            memory.append(entry(1, i, 100), None).unwrap();
        }
        assert_eq!(indexes(memory.find(5, 10, 0)), [5]);
        assert_eq!(indexes(memory.find(6, 10, 250)), [6, 7]);
        assert_eq!(indexes(memory.find(4, 10, 250)), Vec::<u64>::new());
        assert_eq!(indexes(memory.find(10, 11, 250)), Vec::<u64>::new());
        assert_eq!(indexes(memory.find(7, 7, 250)), Vec::<u64>::new());
    }

    #[test]
    fn purging_and_truncating_keep_places_and_tail_aligned() {
        let mut memory = Memory::new(LogState::default(), 1 << 20);
        for i in 0..10 {
            memory.append(entry(1, i, 10), None).unwrap();
        }
        memory.apply(&StateChange::Purged(LogId { term: 1, index: 3 })).unwrap();
        memory.apply(&StateChange::Truncated(Some(LogId { term: 1, index: 6 }))).unwrap();
        assert_eq!(indexes(memory.find(4, 99, usize::MAX)), [4, 5, 6]);
        assert_eq!(memory.log_id(6), Some(LogId { term: 1, index: 6 }));
        assert_eq!((memory.log_id(3), memory.log_id(7)), (None, None));
        memory.apply(&StateChange::Purged(LogId { term: 2, index: 50 })).unwrap();
        assert_eq!((memory.first(), memory.tail_bytes), (51, 0));
        assert!(memory.append(entry(2, 50, 1), None).is_err());
        memory.append(entry(2, 51, 1), None).unwrap();
    }

    #[test]
    fn small_payloads_do_not_keep_their_large_buffer_alive() {
        let buffer: Bytes = (0..=255).cycle().take(1 << 16).collect();
        let small = |part| Entry { payload: buffer.slice(part), ..entry(1, 0, 0) };
        let mut entries = [small(7..10), small(0..0), small(256..258)];
        copy_payloads(&mut entries);
        assert!(buffer.is_unique());
        assert_eq!(
            entries.map(|entry| entry.payload.to_vec()),
            [vec![7, 8, 9], vec![], vec![0, 1]]
        );
    }

    #[test]
    fn an_entry_before_the_first_does_not_replace_the_log() {
        let mut memory = Memory::new(LogState::default(), 0);
        memory.append(entry(1, 5, 1), None).unwrap();
        assert!(memory.truncate_for(3).is_err());
        assert_eq!(memory.truncate_for(5), Ok(Some(StateChange::Truncated(None))));
    }
}
