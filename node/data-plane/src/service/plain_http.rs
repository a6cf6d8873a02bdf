//! Reading the body of an HTTP request, and answering with an error, for all paths outside of etcd's gateway.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode, header};
use http_body_util::{BodyExt, LengthLimitError, Limited};
pub use meridian_http::with_media_type as response;
use meridian_member::status::problem::{HttpError, Problem};

use crate::service::MESSAGE_BYTES_MAX;

/// Timeout for receiving the body of a request.
const BODY_WAIT: Duration = Duration::from_secs(60);

/// Reads the body of a request, with limits on size and time.
pub async fn read_body(body: Body) -> Result<Bytes, HttpError> {
    read_body_up_to(body, MESSAGE_BYTES_MAX).await
}

/// As [`read_body`], with another limit on the size, in bytes.
pub async fn read_body_up_to(body: Body, limit: usize) -> Result<Bytes, HttpError> {
    let whole = Limited::new(body, limit).collect();
    match tokio::time::timeout(BODY_WAIT, whole).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(error)) if error.is::<LengthLimitError>() => Err(HttpError::TooLarge { limit }),
        Ok(Err(_)) => Err(HttpError::Malformed("the body of the request is incomplete".into())),
        Err(_) => Err(HttpError::BodyTimeout),
    }
}

/// The response for an error.
pub fn error_response(problem: &Problem) -> Response<Body> {
    let mut response = response(problem.status, "application/json", Body::from(problem.json()));
    if problem.status == StatusCode::UNAUTHORIZED {
        let ways = HeaderValue::from_static("Bearer, Basic realm=\"meridian\"");
        response.headers_mut().insert(header::WWW_AUTHENTICATE, ways);
    }
    response
}

/// The response to a request that matches no path, or has the wrong method.
pub fn rejection(error: HttpError) -> Response<Body> {
    error_response(&Problem::from(error))
}
