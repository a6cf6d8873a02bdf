//! Responses without a document: errors in the form of the members, for HTTP and gRPC, and JSON.

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_client::relay::AGENT_CREDENTIAL;
use meridian_client::{Error, Kind};
use meridian_http::{Body, with_media_type};
use serde_json::json;
use tonic::metadata::MetadataMap;
use tonic::{Code, Status};

use crate::refusal::is_refusal;

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub status: StatusCode,
    pub code: String,
    pub message: String,
    pub hint: Option<String>,
}

impl Problem {
    pub fn new(status: StatusCode, code: &str, message: impl Into<String>) -> Self {
        Self { status, code: code.into(), message: message.into(), hint: None }
    }

    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hint = Some(hint.into());
        self
    }

    /// `what` is not among the names that programs can read.
    pub fn not_served(what: &str) -> Self {
        let text = format!("this agent does not serve {what}");
        Self::new(StatusCode::NOT_FOUND, "NOT_SERVED", text)
            .hint("add it to `serve` in the section [http] of the agent's configuration")
    }

    /// The members reject the agent's credential. Not 401, after which a program would suspect its own.
    pub fn of_credential(reason: &str) -> Self {
        let text = format!("the members reject its credential: {reason}");
        Self::new(StatusCode::FORBIDDEN, AGENT_CREDENTIAL, text)
            .hint("give the agent a valid token")
    }

    /// The reason why no member has answered.
    pub fn of_members(error: &Error) -> Self {
        if is_refusal(error) {
            return Self::of_credential(error.message());
        }
        let status = match error.kind() {
            Kind::NotFound => StatusCode::NOT_FOUND,
            Kind::Denied => StatusCode::FORBIDDEN,
            Kind::Refused | Kind::Misuse => StatusCode::BAD_REQUEST,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        let problem = Self::new(status, error.code().unwrap_or("UNAVAILABLE"), error.to_string());
        Self { hint: error.hint().map(str::to_owned), ..problem }
    }

    /// The error in the response of a member.
    pub fn read(status: StatusCode, body: &[u8]) -> Self {
        let body: serde_json::Value = serde_json::from_slice(body).unwrap_or_default();
        let text = |name: &str| body.get(name).and_then(|text| text.as_str()).map(str::to_owned);
        let (code, message) = (text("code"), text("message"));
        Self {
            status,
            code: code.unwrap_or_default(),
            message: message.unwrap_or_else(|| format!("a member answered with {status}")),
            hint: text("hint"),
        }
    }

    /// The message as programs get it.
    pub fn text(&self) -> String {
        format!("meridian agent: {}", self.message)
    }

    pub fn value(&self) -> serde_json::Value {
        let mut body = json!({"code": self.code, "message": self.text()});
        if let (Some(hint), Some(body)) = (&self.hint, body.as_object_mut()) {
            body.insert("hint".into(), hint.as_str().into());
        }
        body
    }

    pub fn response(&self) -> Response<Body> {
        let mut response = json_response(self.status, self.value().to_string());
        if self.status == StatusCode::UNAUTHORIZED {
            let way = HeaderValue::from_static("Bearer");
            response.headers_mut().insert(header::WWW_AUTHENTICATE, way);
        }
        ask_to_wait(response.headers_mut(), &self.code);
        response
    }
}

pub fn json_response(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    with_media_type(status, "application/json", Body::from(body.into()))
}

/// Says where the content of a response comes from: `member`, `memory` or `disk`.
pub fn with_source(mut response: Response<Body>, source: &'static str) -> Response<Body> {
    response.headers_mut().insert("meridian-source", HeaderValue::from_static(source));
    response
}

/// Tells a program to wait, as a member does, if the error with this code comes from an overload or a rate limit.
pub fn ask_to_wait(headers: &mut HeaderMap, code: &str) {
    if matches!(code, "RATE_EXCEEDED" | "COST_BUDGET_USED" | "TOO_MANY_REQUESTS") {
        headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
}

/// Whether an error means that no member is reachable.
pub fn is_unreachable(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::Unavailable | Kind::TimedOut | Kind::Busy | Kind::Lost | Kind::Internal
    )
}

/// The gRPC status of an error.
pub fn status(problem: &Problem) -> Status {
    let code = match problem.status {
        StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Code::InvalidArgument,
        StatusCode::UNAUTHORIZED => Code::Unauthenticated,
        StatusCode::FORBIDDEN => Code::PermissionDenied,
        StatusCode::NOT_FOUND => Code::NotFound,
        StatusCode::CONFLICT => Code::FailedPrecondition,
        StatusCode::TOO_MANY_REQUESTS => Code::ResourceExhausted,
        _ => Code::Unavailable,
    };
    Status::with_metadata(code, problem.text(), metadata(&problem.code, problem.hint.as_deref()))
}

/// The code and the hint of Meridian, for a gRPC status.
pub fn metadata(code: &str, hint: Option<&str>) -> MetadataMap {
    let mut metadata = MetadataMap::new();
    for (name, text) in [("meridian-code", code), ("meridian-hint", hint.unwrap_or_default())] {
        if let Some(value) = text.parse().ok().filter(|_| !text.is_empty()) {
            metadata.insert(name, value);
        }
    }
    metadata
}
