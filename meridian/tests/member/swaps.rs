//! The swap of two tenants: its record, its agreement, its position, and the restore before it.

use meridian_client::{Client, Options, RestoreTenantRequest, SwapStep, TenantPart, TenantRow};
use meridian_proto::api::v1::SwapTenantsRequest;
use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use serde_json::{Value, json};

use crate::command_line::{run, run_with_input};
use crate::test_member::TestMember;

/// Creates the tenants `a` and `b` with documents of about 200 KB, each of which names its tenant.
/// With their files, two of them need staged states, and three exceed the reserve of a full tenant.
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

async fn run_all(member: &TestMember, lines: &[&str]) {
    for line in lines {
        run(member, line).await.ok();
    }
}

async fn assert_refused(member: &TestMember, line: &str, code: &str) {
    let refused = format!("{:?}", run(member, &format!("{line} -o json")).await);
    assert!(refused.contains(code), "{line}: {refused}");
}

async fn client(member: &TestMember, tenant: &str) -> Client {
    let options = Options { tenant: Some(tenant.into()), ..Options::default() };
    Client::connect([member.authority()], options).await.unwrap()
}

/// Each tenant names itself in `shop/d0`. Only `a` is protected, and has `shop/pay` disabled.
async fn with_protection() -> TestMember {
    let member = with_documents(0).await;
    for (tenant, is_on) in [("a", false), ("b", true)] {
        let flag = json!({"variants": {"on": true}, "enabled": is_on});
        for line in [format!("shop/d0 /owner {tenant}"), format!("shop/flags /flags/pay {flag}")] {
            run(&member, &format!("--tenant {tenant} config set {line}")).await.ok();
        }
    }
    run(&member, "--tenant a env change prod --approvals 1").await.ok();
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
async fn the_revision_before_a_swap_has_one_answer_and_can_be_restored() {
    for count in [1, 3] {
        let member = with_documents(count).await;
        run(&member, "tenant swap a b").await.ok();
        assert_eq!(history(&member, "--find swap").await.len(), 1);

        // After a compaction, only the history knows the past.
        let swapped = history(&member, "--limit 1").await[0]["revision"].as_i64().unwrap();
        let documents = || (0..count).map(|n| format!("shop/d{n}"));
        for line in ["kv put later x".to_owned(), format!("kv compact {}", swapped + 1)] {
            run(&member, &format!("--tenant a {line}")).await.ok();
            for document in documents() {
                assert_eq!(owner(&member, &format!("{document} --at {swapped}")).await, "b");
                assert_eq!(owner(&member, &format!("{document} --at {}", swapped - 1)).await, "a");
            }
        }

        run(&member, &format!("--tenant a config rollback --to {}", swapped - 1)).await.ok();
        for document in documents() {
            assert_eq!(history(&member, &document).await[1]["reason"], "swap with tenant b");
            assert_eq!(owner(&member, &document).await, "a");
        }
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn author_approver_and_operator_get_the_same_hints() {
    let member = with_protection().await;
    let of_swap = |description: &Value| -> Vec<String> {
        let hints = description["hints"].as_array().unwrap().iter();
        let hints = hints.filter(|hint| hint["kind"] != "swap-agreement");
        hints.map(|hint| format!("{}: {}", hint["kind"], hint["text"]).replace('"', "")).collect()
    };
    let expected = [
        "fewer-approvals: the swap lowers the approvals of prod from 1 to 0",
        "switched-on: the swap switches flag shop/pay on in the defaults, prod",
    ];

    let proposed = run(&member, "--as ann tenant allow-swap a b --propose=swap -o json").await;
    assert_eq!(of_swap(&proposed.json()["description"]), expected);
    let plan = run(&member, "--tenant a --as bob change plan swap -o json").await.json();
    assert_eq!(of_swap(&plan["description"]), expected);
    assert!(plan["effects"].to_string().contains("/owner"), "{plan}");

    run_all(&member, &["--tenant a --as bob change approve swap", "--tenant a change apply swap"])
        .await;
    let swapped = run(&member, "tenant swap a b -o json").await.json();
    assert_eq!(of_swap(&swapped["descriptions"][0]), expected);
    let open = run(&member, "--tenant a change exceptions").await;
    assert_eq!(open.ok().matches("tenant-exchange").count(), 1, "{open:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_agreement_covers_one_effect_and_its_undo() {
    let member = with_protection().await;
    let agree = "tenant allow-swap a b --break-glass -m restore";
    for change in [
        "--tenant b config set shop/d0 /more 1",
        "--tenant a config set shop/d0 /more 2 --break-glass -m outage",
        "--tenant b flag off shop/pay",
    ] {
        run_all(&member, &[agree, "tenant allow-swap a b --propose=swap", change]).await;
        assert_refused(&member, "tenant swap a b", "TENANT_SWAP_CHANGED").await;
        let plan = run(&member, "--tenant a change plan swap -o json").await.json();
        assert!(plan["description"].to_string().contains("propose it again"), "{plan}");
    }

    // Raw keys belong to no environment. The protection moves to `b`, which has not agreed.
    run_all(&member, &[agree, "--tenant b kv put k v", "tenant swap a b"]).await;
    assert_eq!(owner(&member, "shop/d0").await, "b");
    run(&member, "tenant swap b a").await.ok();
    assert_eq!(owner(&member, "shop/d0").await, "a");

    run_all(&member, &[agree, "tenant swap a b", "--tenant a flag off shop/pay --env prod"]).await;
    run(&member, "tenant swap a b").await.ok();
    assert_eq!(owner(&member, "shop/d0").await, "a");

    // It is no undo if the tenant without protection has changed.
    run_all(&member, &[agree, "tenant swap a b", "--tenant a config set shop/d0 /more 3"]).await;
    assert_refused(&member, "tenant swap a b", "TENANT_SWAP_NOT_AGREED").await;
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_reveals_another_tenant_only_if_that_has_agreed() {
    let member = with_protection().await;
    run_all(
        &member,
        &[
            "tenant create c",
            "--tenant b config set shop/d0 /owner confidential",
            "tenant allow-swap b c",
            "tenant create b --admin cn:nobody",
        ],
    )
    .await;
    let plan = async |tenants: &str| {
        let line = format!("tenant allow-swap {tenants} --dry-run -o json");
        run(&member, &line).await.json()
    };

    let hidden = plan("a b").await;
    assert!(!hidden.to_string().contains("confidential"), "{hidden}");
    let hints = |plan: &Value, name| plan["description"]["hints"].to_string().replace(name, "");
    assert_eq!(hints(&hidden, " b"), hints(&plan("a missing").await, " missing"));
    assert!(plan("c b").await.to_string().contains("confidential"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_gets_its_first_answer() {
    let member = with_protection().await;
    run(&member, "tenant allow-swap a b --break-glass -m restore").await.ok();
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let mut answers = vec![];
    for number in 0..2 {
        let swap = SwapTenantsRequest { name: "a".into(), other: "b".into(), ..Default::default() };
        let mut request = tonic::Request::new(swap);
        request.metadata_mut().insert("meridian-request-id", "same".parse().unwrap());
        answers.push(tenants.swap(request).await.unwrap().into_inner().description.unwrap());

        assert_eq!(owner(&member, "shop/d0").await, "b");
        assert_eq!(history(&member, "shop/d0").await.len(), 2 + number);
        // A new request would now be refused.
        run(&member, &format!("--tenant a config set shop/d0 /more {number}")).await.ok();
    }
    assert_eq!(answers[0], answers[1]);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_command_continues_an_interrupted_swap() {
    let member = with_documents(0).await;
    let copy = client(&member, "b").await;
    for number in 10..27 {
        copy.put(format!("k/{number}"), vec![7_u8; 1 << 20]).await.unwrap();
    }
    for step in [SwapStep::Begin, SwapStep::Continue, SwapStep::Continue] {
        copy.tenant_swap_step("a", "b", TenantPart::default(), step).await.unwrap();
    }

    let member = member.restart().await;
    let (live, copy) = (client(&member, "a").await, client(&member, "b").await);
    assert!(live.get("k/11").await.unwrap().is_some() && live.get("k/12").await.unwrap().is_none());
    assert_eq!(run(&member, "tenant show a -o json").await.json()["unfinished_swap"], "b");
    for other in ["a b --from-key k/11", "a b --configuration", "default b"] {
        assert_refused(&member, &format!("tenant swap {other}"), "TENANT_SWAP_UNFINISHED").await;
    }
    for removal in ["delete a --yes", "delete b --yes", "shred b"] {
        assert_refused(&member, &format!("tenant {removal}"), "TENANT_SWAP_UNFINISHED").await;
    }
    let again = run(&member, "tenant restore a b --from missing --identity missing").await;
    assert!(again.err.contains("partly swapped") && !again.err.contains("delete"), "{again:?}");
    let plan = run(&member, "tenant allow-swap a default --dry-run").await;
    assert!(format!("{plan:?}").contains("only partly swapped with tenant b"), "{plan:?}");

    assert_eq!(run(&member, "tenant swap b a -o json").await.json()["continued"], true);
    let keys = run(&member, "tenant diff a b").await;
    assert_eq!(keys.ok().matches("- key k/").count(), 17, "{keys:?}");

    // The answer of the last part is lost. Only the command after that is an undo.
    let last = TenantPart { key_start: "k/26".into(), ..TenantPart::default() };
    copy.tenant_swap_step("a", "b", last, SwapStep::Begin).await.unwrap();
    for has_key in [&copy, &live] {
        run(&member, "tenant swap a b --from-key k/26").await.ok();
        assert!(has_key.get("k/26").await.unwrap().is_some());
        assert!(live.get("k/25").await.unwrap().is_some());
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_swap_that_nobody_acknowledged_does_not_pass_for_a_later_one() {
    let member = with_documents(0).await;
    let (live, copy) = (client(&member, "a").await, client(&member, "b").await);
    for tenant in ["a", "b"] {
        run(&member, &format!("--tenant {tenant} config set shop/d0 /owner {tenant}")).await.ok();
    }
    // With these, one step writes several revisions.
    for number in 0..3 {
        copy.put(format!("k/{number}"), vec![7_u8; 1 << 20]).await.unwrap();
    }
    let interrupted = || copy.tenant_swap_step("a", "b", TenantPart::default(), SwapStep::Begin);

    // Keys of leases are no part of a swap.
    interrupted().await.unwrap();
    let lease = run(&member, "--tenant a lease grant 600 -o json").await.json();
    let put = format!("--tenant a kv put held x --lease {}", lease["id"].as_str().unwrap());
    run(&member, &put).await.ok();
    assert_eq!(run(&member, "tenant swap a b -o json").await.json()["continued"], true);
    assert!(live.get("k/2").await.unwrap().is_some());

    for change in ["a kv put new x", "b kv del k/1", "b config set shop/d0 /more 1"] {
        interrupted().await.unwrap();
        run(&member, &format!("--tenant {change}")).await.ok();
        for line in ["tenant swap a b", "tenant swap b a"] {
            assert_refused(&member, line, "TENANT_ALREADY_SWAPPED").await;
            assert_eq!(owner(&member, "shop/d0").await, "a");
        }

        assert_eq!(
            run(&member, "tenant swap a b --again -o json").await.json()["continued"],
            false
        );
        assert_eq!(owner(&member, "shop/d0").await, "b");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_earlier_keys_of_segments_stay_for_labels_and_a_revert() {
    let member = with_documents(0).await;
    let folder = tempfile::tempdir().unwrap();
    // The keys of `b` need several writes.
    for (tenant, count) in [("a", 3), ("b", 80_000)] {
        let file = folder.path().join(tenant);
        let keys: Vec<_> = (0..count).map(|number| format!("{tenant}{number}")).collect();
        std::fs::write(&file, keys.join("\n")).unwrap();
        let import = format!("flag segment import shop vips --file {}", file.display());
        let rule = "flag rule shop pay vip --segment vips --serve on";
        for line in [&import, "flag create shop pay", rule, "label set before"] {
            run(&member, &format!("--tenant {tenant} {line}")).await.ok();
        }
    }
    let assert_vips = async |tenant: &str, options: &str, of: &str| {
        for user in ["a", "b"] {
            let line = format!(
                "--tenant {tenant} flag evaluate shop pay --targeting-key {user}2{options}"
            );
            let found = run(&member, &format!("{line} -o json")).await.json();
            assert_eq!(found["value"], user == of, "{line}: {found}");
        }
    };

    run(&member, "tenant swap a b").await.ok();
    let swap = history(&member, "--limit 1").await.remove(0);
    for (tenant, other) in [("a", "b"), ("b", "a")] {
        let put = run(&member, &format!("--tenant {tenant} kv put later x -o json")).await.json();
        run(&member, &format!("--tenant {tenant} kv compact {}", put["revision"])).await.ok();
        assert_vips(tenant, "", other).await;
        assert_vips(tenant, " --at before", tenant).await;
    }

    let revert = format!("--tenant a change revert {}", swap["id"].as_str().unwrap());
    run_all(&member, &[&revert, "--tenant b config rollback --to before"]).await;
    for tenant in ["a", "b"] {
        assert_vips(tenant, "", tenant).await;
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_are_only_restored_into_an_incomplete_tenant() {
    let member = with_documents(0).await;
    let client = client(&member, "default").await;
    let restore =
        async |name: &str, id: u32, rows: &[(&str, &'static str, &'static str)], finish| {
            let rows = rows.iter().map(|(space, key, value)| TenantRow {
                space: (*space).into(),
                key: (*key).into(),
                value: (*value).into(),
            });
            let (name, rows) = (name.to_owned(), rows.collect());
            let id = if id == 0 { String::new() } else { id.to_string() };
            let request = RestoreTenantRequest { name, id, rows, finish, ..Default::default() };
            let answer = client.tenant_restore(request).await;
            answer.map_err(|error| error.code().unwrap().to_owned())
        };

    let id = restore("new", 0, &[], false).await.unwrap().id;
    let listed = run(&member, "tenant list -o table").await;
    assert!(listed.ok().contains("new: incomplete"), "{listed:?}");
    assert_refused(&member, "tenant swap a new", "TENANT_INCOMPLETE").await;
    let diff = run(&member, "tenant diff a new").await;
    assert!(diff.err.contains("the restore of tenant new is not finished"), "{diff:?}");
    for row in [
        ("config", "ashop", "no row"),
        // A valid row, whose state is no environment; and a kind of row that is not restored.
        ("config", "eprod", "\x01\x01x\x01\0\x01a\0\x01c\0"),
        ("config", "l", "\x01\x02\0\0\x01\0\x01a\0\x01c\0"),
        ("access", "user/root", ""),
        ("segment", "s", ""),
        ("credentials", "token", ""),
    ] {
        assert_eq!(restore("new", id, &[row], false).await.unwrap_err(), "TENANT_ROW_INVALID");
    }

    let rows = [("raw", "k", "v"), ("config", "ashop", "\x01\x02\0\0\x01\0\x01a\0\x01c\0")];
    restore("new", id, &rows, false).await.unwrap();
    let other = client.tenant_show("a").await.unwrap().id;
    assert_eq!(restore("new", other, &rows[..1], false).await.unwrap_err(), "TENANT_NOT_RESTORING");
    assert!(!restore("new", id, &[], true).await.unwrap().is_incomplete);
    for (name, id) in [("new", id), ("a", other)] {
        assert_eq!(restore(name, id, &rows[..1], false).await.unwrap_err(), "TENANT_NOT_RESTORING");
        assert_eq!(restore(name, 0, &[], false).await.unwrap_err(), "TENANT_EXISTS");
    }
    assert!(run(&member, "--tenant new app list").await.ok().contains("shop"));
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
async fn a_marked_value_stays_hidden_in_the_record_of_a_swap() {
    let member = with_documents(0).await;
    let schema = r#"{"properties": {"margin": {"writeOnly": true}}}"#;
    run_with_input(&member, "--tenant a schema put deal -f -", schema).await.ok();
    for line in ["config set shop/deal /margin generous", "schema bind deal shop/deal"] {
        run(&member, &format!("--tenant a {line}")).await.ok();
    }
    run(&member, "--tenant b config set shop/deal /margin none").await.ok();
    run(&member, "tenant swap a b").await.ok();

    let shown = run(&member, "--tenant a config history shop/deal --limit 1").await;
    assert!(shown.ok().contains("swap with") && !shown.ok().contains("generous"), "{shown:?}");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_swapped_if_the_record_exceeds_the_quota() {
    let member = with_documents(3).await;
    let tenant = run(&member, "tenant show a -o json").await.json();
    let quota = tenant["usage"]["bytes"].as_u64().unwrap() + 20_000;
    run(&member, &format!("tenant quota a --bytes {quota}")).await.ok();
    assert_refused(&member, "tenant swap a b", "QUOTA_EXCEEDED").await;
    assert_eq!(owner(&member, "shop/d0").await, "a");
    assert_eq!(history(&member, "--find swap").await.len(), 0);

    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_swap_of_a_part_leaves_no_key_that_violates_its_schema() {
    let member = with_documents(0).await;
    run_with_input(&member, "--tenant a schema put job -f -", r#"{"type": "object"}"#).await.ok();
    run_all(
        &member,
        &[
            "--tenant a schema bind job --raw-prefix jobs/",
            "--tenant b kv put jobs/1 {}",
            r#"--tenant b kv put jobs/2 "confidential""#,
        ],
    )
    .await;
    let diff = run(&member, "tenant diff a b").await;
    assert!(diff.ok().contains("- configuration schema of keys jobs/*\n"), "{diff:?}");

    for part in [
        "a b --key-prefix jobs/",
        "b a --from-key j",
        "a b --configuration",
        "a b --configuration --key-prefix jobs/1",
        "a b --configuration --from-key k",
    ] {
        let refused = run(&member, &format!("tenant swap {part}")).await;
        assert!(refused.err.contains("jobs/2 of tenant b violates schema job/1"), "{refused:?}");
        assert!(!refused.err.contains("confidential"), "{refused:?}");
    }
    assert_eq!(run(&member, "tenant diff a b").await.ok(), diff.ok());

    for part in [" --key-prefix jobs/1", " --configuration --key-prefix jobs/2", ""] {
        run(&member, &format!("tenant swap a b{part}")).await.ok();
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rollouts_that_stay_and_stops_that_arrive_are_named() {
    let member = with_documents(0).await;
    run_all(
        &member,
        &[
            "--tenant a flag create shop/pay --default on",
            "--tenant b flag create shop/pay --default on",
            "--tenant b flag off shop/pay",
            "--tenant a config set shop/limits /max 1 --env prod --propose=slow",
            "--tenant a rollout start slow --step 100%:1h",
        ],
    )
    .await;
    let kinds =
        |hints: &[Value]| -> Vec<Value> { hints.iter().map(|it| it["kind"].clone()).collect() };

    let diff = run(&member, "tenant diff a b -o json").await;
    let stop = json!({"kind": "configuration", "name": "stop of flag shop/pay at defaults", "difference": "added"});
    assert_eq!(diff.json(), stop);
    let hints: Vec<Value> = diff.err.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
    assert_eq!(kinds(&hints), ["stopped", "rollout-continues"]);
    assert_eq!(hints[1]["command"], "meridian --tenant a rollout abort slow");

    let swapped = run(&member, "tenant swap a b -o json").await.json();
    assert_eq!(kinds(swapped["descriptions"][0]["hints"].as_array().unwrap()), kinds(&hints));
    assert_eq!(run(&member, "tenant diff a b").await.ok(), "no differences\n");
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_swap_and_its_undo_name_the_exceptions_of_stops_that_end() {
    let member = with_documents(0).await;
    let before = [
        "--tenant a flag create shop/pay --default on",
        "--tenant b flag create shop/pay --default on",
        "--tenant a flag off shop/pay",
        "--tenant a flag on shop/pay --env prod",
    ];
    run_all(&member, &before).await;

    let remedy = "meridian --tenant a flag on shop/pay --env prod";
    for text in ["is stopped there, also after an undo", "stays stopped at environment/prod"] {
        let swapped = run(&member, "tenant swap a b").await;
        assert!(swapped.err.contains(text) && swapped.err.contains(remedy), "{swapped:?}");
        let flag = run(&member, "--tenant a config get shop/flags /flags/pay/enabled --env prod");
        assert_eq!(flag.await.ok(), "false\n");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plan_says_that_a_deleted_secret_prevents_the_swap() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    for tenant in ["a", "b"] {
        run(&member, &format!("tenant create {tenant}")).await.ok();
        run(&member, &format!("--tenant {tenant} app create shop")).await.ok();
        run_with_input(&member, &format!("--tenant {tenant} secret put shop/db"), "x").await.ok();
    }
    run(&member, "--tenant b config set shop/db /password ${secret:shop/db}").await.ok();
    run(&member, "--tenant a secret delete shop/db --yes").await.ok();

    let diff = run(&member, "tenant diff a b").await;
    assert!(diff.err.contains("in tenant a, the swap will be refused"), "{diff:?}");
    assert!(diff.err.contains("shop/db; first run") && !diff.err.contains("brings back"));
    assert_refused(&member, "tenant swap a b", "TENANT_SWAP_LACKS_SECRETS").await;

    run(&member, "--tenant a secret restore shop/db").await.ok();
    assert!(!run(&member, "tenant diff a b").await.err.contains("refused"));
    run(&member, "tenant swap a b").await.ok();
    member.stop().await;
}
