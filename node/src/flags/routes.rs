//! The REST routes of feature flags.

use meridian_rest::route::{Answer, Body, Route};

pub const ROUTES: &[Route] = &[
    Route::post("/v1/applications/{application}/flag-edits", ("FlagService", "Edits"))
        .path(&[("application", "application")])
        .body(Body::Message(""))
        .with_answer(Answer::Edits),
    Route::get("/v1/applications/{application}/flag-history", ("FlagService", "History"))
        .path(&[("application", "application")])
        .query(&[&[("flag", "name"), ("before", "before_revision")]]),
    Route::get("/v1/applications/{application}/flag-states", ("FlagService", "States"))
        .path(&[("application", "application")])
        .query(&[&[("environment", "environment")]]),
];
