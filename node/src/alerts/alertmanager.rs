//! Receives alerts like an Alertmanager, so that Prometheus can use a member as one.
//!
//! ```text
//!   POST /api/v2/alerts                     alerts of the tenant of the credentials
//!   POST /tenants/shop/api/v2/alerts        alerts of the tenant `shop`: `path_prefix: /tenants/shop` in Prometheus
//! ```
//!
//! Every member accepts alerts and replicates them, so Prometheus needs only one that is reachable. Deliberately absent: the
//! rest of Alertmanager's API. Silences and routes are those of Meridian.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::handler::Handler as _;
use axum::routing::post_service;
use http::{HeaderValue, Response, StatusCode, header};
use meridian_data_plane::service::caller::HttpCallers;
use meridian_data_plane::service::plain_http;
use meridian_domain::alert::rejection::AlertRejection;
use meridian_domain::alert::request::{ParsedAlerts, parse, parts};
use meridian_domain::alert::{ExamineAlerts, ReceiveAlerts};
use meridian_domain::intent::Intent;
use meridian_member::context::TENANT_KEY;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::status::problem::{HttpError, Problem};

/// The maximum number of alerts that an error names.
const REFUSED_SHOWN: usize = 10;

/// The state of the routes.
#[derive(Clone)]
pub struct Receiver {
    pipeline: Arc<Pipeline>,
    callers: HttpCallers,
}

impl Receiver {
    pub fn new(pipeline: Arc<Pipeline>, callers: HttpCallers) -> Self {
        Self { pipeline, callers }
    }

    async fn receive(&self, request: Request) -> Result<(), Problem> {
        let (mut head, body) = request.into_parts();
        let path = head.uri.path().strip_prefix("/tenants/");
        if let Some((tenant, _)) = path.and_then(|path| path.split_once('/')) {
            let tenant = HeaderValue::from_str(tenant).map_err(|_| HttpError::NoSuchPath)?;
            head.headers.insert(TENANT_KEY, tenant);
        }
        let (ctx, login) = self.callers.context(&head, TOKEN_HEADER).await?;
        let body = plain_http::read_body(body).await?;
        let parsed = parse(&body).map_err(rejected)?;
        let answer = self.store(&ctx, parsed).await.map_err(Problem::from);
        self.callers.forget_rejected(&login, &answer);
        answer
    }

    /// Stores the valid alerts. The error names the others, as in Alertmanager.
    async fn store(&self, ctx: &RequestContext, parsed: ParsedAlerts) -> Result<(), RequestError> {
        let ParsedAlerts { alerts, mut refused } = parsed;
        let examine = ExamineAlerts { alerts };
        let found = self.pipeline.read(ctx, &examine, Consistency::Serializable).await?;
        refused.extend(found.content);
        let mut alerts = examine.alerts;
        let is_refused = |number| refused.iter().any(|refused| refused.number == number);
        alerts.retain(|alert| !is_refused(alert.number));
        for alerts in parts(alerts) {
            let receive = ReceiveAlerts { alerts };
            self.pipeline.write(ctx, Intent::feature(receive)).await?;
        }
        if refused.is_empty() {
            return Ok(());
        }
        refused.sort_by_key(|refused| refused.number);
        let shown = refused.iter().take(REFUSED_SHOWN).map(ToString::to_string);
        let mut shown = shown.collect::<Vec<_>>().join("; ");
        if refused.len() > REFUSED_SHOWN {
            shown += &format!("; and {} more", refused.len() - REFUSED_SHOWN);
        }
        let what = format!("all alerts are stored except for these: {shown}");
        Err(rejected(AlertRejection::Invalid { what }))
    }
}

fn rejected(rejection: AlertRejection) -> RequestError {
    rejection.into()
}

/// Prometheus sends its credentials in the header `authorization`. This one is for programs that cannot.
const TOKEN_HEADER: &str = "x-alertmanager-token";

pub fn router(receiver: Receiver) -> Router {
    let route = post_service(serve.with_state(receiver));
    Router::new()
        .route("/api/v2/alerts", route.clone())
        .route("/tenants/{tenant}/api/v2/alerts", route)
}

async fn serve(State(receiver): State<Receiver>, request: Request) -> Response<Body> {
    let (status, body) = match receiver.receive(request).await {
        Ok(()) => (StatusCode::OK, String::new()),
        Err(problem) => (problem.status, problem.json()),
    };
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let json = HeaderValue::from_static("application/json");
    response.headers_mut().insert(header::CONTENT_TYPE, json);
    response
}
