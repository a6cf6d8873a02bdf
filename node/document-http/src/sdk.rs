//! What Meridian's SDKs follow in a stream of documents besides documents: definitions of flags, and secrets.
//!
//! They are in the same kind of stream, so that an SDK needs one mechanism for failover, revisions and its cache.

use http::HeaderMap;

/// Asks for the documents `flags` of a stream as definitions for the engines of flagd's logic.
pub const FLAGS_HEADER: &str = "meridian-flags";

/// In the response to a report: the processes of an instance may have the same name.
pub const PROCESSES_HEADER: &str = "meridian-processes";

/// In place of an application: the "document" is the name of a secret. No application can have this name.
pub const SECRETS: &str = "$secret";
/// In place of an application: the document is the manifest of the application with its name.
pub const MANIFESTS: &str = "$application";
/// In place of an application: the document is `APPLICATION/DOCUMENT`, with one value for each flat
/// name. Unlike a new field, older members refuse this instead of sending the nested document.
pub const FLAT: &str = "$flat";

/// Whether a request has [`FLAGS_HEADER`].
pub fn wants_definitions(headers: &HeaderMap) -> bool {
    headers.get(FLAGS_HEADER).is_some_and(|value| value == "flagd")
}

/// Whether a request accepts documents as differences from those that its client has.
pub fn wants_differences(headers: &HeaderMap) -> bool {
    headers.get("meridian-differences").is_some_and(|value| value == "true")
}
