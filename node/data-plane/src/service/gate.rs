//! The entrance of the client port: finds the queue of a request from its head, and refuses it under overload
//! ([`meridian_member::admission::overload`]).
//!
//! ```text
//!   gRPC   tenant, method
//!   HTTP   tenant, verb, beginning of the path: /v1/config, /flags/shop, /v3/kv/put
//! ```
//!
//! A request enters when it is read from its connection, before any request of that connection runs. So requests that were waiting in
//! the socket count, too. The tenant is the one that the request claims: verifying credentials is already work.
//!
//! Requests with `meridian-urgent`, such as kill switches, have queues of their own. That needs no permission, because these queues are
//! limited like all others.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use axum::body::Body;
use bytes::Bytes;
use http::{HeaderMap, Request, Response, StatusCode};
use http_body::{Frame, SizeHint};
use meridian_http::find_header;
use meridian_member::admission::overload::{End, Overload, Ticket};
use meridian_member::authn::Requester;
use meridian_member::authn::credentials::{Peer, PresentedToken};
use meridian_member::context::{TENANT_KEY, is_urgent};
use meridian_member::metrics;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::{EtcdError, RETRY_AFTER_KEY, RequestError};
use meridian_raft::log_limit::LogLimit;
use meridian_store::name::TenantId;
use tonic::Status;

use crate::service::gateway;

/// Paths that are never refused: renewals of leases, probes, and calls that wait for other clients.
const EXEMPT: [&str; 11] = [
    "/etcdserverpb.Lease/LeaseKeepAlive",
    "/v3/lease/keepalive",
    "/v3lockpb.",
    "/v3electionpb.",
    "/v3/lock/",
    "/v3/election/",
    "/v3beta/lock/",
    "/v3beta/election/",
    "/health",
    "/livez",
    "/readyz",
];
/// A member whose leader works is confirmed to be current several times within this time.
const CURRENT_AGE_MAX: Duration = Duration::from_millis(600);
/// With more connections, many requests can wait for the task of their connection, where no queue sees them.
const FEW_CONNECTIONS: i64 = 512;

/// The gate of a member.
pub struct Gate {
    pipeline: Arc<Pipeline>,
    overload: Arc<Overload>,
    /// The headers of a refusal of gRPC. Building them each time would be a good part of its cost.
    refusal: HeaderMap,
}

/// The request was refused.
pub struct Refused;

/// A request that has passed the gate. If this is dropped without an answer, the caller has left.
pub struct Accepted {
    pub arrived: Instant,
    ticket: Option<Arc<Ticket>>,
    /// The request timeout of the member.
    timeout: Duration,
}

impl Gate {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        let replica = pipeline.replica.clone();
        let has_leader = move || replica.current_at().is_some_and(|at| at.age() <= CURRENT_AGE_MAX);
        let refusal = RequestError::from(EtcdError::Overloaded).into_status().into_http::<()>();
        let overload = Arc::new(Overload::new(has_leader));
        Self { pipeline, overload, refusal: refusal.into_parts().0.headers }
    }

    /// Adds a request to its queue.
    pub fn enter<B>(
        &self,
        request: &Request<B>,
        peer: Option<&Arc<Peer>>,
        is_grpc: bool,
    ) -> Result<Accepted, Refused> {
        let (path, arrived) = (request.uri().path(), Instant::now());
        let timeout = self.pipeline.settings.request_timeout();
        if EXEMPT.iter().any(|exempt| path.starts_with(exempt)) {
            return Ok(Accepted { arrived, ticket: None, timeout });
        }
        let kind = if is_grpc { path } else { http_kind(path) };
        let tenant = self.claimed_tenant(request.headers(), peer);
        let is_urgent = is_urgent(request.headers());
        match self.overload.enter((tenant, request.method(), kind, is_urgent), arrived) {
            Some(ticket) => Ok(Accepted { arrived, ticket: Some(Arc::new(ticket)), timeout }),
            None => {
                if let Some(tenant) = tenant {
                    self.pipeline.admission.shed(tenant, arrived);
                }
                self.record_refusal(tenant, kind, arrived);
                Err(Refused)
            }
        }
    }

    /// The response to a refused gRPC call.
    pub fn grpc_refusal(&self) -> Response<Body> {
        let mut response = Response::new(Body::empty());
        response.headers_mut().clone_from(&self.refusal);
        response
    }

    /// `None` for all tenants that do not exist.
    fn claimed_tenant(&self, headers: &HeaderMap, peer: Option<&Arc<Peer>>) -> Option<TenantId> {
        if let Some(name) = find_header(headers, TENANT_KEY) {
            return Some(self.pipeline.store.tenant_named(name.to_str().ok()?)?.id());
        }
        // Most tokens name their tenant, and a refusal must be cheap.
        let named = PresentedToken::find(headers).and_then(|token| token.claimed_tenant());
        let home =
            named.or_else(|| self.pipeline.authn.home_tenant(&Requester::of_peer(headers, peer)));
        Some(home.unwrap_or(TenantId::DEFAULT))
    }

    fn record_refusal(&self, tenant: Option<TenantId>, kind: &str, now: Instant) {
        static LIMIT: LogLimit = LogLimit::new();
        metrics::REQUESTS_REFUSED.inc();
        if let Some(left_out) = LIMIT.admit(now) {
            let tenant = tenant.and_then(|id| self.pipeline.store.tenant(id));
            tracing::warn!(
                tenant = tenant.map(|tenant| tenant.record().name.to_string()),
                requests = kind,
                left_out,
                "overloaded: refused a request that could not be answered in time"
            );
        }
    }
}

/// The part of an HTTP path before the names of documents and other objects.
fn http_kind(path: &str) -> &str {
    let end = path.match_indices('/').nth(2).filter(|_| !gateway::is_gateway_path(path));
    end.and_then(|(end, _)| path.get(..end)).unwrap_or(path)
}

impl Accepted {
    /// A request of a port without a gate.
    pub fn unlimited() -> Self {
        Self { arrived: Instant::now(), ticket: None, timeout: Duration::MAX }
    }

    /// Runs the request until its response begins, unless it is refused when its body arrives.
    pub async fn run(
        &self,
        mut request: Pin<&mut impl Future<Output = Response<Body>>>,
    ) -> Result<Response<Body>, Refused> {
        let Some(ticket) = &self.ticket else {
            return Ok(request.await);
        };
        if metrics::CONNECTIONS.get() > FEW_CONNECTIONS {
            // The requests of other connections enter before this one runs.
            tokio::task::yield_now().await;
        }
        let response = poll_fn(|cx| match request.as_mut().poll(cx) {
            Poll::Pending if ticket.is_refused() => Poll::Ready(Err(Refused)),
            polled => polled.map(Ok),
        });
        let response = response.await.inspect_err(|_| metrics::REQUESTS_REFUSED.inc())?;
        let is_refusal = response.status() == StatusCode::TOO_MANY_REQUESTS
            || find_header(response.headers(), RETRY_AFTER_KEY).is_some();
        if is_refusal {
            // As an answer, it would make the member look faster than it is.
            ticket.pause();
        }
        ticket.end(if self.is_late(&response) { End::Missed } else { End::Answered });
        Ok(response)
    }

    /// The body of the request.
    pub fn body<B>(&self, body: B) -> AwaitedBody<B> {
        AwaitedBody { body, ticket: self.ticket.clone(), has_begun: false }
    }

    /// Whether the request has failed because its time has passed.
    fn is_late(&self, response: &Response<Body>) -> bool {
        let code = find_header(response.headers(), Status::GRPC_STATUS.as_str());
        let has_failed = code.is_some_and(|code| code != "0") || response.status().as_u16() >= 400;
        // 4 is `DEADLINE_EXCEEDED`. The timeout of the member has several codes.
        code.is_some_and(|code| code == "4")
            || response.status() == StatusCode::GATEWAY_TIMEOUT
            || has_failed && self.arrived.elapsed() >= self.timeout
    }
}

impl Drop for Accepted {
    fn drop(&mut self) {
        if let Some(ticket) = &self.ticket {
            ticket.end(End::Missed);
        }
    }
}

/// The body of a request. It tells the ticket when the member waits for the caller.
pub struct AwaitedBody<B> {
    body: B,
    ticket: Option<Arc<Ticket>>,
    has_begun: bool,
}

impl<B: http_body::Body<Data = Bytes> + Unpin> http_body::Body for AwaitedBody<B> {
    type Data = Bytes;
    type Error = B::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, B::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(cx);
        let is_first_part = polled.is_ready() && !std::mem::replace(&mut self.has_begun, true);
        match &self.ticket {
            Some(ticket) if polled.is_pending() => ticket.pause(),
            Some(ticket) => {
                ticket.resume(is_first_part);
                if ticket.is_refused() {
                    // `Accepted::run` drops the request.
                    cx.waker().wake_by_ref();
                    return Poll::Pending;
                }
            }
            None => {}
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
    use super::*;

    #[test]
    fn requests_for_different_objects_share_a_queue() {
        for (path, kind) in [
            ("/v1/config/shop/limits", "/v1/config"),
            ("/v1/changes", "/v1/changes"),
            ("/flags/shop/prod/ofrep/v1/evaluate/flags/basket", "/flags/shop"),
            ("/v3/kv/put", "/v3/kv/put"),
            ("/", "/"),
        ] {
            assert_eq!(http_kind(path), kind);
        }
    }
}
