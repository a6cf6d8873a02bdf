//! Responses without a document: errors in the form of the members, and JSON.

use bytes::Bytes;
use http::{Response, StatusCode};
use meridian_client::{Error, Kind};
use meridian_document_http::response::with_media_type;
use meridian_http::Body;
use serde_json::json;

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

    /// The reason why no member has answered.
    pub fn of_members(error: &Error) -> Self {
        let status = match error.kind() {
            Kind::NotFound => StatusCode::NOT_FOUND,
            Kind::Denied => StatusCode::FORBIDDEN,
            Kind::Refused | Kind::Misuse => StatusCode::BAD_REQUEST,
            // Also if the agent's credential was rejected: that of the program is not the reason.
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

    pub fn value(&self) -> serde_json::Value {
        let mut body =
            json!({"code": self.code, "message": format!("meridian agent: {}", self.message)});
        if let (Some(hint), Some(body)) = (&self.hint, body.as_object_mut()) {
            body.insert("hint".into(), hint.as_str().into());
        }
        body
    }

    pub fn response(&self) -> Response<Body> {
        let mut response = json_response(self.status, self.value().to_string());
        if self.status == StatusCode::UNAUTHORIZED {
            let way = http::HeaderValue::from_static("Bearer");
            response.headers_mut().insert(http::header::WWW_AUTHENTICATE, way);
        }
        response
    }
}

pub fn json_response(status: StatusCode, body: impl Into<Bytes>) -> Response<Body> {
    with_media_type(status, "application/json", Body::from(body.into()))
}
