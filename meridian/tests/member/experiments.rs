//! Experiments: from the events of programs to decisions that change a flag.

use std::time::Duration;

use meridian_client::experiment::{
    ExperimentDefinition, ExperimentMetric, TrackEventsRequest, TrackedEvent,
};
use meridian_client::flags::Context;
use meridian_client::{Client, Options};
use serde_json::{Value, json};

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::command_line;
use crate::rest::send_request;
use crate::test_member::TestMember;

const FLAGS: &str = r#"{"flags": {"basket": {
    "variants": {"on": true, "off": false}, "default": "off", "off": "off",
    "rules": [{"name": "test", "enabled": false, "split": [["off", 50], ["on", 50]]}]
}}}"#;

async fn json_of(secured: &SecuredMember, line: &str) -> Value {
    let (succeeded, output) = run(secured, &secured.root, line).await;
    assert!(succeeded, "{line}: {output}");
    serde_json::from_str(&output).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn an_experiment_runs_from_its_creation_to_the_decision() {
    let secured = SecuredMember::start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("flags.json");
    std::fs::write(&file, FLAGS).unwrap();
    let set = format!("config set checkout/flags --file {}", file.display());
    let create = "experiment create checkout/basket --env prod --rule test --control off --metric purchase \
                  --metric revenue=sum(purchase)";
    run_all(
        &secured,
        &[
            "env create prod",
            "env create dev",
            "app create checkout",
            &set,
            create,
            "access role put shop",
            "access grant add shop evaluate --config --path environment/prod/checkout",
        ],
    )
    .await;
    let issued = json_of(&secured, "access token issue shop-1 --role shop --ttl 1d -o json").await;
    let token = issued["secret"].as_str().unwrap().to_owned();
    let track = async |token: &str, event: Value| {
        let path = "POST /flags/checkout/prod/ofrep/v1/track";
        let header = format!("X-API-Key: {token}");
        let authority = secured.member.authority();
        send_request(&authority, path, &[&header], &event.to_string()).await
    };
    let purchase = |id: &str| json!({"id": id, "name": "purchase", "context": {"targetingKey": "ann"}, "details": {"value": 20}});

    let draft = track(&token, purchase("1")).await;
    assert_eq!((draft.status, &draft.json()["unassigned"]), (202, &json!(1)));
    run_all(&secured, &["experiment start checkout/basket"]).await;
    let (succeeded, output) =
        run(&secured, &secured.root, "experiment start checkout/basket").await;
    assert!(!succeeded && output.contains("is running"), "{output}");

    // The same user and the same order count once.
    let exposure = json!({"flag": "basket", "context": {"targetingKey": "ann"}});
    let events = json!({"events": [exposure, exposure, purchase("1"), purchase("1")]});
    let counted = track(&token, events).await;
    assert_eq!(counted.status, 202, "{}", counted.body);
    assert_eq!(counted.json()["counted"], json!(2), "{}", counted.body);
    assert_eq!(counted.json()["duplicate"], json!(2), "{}", counted.body);
    let numbered = json!({"sender": "job", "number": 1, "events": [purchase("")]});
    for outcome in ["counted", "duplicate"] {
        assert_eq!(track(&token, numbered.clone()).await.json()[outcome], json!(1));
    }
    assert_eq!(track("invalid", purchase("2")).await.status, 401);
    assert_eq!(track(&token, json!({"context": {}})).await.status, 400);
    let text = json!({"events": [{"name": "purchase", "details": {"value": "20"}}]});
    let wrong = track(&token, text).await;
    let expected = (400, true);
    let found = (wrong.status, wrong.body.contains("expected f64"));
    assert_eq!(found, expected, "{}", wrong.body);

    let status = "experiment status checkout/basket -o json";
    let users = |shown: &Value| {
        let users = shown["report"]["users"].as_object().unwrap().values();
        users.map(|users| users.as_f64().unwrap()).sum::<f64>()
    };
    assert!(users(&json_of(&secured, status).await) >= 1.0, "the answer follows the commit");
    let (may_read, output) = run(&secured, &token, status).await;
    assert!(!may_read && output.contains("permission denied"), "{output}");

    let picture = folder.path().join("report.svg");
    let draw = format!("experiment status checkout/basket --svg {}", picture.display());
    run_all(&secured, &[&draw, "experiment decide checkout/basket on"]).await;
    assert!(std::fs::read_to_string(&picture).unwrap().starts_with("<svg"));
    let finished = track(&token, purchase("3")).await;
    assert_eq!(finished.json()["finished"], json!(1), "{}", finished.body);
    for (environment, expected) in [("prod", "true"), ("dev", "false")] {
        let evaluate =
            format!("flag evaluate checkout basket --env {environment} --targeting-key ben");
        let (_, value) = run(&secured, &secured.root, &evaluate).await;
        assert_eq!(value.trim(), expected, "{environment}");
    }
    let all = json_of(&secured, "experiment list checkout -o json").await;
    assert_eq!(all["experiments"][0]["decision"], json!("on"));
    run_all(&secured, &["experiment remove checkout/basket"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn events_leave_the_rest_of_a_quota_to_other_writes() {
    for quota in ["--keys 100", "--bytes 60000"] {
        let (member, client) = start().await;
        command_line::run(&member, &format!("tenant quota default {quota}")).await.ok();

        let mut refusal = String::new();
        for user in 0..300 {
            if let Err(error) = client.track_events(exposure_of(user)).await {
                refusal = error.to_string();
                break;
            }
        }
        assert!(refusal.contains("is almost used up"), "{quota}: {refusal}");
        command_line::run(&member, "kv put key value").await.ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn events_do_not_grow_the_history() {
    let (member, client) = start().await;
    let history = async |client: &Client| {
        let (tenant, bytes) = client.tenant_with_history("default").await.unwrap();
        (tenant.revision, bytes)
    };
    let (revision, bytes) = history(&client).await;
    for user in 0..150 {
        assert_eq!(client.track_events(exposure_of(user)).await.unwrap().counted, 1);
    }

    let member = member.restart().await;
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    assert_eq!(client.track_events(exposure_of(7)).await.unwrap().duplicate, 1);
    // Background jobs write a little, too.
    let after = history(&client).await;
    assert!(after.0 < revision + 10 && after.1 < bytes + 10_000, "{after:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_event_is_reported_and_the_rest_of_its_batch_counts() {
    let (member, client) = start().await;
    let faults = [
        r#""details":{"value":"19.99"}"#,
        r#""details":{"value":2e12}"#,
        r#""details":{"value":1e999}"#,
        r#""context":{"name":"\ud83d"}"#,
        r#""timestamp":-1"#,
    ];
    for (user, fault) in faults.iter().enumerate() {
        let exposure = json!({"flag": "basket", "context": {"targetingKey": user.to_string()}});
        let body = format!(r#"{{"events":[{{"name":"error",{fault}}},{exposure}]}}"#);
        let path = "POST /flags/checkout/prod/ofrep/v1/track";
        let answer = send_request(&member.authority(), path, &[], &body).await.json();
        assert!(answer["counted"] == 1 && answer["invalid"] == 1, "{fault}: {answer}");
        assert!(answer["errorDetails"].is_string(), "{answer}");
    }

    let (events, user) = (client.events("checkout", "prod"), Context::new("ann"));
    events.track("error", &user, f64::NAN);
    events.exposure("basket", &user);
    events.flush().await;
    let (_, report) = client.experiment("checkout/basket").await.unwrap();
    let users: f64 = report.units.iter().map(|of| of.units).sum();
    assert_eq!((users, events.dropped()), (6.0, 1));
    assert!(report.warnings.concat().contains("(6 so far)"), "{report:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_names_metrics_without_data_and_changed_values() {
    let (member, client) = start().await;
    let run = async |line: &str| command_line::run(&member, line).await.ok().to_owned();
    run("experiment stop checkout/basket").await;
    run("experiment create checkout/next --flag basket --env prod --rule test --control off \
         --metric revenue=sum(purchase,spnt) --guardrail p95=quantile(lod,0.95)")
    .await;
    run("experiment start checkout/next").await;
    let events = (0..400).flat_map(|user| exposure_of(user).events).collect();
    client.track_events(TrackEventsRequest { events, ..exposure_of(0) }).await.unwrap();
    run("config set checkout/flags /flags/basket/variants/on false --env prod").await;

    let running = run("experiment status checkout/next").await;
    run("experiment stop checkout/next").await;
    let stopped = run("experiment status checkout/next").await;
    for warning in [
        "guardrail p95 cannot judge off, on",
        "guardrail p95 stops only variants with lower values",
        "metric revenue has no or too few events",
        "metric revenue is not adjusted",
        "value of a variant differs",
    ] {
        assert!(running.contains(warning) && stopped.contains(warning), "{running}{stopped}");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_protected_environment_ships_a_winner_with_seven_commands_and_two_approvals() {
    let secured = SecuredMember::start().await;
    let in_use = [
        "env create prod",
        "app create shop",
        "flag create shop/x",
        "flag rollout shop/x 80 --env prod",
        "env change prod --approvals 1",
    ];
    run_all(&secured, &in_use).await;
    let editor = &*join(&secured, "ed", &["meridian:editor"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;

    let start = "experiment start shop/x --env prod --split off=50,on=50 --before rollout \
                 --control off --metric purchase --guardrail errors=sum(error):decrease";
    let steps = [
        (editor, &*format!("{start} --propose=trial"), "change trial is waiting"),
        (approver, "change approve trial --yes", "may serve off to all users of the rule"),
        (editor, "change apply trial", "revision"),
        (editor, "experiment status shop/x", "shop/x: running"),
        (editor, "experiment decide shop/x on --propose=ship", "change ship is waiting"),
        (approver, "change approve ship --yes", "decided for on"),
        (editor, "change apply ship", "revision"),
    ];
    let refused = [
        (editor, start, "no propose it (--propose)"),
        (editor, &*format!("{start} --break-glass -m now"), "no permission denied"),
    ];
    expect(&secured, &refused).await;
    for (session, line, expected) in steps {
        if let Some(change) = line.strip_prefix("change apply ") {
            let staged = format!("rollout start {change} --step 10%:1m");
            expect(&secured, &[(editor, &staged, "no also changes an experiment")]).await;
        }
        let (succeeded, output) = run(&secured, session, line).await;
        assert!(succeeded && output.contains(expected), "{line}: {output}");
        assert!(!output.contains("cannot stop") && !output.contains("spoils"), "{line}: {output}");
    }

    let shipped = [
        (editor, "experiment list -o simple", "ok shop/x, decided: on"),
        (editor, "flag explain shop/x --env prod --targeting-key ann", "ok true (variant on)"),
    ];
    expect(&secured, &shipped).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_of_a_child_environment_reports_events_with_its_own_permissions() {
    let secured = SecuredMember::start().await;
    let in_use = [
        "env create prod",
        "env create prod-eu --parent prod",
        "app create shop",
        "flag create shop/x",
        "experiment start shop/x --env prod --split off=1,on=1 --control off --metric purchase",
        "access role put eu",
        "access grant add eu evaluate --config --path environment/prod-eu/shop",
    ];
    run_all(&secured, &in_use).await;
    let issued = json_of(&secured, "access token issue eu-1 --role eu --ttl 1d -o json").await;
    let header = format!("X-API-Key: {}", issued["secret"].as_str().unwrap());

    let path = "POST /flags/shop/prod-eu/ofrep/v1/track";
    let exposure = json!({"flag": "x", "context": {"targetingKey": "ann"}}).to_string();
    let answer = send_request(&secured.member.authority(), path, &[&header], &exposure).await;
    assert_eq!(answer.json()["counted"], json!(1), "{}", answer.body);

    let root = &*secured.root;
    let steps = [
        (
            root,
            "flag rule shop/x all --serve on --before experiment --env prod --dry-run",
            "ok an earlier rule takes all its users",
        ),
        (root, "flag rule shop/x no-us --attribute country=US --serve off --env prod-eu", "ok"),
        (root, "flag rule shop/x experiment --split off=1,on=9 --env prod-eu", "ok"),
        (root, "experiment stop shop/x", "ok these environments: prod-eu"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_guardrail_that_nobody_has_approved_is_reported_with_a_command_that_works() {
    let (member, client) = start().await;
    let run = async |line: &str| command_line::run(&member, line).await;
    let status = async || run("experiment status checkout/basket").await.ok().to_owned();
    run("freeze set sale --env prod --for 1h -m sale").await.ok();
    assert!(!status().await.contains("cannot stop"));
    run("env change prod --approvals 1").await.ok();
    assert!(status().await.contains("Guardrails cannot stop"));

    let flags = client.config("checkout").environment("prod").flags();
    let flags = flags.or_default().await.unwrap();
    let events = client.events("checkout", "prod");
    for number in 0..600 {
        let user = Context::new(&format!("user-{number}"));
        events.exposure("basket", &user);
        if flags.boolean("basket", &user, false) || number % 10 == 0 {
            events.track("error", &user, 1.0);
        }
    }
    events.flush().await;
    let advice = status().await;
    assert!(advice.contains("on violates the guardrail error"), "{advice}");

    let command = "experiment decide checkout/basket off";
    assert!(advice.contains(command), "{advice}");
    run(&format!("{command} --break-glass -m harm")).await.ok();
    assert!(!status().await.contains("does not serve"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_decision_warns_until_the_rule_serves_it() {
    let (member, _) = start().await;
    let run = async |line: &str| command_line::run(&member, line).await;
    let decided = run("experiment decide checkout/basket off --keep-rule").await;
    assert!(decided.err.contains("does not serve the chosen variant"), "{}", decided.err);

    for (rule, warns) in
        [("--serve on", true), ("--split off=100,on=0", false), ("--serve off", false)]
    {
        run(&format!("flag rule checkout/basket test --env prod {rule}")).await.ok();
        let status = run("experiment status checkout/basket").await;
        assert_eq!(status.ok().contains("does not serve"), warns, "{rule}");
    }

    run("flag rule checkout/basket test --env prod --split off=50,on=50").await.ok();
    let next = "checkout/next --flag basket --env prod --rule test --control off --metric purchase";
    run(&format!("experiment create {next}")).await.ok();
    run("experiment start checkout/next").await.ok();
    assert!(!run("experiment status checkout/basket").await.ok().contains("does not serve"));
    member.stop().await;
}

fn exposure_of(user: u32) -> TrackEventsRequest {
    let exposure = TrackedEvent {
        flag: "basket".into(),
        targeting_key: format!("user-{user}"),
        ..TrackedEvent::default()
    };
    TrackEventsRequest {
        application: "checkout".into(),
        environment: "prod".into(),
        events: vec![exposure],
        ..TrackEventsRequest::default()
    }
}

/// A member with a running experiment that has a guardrail.
async fn start() -> (TestMember, Client) {
    let member = TestMember::start().await;
    let authority = member.authority();
    let document = serde_json::from_str::<Value>(FLAGS).unwrap();
    let layer = json!({"application": "checkout", "document": "flags", "place": "defaults"});
    let edits = json!({"edits": [
        {"set_environment": {"name": "prod", "state": {}}},
        {"set_application": {"name": "checkout", "state": {}}},
        {"set_content": {"layer": layer, "document": document}},
    ]});
    let headers = ["Content-Type: application/json"];
    let set = send_request(&authority, "POST /v1/changes", &headers, &edits.to_string()).await;
    assert_eq!(set.status, 200, "{}", set.body);
    let client = Client::connect([authority], Options::default()).await.unwrap();
    let errors = ExperimentMetric {
        name: "error".into(),
        decrease: true,
        guardrail: true,
        ..ExperimentMetric::default()
    };
    let definition = ExperimentDefinition {
        environment: "prod".into(),
        flag: "basket".into(),
        rule: "test".into(),
        control: "off".into(),
        metrics: vec![errors],
        ..ExperimentDefinition::default()
    };
    client.experiment_create("checkout/basket", definition).await.unwrap();
    client.experiment_start("checkout/basket").await.unwrap();
    (member, client)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_counts_once_even_after_a_restart() {
    let (member, client) = start().await;
    let events = (0..300).map(|user| TrackedEvent {
        flag: "basket".into(),
        targeting_key: format!("user-{user}"),
        ..TrackedEvent::default()
    });
    let batch = |number| TrackEventsRequest {
        application: "checkout".into(),
        environment: "prod".into(),
        events: events.clone().collect(),
        sender: 7,
        number,
    };
    let counted = client.track_events(batch(1)).await.unwrap();
    assert_eq!(counted.counted, 300);
    let other = TrackedEvent {
        flag: "basket".into(),
        targeting_key: "other".into(),
        ..TrackedEvent::default()
    };
    let without_number = TrackEventsRequest { events: vec![other], sender: 0, ..batch(0) };
    let counted = client.track_events(without_number).await.unwrap();
    assert_eq!(counted.counted, 1);

    let member = member.restart().await;
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    // The same request, and the same users in another one.
    for number in [1, 2] {
        assert_eq!(client.track_events(batch(number)).await.unwrap().duplicate, 300);
    }
    let (_, report) = client.experiment("checkout/basket").await.unwrap();
    let users: f64 = report.units.iter().map(|of| of.units).sum();
    assert_eq!((users, report.mismatch), (301.0, false));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_violated_guardrail_serves_the_control() {
    let (member, client) = start().await;
    let flags = client.config("checkout").environment("prod").flags();
    let flags = flags.or_default().await.unwrap();
    // A program without definitions serves its default, so its users do not take part.
    let empty = client.config("unknown").flags().or_default().await.unwrap();
    let blind = client.events("checkout", "prod").with_flags(&empty);
    blind.exposure("basket", &Context::new("early"));
    blind.flush().await;

    let events = client.events("checkout", "prod").with_flags(&flags);
    let users = (0..11_000).map(|user| Context::new(&format!("user-{user}")));
    let users: Vec<Context> = users.collect();
    // More than two batches, which are on their way at the same time.
    for user in &users {
        events.exposure("basket", user);
    }
    events.flush().await;
    let (_, report) = client.experiment("checkout/basket").await.unwrap();
    let counted: f64 = report.units.iter().map(|of| of.units).sum();
    assert_eq!((counted, events.dropped()), (11_000.0, 0));

    // The leader first sees harmless results. After that, only events change the tenant.
    tokio::time::sleep(Duration::from_secs(3)).await;
    for user in &users[..1_000] {
        if flags.boolean("basket", user, false) {
            events.track("error", user, 1.0);
        }
    }
    events.flush().await;
    assert_eq!(events.dropped(), 0);
    let stopped = async {
        loop {
            let (experiment, _) = client.experiment("checkout/basket").await.unwrap();
            if experiment.phase == "stopped" {
                return experiment;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let stopped = tokio::time::timeout(Duration::from_secs(30), stopped).await;
    let stopped = stopped.expect("the guardrail does not stop the experiment");
    assert_eq!(stopped.violated_metric, "error");
    assert_eq!(stopped.violating_variant, "on");
    // The program gets the change through its stream, maybe after the response above.
    let served = async {
        while users[..100].iter().any(|user| flags.boolean("basket", user, false)) {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    let served = tokio::time::timeout(Duration::from_secs(30), served).await;
    served.expect("the program still has the split");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_has_up_to_10_000_events() {
    let (member, client) = start().await;
    let exposure = |user: u32| TrackedEvent {
        flag: "basket".into(),
        targeting_key: format!("user-{user}"),
        ..TrackedEvent::default()
    };
    let request = |count: u32| TrackEventsRequest {
        application: "checkout".into(),
        environment: "prod".into(),
        events: (0..count).map(exposure).collect(),
        sender: 0,
        number: 0,
    };
    assert_eq!(client.track_events(request(10_000)).await.unwrap().counted, 10_000);
    let refusal = client.track_events(request(10_001)).await.unwrap_err();
    assert!(refusal.to_string().contains("at most 10000 events"), "{refusal}");
    member.stop().await;
}
