//! Which values of a metric decide a step of a rollout.
//!
//! This waits for half a minute. Tests start in alphabetical order, so others run meanwhile.

use std::ops::Range;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde_json::json;
use tokio::net::TcpListener;

use crate::rollouts::{accepted, client_of, follow, propose, until, with_metrics};

/// The first step that is decided, of five seconds, if the metric is bad in these seconds after the start of the rollout.
async fn outcome_of_a_step(bad_seconds: Range<f64>, query: &str, condition: &str) -> (String, u32) {
    let started = Arc::new(OnceLock::new());
    let known = Arc::clone(&started);
    let answer = move |body: String| {
        let at: f64 =
            body.split('&').find_map(|it| it.strip_prefix("time=")?.parse().ok()).unwrap();
        let value = if bad_seconds.contains(&(at - known.get().unwrap())) { "0.2" } else { "0" };
        let data =
            json!({"resultType": "vector", "result": [{"metric": {}, "value": [at, value]}]});
        std::future::ready(axum::Json(json!({"status": "success", "data": data})))
    };
    let router = axum::Router::new().route("/api/v1/query", axum::routing::post(answer));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (member, _dir) = with_metrics(&listener.local_addr().unwrap().to_string()).await;
    tokio::spawn(async move { axum::serve(listener, router).await });
    let client = client_of(&member).await;
    let _first = follow(&client, "web-1").await;
    propose(&member.authority(), "sale", 6).await;
    let plan = json!({
        "steps": [{"instances": ["web-1"], "hold_seconds": 5, "gate": "resume"}],
        "analyses": [{"name": "errors", "endpoint": "metrics", "query": query, "condition": condition}],
    });
    accepted(&member.authority(), "/v1/rollouts", json!({"change": "sale", "plan": plan})).await;
    started.set(client.rollout("sale").await.unwrap().started_unix_ms as f64 / 1_000.0).unwrap();
    // No query can see the step earlier.
    tokio::time::sleep(Duration::from_secs(30)).await;
    let decided = until("the step is decided", || async {
        Some(client.rollout("sale").await.unwrap()).filter(|rollout| rollout.status != "running")
    })
    .await;
    member.stop().await;
    (decided.reason, decided.step)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_step_is_judged_by_its_own_values() {
    let (late, before, slow) = tokio::join!(
        Box::pin(outcome_of_a_step(4.9..1e6, "errors", "< 0.01 after 0s")),
        Box::pin(outcome_of_a_step(-1e6..2.9, "rate(errors[3s])", "< 0.01")),
        Box::pin(outcome_of_a_step(-1e6..7.9, "rate(errors[1s])", "< 0.01 after 8s")),
    );
    assert_eq!(late, ("analysis".into(), 1));
    assert_eq!([before, slow], [("confirmation".into(), 1), ("confirmation".into(), 1)]);
}
