//! The response with one document.
//!
//! ```text
//!   ETag: "6Wm0.."               hash of the body, for If-None-Match
//!   Meridian-Revision: 42        the newest revision of all parts of the document
//!   Meridian-Read-Revision: 57   the revision of the tenant at the read, for `at`
//!   Meridian-Sha256: 9f86d0..    identifies the content in the reports of instances
//!   Meridian-Masked: 2           values that are masked; absent if there are none
//!   Meridian-Binary: ["/key"]    JSON pointers of texts that are the Base64 of a binary secret; absent if there are none
//!   Meridian-Warning: a shell ..  the variables of an env file that some readers would change; absent if there are none
//! ```

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use meridian_domain::config::format::{Format, env_readers};
use meridian_http::with_media_type;
use sha2::{Digest as _, Sha256};

use crate::media;

/// The newest revision of all parts of the response.
pub const REVISION: HeaderName = HeaderName::from_static("meridian-revision");
/// The revision of the tenant at the read.
pub const READ_REVISION: HeaderName = HeaderName::from_static("meridian-read-revision");
/// Identifies the content in the reports of instances.
pub const SHA256: HeaderName = HeaderName::from_static("meridian-sha256");
/// The number of masked values.
pub const MASKED: HeaderName = HeaderName::from_static("meridian-masked");
/// The places of binary secrets.
pub const BINARY: HeaderName = HeaderName::from_static("meridian-binary");
/// See [`env_readers::warning`].
const WARNING: HeaderName = HeaderName::from_static("meridian-warning");

/// A document for a response.
#[derive(Clone, Debug, Default)]
pub struct Document {
    pub body: Bytes,
    /// The name of its format; empty for JSON.
    pub format: String,
    /// The newest revision of all its parts.
    pub revision: Option<i64>,
    /// The revision of the tenant at the read; zero if unknown.
    pub read_revision: i64,
    /// See [`SHA256`]; empty if unknown.
    pub sha256: String,
    /// The number of masked values.
    pub masked: usize,
    /// The JSON pointers of binary secrets.
    pub binary: Vec<String>,
}

/// The tag of a document. It is a hash, because the newest revision does not change when a layer is removed.
pub fn tag(body: &[u8]) -> String {
    let sum = Sha256::digest(body);
    let some = sum.get(..12).unwrap_or_default();
    format!("\"{}\"", URL_SAFE_NO_PAD.encode(some))
}

/// Whether the headers of a request name this tag in `If-None-Match`.
pub fn is_known(request: &HeaderMap, tag: &str) -> bool {
    let known = request.get_all(header::IF_NONE_MATCH).iter();
    let mut known = known.filter_map(|value| value.to_str().ok());
    known.any(|tags| tags.split(',').any(|one| one.trim() == tag || one == "*"))
}

/// The response to a request with these headers. `tag` is that of the body: see [`tag`].
pub fn response(document: Document, tag: &str, request: &HeaderMap) -> Response<Bytes> {
    let Document { body, format, revision, read_revision, sha256, masked, binary } = document;
    let is_env = Format::named(&format) == Some(Format::Env);
    let warning = is_env.then(|| env_readers::warning(&String::from_utf8_lossy(&body))).flatten();

    let mut response = if is_known(request, tag) {
        let mut response = Response::new(Bytes::new());
        *response.status_mut() = StatusCode::NOT_MODIFIED;
        response
    } else {
        with_media_type(StatusCode::OK, media::of_format(&format), body)
    };
    let headers = response.headers_mut();
    let mut add = |name: HeaderName, value: Option<String>| {
        if let Some(Ok(value)) = value.map(HeaderValue::try_from) {
            headers.insert(name, value);
        }
    };
    add(header::ETAG, Some(tag.to_owned()));
    add(REVISION, revision.map(|revision| revision.to_string()));
    add(READ_REVISION, (read_revision > 0).then(|| read_revision.to_string()));
    add(SHA256, (!sha256.is_empty()).then_some(sha256));
    add(MASKED, (masked > 0).then(|| masked.to_string()));
    add(BINARY, (!binary.is_empty()).then(|| ascii_json(&binary)));
    add(WARNING, warning);
    response
}

/// A JSON list that contains only ASCII, as headers require.
fn ascii_json(list: &[String]) -> String {
    let text = serde_json::json!(list).to_string();
    let mut ascii = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_ascii() {
            ascii.push(character);
        } else {
            let mut units = [0; 2];
            for unit in character.encode_utf16(&mut units) {
                ascii.push_str(&format!("\\u{unit:04x}"));
            }
        }
    }
    ascii
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    #[test]
    fn a_known_document_is_not_sent_again() {
        let document = Document {
            body: Bytes::from_static(b"{}"),
            revision: Some(3),
            read_revision: 7,
            sha256: "ab".into(),
            masked: 2,
            binary: vec!["/schlüssel".into()],
            ..Document::default()
        };
        let tag = tag(&document.body);
        let first = response(document.clone(), &tag, &HeaderMap::new());
        assert_eq!((first.status(), &first.body()[..]), (StatusCode::OK, &b"{}"[..]));
        let headers = first.headers();
        assert_eq!(headers[header::CONTENT_TYPE], "application/json");
        for (name, value) in [(REVISION, "3"), (READ_REVISION, "7"), (SHA256, "ab"), (MASKED, "2")]
        {
            assert_eq!(headers[&name], value, "{name}");
        }
        assert_eq!(headers[BINARY], "[\"/schl\\u00fcssel\"]");
        let mut request = HeaderMap::new();
        request.insert(header::IF_NONE_MATCH, headers[header::ETAG].clone());
        let second = response(document, &tag, &request);
        assert_eq!((second.status(), second.body().len()), (StatusCode::NOT_MODIFIED, 0));
        assert_eq!(second.headers()[header::ETAG], headers[header::ETAG]);
    }
}
