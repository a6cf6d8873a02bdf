//! Many connections, a low limit of open files, and slow watchers.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::StreamExt as _;
use meridian_proto::etcdserverpb as pb;
use meridian_proto::etcdserverpb::watch_client::WatchClient;
use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Semaphore;
use tonic::transport::{Channel, Endpoint};

use crate::cluster::members::{Cluster, TIMEOUT, get, put};

/// Connections that are opened concurrently: fewer than the backlog of a listening socket.
const AT_ONCE: usize = 200;
/// Files that this process needs in addition to the connections.
const FILES: usize = 500;

/// The result of a connection.
#[derive(Debug, PartialEq, Eq)]
enum ConnectionResult {
    Answered,
    Closed,
}

/// The number of connections that this process can open, at most `max`.
fn connection_count(max: usize) -> usize {
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    let _ = setrlimit(Resource::Nofile, limit);
    let files = limit.maximum.map_or(usize::MAX, |files| files as usize);
    max.min(files.saturating_sub(FILES))
}

/// Requests the version over a new connection, and keeps the connection open.
async fn open_connection(endpoint: &str) -> (ConnectionResult, Option<TcpStream>) {
    let response = async {
        let mut stream = TcpStream::connect(endpoint).await.ok()?;
        let request = b"GET /version HTTP/1.1\r\nHost: h\r\n\r\n";
        stream.write_all(request).await.ok()?;
        let mut first = [0; 12];
        stream.read_exact(&mut first).await.ok()?;
        assert_eq!(&first, b"HTTP/1.1 200");
        Some(stream)
    };
    let response = tokio::time::timeout(TIMEOUT, response).await;
    match response.expect("a connection gets a response or is closed") {
        Some(stream) => (ConnectionResult::Answered, Some(stream)),
        None => (ConnectionResult::Closed, None),
    }
}

/// Opens `count` connections and returns those that got a response.
async fn open_connections(endpoint: &str, count: usize) -> Vec<TcpStream> {
    let permits = Arc::new(Semaphore::new(AT_ONCE));
    let visits = (0..count).map(|_| {
        let (permits, endpoint) = (Arc::clone(&permits), endpoint.to_owned());
        tokio::spawn(async move {
            let _permit = permits.acquire_owned().await.unwrap();
            open_connection(&endpoint).await
        })
    });
    let mut open = vec![];
    for visit in visits.collect::<Vec<_>>() {
        let (received, stream) = visit.await.unwrap();
        assert_eq!(received == ConnectionResult::Answered, stream.is_some());
        open.extend(stream);
    }
    open
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_connections_are_answered_and_kept() {
    are_answered_and_kept(1_000).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "takes half a minute; .ci/release runs it"]
async fn ten_thousand_connections_are_answered_and_kept() {
    are_answered_and_kept(10_000).await;
}

async fn are_answered_and_kept(connections: usize) {
    let cluster = Cluster::start(1, &[]).await;
    let mut before = cluster.kv(0).await;
    let count = connection_count(connections);
    let mut open = open_connections(&cluster.members[0].endpoint, count).await;
    assert_eq!(open.len(), count, "connections were rejected below the limit");
    before.put(put("k", "v")).await.unwrap();
    let mut late = cluster.kv(0).await;
    assert_eq!(late.range(get("k")).await.unwrap().get_ref().count, 1);
    // The connections still work.
    for stream in open.iter_mut().step_by(97) {
        let request = b"GET /version HTTP/1.1\r\nHost: h\r\n\r\n";
        stream.write_all(request).await.unwrap();
        let mut some = [0; 64];
        assert!(stream.read(&mut some).await.unwrap() > 0);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_at_its_file_limit_rejects_connections_and_can_still_write() {
    let mut cluster = Cluster::prepare(1);
    cluster.members[0].limit("-n 400");
    let initial = cluster.initial_cluster();
    cluster.run(0, &["--initial-cluster", &initial]);
    assert!(cluster.ready(0).await);
    let mut kv = cluster.kv(0).await;
    let open = open_connections(&cluster.members[0].endpoint, 1000).await;
    assert!(!open.is_empty() && open.len() < 400, "{}", open.len());
    // Enough data for several log segments, so that new files are opened while the connections exist.
    for n in 0..10 {
        kv.put(put(&format!("k{}", n % 3), vec![n; 1 << 20])).await.unwrap();
    }
    drop(open);
    assert!(cluster.ready(0).await, "no connection is accepted after others were closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_watcher_does_not_delay_others_and_receives_all_events() {
    const PUTS: u8 = 40;
    const BYTES: usize = 1 << 20;
    let cluster = Cluster::start(1, &[]).await;
    // The stream window has HTTP/2's default size, so unread data stays on the member.
    let url = cluster.members[0].client.clone();
    let endpoint = Endpoint::from_shared(url).unwrap();
    let endpoint = endpoint.initial_stream_window_size(65_535);
    let mut reading = watch(cluster.connect(0).await.unwrap()).await;
    let mut kv = cluster.kv(0).await;
    // Compares the memory growth by the same writes without and with a watcher that does not read.
    let before = resident(&cluster);
    for n in 0..PUTS {
        kv.put(put("k", vec![n; BYTES])).await.unwrap();
        assert_eq!(next(&mut reading).await, (n, BYTES));
    }
    let between = resident(&cluster);
    let mut slow = watch(endpoint.connect().await.unwrap()).await;
    for n in 0..PUTS {
        kv.put(put("k", vec![n; BYTES])).await.unwrap();
        assert_eq!(next(&mut reading).await, (n, BYTES));
    }
    let (growth_without, growth_with) =
        (between.saturating_sub(before), resident(&cluster).saturating_sub(between));
    assert!(
        growth_with < growth_without + u64::from(PUTS) * 2 / 3 * BYTES as u64,
        "the member grew by {growth_with} bytes, and by {growth_without} without the slow watcher"
    );
    for n in 0..PUTS {
        assert_eq!(next(&mut slow).await, (n, BYTES));
    }
}

/// Creates a watch on the key `k`.
async fn watch(channel: Channel) -> Events {
    let create = pb::WatchCreateRequest { key: "k".into(), ..Default::default() };
    let create = pb::watch_request::RequestUnion::CreateRequest(create);
    let create = pb::WatchRequest { request_union: Some(create) };
    // The stream of requests stays open.
    let requests = futures::stream::iter([create]).chain(futures::stream::pending());
    let client = WatchClient::new(channel);
    let mut client = client.max_decoding_message_size(512 << 20);
    let mut stream = client.watch(requests).await.unwrap().into_inner();
    assert!(stream.message().await.unwrap().unwrap().created);
    Events { stream, received: VecDeque::new() }
}

/// The events of a watch.
struct Events {
    stream: tonic::Streaming<pb::WatchResponse>,
    received: VecDeque<meridian_proto::mvccpb::Event>,
}

/// The first byte and the length of the next value.
async fn next(events: &mut Events) -> (u8, usize) {
    loop {
        if let Some(event) = events.received.pop_front() {
            let value = event.kv.unwrap().value;
            return (value[0], value.len());
        }
        let message = tokio::time::timeout(TIMEOUT, events.stream.message());
        let response = message.await.expect("in time").unwrap().unwrap();
        events.received.extend(response.events);
    }
}

/// The resident memory of a member, in bytes.
fn resident(cluster: &Cluster) -> u64 {
    let statm = std::fs::read_to_string(format!("/proc/{}/statm", cluster.process(0))).unwrap();
    let pages: u64 = statm.split(' ').nth(1).unwrap().parse().unwrap();
    pages * rustix::param::page_size() as u64
}
