//! The REST routes of drift between environments.

use meridian_rest::route::{Body, Route};

pub const ROUTES: &[Route] = &[
    Route::get("/v1/drift", ("DriftService", "Environments")).query(&[&[
        ("environment", "environment"),
        ("against", "against"),
        ("application", "application"),
        ("document", "document"),
    ]]),
    Route::post("/v1/drift", ("DriftService", "Edits")).body(Body::Message("change")),
];
