//! The delivery of documents, secrets and flags to programs, and what a member knows about these programs.
//!
//! ```text
//!   data plane --> service --> pipeline (read, watch)
//!                     |
//!                     '--> audience (who follows what), instances (what they report),
//!                          flag_usage (what they evaluate), request_counts (how long they wait)
//! ```
//!
//! Like the data plane, this crate is always compiled with optimisation. Generic and async functions are compiled in the crate
//! that calls them, so it offers finished [`routes`], and not the types of its services.

pub mod audience;
pub mod flag_usage;
pub mod instances;
pub mod request_counts;

pub mod routes;
pub mod service;

use std::sync::Arc;

use meridian_data_plane::service::etcd::lock_queue::LockQueue;
use meridian_member::pipeline::Pipeline;
use tokio_util::sync::CancellationToken;

use self::audience::Audience;
use self::flag_usage::FlagUsage;
use self::instances::Registry;
use self::request_counts::RequestCounts;

/// What a member knows about the programs that use it. It is only in memory.
#[derive(Default)]
pub struct Programs {
    /// The clients that follow documents.
    pub audience: Arc<Audience>,
    /// The instances that report which documents they use.
    pub instances: Arc<Registry>,
    /// Evaluations of feature flags.
    pub flag_usage: Arc<FlagUsage>,
    /// Requests for the service levels of the store.
    pub request_counts: Arc<RequestCounts>,
}

/// What the services of this crate share. Cheap to clone.
#[derive(Clone)]
pub struct DeliveryState {
    pub pipeline: Arc<Pipeline>,
    pub programs: Arc<Programs>,
    /// Streams learn of changes like the waiters for a lock.
    pub lock_queue: LockQueue,
    /// Cancelled when the member stops, which ends all streams.
    pub stop: CancellationToken,
}
