//! Leadership depends on progress: while a majority is healthy and connected, writes commit.
//!
//! Raft replaces a leader whose heartbeats end. But heartbeats need neither a disk nor large
//! packets, so a leader can keep sending them while it commits nothing (a gray failure).
//!
//! ```text
//!   tracker               how long entries have waited, and for which members; free while idle
//!   verdict               whether writes through this member commit, and why not
//!   replica::tracking     feeds the tracker, and derives the verdict
//!   replica::fitness      the test: could this member commit a large entry now?
//!   replica::succession   a leader that fails the test gives way to a voter that passes it
//! ```
//!
//! A leader that works, but should not lead, is the subject of [`crate::handover`].

mod tracker;
mod verdict;

pub(crate) use self::tracker::{Observation, Tracker};
pub use self::verdict::{Cause, Detour, Obstacle, Stall, WriteProgress};
