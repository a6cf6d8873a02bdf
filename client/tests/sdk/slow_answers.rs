//! Members that answer late, which is how a client without processor time sees all of them.

use std::convert::Infallible;
use std::time::Duration;

use meridian_client::{Client, Options};
use meridian_proto::etcdserverpb::RangeResponse;
use meridian_proto::mvccpb::KeyValue;
use tokio::net::TcpListener;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::server::Grpc;
use tonic::{Request, Response, Status};
use tonic_prost::ProstCodec;
use tower::service_fn;

const NEVER_MS: u64 = 3_600_000;

/// Starts a member that answers probes and reads after these times. Returns its endpoint.
async fn member(is_current: bool, probe_ms: u64, read_ms: u64) -> String {
    let answer = service_fn(move |request: Request<()>| async move {
        let is_probe = request.metadata().contains_key("meridian-probe");
        tokio::time::sleep(Duration::from_millis(if is_probe { probe_ms } else { read_ms })).await;

        let (value, source) = if is_current { ("new", "member") } else { ("old", "memory") };
        let found = KeyValue { value: value.into(), ..KeyValue::default() };
        let kvs = if is_probe { vec![] } else { vec![found] };
        let mut response = Response::new(RangeResponse { kvs, ..RangeResponse::default() });
        response.metadata_mut().insert("meridian-current", is_current.to_string().parse().unwrap());
        response.metadata_mut().insert("meridian-source", source.parse().unwrap());
        Ok::<_, Status>(response)
    });
    let service = service_fn(move |request: http::Request<tonic::body::Body>| async move {
        let mut grpc = Grpc::new(ProstCodec::<RangeResponse, ()>::default());
        Ok::<_, Infallible>(grpc.unary(answer, request).await)
    });

    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = listener.local_addr().unwrap().to_string();
    let (server, incoming) =
        (tonic::transport::Server::builder(), TcpListenerStream::new(listener));
    tokio::spawn(async move { server.serve_with_incoming(service, incoming).await });
    endpoint
}

#[tokio::test]
async fn old_data_is_used_only_if_no_current_member_answers() {
    let read = async |cut_off_ms, probe_ms, read_ms| {
        let endpoints = [member(false, cut_off_ms, 0).await, member(true, probe_ms, read_ms).await];
        let client = Client::lazy(endpoints, Options::default()).unwrap().allowing_stale();
        client.get("key").await.unwrap().unwrap().value
    };
    let (slow, silent) = tokio::join!(read(900, 2_100, 0), read(0, NEVER_MS, NEVER_MS));
    assert_eq!(slow, "new", "the first probe has timed out");
    assert_eq!(silent, "old");
}

#[tokio::test]
async fn a_timeout_names_the_time_of_the_whole_call() {
    let endpoints = [member(true, 0, NEVER_MS).await, member(true, 0, NEVER_MS).await];
    let (timeout, attempt_timeout) = (Duration::from_millis(1_500), Duration::from_secs(1));
    let client =
        Client::lazy(endpoints, Options { timeout, attempt_timeout, ..Options::default() });
    let error = client.unwrap().get("key").await.unwrap_err();
    assert!(error.message().starts_with("no answer within 1."), "{error}");
}
