//! Finds the part of the endpoint that answers a request.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Limited};
use hyper::body::Incoming;
use meridian_client::Client;
use meridian_client::config::api::{self, WatchConfigResponse, WatchDocumentsResponse};
use meridian_client::config::group::GroupTarget;
use meridian_client::config::live::FEEDS_MAX;
use meridian_document_http::event_id::EventId;
use meridian_document_http::sdk::{MANIFESTS, SECRETS};
use meridian_domain::drift::InstanceName;
use meridian_http::{Body, requested_heartbeat};
use serde::Deserialize;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::access::Access;
use crate::answer::{Problem, json_response, status, with_source};
use crate::definitions::{Converter, FlagForm};
use crate::documents;
use crate::events::{EventStream, Form, Subscription};
use crate::feeds::Feeds;
use crate::flags::{FlagSets, SetName};
use crate::keys::{ServedKeys, gateway, read_only};
use crate::probes::{self, Counters};
use crate::query::{self, DocumentQuery, decode, document_name, invalid};
use crate::refusal::{Refusal, is_refusal};
use crate::relay::{Relay, Report};
use crate::secrets::{self, Secrets};
use crate::settings::{Settings, Target};

/// Maximum number of open streams, of events and of watches. Each needs about 3 KB. A program has one for all documents of an instance;
/// with the Rust client 0.1.0, one for each document.
const STREAMS_MAX: usize = 16_384;
/// Maximum size of a request, in bytes.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Timeout for receiving the body of a request.
const BODY_TIMEOUT: Duration = Duration::from_secs(30);
/// How often the agent looks for signs that its credential is rejected, or is accepted again.
const REFUSAL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause after it has asked a member about that.
const REFUSAL_PAUSE: Duration = Duration::from_secs(2);

/// The endpoint without its sockets.
pub struct Router {
    pub client: Client,
    pub settings: Settings,
    pub own: Target,
    pub access: Access,
    pub feeds: Arc<Feeds>,
    pub flags: FlagSets,
    converter: Arc<Converter>,
    secrets: Arc<Secrets>,
    pub keys: ServedKeys,
    pub relay: Relay,
    pub refusal: Arc<Refusal>,
    streams: Arc<Semaphore>,
    counters: Counters,
}

/// The body of `POST /v1/config/watch`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct WatchRequest {
    #[serde(default)]
    target: WatchTarget,
    documents: Vec<FollowedDocument>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct WatchTarget {
    environment: String,
    region: String,
    labels: BTreeMap<String, String>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct FollowedDocument {
    application: String,
    document: String,
    #[serde(default)]
    known: String,
}

impl Router {
    /// Fails if the file with the local token cannot be read.
    pub fn new(client: &Client, settings: Settings, own: Target) -> Result<Self, String> {
        let refusal = Arc::new(Refusal::new(client.clone()));
        Ok(Self {
            client: client.clone(),
            access: Access::new(settings.token_file.clone())?,
            feeds: Feeds::open(client, &settings, &own),
            flags: FlagSets::new(client.clone(), &own, &settings),
            converter: Arc::default(),
            secrets: Arc::new(Secrets::new(client.clone(), Arc::clone(&refusal))),
            keys: ServedKeys::new(client.clone(), Arc::clone(&refusal), &settings.keys),
            relay: Relay::new(client.clone()),
            refusal,
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            counters: Counters::default(),
            settings,
            own,
        })
    }

    /// Follows whether the credential is rejected. Runs until the agent ends.
    pub async fn watch_credential(&self) {
        let refusal = &self.refusal;
        loop {
            tokio::time::sleep(REFUSAL_INTERVAL).await;
            // A stream also ends in this way when its token was only replaced.
            let states = self.feeds.states();
            let mut errors = states.iter().filter_map(|state| state.trouble.as_ref());
            let is_refused =
                errors.any(is_refusal) || self.flags.is_refused() || self.keys.is_refused();
            if is_refused || refusal.current().is_some() {
                refusal.ask().await;
                tokio::time::sleep(REFUSAL_PAUSE).await;
            }
        }
    }

    /// Answers a request of HTTP.
    pub async fn answer(&self, request: Request<Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        self.route(&head, body).await.unwrap_or_else(|problem| {
            match head.uri.path().strip_prefix("/v3/") {
                Some(rest) => gateway::error_response(&status(&problem), rest == "watch"),
                None => problem.response(),
            }
        })
    }

    /// Counts a request, marks its response as that of an agent, and adds the cluster.
    pub fn complete(&self, mut response: Response<Body>) -> Response<Body> {
        self.counters.requests.fetch_add(1, Ordering::Relaxed);
        let headers = response.headers_mut();
        headers.insert("meridian-agent", HeaderValue::from_static("true"));
        if let Some((epoch, id)) = self.client.cluster() {
            headers.insert("meridian-epoch", HeaderValue::from(epoch));
            if let Ok(id) = HeaderValue::try_from(format!("{id:x}")) {
                headers.insert("meridian-cluster", id);
            }
        }
        if let Some(Ok(tenant)) = self.client.named_tenant().map(HeaderValue::from_str) {
            headers.insert("meridian-tenant", tenant);
        }
        if response.status().as_u16() >= 400 {
            self.counters.errors.fetch_add(1, Ordering::Relaxed);
        }
        response
    }

    async fn route(&self, head: &Parts, body: Incoming) -> Result<Response<Body>, Problem> {
        let path = head.uri.path();
        let parts: Vec<&str> = path.trim_start_matches('/').split('/').collect();
        match (&head.method, parts.as_slice()) {
            (&Method::GET, ["livez"]) => return Ok(probes::live()),
            (&Method::GET, ["readyz"]) => {
                return Ok(probes::ready(&self.feeds, &self.refusal));
            }
            (&Method::GET, ["metrics"]) => {
                let streams = STREAMS_MAX - self.streams.available_permits();
                let failed = self.relay.failed_reports.load(Ordering::Relaxed);
                return Ok(probes::metrics(&self.feeds, &self.counters, streams, failed));
            }
            _ => self.access.check(&head.headers)?,
        }
        match (&head.method, parts.as_slice()) {
            (&Method::GET, ["v1", "config", application, document]) => {
                let name = self.served(&decode(application)?, &decode(document)?)?;
                let query = DocumentQuery::read(&head.uri, &self.own)?;
                if accepts_events(&head.headers) {
                    return self.follow_one(name, query, &head.headers);
                }
                documents::get(&self.feeds, &name, query, head).await
            }
            (&Method::POST, ["v1", "config", "watch"]) => {
                let body = read_body(body).await?;
                self.follow_several(&body, &head.headers)
            }
            (&Method::POST, ["v1", "secrets", "get"]) => {
                let (status, body, source) = self.read_secret(read_body(body).await?).await?;
                Ok(with_source(json_response(status, body), source))
            }
            (&Method::PUT, ["v1", "applications", application, "instances", _]) => {
                self.served_application(&decode(application)?)?;
                let body = query::completed_report(read_body(body).await?, &self.own);
                let sender = (path.to_owned(), query::process(&head.headers));
                let exit_code = head.headers.get("meridian-exit-code");
                let report =
                    Report { body, has_succeeded: exit_code.is_some_and(|code| code == "0") };
                self.relay.report(sender, report, self.feeds.are_members_away()).await
            }
            (&Method::POST, ["v1", "applications", application, "flag-usage"]) => {
                self.served_application(&decode(application)?)?;
                let body = query::completed_usage(read_body(body).await?, &self.own);
                self.relay.count(path, body).await
            }
            (&Method::POST, ["flags", application, rest @ ..]) => {
                self.route_flags(&decode(application)?, rest, head, body).await
            }
            (&Method::POST, ["v3", "kv", "range"]) => {
                gateway::range(&self.keys, &head.headers, &read_body(body).await?).await
            }
            (&Method::POST, ["v3", "watch"]) => {
                let body = read_body(body).await?;
                gateway::watch(&self.keys, &head.headers, &body, self.stream_permit()?).await
            }
            (&Method::POST, ["v3", "kv" | "lease" | "lock" | "election", ..]) => Err(read_only()),
            _ => Err(no_such_path(head)),
        }
    }

    /// Answers a request of OFREP. `parts` are those of the path after the application.
    async fn route_flags(
        &self,
        application: &str,
        parts: &[&str],
        head: &Parts,
        body: Incoming,
    ) -> Result<Response<Body>, Problem> {
        let (environment, rest) = match parts {
            [environment, "ofrep", "v1", rest @ ..] => (Some(decode(environment)?), rest),
            // As for documents, the environment of the agent applies.
            ["ofrep", "v1", rest @ ..] => (None, rest),
            _ => return Err(no_such_path(head)),
        };
        self.served(application, "flags")?;
        let environment = query::target(environment, None, None, &self.own)?.environment;
        let placement = query::placement(head, &self.own)?;
        match rest {
            ["evaluate", "flags", flag @ ..] if flag.len() < 2 => {
                let flag = flag.first().filter(|flag| !flag.is_empty());
                let flag = flag.map(|flag| decode(flag)).transpose()?;
                let (flag, body) = (flag.as_deref(), read_body(body).await?);
                let name = SetName { application: application.to_owned(), environment, placement };
                Ok(self.flags.evaluate(name, flag, head, &body, &self.refusal).await)
            }
            ["track"] if environment.is_empty() => Err(invalid("events need an environment")),
            ["track"] => {
                let mut path = format!("/flags/{application}/{environment}/ofrep/v1/track");
                placement.append_to(&mut path);
                self.relay.count(&path, read_body(body).await?).await
            }
            _ => Err(no_such_path(head)),
        }
    }

    /// Serves `POST /v1/secrets/get`.
    pub async fn read_secret(&self, body: Bytes) -> Result<secrets::Answer, Problem> {
        self.secrets.get(&self.settings, &self.feeds, body).await
    }

    /// The name of a document that programs can read.
    pub fn served(&self, application: &str, document: &str) -> Result<String, Problem> {
        let name = document_name(application, document)?;
        if self.settings.serves(&name) {
            return Ok(name);
        }
        Err(Problem::not_served(&name))
    }

    pub fn served_application(&self, application: &str) -> Result<(), Problem> {
        if self.settings.serves_application(application) {
            return Ok(());
        }
        Err(Problem::not_served(application))
    }

    fn follow_one(
        &self,
        name: String,
        query: DocumentQuery,
        headers: &HeaderMap,
    ) -> Result<Response<Body>, Problem> {
        if !matches!(&*query.format, "" | "json") {
            return Err(invalid("the events of the agent contain JSON only"));
        }
        let known = headers.get("last-event-id").map(|id| {
            let id = id.to_str().ok().and_then(EventId::read);
            id.ok_or_else(|| invalid("Last-Event-ID must be the id of an event of this stream"))
        });
        Ok(self.open_one(query.target, name, known.transpose()?, headers)?.response())
    }

    fn follow_several(&self, body: &[u8], headers: &HeaderMap) -> Result<Response<Body>, Problem> {
        let request: WatchRequest = serde_json::from_slice(body)
            .map_err(|error| invalid(format!("invalid JSON: {error}")))?;
        let WatchTarget { environment, region, labels } = request.target;
        let set = |text: String| Some(text).filter(|text| !text.is_empty());
        let labels = Some(labels).filter(|labels| !labels.is_empty());
        let target = query::target(set(environment), set(region), labels, &self.own)?;
        let documents = request.documents.into_iter().map(|followed| {
            let FollowedDocument { application, document, known } = followed;
            api::FollowedDocument { application, document, known }
        });
        Ok(self.open_several(target, &documents.collect::<Vec<_>>(), headers)?.response())
    }

    /// Follows one document that is served.
    pub fn open_one(
        &self,
        target: GroupTarget,
        name: String,
        known: Option<EventId>,
        headers: &HeaderMap,
    ) -> Result<EventStream, Problem> {
        let name: Arc<str> = name.into();
        let subscription = Subscription {
            form: Form::One,
            flags: match FlagForm::requested(headers) {
                // As at a member, only streams of several documents have them.
                FlagForm::Flagd => FlagForm::Plain,
                form => form,
            },
            heartbeat: requested_heartbeat(headers),
            known: known.map(|id| (Arc::clone(&name), id)).into_iter().collect(),
            refused: vec![],
        };
        self.open(target, vec![name], subscription, headers)
    }

    /// Follows several documents, or secrets. One that is not served does not end the stream, unless there is no other one.
    pub fn open_several(
        &self,
        target: GroupTarget,
        documents: &[api::FollowedDocument],
        headers: &HeaderMap,
    ) -> Result<EventStream, Problem> {
        if documents.is_empty() || documents.len() > FEEDS_MAX {
            return Err(invalid(format!("name 1 to {FEEDS_MAX} documents in `documents`")));
        }
        let (mut names, mut known) = (Vec::<Arc<str>>::new(), HashMap::new());
        let (mut refused, mut reason) = (vec![], None);
        for followed in documents {
            let name: Arc<str> = match self.served_entry(followed) {
                Ok(name) => name.into(),
                Err(problem) if problem.status == StatusCode::NOT_FOUND => {
                    refused.push(refusal_event(followed, &problem));
                    reason = Some(problem);
                    continue;
                }
                Err(problem) => return Err(problem),
            };
            if !followed.known.is_empty() {
                let id = EventId::read(&followed.known).ok_or_else(|| {
                    invalid("`known` must be the `id` of an event with the document")
                })?;
                known.insert(Arc::clone(&name), id);
            }
            names.push(name);
        }
        if let Some(problem) = reason.filter(|_| names.is_empty()) {
            return Err(problem);
        }
        let (flags, heartbeat) = (FlagForm::requested(headers), requested_heartbeat(headers));
        let subscription = Subscription { form: Form::Several, flags, heartbeat, known, refused };
        self.open(target, names, subscription, headers)
    }

    /// The name of a document or secret that programs can follow.
    fn served_entry(&self, followed: &api::FollowedDocument) -> Result<String, Problem> {
        if followed.application == MANIFESTS {
            secrets::check_all_served(&self.settings, &followed.document)?;
            return Ok(format!("{MANIFESTS}/{}", followed.document));
        }
        if followed.application != SECRETS {
            return self.served(&followed.application, &followed.document);
        }
        secrets::check_served(&self.settings, &followed.document)?;
        Ok(format!("{SECRETS}/{}", followed.document))
    }

    /// Follows documents for a program. The headers say whether it takes part in rollouts.
    fn open(
        &self,
        mut target: GroupTarget,
        names: Vec<Arc<str>>,
        subscription: Subscription,
        headers: &HeaderMap,
    ) -> Result<EventStream, Problem> {
        let permit = self.stream_permit()?;
        let instance = headers.get("meridian-instance").and_then(|value| value.to_str().ok());
        if let (Some(instance), process @ 1..) = (instance, query::process(headers)) {
            InstanceName::new(instance).map_err(invalid)?;
            // Programs behind one agent take part in rollouts separately.
            (target.instance, target.process) = (instance.to_owned(), process);
        }
        let reading = self.feeds.follow(&target, names)?;
        Ok(EventStream::new(reading, subscription, Arc::clone(&self.converter), permit))
    }

    /// Counts an open stream.
    pub fn stream_permit(&self) -> Result<OwnedSemaphorePermit, Problem> {
        Arc::clone(&self.streams).try_acquire_owned().map_err(|_| {
            let text = format!("the agent has {STREAMS_MAX} open streams");
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "TOO_MANY_STREAMS", text)
        })
    }
}

fn no_such_path(head: &Parts) -> Problem {
    let text = format!("{} {} does not exist here", head.method, head.uri.path());
    let problem = Problem::new(StatusCode::NOT_FOUND, "NO_SUCH_PATH", text);
    problem.hint("the agent serves documents, flags, secrets, keys and reports; ask a member for everything else")
}

/// The event for a document that is not served.
fn refusal_event(followed: &api::FollowedDocument, problem: &Problem) -> WatchDocumentsResponse {
    let hint = problem.hint.as_deref().unwrap_or_default();
    WatchDocumentsResponse {
        application: followed.application.clone(),
        document: followed.document.clone(),
        state: Some(WatchConfigResponse {
            problem: problem.code.clone(),
            ..WatchConfigResponse::default()
        }),
        message: format!("{}: {hint}", problem.text()),
        ..WatchDocumentsResponse::default()
    }
}

fn accepts_events(headers: &HeaderMap) -> bool {
    let mut all = headers.get_all(header::ACCEPT).iter();
    all.any(|value| value.to_str().is_ok_and(|text| text.contains("text/event-stream")))
}

async fn read_body(body: Incoming) -> Result<Bytes, Problem> {
    let whole = Limited::new(body, REQUEST_BYTES_MAX).collect();
    match tokio::time::timeout(BODY_TIMEOUT, whole).await {
        Ok(Ok(body)) => Ok(body.to_bytes()),
        Ok(Err(_)) => {
            let text = format!("the body is incomplete, or larger than {REQUEST_BYTES_MAX} bytes");
            Err(Problem::new(StatusCode::PAYLOAD_TOO_LARGE, "REQUEST_TOO_LARGE", text))
        }
        Err(_) => {
            let text = "the body was not received in time";
            Err(Problem::new(StatusCode::REQUEST_TIMEOUT, "REQUEST_SLOW", text))
        }
    }
}
