//! What a member tells the probes with which SDKs choose among their endpoints.
//!
//! Any request with the header `meridian-probe` gets these headers, also if it is refused. So a
//! probe needs no credential and no leader, and is the same for HTTP and gRPC.

use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue};
use meridian_member::pipeline::Pipeline;

const PROBE: HeaderName = HeaderName::from_static("meridian-probe");
/// After a cut, programs must not return to a member that is still further behind.
const CURRENT_AGE_MAX: Duration = Duration::from_secs(3);

pub fn is_probe(request: &HeaderMap) -> bool {
    request.contains_key(PROBE)
}

/// Adds the location of this member, whether its data is current, and whether it is the leader.
pub fn describe(pipeline: &Pipeline, response: &mut HeaderMap) {
    let is_recent = pipeline.replica.current_at().is_some_and(|at| at.age() <= CURRENT_AGE_MAX);
    let current = if is_recent && !pipeline.is_cut_off() { "true" } else { "false" };
    response.insert("meridian-current", HeaderValue::from_static(current));
    if pipeline.replica.watch_state().borrow().is_leader {
        response.insert("meridian-leader", HeaderValue::from_static("true"));
    }

    let settings = &pipeline.settings;
    for (name, text) in [("meridian-region", &settings.region), ("meridian-zone", &settings.zone)] {
        if let Some(value) = HeaderValue::from_str(text).ok().filter(|value| !value.is_empty()) {
            response.insert(name, value);
        }
    }
}
