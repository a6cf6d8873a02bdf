//! The parts of `node` that run in the simulator, compiled from its source files: the lessor, the placement controller,
//! the task that raises the level of the record formats, and the rule that a member serves no clients until it has caught
//! up.
//!
//! In `node` they use the request pipeline with its sockets, authentication and queues. Here they use [`pipeline`],
//! which has the same interface and writes through `simulation/requests.rs`.

pub mod authn;
pub mod background;
pub mod host_records;
#[path = "../../../../node/member/src/jobs.rs"]
pub mod jobs;
#[path = "../../../../node/member/src/pipeline/joining.rs"]
pub mod joining;
#[path = "../../../../node/member/src/metrics.rs"]
pub mod metrics;
pub mod pipeline;
pub mod status;
