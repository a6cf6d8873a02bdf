//! The answer to a browser that the console does not serve: JSON for a script, and a page for a person who has opened the address.

use axum::body::Body;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::plain_http::error_response;
use meridian_member::status::problem::Problem;

const MESSAGE: &str = "the console does not serve this host name or page";
const HINT: &str = "open the console with HTTPS, by a local name, or add the host name to --host-whitelist; \
                    a reverse proxy must pass the Host header of the browser unchanged";

pub(super) fn problem() -> Problem {
    Problem {
        status: StatusCode::FORBIDDEN,
        code: "FOREIGN_PAGE".into(),
        message: format!("meridian: {MESSAGE}"),
        missing: None,
        details: Box::default(),
        hint: Some(HINT.into()),
    }
}

/// The response to a request with these headers.
pub(super) fn response(headers: &HeaderMap) -> Response<Body> {
    let mut response = error_response(&problem());
    let accepted = headers.get(header::ACCEPT).map(HeaderValue::as_bytes);
    if accepted.is_some_and(|types| types.starts_with(b"text/html")) {
        *response.body_mut() = Body::from(format!(
            "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>Meridian</title>\
             <main><h1>The console cannot start</h1><p>Reason: {MESSAGE}.</p><p>What to do: {HINT}.</p></main></html>"
        ));
        let page = HeaderValue::from_static("text/html; charset=utf-8");
        response.headers_mut().insert(header::CONTENT_TYPE, page);
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    response
}
