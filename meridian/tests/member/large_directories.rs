//! Directories that are too large for one change. A low limit for requests keeps them small.

use std::path::Path;

use meridian_client::config::api;
use meridian_client::{Client, Options};
use meridian_proto::api::v1::change_service_client::ChangeServiceClient;
use serde_json::{Map, Value, json};
use tempfile::TempDir;

use crate::access::configuration::run_all;
use crate::access::{SecuredMember, with};
use crate::command_line::run;
use crate::test_member::TestMember;

const SMALL_REQUESTS: &[(&str, &str)] = &[("max-request-bytes", "8000")];

fn write(folder: &Path, stem: &str, content: &Value) {
    let file = folder.join(format!("{stem}.json"));
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, content.to_string()).unwrap();
}

/// Applications of four objects. They refer to two later ones, which refer to one another.
fn company(applications: usize, padding: usize) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let add = |stem: &str, content| write(folder.path(), stem, &content);
    add("environments", json!({"prod": {"approvals": 1}, "eu": {"parent": "prod"}}));
    add("schemas/limits", json!({"required": ["url"], "properties": {"max": {"maximum": 9}}}));
    add("documents/platform/urls/defaults", json!({"db": "${ref:zone/names#/db}", "port": 1}));
    add("documents/zone/names/defaults", json!({"db": "db", "port": "${ref:platform/urls#/port}"}));

    let mut names: Map<_, _> =
        ["platform", "zone"].map(|it| (it.into(), json!({}))).into_iter().collect();
    let mut bindings = vec![];
    for name in (0..applications).map(|number| format!("app-{number:04}")) {
        add(&format!("documents/{name}/limits/environment/prod"), json!({"max": 2}));
        let defaults =
            json!({"url": "${ref:platform/urls#/db}"}).to_string() + &" ".repeat(padding);
        std::fs::write(
            folder.path().join(format!("documents/{name}/limits/defaults.json")),
            defaults,
        )
        .unwrap();
        bindings.push(
            json!({"document": format!("{name}/limits"), "layer": "defaults", "schema": "limits"}),
        );
        names.insert(name, json!({}));
    }
    add("applications", names.into());
    add("bindings", bindings.into());
    folder
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_continue_after_a_failure_and_protect_environments_last() {
    let member = TestMember::with(SMALL_REQUESTS).await;
    let folder = company(30, 1_000);
    let (path, last) = (folder.path().display(), "documents/app-0029/limits/environment/prod");

    // Each proposal is one step, and is not reported as the whole.
    let proposed = run(&member, &format!("apply -f {path} --propose=first")).await;
    assert!(proposed.err.contains("edits are proposed"), "{proposed:?}");
    run(&member, "change withdraw first").await.ok();

    run(&member, "tenant quota default --keys 150").await.ok();
    let stopped = run(&member, &format!("apply -f {path}")).await;
    for text in ["not atomic", "meridian: applied", "stopped after"] {
        assert!(stopped.err.contains(text), "{stopped:?}");
    }
    run(&member, "tenant quota default --keys 0").await.ok();
    run(&member, &format!("apply -f {path}")).await.ok();
    assert_eq!(run(&member, &format!("plan -f {path}")).await.ok().trim(), "no differences");

    // A small difference is one change, and needs the approval.
    write(folder.path(), last, &json!({"max": 3}));
    let refused = run(&member, &format!("apply -f {path}")).await;
    assert!(refused.err.contains("approval") && !refused.err.contains("atomic"), "{refused:?}");

    let export = tempfile::tempdir().unwrap();
    let copy = export.path().display();
    run(&member, &format!("export {copy}")).await.ok();
    run(&member, "tenant create copy").await.ok();
    let applied = run(&member, &format!("--tenant copy apply -f {copy} -o json")).await.json();
    assert!(applied["steps"].as_array().unwrap().len() > 2, "{applied}");
    run(&member, &format!("--tenant copy plan -f {copy} --exit-code")).await.ok();

    // Referrers are removed before what they refer to.
    let rest = tempfile::tempdir().unwrap();
    write(rest.path(), "applications", &json!({"new": {}}));
    let line = format!("apply -f {} --prune --break-glass -m end", rest.path().display());
    let pruned = run(&member, &line).await;
    assert!(pruned.ok().contains(" changes, 128 edits"), "{pruned:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_in_steps_names_each_object_once_and_layers_are_read_in_pages() {
    let member = TestMember::start().await;
    let folder = company(12, 100_000);
    let path = folder.path().display();
    let limited = TestMember::with(SMALL_REQUESTS).await;
    let plan = run(&limited, &format!("plan -f {path} -o json")).await.json();
    assert!(!plan["warnings"].to_string().contains("not checked"));
    assert_eq!(plan["effects"].as_array().unwrap().len(), 14 * 3);
    limited.stop().await;

    run(&member, &format!("apply -f {path}")).await.ok();
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    // The first page ends at its size, and the second before an application that does not exist.
    for (place, count) in [("defaults", 11), ("environment/prod", 12)] {
        let names = (0..30).map(|number| {
            let application = format!("app-{number:04}");
            let layer =
                api::ConfigLayer { application, document: "limits".into(), place: place.into() };
            api::ObjectName { name: Some(api::NamedObject::Layer(layer)) }
        });
        let page = client.change_read_objects(api::ReadObjectsRequest { objects: names.collect() });
        assert_eq!(page.await.unwrap().objects.len(), count);
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn more_edits_than_a_change_holds_are_validated_and_planned() {
    let member = TestMember::start().await;
    let folder = company(2, 0);
    let empty = (0..4_100).map(|number| format!("app-{number:04}"));
    let names = empty.chain(["platform".into(), "zone".into()]).map(|name| (name, json!({})));
    write(folder.path(), "applications", &names.collect::<Map<_, _>>().into());

    let path = folder.path().display();
    for (pointer, is_valid) in [("db", true), ("missing", false)] {
        let content = json!({"url": format!("${{ref:platform/urls#/{pointer}}}")});
        write(folder.path(), "documents/app-4099/last/defaults", &content);
        for command in ["validate", "plan"] {
            let found = run(&member, &format!("{command} -f {path}")).await;
            let text = format!("{found:?}");
            assert!(
                text.contains("4114 of 4114 edits") && text.contains("not atomic"),
                "{}",
                found.err
            );
            assert_eq!(text.contains("code: 0"), is_valid, "{}", found.err);
        }
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_page_ends_before_a_layer_that_the_caller_may_not_read() {
    let secured = SecuredMember::start().await;
    run_all(
        &secured,
        &[
            "app create own",
            "app create other",
            "config set own/limits /max 1",
            "config set other/limits /max 2",
            "access grant add r read --config --path defaults/own",
        ],
    )
    .await;

    let token = secured.log_in("alice").await;
    let mut service = ChangeServiceClient::new(secured.member.channel().await);
    for (applications, expected) in [
        (["own", "other", "own"], Ok(1)),
        (["other", "own", "own"], Err(tonic::Code::PermissionDenied)),
    ] {
        let objects = applications.map(|name| {
            let layer = api::ConfigLayer {
                application: name.into(),
                document: "limits".into(),
                place: "defaults".into(),
            };
            api::ObjectName { name: Some(api::NamedObject::Layer(layer)) }
        });
        let request = with(&token, api::ReadObjectsRequest { objects: objects.into() });
        let page = service.read_objects(request).await.map_err(|status| status.code());
        assert_eq!(page.map(|page| page.into_inner().objects.len()), expected);
    }
    secured.member.stop().await;
}
