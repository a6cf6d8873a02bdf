//! A sale that is over before its start can take effect.

use std::time::Duration;

use crate::access::SecuredMember;
use crate::access::configuration::{run, run_all};
use crate::access::team::expect;

#[tokio::test(flavor = "multi_thread")]
async fn a_sale_that_is_held_up_until_its_end_never_starts() {
    for guard in ["freeze set holidays --env prod --for 1h", "env change prod --approvals 1"] {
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

        let root = &*secured.root;
        let settled = async {
            while run(&secured, root, "change list").await.1.contains("sale-") {
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        };
        tokio::time::timeout(Duration::from_mins(1), settled).await.unwrap();
        let (_, history) = run(&secured, root, "config history").await;
        assert!(history.contains("sale-end") && !history.contains("sale-start"), "{history}");
        expect(&secured, &[(root, "config get shop/prices --env prod", "ok rate: 100")]).await;
        secured.member.stop().await;
    }
}
