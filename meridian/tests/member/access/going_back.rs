//! Rollbacks and labels with the built-in roles, checked at the programs that read the result.

use serde_json::Value;

use super::SecuredMember;
use super::configuration::{run, run_all};
use super::team::{expect, join, start};
use crate::command_line::{self, run_with_input};
use crate::test_member::TestMember;

/// Creates a label, and returns a revision with its state.
async fn label(secured: &SecuredMember, name: &str) -> Value {
    let (_, output) = run(secured, &secured.root, &format!("label set {name} -o json")).await;
    serde_json::from_str::<Value>(&output).unwrap()["revision"].clone()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_needs_only_the_permissions_of_what_it_changes() {
    let secured = start().await;
    run_all(&secured, &["app create merger", "config set merger/plan /step 1 --env dev"]).await;
    let team = &*join(&secured, "tea", &["meridian:editor/shop"]).await;
    let on_call = "meridian:on-call --config --path environment/prod";
    let on_call = &*join(&secured, "onc", &[on_call]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver/shop"]).await;
    let root = &*secured.root;
    label(&secured, "good").await;

    let steps = [
        (team, "config set shop/limits /max 2 --env dev", "ok"),
        (team, "config rollback --to good", "ok"),
        (team, "config set shop/limits /max 3 --env dev", "ok"),
        (root, "config set merger/plan /step 2 --env dev", "ok"),
        (team, "config rollback --to good", "no permission denied"),
        (team, "config rollback --to good --application shpo", "no does not exist"),
        (on_call, "config set shop/limits /max 4 --env prod --break-glass -m x", "ok"),
        (on_call, "config rollback --to good --application shop --break-glass -m x", "no denied"),
        (on_call, "config rollback --to good --env prod", "no approval"),
        (on_call, "config rollback --to good --env prod --break-glass -m x", "ok 4 → 1 in prod"),
        (root, "config get shop/limits --env dev", "ok max: 3"),
        (on_call, "config set shop/limits /max 5 --env prod --break-glass -m x", "ok"),
        (team, "config rollback shop/limits --to good --propose=back", "ok"),
        (approver, "change approve back", "ok"),
        (team, "change apply back", "ok"),
        (root, "config get shop/limits --env prod", "ok max: 1"),
        (root, "config get shop/limits --env dev", "ok max: 1"),
        (root, "config get merger/plan --env dev", "ok step: 2"),
    ];
    expect(&secured, &steps).await;

    let (_, denied) = run(&secured, team, "config rollback --to good").await;
    assert!(!denied.contains("merger"), "{denied}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_rollback_does_not_grow_beyond_the_permissions_of_who_applies_it() {
    let secured = start().await;
    run_all(&secured, &["app create pay"]).await;
    let (root, team) = (&*secured.root, &*join(&secured, "tea", &["meridian:editor/shop"]).await);
    label(&secured, "good").await;
    let steps = [
        (team, "config set shop/limits /max 2 --env dev", "ok"),
        (team, "config rollback --to good --env dev --propose=back", "ok"),
        (root, "config set pay/plan /step 1 --env dev", "ok"),
        (team, "change apply back", "no permission denied"),
        (team, "change withdraw back", "ok"),
    ];
    expect(&secured, &steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn author_and_approver_learn_what_a_rollback_leaves() {
    let secured = start().await;
    let root = &*secured.root;
    let on_call = &*join(&secured, "onc", &["meridian:on-call"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let other = "meridian:editor --config --path environment/prod";
    let other = &*join(&secured, "ot", &[other]).await;
    label(&secured, "good").await;

    let (shared, secret) =
        ("ok because this leaves limits of all applications at defaults", "ok : shop/db;");
    let back = "config rollback --to good --application shop --env prod";
    let steps = [
        (on_call, "config set */limits /bad 1 --break-glass -m x", "ok"),
        (on_call, back, "ok nothing changed, but programs do not get this state"),
        (other, back, "ok shop/limits /bad still differs"),
        (other, back, "ok because this leaves other layers or settings"),
        (root, "secret put shop/db --file Cargo.toml", "ok"),
        (on_call, "config set shop/limits /max 2 --env prod --break-glass -m x", "ok"),
        (on_call, &format!("{back} --dry-run"), secret),
        (on_call, &format!("{back} --propose=back"), shared),
        (approver, "change plan back", shared),
        (approver, "change plan back", secret),
        (approver, "change approve back", "ok"),
        (on_call, "change apply back", shared),
        (root, "config set shop/limits /new 1 --env dev --propose=slow", "ok"),
        (root, "rollout start slow --step 100%:1h", "ok"),
        (root, "config rollback --to good --env dev", "ok the rollout of slow goes on"),
    ];
    expect(&secured, &steps).await;
    assert!(!run(&secured, other, back).await.1.contains("shop/db"));
    assert!(!run(&secured, on_call, back).await.1.contains("rollout"));
}

#[tokio::test(flavor = "multi_thread")]
async fn one_editor_cannot_change_the_pinned_programs_of_a_protected_environment() {
    let secured = start().await;
    let ed = &*join(&secured, "ed", &["meridian:editor"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let on_call = &*join(&secured, "onc", &["meridian:on-call"]).await;
    let bearer = format!("Authorization: Bearer {}\r\n", secured.root);
    let pinned = || secured.member.http_with("GET", "/spring/v1/shop-prod.properties", &bearer);

    let old = label(&secured, "old").await;
    let raise = "config set shop/limits /max 50 --env prod --break-glass -m x";
    expect(&secured, &[(on_call, raise, "ok"), (ed, "label set v1", "ok")]).await;
    let (back, effect) =
        (&*format!("label set v1 {old}"), "ok 50 → 1 in prod, only for programs on label v1");
    let steps = [
        (ed, back, "no approval"),
        (ed, "label delete v1", "no approval"),
        (ed, &format!("{back} --propose=move"), effect),
        (approver, "change plan move", effect),
        (approver, "change approve move", "ok"),
        (on_call, "freeze set quiet --env prod --for 1h", "ok"),
        (ed, "change apply move", "no frozen"),
        (ed, "label set v2", "ok"),
    ];
    expect(&secured, &steps).await;
    assert!(pinned().await.1.contains("max: 50"));

    let steps = [
        (on_call, "freeze delete quiet --break-glass -m x", "ok"),
        (ed, "change apply move", effect),
        (ed, "config history --env prod", effect),
        (ed, "config history shop/limits --env prod", effect),
    ];
    expect(&secured, &steps).await;
    assert!(pinned().await.1.contains("max: 1"));

    let deletion = "label delete v1 --break-glass -m x";
    expect(&secured, &[(on_call, deletion, "ok"), (approver, "change exceptions", "ok prod")])
        .await;
    assert_eq!(pinned().await.0, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn pinned_programs_get_current_secrets_or_an_error() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    let run = async |line: &str| command_line::run(&member, line).await;
    let put = async |name: &str, value: &str| {
        run_with_input(&member, &format!("secret put {name} --env prod"), value).await.ok();
    };
    // Spring's route and the HTTP API must agree.
    let read = async |at: &str| {
        let spring = member.http("GET", &format!("/spring/{at}/shop-prod.properties")).await;
        let path = format!("/v1/config/shop/s?environment=prod&at={at}");
        let (status, body) = member.http("GET", &path).await;
        assert_eq!(spring.0 == 200, status == 200, "{spring:?} {body}");
        assert!(status != 200 || !body.contains("shop/key"), "{body}");
        spring
    };
    let compact = async || {
        let revision = run("kv put k v -o json").await.json()["revision"].clone();
        run(&format!("kv compact {revision}")).await.ok();
    };

    run("env create prod").await.ok();
    run("app create shop").await.ok();
    put("shop/db", "one").await;
    put("shop/key", "k1").await;
    run("config set shop/s /pw ${secret:shop/db} --env prod").await.ok();
    run("config set shop/s /key ${secret:shop/key} --env prod").await.ok();
    let revision = run("label set v1 -o json").await.json()["revision"].to_string();

    put("shop/db", "two").await;
    assert!(read("v1").await.1.contains("pw: two"));
    assert!(read(&revision).await.1.contains("pw: one"));
    compact().await;
    assert!(read("v1").await.1.contains("pw: two"));
    let (status, body) = read(&revision).await;
    assert!(status != 200 && body.contains("its value at that time is unknown"), "{body}");

    run("config unset shop/s /key --env prod").await.ok();
    for deletion in ["", " --permanently --yes"] {
        let deleted = run(&format!("secret delete shop/key --env prod{deletion}")).await;
        assert!(deleted.err.contains("programs on label v1 need the secret"), "{deleted:?}");
        for _ in 0..2 {
            let (status, body) = read("v1").await;
            assert!(status != 200 && body.contains("was deleted or renamed"), "{body}");
            compact().await;
        }
    }

    put("shop/key", "k2").await;
    assert!(read("v1").await.1.contains("key: k2"));
    member.stop().await;
}
