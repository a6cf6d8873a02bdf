//! Locks and elections on several members, and after the loss of one.

use bytes::Bytes;
use meridian_proto::etcdserverpb::LeaseGrantRequest;
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::v3electionpb::election_client::ElectionClient;
use meridian_proto::v3electionpb::{
    CampaignRequest, LeaderRequest, ProclaimRequest, ResignRequest,
};
use tonic::transport::Channel;

use crate::cluster::ctl::{command, etcdctl, run};
use crate::cluster::members::{Cluster, TIMEOUT};

/// A request to campaign, with a new lease.
async fn candidate(channel: &Channel, value: &str) -> CampaignRequest {
    let grant = LeaseGrantRequest { ttl: 600, id: 0 };
    let lease = LeaseClient::new(channel.clone()).lease_grant(grant).await;
    CampaignRequest {
        name: Bytes::from_static(b"e"),
        lease: lease.unwrap().into_inner().id,
        value: value.to_owned().into(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_election_goes_on_while_the_cluster_loses_its_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    let lost = cluster.leader().await;
    let [a, b] = [1, 2].map(|other| (lost + other) % 3);
    let (a, b) = (cluster.connect(a).await.unwrap(), cluster.connect(b).await.unwrap());
    let (mut at_a, mut at_b) = (ElectionClient::new(a.clone()), ElectionClient::new(b.clone()));
    let name = || LeaderRequest { name: Bytes::from_static(b"e") };
    let ann = at_a.campaign(candidate(&a, "ann").await).await.unwrap();
    let ann = ann.into_inner().leader.unwrap();
    let mut observed = at_b.observe(name()).await.unwrap().into_inner();
    let mut next_value = async || {
        let next = tokio::time::timeout(TIMEOUT, observed.message());
        let next = next.await.expect("in time").unwrap().unwrap();
        next.kv.unwrap().value
    };
    assert_eq!(next_value().await, "ann");

    let bob = candidate(&b, "bob").await;
    let mut candidate_client = at_b.clone();
    let bob = tokio::spawn(async move { candidate_client.campaign(bob).await });
    cluster.kill(lost);
    let proclaim =
        ProclaimRequest { leader: Some(ann.clone()), value: Bytes::from_static(b"ann goes") };
    at_a.proclaim(proclaim).await.unwrap();
    assert_eq!(next_value().await, "ann goes");
    assert!(!bob.is_finished(), "there are two leaders");
    let resign = ResignRequest { leader: Some(ann) };
    at_a.resign(resign.clone()).await.unwrap();
    let elected = tokio::time::timeout(TIMEOUT, bob).await.expect("in time");
    let elected = elected.unwrap().unwrap().into_inner().leader.unwrap();
    assert_eq!(next_value().await, "bob");
    let current_leader = at_a.leader(name()).await.unwrap().into_inner().kv.unwrap();
    assert_eq!((current_leader.value, current_leader.key), ("bob".into(), elected.key));
    // A former leader cannot proclaim.
    let late_proclaim = ProclaimRequest { leader: resign.leader, value: Bytes::new() };
    let error = at_b.proclaim(late_proclaim).await.unwrap_err();
    assert_eq!(error.message(), "election: not leader");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn a_lock_prevents_lost_updates() {
    let cluster = Cluster::start(3, &[]).await;
    etcdctl(&cluster.endpoints(), &["put", "n", "0"]).await.ok();
    // Without the lock, two clients could read the same number and both write its successor.
    let step = "v=$(etcdctl get n --print-value-only); etcdctl put n $((v + 1))";
    let endpoints = |i: usize| cluster.members[i % 3].endpoint.clone();
    let all = (0..9).map(|i| {
        let mut command = command("etcdctl", &endpoints(i));
        async move { run(command.args(["lock", "l", "--", "sh", "-c", step])).await }
    });
    for ran in futures::future::join_all(all).await {
        ran.ok();
    }
    let n = etcdctl(&cluster.endpoints(), &["get", "n", "--print-value-only"]).await;
    assert_eq!(n.ok().trim(), "9");
    let remaining = etcdctl(&cluster.endpoints(), &["get", "l/", "--prefix"]).await;
    assert_eq!(remaining.ok(), "", "a lock was not released");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn etcdctl_observes_elections_on_other_members() {
    use tokio::io::{AsyncBufReadExt, BufReader};
    use tokio::process::ChildStdout;

    async fn wait_for(lines: &mut tokio::io::Lines<BufReader<ChildStdout>>, value: &str) {
        loop {
            let line = tokio::time::timeout(TIMEOUT, lines.next_line());
            if line.await.expect("in time").unwrap().unwrap() == value {
                return;
            }
        }
    }

    let cluster = Cluster::start(3, &[]).await;
    let mut listener = command("etcdctl", &cluster.members[0].endpoint)
        .args(["elect", "--listen", "e"])
        .stdout(std::process::Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(listener.stdout.take().unwrap()).lines();
    for (i, value) in [(1, "ann"), (2, "bob")] {
        let mut candidate = command("etcdctl", &cluster.members[i].endpoint)
            .args(["elect", "e", value])
            .stdout(std::process::Stdio::piped())
            .spawn()
            .unwrap();
        wait_for(&mut lines, value).await;
        // etcdctl resigns after SIGTERM, but only if it knows that it was elected. Otherwise the next candidate waits for the end
        // of its lease.
        let mut elected = BufReader::new(candidate.stdout.take().unwrap()).lines();
        wait_for(&mut elected, value).await;
        let process = candidate.id().unwrap();
        let killed = run(tokio::process::Command::new("kill").arg(process.to_string())).await;
        killed.ok();
        tokio::time::timeout(TIMEOUT, candidate.wait()).await.expect("in time").unwrap();
    }
}
