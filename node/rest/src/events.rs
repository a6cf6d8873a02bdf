//! Server-sent events: effective documents, at the start and after every change, or only what has changed.
//!
//! ```text
//!   event: changed                      for `/v1/events`, without an id
//!   data: {"revision":42,"topics":["TOPIC_KEYS"],..}
//! ```
//!
//! [`meridian_document_http::events`] describes the events with documents.
//!
//! The events come from a gRPC watch. Only the event that is being sent is buffered: a slow client skips intermediate
//! states and gets the newest one.

use std::convert::Infallible;

use axum::body::Body;
use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode};
use meridian_data_plane::service::gateway::response::Messages;
use meridian_data_plane::service::heartbeat;
use meridian_document_http::event_id::EventId;
use meridian_document_http::events::{self, HEARTBEAT};
use meridian_http::with_media_type;
use meridian_member::stale;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_proto::api::v1::{WatchConfigResponse, WatchDocumentsResponse};
use prost::Message as _;
use prost_reflect::MessageDescriptor;
use serde_json::{Value, json};

use super::answer;
use super::shared_events::SharedEvents;

/// The header with the id of the last received event.
pub const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// Parses `Last-Event-ID`.
pub fn last_event_id(headers: &HeaderMap) -> Result<Option<EventId>, HttpError> {
    let Some(value) = headers.get(LAST_EVENT_ID) else {
        return Ok(None);
    };
    let id = value.to_str().ok().and_then(EventId::read);
    let reason = "Last-Event-ID must be the id of an event of this stream";
    id.map(Some).ok_or_else(|| HttpError::Malformed(reason.into()))
}

/// What all streams of this member have in common.
static SHARED: SharedEvents = SharedEvents::new();

/// The form of the events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Form {
    /// One document in this format.
    Document { format: String },
    /// Several documents of the same revision.
    Documents,
    /// What has changed, without documents.
    Notifications,
}

struct Events {
    messages: Messages,
    descriptor: MessageDescriptor,
    form: Form,
    has_ended: bool,
}

/// The response with the events of a watch.
pub fn stream(
    messages: Messages,
    descriptor: MessageDescriptor,
    form: Form,
    request: &HeaderMap,
) -> Response<Body> {
    // Boxed, because `unfold` moves its state several times for each event.
    let events = Box::new(Events { messages, descriptor, form, has_ended: false });
    let lines = futures::stream::unfold(events, |mut events| async {
        let text = events.next().await?;
        Some((Ok::<_, Infallible>(text), events))
    });
    let source = stale::is_marked().then(|| Ok(stale_source()));
    let body = Body::from_stream(futures::stream::iter(source).chain(lines));
    let mut response = with_media_type(StatusCode::OK, "text/event-stream", body);
    // Disables buffering in nginx.
    let headers = response.headers_mut();
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    heartbeat::add(&mut response, HEARTBEAT, meridian_http::requested_heartbeat(request));
    response
}

/// The first event of a member that is cut off. An agent without members sends the same.
fn stale_source() -> Bytes {
    let data = json!({"source": stale::SOURCE, "code": stale::CODE, "message": stale::NOTICE});
    format!("event: source\ndata: {data}\n\n").into()
}

impl Events {
    async fn next(&mut self) -> Option<Bytes> {
        if self.has_ended {
            return None;
        }
        let event = match self.messages.next().await {
            Ok(None) => return None,
            Ok(Some(message)) => self.event(message),
            Err(status) => Err(Problem::from(&status)),
        };
        Some(event.unwrap_or_else(|problem| {
            self.has_ended = true;
            events::end(problem.value(), problem.status.as_u16())
        }))
    }

    fn event(&self, message: Bytes) -> Result<Bytes, Problem> {
        if self.form == Form::Notifications {
            let message = answer::read(&self.descriptor, message)?;
            let data = answer::json_text(&message)?;
            let head = b"event: changed\ndata: ".as_slice();
            return Ok([head, &data, b"\n\n"].concat().into());
        }
        if let Some(text) = SHARED.find(&self.form, &message) {
            return Ok(text);
        }
        let (text, has_secrets) = self.document_event(message.clone())?;
        // Secrets stay in memory no longer than necessary.
        if !has_secrets {
            SHARED.add(&self.form, &message, text.clone());
        }
        Ok(text)
    }

    /// The event with a document, and whether it contains secrets.
    fn document_event(&self, message: Bytes) -> Result<(Bytes, bool), Problem> {
        if let Form::Document { format } = &self.form {
            let state = WatchConfigResponse::decode(message.clone()).map_err(unreadable)?;
            let changed = match &*state.changed {
                [] => json!([]),
                _ => self.changed(message)?,
            };
            let text = events::document(&state, changed, format).map_err(unreadable)?;
            return Ok((text, state.has_secrets));
        }
        let event = WatchDocumentsResponse::decode(message).map_err(unreadable)?;
        let has_secrets = event.state.as_ref().is_some_and(|state| state.has_secrets);
        Ok((events::of_several(&event).map_err(unreadable)?, has_secrets))
    }

    /// The changed values of a document with their origin.
    fn changed(&self, message: Bytes) -> Result<Value, Problem> {
        let mut message = answer::read(&self.descriptor, message)?;
        message.clear_field_by_name("body");
        message.clear_field_by_name("difference");
        let mut value = answer::json_value(&message)?;
        Ok(value.get_mut("changed").map(Value::take).unwrap_or_default())
    }
}

fn unreadable(error: impl std::fmt::Display) -> Problem {
    Problem::from(&tonic::Status::internal(error.to_string()))
}
