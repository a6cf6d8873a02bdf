//! Overload: refusals, what is served meanwhile, and the recovery.

use std::time::Duration;

use meridian_member::admission::{Lane, WINDOW_BYTES};
use meridian_store::name::{TenantId, TenantName};
use meridian_store_proto::api::v1::CreateTenantRequest;
use meridian_store_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_store_proto::etcdserverpb::{PutRequest, RangeRequest};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::JoinSet;
use tonic::{Code, Request};

use crate::test_member::TestMember;

fn put(key: &'static str, metadata: &[(&'static str, &str)]) -> Request<PutRequest> {
    let mut request = Request::new(PutRequest { key: key.into(), ..PutRequest::default() });
    for (name, value) in metadata {
        request.metadata_mut().insert(*name, value.parse().unwrap());
    }
    request
}

/// Sends requests without waiting for their answers, until one of them returns its refusal.
async fn flood<T: Send + 'static, F>(send: impl Fn() -> F) -> T
where
    F: Future<Output = Option<T>> + Send + 'static,
{
    let mut open = JoinSet::new();
    for _ in 0..10_000 {
        open.spawn(send());
        tokio::time::sleep(Duration::from_millis(5)).await;
        if let Some(refusal) = std::iter::from_fn(|| open.try_join_next()).find_map(Result::unwrap)
        {
            open.join_all().await;
            return refusal;
        }
    }
    panic!("nothing was refused");
}

/// Puts the key `late` through the JSON gateway. Returns the response if it is a refusal.
async fn put_over_http(authority: String) -> Option<String> {
    let body = r#"{"key": "bGF0ZQ=="}"#;
    let request = format!(
        "POST /v3/kv/put HTTP/1.1\r\nHost: test\r\nConnection: close\r\nGrpc-Timeout: 300m\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = tokio::net::TcpStream::connect(authority).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.ok()?;
    response.starts_with("HTTP/1.1 429").then_some(response)
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_that_wait_in_vain_are_refused_until_their_queue_moves_again() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let quiet = CreateTenantRequest { name: "quiet".into(), ..CreateTenantRequest::default() };
    TenantServiceClient::new(member.channel().await).create(quiet).await.unwrap();
    // A write that fills the window and does not end, so that further ones wait on a machine of any speed.
    let pipeline = &member.server().pipeline;
    let ctx = pipeline.system_context(TenantName::new(TenantName::DEFAULT).unwrap());
    let lane = Lane::Tenant(TenantId::DEFAULT);
    let blocking = pipeline.admission.enter(lane, WINDOW_BYTES, &ctx).await.unwrap();

    let refusal = flood(|| {
        let mut kv = kv.clone();
        async move {
            let status = kv.put(put("late", &[("grpc-timeout", "300m")])).await.unwrap_err();
            (status.code() == Code::ResourceExhausted).then_some(status)
        }
    })
    .await;
    assert_eq!(refusal.message(), "etcdserver: too many requests");
    assert_eq!(refusal.metadata().get("meridian-code").unwrap(), "TOO_MANY_REQUESTS");
    assert_eq!(refusal.metadata().get("grpc-retry-pushback-ms").unwrap(), "500");

    // Of so many concurrent puts, an overloaded queue would refuse most.
    let others = (0..32).map(|_| {
        let mut kv = kv.clone();
        async move {
            let metadata = [("meridian-urgent", "true"), ("grpc-timeout", "100m")];
            let status = kv.put(put("late", &metadata)).await.unwrap_err();
            assert_ne!(status.code(), Code::ResourceExhausted);
            kv.put(put("k", &[("meridian-tenant", "quiet")])).await.unwrap();
            kv.range(RangeRequest { key: "k".into(), ..RangeRequest::default() }).await.unwrap();
        }
    });
    futures::future::join_all(others).await;

    let refusal = flood(|| put_over_http(member.authority())).await;
    assert!(refusal.contains("retry-after: 1\r\n"), "{refusal}");

    // The member notices a little later than the callers that they have left.
    tokio::time::sleep(Duration::from_secs(2)).await;
    drop(blocking);
    let puts = (0..32).map(|_| {
        let mut kv = kv.clone();
        async move { kv.put(put("k", &[])).await }
    });
    futures::future::try_join_all(puts).await.unwrap();
    let late = kv.range(RangeRequest { key: "late".into(), ..RangeRequest::default() }).await;
    assert_eq!(late.unwrap().into_inner().count, 0, "a write of a caller who had left");
    member.stop().await;
}
