//! Stale answers of a member that is cut off: who accepts them, and how they are marked.
//!
//! ```text
//!   request    meridian-allow-stale: true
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
