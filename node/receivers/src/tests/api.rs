//! The public APIs of the services, as far as notifications use them: what they accept, and how they refuse.

use std::collections::BTreeMap;
use std::sync::Mutex;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit as _, Mac as _};
use serde_json::json;
use sha2::Sha256;

use super::http::{Reply, Request};

/// The key that the services accept.
pub const KEY: &str = "0123456789abcdef0123456789abcdef";

/// The open incidents by key, each with its state.
pub type Incidents = Mutex<BTreeMap<String, &'static str>>;

fn text_of(value: &serde_json::Value, chars_max: usize) -> Option<String> {
    let text = value.as_str()?;
    (1..=chars_max).contains(&text.chars().count()).then(|| text.to_owned())
}

/// The Events API of PagerDuty, version 2.
pub fn pagerduty(incidents: &Incidents, request: &Request) -> Reply {
    let event = request.json();
    let refuse = |why: &str| {
        let body = json!({"status": "invalid event", "errors": [why]});
        (400, "", body.to_string())
    };
    if request.path != "/v2/enqueue" || event["routing_key"] != KEY {
        return refuse("invalid routing key");
    }
    let Some(key) = text_of(&event["dedup_key"], 255) else {
        return refuse("invalid dedup key");
    };
    let payload = &event["payload"];
    let severities = ["critical", "error", "warning", "info"].map(|severity| json!(severity));
    let mut incidents = incidents.lock().unwrap();
    match event["event_action"].as_str() {
        Some("trigger") => {
            let is_valid = text_of(&payload["summary"], 1_024).is_some()
                && text_of(&payload["source"], 1_024).is_some()
                && severities.contains(&payload["severity"]);
            if !is_valid {
                return refuse("invalid payload");
            }
            incidents.insert(key.clone(), "triggered");
        }
        Some("acknowledge") => drop(incidents.insert(key.clone(), "acknowledged")),
        Some("resolve") => drop(incidents.remove(&key)),
        _ => return refuse("invalid action"),
    }
    let body = json!({"status": "success", "message": "Event processed", "dedup_key": key});
    (202, "", body.to_string())
}

/// What Jira Service Management shows after requests. A second alert with the same alias is only counted.
pub fn jira_alerts(requests: &[Request]) -> BTreeMap<String, serde_json::Value> {
    let mut alerts = BTreeMap::<String, serde_json::Value>::new();
    for request in requests {
        let body = request.json();
        if request.path == "/v2/alerts" {
            alerts.entry(text_of(&body["alias"], 512).unwrap()).or_insert(body);
        } else if request.method == "PUT" {
            let mut parts = request.path.split(['/', '?']).skip(3);
            let (alias, field) = (parts.next().unwrap(), parts.next().unwrap());
            alerts.get_mut(alias).unwrap()[field] = body[field].clone();
        }
    }
    alerts
}

/// The integration API of Jira Service Management.
pub fn jira(incidents: &Incidents, request: &Request) -> Reply {
    if request.header("authorization") != format!("GenieKey {KEY}") {
        return (403, "", json!({"message": "Key format is not valid!"}).to_string());
    }
    let accepted = json!({"result": "Request will be processed", "requestId": "1"}).to_string();
    let mut incidents = incidents.lock().unwrap();
    if request.path == "/v2/alerts" {
        let alert = request.json();
        let priorities = ["P1", "P2", "P3", "P4", "P5"].map(|priority| json!(priority));
        let alias = text_of(&alert["alias"], 512);
        let is_valid = text_of(&alert["message"], 130).is_some()
            && text_of(&alert["description"], 15_000).is_some()
            && priorities.contains(&alert["priority"]);
        let (Some(alias), true) = (alias, is_valid) else {
            return (422, "", json!({"message": "Request body is not processable"}).to_string());
        };
        incidents.insert(alias, "triggered");
        return (202, "", accepted);
    }
    let path = request.path.strip_prefix("/v2/alerts/");
    let path = path.and_then(|path| path.strip_suffix("?identifierType=alias"));
    match path.and_then(|path| path.split_once('/')) {
        Some((alias, field @ ("message" | "description" | "priority")))
            if request.method == "PUT" && request.json()[field].is_string() =>
        {
            assert!(incidents.contains_key(alias));
        }
        Some((alias, "acknowledge")) => drop(incidents.insert(alias.into(), "acknowledged")),
        Some((alias, "close")) => drop(incidents.remove(alias)),
        _ => return (404, "", String::new()),
    }
    (202, "", accepted)
}

/// An incoming webhook of Slack.
pub fn slack(request: &Request) -> Reply {
    if request.path != "/services/T/B/token" {
        return (403, "", "invalid_token".into());
    }
    let message = request.json();
    let blocks = message["blocks"].as_array().unwrap();
    let is_valid = text_of(&message["text"], 40_000).is_some()
        && blocks.len() <= 50
        && blocks.iter().all(|block| match block["type"].as_str() {
            Some("section") => text_of(&block["text"]["text"], 3_000).is_some(),
            Some("context") => block["elements"].is_array(),
            _ => false,
        });
    if is_valid { (200, "", "ok".into()) } else { (400, "", "invalid_blocks".into()) }
}

/// A workflow of Teams that posts an adaptive card.
pub fn teams(request: &Request) -> Reply {
    let message = request.json();
    let attachment = &message["attachments"][0];
    let is_valid = request.body.len() <= 28 * 1_024
        && message["type"] == "message"
        && attachment["contentType"] == "application/vnd.microsoft.card.adaptive"
        && attachment["content"]["type"] == "AdaptiveCard"
        && attachment["content"]["body"].is_array();
    (if is_valid { 202 } else { 400 }, "", String::new())
}

/// A service that verifies signatures by Standard Webhooks.
pub fn webhook(request: &Request) -> Reply {
    let mut mac = Hmac::<Sha256>::new_from_slice(KEY.as_bytes()).unwrap();
    let parts = [request.header("webhook-id"), request.header("webhook-timestamp")];
    mac.update(format!("{}.{}.", parts[0], parts[1]).as_bytes());
    mac.update(&request.body);
    let signature = format!("v1,{}", STANDARD.encode(mac.finalize().into_bytes()));
    let mut signatures = request.header("webhook-signature").split(' ');
    let is_valid = signatures.any(|given| given == signature) && request.json()["version"] == "4";
    (if is_valid { 204 } else { 401 }, "", String::new())
}

/// The API of Alertmanager, version 2.
pub fn alertmanager(request: &Request) -> Reply {
    let alerts = request.json();
    let is_time = |value: &serde_json::Value| {
        let text = value.as_str().unwrap_or_default();
        chrono::DateTime::parse_from_rfc3339(text).ok()
    };
    let mut alerts = alerts.as_array().unwrap().iter();
    let is_valid = request.path == "/api/v2/alerts"
        && alerts.all(|alert| {
            let times = (is_time(&alert["startsAt"]), is_time(&alert["endsAt"]));
            let is_ordered = matches!(times, (Some(starts), Some(ends)) if starts <= ends);
            is_ordered && alert["labels"]["alertname"].is_string()
        });
    (if is_valid { 200 } else { 400 }, "", String::new())
}

/// The query API of Prometheus.
pub fn prometheus(request: &Request) -> Reply {
    let body = String::from_utf8_lossy(&request.body).into_owned();
    if request.path != "/prefix/api/v1/query" || !body.contains("time=1790000000.250") {
        return (404, "", "404 page not found".into());
    }
    if request.header("authorization") != format!("Bearer {KEY}") {
        return (401, "", "Unauthorized".into());
    }
    if body.starts_with("query=up%20%3D%3D%200&") {
        let result = json!([{"metric": {"job": "api"}, "value": [1_790_000_000.25, "0"]}]);
        let data = json!({"resultType": "vector", "result": result});
        return (200, "", json!({"status": "success", "data": data}).to_string());
    }
    let error = json!({"status": "error", "errorType": "bad_data", "error": "parse error"});
    (400, "", error.to_string())
}
