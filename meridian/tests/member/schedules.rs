//! Sales that are scheduled with the command line, and what other writes do to them.

use std::time::Duration;

use meridian_client::{Client, Options};
use serde_json::Value;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};

const FREEZE: &str = "freeze set holidays --env prod --for 1h";

/// Waits until no step of the sale is left.
async fn wait_for_the_end(secured: &SecuredMember) {
    let settled = async {
        while run(secured, &secured.root, "change list").await.1.contains("sale-") {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), settled).await.unwrap();
}

async fn assert_never_started(secured: &SecuredMember) {
    let (_, history) = run(secured, &secured.root, "config history").await;
    assert!(history.contains("sale-end") && !history.contains("sale-start"), "{history}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_is_held_up_until_its_end_never_starts() {
    for guard in [FREEZE, "env change prod --approvals 1"] {
        let secured = SecuredMember::start().await;
        let lines = [
            "env create prod",
            "app create shop",
            "config set shop/prices /rate 100 --env prod",
            guard,
            "config set shop/prices /rate 80 --env prod --not-before 1s --propose=sale-start",
            "config set shop/prices /rate 100 --env prod --not-before 2s --propose=sale-end",
        ];
        run_all(&secured, &lines).await;

        wait_for_the_end(&secured).await;
        assert_never_started(&secured).await;
        let root = &*secured.root;
        expect(&secured, &[(root, "config get shop/prices --env prod", "ok rate: 100")]).await;
        secured.member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_does_a_sale_that_is_a_rule_of_a_flag() {
    let secured = SecuredMember::start().await;
    let lines = [
        "env create prod",
        "app create shop",
        "flag create shop/offer",
        "access bind add root meridian:on-call",
        FREEZE,
        "flag rollout shop/offer 100 --env prod --not-before 1s --propose=sale-start",
        "flag rollout shop/offer 0 --env prod --not-before 2s --propose=sale-end",
    ];
    run_all(&secured, &lines).await;
    tokio::time::sleep(Duration::from_secs(3)).await;
    run_all(&secured, &["freeze delete holidays --break-glass -m over"]).await;

    wait_for_the_end(&secured).await;
    assert_never_started(&secured).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_editor_ends_a_sale_with_a_revert_that_is_approved_in_advance() {
    let secured = SecuredMember::start().await;
    let editor = &*join(&secured, "ed", &["meridian:editor/shop"]).await;
    let stranger = &*join(&secured, "st", &["meridian:editor/blog"]).await;
    let approver = &*join(&secured, "ap", &["meridian:approver/shop"]).await;
    let lines = [
        "env create prod",
        "app create shop",
        "config set shop/prices /rate 100",
        "env change prod --approvals 1",
    ];
    run_all(&secured, &lines).await;

    let start =
        "config set shop/prices /rate 80 --env prod --apply-when-approved --propose=sale-start";
    let end = |time| format!("change revert sale-start --not-before {time} --propose=sale-end");
    let steps = [
        (editor, start, "ok"),
        (stranger, &*end("1h"), "denied"),
        (editor, &*end("1h"), "ok /rate (80 → no value)"),
        (approver, "change plan sale-end", "ok needs 1 approval"),
        (editor, "change withdraw sale-start", "ok its scheduled revert sale-end is withdrawn"),
        (editor, start, "ok"),
        (editor, &*end("15s"), "ok"),
        (approver, "change approve sale-end", "ok"),
        (approver, "change approve sale-start", "ok"),
    ];
    expect(&secured, &steps).await;

    wait_for_the_end(&secured).await;
    let root = &*secured.root;
    let steps = [
        (root, "config history", "ok sale-start"),
        (root, "config get shop/prices --env prod", "ok rate: 100"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_service_never_gets_the_regular_price_between_two_sales() {
    let secured = SecuredMember::start().await;
    let lines = ["env create prod", "app create shop", "config set shop/prices /rate 100"];
    run_all(&secured, &lines).await;
    let options = Options { token: Some(secured.root.clone()), ..Options::default() };
    let client = Client::lazy([&*secured.member.authority()], options).unwrap();
    let prices = client.config("shop").environment("prod").document("prices");
    let live = prices.live::<Value>().await.unwrap();

    // Three sales in a row. The names of their starts come before those of the ends.
    let first_ms = meridian_runtime::clock::unix_ms() + 15_000;
    let timed = |line: &str, step: u64| {
        format!("{line} --not-before {}", meridian_domain::time::rfc3339(first_ms + 4_000 * step))
    };
    let lines = [
        timed("config set shop/prices /rate 80 --env prod --propose=sale-c", 0),
        timed("change revert sale-c --propose=sale-c-end", 1),
        timed("config set shop/prices /rate 70 --env prod --propose=sale-b", 1),
        timed("change revert sale-b --propose=sale-b-end", 2),
        timed("config set shop/prices /rate 60 --env prod --propose=sale-a", 2),
        timed("change revert sale-a --propose=sale-a-end", 3),
    ];
    run_all(&secured, &lines.each_ref().map(String::as_str)).await;

    // Other writes take the revisions that the leader has planned with.
    let writing = async {
        loop {
            client.put("busy", "1").await.unwrap();
        }
    };
    let receiving = async {
        let mut rates = vec![];
        while rates.last() != Some(&100) {
            rates.push(live.changed().await["rate"].as_u64().unwrap());
        }
        rates
    };
    let received = async {
        tokio::select! {
            rates = receiving => rates,
            () = writing => unreachable!(),
        }
    };
    let rates = tokio::time::timeout(Duration::from_mins(1), received).await.unwrap();
    assert_eq!(rates, [80, 70, 60, 100]);

    let auditor = &*join(&secured, "au", &["meridian:auditor"]).await;
    let steps = [
        (&*secured.root, "config history", "ok sale-b-end"),
        (auditor, "audit search --actor system", "ok apply the change sale-b-end"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ends_that_restore_the_present_state_can_be_scheduled() {
    let secured = SecuredMember::start().await;
    let lines = [
        "env create prod",
        "app create shop",
        "config set shop/prices /rate 100",
        "flag create shop/offer",
        "flag rollout shop/offer 20 --env prod",
        "env change prod --approvals 1",
        "config set shop/prices /rate 80 --env prod --not-before 1h",
        "flag rollout shop/offer 50 --env prod --not-before 1h",
        "config unset shop/prices /rate --env prod --not-before 2h --propose=price-end",
        "flag rollout shop/offer 20 --env prod --not-before 2h --propose=share-end",
    ];
    run_all(&secured, &lines).await;

    let root = &*secured.root;
    let needs = "ok needs 1 approval";
    let steps = [
        (root, "change plan price-end", needs),
        (root, "change plan share-end", needs),
        (root, "change plan price-end", "ok changes nothing now"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_says_whether_it_has_blocked_a_schedule() {
    let secured = SecuredMember::start().await;
    let approver = &*join(&secured, "ap", &["meridian:approver"]).await;
    let lines = [
        "env create prod",
        "app create shop",
        "config set shop/prices /rate 100",
        "config set shop/prices /fee 1",
        "config set shop/prices /rate 80 --env prod",
        "config set shop/prices /fee 2 --env prod",
        "env change prod --approvals 1",
        "config unset shop/prices /rate --env prod --not-before 1h --propose=rate-end",
        "config set shop/prices /fee 3 --not-before 1h --propose=fee-rise",
    ];
    run_all(&secured, &lines).await;

    let root = &*secured.root;
    let steps = [
        (approver, "change approve rate-end", "ok"),
        (
            root,
            "config set shop/prices /rate 90",
            "ok rate-end will not change shop/prices /rate, because it needs a new approval",
        ),
        (root, "config set shop/prices /rate 100", "ok rate-end is scheduled to change"),
        (root, "config set shop/prices /rate 70 --env prod --propose=cut", "ok unless"),
        (approver, "change approve cut", "ok"),
        (root, "change apply cut", "ok rate-end will not change shop/prices /rate, because it has"),
        (
            root,
            "config set shop/prices /fee 5",
            "ok because it has a conflict; run `meridian change rebase fee-rise`",
        ),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_ends_a_sale_and_the_next_one_starts_it_again() {
    tokio::join!(import_sale("1"), import_sale("3"));
}

/// `final_tax` is the value of the file that ends the sale. Before that, it is 1.
async fn import_sale(final_tax: &str) {
    let (secured, folder) = (SecuredMember::start().await, tempfile::tempdir().unwrap());
    let files = [("regular", "100.50", "1"), ("sale", "80", "1"), ("final", "100.50", final_tax)];
    let [regular, sale, last] = files.map(|(name, rate, tax)| {
        let path = folder.path().join(format!("{name}.yaml"));
        std::fs::write(&path, format!("rate: {rate}\nfee: 1\ntax: {tax}\n")).unwrap();
        format!("import shop/prices --file {}", path.display())
    });
    run_all(&secured, &["app create shop", &regular]).await;

    let root = &*secured.root;
    let alone = format!("{regular} --not-before 2h");
    expect(&secured, &[(root, &alone, "ok nothing changed")]).await;

    // The end must be proposed before the start is due, also on a slow machine.
    let start = format!("{sale} --not-before 6s --propose=sale-start");
    let end = format!("{last} --not-before 8s --propose=sale-end");
    run_all(&secured, &[&start, &end, "config set shop/prices /fee 2"]).await;
    wait_for_the_end(&secured).await;

    let get = "config get shop/prices";
    let steps = [
        (root, get, "ok rate: 100.50"),
        (root, get, "ok fee: 2"),
        (root, get, &format!("ok tax: {final_tax}")),
        (root, &sale, "ok"),
        (root, get, "ok rate: 80"),
    ];
    expect(&secured, &steps).await;
    secured.member.stop().await;
}
