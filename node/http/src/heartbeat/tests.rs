//! Tests of heartbeats with the bytes that clients receive.

#![allow(clippy::unwrap_used, reason = "tests")]

use std::convert::Infallible;
use std::sync::atomic::AtomicUsize;

use futures::{Stream, StreamExt as _, stream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::*;
use crate::{ByteStream, Respond, serve};

const SECOND: Duration = Duration::from_secs(1);
const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nhost: member\r\n\r\n";
const CHUNK: &str = "4\r\nbeat\r\n";

/// A connection with room for so many bytes, whose responses have a heartbeat each second.
fn connect<S>(room: usize, events: impl Fn() -> S + Send + Sync + 'static) -> DuplexStream
where
    S: Stream<Item = &'static str> + Send + 'static,
{
    let (client, server) = tokio::io::duplex(room);
    let respond = Respond::new(move |_| {
        let mut response = Response::new(Body::from_stream(events().map(Ok::<_, Infallible>)));
        response.extensions_mut().insert(Heartbeat { text: "beat".into(), interval: SECOND });
        std::future::ready(response)
    });
    tokio::spawn(serve(ByteStream::new(server), 1, respond, CancellationToken::new()));
    client
}

/// Reads up to the end of a text, with a pause after each byte.
async fn read_until(client: &mut DuplexStream, end: &str, pause: Duration) -> String {
    let mut text = String::new();
    while !text.ends_with(end) {
        text.push(timeout(SECOND * 2, client.read_u8()).await.unwrap().unwrap().into());
        sleep(pause).await;
    }
    text
}

#[tokio::test(start_paused = true)]
async fn heartbeats_do_not_wake_their_response() {
    static POLLS: AtomicUsize = AtomicUsize::new(0);
    let mut client = connect(1 << 10, || {
        stream::poll_fn(|_| {
            POLLS.fetch_add(1, Ordering::SeqCst);
            Poll::Pending
        })
    });
    client.write_all(REQUEST).await.unwrap();
    read_until(&mut client, CHUNK, Duration::ZERO).await;
    let (began, polls) = (Instant::now(), POLLS.load(Ordering::SeqCst));
    for _ in 0..10 {
        assert_eq!(read_until(&mut client, CHUNK, Duration::ZERO).await, CHUNK);
    }
    assert_eq!((began.elapsed().as_secs(), POLLS.load(Ordering::SeqCst)), (10, polls));
}

#[tokio::test(start_paused = true)]
async fn a_slow_client_gets_whole_chunks_and_nothing_after_the_last() {
    for (room, pause_ms) in [(1, 70), (4, 300), (13, 170), (1 << 10, 0)] {
        let mut client = connect(room, || {
            stream::iter([3_000, 0, 40_000, 1_100, 20_000]).then(|ms| async move {
                sleep(Duration::from_millis(ms)).await;
                "an event"
            })
        });
        // The second response finds a timer that has stopped.
        for _ in 0..2 {
            client.write_all(REQUEST).await.unwrap();
            let text = read_until(&mut client, "\r\n0\r\n\r\n", Duration::from_millis(pause_ms));
            let text = text.await;
            let (head, body) = text.split_once("\r\n\r\n").unwrap();
            assert!(head.starts_with("HTTP/1.1 200") && !head.contains("beat"), "{head}");
            let between: Vec<_> = body.split("8\r\nan event\r\n").collect();
            assert!(between.len() == 6 && body.contains(CHUNK), "{body:?}");
            let rest: String = between.iter().map(|part| part.replace(CHUNK, "")).collect();
            assert_eq!(rest, "0\r\n\r\n");
            assert!(timeout(SECOND * 5, client.read_u8()).await.is_err());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn other_versions_of_http_get_heartbeats_in_their_own_framing() {
    // Settings, then GET http /.
    const HTTP2: &[u8] =
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0\0\0\x03\x01\x05\0\0\0\x01\x82\x86\x84";
    for (request, frame) in
        [(HTTP2, "\0\0\x04\0\0\0\0\0\x01beat"), (b"GET / HTTP/1.0\r\n\r\n", "beat")]
    {
        let mut client = connect(1 << 10, stream::pending);
        client.write_all(request).await.unwrap();
        read_until(&mut client, "beat", Duration::ZERO).await;
        assert_eq!(read_until(&mut client, "beat", Duration::ZERO).await, frame);
    }
}

/// The frame that opens a gRPC call.
fn grpc_call(stream: u8, has_heartbeats: bool) -> Vec<u8> {
    // POST http /, and literal headers.
    let mut block = b"\x83\x86\x84\0\x0ccontent-type\x10application/grpc".to_vec();
    if has_heartbeats {
        block.extend(b"\0\x15meridian-heartbeat-ms\x041000");
    }
    [&[0, 0, block.len() as u8, 1, 5, 0, 0, 0, stream][..], &block].concat()
}

#[tokio::test(start_paused = true)]
async fn a_connection_with_grpc_gets_one_empty_message_in_each_interval_if_it_asks() {
    for (asks, expected) in [([false, false], 0), ([true, false], 10), ([true, true], 10)] {
        let (mut client, server) = tokio::io::duplex(1 << 16);
        let polls = Arc::new(AtomicUsize::new(0));
        let counter = Arc::clone(&polls);
        let respond = Respond::new(move |_| {
            let counter = Arc::clone(&counter);
            let events = stream::poll_fn(move |_| {
                counter.fetch_add(1, Ordering::SeqCst);
                Poll::<Option<Result<Bytes, Infallible>>>::Pending
            });
            std::future::ready(Response::new(Body::from_stream(events)))
        });
        tokio::spawn(serve(ByteStream::new(server), 2, respond, CancellationToken::new()));
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0".to_vec();
        let sent = [preface, grpc_call(1, asks[0]), grpc_call(3, asks[1])].concat();
        client.write_all(&sent).await.unwrap();

        sleep(SECOND * 10 + SECOND / 2).await;
        let mut received = vec![];
        client.read_buf(&mut received).await.unwrap();
        while timeout(Duration::ZERO, client.read_buf(&mut received)).await.is_ok() {}
        let is_heartbeat =
            |frame: &&[u8]| matches!(frame, [0, 0, 5, 0, 0, 0, 0, 0, 1 | 3, 0, 0, 0, 0, 0]);
        assert_eq!(received.windows(14).filter(is_heartbeat).count(), expected, "{asks:?}");
        assert!(polls.load(Ordering::SeqCst) < 10, "heartbeats poll the body");
    }
}
