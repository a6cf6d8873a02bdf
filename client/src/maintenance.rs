//! Maintenance: status, alarms, hashes and defragmentation.
//!
//! Most calls apply to a single member and have its endpoint as a parameter.

use std::time::Duration;

use futures::future::join_all;
use meridian_api::etcdserverpb as wire;
use meridian_api::etcdserverpb::alarm_request::AlarmAction;
use meridian_api::etcdserverpb::maintenance_methods;
use meridian_api::v1 as api;

pub use meridian_api::v1::{
    ClusterHealth, ClusterOverviewResponse, ClusterStatusResponse, ClusterVerdict, FailingJob,
    FinishUpgradeResponse, GrowthForecast, HistoryReach, MissingForProduction, SpaceWarning,
    UpgradeStatus, WriteProblem,
};

use crate::connect::{Call, Client, Destination};
use crate::error::{Error, Kind, Result};

/// The status of a member, as reported by itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MemberStatus {
    /// The cluster id.
    pub cluster_id: u64,
    /// The member id.
    pub member_id: u64,
    /// The version of the etcd API.
    pub version: String,
    /// Size of the store in bytes.
    pub db_size: i64,
    /// Bytes of the store that are in use.
    pub db_size_in_use: i64,
    /// Member id of the current leader. Zero if there is none.
    pub leader_id: u64,
    /// Index of the last log entry that is known to be committed.
    pub raft_index: u64,
    /// The current Raft term.
    pub raft_term: u64,
    /// Index of the last applied log entry.
    pub raft_applied_index: u64,
    /// Whether the member is a learner, which has no vote.
    pub is_learner: bool,
    /// The tenant's revision on this member.
    pub revision: i64,
    /// Errors that the member reports.
    pub errors: Vec<String>,
}

impl MemberStatus {
    /// Whether the member is the leader.
    pub fn is_leader(&self) -> bool {
        self.member_id != 0 && self.leader_id == self.member_id
    }
}

/// Additional status of a member that runs Meridian.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MeridianStatus {
    /// The version of Meridian.
    pub version: String,
    /// The member name.
    pub name: String,
    /// The region. Empty if not set.
    pub region: String,
    /// The zone. Empty if not set.
    pub zone: String,
    /// Size of the data directory in bytes.
    pub disk_bytes: u64,
    /// Memory used by the process in bytes.
    pub memory_bytes: u64,
    /// Time since the start of the process.
    pub uptime: Duration,
    /// Applied index, and hash of the state at this index. Members with the same index must have the same hash.
    pub digest: Option<(u64, u64)>,
}

impl From<&ClusterStatusResponse> for MeridianStatus {
    fn from(answer: &ClusterStatusResponse) -> Self {
        let member = answer.member.clone().unwrap_or_default();
        Self {
            version: member.version,
            name: member.name,
            region: member.region,
            zone: member.zone,
            disk_bytes: answer.disk_bytes,
            memory_bytes: answer.memory_bytes,
            uptime: Duration::from_secs(answer.uptime_seconds),
            digest: answer.digest.map(|digest| (digest.applied_index, digest.digest)),
        }
    }
}

/// A hash of a tenant's keys. It is the same on all members at the same revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashKv {
    /// The hash.
    pub hash: u32,
    /// The revision of the hash. Zero if the server does not report it.
    pub hash_revision: i64,
    /// The compacted revision.
    pub compact_revision: i64,
}

/// The kind of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AlarmKind {
    /// No space left: writes that need more space are rejected.
    NoSpace,
    /// The state of a member differs from the others: writes are rejected.
    Corrupt,
}

impl std::fmt::Display for AlarmKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::NoSpace => "NOSPACE",
            Self::Corrupt => "CORRUPT",
        })
    }
}

/// An active alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Alarm {
    /// The affected member.
    pub member_id: u64,
    /// The kind of the alarm.
    pub kind: AlarmKind,
}

impl Client {
    /// Returns the status of the member at `endpoint`, from its local state. Works without a leader.
    pub async fn status(&self, endpoint: &str) -> Result<MemberStatus> {
        let to = Destination::Member(self.member_at("status", endpoint)?);
        let call = Call::read("status").to(to);
        let answer = self.call(call, wire::StatusRequest {}, maintenance_methods::STATUS).await?;
        let header = answer.header.unwrap_or_default();
        Ok(MemberStatus {
            cluster_id: header.cluster_id,
            member_id: header.member_id,
            version: answer.version,
            db_size: answer.db_size,
            db_size_in_use: answer.db_size_in_use,
            leader_id: answer.leader,
            raft_index: answer.raft_index,
            raft_term: answer.raft_term,
            raft_applied_index: answer.raft_applied_index,
            is_learner: answer.is_learner,
            revision: header.revision,
            errors: answer.errors,
        })
    }

    /// Returns the status of all members, queried in parallel, in the order of the endpoints.
    pub async fn statuses(&self) -> Vec<(String, Result<MemberStatus>)> {
        join_all(self.endpoints().into_iter().map(|endpoint| async move {
            let status = self.status(&endpoint).await;
            (endpoint, status)
        }))
        .await
    }

    /// Returns Meridian's additional status of the member at `endpoint`. `None` if it runs other software.
    pub async fn meridian_status(&self, endpoint: &str) -> Result<Option<MeridianStatus>> {
        let status = self.meridian_status_with_staleness(endpoint).await?;
        Ok(status.map(|(status, _)| status))
    }

    /// Like [`Client::meridian_status`]. Also returns the maximum age of the member's data: every write that was acknowledged
    /// longer ago is included in serializable reads. `None` if the member does not know it.
    pub async fn meridian_status_with_staleness(
        &self,
        endpoint: &str,
    ) -> Result<Option<(MeridianStatus, Option<Duration>)>> {
        let answer = self.cluster_status(endpoint).await?;
        Ok(answer.map(|answer| {
            (MeridianStatus::from(&answer), answer.staleness_ms.map(Duration::from_millis))
        }))
    }

    /// Like [`Client::meridian_status`], with all that the member reports: also what is missing for production, the state of an
    /// upgrade, and when it will be full.
    pub async fn cluster_status(&self, endpoint: &str) -> Result<Option<ClusterStatusResponse>> {
        let read =
            Call::read("status").to(Destination::Member(self.member_at("status", endpoint)?));
        match self.call(read, api::ClusterStatusRequest {}, api::cluster_methods::STATUS).await {
            Ok(answer) => Ok(Some(answer)),
            Err(error) if *error.kind() == Kind::Unsupported => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns all members as the one at an endpoint sees them, and its verdict on the cluster. Also works without a majority.
    pub async fn cluster_overview(&self, endpoint: &str) -> Result<ClusterOverviewResponse> {
        // The member waits for those that do not answer, which takes longer than a usual read.
        let member = Destination::Member(self.member_at("status", endpoint)?);
        let read = Call::planned_read("status").to(member);
        self.call(read, api::ClusterOverviewRequest::default(), api::cluster_methods::OVERVIEW)
            .await
    }

    /// Asks the health check of the member at `endpoint` why writes through it fail; `None` if they commit. Needs no credential,
    /// and also works without a majority. The problem has no `kind`.
    pub async fn write_problem(&self, endpoint: &str) -> Result<Option<WriteProblem>> {
        let answer = self.health_check(endpoint).await?;
        let text = |field: &str| Some(answer.get(field)?.as_str()?.to_owned());
        match text("health").as_deref() {
            Some("true") => Ok(None),
            Some("false") => Ok(Some(WriteProblem {
                kind: String::new(),
                // Earlier versions only have etcd's reason.
                cause: text("cause").or_else(|| text("reason")).unwrap_or_default(),
                next_step: text("next_step").unwrap_or_default(),
            })),
            _ => Err(Error::of(Kind::Unsupported, "health", "the answer is no health check")),
        }
    }

    /// Finishes an upgrade: the features of the new version become available, and the earlier version cannot be started again. Has
    /// no effect if it is finished.
    pub async fn finish_upgrade(&self) -> Result<FinishUpgradeResponse> {
        let request = api::FinishUpgradeRequest {};
        let call = Call::change("upgrade finish");
        self.call(call, request, api::cluster_methods::FINISH_UPGRADE).await
    }

    /// Activates a cluster that is muted after a restore or a recovery: from then on it delivers audit records to sinks,
    /// applies scheduled changes and expires leases. Has no effect if it is not muted. Returns the epoch of the cluster.
    pub async fn activate_cluster(&self) -> Result<u64> {
        self.activate(0).await
    }

    /// Like [`Client::activate_cluster`], and records that the cluster replaces a lost one: members of that one stop when they
    /// reach a member of this cluster, and do not start again. Only for clusters that were restored or recovered.
    pub async fn replace_cluster(&self, lost: u64) -> Result<u64> {
        self.activate(lost).await
    }

    async fn activate(&self, replaced_cluster_id: u64) -> Result<u64> {
        let call = Call::change("recover activate");
        let request = api::ActivateClusterRequest { replaced_cluster_id };
        let answer = self.change(call, request, api::cluster_methods::ACTIVATE).await?;
        Ok(answer.epoch)
    }

    /// Returns a hash of the tenant's keys at `revision` (zero: the current one) on the member at `endpoint`.
    pub async fn hash_kv(&self, endpoint: &str, revision: i64) -> Result<HashKv> {
        let to = Destination::Member(self.member_at("hash", endpoint)?);
        let request = wire::HashKvRequest { revision };
        let answer =
            self.call(Call::read("hash").to(to), request, maintenance_methods::HASH_KV).await?;
        Ok(HashKv {
            hash: answer.hash,
            hash_revision: answer.hash_revision,
            // etcd returns -1 if nothing was compacted.
            compact_revision: answer.compact_revision.max(0),
        })
    }

    /// Defragments the member at `endpoint`: returns unused space to the file system.
    pub async fn defragment(&self, endpoint: &str) -> Result<()> {
        let to = Destination::Member(self.member_at("defragment", endpoint)?);
        let call = Call::read("defragment").to(to).within(Duration::from_mins(10));
        self.call(call, wire::DefragmentRequest {}, maintenance_methods::DEFRAGMENT).await?;
        Ok(())
    }

    /// Lists the active alarms.
    pub async fn alarms(&self) -> Result<Vec<Alarm>> {
        let request = wire::AlarmRequest { action: AlarmAction::Get.into(), ..Default::default() };
        self.alarm(Call::read("alarm list"), request).await
    }

    /// Disarms an alarm. Returns the disarmed alarms.
    pub async fn disarm(&self, alarm: Alarm) -> Result<Vec<Alarm>> {
        let kind = match alarm.kind {
            AlarmKind::NoSpace => wire::AlarmType::Nospace,
            AlarmKind::Corrupt => wire::AlarmType::Corrupt,
        };
        let request = wire::AlarmRequest {
            action: AlarmAction::Deactivate.into(),
            member_id: alarm.member_id,
            alarm: kind.into(),
        };
        self.alarm(Call::change("alarm disarm"), request).await
    }

    async fn alarm(&self, call: Call, request: wire::AlarmRequest) -> Result<Vec<Alarm>> {
        let answer = self.call(call, request, maintenance_methods::ALARM).await?;
        let alarms = answer.alarms.into_iter().filter_map(|alarm| {
            let kind = match alarm.alarm() {
                wire::AlarmType::None => return None,
                wire::AlarmType::Nospace => AlarmKind::NoSpace,
                wire::AlarmType::Corrupt => AlarmKind::Corrupt,
            };
            Some(Alarm { member_id: alarm.member_id, kind })
        });
        Ok(alarms.collect())
    }
}
