//! Segments with stored keys: the command line, and all ways to evaluate flags.

use std::time::Duration;

use futures::future::join_all;
use meridian_client::config::api;
use meridian_client::flags::{Context, Flags};
use meridian_client::{Client, Options};
use meridian_data_plane::service::gateway;
use meridian_proto::flagd::evaluation_v2::ResolveBooleanRequest;
use meridian_proto::flagd::evaluation_v2::service_client::ServiceClient;
use meridian_proto::flagd::sync::FetchAllFlagsRequest;
use meridian_proto::flagd::sync::flag_sync_service_client::FlagSyncServiceClient;
use prost::Message as _;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tonic::Request;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::flags::start;
use crate::rest::send_request;

/// The keys are divided among several chunks.
const USERS: usize = 5_000;

async fn client(secured: &SecuredMember) -> Client {
    let options = Options { token: Some(secured.root.clone()), ..Options::default() };
    let endpoint = secured.member.authority();
    Client::connect([endpoint], options).await.unwrap()
}

async fn command(secured: &SecuredMember, line: &str) -> String {
    let (succeeded, output) = run(secured, &secured.root, line).await;
    assert!(succeeded, "{line}: {output}");
    output
}

/// Evaluates the flag over all protocols in which the server evaluates.
async fn evaluate(secured: &SecuredMember, token: &str, user: &str) -> [bool; 4] {
    let authority = secured.member.authority();
    let bearer = format!("Authorization: Bearer {token}");
    let context = json!({"targetingKey": user});
    let ofrep = "POST /flags/checkout/prod/ofrep/v1/evaluate/flags/new-basket";
    let body = json!({"context": context}).to_string();
    let ofrep = send_request(&authority, ofrep, &[&bearer], &body).await.json();

    let connect = "POST /flags/checkout/prod/flagd.evaluation.v2.Service/ResolveBoolean";
    let body = json!({"flagKey": "new-basket", "context": context}).to_string();
    let headers = [&*bearer, "Content-Type: application/json"];
    let connect = send_request(&authority, connect, &headers, &body).await.json();

    let message = "flagd.evaluation.v2.ResolveBooleanRequest";
    let message = meridian_proto::descriptors().get_message_by_name(message);
    let message = gateway::json::read(&message.unwrap(), body.as_bytes()).unwrap();
    let mut request = Request::new(ResolveBooleanRequest::decode(message).unwrap());
    let metadata = request.metadata_mut();
    metadata.insert("flagd-selector", "checkout/prod".parse().unwrap());
    let bearer = format!("Bearer {token}");
    metadata.insert("authorization", bearer.parse().unwrap());
    let mut flagd = ServiceClient::new(secured.member.channel().await);
    let flagd = flagd.resolve_boolean(request).await.unwrap().into_inner();

    let line = format!("flag evaluate checkout new-basket --env prod --targeting-key {user}");
    let line = command(secured, &line).await;
    let is_on = |value: &Value| value.as_bool().unwrap_or_else(|| panic!("{value}"));
    [
        is_on(&ofrep["value"]),
        // Messages without presence omit `false`.
        connect["value"] == json!(true),
        flagd.value.unwrap(),
        line == "true\n",
    ]
}

/// Waits until a program that evaluates flags itself has this value.
async fn wait_for(flags: &Flags, user: &str, expected: bool) {
    let flags = flags.with_context(Context::new(user));
    let changed = async {
        while flags.boolean("new-basket", !expected) != expected {
            flags.live().changed().await;
        }
    };
    let changed = tokio::time::timeout(Duration::from_secs(60), changed).await;
    changed.unwrap_or_else(|_| panic!("{user} does not get {expected}"));
}

#[tokio::test(flavor = "multi_thread")]
async fn stored_keys_decide_in_every_protocol_and_after_a_restart() {
    let (mut secured, token) = start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("keys.txt");
    let users = (0..USERS).map(|user| format!("user-{user}\r\n"));
    std::fs::write(&file, users.collect::<String>()).unwrap();

    let import = format!("flag segment import checkout vips --env prod --file {}", file.display());
    let imported = command(&secured, &import).await;
    assert!(imported.contains("5000 stored keys, 5000 added"), "{imported}");
    let again = command(&secured, &import).await;
    assert!(again.contains("nothing changed"), "{again}");
    let rule = "flag rule checkout new-basket vips --env prod --segment vips --serve on -o json";
    let rule = command(&secured, rule).await;
    assert!(rule.contains("clients of flagd"), "{rule}");
    let changed: Value = serde_json::from_str(rule.lines().next().unwrap()).unwrap();
    assert_eq!(evaluate(&secured, &token, "user-4999").await, [true; 4]);
    assert_eq!(evaluate(&secured, &token, "user-5000").await, [false; 4]);

    let cache = folder.path().join("cache");
    let program = client(&secured).await;
    let flags = program.flags("checkout").environment("prod").cache(&cache);
    let flags = flags.await.unwrap();
    wait_for(&flags, "user-4999", true).await;
    wait_for(&flags, "user-5000", false).await;

    run_all(
        &secured,
        &[
            "flag segment add checkout vips user-5000 ann --env prod",
            "flag segment remove checkout vips user-4999 --env prod",
        ],
    )
    .await;
    assert_eq!(evaluate(&secured, &token, "user-4999").await, [false; 4]);
    assert_eq!(evaluate(&secured, &token, "user-5000").await, [true; 4]);
    wait_for(&flags, "user-4999", false).await;
    wait_for(&flags, "user-5000", true).await;
    let past = format!(
        "flag evaluate checkout new-basket --env prod --targeting-key user-4999 --at {}",
        changed["revision"]
    );
    assert_eq!(command(&secured, &past).await, "true\n");
    let check = "flag segment check checkout vips ann user-4999 --env prod";
    let checked = command(&secured, check).await;
    assert_eq!(checked, "ann is in the segment vips\nuser-4999 is not in the segment vips\n");

    // A program that starts while no member is reachable has the keys of its cache.
    flags.live().kept().await;
    drop((flags, program));
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = silent.local_addr().unwrap().to_string();
    let offline = Client::lazy([endpoint], Options::default()).unwrap();
    let offline = offline.config("checkout").environment("prod").cache(&cache);
    let offline = offline.flags().patience(Duration::from_millis(100)).await;
    let offline = Flags::new(offline.unwrap(), Context::default());
    wait_for(&offline, "user-5000", true).await;
    wait_for(&offline, "user-4999", false).await;

    secured.member = secured.member.restart().await;
    assert_eq!(evaluate(&secured, &token, "user-4999").await, [false; 4]);
    assert_eq!(evaluate(&secured, &token, "user-5000").await, [true; 4]);

    // flagd has no way to search hashes, so that its clients get only the other flags.
    let mut request = Request::new(FetchAllFlagsRequest::default());
    let metadata = request.metadata_mut();
    metadata.insert("flagd-selector", "checkout/prod".parse().unwrap());
    let bearer = format!("Bearer {token}");
    metadata.insert("authorization", bearer.parse().unwrap());
    let mut sync = FlagSyncServiceClient::new(secured.member.channel().await);
    let all = sync.fetch_all_flags(request).await.unwrap().into_inner();
    let all: Value = serde_json::from_str(&all.flag_configuration).unwrap();
    assert!(all["flags"].as_object().unwrap().keys().eq(["colour"]), "{all}");
}

#[tokio::test(flavor = "multi_thread")]
async fn plans_say_how_many_keys_remain_and_which_flags_flagd_loses() {
    let (secured, _) = start().await;
    let setup = [
        "env create trial",
        "flag segment add checkout/vips ann bob cat dan --env prod",
        "flag segment add checkout/vips tester --env trial",
        "flag segment add checkout/vips eve --env trial --propose=one",
        "change apply one",
        "flag rule checkout/new-basket vips --env prod --segment vips --serve on --propose=rule",
        "flag segment add checkout/vips fay --env prod --propose=late",
        "flag segment remove checkout/vips ann --env prod",
    ];
    run_all(&secured, &setup).await;

    for (line, expected) in [
        ("change promote one --to prod --propose=all", "replaces all stored keys"),
        ("change plan all", "stored keys 3 → 2"),
        ("change rebase late", "2 added and 0 removed"),
        ("change plan rule", "their default for all users of checkout/new-basket"),
    ] {
        let shown = command(&secured, line).await;
        assert!(shown.contains(expected), "{line}: {shown}");
    }
    assert!(!command(&secured, "change plan late").await.contains("flagd"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_approval_is_for_exactly_the_planned_keys() {
    let (secured, token) = start().await;
    run_all(&secured, &["flag segment add checkout vips ann bob cat"]).await;
    let propose = "flag segment add checkout vips dan eve ann --propose=more";
    command(&secured, propose).await;
    let plan = command(&secured, "change plan more").await;
    let expected = "checkout at defaults: segment vips has 5 stored keys, 2 added and 0 removed";
    assert!(plan.contains(expected), "{plan}");
    let shown = "flag segment show checkout vips -o json";
    let shown: Value = serde_json::from_str(&command(&secured, shown).await).unwrap();
    assert_eq!(shown["segments"][0]["stored"], json!(3));
    let dry_run = "flag segment remove checkout vips ann zoe --dry-run";
    let dry_run = command(&secured, dry_run).await;
    assert_eq!(dry_run, "segment vips: 2 stored keys, 0 added, 1 removed\n");

    // Every application has a segment of all applications.
    run_all(&secured, &["flag segment add * staff ann bob", "flag segment remove * staff bob"])
        .await;
    let staff = "flag segment check checkout staff ann bob --env prod";
    assert_eq!(
        command(&secured, staff).await,
        "ann is in the segment staff\nbob is not in the segment staff\n"
    );
    for (line, expected) in [
        ("flag segment add * staff eve --env prod", "in their defaults"),
        ("flag segment show *", "needs the name of one application"),
    ] {
        let (succeeded, output) = run(&secured, &secured.root, line).await;
        assert!(!succeeded && output.contains(expected), "{line}: {output}");
    }

    // The permission to evaluate flags does not include storing or reading keys.
    let denied = run(&secured, &token, "flag segment check checkout vips ann").await;
    assert!(!denied.0 && denied.1.contains("permission denied"), "{denied:?}");
    let client = client(&secured).await;
    let keys = client.segment_keys("checkout", "defaults");
    let stored: String = shown["segments"][0]["keys"].as_str().unwrap().into();
    let missing = stored.replace("3 keys", "4 keys").parse().unwrap();
    let switch = api::ConfigEdit { edit: Some(keys.switch("vips", &missing)) };
    let change = api::ChangeSet { edits: vec![switch], ..api::ChangeSet::default() };
    let change = api::CommitChangeRequest { change: Some(change) };
    let rejected = client.change_commit(change).await.unwrap_err();
    assert!(rejected.message().contains("there are 3 keys"), "{rejected}");
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_that_several_people_add_are_all_kept() {
    let (secured, _) = start().await;
    let commands: Vec<String> =
        (0..6).map(|n| format!("flag segment add checkout vips user-{n}")).collect();
    join_all(commands.iter().map(|line| command(&secured, line))).await;
    let check = "flag segment check checkout vips user-0 user-1 user-2 user-3 user-4 user-5";
    let found = command(&secured, check).await;
    assert_eq!(found.matches(" is in ").count(), 6, "{found}");
}
