//! Roles and environments: children, the secrets of a team, bindings that grant nothing, and the role that only stops features.

use super::configuration::{run, run_all};
use super::persons::propose;
use super::team::{expect, join, start};

const DENIED: &str = "no permission denied";

#[tokio::test(flavor = "multi_thread")]
async fn a_role_for_an_environment_covers_its_children() {
    let secured = start().await;
    let root = &*secured.root;
    let in_prod = |role: &str| format!("meridian:{role} --config --path environment/prod");
    let team = &*join(&secured, "team", &[&in_prod("editor/shop")]).await;
    let approver = &*join(&secured, "ap", &[&in_prod("approver")]).await;
    let barred = &*join(&secured, "barred", &["meridian:reader", "r"]).await;
    let read = |environment: &str| format!("config get shop/limits --env {environment}");
    let steps = [
        (root, "access grant add r read --config --path environment/prod --deny", "ok"),
        (root, "env create eu", "ok"),
        (root, "config set shop/limits /min 1 --env eu", "ok"),
        (team, &read("eu"), DENIED),
        (barred, &read("eu"), "ok"),
        // Permissions that were compiled before follow the new parent.
        (root, "env change eu --parent prod --propose=move", "ok"),
        (approver, "change approve move", DENIED),
    ];
    expect(&secured, &steps).await;
    let anywhere = &*join(&secured, "any", &["meridian:approver"]).await;
    let steps = [
        (anywhere, "change approve move", "ok"),
        (root, "change apply move", "ok"),
        (root, "env create paris --parent eu", "ok"),
        (root, "env create gov --parent prod --approvals 2", "ok"),
        (team, &read("eu"), "ok"),
        (team, &read("paris"), "ok"),
        (team, &read("gov"), DENIED),
        (team, &read("dev"), DENIED),
        (team, "config get other/limits --env eu", DENIED),
        (barred, &read("eu"), DENIED),
        (barred, &read("paris"), DENIED),
        (barred, &read("gov"), DENIED),
        (team, &propose("one").replace("prod", "paris"), "ok"),
        (approver, "change approve one", "ok"),
        (team, "change apply one", "ok"),
        (root, "access policy set --child-environments false", "ok not covered"),
        (team, &read("eu"), DENIED),
        (barred, &read("eu"), "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_parent_gives_nobody_the_secrets_of_an_environment() {
    let secured = start().await;
    let of_dev = "meridian:secret-reader --config --path secret/environment/dev";
    let ed = &*join(&secured, "ed", &["meridian:editor", of_dev]).await;
    run_all(&secured, &["env create staging"]).await;
    let steps = [
        (ed, "env change staging --parent dev", "no reveal"),
        (ed, "env create mine --parent dev", "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_role_of_a_team_for_one_environment_covers_its_secrets() {
    let secured = start().await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "pw1").unwrap();
    run_all(&secured, &["app create bank", "env create eu --parent prod"]).await;
    for (name, environment) in [("shop/db", "prod"), ("shop/db", "dev"), ("bank/db", "prod")] {
        let put = format!("secret put {name} --env {environment} --file {}", file.path().display());
        run_all(&secured, &[&put]).await;
    }
    let pod = "meridian:secret-reader/shop --config --path environment/prod";
    let pod = &*join(&secured, "pod", &[pod]).await;
    let steps = [
        (pod, "secret get shop/db --env prod", "ok pw1"),
        (pod, "secret get shop/db --env eu", "ok pw1"),
        (pod, "secret get shop/db --env dev", DENIED),
        (pod, "secret get bank/db --env prod", DENIED),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_binding_that_grants_nothing_is_refused() {
    let secured = start().await;
    run_all(&secured, &["access grant add r read --path payments"]).await;
    for (binding, expected) in [
        ("meridian:secret-reader --config --path environment/prod", "no secret/environment/prod"),
        ("meridian:editor/shop --config --path environment/prod/bank", "no role show"),
        ("meridian:flag-editor --path environment/prod", "no need --config"),
        ("meridian:flag-editor --config --path environment/prod/shop/limits", "no role show"),
        ("meridian:auditor --config --path environment/prod", "no role show"),
        ("meridian:cluster-admin --path payments", "no role show"),
        ("r --path orders", "no role show"),
        ("r --path payments/cards", "ok"),
        ("meridian:secret-reader --config --path secret/environment/prod", "ok"),
        ("meridian:flag-stopper/shop --config --path environment/prod", "ok"),
    ] {
        let bind = format!("access bind add nobody {binding}");
        let token = format!("access token issue ci --ttl 1h --role {binding}");
        expect(&secured, &[(&secured.root, &bind, expected), (&secured.root, &token, expected)])
            .await;
    }
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_flag_stopper_switches_flags_off_and_does_nothing_else() {
    let secured = start().await;
    let root = &*secured.root;
    let on_call = &*join(&secured, "oc", &["meridian:on-call"]).await;
    for (flag, application) in [("pay", "shop"), ("shared", "shop"), ("pay", "bank")] {
        run(&secured, root, &format!("app create {application}")).await;
        let create = format!("flag create {application} {flag} --break-glass -m new");
        let on = format!("flag on {application} {flag} --env prod --break-glass -m new");
        expect(&secured, &[(on_call, &create, "ok"), (on_call, &on, "ok")]).await;
    }
    let role = "meridian:flag-stopper/shop --config --path environment/prod";
    let night = &*join(&secured, "night", &[role]).await;
    let urgent = |command: &str| format!("{command} --break-glass -m broken");
    let steps = [
        (night, "flag off shop pay --env prod", "no approval"),
        (night, &*urgent("flag off shop pay --env prod --dry-run"), "ok"),
        (night, &urgent("flag off shop pay --env prod"), "ok"),
        (root, "change exceptions", "ok kill-switch"),
        (night, &urgent("flag on shop pay --env prod"), DENIED),
        (night, &urgent("flag off bank pay --env prod"), DENIED),
        (night, &urgent("flag off shop pay --env dev"), DENIED),
        (night, &urgent("config set shop/limits /max 9 --env prod"), DENIED),
        (night, &urgent("config set shop/flags /flags/pay/description x --env prod"), DENIED),
        // With `write` from another role, it still passes no other approvals.
        (root, "access bind add night meridian:editor", "ok"),
        (night, &urgent("config set shop/limits /max 9 --env prod"), DENIED),
        (night, &urgent("flag off shop shared --env prod"), "ok"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}
