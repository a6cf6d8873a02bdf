//! The instances that a stage has lost, and whether the change is the cause.
//!
//! A crash looks like a deployment: an instance ends, with or without a last report, and another
//! one starts under any name. But a deployment ends each instance once, and it also ends instances
//! with the old values. So the evidence against a change is the loss of *successors*, which began
//! to use the new values after the first loss, compared with the losses of the other instances.

use crate::counts::{InstanceCounts, is_conspicuous};
use crate::error_test::{Comparison, ErrorTest};

/// The number of lost instances whose names are kept.
const NAMED_MAX: usize = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    Ended,
    Restarted,
    /// The command of `meridian run` has failed.
    Failed,
    /// It still reports, but does not serve its requests any more.
    Stalled,
}

/// The loss of an instance with the new values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Loss {
    pub instance: Box<str>,
    pub cause: Cause,
}

impl std::fmt::Display for Loss {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let what = match self.cause {
            Cause::Ended => "ended",
            Cause::Restarted => "restarted",
            Cause::Failed => "failed",
            Cause::Stalled => "stopped working",
        };
        write!(f, "{} {what}", self.instance)
    }
}

/// The losses of a stage, or those since the last observation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Selected instances, including those that ended while no leader was looking.
    pub selected: u64,
    /// Those of them that were successors.
    pub successors: u64,
    /// Those of them whose command has failed within a minute with the new values.
    pub failed: u64,
    /// [Comparable](InstanceCounts::comparable) instances with the old values, and their failures.
    pub others: u64,
    pub others_failed: u64,
    /// The first and the last loss of a selected instance; zero if there was none.
    pub first_ms: u64,
    pub last_ms: u64,
    /// The last loss of another instance.
    pub others_last_ms: u64,
    /// The successors that were lost since the last loss of another instance.
    pub streak: u64,
    /// The selected and the other instances that have stopped working.
    pub stalled: u64,
    pub others_stalled: u64,
    /// The latest ones, oldest first.
    pub named: Vec<Loss>,
}

impl Losses {
    pub(crate) fn add(&mut self, new: &Self, now_ms: u64) {
        if new.selected > 0 {
            self.first_ms = if self.selected == 0 { now_ms } else { self.first_ms };
            self.last_ms = now_ms;
        }
        if new.others > 0 {
            self.others_last_ms = now_ms;
        }
        self.selected += new.selected;
        self.successors += new.successors;
        self.failed += new.failed;
        self.others += new.others;
        self.others_failed += new.others_failed;
        self.stalled += new.stalled;
        self.others_stalled += new.others_stalled;
        self.streak = if new.others > 0 { 0 } else { self.streak + new.successors };

        for loss in new.named.iter().take(NAMED_MAX) {
            self.named.retain(|known| known.instance != loss.instance);
            self.named.push(loss.clone());
        }
        self.named.drain(..self.named.len().saturating_sub(NAMED_MAX));
    }

    /// Whether a step of this size loses clearly more instances than the others do.
    pub(crate) fn are_conspicuous(&self, size: u64, counts: &InstanceCounts) -> bool {
        is_conspicuous((self.selected, size), (self.others, counts.comparable))
    }

    /// Whether commands fail because of the new values.
    pub(crate) fn are_failures(&self, size: u64, counts: &InstanceCounts) -> bool {
        is_conspicuous((self.failed, size), (self.others_failed, counts.comparable))
    }

    /// Whether instances hang because of the new values. No deployment explains that, but a single
    /// instance can have become a standby.
    pub(crate) fn are_hangs(&self, size: u64, counts: &InstanceCounts) -> bool {
        self.stalled > 1
            && is_conspicuous((self.stalled, size), (self.others_stalled, counts.comparable))
    }

    /// Whether successors are lost too, at more than twice the rate of the others.
    pub(crate) fn go_on(&self, size: u64, counts: &InstanceCounts) -> bool {
        self.successors * counts.comparable.max(1) > 2 * self.others * size
    }

    /// Whether the step has lost all its instances three times. Losses of the others raise this
    /// number, because they show that something else ends instances.
    pub(crate) fn have_repeated(&self, size: u64, counts: &InstanceCounts) -> bool {
        let others = counts.comparable.max(1);
        self.successors * others >= 2 * size.max(1) * (others + 2 * self.others)
    }

    /// Whether chance cannot explain the lost successors. This decides earlier in a large step,
    /// and is only valid if its instances were chosen at random with the probability `share`.
    pub(crate) fn are_significant(&self, share: f64, false_alarms: f64) -> bool {
        let mut test = ErrorTest::default();
        test.add(&Comparison { errors: self.successors, other_errors: self.others, share });
        // The comparison of errors needs most of the permitted false alarms.
        test.evidence() >= 10.0 / false_alarms
    }
}
