//! Scheduled changes that meet other rules of an environment.

use std::time::Duration;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::expect;

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_a_freeze_holds_up_still_ends() {
    let secured = SecuredMember::start().await;
    let root = &*secured.root;
    let sales = [
        "env create prod",
        "app create shop",
        "config set shop/prices /rate 100 --env prod",
        "freeze set holidays --env prod --until 10s",
        "config set shop/prices /rate 80 --env prod --not-before 2s --propose=start-rate",
        "config set shop/prices /rate 100 --env prod --not-before 3s --propose=end-rate",
    ];
    run_all(&secured, &sales).await;

    let settled = async {
        while run(&secured, root, "change list").await.1.contains("-rate") {
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    };
    tokio::time::timeout(Duration::from_mins(1), settled).await.unwrap();
    let outcome = [
        (root, "config get shop/prices --env prod", "ok rate: 100"),
        (root, "config history shop/prices", "ok start-rate"),
    ];
    expect(&secured, &outcome).await;
    secured.member.stop().await;
}
