//! The REST routes of costs.

use meridian_rest::route::{Answer, Body, Route};

pub const ROUTES: &[Route] = &[
    Route::get("/v1/costs", ("CostService", "GetReport"))
        .query(&[&[("month", "month"), ("tenant", "tenant")]]),
    Route::get("/v1/costs/export", ("CostService", "GetReport"))
        .query(&[&[("month", "month"), ("tenant", "tenant"), ("format", "format")]])
        .formats(&["focus", "csv"])
        .with_answer(Answer::File),
    Route::post("/v1/costs/corrections", ("CostService", "Correct")).body(Body::Message("")),
];
