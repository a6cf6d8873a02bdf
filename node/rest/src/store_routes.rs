//! The REST routes of the store. Each feature has its own in a module `routes`.

use super::route::{Answer, Body, Route};

/// A route to a method of `AccessService`. Its parameters are in the body and not in the path, because paths are often
/// logged.
const fn access(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("AccessService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    // Tenants
    Route::get("/v1/tenants", ("TenantService", "List")),
    Route::post("/v1/tenants", ("TenantService", "Create")).body(Body::Message("")),
    Route::get("/v1/tenants/{tenant}", ("TenantService", "Get")).path(&[("tenant", "name")]),
    Route::put("/v1/tenants/{tenant}", ("TenantService", "Change"))
        .path(&[("tenant", "name")])
        .body(Body::Message("")),
    Route::delete("/v1/tenants/{tenant}", ("TenantService", "Delete")).path(&[("tenant", "name")]),
    Route::post("/v1/tenants/{tenant}/swap/{other}", ("TenantService", "Swap"))
        .path(&[("tenant", "name"), ("other", "other")])
        .body(Body::Message("")),
    Route::post("/v1/tenants/{tenant}/restore", ("TenantService", "Restore"))
        .path(&[("tenant", "name")])
        .body(Body::Message("")),
    // Backups
    Route::get("/v1/backup", ("BackupService", "Status")),
    Route::put("/v1/backup", ("BackupService", "Set")).body(Body::Message("")),
    Route::get("/v1/backup/list", ("BackupService", "List")),
    Route::post("/v1/backup/create", ("BackupService", "Create")),
    Route::post("/v1/backup/verify", ("BackupService", "Verify")),
    // Encryption
    Route::get("/v1/encryption", ("EncryptionService", "Status")),
    Route::post("/v1/encryption/add-slot", ("EncryptionService", "AddSlot"))
        .body(Body::Message("")),
    Route::post("/v1/encryption/remove-slot", ("EncryptionService", "RemoveSlot"))
        .body(Body::Message("")),
    Route::post("/v1/encryption/rotate", ("EncryptionService", "Rotate")),
    Route::post("/v1/encryption/rotate-root", ("EncryptionService", "RotateRoot"))
        .body(Body::Message("")),
    Route::post("/v1/encryption/unseal", ("EncryptionService", "Unseal")).body(Body::Message("")),
    Route::post("/v1/encryption/reset", ("EncryptionService", "Reset")).body(Body::Message("")),
    // Keys: browsing and versions. `/v3/kv` reads and writes them.
    Route::post("/v1/keys/list", ("KeyService", "List")).body(Body::Message("")),
    Route::post("/v1/keys/search", ("KeyService", "Search")).body(Body::Message("")),
    Route::post("/v1/keys/history", ("KeyService", "History")).body(Body::Message("")),
    Route::post("/v1/keys/diff", ("KeyService", "Diff")).body(Body::Message("")),
    Route::post("/v1/keys/restore", ("KeyService", "Restore")).body(Body::Message("")),
    // The audit trail
    Route::get("/v1/audit", ("AuditService", "Records"))
        .query(&[&[
            ("before", "before"),
            ("limit", "limit"),
            ("actor", "actor"),
            ("action", "action"),
            ("key_prefix", "key_prefix"),
            ("outcome", "outcome"),
            ("since_unix_ms", "since_unix_ms"),
            ("until_unix_ms", "until_unix_ms"),
            ("cluster", "cluster"),
        ]])
        .with_answer(Answer::Table),
    // Members and their placement
    Route::get("/v1/cluster", ("ClusterService", "Overview")).query(&[&[("activity", "activity")]]),
    Route::post("/v1/members", ("ClusterService", "AddMember")).body(Body::Message("")),
    Route::get("/v1/placement", ("PlacementService", "Get")),
    Route::put("/v1/placement", ("PlacementService", "Set")).body(Body::Message("policy")),
    Route::post("/v1/placement/plan", ("PlacementService", "Plan")).body(Body::Message("policy")),
    Route::post("/v1/placement/pause", ("PlacementService", "Pause")),
    Route::post("/v1/placement/resume", ("PlacementService", "Resume")),
    Route::get("/v1/placement/history", ("PlacementService", "History")),
    // Access
    access("/v1/access/role/list", "ListRoles"),
    access("/v1/access/role/get", "GetRole"),
    access("/v1/access/role/put", "PutRole"),
    access("/v1/access/role/delete", "DeleteRole"),
    access("/v1/access/grant/add", "AddGrant"),
    access("/v1/access/grant/remove", "RemoveGrant"),
    access("/v1/access/binding/list", "ListBindings"),
    access("/v1/access/bind", "Bind"),
    access("/v1/access/unbind", "Unbind"),
    access("/v1/access/user/list", "ListUsers"),
    access("/v1/access/user/create", "CreateUser"),
    access("/v1/access/user/delete", "DeleteUser"),
    access("/v1/access/user/disable", "DisableUser"),
    access("/v1/access/user/link", "LinkIdentity"),
    access("/v1/access/user/unlink", "UnlinkIdentity"),
    access("/v1/access/person/list", "ListPeople"),
    access("/v1/access/user/set-password", "SetPassword"),
    access("/v1/access/user/change-password", "ChangePassword"),
    access("/v1/access/token/issue", "IssueToken"),
    access("/v1/access/token/list", "ListTokens"),
    access("/v1/access/token/confirm", "ConfirmToken"),
    access("/v1/access/token/revoke", "RevokeToken"),
    access("/v1/access/policy/get", "GetPolicy"),
    access("/v1/access/policy/set", "SetPolicy"),
    access("/v1/access/second-person/set", "SetSecondPerson"),
    access("/v1/access/child-environments/set", "SetChildEnvironments"),
    access("/v1/access/trust/get", "GetTrust"),
    access("/v1/access/trust/set", "SetTrust"),
    access("/v1/access/explain-token", "ExplainToken"),
    access("/v1/access/preview", "PreviewChange"),
    access("/v1/access/can", "Can"),
    access("/v1/access/can-many", "CanMany"),
    access("/v1/access/holders", "ListHolders"),
    access("/v1/access/whoami", "WhoAmI"),
];
