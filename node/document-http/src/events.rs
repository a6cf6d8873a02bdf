//! Server-sent events with documents.
//!
//! ```text
//!   one document                         several documents of one revision
//!     id: 42-1f00a9c3
//!     event: document                      event: document
//!     data: {"document":{..},..}           data: {"application":"shop","document":"limits","id":"42-1f00a9c3","content":{..},..}
//!     event: missing                       event: missing
//!     data: {"problem":"..",..}            data: {"application":"shop","document":"limits","problem":"..","status":404,..}
//!                                          event: revision
//!                                          data: {"read_revision":42}
//!     event: end                           event: end
//!     data: {"code":"..","message":"..","status":503,"retry":true}
//! ```
//!
//! For a client that asks for it, `difference` can replace the text of the document.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use meridian_proto::api::v1::{
    ConfigDifference, ConfigRollout, WatchConfigResponse, WatchDocumentsResponse,
};
use meridian_proto::timestamp;
use serde_json::{Value, json};

use crate::event_id::EventId;

/// An empty comment, which clients ignore.
pub const HEARTBEAT: Bytes = Bytes::from_static(b":\n\n");

/// A document or the reason why there is none. `changed` is the JSON of the changed values with their origin. Fails if the document
/// is no text.
pub fn document(
    state: &WatchConfigResponse,
    changed: Value,
    format: &str,
) -> Result<Bytes, std::str::Utf8Error> {
    let id = EventId { revision: state.read_revision, sum: state.sum };
    let mut fields = fields(state);
    if let Some(fields) = fields.as_object_mut() {
        fields.insert("changed".into(), changed);
        fields.insert("sum".into(), state.sum.into());
        fields.insert("masked_sha256".into(), state.masked_sha256.as_str().into());
        fields.insert("problem".into(), state.problem.as_str().into());
    }
    let rest = fields.to_string();
    let (name, data) = match &state.body {
        Some(body) => ("document", with_document("document", body, format, &rest)?),
        None if state.difference.is_some() => ("document", rest),
        None => ("missing", rest),
    };
    Ok(format!("id: {id}\nevent: {name}\ndata: {data}\n\n").into())
}

/// An event of a stream with several documents. Fails if the document is no text.
pub fn of_several(event: &WatchDocumentsResponse) -> Result<Bytes, std::str::Utf8Error> {
    let Some(state) = &event.state else {
        let data = json!({"read_revision": event.read_revision});
        return Ok(format!("event: revision\ndata: {data}\n\n").into());
    };
    let (application, document) = (&event.application, &event.document);
    if state.body.is_none() && state.difference.is_none() {
        let data = json!({
            "application": application,
            "document": document,
            "problem": state.problem,
            "message": event.message,
            "status": if event.denied { 403 } else { 404 },
        });
        return Ok(format!("event: missing\ndata: {data}\n\n").into());
    }
    let mut fields = fields(state);
    if let Some(fields) = fields.as_object_mut() {
        fields.insert("application".into(), application.as_str().into());
        fields.insert("document".into(), document.as_str().into());
        fields.insert("id".into(), event.id.as_str().into());
    }
    let data = match &state.body {
        Some(body) => with_document("content", body, "json", &fields.to_string())?,
        None => fields.to_string(),
    };
    Ok(format!("event: document\ndata: {data}\n\n").into())
}

/// The last event of a stream: the JSON of the reason, with the HTTP status of a request that fails for it.
pub fn end(mut reason: Value, status: u16) -> Bytes {
    if let Some(fields) = reason.as_object_mut() {
        fields.insert("status".into(), status.into());
        fields.insert("retry".into(), is_temporary(status).into());
    }
    format!("event: end\ndata: {reason}\n\n").into()
}

/// Whether another member may answer, or the same one soon. Otherwise the reason lasts until somebody removes it.
fn is_temporary(status: u16) -> bool {
    status >= 500 || matches!(status, 408 | 429)
}

/// The fields about a document that all streams have.
fn fields(state: &WatchConfigResponse) -> Value {
    let mut fields = json!({
        "revision": state.revision,
        "read_revision": state.read_revision,
        "sha256": state.sha256,
        "masked": state.masked,
        "binary": state.binary,
        "has_secrets": state.has_secrets,
    });
    if let (Some(rollout), Some(fields)) = (&state.rollout, fields.as_object_mut()) {
        fields.insert("rollout".into(), rollout_fields(rollout));
    }
    if let (Some(difference), Some(fields)) = (&state.difference, fields.as_object_mut()) {
        fields.insert("difference".into(), difference_fields(difference));
    }
    fields
}

/// New bytes are Base64, because a piece can end within a character.
fn difference_fields(difference: &ConfigDifference) -> Value {
    let pieces = difference.pieces.iter().map(|piece| match &*piece.added {
        [] => json!([piece.start, piece.length]),
        added => STANDARD.encode(added).into(),
    });
    json!({"pieces": pieces.collect::<Value>(), "sha256": difference.sha256})
}

fn rollout_fields(rollout: &ConfigRollout) -> Value {
    let ConfigRollout { change, prepare, from_unix_ms } = rollout;
    let mut fields = json!({"change": change, "prepare": prepare, "from_unix_ms": from_unix_ms});
    if let (1.., Some(fields)) = (*from_unix_ms, fields.as_object_mut()) {
        fields.insert("from".into(), timestamp::format_utc(*from_unix_ms).into());
    }
    fields
}

/// Adds a document to the text of a JSON object: JSON is embedded, other formats are strings.
pub fn with_document(
    name: &str,
    body: &[u8],
    format: &str,
    rest: &str,
) -> Result<String, std::str::Utf8Error> {
    let body = std::str::from_utf8(body)?;
    let body = match format {
        // In JSON line feeds only occur between values. They would end a line of an event.
        "" | "json" => body.replace('\n', ""),
        _ => Value::from(body).to_string(),
    };
    let rest = rest.strip_prefix('{').unwrap_or(rest);
    Ok(format!("{{\"{name}\":{body},{rest}"))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn state() -> WatchConfigResponse {
        WatchConfigResponse {
            body: Some(Bytes::from_static(b"{\n  \"max\": 3\n}")),
            revision: 41,
            read_revision: 42,
            sum: 7,
            sha256: "ab".into(),
            masked: vec!["/key".into()],
            ..WatchConfigResponse::default()
        }
    }

    /// The name and data of an event.
    fn parse(event: &Bytes) -> (String, Value) {
        let text = std::str::from_utf8(event).unwrap();
        let line = |name: &str| text.lines().find_map(|line| line.strip_prefix(name)).unwrap();
        assert!(text.ends_with("\n\n") && text.trim_end().lines().count() <= 3, "{text}");
        (line("event: ").to_owned(), serde_json::from_str(line("data: ")).unwrap())
    }

    #[test]
    fn documents_are_embedded_in_one_line() {
        let event = document(&state(), json!([]), "json").unwrap();
        assert!(event.starts_with(b"id: 42-00000007\n"));
        let (name, data) = parse(&event);
        assert_eq!((&*name, &data["document"]), ("document", &json!({"max": 3})));
        assert_eq!((&data["sha256"], &data["masked"]), (&json!("ab"), &json!(["/key"])));

        let several = WatchDocumentsResponse {
            application: "shop".into(),
            document: "limits".into(),
            id: "42-00000007".into(),
            state: Some(state()),
            ..WatchDocumentsResponse::default()
        };
        let (name, data) = parse(&of_several(&several).unwrap());
        assert_eq!((&*name, &data["content"]), ("document", &json!({"max": 3})));
        assert_eq!((&data["document"], &data["id"]), (&json!("limits"), &json!("42-00000007")));
    }

    #[test]
    fn other_events_say_what_to_do() {
        let denied = WatchDocumentsResponse {
            state: Some(WatchConfigResponse::default()),
            denied: true,
            ..WatchDocumentsResponse::default()
        };
        let (name, data) = parse(&of_several(&denied).unwrap());
        assert_eq!((&*name, &data["status"]), ("missing", &json!(403)));
        let revision = WatchDocumentsResponse { read_revision: 9, ..Default::default() };
        let (name, data) = parse(&of_several(&revision).unwrap());
        assert_eq!((&*name, data), ("revision", json!({"read_revision": 9})));
        for (status, retry) in [(403, false), (401, false), (429, true), (503, true)] {
            let (name, data) = parse(&end(json!({"code": "X"}), status));
            assert_eq!((&*name, &data["retry"]), ("end", &json!(retry)), "{status}");
        }
    }
}
