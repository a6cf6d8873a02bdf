//! The status of a member and the cluster, as known to that member.

use meridian_core::revision::LogId;

use crate::wall_clock::ClockStatus;

/// The status of a member and the cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    pub cluster_id: u64,
    /// The id of this member.
    pub id: u64,
    /// The leader, if this member has had contact with it recently (see [`crate::leadership`]).
    pub leader: Option<u64>,
    pub term: u64,
    /// The index of the last entry of the log.
    pub last_index: u64,
    /// The last index that this member knows to be committed.
    pub commit_index: u64,
    /// The last position that this member has applied.
    pub applied: LogId,
    /// The last entry covered by a snapshot on disk.
    pub snapshot: LogId,
    /// The last entry that was purged from the log.
    pub purged: LogId,
    /// Whether this member is the leader, recently confirmed by a quorum.
    pub is_leader: bool,
    /// Whether this member is a learner and is not about to become a voter.
    pub is_learner: bool,
    /// Whether this member is fenced: its state differs from that of a majority, so it serves no requests.
    pub fenced: bool,
    /// Whether it is fenced because it has applied writes that the cluster has lost.
    pub has_lost_writes: bool,
    /// Whether this member is recovering entries that its damaged log lost. It does not vote until then.
    pub recovering: bool,
    /// Why the other members reject this member permanently, if they do.
    pub expelled: Option<Expelled>,
    /// The members, ordered by id.
    pub members: Vec<Peer>,
    /// The ids of the members on whose disks only the reserve is left, ascending.
    pub full_disks: Vec<u64>,
    /// The clock of this member, compared with the others.
    pub clock: ClockStatus,
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_field_names, reason = "a peer has peer URLs and client URLs")]
pub struct Peer {
    pub id: u64,
    /// Its name; empty until a member that was added has started.
    pub name: String,
    pub peer_urls: Vec<String>,
    /// Empty until the member has published its client URLs.
    pub client_urls: Vec<String>,
    /// Whether it is a learner and is not about to become a voter.
    pub learner: bool,
    /// Whether it is a voter in the current membership. A member that was just added becomes one when it has caught up.
    pub voter: bool,
    /// Whether it has started at least once.
    pub started: bool,
    /// Its region; until it has started, the one for which it was added. Empty if unknown.
    pub region: String,
    /// Its zone, like its region.
    pub zone: String,
    /// The name for which it was added; empty once it has started.
    pub planned_name: String,
}

impl Peer {
    /// Its name; until it has started, the one for which it was added.
    pub fn any_name(&self) -> &str {
        if self.name.is_empty() { &self.planned_name } else { &self.name }
    }
}

/// Why the other members reject a member permanently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expelled {
    /// It was removed from the cluster.
    Removed,
    /// It returned with the same id but another data directory.
    ReusedId,
    /// It has a copy of the data directory of a member that is running.
    Copy,
    /// Its whole cluster was lost and replaced by another one: see [`crate::replacement`].
    Replaced {
        /// The new cluster.
        cluster: u64,
        /// The epoch of the new cluster.
        epoch: u64,
        /// The last entry of this cluster that the new one has, if that is known.
        last_index: Option<u64>,
    },
    /// Its cluster was founded on the hosts of an earlier one: see [`crate::seniority`].
    SecondCluster { earlier: u64 },
}

/// The parts of [`Status`] that rarely change, for [`crate::replica::Replica::watch_state`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberState {
    /// The leader, if this member has had contact with it recently (see [`crate::leadership`]).
    pub leader: Option<u64>,
    pub term: u64,
    /// Whether this member is the leader, recently confirmed by a quorum.
    pub is_leader: bool,
    /// The log index of the newest membership.
    pub membership_index: u64,
    /// Whether this member is fenced: its state differs from that of a majority.
    pub fenced: bool,
    /// Why the other members reject this member permanently, if they do.
    pub expelled: Option<Expelled>,
    /// Set if openraft has stopped, with its last error. The process should end.
    pub broken: Option<String>,
}
