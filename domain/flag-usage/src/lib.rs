//! The usage of feature flags: how often each variant was returned, and when a flag was evaluated last.
//!
//! ```text
//!   programs, members --count--> batch of a member --leader: merge--> one row for each application and environment
//!                                  numbered            each number once
//! ```
//!
//! Members count in memory. The leader regularly collects their batches and adds them to the rows. A row remembers the last
//! batch of each member, so that a batch is added once, however often it is sent and whoever is the leader.
//!
//! Counts are kept for the current and the previous period of a week: changed rollouts would make older ones misleading. The
//! time of the last evaluation is kept for as long as the flag is used at least once a year.
//!
//! Deliberately absent: contexts and other data about users. Rows have only names of flags and variants.

mod batch;
mod counts;
mod request;
mod usage;

pub use batch::{Batch, FlagSetName};
pub use counts::{Counts, FlagCounts, VariantCounts};
pub use request::{CheckUsageReport, MergeUsage, ReadUsage};
pub use usage::{FlagUsage, Usage};
