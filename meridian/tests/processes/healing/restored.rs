//! Restoring a cluster from a snapshot: members of the old cluster are rejected, and revisions only increase.

use std::time::{Duration, Instant};

use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use tokio_stream::StreamExt;

use crate::healing::processes::{Processes, TIMEOUT};

/// Starts a watch at a compacted revision and returns the compacted revision of the response.
async fn compacted_for(cluster: &Processes, at: usize, revision: i64) -> i64 {
    let create = pb::WatchCreateRequest {
        key: "k".into(),
        start_revision: revision,
        ..pb::WatchCreateRequest::default()
    };
    let request = pb::WatchRequest {
        request_union: Some(pb::watch_request::RequestUnion::CreateRequest(create)),
    };
    let requests = tokio_stream::once(request).chain(tokio_stream::pending());
    let mut client = WatchClient::new(cluster.channel(at));
    let mut answers = client.watch(requests).await.unwrap().into_inner();
    while let Some(answer) = answers.next().await {
        let answer = answer.unwrap();
        if answer.canceled {
            return answer.compact_revision;
        }
        assert!(answer.events.is_empty(), "{answer:?}");
    }
    panic!("the watch ended");
}

/// Restores a member from a file, with its identity and additional flags.
fn restore(cluster: &Processes, at: usize, file: &str, flags: &[&str]) {
    let identity = cluster.identity(at);
    let identity = identity.iter().map(String::as_str);
    let arguments = ["snapshot", "restore", file].into_iter();
    let arguments: Vec<&str> = arguments.chain(identity).chain(flags.iter().copied()).collect();
    cluster.meridian(at, &arguments);
}

/// Waits until one of these members logs a text.
async fn wait_for_log_text(cluster: &Processes, members: &[usize], text: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while !members.iter().any(|at| cluster.log_text(*at).contains(text)) {
        let last = cluster.log_text(members[0]);
        assert!(Instant::now() < deadline, "{text:?} is not in: {last}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn cluster_id(cluster: &Processes, at: usize) -> u64 {
    let status = cluster.status(at).await.unwrap();
    status.header.unwrap().cluster_id
}

#[tokio::test(flavor = "multi_thread")]
async fn old_data_never_mixes_with_a_restored_or_new_cluster_with_the_same_flags() {
    let mut cluster = Processes::start(3);
    cluster.put(0, "k", "backup").await;
    let file = cluster.dir.path().join("backup").display().to_string();
    cluster.meridian(0, &["snapshot", "save", &file]);
    // Makes the log of the old cluster longer than that of the new one.
    cluster.fill(1, "lost", 50).await;
    cluster.converge().await;
    let old = cluster_id(&cluster, 0).await;
    for at in 0..3 {
        cluster.kill(at);
    }

    // Restored from a backup: another cluster id.
    for at in [0, 1] {
        cluster.move_data(at, "restored");
        restore(&cluster, at, &file, &[]);
        cluster.spawn(at);
    }
    cluster.ready(0);
    cluster.ready(1);
    cluster.put(0, "k", "restored").await;
    cluster.spawn(2);
    wait_for_log_text(&cluster, &[2], "belongs to another cluster").await;
    wait_for_log_text(&cluster, &[0, 1], "rejected a connection of another member").await;
    for at in [0, 1] {
        cluster.put(at, "k", "still there").await;
        assert_eq!(cluster.get(at, "lost001", 0).await.unwrap(), None);
        assert_ne!(cluster_id(&cluster, at).await, old);
    }
    assert!(!cluster.is_ready(2));
    cluster.kill(2);
    cluster.move_data(2, "restored");
    restore(&cluster, 2, &file, &[]);
    cluster.start_member(2);
    cluster.converge().await;
    assert_eq!(cluster.get(2, "k", 0).await.unwrap().unwrap(), "still there");

    // Created again, empty: the same cluster id, but other data directories.
    for at in 0..3 {
        cluster.kill(at);
    }
    for at in [0, 1] {
        cluster.move_data(at, "empty");
        cluster.spawn_as_founder(at);
    }
    cluster.ready(0);
    cluster.ready(1);
    cluster.put(0, "k", "new").await;

    // Unlike a restored cluster, it gives way to the earlier one.
    cluster.members[2].data = cluster.dir.path().join("m2");
    cluster.spawn(2);
    for at in [0, 1] {
        assert_eq!(cluster.ended(at).code(), Some(5));
        assert!(cluster.log_text(at).contains("belongs to a second cluster"));
    }
    assert!(!cluster.is_ready(2));

    // The operator decides for the new one, which has got nothing from the longer log.
    cluster.kill(2);
    for at in [0, 1] {
        std::fs::remove_file(cluster.members[at].data.join("second-cluster")).unwrap();
        cluster.spawn(at);
    }
    for at in [0, 1] {
        cluster.ready(at);
        assert_eq!(cluster_id(&cluster, at).await, old);
        cluster.put(at, "k", "still there").await;
        assert_eq!(cluster.get(at, "lost001", 0).await.unwrap(), None);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn revisions_of_a_restored_cluster_are_higher_than_all_earlier_ones() {
    let mut cluster = Processes::start(3);
    let earliest = cluster.put(0, "k", "1").await;
    cluster.put(1, "k", "2").await;
    cluster.fill(2, "early", 10).await;
    cluster.meridian(0, &["tenant", "create", "t"]);
    cluster.meridian(0, &["kv", "put", "in-t", "x", "--tenant", "t"]);
    let file = cluster.dir.path().join("backup").display().to_string();
    cluster.meridian(0, &["snapshot", "save", &file]);
    let mut seen = 0;
    for i in 0..20 {
        seen = cluster.put(i % 3, "k", "lost with the cluster").await;
    }
    for at in 0..3 {
        cluster.kill(at);
    }
    cluster.begin_new_cluster("restored");
    for at in 0..3 {
        restore(&cluster, at, &file, &[]);
    }
    cluster.start_all();
    for at in 0..3 {
        assert_eq!(cluster.get(at, "k", 0).await.unwrap().unwrap(), "2");
        cluster.check(at, "early", 10).await;
        let of_t = cluster.meridian(at, &["kv", "get", "in-t", "--tenant", "t"]);
        assert_eq!(of_t, "in-t\nx\n");
        // Requests for lost revisions, and all watches of the lost cluster, get the error that they are compacted.
        assert!(cluster.get(at, "k", seen).await.is_err());
        assert!(compacted_for(&cluster, at, seen).await > seen);
        assert!(compacted_for(&cluster, at, earliest).await > seen);
        assert_eq!(cluster.get(at, "k", earliest).await.unwrap().unwrap(), "1");
    }
    let first = cluster.put(1, "k", "3").await;
    assert!(first > seen, "{first} after {seen}");
    cluster.converge().await;
    // A restarted member has the same data.
    cluster.kill(2);
    cluster.put(0, "k", "4").await;
    cluster.start_member(2);
    cluster.converge().await;
    assert_eq!(cluster.get(2, "k", first).await.unwrap().unwrap(), "3");
    assert_eq!(cluster.get(2, "k", earliest).await.unwrap().unwrap(), "1");
    assert!(compacted_for(&cluster, 2, earliest).await > seen);
}
