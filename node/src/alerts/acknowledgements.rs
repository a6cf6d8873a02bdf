//! Receives acknowledgements that people make in PagerDuty and Jira Service Management, as webhooks of these services.
//!
//! ```text
//!   POST /webhooks/{endpoint}
//!     -> too many wrong ones from this address?
//!     -> the secret in the settings of the endpoint: is it the service?
//!     -> the key of the incident: the tenant and the group of alerts
//!     -> the alerts of this group, if its receiver uses the endpoint
//! ```
//!
//! The sender has no identity in Meridian and no other rights. A service may stop to send webhooks after a few refusals, so events
//! that have no effect are accepted, such as those about incidents of other programs.

use std::sync::Arc;
use std::time::{Duration, Instant};

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::handler::Handler as _;
use axum::routing::post_service;
use http::{HeaderMap, HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::plain_http;
use meridian_domain::alert::step::{IncidentEvent, follow_incident};
use meridian_domain::alert::{AdvanceAlerts, LeaderView, ReadForLeader};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantId;
use meridian_member::admission::bucket::Buckets;
use meridian_member::authn::credentials::source;
use meridian_member::authn::failures::{Attempt, Lock};
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use meridian_member::status::problem::{HttpError, Problem};
use meridian_notifier::{Endpoint, Failure};
use meridian_raft::log_limit::LogLimit;
use meridian_receivers::inbound::{self, Senders, ServiceEvent};
use serde_json::json;
use tokio::sync::Semaphore;

/// The largest webhook, in bytes. PagerDuty sends at most 256 KB.
const BODY_BYTES_MAX: usize = 256 << 10;
/// The maximum number of webhooks that are applied at the same time. Others wait, because somebody may acknowledge many incidents
/// at once.
const EVENTS_MAX: usize = 8;
/// How long a webhook waits for its turn. Its sender only waits for a few seconds.
const TURN_MAX: Duration = Duration::from_secs(4);
/// The maximum number of webhooks of a tenant per second, so that it does not delay those of others for long.
const EVENTS_PER_SECOND: u64 = 100;
/// The user name under which wrong webhooks are counted. No real user can have it.
const ACCOUNT: &str = "\0webhooks";
/// Only the limit for an address applies.
const NO_LOCK: Lock = Lock { after: 0, span: Duration::ZERO };
/// The maximum number of transactions for one event: its group can have thousands of alerts, and the leader changes them, too.
const WRITES_MAX: usize = 50;
/// The code of a write that another one has overtaken.
const MOVED: &str = "ALERT_MOVED";

/// The state of the route.
#[derive(Clone)]
pub struct Acknowledgements {
    pipeline: Arc<Pipeline>,
    senders: Arc<Senders>,
    turns: Arc<Semaphore>,
    rates: Arc<Buckets>,
}

pub fn router(pipeline: Arc<Pipeline>) -> Router {
    let acknowledgements = Acknowledgements {
        pipeline,
        senders: Arc::default(),
        turns: Arc::new(Semaphore::new(EVENTS_MAX)),
        rates: Arc::default(),
    };
    Router::new().route("/webhooks/{endpoint}", post_service(serve.with_state(acknowledgements)))
}

async fn serve(
    State(acknowledgements): State<Acknowledgements>,
    Path(endpoint): Path<String>,
    request: Request,
) -> Response<Body> {
    let (status, body) = match acknowledgements.receive(&endpoint, request).await {
        Ok(has_changed) => {
            let result = if has_changed { "applied" } else { "no effect" };
            (StatusCode::OK, json!({"result": result}).to_string())
        }
        Err(problem) => (problem.status, problem.json()),
    };
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}

/// The same for an unknown endpoint and a wrong secret, so that strangers cannot find out which endpoints exist.
fn refusal() -> Problem {
    Problem {
        status: StatusCode::FORBIDDEN,
        code: "WEBHOOK_REFUSED".into(),
        message: "meridian: this webhook does not come from the service of an endpoint".into(),
        missing: None,
        details: Box::default(),
        hint: Some(
            "compare the name in the URL with the settings of the members, and the secret with `events-secret-file`"
                .into(),
        ),
    }
}

fn busy(message: &str) -> Problem {
    Problem {
        status: StatusCode::SERVICE_UNAVAILABLE,
        code: "UNAVAILABLE".into(),
        message: format!("meridian: {message}"),
        missing: None,
        details: Box::default(),
        hint: Some("send the webhook again".into()),
    }
}

impl Acknowledgements {
    /// Returns whether an alert has changed.
    async fn receive(&self, name: &str, request: Request) -> Result<bool, Problem> {
        self.pipeline.reject_while_joining()?;
        let (head, body) = request.into_parts();
        let from = source(&head.extensions);
        let attempt = Attempt { tenant: TenantId::SYSTEM, user: ACCOUNT, generation: 0, from };
        let failures = &self.pipeline.authn.failures;
        if failures.wait(attempt, NO_LOCK, Instant::now()).is_some() {
            return Err(busy("too many wrong webhooks come from this address"));
        }
        let body = plain_http::read_body_up_to(body, BODY_BYTES_MAX).await?;
        let Some(endpoint) = self.sender(name, &head.headers, &body) else {
            failures.record(attempt, Instant::now());
            return Err(refusal());
        };
        let body = serde_json::from_slice(&body);
        let body = body.map_err(|_| HttpError::Malformed("the body is not JSON".into()))?;
        let event = inbound::parse(endpoint.kind, &body);
        let event = event.filter(|event| endpoint.is_for(event.tenant.as_str()));
        let found = event.and_then(|event| {
            let tenant = self.pipeline.store.tenant_named(event.tenant.as_str());
            Some((tenant?.id(), event))
        });
        let Some((tenant, event)) = found else {
            return Ok(false);
        };
        if !self.rates.take(tenant, EVENTS_PER_SECOND, Instant::now()) {
            return Err(busy("this tenant receives too many webhooks"));
        }
        let turn = tokio::time::timeout(TURN_MAX, self.turns.acquire()).await;
        let _turn = turn.map_err(|_| busy("too many webhooks arrive at the same time"))?;
        self.apply(endpoint, event).await
    }

    /// The endpoint whose service has sent a webhook. Endpoints of different tenants can have the same name.
    fn sender(&self, name: &str, headers: &HeaderMap, body: &[u8]) -> Option<&Endpoint> {
        let endpoints = self.pipeline.settings.endpoints.iter();
        let mut endpoints = endpoints.filter(|endpoint| endpoint.name == name);
        endpoints.find(|endpoint| {
            let authentic = self.senders.is_authentic(endpoint, headers, body);
            authentic.unwrap_or_else(|failure| {
                log_unusable_secret(name, &failure);
                false
            })
        })
    }

    async fn apply(&self, endpoint: &Endpoint, event: ServiceEvent) -> Result<bool, Problem> {
        let mut ctx = self.pipeline.system_context(event.tenant);
        ctx.reason = format!("webhook of the endpoint {}", endpoint.name).into();
        let event = IncidentEvent {
            endpoint: endpoint.name.as_str().into(),
            group: event.group,
            is_acknowledged: event.is_acknowledged,
            by: event.by.into(),
            at_ms: event.at_ms,
        };
        let mut has_changed = false;
        for _ in 0..WRITES_MAX {
            let read = ReadForLeader::default();
            let read = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
            let LeaderView { mut tables, documents } = read.await?.content;
            follow_incident(&mut tables, &documents.documents, &event, unix_ms());
            let changes = tables.changes();
            if changes.is_empty() {
                return Ok(has_changed);
            }
            let advance = Intent::feature(AdvanceAlerts { changes });
            match self.pipeline.write(&ctx, advance).await {
                Ok(_) => has_changed = true,
                Err(RequestError::Rejection(rejection)) if rejection.code() == MOVED => {}
                Err(error) => return Err(error.into()),
            }
        }
        Err(busy("the alerts change too often"))
    }
}

fn log_unusable_secret(endpoint: &str, failure: &Failure) {
    static LIMIT: LogLimit = LogLimit::new();
    if let Some(left_out) = LIMIT.admit(Instant::now()) {
        tracing::warn!(endpoint, %failure, left_out, "the secret for webhooks of an endpoint cannot be used");
    }
}
