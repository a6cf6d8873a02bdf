//! Responses and errors in the form that clients of Vault expect.

use axum::body::Body;
use http::{HeaderValue, Response, StatusCode, header};
use meridian_member::status::problem::{HttpError, Problem};
use serde_json::{Value as Json, json};

/// The way forward for a write that needs approvals.
const PROPOSE: &str = "repeat the request with the header `meridian-propose: NAME` (vault: -header meridian-propose=NAME), or use \
    `meridian change create NAME --secret SECRET=FILE`; others approve it, and `meridian change apply NAME` applies it";

/// A response that is not an error of the pipeline.
pub(super) struct Answer {
    pub status: StatusCode,
    /// Null: no body.
    pub body: Json,
}

impl Answer {
    /// A body without anything around it.
    pub fn plain(body: Json) -> Self {
        Self { status: StatusCode::OK, body }
    }

    pub fn empty() -> Self {
        Self { status: StatusCode::NO_CONTENT, body: Json::Null }
    }

    /// Data with the members that clients expect around it.
    pub fn data(data: &Json) -> Self {
        Self::plain(json!({
            "request_id": "",
            "lease_id": "",
            "renewable": false,
            "lease_duration": 0,
            "data": data,
            "wrap_info": null,
            "warnings": null,
            "auth": null,
        }))
    }

    /// Sets a member of the body.
    pub fn with(mut self, name: &str, value: Json) -> Self {
        if let Some(body) = self.body.as_object_mut() {
            body.insert(name.into(), value);
        }
        self
    }

    /// Adds a text that clients show.
    pub fn with_warning(self, warning: &str) -> Self {
        self.with("warnings", json!([warning]))
    }

    /// The same for any number of texts.
    pub fn with_warnings(self, warnings: &[String]) -> Self {
        if warnings.is_empty() { self } else { self.with("warnings", json!(warnings)) }
    }

    pub fn with_status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// An error, with one of the statuses that Vault has.
    pub fn of_problem(problem: &Problem, is_write: bool) -> Self {
        let lacks_keys =
            problem.code.starts_with("KEYS_") || problem.code == "SECRET_TENANT_LOCKED";
        let hint = match &*problem.code {
            "CONFIG_NOT_FOUND" => Some("the namespace must be an environment"),
            "APPROVAL_NEEDED" => Some(PROPOSE),
            "METHOD_NOT_ALLOWED" => None,
            _ => problem.hint.as_deref(),
        };
        let status = match problem.status {
            StatusCode::UNAUTHORIZED => StatusCode::FORBIDDEN,
            // Not 404: the secrets exist, but somebody has renamed the environment or misspelt it.
            _ if problem.code == "CONFIG_NOT_FOUND" => StatusCode::BAD_REQUEST,
            _ if problem.code == "CHANGE_MOVED" => StatusCode::BAD_REQUEST,
            // Clients repeat a request after status 503.
            _ if problem.code == "CONTENDED" => StatusCode::SERVICE_UNAVAILABLE,
            StatusCode::CONFLICT if is_write && !lacks_keys => StatusCode::BAD_REQUEST,
            // For clients, Vault is sealed.
            StatusCode::CONFLICT => StatusCode::SERVICE_UNAVAILABLE,
            other => other,
        };
        let message = match &*problem.code {
            // Vault's words, after which its agent logs in again.
            "INVALID_TOKEN" => "permission denied: invalid token",
            _ => problem.message.trim_start_matches("etcdserver: "),
        };
        let errors = match hint {
            // Clients recognise a missing secret by an empty list.
            _ if status == StatusCode::NOT_FOUND => vec![],
            Some(hint) => vec![format!("{message}; {hint}")],
            None => vec![message.to_owned()],
        };
        Self { status, body: json!({"errors": errors}) }
    }

    pub fn into_response(self) -> Response<Body> {
        let body = if self.body.is_null() { Body::empty() } else { self.body.to_string().into() };
        let mut response = Response::new(body);
        *response.status_mut() = self.status;
        let headers = response.headers_mut();
        for (name, value) in [
            (header::CONTENT_TYPE, "application/json"),
            (header::CACHE_CONTROL, "no-store"),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        ] {
            headers.insert(name, HeaderValue::from_static(value));
        }
        response
    }
}

pub(super) fn malformed(why: &str) -> Problem {
    HttpError::Malformed(why.into()).into()
}

#[cfg(test)]
mod tests {
    use meridian_domain::rejection::Rejection;

    use super::*;

    #[test]
    fn an_invalid_token_gets_the_words_of_vault_whatever_our_message_is() {
        let invalid = Problem::from(Rejection::InvalidToken);
        let problem = Problem { message: "other words".into(), hint: None, ..invalid };
        let answer = Answer::of_problem(&problem, false);
        assert_eq!(answer.body, json!({"errors": ["permission denied: invalid token"]}));
    }
}
