//! The overview of the cluster: asks all members for their status at the same time.
//!
//! It works without a leader: each member answers from its own state.

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use meridian_data_plane::service::etcd::alarms::{alarm_name, all_alarms};
use meridian_domain::command::AlarmKind;
use meridian_domain::view::ClusterView as _;
use meridian_proto::api::incident::halt;
use meridian_proto::api::v1::{
    ClusterMember, ClusterOverviewResponse, ClusterStatusResponse, MemberOverview, Role,
};
use prost::Message as _;
use tokio::time::Instant;

use crate::service::cluster::LocalStatus;

/// The peer method that returns the status of a member: an empty request to [`ClusterStatusResponse`].
pub const ASK_STATUS: u16 = 21;

/// Timeout for the answers of the members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// Asks all members.
pub async fn collect(local: &LocalStatus) -> ClusterOverviewResponse {
    let replica = &local.pipeline.replica;
    let status = replica.status();
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    let own = status.id;
    let members = local.members(&status).into_iter();
    let requested = members.map(|member| async move {
        let answer = if member.id == own {
            local.read().await.ok()
        } else {
            let answer = replica.request_member(member.id, ASK_STATUS, Bytes::new(), deadline);
            let answer = answer.await.ok();
            answer.and_then(|answer| ClusterStatusResponse::decode(answer).ok())
        };
        (member, answer)
    });
    let answers = join_all(requested).await;
    // The members may know a newer position than this one.
    let committed = answers.iter().flat_map(|(_, answer)| answer);
    let committed = committed.map(|answer| answer.committed_index).max();
    let committed = committed.unwrap_or(status.commit_index);

    let cluster = local.pipeline.store.cluster();
    let is_full = cluster.alarms().iter().any(|(_, kind)| *kind == AlarmKind::NoSpace);
    let mut members: Vec<_> = answers
        .iter()
        .map(|(member, answer)| overview(member, answer.as_ref(), committed))
        .collect();
    let is_learner = |member: &&MemberOverview| member.role == i32::from(Role::Learner);
    let voters = members.iter().filter(|member| !is_learner(member));
    let answered = voters.clone().filter(|member| member.answered).count();
    let has_majority = answered * 2 > voters.count();
    members.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));
    ClusterOverviewResponse {
        cluster_id: format!("{:x}", status.cluster_id),
        leader_id: status.leader.map(|leader| format!("{leader:x}")).unwrap_or_default(),
        term: status.term,
        committed_index: committed,
        writable: status.leader.is_some() && has_majority && !is_full,
        alarms: all_alarms(&local.pipeline)
            .into_iter()
            .map(|(member, kind)| format!("{member:x}: {}", alarm_name(kind)))
            .collect(),
        epoch: cluster.epoch().number,
        muted: cluster.is_muted(),
        members,
        halt: local.pipeline.cluster_halt().as_ref().map(halt),
    }
}

fn overview(
    member: &ClusterMember,
    answer: Option<&ClusterStatusResponse>,
    committed: u64,
) -> MemberOverview {
    let known = MemberOverview {
        id: format!("{:x}", member.id),
        name: member.name.clone(),
        role: member.role,
        region: member.region.clone(),
        zone: member.zone.clone(),
        version: member.version.clone(),
        client_urls: member.client_urls.clone(),
        peer_urls: member.peer_urls.clone(),
        ..MemberOverview::default()
    };
    let Some(answer) = answer else {
        return known;
    };
    let applied = answer.applied.map_or(0, |applied| applied.index);
    // Only the member itself knows the commit from which its program was built.
    let version = answer.member.as_ref().map_or(&known.version, |member| &member.version).clone();
    let jobs = answer.failing_jobs.iter().map(|job| format!("{}: {}", job.problem, job.cause));
    MemberOverview {
        answered: true,
        version,
        lag_entries: committed.saturating_sub(applied),
        staleness_ms: answer.staleness_ms,
        disk_bytes: answer.disk_bytes,
        memory_bytes: answer.memory_bytes,
        uptime_seconds: answer.uptime_seconds,
        errors: answer.errors.iter().cloned().chain(jobs).collect(),
        failing_jobs: answer.failing_jobs.clone(),
        certificate_expires_unix_ms: answer.certificate_expires_unix_ms,
        disk_full: answer.disk_full,
        clock_ahead_ms: answer.clock_ahead_ms,
        clock_differs: answer.clock_differs,
        ..known
    }
}
