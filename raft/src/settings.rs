//! The settings of replication for one member. Validated once, then passed on.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};

use crate::location::Location;
use crate::wall_clock::WallClock;

/// The settings of replication for one member.
#[derive(Clone, Debug)]
pub struct Settings {
    pub cluster_id: u64,
    /// The id of this member. Never used again after the member is removed.
    pub member_id: u64,
    /// The random number that was stored in the data directory when it was created.
    pub instance: u64,
    pub name: String,
    /// Where this member runs.
    pub location: Location,
    /// Peer URLs of other members from the operator's flags. A member may still listen at a URL that the membership no
    /// longer contains, until its next restart.
    pub known_urls: Vec<String>,
    /// Those of `known_urls` that only the data directory remembers from the first start.
    pub remembered_urls: Vec<String>,
    /// How this member starts if its log is empty.
    pub start: Start,
    pub provenance: Provenance,
    /// Whether this member lost entries that it had acknowledged. It recovers them from the leader before it votes
    /// again: see [`crate::recovery`].
    pub recovering: bool,
    /// The interval between heartbeats of the leader, in milliseconds (etcd's `--heartbeat-interval`).
    pub heartbeat_interval_ms: u64,
    /// How long a leader may be silent before it is considered lost, in milliseconds (etcd's `--election-timeout`). At
    /// least five heartbeat intervals.
    pub election_timeout_ms: u64,
    /// A snapshot is created when the log has grown by this many bytes since the last one, or by half the size of the
    /// last snapshot if that is more. A large snapshot that would free no space waits for twice that size.
    pub snapshot_log_bytes: u64,
    /// This many of the newest entries stay in the log even if a snapshot covers them, so that a member that was cut off for some
    /// minutes does not need the snapshot. Fewer stay while all members have them.
    pub entries_kept: u64,
    /// The maximum size of these entries, in bytes. They use at most an eighth of the free disk space.
    pub log_bytes_kept: u64,
    /// Whether the log may have entries that an archive lacks. They are then kept from the start
    /// until the first call of [`Replica::keep_log_after`](crate::Replica::keep_log_after).
    pub may_have_archive: bool,
    /// The maximum number of learners (etcd's `--experimental-max-learners`, which is 1).
    pub learners_max: usize,
    /// Reject membership changes that would leave too few working members (etcd's `--strict-reconfig-check`).
    pub strict_reconfiguration: bool,
    /// The maximum number of pending writes of this member; further ones are rejected.
    pub writes_waiting_max: usize,
    /// The maximum total size of these writes, in bytes.
    pub write_bytes_waiting_max: usize,
    /// How often members compare the hashes of their states.
    pub digest_interval: Duration,
    /// The wall clock that is compared with those of the other members.
    pub wall_clock: WallClock,
}

/// How a member starts if its log is empty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Start {
    /// It creates the cluster together with the other initial members, which have the same list.
    NewCluster(Vec<MemberAddress>),
    /// It was added to an existing cluster and waits for its leader.
    Join,
    /// It starts from a snapshot that was restored into its empty data directory.
    Restore,
}

/// How the data directory of a member came about.
#[derive(Clone, Debug, Default)]
pub struct Provenance {
    /// When it got its identity; zero if an earlier version gave it one.
    pub created_unix_ms: u64,
    /// The peer URLs of the initial members, if this member founded an empty cluster with them.
    pub founded_on: Vec<String>,
    /// Whether its certificate authority was created for this cluster, and serves no other service.
    pub has_own_authority: bool,
    /// The cluster from which it was restored, and the index of the last restored entry.
    pub restored_from: Option<(u64, u64)>,
    /// Whether it was restored on other hosts, to run beside that cluster.
    pub is_copy: bool,
}

/// The id and addresses of a member, such as an initial member of a new cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAddress {
    /// For initial members derived by [`crate::identity::initial_member_id`].
    pub id: u64,
    pub name: String,
    pub peer_urls: Vec<String>,
}

/// Invalid settings.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidSettings {
    /// An id is missing.
    #[error("{0} must not be zero")]
    Zero(&'static str),
    /// The heartbeat interval and the election timeout do not match.
    #[error(
        "election-timeout ({election} ms) must be at least 5 times heartbeat-interval ({heartbeat} ms) \
         and at most 50000 ms"
    )]
    Timeouts { election: u64, heartbeat: u64 },
    /// The list of initial members is invalid.
    #[error("{0}")]
    InitialMembers(String),
    /// openraft rejects its configuration.
    #[error("{0}")]
    Config(String),
}

impl Settings {
    /// The default settings for a member.
    pub fn new(cluster_id: u64, member_id: u64, instance: u64, start: Start) -> Self {
        Self {
            cluster_id,
            member_id,
            instance,
            name: String::new(),
            location: Location::default(),
            known_urls: vec![],
            remembered_urls: vec![],
            start,
            provenance: Provenance::default(),
            recovering: false,
            heartbeat_interval_ms: 50,
            election_timeout_ms: 500,
            snapshot_log_bytes: 64 * 1024 * 1024,
            // Five minutes at 1,000 writes per second.
            entries_kept: 300_000,
            log_bytes_kept: 256 * 1024 * 1024,
            may_have_archive: false,
            learners_max: 8,
            strict_reconfiguration: true,
            writes_waiting_max: 16_384,
            write_bytes_waiting_max: 64 * 1024 * 1024,
            digest_interval: Duration::from_secs(5),
            wall_clock: WallClock::default(),
        }
    }

    /// Checks everything that does not need a disk or a network.
    pub fn validate(&self) -> Result<(), InvalidSettings> {
        for (id, name) in [
            (self.cluster_id, "the cluster id"),
            (self.member_id, "the member id"),
            (self.instance, "the instance"),
        ] {
            if id == 0 {
                return Err(InvalidSettings::Zero(name));
            }
        }
        let (heartbeat, election) = (self.heartbeat_interval_ms, self.election_timeout_ms);
        if heartbeat == 0 || election < heartbeat.saturating_mul(5) || election > 50_000 {
            return Err(InvalidSettings::Timeouts { election, heartbeat });
        }
        if let Start::NewCluster(initial_members) = &self.start {
            let mut ids: Vec<u64> = initial_members.iter().map(|member| member.id).collect();
            ids.sort_unstable();
            ids.dedup();
            if ids.len() != initial_members.len() {
                let text = "two initial members have the same peer URLs".into();
                return Err(InvalidSettings::InitialMembers(text));
            }
            if !ids.contains(&self.member_id) {
                let text = "this member is not one of the initial members: initial-cluster must contain its \
                            name with its initial-advertise-peer-urls";
                return Err(InvalidSettings::InitialMembers(text.into()));
            }
            if initial_members.len() > meridian_core::limits::MEMBERS_MAX {
                return Err(InvalidSettings::InitialMembers("too many initial members".into()));
            }
        }
        self.to_openraft().map(|_| ())
    }

    /// How long a leader may be silent before it is considered lost.
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.election_timeout_ms)
    }

    /// Converts the settings to openraft's configuration.
    ///
    /// openraft waits for the leader's lease (its `election_timeout_max`) and then for a random time between its two
    /// timeouts, which are half and all of the election timeout here. So a lost leader is replaced after 1.5 to 2
    /// election timeouts, unless [`crate::leader_loss`] replaces it before.
    pub(crate) fn to_openraft(&self) -> Result<Config, InvalidSettings> {
        let election_timeout_min =
            (self.election_timeout_ms / 2).max(self.heartbeat_interval_ms + 1);
        Config {
            cluster_name: format!("{:x}", self.cluster_id),
            heartbeat_interval: self.heartbeat_interval_ms,
            election_timeout_min,
            election_timeout_max: self.election_timeout_ms,
            enable_pre_vote: Some(true),
            enable_elect: !self.recovering,
            // A restarted leader campaigns like any other member.
            enable_leader_restore: Some(false),
            // Lets the other members elect a new leader while the old one can send but not receive (openraft #2080).
            quorum_loss_probe_interval: Some(self.election_timeout_ms * 2),
            // A member that abstains has fewer entries than it had acknowledged. One that has not noticed the loss learns of it in the
            // handshake (`recency`), or is rejected there if it has another disk (`roster`).
            allow_log_reversion: Some(true),
            // Snapshots depend on the size of the log: see `Snapshots::create_when_due`.
            snapshot_policy: SnapshotPolicy::Never,
            // The log is purged by `log_retention`.
            max_in_snapshot_log_to_keep: u64::MAX,
            // The log reader limits the size of requests; these only limit the number of entries.
            max_payload_entries: 4096,
            max_append_entries: Some(8192),
            install_snapshot_timeout: 60_000,
            replication_lag_threshold: 1_000,
            backoff: Some("20ms 40ms 80ms ...500ms".into()),
            ..Config::default()
        }
        .validate()
        .map_err(|error| InvalidSettings::Config(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    fn settings() -> Settings {
        let member = |id| MemberAddress { id, name: String::new(), peer_urls: vec![] };
        Settings::new(1, 2, 3, Start::NewCluster(vec![member(2), member(4)]))
    }

    #[test]
    fn the_defaults_are_valid() {
        settings().validate().unwrap();
    }

    #[test]
    fn inconsistent_settings_are_rejected() {
        let mut invalid = settings();
        invalid.election_timeout_ms = invalid.heartbeat_interval_ms * 4;
        assert!(matches!(invalid.validate(), Err(InvalidSettings::Timeouts { .. })));
        let mut invalid = settings();
        invalid.member_id = 9;
        assert!(matches!(invalid.validate(), Err(InvalidSettings::InitialMembers(_))));
        let mut invalid = settings();
        invalid.cluster_id = 0;
        assert!(matches!(invalid.validate(), Err(InvalidSettings::Zero(_))));
    }
}
