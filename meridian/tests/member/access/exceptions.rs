//! An exception needs its permission in each protected environment that it reaches.

use super::SecuredMember;
use super::configuration::{run, run_all};
use super::team::{expect, join};

/// `staging` has the protected child `prod`, which has the child `prod-eu`.
async fn start() -> SecuredMember {
    let secured = SecuredMember::with(&[("encryption", "true")]).await;
    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "first").unwrap();
    let furnish = [
        "env create staging",
        "env create prod --parent staging",
        "env create prod-eu --parent prod",
        "app create shop",
        "config set shop/limits /max 1",
        "config set shop/limits /own 1 --env prod",
        &format!("secret put shop/own --env prod --file {}", password.path().display()),
        &format!("secret put shop/rotated --env staging --file {}", password.path().display()),
        "rotation set shop/rotated --env staging --every 30d",
        "flag create shop/pay --rollout 100",
        "flag create shop/new --rollout 100",
        "env change prod --approvals 1",
    ];
    run_all(&secured, &furnish).await;
    secured
}

fn role(name: &str, place: &str) -> String {
    format!("meridian:{name}/shop --config --path {place}")
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_on_a_parent_or_the_defaults_do_not_change_a_protected_environment() {
    let secured = start().await;
    let (staging, prod) = ("environment/staging", "environment/prod");
    let ed = &*join(&secured, "ed", &[&role("editor", staging)]).await;
    let oc =
        &*join(&secured, "oc", &[&role("on-call", staging), &role("on-call", "defaults")]).await;
    let st = &*join(&secured, "st", &[&role("flag-stopper", staging)]).await;
    let both = &*join(&secured, "both", &[&role("on-call", staging), &role("on-call", prod)]).await;
    let op = &*join(&secured, "op", &["meridian:operator"]).await;
    let otto = &*join(&secured, "otto", &["meridian:approver"]).await;

    let refused = "no for environment \"prod\", where you do not have";
    let emergency = "config set shop/limits /max 3 --env staging --break-glass -m test";
    let steps = [
        (ed, "secret put shop/key --env staging --file Cargo.toml", refused),
        (oc, "rotation run shop/rotated --env staging", refused),
        (oc, emergency, refused),
        (oc, "config set shop/limits /max 3 --break-glass -m test", refused),
        (st, "flag off shop/pay --env staging --break-glass -m test", refused),
        // These do not reach `prod`.
        (ed, "secret put shop/own --env staging --file Cargo.toml", "ok"),
        (oc, "config set shop/limits /own 3 --env staging --break-glass -m test", "ok"),
        (op, "rotation run shop/rotated --env staging", "ok"),
    ];
    expect(&secured, &steps).await;

    // Both steps that the refusal names work.
    let (_, refusal) = run(&secured, oc, emergency).await;
    assert!(refusal.contains("--propose"), "{refusal}");
    let question = refusal.split_once("`meridian ").unwrap().1.split('`').next().unwrap();
    let (_, holders) = run(&secured, oc, question).await;
    assert!(holders.contains("both") && !holders.contains("user:oc"), "{question}: {holders}");
    let steps = [
        (both, emergency, "ok prod"),
        (ed, "secret put shop/key --env staging --file Cargo.toml --propose=key", "ok"),
        (otto, "change approve key", "ok"),
        (ed, "change apply key", "ok"),
        (&secured.root, "secret get shop/key --env prod-eu", "ok [package]"),
    ];
    expect(&secured, &steps).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn roles_on_a_protected_environment_also_work_for_children_without_own_approvals() {
    let secured = start().await;
    let root = &*secured.root;
    let st = &*join(&secured, "st", &[&role("flag-stopper", "environment/prod")]).await;
    let oc = &*join(&secured, "oc", &[&role("on-call", "environment/prod")]).await;
    let everywhere = &*join(&secured, "all", &["meridian:flag-stopper"]).await;
    let steps = [
        (st, "flag off shop/pay --env prod --break-glass -m test", "ok prod, prod-eu"),
        (oc, "secret rotate shop/own --env prod", "ok prod, prod-eu"),
        (root, "access policy set --child-environments false", "ok"),
        (st, "flag off shop/new --env prod --break-glass -m test", "ok"),
        (root, "flag evaluate shop/new --env prod-eu --targeting-key a", "ok false"),
        (oc, "config set shop/limits /max 2 --env prod --break-glass -m test", "ok"),
        (root, "env change prod-eu --approvals 2", "ok"),
        (oc, "config set shop/limits /max 3 --env prod --break-glass -m test", "no \"prod-eu\""),
        (everywhere, "flag off shop/pay --everywhere --break-glass -m test", "ok"),
    ];
    expect(&secured, &steps).await;
}
