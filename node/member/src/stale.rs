//! Stale answers of a member that is cut off: who accepts them, and how they are marked.
//!
//! ```text
//!   request    meridian-allow-stale: true | false
//!   response   meridian-source: memory      meridian-staleness-ms: 61000
//! ```
//!
//! These are the marks of `meridian agent`, which all SDKs know. The pipeline sets the mark in the
//! task of the request, so that no API can omit it.

use std::cell::Cell;

use http::HeaderMap;
use meridian_http::find_header;

/// The header of a response that says where its data comes from.
pub const SOURCE_KEY: &str = "meridian-source";
/// The source of stale answers.
pub const SOURCE: &str = "memory";
/// The code of the reason for stale answers, and of the error that replaces them later.
pub const CODE: &str = "MEMBER_CUT_OFF";
/// The reason for people.
pub const NOTICE: &str =
    "the member is cut off from its cluster, and serves its last data with its last access rules";

const ALLOW_KEY: &str = "meridian-allow-stale";

tokio::task_local! {
    static IS_STALE: Cell<bool>;
}

/// Runs a request, within which [`is_marked`] works.
pub fn scope<F: Future>(request: F) -> impl Future<Output = F::Output> {
    IS_STALE.scope(Cell::new(false), request)
}

/// Marks the response of the current request. Does nothing in a stream that is open already.
pub fn mark() {
    let _ = IS_STALE.try_with(|is_stale| is_stale.set(true));
}

/// Whether the current request has used the state of a member that is cut off.
pub fn is_marked() -> bool {
    IS_STALE.try_with(Cell::get).unwrap_or(false)
}

/// Whether a request says that it prefers a stale answer to none.
pub fn is_allowed(headers: &HeaderMap) -> bool {
    find_header(headers, ALLOW_KEY).is_some_and(|value| value == "true")
}

/// The same for a document or a secret. Programs need these to start, also with an SDK from before
/// the header. Those for Python and Node.js have no user agent.
pub fn is_allowed_for_start(headers: &HeaderMap) -> bool {
    if let Some(value) = find_header(headers, ALLOW_KEY) {
        return value == "true";
    }

    let text = |key| find_header(headers, key).map(|value| value.to_str().unwrap_or_default());
    if text("grpcgateway-accept").is_some() {
        return text("grpcgateway-user-agent").is_none_or(|agent| agent.starts_with("meridian-"));
    }

    // The command line uses the Rust SDK, but its reads are linearizable.
    text("user-agent")
        .is_some_and(|agent| agent.contains("meridian-client/") && !agent.starts_with("meridian/"))
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn only_sdks_get_stale_documents_without_asking() {
        let http = ("grpcgateway-accept", "*/*");
        let curl = ("grpcgateway-user-agent", "curl/8");
        for (given, expected) in [
            (&[http][..], true),
            (&[http, ("grpcgateway-user-agent", "meridian-go/0.2.0")], true),
            (&[("user-agent", "shop meridian-client/0.2.0")], true),
            (&[http, curl, (ALLOW_KEY, "true")], true),
            (&[http, curl], false),
            (&[http, (ALLOW_KEY, "false")], false),
            (&[("user-agent", "meridian/0.2.0 meridian-client/0.2.0")], false),
            (&[("user-agent", "grpc-go/1.70")], false),
        ] {
            let mut headers = HeaderMap::new();
            for (name, value) in given {
                headers.insert(*name, HeaderValue::from_static(value));
            }
            assert_eq!(is_allowed_for_start(&headers), expected, "{given:?}");
        }
    }
}
