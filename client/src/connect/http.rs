//! Requests to the HTTP API of the members, for programs that pass requests on. They use the connections, credentials and retries of
//! all other calls.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderName, Method, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use meridian_api::rpc::Channel;
use serde_json::Value;
use tonic::client::GrpcService as _;
use tonic::metadata::{MetadataMap, MetadataValue};
use tonic::{Code, Request, Response, Status};

use crate::connect::{Call, Client};
use crate::error::Result;

/// Maximum size of a response, in bytes.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
/// Time limit of a request that is not repeated. Events of experiments are confirmed only after some seconds.
const ONCE_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Clone, Default)]
struct Forwarded {
    method: Method,
    path: String,
    body: Bytes,
    /// The process that has sent a report; zero for other requests.
    process: u64,
    /// Whether that process ends with the exit code 0.
    has_succeeded: bool,
}

impl Client {
    /// Sends a request with a JSON body to the HTTP API of a member, for example to `/v1/secrets/get`. The request must be safe to
    /// repeat: it is sent to another member if one cannot answer. All answers with a status below 500 are returned, except 401, after
    /// which the credentials are read again. Reads [may be stale](Client::allowing_stale).
    pub async fn http_request(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<http::Response<Bytes>> {
        let request = Forwarded { method, path: path.to_owned(), body, ..Forwarded::default() };
        Ok(self.allowing_stale().call_with(Call::read("http"), request, send).await?.message)
    }

    /// Like [`Client::http_request`], for the report of a process: see [`Client::instance_report_of`].
    pub async fn http_report(
        &self,
        process: u64,
        path: &str,
        body: Bytes,
    ) -> Result<http::Response<Bytes>> {
        self.http_report_with_outcome(process, false, path, body).await
    }

    /// Like [`Client::http_report`]. `has_succeeded`: the process ends with the exit code 0.
    pub async fn http_report_with_outcome(
        &self,
        process: u64,
        has_succeeded: bool,
        path: &str,
        body: Bytes,
    ) -> Result<http::Response<Bytes>> {
        let request =
            Forwarded { method: Method::PUT, path: path.to_owned(), body, process, has_succeeded };
        Ok(self.call_with(Call::read("http"), request, send).await?.message)
    }

    /// Like [`Client::http_request`], for a `POST` that must not count twice. It is repeated only if it had no effect.
    pub async fn http_post_once(&self, path: &str, body: Bytes) -> Result<http::Response<Bytes>> {
        let request =
            Forwarded { method: Method::POST, path: path.to_owned(), body, ..Forwarded::default() };
        Ok(self.call_with(Call::change("http").within(ONCE_TIMEOUT), request, send).await?.message)
    }

    /// The JSON of a member's `/health`, whatever its status; `Null` for another answer. The request is sent without a login, which
    /// would need a majority.
    pub(crate) async fn health_check(&self, endpoint: &str) -> Result<Value> {
        let member = self.member_at("health", endpoint)?;
        let mut request = http::Request::new(tonic::body::Body::empty());
        *request.uri_mut() = http::Uri::from_static("/health");

        let limit = self.inner().options.timeout;
        let answer = tokio::time::timeout(limit, exchange(member.channel(), request)).await;
        let answer = answer.unwrap_or_else(|_| Err(crate::retry::timeout_status(limit)));
        let (_, body) = answer.map_err(|it| Call::read("health").error(it, &member, false))?;
        Ok(serde_json::from_slice(&body).unwrap_or_default())
    }
}

async fn send(
    channel: Channel,
    request: Request<Forwarded>,
) -> Result<Response<http::Response<Bytes>>, Status> {
    let (metadata, _, forwarded) = request.into_parts();
    let mut sent = http::Request::new(tonic::body::Body::new(Full::new(forwarded.body)));
    *sent.method_mut() = forwarded.method;
    *sent.uri_mut() = forwarded
        .path
        .parse()
        .map_err(|error| Status::invalid_argument(format!("invalid path: {error}")))?;
    *sent.headers_mut() = headers(metadata.as_ref());
    if forwarded.process != 0 {
        sent.headers_mut().insert("meridian-process", http::HeaderValue::from(forwarded.process));
    }
    if forwarded.has_succeeded {
        sent.headers_mut().insert("meridian-exit-code", http::HeaderValue::from_static("0"));
    }

    let (head, body) = exchange(channel, sent).await?;
    let status = match head.status {
        StatusCode::UNAUTHORIZED => Some(Code::Unauthenticated),
        StatusCode::TOO_MANY_REQUESTS => Some(Code::ResourceExhausted),
        status if status.is_server_error() => Some(Code::Unavailable),
        _ => None,
    };
    if let Some(code) = status {
        return Err(failure(code, &head.headers, &body));
    }
    let metadata = MetadataMap::from_headers(head.headers.clone());
    let mut response = Response::new(http::Response::from_parts(head, body));
    *response.metadata_mut() = metadata;
    Ok(response)
}

/// Sends a request, and reads the whole response.
async fn exchange(
    mut channel: Channel,
    request: http::Request<tonic::body::Body>,
) -> Result<(http::response::Parts, Bytes), Status> {
    std::future::poll_fn(|cx| channel.poll_ready(cx)).await.map_err(Status::from_error)?;
    let answered = channel.call(request).await.map_err(Status::from_error)?;
    let (head, body) = answered.into_parts();
    let body = Limited::new(body, RESPONSE_BYTES_MAX).collect().await;
    Ok((head, body.map_err(|error| Status::unavailable(error.to_string()))?.to_bytes()))
}

/// The status of an error response, with what a member would send over gRPC: its code, its hint and the time to wait.
fn failure(code: Code, headers: &HeaderMap, body: &[u8]) -> Status {
    let fields: Value = serde_json::from_slice(body).unwrap_or_default();
    let message = fields.get("message").and_then(Value::as_str);
    let message = message.map_or_else(|| String::from_utf8_lossy(body).into_owned(), str::to_owned);
    let mut metadata = MetadataMap::new();
    for (field, name) in [("code", "meridian-code"), ("hint", "meridian-hint")] {
        if let Some(value) = fields.get(field).and_then(|text| text.as_str()?.parse().ok()) {
            metadata.insert(name, value);
        }
    }
    let seconds = headers.get(header::RETRY_AFTER);
    if let Some(seconds) = seconds.and_then(|text| text.to_str().ok()?.parse::<u64>().ok()) {
        let ms = MetadataValue::from(seconds.saturating_mul(1_000));
        metadata.insert("grpc-retry-pushback-ms", ms);
    }
    Status::with_metadata(code, message, metadata)
}

/// The headers that the HTTP API converts to this metadata.
fn headers(metadata: &HeaderMap) -> HeaderMap {
    let mut headers = HeaderMap::new();
    for (name, value) in metadata {
        let is_same = name.as_str().starts_with("meridian-") || name == "grpc-timeout";
        let renamed = || HeaderName::try_from(format!("grpc-metadata-{name}"));
        if let Ok(name) = if is_same { Ok(name.clone()) } else { renamed() } {
            headers.append(name, value.clone());
        }
    }
    headers.insert(header::CONTENT_TYPE, http::HeaderValue::from_static("application/json"));
    headers
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::retry::{requested_pause, trailer};

    #[test]
    fn an_error_keeps_its_code_and_the_time_to_wait() {
        let mut headers = HeaderMap::new();
        headers.insert(header::RETRY_AFTER, http::HeaderValue::from_static("2"));
        let body = br#"{"code": "TOO_MANY_REQUESTS", "message": "busy"}"#;
        let status = failure(Code::ResourceExhausted, &headers, body);
        assert_eq!(status.message(), "busy");
        assert_eq!(trailer(&status, "meridian-code").as_deref(), Some("TOO_MANY_REQUESTS"));
        assert!(requested_pause(Some(&status)) >= Duration::from_secs(2));
        assert_eq!(failure(Code::Unavailable, &headers, b"no route").message(), "no route");
    }
}
