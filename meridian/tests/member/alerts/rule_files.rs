//! A real Prometheus and a member get the same rule file and series, and must raise the same alerts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::rest::send_request;
use crate::service_levels::{member_with, run_prometheus};

const RULES: &str = include_str!("rule_files.yaml");
/// Fields that Debian's Prometheus does not know yet, and rules that mean the same there.
const NEWER_FIELDS: [&str; 2] = [
    "  - {name: newer, interval: 1s, query_offset: 1h, labels: {team: a, tier: '1'}, rules: [
        {alert: Past, expr: absent(up), labels: {tier: '2'}}]}",
    "  - {name: newer, interval: 1s, rules: [
        {alert: Past, expr: absent(up offset 1h), labels: {team: a, tier: '2'}}]}",
];
const NUMBERS: &str =
    "0 -1.5 0.00001234 0.25 59.99 1023 2048 90061 999999 1234567 1e15 NaN +Inf -Inf";

/// The page that Prometheus scrapes.
fn metrics(changing: &str) -> String {
    let fixed = "limit{pod='a'} 100\nlimit{pod='b'} 0\nused{pod='b'} 5\ngrowing{pod='a'} 1\n\
                 heap{application='cart'} 1\nheap{application='search'} 1\n";
    let numbers = NUMBERS.split(' ').map(|number| format!("number{{n='{number}'}} {number}\n"));
    let many = (0..120).map(|number| format!("many{{n='{number}'}} 1\n"));
    let lines: String = numbers.chain(many).collect();
    format!("{fixed}{lines}{changing}\n").replace('\'', "\"")
}

fn comparable(alert: &Value) -> String {
    json!([alert["labels"]["alertname"], alert["state"], alert["labels"], alert["annotations"]])
        .to_string()
}

async fn alerts_of_prometheus(url: &str) -> BTreeSet<String> {
    // With HTTP/1.0, the response has no chunks.
    let mut stream = TcpStream::connect(url.trim_start_matches("http://")).await.unwrap();
    stream.write_all(b"GET /api/v1/alerts HTTP/1.0\r\n\r\n").await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    let found: Value = serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap();
    found["data"]["alerts"].as_array().unwrap().iter().map(comparable).collect()
}

/// The active alerts of rules, without the label that Meridian adds.
async fn alerts_of_member(secured: &SecuredMember) -> BTreeSet<String> {
    let bearer = format!("Authorization: Bearer {}", secured.root);
    let request = "GET /v1/alerts?application=shop";
    let response = send_request(&secured.member.authority(), request, &[&bearer], "").await;
    let mut found: Value = serde_json::from_str(&response.body).unwrap();
    let alerts = found["alerts"].as_array_mut().unwrap();

    alerts.retain(|alert| alert["state"] != "resolved" && alert["name"] != "AlertRulesUnanswered");
    for alert in alerts.iter_mut() {
        let labels = alert["labels"].as_object_mut().unwrap();
        assert_eq!(labels.remove("application").unwrap(), "shop");
        if let Some(own) = labels.remove("exported_application") {
            labels.insert("application".into(), own);
        }
        labels.sort_keys();
    }
    alerts.iter().map(comparable).collect()
}

/// Waits until both have the same alerts, with these numbers of firing and pending ones.
async fn agree(url: &str, secured: &SecuredMember, expected: [usize; 2]) {
    let mut difference = String::new();
    for _ in 0..120 {
        let (theirs, ours) = (alerts_of_prometheus(url).await, alerts_of_member(secured).await);
        let counts = ["firing", "pending"]
            .map(|state| theirs.iter().filter(|alert| alert.contains(state)).count());
        if theirs == ours && counts == expected {
            return;
        }
        difference = format!(
            "{counts:?}; only in Prometheus: {:#?}, only here: {:#?}",
            &theirs - &ours,
            &ours - &theirs
        );
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
    unreachable!("{difference}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "with tools: prometheus"]
async fn a_rule_file_raises_the_alerts_that_it_raises_in_prometheus() {
    let page = Arc::new(Mutex::new(metrics("used{pod='a'} 99")));
    let served = Arc::clone(&page);
    let scrape = axum::routing::get(move || std::future::ready(served.lock().clone()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let targets = json!([{"targets": [listener.local_addr().unwrap().to_string()]}]);
    tokio::spawn(async move {
        axum::serve(listener, axum::Router::new().route("/metrics", scrape)).await
    });

    let dir = tempfile::tempdir().unwrap();
    let job = json!({"job_name": "web", "scrape_interval": "1s", "static_configs": targets});
    let config = json!({"rule_files": ["theirs.yaml"], "scrape_configs": [job]});
    std::fs::write(dir.path().join("prometheus.yml"), config.to_string()).unwrap();
    for (name, more) in ["ours.yaml", "theirs.yaml"].into_iter().zip(NEWER_FIELDS) {
        std::fs::write(dir.path().join(name), [RULES, more].concat()).unwrap();
    }
    let (_prometheus, url) = run_prometheus(dir.path()).await;
    let secured = member_with(&url, dir.path()).await;
    let store =
        format!("config set shop/alert-thresholds --file {}/ours.yaml", dir.path().display());
    run_all(&secured, &["app create shop", &store]).await;
    agree(&url, &secured, [152, 1]).await;

    // `Soon`, `Late`, `Limited` and one of `NearLimit` end. The other failed rules keep their alerts.
    *page.lock() = metrics("used{pod='a'} 10\ngrowing{pod='b'} 1");
    agree(&url, &secured, [149, 0]).await;
    let (_, listed) = run(&secured, &secured.root, "alert list").await;
    assert!(listed.contains("AlertRulesUnanswered"), "{listed}");

    *page.lock() = metrics("used{pod='a'} 99");
    agree(&url, &secured, [152, 1]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_refuses_or_names_what_would_differ_from_prometheus() {
    let secured = SecuredMember::start().await;
    run_all(&secured, &["app create shop"]).await;
    let labelled = |labels: Value| json!([{"alert": "A", "expr": "up", "labels": labels}]);
    for (rules, is_accepted, expected) in [
        (json!([{"record": "job:up", "expr": "up"}]), false, "leave recording rules in Prometheus"),
        (labelled(json!({"a": "{{$externalURL}}"})), true, "stays in the text"),
        (labelled(json!({"application": "cart"})), true, "exported_application"),
        (json!([{"alert": "A", "expr": "count(ALERTS)"}]), true, "only the alerts of Prometheus"),
        (
            json!([{"alert": "A", "expr": "a"}, {"alert": "A", "expr": "b"}]),
            true,
            "share one alert",
        ),
    ] {
        let groups = json!([{"name": "g", "rules": rules}]);
        let line = format!("config set shop/alert-thresholds /groups {groups} --dry-run");
        let (succeeded, output) = run(&secured, &secured.root, &line).await;
        assert!(succeeded == is_accepted && output.contains(expected), "{rules}: {output}");
    }
}
