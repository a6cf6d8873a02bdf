//! Reads from near members: how old their data may be, and what happens if they are cut off.

use std::time::Duration;

use meridian_client::{Client, Locality, Options};
use meridian_proto::api::v1::ClusterStatusRequest;
use meridian_proto::api::v1::cluster_service_client::ClusterServiceClient;
use meridian_proto::etcdserverpb::RangeRequest;
use rustix::process::Signal;
use tonic::{Code, Request, Status};

use crate::cluster::members::{Cluster, get, put, until};

/// Reads `k` from the state of a member, with a maximum age if there is one. Returns the value and the age that the member
/// reports, in milliseconds.
async fn read(
    cluster: &Cluster,
    at: usize,
    staleness_max_ms: Option<u64>,
) -> Result<(String, Option<u64>), Status> {
    let mut request = Request::new(RangeRequest { serializable: true, ..get("k") });
    if let Some(ms) = staleness_max_ms {
        let key = "meridian-max-staleness-ms";
        request.metadata_mut().insert(key, ms.into());
    }
    let answer = cluster.kv(at).await.range(request).await?;
    let age = answer.metadata().get("meridian-staleness-ms").unwrap();
    let age = age.to_str().unwrap().parse().ok();
    let value = answer.into_inner().kvs.remove(0).value;
    Ok((String::from_utf8(value.to_vec()).unwrap(), age))
}

/// The age in the status of a member.
async fn shown_age(cluster: &Cluster, at: usize) -> Option<u64> {
    let mut client = ClusterServiceClient::new(cluster.connect(at).await.unwrap());
    let status = client.status(ClusterStatusRequest {}).await.unwrap();
    status.into_inner().staleness_ms
}

#[tokio::test(flavor = "multi_thread")]
async fn the_stated_age_grows_on_a_member_that_is_cut_off_and_limits_are_honoured() {
    let cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let cut_off = (leader + 1) % 3;
    cluster.kv(leader).await.put(put("k", "1")).await.unwrap();
    // A linearizable read waits until the member has the write.
    cluster.kv(cut_off).await.range(get("k")).await.unwrap();
    let (value, age) = read(&cluster, cut_off, Some(60_000)).await.unwrap();
    assert!(value == "1" && age.is_some_and(|ms| ms < 60_000), "{age:?}");

    let others: Vec<usize> = (0..3).filter(|i| *i != cut_off).collect();
    for other in &others {
        cluster.signal(*other, Signal::STOP);
    }
    until("the age grows", || async {
        let (value, age) = read(&cluster, cut_off, None).await.ok()?;
        assert_eq!(value, "1");
        age.filter(|ms| *ms > 3_000)
    })
    .await;
    assert!(shown_age(&cluster, cut_off).await.unwrap() > 3_000);
    let metrics = cluster.http(cut_off, "/metrics").await;
    let shown =
        metrics.lines().find_map(|line| line.strip_prefix("meridian_node_staleness_seconds "));
    assert!(shown.unwrap().parse::<f64>().unwrap() > 3.0);
    let error = read(&cluster, cut_off, Some(1_000)).await.unwrap_err();
    assert_eq!(error.code(), Code::Unavailable);
    assert_eq!(error.metadata().get("meridian-code").unwrap(), "TOO_STALE");
    assert!(error.message().contains("the request allows 1.0s"));
    // Old data is served to those who allow it.
    let allowed = read(&cluster, cut_off, Some(3_600_000)).await.unwrap();
    assert_eq!(allowed.0, "1");

    for other in &others {
        cluster.signal(*other, Signal::CONT);
    }
    until("the member confirms its state again", || async {
        read(&cluster, cut_off, Some(1_000)).await.ok()
    })
    .await;
}

/// The number of range requests that a member has received.
async fn ranges(cluster: &Cluster, at: usize) -> u64 {
    let metrics = cluster.http(at, "/metrics").await;
    let count = metrics.lines().find_map(|line| line.strip_prefix("etcd_mvcc_range_total "));
    count.unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_reads_in_its_own_region_and_moves_on_when_that_fails() {
    let cluster = Cluster::start_with(3, |cluster, i| {
        let (initial, region) = (cluster.initial_cluster(), ["eu", "us", "us"][i]);
        cluster.run(i, &["--initial-cluster", &initial, "--region", region]);
    })
    .await;
    cluster.kv(0).await.put(put("k", "1")).await.unwrap();
    let endpoints = cluster.endpoints();
    let client = Client::connect(endpoints.split(','), Options::default()).await;
    let client = client.unwrap().near(Locality::region("eu"));
    let read = || async {
        let found = client.get("k").max_staleness(Duration::from_mins(10)).await;
        found.unwrap().unwrap().value
    };
    until("all reads go to the own region", || async {
        let before = ranges(&cluster, 0).await;
        for _ in 0..20 {
            assert_eq!(read().await, "1");
        }
        (ranges(&cluster, 0).await - before >= 20).then_some(())
    })
    .await;

    // The member does not close its connections, as if its region were cut off.
    cluster.signal(0, Signal::STOP);
    let before = ranges(&cluster, 1).await + ranges(&cluster, 2).await;
    assert_eq!(read().await, "1");
    for n in 0..100 {
        let value = format!("{n}");
        client.put("k", value.clone()).await.unwrap();
        // The client never reads an older state than its own write, whichever member answers.
        assert_eq!(read().await, value.as_bytes());
    }
    let after = ranges(&cluster, 1).await + ranges(&cluster, 2).await;
    assert!(after - before >= 100, "{before} {after}");
    cluster.signal(0, Signal::CONT);
}
