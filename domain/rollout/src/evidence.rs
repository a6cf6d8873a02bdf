//! The evidence on which a rollout continues or is aborted.
//!
//! Errors are compared with a sequential test, which is valid at any time: Lindon and Malek, "Anytime-Valid Inference for
//! Multinomial Count Data", NeurIPS 2022. For each comparison with `x1` errors of the audience and `x0` of the other instances, of
//! which the audience has the share `p` if the change is harmless, and for error rates that are 1.5, 2, 4 and 8 times as high:
//!
//! ```text
//!   L(d) += d * x1 - (x1 + x0) * ln(1 - p + p * e^d)      d = ln 1.5, ln 2, ln 4, ln 8
//!   E = mean of e^L(d)                                    abort if E >= 1 / false alarms
//! ```
//!
//! [`crate::counters`] computes `p`.
//!
//! The probability that E ever reaches this value for a harmless change is at most that of a false alarm.

use meridian_core::time::HOUR_MS;

use crate::attendance::Attendance;

/// The longest time that an instance has to use the new values after a restart if its step is shorter, in milliseconds. Restarts
/// after a longer time can have any reason.
pub const PROOF_MS_MAX: u64 = HOUR_MS;

/// Requests and errors of a group of instances since the last observation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Cohort {
    pub requests: u64,
    /// At most `requests`.
    pub errors: u64,
}

/// The errors of both groups in the same time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Comparison {
    /// The errors with the new values.
    pub errors: u64,
    /// The errors with the committed values.
    pub other_errors: u64,
    /// The largest share of all errors that the audience has if the change is harmless.
    pub share: f64,
}

/// The result of an analysis of the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// The name of the analysis.
    pub name: Box<str>,
    pub finding: Finding,
    /// The moment that was measured, in milliseconds since 1970-01-01T00:00:00Z.
    pub measured_ms: u64,
}

/// See [`Check`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    Passed,
    /// The text has the result and the condition; it is empty for a webhook.
    Failed(Box<str>),
    /// There was no valid answer. It never counts as success. The text is the reason.
    NoAnswer(Box<str>),
}

/// Why the rollout cannot continue, regardless of the instances.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// A freeze window is open.
    Frozen,
    /// Another change has modified what this one is based on.
    Overtaken,
    /// The person behind the rollout may not apply the change any more. The text says who, and why.
    Suspended(Box<str>),
}

/// The instances in the audience that follow documents of the change.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct InstanceCounts {
    /// Those that are running, or have disappeared in this stage.
    pub selected: u64,
    /// Those of them that use the new values.
    pub applied: u64,
    /// Those that have used the new values for the whole stage without a restart.
    pub steady: u64,
    /// Those that use the new values, but have not reported for the whole stage yet.
    pub waiting: u64,
    /// Those that have restarted with the new values, and not used them for long enough since then.
    pub restarted: u64,
    /// Those that have restarted at least twice in this stage, or whose command has failed.
    pub crashing: u64,
    /// Those that keep the new values ready for a synchronised switch, or use them already.
    pub prepared: u64,
    /// Those that rejected the new values, or cannot use them.
    pub rejected: u64,
    /// Those that have disappeared in this stage.
    pub lost: u64,
    /// All other instances that follow the documents.
    pub others: u64,
    /// Other instances that have disappeared in this stage.
    pub others_lost: u64,
    /// Other instances that have restarted in this stage, and at least twice.
    pub others_restarted: u64,
    pub others_crashing: u64,
    /// The instances of this stage that members still know, whether they run or not.
    pub known: Attendance,
}

impl InstanceCounts {
    /// Whether instances seem to disappear because of the new values: more than one in twenty, and more than twice the share of
    /// the others. Some disappear all the time, and a deployment replaces all. If there are no others, it is more than half.
    pub fn are_disappearing(&self) -> bool {
        let others = self.others + self.others_lost;
        if others == 0 {
            return self.lost * 2 > self.selected;
        }
        self.lost * 20 > self.selected && self.lost * others > 2 * self.others_lost * self.selected
    }

    /// Whether so many instances have not reported for the whole stage that the others are no evidence for them.
    pub fn are_waiting(&self) -> bool {
        self.waiting * 20 > self.selected
    }

    /// Whether instances restart because of the new values, and have to prove that they run with them.
    pub fn are_restarting(&self) -> bool {
        self.is_conspicuous(self.restarted, self.others_restarted)
    }

    /// Whether instances restart again and again because of the new values.
    pub fn are_crashing(&self) -> bool {
        self.is_conspicuous(self.crashing, self.others_crashing)
    }

    /// Whether something happens to more than one in twenty of the selected instances, and to more than twice the share of the
    /// others. Without others, the first condition is sufficient.
    fn is_conspicuous(&self, selected: u64, others: u64) -> bool {
        selected * 20 > self.selected
            && (self.others == 0 || selected * self.others > 2 * others * self.selected)
    }
}

/// What is known since the last observation.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Evidence {
    pub instances: InstanceCounts,
    /// The first instance that a larger weight would add.
    pub next_instance: Option<Box<str>>,
    /// The requests of the audience; none if programs do not count them.
    pub audience: Option<Cohort>,
    /// The requests of all other instances.
    pub others: Cohort,
    /// The errors of both groups, if there are new ones to compare.
    pub comparison: Option<Comparison>,
    /// The number of instances that have more errors with the new values than with the old ones.
    pub failing: u64,
    /// Whether the error rate of the audience has risen, and other instances do not explain it.
    pub has_unexplained_errors: bool,
    /// Whether the rollout began before this leadership, so that earlier error rates are unknown.
    pub is_inherited: bool,
    pub checks: Vec<Check>,
    /// From when on all analyses can measure the end of the stage, in milliseconds since 1970-01-01T00:00:00Z.
    pub measurable_ms: u64,
    pub obstacle: Option<Obstacle>,
    /// Why each stage takes twice as long; none if it does not.
    pub slowed: Option<Box<str>>,
}

/// The state of the test. It continues over all steps of a rollout.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ErrorTest {
    /// L(d) for each rate.
    pub likelihoods: [f64; 4],
}

/// How many times as high the error rate of the audience may be.
const RATES: [f64; 4] = [1.5, 2.0, 4.0, 8.0];

impl ErrorTest {
    /// Adds a comparison.
    pub fn add(&mut self, found: &Comparison) {
        let errors = found.errors as f64;
        let all_errors = errors + found.other_errors as f64;
        for (sum, rate) in self.likelihoods.iter_mut().zip(RATES) {
            *sum += rate.ln() * errors - all_errors * (1.0 - found.share + found.share * rate).ln();
        }
    }

    /// The evidence E against the assumption that the change causes no errors.
    pub fn evidence(&self) -> f64 {
        let each = self.likelihoods.iter().map(|sum| sum.exp());
        each.sum::<f64>() / RATES.len() as f64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A comparison of instances that differ in nothing but their requests.
    fn comparison(errors: u64, other_errors: u64, requests: u64, others: u64) -> Comparison {
        let share = requests as f64 / (requests + others) as f64;
        Comparison { errors, other_errors, share }
    }

    #[test]
    fn the_evidence_is_that_of_the_paper_to_four_digits() {
        let mut test = ErrorTest::default();
        for (x1, x0, r1, r0, expected) in [
            (1, 9, 1_000, 9_000, 0.5054),
            (2, 8, 1_000, 9_000, 0.7026),
            (3, 10, 1_000, 9_000, 1.4376),
            (4, 9, 1_000, 9_000, 6.2313),
            (9, 24, 2_500, 7_500, 2.2447),
            (17, 22, 2_500, 7_500, 34.5963),
            (19, 24, 2_500, 7_500, 973.511),
        ] {
            test.add(&comparison(x1, x0, r1, r0));
            let found = test.evidence();
            assert!((found / expected - 1.0).abs() < 1e-4, "{found} {expected}");
        }
    }

    #[test]
    fn without_others_to_compare_with_there_is_no_evidence() {
        let mut test = ErrorTest::default();
        test.add(&comparison(500, 0, 1_000, 0));
        assert!((test.evidence() - 1.0).abs() < 1e-9);
    }

    /// 500 harmless rollouts with 120 observations each, at an error rate of 1 %.
    #[test]
    fn false_alarms_are_as_rare_as_promised() {
        let mut state = 7_u64;
        // The number of requests before the next error, which needs fewer random numbers than a decision about each request.
        let mut gap = || {
            // xorshift64: any generator without a period is good enough here.
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            let random = (state >> 11) as f64 / (1_u64 << 53) as f64;
            (random.ln() / 0.99_f64.ln()) as u64
        };
        let mut before_error = gap();
        let mut errors = |mut requests: u64| {
            let mut count = 0;
            while before_error < requests {
                requests -= before_error + 1;
                before_error = gap();
                count += 1;
            }
            before_error -= requests;
            count
        };
        let alarms = (0..500).filter(|_| {
            let mut test = ErrorTest::default();
            (0..120).any(|_| {
                test.add(&comparison(errors(20), errors(80), 20, 80));
                test.evidence() >= 20.0
            })
        });
        assert!(alarms.count() <= 25);
    }
}
