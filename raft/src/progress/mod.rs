//! Leadership depends on progress: while a majority is healthy and connected, writes commit.
//!
//! Raft replaces a leader whose heartbeats end. But heartbeats need neither a disk nor large
//! packets, so a leader can keep sending them while it commits nothing (a gray failure).
//!
//! ```text
//!   tracker      how long entries have waited, and for which members      free while idle
//!   verdict      whether writes through this member commit, and why not   for status and probes
//!   fitness      the test: could this member commit a large entry now?
//!   succession   a leader that fails the test gives way to a voter that passes it
//! ```
//!
//! A leader that works, but should not lead, is the subject of [`crate::handover`].

mod tracker;
mod verdict;

pub(crate) mod fitness;
pub(crate) mod succession;

pub(crate) use self::tracker::{Tracker, track};
pub use self::verdict::{Cause, Detour, Obstacle, Stall, WriteProgress};
