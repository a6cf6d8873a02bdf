//! The REST routes of documents, changes and schemas.
//!
//! Most routes that change configuration call `Commit` with a single edit, `change.edits.0`.

use meridian_rest::route::{Answer, Body, Parameter, Route};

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

pub const ROUTES: &[Route] = &[
    // Documents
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
    // Applications, environments, freezes and labels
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
    // Changes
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
    // Schemas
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
];
