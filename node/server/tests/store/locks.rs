//! etcd's API for locks.

use std::time::Duration;

use meridian_store_proto::etcdserverpb::LeaseGrantRequest;
use meridian_store_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_store_proto::v3lockpb::lock_client::LockClient;
use meridian_store_proto::v3lockpb::{LockRequest, UnlockRequest};

use crate::test_member::TestMember;

#[tokio::test(flavor = "multi_thread")]
async fn a_caller_can_wait_for_a_lock_longer_than_a_request_may_take() {
    let member = TestMember::start().await;
    let (mut leases, mut locks) =
        (LeaseClient::new(member.channel().await), LockClient::new(member.channel().await));
    for id in [1, 2] {
        leases.lease_grant(LeaseGrantRequest { id, ttl: 600 }).await.unwrap();
    }
    let request = |lease| LockRequest { name: "job".into(), lease };
    let held = locks.lock(request(1)).await.unwrap().into_inner();

    let mut waiter = locks.clone();
    let waiting = tokio::spawn(async move { waiter.lock(request(2)).await });
    let request_timeout = member.server().pipeline.settings.request_timeout();
    tokio::time::sleep(request_timeout + Duration::from_millis(500)).await;
    assert!(!waiting.is_finished());

    locks.unlock(UnlockRequest { key: held.key }).await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap().into_inner().key, "job/2");
    member.stop().await;
}
