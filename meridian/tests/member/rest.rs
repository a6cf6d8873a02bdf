//! Tests a member with its own OpenAPI document: every operation is called, and every response is validated.
//!
//! The requests are built from the document. It does not contain the names of existing objects, which are in [`value`].

use std::collections::HashMap;

use jsonschema::Validator;
use meridian_node::routes;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::access::SecuredMember;
use crate::test_member::TestMember;

/// An HTTP response.
pub struct HttpResponse {
    pub status: u16,
    /// Repeated headers are joined by a line feed.
    pub headers: HashMap<String, String>,
    pub body: String,
}

impl HttpResponse {
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

/// Sends an HTTP/1.1 request, such as `GET /path`, with headers such as `Name: value`.
pub async fn send_request(
    authority: &str,
    request: &str,
    headers: &[&str],
    body: &str,
) -> HttpResponse {
    send_over(TcpStream::connect(authority).await.unwrap(), request, headers, body).await
}

/// Like [`send_request`], over a given connection.
pub async fn send_over(
    mut stream: TcpStream,
    request: &str,
    headers: &[&str],
    body: &str,
) -> HttpResponse {
    let mut text = format!("{request} HTTP/1.1\r\nHost: test\r\nConnection: close\r\n");
    for header in headers {
        text.push_str(&format!("{header}\r\n"));
    }
    if !body.is_empty() {
        text.push_str(&format!("Content-Length: {}\r\n", body.len()));
    }
    stream.write_all(format!("{text}\r\n{body}").as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let mut lines = head.split("\r\n");
    let status = lines.next().unwrap().split(' ').nth(1).unwrap();
    let mut headers = HashMap::<String, String>::new();
    for (name, value) in lines.filter_map(|line| line.split_once(": ")) {
        headers
            .entry(name.to_lowercase())
            .and_modify(|all| *all = format!("{all}\n{value}"))
            .or_insert_with(|| value.to_owned());
    }
    HttpResponse { status: status.parse().unwrap(), headers, body: body.to_owned() }
}

/// A placeholder for the hash of a change, which is only known at runtime.
const HASH: &str = "0000000000000000000000000000000000000000000000000000000000000000";

/// The value of a parameter, by its name and the operation.
fn value(name: &str, operation: &str) -> &'static str {
    let removes = operation.starts_with("delete");
    match name {
        "application" if removes && operation.ends_with("applications_application") => "spare",
        "application" | "forecast" => "checkout",
        "environment" | "schema" if removes => "spare",
        "environment" => "prod",
        "document" | "schema" => "limits",
        "path" => "/max",
        "instance" => "web-1",
        "kind" => "runbook",
        "incident" | "run" | "version" => "1",
        "freeze" | "label" => "release",
        "change" if operation.contains("waiting") => "later",
        "change" if operation.contains("rollouts") => "staged",
        "change" => "first",
        "tenant" => "team-a",
        "other" => "team-b",
        "hash" => HASH,
        "format" if operation.contains("gdpr") => "html",
        "format" => "csv",
        "alert" | "silence" | "notification" => "00000000",
        other => panic!("no value for the parameter {other} of {operation}"),
    }
}

/// The request body of an operation.
fn body(operation: &str) -> &'static str {
    match operation {
        "put_config_application_document_content" => r#"{"max":10}"#,
        "put_config_application_document_value" => "11",
        "put_applications_application_instances_instance" => {
            r#"{"documents":[{"document":"limits","status":"applied","revision":3}]}"#
        }
        "post_drift" => {
            r#"{"edits":[{"set_application":{"name":"checkout","state":{"description":"b"}}}]}"#
        }
        "put_schemas_schema" => r#"{"type":"object"}"#,
        "post_schemas_schema_check" => r#"{"max":1}"#,
        "put_freezes_freeze" => r#"{"from_unix_ms":1,"until_unix_ms":2}"#,
        "post_changes" => {
            r#"{"id":"first","edits":[{"set_application":{"name":"other","state":{"description":"a"}}}]}"#
        }
        "post_plan" | "post_waiting" => {
            r#"{"id":"later","edits":[{"set_application":{"name":"checkout","state":{"description":"b"}}}]}"#
        }
        "post_waiting_change_decline" | "post_waiting_change_comments" => r#"{"text":"too late"}"#,
        "post_tenants" => r#"{"name":"team-a"}"#,
        "post_members" => r#"{"peer_urls":["no url"]}"#,
        "put_placement" | "post_placement_plan" => r#"{"survive":"member","voters":{"eu":3}}"#,
        "put_tenants_tenant" => r#"{"quota":{"keys":1000}}"#,
        "post_encryption_remove-slot" => r#"{"id":2}"#,
        "post_secrets_put" => r#"{"name":"checkout/db","value":"YQ=="}"#,
        "post_encryption_add-slot" | "post_secrets_keys_unlock" => {
            r#"{"key":"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA="}"#
        }
        "post_secrets_keys_destroy"
        | "post_secrets_keys_purge"
        | "post_secrets_restore"
        | "post_subjects_shred-tenant"
        | "post_subjects_shred-tenant_confirm" => r#"{"tenant":"default"}"#,
        "post_secrets_masks_set" => r#"{"mask":{"name":"checkout/db","mask":"last4"}}"#,
        "post_subjects_protect-tenant" => r#"{"protected":false}"#,
        "post_subjects_shred-tenant_cancel" => "{}",
        "post_erasures_certificate" => r#"{"number":1}"#,
        _ if operation.starts_with("post_subjects_") => r#"{"subject":"nobody"}"#,
        _ if operation.starts_with("post_secrets_keys_") => "{}",
        _ if operation.starts_with("post_secrets_detection_") => r#"{"mode":"warn"}"#,
        _ if operation.starts_with("post_secrets_") => r#"{"name":"checkout/db"}"#,
        "post_compliance_scope" => r#"{"add":["pci:sp"]}"#,
        "post_compliance_attestations" => {
            r#"{"control":"C09","owner":"ann","statement":"checked"}"#
        }
        "post_compliance_exceptions" => {
            r#"{"control":"C28","owner":"ann","reason":"a test","expires":"2000-01-01"}"#
        }
        "post_compliance_withdraw" => r#"{"control":"C28","exception":true}"#,
        "post_compliance_protections" => r#"{"control":"C16","off":true}"#,
        "post_forecasts_forecast_grant" => r#"{"min":1,"max":2}"#,
        "post_service-levels_show" => r#"{"name":"checkout/availability"}"#,
        "post_service-levels_requests" => r#"{"client":"a1","number":1}"#,
        "post_costs_corrections" => r#"{"tenant":"default","amount":"1","reason":"a test"}"#,
        "post_silences" => r#"{"application":"checkout","duration_seconds":60,"comment":"a test"}"#,
        "post_notifications_test" => r#"{"application":"checkout"}"#,
        "post_accounts_create" => r#"{"target":"db"}"#,
        "post_accounts_revoke" => r#"{"name":"none"}"#,
        "post_halt_resume" => r#"{"reason":"it is over"}"#,
        "post_keys_history" | "post_keys_diff" => r#"{"key":"YQ=="}"#,
        "post_keys_restore" => r#"{"key":"YQ==","to_revision":1}"#,
        "post_incidents" => r#"{"title":"Slow","severity":2}"#,
        "post_incidents_incident" => r#"{"status":"acknowledged","note":"I look into it"}"#,
        "post_runs" => r#"{"kind":"runbook","document":"ops/recovery","name":"restart"}"#,
        "post_rollouts" => r#"{"change":"staged","plan_name":"canary"}"#,
        "post_runs_run_confirm" => r#"{"step":"restart","confirmation":"approve"}"#,
        "post_applications_application_flag-edits" => r#"{"name":"basket","create":{}}"#,
        "post_rotations_resolve" => r#"{"secret":"checkout/db","resolution":"retry"}"#,
        _ if operation.starts_with("post_rotations_") => r#"{"secret":"checkout/db"}"#,
        "post_experiments_create" => {
            r#"{"experiment":"checkout/test","definition":{"environment":"prod","flag":"basket","rule":"test","control":"off","metrics":[{"name":"purchase"}]}}"#
        }
        "post_experiments_decide" => r#"{"experiment":"checkout/test","variant":"on"}"#,
        "post_experiments_events" => {
            r#"{"application":"checkout","environment":"prod","events":[{"event":"purchase","targeting_key":"ann"}]}"#
        }
        _ if operation.starts_with("post_experiments_") => r#"{"experiment":"checkout/test"}"#,
        "post_segment-keys_edit" => {
            r#"{"layer":{"application":"checkout","document":"flags"},"add":["ann"],"salt":"MDEyMzQ1Njc4OWFiY2RlZg=="}"#
        }
        _ if operation.starts_with("post_segment-keys_") => {
            r#"{"layer":{"application":"checkout","document":"flags"},"keys":"1 keys, sha256:e54a185e3ac35574bf67a412193b4aadddfbbf3b2fb2c2c0f1da7d66ff96d7f2"}"#
        }
        _ if operation.starts_with("post_access_") => access(operation),
        _ => "{}",
    }
}

/// The request body of an operation of access control.
fn access(operation: &str) -> &'static str {
    match operation.trim_start_matches("post_access_") {
        "role_put" => {
            r#"{"role":{"name":"reader","grants":[{"verbs":["read"],"scope":{"path":"YQ=="}}]}}"#
        }
        "role_get" | "role_delete" => r#"{"name":"reader"}"#,
        "grant_add" => r#"{"role":"reader","grant":{"verbs":["list"],"scope":{"tenant":true}}}"#,
        "grant_remove" => r#"{"role":"reader","number":1}"#,
        "user_create" | "user_set-password" => {
            r#"{"name":"newcomer","password":"correct horse battery staple"}"#
        }
        "user_delete" | "user_disable" => r#"{"name":"newcomer"}"#,
        "user_link" | "user_unlink" => r#"{"person":"newcomer","identity":"certificate:laptop"}"#,
        "user_change-password" => r#"{"old_password":"x","new_password":"correct horse battery"}"#,
        "bind" => {
            r#"{"subject":{"kind":"SUBJECT_KIND_USER","name":"newcomer"},"assignment":{"role":"reader"}}"#
        }
        "unbind" => r#"{"subject":{"kind":"SUBJECT_KIND_USER","name":"newcomer"},"role":"reader"}"#,
        "token_issue" => r#"{"holder":"ci","roles":[{"role":"reader"}],"ttl_seconds":60}"#,
        "token_confirm" | "token_revoke" => r#"{"id":"none"}"#,
        "policy_set" => {
            r#"{"policy":{"password_chars_min":12,"lock_after":10,"lock_seconds":60,"token_ttl_seconds_max":3600}}"#
        }
        "trust_set" => r#"{"trust":{"dns_names":true}}"#,
        "preview" => r#"{"put_role":{"role":{"name":"reader"}}}"#,
        "can" => r#"{"verb":"read","scope":{"key":"YQ=="}}"#,
        "holders" => r#"{"verbs":["write","bypass"]}"#,
        "can-many" => r#"{"questions":[{"verb":"read"},{"verb":"write","scope":{"key":"YQ=="}}]}"#,
        _ => "{}",
    }
}

/// An operation of the document with a valid request.
struct Operation {
    name: String,
    verb: String,
    path: String,
    body: String,
    responses: Value,
}

fn operations(document: &Value) -> Vec<Operation> {
    let mut found = vec![];
    for (path, verbs) in document["paths"].as_object().unwrap() {
        for (verb, operation) in verbs.as_object().unwrap() {
            let name = operation["operationId"].as_str().unwrap().to_owned();
            let (mut path, mut query) = (path.clone(), vec![]);
            for parameter in operation["parameters"].as_array().unwrap() {
                let parameter_name = parameter["name"].as_str().unwrap();
                if parameter["required"] != true {
                    continue;
                }
                let value = value(parameter_name, &name);
                match parameter["in"].as_str().unwrap() {
                    "path" => path = path.replace(&format!("{{{parameter_name}}}"), value),
                    _ => query.push(format!("{parameter_name}={value}")),
                }
            }
            if !query.is_empty() {
                path = format!("{path}?{}", query.join("&"));
            }
            let body = match operation.get("requestBody") {
                Some(_) => body(&name).to_owned(),
                None => String::new(),
            };
            found.push(Operation {
                name,
                verb: verb.to_uppercase(),
                path,
                body,
                responses: operation["responses"].clone(),
            });
        }
    }
    found
}

const JSON: &str = "Content-Type: application/json";

impl Operation {
    async fn send_request(&self, authority: &str, more: &[&str]) -> HttpResponse {
        let request = format!("{} {}", self.verb, self.path);
        let mut headers = more.to_vec();
        if !self.body.is_empty() {
            headers.push(JSON);
        }
        send_request(authority, &request, &headers, &self.body).await
    }

    /// Validates a response against the document.
    fn check(&self, document: &Value, response: &HttpResponse) {
        let name = &self.name;
        let described = &self.responses[response.status.to_string()];
        let described = match described["$ref"].as_str() {
            Some(shared) => document.pointer(&shared[1..]).unwrap(),
            None => described,
        };
        assert!(described.is_object(), "{name}: {} {}", response.status, response.body);
        let Some(content) = described.get("content") else {
            return assert!(response.body.is_empty(), "{name}: {}", response.body);
        };
        let kind = response.headers["content-type"].split(';').next().unwrap();
        let mut schema = content[kind]["schema"].clone();
        assert!(schema.is_object(), "{name}: {kind}");
        schema["components"] = document["components"].clone();
        let validator: Validator = jsonschema::draft4::new(&schema).unwrap();
        let is_text = kind.starts_with("text/");
        let body = if is_text { response.body.clone().into() } else { response.json() };
        let faults: Vec<String> = validator.iter_errors(&body).map(|e| e.to_string()).collect();
        assert!(faults.is_empty(), "{name}: {faults:?} in {body}");
    }
}

/// The order of the calls: operations that create objects are first, those that delete them last.
fn order(operation: &Operation) -> (usize, String) {
    let first = [
        "put_environments_environment",
        "put_applications_application",
        "put_config_application_document_content",
        "put_schemas_schema",
        "post_tenants",
        "post_incidents",
        "post_runs",
        "post_changes",
        "post_waiting",
        "post_rollouts",
        "post_secrets_put",
        "post_secrets_rotate",
        "post_rotations_set",
        "post_access_role_put",
        "post_access_user_create",
        "post_access_bind",
        "post_segment-keys_edit",
    ];
    let first_position = first.iter().position(|name| *name == operation.name);
    let late = [
        "post_changes_change_revert",
        "post_waiting_change_apply",
        "delete_waiting_change",
        "post_secrets_undelete",
        "post_secrets_destroy",
        "post_secrets_keys_destroy",
        "post_secrets_keys_undelete",
        "post_secrets_keys_purge",
        // Later changes would be rejected.
        "post_emergency-freeze",
    ];
    let late = late.iter().position(|name| *name == operation.name);
    let position = match (first_position, late) {
        (Some(position), _) => position,
        (_, Some(position)) => 100 + position,
        _ if operation.name == "delete_config_application_document_value" => 60,
        _ if operation.name == "post_rotations_remove" => 60,
        _ if operation.name == "post_rollouts_change_abort" => 60,
        _ if operation.name == "post_rollouts_change_finish" => 61,
        // A rotation would still run while the secret is deleted.
        _ if operation.name == "post_rotations_run" => 61,
        _ if operation.verb == "DELETE" || operation.name.ends_with("_delete") => 90,
        _ => 50,
    };
    (position, operation.name.clone())
}

async fn create_objects(authority: &str, more: &[&str]) {
    let headers = [more, &[JSON]].concat();
    let step = json!({"id": "restart", "action": "restart", "approval": true});
    let runbook = json!({"procedures": [{"id": "restart", "steps": [step]}]});
    let edits = json!({"id": "spare", "edits": [
        {"set_environment": {"name": "spare", "state": {}}},
        {"set_application": {"name": "spare", "state": {}}},
        {"put_schema": {"name": "spare", "document": {}}},
        {"set_application": {"name": "ops", "state": {}}},
        {"set_content": {"layer": {"application": "ops", "document": "recovery"}, "document": runbook}},
    ]});
    let tenant = json!({"name": "team-b"});
    let notes = json!({"application": "ops", "document": "notes"});
    let staged = json!({"id": "staged", "edits": [
        {"set_content": {"layer": notes, "document": {"text": "a"}}},
    ]});
    for (path, body) in [("changes", edits), ("tenants", tenant), ("waiting", staged)] {
        let request = format!("POST /v1/{path}");
        let response = send_request(authority, &request, &headers, &body.to_string()).await;
        assert_eq!(response.status, 200, "{}", response.body);
    }
}

async fn document(authority: &str) -> Value {
    let response = send_request(authority, "GET /v1/openapi.json", &[], "").await;
    assert_eq!(response.status, 200);
    response.json()
}

/// The status of a valid request after [`create_objects`].
fn expected_status(operation: &str) -> u16 {
    match operation {
            // Authors cannot approve their own change, and an applied change is not waiting any more.
            "post_waiting_change_approve"
            | "post_waiting_change_decline"
            | "post_runs_run_confirm"
            | "post_rollouts_change_approve" => 403,
            "delete_waiting_change"
            | "post_access_token_confirm"
            | "post_access_token_revoke"
            // No environment is protected, so no change has used an exception.
            | "post_exceptions_change_review"
            // The rotation was removed before, and there are no accounts.
            | "post_rotations_run"
            | "post_accounts_revoke"
            // The application has no flags, so it cannot have experiments.
            | "post_experiments_create"
            | "post_experiments_start"
            | "post_experiments_stop"
            | "post_experiments_decide"
            | "post_experiments_remove"
            | "post_experiments_status"
            // There are no alerts, and nobody who could be notified.
            | "get_alerts_alert"
            | "post_alerts_alert_acknowledge"
            | "post_notifications_test"
            | "post_notifications_notification_resend"
            | "delete_silences_silence"
            // There was no exception, because its day is in the past.
            | "post_compliance_withdraw"
            // There are no objectives and no documents with a forecast.
            | "post_service-levels_show"
            | "get_forecasts_forecast"
            | "post_forecasts_forecast_grant"
            // There is one key for tokens, no personal data, and no erasure.
            | "post_secrets_keys_destroy-token-key"
            | "post_subjects_show"
            | "post_subjects_erase"
            | "post_subjects_shred-tenant_confirm"
            | "post_subjects_shred-tenant_cancel"
            | "post_erasures_certificate" => 404,
            // The tenant `default` cannot be deleted, and a stream without documents would end at once.
            "post_members"
            | "post_subjects_shred-tenant"
            | "post_compliance_exceptions"
            | "post_config_watch"
            // No step of the run changes configuration.
            | "get_runs_run_plan" => 400,
            // The cluster has one member, which is too few for every placement policy. Authentication is disabled, so the
            // caller is not a user.
            "put_placement"
            | "post_placement_plan"
            | "post_placement_pause"
            | "post_placement_resume"
            | "post_access_user_change-password"
            // The tenant exists already.
            | "post_tenants_tenant_restore"
            // The member can open its keys.
            | "post_encryption_reset"
            // The settings of the member have no targets, and no rotation has failed.
            | "post_accounts_create"
            | "post_rotations_resolve"
            // The rollout was aborted before.
            | "post_rollouts_change_finish"
            // There are no prices and no forecasts.
            | "post_costs_corrections"
            | "post_forecasts_forecast_revoke"
            // There is no location for backups.
            | "put_backup"
            | "get_backup_list"
            | "post_backup_create"
            | "post_backup_verify" => 409,
            _ => 200,
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn every_documented_operation_exists_and_has_a_valid_response() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let authority = member.authority();
    let document = document(&authority).await;
    let mut operations = operations(&document);
    assert_eq!(operations.len(), routes().count());
    operations.sort_by_key(order);
    create_objects(&authority, &[]).await;
    let mut hash = HASH.to_owned();
    for operation in &mut operations {
        operation.path = operation.path.replace(HASH, &hash);
        let response = operation.send_request(&authority, &["Meridian-As: ann"]).await;
        operation.check(&document, &response);
        let expected = expected_status(&operation.name);
        let (name, status) = (&operation.name, response.status);
        assert_eq!(status, expected, "{name} {}: {}", operation.path, response.body);
        if name == "post_waiting" {
            hash = response.json()["hash"].as_str().unwrap().to_owned();
        }
    }
    // Parameters, methods and media types that the document does not contain are rejected.
    for operation in &operations {
        let sign = if operation.path.contains('?') { '&' } else { '?' };
        let misspelt = format!("{} {}{sign}enviroment=prod", operation.verb, operation.path);
        let body = (!operation.body.is_empty()).then_some(JSON);
        let headers: Vec<&str> = body.into_iter().collect();
        let response = send_request(&authority, &misspelt, &headers, &operation.body).await;
        operation.check(&document, &response);
        assert_eq!(response.status, 400, "{misspelt}: {}", response.body);
        let patch = format!("PATCH {}", operation.path);
        let response = send_request(&authority, &patch, &[], "").await;
        assert_eq!(response.status, 405, "{patch}");
        assert!(response.headers["allow"].contains(&operation.verb), "{patch}");
        if !operation.body.is_empty() {
            let request = format!("{} {}", operation.verb, operation.path);
            let response =
                send_request(&authority, &request, &["Content-Type: text/html"], "x").await;
            operation.check(&document, &response);
            assert_eq!(response.status, 415, "{request}");
        }
    }
    let response = send_request(&authority, "GET /v1/nowhere", &[], "").await;
    assert_eq!((response.status, &response.json()["code"]), (404, &json!("NO_SUCH_PATH")));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_operation_is_rejected_without_permission() {
    let secured = SecuredMember::start().await;
    let authority = secured.member.authority();
    let bearer = |token: &str| format!("Authorization: Bearer {token}");
    let root = bearer(&secured.root);
    create_objects(&authority, &[&root]).await;
    let powerless = bearer(&secured.log_in("nobody").await);
    let forged = bearer(&format!("{}0", secured.root));
    let document = document(&authority).await;
    // `followed_documents.rs` tests the permissions of the stream, which would not end here.
    let operations = operations(&document).into_iter().filter(|it| it.name != "post_config_watch");
    for operation in operations {
        // Every authenticated caller may ask about its own permissions, and who has others, and report its own requests.
        let free = [
            "post_access_whoami",
            "post_access_can",
            "post_access_can-many",
            "post_access_holders",
            "post_service-levels_requests",
        ];
        let is_free = free.contains(&&*operation.name);
        let is_own = operation.name == "post_access_user_change-password";
        let known = match (is_free, is_own) {
            (true, _) => 200,
            (_, true) => 401,
            _ => 403,
        };
        let callers = [("", 401), (&*forged, 401), (&*powerless, known)];
        for (header, expected) in callers {
            let header: Vec<&str> = [header].into_iter().filter(|h| !h.is_empty()).collect();
            let response = operation.send_request(&authority, &header).await;
            operation.check(&document, &response);
            assert_eq!(response.status, expected, "{} {}", operation.name, response.body);
            let asks = response.headers.contains_key("www-authenticate");
            assert_eq!(asks, expected == 401, "{}", operation.name);
        }
        let response = operation.send_request(&authority, &[&root]).await;
        let is_closed = matches!(response.status, 401 | 403);
        // Administrators cannot read the audit trail of their own actions, manage the keys, use tokens, or approve the runs
        // that they have started.
        let others = [
            "get_audit",
            "get_compliance",
            "post_encryption_",
            "post_runs_run_confirm",
            "post_secrets_keys_",
            "post_secrets_tokenize",
            "post_secrets_retokenize",
            "post_secrets_detokenize",
            "post_subjects_erase",
            "post_subjects_shred-tenant",
        ];
        let is_separate = is_own || others.iter().any(|name| operation.name.starts_with(name));
        assert!(is_separate || !is_closed, "{} {}", operation.name, response.body);
    }
    // The Spring endpoints require the same permissions.
    for path in [
        "/spring/spare/prod",
        "/spring/spare/prod/main",
        "/spring/spare-prod.yml",
        "/spring/spare/prod/main/limits.yaml",
    ] {
        let request = format!("GET {path}");
        for (header, expected) in [("X-No: 1", 401), (&*forged, 401), (&*powerless, 403)] {
            let response = send_request(&authority, &request, &[header], "").await;
            assert_eq!(response.status, expected, "{path} {header}: {}", response.body);
        }
        let token = format!("X-Config-Token: {}", secured.root);
        let response = send_request(&authority, &request, &[&token], "").await;
        assert!(matches!(response.status, 200 | 404), "{path}: {}", response.body);
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn basic_authentication_fails_after_the_password_was_changed() {
    use base64::Engine as _;
    let secured = SecuredMember::start().await;
    let authority = secured.member.authority();
    let basic = |pair: &str| {
        let text = base64::engine::general_purpose::STANDARD.encode(pair);
        format!("Authorization: Basic {text}")
    };
    let request = "GET /v1/environments";
    let root = basic("root:root's password");
    for _ in 0..2 {
        let response = send_request(&authority, request, &[&root], "").await;
        assert_eq!(response.status, 200, "{}", response.body);
    }
    for wrong in ["root:wrong", "nobody-else:x", "root"] {
        let response = send_request(&authority, request, &[&basic(wrong)], "").await;
        assert_eq!(response.status, 401, "{wrong}: {}", response.body);
    }
    let change = meridian_proto::etcdserverpb::AuthUserChangePasswordRequest {
        name: "root".into(),
        password: "another password".into(),
        ..Default::default()
    };
    let change = crate::access::with(&secured.root, change);
    secured.auth().await.user_change_password(change).await.unwrap();
    let response = send_request(&authority, request, &[&root], "").await;
    assert_eq!(response.status, 401, "{}", response.body);
    secured.member.stop().await;
}
