//! Reports as files: only their content, with its media type and a name.
//!
//! | field of the message | part of the response |
//! |---|---|
//! | `content` or `report` | the body |
//! | `file_name` | `Content-Disposition`, and `Content-Type` by its end |
//! | `signature` | `Meridian-Signature`, in Base64 because it has several lines |
//! | `notes` | `Meridian-Notes`: what is missing in the report |

use axum::body::Body;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderName, HeaderValue, Response, StatusCode, header};
use meridian_http::with_media_type;
use prost_reflect::{DynamicMessage, Value};

fn text(message: &DynamicMessage, field: &str) -> String {
    let value = message.get_field_by_name(field);
    value.and_then(|value| value.as_str().map(str::to_owned)).unwrap_or_default()
}

fn notes(message: &DynamicMessage) -> String {
    let value = message.get_field_by_name("notes");
    let notes = value.as_ref().and_then(|value| value.as_list()).unwrap_or_default();
    notes.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("; ")
}

/// The media type for the end of a name.
fn media_type(name: &str) -> &'static str {
    match name.rsplit('.').next() {
        Some("csv") => "text/csv; charset=utf-8",
        Some("html") => "text/html; charset=utf-8",
        _ => "application/json",
    }
}

/// The response with the file of a message. Browsers save it, so that no page from a report runs at the address of a member.
pub(super) fn response(message: &DynamicMessage) -> Response<Body> {
    let name = text(message, "file_name");
    let content = match text(message, "content") {
        empty if empty.is_empty() => text(message, "report"),
        content => content,
    };
    let mut response = with_media_type(StatusCode::OK, media_type(&name), Body::from(content));
    let headers = response.headers_mut();
    let disposition = format!("attachment; filename=\"{name}\"");
    let signature = STANDARD.encode(text(message, "signature"));
    for (header, value) in [
        (header::CONTENT_DISPOSITION, disposition),
        (HeaderName::from_static("meridian-signature"), signature),
        (HeaderName::from_static("meridian-notes"), notes(message)),
    ] {
        // Names of tenants and months are valid in headers.
        if let Some(value) = HeaderValue::try_from(value).ok().filter(|value| !value.is_empty()) {
            headers.insert(header, value);
        }
    }
    response
}
