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

    // The stop applies to the next flag with that name, which a rollback removes again.
    let again = [
        "label set empty",
        "flag create shop/old --default on",
        "flag off shop/old",
        "config rollback --to empty",
    ];
    run_all(&secured, &again).await;
    assert_eq!(ofrep(&secured, "old").await, false);
    run_all(&secured, &["flag create shop/old --default on"]).await;
    assert_eq!(ofrep(&secured, "old").await, false);
    run_all(&secured, &["flag on shop/old"]).await;
    assert_eq!(ofrep(&secured, "old").await, true);
    secured.member.stop().await;
}
