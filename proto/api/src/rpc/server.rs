//! What the generated servers have in common.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use prost::Message;
use tonic::body::Body;
use tonic::codec::CompressionEncoding;
use tonic::codegen::tokio_stream::{Stream, StreamExt};
use tonic::codegen::{BoxFuture, StdError, http};
use tonic::server::{Grpc, NamedService, ServerStreamingService, UnaryService};
use tonic::{Request, Response, Status};

use super::unary::{self, Received};
use super::{AnyMessage, Outgoing, decode};

/// A service that `T` implements.
pub trait Service<T>: 'static {
    /// The name of the service with its package.
    const NAME: &'static str;

    /// Finds a method by the path of the request.
    fn method(implementation: Arc<T>, path: &str) -> Option<Method>;
}

/// A method that is ready to be called once.
pub enum Method {
    /// Returns one message.
    Unary(Handler<Outgoing>),
    /// Returns a stream of messages.
    ServerStreaming(Handler<Messages>),
}

type Handler<A> = Box<dyn FnOnce(Request<Bytes>) -> BoxFuture<Response<A>, Status> + Send>;

/// A stream of messages of any type. The compiler could not prove that [`answer`] is `Send` if this was an alias.
pub struct Messages(Pin<Box<dyn Stream<Item = Result<Outgoing, Status>> + Send>>);

impl Stream for Messages {
    type Item = Result<Outgoing, Status>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.0.as_mut().poll_next(context)
    }
}

impl Method {
    /// A method that returns one message.
    pub fn unary<Q, A, F>(call: impl FnOnce(Request<Q>) -> F + Send + 'static) -> Self
    where
        Q: Message + Default + 'static,
        A: Message + 'static,
        F: Future<Output = Result<Response<A>, Status>> + Send + 'static,
    {
        Self::Unary(Box::new(move |request| {
            Box::pin(async move {
                let answer = call(decode_request(request)?).await?;
                Ok(answer.map(Outgoing::new))
            })
        }))
    }

    /// A method that returns a stream of messages.
    pub fn server_streaming<Q, A, S, F>(call: impl FnOnce(Request<Q>) -> F + Send + 'static) -> Self
    where
        Q: Message + Default + 'static,
        A: Message + 'static,
        S: Stream<Item = Result<A, Status>> + Send + 'static,
        F: Future<Output = Result<Response<S>, Status>> + Send + 'static,
    {
        Self::ServerStreaming(Box::new(move |request| {
            Box::pin(async move {
                let answer = call(decode_request(request)?).await?;
                let erase = |message: Result<A, Status>| message.map(Outgoing::new);
                Ok(answer.map(|messages| Messages(Box::pin(messages.map(erase)))))
            })
        }))
    }
}

fn decode_request<Q: Message + Default>(request: Request<Bytes>) -> Result<Request<Q>, Status> {
    let (metadata, extensions, bytes) = request.into_parts();
    Ok(Request::from_parts(metadata, extensions, decode(bytes)?))
}

/// The server of the service `S` that `T` implements.
pub struct Server<S, T> {
    implementation: Arc<T>,
    limits: Limits,
    service: PhantomData<fn() -> S>,
}

/// The requests and responses that a server accepts.
#[derive(Clone, Copy)]
struct Limits {
    compression: Option<CompressionEncoding>,
    request_bytes: usize,
    response_bytes: usize,
}

impl Limits {
    /// Those of tonic.
    const DEFAULT: Self =
        Self { compression: None, request_bytes: 4 << 20, response_bytes: usize::MAX };

    fn tonic(self) -> Grpc<AnyMessage> {
        let grpc = Grpc::new(AnyMessage)
            .max_decoding_message_size(self.request_bytes)
            .max_encoding_message_size(self.response_bytes);
        self.compression.into_iter().fold(grpc, Grpc::accept_compressed)
    }
}

impl<S, T> Server<S, T> {
    /// Serves an implementation.
    pub fn new(implementation: T) -> Self {
        Self::from_arc(Arc::new(implementation))
    }

    /// Serves an implementation that is also used elsewhere.
    pub fn from_arc(implementation: Arc<T>) -> Self {
        Self { implementation, limits: Limits::DEFAULT, service: PhantomData }
    }

    /// Accepts requests with this compression.
    #[must_use]
    pub fn accept_compressed(mut self, encoding: CompressionEncoding) -> Self {
        self.limits.compression = Some(encoding);
        self
    }

    /// Sets the maximum size of a request after decompression, in bytes. The default is 4 MiB.
    #[must_use]
    pub fn max_decoding_message_size(mut self, limit: usize) -> Self {
        self.limits.request_bytes = limit;
        self
    }

    /// Sets the maximum size of a response, in bytes.
    #[must_use]
    pub fn max_encoding_message_size(mut self, limit: usize) -> Self {
        self.limits.response_bytes = limit;
        self
    }
}

impl<S, T> Clone for Server<S, T> {
    fn clone(&self) -> Self {
        Self {
            implementation: Arc::clone(&self.implementation),
            limits: self.limits,
            service: PhantomData,
        }
    }
}

impl<S: Service<T>, T> NamedService for Server<S, T> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<T>, T, B> tonic::codegen::Service<http::Request<B>> for Server<S, T>
where
    B: http_body::Body<Data = Bytes> + Send + 'static,
    B::Error: Into<StdError>,
{
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<B>) -> Self::Future {
        let implementation = Arc::clone(&self.implementation);
        let method = S::method(implementation, request.uri().path());
        answer(method, request.map(Body::new), self.limits)
    }
}

fn answer(
    method: Option<Method>,
    request: http::Request<Body>,
    limits: Limits,
) -> BoxFuture<http::Response<Body>, Infallible> {
    match method {
        None => Box::pin(async { Ok(Status::unimplemented("").into_http()) }),
        Some(Method::Unary(handler)) => Box::pin(async move {
            let answer = match unary::receive(request, limits.request_bytes).await {
                Received::Message(request) => handler(request),
                Received::Other(request) => {
                    // Boxed, because it would make the state of every call larger.
                    let call = async { limits.tonic().unary(Once(Some(handler)), request).await };
                    return Ok(Box::pin(call).await);
                }
            };
            Ok(unary::respond(answer.await, limits.response_bytes))
        }),
        Some(Method::ServerStreaming(handler)) => Box::pin(async move {
            Ok(limits.tonic().server_streaming(Once(Some(handler)), request).await)
        }),
    }
}

/// tonic calls a service by reference, but only once for each request.
struct Once<A>(Option<Handler<A>>);

impl<A: Send + 'static> Once<A> {
    fn start(&mut self, request: Request<Bytes>) -> BoxFuture<Response<A>, Status> {
        match self.0.take() {
            Some(handler) => handler(request),
            None => Box::pin(async { Err(Status::internal("the method was called twice")) }),
        }
    }
}

impl UnaryService<Bytes> for Once<Outgoing> {
    type Response = Outgoing;
    type Future = BoxFuture<Response<Outgoing>, Status>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        self.start(request)
    }
}

impl ServerStreamingService<Bytes> for Once<Messages> {
    type Response = Outgoing;
    type ResponseStream = Messages;
    type Future = BoxFuture<Response<Messages>, Status>;

    fn call(&mut self, request: Request<Bytes>) -> Self::Future {
        self.start(request)
    }
}
