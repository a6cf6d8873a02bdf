//! Converts requests of the gateway: headers to gRPC metadata, and JSON to framed messages.
//!
//! ```text
//!   Authorization: T              authorization: T
//!   Grpc-Metadata-Key: v          key: v
//!   Meridian-Key: v               meridian-key: v
//!   Traceparent, Tracestate       the same
//!   Grpc-Timeout: 5S              grpc-timeout: 5S
//!   (every request)               grpcgateway-accept: */*
//! ```
//!
//! No header can become a field that controls the transport itself.

use std::time::Duration;

use axum::body::Body;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use http::{HeaderMap, HeaderName, HeaderValue, header};
use http_body_util::BodyExt;
use meridian_member::context::grpc_timeout;
use meridian_member::status::{EtcdError, RequestError};
use prost_reflect::MessageDescriptor;
use tonic::Status;

use super::json;

/// Maximum size of a JSON object in bytes: the largest message with base64 and names.
pub const fn object_bytes(message_bytes: usize) -> usize {
    2 * message_bytes
}

/// Limits for reading and discarding the rest of a request that is too large: bytes and time.
const DISCARDED_BYTES_MAX: usize = 64 << 20;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(10);

/// Headers that are passed on with their own names, besides those of Meridian.
const FORWARDED: &[&str] = &["authorization", "traceparent", "tracestate"];

/// Headers of the transport, which `Grpc-Metadata-` headers must not set.
const RESERVED: &[&str] = &[
    "connection",
    "content-length",
    "content-type",
    "host",
    "keep-alive",
    "proxy-connection",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// Converts the headers that have a meaning for Meridian. Also returns the timeout of the caller, if any. This is enough for a
/// request that is not passed on to a gRPC service.
pub fn forwarded(headers: &HeaderMap) -> Result<(HeaderMap, Option<Duration>), Status> {
    // Requires no memory for the many requests without such headers.
    let mut metadata = HeaderMap::new();
    let mut timeout = None;
    for (name, value) in headers {
        let text = name.as_str();
        if text == "grpc-timeout" {
            let parsed = grpc_timeout(value.as_bytes()).ok_or_else(|| {
                let shown = String::from_utf8_lossy(value.as_bytes()).into_owned();
                Status::invalid_argument(format!("invalid grpc-timeout: {shown}"))
            })?;
            timeout = Some(parsed);
            metadata.insert(name.clone(), value.clone());
        } else if let Some(key) = text.strip_prefix("grpc-metadata-") {
            let reserved = RESERVED.contains(&key) || key.starts_with("grpc");
            if let (false, Ok(key)) = (reserved, HeaderName::try_from(key)) {
                metadata.append(key, value.clone());
            }
        } else if text.starts_with("meridian-") || FORWARDED.contains(&text) {
            metadata.append(name.clone(), value.clone());
        }
    }
    Ok((metadata, timeout))
}

/// Converts headers to metadata. Also returns the timeout of the caller, if any.
pub fn metadata(headers: &HeaderMap) -> Result<(HeaderMap, Option<Duration>), Status> {
    let (mut metadata, timeout) = forwarded(headers)?;
    // Services detect calls through the gateway by this header.
    metadata.insert("grpcgateway-accept", HeaderValue::from_static("*/*"));
    metadata.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    metadata.insert(header::TE, HeaderValue::from_static("trailers"));
    Ok((metadata, timeout))
}

/// The sequence of JSON objects in a body.
pub struct Objects {
    body: Body,
    of: MessageDescriptor,
    bytes_max: usize,
    buffer: BytesMut,
    scan: Scan,
}

/// The progress of finding the end of the first object in the buffer.
#[derive(Clone, Copy, Debug, Default)]
struct Scan {
    at: usize,
    depth: usize,
    in_text: bool,
    escaped: bool,
}

impl Objects {
    /// Reads the objects of a body as messages of type `of`, with at most `message_bytes` each.
    pub fn new(body: Body, of: MessageDescriptor, message_bytes: usize) -> Self {
        Self {
            body,
            of,
            bytes_max: object_bytes(message_bytes),
            buffer: BytesMut::new(),
            scan: Scan::default(),
        }
    }

    /// Returns the next object as a framed message, or `None` at the end of the body.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        loop {
            if let Some(end) = self.first_object()? {
                let text = self.buffer.split_to(end);
                self.scan = Scan::default();
                return json::read(&self.of, &text)
                    .map(|message| Some(framed(&message)))
                    .map_err(malformed);
            }
            match self.body.frame().await {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data()
                        && let Err(refused) = self.take(data)
                    {
                        self.discard_rest().await;
                        return Err(refused);
                    }
                }
                Some(Err(error)) => return Err(malformed(error.to_string())),
                None if self.buffer.is_empty() => return Ok(None),
                None => return Err(malformed("unexpected end of the JSON".into())),
            }
        }
    }

    fn take(&mut self, data: Bytes) -> Result<(), Status> {
        let bytes = self.buffer.len() + data.len();
        if bytes > self.bytes_max {
            let (bytes, limit) = (bytes as u64, self.bytes_max as u64);
            return Err(RequestError::from(EtcdError::MessageTooLarge { bytes, limit }).into());
        }
        self.buffer.put(data);
        Ok(())
    }

    /// Reads and discards the rest of the body. Most clients read the response only after they have sent everything,
    /// and would otherwise see a closed connection instead of the error.
    async fn discard_rest(&mut self) {
        self.buffer = BytesMut::new();
        let rest = async {
            let mut remaining = DISCARDED_BYTES_MAX;
            while let Some(Ok(frame)) = self.body.frame().await {
                remaining = remaining.saturating_sub(frame.data_ref().map_or(0, Bytes::len));
                if remaining == 0 {
                    break;
                }
            }
        };
        // After the timeout the rest is not read.
        let _ = tokio::time::timeout(DISCARD_TIMEOUT, rest).await;
    }

    /// The end of the first object in the buffer, if it is complete. Drops leading whitespace.
    fn first_object(&mut self) -> Result<Option<usize>, Status> {
        if self.scan.at == 0 {
            let blank = self.buffer.iter().take_while(|byte| byte.is_ascii_whitespace()).count();
            self.buffer.advance(blank);
            match self.buffer.first() {
                None => return Ok(None),
                Some(b'{') => {}
                // The first byte of gzip, which etcd's gateway does not accept either.
                Some(0x1f) => {
                    let reason = "the body is compressed; send it without Content-Encoding";
                    return Err(malformed(reason.into()));
                }
                Some(_) => return Err(malformed("a JSON object is expected".into())),
            }
        }
        let scan = &mut self.scan;
        for (at, byte) in self.buffer.iter().enumerate().skip(scan.at) {
            match byte {
                _ if scan.escaped => scan.escaped = false,
                b'\\' if scan.in_text => scan.escaped = true,
                b'"' => scan.in_text = !scan.in_text,
                b'{' | b'[' if !scan.in_text => scan.depth += 1,
                b'}' | b']' if !scan.in_text => {
                    scan.depth -= 1;
                    if scan.depth == 0 {
                        return Ok(Some(at + 1));
                    }
                }
                _ => {}
            }
        }
        scan.at = self.buffer.len();
        Ok(None)
    }
}

/// The gRPC frame of a message: not compressed, length, bytes.
pub fn framed(message: &[u8]) -> Bytes {
    let mut frame = BytesMut::with_capacity(5 + message.len());
    frame.put_u8(0);
    frame.put_u32(message.len() as u32);
    frame.put_slice(message);
    frame.freeze()
}

fn malformed(what: String) -> Status {
    Status::invalid_argument(what)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::convert::Infallible;

    use meridian_store_proto::etcdserverpb::LeaseKeepAliveRequest;
    use proptest::prelude::*;
    use prost::Message;
    use tonic::Code;

    use super::*;

    fn objects(pieces: Vec<Vec<u8>>) -> Objects {
        let of = meridian_store_proto::descriptors()
            .get_message_by_name("etcdserverpb.LeaseKeepAliveRequest")
            .unwrap();
        let pieces = pieces.into_iter().map(|piece| Ok::<_, Infallible>(Bytes::from(piece)));
        Objects::new(Body::from_stream(futures::stream::iter(pieces)), of, 1 << 20)
    }

    fn all(mut objects: Objects) -> (Vec<i64>, Option<Code>) {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(async {
            let mut ids = vec![];
            loop {
                match objects.next().await {
                    Ok(Some(frame)) => {
                        ids.push(LeaseKeepAliveRequest::decode(frame.slice(5..)).unwrap().id);
                    }
                    Ok(None) => return (ids, None),
                    Err(status) => return (ids, Some(status.code())),
                }
            }
        })
    }

    #[test]
    fn consecutive_objects_are_split_in_any_chunks() {
        let text = br#" {"ID":"1"}{"ID":2,"x":"}\"{"}
            {"ID":3,"y":[{}]} "#;
        assert_eq!(all(objects(vec![text.to_vec()])), (vec![1, 2, 3], None));
        let bytewise = text.iter().map(|byte| vec![*byte]).collect();
        assert_eq!(all(objects(bytewise)), (vec![1, 2, 3], None));
        assert_eq!(all(objects(vec![])), (vec![], None));
    }

    #[test]
    fn invalid_data_is_rejected_after_the_objects_before_it() {
        let bad = Some(Code::InvalidArgument);
        assert_eq!(all(objects(vec![b"{\"ID\":1} nope".to_vec()])), (vec![1], bad));
        assert_eq!(all(objects(vec![b"{\"ID\":1}{\"ID\":".to_vec()])), (vec![1], bad));
        assert_eq!(all(objects(vec![b"]".to_vec()])), (vec![], bad));
    }

    #[test]
    fn the_buffer_of_an_incomplete_object_is_limited() {
        let piece = vec![b' '; 1 << 20];
        let mut pieces = vec![b"{".to_vec()];
        pieces.extend(std::iter::repeat_n(piece, 8));
        assert_eq!(all(objects(pieces)), (vec![], Some(Code::ResourceExhausted)));
    }

    #[test]
    fn http_headers_become_metadata_except_those_of_the_transport() {
        let mut headers = HeaderMap::new();
        for (name, value) in [
            ("authorization", "token"),
            ("grpc-metadata-hasleader", "true"),
            ("grpc-metadata-content-length", "7"),
            ("grpc-metadata-grpc-timeout", "1n"),
            ("grpc-metadata-grpcgateway-accept", "forged"),
            ("meridian-tenant", "acme"),
            ("grpc-timeout", "5S"),
            ("traceparent", "00-1-2-01"),
            ("user-agent", "curl"),
            ("x-other", "1"),
        ] {
            headers.insert(HeaderName::from_static(name), HeaderValue::from_static(value));
        }
        let (metadata, timeout) = metadata(&headers).unwrap();
        let get = |key: &str| metadata.get(key).map(|value| value.to_str().unwrap());
        assert_eq!(timeout, Some(Duration::from_secs(5)));
        assert_eq!(get("authorization"), Some("token"));
        assert_eq!(get("hasleader"), Some("true"));
        assert_eq!(get("meridian-tenant"), Some("acme"));
        assert_eq!(get("traceparent"), Some("00-1-2-01"));
        assert_eq!(get("user-agent"), None);
        assert_eq!(get("grpcgateway-accept"), Some("*/*"));
        assert_eq!(get("content-length"), None);
        assert_eq!(get("grpc-timeout"), Some("5S"));
        assert_eq!(get("x-other"), None);
        assert_eq!(get("content-type"), Some("application/grpc"));
    }

    proptest! {
        #[test]
        fn invalid_data_is_rejected_without_a_panic(pieces in proptest::collection::vec(any::<Vec<u8>>(), 0..4)) {
            all(objects(pieces));
        }

        #[test]
        fn invalid_json_is_rejected_without_a_panic(text in r#"[{}\[\]"\\,:0-9a-z \n]{0,40}"#) {
            all(objects(vec![text.into_bytes()]));
        }
    }
}
