//! Instances report what they use, and the cluster compares it with the declared configuration.

use meridian_client::config::{Live, api};
use meridian_client::{Client, Options};
use serde_json::{Value, json};

use crate::rest::send_request;
use crate::test_member::TestMember;

const JSON: &str = "Content-Type: application/json";

async fn commit(authority: &str, edits: Value) {
    let edits = json!({"edits": edits}).to_string();
    let response = send_request(authority, "POST /v1/changes", &[JSON], &edits).await;
    assert_eq!(response.status, 200, "{}", response.body);
}

fn content(place: &str, document: &Value) -> Value {
    let layer = json!({"application": "shop", "document": "limits", "place": place});
    json!({"set_content": {"layer": layer, "document": document}})
}

async fn get(authority: &str, path: &str) -> Value {
    let response = send_request(authority, &format!("GET {path}"), &[], "").await;
    assert_eq!(response.status, 200, "{path}: {}", response.body);
    response.json()
}

/// A live value that accepts a maximum of up to 10.
async fn follow(client: &Client, instance: &str) -> Live<Value> {
    let shop = client.config("shop").environment("prod").instance(instance);
    let check = |value: &Value| match value["max"].as_u64() {
        Some(..=10) => Ok(()),
        _ => Err("the maximum is too high"),
    };
    let opening = shop.document("limits").live::<Value>();
    opening.check(check).await.unwrap()
}

/// Instances with the states of their documents.
fn states(list: &Value) -> Vec<(String, String)> {
    let instances = list["instances"].as_array().unwrap().iter();
    let states = instances.flat_map(|instance| {
        let documents = instance["documents"].as_array().unwrap().iter();
        documents.map(|document| {
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            (text(&instance["instance"]), text(&document["state"]))
        })
    });
    states.collect()
}

fn expected(states: &[(&str, &str)]) -> Vec<(String, String)> {
    let each = states.iter();
    each.map(|(name, state)| ((*name).to_owned(), (*state).to_owned())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn instances_report_what_they_use_and_a_plan_counts_them() {
    let member = TestMember::start().await;
    let authority = member.authority();
    let edits = json!([
        {"set_application": {"name": "shop", "state": {}}},
        {"set_environment": {"name": "prod", "state": {}}},
        content("defaults", &json!({"max": 5})),
    ]);
    commit(&authority, edits).await;
    let client = Client::connect([&authority], Options::default()).await.unwrap();
    let accepts = follow(&client, "web-1").await;
    let _other = follow(&client, "web-2").await;
    // An older client, which only watches.
    let mut watch = client.config_watch(api::WatchConfigRequest {
        application: "shop".into(),
        document: "limits".into(),
        ..api::WatchConfigRequest::default()
    });
    watch.next().await.unwrap();
    // A program without the client library, with the hash of other content.
    let body = json!({"documents": [{
        "document": "limits",
        "target": {"environment": "prod"},
        "revision": 1,
        "sha256": "0".repeat(64),
    }]});
    let request = "PUT /v1/applications/shop/instances/legacy";
    let response = send_request(&authority, request, &[JSON], &body.to_string()).await;
    assert_eq!(response.status, 200, "{}", response.body);
    client.send_reports().await.unwrap();

    let list = get(&authority, "/v1/instances?application=shop").await;
    // The document is less than a minute old.
    let all = [("legacy", "updating"), ("web-1", "current"), ("web-2", "current")];
    assert_eq!(states(&list), expected(&all));
    assert_eq!(list["instances"][1]["address"], "127.0.0.1");
    assert_eq!(list["unreported_count"], 1);
    assert_eq!(list["unreported"][0]["who"], "anonymous");
    let first = get(&authority, "/v1/instances?limit=2").await;
    assert_eq!(states(&first), expected(&all[..2]));
    let after = first["next"].as_str().unwrap().replace('/', "%2F");
    let rest = get(&authority, &format!("/v1/instances?limit=2&after={after}")).await;
    assert_eq!(states(&rest), expected(&all[2..]));

    let changed = accepts.changed();
    commit(&authority, json!([content("defaults", &json!({"max": 6}))])).await;
    assert_eq!(changed.await["max"], 6);
    commit(&authority, json!([content("defaults", &json!({"max": 60}))])).await;
    while accepts.status().rejections == 0 {
        tokio::time::sleep(std::time::Duration::from_millis(10)).await;
    }
    client.send_reports().await.unwrap();
    let rejected = get(&authority, "/v1/instances?state=rejected&instance=web-1").await;
    let document = &rejected["instances"][0]["documents"][0];
    assert_eq!(document["state"], "rejected");
    let revision = |name: &str| document[name].as_i64().unwrap();
    assert!(revision("revision") < revision("declared_revision"));
    assert_eq!(revision("rejected_revision"), revision("declared_revision"));

    let edit = json!({"edits": [content("defaults", &json!({"max": 7}))]}).to_string();
    let plan = send_request(&authority, "POST /v1/plan", &[JSON], &edit).await.json();
    let running = &plan["running"][0];
    assert_eq!((&running["instances"], &running["current"]), (&json!(3), &json!(0)));
    assert!(running["rejected"].as_u64().unwrap() >= 1, "{running}");
    assert_eq!(plan["instances_unreported"], 1);

    // Dropped values are removed.
    drop(accepts);
    client.send_reports().await.unwrap();
    let list = get(&authority, "/v1/instances?application=shop").await;
    assert!(states(&list).iter().all(|(name, _)| name != "web-1"), "{list}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn environments_and_directories_are_compared_over_http() {
    let member = TestMember::start().await;
    let authority = member.authority();
    let edits = json!([
        {"set_application": {"name": "shop", "state": {}}},
        {"set_environment": {"name": "prod", "state": {}}},
        {"set_environment": {"name": "dev", "state": {}}},
        content("environment/prod", &json!({"max": 5})),
        content("environment/dev", &json!({"max": 9})),
    ]);
    commit(&authority, edits).await;
    let found = get(&authority, "/v1/drift?environment=prod&against=dev").await;
    let difference = &found["report"]["documents"][0]["differences"][0];
    let values = (&difference["path"], &difference["before"], &difference["after"]);
    assert_eq!(values, (&json!("/max"), &json!("5"), &json!("9")));
    let edits = json!({"edits": [content("environment/prod", &json!({"max": 6}))]}).to_string();
    let response = send_request(&authority, "POST /v1/drift", &[JSON], &edits).await;
    let report = &response.json()["report"];
    assert_eq!(report["documents"][0]["environment"], "prod", "{report}");
    assert_eq!(report["layers"][0]["layer"]["place"], "environment/prod");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_has_up_to_64_documents() {
    let member = TestMember::start().await;
    let authority = member.authority();
    commit(&authority, json!([{"set_application": {"name": "shop", "state": {}}}])).await;
    let report = async |count: usize| {
        let document = |n: usize| json!({"document": format!("d{n}"), "revision": 1, "sha256": "0".repeat(64)});
        let documents: Vec<Value> = (0..count).map(document).collect();
        let body = json!({"documents": documents}).to_string();
        send_request(&authority, "PUT /v1/applications/shop/instances/web-1", &[JSON], &body).await
    };
    let accepted = report(64).await;
    assert_eq!(accepted.status, 200, "{}", accepted.body);
    let refused = report(65).await;
    assert_eq!(refused.status, 400, "{}", refused.body);
    assert!(refused.body.contains("at most 64 documents"), "{}", refused.body);
    let list = get(&authority, "/v1/instances?application=shop").await;
    assert_eq!(states(&list).len(), 64, "{list}");
    member.stop().await;
}
