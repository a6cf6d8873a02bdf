//! Tests of the end of streams.

use http_body_util::{BodyExt, Full};
use meridian_store::command::AdminCommand;
use tonic::Code;
use tower::Service;

use super::*;

fn ends_with(end: Result<Option<WatchResponse>, Status>, code: Code, text: &str) {
    let status = end.expect_err("the stream ends");
    assert_eq!((status.code(), status.message()), (code, text));
}

#[tokio::test]
async fn without_a_leader_a_stream_that_needs_one_does_not_open() {
    let fixture = World::new().await;
    fixture.leader.store(false, Ordering::SeqCst);
    let status = fixture.try_stream(&[("hasleader", "true")]).await.err().unwrap();
    assert_eq!((status.code(), status.message()), (Code::Unavailable, "etcdserver: no leader"));
    fixture.stream().await.created(on("a")).await;
}

#[tokio::test]
async fn loss_of_the_leader_ends_streams_that_require_one() {
    let fixture = World::new().await;
    let mut needs = fixture.stream_with(&[("hasleader", "true")]).await;
    needs.created(on("a")).await;
    let mut other = fixture.stream().await;
    other.created(on("a")).await;
    fixture.leader.store(false, Ordering::SeqCst);
    ends_with(needs.try_next().await, Code::Unavailable, "etcdserver: no leader");
    fixture.put("a", "1");
    assert_eq!(other.events(1).await.len(), 1);
    fixture.leader.store(true, Ordering::SeqCst);
    fixture.stream_with(&[("hasleader", "true")]).await.created(on("a")).await;
}

#[tokio::test]
async fn a_member_that_stops_ends_every_stream() {
    let fixture = World::new().await;
    let mut with = fixture.stream().await;
    with.created(on("a")).await;
    let mut without = fixture.stream().await;
    fixture.watches.stop();
    let text = "etcdserver: server stopped";
    ends_with(with.try_next().await, Code::Unavailable, text);
    ends_with(without.try_next().await, Code::Unavailable, text);
    ends_with(fixture.stream().await.try_next().await, Code::Unavailable, text);
}

#[tokio::test]
async fn a_member_that_stops_tells_watchers_of_quiet_keys_how_far_they_are() {
    let fixture = World::new().await;
    let mut client = fixture.stream().await;
    client.created(WatchCreateRequest { progress_notify: true, ..on("quiet") }).await;
    fixture.put("other", "1");
    fixture.put("other", "2");
    fixture.watches.stop();
    let last = client.try_next().await.unwrap().unwrap();
    assert_eq!((last.header.unwrap().revision, last.events.len()), (3, 0));
    ends_with(client.try_next().await, Code::Unavailable, "etcdserver: server stopped");
}

#[tokio::test]
async fn a_tenant_that_is_removed_ends_its_streams() {
    let fixture = World::new().await;
    let (name, quota) = (tenant("gone"), meridian_store::tenant::Quota::default());
    let retention = meridian_store::tenant::Retention::default();
    let create =
        Command::Admin(AdminCommand::TenantCreate { name: name.clone(), quota, retention });
    fixture.apply(TenantId::SYSTEM, create);
    let mut client = fixture.stream_with(&[("meridian-tenant", "gone")]).await;
    client.created(on("a")).await;
    fixture.apply(TenantId::SYSTEM, Command::Admin(AdminCommand::TenantDelete { name }));
    let text = "meridian: tenant \"gone\" does not exist";
    ends_with(client.try_next().await, Code::NotFound, text);
}

#[tokio::test]
async fn a_client_that_closed_its_sending_side_still_gets_events() {
    let fixture = World::new().await;
    let mut client = fixture.stream().await;
    client.created(on("a")).await;
    client.requests = None;
    for _ in 0..3 {
        fixture.put("a", "1");
        assert_eq!(client.events(1).await.len(), 1);
    }
}

#[tokio::test]
async fn a_closed_stream_removes_its_watches() {
    let fixture = World::new().await;
    let mut client = fixture.stream().await;
    for _ in 0..10 {
        client.created(on("a")).await;
    }
    let store = fixture.machine.lock().0.store();
    let hub = Arc::clone(store.tenant_named("default").unwrap().hub());
    assert_eq!(hub.watchers(), 10);
    drop(client);
    let closed = async {
        while hub.watchers() > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(FOREVER, closed).await.unwrap();
}

#[tokio::test]
async fn an_invalid_message_ends_the_stream_with_the_error_of_grpc() {
    let fixture = World::new().await;
    for (body, code, text) in [
        (&[0, 0, 0, 0, 2, 0xff, 0xff][..], "13", "grpc: failed to unmarshal the received message"),
        (
            &[0, 0x7f, 0, 0, 0],
            "8",
            "grpc: received message larger than max (2130706432 vs. 2097152)",
        ),
        // The flag says that the message is compressed, but it is not.
        (&[1, 0, 0, 0, 1, 0], "13", "grpc: failed to unmarshal the received message"),
    ] {
        let request = http::Request::builder()
            .uri("/etcdserverpb.Watch/Watch")
            .body(tonic::body::Body::new(Full::new(Bytes::copy_from_slice(body))))
            .unwrap();
        let response = fixture.watches.clone().call(request).await.unwrap();
        assert_eq!(response.headers()["content-type"], "application/grpc");
        let body = response.into_body().collect().await.unwrap();
        let trailers = body.trailers().unwrap();
        assert_eq!(trailers["grpc-status"], code);
        let status = Status::from_header_map(trailers).unwrap();
        assert!(status.message().starts_with(text), "{status:?}");
        assert!(trailers.contains_key("meridian-code"));
    }
}

#[tokio::test]
async fn a_lost_connection_ends_its_streams() {
    let fixture = World::new().await;
    let endpoint = Channel::from_shared(format!("http://{}", fixture.address)).unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().unwrap();
    let connected = runtime.spawn(async move {
        let channel = endpoint.connect().await.unwrap();
        let (requests, receiver) = mpsc::channel(4);
        let create = WatchRequest { request_union: Some(RequestUnion::CreateRequest(on("a"))) };
        requests.send(create).await.unwrap();
        let stream = WatchClient::new(channel).watch(ReceiverStream::new(receiver)).await.unwrap();
        let mut responses = stream.into_inner();
        assert!(responses.message().await.unwrap().unwrap().created);
        (requests, responses)
    });
    let held = connected.await.unwrap();
    let store = fixture.machine.lock().0.store();
    let hub = Arc::clone(store.tenant_named("default").unwrap().hub());
    assert_eq!(hub.watchers(), 1);
    // The client's tasks are aborted with their runtime, without closing the stream.
    runtime.shutdown_background();
    std::mem::forget(held);
    let closed = async {
        while hub.watchers() > 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(FOREVER, closed).await.unwrap();
}
