//! Placement by region: members must run where they were added for, lost voters are replaced, and leadership returns to the
//! preferred region.

use meridian_proto::api::v1::cluster_service_client::ClusterServiceClient;
use meridian_proto::api::v1::placement_service_client::PlacementServiceClient;
use meridian_proto::api::v1::{
    AddMemberRequest, GetPlacementRequest, PlacementHistoryRequest, PlacementPolicy,
    PlanPlacementRequest, PlannedPlacementStep, SetPlacementRequest,
};
use meridian_proto::etcdserverpb::cluster_client::ClusterClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::{MemberListRequest, MemberRemoveRequest, RangeRequest};

use crate::cluster::members::{Cluster, get, put, until};

const REGIONS: [&str; 4] = ["a", "b", "c", "c"];

/// Starts three members, each in its own region.
async fn three_regions() -> Cluster {
    Cluster::start_with(3, start).await
}

fn start(cluster: &mut Cluster, i: usize) {
    let initial = cluster.initial_cluster();
    let mut flags = vec!["--initial-cluster", &initial, "--region", REGIONS[i]];
    if i == 3 {
        flags.extend(["--initial-cluster-state", "existing"]);
    }
    cluster.run(i, &flags);
}

async fn placement(cluster: &Cluster, i: usize) -> PlacementServiceClient {
    PlacementServiceClient::new(cluster.connect(i).await.unwrap())
}

/// One voter in each region, and a learner in the last one.
fn policy(learners: u32) -> Option<PlacementPolicy> {
    Some(PlacementPolicy {
        survive: "region".into(),
        leader: vec!["a".into()],
        voters: ["a", "b", "c"].map(|region| (region.into(), 1)).into(),
        learners: [("c".into(), learners)].into(),
        replace_after_seconds: Some(3),
        calm_seconds: Some(1),
    })
}

async fn is_learner(cluster: &Cluster, member: usize, id: u64) -> Option<bool> {
    let mut cluster = ClusterClient::new(cluster.connect(member).await.ok()?);
    let list = cluster.member_list(MemberListRequest::default()).await;
    let members = list.ok()?.into_inner().members;
    let member = members.into_iter().find(|member| member.id == id)?;
    Some(member.is_learner)
}

/// Whether the history contains a successful step that begins with this text.
async fn is_done(cluster: &Cluster, start: &str) -> Option<()> {
    let mut service = placement(cluster, 1).await;
    let history = service.history(PlacementHistoryRequest {}).await.ok()?;
    let mut steps = history.into_inner().steps.into_iter();
    let done = steps.any(|step| step.step.starts_with(start) && step.error.is_empty());
    done.then_some(())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_voter_is_replaced_and_leadership_returns() {
    let mut cluster = three_regions().await;
    cluster.kv(0).await.put(put("k", "v")).await.unwrap();

    // The new member must run in region c. It gets no data elsewhere.
    let new = cluster.add_member();
    let add = AddMemberRequest {
        peer_urls: vec![cluster.members[new].peer_url.clone()],
        learner: true,
        region: "c".into(),
        ..AddMemberRequest::default()
    };
    // The first attempts may be rejected, because the leader has just started and does not know the version of all members.
    let added = until("the member is added", || async {
        let mut cluster = ClusterServiceClient::new(cluster.connect(1).await.ok()?);
        Some(cluster.add_member(add.clone()).await.ok()?.into_inner())
    })
    .await;
    let initial = cluster.initial_cluster();
    let existing = ["--initial-cluster-state", "existing"];
    let flags = [&["--initial-cluster", &initial, "--region", "a"], &existing[..]].concat();
    cluster.run(new, &flags);
    assert_eq!(cluster.end(new).await, 2, "{}", cluster.log(new));
    let log = cluster.log(new);
    assert!(log.contains("was added for region"), "{log}");
    start(&mut cluster, new);
    until("the learner has caught up", || async {
        let channel = cluster.connect(new).await.ok()?;
        let read = RangeRequest { serializable: true, ..get("k") };
        let found = KvClient::new(channel).range(read).await.ok()?;
        (found.get_ref().count == 1).then_some(())
    })
    .await;

    // A policy with more members than the cluster has is rejected.
    let mut service = placement(&cluster, 1).await;
    let plan = |learners| PlanPlacementRequest { policy: policy(learners) };
    let rejected = service.plan(plan(2)).await.unwrap_err();
    let text = "region c has 2 member(s)";
    assert!(rejected.message().contains(text), "{rejected:?}");
    let planned = service.plan(plan(1)).await.unwrap().into_inner().steps;
    let is_transfer = |step: &PlannedPlacementStep| step.step.starts_with("move leadership");
    assert!(planned.iter().all(is_transfer), "{planned:?}");
    until("the new member has published its region", || async {
        let policy = policy(1);
        let mut service = placement(&cluster, 1).await;
        service.set(SetPlacementRequest { policy }).await.ok()
    })
    .await;
    until("the preferred region leads", || async { (cluster.leader().await == 0).then_some(()) })
        .await;
    until("the policy is met", || async {
        let mut service = placement(&cluster, 2).await;
        let state = service.get(GetPlacementRequest {}).await.ok()?.into_inner();
        state.progress?.satisfied.then_some(())
    })
    .await;

    // The new member gets larger writes from the voter in its region. A busy leader may be replaced, so all members count.
    let large = "x".repeat(10_000);
    until("a write is relayed to the new member", || async {
        let put = put("large", large.clone());
        cluster.kv(0).await.put(put).await.ok()?;
        let read = RangeRequest { serializable: true, ..get("large") };
        let mut kv = KvClient::new(cluster.connect(new).await.ok()?);
        let found = kv.range(read).await.ok()?.into_inner().kvs;
        let has_value = found.first()?.value == large.as_bytes();
        let mut is_relayed = false;
        for at in 0..3 {
            let metrics = cluster.http(at, "/metrics").await;
            let bytes: Option<f64> = metrics.lines().find_map(|line| {
                let bytes = line.strip_prefix("meridian_raft_relayed_bytes_total ")?;
                bytes.parse().ok()
            });
            is_relayed |= bytes.is_some_and(|bytes| bytes > 10_000.0);
        }
        (has_value && is_relayed).then_some(())
    })
    .await;

    let lost = cluster.id(2).await;
    cluster.kill(2);
    until("the learner has the vote of the lost member", || async {
        let replaced = !is_learner(&cluster, 1, added.id).await?;
        (replaced && is_learner(&cluster, 1, lost).await?).then_some(())
    })
    .await;

    until("the step is recorded", || async { is_done(&cluster, "replace voter").await }).await;

    cluster.kill(0);
    assert_ne!(cluster.leader().await, 0);
    start(&mut cluster, 0);
    assert!(cluster.ready(0).await, "{}", cluster.log(0));
    until("leadership returns", || async { (cluster.leader().await == 0).then_some(()) }).await;
    until("the transfer is recorded", || async { is_done(&cluster, "move leadership").await })
        .await;

    // An operator removes a voter. The learner in its region gets the vote in the same change.
    start(&mut cluster, 2);
    until("the policy is met again", || async {
        let mut service = placement(&cluster, 0).await;
        let state = service.get(GetPlacementRequest {}).await.ok()?.into_inner();
        state.progress?.satisfied.then_some(())
    })
    .await;
    until("the former voter is ready, although it is a learner", || async {
        cluster.status(2).await.filter(|status| status.is_learner)?;
        (cluster.http(2, "/readyz").await == "ok\n").then_some(())
    })
    .await;
    let mut service = ClusterClient::new(cluster.connect(0).await.unwrap());
    let removed = service.member_remove(MemberRemoveRequest { id: added.id }).await.unwrap();
    let members = removed.into_inner().members;
    let voters = members.iter().filter(|member| !member.is_learner);
    assert_eq!(voters.count(), 3, "{members:?}");
    let step = format!("replace voter {:x}", added.id);
    until("that vote is in the history", || is_done(&cluster, &step)).await;
}
