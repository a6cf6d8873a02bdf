//! The REST routes of the usage of flags.

use meridian_rest::route::{Body, Route};

pub const ROUTES: &[Route] = &[
    Route::get("/v1/applications/{application}/flag-usage", ("FlagUsageService", "List"))
        .path(&[("application", "application")])
        .query(&[&[("environment", "environment")]]),
    Route::post("/v1/applications/{application}/flag-usage", ("FlagUsageService", "Report"))
        .path(&[("application", "application")])
        .body(Body::Message("")),
];
