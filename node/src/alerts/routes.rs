//! The REST routes of alerts.

use meridian_rest::route::{Body, Route};

/// The state of an alert.
const STATE: &str = "^(pending|firing|acknowledged|silenced|resolved)$";

pub const ROUTES: &[Route] = &[
    Route::get("/v1/alerts", ("AlertService", "List"))
        .query(&[&[("application", "application"), ("state", "state")]])
        .patterns(&[("state", STATE)]),
    Route::get("/v1/alerts/{alert}", ("AlertService", "Show")).path(&[("alert", "id")]),
    Route::post("/v1/alerts/{alert}/acknowledge", ("AlertService", "Acknowledge"))
        .path(&[("alert", "id")])
        .body(Body::Message("")),
    Route::get("/v1/silences", ("AlertService", "ListSilences")),
    Route::post("/v1/silences", ("AlertService", "Silence")).body(Body::Message("")),
    Route::delete("/v1/silences/{silence}", ("AlertService", "EndSilence"))
        .path(&[("silence", "id")]),
    Route::get("/v1/notifications", ("AlertService", "Undelivered")),
    Route::post("/v1/notifications/test", ("AlertService", "Test")).body(Body::Message("")),
    Route::post("/v1/notifications/{notification}/resend", ("AlertService", "Resend"))
        .path(&[("notification", "id")]),
    Route::get("/v1/on-call", ("AlertService", "OnCall"))
        .query(&[&[("application", "application")]]),
];
