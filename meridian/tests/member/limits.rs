//! The limits in `docs/limits.md` that only a member can show: each can be reached, and not exceeded.

use futures::StreamExt as _;
use meridian_proto::api::v1::config_service_client::ConfigServiceClient;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::api::v1::{CreateTenantRequest, FollowedDocument, WatchDocumentsRequest};
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::etcdserverpb::request_op::Request as Op;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{
    LeaseGrantRequest, TxnRequest, WatchCreateRequest, WatchRequest,
};
use tonic::Status;

use crate::command_line::run;
use crate::requests::{bytes, op, put};
use crate::test_member::TestMember;

fn code<T>(outcome: Result<T, Status>) -> String {
    let Err(status) = outcome else { return "accepted".into() };
    status.metadata().get("meridian-code").unwrap().to_str().unwrap().into()
}

fn puts(keys: std::ops::Range<usize>) -> TxnRequest {
    let success = keys.map(|n| op(Op::RequestPut(put(&format!("k{n}"), "")))).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

fn tenant(name: String) -> CreateTenantRequest {
    CreateTenantRequest { name, ..CreateTenantRequest::default() }
}

#[tokio::test(flavor = "multi_thread")]
async fn sizes_of_requests_names_and_leases() {
    let highest = [("max-txn-ops", "16384"), ("max-request-bytes", "6291456")];
    for (flags, ops, size) in [(&[][..], 128, 3 << 19), (&highest, 16_384, 6 << 20)] {
        let member = TestMember::with(flags).await;
        let mut kv = member.kv().await;
        assert_eq!(code(kv.txn(puts(0..ops)).await), "accepted");
        assert_eq!(code(kv.txn(puts(0..ops + 1)).await), "TOO_MANY_OPS");
        // The limit includes the key and the encoding.
        assert_eq!(code(kv.put(put("k", &"x".repeat(size - 64))).await), "accepted");
        assert_eq!(code(kv.put(put("k", &"x".repeat(size))).await), "REQUEST_TOO_LARGE");
        let mut leases = LeaseClient::new(member.channel().await);
        for (ttl, expected) in [(9_000_000_000, "accepted"), (9_000_000_001, "LEASE_TTL_TOO_LARGE")]
        {
            assert_eq!(code(leases.lease_grant(LeaseGrantRequest { ttl, id: 0 }).await), expected);
        }
        let mut tenants = TenantServiceClient::new(member.channel().await);
        for (length, expected) in [(63, "accepted"), (64, "INVALID_TENANT_NAME")] {
            assert_eq!(code(tenants.create(tenant("a".repeat(length))).await), expected);
        }
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_of_a_stream() {
    let member = TestMember::start().await;
    run(&member, "app create shop").await.ok();
    // The others are reported as missing.
    run(&member, "config set shop/d0 /max 1").await.ok();
    let followed = |n: usize| FollowedDocument {
        application: "shop".into(),
        document: format!("d{n}"),
        known: String::new(),
    };
    let request = |count: usize| WatchDocumentsRequest {
        target: None,
        documents: (0..count).map(followed).collect(),
    };
    let mut configuration = ConfigServiceClient::new(member.channel().await);
    let mut responses = configuration.watch_documents(request(4_096)).await.unwrap().into_inner();
    // A response without a document ends the round.
    let mut count = 0;
    while !responses.message().await.unwrap().unwrap().document.is_empty() {
        count += 1;
    }
    assert_eq!(count, 4_096);
    drop(responses);
    let refusal = configuration.watch_documents(request(4_097)).await.map(drop).unwrap_err();
    assert!(refusal.message().contains("1 to 4096 documents"), "{refusal}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/release runs it"]
async fn tenants_of_a_cluster() {
    let member = TestMember::start().await;
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let create = |n| {
        let mut tenants = tenants.clone();
        async move { assert_eq!(code(tenants.create(tenant(format!("t{n}"))).await), "accepted") }
    };
    // `default` is the first.
    futures::stream::iter(1..10_000).for_each_concurrent(16, create).await;
    assert_eq!(code(tenants.create(tenant("more".into())).await), "TOO_MANY_TENANTS");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/release runs it"]
async fn watches_of_a_stream() {
    let member = TestMember::start().await;
    let requests = (0..=65_536).map(|n| {
        let create = WatchCreateRequest { key: bytes(&format!("k{n}")), ..Default::default() };
        WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }
    });
    let requests = futures::stream::iter(requests).chain(futures::stream::pending());
    let mut watches = WatchClient::new(member.channel().await);
    let mut responses = watches.watch(requests).await.unwrap().into_inner();
    for n in 0..=65_536 {
        let response = responses.message().await.unwrap().unwrap();
        assert_eq!(response.canceled, n == 65_536, "{n}: {response:?}");
    }
    drop(responses);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow; .ci/release runs it"]
async fn keys_in_one_step_of_an_exchange() {
    let member = TestMember::with(&[("max-txn-ops", "16384")]).await;
    let options = meridian_client::Options::default();
    let client = meridian_client::Client::connect([member.authority()], options).await.unwrap();
    let mut kv = member.kv().await;
    for (other, keys, expected) in
        [("a", 10_000, None), ("b", 10_001, Some("TENANT_SWAP_TOO_LARGE"))]
    {
        run(&member, &format!("tenant create {other}")).await.ok();
        kv.txn(puts(0..keys)).await.unwrap();
        let refusal = client.tenant_swap("default", other).await.err();
        assert_eq!(refusal.as_ref().and_then(meridian_client::Error::code), expected);
    }
    member.stop().await;
}
