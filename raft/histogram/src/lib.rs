//! A histogram with one bucket per power of two, for openraft.
//!
//! openraft records the sizes of its replication batches in the crate `base2histogram`. The published crate allocates
//! 26 MB of lookup tables in every process for that. This crate offers the part of its interface that openraft uses, in
//! 520 bytes per histogram. The workspace's `[patch]` section replaces the published crate with it.
//!
//! A percentile is the largest value of its bucket, so it is less than twice the recorded value.

use std::fmt;
use std::marker::PhantomData;

/// One bucket for zero, and one for each possible position of the highest bit.
const BUCKETS: usize = u64::BITS as usize + 1;

/// Counts of values by their highest bit.
///
/// The parameter exists for openraft's `Histogram::<()>`; it has no meaning here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Histogram<T = ()> {
    counts: [u64; BUCKETS],
    unused: PhantomData<T>,
}

impl<T> Default for Histogram<T> {
    fn default() -> Self {
        Self::new()
    }
}

impl<T> Histogram<T> {
    /// An empty histogram.
    pub fn new() -> Self {
        Self { counts: [0; BUCKETS], unused: PhantomData }
    }

    /// Records a value once.
    pub fn record(&mut self, value: u64) {
        self.record_n(value, 1);
    }

    /// Records a value `count` times.
    pub fn record_n(&mut self, value: u64, count: u64) {
        let bucket = value.bit_width() as usize;
        if let Some(total) = self.counts.get_mut(bucket) {
            *total = total.saturating_add(count);
        }
    }

    /// The number of recorded values.
    pub fn total(&self) -> u64 {
        self.counts.iter().fold(0, |sum: u64, count| sum.saturating_add(*count))
    }

    /// The smallest bucket limit that `p` (0 to 1) of all values do not exceed; 0 without values.
    pub fn percentile(&self, p: f64) -> u64 {
        let rank = (self.total() as f64 * p).ceil().max(1.0) as u64;
        let mut seen = 0_u64;
        for (bucket, count) in self.counts.iter().enumerate() {
            seen = seen.saturating_add(*count);
            if seen >= rank {
                return u64::MAX.checked_shr(u64::BITS - bucket as u32).unwrap_or(0);
            }
        }
        0
    }

    /// The percentiles that openraft prints.
    pub fn percentile_stats(&self) -> PercentileStats {
        PercentileStats {
            samples: self.total(),
            p0_1: self.percentile(0.001),
            p1: self.percentile(0.01),
            p5: self.percentile(0.05),
            p10: self.percentile(0.1),
            p50: self.percentile(0.5),
            p90: self.percentile(0.9),
            p99: self.percentile(0.99),
            p99_9: self.percentile(0.999),
        }
    }
}

/// Percentiles of a histogram.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[allow(missing_docs, reason = "each field is the percentile in its name")]
pub struct PercentileStats {
    pub samples: u64,
    pub p0_1: u64,
    pub p1: u64,
    pub p5: u64,
    pub p10: u64,
    pub p50: u64,
    pub p90: u64,
    pub p99: u64,
    pub p99_9: u64,
}

impl fmt::Display for PercentileStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { samples, p50, p99, .. } = self;
        write!(f, "{samples} values, p50 {p50}, p99 {p99}")
    }
}

/// Named histograms, printed one per line.
#[derive(Clone, Debug, Default)]
pub struct AsciiChart {
    rows: Vec<(String, PercentileStats)>,
}

impl AsciiChart {
    /// An empty chart.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a histogram.
    #[must_use]
    #[allow(
        clippy::should_implement_trait,
        clippy::needless_pass_by_value,
        reason = "openraft calls it like this"
    )]
    pub fn add(mut self, name: &str, histogram: Histogram) -> Self {
        self.rows.push((name.to_owned(), histogram.percentile_stats()));
        self
    }

    /// The chart as text.
    pub fn detailed(&self) -> &Self {
        self
    }
}

impl fmt::Display for AsciiChart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, stats) in &self.rows {
            writeln!(f, "{name}: {stats}")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_limits_of_buckets() {
        let mut histogram = Histogram::<()>::new();
        assert_eq!(histogram.percentile_stats(), PercentileStats::default());
        histogram.record(0);
        histogram.record_n(5, 98);
        histogram.record(u64::MAX);
        assert_eq!(histogram.total(), 100);
        assert_eq!(histogram.percentile(0.0), 0);
        assert_eq!(histogram.percentile(0.5), 7);
        assert_eq!(histogram.percentile(1.0), u64::MAX);
    }

    #[test]
    fn a_chart_has_one_line_per_histogram() {
        let mut histogram = Histogram::new();
        histogram.record(1);
        let chart = AsciiChart::new().add("appended", histogram);
        assert_eq!(chart.detailed().to_string(), "appended: 1 values, p50 1, p99 1\n");
    }
}
