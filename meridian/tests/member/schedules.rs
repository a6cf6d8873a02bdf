//! The end of a sale, when something holds up its start.

use std::time::Duration;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::{expect, join};

/// Schedules a sale in an environment that `guard` protects. Both of its steps are due after three seconds.
async fn sale_behind(guard: &str) -> SecuredMember {
    let secured = SecuredMember::start().await;
    let lines = [
        "env create prod",
        "app create shop",
        "config set shop/prices /rate 100 --env prod",
        guard,
        "config set shop/prices /rate 80 --env prod --not-before 2s --propose=sale-start",
        "config set shop/prices /rate 100 --env prod --not-before 3s --propose=sale-end",
    ];
    run_all(&secured, &lines).await;
    secured
}

async fn assert_starts_and_ends(secured: SecuredMember) {
    let root = &*secured.root;
    let settled = async {
        while run(&secured, root, "change list").await.1.contains("sale-") {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), settled).await.unwrap();
    let outcome = [
        (root, "config history shop/prices", "ok sale-start"),
        (root, "config get shop/prices --env prod", "ok rate: 100"),
    ];
    expect(&secured, &outcome).await;
    secured.member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_a_freeze_holds_up_still_ends() {
    assert_starts_and_ends(sale_behind("freeze set holidays --env prod --until 10s").await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_is_approved_too_late_still_ends() {
    let secured = sale_behind("env change prod --approvals 1").await;
    let bob = &*join(&secured, "bob", &["meridian:approver"]).await;
    tokio::time::sleep(Duration::from_secs(5)).await;
    let approvals =
        [(bob, "change approve sale-start", "ok"), (bob, "change approve sale-end", "ok")];
    expect(&secured, &approvals).await;
    assert_starts_and_ends(secured).await;
}
