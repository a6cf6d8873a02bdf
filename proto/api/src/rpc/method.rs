//! Methods as values, such as [`alert_methods::LIST`](crate::v1::alert_methods::LIST).
//!
//! A method encodes its request and decodes its response. Between these steps, the calls of all
//! methods have the same types, so the code that sends and repeats them is compiled once.

use std::marker::PhantomData;

use bytes::Bytes;
use prost::Message;
use tonic::{Request, Response, Status};

use super::client::Client;
use super::{Channel, Outgoing, decode};

/// A method that takes one `Q` and returns one `A`.
pub struct Unary<Q, A> {
    path: &'static str,
    messages: PhantomData<fn(Q) -> A>,
}

/// The request of any method.
#[derive(Clone)]
pub struct EncodedRequest {
    path: &'static str,
    message: Outgoing,
}

/// A response of Meridian's own API with the field `revision`.
pub trait HasRevision {
    fn revision(&self) -> i64;
}

include!(concat!(env!("GENERATED"), "/revisions.rs"));

impl<Q: Message, A: Message + Default> Unary<Q, A> {
    pub(crate) const fn new(path: &'static str) -> Self {
        Self { path, messages: PhantomData }
    }

    pub fn encode(&self, request: Q) -> EncodedRequest {
        EncodedRequest { path: self.path, message: Outgoing::new(request) }
    }

    #[expect(clippy::unused_self, reason = "the method determines the type")]
    pub fn decode(&self, response: Bytes) -> Result<A, Status> {
        decode(response)
    }
}

/// Sends a request and returns the encoded response, which may have any size.
pub async fn send(
    channel: Channel,
    request: Request<EncodedRequest>,
) -> Result<Response<Bytes>, Status> {
    let mut client = Client::new(channel).max_decoding_message_size(usize::MAX);
    let path = request.get_ref().path;
    client.send(path, request.map(|request| request.message)).await
}
