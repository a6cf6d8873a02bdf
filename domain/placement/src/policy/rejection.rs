//! Why a policy or a request is rejected, and the nearest policy that is not.

use std::fmt;

use meridian_core::rejection::{Basis, Category, CauseOf, FeatureRejection};

use crate::policy::{MEMBERS_MAX, Policy, REGIONS_MAX, SECONDS_MAX, VOTERS_MAX};

/// Why a request about placement is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementRejection {
    #[error("meridian: {0}")]
    Policy(PolicyRejection),
    #[error(
        "meridian: {given:?} is not something that a policy can survive; use member, zone or region"
    )]
    UnknownFailure {
        /// Cut to 80 characters.
        given: String,
    },
    #[error("meridian: the request contains no policy")]
    Missing,
    #[error("meridian: the cluster has no placement policy")]
    NotSet,
    /// The name of a region or zone that a member is added for.
    #[error(
        "meridian: {given:?} is not the name of a region or zone (1 to 63 characters of a-z A-Z 0-9 - _ . beginning with \
         a letter or digit)"
    )]
    InvalidName {
        /// Cut to 80 characters.
        given: String,
    },
    /// The row was written by a newer version, or is damaged.
    #[error("meridian: this version cannot read the placement policy")]
    Unreadable,
}

impl<E> CauseOf<E> for PlacementRejection {}

impl FeatureRejection for PlacementRejection {
    fn code(&self) -> &'static str {
        match self {
            Self::Policy(_) => "PLACEMENT_IMPOSSIBLE",
            Self::UnknownFailure { .. } | Self::Missing | Self::InvalidName { .. } => {
                "PLACEMENT_INVALID"
            }
            Self::NotSet => "PLACEMENT_NOT_SET",
            Self::Unreadable => "PLACEMENT_UNREADABLE",
        }
    }

    fn basis(&self) -> Basis {
        match self {
            Self::UnknownFailure { .. } | Self::Missing | Self::InvalidName { .. } => {
                Basis::Request
            }
            // Whether a policy is possible depends on the members.
            Self::Policy(_) | Self::NotSet | Self::Unreadable => Basis::State,
        }
    }

    fn category(&self) -> Category {
        match self {
            Self::UnknownFailure { .. } | Self::Missing | Self::InvalidName { .. } => {
                Category::Invalid
            }
            Self::Policy(_) | Self::NotSet => Category::Precondition,
            Self::Unreadable => Category::Unreadable,
        }
    }

    fn hint(&self) -> Option<String> {
        Some(match self {
            Self::NotSet => "set one with `meridian placement set FILE`".into(),
            Self::Unreadable => "finish the upgrade of every member".into(),
            _ => return None,
        })
    }
}

/// A policy that was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PolicyRejection {
    pub reason: RejectionReason,
    /// The nearest policy that would be accepted, if there is one.
    pub suggestion: Option<Box<Policy>>,
}

impl fmt::Display for PolicyRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.reason)?;
        match &self.suggestion {
            Some(policy) => write!(f, ". This policy would be accepted:\n{policy}"),
            None => Ok(()),
        }
    }
}

impl std::error::Error for PolicyRejection {}

/// Why a policy is rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RejectionReason {
    #[error(
        "{name:?} is not the name of a region: names have 1 to 63 characters of a-z A-Z 0-9 - _ . and begin with a \
         letter or digit"
    )]
    InvalidName { name: String },
    #[error("region {region} has the number 0; remove it from the policy")]
    NoMembers { region: String },
    #[error("the policy has {regions} regions; the maximum is {REGIONS_MAX}")]
    TooManyRegions { regions: usize },
    #[error(
        "the policy has {voters} voters; the maximum is {VOTERS_MAX}. Further members can be learners"
    )]
    TooManyVoters { voters: u64 },
    #[error("the policy has {members} members; the maximum is {MEMBERS_MAX}")]
    TooManyMembers { members: u64 },
    #[error("region {region} cannot lead because it has no voters")]
    LeaderWithoutVoters { region: String },
    #[error("region {region} occurs twice in the list of leader regions")]
    RepeatedLeader { region: String },
    #[error(
        "{voters} voters cannot survive the loss of a member, because a majority must remain; at least 3 are needed"
    )]
    TooFewVoters { voters: u64 },
    #[error(
        "voters in {regions} region(s) cannot survive the loss of any region, because one of the regions always has half \
         of the voters or more. Add a small third region"
    )]
    TooFewRegions { regions: usize },
    #[error(
        "region {region} has {voters} of {total} voters. Without it, no majority would remain: each region must have \
         fewer than half of the voters"
    )]
    RegionTooLarge { region: String, voters: u32, total: u64 },
    #[error("{name} must be between 1 and {SECONDS_MAX}")]
    InvalidTime { name: &'static str },
    /// Found by [`Policy::check_members`].
    #[error(
        "region {region} has {existing} member(s), but the policy places {voters} voter(s) and {learners} learner(s) \
         there. Add members in this region first, and start them"
    )]
    TooFewMembers { region: String, voters: u32, learners: u32, existing: usize },
    /// Found by [`Policy::check_members`].
    #[error(
        "one zone of region {region} would have {voters} of {total} voters, and without it no majority would remain. \
         Add members in other zones of the region"
    )]
    ZoneTooLarge { region: String, voters: usize, total: usize },
}
