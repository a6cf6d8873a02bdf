//! The REST routes of halts and incidents.

use meridian_rest::route::{Body, Parameter, Route};

const INCIDENT: &[Parameter] = &[("incident", "number")];

pub const ROUTES: &[Route] = &[
    Route::get("/v1/halt", ("IncidentService", "Halts")),
    Route::post("/v1/halt", ("IncidentService", "Halt")).body(Body::Message("")),
    Route::post("/v1/halt/resume", ("IncidentService", "Resume")).body(Body::Message("")),
    Route::post("/v1/emergency-freeze", ("IncidentService", "Freeze")).body(Body::Message("")),
    Route::get("/v1/incidents", ("IncidentService", "List")).query(&[&[("all", "all")]]),
    Route::post("/v1/incidents", ("IncidentService", "Open")).body(Body::Message("")),
    Route::get("/v1/incidents/{incident}", ("IncidentService", "Get")).path(INCIDENT),
    Route::post("/v1/incidents/{incident}", ("IncidentService", "Update"))
        .path(INCIDENT)
        .body(Body::Message("")),
    Route::get("/v1/incidents/{incident}/timeline", ("IncidentService", "Timeline"))
        .path(INCIDENT)
        .query(&[&[("revision", "revision")]]),
    Route::get("/v1/incidents/{incident}/report", ("IncidentService", "Report"))
        .path(INCIDENT)
        .query(&[&[("revision", "revision"), ("format", "format")]])
        .formats(&["markdown", "html", "json"]),
];
