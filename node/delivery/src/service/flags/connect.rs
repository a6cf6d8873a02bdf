//! The Connect protocol for the services of flagd. Its format is in [`meridian_flagd::connect`].
//!
//! ```text
//!   POST /flagd.evaluation.v1.Service/ResolveAll                                flags by selector
//!   POST /flags/{application}/{environment}/flagd.evaluation.v1.Service/..      for clients that can only set a path
//! ```
//!
//! Like the JSON gateway, it calls the gRPC services, so that their rules cannot be bypassed.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{RawPathParams, State};
use axum::handler::Handler as _;
use axum::routing::any_service;
use bytes::Bytes;
use http::header::{ALLOW, CONTENT_ENCODING, CONTENT_TYPE};
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::dispatch::Grpc;
use meridian_data_plane::service::gateway::json;
use meridian_data_plane::service::gateway::response::{Messages, json_of};
use meridian_data_plane::service::{MESSAGE_BYTES_MAX, gateway, gzip, plain_http};
use meridian_flagd::connect::{self, Envelope, Format};
use meridian_flagd::selector;
use meridian_member::authn::credentials::Peer;
use meridian_member::context::grpc_timeout;
use meridian_member::status::problem::Problem;
use meridian_member::status::{EtcdError, RequestError};
use prost_reflect::MethodDescriptor;
use tonic::Status;

use super::PREFIXES;
use super::ofrep::parameter;
use super::source::status;

/// The services that clients call with this protocol.
const SERVICES: [&str; 3] =
    ["flagd.evaluation.v1.Service", "flagd.evaluation.v2.Service", "flagd.sync.v1.FlagSyncService"];

/// The state of the routes.
#[derive(Clone)]
pub struct Connect {
    pub callers: HttpCallers,
    pub grpc: Grpc,
}

pub fn router(state: Connect) -> Router {
    let route = any_service(serve.with_state(state));
    let mut router = Router::new();
    for prefix in PREFIXES {
        for service in SERVICES {
            let path = format!("{prefix}/{service}/{{method}}");
            router = router.route(&path, route.clone());
        }
    }
    router
}

async fn serve(
    State(state): State<Connect>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    if request.method() != Method::POST {
        let mut response = empty(StatusCode::METHOD_NOT_ALLOWED);
        let post = HeaderValue::from_static("POST");
        response.headers_mut().insert(ALLOW, post);
        return response;
    }
    let method = method(request.uri().path());
    let format = Format::of(request.headers());
    let Some(format) = format else {
        return empty(StatusCode::UNSUPPORTED_MEDIA_TYPE);
    };
    let Some(method) = method else {
        return error(format, &Status::unimplemented("unknown method"));
    };
    if method.is_server_streaming() != format.is_stream {
        return empty(StatusCode::UNSUPPORTED_MEDIA_TYPE);
    }
    match state.call(&method, format, &path, request).await {
        Ok(response) => response,
        Err(status) => error(format, &status),
    }
}

fn method(path: &str) -> Option<MethodDescriptor> {
    let (rest, name) = path.rsplit_once('/')?;
    let (_, service) = rest.rsplit_once('/')?;
    let service = meridian_proto::descriptors().get_service_by_name(service)?;
    let mut methods = service.methods();
    methods.find(|method| method.name() == name)
}

impl Connect {
    async fn call(
        &self,
        method: &MethodDescriptor,
        format: Format,
        path: &RawPathParams,
        request: Request<Body>,
    ) -> Result<Response<Body>, Status> {
        let (head, body) = request.into_parts();
        let body = plain_http::read_body(body).await;
        let body = body.map_err(|error| status(&error.into()))?;
        let message = read_message(format, &head.headers, body)?;
        let message = if format.is_json {
            let message = if message.is_empty() { Bytes::from_static(b"{}") } else { message };
            json::read(&method.input(), &message).map_err(Status::invalid_argument)?
        } else {
            message
        };
        let (mut metadata, login) =
            self.callers.metadata(&head, "x-api-key").await.map_err(|problem| status(&problem))?;
        let from_path = selector_of(path);
        let selector = head.headers.get(selector::HEADER).cloned();
        if let Some(selector) = from_path.or(selector) {
            metadata.insert(selector::HEADER, selector);
        }
        let timeout = connect::grpc_timeout(&head.headers);
        let patience = timeout.as_ref().and_then(|value| grpc_timeout(value.as_bytes()));
        if let Some(timeout) = timeout {
            metadata.insert("grpc-timeout", timeout);
        }
        let peer = head.extensions.get::<Arc<Peer>>();
        let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
        let messages = gateway::call(self.grpc.clone(), &path, metadata, peer, &message).await;
        if let Some(refused) = messages.error_status() {
            let refused: Result<(), _> = Err(Problem::from(refused));
            self.callers.forget_rejected(&login, &refused);
        }
        let answer = Answer { messages, method: method.clone(), format, has_ended: false };
        if format.is_stream {
            return Ok(answer.stream());
        }
        answer.unary(patience).await
    }
}

/// The selector for the application and the environment in a path.
fn selector_of(path: &RawPathParams) -> Option<HeaderValue> {
    let application = parameter(path, "application")?;
    let environment = parameter(path, "environment").unwrap_or_default();
    HeaderValue::from_str(&format!("{application}/{environment}")).ok()
}

/// The message of a request, decompressed.
fn read_message(format: Format, headers: &HeaderMap, body: Bytes) -> Result<Bytes, Status> {
    let (encoding, is_compressed, message) = if format.is_stream {
        let envelope = Envelope::read(body);
        let envelope = envelope.ok_or_else(|| {
            Status::invalid_argument("the body must have one message with its length before it")
        })?;
        (connect::STREAM_ENCODING, envelope.is_compressed, envelope.message)
    } else {
        (CONTENT_ENCODING.as_str(), true, body)
    };
    let encoding = headers.get(encoding).map_or(&b"identity"[..], HeaderValue::as_bytes);
    match encoding {
        _ if !is_compressed => Ok(message),
        b"identity" => Ok(message),
        b"gzip" => decompress(&message),
        _ => Err(Status::unimplemented("unknown compression; supported: gzip")),
    }
}

fn decompress(packed: &[u8]) -> Result<Bytes, Status> {
    let limit = MESSAGE_BYTES_MAX as u64;
    let message: io::Result<Vec<u8>> = gzip::decompress(packed, limit + 1);
    let message = message.map_err(|_| Status::invalid_argument("the message is not valid gzip"))?;
    if message.len() > MESSAGE_BYTES_MAX {
        let too_large = EtcdError::CompressedMessageTooLarge { limit };
        return Err(RequestError::from(too_large).into());
    }
    Ok(message.into())
}

/// The response of a gRPC service.
struct Answer {
    messages: Messages,
    method: MethodDescriptor,
    format: Format,
    has_ended: bool,
}

impl Answer {
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let Some(message) = self.messages.next().await? else {
            return Ok(None);
        };
        Ok(Some(if self.format.is_json {
            json_of(&self.method.output(), message)?.into()
        } else {
            message
        }))
    }

    async fn unary(mut self, patience: Option<Duration>) -> Result<Response<Body>, Status> {
        let whole = async {
            let message = self.next().await?;
            // The status comes after the message.
            while self.next().await?.is_some() {}
            message.ok_or_else(|| Status::internal("the service sent no response"))
        };
        let message = match patience {
            None => whole.await?,
            Some(patience) => tokio::time::timeout(patience, whole)
                .await
                .map_err(|_| Status::from(RequestError::from(EtcdError::DeadlineExceeded)))??,
        };
        Ok(response(self.format, Body::from(message)))
    }

    fn stream(self) -> Response<Body> {
        let format = self.format;
        let messages = futures::stream::unfold(self, |mut answer| async {
            if answer.has_ended {
                return None;
            }
            let frame = match answer.next().await {
                Ok(Some(message)) => connect::envelope(&message),
                Ok(None) => {
                    answer.has_ended = true;
                    connect::end(None)
                }
                Err(status) => {
                    answer.has_ended = true;
                    connect::end(Some(&status))
                }
            };
            Some((Ok::<_, Infallible>(frame), answer))
        });
        response(format, Body::from_stream(messages))
    }
}

fn response(format: Format, body: Body) -> Response<Body> {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, format.media_type());
    response
}

fn empty(status: StatusCode) -> Response<Body> {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

fn error(format: Format, status: &Status) -> Response<Body> {
    if format.is_stream {
        return response(format, Body::from(connect::end(Some(status))));
    }
    let (code, body) = connect::error(status);
    let json = Format { is_json: true, is_stream: false };
    let mut response = response(json, Body::from(body));
    *response.status_mut() = code;
    response
}
