//! The REST routes of instances and of notifications about changes.

use meridian_rest::route::{Answer, Body, Route};

/// Server-sent events: the topics that have changed.
const STATE: Route =
    Route::get("/v1/events", ("EventService", "Watch")).with_answer(Answer::Notifications);

pub const ROUTES: &[Route] = &[
    Route::get("/v1/instances", ("InstanceService", "List")).query(&[&[
        ("application", "application"),
        ("document", "document"),
        ("environment", "environment"),
        ("instance", "instance"),
        ("state", "state"),
        ("after", "after"),
        ("limit", "limit"),
    ]]),
    Route::put(
        "/v1/applications/{application}/instances/{instance}",
        ("InstanceService", "Report"),
    )
    .path(&[("application", "application"), ("instance", "instance")])
    .body(Body::Message("")),
    Route::get("/v1/events", ("EventService", "Get")).with_events(&STATE),
];
