//! The steps and their reasons, as they appear in the audit trail.

use std::fmt;

use crate::fit::Shortfall;
use crate::policy::FailureDomain;

/// The next step and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Decision {
    pub step: Step,
    pub reason: Reason,
}

impl Decision {
    pub(super) fn wait(reason: Reason) -> Self {
        Self { step: Step::Wait, reason }
    }
}

/// A single step. Members are given by their ids.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// The policy is met.
    Nothing,
    /// The policy is not met, and nothing can be done now.
    Wait,
    /// Makes a learner a voter.
    Promote { member: u64 },
    /// Makes a voter a learner.
    Demote { member: u64 },
    /// Moves a vote from a voter to a learner in one joint change.
    Swap { promote: u64, demote: u64 },
    /// As `Swap`; the voter is lost.
    Replace { lost: u64, spare: u64 },
    /// Transfers leadership to another voter.
    MoveLeadership { to: u64 },
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nothing => f.write_str("nothing to do"),
            Self::Wait => f.write_str("wait"),
            Self::Promote { member } => write!(f, "make member {member:x} a voter"),
            Self::Demote { member } => write!(f, "make member {member:x} a learner"),
            Self::Swap { promote, demote } => {
                write!(f, "move the vote of member {demote:x} to member {promote:x}")
            }
            Self::Replace { lost, spare } => {
                write!(f, "replace voter {lost:x} by member {spare:x}")
            }
            Self::MoveLeadership { to } => write!(f, "move leadership to member {to:x}"),
        }
    }
}

/// Why a step is taken, or why nothing is done.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    // ---- steps ---------------------------------------------------------------------------------
    /// A voter has been silent for too long.
    Lost {
        member: u64,
        silent_ms: u64,
    },
    /// An operator has removed a voter.
    Removed {
        member: u64,
    },
    TooFewVoters {
        voters: usize,
        placed: usize,
    },
    TooManyVoters {
        voters: usize,
        placed: usize,
    },
    /// A region has more voters than placed, and another one has fewer.
    Misplaced {
        region: String,
    },
    /// A failure that the policy promises to survive would stop writes.
    Exposed(FailureDomain),
    /// The policy prefers this region for the leader.
    PreferredRegion {
        region: String,
    },
    /// The leader must give its vote to another member.
    LeaderLosesVote,
    /// The cluster was recovered on a learner, and its former voters are back.
    VotersReturned,

    // ---- no step -------------------------------------------------------------------------------
    PolicyMet,
    Paused,
    ChangeInProgress,
    /// Too few voters answer, now or after the change.
    NoQuorum,
    /// The member that should get a vote or leadership does not answer.
    Silent {
        member: u64,
    },
    /// The member failed or returned recently.
    Unstable {
        member: u64,
        wait_ms: u64,
    },
    /// The member that should get a vote or leadership lacks too many log entries.
    Lagging {
        member: u64,
        entries: u64,
    },
    /// The member that should get leadership has a full disk or a wrong clock.
    Unsuitable {
        member: u64,
    },
    StepFailed {
        wait_ms: u64,
    },
    BudgetUsed {
        most: usize,
        wait_ms: u64,
    },
    /// No member can take the place.
    MembersMissing(Shortfall),
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ms: &u64| ms.div_ceil(1_000);
        match self {
            Self::Lost { member, silent_ms } => {
                let silent = seconds(silent_ms);
                write!(f, "member {member:x} has not answered for {silent} s")
            }
            Self::Removed { member } => write!(f, "member {member:x} was removed"),
            Self::TooFewVoters { voters, placed } => {
                write!(f, "the cluster has {voters} of {placed} voters")
            }
            Self::TooManyVoters { voters, placed } => {
                write!(f, "the cluster has {voters} voters instead of {placed}")
            }
            Self::Misplaced { region } => {
                write!(f, "region {region:?} has more voters than the policy places there")
            }
            Self::Exposed(domain) => write!(f, "the loss of one {domain} would stop writes"),
            Self::PreferredRegion { region } => {
                write!(f, "the policy prefers a leader in region {region}")
            }
            Self::LeaderLosesVote => f.write_str("the vote of the leader moves to another member"),
            Self::VotersReturned => {
                f.write_str("the cluster was recovered on a learner, and its voters have returned")
            }
            Self::PolicyMet => f.write_str("the policy is met"),
            Self::Paused => f.write_str("the controller is paused"),
            Self::ChangeInProgress => f.write_str("a membership change is in progress"),
            Self::NoQuorum => f.write_str("too few voters answer"),
            Self::Silent { member } => write!(f, "member {member:x} does not answer"),
            Self::Unstable { member, wait_ms } => {
                let wait = seconds(wait_ms);
                write!(f, "member {member:x} failed or returned recently; {wait} s to wait")
            }
            Self::Lagging { member, entries } => {
                write!(f, "member {member:x} lacks {entries} log entries")
            }
            Self::Unsuitable { member } => {
                write!(f, "member {member:x} has a full disk or a wrong clock")
            }
            Self::StepFailed { wait_ms } => {
                write!(f, "the last step failed; {} s to wait", seconds(wait_ms))
            }
            Self::BudgetUsed { most, wait_ms } => {
                let wait = seconds(wait_ms);
                write!(f, "there were {most} steps within an hour; {wait} s to wait")
            }
            Self::MembersMissing(shortfall) => {
                let Shortfall { region, role, placed, answering } = shortfall;
                write!(f, "region {region} has {answering} of {placed} {role}s that answer")
            }
        }
    }
}
