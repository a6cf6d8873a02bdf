//! Alerts from the query to the receiver, with a Prometheus, a webhook and a PagerDuty on this host.

mod changes;
mod on_call;
mod owners;
mod permissions;
mod rule_files;

use std::os::unix::fs::PermissionsExt as _;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use aws_lc_rs::hmac;
use axum::routing::post;
use axum::{Json, Router};
use http::{HeaderMap, StatusCode};
use meridian_domain::hex::hex;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::access::configuration::run;
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;

/// What the services outside of the cluster do, and what they have received.
struct Outside {
    /// The result of every query.
    result: Value,
    queries: usize,
    /// The status with which the webhook responds.
    status: StatusCode,
    /// The ids and bodies of accepted notifications.
    accepted: Vec<(String, Value)>,
    attempts: usize,
    /// The events that PagerDuty has received.
    pages: Vec<Value>,
}

type Shared = Arc<Mutex<Outside>>;

async fn start_services(outside: &Shared) -> String {
    let (asked, notified) = (Arc::clone(outside), Arc::clone(outside));
    let paged = Arc::clone(outside);
    let page = move |Json(event): Json<Value>| {
        paged.lock().pages.push(event);
        std::future::ready((StatusCode::ACCEPTED, r#"{"status":"success"}"#))
    };
    let query = move || {
        let mut outside = asked.lock();
        outside.queries += 1;
        let data = json!({"resultType": "vector", "result": outside.result});
        std::future::ready(Json(json!({"status": "success", "data": data})))
    };
    let hook = move |headers: HeaderMap, Json(body): Json<Value>| {
        let mut outside = notified.lock();
        outside.attempts += 1;
        if outside.status.is_success() {
            let id = headers["webhook-id"].to_str().unwrap().to_owned();
            outside.accepted.push((id, body));
        }
        std::future::ready(outside.status)
    };
    let router = Router::new()
        .route("/api/v1/query", post(query))
        .route("/hook", post(hook))
        .route("/v2/enqueue", post(page));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

fn thresholds() -> Value {
    let rule = json!({
        "alert": "Slow",
        "expr": "latency > 1",
        "for": "0s",
        "severity": "warning",
        "annotations": {"summary": "{{ $labels.host }} needs {{ $value }} s"},
    });
    json!({"groups": [{"name": "latency", "interval": "1s", "rules": [rule]}]})
}

fn channels() -> Value {
    let receivers = json!([
        {"name": "team", "type": "webhook", "endpoint": "hook"},
        {"name": "strangers", "type": "webhook", "endpoint": "foreign"},
        {"name": "on-call", "type": "pagerduty", "endpoint": "pager"},
    ]);
    let route = json!({"receiver": "team", "group_wait": "0s", "group_interval": "1s"});
    let routes = json!([{"receiver": "on-call", "matchers": ["page=\"yes\""]}]);
    json!({"receivers": receivers, "route": route, "routes": routes})
}

struct Test {
    secured: SecuredMember,
    outside: Shared,
    _dir: tempfile::TempDir,
}

impl Test {
    async fn start() -> Self {
        let outside = Arc::new(Mutex::new(Outside {
            result: json!([]),
            queries: 0,
            status: StatusCode::OK,
            accepted: vec![],
            attempts: 0,
            pages: vec![],
        }));
        let url = start_services(&outside).await;
        let dir = tempfile::tempdir().unwrap();
        let (secret, config) = (dir.path().join("secret"), dir.path().join("meridian.toml"));
        std::fs::write(&secret, "key").unwrap();
        std::fs::set_permissions(&secret, std::fs::Permissions::from_mode(0o600)).unwrap();
        let endpoint = |name: &str, kind: &str, path: &str, tenant: &str| {
            let secret = secret.display();
            format!(
                "[[endpoints]]\nname = \"{name}\"\nkind = \"{kind}\"\nurl = \"{url}{path}\"\n\
                 secret-file = \"{secret}\"\ntenants = [\"{tenant}\"]\n"
            )
        };
        let settings = [
            endpoint("prometheus", "prometheus", "", "default"),
            endpoint("hook", "webhook", "/hook", "default"),
            endpoint("foreign", "webhook", "/hook", "other"),
            endpoint("pager", "pagerduty", "/v2/enqueue", "default"),
            format!("events-secret-file = \"{}\"\n", secret.display()),
        ];
        std::fs::write(&config, settings.concat()).unwrap();
        let secured =
            SecuredMember::with(&[("config", config.to_str().unwrap()), ("encryption", "true")])
                .await;
        let test = Self { secured, outside, _dir: dir };
        let content = |document: &str, content: Value| {
            let layer = json!({"application": "shop", "document": document, "place": "defaults"});
            json!({"set_content": {"layer": layer, "document": content}})
        };
        let edits = json!({"edits": [
            {"set_application": {"name": "shop", "state": {}}},
            content("alert-thresholds", thresholds()),
            content("notification-channels", channels()),
        ]});
        test.send("POST /v1/changes", &edits).await;
        test
    }

    async fn send(&self, request: &str, body: &Value) -> Value {
        let bearer = format!("Authorization: Bearer {}", self.secured.root);
        let headers = ["Content-Type: application/json", &bearer];
        let body = match body {
            Value::Null => String::new(),
            body => body.to_string(),
        };
        let authority = self.secured.member.authority();
        let response = send_request(&authority, request, &headers, &body).await;
        assert_eq!(response.status, 200, "{request}: {}", response.body);
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    async fn get(&self, path: &str) -> Value {
        self.send(&format!("GET {path}"), &Value::Null).await
    }

    /// Sends a webhook of PagerDuty, signed with a secret. Returns the status and the body of the response.
    async fn send_webhook(&self, secret: &str, body: &Value) -> (u16, Value) {
        let body = body.to_string();
        let key = hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes());
        let signature = hex(hmac::sign(&key, body.as_bytes()));
        let header = format!("X-PagerDuty-Signature: v1={signature}");
        let authority = self.secured.member.authority();
        let request = "POST /webhooks/pager";
        let response = send_request(&authority, request, &[&header], &body).await;
        (response.status, response.json())
    }

    /// The alert that has the label `page`.
    async fn paged_alert(&self) -> Value {
        let found = self.get("/v1/alerts?application=shop").await;
        let mut alerts = found["alerts"].as_array().unwrap().iter();
        let paged = alerts.find(|alert| alert["labels"]["page"] == "yes");
        paged.unwrap().clone()
    }

    async fn run(&self, line: &str) -> String {
        let (succeeded, output) = run(&self.secured, &self.secured.root, line).await;
        assert!(succeeded, "{line}: {output}");
        output
    }

    /// Waits until the services outside have seen something.
    async fn until(&self, is_reached: impl Fn(&Outside) -> bool) {
        let wait = async {
            while !is_reached(&self.outside.lock()) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        within_timeout(wait).await;
    }

    /// The event of each accepted notification.
    fn events(&self) -> Vec<String> {
        let outside = self.outside.lock();
        let events = outside.accepted.iter().map(|(_, body)| &body["event"]);
        events.map(|event| event.as_str().unwrap().to_owned()).collect()
    }
}

fn series(value: &str) -> Value {
    json!([{"metric": {"__name__": "latency", "host": "web-1"}, "value": [1, value]}])
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alert_is_delivered_until_it_ends() {
    let test = Test::start().await;
    test.outside.lock().result = series("unreadable");
    test.until(|outside| outside.queries > 1).await;
    // Only that the query has no answer is noticed.
    let alerts = test.get("/v1/alerts").await;
    let mut alerts = alerts["alerts"].as_array().unwrap().iter();
    assert!(alerts.all(|alert| alert["name"] != "Slow"));

    // The receiver is away at first. Then it gets the same notification.
    test.outside.lock().status = StatusCode::SERVICE_UNAVAILABLE;
    test.outside.lock().result = series("2.5");
    let undelivered = within_timeout(async {
        loop {
            let found = test.get("/v1/notifications").await;
            if found["notifications"][0]["attempts"] == 1 {
                return found["notifications"][0].clone();
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    });
    let undelivered = undelivered.await;
    assert!(undelivered["problem"].as_str().unwrap().contains("503"));
    let id = undelivered["id"].as_str().unwrap();
    test.outside.lock().status = StatusCode::OK;
    test.run(&format!("alert resend {id}")).await;
    test.until(|outside| outside.accepted.len() == 1).await;
    let (received, body) = test.outside.lock().accepted[0].clone();
    assert_eq!((received.as_str(), &body["status"]), (id, &json!("firing")));
    let alert = &body["alerts"][0];
    assert_eq!(alert["annotations"]["summary"], "web-1 needs 2.5 s");
    assert_eq!(alert["labels"]["application"], "shop");
    assert_eq!(alert["labels"]["__name__"], Value::Null);

    let list = test.get("/v1/alerts?application=shop").await;
    let id = list["alerts"][0]["id"].as_str().unwrap().to_owned();
    assert_eq!(list["alerts"][0]["state"], "firing");
    test.run(&format!("alert acknowledge {}", &id[..8])).await;
    test.until(|outside| outside.accepted.len() == 2).await;
    let shown = test.run(&format!("alert show {id}")).await;
    assert!(shown.contains("acknowledged by") && shown.contains("receivers: team"), "{shown}");
    test.outside.lock().result = json!([]);
    test.until(|outside| outside.accepted.len() == 3).await;
    assert_eq!(test.events(), ["firing", "acknowledged", "resolved"]);

    // A full tenant is notified as well. Once there is space, the alert is stored.
    test.run("tenant quota default --keys 1").await;
    test.outside.lock().result = series("3.5");
    test.until(|outside| outside.accepted.len() == 4).await;
    assert_eq!(test.events()[3], "firing");
    test.run("tenant quota default --keys 0").await;
    let stored = async {
        loop {
            let found = test.get("/v1/alerts?application=shop").await;
            let mut alerts = found["alerts"].as_array().unwrap().iter();
            if alerts.any(|alert| alert["state"] == "firing") {
                return;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    within_timeout(stored).await;
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_uses_only_its_endpoints_and_prometheus_can_send_alerts() {
    let test = Test::start().await;
    let tested = test.run("alert test shop").await;
    assert!(tested.contains("accepted"), "{tested}");
    let root = &test.secured.root;
    let (succeeded, output) = run(&test.secured, root, "alert test shop strangers").await;
    assert!(!succeeded && output.contains("no endpoint foreign"), "{output}");
    assert_eq!(test.outside.lock().attempts, 1);

    test.run("alert silence shop host=\"web-2\" --for 1h --comment works").await;
    let alert = |host: &str| {
        let labels = json!({"alertname": "Down", "application": "shop", "host": host});
        json!({"labels": labels, "startsAt": "2026-01-01T00:00:00Z"})
    };
    let alerts = json!([alert("web-1"), alert("web-2")]);
    test.send("POST /tenants/default/api/v2/alerts", &alerts).await;
    test.until(|outside| outside.accepted.len() == 2).await;
    let (_, body) = test.outside.lock().accepted[1].clone();
    assert_eq!(body["commonLabels"]["host"], "web-1");
    let listed = test.run("alert list").await;
    assert!(listed.contains("firing") && listed.contains("silenced"), "{listed}");
    let silences = test.run("alert silences -o json").await;
    let silences: Value = serde_json::from_str(&silences).unwrap();
    assert_eq!(silences["silences"][0]["alerts"], 1);

    acknowledgements_in_pagerduty_are_applied(&test).await;

    // Others can neither see nor send alerts.
    let issue = "access token issue nobody --role meridian:flag-client --ttl 1d -o json";
    let issued: Value = serde_json::from_str(&test.run(issue).await).unwrap();
    let bearer = format!("Authorization: Bearer {}", issued["secret"].as_str().unwrap());
    let authority = test.secured.member.authority();
    for (request, body) in
        [("GET /v1/alerts", String::new()), ("POST /api/v2/alerts", alerts.to_string())]
    {
        let headers = ["Content-Type: application/json", &bearer];
        let response = send_request(&authority, request, &headers, &body).await;
        assert_eq!(response.status, 403, "{request}: {}", response.body);
    }
    valid_alerts_are_stored_although_others_are_refused(&test, &alert("web-3")).await;
    test.secured.member.stop().await;
}

/// Prometheus sends no alert of a request again after an error.
async fn valid_alerts_are_stored_although_others_are_refused(test: &Test, valid: &Value) {
    test.run("access role put sender").await;
    test.run("access grant add sender write --config --path alert/shop").await;
    let issue = "access token issue prometheus --role sender --ttl 1d -o json";
    let issued: Value = serde_json::from_str(&test.run(issue).await).unwrap();
    let bearer = format!("Authorization: Bearer {}", issued["secret"].as_str().unwrap());
    let foreign = json!({"labels": {"alertname": "Foreign"}});
    let alerts =
        json!([{"labels": {}}, foreign, valid, {"labels": {"alertname": "Number", "a": 1}}]);
    let headers = ["Content-Type: application/json", &bearer];
    let authority = test.secured.member.authority();
    let request = "POST /api/v2/alerts";
    let response = send_request(&authority, request, &headers, &alerts.to_string()).await;
    assert_eq!(response.status, 400, "{}", response.body);
    for refused in ["alert 1: ", "alert 2 (Foreign): ", "alert/meridian", "alert 4 (Number): "] {
        assert!(response.body.contains(refused), "{refused}: {}", response.body);
    }
    assert!(!response.body.contains("alert 3"), "{}", response.body);
    let listed = test.get("/v1/alerts?application=shop").await;
    let mut listed = listed["alerts"].as_array().unwrap().iter();
    assert!(listed.any(|alert| alert["labels"]["host"] == "web-3"));
}

async fn acknowledgements_in_pagerduty_are_applied(test: &Test) {
    let labels = json!({"alertname": "Paged", "application": "shop", "page": "yes"});
    let alerts = json!([{"labels": labels}]);
    test.send("POST /api/v2/alerts", &alerts).await;
    test.until(|outside| !outside.pages.is_empty()).await;
    let page = test.outside.lock().pages[0].clone();
    assert_eq!(page["event_action"], "trigger");
    let event = |kind: &str, key: &Value| {
        let now = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        json!({"event": {
            "event_type": kind,
            "occurred_at": now,
            "agent": {"summary": "Grace"},
            "data": {"incident_key": key},
        }})
    };
    let acknowledged = event("incident.acknowledged", &page["dedup_key"]);
    let (status, refusal) = test.send_webhook("a wrong key", &acknowledged).await;
    assert_eq!((status, &refusal["code"]), (403, &json!("WEBHOOK_REFUSED")));
    assert_eq!(test.paged_alert().await["state"], "firing");

    let (applied, no_effect) = (json!({"result": "applied"}), json!({"result": "no effect"}));
    let answer = test.send_webhook("key", &acknowledged).await;
    assert_eq!(answer, (200, applied.clone()));
    let alert = test.paged_alert().await;
    assert_eq!(alert["state"], "acknowledged");
    assert_eq!(alert["acknowledged_by"], "Grace (pager)");
    let taken_back = event("incident.unacknowledged", &page["dedup_key"]);
    assert_eq!(test.send_webhook("key", &taken_back).await, (200, applied));
    // Neither a repeated webhook nor one about something else has an effect.
    let other = event("incident.acknowledged", &json!("srv01/HTTP"));
    for ignored in [&acknowledged, &taken_back, &other] {
        let answer = test.send_webhook("key", ignored).await;
        assert_eq!(answer, (200, no_effect.clone()), "{ignored}");
    }
    assert_eq!(test.paged_alert().await["state"], "firing");
    // Guesses of the secret are limited.
    let guess = async {
        loop {
            let (status, _) = test.send_webhook("a guess", &other).await;
            if status != 403 {
                return status;
            }
        }
    };
    assert_eq!(within_timeout(guess).await, 503);
}
