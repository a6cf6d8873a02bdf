//! The protocols of flagd and the event stream of OFREP, as their published clients use them.

use std::collections::BTreeMap;

use meridian_proto::flagd::evaluation_v1::ResolveStringRequest;
use meridian_proto::flagd::evaluation_v1::service_client::ServiceClient as ClientV1;
use meridian_proto::flagd::evaluation_v2::service_client::ServiceClient as ClientV2;
use meridian_proto::flagd::evaluation_v2::{EventStreamRequest, ResolveBooleanRequest};
use meridian_proto::flagd::sync::SyncFlagsRequest;
use meridian_proto::flagd::sync::flag_sync_service_client::FlagSyncServiceClient;
use prost::Message as _;
use serde_json::{Value, json};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpStream, UnixStream};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request};

use crate::access::configuration::run_all;
use crate::access::{SecuredMember, within_timeout};
use crate::flags::{start, start_with};
use crate::rest::send_request;

/// The metadata that clients send with the options `selector` and `credentials`.
fn select<T>(token: &str, selector: &'static str, message: T) -> Request<T> {
    let mut request = Request::new(message);
    let metadata = request.metadata_mut();
    metadata.insert("flagd-selector", selector.parse().unwrap());
    let bearer = format!("Bearer {token}");
    metadata.insert("authorization", bearer.parse().unwrap());
    request
}

fn basket() -> ResolveBooleanRequest {
    ResolveBooleanRequest { flag_key: "new-basket".into(), context: None }
}

#[tokio::test(flavor = "multi_thread")]
async fn both_versions_of_the_evaluation_need_the_permission_to_evaluate() {
    let (secured, token) = start().await;
    let channel = secured.member.channel().await;
    let mut v2 = ClientV2::new(channel.clone());
    for selector in ["checkout/prod", "flagSetId=checkout/prod"] {
        let found = v2.resolve_boolean(select(&token, selector, basket())).await;
        let found = found.unwrap().into_inner();
        assert_eq!((found.value, &*found.reason), (Some(false), "DEFAULT"));
    }
    // The client for JavaScript selects no flags here.
    let mut request = Request::new(EventStreamRequest {});
    let bearer = format!("Bearer {token}").parse().unwrap();
    request.metadata_mut().insert("authorization", bearer);
    let mut events = v2.event_stream(request).await.unwrap().into_inner();
    let first = within_timeout(events.message()).await.unwrap().unwrap();
    assert_eq!(first.r#type, "provider_ready");

    let mut v1 = ClientV1::new(channel);
    let colour = ResolveStringRequest { flag_key: "colour".into(), context: None };
    let found = v1.resolve_string(select(&token, "checkout/prod", colour));
    let found = found.await.unwrap().into_inner();
    assert_eq!((&*found.value, &*found.reason), ("red", "STATIC"));
    for (token, selector, code) in [
        (&*token, "checkout", Code::PermissionDenied),
        (&*token, "", Code::FailedPrecondition),
        (&*token, "tier=gold", Code::InvalidArgument),
        ("invalid", "checkout/prod", Code::Unauthenticated),
        (&secured.root, "missing/prod", Code::NotFound),
    ] {
        let refused = v2.resolve_boolean(select(token, selector, basket())).await;
        assert_eq!(refused.unwrap_err().code(), code, "{selector}");
    }
}

/// Sends an HTTP/1.1 request and leaves the connection open.
async fn open<S: AsyncWrite + Unpin>(stream: &mut S, request: &str, headers: &[&str], body: &[u8]) {
    let mut head = format!("{request} HTTP/1.1\r\nHost: test\r\n");
    for header in headers {
        head.push_str(&format!("{header}\r\n"));
    }
    head.push_str(&format!("Content-Length: {}\r\n\r\n", body.len()));
    let request = [head.as_bytes(), body].concat();
    stream.write_all(&request).await.unwrap();
}

/// Reads until the text has arrived.
async fn read_until<S: AsyncRead + Unpin>(stream: &mut S, expected: &str) -> String {
    let mut received = vec![];
    within_timeout(async {
        loop {
            let read = stream.read_buf(&mut received).await.unwrap();
            let text = String::from_utf8_lossy(&received).into_owned();
            if text.contains(expected) {
                return text;
            }
            assert_ne!(read, 0, "the response ended without {expected:?}: {text}");
        }
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn clients_without_http_2_use_connect() {
    let (secured, token) = start().await;
    let authority = secured.member.authority();
    let bearer = format!("Authorization: Bearer {token}");
    let call = async |path: &str, kind: &str, body: &str| {
        let headers = [&*bearer, "Flagd-Selector: checkout/prod", kind];
        let request = format!("POST /flagd.evaluation.v2.Service/{path}");
        send_request(&authority, &request, &headers, body).await
    };
    let json_type = "Content-Type: application/json";
    let staff = r#"{"flagKey": "new-basket", "context": {"team": "qa"}}"#;
    let found = call("ResolveBoolean", json_type, staff).await;
    assert_eq!(found.status, 200, "{}", found.body);
    assert_eq!(
        found.json(),
        json!({"value": true, "reason": "TARGETING_MATCH", "variant": "on", "metadata": {}})
    );
    let missing = call("ResolveBoolean", json_type, r#"{"flagKey": "missing"}"#).await;
    assert_eq!((missing.status, &missing.json()["code"]), (404, &json!("not_found")));
    let binary = String::from_utf8(basket().encode_to_vec()).unwrap();
    let found = call("ResolveBoolean", "Content-Type: application/proto", &binary).await;
    assert_eq!((found.status, &*found.headers["content-type"]), (200, "application/proto"));
    let other = call("ResolveBoolean", "Content-Type: text/plain", staff).await;
    assert_eq!(other.status, 415);
    let unary = call("EventStream", json_type, "{}").await;
    assert_eq!(unary.status, 415, "a stream has other media types");

    let mut stream = TcpStream::connect(&authority).await.unwrap();
    let headers =
        [&*bearer, "Flagd-Selector: checkout/prod", "Content-Type: application/connect+json"];
    let request = "POST /flagd.evaluation.v2.Service/EventStream";
    open(&mut stream, request, &headers, b"\0\0\0\0\x02{}").await;
    // The first change names all flags.
    let first = read_until(&mut stream, "colour").await;
    assert!(first.contains("provider_ready"), "{first}");
    run_all(&secured, &["flag off checkout new-basket --everywhere"]).await;
    let change = read_until(&mut stream, r#"{"type":"update"}}}"#).await;
    assert!(change.contains("new-basket") && !change.contains("colour"), "{change}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_web_page_follows_changes_without_credentials_in_headers() {
    let (secured, token) = start().await;
    let authority = secured.member.authority();
    let key = format!("X-API-Key: {token}");
    let all = "POST /flags/checkout/prod/ofrep/v1/evaluate/flags";
    let answer = send_request(&authority, all, &[&key], "{}").await.json();
    let address = answer["eventStreams"][0]["endpoint"]["requestUri"].as_str();
    let address = address.unwrap();
    let again = send_request(&authority, all, &[&key], "{}").await.json();
    assert_eq!(answer, again, "the address is the same");

    for (sent, prefix) in [("/a/meridian/", "/a/meridian"), ("/", ""), ("//a", ""), ("/a?b", "")] {
        let header = format!("X-Forwarded-Prefix: {sent}");
        let proxied = send_request(&authority, all, &[&key, &header], "{}").await.json();
        let found = &proxied["eventStreams"][0]["endpoint"]["requestUri"];
        assert_eq!(*found, format!("{prefix}{address}"));
    }

    let mut stream = TcpStream::connect(&authority).await.unwrap();
    open(&mut stream, &format!("GET {address}"), &[], b"").await;
    let first = read_until(&mut stream, "refetchEvaluation").await;
    assert!(first.contains("text/event-stream"), "{first}");
    let id = first.lines().find_map(|line| line.strip_prefix("id: "));
    let known = format!("Last-Event-ID: {}", id.unwrap());
    let mut resumed = TcpStream::connect(&authority).await.unwrap();
    open(&mut resumed, &format!("GET {address}"), &[&known], b"").await;
    let resumed = read_until(&mut resumed, ":\n\n").await;
    assert!(!resumed.contains("refetchEvaluation"), "{resumed}");

    run_all(&secured, &["flag off checkout new-basket --everywhere"]).await;
    read_until(&mut stream, "refetchEvaluation").await;
    let forged = address.replace("flag-events_0", "flag-events_1");
    let refused = send_request(&authority, &format!("GET {forged}"), &[], "").await;
    assert_eq!(refused.status, 401, "{}", refused.body);
    run_all(&secured, &["access grant remove shop 1"]).await;
    // The connection ends, because the permission is missing now.
    read_until(&mut stream, "0\r\n\r\n").await;
    let refused = send_request(&authority, &format!("GET {address}"), &[], "").await;
    assert_eq!(refused.status, 403, "{}", refused.body);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_port_for_flags_needs_no_settings_in_the_client() {
    let folder = tempfile::tempdir().unwrap();
    let (socket, file) = (folder.path().join("flags"), folder.path().join("token"));
    std::fs::write(&file, "not issued yet").unwrap();
    let url = format!("unix://{}", socket.display());
    let (mut secured, token) = start_with(&[
        ("listen-flagd-urls", &url),
        ("flagd-application", "checkout"),
        ("flagd-environment", "prod"),
        ("flagd-token-file", &file.display().to_string()),
    ])
    .await;
    std::fs::write(&file, &token).unwrap();
    secured.member = secured.member.restart().await;

    let channel = Endpoint::from_shared(url).unwrap().connect().await.unwrap();
    let mut client = ClientV2::new(channel.clone());
    let found = client.resolve_boolean(basket()).await.unwrap().into_inner();
    assert_eq!(found.value, Some(false));
    let mut events = client.event_stream(EventStreamRequest {}).await.unwrap();
    let first = events.get_mut().message().await.unwrap().unwrap();
    assert_eq!(first.r#type, "provider_ready");
    follow_definitions(&secured, channel).await;

    let mut stream = UnixStream::connect(&socket).await.unwrap();
    for path in ["", "/flags/checkout"] {
        let request = format!("POST {path}/ofrep/v1/evaluate/flags/colour");
        open(&mut stream, &request, &[], b"{}").await;
        read_until(&mut stream, r#""value":"blue""#).await;
    }
    open(&mut stream, "POST /v3/kv/range", &[], b"{}").await;
    read_until(&mut stream, "404").await;
}

/// Clients that evaluate flags in their own process get all definitions after each change.
async fn follow_definitions(secured: &SecuredMember, channel: Channel) {
    let mut client = FlagSyncServiceClient::new(channel);
    let request = SyncFlagsRequest::default();
    let mut messages = client.sync_flags(request).await.unwrap().into_inner();
    let mut next = async || {
        let message = within_timeout(messages.message()).await.unwrap().unwrap();
        let definitions = serde_json::from_str::<Value>(&message.flag_configuration).unwrap();
        let flags = definitions["flags"].as_object().unwrap().clone();
        flags.into_iter().collect::<BTreeMap<_, _>>()
    };
    let before = next().await;
    assert_eq!(before["colour"]["defaultVariant"], json!("red"));
    let valid = r#"config set checkout/flags /flags/colour/default "blue""#;
    run_all(secured, &[valid]).await;
    let after = next().await;
    assert_eq!(after["colour"]["defaultVariant"], json!("blue"));
    assert_eq!(after["new-basket"], before["new-basket"]);
}
