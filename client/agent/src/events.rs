//! Server-sent events: one document, or several documents of the same revision.
//!
//! The events are those of the members, and one more, which says where the values come from:
//!
//! ```text
//!   event: source
//!   data: {"source":"member"}          or `memory` while no member answers, or `disk`
//! ```
//!
//! It also has `code` and `message` while the members reject the agent's credential.
//!
//! A stream reads the shared state of its feed. Only the event that is being sent is copied: a slow program skips intermediate states.
//! If the cluster was restored and has a lower revision, the stream ends, because programs accept that only in a new stream.

use std::collections::{HashMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderValue, Response, StatusCode};
use meridian_client::config::api::WatchDocumentsResponse;
use meridian_client::config::group::{DocumentSource, GroupState, GroupedDocument};
use meridian_client::relay::{AGENT_CACHE, AGENT_CREDENTIAL};
use meridian_document_http::event_id::EventId;
use meridian_document_http::events::{self, HEARTBEAT};
use meridian_http::{Body, HEARTBEAT_INTERVAL, with_media_type};
use serde_json::json;
use tokio::sync::{OwnedSemaphorePermit, watch};
use tokio::time::Instant;

use crate::answer::Problem;
use crate::definitions::{Converter, FlagForm};
use crate::documents;
use crate::feeds::{PATIENCE, Reading, too_old_for};
use crate::refusal::is_refusal;

/// The form of the events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// One document.
    One,
    /// Several documents, with their revision.
    Several,
}

/// What a program asks for besides its documents.
pub struct Subscription {
    pub form: Form,
    pub flags: FlagForm,
    /// The interval of heartbeats; `None` for the usual one.
    pub heartbeat: Option<Duration>,
    /// What the program has.
    pub known: HashMap<Arc<str>, EventId>,
    /// The events for documents that the agent does not serve.
    pub refused: Vec<WatchDocumentsResponse>,
}

/// Where the values of a stream come from.
#[derive(Default, PartialEq, Eq)]
pub struct Source {
    /// `member`, `memory` or `disk`; empty before the first values.
    name: &'static str,
    /// Set while the members reject the agent's credential.
    refusal: Option<String>,
}

impl Source {
    /// The code of the reason why the values may be old; empty if they are current.
    pub fn code(&self) -> &'static str {
        match self.name {
            "" | "member" => "",
            _ if self.refusal.is_some() => AGENT_CREDENTIAL,
            "disk" => AGENT_CACHE,
            _ => "UNAVAILABLE",
        }
    }

    /// The same reason for people.
    pub fn message(&self) -> &str {
        let outage = if self.code().is_empty() { "" } else { "the agent reaches no member" };
        self.refusal.as_deref().unwrap_or(outage)
    }

    fn event(&self) -> Bytes {
        let data = match &self.refusal {
            Some(message) => json!({"source": self.name, "code": self.code(), "message": message}),
            None => json!({"source": self.name}),
        };
        format!("event: source\ndata: {data}\n\n").into()
    }
}

/// An open stream.
pub struct EventStream {
    reading: Reading,
    states: watch::Receiver<Arc<GroupState>>,
    form: Form,
    flags: FlagForm,
    converter: Arc<Converter>,
    heartbeat: Option<Duration>,
    /// What the program has: the checksum of each document.
    known: HashMap<Arc<str>, u32>,
    /// The last round that was sent. `None` at first.
    round: Option<u64>,
    /// The epoch of the cluster and its revision.
    reached: (u64, i64),
    source: Source,
    waiting: VecDeque<Part>,
    /// How long the first events wait for documents that the agent does not have yet.
    patience_end: Instant,
    has_ended: bool,
    _permit: OwnedSemaphorePermit,
}

/// A part of a stream.
pub enum Part {
    Document(Arc<WatchDocumentsResponse>),
    /// [`EventStream::source`] has changed.
    Source,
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

/// Says whose credential was rejected, if that is why a document has ended.
fn explained(event: Arc<WatchDocumentsResponse>) -> Arc<WatchDocumentsResponse> {
    if event.state.as_ref().is_none_or(|state| state.problem != AGENT_CREDENTIAL) {
        return event;
    }
    let message = Problem::of_credential(&event.message).text();
    Arc::new(WatchDocumentsResponse { message, ..Arc::unwrap_or_clone(event) })
}

/// Makes a stream usable behind nginx, which would collect its data, and confirms the interval of its heartbeats.
pub fn as_stream(mut response: Response<Body>, heartbeat: Option<Duration>) -> Response<Body> {
    let headers = response.headers_mut();
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    meridian_http::confirm_heartbeat(headers, heartbeat);
    response
}

impl EventStream {
    pub fn new(
        reading: Reading,
        subscription: Subscription,
        converter: Arc<Converter>,
        permit: OwnedSemaphorePermit,
    ) -> Self {
        let Subscription { form, flags, heartbeat, known, refused } = subscription;
        Self {
            states: reading.feed.group.subscribe(),
            reading,
            form,
            flags,
            converter,
            heartbeat,
            known: known.into_iter().map(|(name, id)| (name, id.sum)).collect(),
            round: None,
            reached: (0, 0),
            source: Source::default(),
            waiting: refused.into_iter().map(|event| Part::Document(Arc::new(event))).collect(),
            patience_end: Instant::now() + PATIENCE,
            has_ended: false,
            _permit: permit,
        }
    }

    pub fn response(self) -> Response<Body> {
        let heartbeat = self.heartbeat;
        let lines = futures::stream::unfold(self, |mut stream| async {
            let text = stream.next().await?;
            Some((Ok::<_, Infallible>(text), stream))
        });
        let body = Body::from_stream(lines);
        as_stream(with_media_type(StatusCode::OK, "text/event-stream", body), heartbeat)
    }

    /// The next server-sent event.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            let text = match self.take().await? {
                Part::Text(text) => Some(text),
                Part::Document(event) => self.render(&event),
                Part::Source => Some(self.source.event()),
                Part::End(problem) => Some(events::end(problem.value(), problem.status.as_u16())),
            };
            if text.is_some() {
                return text;
            }
        }
    }

    /// Where the last documents come from. The part for a new source follows them.
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// The revision of which the last documents are the current ones. `None` until a member has answered the feed: documents from the
    /// disk or from another feed have only their own.
    pub fn read_revision(&self) -> Option<i64> {
        Some(self.reached.1).filter(|revision| *revision > 0 && self.source.name != "disk")
    }

    /// The next part of the stream. Waits for it.
    pub async fn take(&mut self) -> Option<Part> {
        // Changes of other documents of the feed do not postpone it.
        let pause = Instant::now() + self.heartbeat.unwrap_or(HEARTBEAT_INTERVAL);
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
            if !is_waiting
                || Instant::now() >= self.patience_end
                || self.reason_to_end(&state).is_some()
            {
                self.collect(&state);
                if !self.waiting.is_empty() || self.has_ended {
                    continue;
                }
            }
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

    /// Why the stream cannot continue with this state.
    fn reason_to_end(&self, state: &GroupState) -> Option<Problem> {
        let (epoch, read_revision) = self.reached;
        let has_values = read_revision > 0;
        if has_values && (state.epoch != epoch || state.read_revision < read_revision) {
            let text = "the cluster was restored from a backup: connect again for its documents";
            return Some(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "RESTORED", text));
        }
        self.reading.names.iter().find_map(|name| too_old_for(name, state))
    }

    /// Collects what has changed since the last round.
    fn collect(&mut self, state: &GroupState) {
        if let Some(problem) = self.reason_to_end(state) {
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
            }
            if document.source == DocumentSource::Disk || state.streams == 0 {
                let revision = document.event.state.as_ref().map(|state| state.read_revision);
                read_revision = read_revision.max(revision.unwrap_or_default());
            }
            if is_first || document.round > before {
                let known = self.known.remove(name);
                let news = self.news(document, known);
                has_changes |= !news.is_empty();
                self.waiting.extend(news.into_iter().map(Part::Document));
            }
        }
        if self.form == Form::Several && (has_changes || is_first) {
            let revision = WatchDocumentsResponse { read_revision, ..Default::default() };
            self.waiting.push_back(Part::Document(Arc::new(revision)));
        }
        // The revisions of the cache may belong to another cluster.
        self.reached = (state.epoch, state.read_revision);
        let refusal = state.trouble.as_ref().filter(|error| is_refusal(error));
        let refusal = refusal.map(|error| Problem::of_members(error).text());
        let source = Source { name: source, refusal };
        if source != self.source {
            self.source = source;
            self.waiting.push_back(Part::Source);
        }
    }

    /// The events of a document for a program that has the content with the checksum `known`.
    fn news(
        &self,
        document: &GroupedDocument,
        known: Option<u32>,
    ) -> Vec<Arc<WatchDocumentsResponse>> {
        let mut news = vec![];
        let event = self.converter.show(&document.event, self.flags);
        let sum = event.state.as_ref().map_or(0, |state| state.sum);
        if known.is_none_or(|known| known == 0 || known != sum) {
            news.push(if self.form == Form::Several { explained(event) } else { event });
        }
        let prepared = document.prepared.as_ref();
        let prepared = prepared.map(|event| self.converter.show(event, self.flags));
        // As at a member, the program keeps the committed document if it may not read the next one.
        news.extend(prepared.filter(|event| !event.denied));
        news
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
    use meridian_client::config::group::GroupTarget;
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
        let feeds = Feeds::new(client, None, &GroupTarget::default(), vec![]);
        let open = || {
            let reading = feeds.follow(&GroupTarget::default(), vec!["shop/limits".into()]);
            let permit = Arc::new(Semaphore::new(1)).try_acquire_owned().unwrap();
            let subscription = Subscription {
                form: Form::Several,
                flags: FlagForm::Plain,
                heartbeat: None,
                known: HashMap::new(),
                refused: vec![],
            };
            EventStream::new(reading.unwrap(), subscription, Arc::default(), permit)
        };
        let mut stream = open();
        stream.collect(&GroupState::default());
        assert_eq!(stream.source().code(), "UNAVAILABLE", "no call has failed yet");
        stream.collect(&GroupState { streams: 1, ..state(100, 300, DocumentSource::Member) });
        assert_eq!(stream.source().code(), "");
        // The document has not changed since revision 100.
        assert_eq!(stream.read_revision(), Some(300));
        let mut stream = open();
        stream.collect(&state(100, 0, DocumentSource::Disk));
        assert_eq!(stream.source().code(), AGENT_CACHE);
        assert_eq!(stream.read_revision(), None);
    }
}
