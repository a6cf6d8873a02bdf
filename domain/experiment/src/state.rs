//! The state of an experiment, and its transitions.

use meridian_core::text::excerpt;

use crate::definition::{Definition, ExperimentName};
use crate::rejection::ExperimentRejection;

/// An experiment with its present state.
#[derive(Clone, Debug, PartialEq)]
pub struct Experiment {
    pub definition: Definition,
    /// The variants with their weights, the control first. They are copied from the flag's rule when the experiment is
    /// created, and again when it starts.
    pub arms: Vec<Arm>,
    /// The attribute that identifies a unit.
    pub unit: Box<str>,
    pub phase: Phase,
    /// All times are in milliseconds since 1970-01-01T00:00:00Z; zero: not yet.
    pub created_ms: u64,
    pub started_ms: u64,
    pub ended_ms: u64,
    /// Why it has ended.
    pub cause: Option<Cause>,
    /// The variant that was chosen.
    pub decision: Option<Box<str>>,
}

/// Which units got which variant at the start. Equal shares do not imply equal assignments.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The hash of the seed, the hash function and the bounds of the split's parts.
    pub fingerprint: u64,
    /// Whether the rule had the same shares with another fingerprint when the experiment ended.
    pub has_ended_reassigned: bool,
    /// The hash of the values of the variants.
    pub values: u64,
    pub has_ended_with_other_values: bool,
}

/// A variant that takes part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Arm {
    pub variant: Box<str>,
    /// In relation to the sum of all weights.
    pub weight: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Draft,
    Running,
    Stopped,
    Decided,
}

impl Phase {
    pub fn name(self) -> &'static str {
        match self {
            Self::Draft => "draft",
            Self::Running => "running",
            Self::Stopped => "stopped",
            Self::Decided => "decided",
        }
    }
}

/// Why an experiment has ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A user stopped it.
    User,
    /// A variant was worse than the control in this metric.
    Guardrail { metric: Box<str>, variant: Box<str> },
}

impl Experiment {
    /// The number of a variant.
    pub fn arm(&self, variant: &str) -> Option<usize> {
        self.arms.iter().position(|arm| *arm.variant == *variant)
    }

    /// Whether a split gives the variants the same shares of the same units as at the start. Otherwise, the events of a user would
    /// count for a variant that has other users, and the variant with the new users would seem to be better.
    pub fn has_split<'v>(
        &self,
        unit: &str,
        weights: impl IntoIterator<Item = (&'v str, u64)>,
    ) -> bool {
        let weights: Vec<(&str, u64)> = weights.into_iter().collect();
        let total = |weights: &mut dyn Iterator<Item = u64>| weights.map(u128::from).sum::<u128>();
        let before = total(&mut self.arms.iter().map(|arm| arm.weight.into()));
        let now = total(&mut weights.iter().map(|(_, weight)| *weight));
        let has_share = |(variant, weight): &(&str, u64)| {
            let arm = self.arms.iter().find(|arm| *arm.variant == **variant);
            arm.is_some_and(|arm| u128::from(arm.weight) * now == u128::from(*weight) * before)
        };
        *self.unit == *unit && weights.len() == self.arms.len() && weights.iter().all(has_share)
    }

    fn check_phase(
        &self,
        name: &ExperimentName,
        allowed: &[Phase],
    ) -> Result<(), ExperimentRejection> {
        if allowed.contains(&self.phase) {
            return Ok(());
        }
        Err(ExperimentRejection::Phase {
            name: name.to_string(),
            phase: match self.phase {
                Phase::Draft => "a draft",
                other => other.name(),
            },
        })
    }

    /// Begins to count events.
    pub fn start(&mut self, name: &ExperimentName, now_ms: u64) -> Result<(), ExperimentRejection> {
        self.check_phase(name, &[Phase::Draft])?;
        self.phase = Phase::Running;
        self.started_ms = now_ms;
        Ok(())
    }

    /// Ends the experiment without a decision.
    pub fn stop(
        &mut self,
        name: &ExperimentName,
        cause: Cause,
        now_ms: u64,
    ) -> Result<(), ExperimentRejection> {
        self.check_phase(name, &[Phase::Running])?;
        self.phase = Phase::Stopped;
        self.ended_ms = now_ms;
        self.cause = Some(cause);
        Ok(())
    }

    /// Chooses a variant, and ends the experiment if it is running.
    pub fn decide(
        &mut self,
        name: &ExperimentName,
        variant: &str,
        now_ms: u64,
    ) -> Result<(), ExperimentRejection> {
        self.check_phase(name, &[Phase::Running, Phase::Stopped])?;
        if self.arm(variant).is_none() {
            return Err(ExperimentRejection::NoSuchVariant {
                name: name.to_string(),
                variant: excerpt(variant).into(),
            });
        }
        if self.phase == Phase::Running {
            self.ended_ms = now_ms;
            self.cause = Some(Cause::User);
        }
        self.phase = Phase::Decided;
        self.decision = Some(variant.into());
        Ok(())
    }

    /// Checks that nothing would be lost by removing it.
    pub fn check_removal(&self, name: &ExperimentName) -> Result<(), ExperimentRejection> {
        self.check_phase(name, &[Phase::Draft, Phase::Stopped, Phase::Decided])
    }
}
