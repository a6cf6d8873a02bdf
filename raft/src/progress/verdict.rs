//! Whether writes through this member commit, and if not, why.

use std::time::Duration;

/// What this member knows about the progress of writes. An idle cluster has no stall until a write
/// or a lost connection shows it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WriteProgress {
    /// `None` if writes through this member commit, as far as replication is concerned.
    pub stall: Option<Stall>,
    /// The other members that store nothing, by id, even if the rest commits. Only on the leader.
    pub obstacles: Vec<Obstacle>,
    /// The members that this one reaches only through another one, by id.
    pub detours: Vec<Detour>,
    /// The members that have given way and may not lead yet, by id. Only on the leader.
    pub on_probation: Vec<u64>,
}

/// Why writes through this member do not commit. The first that applies is reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stall {
    /// A flush of this member's log has waited for more than an election timeout.
    OwnDisk { time: Duration },
    /// The heartbeats of the leader arrive, but its entries have not for three election timeouts.
    NoEntries { leader: u64, time: Duration },
    /// No leader with a quorum is known.
    NoLeader,
    /// The leader, which may be this member, has committed none of its entries for three election
    /// timeouts. Its obstacles say why.
    Uncommitted { leader: u64, time: Duration },
    /// The heartbeats of the leader arrive, but large messages do not reach it on any route.
    NoRoute { leader: u64 },
}

/// A member that has stored nothing for three election timeouts or more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub member: u64,
    pub cause: Cause,
    pub time: Duration,
}

/// Why a member stores nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// It does not answer heartbeats.
    Unreachable,
    /// It reports that its disk hangs or is gone.
    DiskStalled,
    DiskFull,
    /// It answers heartbeats, but entries do not reach it.
    NoEntries,
}

impl Cause {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Unreachable => "unreachable",
            Self::DiskStalled => "disk_stalled",
            Self::DiskFull => "disk_full",
            Self::NoEntries => "no_entries",
        }
    }
}

/// A broken link: messages for `member` go through `via`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Detour {
    pub member: u64,
    pub via: u64,
}
