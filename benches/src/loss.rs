//! Decides whether a figure is worse than in an earlier version.

use crate::cluster::usage;
use crate::figures::median;

/// A figure may be worse by less than this part.
const LOSS_MAX: f64 = 0.2;

/// Which values of a figure are better.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Better {
    Lower,
    Higher,
}

impl Better {
    /// `None` for figures that only explain others: those without a target, except processor time, memory and throughput.
    pub fn of(figure: &str, target: &str) -> Option<Self> {
        let is_members_cpu = figure.contains("CPU") && !figure.starts_with("generator");
        if target.starts_with("<=") || is_members_cpu || figure == usage::MEMORY {
            Some(Self::Lower)
        } else {
            (target.starts_with(">=") || figure.ends_with("op/s")).then_some(Self::Higher)
        }
    }

    /// Whether both the median and the best run have lost a fifth. Other work on the machine spoils some runs, and slower code all.
    pub fn is_loss(self, now: &[f64], earlier: &[f64]) -> bool {
        let better = if self == Self::Lower { f64::min } else { f64::max };
        let best = |runs: &[f64]| runs.iter().copied().reduce(better);
        let has_lost = |(now, earlier): (f64, f64)| {
            let loss = if self == Self::Lower { now - earlier } else { earlier - now };
            earlier > 0.0 && loss / earlier >= LOSS_MAX
        };
        median(now).zip(median(earlier)).is_some_and(has_lost)
            && best(now).zip(best(earlier)).is_some_and(has_lost)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fifth_is_a_loss_unless_only_some_runs_have_it() {
        let earlier = [100.0, 101.0, 300.0];
        assert!(Better::Lower.is_loss(&[121.0, 122.0, 123.0], &earlier));
        assert!(!Better::Lower.is_loss(&[118.0, 119.0, 119.0], &earlier));
        assert!(!Better::Lower.is_loss(&[102.0, 200.0, 300.0], &earlier));
        assert!(Better::Higher.is_loss(&[79.0], &[100.0]));
        assert!(!Better::Higher.is_loss(&[200.0], &[100.0]));
    }

    #[test]
    fn targets_say_what_is_better() {
        assert_eq!(Better::of("p99 ms", "<= 0.5"), Some(Better::Lower));
        assert_eq!(Better::of("3: answered", ">= 0.7 (own)"), Some(Better::Higher));
        assert_eq!(Better::of(usage::CPU, ""), Some(Better::Lower));
        assert_eq!(Better::of("3: refused", ""), None);
        assert_eq!(Better::of("generator CPU us/op", ""), None);
    }
}
