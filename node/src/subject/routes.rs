//! The REST routes of data subjects and erasures.

use meridian_rest::route::{Body, Route};

/// A route to a method of `SubjectService`. The names of data subjects are in the body, because paths are often logged.
const fn subject(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SubjectService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    Route::get("/v1/subjects", ("SubjectService", "List")),
    subject("/v1/subjects/show", "Show"),
    subject("/v1/subjects/erase", "Erase"),
    subject("/v1/subjects/shred-tenant", "ShredTenant"),
    Route::get("/v1/subjects/shred-tenant", ("SubjectService", "ScheduledShred")),
    subject("/v1/subjects/shred-tenant/confirm", "ConfirmShred"),
    subject("/v1/subjects/shred-tenant/cancel", "CancelShred"),
    subject("/v1/subjects/protect-tenant", "ProtectTenant"),
    Route::get("/v1/erasures", ("SubjectService", "Erasures")),
    subject("/v1/erasures/certificate", "Certificate"),
];
