//! Feature flags as OpenFeature clients and the command line use them.

use std::path::Path;

use futures::future::join_all;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufStream};
use tokio::net::TcpStream;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::rest::{HttpResponse, send_request};

const DEFINITIONS: &str = r#"{
  "flags": {
    "new-basket": {
      "variants": {"on": true, "off": false}, "default": "off", "off": "off",
      "rules": [{"name": "staff", "if": {"attribute": "team", "equals": "qa"}, "serve": "on"}]
    },
    "colour": {"variants": {"red": "red", "blue": "blue"}, "default": "red"}
  }
}"#;

const PATH: &str = "POST /flags/checkout/prod/ofrep/v1/evaluate/flags";

/// Requests an evaluation for a user of a team.
async fn evaluate(
    secured: &SecuredMember,
    token: &str,
    flag: &str,
    team: &str,
    tag: &str,
) -> HttpResponse {
    let context = json!({"context": {"targetingKey": "ann", "team": team}});
    let headers = [format!("X-API-Key: {token}"), format!("If-None-Match: {tag}")];
    let headers = headers.each_ref().map(String::as_str);
    let request = format!("{PATH}{flag}");
    let authority = secured.member.authority();
    send_request(&authority, &request, &headers, &context.to_string()).await
}

/// A member with flags, and the token of a program that may only evaluate them.
pub async fn start() -> (SecuredMember, String) {
    start_with(&[]).await
}

/// Starts such a member with these flags.
pub async fn start_with(flags: &[(&'static str, &str)]) -> (SecuredMember, String) {
    let secured = SecuredMember::with(flags).await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("flags.json");
    std::fs::write(&file, DEFINITIONS).unwrap();
    let set = format!("config set checkout/flags --file {}", file.display());
    run_all(
        &secured,
        &[
            "env create prod",
            "app create checkout",
            &set,
            "access role put shop",
            "access grant add shop evaluate --config --path environment/prod/checkout",
        ],
    )
    .await;
    let issue = "access token issue shop-1 --role shop --ttl 1d -o json";
    let (succeeded, output) = run(&secured, &secured.root, issue).await;
    assert!(succeeded, "{output}");
    let issued: Value = serde_json::from_str(&output).unwrap();
    let token = issued["secret"].as_str().unwrap().to_owned();
    (secured, token)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_evaluates_flags_that_it_may_not_read() {
    let (secured, token) = start().await;
    let staff = evaluate(&secured, &token, "/new-basket", "qa", "").await;
    assert_eq!(staff.status, 200, "{}", staff.body);
    assert_eq!(
        staff.json(),
        json!({"key": "new-basket", "value": true, "variant": "on", "reason": "TARGETING_MATCH"})
    );
    let other = evaluate(&secured, &token, "/new-basket", "sales", "").await;
    assert_eq!(other.json()["value"], json!(false));

    let missing = evaluate(&secured, &token, "/missing", "qa", "").await;
    assert_eq!(missing.status, 404);
    assert_eq!(missing.json()["errorCode"], json!("FLAG_NOT_FOUND"));
    let stranger = evaluate(&secured, "invalid", "/new-basket", "qa", "").await;
    assert_eq!(stranger.status, 401, "{}", stranger.body);
    a_rejected_request_keeps_its_connection(&secured, &token).await;

    let (may_read, output) = run(&secured, &token, "config get checkout/flags --env prod").await;
    assert!(!may_read && output.contains("permission denied"), "{output}");

    // The steps of an evaluation reveal the definitions.
    let explain = async |token: &str| {
        let request = "POST /flags/checkout/prod/explain/new-basket";
        let context = r#"{"context": {"targetingKey": "ann", "team": "qa"}}"#;
        let header = format!("X-API-Key: {token}");
        send_request(&secured.member.authority(), request, &[&header], context).await
    };
    assert_eq!(explain(&token).await.status, 403);
    let explained = explain(&secured.root).await;
    assert_eq!(explained.status, 200, "{}", explained.body);
    let explained = explained.json();
    let step = &explained["steps"][0];
    assert_eq!(explained["variant"], "on");
    assert_eq!((&step["subject"], &step["decision"]), (&json!("rule `staff`"), &json!("decides")));
    a_flag_is_tested_with_several_users_and_a_change(&secured).await;
}

async fn a_flag_is_tested_with_several_users_and_a_change(secured: &SecuredMember) {
    let layer = json!({"application": "checkout", "document": "flags"});
    let path = "/flags/new-basket/default";
    let body = json!({
        "contexts": [{"targetingKey": "ann", "team": "qa"}, {"targetingKey": "bob"}],
        "edits": [{"set_path": {"layer": layer, "path": path, "value": "on"}}],
    });
    let request = "POST /flags/checkout/prod/test/new-basket";
    let header = format!("X-API-Key: {}", secured.root);
    let authority = secured.member.authority();
    let tested = send_request(&authority, request, &[&header], &body.to_string()).await;
    assert_eq!(tested.status, 200, "{}", tested.body);
    let tested = tested.json();
    let variants = |results: &Value| [0, 1].map(|user| results[user]["variant"].clone());
    assert_eq!(variants(&tested["now"]), ["on", "off"]);
    assert_eq!(variants(&tested["then"]), ["on", "on"]);
    // The change was not made.
    let other = evaluate(secured, &secured.root, "/new-basket", "sales", "").await;
    assert_eq!(other.json()["variant"], "off");
}

/// Many clients send the body after the head, and the next request on the same connection.
async fn a_rejected_request_keeps_its_connection(secured: &SecuredMember, token: &str) {
    let stream = TcpStream::connect(secured.member.authority());
    let mut stream = BufStream::new(stream.await.unwrap());
    for (token, status) in [("invalid", "HTTP/1.1 401"), (token, "HTTP/1.1 200")] {
        let head = format!(
            "{PATH}/colour HTTP/1.1\r\nHost: test\r\nX-API-Key: {token}\r\nExpect: 100-continue\r\n\
             Content-Length: 2\r\n\r\n"
        );
        stream.write_all(head.as_bytes()).await.unwrap();
        stream.flush().await.unwrap();
        let mut proceed = [0; "HTTP/1.1 100 Continue\r\n\r\n".len()];
        stream.read_exact(&mut proceed).await.unwrap();
        assert!(proceed.starts_with(b"HTTP/1.1 100"), "{proceed:?}");
        stream.write_all(b"{}").await.unwrap();
        stream.flush().await.unwrap();
        let mut answer = String::new();
        while !answer.ends_with("\r\n\r\n") {
            assert_ne!(stream.read_line(&mut answer).await.unwrap(), 0, "{answer}");
        }
        assert!(answer.starts_with(status), "{answer}");
        let length = answer.split_once("content-length: ").unwrap().1;
        let length: usize = length.split_once("\r\n").unwrap().0.parse().unwrap();
        stream.read_exact(&mut vec![0; length]).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn all_flags_have_a_tag_that_changes_with_the_context_and_the_definitions() {
    let (secured, token) = start().await;
    let first = evaluate(&secured, &token, "", "qa", "").await;
    assert_eq!(first.status, 200, "{}", first.body);
    assert_eq!(first.json()["flags"].as_array().unwrap().len(), 2);
    let stream = &first.json()["eventStreams"][0];
    assert_eq!(stream["type"], json!("sse"));
    let tag = first.headers["etag"].clone();
    assert_eq!(evaluate(&secured, &token, "", "qa", &tag).await.status, 304);
    let other = evaluate(&secured, &token, "", "sales", &tag).await;
    assert_eq!(other.status, 200, "another context");

    let switch = "flag off checkout new-basket --everywhere --wait 60s";
    let (succeeded, output) = run(&secured, &secured.root, switch).await;
    assert!(succeeded && output.contains("in use by all"), "{output}");
    let disabled = evaluate(&secured, &token, "", "qa", &tag).await;
    assert_eq!(disabled.status, 200, "the definitions changed");
    let one = evaluate(&secured, &token, "/new-basket", "qa", "").await;
    // The provider for Go ignores the value of a disabled flag.
    assert_eq!(one.json()["reason"], json!("STATIC"));
    assert_eq!(one.json()["value"], json!(false));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_explains_and_exports_flags() {
    let (secured, _) = start().await;
    let root = secured.root.clone();
    let explain =
        "flag explain checkout new-basket --env prod --targeting-key ann --attribute team=qa";
    let (succeeded, output) = run(&secured, &root, explain).await;
    assert!(succeeded && output.contains("staff"), "{output}");
    let (succeeded, exported) = run(&secured, &root, "flag export checkout --env prod").await;
    let exported: Value = serde_json::from_str(&exported).unwrap();
    assert!(succeeded);
    assert_eq!(exported["flags"]["colour"]["defaultVariant"], json!("red"));
    let (succeeded, output) = run(&secured, &root, "flag off checkout typo").await;
    assert!(!succeeded && output.contains("there is no flag"), "{output}");
    let invalid = r#"config set checkout/flags /flags/colour/default "green""#;
    let (succeeded, output) = run(&secured, &root, invalid).await;
    assert!(!succeeded && output.contains("/flags/colour/default"), "{output}");
    assert!(output.contains("there is no variant `green`"), "{output}");
}

/// Evaluates a flag for many users.
async fn evaluate_for_users(secured: &SecuredMember, token: &str, flag: &str, users: u32) {
    let key = format!("X-API-Key: {token}");
    for user in 0..users {
        let context = json!({"context": {"targetingKey": format!("user-{user}")}});
        let request = format!("{PATH}/{flag}");
        let authority = secured.member.authority();
        let answer = send_request(&authority, &request, &[&key], &context.to_string()).await;
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_are_created_rolled_out_counted_and_removed() {
    let (secured, token) = start().await;
    let command = |line: &'static str| {
        let secured = &secured;
        async move {
            let (succeeded, output) = run(secured, &secured.root, line).await;
            assert!(succeeded, "{line}: {output}");
            output
        }
    };
    evaluate_for_users(&secured, &token, "new-basket", 40).await;
    let usage = command("flag usage checkout new-basket --env prod -o json").await;
    let usage: Value = serde_json::from_str(&usage).unwrap();
    assert_eq!(usage["flags"][0]["variants"], json!({"off": 40}));
    let plan = command("flag rollout checkout new-basket 100 --dry-run").await;
    let expected = "checkout environment prod: 40 of 40 recently seen users (100.0 %) would get another variant of flag \
                    new-basket";
    assert!(plan.contains(expected), "{plan}");

    command("flag create checkout search --owner search").await;
    command("flag rule checkout search staff --serve on --attribute team=qa").await;
    let changed =
        command("flag set checkout search --assign ann=on --require new-basket=on,off -o json")
            .await;
    let changed: Value = serde_json::from_str(&changed).unwrap();
    let ann = "flag evaluate checkout search --targeting-key ann";
    assert_eq!(command(ann).await, "true\n");
    command("flag off checkout search").await;
    assert_eq!(command(ann).await, "false\n");
    let past = format!("{ann} --at {}", changed["revision"]);
    assert_eq!(run(&secured, &secured.root, &past).await, (true, "true\n".to_owned()));

    let (succeeded, output) = run(&secured, &secured.root, "flag remove checkout new-basket").await;
    assert!(!succeeded && output.contains("depend on"), "{output}");
    command("flag off checkout search --env prod").await;
    command("flag remove checkout search").await;
    let left = command("flag list checkout --env prod -o json").await;
    assert!(!left.contains("search"), "{left}");
    flags_of_one_environment_are_found(&secured).await;
    rules_of_several_people_are_not_lost(&secured).await;

    command("app create billing").await;
    assert_eq!(command("flag list billing -o json").await, "{\"flags\":[]}\n");
    let empty = command("flag list billing").await;
    assert!(empty.contains("`meridian flag create billing NAME`"), "{empty}");
}

/// A flag that only one environment has is removed like others, and commands for other layers say where it is.
async fn flags_of_one_environment_are_found(secured: &SecuredMember) {
    run_all(secured, &["flag create checkout trial --env prod"]).await;
    let (succeeded, output) = run(secured, &secured.root, "flag rollout checkout trial 5").await;
    assert!(!succeeded && output.contains("in defaults, only in environment/prod"), "{output}");
    run_all(secured, &["flag off checkout trial --everywhere", "flag remove checkout trial"]).await;
    let (succeeded, output) = run(secured, &secured.root, "flag remove checkout trial").await;
    assert!(!succeeded && output.contains("there is no flag"), "{output}");
}

/// Of rules that are added at the same time, each is kept or rejected.
async fn rules_of_several_people_are_not_lost(secured: &SecuredMember) {
    run_all(secured, &["flag create checkout shared"]).await;
    let add = |n| format!("flag rule checkout shared rule-{n} --attribute team={n} --serve on");
    let commands: Vec<String> = (0..8).map(add).collect();
    let runs = commands.iter().map(|command| run(secured, &secured.root, command));
    let results = join_all(runs).await;
    let added = results.iter().filter(|(succeeded, _)| *succeeded).count();
    let (_, content) = run(secured, &secured.root, "config layer checkout/flags").await;
    assert_eq!(content.matches("rule-").count(), added, "{content}");
    for (succeeded, output) in results {
        assert!(succeeded || output.contains("was modified"), "{output}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn flags_of_other_systems_are_imported() {
    let (secured, _) = start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("growthbook.json");
    let features = json!({"features": {
        "my-test": {"rules": [{"variations": [0, 1]}]},
        "bandit": {"rules": [{"contextualVariations": [0, 1]}]},
    }});
    std::fs::write(&file, features.to_string()).unwrap();
    let import = format!("flag import checkout {}", file.display());
    let (succeeded, output) = run(&secured, &secured.root, &import).await;
    assert!(succeeded, "{output}");
    assert!(output.contains("left out: flag `bandit`: contextual bandits"), "{output}");
    for (user, expected) in [("1", "1\n"), ("2", "0\n")] {
        let evaluate = format!("flag evaluate checkout my-test --targeting-key {user}");
        let found = run(&secured, &secured.root, &evaluate).await;
        assert_eq!(found, (true, expected.to_owned()));
    }
    let again = run(&secured, &secured.root, &import).await;
    assert!(again.0 && again.1.contains("nothing changed"), "{again:?}");
    large_definitions_are_divided_among_layers(&secured, &file).await;
}

/// Definitions of flagd that need two layers if they are divided.
async fn large_definitions_are_divided_among_layers(secured: &SecuredMember, file: &Path) {
    let flag =
        json!({"state": "ENABLED", "variants": {"a": "x".repeat(60_000)}, "defaultVariant": "a"});
    let flags = (0..6).map(|n| (format!("text-{n}"), flag.clone()));
    let flags: serde_json::Map<_, _> = flags.collect();
    std::fs::write(file, json!({"flags": flags}).to_string()).unwrap();
    let import = format!("flag import checkout {}", file.display());
    let divided = format!("{import} --divide");
    let (succeeded, output) = run(secured, &secured.root, &format!("{import} --dry-run")).await;
    assert!(succeeded, "{output}");
    let (succeeded, output) = run(secured, &secured.root, &divided).await;
    assert!(
        !succeeded && output.contains("nothing was imported") && output.contains("at least 1 more"),
        "{output}"
    );
    run_all(secured, &["app change checkout --profile texts"]).await;
    let (succeeded, output) = run(secured, &secured.root, &divided).await;
    assert!(succeeded && output.contains("2 changes"), "{output}");
    let last = "flag evaluate checkout text-5";
    let (succeeded, output) = run(secured, &secured.root, last).await;
    assert!(succeeded && output.len() > 60_000, "{output}");
    let again = run(secured, &secured.root, &divided).await;
    assert!(again.0 && again.1.contains("nothing changed"), "{again:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_released_rust_client_gets_the_flags_that_it_can_evaluate_and_all_kill_switches() {
    use meridian_proto::api::v1::WatchConfigRequest;
    use meridian_proto::api::v1::config_service_client::ConfigServiceClient;

    use crate::access::{with, within_timeout};

    let (secured, _) = start().await;
    let recent = r#"config set checkout/flags /flags/colour/rules [{"name":"a","serve":"blue","if":{"attribute":"g","some":{"equals":"a"}}}]"#;
    run_all(&secured, &[recent]).await;
    let (application, document) = ("checkout".into(), "flags".into());
    let watch = WatchConfigRequest { application, document, ..WatchConfigRequest::default() };
    let mut request = with(&secured.root, watch);
    request.metadata_mut().insert("meridian-masks", "flags".parse().unwrap());
    let mut client = ConfigServiceClient::new(secured.member.channel().await);
    let mut stream = client.watch(request).await.unwrap().into_inner();
    let mut next = async || {
        let message = within_timeout(stream.message()).await.unwrap().unwrap();
        assert_eq!(message.masked_sha256, message.sha256, "its reports show no drift");
        serde_json::from_slice::<Value>(&message.body.unwrap()).unwrap()["flags"].take()
    };
    let first = next().await;
    assert!(first["colour"].is_null() && first["new-basket"]["rules"].is_array(), "{first}");

    let options = meridian_client::Options {
        token: Some(secured.root.as_str().into()),
        ..Default::default()
    };
    let current =
        meridian_client::Client::connect([secured.member.authority()], options).await.unwrap();
    let flags = current.flags("checkout").await.unwrap();
    assert_eq!(flags.string("colour", "none"), "red");

    run_all(&secured, &["flag off checkout colour --everywhere -m incident"]).await;
    let then = next().await;
    assert!(then["colour"]["killed"] == true && then["colour"]["rules"].is_null(), "{then}");
}
