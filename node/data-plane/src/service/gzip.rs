//! Compresses responses for clients that accept gzip.
//!
//! Only complete text responses of at least [`COMPRESSED_BYTES_MIN`] are compressed. Streams are sent as they are, so that
//! no event waits in a buffer.

use std::io::{self, Read as _, Write as _};

use axum::body::Body;
use axum::extract::Request;
use axum::middleware::Next;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use http::{HeaderMap, HeaderValue, Response, header};
use http_body::Body as _;
use meridian_member::status::problem::Problem;
use meridian_member::threads::at_low_priority;
use tonic::Status;

/// Smaller responses are not compressed, in bytes.
const COMPRESSED_BYTES_MIN: u64 = 1_024;
/// Larger responses are compressed with [`at_low_priority`], in bytes.
const LIGHT_BYTES_MAX: u64 = 64 << 10;

/// Whether a client accepts gzip.
pub fn is_accepted(headers: &HeaderMap) -> bool {
    let lists = headers.get_all(header::ACCEPT_ENCODING).iter();
    let mut codings = lists.filter_map(|list| list.to_str().ok()).flat_map(|list| list.split(','));
    codings.any(|coding| {
        let mut parts = coding.split(';').map(str::trim);
        let is_gzip = parts.next().is_some_and(|name| name.eq_ignore_ascii_case("gzip"));
        let quality = parts.find_map(|part| part.strip_prefix("q="));
        let is_refused = quality
            .and_then(|quality| quality.parse::<f32>().ok())
            .is_some_and(|quality| quality <= 0.0);
        is_gzip && !is_refused
    })
}

/// Compresses bytes in memory.
pub fn compress(bytes: &[u8], level: Compression) -> Vec<u8> {
    let mut encoder = GzEncoder::new(vec![], level);
    // Writing to memory cannot fail.
    let _ = encoder.write_all(bytes);
    encoder.finish().unwrap_or_default()
}

/// Decompresses up to `bytes_max` bytes.
pub fn decompress(packed: &[u8], bytes_max: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![];
    GzDecoder::new(packed).take(bytes_max).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The layer that compresses the responses of a router.
pub async fn compress_response(request: Request, next: Next) -> Response<Body> {
    let is_accepted = is_accepted(request.headers());
    compressed(next.run(request).await, is_accepted).await
}

/// Compresses a response if its size is worth it and the client accepts that.
pub async fn compressed(mut response: Response<Body>, is_accepted: bool) -> Response<Body> {
    let Some(size) = compressible_size(&response) else {
        return response;
    };
    let vary = HeaderValue::from_static("accept-encoding");
    response.headers_mut().append(header::VARY, vary);
    if !is_accepted {
        return response;
    }
    let (mut head, body) = response.into_parts();
    let Ok(bytes) = axum::body::to_bytes(body, usize::MAX).await else {
        let problem = Problem::from(&Status::internal("the response is incomplete"));
        return super::plain_http::error_response(&problem);
    };
    let work = || compress(&bytes, Compression::fast());
    let packed = if size > LIGHT_BYTES_MAX { at_low_priority(work) } else { work() };
    let gzip = HeaderValue::from_static("gzip");
    head.headers.insert(header::CONTENT_ENCODING, gzip);
    head.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(head, Body::from(packed))
}

/// The size of a response that is worth compressing: complete, large enough, text, and not compressed yet.
fn compressible_size(response: &Response<Body>) -> Option<u64> {
    let size = response.body().size_hint().exact();
    let headers = response.headers();
    let kind = headers.get(header::CONTENT_TYPE);
    let kind = kind.and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let is_text = kind.starts_with("text/")
        || ["json", "yaml", "toml"].iter().any(|name| kind.contains(name));
    size.filter(|size| *size >= COMPRESSED_BYTES_MIN)
        .filter(|_| is_text && !headers.contains_key(header::CONTENT_ENCODING))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn accepts(value: &'static str) -> bool {
        let mut headers = HeaderMap::new();
        headers.insert(header::ACCEPT_ENCODING, HeaderValue::from_static(value));
        is_accepted(&headers)
    }

    #[test]
    fn gzip_is_accepted_unless_its_quality_is_zero() {
        for yes in ["gzip", "br, GZIP", "deflate;q=1, gzip;q=0.5"] {
            assert!(accepts(yes), "{yes}");
        }
        for no in ["", "br", "gzip;q=0", "identity, gzip; q=0.0", "xgzip"] {
            assert!(!accepts(no), "{no}");
        }
        assert!(!is_accepted(&HeaderMap::new()));
    }

    #[test]
    fn decompression_is_limited() {
        let packed = compress(&[b'a'; 10_000], Compression::fast());
        assert!(packed.len() < 1_000);
        assert_eq!(decompress(&packed, 1 << 20).unwrap(), [b'a'; 10_000]);
        assert_eq!(decompress(&packed, 10).unwrap().len(), 10);
        assert!(decompress(b"not gzip", 10).is_err());
    }

    #[test]
    fn only_complete_texts_of_some_size_are_compressed() {
        let size = |kind: &'static str, body: Body| {
            let mut response = Response::new(body);
            let kind = HeaderValue::from_static(kind);
            response.headers_mut().insert(header::CONTENT_TYPE, kind);
            compressible_size(&response)
        };
        let large = || Body::from(vec![b' '; 2_000]);
        assert_eq!(size("application/json", large()), Some(2_000));
        assert_eq!(size("text/csv; charset=utf-8", large()), Some(2_000));
        assert_eq!(size("application/octet-stream", large()), None);
        assert_eq!(size("application/json", Body::from("{}")), None);
        let lines = futures::stream::iter([Ok::<_, std::convert::Infallible>(vec![b' '; 2_000])]);
        let stream = Body::from_stream(lines);
        assert_eq!(size("application/json", stream), None);
    }
}
