//! Dispatches requests on the client port to gRPC or HTTP, and counts gRPC calls.
//!
//! ```text
//!   overloaded?                        -> gate: refused before anything else
//!   from a web page?                   -> pages: checked here, and again with the permissions of the caller
//!   content-type: application/grpc...  -> known method? -> in time? -> open calls < limit? -> leader? -> fetch JWT keys -> tonic
//!   path of the shortcut               -> directly to its service
//!   small key call in JSON             -> directly to the JSON gateway
//!   anything else                      -> axum: /health /metrics /version ... and the JSON gateway
//! ```
//!
//! Every response has the epoch and the id of the cluster in its headers ([`meridian_member::epoch`]).
//!
//! Frequent small calls run in the task of their connection ([`move_to_own_task`]); all others get their own
//! task. The futures of the others are boxed, because the future of each request is copied several times at the size of the
//! largest of them.
//!
//! The error texts of tonic and grpc-go differ for messages that are too large and for unknown methods. Clients of etcd
//! expect those of grpc-go, so they are replaced here ([`replace_size_error`]).

use std::collections::HashMap;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, Uri, Version, header};
use http_body::{Frame, SizeHint};
use hyper::body::Incoming;
use meridian_http::{Respond, find_header, move_to_own_task};
use meridian_member::authn::credentials::{Peer, PresentedToken, TOKEN_KEY};
use meridian_member::context::{TENANT_KEY, callers_timeout, needs_leader};
use meridian_member::epoch::EpochHeaders;
use meridian_member::metering::Metering;
use meridian_member::metering::call::{self, Received, Sent};
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::Settings;
use meridian_member::shares::{Place, Shares};
use meridian_member::status::problem::Problem;
use meridian_member::status::{EtcdError, RequestError};
use meridian_member::telemetry::continue_trace;
use meridian_member::{metrics, named_tenant, stale};
use meridian_raft::log_limit::LogLimit;
use meridian_store::limits::CHANGE_MESSAGE_BYTES_MAX;
use meridian_store_proto::etcdserverpb::kv_server::KvServer;
use meridian_store_proto::rpc::{METHODS, MethodKind, MethodName};
use prometheus::{Histogram, IntCounter};
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::{Code, Status};
use tower::{Service, ServiceExt};
use tracing::Instrument;

use crate::service::etcd::kv::Kv;
use crate::service::flags_port::FlagsPort;
use crate::service::gate::{Accepted, Gate, Refused};
use crate::service::leader::{Leader, end_with};
use crate::service::pages::{self, PageRules, Sender};
use crate::service::{cut_off, gateway, gzip, plain_http, probe};

/// Maximum number of streams on all connections, such as watches. No address can use them up alone.
const STREAMS_MAX: usize = 262_144;
/// Maximum number of open calls. Streams stay open for hours, so they must leave room for other calls.
pub const CALLS_MAX: usize = STREAMS_MAX + 65_536;

const KV: &str = "/etcdserverpb.KV/";
/// Services whose calls run in the task of their connection.
const CONNECTION_TASK_SERVICES: [&str; 3] = [KV, "/etcdserverpb.Watch/", "/etcdserverpb.Lease/"];
/// Up to this size, the body of a refused HTTP/1 request is read, so that its connection stays open.
const REFUSED_BODY_BYTES_MAX: usize = 1 << 20;

/// Dispatches the requests of a connection. Cheap to clone; one per connection.
#[derive(Clone)]
pub struct Dispatcher {
    /// `None` on ports that only serve metrics and health checks.
    grpc: Option<Grpc>,
    /// `None` on the same ports.
    gate: Option<Arc<Gate>>,
    http: Http,
    pages: Arc<PageRules>,
    epoch: EpochHeaders,
    /// Set on ports that serve only feature flags.
    flags: Option<Arc<FlagsPort>>,
    peer: Option<Arc<Peer>>,
    encrypted: bool,
    metering: Arc<Metering>,
}

/// The HTTP endpoints of a port. Cheap to clone.
#[derive(Clone)]
pub struct Http {
    pub router: axum::Router,
    pub shortcut: Option<Arc<dyn Shortcut>>,
}

/// Serves the most frequent requests of a feature without the router, such as evaluations of flags.
pub trait Shortcut: Send + Sync {
    fn serves(&self, request: &Request<Body>) -> bool;

    /// Gives the same response as the route of the request.
    fn answer(&self, request: Request<Body>) -> BoxFuture<'_, Response<Body>>;

    /// The response to a refused request, if its path has errors in a format of its own.
    fn refusal(&self, path: &str, problem: &Problem) -> Option<Response<Body>>;
}

impl From<axum::Router> for Http {
    fn from(router: axum::Router) -> Self {
        Self { router, shortcut: None }
    }
}

impl Http {
    async fn answer(&self, request: Request<Body>) -> Response<Body> {
        if let Some(shortcut) = &self.shortcut
            && shortcut.serves(&request)
        {
            return shortcut.answer(request).await;
        }
        let Ok(response) = self.router.clone().oneshot(request).await;
        response
    }
}

/// All gRPC services, with counters. Cheap to clone.
#[derive(Clone)]
pub struct Grpc {
    /// The most frequently used service, which is called without routing.
    kv: KvServer<Kv>,
    services: axum::Router,
    calls: Arc<Calls>,
    pipeline: Arc<Pipeline>,
    leader: Leader,
    message_bytes: usize,
    /// The request whose response is counted. `None` for calls within another request.
    metered: Option<Arc<call::Call>>,
    /// The address of the client, unless it is in the request.
    address: Option<IpAddr>,
    /// When the call was read from its connection. `None` for calls within another request.
    arrived: Option<Instant>,
}

/// All methods with their counters.
struct Calls {
    methods: HashMap<String, Arc<Method>>,
    open: AtomicUsize,
    /// Divides streams among addresses. Other calls end soon.
    streams: Shares<IpAddr>,
}

/// The codes that etcd's dashboard and alerts count as failures. Their series begin at zero, because
/// Prometheus sees no increase in a series that begins with one.
const FAILURES: [Code; 7] = [
    Code::Unknown,
    Code::FailedPrecondition,
    Code::ResourceExhausted,
    Code::Internal,
    Code::Unavailable,
    Code::DataLoss,
    Code::DeadlineExceeded,
];

struct Method {
    id: &'static MethodName,
    started: IntCounter,
    ok: IntCounter,
    seconds: Option<Histogram>,
    /// The counter of calls that name no version of the API.
    without_version: IntCounter,
}

impl Method {
    fn new(id: &'static MethodName, has_histogram: bool) -> Self {
        let labels @ [kind, service, name] = labels(id);
        if service.starts_with("etcdserverpb.") {
            for code in FAILURES {
                metrics::GRPC_HANDLED.with_label_values(&[kind, service, name, code_name(code)]);
            }
        }

        Self {
            id,
            started: metrics::GRPC_STARTED.with_label_values(&labels),
            ok: metrics::GRPC_HANDLED.with_label_values(&[kind, service, name, "OK"]),
            seconds: has_histogram.then(|| metrics::GRPC_SECONDS.with_label_values(&labels)),
            without_version: client_counter(id, None),
        }
    }

    fn is_unary(&self) -> bool {
        self.id.kind == MethodKind::Unary
    }

    fn count_client(&self, headers: &HeaderMap) {
        match find_header(headers, "client-api-version") {
            None => self.without_version.inc(),
            Some(version) => client_counter(self.id, version.to_str().ok()).inc(),
        }
    }
}

/// The labels of a method in the metrics of grpc-go.
fn labels(method: &MethodName) -> [&'static str; 3] {
    let kind = match method.kind {
        MethodKind::Unary => "unary",
        MethodKind::ServerStream => "server_stream",
        MethodKind::ClientStream => "client_stream",
        MethodKind::BidirectionalStream => "bidi_stream",
    };
    [kind, method.service, method.name]
}

fn client_counter(method: &MethodName, version: Option<&str>) -> IntCounter {
    let kind = if method.kind == MethodKind::Unary { "unary" } else { "stream" };
    metrics::CLIENT_REQUESTS.with_label_values(&[kind, metrics::client_version(version)])
}

impl Grpc {
    /// Creates the dispatcher of these services.
    pub fn new(
        kv: KvServer<Kv>,
        services: Routes,
        pipeline: Arc<Pipeline>,
        leader: Leader,
        settings: &Settings,
    ) -> Self {
        let extensive = settings.log.metrics == "extensive";
        let methods = METHODS.iter().map(|method| {
            let path = format!("/{}/{}", method.service, method.name);
            (path, Arc::new(Method::new(method, extensive)))
        });
        Self {
            kv,
            services: services.prepare().into_axum_router(),
            calls: Arc::new(Calls {
                methods: methods.collect(),
                open: AtomicUsize::new(0),
                streams: Shares::new(STREAMS_MAX),
            }),
            pipeline,
            leader,
            message_bytes: settings.message_bytes(),
            metered: None,
            address: None,
            arrived: None,
        }
    }

    /// Maximum size of a request message, in bytes.
    pub fn message_bytes(&self) -> usize {
        self.message_bytes
    }

    /// Serves one call.
    pub async fn serve<B>(mut self, mut request: Request<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Send + 'static,
        B::Error: Into<axum::BoxError> + Send,
    {
        let path = request.uri().path();
        let Some(mut call) = Call::begin(&self.calls, path) else {
            return refuse(unknown_method(&self.calls, path));
        };
        call.metered = self.metered.take();
        call.method.count_client(request.headers());
        let waited = self.arrived.map_or(Duration::ZERO, |arrived| call.began - arrived);
        if let Err(error) = check_timeout(request.headers(), waited) {
            return call.count(refuse(RequestError::from(error).into_status()));
        }
        if self.calls.open.load(Ordering::Relaxed) > CALLS_MAX {
            let what = format!("this member has {CALLS_MAX} calls open");
            return call.count(refuse(
                RequestError::from(EtcdError::TooManyRequests { what }).into_status(),
            ));
        }
        if !call.method.is_unary() {
            let peer = request.extensions().get::<Arc<Peer>>();
            let address = self.address.or(peer.map(|peer| peer.address));
            call.place = address.and_then(|address| self.calls.streams.take(address));
            if address.is_some() && call.place.is_none() {
                let what = format!(
                    "this member has {STREAMS_MAX} streams, and the last ones are reserved for other addresses"
                );
                return call.count(refuse(
                    RequestError::from(EtcdError::TooManyRequests { what }).into_status(),
                ));
            }
        }
        let needs_leader = needs_leader(request.headers());
        if needs_leader
            && let Err(error) = cut_off::admit(&self.pipeline, &mut request, self.leader.is_known())
        {
            return call.count(refuse(error.into_status()));
        }
        let ends_without_leader = needs_leader && !call.method.is_unary();
        let span = tracing::debug_span!("call", path = request.uri().path());
        continue_trace(&span, request.headers());
        // Services authenticate callers synchronously, so the keys of JWT issuers must be fetched before.
        if let Some(PresentedToken::Jwt(text)) = PresentedToken::find(request.headers()) {
            let named = request.headers().get(TENANT_KEY);
            let named = named.and_then(|name| name.to_str().ok());
            Box::pin(self.pipeline.authn.fetch_issuer_keys(text, named)).await;
        }
        if request.uri().path().starts_with(KV) {
            let Ok(mut response) = self.kv.call(request).instrument(span).await;
            replace_size_error(response.headers_mut(), self.message_bytes);
            if ends_without_leader {
                return call.count(self.leader.guard(response.map(Body::new)));
            }
            return call.count(response);
        }
        let has_layers = ["/meridian.v1.ChangeService/", "/meridian.v1.TenantService/"]
            .iter()
            .any(|service| request.uri().path().starts_with(service));
        let message_bytes = if has_layers { CHANGE_MESSAGE_BYTES_MAX } else { self.message_bytes };
        let allows_stale = stale::is_allowed(request.headers());
        let request = request.map(Body::new);
        let Ok(mut response) = Box::pin(self.services.oneshot(request).instrument(span)).await;
        replace_size_error(response.headers_mut(), message_bytes);
        if ends_without_leader && stale::is_marked() {
            response = end_with(response, cut_off::end_of_stream(self.pipeline, allows_stale));
        } else if ends_without_leader {
            response = self.leader.guard(response);
        }
        call.count(response)
    }
}

impl Dispatcher {
    /// A dispatcher for gRPC and HTTP.
    pub fn new(
        grpc: Grpc,
        gate: Gate,
        http: Http,
        pages: Arc<PageRules>,
        epoch: EpochHeaders,
        metering: Arc<Metering>,
    ) -> Self {
        let gate = Some(Arc::new(gate));
        Self { grpc: Some(grpc), gate, ..Self::http_only(http, pages, epoch, metering) }
    }

    /// A dispatcher for HTTP only.
    pub fn http_only(
        http: Http,
        pages: Arc<PageRules>,
        epoch: EpochHeaders,
        metering: Arc<Metering>,
    ) -> Self {
        Self {
            grpc: None,
            gate: None,
            http,
            pages,
            epoch,
            flags: None,
            peer: None,
            encrypted: false,
            metering,
        }
    }

    /// The dispatcher of a port that serves only feature flags.
    #[must_use]
    pub fn for_flags(mut self, port: Arc<FlagsPort>) -> Self {
        self.flags = Some(port);
        self
    }

    /// The dispatcher for one connection, with or without TLS.
    #[must_use]
    pub fn for_connection(mut self, peer: Peer, encrypted: bool) -> Self {
        self.peer = Some(Arc::new(peer));
        self.encrypted = encrypted;
        self
    }

    /// Cancelled when the connection must be closed.
    pub fn connection_end(&self) -> CancellationToken {
        let peer = self.peer.as_ref();
        peer.map(|peer| peer.expired.clone()).unwrap_or_default()
    }

    /// The function that responds to the requests of a connection.
    pub fn into_respond(self) -> Respond {
        // Shared, because cloning all services for each request would take longer than a small request.
        let dispatcher = Arc::new(self);
        Respond::new(move |request| {
            let dispatcher = Arc::clone(&dispatcher);
            let is_grpc = is_grpc(request.headers());
            // Not in the future, which is only polled after the requests before it have run.
            let entered = match &dispatcher.gate {
                Some(gate) => gate.enter(&request, dispatcher.peer.as_ref(), is_grpc),
                None => Ok(Accepted::unlimited()),
            };
            let origin = find_header(request.headers(), "origin").cloned();
            let is_probe = probe::is_probe(request.headers());
            let http = (!is_grpc).then(|| request.uri().clone());
            // Boxed, so that refusals need little memory: thousands of them are read from a connection at once.
            let work: Option<BoxFuture<'static, _>> = match entered {
                Ok(accepted) => Some(Box::pin(Arc::clone(&dispatcher).run(request, accepted))),
                Err(Refused) if request.version() >= Version::HTTP_2 => None,
                Err(Refused) => Some(Box::pin(async move {
                    let body = Body::new(request.into_body());
                    // After an error, the connection is closed.
                    let _ = plain_http::read_body_up_to(body, REFUSED_BODY_BYTES_MAX).await;
                    Err(Refused)
                })),
            };
            async move {
                let answered = match work {
                    Some(work) => work.await,
                    None => Err(Refused),
                };
                let mut response =
                    answered.unwrap_or_else(|Refused| dispatcher.refusal(http, origin));
                dispatcher.epoch.add(response.headers_mut());
                if let Some(grpc) = dispatcher.grpc.as_ref().filter(|_| is_probe) {
                    probe::describe(&grpc.pipeline, response.headers_mut());
                }
                response
            }
        })
    }

    async fn run(
        self: Arc<Self>,
        request: Request<Incoming>,
        accepted: Accepted,
    ) -> Result<Response<Body>, Refused> {
        let metered = self.metering.begin();
        // Pinned first, so that the large future is not copied into each one around it.
        let answer = pin!(self.answer(request, &accepted, &metered));
        let answer = pin!(metered.answer(async {
            let response = answer.await;
            metered.note_response(&response);
            response
        }));
        stale::scope(named_tenant::scope(async {
            let mut response = accepted.run(answer).await?;
            named_tenant::add_to(response.headers_mut());
            if let Some(grpc) = self.grpc.as_ref().filter(|_| stale::is_marked()) {
                cut_off::add_marks(&grpc.pipeline, response.headers_mut());
            }
            Ok(response)
        }))
        .await
    }

    async fn answer(
        &self,
        mut request: Request<Incoming>,
        accepted: &Accepted,
        metered: &Arc<call::Call>,
    ) -> Response<Body> {
        let grpc = self.grpc.as_ref();
        let grpc = grpc.filter(|_| is_grpc(request.headers()));
        let is_grpc = grpc.is_some();
        if !is_grpc && is_grpc_web(request.headers()) {
            let mut response = Response::new(Body::from("gRPC-Web is not supported\n"));
            *response.status_mut() = StatusCode::UNSUPPORTED_MEDIA_TYPE;
            return response;
        }
        if is_grpc && let Err(old) = self.epoch.check(request.headers()) {
            return refuse(RequestError::from(old).into_status());
        }
        let sender = self.pages.sender(&request, self.encrypted);
        if (!is_grpc || sender != Sender::Program)
            && let Some(refused) = self.pages.reject_host(&request, self.encrypted)
        {
            return refused;
        }
        if let Some(port) = &self.flags {
            if let Some(rejected) = FlagsPort::reject(request.uri().path(), is_grpc) {
                return rejected;
            }
            let peer = self.peer.as_ref();
            // A foreign page must not use the credentials of the port.
            let has_identity = sender == Sender::ForeignPage
                || peer.is_some_and(|peer| peer.certificate.is_some());
            port.add_defaults(request.headers_mut(), has_identity);
        }
        // Only added for requests that need it, to save the allocation for all others.
        if let Some(peer) = &self.peer {
            let peer = pages::peer_for_sender(peer, sender, request.headers());
            if !is_grpc || needs_peer(&peer, &request) {
                request.extensions_mut().insert(peer);
            }
        }
        let is_key_call = !is_grpc && gateway::is_small_key_call(&request);
        let is_small_service =
            is_grpc && CONNECTION_TASK_SERVICES.iter().any(|s| request.uri().path().starts_with(s));
        if !is_key_call && !is_small_service {
            move_to_own_task().await;
        }
        let request = request.map(|body| Received::new(accepted.body(body), metered));
        match grpc {
            Some(grpc) => {
                let address = self.peer.as_ref().map(|peer| peer.address);
                let (metered, arrived) = (Some(Arc::clone(metered)), Some(accepted.arrived));
                Grpc { metered, address, arrived, ..grpc.clone() }.serve(request).await
            }
            None => {
                let request = request.map(Body::new);
                let response = match self.grpc.as_ref().filter(|_| is_key_call) {
                    Some(grpc) => Box::pin(self.answer_key_call(grpc, request)).await,
                    None => Box::pin(self.answer_http(request, sender)).await,
                };
                match http_body::Body::size_hint(response.body()).exact() {
                    Some(bytes) => {
                        metered.add_sent(bytes as usize);
                        response
                    }
                    None => response.map(|body| Body::new(Sent::new(body, metered))),
                }
            }
        }
    }

    /// Answers a request for which [`gateway::is_small_key_call`] is true.
    async fn answer_key_call(&self, grpc: &Grpc, request: Request<Body>) -> Response<Body> {
        let accepts_gzip = gzip::is_accepted(request.headers());
        let mut response = match self.epoch.check_http(request.headers()) {
            Err(old) => reject_http(true, old.into()),
            Ok(()) => gateway::answer(grpc.clone(), request).await,
        };
        add_retry_after(&mut response);
        gzip::compressed(response, accepts_gzip).await
    }

    async fn answer_http(&self, request: Request<Body>, sender: Sender) -> Response<Body> {
        let is_etcds = gateway::is_gateway_path(request.uri().path());
        let origin = request.headers().get(header::ORIGIN).cloned();
        let mut response = match self.pages.preflight(&request) {
            Some(response) => response,
            None => match self.epoch.check_http(request.headers()) {
                Err(old) => reject_http(is_etcds, old.into()),
                Ok(()) => self.http.answer(request).await,
            },
        };
        if sender == Sender::ForeignPage && response.status() == StatusCode::FORBIDDEN {
            log_foreign_page(origin.as_ref());
        }
        add_retry_after(&mut response);
        self.pages.set_cors_headers(is_etcds, origin, response.headers_mut());
        response
    }

    /// The response to a request that the gate has refused. `http` is its address, unless it is a gRPC call.
    fn refusal(&self, http: Option<Uri>, origin: Option<HeaderValue>) -> Response<Body> {
        if let (None, Some(gate)) = (&http, &self.gate) {
            return gate.grpc_refusal();
        }
        let uri = http.unwrap_or_default();
        let is_etcds = gateway::is_gateway_path(uri.path());
        let refusal = RequestError::from(EtcdError::Overloaded);
        let shortcut = self.http.shortcut.as_ref();
        let special = shortcut.and_then(|it| it.refusal(uri.path(), &refusal.clone().into()));
        let mut response = special.unwrap_or_else(|| reject_http(is_etcds, refusal));
        add_retry_after(&mut response);
        self.pages.set_cors_headers(is_etcds, origin, response.headers_mut());
        response
    }
}

/// Tells the caller of a refused request how long to wait. The header has whole seconds, and rate limits are per second.
fn add_retry_after(response: &mut Response<Body>) {
    if response.status() == StatusCode::TOO_MANY_REQUESTS {
        response.headers_mut().insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
    }
}

/// Rejects a call whose timeout is malformed, or has passed while the call `waited`.
fn check_timeout(headers: &HeaderMap, waited: Duration) -> Result<(), EtcdError> {
    match callers_timeout(headers)? {
        Some(timeout) if timeout <= waited => Err(EtcdError::DeadlineExceeded),
        _ => Ok(()),
    }
}

/// The response to a rejected HTTP request, in the format of its API.
fn reject_http(is_etcds: bool, refusal: RequestError) -> Response<Body> {
    if is_etcds {
        gateway::response::error_response(&refusal.into_status())
    } else {
        plain_http::error_response(&refusal.into())
    }
}

/// Methods that need the address of the caller even without credentials: those that authenticate, and those that
/// register followers of documents and instances.
const ADDRESS_METHODS: [&str; 8] = [
    "/etcdserverpb.Auth/Authenticate",
    "/flagd.evaluation.v1.Service/EventStream",
    "/flagd.evaluation.v2.Service/EventStream",
    "/flagd.sync.v1.FlagSyncService/SyncFlags",
    "/meridian.v1.BreakGlassService/Open",
    "/meridian.v1.ConfigService/Watch",
    "/meridian.v1.ConfigService/WatchDocuments",
    "/meridian.v1.InstanceService/Report",
];

/// Explains in the log why a web page does not work.
fn log_foreign_page(origin: Option<&HeaderValue>) {
    static LIMIT: LogLimit = LogLimit::new();
    if let Some(left_out) = LIMIT.admit(Instant::now()) {
        tracing::warn!(
            ?origin,
            left_out,
            "rejected a request of a web page; use --cors or --host-whitelist to allow the page"
        );
    }
}

fn needs_peer(peer: &Peer, request: &Request<Incoming>) -> bool {
    peer.certificate.is_some()
        || peer.is_foreign_page
        || request.headers().contains_key(header::AUTHORIZATION)
        || find_header(request.headers(), TOKEN_KEY).is_some()
        || ADDRESS_METHODS.contains(&request.uri().path())
}

pub fn is_grpc(headers: &HeaderMap) -> bool {
    grpc_subtype(headers).is_some_and(|subtype| !subtype.starts_with(b"-web"))
}

/// Clients of gRPC-Web cannot read the trailers of gRPC.
fn is_grpc_web(headers: &HeaderMap) -> bool {
    grpc_subtype(headers).is_some_and(|subtype| subtype.starts_with(b"-web"))
}

fn grpc_subtype(headers: &HeaderMap) -> Option<&[u8]> {
    headers.get(header::CONTENT_TYPE)?.as_bytes().strip_prefix(b"application/grpc")
}

fn refuse(status: Status) -> Response<Body> {
    status.into_http()
}

fn unknown_method(calls: &Calls, path: &str) -> Status {
    let (service, method) = path.trim_start_matches('/').split_once('/').unwrap_or((path, ""));
    let known = calls.methods.values().any(|known| known.id.service == service);
    Status::unimplemented(if known {
        format!("unknown method {method} for service {service}")
    } else {
        format!("unknown service {service}")
    })
}

/// Replaces tonic's error for messages that are too large by that of grpc-go.
fn replace_size_error(headers: &mut HeaderMap, message_bytes: usize) {
    const TOO_LARGE: &[u8] = b"Error, decoded message length too large: found ";
    const TOO_LARGE_INSIDE: &str = "Error decompressing: size limit";
    let code = headers.get(Status::GRPC_STATUS).map(HeaderValue::as_bytes);
    if !matches!(code, Some(b"11" | b"8")) {
        return;
    }
    let Some(status) = Status::from_header_map(headers) else {
        return;
    };
    if status.message().starts_with(TOO_LARGE_INSIDE) {
        let limit = message_bytes as u64;
        return replace(headers, EtcdError::CompressedMessageTooLarge { limit });
    }
    let Some(rest) = status.message().as_bytes().strip_prefix(TOO_LARGE) else {
        return;
    };
    let digits: Vec<u8> = rest.iter().copied().take_while(u8::is_ascii_digit).collect();
    let bytes = String::from_utf8(digits).ok().and_then(|digits| digits.parse().ok());
    let too_large =
        EtcdError::MessageTooLarge { bytes: bytes.unwrap_or(0), limit: message_bytes as u64 };
    replace(headers, too_large);
}

/// Replaces the gRPC status in the headers of a response.
fn replace(headers: &mut HeaderMap, refusal: EtcdError) {
    headers.remove(Status::GRPC_STATUS);
    headers.remove(Status::GRPC_MESSAGE);
    // Fails only for text that is not valid in a header. Then only the code remains.
    let _ = RequestError::from(refusal).into_status().add_header(headers);
}

/// An open call. It is counted when its response ends.
struct Call {
    calls: Arc<Calls>,
    method: Arc<Method>,
    began: Instant,
    code: Option<Code>,
    /// The request that the response belongs to, unless it is a part of another response.
    metered: Option<Arc<call::Call>>,
    place: Option<Place<IpAddr>>,
}

impl Call {
    fn begin(calls: &Arc<Calls>, path: &str) -> Option<Self> {
        let method = Arc::clone(calls.methods.get(path)?);
        method.started.inc();
        calls.open.fetch_add(1, Ordering::Relaxed);
        let began = Instant::now();
        let calls = Arc::clone(calls);
        Some(Self { calls, method, began, code: None, metered: None, place: None })
    }

    fn count<B>(mut self, response: Response<B>) -> Response<Body>
    where
        B: http_body::Body<Data = Bytes> + Unpin + Send + 'static,
        B::Error: Into<axum::BoxError>,
    {
        self.record_status(response.headers());
        response.map(|body| Body::new(Counted { body, call: self }))
    }

    fn record_status(&mut self, headers: &HeaderMap) {
        if let Some(status) = headers.get(Status::GRPC_STATUS) {
            self.code = Some(Code::from_bytes(status.as_bytes()));
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.calls.open.fetch_sub(1, Ordering::Relaxed);
        let method = &self.method;
        if let Some(seconds) = &method.seconds {
            seconds.observe(self.began.elapsed().as_secs_f64());
        }
        match self.code {
            Some(Code::Ok) => method.ok.inc(),
            code => {
                let [kind, service, name] = labels(method.id);
                let code = code_name(code.unwrap_or(Code::Cancelled));
                metrics::GRPC_HANDLED.with_label_values(&[kind, service, name, code]).inc();
            }
        }
    }
}

/// The names of status codes in the metrics of grpc-go.
fn code_name(code: Code) -> &'static str {
    match code {
        Code::Ok => "OK",
        Code::Cancelled => "Canceled",
        Code::Unknown => "Unknown",
        Code::InvalidArgument => "InvalidArgument",
        Code::DeadlineExceeded => "DeadlineExceeded",
        Code::NotFound => "NotFound",
        Code::AlreadyExists => "AlreadyExists",
        Code::PermissionDenied => "PermissionDenied",
        Code::ResourceExhausted => "ResourceExhausted",
        Code::FailedPrecondition => "FailedPrecondition",
        Code::Aborted => "Aborted",
        Code::OutOfRange => "OutOfRange",
        Code::Unimplemented => "Unimplemented",
        Code::Internal => "Internal",
        Code::Unavailable => "Unavailable",
        Code::DataLoss => "DataLoss",
        Code::Unauthenticated => "Unauthenticated",
    }
}

/// The body of a response, with its call.
struct Counted<B> {
    body: B,
    call: Call,
}

impl<B: http_body::Body<Data = Bytes> + Unpin> http_body::Body for Counted<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let Self { body, call } = &mut *self;
        let body = Pin::new(body);
        let polled = match &call.metered {
            // The service works while the response is sent.
            Some(metered) if !call.method.is_unary() => metered.enter(|| body.poll_frame(cx)),
            _ => body.poll_frame(cx),
        };
        if let Poll::Ready(Some(Ok(frame))) = &polled {
            if let Some(trailers) = frame.trailers_ref() {
                call.record_status(trailers);
            }
            if let (Some(metered), Some(data)) = (&call.metered, frame.data_ref()) {
                metered.add_sent(data.len());
            }
        }
        polled
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use super::{STREAMS_MAX, Shares};

    #[test]
    #[ignore = "slow; .ci/release runs it"]
    fn two_addresses_can_use_all_streams_of_a_member() {
        let streams = Shares::new(STREAMS_MAX);
        let open =
            |address: u8| -> Vec<_> { std::iter::from_fn(|| streams.take(address)).collect() };
        let (first, second) = (open(1), open(2));
        assert_eq!((first.len(), first.len() + second.len()), (196_608, 262_144));
        assert!(streams.take(3).is_none());
    }
}
