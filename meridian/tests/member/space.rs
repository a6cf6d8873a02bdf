//! A store or tenant that runs out of space: the warning before, and what can still be stopped.

use std::time::Duration;

use crate::command_line::{run, run_with_input};
use crate::requests::put;
use crate::test_member::TestMember;

const FLAG: &str = r#"{"variants":{"on":true,"off":false},"default":"off","rules":[{"name":"test","split":[["off",50],["on",50]]}]}"#;

async fn run_all(member: &TestMember, lines: &[&str]) {
    for line in lines {
        run(member, line).await.ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn everything_can_be_stopped_in_a_full_store_and_in_a_full_tenant() {
    for (store, tenant) in [("500000", "--keys 0"), ("-1", "--bytes 1000 --keys 1")] {
        let member =
            TestMember::with(&[("quota-backend-bytes", store), ("encryption", "true")]).await;
        run_all(&member, &[
            "app create shop",
            "env create prod",
            "flag create shop/pay --default on",
            &format!("config set shop/flags /flags/basket {FLAG}"),
            "experiment create shop/basket --env prod --rule test --control off --metric purchase",
            "experiment start shop/basket",
            "config set shop/limits /max 1",
            "config set shop/limits /max 2 --propose=sale",
            "rollout start sale --step 50%:1h --step 100%:1h",
        ]).await;
        run_with_input(&member, "secret put shop/db", "leaked").await.ok();
        let issue = "access token issue ci --role meridian:reader --ttl 1d -o json";
        let token = run(&member, issue).await.json();

        // This also uses up the tenant's reserve for records.
        let mut kv = member.kv().await;
        for number in 0..20 {
            let _ = kv.put(put(&format!("k{number}"), &"x".repeat(100_000))).await;
        }
        run(&member, &format!("tenant quota default {tenant}")).await.ok();

        run_with_input(&member, "secret put shop/db", "replaced").await.ok();
        run_all(
            &member,
            &[
                "flag off shop/pay --env prod",
                "flag off shop/pay --everywhere --break-glass -m outage",
                "experiment stop shop/basket",
                "rollout abort sale",
                &format!("access token revoke {}", token["id"].as_str().unwrap()),
                "config keep --changes 1",
            ],
        )
        .await;

        let new_secret = run_with_input(&member, "secret put shop/new", "x").await;
        for refused in [new_secret, run(&member, "config set shop/limits /more 1").await] {
            assert!(refused.err.contains("quota"), "{refused:?}");
        }
        run_all(&member, &["freeze now --env prod --reason outage", "halt --reason outage"]).await;
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_secrets_cannot_use_up_the_reserve_of_kill_switches() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    run_all(&member, &["app create shop", "flag create shop/pay --default on"]).await;
    run(&member, "config set shop/limits /max 1").await.ok();
    run_with_input(&member, "secret put shop/db", "first").await.ok();
    let mut kv = member.kv().await;
    for number in 0..8 {
        kv.put(put(&format!("k{number}"), &"x".repeat(1 << 20))).await.unwrap();
    }
    run(&member, "tenant quota default --bytes 1000").await.ok();

    assert!(run_with_input(&member, "secret put shop/db", "second").await.err.contains("quota"));
    run(&member, "flag off shop/pay --everywhere -m outage").await.ok();
    run(&member, "access token issue ci --role meridian:reader --ttl 1d").await.ok();

    // Only a removal that takes effect has more space than repairs.
    let removal = "config unset shop/limits /max";
    assert!(run(&member, &format!("{removal} --propose")).await.err.contains("quota"));
    run(&member, removal).await.ok();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_status_names_what_fills_the_store_and_a_tenant() {
    let member = TestMember::with(&[("quota-backend-bytes", "1000000")]).await;
    run_all(&member, &["tenant create acme", "--tenant acme app create shop"]).await;
    for number in 0..8 {
        run(&member, &format!("--tenant acme config set shop/limits /max {number}")).await.ok();
    }
    run(&member, "tenant quota acme --keys 12").await.ok();
    let mut kv = member.kv().await;
    for _ in 0..8 {
        kv.put(put("status", &"x".repeat(100_000))).await.unwrap();
    }

    let expected = ["70 % for old versions of tenant default", "tenant acme uses", "config keep"];
    for _ in 0..120 {
        let warnings = run(&member, "status -o json").await.json()["space_warnings"].to_string();
        if expected.iter().all(|text| warnings.contains(text)) {
            return member.stop().await;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
    panic!("{:?}", run(&member, "status").await);
}
