//! `/v3/kv/range` and `/v3/watch`, with the answers and errors of the members' JSON gateway.
//!
//! Unlike a member, the agent reads the whole body of a watch before it answers.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::BoxStream;
use http::{HeaderMap, HeaderValue, Response, StatusCode};
use meridian_http::{Body, requested_heartbeat, with_media_type};
use meridian_proto::etcdserverpb::WatchResponse;
use serde_json::{Value, json};
use tokio::sync::OwnedSemaphorePermit;
use tonic::{Code, Status};

use super::json::{read_range, read_watch, write_range, write_watch};
use super::watch::check;
use super::{ServedKeys, progress_interval_ms};
use crate::answer::{Problem, ask_to_wait, json_response, with_source};
use crate::events::as_stream;
use crate::query::invalid;

type Responses = BoxStream<'static, Result<WatchResponse, Status>>;

/// Serves `POST /v3/kv/range`.
pub async fn range(
    keys: &ServedKeys,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Response<Body>, Problem> {
    let request = read_range(body).map_err(invalid)?;
    let found = keys.range(headers, request).await;
    Ok(match found.and_then(|(found, source)| Ok((write_range(&found)?, source))) {
        Ok((text, source)) => with_source(json_response(StatusCode::OK, text), source),
        Err(status) => error_response(&status, false),
    })
}

/// Serves `POST /v3/watch`.
pub async fn watch(
    keys: &ServedKeys,
    headers: &HeaderMap,
    body: &[u8],
    permit: OwnedSemaphorePermit,
) -> Result<Response<Body>, Problem> {
    let requests = read_watch(body).map_err(invalid)?;
    for request in &requests {
        check(&keys.prefixes, request)?;
    }
    let requests = futures::stream::iter(requests).boxed();
    let responses = match keys.watch(requests, progress_interval_ms(headers), permit).await {
        Ok(opened) => opened.into_stream(),
        Err(status) => return Ok(error_response(&status, true)),
    };
    let heartbeat = requested_heartbeat(headers);
    let lines = futures::stream::unfold(responses, move |mut responses| async move {
        let line = next_line(&mut responses, heartbeat).await?;
        Some((Ok::<_, Infallible>(line), responses))
    });
    let body = Body::from_stream(lines);
    Ok(as_stream(with_media_type(StatusCode::OK, "application/json", body), heartbeat))
}

/// The next line of a stream. It is empty if there is no response until the next heartbeat.
async fn next_line(responses: &mut Responses, heartbeat: Option<Duration>) -> Option<Bytes> {
    let next = match heartbeat {
        Some(interval) => tokio::time::timeout(interval, responses.next()).await.ok(),
        None => Some(responses.next().await),
    };
    let Some(next) = next else {
        return Some(Bytes::from_static(b"\n"));
    };
    Some(match next?.and_then(|response| write_watch(&response)) {
        Ok(text) => [b"{\"result\":", text.as_slice(), b"}\n"].concat().into(),
        Err(status) => format!("{}\n", stream_error(&status)).into(),
    })
}

fn stream_error(status: &Status) -> Value {
    let (code, http) = (i32::from(status.code()), http_status(status.code()));
    json!({"error": {
        "code": code,
        "message": status.message(),
        "grpc_code": code,
        "http_code": http.as_u16(),
        "http_status": http.canonical_reason().unwrap_or_default(),
    }})
}

/// The response to a failed request. That for a stream has the form of its last line.
pub fn error_response(status: &Status, is_stream: bool) -> Response<Body> {
    let (code, message) = (i32::from(status.code()), status.message());
    let body = if is_stream {
        stream_error(status)
    } else {
        json!({"code": code, "message": message, "error": message})
    };
    let mut response = json_response(http_status(status.code()), format!("{body}\n"));
    let text = |name: &str| status.metadata().get(name).and_then(|value| value.to_str().ok());
    for (name, header) in [
        ("meridian-code", "grpc-metadata-meridian-code"),
        ("meridian-hint", "grpc-metadata-meridian-hint"),
    ] {
        if let Some(value) = text(name).and_then(|text| HeaderValue::from_str(text).ok()) {
            response.headers_mut().insert(header, value);
        }
    }
    ask_to_wait(response.headers_mut(), text("meridian-code").unwrap_or_default());
    response
}

fn http_status(code: Code) -> StatusCode {
    match code {
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        _ => StatusCode::SERVICE_UNAVAILABLE,
    }
}
