//! The REST routes of compliance.

use meridian_rest::route::{Answer, Body, Parameter, Route};

/// The first and the last day of a report.
const PERIOD: &[Parameter] = &[("from", "from"), ("until", "until")];

const FORMATS: &[&str] = &["html", "csv", "json", "oscal"];
const GDPR_FORMATS: &[&str] = &["html", "json"];

pub const ROUTES: &[Route] = &[
    Route::get("/v1/compliance", ("ComplianceService", "Run"))
        .formats(FORMATS)
        .query(&[&[("standard", "standard"), ("format", "format")], PERIOD]),
    Route::get("/v1/compliance/controls", ("ComplianceService", "List"))
        .query(&[&[("standard", "standard")]]),
    Route::get("/v1/compliance/export", ("ComplianceService", "Run"))
        .formats(FORMATS)
        .query(&[&[("standard", "standard"), ("format", "format")], PERIOD])
        .with_answer(Answer::File),
    Route::get("/v1/compliance/gdpr", ("ComplianceService", "Gdpr"))
        .formats(GDPR_FORMATS)
        .query(&[&[("format", "format")], PERIOD]),
    Route::get("/v1/compliance/gdpr/export", ("ComplianceService", "Gdpr"))
        .formats(GDPR_FORMATS)
        .query(&[&[("format", "format")], PERIOD])
        .with_answer(Answer::File),
    Route::get("/v1/compliance/scope", ("ComplianceService", "GetScope")),
    Route::post("/v1/compliance/scope", ("ComplianceService", "SetScope")).body(Body::Message("")),
    Route::post("/v1/compliance/attestations", ("ComplianceService", "Attest"))
        .body(Body::Message("")),
    Route::post("/v1/compliance/exceptions", ("ComplianceService", "Except"))
        .body(Body::Message("")),
    Route::post("/v1/compliance/withdraw", ("ComplianceService", "Withdraw"))
        .body(Body::Message("")),
    Route::post("/v1/compliance/protections", ("ComplianceService", "Protect"))
        .body(Body::Message("")),
];
