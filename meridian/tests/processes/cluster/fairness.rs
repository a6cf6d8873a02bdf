//! Writes of different tenants are scheduled in turns: the backlog of one tenant does not delay another.

use meridian_proto::api::v1::CreateTenantRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::etcdserverpb::PutResponse;
use rustix::process::Signal;
use tokio::task::JoinSet;
use tonic::{Request, Response, Status};

use crate::cluster::members::{Cluster, get, put, until};

/// Number of concurrent puts of the busy tenant: more than a member proposes at the same time.
const BACKLOG: i64 = 3_200;
const CONNECTIONS: usize = 8;

fn of<T>(tenant: &'static str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    metadata.insert("meridian-tenant", tenant.parse().unwrap());
    request
}

/// The numbers of waiting writes of a member, and of its writes in flight.
async fn writes(cluster: &Cluster, i: usize) -> [i64; 2] {
    let text = cluster.http(i, "/metrics").await;
    ["meridian_node_writes_waiting ", "meridian_node_writes_in_flight "].map(|name| {
        let line = text.lines().find_map(|line| line.strip_prefix(name));
        line.unwrap().trim().parse().unwrap()
    })
}

/// Three members with the longest election timeout. While the followers are stopped, the leader
/// stays, and its requests do not time out. It founds the cluster alone, because a second attempt
/// of an election would take as long.
async fn patient_cluster() -> Cluster {
    let mut cluster = Cluster::prepare(3);
    cluster.members[0].permit_founding();
    let founder = cluster.members[0].peer_url.clone();
    for i in 0..3 {
        let join: &[&str] = if i == 0 { &[] } else { &["--join", &founder] };
        cluster.run(i, &[&["--election-timeout", "50000"], join].concat());
        assert!(cluster.ready(i).await);
    }
    cluster
}

/// The local revision of a tenant on a member.
async fn revision(cluster: &Cluster, i: usize, tenant: &'static str) -> i64 {
    let mut read = get("k");
    read.serializable = true;
    let answer = cluster.kv(i).await.range(of(tenant, read)).await.unwrap();
    answer.into_inner().header.unwrap().revision
}

/// Sends the puts of the busy tenant.
async fn flood(cluster: &Cluster, i: usize) -> JoinSet<Result<Response<PutResponse>, Status>> {
    let mut backlog = JoinSet::new();
    for c in 0..CONNECTIONS {
        let kv = cluster.kv(i).await;
        for n in 0..BACKLOG as usize / CONNECTIONS {
            let mut kv = kv.clone();
            let put = of("busy", put(&format!("k{c}/{n}"), vec![7; 1_000]));
            backlog.spawn(async move { kv.put(put).await });
        }
    }
    backlog
}

#[tokio::test(flavor = "multi_thread")]
async fn the_backlog_of_a_tenant_does_not_delay_a_put_of_another() {
    let cluster = patient_cluster().await;
    let leader = cluster.leader().await;
    let followers = [1, 2].map(|other| (leader + other) % 3);
    let mut tenants = TenantServiceClient::new(cluster.connect(leader).await.unwrap());
    for name in ["busy", "quiet"] {
        let create = CreateTenantRequest { name: name.into(), ..CreateTenantRequest::default() };
        tenants.create(create).await.unwrap();
    }
    let mut quiet = cluster.kv(leader).await;
    for i in followers {
        cluster.signal(i, Signal::STOP);
    }
    let mut backlog = flood(&cluster, leader).await;
    let cluster = &cluster;
    let sum = async || writes(cluster, leader).await.iter().sum::<i64>();
    // The sum may include proposals of the member itself.
    let backlog_size = until("the whole backlog", || async {
        let sum = sum().await;
        (sum >= BACKLOG).then_some(sum)
    })
    .await;
    let quiet_put = tokio::spawn(async move { quiet.put(of("quiet", put("k", "v"))).await });
    until("the put of the quiet tenant is waiting", || async {
        (sum().await > backlog_size).then_some(())
    })
    .await;
    for i in followers {
        cluster.signal(i, Signal::CONT);
    }
    quiet_put.await.unwrap().unwrap();
    let done = revision(cluster, leader, "busy").await - 1;
    assert!(done < BACKLOG, "the quiet tenant was served after all {BACKLOG} earlier puts");
    // No put of the backlog is lost.
    while let Some(put) = backlog.join_next().await {
        put.unwrap().unwrap();
    }
    assert_eq!(revision(cluster, leader, "busy").await - 1, BACKLOG);

    // Waiting writes of disconnected clients are removed from the metric.
    for i in followers {
        cluster.signal(i, Signal::STOP);
    }
    let abandoned = flood(cluster, leader).await;
    until("the backlog again", || async { (sum().await >= BACKLOG).then_some(()) }).await;
    drop(abandoned);
    for i in followers {
        cluster.signal(i, Signal::CONT);
    }
    until("no write is waiting", || async {
        let [waiting, _] = writes(cluster, leader).await;
        (waiting == 0).then_some(())
    })
    .await;
}
