//! Transfer of leadership, and the behaviour without a leader.

use std::time::Duration;

use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_proto::etcdserverpb::{LeaseKeepAliveRequest, MoveLeaderRequest, StatusRequest};
use tokio::process::Command;
use tonic::metadata::MetadataValue;
use tonic::{Code, Request, Status};

use crate::cluster::ctl::{etcdctl, run};
use crate::cluster::members::{Cluster, TIMEOUT, put, until};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn etcdctl_moves_the_leader_to_the_member_it_names() {
    let cluster = Cluster::start(3, &[]).await;
    let first = cluster.leader().await;
    let next = (first + 1) % 3;
    let target = cluster.id(next).await;
    let target_text = format!("{target:x}");

    // First with addresses, then with URLs, which old clients send as the authority of the call.
    let moved = etcdctl(&cluster.endpoints(), &["move-leader", &target_text]).await;
    let expected =
        format!("Leadership transferred from {:x} to {target_text}", cluster.id(first).await);
    assert_eq!(moved.ok().trim(), expected);
    until("every member sees the new leader", || async {
        (cluster.leader().await == next).then_some(())
    })
    .await;
    let urls = format!("http://{}", cluster.endpoints().replace(',', ",http://"));
    let back = format!("{:x}", cluster.id(first).await);
    etcdctl(&urls, &["move-leader", &back]).await.ok();
    until("the first one leads again", || async {
        (cluster.leader().await == first).then_some(())
    })
    .await;
    for i in 0..3 {
        cluster.kv(i).await.put(put("k", "v")).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn meridian_moves_the_leader_through_any_member() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let (follower, next) = ((leader + 1) % 3, (leader + 2) % 3);
    let endpoint = cluster.members[follower].client.clone();
    let name = &cluster.members[next].name;
    let mut command = Command::new(test_support::program());
    command.args(["member", "move-leader", name, "--endpoints", &endpoint]);
    run(&mut command).await.ok();
    until("the named member leads", || async { (cluster.leader().await == next).then_some(()) })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_leader_transfers_leadership_and_only_to_a_voter() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let to = |target_id| MoveLeaderRequest { target_id };
    let own = cluster.id(follower).await;
    let mut client = MaintenanceClient::new(cluster.connect(follower).await.unwrap());
    let error = client.move_leader(to(own)).await.unwrap_err();
    assert_eq!(
        (error.code(), error.message()),
        (Code::FailedPrecondition, "etcdserver: not leader")
    );
    let mut client = MaintenanceClient::new(cluster.connect(leader).await.unwrap());
    let error = client.move_leader(to(7)).await.unwrap_err();
    assert_eq!(
        (error.code(), error.message()),
        (Code::FailedPrecondition, "etcdserver: bad leader transferee")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn etcdctl_may_name_endpoints_as_urls() {
    let cluster = Cluster::start(3, &[]).await;
    let urls = format!("http://{}", cluster.endpoints().replace(',', ",http://"));
    let status = etcdctl(&urls, &["endpoint", "status", "-w", "json"]).await;
    assert_eq!(status.json().as_array().unwrap().len(), 3);
    let hashes = etcdctl(&urls, &["endpoint", "hashkv", "-w", "json"]).await;
    assert_eq!(hashes.json().as_array().unwrap().len(), 3);
    let health = etcdctl(&urls, &["endpoint", "health"]).await;
    assert_eq!(health.code, 0, "{health:?}");
    let defragmented = etcdctl(&urls, &["defrag"]).await;
    assert_eq!(defragmented.ok().matches("Finished defragmenting").count(), 3);
    let one = cluster.members[0].client.clone();
    let whole = etcdctl(&one, &["endpoint", "status", "--cluster"]).await;
    assert_eq!(whole.ok().lines().count(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_reports_the_leader_and_ends_streams_after_its_loss() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    for i in 0..3 {
        until("the metrics show the leader", || async {
            let metrics = cluster.http(i, "/metrics").await;
            let has = |line: &str| metrics.lines().any(|metrics| metrics == line);
            let leads = format!("etcd_server_is_leader {}", u8::from(i == leader));
            (has("etcd_server_has_leader 1") && has(&leads)).then_some(())
        })
        .await;
        let health = cluster.http(i, "/health").await;
        assert_eq!(health, r#"{"health":"true","reason":""}"#);
    }
    let alone = (leader + 1) % 3;
    let mut leases = LeaseClient::new(cluster.connect(alone).await.unwrap());
    let renewals = || tokio_stream::pending::<LeaseKeepAliveRequest>();
    let other = leases.lease_keep_alive(renewals()).await.unwrap();
    let requiring = leases.lease_keep_alive(needs_leader(renewals()));
    let mut requiring = requiring.await.unwrap().into_inner();
    cluster.kill(leader);
    cluster.kill((leader + 2) % 3);
    until("the health check reports the missing leader", || async {
        let health = cluster.http(alone, "/health").await;
        health.contains("RAFT NO LEADER").then_some(())
    })
    .await;
    let serializable = cluster.http(alone, "/health?serializable=true").await;
    assert_eq!(serializable, r#"{"health":"true","reason":""}"#);
    let metrics = cluster.http(alone, "/metrics").await;
    assert!(metrics.contains("\netcd_server_has_leader 0\n"));
    assert_eq!(cluster.http(alone, "/livez").await, "ok\n");

    let no_leader = |status: Status| {
        let error = (status.code(), status.message());
        assert_eq!(error, (Code::Unavailable, "etcdserver: no leader"));
    };
    let ended = tokio::time::timeout(TIMEOUT, requiring.message()).await;
    no_leader(ended.expect("the stream ends").unwrap_err());
    no_leader(leases.lease_keep_alive(needs_leader(renewals())).await.unwrap_err());
    // `Status` is answered without a leader, unless the request requires one.
    let mut client = MaintenanceClient::new(cluster.connect(alone).await.unwrap());
    client.status(StatusRequest {}).await.unwrap();
    let error = client.status(needs_leader(StatusRequest {})).await;
    no_leader(error.unwrap_err());
    let mut other = other.into_inner();
    let other = tokio::time::timeout(Duration::ZERO, other.message()).await;
    assert!(other.is_err(), "a stream that does not require a leader was ended");
}

fn needs_leader<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    let yes = MetadataValue::from_static("true");
    request.metadata_mut().insert("hasleader", yes);
    request
}
