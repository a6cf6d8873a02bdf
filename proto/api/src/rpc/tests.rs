//! Tests that a call has the same result however its request is divided into frames.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use std::sync::Arc;

use bytes::Bytes;
use futures::executor::block_on;
use http_body::Frame;
use http_body_util::{BodyExt as _, StreamBody};
use tonic::codegen::{Service as _, http, tokio_stream};
use tonic::{Code, Request, Response, Status};

use prost::Message as _;

use super::server::{Method, Server, Service};
use super::{METHODS, MethodKind, Outgoing};
use crate::etcdserverpb::PutRequest;

const REQUEST_BYTES: usize = 100;
const RESPONSE_BYTES: usize = 150;

/// Answers with the key of the request, and its value twice.
struct Doubler;

impl Service<()> for Doubler {
    const NAME: &'static str = "test.Doubler";

    fn method(_: Arc<()>, _: &str) -> Option<Method> {
        Some(Method::unary(async |request: Request<PutRequest>| {
            let put = request.into_inner();
            if put.key.is_empty() {
                return Err(Status::invalid_argument("no key"));
            }
            let mut response = Response::new(put_of(&put.key, &put.value.repeat(2)));
            response.metadata_mut().insert("answered", "yes".parse().unwrap());
            Ok(response)
        }))
    }
}

fn put_of(key: &[u8], value: &[u8]) -> PutRequest {
    PutRequest { key: key.to_vec().into(), value: value.to_vec().into(), ..PutRequest::default() }
}

fn framed(key: &[u8], value: &[u8]) -> Vec<u8> {
    Outgoing::new(put_of(key, value)).0.to_vec()
}

/// The body of the response to a request with these frames, or the code and the text of its error.
fn call(frames: &[&[u8]]) -> Result<Bytes, (Code, String)> {
    let mut server = Server::<Doubler, ()>::new(())
        .max_decoding_message_size(REQUEST_BYTES)
        .max_encoding_message_size(RESPONSE_BYTES);
    let frame = |data: &&[u8]| Ok::<_, Status>(Frame::data(Bytes::copy_from_slice(data)));
    let frames: Vec<_> = frames.iter().map(frame).collect();
    let request = http::Request::new(StreamBody::new(tokio_stream::iter(frames)));
    let (head, body) = block_on(server.call(request)).unwrap().into_parts();
    assert_eq!(head.headers["content-type"], "application/grpc");
    let body = block_on(body.collect()).unwrap();
    let status = Status::from_header_map(body.trailers().unwrap_or(&head.headers)).unwrap();
    if status.code() != Code::Ok {
        return Err((status.code(), status.message().to_owned()));
    }
    assert_eq!(head.headers["answered"], "yes");
    Ok(body.to_bytes())
}

#[test]
fn the_frames_of_a_request_do_not_change_its_result() {
    let with_first_byte = |byte| [&[byte], &framed(b"k", b"v")[1..]].concat();
    let cases = [
        (framed(b"k", b"v"), Ok(framed(b"k", b"vv"))),
        (framed(b"k", &[7; 72]), Ok(framed(b"k", &[7; 144]))),
        // A second message must not be dropped silently.
        ([framed(b"k", b"v"), framed(b"l", b"w")].concat(), Err(Code::Internal)),
        (framed(b"", b""), Err(Code::InvalidArgument)),
        (framed(b"k", &[7; 73]), Err(Code::OutOfRange)),
        (framed(&[7; REQUEST_BYTES], b""), Err(Code::OutOfRange)),
        (framed(b"k", b"v")[..7].to_vec(), Err(Code::Internal)),
        (vec![0, 0, 0, 0, 1, 0xff], Err(Code::Internal)),
        (with_first_byte(1), Err(Code::Internal)),
        (with_first_byte(2), Err(Code::Internal)),
        (vec![], Err(Code::Internal)),
    ];
    for (request, expected) in cases {
        let whole = call(&[&request]);
        let result = whole.clone().map(Vec::from).map_err(|(code, _)| code);
        assert_eq!(result, expected, "{request:?}");
        for at in 0..=request.len() {
            let (first, second) = request.split_at(at);
            assert_eq!(call(&[first, second]), whole, "{request:?} at {at}");
            assert_eq!(call(&[first, &[], second, &[]]), whole, "{request:?} at {at}");
        }
    }
    assert_eq!(call(&[]).unwrap_err().0, Code::Internal);
}

#[test]
fn the_list_of_methods_has_those_of_all_packages() {
    let kind = |service, name| {
        let mut methods = METHODS.iter();
        methods.find(|method| method.service == service && method.name == name).unwrap().kind
    };
    assert_eq!(kind("etcdserverpb.KV", "Put"), MethodKind::Unary);
    assert_eq!(kind("etcdserverpb.Watch", "Watch"), MethodKind::BidirectionalStream);
    assert_eq!(kind("meridian.v1.ConfigService", "Watch"), MethodKind::ServerStream);
    let files = prost_types::FileDescriptorSet::decode(crate::DESCRIPTORS).unwrap().file;
    let services = files.iter().flat_map(|file| &file.service);
    assert_eq!(METHODS.len(), services.map(|service| service.method.len()).sum::<usize>());
}
