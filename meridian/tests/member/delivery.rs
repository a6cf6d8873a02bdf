//! What a change costs the streams of programs: the bytes that they get, and which of them wake up.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use meridian_client::config::group::GroupTarget;
use meridian_client::{Client, Options};
use meridian_delivery::Programs;
use meridian_proto::api::v1::config_service_client::ConfigServiceClient;
use meridian_proto::api::v1::{ConfigTarget, WatchConfigRequest, WatchConfigResponse};
use prost::Message as _;
use serde_json::{Map, Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tonic::Streaming;

use crate::access::within_timeout;
use crate::followed_documents::Events;
use crate::rest::send_request;
use crate::rollouts::until;
use crate::test_member::TestMember;

const DIFFERENCES: &str = "Meridian-Differences: true\r\n";
const JSON: &[&str] = &["Content-Type: application/json"];

async fn send(member: &TestMember, request: &str, body: Value) {
    let answer = send_request(&member.authority(), request, JSON, &body.to_string()).await;
    assert!(answer.status < 300, "{request}: {}", answer.body);
}

async fn put(member: &TestMember, document: &str, place: &str, content: Value) {
    send(member, &format!("PUT /v1/config/{document}/content?place={place}"), content).await;
}

async fn start() -> TestMember {
    start_with(Arc::default()).await
}

async fn start_with(programs: Arc<Programs>) -> TestMember {
    let features = meridian_node::features(programs);
    let member = TestMember::with_features(features, &[("encryption", "true")]).await;
    let edits = json!([
        {"set_application": {"name": "shop", "state": {}}},
        {"set_application": {"name": "pay", "state": {}}},
        {"set_environment": {"name": "prod", "state": {}}},
        {"set_environment": {"name": "dev", "state": {}}},
    ]);
    send(&member, "POST /v1/changes", json!({"edits": edits})).await;
    member
}

fn request(document: &str, instance: usize) -> WatchConfigRequest {
    let labels = [("n".to_owned(), instance.to_string())].into();
    WatchConfigRequest {
        application: "shop".into(),
        document: document.into(),
        target: Some(ConfigTarget { environment: "prod".into(), region: String::new(), labels }),
        ..WatchConfigRequest::default()
    }
}

/// A stream with differences, after its first response.
async fn watch(member: &TestMember, request: WatchConfigRequest) -> Streaming<WatchConfigResponse> {
    let mut request = tonic::Request::new(request);
    request.metadata_mut().insert("meridian-differences", "true".parse().unwrap());
    let mut service = ConfigServiceClient::new(member.channel().await);
    let mut stream = service.watch(request).await.unwrap().into_inner();
    next(&mut stream).await;
    stream
}

async fn next(stream: &mut Streaming<WatchConfigResponse>) -> WatchConfigResponse {
    within_timeout(stream.message()).await.unwrap().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_bytes_for_one_flag_do_not_depend_on_the_number_of_flags() {
    let rules = |on: u32| json!([{"name": "all", "split": [["on", on], ["off", 100 - on]]}]);
    let flag = json!({
        "variants": {"on": true, "off": false}, "default": "off", "off": "off", "rules": rules(10),
    });
    let followed = json!({
        "target": {"environment": "prod"},
        "documents": [{"application": "shop", "document": "flags"}],
    });

    for count in [50, 500] {
        let member = start().await;
        let flags: Map<_, _> = (0..count).map(|n| (format!("f{n}"), flag.clone())).collect();
        put(&member, "shop/flags", "defaults", json!({"flags": flags})).await;
        let mut grpc = watch(&member, request("flags", 0)).await;
        let mut streams = vec![];
        for headers in [DIFFERENCES, &format!("{DIFFERENCES}Meridian-Flags: flagd\r\n"), ""] {
            let mut events = Events::open(&member.authority(), headers, &followed).await;
            events.round().await;
            streams.push((events, !headers.is_empty()));
        }

        for edit in [json!({"killed": true}), json!({}), json!({"rules": rules(25)})] {
            put(&member, "shop/flags", "environment/prod", json!({"flags": {"f27": edit}})).await;
            let bytes = next(&mut grpc).await.encoded_len();
            assert!(bytes < 2_000, "{bytes} bytes with {count} flags");
            for (events, has_asked) in &mut streams {
                let bytes = json!(events.round().await).to_string().len();
                assert_eq!(bytes < 2_000, *has_asked, "{bytes} bytes with {count} flags");
            }
        }
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn documents_with_secrets_arrive_as_differences() {
    let member = start().await;
    let authority = member.authority();
    // The keys of the cluster are available a moment after its start.
    until("the secret is stored", || async {
        let secret = r#"{"name": "shop/pw", "value": "b25l"}"#;
        let answer = send_request(&authority, "POST /v1/secrets/put", JSON, secret).await;
        (answer.status == 200).then_some(())
    })
    .await;
    let hosts: Vec<_> = (0..1_000).map(|n| format!("host-{n}")).collect();
    let content = |secret: &str| json!({"a": secret, "hosts": hosts, "z": secret});
    put(&member, "shop/db", "defaults", content("${secret:shop/pw}")).await;

    let mut raw = watch(&member, request("db", 0)).await;
    let client = Client::connect([&authority], Options::default()).await.unwrap();
    let group = client.config_group(GroupTarget::default(), None);
    group.add(["shop/db".into()]).unwrap();
    let has = async |secret: &str| {
        let body = group.state().documents.get("shop/db")?.event.state.clone()?.body?;
        (serde_json::from_slice::<Value>(&body).unwrap() == content(secret)).then_some(())
    };
    until("the first secret arrives", || has("one")).await;

    for (secret, encoded) in [("second", "c2Vjb25k"), ("two", "dHdv")] {
        send(&member, "POST /v1/secrets/put", json!({"name": "shop/pw", "value": encoded})).await;
        assert!(next(&mut raw).await.encoded_len() < 1_000);
        until("the next secret arrives", || has(secret)).await;
    }
    assert_eq!(group.state().streams, 1, "a difference has failed");
    member.stop().await;
}

/// Relays connections to a member, counts the bytes of its answers, and damages the piece `XXXX`.
async fn damaging_relay(listener: TcpListener, member: String, received: Arc<AtomicUsize>) {
    let mut tasks = tokio::task::JoinSet::new();
    while let Ok((near, _)) = listener.accept().await {
        let Ok(far) = TcpStream::connect(&member).await else { return };
        let (mut requests, mut to_client) = near.into_split();
        let (mut answers, mut to_member) = far.into_split();
        let received = Arc::clone(&received);
        tasks.spawn(async move { drop(tokio::io::copy(&mut requests, &mut to_member).await) });
        tasks.spawn(async move {
            let mut data = vec![0; 1 << 16];
            while let Ok(length @ 1..) = answers.read(&mut data).await {
                received.fetch_add(length, Ordering::Relaxed);
                while let Some(at) = data[..length].windows(5).position(|it| it == b"\x04XXXX") {
                    data[at + 1] = b'Z';
                }
                let _ = to_client.write_all(&data[..length]).await;
            }
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_gets_whole_documents_after_a_damaged_difference() {
    let member = start().await;
    let content = |last: &str| {
        let hosts = (0..1_000).map(|n| format!("host-{n}"));
        json!({"hosts": hosts.collect::<Vec<_>>(), "last": last})
    };
    put(&member, "shop/db", "defaults", content("a")).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (address, received) = (listener.local_addr().unwrap().to_string(), Arc::default());
    let mut relay = tokio::task::JoinSet::new();
    relay.spawn(damaging_relay(listener, member.authority(), Arc::clone(&received)));

    let client = Client::connect([&address], Options::default()).await.unwrap();
    let live = client.config("shop").document("db").live::<Value>().await.unwrap();
    let group = client.config_group(GroupTarget::default(), None);
    group.add(["shop/db".into()]).unwrap();
    let both_have = async |last: &str| {
        let body = group.state().documents.get("shop/db")?.event.state.clone()?.body?;
        let value: Value = serde_json::from_slice(&body).unwrap();
        (value == content(last) && *live.get() == value).then_some(())
    };
    until("the document arrives", || both_have("a")).await;

    for (last, is_whole) in [("b", false), ("XXXX", true), ("c", true)] {
        received.store(0, Ordering::Relaxed);
        put(&member, "shop/db", "defaults", content(last)).await;
        until("the change arrives", || both_have(last)).await;
        let bytes = received.load(Ordering::Relaxed);
        assert!(if is_whole { bytes > 20_000 } else { bytes < 4_000 }, "{last}: {bytes} bytes");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_wakes_only_the_streams_that_it_concerns() {
    for count in [4, 40] {
        let programs = Arc::<Programs>::default();
        let member = start_with(Arc::clone(&programs)).await;
        put(&member, "shop/limits", "defaults", json!({"max": 1})).await;
        let mut streams = vec![];
        for number in 0..count {
            streams.push(watch(&member, request("limits", number / 2)).await);
        }
        let mut other = watch(&member, request("other", 0)).await;

        put(&member, "pay/limits", "defaults", json!({"max": 2})).await;
        put(&member, "shop/limits", "environment/dev", json!({"min": 2})).await;
        put(&member, "shop/limits", "region/eu", json!({"max": 2})).await;
        // Writes are routed in order, so all of them are done when this one arrives.
        put(&member, "shop/other", "defaults", json!({"max": 2})).await;
        next(&mut other).await;
        assert_eq!(programs.audience.wakeups.count(), 1);

        // A new parent changes which writes concern the streams.
        let edit = json!({"set_environment": {"name": "prod", "state": {"parent": "dev"}}});
        send(&member, "POST /v1/changes", json!({"edits": [edit]})).await;
        for min in [2, 3] {
            for stream in &mut streams {
                let body = next(stream).await.body.unwrap();
                assert_eq!(serde_json::from_slice::<Value>(&body).unwrap()["min"], min);
            }
            put(&member, "shop/limits", "environment/dev", json!({"min": min + 1})).await;
        }
        member.stop().await;
    }
}
