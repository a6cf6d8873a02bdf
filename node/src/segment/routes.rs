//! The REST routes of the keys of segments.

use meridian_rest::route::{Body, Route};

/// A route to a method of `SegmentService`. Keys are in the body, because paths are often logged.
const fn segment(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SegmentService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    segment("/v1/segment-keys/edit", "Edit"),
    segment("/v1/segment-keys/check", "Check"),
    segment("/v1/segment-keys/read", "Read"),
];
