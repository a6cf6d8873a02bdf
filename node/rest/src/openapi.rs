//! The OpenAPI document of the REST API. It uses version 3.0.3, which all tools support.
//!
//! It is generated from the table of routes and the protobuf schema, so it always matches them. A test
//! calls every path of it on a real member.

use std::collections::BTreeSet;

use axum::body::Body as HttpBody;
use bytes::Bytes;
use http::{Response, StatusCode};
use meridian_domain::access::verb::Verb;
use meridian_domain::audit::record::AuditAction;
use meridian_http::with_media_type;
use meridian_member::version;
use meridian_proto::api::config::SOURCE;
use prost_reflect::{DescriptorPool, Kind, MethodDescriptor};
use serde_json::{Map, Value, json};

use super::open::open_responses;
use super::route::{Answer, Body, Route, STALENESS_MAX};
use super::schema::{Schemas, comment};
use super::{bind, constraints, media};

/// The response with the document.
pub fn show(document: Bytes) -> Response<HttpBody> {
    let body = HttpBody::from(document);
    with_media_type(StatusCode::OK, "application/json", body)
}

/// The error responses.
const ERROR_RESPONSES: &[(u16, &str)] = &[
    (
        400,
        "The request is not valid for this path, or a document or schema in it cannot be parsed. The message says where.",
    ),
    (401, "The credentials are missing or invalid."),
    (403, "The caller does not have the permission."),
    (404, "The requested object or the tenant does not exist."),
    (405, "This path does not support this method."),
    (408, "The body was not received in time."),
    (
        409,
        "The request conflicts with the current state or a concurrent change, or its parts contradict each other.",
    ),
    (413, "The request, or its result, is too large."),
    (415, "This path does not support the media type of the body."),
    (429, "The tenant exceeded a limit, or this member is overloaded."),
    (503, "This member cannot serve the request now. A retry, or another member, may succeed."),
    (504, "The timeout of the caller has expired."),
];

/// The whole document.
pub fn document(routes: &[&Route]) -> Value {
    let pool = meridian_proto::descriptors_with_comments();
    let mut schemas = Schemas::default();
    let mut paths: Map<String, Value> = Map::new();
    for route in routes {
        if let Some(operation) = operation(&pool, route, &mut schemas) {
            let path = paths.entry(route.path).or_insert_with(|| json!({}));
            if let Some(path) = path.as_object_mut() {
                path.insert(route.verb.to_ascii_lowercase(), operation);
            }
        }
    }
    let mut schemas: Map<String, Value> = schemas.finish().into_iter().collect();
    schemas.insert("Problem".into(), problem());
    open_responses(&mut paths, &mut schemas);
    let shown = json!({"application/json": {"schema": {"$ref": "#/components/schemas/Problem"}}});
    let refused = ERROR_RESPONSES.iter().map(|(status, why)| {
        let response = json!({"description": why, "content": shown});
        (status.to_string(), response)
    });
    let refused: Map<String, Value> = refused.collect();
    json!({
        "openapi": "3.0.3",
        "info": {
            "title": "Meridian",
            "version": version::MERIDIAN,
            "description": "Configuration, changes, schemas, tenants and access control. The tenant is that of the credentials, or \
                the one in the header `Meridian-Tenant`. In paths of layers the application `*` stands for all applications.",
        },
        "paths": paths,
        "components": {
            "schemas": schemas,
            "responses": refused,
            "securitySchemes": {
                "token": {
                    "type": "http",
                    "scheme": "bearer",
                    "description": "An API token, a session token, or a JWT of an issuer that the tenant trusts.",
                },
                "password": {"type": "http", "scheme": "basic"},
            },
        },
        // Requests without credentials are only rejected if authentication is enabled.
        "security": [{}, {"token": []}, {"password": []}],
    })
}

fn problem() -> Value {
    json!({
        "type": "object",
        "description": "Why a request failed.",
        "required": ["code", "message"],
        "properties": {
            "code": {"type": "string", "description": "The stable code, the same in all APIs."},
            "message": {"type": "string", "description": "The error message."},
            "missing": {
                "type": "string",
                "description": "The kind of object that does not exist, for example document or environment, if the code is the \
                    same for several kinds.",
            },
            "hint": {"type": "string", "description": "Advice for the caller."},
            "details": {
                "type": "object",
                "additionalProperties": {"type": "array", "items": {"type": "string"}},
                "description": "Parts of the message for programs, such as the missing permission.",
            },
        },
    })
}

fn operation(pool: &DescriptorPool, route: &Route, schemas: &mut Schemas) -> Option<Value> {
    let service = pool.get_service_by_name(&format!("meridian.v1.{}", route.service))?;
    let method = service.methods().find(|method| method.name() == route.method)?;
    let mut operation = json!({
        "operationId": name(route),
        "tags": [service.name().trim_end_matches("Service")],
        "summary": comment(&service.parent_file(), method.path()),
        "parameters": parameters(route, &method, schemas),
        "responses": responses(route, &method, schemas),
    });
    if let Some(body) = body(route, &method, schemas)
        && let Some(operation) = operation.as_object_mut()
    {
        operation.insert("requestBody".into(), body);
    }
    Some(operation)
}

/// The operation id from method and path: `put_config_application_document_content`.
fn name(route: &Route) -> String {
    let words = route.path.trim_start_matches("/v1/").split('/');
    let words = words.map(|word| word.trim_matches(['{', '}']));
    words.fold(route.verb.to_ascii_lowercase(), |name, word| format!("{name}_{word}"))
}

fn parameters(route: &Route, method: &MethodDescriptor, schemas: &mut Schemas) -> Vec<Value> {
    let of = method.input();
    let mut found = vec![];
    let own = route.parameters.iter().copied().map(|parameter| ("path", parameter));
    let requested = route.query_parameters().map(|parameter| ("query", parameter));
    for (place, (name, steps)) in own.chain(requested) {
        let Some(field) = bind::field_at(&of, steps) else {
            continue;
        };
        let described = schemas.field(&field);
        let mut schema = match field.kind() {
            Kind::Message(_) if !field.is_map() => json!({
                "type": "string",
                "pattern": constraints::WHEN,
                "example": "2026-01-31T12:00:00Z",
            }),
            Kind::Message(_) => json!({
                "type": "string",
                "pattern": constraints::LABELS,
                "example": "tier=canary,zone=a",
            }),
            _ => described.clone(),
        };
        if let Some(schema) = schema.as_object_mut() {
            schema.remove("description");
            add_constraints(name, route, schema);
        }
        found.push(json!({
            "name": name,
            "in": place,
            "required": place == "path" || is_required(name) || is_format_of_file(route, name),
            "description": short_description(&described),
            "schema": schema,
        }));
    }
    let header = |name: &str, schema: Value, description: &str| {
        let of = json!({"type": "string"});
        let schema = if schema.is_null() { of } else { schema };
        json!({"name": name, "in": "header", "required": false, "schema": schema, "description": description})
    };
    if !route.base.is_empty() {
        let tag = json!({
            "type": "string",
            "pattern": "^\"[1-9][0-9]{0,17}\"$",
            "minLength": 3,
        });
        let description = "The expected revision, in the form of its ETag. If it does not match, the response is 409.";
        found.push(header("If-Match", tag, description));
    }
    if route.takes_staleness {
        found.push(json!({
            "name": STALENESS_MAX,
            "in": "query",
            "required": false,
            "description": "Reads from the state of this member, which may lack only changes of this time, in milliseconds. If the \
                member does not know whether it has all earlier ones, it asks the leader.",
            "schema": {"type": "integer", "format": "int64", "minimum": 0},
        }));
    }
    if matches!(route.answer, Answer::Document | Answer::Content) {
        let description = "The ETag of the caller's copy.";
        found.push(header("If-None-Match", Value::Null, description));
    }
    found
}

/// The description of a field without the meaning of an empty value, because parameters are omitted instead.
fn short_description(described: &Value) -> &str {
    let description = described.get("description").and_then(Value::as_str);
    let description = description.unwrap_or_default();
    description.split_once("; empty").map_or(description, |(description, _)| description)
}

/// Whether a parameter of the query string is required.
fn is_required(name: &str) -> bool {
    matches!(name, "path" | "schema" | "hash")
}

/// Without a format, there is no file.
fn is_format_of_file(route: &Route, name: &str) -> bool {
    route.answer == Answer::File && name == "format"
}

/// Adds the constraints of a parameter to its schema.
fn add_constraints(name: &str, route: &Route, schema: &mut Map<String, Value>) {
    if let Some((_, pattern)) = route.patterns.iter().find(|(parameter, _)| *parameter == name) {
        schema.insert("pattern".into(), (*pattern).into());
        return;
    }

    let pattern = match name {
        "application"
            if route.path.contains("{document}/") && route.answer != Answer::WithDocument =>
        {
            constraints::NAME_OR_ALL
        }
        "tenant" => constraints::TENANT,
        "schema" if route.path.ends_with("/schema") => constraints::SCHEMA,
        "schema" if route.verb == "GET" || route.method == "Check" => constraints::SCHEMA_ALONE,
        "application" | "document" | "environment" | "against" | "region" | "change" | "freeze"
        | "schema" => constraints::NAME,
        "instance" => constraints::INSTANCE,
        "state" => constraints::STATE,
        "label" => constraints::LABEL,
        "version" => constraints::VERSION,
        "hash" => constraints::HASH,
        "path" => constraints::POINTER,
        "after" if route.method == "Explain" => constraints::POINTER,
        "place" => constraints::PLACE,
        "month" => constraints::MONTH,
        "reason" | "ticket" => {
            schema.insert("minLength".into(), 1.into());
            return;
        }
        "format" if !route.formats.is_empty() => {
            schema.insert("enum".into(), json!(route.formats));
            return;
        }
        "kind" => {
            schema.insert("enum".into(), json!(constraints::RUN_KINDS));
            return;
        }
        "format" => {
            let mut names: Vec<&str> = media::FORMATS.iter().map(|(name, _)| *name).collect();
            names.extend((route.answer == Answer::Content).then_some(SOURCE));
            schema.insert("enum".into(), names.into());
            return;
        }
        "outcome" => {
            schema.insert("enum".into(), json!(["done", "denied", "refused"]));
            return;
        }
        "action" => {
            let actions = AuditAction::ALL.iter().map(|action| action.name());
            let verbs = Verb::ALL.iter().map(|verb| verb.name());
            let names: BTreeSet<&str> = actions.chain(verbs).collect();
            schema.insert("enum".into(), json!(names));
            return;
        }
        _ => {
            if schema.get("type") == Some(&"string".into()) {
                schema.insert("minLength".into(), 1.into());
            }
            return;
        }
    };
    schema.insert("pattern".into(), pattern.into());
}

fn body(route: &Route, method: &MethodDescriptor, schemas: &mut Schemas) -> Option<Value> {
    let of = method.input();
    let content = match route.body {
        Body::None => return None,
        Body::Message("") => {
            // Fields in the path are not part of the body.
            let path_fields: Vec<&str> = route.parameters.iter().map(|(_, field)| *field).collect();
            let schema = schemas.message_schema(&of, &path_fields);
            let required = route.verb != "POST" || schema.get("required").is_some();
            let content = json!({"application/json": {"schema": schema}});
            return Some(json!({"required": required, "content": content}));
        }
        Body::Message(field) => {
            let Kind::Message(inner) = bind::field_at(&of, field)?.kind() else {
                return None;
            };
            json!({"application/json": {"schema": schemas.reference(&inner)}})
        }
        Body::Value(_) => json!({"application/json": {"schema": {}}}),
        Body::Document { .. } => {
            let is_schema = route.path == "/v1/schemas/{schema}";
            let schema = if is_schema { json!({"type": "object"}) } else { json!({}) };
            let content = json!({"application/json": {"schema": schema}});
            // Generators reject media types that they do not know.
            let description = "The document. YAML (`application/yaml`), TOML (`application/toml`), Java properties \
                (`text/x-java-properties`) and text (`text/plain`) are accepted, too.";
            return Some(json!({"required": true, "description": description, "content": content}));
        }
    };
    Some(json!({"required": true, "content": content}))
}

/// The content of a response with a document in any format.
fn documents() -> Value {
    let types = media::FORMATS.iter().map(|(_, types)| {
        let first = types.first().and_then(|first| first.split(';').next()).unwrap_or_default();
        (first.to_owned(), json!({"schema": {}}))
    });
    Value::Object(types.collect())
}

/// Adds the forms of a response besides JSON.
fn add_other_forms(route: &Route, content: &mut Map<String, Value>) {
    let mut add = |media_type: &str, description: &str| {
        let schema = json!({"type": "string", "description": description});
        content.insert(media_type.into(), json!({"schema": schema}));
    };
    if route.answer == Answer::Table {
        let description = "With `Accept: text/csv`: the complete list, or as many entries as `limit` says, with a line of names. \
            Texts that a spreadsheet would take for a formula begin with an apostrophe.";
        add("text/csv", description);
    }
    if route.events.is_some() {
        let description = "With `Accept: text/event-stream`: an event `changed` with such an object now, and again after \
            changes; an event `end` with the reason if the stream ends.";
        add("text/event-stream", description);
    }
}

/// The headers of responses with a document.
fn document_headers() -> Value {
    json!({
        "ETag": {"schema": {"type": "string"}, "description": "Identifies the current content."},
        "Meridian-Revision": {
            "schema": {"type": "string"},
            "description": "The newest revision of all parts of the response.",
        },
        "Meridian-Read-Revision": {
            "schema": {"type": "string"},
            "description": "The revision of the read, for the parameter `at`.",
        },
        "Meridian-Sha256": {
            "schema": {"type": "string"},
            "description": "Identifies the content in the reports of instances.",
        },
        "Meridian-Masked": {
            "schema": {"type": "string"},
            "description": "The number of masked values; absent if there are none.",
        },
        "Meridian-Warning": {
            "schema": {"type": "string"},
            "description": "For the format `env`: the variables that a shell or another reader would change; absent if there are none.",
        },
        "Meridian-Binary": {
            "schema": {"type": "string"},
            "description": "A JSON list with the pointers of texts that are the Base64 of a binary secret; absent if there are none.",
        },
        "Meridian-Staleness-Ms": {
            "schema": {"type": "string"},
            "description": "For reads from the local member: the maximum age of the data in milliseconds, or `unknown`.",
        },
    })
}

fn responses(route: &Route, method: &MethodDescriptor, schemas: &mut Schemas) -> Value {
    let output = method.output();
    let success = match route.answer {
        Answer::Message | Answer::Edits | Answer::Notifications | Answer::Table => {
            let mut content = json!({"application/json": {"schema": schemas.reference(&output)}});
            if let Some(content) = content.as_object_mut() {
                add_other_forms(route, content);
            }
            json!({"description": "Success.", "content": content})
        }
        Answer::File => {
            let text = json!({"schema": {"type": "string"}});
            let object = json!({"schema": {"type": "object"}});
            let content = json!({"text/csv": text, "text/html": text, "application/json": object});
            let description = "The file. `Content-Disposition` has its name.";
            json!({"description": description, "content": content})
        }
        Answer::DocumentEvents => {
            let description = "An event `document` or `missing` for each document, and again after changes. After the documents of a \
                revision comes an event `revision`; if the stream ends, `end` with the reason.";
            let schema = json!({"type": "string", "description": description});
            json!({"description": "Server-sent events.", "content": {"text/event-stream": {"schema": schema}}})
        }
        Answer::WithDocument | Answer::Events => {
            let mut schema = schemas.message_schema(&output, &["body"]);
            if let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) {
                properties.insert("document".into(), json!({"description": "The document."}));
            }
            let content = json!({"application/json": {"schema": schema}});
            json!({"description": "The document with additional information.", "content": content})
        }
        Answer::Document | Answer::Content => {
            let mut content = documents();
            if route.events.is_some()
                && let Some(content) = content.as_object_mut()
            {
                let description = "With `Accept: text/event-stream`: the document now, and again after every change. \
                    `Last-Event-ID` resumes after an event.";
                let schema = json!({"type": "string", "description": description});
                content.insert("text/event-stream".into(), json!({"schema": schema}));
            }
            json!({"description": "The document.", "headers": document_headers(), "content": content})
        }
    };
    let mut all = Map::new();
    all.insert("200".into(), success);
    for (status, _) in ERROR_RESPONSES {
        let possible = match status {
            415 => route.body != Body::None,
            _ => true,
        };
        if possible {
            let shared = format!("#/components/responses/{status}");
            all.insert(status.to_string(), json!({"$ref": shared}));
        }
    }
    if matches!(route.answer, Answer::Document | Answer::Content) {
        all.insert("304".into(), json!({"description": "The caller's copy is current."}));
    }
    Value::Object(all)
}
