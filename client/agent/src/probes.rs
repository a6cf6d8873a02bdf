//! `/livez`, `/readyz` and `/metrics`.

use std::fmt::Write as _;
use std::sync::atomic::{AtomicU64, Ordering};

use http::{Response, StatusCode};
use meridian_client::config::group::GroupState;
use meridian_http::{Body, with_media_type};

use crate::applications::{entry_of, has_value};
use crate::documents::source;
use crate::feeds::Feeds;
use crate::refusal::Refusal;

/// The number of missing documents that `/readyz` names.
const NAMED_MAX: usize = 10;

/// Counters of the endpoint.
#[derive(Default)]
pub struct Counters {
    pub requests: AtomicU64,
    pub errors: AtomicU64,
}

fn text(status: StatusCode, text: String) -> Response<Body> {
    with_media_type(status, "text/plain; charset=utf-8", Body::from(text))
}

pub fn live() -> Response<Body> {
    text(StatusCode::OK, "ok\n".into())
}

/// The agent is ready when it has a value for each prefetched document, its credential is not rejected, and it has room for documents.
pub fn ready(feeds: &Feeds, refusal: &Refusal) -> Response<Body> {
    if let Some(error) = refusal.current() {
        return text(StatusCode::SERVICE_UNAVAILABLE, format!("{error}\n"));
    }
    if let Some(reason) = feeds.why_full() {
        return text(StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"));
    }
    let (state, names) = feeds.prefetched();
    let missing = names.iter().filter(|name| !has_value(&state, name));
    let missing: Vec<&str> = missing.map(|name| entry_of(name)).collect();
    if missing.is_empty() {
        return text(StatusCode::OK, "ok\n".into());
    }
    let named: Vec<&str> = missing.iter().copied().take(NAMED_MAX).collect();
    let mut reason = format!(
        "{} of {} documents have no value: {}\n",
        missing.len(),
        names.len(),
        named.join(", ")
    );
    if let Some(error) = &state.trouble {
        let _ = writeln!(reason, "{error}");
    }
    text(StatusCode::SERVICE_UNAVAILABLE, reason)
}

/// The metrics in the text format of Prometheus.
pub fn metrics(
    feeds: &Feeds,
    counters: &Counters,
    streams: usize,
    failed_reports: u64,
) -> Response<Body> {
    let (mut member, mut memory, mut disk, mut missing) = (0, 0, 0, 0);
    let mut oldest_s = 0_f64;
    let mut count = |state: &GroupState| {
        for document in state.documents.values() {
            let has_value = document.event.state.as_ref().is_some_and(|state| state.body.is_some());
            if !has_value {
                missing += 1;
                continue;
            }
            let (source, age) = source(state, document);
            oldest_s = oldest_s.max(age.as_secs_f64());
            match source {
                "member" => member += 1,
                "memory" => memory += 1,
                _ => disk += 1,
            }
        }
    };
    feeds.states().iter().for_each(|state| count(state));
    let mut lines = String::new();
    let mut metric = |name: &str, kind: &str, help: &str, values: &[(&str, f64)]| {
        let _ = writeln!(lines, "# HELP {name} {help}\n# TYPE {name} {kind}");
        for (labels, value) in values {
            let _ = writeln!(lines, "{name}{labels} {value}");
        }
    };
    metric(
        "meridian_agent_documents",
        "gauge",
        "Documents by the source of their value: member, memory, disk or missing.",
        &[
            ("{source=\"member\"}", f64::from(member)),
            ("{source=\"memory\"}", f64::from(memory)),
            ("{source=\"disk\"}", f64::from(disk)),
            ("{source=\"missing\"}", f64::from(missing)),
        ],
    );
    metric(
        "meridian_agent_staleness_seconds",
        "gauge",
        "The time since the oldest document was known to be current.",
        &[("", oldest_s)],
    );
    let requests = counters.requests.load(Ordering::Relaxed) as f64;
    metric("meridian_agent_requests_total", "counter", "Requests of services.", &[("", requests)]);
    let errors = counters.errors.load(Ordering::Relaxed) as f64;
    metric(
        "meridian_agent_request_errors_total",
        "counter",
        "Requests of services with a status of 400 or more.",
        &[("", errors)],
    );
    metric("meridian_agent_streams", "gauge", "Open event streams.", &[("", streams as f64)]);
    metric(
        "meridian_agent_failed_reports_total",
        "counter",
        "Reports of instances that had to wait for a member.",
        &[("", failed_reports as f64)],
    );
    with_media_type(StatusCode::OK, "text/plain; version=0.0.4", Body::from(lines))
}
