//! Counted requests.
//!
//! ```text
//!   good, bad         requests with an answer, and those without one or with an error of the store
//!   up, down          how long the last request of a client was good or bad, added up over all clients
//!   latencies         good requests by class: class 3 has those of more than 5 and at most 10 ms
//! ```

use std::collections::BTreeMap;

use meridian_core::codec::StoredRow;
use meridian_core::encoding;
pub use meridian_instance::latency::{CLASSES_MS, MINUTES_MAX, class_of};

/// What is counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Signal {
    /// Requests that change something.
    Writes,
    /// All other requests.
    Reads,
    /// Changes of configuration that reached an instance. The latency is the time from the change to its use.
    Effects,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    pub good: u64,
    pub bad: u64,
    pub up_ms: u64,
    pub down_ms: u64,
    /// By index of [`CLASSES_MS`].
    pub latencies: BTreeMap<u8, u64>,
}

/// The requests of some minutes. A minute is its number since 1970.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Counts(pub BTreeMap<(Signal, u64), Tally>);

encoding! {
    enum Signal { 0 => Writes, 1 => Reads, 2 => Effects }
    struct Tally { good, bad, up_ms, down_ms, latencies }
    struct Counts(minutes);
}

impl StoredRow for Counts {}

/// The largest upper end of a class that is not above a threshold; the smallest one for a threshold below it.
pub fn counted_threshold(threshold_ms: u64) -> u64 {
    let below = CLASSES_MS.iter().rev().find(|upper| **upper <= threshold_ms);
    below.or(CLASSES_MS.first()).copied().unwrap_or_default()
}

impl Tally {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds an answered request.
    pub fn answer(&mut self, latency_ms: u64) {
        self.good = self.good.saturating_add(1);
        let class = self.latencies.entry(class_of(latency_ms)).or_default();
        *class = class.saturating_add(1);
    }

    pub fn add(&mut self, other: &Self) {
        for (sum, more) in [
            (&mut self.good, other.good),
            (&mut self.bad, other.bad),
            (&mut self.up_ms, other.up_ms),
            (&mut self.down_ms, other.down_ms),
        ] {
            *sum = sum.saturating_add(more);
        }
        for (class, count) in &other.latencies {
            let sum = self.latencies.entry(*class).or_default();
            *sum = sum.saturating_add(*count);
        }
    }

    /// The good requests within a threshold, and the others.
    pub fn within(&self, threshold_ms: u64) -> (u64, u64) {
        let last = class_of(counted_threshold(threshold_ms));
        let (mut fast, mut slow) = (0_u64, 0_u64);
        for (class, count) in &self.latencies {
            let sum = if *class <= last { &mut fast } else { &mut slow };
            *sum = sum.saturating_add(*count);
        }
        (fast, slow)
    }
}

impl Counts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds requests of a minute. Too many minutes are merged with the oldest one.
    pub fn add(&mut self, signal: Signal, minute: u64, tally: &Tally) {
        if tally.is_empty() {
            return;
        }
        let is_known = self.0.contains_key(&(signal, minute));
        let oldest = self.0.keys().find(|(held, _)| *held == signal).copied();
        let key = match oldest {
            Some(oldest) if !is_known && self.0.len() >= 3 * MINUTES_MAX => oldest,
            _ => (signal, minute),
        };
        self.0.entry(key).or_default().add(tally);
    }

    pub fn merge(&mut self, other: &Self) {
        for ((signal, minute), tally) in &other.0 {
            self.add(*signal, *minute, tally);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_latency_at_the_threshold_is_fast() {
        let mut tally = Tally::default();
        for latency_ms in [0, 1, 2, 99, 100, 101, 400, 90_000_000] {
            tally.answer(latency_ms);
        }
        assert_eq!(tally.within(100), (5, 3));
        // No class ends at 120 ms.
        assert_eq!((counted_threshold(120), tally.within(120)), (100, (5, 3)));
        assert_eq!(counted_threshold(0), 1);
        assert_eq!(tally.within(u64::MAX), (7, 1));
    }

    /// Members of different versions exchange and store this format: the sample must never change.
    #[test]
    fn counts_have_the_format_of_version_1() {
        let mut counts = Counts::default();
        let mut tally = Tally { bad: 2, up_ms: 300, down_ms: 1, ..Tally::default() };
        tally.answer(4);
        counts.add(Signal::Reads, 7, &tally);
        let frozen = b"\x01\x01\x01\x07\x01\x02\xac\x02\x01\x01\x02\x01";
        assert_eq!(counts.encode(), &frozen[..]);
        assert_eq!(Counts::decode(frozen), Some(counts));
    }

    #[test]
    fn there_is_a_limit_of_minutes_and_nothing_is_lost() {
        let (mut counts, mut tally) = (Counts::default(), Tally::default());
        tally.answer(1);
        for minute in 0..4 * MINUTES_MAX as u64 {
            counts.add(Signal::Writes, minute, &tally);
        }
        assert_eq!(counts.0.len(), 3 * MINUTES_MAX);
        let all: u64 = counts.0.values().map(|tally| tally.good).sum();
        assert_eq!(all, 4 * MINUTES_MAX as u64);
    }

    proptest! {
        #[test]
        fn any_row_is_decoded_without_a_panic(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
            let _ = Counts::decode(&bytes);
        }
    }
}
