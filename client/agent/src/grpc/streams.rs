//! Streams of documents.

use std::collections::{HashMap, VecDeque};

use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use http::HeaderMap;
use meridian_client::relay::AGENT_CREDENTIAL;
use meridian_document_http::sdk::FLAT;
use meridian_proto::api::v1::{
    FollowedDocument, WatchConfigRequest, WatchConfigResponse, WatchDocumentsRequest,
    WatchDocumentsResponse,
};
use tonic::{Request, Response, Status};

use super::{check_format, target};
use crate::answer::{Problem, status};
use crate::documents;
use crate::events::{EventStream, Part};
use crate::router::Router;

type Documents = BoxStream<'static, Result<WatchConfigResponse, Status>>;

/// A stream with one document.
///
/// While no member answers, it contains the document once more, with a `problem`: the client then says that its value may be old.
struct DocumentStream {
    events: EventStream,
    /// The last document, if there is one.
    last: Option<WatchConfigResponse>,
    /// The `problem` that the client knows.
    code: &'static str,
    has_ended: bool,
}

impl DocumentStream {
    fn new(events: EventStream) -> Self {
        Self { events, last: None, code: "", has_ended: false }
    }

    async fn next(&mut self) -> Option<Result<WatchConfigResponse, Problem>> {
        while !self.has_ended {
            match self.events.take().await? {
                Part::Text(_) => {}
                Part::Source => {
                    let is_new = self.code != self.events.source().code();
                    if let Some(last) = self.last.clone().filter(|_| is_new) {
                        return Some(Ok(self.marked(last)));
                    }
                }
                Part::Document(event) => {
                    let Some(state) = event.state.clone() else {
                        continue;
                    };
                    if event.denied {
                        self.has_ended = true;
                        let name = format!("{}/{}", event.application, event.document);
                        return Some(Err(documents::missing(&event, &name, &state.problem)));
                    }
                    self.last = Some(state.clone()).filter(|state| state.body.is_some());
                    return Some(Ok(self.marked(state)));
                }
                Part::End(problem) => return Some(Err(problem)),
            }
        }
        None
    }

    /// Adds the source, with the first document already: an old one would look like a restored cluster.
    fn marked(&mut self, mut state: WatchConfigResponse) -> WatchConfigResponse {
        let source = self.events.source();
        self.code = source.code();
        if !self.code.is_empty() && state.body.is_some() {
            state.problem = match self.code {
                // The response has no other field for the message, which names the file of the token.
                AGENT_CREDENTIAL => format!("{AGENT_CREDENTIAL}: {}", source.message()),
                code => code.into(),
            };
        }
        // So would the revision of its last change, to a client that had the document from a shared stream.
        state.read_revision = self.events.read_revision().unwrap_or(state.read_revision);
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
    let has_flat_names = headers.contains_key("meridian-flat-names");
    let open = || {
        let name = router.served(&asked.application, &asked.document)?;
        check_format(&asked.format)?;
        let target = target(router, asked.target.as_ref())?;
        router.open_one(target, name, None, headers)
    };
    let stream = open().map_err(|problem| status(&problem))?;
    let responses = futures::stream::unfold(DocumentStream::new(stream), |mut stream| async {
        let next = stream.next().await?;
        Some((next, stream))
    });
    let responses = responses.map(move |state: Result<WatchConfigResponse, Problem>| {
        let state = state?;
        if let Some(body) = state.body.as_ref().filter(|_| has_flat_names) {
            documents::check_flat_names(body)?;
        }
        Ok::<_, Problem>(state)
    });
    Ok(Response::new(responses.map_err(|problem| status(&problem)).boxed()))
}

/// A stream with several documents.
///
/// While the agent reaches no member, the last revision is repeated with a `message`, and with its code in place of an `id`: the client
/// then says that its values may be old.
struct GroupStream {
    events: EventStream,
    read_revision: i64,
    /// The code that the client knows.
    code: &'static str,
    /// The forms in which the client wants each application's document.
    forms: HashMap<(String, String), Forms>,
    waiting: VecDeque<WatchDocumentsResponse>,
}

#[derive(Clone, Copy, Default)]
struct Forms {
    is_nested: bool,
    is_flat: bool,
}

/// The event for a client that wants flat names. The feeds have only nested documents, which are
/// the same unless a name is ambiguous.
fn with_flat_names(event: &WatchDocumentsResponse) -> WatchDocumentsResponse {
    let mut flat = WatchDocumentsResponse {
        application: FLAT.into(),
        document: format!("{}/{}", event.application, event.document),
        ..event.clone()
    };
    let body = event.state.as_ref().and_then(|state| state.body.as_ref());
    if let Some(Err(problem)) = body.map(|body| documents::check_flat_names(body)) {
        (flat.id, flat.message) = (String::new(), problem.text());
        flat.state = Some(WatchConfigResponse { problem: problem.code, ..Default::default() });
    }
    flat
}

impl GroupStream {
    async fn next(&mut self) -> Option<Result<WatchDocumentsResponse, Problem>> {
        loop {
            if let Some(event) = self.waiting.pop_front() {
                return Some(Ok(event));
            }
            match self.events.take().await? {
                Part::Text(_) => {}
                Part::Source => {
                    if self.code != self.events.source().code() {
                        let current = self.events.read_revision();
                        return Some(Ok(self.revision(current.unwrap_or(self.read_revision))));
                    }
                }
                Part::Document(event) if event.state.is_some() => {
                    let name = (event.application.clone(), event.document.clone());
                    let forms = self.forms.get(&name).copied().unwrap_or_default();
                    self.waiting.extend(forms.is_nested.then(|| (*event).clone()));
                    self.waiting.extend(forms.is_flat.then(|| with_flat_names(&event)));
                }
                Part::Document(event) => return Some(Ok(self.revision(event.read_revision))),
                Part::End(problem) => return Some(Err(problem)),
            }
        }
    }

    /// Has the source, with the first revision already: an old one would look like a restored cluster.
    fn revision(&mut self, read_revision: i64) -> WatchDocumentsResponse {
        let source = self.events.source();
        (self.read_revision, self.code) = (read_revision, source.code());
        WatchDocumentsResponse {
            read_revision,
            id: self.code.into(),
            message: source.message().into(),
            ..WatchDocumentsResponse::default()
        }
    }
}

/// Follows several documents.
pub(super) fn watch_documents(
    router: &Router,
    request: &Request<WatchDocumentsRequest>,
) -> Result<Response<BoxStream<'static, Result<WatchDocumentsResponse, Status>>>, Status> {
    let asked = request.get_ref();
    let (mut documents, mut forms) = (vec![], HashMap::<_, Forms>::new());
    for followed in &asked.documents {
        let flat = followed.document.split_once('/').filter(|_| followed.application == FLAT);
        let (application, document) = flat.unwrap_or((&followed.application, &followed.document));
        let (application, document) = (application.to_owned(), document.to_owned());
        let wanted = forms.entry((application.clone(), document.clone())).or_default();
        wanted.is_flat |= flat.is_some();
        wanted.is_nested |= flat.is_none();
        documents.push(FollowedDocument { application, document, known: followed.known.clone() });
    }

    let open = || {
        let target = target(router, asked.target.as_ref())?;
        router.open_several(target, &documents, request.metadata().as_ref())
    };
    let events = open().map_err(|problem| status(&problem))?;
    let stream =
        GroupStream { events, read_revision: 0, code: "", forms, waiting: VecDeque::new() };
    let responses = futures::stream::unfold(stream, |mut stream| async {
        let next = stream.next().await?;
        Some((next, stream))
    });
    Ok(Response::new(responses.map_err(|problem| status(&problem)).boxed()))
}
