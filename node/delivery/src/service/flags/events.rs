//! The event stream of OFREP: tells clients when to evaluate their flags again.
//!
//! ```text
//!   id: 5f0c..-6946a1b2                                   the definitions, and the time in seconds
//!   data: {"type":"refetchEvaluation","etag":"5f0c.."}    at the start, after changes, and when the time of a condition or
//!                                                         a ramp has come
//!   :                                                     heartbeat, so that proxies do not close the connection
//! ```
//!
//! The first event covers changes between the last evaluation and the start of the stream. `Last-Event-ID` avoids it if
//! nothing has changed. Events contain no definitions and no results.

use std::convert::Infallible;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::extract::{RawPathParams, State};
use bytes::Bytes;
use futures::StreamExt as _;
use http::request::Parts;
use http::{Extensions, HeaderMap, HeaderValue, Request, Response, StatusCode};
use meridian_domain::access::key;
use meridian_domain::flags::protocol::ofrep::{Event, EventEndpoint, EventStream};
use meridian_domain::name::{TenantId, TenantName};
use meridian_domain::rejection::Rejection;
use meridian_flagd::{self as flagd, FlagStream};
use meridian_member::authn::credentials::{Peer, source};
use meridian_member::authn::{AuthenticatedCaller, Requester};
use meridian_member::context::TENANT_KEY;
use meridian_member::request::RequestContext;
use meridian_member::shares::Place;
use meridian_member::status::problem::Problem;
use meridian_member::status::{EtcdError, RequestError};
use meridian_rest::events::LAST_EVENT_ID;
use meridian_runtime::clock::unix_s;
use tokio::time::timeout;

use super::compiled::SetName;
use super::feed::follow;
use super::ofrep::{Flags, Names, failure, set_name};
use super::secrets::Evaluated;
use super::{Shared, public, ticket};

/// Maximum number of open streams, of which no tenant can use up all. Each page of a web application has one.
pub const STREAMS_MAX: usize = 65_536;
/// After this time in the background, a page closes its stream, in seconds.
const INACTIVITY_S: u32 = 120;
/// Proxies commonly close connections that are idle for a minute, some after 30 seconds.
const HEARTBEAT: Duration = Duration::from_secs(15);

/// The stream for the caller of an evaluation. None if there is no leader that could create the key for tickets.
pub async fn address(
    shared: &Shared,
    ctx: &RequestContext,
    name: &SetName,
    headers: &HeaderMap,
) -> Option<EventStream> {
    let pipeline = &shared.delivery.pipeline;
    let tenant = pipeline.store.tenant_named(ctx.tenant.as_str())?;
    let authn = &pipeline.authn;
    let requester = authn.authenticate_for_stream(&tenant.view(), &ctx.requester);
    let ticket = match requester.ok()? {
        Requester::Authenticated(caller) => {
            let is_created = authn.key(key::SESSION).ok()?.is_some();
            if !is_created && pipeline.leadership.borrow().leader.is_none() {
                // An evaluation does not wait for an election.
                return None;
            }
            let key = pipeline.cluster_key(key::SESSION).await.ok()?;
            ticket::write(&key, &caller)
        }
        _ => None,
    };
    let query = match ticket {
        Some(ticket) => format!("?ticket={ticket}"),
        None if ctx.tenant.as_str() == TenantName::DEFAULT => String::new(),
        None => format!("?tenant={}", ctx.tenant),
    };
    Some(with_query(name, &query, headers))
}

/// The stream of some flags. `query` is empty, or begins with `?`.
pub fn with_query(name: &SetName, query: &str, headers: &HeaderMap) -> EventStream {
    let mut path =
        format!("{}/flags/{}", proxy_prefix(headers).unwrap_or_default(), name.application);
    if let Some(environment) = &name.environment {
        path.push('/');
        path.push_str(environment.as_str());
    }
    path.push_str("/ofrep/v1/events");
    path.push_str(query);
    name.placement.append_to(&mut path);
    EventStream {
        kind: "sse",
        endpoint: EventEndpoint { request_uri: path },
        inactivity_delay_sec: INACTIVITY_S,
    }
}

/// The beginning of the path that a proxy has removed. Clients resolve the address of the stream
/// against their origin, so it cannot be relative.
fn proxy_prefix(headers: &HeaderMap) -> Option<&str> {
    let prefix = headers.get("x-forwarded-prefix")?.to_str().ok()?.trim_end_matches('/');

    // The address contains a credential, and `//` or `/\` would lead to another host.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~%".contains(&byte);
    let mut segments = prefix.strip_prefix('/')?.split('/');
    segments.all(|segment| !segment.is_empty() && segment.bytes().all(is_plain)).then_some(prefix)
}

pub async fn stream(
    State(flags): State<Arc<Flags>>,
    path: RawPathParams,
    request: Request<Body>,
) -> Response<Body> {
    let (mut head, _) = request.into_parts();
    let names = Names::of(&path);
    if let Some(token) = parameter(&head, "token").or_else(|| public::token_in(&head.headers)) {
        let response = match public::admit(&flags, &head, names, token).await {
            Ok((ctx, name)) => open(&flags, &head, ctx, name, Some(token)).await,
            Err(problem) => Err(problem),
        };
        return public::for_page(response, &head, None);
    }
    let response = match authenticate(&flags, &mut head, names).await {
        Ok((ctx, name)) => open(&flags, &head, ctx, name, None).await,
        Err(problem) => Err(problem),
    };
    response.unwrap_or_else(|problem| failure(&problem, None))
}

fn parameter<'h>(head: &'h Parts, name: &str) -> Option<&'h str> {
    let mut pairs = head.uri.query()?.split('&').filter_map(|pair| pair.split_once('='));
    pairs.find(|(key, _)| *key == name).map(|(_, value)| value)
}

/// The caller of a request with a ticket or with ordinary credentials, and the flags that it names.
async fn authenticate(
    flags: &Flags,
    head: &mut Parts,
    names: Names<'_>,
) -> Result<(RequestContext, SetName), Problem> {
    let name = set_name(head, names)?;
    if let Some(ticket) = parameter(head, "ticket") {
        let key = flags.shared.delivery.pipeline.authn.key(key::SESSION)?;
        let caller = key.and_then(|key| ticket::read(&key, ticket, source(&head.extensions)));
        return Ok((
            context_of_caller(&flags.shared, caller.ok_or(Rejection::InvalidToken)?)?,
            name,
        ));
    }
    if let Some(Ok(tenant)) = parameter(head, "tenant").map(HeaderValue::from_str) {
        head.headers.entry(TENANT_KEY).or_insert(tenant);
    }
    Ok((flags.callers.context(head, "x-api-key").await?.0, name))
}

async fn open(
    flags: &Flags,
    head: &Parts,
    ctx: RequestContext,
    name: SetName,
    public_token: Option<&str>,
) -> Result<Response<Body>, Problem> {
    let tenant = flags.shared.delivery.pipeline.tenant(&ctx).await?.id();
    let place = flags.streams.take(tenant).ok_or_else(|| {
        let what = format!(
            "this member has {STREAMS_MAX} event streams, and the last ones are reserved for other tenants"
        );
        RequestError::from(EtcdError::TooManyRequests { what })
    })?;
    let public_place = public_token.map(|token| {
        let holder = BuildHasherDefault::<DefaultHasher>::default().hash_one(token);
        flags.public_streams.take(holder).ok_or_else(|| {
            let what = "this public token has too many event streams on this member".to_owned();
            RequestError::from(EtcdError::TooManyRequests { what })
        })
    });
    let public_place = public_place.transpose()?;

    let evaluated = if public_token.is_some() { Evaluated::Public } else { Evaluated::None };
    let address = head.extensions.get::<Arc<Peer>>().map(|peer| peer.address);
    let known = head.headers.get(LAST_EVENT_ID);
    let events = Events {
        flags: follow(&flags.shared, ctx, name, address, evaluated).await?,
        is_public: public_token.is_some(),
        last: None,
        known: known.and_then(|id| EventId::read(id.to_str().ok()?)),
        checked_s: unix_s(),
        _places: (place, public_place),
    };
    let lines = futures::stream::unfold(events, |mut events| async {
        let text = events.next().await?;
        Some((Ok::<_, Infallible>(text), events))
    });
    let body = Body::from_stream(lines);
    let mut response = meridian_http::with_media_type(StatusCode::OK, "text/event-stream", body);
    // Disables buffering in nginx.
    let headers = response.headers_mut();
    headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    Ok(response)
}

/// The context of a request without credentials and without a tenant.
pub fn anonymous_context(shared: &Shared) -> Result<RequestContext, RequestError> {
    shared.delivery.pipeline.context_of(&HeaderMap::new(), &Extensions::new())
}

/// The context of a request whose caller was authenticated without the pipeline.
pub fn context_of_caller(
    shared: &Shared,
    caller: AuthenticatedCaller,
) -> Result<RequestContext, Problem> {
    let ctx = anonymous_context(shared)?;
    let tenant = shared.delivery.pipeline.store.tenant(caller.identity.tenant);
    let tenant = tenant.ok_or(Rejection::InvalidToken)?;
    Ok(RequestContext {
        tenant: tenant.record().name.clone(),
        requester: Requester::Authenticated(Arc::new(caller)),
        ..ctx
    })
}

/// What a client has seen.
#[derive(Clone, Debug, PartialEq, Eq)]
struct EventId {
    version: String,
    at_s: i64,
}

impl EventId {
    fn read(text: &str) -> Option<Self> {
        let (version, at) = text.split_once('-')?;
        Some(Self { version: version.to_owned(), at_s: i64::from_str_radix(at, 16).ok()? })
    }
}

struct Events {
    flags: FlagStream,
    /// Whether the client has a public token.
    is_public: bool,
    last: Option<Arc<flagd::Flags>>,
    /// From the client, until the first flags.
    known: Option<EventId>,
    /// The time up to which events were sent.
    checked_s: i64,
    _places: (Place<TenantId>, Option<Place<u64>>),
}

impl Events {
    /// Returns the next text of the stream. Without a reason for the end, clients connect again and get an error then.
    async fn next(&mut self) -> Option<Bytes> {
        loop {
            let Ok(received) = timeout(self.patience(), self.flags.next()).await else {
                return Some(self.heartbeat());
            };
            let flags = received?.ok()?;
            let Some(before) = self.last.replace(Arc::clone(&flags)) else {
                return Some(self.begin(&flags));
            };
            if flags.changes_since(&before).await.ok()?.is_some() {
                return Some(self.event(&flags));
            }
        }
    }

    /// The time until the next text is due.
    fn patience(&self) -> Duration {
        let last = self.last.as_ref();
        let next_s = last.and_then(|flags| flags.next_time(self.checked_s));
        let wait_s = next_s.map(|next_s| next_s.saturating_sub(unix_s()));
        wait_s.map_or(HEARTBEAT, |wait_s| {
            let wait_s = u64::try_from(wait_s).unwrap_or_default();
            Duration::from_secs(wait_s).min(HEARTBEAT)
        })
    }

    fn begin(&mut self, flags: &flagd::Flags) -> Bytes {
        let is_current = self.known.take().is_some_and(|known| {
            let changes_with_time = flags.next_time(known.at_s).is_some_and(|at| at <= unix_s());
            known.version == flags.version() && !changes_with_time
        });
        if is_current && !self.is_public {
            return Bytes::from_static(b":\n\n");
        }
        self.event(flags)
    }

    fn heartbeat(&mut self) -> Bytes {
        if let Some(flags) = self.last.clone()
            && flags.next_time(self.checked_s).is_some_and(|at| at <= unix_s())
        {
            return self.event(&flags);
        }
        Bytes::from_static(b":\n\n")
    }

    fn event(&mut self, flags: &flagd::Flags) -> Bytes {
        self.checked_s = unix_s();
        // The version is a hash of the rules, with which a stranger could test guesses.
        let version = if self.is_public { "public" } else { flags.version() };
        let event = Event::refetch(Some(version.to_owned()), None);
        // The type has text keys only, so this cannot fail.
        let data = serde_json::to_string(&event).unwrap_or_default();
        format!("id: {version}-{:x}\ndata: {data}\n\n", self.checked_s).into()
    }
}
