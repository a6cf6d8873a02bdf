//! The overview of the cluster: asks all members for their status at the same time, and judges the answers.
//!
//! It works without a leader: each member answers from its own state.

mod activity;
mod verdict;

use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use meridian_data_plane::service::etcd::alarms::{alarm_name, all_alarms};
use meridian_member::activity::milliseconds;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::writability::{self, Kind, Problem};
use meridian_store::view::ClusterView as _;
use meridian_store_proto::api::halt::halt;
use meridian_store_proto::api::v1::{
    ClusterActivity, ClusterMember, ClusterOverviewRequest, ClusterOverviewResponse,
    ClusterStatusResponse, MemberOverview, WriteProblem,
};
use prost::Message as _;
use tokio::time::Instant;

use self::verdict::Evidence;
use crate::service::cluster::{LocalStatus, space_warnings};

/// The peer method that returns the status of a member: an empty request to [`ClusterStatusResponse`].
pub const ASK_STATUS: u16 = 21;
/// The request instead of the empty one if faults may name tenants. Earlier versions ignore it.
pub const WITH_TENANTS: &[u8] = &[1];

/// The peer method that returns the activity of a member: [`ClusterOverviewRequest`] to [`ClusterActivity`].
pub const ASK_ACTIVITY: u16 = 82;

/// Timeout for each answer of a member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);

/// What a member has answered. Members of earlier versions only know the question for their status.
#[derive(Default)]
struct Answers {
    status: Option<ClusterStatusResponse>,
    activity: Option<ClusterActivity>,
    round_trip: Option<Duration>,
}

/// Asks all members. `sees_tenants`: the verdict may name a tenant.
pub async fn collect(
    local: &LocalStatus,
    request: ClusterOverviewRequest,
    sees_tenants: bool,
) -> ClusterOverviewResponse {
    let pipeline = &*local.pipeline;
    settle(pipeline).await;
    let status = pipeline.replica.status();
    let blocker = writability::blockers(pipeline).into_iter().next();
    let known = local.members(&status);
    let answers =
        join_all(known.iter().map(|member| ask(local, member.id, request, sees_tenants))).await;

    // The members may know a newer position than this one.
    let statuses = || answers.iter().filter_map(|answers| answers.status.as_ref());
    let committed = statuses().map(|status| status.committed_index).max();
    let committed = committed.unwrap_or(status.commit_index);
    let members = known.iter().zip(&answers);
    let mut members: Vec<_> =
        members.map(|(of, answers)| overview(of, answers, committed)).collect();
    members.sort_by(|a, b| (&a.name, &a.id).cmp(&(&b.name, &b.id)));

    let leader_id = status.leader.map(|leader| format!("{leader:x}")).unwrap_or_default();
    let cluster = pipeline.store.cluster();
    let responder_id = format!("{:x}", status.id);
    let evidence = Evidence {
        members: &members,
        responder: &responder_id,
        blocker,
        shortage: space_warnings(pipeline, sees_tenants)
            .into_iter()
            .find(|it| it.tenant.is_empty()),
        largest_tenant: sees_tenants.then(|| largest_tenant(pipeline)).flatten(),
        now_ms: unix_ms(),
    };
    let (verdict, writable) = (evidence.verdict(), evidence.blocker.is_none());

    let activities = answers.into_iter().filter_map(|answers| answers.activity).collect();
    ClusterOverviewResponse {
        cluster_id: format!("{:x}", status.cluster_id),
        leader_id,
        term: status.term,
        committed_index: committed,
        writable,
        alarms: all_alarms(pipeline)
            .into_iter()
            .map(|(member, kind)| format!("{member:x}: {}", alarm_name(kind)))
            .collect(),
        epoch: cluster.epoch().number,
        muted: cluster.is_muted(),
        members,
        halt: pipeline.cluster_halt().as_ref().map(halt),
        verdict: Some(verdict),
        responder_id,
        activity: request.activity.then(|| activity::merge(activities, unix_ms())),
    }
}

/// Waits until this member is current, or has noticed that it is not. Otherwise it would trust a
/// dead leader for an election timeout, and report a short election as an outage.
async fn settle(pipeline: &Pipeline) {
    if !pipeline.is_cut_off() {
        let patience = ANSWER_TIMEOUT.max(pipeline.settings.election_timeout() * 3 / 2);
        // The blockers say why it has failed.
        let _ = pipeline.replica.read_barrier(Instant::now() + patience).await;
    }
}

/// A tenant whose writes some member refuses for its share. Only that member may know their size.
pub fn used_share(members: &[MemberOverview]) -> Option<&WriteProblem> {
    let mut faults = members.iter().flat_map(|member| &member.faults);
    faults.find(|fault| fault.kind == Kind::ShareUsed.name())
}

fn largest_tenant(pipeline: &Pipeline) -> Option<String> {
    let tenants = pipeline.store.tenants();
    let largest = tenants.iter().max_by_key(|tenant| tenant.root().stored_bytes())?;
    Some(largest.root().record().name.to_string())
}

async fn ask(
    local: &LocalStatus,
    id: u64,
    request: ClusterOverviewRequest,
    sees_tenants: bool,
) -> Answers {
    let pipeline = &local.pipeline;
    if id == pipeline.ids.member {
        let activity = request.activity.then(|| pipeline.activity.read(unix_ms()));
        return Answers { status: local.read(sees_tenants).await.ok(), activity, round_trip: None };
    }

    let send = |method, body: Vec<u8>| {
        pipeline.replica.request_member(id, method, body.into(), Instant::now() + ANSWER_TIMEOUT)
    };
    let question = if sees_tenants { WITH_TENANTS.to_vec() } else { vec![] };
    let Ok(status) = send(ASK_STATUS, question).await else { return Answers::default() };

    // The first question has opened the connection and read files. This one only takes the way.
    let sent = Instant::now();
    let activity = send(ASK_ACTIVITY, request.encode_to_vec()).await.ok();
    Answers {
        round_trip: activity.is_some().then(|| sent.elapsed()),
        status: ClusterStatusResponse::decode(status).ok(),
        activity: activity.and_then(|activity| ClusterActivity::decode(activity).ok()),
    }
}

/// Answers [`ASK_ACTIVITY`].
pub fn answer_activity(pipeline: &Pipeline, request: Bytes) -> Bytes {
    match ClusterOverviewRequest::decode(request) {
        Ok(request) if request.activity => pipeline.activity.read(unix_ms()).encode_to_vec().into(),
        _ => Bytes::new(),
    }
}

fn overview(member: &ClusterMember, answers: &Answers, committed: u64) -> MemberOverview {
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
    let Some(answer) = &answers.status else {
        return known;
    };
    let applied = answer.applied.map_or(0, |applied| applied.index);
    // Only the member itself knows the commit from which its program was built.
    let version = answer.member.as_ref().map_or(&known.version, |member| &member.version).clone();
    let jobs = answer.failing_jobs.iter().map(|job| format!("{}: {}", job.problem, job.cause));
    // Members of earlier versions report no blocker.
    let no_leader = (answer.leader_id == 0).then(|| Problem::no_leader(&member.name).into());
    MemberOverview {
        answered: true,
        blocker: answer.blocker.clone().or(no_leader),
        faults: answer.faults.clone(),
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
        round_trip_ms: answers.round_trip.map(milliseconds),
        ..known
    }
}
