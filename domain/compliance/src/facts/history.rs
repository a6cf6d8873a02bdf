//! The changes that have reached environments with scope tags.

use std::collections::BTreeSet;

use meridian_access::reach::Exception;
use meridian_core::actor;
use meridian_core::revision::Revision;
use meridian_core::time::rfc3339;

use crate::day::{Day, Period};
use crate::record::TagChange;

/// The history of configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// Those of the period, oldest first.
    pub changes: Vec<Change>,
    /// How long records are kept; none: for ever.
    pub kept_days: Option<u32>,
    /// Whether records are removed by their number.
    pub is_limited: bool,
    /// The day of the oldest record.
    pub oldest: Option<Day>,
    /// The time and the revision of the oldest record; without records, the greatest ones.
    pub begins: (u64, Revision),
    /// The time of the oldest record that names the environments which it has reached.
    pub effects_begin_ms: Option<u64>,
}

/// Something that has changed what environments get. It has names, but no values and no reason.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Change {
    pub id: Box<str>,
    pub kind: ChangeKind,
    pub revision: Revision,
    pub at_ms: u64,
    /// This and the other people are [names for people](meridian_core::actor::Actor::name).
    pub author: Box<str>,
    /// The holder of the author's credential.
    pub person: Box<str>,
    /// Empty if it is the author.
    pub applied_by: Box<str>,
    /// Each is another person than the author and the other approvers.
    pub approvers: Vec<Box<str>>,
    /// Its author and who has applied it, as records name them.
    pub actors: Vec<Box<str>>,
    /// The persons behind its approvers and its reviewer.
    pub checkers: Vec<Box<str>>,
    /// Those of them whose password the author has set.
    pub exposed: Vec<Box<str>>,
    /// Whether it has a reason or a ticket.
    pub has_reason: bool,
    /// Whether it only adds protection, or an environment that gets what its parent gets. The guard demands no approval for that.
    pub is_harmless: bool,
    pub ticket: Box<str>,
    pub exception: Option<UsedException>,
    /// The environments that it has reached, of those that have or had tags.
    pub environments: BTreeSet<Box<str>>,
    /// Further ones that it may have reached: earlier versions did not record the effect.
    pub possible: BTreeSet<Box<str>>,
    /// The first things that it has edited.
    pub objects: Vec<Box<str>>,
    /// The first sentences of its description.
    pub effect: Vec<Box<str>>,
    /// The number of its audit record, if that was read.
    pub audit_record: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ChangeKind {
    #[default]
    Applied,
    /// Instances began to get it.
    RolloutStarted,
    /// Only the use of its exception is left.
    WithoutRecord,
}

impl ChangeKind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Applied => "applied",
            Self::RolloutStarted => "rollout_started",
            Self::WithoutRecord => "without_record",
        }
    }
}

/// How a change has passed the guard without the approvals, or despite a freeze or an objection.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UsedException {
    /// None: earlier versions did not record which one.
    pub exception: Option<Exception>,
    /// Who has reviewed it afterwards, as records name them, and when.
    pub review: Option<(Box<str>, u64)>,
    /// Whether the review is only an attestation.
    pub is_attested: bool,
    /// The commit and the address of a review elsewhere.
    pub elsewhere: Box<str>,
}

impl Change {
    /// Why it has no approvals, or the state of its review, for people.
    pub fn review_text(&self) -> String {
        match &self.exception {
            Some(used) => used.review_text(),
            None if self.is_harmless && self.approvers.is_empty() => {
                "needs no approval: it changes no value and weakens no protection".into()
            }
            None => String::new(),
        }
    }
}

impl UsedException {
    pub fn name(&self) -> &'static str {
        self.exception.unwrap_or(Exception::EmergencyChange).name()
    }

    /// Whether the controls demand a review afterwards.
    pub fn needs_review(&self) -> bool {
        match self.exception {
            // People have approved the settings of the rotation, or the change itself.
            Some(
                Exception::ScheduledRotation
                | Exception::ReviewedElsewhere
                | Exception::ForecastScaling,
            ) => false,
            Some(
                Exception::EmergencyChange
                | Exception::KillSwitch
                | Exception::SecretReplacement
                | Exception::ChaosRollback
                | Exception::Erasure
                | Exception::SecretRestore
                | Exception::TenantExchange
                | Exception::ExperimentGuardrail,
            )
            | None => true,
        }
    }

    /// The state of the review, for people.
    fn review_text(&self) -> String {
        match &self.review {
            Some((reviewer, at_ms)) => {
                format!("reviewed by {} at {}", actor::name(reviewer), rfc3339(*at_ms))
            }
            None if !self.elsewhere.is_empty() => format!("reported review of {}", self.elsewhere),
            None if self.needs_review() => "not reviewed".into(),
            None => "needs no review".into(),
        }
    }
}

impl History {
    /// The parts of a period for which changes can be missing, in an environment with this first tag.
    pub fn gaps(&self, tagged: &TagChange, period: Period) -> Vec<String> {
        let (start_ms, (begin_ms, revision)) = (period.from.start_ms(), self.begins);
        let mut gaps = vec![];
        // An environment is created before it gets a tag, so a complete history begins earlier.
        if begin_ms > start_ms && revision > tagged.revision {
            gaps.push(match self.oldest {
                Some(_) => {
                    format!("the history of changes before {} was removed", rfc3339(begin_ms))
                }
                None => "the history of changes was removed".into(),
            });
        }
        if tagged.author.is_empty() && self.effects_begin_ms.is_none_or(|ms| ms > start_ms) {
            let until = self.effects_begin_ms.map_or_else(|| "now".into(), rfc3339);
            gaps.push(format!(
                "until {until}, the cluster did not record which environments a change reached, nor all changes of secrets"
            ));
        }
        gaps
    }
}
