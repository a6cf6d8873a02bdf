//! The sums of an experiment, from which its results are computed.
//!
//! ```text
//!   variant -> units of each group
//!              metric -> total, denominator and earlier values of each group; histogram
//!   sender  -> number of its last batch
//! ```
//!
//! All parts except the senders are sums, so that batches can be added in any order. [`crate::statistics::groups`] explains the
//! groups.

use crate::collect::{Batch, BatchId, Observation, Part};
use crate::statistics::groups::GROUPS;
use crate::statistics::quantile::Histogram;

/// The maximum number of senders whose last batch is remembered. A sender that was silent for the longest time is forgotten
/// first.
pub const SENDERS_MAX: usize = 1_024;

/// The maximum number of variants in all [cohorts](Sums::cohorts) together.
pub const COHORT_ARMS_MAX: usize = 16;

/// One sum for each group of units. Empty if all of them are zero.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct GroupSums(pub(crate) Vec<f64>);

impl GroupSums {
    fn add(&mut self, group: usize, value: f64) {
        if self.0.is_empty() {
            self.0 = vec![0.0; GROUPS];
        }
        if let Some(sum) = self.0.get_mut(group) {
            *sum += value;
        }
    }

    pub fn total(&self) -> f64 {
        self.0.iter().sum()
    }

    /// All groups, also if they are zero.
    pub fn groups(&self) -> Vec<f64> {
        if self.0.is_empty() {
            return vec![0.0; GROUPS];
        }
        self.0.clone()
    }
}

/// The sums of one metric and one variant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct MetricSums {
    pub total: GroupSums,
    /// For ratios.
    pub denominator: GroupSums,
    /// Values from before the experiment.
    pub earlier: GroupSums,
    /// For quantiles.
    pub values: Histogram,
}

/// The sums of one variant.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ArmSums {
    pub units: GroupSums,
    /// In the order of the definition.
    pub metrics: Vec<MetricSums>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Sums {
    /// In the order of the experiment, and again for each later [cohort](Self::cohorts).
    pub arms: Vec<ArmSums>,
    /// The last batch of each sender. The sender that was silent for the longest time is first.
    pub senders: Vec<BatchId>,
}

/// The counters of the [ledger](crate::ledger). Every write of events changes this row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// The rows of the journal that are not part of the row of the sums yet.
    pub journal_rows: u16,
    /// The exposed units.
    pub units: u64,
    /// The units with events, whose exposure only an earlier version can have counted.
    pub assumed: u64,
    /// The units that got another variant after their exposure.
    pub moved: u64,
    /// The value of `moved` when the sums last changed. Later moves have not affected them.
    pub moved_in_sums: u64,
    /// The ids that were ever recorded.
    pub ids: u64,
    /// The events that arrived without an earlier exposure.
    pub held: u64,
    /// The held events that a later exposure has added to the sums.
    pub released: u64,
    pub anonymous: u64,
    pub contradicted: u64,
    pub invalid: u64,
}

impl Tally {
    /// The maximum number of units. Further ones do not take part, which distorts no comparison.
    pub const UNITS_MAX: u64 = 2_000_000;

    pub fn is_full(&self) -> bool {
        self.units + self.assumed >= Self::UNITS_MAX
    }

    /// The units that members without a ledger have added to the sums.
    pub fn unrecorded(&self, sums: &Sums) -> u64 {
        let counted: f64 = sums.arms.iter().map(|arm| arm.units.total()).sum();
        (counted as u64).saturating_sub(self.units)
    }
}

impl Sums {
    pub fn new(arms: usize, metrics: usize) -> Self {
        let arm =
            ArmSums { units: GroupSums::default(), metrics: vec![MetricSums::default(); metrics] };
        Self { arms: vec![arm; arms], senders: vec![] }
    }

    /// The sums of the units that joined with the split of the start, and then of those that joined
    /// with each later split. Only units of one cohort are comparable: if the share of a variant
    /// grows, its users have had less time for events than those of the control.
    pub fn cohorts(&self, variants: usize) -> impl Iterator<Item = Self> {
        self.arms.chunks(variants.max(1)).map(|arms| Self { arms: arms.to_vec(), senders: vec![] })
    }

    /// Whether this batch, or a later one of its sender, was added.
    pub fn contains(&self, id: BatchId) -> bool {
        self.senders.iter().any(|last| last.sender == id.sender && last.number >= id.number)
    }

    /// Adds a batch, unless it or a later one of the same sender was already added. Returns whether it was added.
    pub fn add(&mut self, batch: &Batch) -> bool {
        let id = batch.id;
        if self.contains(id) {
            return false;
        }
        let held = self.senders.iter().position(|last| last.sender == id.sender);
        if let Some(at) = held {
            self.senders.remove(at);
        } else if self.senders.len() >= SENDERS_MAX {
            self.senders.remove(0);
        }
        self.senders.push(id);
        for observation in &batch.observations {
            self.observe(observation);
        }
        true
    }

    fn observe(&mut self, observation: &Observation) {
        let Observation { arm, group, part, value } = *observation;
        if (self.arms.len()..COHORT_ARMS_MAX).contains(&usize::from(arm)) {
            let metrics = self.arms.first().map_or(0, |first| first.metrics.len());
            self.arms.extend(Self::new(usize::from(arm) + 1 - self.arms.len(), metrics).arms);
        }
        let (Some(arm), group) = (self.arms.get_mut(usize::from(arm)), usize::from(group)) else {
            return;
        };
        let number = match part {
            Part::Unit => return arm.units.add(group, value),
            Part::Total(at) | Part::Denominator(at) | Part::Earlier(at) | Part::Value(at) => at,
        };
        let Some(metric) = arm.metrics.get_mut(usize::from(number)) else {
            return;
        };
        match part {
            Part::Unit => {}
            Part::Total(_) => metric.total.add(group, value),
            Part::Denominator(_) => metric.denominator.add(group, value),
            Part::Earlier(_) => metric.earlier.add(group, value),
            Part::Value(_) => metric.values.add(group, value),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::float_cmp, reason = "whole numbers")]

    use super::*;

    fn batch(sender: u64, number: u64) -> Batch {
        Batch {
            id: BatchId { sender, number },
            observations: vec![Observation { arm: 0, group: 3, part: Part::Unit, value: 1.0 }],
        }
    }

    #[test]
    fn a_batch_counts_once() {
        let mut sums = Sums::new(2, 1);
        assert!(sums.add(&batch(7, 1)) && sums.add(&batch(8, 1)) && sums.add(&batch(7, 2)));
        for repeated in [batch(7, 2), batch(7, 1), batch(8, 1)] {
            assert!(!sums.add(&repeated));
        }
        assert_eq!(sums.arms[0].units.total(), 3.0);
        assert_eq!(sums.arms[0].units.groups()[3], 3.0);
    }

    #[test]
    fn the_quietest_sender_is_forgotten_first() {
        let mut sums = Sums::new(1, 0);
        for sender in 0..SENDERS_MAX as u64 {
            sums.add(&batch(sender, 1));
        }
        sums.add(&batch(0, 2));
        sums.add(&batch(1 << 40, 1));
        assert_eq!(sums.senders.len(), SENDERS_MAX);
        assert!(!sums.add(&batch(0, 2)), "was active recently");
        assert!(sums.add(&batch(1, 1)), "was forgotten");
    }
}
