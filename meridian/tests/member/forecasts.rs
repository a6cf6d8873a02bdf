//! Forecasts with a Prometheus on this host.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use axum::extract::Query;
use axum::routing::post;
use axum::{Json, Router};
use serde_json::{Value, json};

use crate::command_line::{run, run_with_input};
use crate::test_member::TestMember;

const DAY: u64 = 86_400;

/// The highest load of the half-hour that ends at a time. `steady` needs 40 replicas; the daily peak of `moved` has changed its hour.
fn load(query: &str, unix_s: u64) -> u64 {
    let today = SystemTime::UNIX_EPOCH.elapsed().unwrap().as_secs() / DAY;
    let peak = if unix_s / DAY + 15 < today { 8 } else { 20 };
    if query.contains("steady") || unix_s % DAY / 3_600 == peak { 4_000 } else { 400 }
}

/// Answers only queries for the maximum of each step.
async fn start_prometheus() -> String {
    let range = |body: String| {
        let uri = format!("/?{body}").parse().unwrap();
        let form: HashMap<String, String> = Query::try_from_uri(&uri).unwrap().0;
        let number = |name: &str| form[name].parse::<f64>().unwrap() as u64;
        let (query, step) = (&form["query"], number("step"));
        assert!(query.starts_with("max_over_time(") && query.contains(&format!("[{step}s:")));
        let times = (number("start")..=number("end")).step_by(step as usize);
        let values: Vec<Value> = times.map(|at| json!([at, load(query, at).to_string()])).collect();
        let data = json!({"resultType": "matrix", "result": [{"metric": {}, "values": values}]});
        std::future::ready(Json(json!({"status": "success", "data": data})))
    };
    let router = Router::new().route("/api/v1/query_range", post(range));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

/// A member with a forecast of a query for `shop`, which has two replicas.
async fn start(query: &str) -> (TestMember, tempfile::TempDir) {
    let (url, dir) = (start_prometheus().await, tempfile::tempdir().unwrap());
    let config = dir.path().join("meridian.toml");
    let endpoint =
        format!("[[endpoints]]\nname = \"prometheus\"\nkind = \"prometheus\"\nurl = \"{url}\"\n");
    std::fs::write(&config, endpoint).unwrap();
    let member = TestMember::with(&[("config", config.to_str().unwrap())]).await;
    let scaling = json!({
        "mode": "ForecastAndScale",
        "metricSpecifications": [{"predefinedMetricPair": "Custom", "query": query, "targetValue": 100}],
        "limits": {"minReplicas": 2, "maxReplicas": 200},
    });
    run(&member, "app create shop").await.ok();
    for (name, content) in
        [("compute-scaling", json!({"minReplicas": 2})), ("predictive-scaling", scaling)]
    {
        let set = format!("config set shop/{name} --file - --format json");
        run_with_input(&member, &set, &content.to_string()).await.ok();
    }
    (member, dir)
}

/// Repeats a command until its output contains a text.
async fn until(member: &TestMember, line: &str, text: &str) {
    let wait = async {
        while !run(member, line).await.ok().contains(text) {
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(90), wait).await.expect(text);
}

async fn listed(member: &TestMember) -> Value {
    run(member, "forecast list -o json").await.json()["forecasts"][0].take()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_value_follows_its_forecast_within_the_granted_bounds_until_somebody_reverts_it() {
    let (member, _dir) = start("steady").await;
    run(&member, "forecast grant shop --min 2 --max 30").await.ok();
    until(&member, "config get shop/compute-scaling /minReplicas", "30").await;
    let shown = run(&member, "forecast show shop --days 2").await;
    assert!(shown.ok().contains("█ measured") && shown.ok().contains("write 2 to 30"));
    let followed = listed(&member).await;
    assert_eq!((&followed["state"], &followed["value"]), (&"ok".into(), &40.into()));

    run(&member, &format!("change revert {}", followed["change"].as_str().unwrap())).await.ok();
    let reverted = listed(&member).await;
    assert_eq!((&reverted["state"], &reverted["present"]), (&"suspended".into(), &2.into()));
    run(&member, "forecast grant shop --min 2 --max 35").await.ok();
    until(&member, "config get shop/compute-scaling /minReplicas", "35").await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forecast_that_disables_itself_raises_an_alert() {
    let (member, _dir) = start("moved").await;
    until(&member, "alert list -o json", "ForecastDisabled").await;
    let forecast = listed(&member).await;
    assert_eq!(
        (&forecast["state"], &forecast["method"]),
        (&"disabled".into(), &"last-week".into())
    );
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protected_environment_approves_a_range_once() {
    let (member, _dir) = start("steady").await;
    // The freeze keeps the forecast from scaling before `prod` is protected.
    for line in ["env create prod", "freeze now --reason sale --for 1h"] {
        run(&member, line).await.ok();
    }
    let grant = "--as ann forecast grant shop --min 2 --max 30";
    assert!(run(&member, &format!("{grant} --propose")).await.ok().contains("proposes changes"));
    run(&member, &format!("{grant} --break-glass -m early")).await.ok();
    for line in ["env change prod --approvals 1", "freeze delete emergency"] {
        run(&member, &format!("{line} --break-glass -m setup")).await.ok();
    }
    let exceptions = run(&member, "change exceptions -o json").await.json();
    until(&member, "alert list -o json", "ForecastBlocked").await;
    assert_eq!(listed(&member).await["state"], "blocked");

    let proposed = run(&member, &format!("{grant} --propose=range -o json")).await.json();
    let id = proposed["id"].as_str().unwrap();
    let plan = run(&member, &format!("change plan {id}")).await;
    assert!(plan.ok().contains("compute-scaling/minReplicas from 2 to 30"), "{}", plan.ok());
    run(&member, &format!("--as bob change approve {id}")).await.ok();
    run(&member, &format!("--as ann change apply {id}")).await.ok();
    until(&member, "config get shop/compute-scaling /minReplicas --env prod", "30").await;
    assert_eq!(listed(&member).await["state"], "ok");
    let history = run(&member, "config history --limit 1 -o json").await.json();
    assert_eq!(history["changes"][0]["exception"], "forecast-scaling");
    assert_eq!(run(&member, "change exceptions -o json").await.json(), exceptions);
    member.stop().await;
}
