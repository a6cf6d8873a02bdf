//! HTTP endpoints for version, health checks and metrics.
//!
//! ```text
//!   /version          etcd's version numbers, and Meridian's
//!   /health           whether writes through this member commit, or why not; ?serializable=true only checks local reads
//!   /healthz          the same as /livez, as in flagd and Kubernetes
//!   /livez /readyz    named checks, one per line with ?verbose; /readyz/<check> for one; ?exclude=<check>
//!                     /readyz?include=audit_trail also requires the whole audit trail, for tools that replace hosts
//!   /metrics          Prometheus text; names of tenants only for callers who may list them
//! ```
//!
//! Paths, formats and texts are etcd's, because probes and dashboards depend on them. The checks
//! report the [blockers](meridian_member::writability) of writes, and try a read in addition.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, RawQuery, State};
use axum::routing::any;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use meridian_member::authn::Requester;
use meridian_member::keyring::Locked;
use meridian_member::pipeline::{Consistency, Pipeline, RequestContext};
use meridian_member::status::RequestError;
use meridian_member::version;
use meridian_member::writability::{self, Kind, Problem};
use meridian_store::name::{TenantId, TenantName};
use meridian_store::placement::Placement;
use meridian_store::view::ClusterView;
use meridian_store::{level, query};
use serde_json::json;
use tokio::time::Instant;

use crate::service::{cluster, scrape};

/// Timeout of a health check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The state of the endpoints.
#[derive(Clone)]
pub struct HttpState {
    /// Serves the reads of health checks.
    pub pipeline: Arc<Pipeline>,
}

pub fn router(state: HttpState) -> Router {
    Router::new()
        .route("/version", any(show_version))
        .route("/health", any(health))
        .route("/livez", any(live))
        .route("/healthz", any(live))
        .route("/livez/{check}", any(live_one))
        .route("/readyz", any(ready))
        .route("/readyz/{check}", any(ready_one))
        .route("/metrics", any(show_metrics))
        .with_state(state)
}

/// A named health check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Check {
    /// There is no alarm `CORRUPT`, and the state of this member matches the other members.
    DataCorruption,
    /// This member can read its own state. Ignores the age of its rules: a restart does not help.
    OwnState,
    /// This member answers serializable reads of clients.
    SerializableRead,
    /// This member answers linearizable reads, which need a quorum, and replication makes progress.
    LinearizableRead,
    /// This member is a voter. `/readyz` as a whole requires it only of a learner that awaits its promotion.
    NonLearner,
    /// The disk of this member has space, or the whole cluster accepts only writes that free space.
    DiskSpace,
    /// This member can read documents with secrets, if it gets the keys for them by itself. Not part of etcd.
    SecretKeys,
    /// This member has all audit records that another one may have. Only on request, because clients
    /// need not wait for them. Not part of etcd.
    AuditTrail,
}

impl Check {
    const LIVE: &[Self] = &[Self::OwnState];
    const READY: &[Self] = &[
        Self::DataCorruption,
        Self::SerializableRead,
        Self::LinearizableRead,
        Self::NonLearner,
        Self::DiskSpace,
        Self::SecretKeys,
    ];
    /// The checks that run only if the path or `?include` names them.
    const OPTIONAL: &[Self] = &[Self::AuditTrail];

    /// The name in paths and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::OwnState | Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::DiskSpace => "disk_space",
            Self::SecretKeys => "secret_keys",
            Self::AuditTrail => "audit_trail",
        }
    }

    /// The check of `/readyz` that fails because of a blocker, so that `?exclude` can name it.
    fn failing_with(kind: Kind) -> Option<Self> {
        match kind {
            _ if kind.keeps_clients() => None,
            Kind::Fenced | Kind::Corrupt => Some(Self::DataCorruption),
            Kind::DirectoryLost | Kind::DiskFull => Some(Self::DiskSpace),
            Kind::AuditJournalFull => Some(Self::SerializableRead),
            _ => Some(Self::LinearizableRead),
        }
    }
}

impl HttpState {
    /// Runs a check. The error is the reason why it failed.
    pub async fn run_check(&self, check: Check) -> Result<(), String> {
        let outcome = match check {
            Check::OwnState => self.read(Consistency::Serializable).await,
            Check::SerializableRead => self.read_as_client().await,
            Check::LinearizableRead | Check::AuditTrail if !self.pipeline.joining.is_complete() => {
                return Err("member has not caught up with the cluster".into());
            }
            Check::LinearizableRead => self.read(Consistency::Linearizable).await,
            Check::NonLearner if self.pipeline.replica.status().is_learner => {
                Err("member is learner".into())
            }
            Check::SecretKeys if self.awaits_keys() => {
                Err("the keys for secrets are not open yet".into())
            }
            Check::AuditTrail => match self.pipeline.replica.awaited_audit_records() {
                0 => Ok(()),
                count => Err(format!(
                    "{count} audit records are not fetched yet. Next: keep the other members and \
                     their disks, and start those that are down"
                )),
            },
            _ => Ok(()),
        };

        // After the read, which may have made this member current. A blocker says more than a timeout.
        let mut blockers = writability::blockers(&self.pipeline).into_iter();
        match blockers.find(|blocker| Check::failing_with(blocker.kind) == Some(check)) {
            Some(_) if check == Check::DataCorruption => Err("alarm activated: CORRUPT".into()),
            Some(Problem { cause, next_step, .. }) => Err(format!("{cause}. Next: {next_step}")),
            None => outcome,
        }
    }

    /// Whether a learner is only on its way to a vote, as in etcd. Those that have joined by
    /// themselves, or whose votes a placement policy moves, are meant to serve clients.
    fn learners_await_promotion(&self) -> bool {
        let rules = self.pipeline.store.tenant(TenantId::DEFAULT);
        let has_policy = rules.is_some_and(|it| matches!(Placement::read(&it.view()), Ok(Some(_))));
        self.pipeline.settings.cluster.initial_cluster_state == "existing" && !has_policy
    }

    /// Whether this member gets the keys for secrets in a moment. A member whose keys need people serves everything else.
    fn awaits_keys(&self) -> bool {
        let keyring = self.pipeline.keyring();
        keyring.locked() == Some(Locked::Starting)
            && keyring.progress().problem.is_empty()
            && self.pipeline.store.cluster().level() >= level::ENCRYPTION
    }

    fn context(&self) -> Result<RequestContext, String> {
        let tenant = TenantName::new(TenantName::DEFAULT).map_err(|error| error.to_string())?;
        let mut ctx = self.pipeline.system_context(tenant);
        ctx.deadline = Instant::now() + CHECK_TIMEOUT;
        Ok(ctx)
    }

    /// A serializable read, with what only clients need for it.
    async fn read_as_client(&self) -> Result<(), String> {
        if !self.pipeline.joining.is_complete() && self.pipeline.is_cut_off() {
            return Err("member has not caught up with the cluster".into());
        }
        if self.pipeline.journal.is_blocked() {
            return Err("the audit journal accepts no records; see --audit-journal-bytes".into());
        }
        self.pipeline.check_rules(&self.context()?).await.map_err(|error| error.to_string())?;
        self.read(Consistency::Serializable).await
    }

    async fn read(&self, consistency: Consistency) -> Result<(), String> {
        self.pipeline
            .read(&self.context()?, &query::Alarms, consistency)
            .await
            .map(drop)
            .map_err(|error: RequestError| error.to_string())
    }

    /// Why `/health` fails: the reason in etcd's format, and the blocker if one is known.
    async fn unhealthy(&self, query: &HealthQuery) -> Option<(String, Option<Problem>)> {
        // As in etcd, alarms come first.
        let blocker = || {
            let blockers = writability::blockers(&self.pipeline).into_iter();
            blockers.filter(|it| query.counts(it.kind)).min_by_key(|it| !is_alarm(it.kind))
        };

        // The read may end a delay, and has etcd's texts for a fenced or removed member.
        let is_complete = self.pipeline.joining.is_complete();
        let needs_read = |kind| match kind {
            Kind::Behind => is_complete,
            _ => matches!(kind, Kind::Fenced | Kind::Removed),
        };
        if let Some(blocker) = blocker().filter(|it| !needs_read(it.kind)) {
            return Some((health_reason(blocker.kind).into(), Some(blocker)));
        }

        let read = if query.serializable {
            self.read_as_client().await
        } else {
            self.read(Consistency::Linearizable).await
        };
        match read {
            Ok(()) => blocker().map(|it| (health_reason(it.kind).into(), Some(it))),
            Err(error) => Some((format!("RANGE ERROR:{error}"), blocker())),
        }
    }
}

fn is_alarm(kind: Kind) -> bool {
    matches!(kind, Kind::Corrupt | Kind::StoreFull)
}

/// The field `reason` of `/health`.
fn health_reason(kind: Kind) -> &'static str {
    match kind {
        Kind::Corrupt | Kind::Fenced => "ALARM CORRUPT",
        Kind::StoreFull | Kind::ShareUsed | Kind::DiskFull | Kind::DisksFull => "ALARM NOSPACE",
        Kind::NoLeader | Kind::Removed => "RAFT NO LEADER",
        Kind::DirectoryLost => "DATA DIRECTORY LOST",
        Kind::Behind => "MEMBER NOT CAUGHT UP",
        Kind::AuditJournalFull => "AUDIT JOURNAL FULL",
        Kind::DiskStalled | Kind::Link | Kind::NoCommit => "RAFT NO PROGRESS",
    }
}

async fn show_version(method: Method) -> Response<Body> {
    if let Some(response) = reject_method(&method) {
        return response;
    }
    // Formatted by hand to keep etcd's order of fields.
    let body = format!(
        r#"{{"etcdserver":"{}","etcdcluster":"{}","storage":"{}","meridian":"{}"}}"#,
        version::ETCD,
        version::ETCD_CLUSTER,
        version::ETCD_STORAGE,
        version::MERIDIAN
    );
    text(StatusCode::OK, "application/json", body)
}

async fn health(
    State(state): State<HttpState>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    if let Some(response) = reject_method(&method) {
        return response;
    }
    let query = HealthQuery::parse(query.as_deref());
    let (status, body) = match state.unhealthy(&query).await {
        None => {
            scrape::HEALTH_SUCCESS.inc();
            (StatusCode::OK, json!({"health": "true", "reason": ""}).to_string())
        }
        Some((reason, blocker)) => {
            scrape::HEALTH_FAILURES.inc();
            let body = match blocker {
                Some(Problem { cause, next_step, .. }) => {
                    json!({"health": "false", "reason": reason, "cause": cause, "next_step": next_step})
                }
                None => json!({"health": "false", "reason": reason}),
            };
            (StatusCode::SERVICE_UNAVAILABLE, format!("{body}\n"))
        }
    };
    text(status, "application/json", body)
}

async fn live(
    State(state): State<HttpState>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    report(&state, "livez", Check::LIVE, &method, query.as_deref()).await
}

async fn ready(
    State(state): State<HttpState>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    report(&state, "readyz", Check::READY, &method, query.as_deref()).await
}

async fn live_one(
    State(state): State<HttpState>,
    Path(check): Path<String>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    report_one(&state, "livez", Check::LIVE, &check, &method, query.as_deref()).await
}

async fn ready_one(
    State(state): State<HttpState>,
    Path(check): Path<String>,
    method: Method,
    RawQuery(query): RawQuery,
) -> Response<Body> {
    let all = [Check::READY, Check::OPTIONAL].concat();
    report_one(&state, "readyz", &all, &check, &method, query.as_deref()).await
}

async fn report_one(
    state: &HttpState,
    kind: &'static str,
    all: &[Check],
    name: &str,
    method: &Method,
    query: Option<&str>,
) -> Response<Body> {
    match all.iter().find(|check| check.name() == name) {
        Some(check) => report(state, kind, std::slice::from_ref(check), method, query).await,
        None => text(StatusCode::NOT_FOUND, PLAIN, "404 page not found\n".into()),
    }
}

async fn report(
    state: &HttpState,
    kind: &'static str,
    checks: &[Check],
    method: &Method,
    query: Option<&str>,
) -> Response<Body> {
    if let Some(response) = reject_method(method) {
        return response;
    }
    let requested = HealthQuery::parse(query);
    // A misspelled name must not look like a check that has passed.
    if requested.included.iter().any(|name| Check::OPTIONAL.iter().all(|it| it.name() != name)) {
        return text(StatusCode::BAD_REQUEST, PLAIN, "`include` names an unknown check\n".into());
    }
    let is_included = |check: &&Check| requested.included.iter().any(|name| name == check.name());

    let mut lines = String::new();
    let mut all_passed = true;
    // The included ones come last, because a member knows its gaps only when it has caught up.
    for check in checks.iter().chain(Check::OPTIONAL.iter().filter(is_included)) {
        let name = check.name();
        let is_used = match check {
            Check::SecretKeys => state.pipeline.settings.encrypts_files(),
            Check::NonLearner if checks.len() > 1 && state.pipeline.replica.status().is_learner => {
                state.learners_await_promotion()
            }
            _ => true,
        };
        if !is_used || requested.excluded.iter().any(|excluded| excluded == name) {
            continue;
        }
        match state.run_check(*check).await {
            Ok(()) => {
                // Scripts compare the list with that of etcd, which has no such check.
                if *check != Check::DiskSpace || checks.len() == 1 {
                    let _ = writeln!(lines, "[+]{name} ok");
                }
                scrape::count_check(kind, name, true);
            }
            Err(why) => {
                let _ = writeln!(lines, "[-]{name} failed: {why}");
                scrape::count_check(kind, name, false);
                all_passed = false;
            }
        }
    }
    if all_passed {
        let body = if requested.verbose { lines + "ok\n" } else { "ok\n".into() };
        text(StatusCode::OK, PLAIN, body)
    } else {
        text(StatusCode::SERVICE_UNAVAILABLE, PLAIN, lines + "\n")
    }
}

async fn show_metrics(
    State(HttpState { pipeline }): State<HttpState>,
    request: Request<Body>,
) -> Response<Body> {
    if let Some(response) = reject_method(request.method()) {
        return response;
    }
    let requester = Requester::of(request.headers(), request.extensions());
    let named = cluster::sees_tenants(&pipeline, &requester);
    let body = meridian_member::threads::block_in_place(|| scrape::scrape(&pipeline, named));
    text(StatusCode::OK, "text/plain; version=0.0.4; charset=utf-8", body)
}

const PLAIN: &str = "text/plain; charset=utf-8";

/// The parameters of a health check.
#[derive(Debug, Default, PartialEq, Eq)]
struct HealthQuery {
    serializable: bool,
    verbose: bool,
    excluded: Vec<String>,
    included: Vec<String>,
}

impl HealthQuery {
    fn parse(query: Option<&str>) -> Self {
        let mut requested = Self::default();
        for pair in query.unwrap_or_default().split('&') {
            let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
            match key {
                "serializable" => requested.serializable = value == "true",
                "verbose" => requested.verbose = true,
                "exclude" => requested.excluded.push(value.to_owned()),
                "include" => requested.included.push(value.to_owned()),
                _ => {}
            }
        }
        requested
    }

    /// Whether `/health` fails because of a blocker. `?exclude` takes the names of alarms.
    fn counts(&self, kind: Kind) -> bool {
        let alarm = health_reason(kind).strip_prefix("ALARM ");
        let is_excluded = alarm.is_some_and(|alarm| self.excluded.iter().any(|it| it == alarm));
        !is_excluded && (!self.serializable || is_alarm(kind))
    }
}

/// The response if a method is not supported; `None` for GET and HEAD.
fn reject_method(method: &Method) -> Option<Response<Body>> {
    if method == Method::GET || method == Method::HEAD {
        return None;
    }
    let mut response = text(StatusCode::METHOD_NOT_ALLOWED, PLAIN, "Method Not Allowed\n".into());
    response.headers_mut().insert(header::ALLOW, HeaderValue::from_static("GET"));
    Some(response)
}

fn text(status: StatusCode, kind: &'static str, body: String) -> Response<Body> {
    let mut response = Response::new(Body::from(body));
    *response.status_mut() = status;
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_health_query_can_exclude_alarms() {
        let requested =
            HealthQuery::parse(Some("serializable=true&exclude=NOSPACE&exclude=x&verbose"));
        assert!(requested.serializable && requested.verbose);
        assert_eq!(requested.excluded, ["NOSPACE", "x"]);
        assert_eq!(HealthQuery::parse(None), HealthQuery::default());
    }
}
