//! etcd's maintenance API.

use meridian_store_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_store_proto::etcdserverpb::{CompactionRequest, HashKvRequest};

use crate::requests::put;
use crate::test_member::TestMember;

/// Writes the values to one key. Returns the hash at a revision, its revision, and the compacted one.
async fn hash_after(values: &[&str], revision: i64, compacted: Option<i64>) -> (u32, i64, i64) {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    for value in values {
        kv.put(put("k", value)).await.unwrap();
    }
    if let Some(revision) = compacted {
        kv.compact(CompactionRequest { revision, physical: true }).await.unwrap();
    }

    let mut maintenance = MaintenanceClient::new(member.channel().await);
    let found = maintenance.hash_kv(HashKvRequest { revision }).await.unwrap().into_inner();
    member.stop().await;
    (found.hash, found.hash_revision, found.compact_revision)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_hash_depends_on_the_keys_at_its_revision() {
    let (hash, revision, compacted) = hash_after(&["a", "b"], 0, None).await;
    assert_eq!((revision, compacted), (3, -1));

    assert_eq!(hash_after(&["a", "b", "later"], 3, None).await, (hash, 3, -1));
    assert_ne!(hash_after(&["a", "other"], 0, None).await.0, hash);
    assert_eq!(hash_after(&["a", "b"], 0, Some(2)).await.2, 2);
}
