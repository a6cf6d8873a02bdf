//! Errors of Meridian's HTTP API: a status, and a JSON body with the stable code, the text and a hint.
//!
//! ```text
//!   {"code":"CONFIG_NOT_FOUND","missing":"application","message":"meridian: ..","hint":"see `meridian app list`, .."}
//! ```
//!
//! The gateway to etcd's API keeps etcd's statuses ([`super::http_status`]). The statuses here are more precise: missing or
//! invalid credentials (401), a conflict with the current state (409) and a request that is too large (413) are
//! distinguished from a malformed request (400).

use std::borrow::Cow;
use std::collections::BTreeMap;

use http::StatusCode;
use meridian_store::rejection::Detail;
use tonic::{Code, Status};

use super::{CODE_KEY, HINT_KEY, MISSING_KEY, RequestError, http_status};

/// Errors of the HTTP layer, before any service is called.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HttpError {
    /// The path does not exist.
    #[error("meridian: this path does not exist")]
    NoSuchPath,
    /// The path does not support the method.
    #[error("meridian: this path does not support this method")]
    MethodNotAllowed,
    /// The path does not support the media type of the body.
    #[error("meridian: the body must be {wanted}")]
    UnsupportedMediaType {
        /// The supported media types.
        wanted: &'static str,
    },
    /// The request is not valid for the path.
    #[error("meridian: {0}")]
    Malformed(String),
    /// The body exceeds the limit for requests.
    #[error("meridian: the body must not exceed {limit} bytes")]
    TooLarge { limit: usize },
    /// The body was not received within the request timeout.
    #[error("meridian: the request body was not received in time")]
    BodyTimeout,
}

/// An error response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    pub status: StatusCode,
    /// The stable code.
    pub code: Cow<'static, str>,
    pub message: String,
    /// The kind of object that does not exist, if the code is the same for several kinds.
    pub missing: Option<String>,
    /// Advice for the caller.
    pub hint: Option<String>,
    /// What programs use instead of the message.
    pub details: Box<[(Detail, String)]>,
}

impl Problem {
    /// The JSON body.
    pub fn json(&self) -> String {
        self.value().to_string()
    }

    /// The JSON body as a value.
    pub fn value(&self) -> serde_json::Value {
        let mut body = serde_json::json!({"code": self.code, "message": self.message});
        for (name, text) in [("missing", &self.missing), ("hint", &self.hint)] {
            if let (Some(text), Some(body)) = (text, body.as_object_mut()) {
                body.insert(name.into(), text.as_str().into());
            }
        }

        let mut details: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (detail, value) in &self.details {
            details.entry(detail.name()).or_default().push(value);
        }
        if let Some(body) = body.as_object_mut().filter(|_| !details.is_empty()) {
            body.insert("details".into(), serde_json::json!(details));
        }
        body
    }
}

impl From<HttpError> for Problem {
    fn from(form: HttpError) -> Self {
        let (status, code) = match &form {
            HttpError::NoSuchPath => (StatusCode::NOT_FOUND, "NO_SUCH_PATH"),
            HttpError::MethodNotAllowed => (StatusCode::METHOD_NOT_ALLOWED, "METHOD_NOT_ALLOWED"),
            HttpError::UnsupportedMediaType { .. } => {
                (StatusCode::UNSUPPORTED_MEDIA_TYPE, "MEDIA_TYPE")
            }
            HttpError::Malformed(_) => (StatusCode::BAD_REQUEST, "MALFORMED_REQUEST"),
            HttpError::TooLarge { .. } => (StatusCode::PAYLOAD_TOO_LARGE, "REQUEST_TOO_LARGE"),
            HttpError::BodyTimeout => (StatusCode::REQUEST_TIMEOUT, "REQUEST_SLOW"),
        };
        let hint = match form {
            HttpError::NoSuchPath | HttpError::MethodNotAllowed => {
                Some("see /v1/openapi.json".into())
            }
            _ => None,
        };
        let message = form.to_string();
        Self { status, code: code.into(), message, missing: None, hint, details: Box::default() }
    }
}

impl From<&Status> for Problem {
    fn from(status: &Status) -> Self {
        let metadata_text = |key| {
            let value = status.metadata().get(key);
            value.and_then(|value| value.to_str().ok())
        };
        let details = Detail::ALL.into_iter().flat_map(|detail| {
            let all = status.metadata().get_all_bin(detail.key()).into_iter();
            let texts = all.filter_map(|value| value.to_bytes().ok());
            texts.map(move |text| (detail, String::from_utf8_lossy(&text).into_owned()))
        });
        let code = metadata_text(CODE_KEY).map(str::to_owned);
        Self {
            status: http_status_of(status.code(), code.as_deref().unwrap_or_default()),
            code: code.map_or(default_code(status.code()).into(), Cow::Owned),
            message: status.message().to_owned(),
            missing: metadata_text(MISSING_KEY).map(str::to_owned),
            hint: metadata_text(HINT_KEY).map(str::to_owned),
            details: details.collect(),
        }
    }
}

impl<E: Into<RequestError>> From<E> for Problem {
    fn from(error: E) -> Self {
        Self::from(&error.into().into_status())
    }
}

/// Codes of requests whose parts are valid on their own but contradict each other or the tenant's policy.
const CONTRADICTORY: &[&str] = &[
    "ACCESS_NETWORK",
    "CLUSTER_SCOPE",
    "FREEZE_ENDS",
    "INVALID_AUTH_MANAGEMENT",
    "ROLE_CIRCLE",
    "SCOPE_IS_PATTERN",
    "TOKEN_TTL",
    "TOKEN_UNBOUND",
    "TRUST_INVALID",
];

/// The HTTP status of an error in Meridian's own API.
fn http_status_of(code: Code, name: &str) -> StatusCode {
    match (code, name) {
        // etcd reports missing credentials and expired tokens as invalid arguments.
        (_, "USER_NAME_EMPTY" | "AUTH_FAILED" | "AUTH_OLD" | "NO_PASSWORD_USER") => {
            StatusCode::UNAUTHORIZED
        }
        (_, "MESSAGE_TOO_LARGE" | "REQUEST_TOO_LARGE" | "CONFIG_TOO_LARGE") => {
            StatusCode::PAYLOAD_TOO_LARGE
        }
        // The revision does not exist yet, or no longer.
        (_, "FUTURE_REVISION" | "COMPACTED") => StatusCode::NOT_FOUND,
        (_, "MEMBER_JOINING") => StatusCode::SERVICE_UNAVAILABLE,
        // The request is valid, but conflicts with the current state or would make it invalid.
        (Code::FailedPrecondition, _) | (_, "CONFIG_INVALID") => StatusCode::CONFLICT,
        (_, name) if CONTRADICTORY.contains(&name) => StatusCode::CONFLICT,
        // This member cannot answer; another one may.
        (Code::DataLoss | Code::Cancelled, _) => StatusCode::SERVICE_UNAVAILABLE,
        (code, _) => http_status(code),
    }
}

/// The stable code for an error that a library created without one.
fn default_code(code: Code) -> &'static str {
    match code {
        Code::InvalidArgument => "MALFORMED_REQUEST",
        Code::OutOfRange | Code::ResourceExhausted => "REQUEST_TOO_LARGE",
        Code::DeadlineExceeded => "DEADLINE_EXCEEDED",
        Code::Unavailable | Code::Cancelled => "UNAVAILABLE",
        Code::Unimplemented => "NOT_SUPPORTED",
        _ => "INTERNAL",
    }
}
