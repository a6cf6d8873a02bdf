//! What the generated clients have in common.

use std::pin::Pin;

use bytes::Bytes;
use futures::Stream;
use prost::Message;
use tonic::client::Grpc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::{Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

use super::{AnyMessage, Channel, Outgoing, decode};

/// Calls methods by their path.
#[derive(Clone, Debug)]
pub struct Client(Grpc<Channel>);

impl Client {
    /// A client of the member at the other end of a channel.
    pub fn new(channel: impl Into<Channel>) -> Self {
        Self(Grpc::new(channel.into()))
    }

    /// Sets the maximum size of a response, in bytes. The default is 4 MiB.
    #[must_use]
    pub fn max_decoding_message_size(self, limit: usize) -> Self {
        Self(self.0.max_decoding_message_size(limit))
    }

    /// Calls a method that returns one message.
    pub async fn unary<Q, A>(
        &mut self,
        path: &'static str,
        request: Request<Q>,
    ) -> Result<Response<A>, Status>
    where
        Q: Message + 'static,
        A: Message + Default,
    {
        let answer = self.send(path, request.map(Outgoing::new)).await?;
        let (metadata, bytes, extensions) = answer.into_parts();
        Ok(Response::from_parts(metadata, decode(bytes)?, extensions))
    }

    pub(super) fn send(
        &mut self,
        path: &'static str,
        request: Request<Outgoing>,
    ) -> Pin<Box<dyn Future<Output = Result<Response<Bytes>, Status>> + Send + '_>> {
        Box::pin(async move {
            self.ready().await?;
            let path = PathAndQuery::from_static(path);
            self.0.unary(request, path, AnyMessage).await
        })
    }

    /// Calls a method that returns a stream of messages.
    pub async fn server_streaming<Q, A>(
        &mut self,
        path: &'static str,
        request: Request<Q>,
    ) -> Result<Response<Streaming<A>>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.ready().await?;
        let path = PathAndQuery::from_static(path);
        let codec = ProstCodec::<Q, A>::default();
        self.0.server_streaming(request, path, codec).await
    }

    /// Calls a method that takes and returns a stream of messages.
    pub async fn streaming<Q, A>(
        &mut self,
        path: &'static str,
        request: Request<impl Stream<Item = Q> + Send + 'static>,
    ) -> Result<Response<Streaming<A>>, Status>
    where
        Q: Message + 'static,
        A: Message + Default + 'static,
    {
        self.ready().await?;
        let path = PathAndQuery::from_static(path);
        self.0.streaming(request, path, ProstCodec::<Q, A>::default()).await
    }

    async fn ready(&mut self) -> Result<(), Status> {
        let ready = self.0.ready().await;
        ready.map_err(|error| Status::unknown(format!("the connection is not ready: {error}")))
    }
}
