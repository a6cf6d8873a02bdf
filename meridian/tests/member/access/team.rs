//! A team works with the built-in roles: editors write and apply, approvers approve, and nobody does both for one change.

use super::configuration::{run, run_all};
use super::{SecuredMember, user, with};

/// Adds a user with some roles, and returns their session.
pub async fn join(secured: &SecuredMember, name: &str, assignments: &[&str]) -> String {
    secured.auth().await.user_add(with(&secured.root, user(name))).await.unwrap();
    for assignment in assignments {
        run_all(secured, &[&format!("access bind add {name} {assignment}")]).await;
    }
    secured.log_in(name).await
}

/// Runs commands, each with the session of its user and a part of its output. The first word is `ok` or `no`.
pub async fn expect(secured: &SecuredMember, steps: &[(&str, &str, &str)]) {
    for (session, line, expected) in steps {
        let (succeeded, output) = run(secured, session, line).await;
        let (result, text) = expected.split_once(' ').unwrap_or((expected, ""));
        assert_eq!(succeeded, result == "ok", "{line}: {output}");
        assert!(output.contains(text), "{line}: {output}");
    }
}

pub(super) async fn start() -> SecuredMember {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let furnish = [
        "env create prod",
        "env create dev",
        "app create shop",
        "config set shop/limits /max 1 --env prod",
        "config set shop/limits /max 1 --env dev",
        "env change prod --approvals 1",
    ];
    run_all(&secured, &furnish).await;
    secured
}

#[tokio::test(flavor = "multi_thread")]
async fn an_editor_applies_and_restores_what_an_approver_approved() {
    let secured = start().await;
    let editor = &*join(&secured, "ed", &["meridian:editor"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let reader = &*join(&secured, "re", &["meridian:reader"]).await;
    // Both roles together do not replace the second person.
    let both = &*join(&secured, "bo", &["meridian:editor", "meridian:approver"]).await;
    let steps = [
        (editor, "config set shop/limits /max 2 --env prod", "no approval"),
        (editor, "config set shop/limits /max 2 --env prod --propose=one -m more", "ok"),
        (editor, "change apply one", "no approval"),
        (editor, "change approve one", "no permission denied"),
        (reader, "change apply one", "no permission denied"),
        (approver, "change approve one", "ok"),
        (approver, "change apply one", "no permission denied"),
        (editor, "change apply one", "ok"),
        (reader, "config get shop/limits --env prod", "ok max: 2"),
        (editor, "change revert one", "no approval"),
        (editor, "change revert one --propose=two", "ok"),
        (editor, "change apply two", "no approval"),
        (both, "change approve two", "ok"),
        (editor, "change apply two", "ok"),
        (reader, "config get shop/limits --env prod", "ok max: 1"),
        (both, "config set shop/limits /max 3 --env prod --propose=three", "ok"),
        (both, "change approve three", "no author"),
        (both, "change apply three", "no approval"),
        // Nobody has to approve changes of `dev`.
        (editor, "config set shop/limits /max 7 --env dev --propose=four", "ok"),
        (editor, "change apply four", "ok"),
        (editor, "change revert four", "ok"),
        (reader, "change revert four", "no permission denied"),
        (reader, "config get shop/limits --env dev", "ok max: 1"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_may_write_may_apply_unless_this_is_denied() {
    let secured = start().await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let alice = &*secured.log_in("alice").await;
    let root = &*secured.root;
    let steps = [
        (root, "access grant add r read,propose --config --path environment/prod/shop", "ok"),
        (alice, "config set shop/limits /max 2 --env prod --propose=one", "ok"),
        (approver, "change approve one", "ok"),
        (alice, "change apply one", "no permission denied"),
        (root, "access grant add r write --config --path environment/prod/shop", "ok"),
        (root, "access grant add r apply --config --path environment/prod/shop --deny", "ok"),
        (alice, "change apply one", "no permission denied"),
        (root, "access grant remove r 3", "ok"),
        (alice, "change apply one", "ok"),
        // Removing a whole layer needs `delete`.
        (alice, "config unset shop/limits --env prod --propose=two", "ok"),
        (approver, "change approve two", "ok"),
        (alice, "change apply two", "no permission denied"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn undoing_a_change_does_not_show_what_the_editor_may_not_read() {
    let secured = start().await;
    let furnish = [
        "app create vault",
        "config set vault/keys /key canary --env dev",
        "config set shop/page /key ${ref:vault/keys#/key} --env dev",
    ];
    run_all(&secured, &furnish).await;
    let unset = "config unset shop/page /key --env dev -o json";
    let (_, output) = run(&secured, &secured.root, unset).await;
    let answer: serde_json::Value = serde_json::from_str(&output).unwrap();
    let change = answer["id"].as_str().unwrap();
    let scoped = "meridian:editor --config --path environment/dev/shop";
    let editor = &*join(&secured, "ed", &[scoped]).await;
    let undo = format!("change revert {change}");
    let propose = format!("{undo} --propose=one");
    let steps = [
        (editor, "config set shop/page /title hello --env dev", "ok"),
        (editor, &undo, "no permission denied"),
        (editor, &propose, "no permission denied"),
        (&*secured.root, &undo, "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_policy_shows_the_length_of_passwords_that_is_enforced() {
    let secured = SecuredMember::start().await;
    let root = &*secured.root;
    let short = |name: &str| {
        let mut request = user(name);
        request.password = "x".into();
        with(root, request)
    };
    expect(&secured, &[(root, "access policy show", "ok any, in development mode")]).await;
    secured.auth().await.user_add(short("one")).await.unwrap();
    expect(&secured, &[(root, "access policy set --password-chars-min 12", "ok")]).await;
    let (_, shown) = run(&secured, root, "access policy show").await;
    assert!(shown.contains("at least 12") && !shown.contains("development"), "{shown}");
    secured.auth().await.user_add(short("two")).await.unwrap_err();
    secured.member.stop().await;
}
