//! Halts, incidents, runbooks and chaos experiments through the HTTP API, with a tool and a Prometheus of the user.

use std::os::unix::fs::PermissionsExt;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use axum::routing::post;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::rest::send_request;
use crate::service_levels::run_prometheus;
use crate::test_member::TestMember;

const JSON: &str = "Content-Type: application/json";

/// What the user's services have received, and what they answer.
#[derive(Default)]
struct ExternalServices {
    /// The signed requests: id and body.
    requests: Vec<(String, Value)>,
    /// Whether the query of an abort condition has a result.
    has_errors: bool,
}

/// Starts the services, and returns the settings of a member that uses them.
async fn serve(services: &Arc<Mutex<ExternalServices>>, dir: &std::path::Path) -> String {
    let (tool, metrics) = (Arc::clone(services), Arc::clone(services));
    let tool = post(move |headers: HeaderMap, body: String| {
        let id = headers["webhook-id"].to_str().unwrap().to_owned();
        assert!(headers.contains_key("webhook-signature"));
        let body = serde_json::from_str(&body).unwrap();
        tool.lock().requests.push((id, body));
        std::future::ready("")
    });
    let metrics = post(move |_: String| {
        let result = if metrics.lock().has_errors {
            json!([{"metric": {}, "value": [1, "5"]}])
        } else {
            json!([])
        };
        let data = json!({"resultType": "vector", "result": result});
        std::future::ready(json!({"status": "success", "data": data}).to_string())
    });
    let router = axum::Router::new().route("/tool", tool).route("/api/v1/query", metrics);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    let secret = dir.join("secret");
    std::fs::write(&secret, "secret").unwrap();
    std::fs::set_permissions(&secret, std::fs::Permissions::from_mode(0o600)).unwrap();
    format!(
        "[[endpoints]]\nname = \"mesh\"\nkind = \"webhook\"\nurl = \"{url}/tool\"\nsecret-file = \"{}\"\n\
         [[endpoints]]\nname = \"metrics\"\nkind = \"prometheus\"\nurl = \"{url}\"\n",
        secret.display()
    )
}

struct Api {
    authority: String,
}

impl Api {
    async fn send(&self, request: &str, body: &Value) -> Value {
        let text = if body.is_null() { String::new() } else { body.to_string() };
        let headers: &[&str] =
            if body.is_null() { &["Meridian-As: ann"] } else { &["Meridian-As: ann", JSON] };
        let response = send_request(&self.authority, request, headers, &text).await;
        assert_eq!(response.status, 200, "{request}: {}", response.body);
        response.json()
    }

    async fn get(&self, path: &str) -> Value {
        self.send(&format!("GET {path}"), &Value::Null).await
    }

    /// Waits until a run is as expected.
    async fn until(&self, run: u64, expected: impl Fn(&Value) -> bool) -> Value {
        let wait = async {
            loop {
                let found = self.get(&format!("/v1/runs/{run}")).await["run"].take();
                if expected(&found) {
                    return found;
                }
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let waited = tokio::time::timeout(Duration::from_secs(60), wait).await;
        waited.expect("the run does not continue")
    }

    async fn limit(&self) -> Value {
        self.get("/v1/config/shop/limits?environment=prod").await["max"].take()
    }
}

fn state<'v>(run: &'v Value, step: &str) -> &'v str {
    let mut steps = run["steps"].as_array().unwrap().iter();
    steps.find(|found| found["id"] == step).unwrap()["state"].as_str().unwrap()
}

async fn member_with_documents(config: &str) -> (TestMember, Api) {
    let member = TestMember::with(&[("config", config)]).await;
    let api = Api { authority: member.authority() };
    let change = |value| json!([{"application": "shop", "document": "limits", "path": "/max", "value": value}]);
    let runbook = json!({"procedures": [{"id": "restart", "steps": [
        {"id": "change", "changes": change(5)},
        {"id": "call", "endpoint": "mesh"},
        {"id": "look", "command": "ping"},
    ]}]});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    let chaos = json!({
        "environments": ["prod"],
        "approvers": 0,
        "window": {"weekdays": days, "start": "00:00", "end": "23:59"},
        "abortConditions": [{"query": "errors > 1", "for": "0s"}],
        "experiments": [{"name": "slow", "duration": "1h", "endpoint": "mesh", "changes": change(9)}],
    });
    let content = |application: &str, document: &str, content: &Value| {
        let layer = json!({"application": application, "document": document});
        json!({"set_content": {"layer": layer, "document": content}})
    };
    let edits = json!({"edits": [
        {"set_environment": {"name": "prod", "state": {}}},
        {"set_application": {"name": "shop", "state": {}}},
        {"set_application": {"name": "ops", "state": {}}},
        content("shop", "limits", &json!({"max": 1})),
        content("ops", "recovery", &runbook),
        content("ops", "chaos", &chaos),
    ]});
    api.send("POST /v1/changes", &edits).await;
    (member, api)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_leader_executes_runbooks_and_ends_faults_at_once() {
    let services = Arc::<Mutex<ExternalServices>>::default();
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("meridian.toml");
    std::fs::write(&config, serve(&services, dir.path()).await).unwrap();
    let (member, api) = member_with_documents(config.to_str().unwrap()).await;

    let start = json!({"kind": "runbook", "document": "ops/recovery", "environment": "prod", "name": "restart"});
    assert_eq!(api.send("POST /v1/runs", &start).await["run"]["number"], 1);
    api.until(1, |run| state(run, "look") == "active").await;
    assert_eq!(api.limit().await, 5);
    let done = json!({"step": "look", "confirmation": "done"});
    api.send("POST /v1/runs/1/confirm", &done).await;
    api.until(1, |run| run["state"] == "done").await;
    {
        let mut services = services.lock();
        let (id, body) = services.requests.pop().unwrap();
        assert_eq!((id.as_str(), &body["step"]), ("run-default-1-2", &json!("call")));
        assert!(services.requests.is_empty());
    }

    let start =
        json!({"kind": "chaos", "document": "ops/chaos", "environment": "prod", "name": "slow"});
    for (number, cause) in [(2, "halt"), (3, "condition")] {
        api.send("POST /v1/runs", &start).await;
        api.until(number, |run| state(run, "observe") == "active").await;
        assert_eq!(api.limit().await, 9);
        if cause == "halt" {
            let reason = json!({"cluster": true, "reason": "outage"});
            api.send("POST /v1/halt", &reason).await;
        } else {
            services.lock().has_errors = true;
        }
        let ended = |run: &Value| state(run, "revert-change") == "done";
        let run = api.until(number, ended).await;
        assert_eq!((state(&run, "stop"), api.limit().await), ("done", json!(5)));
        let actions = std::mem::take(&mut services.lock().requests);
        let actions: Vec<&Value> = actions.iter().map(|(_, body)| &body["action"]).collect();
        assert_eq!(actions, ["start", "stop"]);
        if cause == "halt" {
            let reason = json!({"cluster": true, "reason": "it is over"});
            api.send("POST /v1/halt/resume", &reason).await;
            // The last check would wait for new samples.
            api.until(number, |run| state(run, "after") == "active").await;
            let done = json!({"step": "after", "confirmation": "done"});
            api.send("POST /v1/runs/2/confirm", &done).await;
            api.until(number, |run| run["state"] == "stopped").await;
        }
    }
    member.stop().await;
}

/// The problems that the start of a runbook reports, whose last step has this query.
async fn problems_of_query(api: &Api, query: &str) -> String {
    let steps = json!([{"id": "look", "command": "ping"}, {"id": "verify", "query": query}]);
    let layer = json!({"application": "ops", "document": "recovery"});
    let document = json!({"procedures": [{"id": "check", "steps": steps}]});
    let edits = json!([{"set_content": {"layer": layer, "document": document}}]);
    api.send("POST /v1/changes", &json!({"edits": edits})).await;

    let start = json!({"kind": "runbook", "document": "ops/recovery", "name": "check"});
    let started = api.send("POST /v1/runs", &start).await;
    let stop = format!("POST /v1/runs/{}/stop", started["run"]["number"]);
    api.send(&stop, &json!({"reason": "test"})).await;
    started["problems"].to_string()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: prometheus"]
async fn the_start_of_a_run_names_the_queries_that_prometheus_rejects() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("prometheus.yml"), "{}").unwrap();
    let (_prometheus, url) = run_prometheus(dir.path()).await;
    let config = dir.path().join("meridian.toml");
    let endpoint =
        format!("[[endpoints]]\nname = \"metrics\"\nkind = \"prometheus\"\nurl = \"{url}\"\n");
    std::fs::write(&config, endpoint).unwrap();

    let (member, api) = member_with_documents(config.to_str().unwrap()).await;
    for (query, is_valid) in
        [("absent_series > 0", true), ("rate(up > 0", false), ("rat(up)", false)]
    {
        let problems = problems_of_query(&api, query).await;
        assert_eq!(problems.contains("step verify"), !is_valid, "{query}: {problems}");
        assert_eq!(problems.contains("parse error"), !is_valid, "{query}: {problems}");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_start_of_a_run_with_a_query_names_a_missing_prometheus() {
    let dir = tempfile::tempdir().unwrap();
    let config = dir.path().join("meridian.toml");
    std::fs::write(&config, "").unwrap();
    let (member, api) = member_with_documents(config.to_str().unwrap()).await;
    let problems = problems_of_query(&api, "up == 1").await;
    assert!(problems.contains("no endpoint of the kind prometheus"), "{problems}");
    member.stop().await;
}

/// The leader of a new cluster allows new record formats a moment after the cluster is ready. Requests wait for it.
#[tokio::test(flavor = "multi_thread")]
async fn the_automation_of_a_new_cluster_can_be_halted_at_once() {
    let member = TestMember::start().await;
    let api = Api { authority: member.authority() };
    let reason = json!({"cluster": true, "reason": "setup"});
    api.send("POST /v1/halt", &reason).await;
    assert_eq!(api.get("/v1/halt").await["cluster"]["reason"], "setup");

    let edits = json!([{"set_application": {"name": "shop", "state": {}}}]);
    let due = json!({"id": "due", "edits": edits, "not_before_unix_ms": 1});
    api.send("POST /v1/waiting", &due).await;
    // Longer than the leader needs to apply a due change.
    tokio::time::sleep(Duration::from_secs(2)).await;
    api.send("POST /v1/halt/resume", &reason).await;
    assert_eq!(api.get("/v1/halt").await["missed"][0]["id"], "due");
    api.send("POST /v1/waiting/due/apply", &Value::Null).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_halt_reaches_all_tenants_and_the_report_of_a_revision_stays_the_same() {
    let member = TestMember::start().await;
    let api = Api { authority: member.authority() };
    api.send("POST /v1/tenants", &json!({"name": "team"})).await;
    let opened = json!({"title": "Payments *fail*", "severity": 1});
    let number = api.send("POST /v1/incidents", &opened).await["incident"]["number"].take();
    assert_eq!(number, 1);

    let edits = json!([{"set_application": {"name": "shop", "state": {}}}]);
    let reason = json!({"cluster": true, "reason": "outage"});
    api.send("POST /v1/halt", &reason).await;
    let scheduled = json!({"id": "sale", "edits": edits, "not_before_unix_ms": 1});
    api.send("POST /v1/waiting", &scheduled).await;
    let headers = ["Meridian-Tenant: team"];
    let team = send_request(&api.authority, "GET /v1/halt", &headers, "").await;
    assert_eq!(team.json()["cluster"]["reason"], "outage");
    assert_eq!(api.get("/v1/cluster").await["halt"]["author"], "as:ann");
    let reason = json!({"cluster": true, "reason": "it is over"});
    api.send("POST /v1/halt/resume", &reason).await;
    let halts = api.get("/v1/halt").await;
    assert_eq!(halts["missed"][0]["id"], "sale");
    let team = send_request(&api.authority, "GET /v1/halt", &headers, "").await;
    assert!(team.json()["cluster"].is_null());
    // Only a person applies it now.
    api.send("POST /v1/waiting/sale/apply", &Value::Null).await;

    let resolved = json!({"status": "resolved", "note": "a retry storm"});
    api.send("POST /v1/incidents/1", &resolved).await;
    let report = api.get("/v1/incidents/1/report").await;
    let text = report["text"].as_str().unwrap();
    for part in
        [r"Payments \*fail\*", "halted automation", "a retry storm", "sale: new application shop"]
    {
        assert!(text.contains(part), "{part} in\n{text}");
    }
    let note = json!({"note": "later"});
    api.send("POST /v1/incidents/1", &note).await;
    let path = format!("/v1/incidents/1/report?revision={}", report["revision"]);
    assert_eq!(api.get(&path).await, report);
    assert_ne!(api.get("/v1/incidents/1/report").await, report);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeline_of_an_environment_leaves_out_the_others() {
    use crate::access::SecuredMember;
    use crate::access::configuration::{run, run_all};
    use crate::access::team::join;

    let secured = SecuredMember::start().await;
    let setup = ["env create base", "env create prod --parent base", "env create eu --parent prod"];
    run_all(&secured, &setup).await;
    run_all(&secured, &["env create dev --parent base", "app create shop"]).await;
    for name in ["base", "prod", "eu", "dev"] {
        let set = format!("config set shop/{name} /max 1 --env {name}");
        let start = format!("rollout start to-{name}");
        let lines = [
            &*format!("{set} -m in-{name}"),
            &format!("{} --propose=to-{name}", set.replace("/max", "/min")),
            &start,
        ];
        run_all(&secured, &lines).await;
    }
    run_all(
        &secured,
        &["incident open slow --severity 3 --env prod", "incident open slow --severity 3"],
    )
    .await;
    let auditor = join(&secured, "aud", &["meridian:auditor", "meridian:reader"]).await;
    for (number, has_dev) in [(1, false), (2, true)] {
        let (_, text) = run(&secured, &auditor, &format!("incident timeline {number}")).await;
        for (name, expected) in [("base", true), ("prod", true), ("eu", true), ("dev", has_dev)] {
            let found = [format!("in-{name}"), format!("rollout of to-{name}")]
                .map(|it| text.contains(&it));
            assert_eq!(found, [expected; 2], "{name}: {text}");
        }
        // The audit trail does not bring back what was left out.
        assert!(
            text.contains("proposed to-prod") && !text.contains("changed the configuration"),
            "{text}"
        );
    }
    secured.member.stop().await;
}
