//! The leader dies between an alert or a change and its notification.

use std::os::unix::fs::PermissionsExt as _;
use std::sync::{Arc, Mutex};

use axum::routing::post;
use axum::{Json, Router};
use http::{HeaderMap, StatusCode};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

use crate::cluster::members::{Cluster, until};

/// The accepted notifications: id and event.
type Accepted = Arc<Mutex<Vec<(String, String)>>>;

async fn start_receiver(accepted: &Accepted) -> String {
    let accepted = Arc::clone(accepted);
    let hook = move |headers: HeaderMap, Json(body): Json<Value>| {
        let id = headers["webhook-id"].to_str().unwrap().to_owned();
        let event = body["event"].as_str().or(body["type"].as_str()).unwrap().to_owned();
        accepted.lock().unwrap().push((id, event));
        std::future::ready(())
    };
    serve(Router::new().route("/", post(hook))).await
}

async fn serve(router: Router) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    tokio::spawn(async move { axum::serve(listener, router).await });
    url
}

/// Sends a request to a member. `None` if it was not accepted.
async fn send(cluster: &Cluster, member: usize, path: &str, body: &Value) -> Option<()> {
    let endpoint = &cluster.members[member].endpoint;
    let mut stream = TcpStream::connect(endpoint).await.ok()?;
    let body = body.to_string();
    let length = body.len();
    let head = format!(
        "POST {path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Type: application/json\r\n\
         Content-Length: {length}\r\n\r\n"
    );
    stream.write_all((head + &body).as_bytes()).await.ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.ok()?;
    answer.starts_with("HTTP/1.1 200").then_some(())
}

/// A cluster whose alerts and changes go to a webhook, and the folder with its settings.
async fn start_cluster(url: &str) -> (Cluster, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let (secret, config) = (dir.path().join("secret"), dir.path().join("meridian.toml"));
    std::fs::write(&secret, "key").unwrap();
    std::fs::set_permissions(&secret, std::fs::Permissions::from_mode(0o600)).unwrap();
    let endpoint = format!(
        "[[endpoints]]\nname = \"hook\"\nkind = \"webhook\"\nurl = \"{url}\"\nsecret-file = \"{}\"\n",
        secret.display()
    );
    std::fs::write(&config, endpoint).unwrap();
    let cluster = Cluster::start(3, &["--config", config.to_str().unwrap()]).await;
    let channels = json!({
        "receivers": [{"name": "hook", "type": "webhook", "to": "team"}],
        "route": {"receiver": "hook", "group_wait": "1s", "group_interval": "1s"},
        "changes": [{"receiver": "hook", "events": ["applied"]}],
    });
    let layer =
        json!({"application": "shop", "document": "notification-channels", "place": "defaults"});
    let edits = json!({"edits": [
        {"set_application": {"name": "shop", "state": {}}},
        {"set_content": {"layer": layer, "document": channels}},
    ]});
    // On a busy machine, the first leader may be replaced at once.
    until("the documents", || send(&cluster, 0, "/v1/changes", &edits)).await;
    (cluster, dir)
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alert_and_a_change_are_reported_once_although_the_leader_dies() {
    let accepted = Accepted::default();
    let url = start_receiver(&accepted).await;
    let (mut cluster, _dir) = start_cluster(&url).await;
    let alert = |ends: &str| {
        let labels = json!({"alertname": "Down", "application": "shop"});
        json!([{"labels": labels, "endsAt": ends}])
    };
    let leader = cluster.leader().await;
    let other = (leader + 1) % 3;
    // Members accept alerts as soon as all of them support the format of the rows.
    let (path, firing) = ("/api/v2/alerts", alert("2100-01-01T00:00:00Z"));
    let receive = || send(&cluster, other, path, &firing);
    until("a received alert", receive).await;
    let change = json!({"edits": [{"set_environment": {"name": "prod", "state": {}}}]});
    until("a change", || send(&cluster, other, "/v1/changes", &change)).await;
    cluster.kill(leader);
    let has = |event: &str| {
        let accepted = accepted.lock().unwrap();
        accepted.iter().any(|(_, known)| known == event)
    };
    until("a notification", || async { has("firing").then_some(()) }).await;
    let ended = alert("2026-01-01T00:00:00Z");
    until("the end of the alert", || send(&cluster, other, path, &ended)).await;
    until("its notification", || async { has("resolved").then_some(()) }).await;
    until("the message about the change", || async { has("change.applied").then_some(()) }).await;
    // An attempt that the former leader made is recognised by its id.
    let mut accepted = accepted.lock().unwrap().clone();
    accepted.sort();
    accepted.dedup();
    assert_eq!(accepted.len(), 3, "{accepted:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_keeps_the_order_of_messages() {
    let attempts = Arc::new(Mutex::new(Vec::<Value>::new()));
    let seen = Arc::clone(&attempts);
    let hook = move |Json(body): Json<Value>| {
        let mut seen = seen.lock().unwrap();
        seen.push(body["data"]["effect"][0].clone());
        std::future::ready(if seen.len() == 1 { StatusCode::BAD_GATEWAY } else { StatusCode::OK })
    };
    let (mut cluster, _dir) =
        start_cluster(&serve(Router::new().route("/", post(hook))).await).await;
    let leader = cluster.leader().await;
    for name in ["a", "b", "c"] {
        let change = json!({"edits": [{"set_environment": {"name": name, "state": {}}}]});
        until("a change", || send(&cluster, (leader + 1) % 3, "/v1/changes", &change)).await;
        until("the failed attempt", || async { attempts.lock().unwrap().first().cloned() }).await;
        if name == "b" {
            cluster.kill(leader);
        }
    }
    let accepted = until("all messages", || async {
        let mut accepted = attempts.lock().unwrap()[1..].to_vec();
        // The new leader repeats a message whose result was not stored.
        accepted.dedup();
        (accepted.len() >= 3).then_some(accepted)
    });
    assert_eq!(accepted.await, ["new environment a", "new environment b", "new environment c"]);
}
