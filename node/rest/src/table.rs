//! The table of all routes of the REST API below `/v1`.
//!
//! Each route maps an HTTP request to a gRPC method. A parameter is a pair: the name in the path or query string, and
//! the field of the gRPC request. Most routes that change configuration call `Commit` with a single edit,
//! `change.edits.0`. See [`super::route`] for the model.

use super::route::{Answer, Body, Parameter, Route};

/// The first and the last day of a report.
const PERIOD: &[Parameter] = &[("from", "from"), ("until", "until")];

// gRPC methods of several routes: service and method.
const GET: Parameter = ("ConfigService", "Get");
const CONTENT: Parameter = ("ConfigService", "Content");
const COMMIT: Parameter = ("ChangeService", "Commit");

/// The target for which a document is resolved.
const TARGET: &[Parameter] = &[
    ("environment", "target.environment"),
    ("region", "target.region"),
    ("labels", "target.labels"),
];
/// The point in the past for which a document is read: a revision, a time or a label.
const WHEN: &[Parameter] = &[("at", "when")];
const FORMAT: &[Parameter] = &[("format", "format")];
/// Metadata of a change. Break-glass changes are only possible with `POST /v1/changes`.
const CHANGE: &[Parameter] =
    &[("reason", "change.reason"), ("ticket", "change.ticket"), ("change", "change.id")];
const DOCUMENT: &[Parameter] = &[("application", "application"), ("document", "document")];

/// The last transition of a rollout that the caller has seen. Otherwise, a decision could begin a later step.
const SEEN: &[Parameter] = &[("seen_unix_ms", "seen_unix_ms")];

const INCIDENT: &[Parameter] = &[("incident", "number")];
const RUN: &[Parameter] = &[("run", "number")];

/// Declares the parameters that identify a layer: application and document in the path, and the place in the query
/// string. `$field` is the field of the gRPC request for the layer.
macro_rules! layer {
    ($name:ident $place:ident $field:literal) => {
        const $name: &[Parameter] = &[
            ("application", concat!($field, ".application")),
            ("document", concat!($field, ".document")),
        ];
        const $place: &[Parameter] = &[("place", concat!($field, ".place"))];
    };
}

layer!(LAYER PLACE "layer");
layer!(SET_LAYER SET_PLACE "change.edits.0.set_content.layer");
layer!(REMOVE_LAYER REMOVE_PLACE "change.edits.0.remove_content.layer");
layer!(VALUE_LAYER VALUE_PLACE "change.edits.0.set_path.layer");
layer!(UNSET_LAYER UNSET_PLACE "change.edits.0.unset_path.layer");
layer!(BIND_LAYER BIND_PLACE "change.edits.0.bind_schema.layer");
layer!(UNBIND_LAYER UNBIND_PLACE "change.edits.0.unbind_schema");

/// Server-sent events: the effective document, and again after every change.
const WATCH: Route = Route::get("/v1/config/{application}/{document}", ("ConfigService", "Watch"))
    .path(DOCUMENT)
    .query(&[TARGET, FORMAT, &[("known_revision", "known_revision"), ("known_sum", "known_sum")]])
    .with_answer(Answer::Events);

/// Server-sent events: the topics that have changed.
const STATE: Route =
    Route::get("/v1/events", ("EventService", "Watch")).with_answer(Answer::Notifications);

/// A route to a method of `AccessService`. Its parameters are in the body and not in the path, because paths are often
/// logged.
const fn access(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("AccessService", method)).body(Body::Message(""))
}

/// A route to a method of `SecretService`, with all parameters in the body: names of secrets contain slashes.
const fn secret(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SecretService", method)).body(Body::Message(""))
}

/// A route to a method of `RolloutService` that changes a rollout.
const fn rollout(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("RolloutService", method)).path(&[("change", "change")])
}

/// A route to a method of `RotationService`; see [`secret`].
const fn rotation(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("RotationService", method)).body(Body::Message(""))
}

/// A route to a method of `SubjectService`. The names of data subjects are in the body, because paths are often logged.
const fn subject(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SubjectService", method)).body(Body::Message(""))
}

/// A route to a method of `SegmentService`. Keys are in the body, because paths are often logged.
const fn segment(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("SegmentService", method)).body(Body::Message(""))
}

/// A route to a method of `ExperimentService`; see [`secret`].
const fn experiment(path: &'static str, method: &'static str) -> Route {
    Route::post(path, ("ExperimentService", method)).body(Body::Message(""))
}

pub const ROUTES: &[Route] = &[
    // ---- documents ---------------------------------------------------------------------------------
    Route::get("/v1/config/{application}/{document}", GET)
        .path(DOCUMENT)
        .query(&[TARGET, WHEN, FORMAT, &[("serializable", "serializable")]])
        .with_staleness()
        .with_answer(Answer::Document)
        .with_events(&WATCH),
    Route::post("/v1/config/watch", ("ConfigService", "WatchDocuments"))
        .body(Body::Message(""))
        .with_answer(Answer::DocumentEvents),
    Route::get("/v1/config/{application}/{document}/masked", ("ConfigService", "GetMasked"))
        .path(DOCUMENT)
        .query(&[TARGET, WHEN, FORMAT])
        .with_answer(Answer::Document),
    Route::get("/v1/config/{application}/{document}/explain", ("ConfigService", "Explain"))
        .path(DOCUMENT)
        .query(&[TARGET, WHEN, &[("after", "after"), ("limit", "limit"), ("find", "find")]])
        .with_answer(Answer::WithDocument),
    Route::get("/v1/config/{application}/{document}/content", CONTENT)
        .path(LAYER)
        .query(&[PLACE, WHEN, FORMAT])
        .with_answer(Answer::Content),
    Route::put("/v1/config/{application}/{document}/content", COMMIT)
        .path(SET_LAYER)
        .query(&[SET_PLACE, CHANGE])
        .body(Body::Document {
            body: "change.edits.0.set_content.body",
            format: "change.edits.0.set_content.format",
        })
        .if_match("change.edits.0.set_content.base"),
    Route::delete("/v1/config/{application}/{document}/content", COMMIT)
        .path(REMOVE_LAYER)
        .query(&[REMOVE_PLACE, CHANGE])
        .if_match("change.edits.0.remove_content.base"),
    Route::put("/v1/config/{application}/{document}/value", COMMIT)
        .path(VALUE_LAYER)
        .query(&[&[("path", "change.edits.0.set_path.path")], VALUE_PLACE, CHANGE])
        .body(Body::Value("change.edits.0.set_path.value")),
    Route::delete("/v1/config/{application}/{document}/value", COMMIT).path(UNSET_LAYER).query(&[
        &[("path", "change.edits.0.unset_path.path")],
        UNSET_PLACE,
        CHANGE,
    ]),
    Route::put("/v1/config/{application}/{document}/schema", COMMIT)
        .path(BIND_LAYER)
        .query(&[&[("schema", "change.edits.0.bind_schema.schema")], BIND_PLACE, CHANGE])
        .if_match("change.edits.0.bind_schema.base"),
    Route::delete("/v1/config/{application}/{document}/schema", COMMIT)
        .path(UNBIND_LAYER)
        .query(&[UNBIND_PLACE, CHANGE]),
    // ---- applications, environments, freezes, labels --------------------------------------------------
    Route::get("/v1/applications", ("ConfigService", "Applications")),
    Route::put("/v1/applications/{application}", COMMIT)
        .path(&[("application", "change.edits.0.set_application.name")])
        .query(&[CHANGE])
        .body(Body::Message("change.edits.0.set_application.state"))
        .if_match("change.edits.0.set_application.base"),
    Route::delete("/v1/applications/{application}", COMMIT)
        .path(&[("application", "change.edits.0.remove_application")])
        .query(&[CHANGE]),
    Route::get("/v1/applications/{application}/documents", ("ConfigService", "Documents"))
        .path(&[("application", "application")]),
    Route::get("/v1/applications/{application}/objects", ("ChangeService", "ReadObjects"))
        .path(&[("application", "objects.0.application")]),
    Route::get("/v1/documents", ("ConfigService", "FindDocuments")).query(&[&[
        ("text", "text"),
        ("document", "document"),
        ("after", "after"),
        ("limit", "limit"),
    ]]),
    Route::get("/v1/environments", ("ConfigService", "Environments")),
    Route::put("/v1/environments/{environment}", COMMIT)
        .path(&[("environment", "change.edits.0.set_environment.name")])
        .query(&[CHANGE])
        .body(Body::Message("change.edits.0.set_environment.state"))
        .if_match("change.edits.0.set_environment.base"),
    Route::delete("/v1/environments/{environment}", COMMIT)
        .path(&[("environment", "change.edits.0.remove_environment")])
        .query(&[CHANGE]),
    Route::get("/v1/freezes", ("ConfigService", "Freezes")),
    Route::put("/v1/freezes/{freeze}", COMMIT)
        .path(&[("freeze", "change.edits.0.set_freeze.name")])
        .query(&[CHANGE])
        .body(Body::Message("change.edits.0.set_freeze.state")),
    Route::delete("/v1/freezes/{freeze}", COMMIT)
        .path(&[("freeze", "change.edits.0.remove_freeze")])
        .query(&[CHANGE]),
    Route::get("/v1/labels", ("ConfigService", "Labels")),
    Route::put("/v1/labels/{label}", COMMIT)
        .path(&[("label", "change.edits.0.set_label.name")])
        .query(&[&[("revision", "change.edits.0.set_label.revision")], CHANGE]),
    Route::delete("/v1/labels/{label}", COMMIT)
        .path(&[("label", "change.edits.0.remove_label")])
        .query(&[CHANGE]),
    Route::get("/v1/search", ("ConfigService", "Search")).query(&[&[
        ("text", "text"),
        ("environment", "environment"),
        ("after", "after"),
        ("limit", "limit"),
    ]]),
    // ---- changes -----------------------------------------------------------------------------------
    Route::get("/v1/changes", ("ChangeService", "Search")).query(&[&[
        ("application", "application"),
        ("document", "document"),
        ("before", "before_revision"),
        ("limit", "limit"),
        ("text", "text"),
    ]]),
    Route::get("/v1/timeline", ("ChangeService", "Timeline")).query(&[&[
        ("environment", "environment"),
        ("protected", "protected"),
        ("application", "application"),
        ("document", "document"),
        ("since_unix_ms", "since_unix_ms"),
        ("before", "before_revision"),
        ("limit", "limit"),
        ("text", "text"),
    ]]),
    Route::post("/v1/changes", COMMIT).body(Body::Message("change")),
    Route::get("/v1/changes/{change}", ("ChangeService", "History")).path(&[("change", "id")]),
    Route::post("/v1/changes/{change}/revert", COMMIT)
        .path(&[("change", "change.edits.0.revert")])
        .query(&[&[("reason", "change.reason"), ("ticket", "change.ticket")]]),
    Route::get("/v1/changes/{change}/effect", ("ChangeService", "Plan"))
        .path(&[("change", "applied")]),
    Route::get("/v1/exceptions", ("ChangeService", "Exceptions"))
        .query(&[&[("limit", "limit"), ("before", "before_revision")]]),
    Route::post("/v1/exceptions/{change}/review", ("ChangeService", "Review"))
        .path(&[("change", "id")])
        .body(Body::Message("")),
    Route::post("/v1/plan", ("ChangeService", "Plan")).body(Body::Message("set")),
    Route::get("/v1/waiting", ("ChangeService", "WaitingPlans")).query(&[&[("plans", "plans")]]),
    Route::post("/v1/waiting", ("ChangeService", "Propose")).body(Body::Message("change")),
    Route::get("/v1/waiting/{change}", ("ChangeService", "Plan")).path(&[("change", "waiting")]),
    Route::delete("/v1/waiting/{change}", ("ChangeService", "Withdraw")).path(&[("change", "id")]),
    Route::post("/v1/waiting/{change}/approve", ("ChangeService", "Approve"))
        .path(&[("change", "id")])
        .query(&[&[("hash", "hash")]]),
    Route::post("/v1/waiting/{change}/decline", ("ChangeService", "Decline"))
        .path(&[("change", "id")])
        .body(Body::Message("")),
    Route::post("/v1/waiting/{change}/comments", ("ChangeService", "Comment"))
        .path(&[("change", "id")])
        .body(Body::Message("")),
    Route::post("/v1/waiting/{change}/apply", ("ChangeService", "Apply")).path(&[("change", "id")]),
    Route::post("/v1/waiting/{change}/rebase", ("ChangeService", "Rebase"))
        .path(&[("change", "id")]),
    // ---- rollouts -----------------------------------------------------------------------------------
    Route::get("/v1/rollouts", ("RolloutService", "List")).query(&[&[("all", "all")]]),
    Route::post("/v1/rollouts", ("RolloutService", "Start")).body(Body::Message("")),
    Route::get("/v1/rollouts/{change}", ("RolloutService", "Show")).path(&[("change", "change")]),
    rollout("/v1/rollouts/{change}/pause", "Pause"),
    rollout("/v1/rollouts/{change}/resume", "Resume").query(&[SEEN]),
    rollout("/v1/rollouts/{change}/approve", "Approve").query(&[SEEN]),
    rollout("/v1/rollouts/{change}/abort", "Abort"),
    rollout("/v1/rollouts/{change}/finish", "Finish"),
    // ---- instances and drift -------------------------------------------------------------------------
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
    Route::get("/v1/drift", ("DriftService", "Environments")).query(&[&[
        ("environment", "environment"),
        ("against", "against"),
        ("application", "application"),
        ("document", "document"),
    ]]),
    Route::post("/v1/drift", ("DriftService", "Edits")).body(Body::Message("change")),
    // ---- compliance ----------------------------------------------------------------------------------
    Route::get("/v1/compliance", ("ComplianceService", "Run"))
        .query(&[&[("standard", "standard"), ("format", "format")], PERIOD]),
    Route::get("/v1/compliance/controls", ("ComplianceService", "List"))
        .query(&[&[("standard", "standard")]]),
    Route::get("/v1/compliance/export", ("ComplianceService", "Run"))
        .query(&[&[("standard", "standard"), ("format", "format")], PERIOD])
        .with_answer(Answer::File),
    Route::get("/v1/compliance/gdpr", ("ComplianceService", "Gdpr"))
        .query(&[&[("format", "format")], PERIOD]),
    Route::get("/v1/compliance/gdpr/export", ("ComplianceService", "Gdpr"))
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
    // ---- feature flags -------------------------------------------------------------------------------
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
    Route::get("/v1/applications/{application}/flag-usage", ("FlagUsageService", "List"))
        .path(&[("application", "application")])
        .query(&[&[("environment", "environment")]]),
    Route::post("/v1/applications/{application}/flag-usage", ("FlagUsageService", "Report"))
        .path(&[("application", "application")])
        .body(Body::Message("")),
    segment("/v1/segment-keys/edit", "Edit"),
    segment("/v1/segment-keys/check", "Check"),
    segment("/v1/segment-keys/read", "Read"),
    // ---- halts and incidents -------------------------------------------------------------------------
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
        .query(&[&[("revision", "revision"), ("format", "format")]]),
    // ---- runbooks and chaos experiments ----------------------------------------------------------------
    Route::get("/v1/procedures/{kind}/{application}/{document}", ("RunService", "Procedures"))
        // The two parameters for the same field are joined with `/`.
        .path(&[("kind", "kind"), ("application", "document"), ("document", "document")])
        .query(&[&[("environment", "environment")]]),
    Route::get("/v1/runs", ("RunService", "List")).query(&[&[("kind", "kind"), ("all", "all")]]),
    Route::post("/v1/runs", ("RunService", "Start")).body(Body::Message("")),
    Route::get("/v1/runs/{run}", ("RunService", "Get")).path(RUN),
    Route::get("/v1/runs/{run}/plan", ("RunService", "Plan"))
        .path(RUN)
        .query(&[&[("step", "step")]]),
    Route::post("/v1/runs/{run}/confirm", ("RunService", "Confirm"))
        .path(RUN)
        .body(Body::Message("")),
    Route::post("/v1/runs/{run}/stop", ("RunService", "Stop")).path(RUN).body(Body::Message("")),
    // ---- experiments ---------------------------------------------------------------------------------
    Route::get("/v1/experiments", ("ExperimentService", "List"))
        .query(&[&[("application", "application")]]),
    experiment("/v1/experiments/create", "Create"),
    experiment("/v1/experiments/start", "Start"),
    experiment("/v1/experiments/stop", "Stop"),
    experiment("/v1/experiments/decide", "Decide"),
    experiment("/v1/experiments/remove", "Remove"),
    experiment("/v1/experiments/status", "Status"),
    experiment("/v1/experiments/events", "Track"),
    // ---- schemas -----------------------------------------------------------------------------------
    Route::get("/v1/schemas", ("SchemaService", "List")).query(&[&[("catalogue", "catalogue")]]),
    Route::get("/v1/schemas/{schema}", ("SchemaService", "Get"))
        .path(&[("schema", "schema")])
        .with_answer(Answer::Document),
    // The two parameters for the same field are joined with `/`.
    Route::get("/v1/schemas/{schema}/{version}", ("SchemaService", "Get"))
        .path(&[("schema", "schema"), ("version", "schema")])
        .with_answer(Answer::Document),
    Route::put("/v1/schemas/{schema}", COMMIT)
        .path(&[("schema", "change.edits.0.put_schema.name")])
        .query(&[CHANGE])
        .body(Body::Document {
            body: "change.edits.0.put_schema.body",
            format: "change.edits.0.put_schema.format",
        })
        .if_match("change.edits.0.put_schema.base"),
    Route::delete("/v1/schemas/{schema}", COMMIT)
        .path(&[("schema", "change.edits.0.remove_schema")])
        .query(&[CHANGE]),
    Route::post("/v1/schemas/{schema}/check", ("SchemaService", "Check"))
        .path(&[("schema", "schema")])
        .body(Body::Document { body: "body", format: "format" }),
    Route::get("/v1/bindings", ("SchemaService", "Bindings")),
    // ---- tenants -----------------------------------------------------------------------------------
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
    // ---- backups -----------------------------------------------------------------------------------
    Route::get("/v1/backup", ("BackupService", "Status")),
    Route::put("/v1/backup", ("BackupService", "Set")).body(Body::Message("")),
    Route::get("/v1/backup/list", ("BackupService", "List")),
    Route::post("/v1/backup/create", ("BackupService", "Create")),
    Route::post("/v1/backup/verify", ("BackupService", "Verify")),
    // ---- secrets -----------------------------------------------------------------------------------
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
    // ---- data subjects and erasures --------------------------------------------------------------------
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
    // ---- rotations of secrets ------------------------------------------------------------------------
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
    secret("/v1/secrets/restore", "Restore"),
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
    // ---- alerts ------------------------------------------------------------------------------------
    Route::get("/v1/alerts", ("AlertService", "List"))
        .query(&[&[("application", "application"), ("state", "state")]]),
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
    // ---- forecasts ---------------------------------------------------------------------------------
    Route::get("/v1/forecasts", ("ForecastService", "List"))
        .query(&[&[("application", "application")]]),
    Route::get("/v1/forecasts/{forecast}", ("ForecastService", "Show"))
        .path(&[("forecast", "name")])
        .query(&[&[("days", "days")]]),
    Route::post("/v1/forecasts/{forecast}/grant", ("ForecastService", "Grant"))
        .path(&[("forecast", "name")])
        .body(Body::Message("")),
    Route::post("/v1/forecasts/{forecast}/revoke", ("ForecastService", "Revoke"))
        .path(&[("forecast", "name")]),
    // ---- service levels ----------------------------------------------------------------------------
    Route::get("/v1/service-levels", ("ServiceLevelService", "List"))
        .query(&[&[("application", "application")]]),
    Route::post("/v1/service-levels/show", ("ServiceLevelService", "Show")).body(Body::Message("")),
    Route::get("/v1/service-levels/report", ("ServiceLevelService", "GetReport")).query(&[&[
        ("month", "month"),
        ("all_tenants", "all_tenants"),
        ("format", "format"),
    ]]),
    Route::get("/v1/service-levels/export", ("ServiceLevelService", "GetReport"))
        .query(&[&[("month", "month"), ("all_tenants", "all_tenants"), ("format", "format")]])
        .with_answer(Answer::File),
    Route::get("/v1/key-figures", ("ServiceLevelService", "ListKeyFigures"))
        .query(&[&[("application", "application")]]),
    Route::post("/v1/service-levels/requests", ("ServiceLevelService", "CountRequests"))
        .body(Body::Message("")),
    // ---- keys: browsing and versions; `/v3/kv` reads and writes them -------------------------------------
    Route::post("/v1/keys/list", ("KeyService", "List")).body(Body::Message("")),
    Route::post("/v1/keys/search", ("KeyService", "Search")).body(Body::Message("")),
    Route::post("/v1/keys/history", ("KeyService", "History")).body(Body::Message("")),
    Route::post("/v1/keys/diff", ("KeyService", "Diff")).body(Body::Message("")),
    Route::post("/v1/keys/restore", ("KeyService", "Restore")).body(Body::Message("")),
    // ---- what has changed ------------------------------------------------------------------------------
    Route::get("/v1/events", ("EventService", "Get")).with_events(&STATE),
    // ---- audit trail -----------------------------------------------------------------------------------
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
    // ---- members and their placement -----------------------------------------------------------------
    Route::get("/v1/cluster", ("ClusterService", "Overview")).query(&[&[("activity", "activity")]]),
    Route::post("/v1/members", ("ClusterService", "AddMember")).body(Body::Message("")),
    Route::get("/v1/placement", ("PlacementService", "Get")),
    Route::put("/v1/placement", ("PlacementService", "Set")).body(Body::Message("policy")),
    Route::post("/v1/placement/plan", ("PlacementService", "Plan")).body(Body::Message("policy")),
    Route::post("/v1/placement/pause", ("PlacementService", "Pause")),
    Route::post("/v1/placement/resume", ("PlacementService", "Resume")),
    Route::get("/v1/placement/history", ("PlacementService", "History")),
    // ---- costs ---------------------------------------------------------------------------------------
    Route::get("/v1/costs", ("CostService", "GetReport"))
        .query(&[&[("month", "month"), ("tenant", "tenant")]]),
    Route::get("/v1/costs/export", ("CostService", "GetReport"))
        .query(&[&[("month", "month"), ("tenant", "tenant"), ("format", "format")]])
        .with_answer(Answer::File),
    Route::post("/v1/costs/corrections", ("CostService", "Correct")).body(Body::Message("")),
    // ---- access --------------------------------------------------------------------------------------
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
