//! Placement: in which regions the members of a cluster vote, and who should lead.
//!
//! ```text
//! policy       voters and learners per region, preferred leader regions, the failure to survive
//!   rejection, suggestion   why a policy cannot keep its promise, and the nearest one that can
//! members      the members as the leader sees them
//!   fit        whether the members are sufficient for a policy, and what is missing
//! hosts        the records of the hosts after a change of the members
//!   stand_in   how a learner returns the vote that it got from a recovery
//! controller   the next single step from the current voters to the policy, with its reason
//!   preview    all steps that a policy would cause, for a dry run
//! setting      the policy and the executed steps as rows of the cluster
//!   requests   reads and writes of these rows, with their permissions
//! ```
//!
//! Everything here is a pure function of its arguments. The caller provides the time in milliseconds of any clock that
//! does not go backwards, and executes the steps. Deliberately absent: I/O, Raft, and the choice of addresses.

mod controller;
mod fit;
mod hosts;
mod members;
mod policy;
mod preview;
mod requests;
mod setting;
mod stand_in;

pub use controller::{Decision, Limits, Reason, Situation, Step, StepHistory, next_step, spares};
pub use fit::{Shortfall, VotingRole};
pub use hosts::{HostKind, complete_location, follow_members};
pub use members::{Contacts, Member};
pub use policy::rejection::{PlacementRejection, PolicyRejection, RejectionReason};
pub use policy::{
    FailureDomain, MEMBERS_MAX, Policy, REGIONS_MAX, UncheckedPolicy, VOTERS_MAX, is_name, majority,
};
pub use preview::preview;
pub use requests::{CurrentPlacement, PauseController, PlacementSteps, RecordStep, SetPolicy};
pub use setting::{Placement, StepRecord};
pub use stand_in::{keep_vote_if_voters_changed, return_vote};
