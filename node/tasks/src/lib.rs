//! The background tasks that run both in the server and in the simulator.
//!
//! ```text
//!   leases      expires leases and answers renewals
//!   level       gives a new cluster its level of the record formats
//!   placement   moves votes and leadership according to the placement policy
//! ```
//!
//! [`LocalMember`] is the part in which the two differ: the server adds identity, limits and audit
//! records to each request. Both also keep the [`jobs`] that fail, and whether the member is
//! [`joining`].
//!
//! A seed must always give the same run. So random numbers come from `meridian_storage::random`,
//! tasks wait on the channels of `meridian_raft::runtime`, and `tokio::select!` is `biased`.

mod member;

mod deadlines;
pub mod leases;
pub mod level;
pub mod placement;

pub mod jobs;
pub mod joining;
mod metrics;

pub use member::{Context, LocalMember};
