//! The REST routes of runbooks and chaos experiments.

use meridian_rest::route::{Body, Parameter, Route};

const RUN: &[Parameter] = &[("run", "number")];

pub const ROUTES: &[Route] = &[
    Route::get("/v1/procedures/{kind}/{application}/{document}", ("RunService", "Procedures"))
        // The two parameters for the same field are joined with `/`.
        .path(&[("kind", "kind"), ("application", "document"), ("document", "document")])
        .query(&[&[("environment", "environment")]]),
    Route::get("/v1/runs", ("RunService", "List")).query(&[&[("kind", "kind"), ("all", "all")]]),
    Route::post("/v1/runs", ("RunService", "Start")).body(Body::Message("")),
    Route::get("/v1/runs/{run}", ("RunService", "Get")).path(RUN),
    Route::get("/v1/runs/{run}/plan", ("RunService", "Plan"))
        .path(RUN)
        .query(&[&[("step", "step")]]),
    Route::post("/v1/runs/{run}/confirm", ("RunService", "Confirm"))
        .path(RUN)
        .body(Body::Message("")),
    Route::post("/v1/runs/{run}/stop", ("RunService", "Stop")).path(RUN).body(Body::Message("")),
];
