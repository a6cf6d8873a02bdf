//! The bytes with which an agent follows documents, without an HTTP library: 100,000 of its connections would not fit beside the members.
//!
//! ```text
//!   gRPC, as `meridian agent`     preface SETTINGS WINDOW_UPDATE HEADERS DATA   <-- SETTINGS HEADERS DATA DATA ..
//!   events, as other programs     POST /v1/config/watch                        <-- 200, chunks
//!   watch, as etcd's Go client    as gRPC, and a PING after each event
//! ```

use std::time::Duration;

use meridian_proto::api::v1::{ConfigTarget, FollowedDocument, WatchDocumentsRequest};
use meridian_proto::etcdserverpb::watch_request::RequestUnion;
use meridian_proto::etcdserverpb::{WatchCreateRequest, WatchRequest};
use prost::Message as _;

use crate::frames::put_header_text;

/// The document that all streams follow.
pub const APPLICATION: &str = "shop";
pub const DOCUMENT: &str = "limits";
pub const ENVIRONMENT: &str = "prod";
/// The key that watches follow instead.
pub const KEY: &str = "shop/limits";

/// The protocol of a stream.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// gRPC over HTTP/2.
    Grpc,
    /// Server-sent events over HTTP/1.1.
    Events,
    /// A watch of etcd's API.
    Watch,
}

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING_TYPE: u8 = 6;
const GO_AWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const FRAME_HEAD: usize = 9;

/// The answer to the settings of the member.
pub const SETTINGS_ACK: [u8; FRAME_HEAD] = [0, 0, 0, SETTINGS, ACK, 0, 0, 0, 0];
/// Keeps a connection alive.
pub const PING: [u8; FRAME_HEAD + 8] = [0, 0, 8, PING_TYPE, 0, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];

impl Protocol {
    /// The silence after which a client sends a ping. Ten seconds are the minimum of etcd's client.
    pub fn ping_interval(self) -> Option<Duration> {
        match self {
            Self::Grpc => Some(Duration::from_secs(3)),
            Self::Watch => Some(Duration::from_secs(10)),
            Self::Events => None,
        }
    }

    /// Everything that a client sends to follow the document.
    pub fn request(self, authority: &str, token: Option<&str>) -> Vec<u8> {
        match self {
            Self::Grpc => grpc_request(
                authority,
                token,
                "/meridian.v1.ConfigService/WatchDocuments",
                &documents_request(),
                END_STREAM,
            ),
            Self::Watch => {
                grpc_request(authority, token, "/etcdserverpb.Watch/Watch", &watch_request(), 0)
            }
            Self::Events => {
                let body = format!(
                    r#"{{"target":{{"environment":"{ENVIRONMENT}"}},"documents":[{{"application":"{APPLICATION}","document":"{DOCUMENT}"}}]}}"#
                );
                let length = body.len();
                let login = token
                    .map(|token| format!("Authorization: Bearer {token}\r\n"))
                    .unwrap_or_default();
                format!(
                    "POST /v1/config/watch HTTP/1.1\r\nHost: {authority}\r\nAccept: text/event-stream\r\n\
                     {login}Meridian-Heartbeat-Ms: 1000\r\nGrpc-Metadata-Hasleader: true\r\n\
                     Content-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
                )
                .into()
            }
        }
    }
}

/// Begins in the past, because a stream counts as open when it has a value.
fn watch_request() -> Vec<u8> {
    let create = WatchCreateRequest { key: KEY.into(), start_revision: 1, ..Default::default() };
    WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) }.encode_to_vec()
}

fn documents_request() -> Vec<u8> {
    let target = ConfigTarget { environment: ENVIRONMENT.into(), ..ConfigTarget::default() };
    let followed = FollowedDocument {
        application: APPLICATION.into(),
        document: DOCUMENT.into(),
        ..FollowedDocument::default()
    };
    WatchDocumentsRequest { target: Some(target), documents: vec![followed] }.encode_to_vec()
}

fn grpc_request(
    authority: &str,
    token: Option<&str>,
    path: &str,
    request: &[u8],
    data_flags: u8,
) -> Vec<u8> {
    let mut message = vec![0];
    message.extend((request.len() as u32).to_be_bytes());
    message.extend(request);

    let mut block = vec![];
    let headers = [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", path),
        (":authority", authority),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
        ("hasleader", "true"),
        ("user-agent", "meridian/0.1.0 meridian-client/0.1.0 tonic/0.14"),
    ];
    // Only Meridian's client asks for heartbeats, and its request is the only one with an end.
    let heartbeats = (data_flags == END_STREAM).then_some(("meridian-heartbeat-ms", "2750"));
    let token = token.map(|token| ("token", token));
    for (name, value) in headers.into_iter().chain(heartbeats).chain(token) {
        // A literal without indexing (RFC 7541, section 6.2.2).
        block.push(0);
        for text in [name, value] {
            put_header_text(&mut block, text);
        }
    }
    let mut sent = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    // The windows of the Rust client.
    let stream_window = (1_u32 << 20).to_be_bytes();
    add_frame(&mut sent, SETTINGS, 0, 0, &[&[0, 4], &stream_window[..]].concat());
    add_frame(&mut sent, WINDOW_UPDATE, 0, 0, &((8_u32 << 20) - 65_535).to_be_bytes());
    add_frame(&mut sent, HEADERS, END_HEADERS, 1, &block);
    add_frame(&mut sent, DATA, data_flags, 1, &message);
    sent
}

fn add_frame(sent: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    let [_, length @ ..] = (payload.len() as u32).to_be_bytes();
    sent.extend(length);
    sent.extend([kind, flags]);
    sent.extend(stream.to_be_bytes());
    sent.extend(payload);
}

/// Follows the frames of a connection, to notice the end of its stream.
#[derive(Default)]
pub struct Frames {
    head: [u8; FRAME_HEAD],
    /// The number of bytes in `head`.
    filled: usize,
    /// The rest of the payload.
    left: usize,
}

impl Frames {
    /// Whether the stream has ended with these bytes.
    pub fn end_with(&mut self, mut received: &[u8]) -> bool {
        loop {
            let skipped = self.left.min(received.len());
            self.left -= skipped;
            received = received.get(skipped..).unwrap_or_default();
            let Some((first, rest)) = received.split_first() else {
                return false;
            };
            received = rest;
            if let Some(place) = self.head.get_mut(self.filled) {
                *place = *first;
            }
            self.filled += 1;
            if self.filled < FRAME_HEAD {
                continue;
            }
            self.filled = 0;
            let [a, b, c, kind, flags, ..] = self.head;
            self.left = u32::from_be_bytes([0, a, b, c]) as usize;
            let is_last = matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0;
            if is_last || matches!(kind, RESET | GO_AWAY) {
                return true;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_stream_is_noticed_wherever_the_bytes_are_cut() {
        let mut sent = vec![];
        add_frame(&mut sent, SETTINGS, 0, 0, &[0; 6]);
        add_frame(&mut sent, HEADERS, END_HEADERS, 1, b"head");
        add_frame(&mut sent, DATA, 0, 1, &[1; 300]);
        for size in [1, 7, 9, 1000] {
            let mut frames = Frames::default();
            assert!(sent.chunks(size).all(|part| !frames.end_with(part)));
            let mut last = vec![];
            add_frame(&mut last, HEADERS, END_HEADERS | END_STREAM, 1, b"trailers");
            assert!(last.chunks(size).any(|part| frames.end_with(part)));
        }
    }
}
