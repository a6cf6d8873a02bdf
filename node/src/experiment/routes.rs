//! The REST routes of experiments.

use meridian_rest::route::{Body, Route};

/// A route to a method of `ExperimentService`, with all parameters in the body, because names contain slashes.
const fn experiment(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("ExperimentService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    Route::get("/v1/experiments", ("ExperimentService", "List"))
        .query(&[&[("application", "application")]]),
    experiment("/v1/experiments/create", "Create"),
    experiment("/v1/experiments/start", "Start"),
    experiment("/v1/experiments/stop", "Stop"),
    experiment("/v1/experiments/decide", "Decide"),
    experiment("/v1/experiments/remove", "Remove"),
    experiment("/v1/experiments/status", "Status"),
    experiment("/v1/experiments/events", "Track"),
];
