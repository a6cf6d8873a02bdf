//! Server-sent events: one document, or several documents of the same revision.
//!
//! The events are those of the members, and one more, which says where the values come from:
//!
//! ```text
//!   event: source
//!   data: {"source":"member"}          or `memory` while no member answers, or `disk`
//! ```
//!
//! A stream reads the shared state of its feed. Only the event that is being sent is copied: a slow program skips intermediate states.
//! If the cluster was restored and has a lower revision, the stream ends, because programs accept that only in a new stream.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http::{Response, StatusCode};
use meridian_client::config::api::WatchDocumentsResponse;
use meridian_client::config::group::{DocumentSource, GroupState};
use meridian_document_http::event_id::EventId;
use meridian_document_http::events::{self, HEARTBEAT, HEARTBEAT_INTERVAL};
use meridian_document_http::response::with_media_type;
use meridian_http::Body;
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::Instant;

use crate::answer::Problem;
use crate::documents;
use crate::feeds::{PATIENCE, Reading};

/// The form of the events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// One document.
    One,
    /// Several documents, with their revision.
    Several,
}

/// An open stream.
pub struct EventStream {
    reading: Reading,
    states: watch::Receiver<Arc<GroupState>>,
    form: Form,
    /// What the program has: the checksum of each document.
    known: HashMap<Arc<str>, u32>,
    /// The last round that was sent. `None` at first.
    round: Option<u64>,
    /// The epoch of the cluster and its revision.
    reached: (u64, i64),
    source: &'static str,
    waiting: VecDeque<Part>,
    /// How long the first events wait for documents that the agent does not have yet.
    patience_end: Instant,
    has_ended: bool,
    _permit: OwnedSemaphorePermit,
}

/// A part of a stream.
pub enum Part {
    Document(Arc<WatchDocumentsResponse>),
    /// Where the values come from: `member`, `memory` or `disk`.
    Source(&'static str),
    /// Another server-sent event.
    Text(Bytes),
    /// The reason why the stream ends.
    End(Problem),
}

/// Tells a program why the agent has no document yet.
fn unavailable_event(name: &str, state: &GroupState) -> Bytes {
    let problem = documents::unavailable(name, state);
    let (application, document) = name.split_once('/').unwrap_or((name, ""));
    let data = json!({
        "application": application,
        "document": document,
        "problem": problem.code,
        "message": problem.message,
        "status": problem.status.as_u16(),
    });
    format!("event: missing\ndata: {data}\n\n").into()
}

impl EventStream {
    pub fn new(
        reading: Reading,
        form: Form,
        known: HashMap<Arc<str>, EventId>,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let known = known.into_iter().map(|(name, id)| (name, id.sum));
        Self {
            states: reading.feed.group.subscribe(),
            reading,
            form,
            known: known.collect(),
            round: None,
            reached: (0, 0),
            source: "",
            waiting: VecDeque::new(),
            patience_end: Instant::now() + PATIENCE,
            has_ended: false,
            _permit: permit,
        }
    }

    pub fn response(self) -> Response<Body> {
        let lines = futures::stream::unfold(self, |mut stream| async {
            let text = stream.next().await?;
            Some((Ok::<_, Infallible>(text), stream))
        });
        with_media_type(StatusCode::OK, "text/event-stream", Body::from_stream(lines))
    }

    /// The next server-sent event.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            let text = match self.take().await? {
                Part::Text(text) => Some(text),
                Part::Document(event) => self.render(&event),
                Part::Source(source) => {
                    let data = json!({"source": source});
                    Some(format!("event: source\ndata: {data}\n\n").into())
                }
                Part::End(problem) => Some(events::end(problem.value(), problem.status.as_u16())),
            };
            if text.is_some() {
                return text;
            }
        }
    }

    /// Whether the last documents do not come from a member that answers. The part with the source follows them.
    pub fn is_stale(&self) -> bool {
        !matches!(self.source, "" | "member")
    }

    /// The revision of which the last documents are the current ones. `None` for documents from the disk, which have only their own.
    pub fn read_revision(&self) -> Option<i64> {
        Some(self.reached.1).filter(|_| self.source != "disk")
    }

    /// The next part of the stream. Waits for it.
    pub async fn take(&mut self) -> Option<Part> {
        loop {
            if let Some(next) = self.waiting.pop_front() {
                return Some(next);
            }
            if self.has_ended {
                return None;
            }
            let state = Arc::clone(&self.states.borrow_and_update());
            let is_complete =
                self.reading.names.iter().all(|name| state.documents.contains_key(name));
            let is_waiting = self.round.is_none() && !is_complete;
            if !is_waiting || Instant::now() >= self.patience_end {
                self.collect(&state);
                if !self.waiting.is_empty() || self.has_ended {
                    continue;
                }
            }
            let pause = Instant::now() + HEARTBEAT_INTERVAL;
            let wake = if is_waiting { pause.min(self.patience_end) } else { pause };
            tokio::select! {
                changed = self.states.changed() => {
                    if changed.is_err() {
                        return None;
                    }
                }
                () = tokio::time::sleep_until(wake) => {
                    if wake == pause {
                        return Some(Part::Text(HEARTBEAT));
                    }
                }
            }
        }
    }

    /// Collects what has changed since the last round.
    fn collect(&mut self, state: &GroupState) {
        let (epoch, read_revision) = self.reached;
        let has_values = read_revision > 0;
        if has_values && (state.epoch != epoch || state.read_revision < read_revision) {
            let text = "the cluster was restored from a backup: connect again for its documents";
            let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "RESTORED", text);
            self.waiting.push_back(Part::End(problem));
            self.has_ended = true;
            return;
        }
        let is_first = self.round.is_none();
        let before = self.round.replace(state.round).unwrap_or_default();
        // Without a stream, no member has answered, although no call may have failed yet.
        let is_away = state.trouble.is_some() || state.streams == 0;
        let mut source = if is_away { "memory" } else { "member" };
        let mut has_changes = false;
        let mut read_revision = state.read_revision;
        for name in &self.reading.names {
            let Some(document) = state.documents.get(name) else {
                if is_first && self.form == Form::Several {
                    self.waiting.push_back(Part::Text(unavailable_event(name, state)));
                }
                continue;
            };
            if document.source == DocumentSource::Disk {
                source = "disk";
                let revision = document.event.state.as_ref().map(|state| state.read_revision);
                read_revision = read_revision.max(revision.unwrap_or_default());
            }
            if !is_first && document.round <= before {
                continue;
            }
            let known = self.known.remove(name);
            let sum = document.event.state.as_ref().map_or(0, |state| state.sum);
            if known.is_none_or(|known| known == 0 || known != sum) {
                has_changes = true;
                self.waiting.push_back(Part::Document(Arc::clone(&document.event)));
            }
            if let Some(prepared) = &document.prepared {
                has_changes = true;
                self.waiting.push_back(Part::Document(Arc::clone(prepared)));
            }
        }
        if self.form == Form::Several && (has_changes || is_first) {
            let revision = WatchDocumentsResponse { read_revision, ..Default::default() };
            self.waiting.push_back(Part::Document(Arc::new(revision)));
        }
        // The revisions of the cache may belong to another cluster.
        self.reached = (state.epoch, state.read_revision);
        if source != self.source {
            self.source = source;
            self.waiting.push_back(Part::Source(source));
        }
    }

    fn render(&self, event: &WatchDocumentsResponse) -> Option<Bytes> {
        match (self.form, &event.state) {
            (Form::One, Some(state)) => events::document(state, json!([]), "json").ok(),
            (Form::One, None) => None,
            (Form::Several, _) => events::of_several(event).ok(),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_client::config::api::WatchConfigResponse;
    use meridian_client::config::group::{GroupTarget, GroupedDocument};
    use meridian_client::{Client, Options};
    use tokio::sync::Semaphore;

    use super::*;
    use crate::feeds::Feeds;

    fn state(revision: i64, read_revision: i64, source: DocumentSource) -> GroupState {
        let state = WatchConfigResponse { read_revision: revision, ..Default::default() };
        let event = WatchDocumentsResponse { state: Some(state), ..Default::default() };
        let document = GroupedDocument {
            event: Arc::new(event),
            prepared: None,
            source,
            round: 1,
            written: None,
        };
        let documents = HashMap::from([("shop/limits".into(), document)]);
        GroupState { documents, round: 1, read_revision, ..Default::default() }
    }

    #[tokio::test]
    async fn a_stream_is_old_until_a_member_has_answered() {
        // It never answers.
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = member.local_addr().unwrap().to_string();
        let client = Client::lazy([address], Options::default()).unwrap();
        let feeds = Feeds::new(client, None, &GroupTarget::default(), &[]);
        let open = || {
            let reading = feeds.follow(&GroupTarget::default(), vec!["shop/limits".into()]);
            let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
            EventStream::new(reading.unwrap(), Form::Several, HashMap::new(), permit)
        };
        let mut stream = open();
        stream.collect(&GroupState::default());
        assert!(stream.is_stale(), "no call has failed yet");
        stream.collect(&GroupState { streams: 1, ..state(100, 300, DocumentSource::Member) });
        assert!(!stream.is_stale());
        // The document has not changed since revision 100.
        assert_eq!(stream.read_revision(), Some(300));
        let mut stream = open();
        stream.collect(&state(100, 0, DocumentSource::Disk));
        assert!(stream.is_stale());
        assert_eq!(stream.read_revision(), None);
    }
}
