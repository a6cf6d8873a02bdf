//! Invalid input on the client port: its sender gets a response or a closed connection, and other clients are not
//! affected.

use std::time::Duration;

use meridian_store_proto::etcdserverpb::RangeRequest;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::test_member::TestMember;

/// Sends bytes and reads the response until the connection is closed, for at most 500 ms.
async fn send(member: &TestMember, bytes: &[u8]) -> Vec<u8> {
    let mut stream = TcpStream::connect(member.authority()).await.unwrap();
    // The member may close the connection before everything is written.
    let _ = stream.write_all(bytes).await;
    let mut answer = vec![];
    let _ = tokio::time::timeout(Duration::from_millis(500), stream.read_to_end(&mut answer)).await;
    answer
}

async fn assert_serves(member: &TestMember) {
    let request = RangeRequest { key: "k".into(), ..RangeRequest::default() };
    member.kv().await.range(request).await.unwrap();
}

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[tokio::test(flavor = "multi_thread")]
async fn invalid_bytes_close_only_their_connection() {
    let member = TestMember::start().await;
    let cases: Vec<Vec<u8>> = vec![
        b"\0\0\0\0\0\0\0\0\0\0".to_vec(),
        b"GET".to_vec(),
        b"GET / HTTP/9.9\r\n\r\n".to_vec(),
        vec![0xff; 100_000],
        [PREFACE, &[0xff; 1000]].concat(),
        // A frame with a length of 16 MiB.
        [PREFACE, b"\xff\xff\xff\x00\x00\x00\x00\x00\x01"].concat(),
        // Headers that never end.
        [b"GET / HTTP/1.1\r\n".to_vec(), b"a: b\r\n".repeat(50_000)].concat(),
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc".to_vec(),
    ];
    for case in cases {
        send(&member, &case).await;
        assert_serves(&member).await;
    }
    member.stop().await;
}

/// An HTTP/2 frame.
fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let head = [&length[1..], &[kind, flags], &stream.to_be_bytes()].concat();
    [&head, payload].concat()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_thousand_reset_streams_do_not_close_the_connection() {
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    let member = TestMember::start().await;
    let mut sent = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
    for stream in (1..2_000).step_by(2) {
        // `POST http /`, followed by a reset.
        sent.extend(frame(HEADERS, 4, stream, &[0x83, 0x86, 0x84]));
        sent.extend(frame(RESET, 0, stream, &8_u32.to_be_bytes()));
    }
    sent.extend(frame(PING, 0, 0, b"are you?"));
    let answer = send(&member, &sent).await;
    let pong = frame(PING, 1, 0, b"are you?");
    assert!(
        answer.windows(pong.len()).any(|bytes| bytes == pong),
        "the connection was closed: {answer:?}"
    );
    assert_serves(&member).await;
    member.stop().await;
}

/// The head of a gRPC call, without compression.
fn call_head(stream: u32, path: &str) -> Vec<u8> {
    let length = u8::try_from(path.len()).unwrap();
    let fields = [&[0x83, 0x86, 0x04, length], path.as_bytes(), b"\x0f\x10\x10application/grpc"];
    frame(1, 4, stream, &fields.concat())
}

/// Reads frames until so many responses have ended. Fails if the member closes the connection.
async fn read_responses(connection: &mut TcpStream, mut count: usize) {
    while count > 0 {
        let mut head = [0; 9];
        connection.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        connection.read_exact(&mut payload).await.unwrap();
        assert_ne!(head[3], 7, "GOAWAY: {}", String::from_utf8_lossy(&payload));
        // Headers that end their stream.
        count -= usize::from(head[3] == 1 && head[4] & 1 == 1);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bodies_of_rejected_calls_and_empty_frames_do_not_close_the_connection() {
    const DATA: u8 = 0;
    const CALLS: usize = 300;
    let member = TestMember::start().await;
    let mut connection = TcpStream::connect(member.authority()).await.unwrap();
    connection.write_all(&[PREFACE, &frame(4, 0, 0, &[])].concat()).await.unwrap();
    let mut streams = (1..).step_by(2);
    for _ in 0..5 {
        let rejected: Vec<u32> = streams.by_ref().take(CALLS).collect();
        let heads = rejected.iter().flat_map(|id| call_head(*id, "/etcdserverpb.KV/Newer"));
        connection.write_all(&heads.collect::<Vec<_>>()).await.unwrap();
        read_responses(&mut connection, CALLS).await;
        let bodies = rejected.iter().flat_map(|id| frame(DATA, 1, *id, &[0; 500]));
        connection.write_all(&bodies.collect::<Vec<_>>()).await.unwrap();
    }
    // Some proxies send an empty frame between the message and the end.
    for id in streams.take(CALLS) {
        let head = call_head(id, "/etcdserverpb.KV/Range");
        let message = frame(DATA, 0, id, b"\0\0\0\0\x03\n\x01a");
        let call = [head, message, frame(DATA, 0, id, &[]), frame(DATA, 1, id, &[])];
        connection.write_all(&call.concat()).await.unwrap();
    }
    read_responses(&mut connection, CALLS).await;
    member.stop().await;
}

#[tokio::test]
async fn grpc_web_and_malformed_or_expired_timeouts_are_rejected() {
    let member = TestMember::start().await;
    let range = async |headers: &str| {
        let request = format!(
            "POST /etcdserverpb.KV/Range HTTP/1.1\r\nHost: test\r\nConnection: close\r\n{headers}\r\nContent-Length: 8\r\n\r\n\
             \0\0\0\0\x03\n\x01a"
        );
        let mut connection = TcpStream::connect(member.authority()).await.unwrap();
        connection.write_all(request.as_bytes()).await.unwrap();
        let mut response = vec![];
        connection.read_to_end(&mut response).await.unwrap();
        String::from_utf8_lossy(&response).into_owned()
    };
    for kind in ["grpc-web", "grpc-web+proto", "grpc-web-text"] {
        let response = range(&format!("Content-Type: application/{kind}")).await;
        assert!(response.starts_with("HTTP/1.1 415"), "{response}");
    }
    for (timeout, code) in [("5s", 3), ("123456789S", 3), ("1n", 4), ("0S", 4)] {
        let headers = format!("Content-Type: application/grpc\r\nGrpc-Timeout: {timeout}");
        let response = range(&headers).await;
        assert!(response.contains(&format!("grpc-status: {code}\r\n")), "{timeout}: {response}");
    }
    let response = range("Content-Type: application/grpc+proto\r\nGrpc-Timeout: 1M").await;
    assert!(response.starts_with("HTTP/1.1 200") && !response.contains("meridian-code"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_messages_are_rejected_with_a_reason() {
    let member = TestMember::start().await;
    let post = |path: &str, body: &[u8]| {
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: h\r\nContent-Type: application/grpc\r\nTE: trailers\r\n\
             Connection: close\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        [head.as_bytes(), body].concat()
    };
    let range = "/etcdserverpb.KV/Range";
    let cases: [(&str, &[u8], &str); 4] = [
        (range, b"\0\0\0\0\x03\xff\xff\xff", "grpc-status: 13"),
        (range, b"\0\xff\xff\xff\xff", "grpc-status: 8"),
        ("/etcdserverpb.KV/Rnage", b"", "unknown%20method%20Rnage"),
        ("/no.Such/Thing", b"", "unknown%20service%20no.Such"),
    ];
    for (path, body, expected) in cases {
        let answer = send(&member, &post(path, body)).await;
        let answer = String::from_utf8_lossy(&answer).into_owned();
        assert!(answer.contains(expected), "{path}: {answer}");
    }
    assert_serves(&member).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_above_the_limit_are_closed_until_others_disconnect() {
    let member = TestMember::with(&[("max-connections", "20")]).await;
    let mut open = vec![];
    for _ in 0..20 {
        open.push(TcpStream::connect(member.authority()).await.unwrap());
    }
    let error = send(&member, b"GET /version HTTP/1.1\r\nHost: h\r\n\r\n").await;
    assert!(error.is_empty());
    open.clear();
    let mut tries = 0;
    while send(&member, b"GET /version HTTP/1.1\r\nHost: h\r\n\r\n").await.is_empty() {
        tries += 1;
        assert!(tries < 100, "no connection is accepted after others were closed");
    }
    member.stop().await;
}
