//! The space quota: the alarm NOSPACE is raised, rejects writes that need space, and ends with its cause.

use meridian_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, LeaseGrantRequest, lease_client,
};
use tonic::Code;

use crate::cluster::ctl::etcdctl;
use crate::cluster::members::{Cluster, get, put, until};

const EXCEEDED: &str = "etcdserver: mvcc: database space exceeded";

/// Overwrites a key with 10 kB until a write is rejected. Returns the number of accepted writes.
async fn overwrite(cluster: &Cluster, i: usize) -> usize {
    let mut kv = cluster.kv(i).await;
    for written in 0..1000 {
        if let Err(error) = kv.put(put("k", vec![7; 10_000])).await {
            let error = (error.code(), error.message().to_owned());
            assert_eq!(error, (Code::ResourceExhausted, EXCEEDED.to_owned()));
            return written;
        }
    }
    panic!("no write was rejected");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: etcd and etcdctl"]
async fn old_versions_fill_the_quota_until_they_are_compacted() {
    let cluster = Cluster::start(3, &["--quota-backend-bytes", "300000"]).await;
    let all = cluster.endpoints();
    // As in etcd's calculation, each version costs 10,000 bytes for the value and 257 in addition. The thirtieth would
    // exceed the quota.
    assert_eq!(overwrite(&cluster, 1).await, 29);

    // As in etcd, all members show the alarm as soon as the write is rejected.
    let listed = etcdctl(&all, &["alarm", "list"]).await;
    assert!(listed.ok().contains("alarm:NOSPACE"), "{listed:?}");
    let status = etcdctl(&all, &["endpoint", "status"]).await;
    assert!(status.ok().contains("alarm:NOSPACE"), "{status:?}");
    for i in 0..3 {
        let error = cluster.kv(i).await.put(put("more", "x")).await.unwrap_err();
        assert_eq!(error.message(), EXCEEDED);
        let channel = cluster.connect(i).await.unwrap();
        let grant = LeaseGrantRequest { ttl: 60, id: 0 };
        let error = lease_client::LeaseClient::new(channel).lease_grant(grant).await.unwrap_err();
        assert_eq!(error.message(), EXCEEDED);
    }

    // Reads and deletions are accepted. A deletion frees no space, because the old versions still exist.
    let mut kv = cluster.kv(1).await;
    assert_eq!(kv.range(get("k")).await.unwrap().get_ref().count, 1);
    let delete = DeleteRangeRequest { key: "k".into(), ..DeleteRangeRequest::default() };
    let deleted = kv.delete_range(delete).await.unwrap().into_inner();
    assert_eq!(deleted.deleted, 1);
    let disarmed = etcdctl(&all, &["alarm", "disarm"]).await;
    assert!(disarmed.ok().contains("alarm:NOSPACE"), "{disarmed:?}");
    assert_eq!(overwrite(&cluster, 2).await, 0, "the quota is still exceeded");

    // Compaction frees the space. Unlike in etcd, that ends the alarm; etcd's next step does no harm.
    let compaction =
        CompactionRequest { revision: deleted.header.unwrap().revision, physical: true };
    kv.compact(compaction).await.unwrap();
    until("the alarm ends", || async {
        etcdctl(&all, &["alarm", "list"]).await.ok().is_empty().then_some(())
    })
    .await;
    etcdctl(&all, &["alarm", "disarm"]).await.ok();
    assert_eq!(overwrite(&cluster, 0).await, 29);
}
