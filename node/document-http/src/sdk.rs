//! What Meridian's SDKs follow in a stream of documents besides documents: definitions of flags, and secrets.
//!
//! They are in the same kind of stream, so that an SDK needs one mechanism for failover, revisions and its cache.

use http::{HeaderMap, HeaderValue};
use meridian_flags::flagd::Reader;

/// Asks for the documents `flags` of a stream as [`meridian_flags::flagd::for_sdk`] writes them.
pub const FLAGS_HEADER: &str = "meridian-flags";

/// In the response to a report: the processes of an instance may have the same name.
pub const PROCESSES_HEADER: &str = "meridian-processes";

/// In place of an application: the "document" is the name of a secret. No application can have this name.
pub const SECRETS: &str = "$secret";

/// The engine for which a request wants the definitions of flags; none if it wants plain documents.
pub fn requested_reader(headers: &HeaderMap) -> Option<Reader> {
    match headers.get(FLAGS_HEADER).map(HeaderValue::as_bytes)? {
        b"flagd" => Some(Reader::Any),
        b"flagd-js" => Some(Reader::JavaScript),
        _ => None,
    }
}
