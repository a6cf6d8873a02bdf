//! gRPC for a client behind a proxy that forwards with HTTP/1.
//!
//! Such a proxy drops trailers, buffers responses and closes idle ones. On request, a response
//! therefore has heartbeats and its trailers in the body, as frames with the flag [`CONTROL`].

use std::time::Duration;

use axum::body::Body;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, Version};
use http_body_util::BodyExt as _;
use hyper::body::{Bytes, Frame};

use crate::Heartbeat;

const TRAILERS: HeaderName = HeaderName::from_static("meridian-trailers");
const CONTROL: u8 = 0x80;
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(1_500);

pub fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Whether the client needs [`move_trailers`], and understands it.
pub fn loses_trailers<B>(request: &Request<B>) -> bool {
    request.version() < Version::HTTP_2 && request.headers().contains_key(TRAILERS)
}

/// Moves the trailers into the body, and adds heartbeats.
pub fn move_trailers(mut response: Response<Body>) -> Response<Body> {
    let headers = response.headers_mut();
    if !is_grpc(headers) || headers.contains_key("grpc-status") {
        return response;
    }
    headers.remove(CONTENT_LENGTH);
    headers.insert(TRAILERS, HeaderValue::from_static("body"));
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));

    let text = control_frame(&HeaderMap::new());
    response.extensions_mut().insert(Heartbeat { text, interval: HEARTBEAT_INTERVAL });
    response.map(|body| {
        Body::new(body.map_frame(|frame| match frame.into_trailers() {
            Ok(trailers) => Frame::data(control_frame(&trailers)),
            Err(data) => data,
        }))
    })
}

fn control_frame(trailers: &HeaderMap) -> Bytes {
    let lines = trailers
        .iter()
        .flat_map(|(name, value)| [name.as_ref(), &b":"[..], value.as_bytes(), b"\r\n"]);
    let text = lines.collect::<Vec<&[u8]>>().concat();
    [&[CONTROL][..], &(text.len() as u32).to_be_bytes(), &text].concat().into()
}
