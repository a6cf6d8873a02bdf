//! The REST routes of rollouts.

use meridian_rest::route::{Body, Parameter, Route};

/// The last transition of a rollout that the caller has seen. Otherwise, a decision could begin a later step.
const SEEN: &[Parameter] = &[("seen_unix_ms", "seen_unix_ms")];

/// A route to a method of `RolloutService` that changes a rollout.
const fn rollout(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("RolloutService", method)).path(&[("change", "change")])
}

pub const ROUTES: &[Route] = &[
    Route::get("/v1/rollouts", ("RolloutService", "List")).query(&[&[("all", "all")]]),
    Route::post("/v1/rollouts", ("RolloutService", "Start")).body(Body::Message("")),
    Route::get("/v1/rollouts/{change}", ("RolloutService", "Show")).path(&[("change", "change")]),
    rollout("/v1/rollouts/{change}/pause", "Pause"),
    rollout("/v1/rollouts/{change}/resume", "Resume").query(&[SEEN]),
    rollout("/v1/rollouts/{change}/approve", "Approve").query(&[SEEN]),
    rollout("/v1/rollouts/{change}/abort", "Abort"),
    rollout("/v1/rollouts/{change}/finish", "Finish"),
];
