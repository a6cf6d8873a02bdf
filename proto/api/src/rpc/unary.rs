//! Serves a call with one small request and one response without tonic's streams.
//!
//! tonic treats both as streams of messages, with buffers and states for each. For a read of a key, that is more work than the read. Almost
//! every request arrives as one frame with one message that is not compressed. tonic gets all others, so it also reports all errors of
//! the protocol.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use http_body::Frame;
use http_body_util::{BodyExt as _, BodyStream, StreamBody};
use tonic::body::Body;
use tonic::codegen::http::header::{CONTENT_TYPE, HeaderName};
use tonic::codegen::http::{self, HeaderMap, HeaderValue};
use tonic::codegen::tokio_stream::{self, StreamExt as _};
use tonic::metadata::GRPC_CONTENT_TYPE;
use tonic::{Request, Response, Status};

use super::{Outgoing, PREFIX_BYTES};

const GRPC_ENCODING: HeaderName = HeaderName::from_static("grpc-encoding");

/// A request after its first frames.
pub(super) enum Received {
    /// It is complete, with this message.
    Message(Request<Bytes>),
    /// It is unusual. Its body begins with the frames that were read.
    Other(http::Request<Body>),
}

/// Reads a request if it is one frame with one message of at most `bytes_max` bytes.
pub(super) async fn receive(mut request: http::Request<Body>, bytes_max: usize) -> Received {
    if request.headers().contains_key(GRPC_ENCODING) {
        return Received::Other(request);
    }
    let Some(first) = request.body_mut().frame().await else {
        return Received::Other(request.map(|_| Body::empty()));
    };
    let data = first.as_ref().ok().and_then(Frame::data_ref);
    let Some(message) = data.and_then(|data| only_message(data, bytes_max)) else {
        return Received::Other(prepend(vec![first], request));
    };
    // The frame is a part of the buffer of its connection, which a service must not keep in memory.
    let message = Bytes::copy_from_slice(message);
    let mut next = request.body_mut().frame().await;
    // Some clients end a request with an empty frame.
    if matches!(&next, Some(Ok(frame)) if frame.data_ref().is_some_and(Bytes::is_empty)) {
        next = request.body_mut().frame().await;
    }
    match next {
        None => Received::Message(Request::from_http(request.map(|_| message))),
        Some(second) => Received::Other(prepend(vec![first, second], request)),
    }
}

/// The message in a frame, if it is complete, not compressed, not too large and followed by nothing.
fn only_message(frame: &[u8], bytes_max: usize) -> Option<&[u8]> {
    let (&[0, length @ ..], message) = frame.split_first_chunk::<PREFIX_BYTES>()? else {
        return None;
    };
    let is_complete = u32::from_be_bytes(length) as usize == message.len();
    (is_complete && message.len() <= bytes_max).then_some(message)
}

fn prepend(
    frames: Vec<Result<Frame<Bytes>, Status>>,
    request: http::Request<Body>,
) -> http::Request<Body> {
    request.map(|rest| {
        Body::new(StreamBody::new(tokio_stream::iter(frames).chain(BodyStream::new(rest))))
    })
}

/// The response with a message of at most `bytes_max` bytes, or with an error.
pub(super) fn respond(
    answer: Result<Response<Outgoing>, Status>,
    bytes_max: usize,
) -> http::Response<Body> {
    let (metadata, message, extensions) = match answer {
        Ok(response) => response.into_parts(),
        Err(status) => return status.into_http(),
    };
    let bytes = message.encoded().len();
    if bytes > bytes_max.min(u32::MAX as usize) {
        let text = format!(
            "Error, encoded message length too large: found {bytes} bytes, the limit is: {bytes_max} bytes"
        );
        return Status::out_of_range(text).into_http();
    }
    let mut response = http::Response::new(Body::new(OneMessage::Message(message.0)));
    *response.version_mut() = http::Version::HTTP_2;
    *response.extensions_mut() = extensions;
    *response.headers_mut() = metadata.into_headers();
    response.headers_mut().insert(CONTENT_TYPE, GRPC_CONTENT_TYPE);
    response
}

/// The body of a successful response. The variant is its next frame.
enum OneMessage {
    Message(Bytes),
    Status,
    Nothing,
}

impl http_body::Body for OneMessage {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = match std::mem::replace(&mut *self, Self::Nothing) {
            Self::Message(message) => {
                *self = Self::Status;
                Frame::data(message)
            }
            Self::Status => {
                let mut trailers = HeaderMap::with_capacity(1);
                trailers.insert(Status::GRPC_STATUS, HeaderValue::from_static("0"));
                Frame::trailers(trailers)
            }
            Self::Nothing => return Poll::Ready(None),
        };
        Poll::Ready(Some(Ok(frame)))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, Self::Nothing)
    }
}
