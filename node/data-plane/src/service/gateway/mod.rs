//! The JSON gateway: etcd's API over HTTP and JSON.
//!
//! ```text
//!   POST /v3/kv/put  {"key":"Zm9v",..}
//!     -> route     finds the gRPC method
//!     -> request   converts headers to metadata, and JSON to messages
//!     -> the gRPC services of this member
//!     -> response  converts messages to JSON, and the gRPC status to an HTTP status
//! ```
//!
//! The gateway calls the gRPC services like any client, so their rules cannot be bypassed. Streams have one JSON object
//! per line in both directions, or one per message of a WebSocket ([`socket`]).
//!
//! Deliberately absent: the meaning of requests.

pub mod request;
pub mod response;
pub mod route;
pub mod socket;

use std::convert::Infallible;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::handler::Handler as _;
use axum::routing::any_service;
use bytes::Bytes;
use futures::{FutureExt, Stream, StreamExt};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use meridian_http::{move_to_own_task, requested_heartbeat};
use meridian_member::authn::credentials::Peer;
use meridian_member::status::{EtcdError, RequestError};
pub use meridian_store_proto::json;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tonic::Status;

use self::request::Objects;
use self::response::Messages;
use self::socket::Sockets;
use crate::service::dispatch::Grpc;
use crate::service::heartbeat;

/// Larger messages take too long to convert for the task of a connection, which also carries the
/// client's watches and lease renewals. In bytes.
const SMALL_BYTES_MAX: u64 = 16 << 10;

/// The routes, served by the gRPC services.
pub fn router(grpc: Grpc, sockets: Sockets) -> Router {
    let route = any_service(serve.with_state((grpc, sockets)));
    Router::new()
        .route("/v3/", route.clone())
        .route("/v3/{*path}", route.clone())
        .route("/v3beta/", route.clone())
        .route("/v3beta/{*path}", route)
}

async fn serve(
    State((grpc, sockets)): State<(Grpc, Sockets)>,
    request: Request<Body>,
) -> Response<Body> {
    if request.method() == Method::OPTIONS {
        Response::new(Body::empty())
    } else if socket::is_upgrade(request.headers()) {
        sockets.accept(grpc, request).await
    } else {
        answer(grpc, request).await
    }
}

/// Whether a path belongs to the gateway.
pub fn is_gateway_path(path: &str) -> bool {
    path.starts_with("/v3/") || path.starts_with("/v3beta/")
}

/// Whether a request is a small read or write of keys that no browser has sent. SDKs send these at
/// high rates, so they skip the router, the CORS headers, and the move to a task of their own.
pub fn is_small_key_call(request: &Request<impl http_body::Body>) -> bool {
    let is_key_path = matches!(
        request.uri().path(),
        "/v3/kv/range" | "/v3/kv/put" | "/v3/kv/deleterange" | "/v3/kv/txn"
    );
    // Browsers send `Origin` with every POST.
    is_key_path
        && request.method() == Method::POST
        && !request.headers().contains_key(header::ORIGIN)
        && request.body().size_hint().exact().is_some_and(|size| size <= SMALL_BYTES_MAX)
}

/// Answers a request that is not for a WebSocket.
pub async fn answer(grpc: Grpc, request: Request<Body>) -> Response<Body> {
    let Some(method) = route::find(request.uri().path()) else {
        return response::error_response(&Status::not_found("Not Found"));
    };
    if request.method() != Method::POST {
        return response::error_response(&Status::unimplemented("Method Not Allowed"));
    }
    let (head, body) = request.into_parts();
    let (metadata, timeout) = match request::metadata(&head.headers) {
        Ok(read) => read,
        Err(status) => return response::error_response(&status),
    };
    let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    let mut objects = Objects::new(body, method.input(), grpc.message_bytes());
    // The first message is parsed before the call, so that most errors are found before the call starts.
    let first = match before(deadline, objects.next()).await {
        Ok(first) => first,
        Err(status) => return response::error_response(&status),
    };
    let (body, request_error) = if method.is_client_streaming() {
        let (body, request_error) = request_stream(first, objects);
        (body, Some(request_error))
    } else {
        (Body::from(first.unwrap_or_else(|| request::framed(&[]))), None)
    };
    let mut call = Request::new(body);
    *call.method_mut() = Method::POST;
    *call.version_mut() = http::Version::HTTP_2;
    *call.headers_mut() = metadata;
    let Ok(uri) = path(method).parse() else {
        return response::error_response(&Status::not_found("Not Found"));
    };
    *call.uri_mut() = uri;
    if let Some(peer) = head.extensions.get::<Arc<Peer>>() {
        call.extensions_mut().insert(Arc::clone(peer));
    }
    let answered = match before(deadline, pin!(grpc.serve(call).map(Ok))).await {
        Ok(answered) => answered,
        Err(status) => return response::error_response(&status),
    };
    let mut headers = HeaderMap::new();
    response::show_metadata(answered.headers(), &mut headers);
    let messages = Messages::new(answered);
    let mut response = if method.is_server_streaming() {
        let (of, heartbeat) = (method.output(), requested_heartbeat(&head.headers));
        let lines = Lines { messages, of, deadline, heartbeat, request_error, has_ended: false };
        lines.begin().await
    } else {
        unary_response(messages, &method.output(), deadline).await
    };
    response.headers_mut().extend(headers);
    response
}

fn path(method: &MethodDescriptor) -> String {
    format!("/{}/{}", method.parent_service().full_name(), method.name())
}

/// Fails if the caller's deadline passes first. Most calls have none, and need no timer.
async fn before<T>(
    deadline: Option<Instant>,
    work: impl Future<Output = Result<T, Status>>,
) -> Result<T, Status> {
    let Some(deadline) = deadline else {
        return work.await;
    };
    let result = tokio::time::timeout_at(deadline, work).await;
    result.unwrap_or_else(|_| Err(RequestError::from(EtcdError::DeadlineExceeded).into()))
}

/// The response of a unary call.
async fn unary_response(
    mut messages: Messages,
    of: &MessageDescriptor,
    deadline: Option<Instant>,
) -> Response<Body> {
    let whole = async {
        let Some(message) = messages.next().await? else {
            return Err(Status::internal("the service sent no response"));
        };
        // The status comes after the message.
        while messages.next().await?.is_some() {}
        if message.len() as u64 > SMALL_BYTES_MAX {
            move_to_own_task().await;
        }
        response::json_of(of, message)
    };
    match before(deadline, whole).await {
        Ok(json) => response::answer(StatusCode::OK, Body::from(json)),
        Err(status) => response::error_response(&status),
    }
}

/// The body of a streaming request, and a receiver for the error if one of its messages is malformed.
fn request_stream(first: Option<Bytes>, objects: Objects) -> (Body, oneshot::Receiver<Status>) {
    let (error_sender, error_receiver) = oneshot::channel();
    let rest =
        futures::stream::unfold((objects, error_sender), |(mut objects, error_sender)| async {
            match objects.next().await {
                Ok(Some(message)) => Some((message, (objects, error_sender))),
                Ok(None) => None,
                Err(status) => {
                    // Fails only if the call has already ended.
                    let _ = error_sender.send(status);
                    None
                }
            }
        });
    let messages = futures::stream::iter(first).chain(rest);
    (Body::from_stream(messages.map(Ok::<_, Infallible>)), error_receiver)
}

/// The lines of a streaming response.
struct Lines {
    messages: Messages,
    of: MessageDescriptor,
    deadline: Option<Instant>,
    /// The interval of empty lines. Only on request, because etcd has none.
    heartbeat: Option<Duration>,
    request_error: Option<oneshot::Receiver<Status>>,
    has_ended: bool,
}

impl Lines {
    /// Waits for the first line, which determines the HTTP status.
    async fn begin(mut self) -> Response<Body> {
        match self.next().await {
            Ok(first) => {
                let heartbeat = self.heartbeat;
                let lines = futures::stream::iter(first).chain(self.rest());
                let body = Body::from_stream(lines.map(Ok::<_, Infallible>));
                let mut response = response::answer(StatusCode::OK, body);
                if heartbeat.is_some() {
                    heartbeat::add(&mut response, Bytes::from_static(b"\n"), heartbeat);
                }
                // Disables buffering in nginx.
                response.headers_mut().insert("x-accel-buffering", HeaderValue::from_static("no"));
                response
            }
            Err(status) => response::stream_error_response(&status),
        }
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let Self { messages, deadline, request_error: trouble, .. } = self;
        let unreadable = async {
            if let Some(heard) = trouble {
                let received = heard.await;
                // A oneshot receiver must not be polled again.
                *trouble = None;
                if let Ok(status) = received {
                    return status;
                }
            }
            std::future::pending().await
        };
        let message = tokio::select! {
            biased;
            message = before(*deadline, messages.next()) => message?,
            status = unreadable => return Err(status),
        };
        message.map(|message| response::line(&self.of, message)).transpose()
    }

    fn rest(self) -> impl Stream<Item = Bytes> + Send {
        futures::stream::unfold(self, |mut lines| async {
            if lines.has_ended {
                return None;
            }
            match lines.next().await {
                Ok(line) => line.map(|line| (line, lines)),
                Err(status) => {
                    lines.has_ended = true;
                    Some((response::error_line(&status), lines))
                }
            }
        })
    }
}

/// Calls a gRPC method, given as `/package.Service/Method`, like a client.
pub async fn call(
    grpc: Grpc,
    path: &str,
    metadata: HeaderMap,
    peer: Option<&Arc<Peer>>,
    message: &[u8],
) -> Messages {
    let mut call = Request::new(Body::from(request::framed(message)));
    *call.method_mut() = Method::POST;
    *call.version_mut() = http::Version::HTTP_2;
    *call.headers_mut() = metadata;
    if let Ok(uri) = path.parse() {
        *call.uri_mut() = uri;
    }
    if let Some(peer) = peer {
        call.extensions_mut().insert(Arc::clone(peer));
    }
    Messages::new(grpc.serve(call).await)
}
