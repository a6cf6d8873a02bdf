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

const SMALL_REQUESTS: &[(&str, &str)] = &[("max-request-bytes", "4000")];

fn write(folder: &Path, stem: &str, content: &Value) {
    let file = folder.join(format!("{stem}.json"));
    std::fs::create_dir_all(file.parent().unwrap()).unwrap();
    std::fs::write(file, content.to_string()).unwrap();
}

/// Writes a document whose file is larger than its values.
fn write_padded(folder: &Path, stem: &str, content: &Value, padding: usize) {
    write(folder, &format!("documents/{stem}"), content);
    let text = content.to_string() + &" ".repeat(padding);
    std::fs::write(folder.join(format!("documents/{stem}.json")), text).unwrap();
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
        let defaults = json!({"url": "${ref:platform/urls#/db}"});
        write_padded(folder.path(), &format!("{name}/limits/defaults"), &defaults, padding);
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
    let folder = company(22, 100_000);
    let path = folder.path().display();
    let plan = run(&member, &format!("plan -f {path} -o json")).await.json();
    assert!(plan["warnings"].to_string().contains("not atomic") && plan["incomplete"].is_null());
    assert_eq!(plan["effects"].as_array().unwrap().len(), 24 * 3);

    let applied = run(&member, &format!("apply -f {path}")).await;
    assert!(applied.ok().contains(" changes") && applied.err.contains("not atomic"));
    let client = Client::connect([member.authority()], Options::default()).await.unwrap();
    // The first page ends at its size, and the second before an application that does not exist.
    for (place, count) in [("defaults", 11), ("environment/prod", 22)] {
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

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_divides_an_application_and_fails_if_it_is_incomplete() {
    let member = TestMember::start().await;
    for is_divisible in [true, false] {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), "applications", &json!({"shop": {}}));
        for number in 0..27 {
            let stem = format!("shop/d{}/region/r{number}", if is_divisible { number } else { 0 });
            write_padded(folder.path(), &stem, &json!({"max": 1}), 250_000);
        }

        let line = format!("plan -f {}", folder.path().display());
        if is_divisible {
            assert!(!run(&member, &line).await.ok().contains("not checked"));
            continue;
        }
        for (option, title) in
            [("-o json", "incomplete\\\":"), ("--format markdown", ": incomplete")]
        {
            let text = format!("{:?}", run(&member, &format!("{line} {option}")).await);
            for expected in [title, "not checked: shop/d0", "code: 1"] {
                assert!(text.contains(expected), "{expected}");
            }
        }
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_keep_the_protection_and_end_references_before_their_values() {
    let member = TestMember::start().await;
    let folder = company(11, 0);
    let (root, path) = (folder.path(), folder.path().display());
    let reference = json!({"port": "${ref:app-0000/old#/port}"});
    write(root, "documents/app-0000/old/defaults", &json!({"port": 1}));
    write(root, "documents/app-0008/pruned/defaults", &reference);
    write(root, "documents/app-0009/edited/defaults", &reference);
    run(&member, &format!("apply -f {path}")).await.ok();

    write(root, "environments", &json!({"prod": {}, "eu": {}}));
    write(root, "documents/app-0000/old/defaults", &json!({"other": 1}));
    std::fs::remove_dir_all(root.join("documents/app-0008/pruned")).unwrap();
    write(root, "documents/app-0009/edited/defaults", &json!({"port": 2}));
    for number in 0..11 {
        let stem = format!("app-{number:04}/limits/defaults");
        write_padded(root, &stem, &json!({"url": "new"}), 200_000);
    }
    run(&member, &format!("plan -f {path} --prune")).await.ok();

    let last = "documents/app-0010/limits/environment/prod";
    let line = format!("apply -f {path} --prune --break-glass -m move");
    write(root, last, &json!({"max": 10}));
    let stopped = run(&member, &line).await;
    assert!(
        stopped.err.contains("meridian: applied") && stopped.err.contains("app-0010"),
        "{stopped:?}"
    );
    let edit = |environment| format!("config set zone/names /more 1 --env {environment}");
    for environment in ["prod", "eu"] {
        assert!(run(&member, &edit(environment)).await.err.contains("approval"));
    }

    write(root, last, &json!({"max": 2}));
    run(&member, &line).await.ok();
    run(&member, &edit("eu")).await.ok();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn proposals_with_a_secret_restore_all_layers_of_a_deleted_application() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let (folder, secret) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    std::fs::write(&secret, "password").unwrap();
    write(folder.path(), "applications", &json!({"shop": {}}));
    for number in 0..9 {
        write_padded(folder.path(), &format!("shop/d{number}/defaults"), &json!({"a": 1}), 250_000);
    }
    let apply = format!("apply -f {}", folder.path().display());
    run(&member, &apply).await.ok();
    run(&member, "app delete shop --yes").await.ok();

    for name in ["first", "second"] {
        let line = format!("{apply} --propose={name} --secret shop/db={}", secret.path().display());
        let proposed = run(&member, &line).await;
        assert_eq!(proposed.err.contains("edits are proposed"), name == "first", "{proposed:?}");
        run(&member, &format!("change apply {name}")).await.ok();
    }
    run(&member, "config get shop/d8").await.ok();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stored_document_is_not_divided_and_a_full_tenant_prunes_without_new_digests() {
    let member = TestMember::with(SMALL_REQUESTS).await;
    let folder = tempfile::tempdir().unwrap();
    let (root, apply) = (folder.path(), format!("apply --prune -f {}", folder.path().display()));
    write(root, "applications", &json!({"shop": {}}));
    write(root, "documents/shop/limits/defaults", &json!({"max": 1}));
    run(&member, &apply).await.ok();

    for number in 0..12 {
        write_padded(root, &format!("shop/limits/region/r{number}"), &json!({"max": 2}), 4_000);
    }
    let refused = run(&member, &apply).await.err;
    assert!(refused.contains("after 0 of") && refused.contains("change together"), "{refused}");

    std::fs::remove_dir_all(root.join("documents")).unwrap();
    write(root, "environments", &json!({}));
    run(&member, "tenant quota default --keys 1").await.ok();
    let pruned = run(&member, &apply).await;
    assert!(pruned.ok().contains("1 edit") && pruned.err.contains("not noted"), "{pruned:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn validate_assumes_stored_keys_and_export_warns_of_schema_versions() {
    let member = TestMember::start().await;
    let folder = tempfile::tempdir().unwrap();
    let (root, path) = (folder.path(), folder.path().display());
    write(root, "applications", &json!({"shop": {}}));
    for version in [1, 2] {
        write(root, "schemas/limits", &json!({"properties": {"max": {"maximum": version}}}));
        let schema = format!("limits/{version}");
        write(root, "bindings", &json!([{"document": "shop/limits", "schema": schema}]));
        run(&member, &format!("apply -f {path}")).await.ok();
        let exported = run(&member, &format!("export {path}")).await;
        assert_eq!(exported.err.contains(&schema), version == 2, "{exported:?}");
    }

    write(root, "bindings", &json!([]));
    let keys = format!("1000 keys, sha256:{}", "a".repeat(64));
    write(root, "documents/shop/flags/defaults", &json!({"segments": {"beta": {"keys": keys}}}));
    run(&member, &format!("validate -f {path}")).await.ok();
    member.stop().await;
}
