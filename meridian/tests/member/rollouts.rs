//! Staged rollouts: selected instances use a change before it is committed.

use std::future::Future;
use std::time::{Duration, Instant};

use meridian_client::config::Live;
use meridian_client::rollout::api::{
    Rollout, RolloutAnalysis, RolloutPlan, RolloutStep, StartRolloutRequest,
};
use meridian_client::{Client, Options};
use meridian_proto::api::v1::WatchConfigRequest;
use meridian_proto::api::v1::config_service_client::ConfigServiceClient;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpListener;
use tonic::transport::Channel;

use crate::rest::send_request;
use crate::test_member::TestMember;

const JSON: &str = "Content-Type: application/json";

async fn post(authority: &str, path: &str, body: &Value) -> (u16, String) {
    let request = format!("POST {path}");
    let response = send_request(authority, &request, &[JSON], &body.to_string()).await;
    (response.status, response.body)
}

pub async fn accepted(authority: &str, path: &str, body: Value) {
    let (status, response) = post(authority, path, &body).await;
    assert_eq!(status, 200, "{path}: {response}");
}

fn maximum(max: u32) -> Value {
    let layer = json!({"application": "shop", "document": "limits", "place": "defaults"});
    json!({"set_content": {"layer": layer, "document": {"max": max}}})
}

/// Proposes a change of the maximum.
pub async fn propose(authority: &str, id: &str, max: u32) {
    let change = json!({"id": id, "edits": [maximum(max)]});
    accepted(authority, "/v1/waiting", change).await;
}

/// A live value that accepts a maximum of up to 10.
pub async fn follow(client: &Client, instance: &str) -> Live<Value> {
    let shop = client.config("shop").environment("prod").instance(instance);
    let check = |value: &Value| match value["max"].as_u64() {
        Some(..=10) => Ok(()),
        _ => Err("the maximum is too high"),
    };
    let opening = shop.document("limits").live::<Value>();
    opening.check(check).await.unwrap()
}

/// Starts with `web-1`. A person continues with all instances, and the change is committed at once.
async fn start(client: &Client, change: &str, analyses: Vec<RolloutAnalysis>) {
    start_at(client, "web-1", change, analyses).await;
}

async fn start_at(client: &Client, first: &str, change: &str, analyses: Vec<RolloutAnalysis>) {
    let step = RolloutStep {
        instances: vec![first.into()],
        gate: "resume".into(),
        ..RolloutStep::default()
    };
    let request = StartRolloutRequest {
        change: change.into(),
        plan_name: String::new(),
        plan: Some(RolloutPlan {
            steps: vec![step],
            bake_seconds: Some(0),
            analyses,
            ..RolloutPlan::default()
        }),
    };
    client.rollout_start(request).await.unwrap();
}

pub async fn until<T, F: Future<Output = Option<T>>>(what: &str, check: impl Fn() -> F) -> T {
    let begin = Instant::now();
    while begin.elapsed() < Duration::from_secs(60) {
        if let Some(found) = check().await {
            return found;
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
    panic!("timeout: {what}");
}

/// Waits until a rollout has a status and a reason.
async fn status(client: &Client, change: &str, status: &str, reason: &str) -> Rollout {
    let what = format!("{change} is {status} {reason}");
    until(&what, || async {
        let rollout = client.rollout(change).await.unwrap();
        ((&*rollout.status, &*rollout.reason) == (status, reason)).then_some(rollout)
    })
    .await
}

/// Waits until a live value has a maximum. Returns the rollout to which it belongs.
async fn uses(live: &Live<Value>, max: u64) -> Option<String> {
    let what = format!("the maximum is {max}");
    until(&what, || async { (live.get()["max"] == max).then_some(()) }).await;
    live.status().rollout
}

pub async fn client_of(member: &TestMember) -> Client {
    let authority = member.authority();
    let edits = json!([
        {"set_application": {"name": "shop", "state": {}}},
        {"set_environment": {"name": "prod", "state": {}}},
        maximum(5),
    ]);
    accepted(&authority, "/v1/changes", json!({"edits": edits})).await;
    Client::connect([&authority], Options::default()).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_error_of_a_stored_plan_names_its_document() {
    let member = TestMember::start().await;
    let authority = member.authority();
    client_of(&member).await;
    propose(&authority, "sale", 6).await;
    let start = json!({"change": "sale", "plan_name": "shop/limits"});
    let (code, text) = post(&authority, "/v1/rollouts", &start).await;
    assert_eq!(code, 400, "{text}");
    assert!(text.contains("ROLLOUT_INVALID") && text.contains("shop/limits: "), "{text}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn selected_instances_use_a_change_before_it_is_committed() {
    let member = TestMember::start().await;
    let authority = member.authority();
    let client = client_of(&member).await;
    let (first, second) = (follow(&client, "web-1").await, follow(&client, "web-2").await);

    propose(&authority, "sale", 6).await;
    start(&client, "sale", vec![]).await;
    assert_eq!(uses(&first, 6).await.as_deref(), Some("sale"));
    assert_eq!(second.get()["max"], 5);
    let path = "GET /v1/config/shop/limits?environment=prod";
    let committed = send_request(&authority, path, &[], "").await.json();
    assert_eq!(committed["max"], 5, "{committed}");

    // Nothing else may touch the change or its document.
    propose(&authority, "other", 7).await;
    let other = json!({"change": "other", "plan_name": "canary"});
    let (code, text) = post(&authority, "/v1/rollouts", &other).await;
    assert!(code >= 400 && text.contains("ROLLOUT_DOCUMENT_IN_USE"), "{text}");
    let applied = send_request(&authority, "POST /v1/waiting/sale/apply", &[], "").await;
    let text = applied.body;
    assert!(applied.status >= 400 && text.contains("rolled out"), "{text}");

    let paused = status(&client, "sale", "paused", "confirmation").await;
    let counts = paused.instances.as_ref().unwrap();
    assert_eq!((counts.selected, counts.applied, counts.others), (1, 1, 1));
    // A page that still shows the state before the pause.
    let mut outdated = paused.clone();
    outdated.transitions.pop();
    let rejected = client.rollout_resume_from(&outdated).await.unwrap_err();
    assert!(rejected.to_string().contains("has changed"), "{rejected}");
    let resume = async |seen: &Rollout| {
        let seen_ms = seen.transitions.last().unwrap().unix_ms;
        let request = format!("POST /v1/rollouts/sale/resume?seen_unix_ms={seen_ms}");
        let response = send_request(&authority, &request, &[], "").await;
        (response.status, response.body)
    };
    let (code, text) = resume(&outdated).await;
    assert!(code == 409 && text.contains("ROLLOUT_MOVED"), "{text}");
    let (code, text) = resume(&paused).await;
    assert_eq!(code, 200, "{text}");
    status(&client, "sale", "completed", "").await;
    let is_committed =
        |live: &Live<Value>| live.get()["max"] == 6 && live.status().rollout.is_none();
    until("both instances use the committed value", || async {
        (is_committed(&first) && is_committed(&second)).then_some(())
    })
    .await;
    assert_eq!(first.swaps(), 1, "the commit does not replace an equal value");
    let committed = send_request(&authority, path, &[], "").await.json();
    assert_eq!(committed["max"], 6);

    abort_despite_a_freeze(&client, &authority, &first).await;
    abort_by_itself(&client, &authority, &first, &second).await;
    let third = start_with_a_wrong_value(&client, &authority).await;
    switch_together(&client, &authority, &[first, second, third]).await;
    exclude_a_crashing_instance(&client, &authority, member.channel().await).await;
    member.stop().await;
}

/// A person aborts. An open freeze window does not prevent it.
async fn abort_despite_a_freeze(client: &Client, authority: &str, first: &Live<Value>) {
    propose(authority, "second", 7).await;
    start(client, "second", vec![]).await;
    uses(first, 7).await;
    let state = json!({"from_unix_ms": 1, "until_unix_ms": 4_000_000_000_000_u64, "reason": "x"});
    let freeze = json!({"edits": [{"set_freeze": {"name": "week", "state": state}}]});
    accepted(authority, "/v1/changes", freeze).await;
    assert!(client.rollout_resume("second").await.is_err());
    assert!(client.rollout_finish("second").await.is_err());
    client.rollout_abort("second").await.unwrap();
    assert_eq!(uses(first, 6).await, None);
    let open = json!({"edits": [{"remove_freeze": "week"}], "break_glass": true, "reason": "test"});
    accepted(authority, "/v1/changes", open).await;
}

/// A value that the first instance rejects reaches no second one, and a commit below a rollout ends it.
async fn abort_by_itself(
    client: &Client,
    authority: &str,
    first: &Live<Value>,
    second: &Live<Value>,
) {
    let swaps = second.swaps();
    propose(authority, "wrong", 60).await;
    start(client, "wrong", vec![]).await;
    status(client, "wrong", "aborted", "rejected").await;
    propose(authority, "late", 8).await;
    start(client, "late", vec![]).await;
    uses(first, 8).await;
    assert_eq!(second.swaps(), swaps);
    accepted(authority, "/v1/changes", json!({"edits": [maximum(9)]})).await;
    status(client, "late", "aborted", "overtaken").await;
    uses(first, 9).await;
    uses(second, 9).await;
}

/// A program that rejects the new value at its start uses the committed one, and ends the rollout.
async fn start_with_a_wrong_value(client: &Client, authority: &str) -> Live<Value> {
    propose(authority, "wrong-start", 70).await;
    start_at(client, "web-9", "wrong-start", vec![]).await;
    let late = follow(client, "web-9").await;
    assert_eq!(late.get()["max"], 9);
    status(client, "wrong-start", "aborted", "rejected").await;
    late
}

async fn switch_together(client: &Client, authority: &str, instances: &[Live<Value>]) {
    propose(authority, "switch", 10).await;
    let request = StartRolloutRequest {
        change: "switch".into(),
        plan_name: "switch".into(),
        plan: Some(RolloutPlan { bake_seconds: Some(0), ..RolloutPlan::default() }),
    };
    client.rollout_start(request).await.unwrap();
    for live in instances {
        uses(live, 10).await;
    }
    status(client, "switch", "completed", "").await;
}

/// Three workers of one instance are no crash. Processes that end as soon as they have the new value are.
async fn exclude_a_crashing_instance(client: &Client, authority: &str, channel: Channel) {
    propose(authority, "crash", 3).await;
    start(client, "crash", vec![]).await;
    let start_process = async |process: u32| {
        let mut request = tonic::Request::new(WatchConfigRequest {
            application: "shop".into(),
            document: "limits".into(),
            ..WatchConfigRequest::default()
        });
        let metadata = request.metadata_mut();
        metadata.insert("meridian-instance", "web-1".parse().unwrap());
        metadata.insert("meridian-process", process.into());
        let mut watches = ConfigServiceClient::new(channel.clone());
        let mut stream = watches.watch(request).await.unwrap().into_inner();
        let response = stream.message().await.unwrap().unwrap();
        let value: Value = serde_json::from_slice(&response.body.unwrap()).unwrap();
        ((value["max"].as_u64().unwrap(), response.rollout.is_some()), stream)
    };
    let workers = [start_process(1).await, start_process(2).await, start_process(3).await];
    assert_eq!(workers.map(|(value, _)| value), [(3, true); 3]);
    // The member may notice the end of a process after the start of the next one, and then allows two more.
    let mut values = vec![];
    for process in 4..20 {
        values.push(start_process(process).await.0);
        if values.last() != Some(&(3, true)) {
            break;
        }
    }
    assert!(values.len() > 3 && values.last() == Some(&(10, false)), "{values:?}");
    status(client, "crash", "aborted", "crashed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_percentage_is_a_number_of_instances_and_a_restated_value_ends_its_rollout() {
    let member = TestMember::start().await;
    let (client, authority) = (client_of(&member).await, member.authority());
    let mut instances = vec![];
    for number in 1..=8 {
        instances.push(follow(&client, &format!("web-{number}")).await);
    }
    let run = async |line: &str| crate::command_line::run(&member, line).await;
    until("all instances have reported", || async {
        (run("instances list shop").await.ok().matches("current").count() == 8).then_some(())
    })
    .await;
    let have_new_value = async |count: usize| {
        let found = || instances.iter().filter(|live| live.get()["max"] == 6).count();
        until(&format!("{count} have it"), || async { (found() == count).then_some(()) }).await;
    };

    propose(&authority, "sale", 6).await;
    run("rollout start sale --step 10%:0s:resume --step 50%:0s:resume").await.ok();
    for (count, others) in [(1, 7), (4, 4)] {
        let paused = status(&client, "sale", "paused", "confirmation").await;
        let counts = paused.instances.unwrap();
        assert_eq!((counts.selected, counts.applied, counts.others), (count, count, others));
        have_new_value(count as usize).await;
        if count == 1 {
            client.rollout_resume("sale").await.unwrap();
        }
    }
    let shown = run("rollout show sale").await;
    assert!(shown.ok().contains("cannot see     a program that hangs"), "{shown:?}");

    let written = run("config set shop/limits /max 5 -o json").await;
    assert!(written.ok().contains("the rollout of sale is aborted"), "{written:?}");
    status(&client, "sale", "aborted", "overtaken").await;
    have_new_value(0).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_start_reads_the_error_rate_of_instances_that_restart_for_the_new_values() {
    let member = TestMember::start().await;
    let (client, authority) = (client_of(&member).await, member.authority());
    let old = follow(&client, "web-1").await;
    (0..500).for_each(|_| client.count_request(false));
    client.send_reports().await.unwrap();

    propose(&authority, "sale", 6).await;
    crate::command_line::run(&member, "rollout start sale --step 100%:3s").await.ok();
    drop(old);
    client.send_reports().await.unwrap();

    let restarted = Client::connect([&authority], Options::default()).await.unwrap();
    let _new = follow(&restarted, "web-1").await;
    let waits_for = until("the errors hold the rollout", || async {
        (0..20).for_each(|_| restarted.count_request(true));
        restarted.send_reports().await.unwrap();
        Some(client.rollout("sale").await.unwrap().waits_for).filter(|it| it.contains("error"))
    })
    .await;
    assert!(waits_for.contains("higher with the new values than before"), "{waits_for}");
    member.stop().await;
}

/// A member with the endpoint `metrics`.
pub async fn with_metrics(address: &str) -> (TestMember, tempfile::TempDir) {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("meridian.toml");
    let endpoint = format!(
        "[[endpoints]]\nname = \"metrics\"\nkind = \"prometheus\"\nurl = \"http://{address}\"\n"
    );
    std::fs::write(&file, endpoint).unwrap();
    let member = TestMember::with(&[("config", file.to_str().unwrap())]).await;
    (member, dir)
}

/// Answers each query with the next result; the last one is repeated.
async fn serve_metrics(results: &'static [&'static str]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        for number in 0..usize::MAX {
            let (mut stream, _) = listener.accept().await.unwrap();
            let mut request = vec![0; 4_096];
            let mut length = 0;
            // The body follows the empty line; it is sent together with the head.
            while !String::from_utf8_lossy(&request[..length]).contains("query=") {
                let read = stream.read(&mut request[length..]).await.unwrap();
                if read == 0 {
                    break;
                }
                length += read;
            }
            let result = results[number.min(results.len() - 1)];
            let body = format!(
                r#"{{"status":"success","data":{{"resultType":"vector","result":[{result}]}}}}"#
            );
            let answer = format!(
                "HTTP/1.1 200 OK\r\nContent-Length: {}\r\nConnection: close\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    address
}

#[tokio::test(flavor = "multi_thread")]
async fn an_analysis_without_an_answer_is_no_success_and_a_failed_one_aborts() {
    let results = &[
        "",
        r#"{"metric":{},"value":[1,"NaN"]}"#,
        "",
        r#"{"metric":{},"value":[1,"-Inf"]}"#,
        r#"{"metric":{},"value":[1,"0.5"]}"#,
    ];
    waits_and_aborts(results, "errors (0.5 at 20").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_infinite_share_of_errors_aborts() {
    let results = &["", "", "", "", r#"{"metric":{},"value":[1,"+Inf"]}"#];
    waits_and_aborts(results, "errors (inf at 20").await;
}

async fn waits_and_aborts(results: &'static [&'static str], expected: &str) {
    let address = serve_metrics(results).await;
    let (member, _dir) = with_metrics(&address).await;
    let client = client_of(&member).await;
    let first = follow(&client, "web-1").await;
    propose(&member.authority(), "sale", 6).await;
    let analysis = RolloutAnalysis {
        name: "errors".into(),
        endpoint: "metrics".into(),
        query: "up".into(),
        condition: "result[0] < 0.01".into(),
        interval_seconds: 1,
        failure_limit: 0,
    };
    let unknown = RolloutAnalysis { endpoint: "missing".into(), ..analysis.clone() };
    let request = StartRolloutRequest {
        change: "sale".into(),
        plan_name: "canary".into(),
        plan: Some(RolloutPlan { analyses: vec![unknown], ..RolloutPlan::default() }),
    };
    let error = client.rollout_start(request).await.unwrap_err();
    assert!(error.to_string().contains("no endpoint"), "{error}");
    start(&client, "sale", vec![analysis]).await;
    uses(&first, 6).await;
    until("the rollout waits for an answer", || async {
        let rollout = client.rollout("sale").await.unwrap();
        assert_ne!(rollout.reason, "confirmation");
        rollout.waits_for.contains("no answer").then_some(())
    })
    .await;
    let why = status(&client, "sale", "aborted", "analysis").await.explanation;
    assert!(why.contains(expected) && why.contains("`result[0] < 0.01`"), "{why}");
    uses(&first, 5).await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_alert_of_an_abort_ends_with_the_next_attempt_or_with_its_change() {
    let member = TestMember::start().await;
    let (client, authority) = (client_of(&member).await, member.authority());
    let _first = follow(&client, "web-1").await;
    let fires_for = async |expected: &[&str]| {
        until(&format!("alerts for {expected:?}"), || async {
            let listed = send_request(&authority, "GET /v1/alerts", &[], "").await.json();
            let alerts = listed["alerts"].as_array().cloned().unwrap_or_default();
            let firing = alerts.iter().filter(|alert| alert["state"] != "resolved");
            firing.map(|alert| &alert["labels"]["change"]).eq(expected).then_some(())
        })
        .await;
    };
    for change in ["first", "second"] {
        propose(&authority, change, 60).await;
        start(&client, change, vec![]).await;
        status(&client, change, "aborted", "rejected").await;
        fires_for(&[change]).await;
    }
    crate::command_line::run(&member, "change withdraw second").await.ok();
    fires_for(&[]).await;
    member.stop().await;
}
