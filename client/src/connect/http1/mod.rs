//! Calls through a proxy that does not pass HTTP/2 on, such as nginx with `proxy_pass`.
//!
//! ```text
//!   client --HTTP/2------------------> member     plain gRPC after the first answer
//!   client --HTTP/2--> proxy --HTTP/1--> member     the member marks its answer: see `body`
//!   client --HTTP/1--> proxy --HTTP/1--> member     the same, after the proxy has rejected HTTP/2
//! ```
//!
//! Only such evidence enables HTTP/1, and never a failed connection: proxies buffer requests, so
//! calls that send a stream are impossible with it.

mod body;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::header::{CONTENT_TYPE, USER_AGENT};
use http::{HeaderMap, HeaderName, HeaderValue, Request, Response, Uri, Version};
use http_body_util::{BodyExt as _, Full};
use hyper_util::client::legacy::Client as HttpClient;
use hyper_util::rt::TokioExecutor;
use meridian_api::rpc::{Fallback, METHODS, MethodKind};
use tonic::body::Body;
use tonic::codegen::{Service as _, StdError};
use tonic::{ConnectError, Status, transport};

use crate::connect::socket::Connector;
use crate::error::innermost;
use crate::options::Tls;
use crate::tls::Handshake;

/// A request has it if the client understands trailers in the body, and a response if it has them.
const TRAILERS: HeaderName = HeaderName::from_static("meridian-trailers");
/// The maximum number of idle connections of a channel.
const IDLE_CONNECTIONS_MAX: usize = 4;

/// An endpoint, and what its answers have shown.
pub(super) struct Origin {
    uri: Uri,
    user_agent: String,
    tls: Option<Tls>,
    passes_http2: AtomicBool,
    converts_to_http1: AtomicBool,
}

impl Origin {
    pub(super) fn new(uri: Uri, user_agent: String, tls: Option<Tls>) -> Self {
        Self { uri, user_agent, tls, passes_http2: false.into(), converts_to_http1: false.into() }
    }
}

/// The fallback of one channel.
pub(super) struct Http1Fallback {
    origin: Arc<Origin>,
    connector: Connector,
    client: OnceLock<Box<HttpClient<Connector, Full<Bytes>>>>,
}

impl std::fmt::Debug for Http1Fallback {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Http1Fallback").finish_non_exhaustive()
    }
}

impl Fallback for Http1Fallback {
    fn may_be_needed(&self) -> bool {
        !self.origin.passes_http2.load(Ordering::Relaxed)
    }

    fn send(
        self: Arc<Self>,
        mut http2: transport::Channel,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, StdError>> {
        Box::pin(async move {
            if sends_stream(request.uri().path()) {
                let is_converted = self.origin.converts_to_http1.load(Ordering::Relaxed);
                let sent =
                    if is_converted { None } else { self.try_http2(&mut http2, request).await? };
                return sent.ok_or_else(|| needs_http2("watches of keys and leases need it"));
            }

            // The request may have to be sent twice.
            let (mut head, content) = request.into_parts();
            let expects_grpc = is_grpc(&head.headers);
            head.headers.insert(TRAILERS, HeaderValue::from_static("body"));
            let request = Request::from_parts(head, Full::new(content.collect().await?.to_bytes()));
            let response = match self.try_http2(&mut http2, request.clone().map(Body::new)).await? {
                Some(response) => response,
                None => self.send_http1(request).await?,
            };
            self.accept(response, expects_grpc)
        })
    }
}

impl Http1Fallback {
    pub(super) fn new(origin: Arc<Origin>, connector: Connector) -> Self {
        Self { origin, connector, client: OnceLock::new() }
    }

    /// `None` if the endpoint only speaks HTTP/1. It has not processed the request then.
    async fn try_http2(
        &self,
        http2: &mut transport::Channel,
        request: Request<Body>,
    ) -> Result<Option<Response<Body>>, StdError> {
        let is_http1 = &self.connector.is_http1;
        if is_http1.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let error = match http2.call(request).await {
            Ok(response) => return Ok(Some(response)),
            Err(error) => error,
        };

        // Without TLS, the socket has seen the answer. tonic has no public type for these errors.
        let cause = innermost(&error).to_string();
        if cause.contains("NoApplicationProtocol") || cause.contains("HTTP/2 was not negotiated") {
            is_http1.store(true, Ordering::Relaxed);
        }
        if is_http1.load(Ordering::Relaxed) { Ok(None) } else { Err(error.into()) }
    }

    async fn send_http1(
        &self,
        mut request: Request<Full<Bytes>>,
    ) -> Result<Response<Body>, StdError> {
        let mut address = self.origin.uri.clone().into_parts();
        address.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = Uri::from_parts(address)?;
        *request.version_mut() = Version::HTTP_11;
        request.headers_mut().insert(USER_AGENT, self.origin.user_agent.parse()?);

        let client = match self.client.get() {
            Some(client) => client,
            None => {
                let tls = self.origin.tls.as_ref().map(|tls| Handshake::new(&self.origin.uri, tls));
                let connector = Connector { tls: tls.transpose()?, ..self.connector.clone() };
                let mut builder = HttpClient::builder(TokioExecutor::new());
                builder.pool_max_idle_per_host(IDLE_CONNECTIONS_MAX);
                self.client.get_or_init(|| Box::new(builder.build(connector)))
            }
        };
        match client.request(request).await {
            Ok(response) => Ok(response.map(Body::new)),
            Err(error) if error.is_connect() => Err(ConnectError(error.into()).into()),
            Err(error) => Err(error.into()),
        }
    }

    /// Notes by which protocol the request has reached the server, and returns plain gRPC.
    fn accept(
        &self,
        response: Response<Body>,
        expects_grpc: bool,
    ) -> Result<Response<Body>, StdError> {
        let headers = response.headers();
        if headers.contains_key(TRAILERS) {
            self.origin.converts_to_http1.store(true, Ordering::Relaxed);
            return Ok(response.map(body::with_trailers));
        }

        // An error can also come from the proxy itself, so it proves nothing.
        if headers.contains_key(Status::GRPC_STATUS) {
            return Ok(response);
        }

        match (is_grpc(headers), expects_grpc) {
            (true, _) => {}
            // Health checks and forwarded requests are plain HTTP.
            (false, false) => return Ok(response),
            // A proxy's own page counts as a lost answer, so the call continues at another endpoint.
            (false, true) => {
                let status = response.status();
                return Err(format!(
                    "the answer with the HTTP status {status} is not from a member"
                )
                .into());
            }
        }

        if response.version() < Version::HTTP_2 {
            // Only the status of the answer is lost.
            let reason = "this version of the member needs it (a write may have succeeded)";
            return Err(needs_http2(reason));
        }
        self.origin.passes_http2.store(true, Ordering::Relaxed);
        Ok(response)
    }
}

fn is_grpc(headers: &HeaderMap) -> bool {
    headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"application/grpc"))
}

/// Whether the client of the method at this path sends a stream of messages.
fn sends_stream(path: &str) -> bool {
    let mut parts = path.rsplit('/');
    let (name, service) = (parts.next(), parts.next());
    METHODS.iter().any(|method| {
        matches!(method.kind, MethodKind::ClientStream | MethodKind::BidirectionalStream)
            && (Some(method.name), Some(method.service)) == (name, service)
    })
}

fn needs_http2(reason: &str) -> StdError {
    Box::new(Status::failed_precondition(format!(
        "the proxy at this endpoint does not pass HTTP/2 on, and {reason}; connect to a member, or \
         enable gRPC in the proxy (nginx: grpc_pass)"
    )))
}
