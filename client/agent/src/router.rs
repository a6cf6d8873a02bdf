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
use meridian_client::config::group::GroupTarget;
use meridian_client::config::live::FEEDS_MAX;
use meridian_document_http::event_id::EventId;
use meridian_domain::drift::InstanceName;
use meridian_http::Body;
use serde::Deserialize;
use tokio::sync::Semaphore;

use crate::access::Access;
use crate::answer::Problem;
use crate::documents;
use crate::events::{EventStream, Form};
use crate::feeds::Feeds;
use crate::flags::FlagSets;
use crate::probes::{self, Counters};
use crate::query::{self, DocumentQuery, decode, document_name, invalid};
use crate::refusal::is_refusal;
use crate::relay::Relay;
use crate::settings::{Settings, Target};

/// Maximum number of open event streams. Each needs about 3 KB. A program has one for all documents of an instance; with the
/// Rust client 0.1.0, one for each document.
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
    flags: FlagSets,
    pub relay: Relay,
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
        let target = GroupTarget {
            environment: own.environment.clone(),
            region: own.region.clone(),
            labels: own.labels.clone(),
            ..GroupTarget::default()
        };
        let cache = own.cache.clone();
        Ok(Self {
            client: client.clone(),
            access: Access::new(settings.token_file.clone())?,
            feeds: Feeds::new(client.clone(), cache.clone(), &target, &settings.prefetch),
            flags: FlagSets::new(client.clone(), &own, &settings.prefetch),
            relay: Relay::new(client.clone(), cache),
            streams: Arc::new(Semaphore::new(STREAMS_MAX)),
            counters: Counters::default(),
            settings,
            own,
        })
    }

    /// Follows whether the credential is rejected. Runs until the agent ends.
    pub async fn watch_credential(&self) {
        let refusal = &self.relay.refusal;
        loop {
            tokio::time::sleep(REFUSAL_INTERVAL).await;
            // A stream also ends in this way when its token was only replaced.
            let states = self.feeds.states();
            let mut errors = states.iter().filter_map(|state| state.trouble.as_ref());
            if errors.any(is_refusal) || self.flags.is_refused() || refusal.current().is_some() {
                refusal.ask().await;
                if refusal.current().is_some() {
                    self.relay.forget_secrets().await;
                }
                tokio::time::sleep(REFUSAL_PAUSE).await;
            }
        }
    }

    /// Answers a request of HTTP.
    pub async fn answer(&self, request: Request<Incoming>) -> Response<Body> {
        let (head, body) = request.into_parts();
        self.route(&head, body).await.unwrap_or_else(|problem| problem.response())
    }

    /// Counts a request, and adds the cluster to its response.
    pub fn complete(&self, mut response: Response<Body>) -> Response<Body> {
        self.counters.requests.fetch_add(1, Ordering::Relaxed);
        if let Some((epoch, id)) = self.client.cluster() {
            let headers = response.headers_mut();
            headers.insert("meridian-epoch", HeaderValue::from(epoch));
            if let Ok(id) = HeaderValue::try_from(format!("{id:x}")) {
                headers.insert("meridian-cluster", id);
            }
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
                return Ok(probes::ready(&self.feeds, &self.relay.refusal));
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
            (&Method::POST, ["v1", "secrets", "get"]) if self.settings.secrets => {
                self.relay.secret(&self.settings, read_body(body).await?).await
            }
            (&Method::PUT, ["v1", "applications", application, "instances", _]) => {
                self.served_application(&decode(application)?)?;
                self.relay.report(path, read_body(body).await?).await
            }
            (&Method::POST, ["v1", "applications", application, "flag-usage"]) => {
                self.served_application(&decode(application)?)?;
                self.relay.pass(Method::POST, path, read_body(body).await?).await
            }
            (
                &Method::POST,
                ["flags", application, environment, "ofrep", "v1", "evaluate", "flags", flag @ ..],
            ) if flag.len() < 2 => {
                self.evaluate(application, Some(decode(environment)?), flag, head, body).await
            }
            // As for documents, the environment of the agent applies.
            (
                &Method::POST,
                ["flags", application, "ofrep", "v1", "evaluate", "flags", flag @ ..],
            ) if flag.len() < 2 => self.evaluate(application, None, flag, head, body).await,
            _ => Err(self.no_such_path(head)),
        }
    }

    /// Evaluates one flag, or all flags.
    async fn evaluate(
        &self,
        application: &str,
        environment: Option<String>,
        flag: &[&str],
        head: &Parts,
        body: Incoming,
    ) -> Result<Response<Body>, Problem> {
        let application = decode(application)?;
        self.served(&application, "flags")?;
        let environment = query::target(environment, None, None, &self.own)?.environment;
        let flag = flag.first().filter(|flag| !flag.is_empty());
        let flag = flag.map(|flag| decode(flag)).transpose()?;
        let body = read_body(body).await?;
        let names = (&*application, &*environment);
        Ok(self.flags.evaluate(names, flag.as_deref(), head, &body, &self.relay.refusal).await)
    }

    fn no_such_path(&self, head: &Parts) -> Problem {
        let text = format!("{} {} does not exist here", head.method, head.uri.path());
        let problem = Problem::new(StatusCode::NOT_FOUND, "NO_SUCH_PATH", text);
        if head.uri.path() == "/v1/secrets/get" && !self.settings.secrets {
            return problem
                .hint("set `secrets = true` in the section [http] of the agent's configuration");
        }
        problem.hint("the agent serves documents, flags, secrets and reports; ask a member for everything else")
    }

    /// The name of a document that programs can read.
    pub fn served(&self, application: &str, document: &str) -> Result<String, Problem> {
        let name = document_name(application, document)?;
        if self.settings.serves(&name) {
            return Ok(name);
        }
        let text = format!("this agent does not serve {name}");
        let problem = Problem::new(StatusCode::NOT_FOUND, "NOT_SERVED", text);
        Err(problem.hint("add it to `serve` in the section [http] of the agent's configuration"))
    }

    pub fn served_application(&self, application: &str) -> Result<(), Problem> {
        if self.settings.serves_application(application) {
            return Ok(());
        }
        let text = format!("this agent does not serve {application}");
        let problem = Problem::new(StatusCode::NOT_FOUND, "NOT_SERVED", text);
        Err(problem.hint("add it to `serve` in the section [http] of the agent's configuration"))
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
        let name: Arc<str> = name.into();
        let mut known = HashMap::new();
        if let Some(id) = headers.get("last-event-id") {
            let id = id.to_str().ok().and_then(EventId::read);
            let id = id.ok_or_else(|| {
                invalid("Last-Event-ID must be the id of an event of this stream")
            })?;
            known.insert(Arc::clone(&name), id);
        }
        let stream = self.open(query.target, vec![name], Form::One, known, headers)?;
        Ok(stream.response())
    }

    fn follow_several(&self, body: &[u8], headers: &HeaderMap) -> Result<Response<Body>, Problem> {
        let request: WatchRequest = serde_json::from_slice(body)
            .map_err(|error| invalid(format!("invalid JSON: {error}")))?;
        if request.documents.is_empty() || request.documents.len() > FEEDS_MAX {
            return Err(invalid(format!("name 1 to {FEEDS_MAX} documents in `documents`")));
        }
        let WatchTarget { environment, region, labels } = request.target;
        let set = |text: String| Some(text).filter(|text| !text.is_empty());
        let labels = Some(labels).filter(|labels| !labels.is_empty());
        let target = query::target(set(environment), set(region), labels, &self.own)?;
        let (mut names, mut known) = (vec![], HashMap::new());
        for FollowedDocument { application, document, known: id } in request.documents {
            let name: Arc<str> = self.served(&application, &document)?.into();
            if !id.is_empty() {
                let id = EventId::read(&id);
                let id = id.ok_or_else(|| {
                    invalid("`known` must be the `id` of an event with the document")
                })?;
                known.insert(Arc::clone(&name), id);
            }
            names.push(name);
        }
        Ok(self.open(target, names, Form::Several, known, headers)?.response())
    }

    /// Follows documents for a program. The headers say whether it takes part in rollouts.
    pub fn open(
        &self,
        mut target: GroupTarget,
        names: Vec<Arc<str>>,
        form: Form,
        known: HashMap<Arc<str>, EventId>,
        headers: &HeaderMap,
    ) -> Result<EventStream, Problem> {
        let permit = Arc::clone(&self.streams).try_acquire_owned().map_err(|_| {
            let text = format!("the agent has {STREAMS_MAX} open streams");
            Problem::new(StatusCode::TOO_MANY_REQUESTS, "TOO_MANY_STREAMS", text)
        })?;
        let text = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let process = text("meridian-process").and_then(|number| number.parse::<u64>().ok());
        if let (Some(instance), Some(process)) = (text("meridian-instance"), process) {
            InstanceName::new(instance).map_err(invalid)?;
            // Programs behind one agent take part in rollouts separately.
            (target.instance, target.process) = (instance.to_owned(), process);
        }
        let reading = self.feeds.follow(&target, names)?;
        Ok(EventStream::new(reading, form, known, permit))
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
