//! Costs: what tenants use at different interfaces, and the bill for it.

use std::time::Duration;

use serde_json::Value;

use crate::command_line::{run, run_with_input};
use crate::requests::{get, put, under};
use crate::rest::send_request;
use crate::test_member::TestMember;

const PRICES: &str = r#"{
  "currency": "EUR",
  "prices": {"readsMillion": "100000", "writesMillion": "1000000", "storageGibMonth": "0.10"},
  "shared": {"split": "even", "monthly": "1000000"},
  "budgets": [{"tenant": "shop", "amount": "1", "onExhausted": "throttle", "throttleRequestsPerSecond": 1}]
}"#;

/// The report, as soon as the cluster stores usage.
async fn report(member: &TestMember, arguments: &str) -> Value {
    let command = format!("cost report {arguments} -o json");
    let counted = async {
        loop {
            let report = run(member, &command).await.json();
            if !report["counted"].is_null() {
                return report;
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), counted).await.expect("usage is not stored")
}

fn tenant<'r>(report: &'r Value, name: &str) -> &'r Value {
    let tenants = report["tenants"].as_array().unwrap();
    tenants.iter().find(|tenant| tenant["name"] == name).unwrap()
}

/// An amount in cents.
fn cents(amount: &Value) -> i64 {
    amount.as_str().unwrap().replace('.', "").parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_at_all_interfaces_become_a_bill_that_adds_up() {
    let member = TestMember::start().await;
    run(&member, "tenant create shop").await.ok();
    let mut kv = member.kv().await;
    for _ in 0..5 {
        kv.put(under("shop", put("k", "value"))).await.unwrap();
        kv.range(under("shop", get("k"))).await.unwrap();
    }
    for _ in 0..3 {
        let headers = ["Meridian-Tenant: shop"];
        let body = r#"{"key": "aw=="}"#;
        let answer = send_request(&member.authority(), "POST /v3/kv/range", &headers, body).await;
        assert_eq!(answer.status, 200);
    }
    let used = report(&member, "").await;
    let usage = &tenant(&used, "shop")["usage"];
    assert_eq!((&usage["reads"], &usage["writes"]), (&8.into(), &5.into()), "{used}");
    assert!(usage["sent_bytes"].as_u64() > Some(5 * 5), "{usage}");
    assert!(used["currency"].is_null() && used["notes"][0].as_str().unwrap().contains("prices"));
    assert_eq!(tenant(&report(&member, "").await, "shop")["usage"]["reads"], 8, "counted twice");

    run(&member, "app create meridian").await.ok();
    let set = "config set meridian/tenant-cost-allocation --file - --format json";
    run_with_input(&member, set, PRICES).await.ok();
    let bill = report(&member, "").await;
    let lines = bill["tenants"].as_array().unwrap().iter();
    let lines = lines.flat_map(|tenant| tenant["lines"].as_array().unwrap());
    assert_eq!(lines.map(|line| cents(&line["cost"])).sum::<i64>(), cents(&bill["total"]));
    let shop = tenant(&bill, "shop");
    assert_eq!(
        (&shop["lines"][0]["cost"], &shop["lines"][1]["cost"]),
        (&"0.80".into(), &"5.00".into())
    );

    // The budget is exceeded, so the member limits the tenant soon.
    let limited = async { while kv.range(under("shop", get("k"))).await.is_ok() {} };
    tokio::time::timeout(Duration::from_secs(30), limited)
        .await
        .expect("the tenant is not limited");
    // A higher budget does not wait for the next collection of usage.
    let raised = PRICES.replace(r#""amount": "1""#, r#""amount": "100000000""#);
    run_with_input(&member, set, &raised).await.ok();
    let accepted = async {
        while kv.range(under("shop", get("k"))).await.is_err()
            || kv.range(under("shop", get("k"))).await.is_err()
        {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), accepted)
        .await
        .expect("the tenant is still limited");

    run(&member, "tenant delete shop --yes").await.ok();
    let notes = report(&member, "").await["notes"].to_string();
    assert!(notes.contains("tenants that do not exist") && notes.contains("shop"), "{notes}");
    run(&member, "tenant create other").await.ok();
    let own = run(&member, "--tenant other cost report").await;
    assert!(!own.ok().contains("shop"), "{}", own.ok());
    run(&member, "cost correct shop -0.50 --reason =outage").await.ok();
    let last = report(&member, "shop").await;
    let shop = tenant(&last, "shop");
    assert_eq!((&shop["deleted"], &last["total"]), (&true.into(), &shop["total"]));
    let export = run(&member, "cost export shop --format csv").await;
    assert!(export.ok().contains("Correction: =outage,,,,-0.50,EUR"), "{}", export.ok());

    check_reused_name(&member).await;
    member.stop().await;
}

/// After the deletion of `shop`, another customer gets its name.
async fn check_reused_name(member: &TestMember) {
    let mut kv = member.kv().await;
    run(member, "tenant create shop").await.ok();
    kv.put(under("shop", put("k", "value"))).await.unwrap();
    let notes = report(member, "").await["notes"].to_string();
    assert!(notes.contains("the name shop was reused"), "{notes}");
    let refused = run(member, "cost correct shop -1 --reason refund").await;
    let old = refused.err.split([' ', ',']).find(|word| word.starts_with("shop#")).unwrap();
    run(member, &format!("cost correct {old} -1 --reason refund")).await.ok();
    let export = run(member, &format!("cost export {old} --format csv")).await;
    assert!(export.ok().contains("=outage") && export.ok().contains("refund"), "{export:?}");
    assert!(export.ok().trim_end().ends_with(&old.replace("shop#", ",")), "{export:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn denied_reads_cost_nothing() {
    let member = TestMember::start().await;
    run(&member, "app create shop").await.ok();
    run_with_input(&member, "auth enable", "s3cret\n").await.ok();
    let root = "--user root:s3cret";
    let issue =
        format!("access token issue narrow --role meridian:editor --path k --ttl 1h {root}");
    let issued = run(&member, &issue).await;
    let token = issued.ok().lines().last().unwrap();
    let reads = async || {
        tenant(&report(&member, root).await, "default")["usage"]["reads"].as_u64().unwrap()
    };

    // The reports are reads of this tenant, too.
    let (first, second) = (reads().await, reads().await);
    let header = format!("Authorization: Bearer {token}");
    for request in ["GET /v1/config/shop/db", "GET /vault/v1/secret/data/shop/db"] {
        let answer = send_request(&member.authority(), request, &[header.as_str()], "").await;
        assert_eq!(answer.status, 403, "{request}");
    }
    let mut range = tonic::Request::new(get("other"));
    range.metadata_mut().insert("token", token.parse().unwrap());
    let denied = member.kv().await.range(range).await.unwrap_err();
    assert_eq!(denied.code(), tonic::Code::PermissionDenied);
    assert_eq!(reads().await - second, second - first);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_above_the_quota_cost_nothing() {
    let member = TestMember::start().await;
    run(&member, "tenant create shop --keys 1").await.ok();
    let mut kv = member.kv().await;
    kv.put(under("shop", put("first", "value"))).await.unwrap();

    let refused = kv.put(under("shop", put("k", "value"))).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::ResourceExhausted);
    let (headers, body) = (["Meridian-Tenant: shop"], r#"{"key": "aw=="}"#);
    let refused = send_request(&member.authority(), "POST /v3/kv/put", &headers, body).await;
    assert_eq!(refused.status, 429);
    assert_eq!(tenant(&report(&member, "").await, "shop")["usage"]["writes"], 1);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_that_is_deleted_between_two_collections_keeps_its_name() {
    let member = TestMember::start().await;
    report(&member, "").await;
    run(&member, "tenant create brief").await.ok();
    member.kv().await.put(under("brief", put("k", "value"))).await.unwrap();
    run(&member, "tenant delete brief --yes").await.ok();
    let bill = report(&member, "brief").await;
    let brief = tenant(&bill, "brief");
    assert_eq!((&brief["deleted"], &brief["usage"]["writes"]), (&true.into(), &1.into()), "{bill}");
    member.stop().await;
}
