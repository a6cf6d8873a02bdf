//! Raft replication: one order for all writes on every member. The only crate that uses openraft.
//!
//! ```text
//! replica          proposals, read barrier, membership, status: the interface for the node
//!   pending, propose, read_index, membership, leadership      features that openraft does not provide
//!   proposal_gate, leader_lease                               hold back writes that the leader cannot append now
//!   progress                                                  whether writes commit; replaces a leader that cannot commit
//!   leader_loss, digest, pressure, clocks                     detect dead leaders, divergence, full disks, wrong clocks
//!   suitability, handover, cut_off                            which members should lead, and which cannot serve clients
//!   runtime, type_config, log_store, state_machine, snapshot  adapters: openraft over storage
//!   audit_parts                                               seals, prunes and fetches parts of audit trails
//!   log_retention, log_hold                                   when entries of the log are purged
//!   network                                                   adapters: openraft over sockets
//! join, founding, waiting   a process that is not a member yet: its questions, its decision, its answers
//! seniority, replacement    which of two clusters on the same hosts stops
//! offline          the log of a stopped member, for recovery after the loss of a majority
//! ```
//!
//! The content of log entries is opaque to this crate; the state machine in `storage` decodes it. Deliberately absent:
//! product concepts, gRPC, status codes. Wall clocks are compared (`clocks`), but replication does not depend on them.

pub mod identity;
pub mod location;
pub mod log_limit;
mod lost_writes;
pub mod metrics;
pub mod settings;
pub mod status;
pub mod unavailable;

pub mod encoding;
mod log_hold;
pub mod log_retention;
pub mod log_store;
mod replicated;
pub mod runtime;
pub mod snapshot;
pub mod state_machine;
pub mod tick;
pub mod type_config;

pub mod network;
pub mod recency;
pub mod replacement;
pub mod roster;
pub mod seniority;

mod leader_lease;
pub mod leadership;
pub mod membership;
pub mod pending;
pub mod pressure;
pub mod proposal_gate;
pub mod propose;
pub mod read_index;
pub mod staleness;
pub mod trace;
mod write_capacity;

pub mod audit_parts;
pub mod clocks;
mod cut_off;
pub mod digest;
mod handover;
mod leader_loss;
mod progress;
mod suitability;
pub mod wall_clock;

pub mod founding;
pub mod join;
pub mod offline;
pub mod recovery;
mod removal;
pub mod replica;
pub mod waiting;

pub use location::Location;
pub use membership::{MemberProgress, MembershipError, NewMember, VoteChange, VoteChangeError};
pub use progress::{Cause, Detour, Obstacle, Stall, WriteProgress};
pub use replica::{Delegate, MemberStorage, PeerSockets, Replica, StartError};
pub use settings::{MemberAddress, Provenance, Settings, Start};
pub use staleness::CurrentAt;
pub use status::{Expelled, MemberState, Peer, Status};
pub use unavailable::{Delay, Unavailable};
pub use wall_clock::{Agreement, ClockStatus, WallClock};
