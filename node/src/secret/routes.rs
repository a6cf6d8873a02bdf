//! The REST routes of secrets.

use meridian_rest::route::{Body, Route};

/// A route to a method of `SecretService`, with all parameters in the body: names of secrets contain slashes.
const fn secret(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SecretService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    Route::get("/v1/secrets", ("SecretService", "List"))
        .query(&[&[("application", "application")]]),
    secret("/v1/secrets/put", "Put"),
    secret("/v1/secrets/get", "Get"),
    secret("/v1/secrets/show", "Show"),
    secret("/v1/secrets/rotate", "Rotate"),
    secret("/v1/secrets/rollback", "Rollback"),
    secret("/v1/secrets/delete", "Delete"),
    Route::get("/v1/secrets/deleted", ("SecretService", "ListDeleted"))
        .query(&[&[("application", "application")]]),
    secret("/v1/secrets/undelete", "Undelete"),
    secret("/v1/secrets/destroy", "Destroy"),
    secret("/v1/secrets/tokenize", "Tokenize"),
    secret("/v1/secrets/detokenize", "Detokenize"),
    secret("/v1/secrets/retokenize", "Retokenize"),
    Route::get("/v1/secrets/masks", ("SecretService", "Masks")),
    secret("/v1/secrets/masks/set", "SetMask"),
    secret("/v1/secrets/clean-history", "CleanHistory"),
    Route::get("/v1/secrets/detection", ("SecretService", "Detection")),
    secret("/v1/secrets/detection/set", "SetDetection"),
    Route::get("/v1/secrets/keys", ("SecretService", "Keys")),
    secret("/v1/secrets/keys/rotate", "RotateKeys"),
    secret("/v1/secrets/keys/lock", "LockKeys"),
    secret("/v1/secrets/keys/unlock", "UnlockKeys"),
    secret("/v1/secrets/keys/destroy", "DestroyKeys"),
    secret("/v1/secrets/keys/undelete", "UndeleteKeys"),
    secret("/v1/secrets/keys/purge", "PurgeKeys"),
    secret("/v1/secrets/keys/destroy-token-key", "DestroyTokenKey"),
    secret("/v1/secrets/restore", "Restore"),
];
