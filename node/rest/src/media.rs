//! Media types of documents in requests and responses.

use http::{HeaderMap, header};
pub use meridian_document_http::media::{FORMATS, of_format};
use meridian_member::status::problem::HttpError;

fn media_type(headers: &HeaderMap) -> String {
    let content_type = headers.get(header::CONTENT_TYPE);
    let content_type = content_type.and_then(|value| value.to_str().ok()).unwrap_or("");
    let (essence, _) = content_type.split_once(';').unwrap_or((content_type, ""));
    essence.trim().to_ascii_lowercase()
}

/// The format of the document in a request.
pub fn format(headers: &HeaderMap) -> Result<&'static str, HttpError> {
    let media_type = media_type(headers);
    let found = FORMATS.iter().find(|(_, types)| types.contains(&media_type.as_str()));
    found.map(|(name, _)| *name).ok_or(HttpError::UnsupportedMediaType {
        wanted: "a document with the Content-Type application/json, application/yaml, application/toml, \
            text/x-java-properties or text/plain",
    })
}

/// Rejects a body whose media type is not JSON.
pub fn json(headers: &HeaderMap) -> Result<(), HttpError> {
    if media_type(headers) == "application/json" {
        return Ok(());
    }
    Err(HttpError::UnsupportedMediaType { wanted: "JSON with the Content-Type application/json" })
}

/// Whether the header `Accept` of a request names this media type.
pub fn accepts(headers: &HeaderMap, media_type: &str) -> bool {
    let mut all = headers.get_all(header::ACCEPT).iter();
    all.any(|value| value.to_str().is_ok_and(|text| text.contains(media_type)))
}
