//! Adding, promoting and removing members.

use meridian_proto::etcdserverpb::cluster_client::ClusterClient;
use meridian_proto::etcdserverpb::kv_client::KvClient;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{
    MemberAddRequest, MemberListRequest, MemberRemoveRequest, MemberUpdateRequest, RangeRequest,
    WatchCreateRequest, WatchRequest,
};
use tokio_stream::StreamExt;
use tonic::{Code, Status};

use crate::cluster::ctl::etcdctl;
use crate::cluster::members::{Cluster, get, put, until};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn etcdctl_adds_a_learner_promotes_it_and_removes_another() {
    let mut cluster = Cluster::start(3, &[]).await;
    for n in 0..50 {
        let put = put(&format!("k{n}"), "v");
        cluster.kv(n % 3).await.put(put).await.unwrap();
    }
    let voters = cluster.endpoints();
    let new = cluster.add_member();
    let (name, url) = (cluster.members[new].name.clone(), cluster.members[new].peer_url.clone());
    let peer = format!("--peer-urls={url}");
    let add = ["member", "add", &name, "--learner", &peer];
    let added = etcdctl(&cluster.endpoints(), &add).await;
    let initial = added
        .ok()
        .lines()
        .find_map(|line| line.strip_prefix("ETCD_INITIAL_CLUSTER="))
        .unwrap()
        .trim_matches('"')
        .to_owned();
    assert_eq!(initial.split(',').count(), 4, "{added:?}");
    let again = etcdctl(&cluster.endpoints(), &add).await;
    assert!(again.err.contains("Peer URLs already exists"), "{again:?}");
    let flags = ["--initial-cluster-state", "existing"];
    let flags = [&flags[..], &["--initial-cluster", &initial]].concat();
    cluster.run(new, &flags);

    // A learner answers serializable reads and forwards other requests.
    let serializable_read = || RangeRequest { serializable: true, ..get("k49") };
    until("the learner has caught up", || async {
        let channel = cluster.connect(new).await.ok()?;
        let mut kv = KvClient::new(channel);
        let read = kv.range(serializable_read()).await.ok()?;
        (read.get_ref().count == 1).then_some(())
    })
    .await;
    cluster.kv(new).await.put(put("k49", "forwarded")).await.unwrap();
    let read = cluster.kv(0).await.range(get("k49")).await.unwrap();
    assert_eq!(read.get_ref().kvs[0].value, "forwarded");
    let status = cluster.status(new).await.unwrap();
    assert!(status.is_learner);
    let id = format!("{:x}", status.header.unwrap().member_id);
    until("the learner is promoted", || async {
        let promoted = etcdctl(&voters, &["member", "promote", &id]).await;
        let behind = promoted.err.contains("in sync with leader");
        assert!(promoted.code == 0 || behind, "{promoted:?}");
        (promoted.code == 0).then_some(())
    })
    .await;
    assert!(cluster.ready(new).await);
    let twice = etcdctl(&voters, &["member", "promote", &id]).await;
    let text = "can only promote a learner member";
    assert!(twice.err.contains(text), "{twice:?}");

    // Removes the leader and then a follower. Their processes exit with code 5, also after a restart.
    let mut others = vec![0, 1, 2, 3];
    for role in ["leader", "follower"] {
        let leader = cluster.leader().await;
        let is_candidate = |i: &usize| *i != new && (*i == leader) == (role == "leader");
        let Some(removed) = others.iter().copied().find(is_candidate) else {
            continue;
        };
        let id = format!("{:x}", cluster.id(removed).await);
        others.retain(|i| *i != removed);
        let endpoint = &cluster.members[others[0]].endpoint;
        etcdctl(endpoint, &["member", "remove", &id]).await.ok();
        assert_eq!(cluster.end(removed).await, 5, "exit code of the removed {role}");
        cluster.run(removed, &[]);
        assert_eq!(
            cluster.end(removed).await,
            5,
            "exit code of the removed {role} after a restart"
        );
    }
    for i in &others {
        cluster.kv(*i).await.put(put("after", "v")).await.unwrap();
    }
    let list = etcdctl(&cluster.endpoints(), &["member", "list"]).await;
    let lines: Vec<&str> = list.ok().lines().collect();
    assert_eq!(lines.len(), others.len(), "{list:?}");
    assert!(lines.iter().all(|line| line.contains("started")), "{list:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_changes_the_peer_url_of_the_leader() {
    let mut cluster = Cluster::start(3, &[]).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let id = cluster.id(leader).await;
    let url = cluster.members[leader].peer_url.clone();
    let other_url = url.replace("127.0.0.1", "localhost");
    let mut client = ClusterClient::new(cluster.connect(follower).await.unwrap());
    for url in [&other_url, &url].into_iter().cycle().take(10) {
        let peer_ur_ls = vec![url.clone()];
        let update = MemberUpdateRequest { id, peer_ur_ls };
        let updated = client.member_update(update).await.unwrap().into_inner();
        let leader = updated.members.iter().find(|member| member.id == id);
        assert_eq!(&leader.unwrap().peer_ur_ls, std::slice::from_ref(url));
        cluster.kv(follower).await.put(put("k", "v")).await.unwrap();
    }

    // As in etcd, a member with data ignores the list of initial members, which still has its former peer URL.
    let initial = cluster.initial_cluster().replace(&url, &other_url);
    cluster.kill(leader);
    cluster.run(leader, &["--initial-cluster", &initial]);
    assert!(cluster.ready(leader).await);
}

/// The local number of keys of a member.
async fn count(cluster: &Cluster, at: usize) -> Result<i64, Status> {
    let all = RangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        serializable: true,
        count_only: true,
        ..RangeRequest::default()
    };
    let channel = cluster.connect(at).await;
    let channel = channel.map_err(|error| Status::unavailable(error.to_string()))?;
    let answer = KvClient::new(channel).range(all).await?;
    Ok(answer.into_inner().count)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_joins_rejects_clients_until_it_has_caught_up() {
    let mut cluster = Cluster::start(1, &[]).await;
    for n in 0..100 {
        let put = put(&format!("k{n}"), "v");
        cluster.kv(0).await.put(put).await.unwrap();
    }
    let new = cluster.add_member();
    let add = MemberAddRequest {
        peer_ur_ls: vec![cluster.members[new].peer_url.clone()],
        is_learner: true,
        ..MemberAddRequest::default()
    };
    let mut client = ClusterClient::new(cluster.connect(0).await.unwrap());
    client.member_add(add).await.unwrap();
    let initial = cluster.initial_cluster();
    let flags = ["--initial-cluster-state", "existing"];
    let flags = [&flags[..], &["--initial-cluster", &initial]].concat();
    cluster.run(new, &flags);
    // Every response must be complete.
    let caught_up = || async {
        let count = count(&cluster, new).await.ok()?;
        assert_eq!(count, 100);
        Some(())
    };
    until("the new member has caught up", caught_up).await;
    let marker = cluster.members[new].data.join("joining");
    let is_unmarked = || async { (!marker.exists()).then_some(()) };
    until("the marker file is removed", is_unmarked).await;

    // Simulates a restart while joining, without a leader.
    cluster.kill(new);
    cluster.kill(0);
    std::fs::write(&marker, "").unwrap();
    cluster.run(new, &flags);
    until("the member listens", || async { cluster.connect(new).await.ok() }).await;
    let rejected = "etcdserver: rpc not supported for learner";
    let read = count(&cluster, new).await.unwrap_err();
    assert_eq!((read.code(), read.message()), (Code::FailedPrecondition, rejected));
    assert!(cluster.status(new).await.is_none());
    let mut watches = WatchClient::new(cluster.connect(new).await.unwrap());
    let create = WatchCreateRequest { key: "k".into(), ..WatchCreateRequest::default() };
    let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let requests = tokio_stream::once(create).chain(tokio_stream::pending());
    let watch = watches.watch(requests).await;
    let watch = match watch {
        Ok(answers) => answers.into_inner().message().await.unwrap_err(),
        Err(status) => status,
    };
    assert_eq!(
        watch.code(),
        Code::Unavailable,
        "with this code, etcd's clients resume the watch on another member"
    );
    let ready = cluster.http(new, "/readyz").await;
    assert!(ready.contains("has not caught up with the cluster"), "{ready}");
    let alive = cluster.http(new, "/livez").await;
    assert_eq!(alive, "ok\n");
    cluster.run(0, &[]);
    until("the member has caught up", || async { count(&cluster, new).await.ok() }).await;
}

/// Waits until a member knows the data directories of all members. They publish them shortly after they are ready.
async fn knows_all(cluster: &Cluster, asked: usize) {
    until("all members have published their records", || async {
        let mut client = ClusterClient::new(cluster.connect(asked).await.ok()?);
        let list = client.member_list(MemberListRequest { linearizable: false }).await.ok()?;
        let members = list.into_inner().members;
        members.iter().all(|member| !member.client_ur_ls.is_empty()).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_lost_their_disks_do_not_found_an_empty_cluster() {
    let mut cluster = Cluster::prepare(3);
    let initial = cluster.initial_cluster();
    let flags = ["--initial-cluster", &initial];
    // The members of a new cluster may start one after the other.
    cluster.run(0, &flags);
    until("the first member listens", || async { cluster.connect(0).await.ok() }).await;
    cluster.run(1, &flags);
    cluster.run(2, &flags);
    assert!(cluster.all_ready().await);
    cluster.kv(0).await.put(put("k", "v")).await.unwrap();
    cluster.kv(2).await.range(get("k")).await.unwrap();
    knows_all(&cluster, 2).await;

    for lost in [0, 1] {
        cluster.kill(lost);
        std::fs::remove_dir_all(&cluster.members[lost].data).unwrap();
    }
    for lost in [0, 1] {
        cluster.run(lost, &flags);
    }
    for lost in [0, 1] {
        assert_eq!(cluster.end(lost).await, 5);
        let log = cluster.log(lost);
        assert!(log.contains("remove it and add it as a new member"), "{log}");
        assert!(!cluster.members[lost].data.join("identity").exists());
    }
    let read = RangeRequest { serializable: true, ..get("k") };
    assert_eq!(cluster.kv(2).await.range(read).await.unwrap().into_inner().count, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lost_its_disk_cannot_join_under_its_old_id() {
    let mut cluster = Cluster::start(3, &[]).await;
    let id = cluster.id(2).await;
    knows_all(&cluster, 0).await;
    cluster.kill(2);
    std::fs::remove_dir_all(&cluster.members[2].data).unwrap();
    let initial = cluster.initial_cluster();
    let flags = ["--initial-cluster-state", "existing"];
    let flags = [&flags[..], &["--initial-cluster", &initial]].concat();
    cluster.run(2, &flags);
    assert_eq!(cluster.end(2).await, 5);
    let log = cluster.log(2);
    assert!(log.contains("remove it and add it as a new member"), "{log}");

    let mut client = ClusterClient::new(cluster.connect(0).await.unwrap());
    let remove = MemberRemoveRequest { id };
    client.member_remove(remove).await.unwrap();
    let add = MemberAddRequest {
        peer_ur_ls: vec![cluster.members[2].peer_url.clone()],
        ..MemberAddRequest::default()
    };
    client.member_add(add).await.unwrap();
    cluster.run(2, &flags);
    assert!(cluster.ready(2).await);
}
