//! Serves the REST API, which calls the gRPC services of the store and of all features.

use std::sync::Arc;

use meridian_rest::{RestState, router};
use meridian_server::feature::Setup;

pub fn install(member: &mut Setup) {
    member.add_http(|callers, paths| {
        let state = RestState { grpc: callers.grpc.clone(), logins: Arc::clone(&callers.logins) };
        paths.add_api(router(&state));
    });
}
