//! Staged rollouts of a configuration change: which instances use the new values, and when the next ones follow.
//!
//! ```text
//!   plan:  step 1 .. n  --each: audience, hold, gate-->  bake: all instances  -->  the change is committed
//!
//!   Rollout::advance(evidence, now)         by the leader, every second
//!   Rollout::resume, approve, pause, ..     by a person
//!            '--> the rollout to store [`rows`], if nobody else has changed it meanwhile
//! ```
//!
//! Instances in the [`audience`] read the values of the change before it is committed. Nothing is committed until the end, so
//! aborting is one write to the rollout, which neither approvals nor freeze windows can block, and there is nothing to undo. The
//! end of the rollout and the commit are one transaction.
//!
//! A rollout only continues on [`evidence`]: missing data never counts as success. Each write compares the stored rollout with
//! the one from which it follows. So no step is skipped or repeated, whichever leader runs.
//!
//! Deliberately absent: clocks, the queries to metrics systems, and the reports of instances. They are passed in.

pub mod attendance;
pub mod audience;
pub mod condition;
pub mod evidence;
pub mod plan;

mod rejection;
mod state;

pub mod rows;

mod standing;

pub mod endurance;
pub mod observation;

pub mod counters;
pub mod request;

pub use audience::Audience;
pub use condition::Condition;
pub use evidence::{
    Check, Cohort, Comparison, ErrorTest, Evidence, Finding, InstanceCounts, Obstacle,
};
pub use plan::{Analysis, Gate, Plan, Source, Step};
pub use rejection::RolloutRejection;
pub use rows::{DocumentPlace, StoredRollout};
pub use state::{AbortReason, Delivery, PauseReason, Rollout, Stage, Status};
