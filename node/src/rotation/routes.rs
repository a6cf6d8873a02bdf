//! The REST routes of rotations and short-lived accounts.

use meridian_rest::route::{Body, Route};

/// A route to a method of `RotationService`, with all parameters in the body, because names contain slashes.
const fn rotation(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("RotationService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    Route::get("/v1/rotations", ("RotationService", "List"))
        .query(&[&[("needs_operator", "needs_operator")]]),
    rotation("/v1/rotations/set", "Set"),
    rotation("/v1/rotations/remove", "Remove"),
    rotation("/v1/rotations/show", "Show"),
    rotation("/v1/rotations/run", "Run"),
    rotation("/v1/rotations/pause", "Pause"),
    rotation("/v1/rotations/resolve", "Resolve"),
    Route::get("/v1/accounts", ("RotationService", "ListAccounts")),
    rotation("/v1/accounts/create", "CreateAccount"),
    rotation("/v1/accounts/revoke", "RevokeAccount"),
];
