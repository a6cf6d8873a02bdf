//! The REST routes of service levels.

use meridian_rest::route::{Answer, Body, Route};

const FORMATS: &[&str] = &["html", "csv"];

pub const ROUTES: &[Route] = &[
    Route::get("/v1/service-levels", ("ServiceLevelService", "List"))
        .query(&[&[("application", "application")]]),
    Route::post("/v1/service-levels/show", ("ServiceLevelService", "Show")).body(Body::Message("")),
    Route::get("/v1/service-levels/report", ("ServiceLevelService", "GetReport"))
        .query(&[&[("month", "month"), ("all_tenants", "all_tenants"), ("format", "format")]])
        .formats(FORMATS),
    Route::get("/v1/service-levels/export", ("ServiceLevelService", "GetReport"))
        .query(&[&[("month", "month"), ("all_tenants", "all_tenants"), ("format", "format")]])
        .formats(FORMATS)
        .with_answer(Answer::File),
    Route::get("/v1/key-figures", ("ServiceLevelService", "ListKeyFigures"))
        .query(&[&[("application", "application")]]),
    Route::post("/v1/service-levels/requests", ("ServiceLevelService", "CountRequests"))
        .body(Body::Message("")),
];
