//! Streams of documents.

use std::collections::HashMap;
use std::sync::Arc;

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use http::HeaderMap;
use meridian_client::config::live::FEEDS_MAX;
use meridian_document_http::event_id::EventId;
use meridian_proto::api::v1::{
    FollowedDocument, WatchConfigRequest, WatchConfigResponse, WatchDocumentsRequest,
    WatchDocumentsResponse,
};
use tonic::{Request, Response, Status};

use super::{check_format, status, target};
use crate::answer::Problem;
use crate::documents;
use crate::events::{EventStream, Form, Part};
use crate::query::invalid;
use crate::router::Router;

type Documents = BoxStream<'static, Result<WatchConfigResponse, Status>>;

/// A stream with one document.
///
/// While no member answers, it contains the document once more, with a `problem`: the client then says that its value may be old.
struct DocumentStream {
    events: EventStream,
    /// The last document, if there is one.
    last: Option<WatchConfigResponse>,
    is_stale: bool,
    has_ended: bool,
}

impl DocumentStream {
    fn new(events: EventStream) -> Self {
        Self { events, last: None, is_stale: false, has_ended: false }
    }

    async fn next(&mut self) -> Option<Result<WatchConfigResponse, Problem>> {
        while !self.has_ended {
            match self.events.take().await? {
                Part::Text(_) => {}
                Part::Source(source) => {
                    let was_stale = std::mem::replace(&mut self.is_stale, source != "member");
                    if let Some(last) = self.last.clone().filter(|_| self.is_stale != was_stale) {
                        return Some(Ok(self.marked(last)));
                    }
                }
                Part::Document(event) => {
                    let Some(mut state) = event.state.clone() else {
                        continue;
                    };
                    if event.denied {
                        self.has_ended = true;
                        let name = format!("{}/{}", event.application, event.document);
                        return Some(Err(documents::missing(&event, &name, &state.problem)));
                    }
                    // With the first document already: an old one would look like a restored cluster.
                    self.is_stale = self.events.is_stale();
                    // That of its last change would look like one, too, to a client that had the document from a shared stream.
                    state.read_revision =
                        self.events.read_revision().unwrap_or(state.read_revision);
                    self.last = Some(state.clone()).filter(|state| state.body.is_some());
                    return Some(Ok(self.marked(state)));
                }
                Part::End(problem) => return Some(Err(problem)),
            }
        }
        None
    }

    fn marked(&self, mut state: WatchConfigResponse) -> WatchConfigResponse {
        if self.is_stale && state.body.is_some() {
            state.problem = "UNAVAILABLE".into();
        }
        state
    }
}

/// Follows one document.
pub(super) fn watch(
    router: &Router,
    request: &Request<WatchConfigRequest>,
) -> Result<Response<Documents>, Status> {
    let asked = request.get_ref();
    let headers: &HeaderMap = request.metadata().as_ref();
    if headers.contains_key("meridian-flat-names") {
        let problem = invalid("the agent has no documents with flat names");
        return Err(status(&problem.hint("ask a member")));
    }
    let open = || {
        let name = router.served(&asked.application, &asked.document)?;
        check_format(&asked.format)?;
        let target = target(router, asked.target.as_ref())?;
        router.open(target, vec![name.into()], Form::One, HashMap::new(), headers)
    };
    let stream = open().map_err(|problem| status(&problem))?;
    let responses = futures::stream::unfold(DocumentStream::new(stream), |mut stream| async {
        let next = stream.next().await?;
        Some((next, stream))
    });
    Ok(Response::new(responses.map_err(|problem| status(&problem)).boxed()))
}

/// A stream with several documents.
///
/// While the agent reaches no member, the last revision is repeated with a `message`: the client then says that its values may be old.
struct GroupStream {
    events: EventStream,
    /// Documents that the agent does not serve.
    refused: Vec<WatchDocumentsResponse>,
    read_revision: i64,
    is_stale: bool,
}

impl GroupStream {
    async fn next(&mut self) -> Option<Result<WatchDocumentsResponse, Problem>> {
        if let Some(refused) = self.refused.pop() {
            return Some(Ok(refused));
        }
        loop {
            match self.events.take().await? {
                Part::Text(_) => {}
                Part::Source(source) => {
                    let was_stale = std::mem::replace(&mut self.is_stale, source != "member");
                    if self.is_stale != was_stale {
                        return Some(Ok(self.revision()));
                    }
                }
                Part::Document(event) if event.state.is_some() => {
                    return Some(Ok((*event).clone()));
                }
                Part::Document(event) => {
                    // With the first revision already: an old one would look like a restored cluster.
                    self.is_stale = self.events.is_stale();
                    self.read_revision = event.read_revision;
                    return Some(Ok(self.revision()));
                }
                Part::End(problem) => return Some(Err(problem)),
            }
        }
    }

    fn revision(&self) -> WatchDocumentsResponse {
        let message = if self.is_stale { "the agent reaches no member" } else { "" };
        WatchDocumentsResponse {
            read_revision: self.read_revision,
            message: message.into(),
            ..WatchDocumentsResponse::default()
        }
    }
}

fn refusal(asked: &FollowedDocument, problem: &Problem) -> WatchDocumentsResponse {
    WatchDocumentsResponse {
        application: asked.application.clone(),
        document: asked.document.clone(),
        state: Some(WatchConfigResponse {
            problem: (*problem.code).to_owned(),
            ..WatchConfigResponse::default()
        }),
        message: problem.message.clone(),
        ..WatchDocumentsResponse::default()
    }
}

/// Follows several documents. One that is not served does not end the stream, unless there is no other one.
pub(super) fn watch_documents(
    router: &Router,
    request: &Request<WatchDocumentsRequest>,
) -> Result<Response<BoxStream<'static, Result<WatchDocumentsResponse, Status>>>, Status> {
    let asked = request.get_ref();
    let open = || {
        if asked.documents.is_empty() || asked.documents.len() > FEEDS_MAX {
            return Err(invalid(format!("name 1 to {FEEDS_MAX} documents")));
        }
        let target = target(router, asked.target.as_ref())?;
        let (mut names, mut known, mut refused) = (vec![], HashMap::new(), vec![]);
        let mut reason = None;
        for document in &asked.documents {
            match router.served(&document.application, &document.document) {
                Ok(name) => {
                    let name: Arc<str> = name.into();
                    known.extend(EventId::read(&document.known).map(|id| (Arc::clone(&name), id)));
                    names.push(name);
                }
                Err(problem) => {
                    refused.push(refusal(document, &problem));
                    reason = Some(problem);
                }
            }
        }
        if let Some(problem) = reason.filter(|_| names.is_empty()) {
            return Err(problem);
        }
        let headers: &HeaderMap = request.metadata().as_ref();
        let events = router.open(target, names, Form::Several, known, headers)?;
        Ok(GroupStream { events, refused, read_revision: 0, is_stale: false })
    };
    let stream = open().map_err(|problem| status(&problem))?;
    let responses = futures::stream::unfold(stream, |mut stream| async {
        let next = stream.next().await?;
        Some((next, stream))
    });
    Ok(Response::new(responses.map_err(|problem| status(&problem)).boxed()))
}
