//! The cluster contacts outside services only with the permissions of those who wrote its documents.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;

use super::Test;
use crate::access::team::{expect, join};

/// The command that sets `receivers`, or a value that it refers to, to one receiver with a secret.
fn set(place: &str, secret: &str) -> String {
    let credential = format!("secret://{secret}");
    let receiver = json!({"name": "team", "type": "pagerduty", "endpoint": "pager", "credentialRef": credential});
    format!("config set {place} {}", json!([receiver]))
}

const RECEIVERS: &str = "shop/notification-channels /receivers";
const NEEDS_REVEAL: &str = "no requires reveal on config:secret/environment/prod/pay/db";

async fn start() -> Test {
    let test = Test::start().await;
    for line in
        ["app create pay", "env create prod", "config unset shop/notification-channels /routes"]
    {
        test.run(line).await;
    }
    for (name, value) in
        [("pay/db@prod", "db-password"), ("shop/key", "own"), ("shop/key@prod", "live")]
    {
        test.send("POST /v1/secrets/put", &json!({"name": name, "value": STANDARD.encode(value)}))
            .await;
    }
    test
}

fn sent_keys(test: &Test) -> Vec<String> {
    let outside = test.outside.lock();
    // A test triggers an incident and resolves it.
    let pages = outside.pages.iter().filter(|page| page["event_action"] == "trigger");
    pages.map(|page| page["routing_key"].as_str().unwrap().to_owned()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_change_makes_somebody_the_author_of_a_secret_that_they_may_not_reveal() {
    let test = start().await;
    let root = &*test.secured.root;
    let dev = &*join(&test.secured, "dev", &["meridian:editor"]).await;
    let foreign = "pay/db@prod";
    let steps = [
        (dev, &*set(RECEIVERS, foreign), NEEDS_REVEAL),
        (dev, &format!("{} --propose=direct", set(RECEIVERS, foreign)), NEEDS_REVEAL),
        (dev, &format!("{} --env prod", set(RECEIVERS, "pay/db")), NEEDS_REVEAL),
        (dev, &set(RECEIVERS, "pay/db"), "no requires reveal"),
        // Both ends of a reference.
        (dev, &set("shop/other /list", foreign), "ok"),
        (dev, &format!("config set {RECEIVERS} ${{ref:other#/list}}"), NEEDS_REVEAL),
        (root, &set("shop/other /list", "shop/key"), "ok"),
        (root, &format!("config set {RECEIVERS} ${{ref:other#/list}}"), "ok"),
        (dev, &set("shop/other /list", foreign), NEEDS_REVEAL),
        // Other parts of these documents are not restricted.
        (dev, "config set shop/other /size 1", "ok"),
        (dev, "config set shop/notification-channels /route/group_wait 1s", "ok"),
        (dev, "env create test", "ok"),
        (dev, "alert test shop", "ok"),
        // A revert writes the earlier list again.
        (root, &set(RECEIVERS, foreign), "ok"),
        (root, &format!("{} --propose=back", set(RECEIVERS, "shop/key")), "ok"),
        (root, "change apply back", "ok"),
        (dev, "change revert back", NEEDS_REVEAL),
    ];
    expect(&test.secured, &steps).await;
    assert_eq!(sent_keys(&test), ["own"]);
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_secret_is_sent_only_while_the_author_may_reveal_it() {
    let test = start().await;
    let root = &*test.secured.root;
    let roles = ["meridian:editor", "meridian:secret-reader --config --path secret/defaults/shop"];
    let dev = &*join(&test.secured, "dev", &roles).await;
    let steps = [
        (
            dev,
            &*set(RECEIVERS, "shop/key"),
            "no requires reveal on config:secret/environment/prod/shop/key",
        ),
        (
            root,
            "access bind add dev meridian:secret-reader --config --path secret/environment/prod/shop",
            "ok",
        ),
        (dev, &set(RECEIVERS, "shop/key"), "ok"),
        (dev, "alert test shop --env prod", "ok"),
        // The list is inherited by an environment in which its author has no permission.
        (root, "env create prod-eu", "ok"),
        (
            root,
            "alert test shop --env prod-eu --wait 3s",
            "no user:dev, who wrote `receivers`, does not have",
        ),
        (root, "alert test shop", "ok"),
        (root, "access user delete dev", "ok"),
        (
            root,
            "alert list",
            "ok the receiver team of shop: the secret shop/key cannot be used: user:dev",
        ),
        (root, "alert test shop --wait 3s", "no does not exist any more"),
    ];
    expect(&test.secured, &steps).await;
    assert_eq!(sent_keys(&test), ["live", "own"]);
    // Somebody else takes the list over. Waiting notifications do not send a secret that it no longer names.
    test.run(&set(RECEIVERS, "pay/db@prod")).await;
    test.run("alert test shop").await;
    let is_refused =
        |found: serde_json::Value| found.to_string().matches("any more\"").count() == 2;
    crate::access::within_timeout(async {
        while !is_refused(test.get("/v1/notifications").await) {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    })
    .await;
    assert_eq!(sent_keys(&test), ["live", "own", "db-password"]);
    test.secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_use_of_an_endpoint_needs_the_same_permission() {
    let test = start().await;
    let root = &*test.secured.root;
    let paths = ["environment/prod", "profile/p", "defaults/shop"];
    let roles = paths.map(|path| format!("meridian:editor --config --path {path}"));
    let dev = &*join(&test.secured, "dev", &roles.each_ref().map(String::as_str)).await;
    let figures = json!([{"key": "orders", "target": 1, "query": "orders"}]);
    let objective = json!({"name": "up", "type": "availability", "target": 0.99, "goodQuery": "good", "totalQuery": "all"});
    let ratio = json!({"total": {"metricSource": {"metricSourceRef": "other"}}});
    let uses = [
        ("prometheus", format!("kpi-targets /kpis {figures}")),
        ("prometheus", format!("sla-targets /objectives {}", json!([objective]))),
        ("other", format!("sla-targets /spec/indicator/spec/ratioMetric {ratio}")),
        (
            "prometheus",
            format!(
                "predictive-scaling /metricSpecifications {}",
                json!([{"type": "Custom", "query": "up"}])
            ),
        ),
        ("prometheus", "alert-thresholds /groups/0/rules/0/expr up".to_owned()),
        ("other", "alert-thresholds /endpoint other".to_owned()),
        (
            "hook",
            format!(
                "notification-channels /receivers {}",
                json!([{"name": "team", "type": "webhook", "endpoint": "hook"}])
            ),
        ),
        (
            "team",
            format!(
                "notification-channels /receivers {}",
                json!([{"name": "team", "type": "webhook"}])
            ),
        ),
    ];
    for (endpoint, edit) in &uses {
        let denied = format!("no on config:endpoint/{endpoint}");
        expect(&test.secured, &[(dev, &format!("config set shop/{edit}"), &denied)]).await;
    }
    let denied = "no on config:endpoint/prometheus";
    let own = json!([{"key": "orders", "target": 1}]);
    let rollout = json!({"steps": [{"setWeight": 100}], "metrics": [{"name": "up", "query": "up", "successCondition": "result[0]>0", "interval": "1m"}]});
    let steps = [
        (dev, &*format!("config set shop/kpi-targets /kpis {own}"), "ok"),
        (dev, "config set shop/notification-channels /route/group_wait 1s", "ok"),
        // A profile has no effect until something includes it.
        (dev, &format!("config set shop/kpi-targets /kpis {figures} --profile p"), "ok"),
        (dev, "env change prod --profile p", denied),
        (dev, &format!("config set shop/other /list {own}"), "ok"),
        (root, "config set shop/kpi-targets /kpis ${ref:other#/list} --env prod", "ok"),
        (dev, &format!("config set shop/other /list {figures}"), denied),
        (dev, &format!("config set shop/plan /steps {}", rollout["steps"]), "ok"),
        (dev, &format!("config set shop/plan /analysis/metrics {}", rollout["metrics"]), "ok"),
        (dev, "config set shop/limits /max 2 --env prod --propose=more", "ok"),
        (dev, "rollout start more --plan shop/plan", denied),
        (root, "access bind add dev meridian:editor --config --path endpoint/prometheus", "ok"),
        (dev, &format!("config set shop/other /list {figures}"), "ok"),
        (dev, "config set shop/alert-thresholds /groups/0/rules/0/expr up", "ok"),
        (dev, "config set shop/alert-thresholds /endpoint other", "no on config:endpoint/other"),
        (dev, "rollout start more --plan shop/plan", "ok"),
    ];
    expect(&test.secured, &steps).await;
    test.secured.member.stop().await;
}
