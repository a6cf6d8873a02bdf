//! Decodes the requests of a watch stream from the request body.
//!
//! ```text
//!   +---+-----------+----------------+
//!   | 0 | len (u32) | WatchRequest   |  repeated; with 1 instead of 0 the message is compressed with gzip
//!   +---+-----------+----------------+
//! ```
//!
//! There is no buffer between messages. A message that arrives in pieces is buffered, up to the maximum size.

use std::io::Read;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, Bytes, BytesMut};
use flate2::read::GzDecoder;
use http_body::Body as _;
use meridian_member::status::{EtcdError, RequestError};
use meridian_store_proto::etcdserverpb::WatchRequest;
use prost::Message;
use tonic::body::Body;

/// Size of flag and length.
const PREFIX: usize = 5;

/// Maximum initial capacity for a message of which only the length is known.
const PARTIAL_BYTES_MAX: usize = 16 << 10;

/// The requests of the client, in order.
pub struct Requests {
    /// `None` after the client has closed its side.
    body: Option<Body>,
    /// Received data. Messages in it are not copied.
    received: Bytes,
    /// The beginning of a message that arrives in several frames.
    partial: BytesMut,
    bytes_max: usize,
}

impl Requests {
    /// Reads requests of at most `bytes_max` bytes from a body.
    pub fn new(body: Body, bytes_max: usize) -> Self {
        Self { body: Some(body), received: Bytes::new(), partial: BytesMut::new(), bytes_max }
    }

    /// Returns the next request, or `None` when the client has closed its side. As in etcd its watches then continue.
    pub fn poll(
        &mut self,
        cx: &mut Context<'_>,
    ) -> Poll<Result<Option<WatchRequest>, RequestError>> {
        loop {
            if let Some(message) = self.next_message()? {
                let request = WatchRequest::decode(message)
                    .map_err(|error| EtcdError::MalformedMessage { what: error.to_string() })?;
                return Poll::Ready(Ok(Some(request)));
            }
            let Some(body) = &mut self.body else {
                return Poll::Ready(Ok(None));
            };
            match ready!(Pin::new(body).poll_frame(cx)) {
                Some(Ok(frame)) => {
                    if let Ok(data) = frame.into_data() {
                        self.add(data);
                    }
                }
                // The client is gone, and the response body will be dropped soon.
                Some(Err(_)) => return Poll::Ready(Err(EtcdError::WatchCanceled.into())),
                None => self.body = None,
            }
        }
    }

    fn add(&mut self, data: Bytes) {
        if self.partial.is_empty() {
            self.received = data;
        } else {
            self.partial.extend_from_slice(&data);
        }
    }

    /// Returns the next complete message, or buffers an incomplete one.
    fn next_message(&mut self) -> Result<Option<Bytes>, RequestError> {
        if !self.partial.is_empty() {
            let Some(len) = self.length(&self.partial)? else {
                return Ok(None);
            };
            if self.partial.len() < PREFIX + len {
                return Ok(None);
            }
            // The message and all data after it.
            self.received = std::mem::take(&mut self.partial).freeze();
        }
        let Some(len) = self.length(&self.received)? else {
            self.buffer_partial(PREFIX);
            return Ok(None);
        };
        if self.received.len() < PREFIX + len {
            self.buffer_partial(PREFIX + len);
            return Ok(None);
        }
        let is_compressed = self.received.first() == Some(&1);
        self.received.advance(PREFIX);
        let message = self.received.split_to(len);
        if self.received.is_empty() {
            self.received = Bytes::new();
        }
        if is_compressed {
            return self.decompress(&message).map(Some);
        }
        Ok(Some(message))
    }

    /// Decompresses a message. Fails if the result exceeds the maximum size.
    fn decompress(&self, message: &[u8]) -> Result<Bytes, RequestError> {
        let mut inside = vec![];
        let mut bounded = GzDecoder::new(message).take(self.bytes_max as u64 + 1);
        bounded
            .read_to_end(&mut inside)
            .map_err(|error| EtcdError::MalformedMessage { what: error.to_string() })?;
        if inside.len() > self.bytes_max {
            let limit = self.bytes_max as u64;
            return Err(EtcdError::CompressedMessageTooLarge { limit }.into());
        }
        Ok(inside.into())
    }

    /// Copies the received data, which is the beginning of a message of `expected` bytes.
    fn buffer_partial(&mut self, expected: usize) {
        let received = std::mem::take(&mut self.received);
        if !received.is_empty() {
            self.partial.reserve(expected.min(PARTIAL_BYTES_MAX));
            self.partial.extend_from_slice(&received);
        }
    }

    /// The length of the message at the start of `bytes`, if its prefix is complete.
    fn length(&self, bytes: &[u8]) -> Result<Option<usize>, RequestError> {
        let Some((&[_, a, b, c, d], _)) = bytes.split_first_chunk::<PREFIX>() else {
            return Ok(None);
        };
        let len = u32::from_be_bytes([a, b, c, d]) as usize;
        if len > self.bytes_max {
            let (bytes, limit) = (len as u64, self.bytes_max as u64);
            return Err(EtcdError::MessageTooLarge { bytes, limit }.into());
        }
        Ok(Some(len))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::panic, reason = "tests")]

    use std::convert::Infallible;
    use std::task::Waker;

    use flate2::Compression;
    use flate2::read::GzEncoder;
    use http_body::Frame;
    use http_body_util::StreamBody;
    use meridian_store_proto::etcdserverpb::WatchCancelRequest;
    use meridian_store_proto::etcdserverpb::watch_request::RequestUnion;

    use super::*;

    fn message(id: i64) -> Vec<u8> {
        let union = RequestUnion::CancelRequest(WatchCancelRequest { watch_id: id });
        let body = WatchRequest { request_union: Some(union) }.encode_to_vec();
        let mut message = vec![0];
        message.extend_from_slice(&(body.len() as u32).to_be_bytes());
        message.extend_from_slice(&body);
        message
    }

    fn requests(pieces: Vec<Vec<u8>>, bytes_max: usize) -> Requests {
        let frames =
            pieces.into_iter().map(|piece| Ok::<_, Infallible>(Frame::data(Bytes::from(piece))));
        Requests::new(Body::new(StreamBody::new(tokio_stream::iter(frames))), bytes_max)
    }

    fn ids(mut requests: Requests) -> Vec<i64> {
        let mut cx = Context::from_waker(Waker::noop());
        let mut ids = vec![];
        loop {
            // The body may be pending for cooperative scheduling; it wakes immediately.
            let Poll::Ready(request) = requests.poll(&mut cx) else {
                continue;
            };
            match request.unwrap().map(|request| request.request_union) {
                Some(Some(RequestUnion::CancelRequest(cancel))) => ids.push(cancel.watch_id),
                Some(other) => panic!("{other:?}"),
                None => return ids,
            }
        }
    }

    #[test]
    fn messages_are_split_independently_of_the_chunks() {
        let all: Vec<u8> = (1..6).flat_map(|id| message(id * 1000)).collect();
        for piece in 1..=all.len() {
            let pieces = all.chunks(piece).map(<[u8]>::to_vec).collect();
            assert_eq!(ids(requests(pieces, 100)), [1000, 2000, 3000, 4000, 5000], "by {piece}");
        }
    }

    fn compressed(inside: &[u8]) -> Vec<u8> {
        let mut encoder = GzEncoder::new(inside, Compression::default());
        let mut body = vec![];
        encoder.read_to_end(&mut body).unwrap();
        let mut message = vec![1];
        message.extend_from_slice(&(body.len() as u32).to_be_bytes());
        message.extend_from_slice(&body);
        message
    }

    #[test]
    fn the_limit_of_a_compressed_message_applies_to_its_content() {
        let one = compressed(&message(7)[PREFIX..]);
        assert_eq!(ids(requests(vec![one, message(8)], 100)), [7, 8]);
        // Compressed, a kilobyte of zeroes has less than a hundred bytes.
        let mut requests = requests(vec![compressed(&[0; 1024])], 100);
        let mut cx = Context::from_waker(Waker::noop());
        let Poll::Ready(Err(refusal)) = requests.poll(&mut cx) else { panic!("it is too large") };
        assert_eq!(refusal.code(), "MESSAGE_TOO_LARGE");
    }

    #[test]
    fn large_and_invalid_messages_are_rejected() {
        let mut cx = Context::from_waker(Waker::noop());
        for (bytes, code) in [
            (vec![0, 0, 0, 0, 11], "MESSAGE_TOO_LARGE"),
            (vec![1, 0, 0, 0, 1, 0], "MALFORMED_MESSAGE"),
            (vec![0, 0, 0, 0, 2, 0xff, 0xff], "MALFORMED_MESSAGE"),
        ] {
            let mut requests = requests(vec![bytes], 10);
            let Poll::Ready(Err(refusal)) = requests.poll(&mut cx) else { panic!("{code}") };
            assert_eq!(refusal.code(), code);
        }
    }
}
