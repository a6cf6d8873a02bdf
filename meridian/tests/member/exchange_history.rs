//! The history has everything that an exchange of tenants replaces.

use meridian_proto::api::v1::SwapTenantsRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use serde_json::{Value, json};

use crate::command_line::{run, run_with_input};
use crate::test_member::TestMember;

/// Creates the tenants `a` and `b` with documents of about 200 KB, each of which names its tenant.
/// With their files, two of them fill a record, and three exceed the reserve of a full tenant.
async fn with_documents(count: usize) -> TestMember {
    let member = TestMember::start().await;
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("texts.json");
    for tenant in ["a", "b"] {
        let texts = vec![format!("words of {tenant} ").repeat(900); 20];
        // A file is only kept beside its values if it has a layout of its own.
        let content = format!("{{\"owner\": \"{tenant}\", \"texts\": {}}}\n", json!(texts));
        std::fs::write(&file, content).unwrap();

        run(&member, &format!("tenant create {tenant}")).await.ok();
        let documents =
            (0..count).map(|n| format!("config set shop/d{n} --file {}", file.display()));
        for line in
            ["env create prod", "app create shop"].map(String::from).into_iter().chain(documents)
        {
            run(&member, &format!("--tenant {tenant} {line}")).await.ok();
        }
    }
    member
}

/// The records of the tenant `a`, latest first.
async fn history(member: &TestMember, options: &str) -> Vec<Value> {
    let found = run(member, &format!("--tenant a -o json config history {options}")).await.json();
    found["changes"].as_array().unwrap().clone()
}

async fn owner(member: &TestMember, options: &str) -> String {
    let document = run(member, &format!("--tenant a config get {options}")).await;
    document.ok().lines().find_map(|line| line.strip_prefix("owner: ")).unwrap().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_time_before_an_exchange_with_one_or_more_records_can_be_read_and_restored() {
    for count in [1, 3] {
        let member = with_documents(count).await;
        let before = history(&member, "--limit 1").await[0]["revision"].clone();
        run(&member, "tenant swap a b").await.ok();

        // After a compaction, only the history knows the past.
        let after = history(&member, "--limit 1").await[0]["revision"].clone();
        run(&member, &format!("--tenant a kv compact {after}")).await.ok();
        let documents = || (0..count).map(|n| format!("shop/d{n}"));
        for document in documents() {
            assert_eq!(owner(&member, &document).await, "b");
            assert_eq!(owner(&member, &format!("{document} --at {before}")).await, "a");
            assert_eq!(history(&member, &document).await[0]["reason"], "exchange with tenant b");
        }

        run(&member, &format!("--tenant a config rollback --to {before}")).await.ok();
        for document in documents() {
            assert_eq!(owner(&member, &document).await, "a");
        }
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_of_a_protected_tenant_waits_for_a_review() {
    let member = with_documents(3).await;
    for line in [
        "--tenant a env change prod --approvals 1",
        "tenant allow-swap a b --break-glass -m restore",
        "tenant swap a b",
    ] {
        run(&member, line).await.ok();
    }

    let open = run(&member, "--tenant a change exceptions").await;
    assert_eq!(open.ok().matches("tenant-exchange").count(), 2, "{open:?}");
    for record in history(&member, "--limit 2").await {
        assert_eq!(record["exception"], "tenant-exchange");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_adds_no_record() {
    let member = with_documents(1).await;
    let mut tenants = TenantServiceClient::new(member.channel().await);
    for _ in 0..2 {
        let swap = SwapTenantsRequest { name: "a".into(), other: "b".into(), ..Default::default() };
        let mut request = tonic::Request::new(swap);
        request.metadata_mut().insert("meridian-request-id", "same".parse().unwrap());
        tenants.swap(request).await.unwrap();

        assert_eq!(owner(&member, "shop/d0").await, "b");
        assert_eq!(history(&member, "--find exchange").await.len(), 1);
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_layer_stays_readable_when_its_earlier_record_expires() {
    let member = with_documents(0).await;
    let write = format!("config set shop/only /text {}", "word,".repeat(500));
    for line in ["config keep --changes 1", &write] {
        run(&member, &format!("--tenant a {line}")).await.ok();
    }
    run(&member, "tenant swap a b").await.ok();

    let id = history(&member, "--limit 1").await[0]["id"].as_str().unwrap().to_owned();
    let shown = run(&member, &format!("--tenant a change show {id}")).await;
    assert!(shown.ok().contains("word,word"), "{shown:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_marked_value_stays_hidden_in_a_record_without_its_binding() {
    let member = with_documents(3).await;
    let schema = r#"{"properties": {"margin": {"writeOnly": true}}}"#;
    run_with_input(&member, "--tenant a schema put deal -f -", schema).await.ok();
    for line in ["config set shop/deal /margin generous", "schema bind deal shop/deal"] {
        run(&member, &format!("--tenant a {line}")).await.ok();
    }
    run(&member, "--tenant b config set shop/deal /margin none").await.ok();
    run(&member, "tenant swap a b").await.ok();

    let shown = run(&member, "--tenant a config history shop/deal --limit 1").await;
    assert!(shown.ok().contains("-02") && !shown.ok().contains("generous"), "{shown:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_record_that_exceeds_the_quota_names_its_gap() {
    let member = with_documents(3).await;
    let tenant = run(&member, "tenant show a -o json").await.json();
    let quota = tenant["usage"]["bytes"].as_u64().unwrap() + 20_000;
    run(&member, &format!("tenant quota a --bytes {quota}")).await.ok();
    run(&member, "tenant swap a b").await.ok();

    let reason = history(&member, "--limit 1").await[0]["reason"].to_string();
    assert!(reason.contains("its content could not be recorded"), "{reason}");
    member.stop().await;
}
