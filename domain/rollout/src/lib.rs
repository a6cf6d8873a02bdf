//! Staged rollouts of a configuration change: which instances use the new values, and when the next ones follow.
//!
//! ```text
//!   plan:  step 1 .. n  --each: audience, hold, gate-->  bake: all instances  -->  the change is committed
//!
//!   observation -> fleet -> evidence -> Rollout::advance     by the leader, every second
//!   Rollout::resume, approve, pause, ..                      by a person
//!            '--> the rollout to store [`rows`], if nobody else has changed it meanwhile
//! ```
//!
//! Instances in the [`audience`] read the values of the change before it is committed. Nothing is committed until the end, so
//! aborting is one write to the rollout, which neither approvals nor freeze windows can block, and there is nothing to undo. The
//! end of the rollout and the commit are one transaction.
//!
//! A step is a number of living instances. The leader gives them [`seats`], and fills the vacancies
//! unless the [`losses`] show that the change is their cause.
//!
//! A rollout only continues on [`evidence`]: missing data never counts as success. Each write compares the stored rollout with
//! the one from which it follows. So no step is skipped or repeated, whichever leader runs.
//!
//! Deliberately absent: clocks, the queries to metrics systems, and the reports of instances. They are passed in.

pub mod audience;
pub mod baseline;
pub mod condition;
pub mod counts;
pub mod error_test;
pub mod evidence;
pub mod losses;
pub mod plan;
pub mod seats;
pub mod work;

mod rejection;
mod state;

pub mod rows;

mod standing;

pub mod observation;

pub mod counters;
mod endurance;
mod fleet;

pub mod precedence;
pub mod request;
pub mod supervisor;

pub use audience::Audience;
pub use condition::Condition;
pub use counts::InstanceCounts;
pub use error_test::{Cohort, Comparison, ErrorTest};
pub use evidence::{Check, Evidence, Finding, Obstacle};
pub use plan::{Analysis, Gate, Plan, Source, Step};
pub use rejection::RolloutRejection;
pub use rows::{DocumentPlace, StoredRollout};
pub use state::{AbortReason, Delivery, PauseReason, Rollout, Roster, Stage, Status};
