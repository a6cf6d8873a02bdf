//! A stopped flag stays off for programs, whatever the commands for files, states and rollouts do.

use std::time::Duration;

use meridian_client::flags::Context;
use meridian_client::{Client, Options};
use serde_json::{Value, json};

use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};
use crate::access::{SecuredMember, within_timeout};
use crate::rest::send_request;

async fn start() -> SecuredMember {
    let secured = SecuredMember::start().await;
    run_all(&secured, &["env create staging", "env create prod", "app create shop"]).await;
    secured
}

/// What OFREP answers in `prod`. `flag` can have a query.
async fn ofrep(secured: &SecuredMember, flag: &str) -> Value {
    let line = format!("POST /flags/shop/prod/ofrep/v1/evaluate/flags/{flag}");
    let key = format!("Authorization: Bearer {}", secured.root);
    let context = json!({"context": {"targetingKey": "ann"}}).to_string();
    send_request(&secured.member.authority(), &line, &[&key], &context).await.json()["value"]
        .clone()
}

async fn stopper(secured: &SecuredMember) -> String {
    join(secured, "st", &["meridian:flag-stopper/shop --config --path environment/prod"]).await
}

async fn until(mut holds: impl FnMut() -> bool) {
    within_timeout(async {
        while !holds() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopper_reaches_the_instances_of_a_rollout() {
    let secured = start().await;
    let furnish = [
        "flag create shop/pay --default on",
        "flag create shop/ads --default on",
        "flag off shop/pay --env prod",
        "env change prod --approvals 1",
        "flag on shop/pay --env prod --propose=launch",
    ];
    run_all(&secured, &furnish).await;
    let (stopper, approver) =
        (stopper(&secured).await, join(&secured, "ap", &["meridian:approver"]).await);

    let url = format!("http://{}", secured.member.authority());
    let options = Options { token: Some(secured.root.clone()), ..Options::default() };
    let client = Client::connect([url], options).await.unwrap();
    let live = client.config("shop").environment("prod").instance("web-1").flags().await.unwrap();
    let gets = |flag: &str| live.boolean(flag, &Context::new("ann"), true);

    let steps = [
        (&*approver, "change approve launch", "ok"),
        (&*secured.root, "rollout start launch --step 100%:1h", "ok"),
    ];
    expect(&secured, &steps).await;
    until(|| gets("pay")).await;
    // Its first report follows its start after a random pause.
    let listed = || run(&secured, &secured.root, "instances list shop");
    within_timeout(async { while !listed().await.1.contains("web-1") {} }).await;

    // The instance has the values of the rollout, and confirms the stop of another flag.
    let other = "flag off shop/ads --env prod --break-glass -m crash --wait 20s";
    expect(&secured, &[(&*stopper, other, "ok all members and 1 instances")]).await;
    assert!(gets("pay") && !gets("ads"));

    let stop = "flag off shop/pay --env prod --break-glass -m crash";
    expect(&secured, &[(&*stopper, stop, "ok flag shop/pay: stopped at environment/prod")]).await;
    until(|| !gets("pay")).await;
    assert!(!run(&secured, &secured.root, "rollout finish launch").await.0);
    assert_eq!(ofrep(&secured, "pay").await, false);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stop_holds_for_regions_labels_and_a_rollback() {
    let secured = start().await;
    let furnish = [
        "flag create shop/pay --default on",
        "flag off shop/pay",
        "flag on shop/pay --region eu",
        "flag on shop/pay --env prod",
        "label set good",
        "config set shop/limits /max 0",
    ];
    run_all(&secured, &furnish).await;
    let (root, stopper) = (&*secured.root, &*stopper(&secured).await);
    let pinned = async || {
        let key = format!("Authorization: Bearer {root}");
        let line = "GET /spring/shop/prod/good/flags.json";
        send_request(&secured.member.authority(), line, &[&key], "").await.json()
    };
    assert_eq!(ofrep(&secured, "pay?region=eu").await, true);

    let stays = "ok flag shop/pay stays stopped at environment/prod (by user:st)";
    let steps = [
        (stopper, "flag off shop/pay --env prod --break-glass -m crash", "ok on → off in prod"),
        (root, "config rollback --to good --dry-run", stays),
        (root, "config rollback --to good", stays),
        (root, "flag evaluate shop/pay --env prod --at good", "ok false"),
        (root, "config explain shop/flags --env prod --region eu -o json", "ok user:st"),
    ];
    expect(&secured, &steps).await;
    assert_eq!(ofrep(&secured, "pay?region=eu").await, false);
    assert_eq!(pinned().await["flags"]["pay"]["enabled"], false);

    run_all(&secured, &["flag on shop/pay --env prod"]).await;
    assert_eq!(ofrep(&secured, "pay").await, true);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_lifts_no_stop() {
    let secured = start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("unleash.json");
    let feature = json!({"name": "pay", "enabled": true, "strategies": [{"name": "default"}]});
    std::fs::write(&file, json!({"version": 2, "features": [feature]}).to_string()).unwrap();
    let (root, import) =
        (&*secured.root, &*format!("flag import shop {} --env prod", file.display()));

    // Only `prod` has the flag.
    for place in ["--env prod", "--everywhere"] {
        run_all(&secured, &[import]).await;
        assert_eq!(ofrep(&secured, "pay").await, true, "{place}");
        let steps = [
            (root, &*format!("flag off shop/pay {place}"), "ok on → off in prod"),
            (root, import, "ok shop/pay stays stopped"),
            (root, &format!("{import} --overwrite"), "ok shop/pay stays stopped"),
        ];
        expect(&secured, &steps).await;
        assert_eq!(ofrep(&secured, "pay").await, false, "{place}");
        run_all(&secured, &[&format!("flag on shop/pay {place}")]).await;
    }

    // The environment has no switch of its own, which a stop in the defaults would spare.
    run_all(&secured, &[&format!("flag import shop {}", file.display()), "flag off shop/pay"])
        .await;
    expect(&secured, &[(root, import, "ok shop/pay stays stopped")]).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_directory_changes_everything_but_the_stopped_flag() {
    let secured = start().await;
    let folder = tempfile::tempdir().unwrap();
    let (flags, root) = (folder.path().join("documents/shop/flags"), &*secured.root);
    let export = format!("export {}", folder.path().display());
    let apply = &*format!("apply -f {} --prune", folder.path().display());
    run_all(
        &secured,
        &["flag create shop/pay", "flag create shop/old --default on", &export, apply],
    )
    .await;
    run_all(&secured, &["flag off shop/old"]).await;
    expect(&secured, &[(root, apply, "ok flag shop/old stays stopped at defaults")]).await;

    let prod = flags.join("environment/prod.yaml");
    std::fs::create_dir_all(flags.join("environment")).unwrap();
    std::fs::write(&prod, "flags: {pay: {default: \"on\"}, old: {enabled: true}}\n").unwrap();
    expect(&secured, &[(root, apply, "ok flag shop/old stays stopped")]).await;
    assert_eq!([ofrep(&secured, "pay").await, ofrep(&secured, "old").await], [true, false]);

    std::fs::remove_file(&prod).unwrap();
    run_all(&secured, &[apply]).await;
    assert_eq!([ofrep(&secured, "pay").await, ofrep(&secured, "old").await], [false, false]);

    // Without its definition, programs would use the default in their code.
    std::fs::remove_dir_all(&flags).unwrap();
    expect(&secured, &[(root, apply, "ok shop/old loses its definition, but stays stopped")]).await;
    assert_eq!(
        [ofrep(&secured, "pay").await, ofrep(&secured, "old").await],
        [Value::Null, false.into()]
    );
    run_all(&secured, &["flag list shop", "flag remove shop/old"]).await;
    assert_eq!(ofrep(&secured, "old").await, Value::Null);

    // A new flag with that name begins without the stop, also if that still defines the earlier one.
    run_all(&secured, &["label set empty", "flag create shop/old --default on"]).await;
    assert_eq!(ofrep(&secured, "old").await, true);
    run_all(&secured, &["flag off shop/old", "config rollback --to empty"]).await;
    assert_eq!(ofrep(&secured, "old").await, false);
    run_all(&secured, &["flag create shop/old --default on"]).await;
    assert_eq!(ofrep(&secured, "old").await, true);
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_has_the_same_flags_off_in_a_copy_and_changes_nothing_in_its_own_tenant() {
    let (secured, copy) = (start().await, SecuredMember::start().await);
    let folder = tempfile::tempdir().unwrap();
    let export = &*format!("export {}", folder.path().display());
    let apply = &*format!("apply -f {} --prune", folder.path().display());
    let source = [
        "flag create shop/pay --default on",
        "flag create shop/old --default on",
        "flag create shop/kept --default on",
        "flag on shop/pay --region eu",
        "flag off shop/pay --env prod",
        "flag off shop/old --everywhere",
        export,
    ];
    run_all(&secured, &source).await;
    let flags = async |member| {
        let mut values = vec![];
        for flag in ["pay", "pay?region=eu", "old", "kept"] {
            values.push(ofrep(member, flag).await);
        }
        values
    };

    run_all(&copy, &[&format!("validate -f {}", folder.path().display()), apply]).await;
    assert_eq!(flags(&copy).await, [false, false, false, true]);
    expect(&copy, &[(&copy.root, apply, "ok no differences")]).await;

    // The files do not undo a launch in their own tenant, and the next export passes it on.
    let unchanged = (&*secured.root, apply, "ok no differences");
    expect(&secured, &[unchanged]).await;
    run_all(&secured, &["flag on shop/pay --env prod", "flag on shop/old --everywhere"]).await;
    expect(&secured, &[unchanged]).await;
    assert_eq!(flags(&secured).await, [true; 4]);

    // If the files win, so do their kill switches.
    run_all(&secured, &[&format!("{apply} --overwrite"), apply]).await;
    assert_eq!(flags(&secured).await, [false, false, false, true]);
    run_all(&secured, &["flag on shop/pay --env prod", "flag on shop/old --everywhere"]).await;

    run_all(&secured, &[export]).await;
    assert!(!folder.path().join("kill-switches.yaml").exists());
    let (is_ok, refreshed) = run(&copy, &copy.root, apply).await;
    assert!(is_ok && !refreshed.contains("outdated"), "{refreshed}");
    assert_eq!(flags(&copy).await, [true; 4]);
    secured.member.stop().await;
    copy.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_gets_its_own_kill_switch_where_no_value_has_the_same_effect() {
    let (secured, copy) = (start().await, SecuredMember::start().await);
    let folder = tempfile::tempdir().unwrap();
    let apply = &*format!("apply -f {}", folder.path().display());
    let source = [
        "flag create shop/own --default on --env prod",
        "flag off shop/own --region eu",
        r#"config set shop/parts /flag {"variants":{"on":true,"off":false},"default":"on","off":"off"}"#,
        "config set shop/flags /flags/linked ${ref:parts#/flag}",
        "flag off shop/linked --env prod",
        &format!("export {}", folder.path().display()),
    ];
    run_all(&secured, &source).await;

    run_all(&copy, &[apply]).await;
    for member in [&secured, &copy] {
        for (flag, expected) in [("own", true), ("own?region=eu", false), ("linked", false)] {
            assert_eq!(ofrep(member, flag).await, expected, "{flag}");
        }
        expect(member, &[(&member.root, apply, "ok no differences")]).await;
    }
    secured.member.stop().await;
    copy.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_answers_after_a_failed_launch_name_what_can_release_it_again() {
    let secured = start().await;
    let launch = [
        "config set shop/prices /markup 5",
        "label set dark",
        "flag create shop/pay",
        "flag rollout shop/pay 100 --env prod",
        "config set shop/prices /markup 7 --propose=markup",
        "change apply markup",
        "label set live",
        "config set shop/prices /surge 3 --env prod --not-before 2077-01-01T00:00:00Z --propose=night",
        "config set shop/prices /surge 3 --env staging --not-before 2077-01-01T00:00:00Z --propose=test",
        "flag off shop/pay --everywhere",
    ];
    run_all(&secured, &launch).await;
    let answer = async |line| run(&secured, &secured.root, line).await.1;

    let enabled = answer("flag on shop/pay --everywhere --dry-run").await;
    assert!(enabled.contains("in prod") && !enabled.contains("but everybody still"), "{enabled}");

    let reverted = answer("change revert markup").await;
    assert!(reverted.contains("pinned to a later label: live;"), "{reverted}");

    // The second rollback changes nothing.
    for is_first in [true, false] {
        let notes = answer("config rollback --to dark --env prod").await;
        assert!(notes.contains("night is scheduled to change shop/prices /surge"), "{notes}");
        assert!(!notes.contains("test is scheduled"), "{notes}");
        assert_eq!(notes.contains("pinned to a later label: live"), is_first, "{notes}");
    }

    run_all(&secured, &["config rollback --to dark"]).await;
    let created = answer("flag create shop/pay --dry-run").await;
    assert!(created.contains("ends the kill switch of the earlier flag shop/pay"), "{created}");
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diff_with_a_label_has_later_kill_switches_also_in_a_newer_environment() {
    let secured = start().await;
    let steps = [
        "flag create shop/pay --default on",
        "label set v1",
        "flag off shop/pay --env prod",
        "env create prod-us --parent prod",
    ];
    run_all(&secured, &steps).await;

    let diff = |environment| format!("config diff shop/flags --env {environment} --to v1");
    expect(&secured, &[(&secured.root, &diff("prod"), "ok /flags/pay/enabled")]).await;
    run_all(&secured, &["flag create shop/chat"]).await;
    expect(&secured, &[(&secured.root, &diff("prod-us"), "ok /flags/chat")]).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_command_for_the_flag_changes_its_variant_while_it_is_stopped() {
    let secured = start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("flags.yaml");
    std::fs::write(&file, "flags: {engine: {variants: {new: v2}, default: new, \"off\": new}}\n")
        .unwrap();
    let stopped = [
        "flag create shop/engine --variant old=v1 --variant new=v2",
        "flag set shop/engine --default new",
        "flag off shop/engine --env prod",
        &format!("config set shop/flags --file {}", file.display()),
    ];
    run_all(&secured, &stopped).await;
    assert_eq!(ofrep(&secured, "engine").await, "v1");

    run_all(&secured, &["flag set shop/engine --off new --env prod"]).await;
    assert_eq!(ofrep(&secured, "engine").await, "v2");
    run_all(&secured, &["flag set shop/engine --variant new=v3"]).await;
    assert_eq!(ofrep(&secured, "engine").await, "v3");
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_name_the_children_that_a_kill_switch_misses() {
    let secured = start().await;
    let restart = [
        "env create prod-eu --parent prod",
        "flag create shop/pay --default on",
        "flag off shop/pay --env prod",
        "flag on shop/pay --env prod-eu",
        "flag on shop/pay --env prod",
    ];
    run_all(&secured, &restart).await;
    let (_, answer) = run(&secured, &secured.root, "flag off shop/pay --env prod").await;
    let first = answer.lines().next().unwrap();
    assert!(
        first.ends_with(" (but flag shop/pay stays on in prod-eu, which has its own switch)"),
        "{answer}"
    );

    run_all(&secured, &["flag create shop/chat --default on"]).await;
    let pin = "flag on shop/chat --env prod-eu";
    expect(&secured, &[(&secured.root, pin, "ok `flag off` in prod no longer reaches it")]).await;

    stopper(&secured).await;
    let separate = "env change prod-eu --approvals 2 --dry-run";
    expect(&secured, &[(&secured.root, separate, "ok a kill switch in prod is refused unless")])
        .await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_spring_service_in_a_newer_environment_never_gets_the_defaults_alone() {
    let secured = start().await;
    let steps = [
        "config set shop/s /db dev-db",
        "config set shop/s /db prod-db --env prod",
        "label set v1",
        "env create prod-us --parent prod",
        "env create qa",
        "config set shop/s /db later-db --env prod",
    ];
    run_all(&secured, &steps).await;

    let (is_ok, answer) = run(&secured, &secured.root, "config get shop/s --env qa --at v1").await;
    assert!(!is_ok && answer.contains("exists now, but not in the requested state"), "{answer}");

    let key = format!("Authorization: Bearer {}", secured.root);
    for (profiles, status, text) in [
        ("prod-us", 200, "prod-db"),
        ("prod,qa", 200, "prod-db"),
        ("unknown", 200, "dev-db"),
        ("qa", 409, "is newer than the requested label"),
    ] {
        let line = format!("GET /spring/shop/{profiles}/v1");
        let answer = send_request(&secured.member.authority(), &line, &[&key], "").await;
        assert_eq!(answer.status, status, "{profiles}: {}", answer.body);
        assert!(answer.body.contains(text), "{profiles}: {}", answer.body);
    }

    expect(&secured, &[(&secured.root, "label set 57", "no a label cannot be a number")]).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_diff_with_a_label_shows_later_kill_switches() {
    let secured = start().await;
    run_all(
        &secured,
        &["flag create shop/pay --default on", "label set r1", "flag off shop/pay --env prod"],
    )
    .await;
    for sides in ["--to r1", "--at r1 --against staging"] {
        let (_, output) =
            run(&secured, &secured.root, &format!("config diff shop/flags --env prod {sides}"))
                .await;
        assert_eq!(output.contains("/flags/pay/enabled"), sides == "--to r1", "{output}");
    }
    secured.member.stop().await;
}
