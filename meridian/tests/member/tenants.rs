//! Tenants over real sockets: isolation, quotas, and the errors for exceeded quotas.

use meridian_proto::api::v1::tenant_service_client::TenantServiceClient;
use meridian_proto::api::v1::{
    ChangeTenantRequest, CreateTenantRequest, DeleteTenantRequest, ListTenantsRequest, Quota,
};
use meridian_proto::etcdserverpb::lease_client::LeaseClient;
use meridian_proto::etcdserverpb::{DeleteRangeRequest, LeaseGrantRequest, LeaseKeepAliveRequest};
use tonic::Code;

use crate::command_line::{run, run_with_input};
use crate::requests::{assert_refused, bytes, get, prefix, put, under};
use crate::test_member::TestMember;

#[tokio::test(flavor = "multi_thread")]
async fn tenants_have_keys_revisions_and_quotas_of_their_own() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let unknown = kv.put(under("team-a", put("k", "v"))).await.unwrap_err();
    assert_refused(&unknown, Code::NotFound, "meridian: tenant \"team-a\" does not exist");
    let create = CreateTenantRequest {
        name: "team-a".into(),
        quota: Some(Quota { keys: 2, requests_per_second: 1000, ..Quota::default() }),
        retention: None,
        administrator: String::new(),
    };
    let created = tenants.create(create.clone()).await.unwrap().into_inner().tenant.unwrap();
    assert_eq!((created.name.as_str(), created.revision), ("team-a", 1));
    assert_eq!(tenants.create(create).await.unwrap_err().code(), Code::AlreadyExists);

    kv.put(put("k", "default's")).await.unwrap();
    kv.put(put("k2", "default's")).await.unwrap();
    let other_tenant = kv.put(under("team-a", put("k", "a's"))).await.unwrap().into_inner();
    assert_eq!(other_tenant.header.unwrap().revision, 2);
    let read = kv.range(under("team-a", prefix("\0", "\0"))).await.unwrap().into_inner();
    assert_eq!((read.count, read.kvs[0].value.clone()), (1, bytes("a's")));

    kv.put(under("team-a", put("k2", ""))).await.unwrap();
    let full = kv.put(under("team-a", put("k3", ""))).await.unwrap_err();
    assert_eq!(full.code(), Code::ResourceExhausted);
    let hint = full.metadata().get("meridian-hint").unwrap().to_str().unwrap().to_owned();
    assert!(hint.contains("team-a") && hint.contains("of 2 keys"), "{hint}");
    let delete = DeleteRangeRequest { key: bytes("k2"), ..DeleteRangeRequest::default() };
    kv.delete_range(under("team-a", delete)).await.unwrap();

    let all = tenants.list(ListTenantsRequest {}).await.unwrap().into_inner().tenants;
    let names: Vec<_> = all.iter().map(|tenant| tenant.name.as_str()).collect();
    assert_eq!(names, ["default", "team-a"]);
    assert_eq!(all[1].usage.unwrap().keys, 1);
    tenants.delete(DeleteTenantRequest { name: "team-a".into() }).await.unwrap();
    assert_eq!(kv.range(under("team-a", get("k"))).await.unwrap_err().code(), Code::NotFound);
    let error = tenants.delete(DeleteTenantRequest { name: "default".into() }).await.unwrap_err();
    assert_eq!(error.code(), Code::FailedPrecondition);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_above_the_rate_limit_are_rejected() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let quota = Some(Quota { requests_per_second: 3, ..Quota::default() });
    let create = CreateTenantRequest {
        name: "slow".into(),
        quota,
        retention: None,
        administrator: String::new(),
    };
    tenants.create(create).await.unwrap();
    let mut refusal = None;
    for _ in 0..100 {
        if let Err(status) = kv.range(under("slow", get("k"))).await {
            refusal = Some(status);
            break;
        }
    }
    let refusal = refusal.unwrap();
    assert_refused(&refusal, Code::ResourceExhausted, "etcdserver: too many requests");
    let hint = refusal.metadata().get("meridian-hint").unwrap().to_str().unwrap();
    assert!(hint.contains("slow") && hint.contains("3 requests per second"), "{hint}");
    kv.range(get("k")).await.unwrap();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_of_leases_are_not_rejected_above_the_rate_limit() {
    let member = TestMember::start().await;
    let mut leases = LeaseClient::new(member.channel().await);
    leases.lease_grant(LeaseGrantRequest { ttl: 60, id: 7 }).await.unwrap();
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let change = ChangeTenantRequest {
        name: "default".into(),
        quota: Some(Quota { requests_per_second: 1, ..Quota::default() }),
        retention: None,
    };
    tenants.change(change).await.unwrap();
    let mut kv = member.kv().await;
    while kv.range(get("k")).await.is_ok() {}
    let renewals = tokio_stream::iter([LeaseKeepAliveRequest { id: 7 }; 5]);
    let mut renewed = leases.lease_keep_alive(renewals).await.unwrap().into_inner();
    let mut count = 0;
    while let Some(renewal) = renewed.message().await.unwrap() {
        assert_eq!(renewal.ttl, 60);
        count += 1;
    }
    assert_eq!(count, 5);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leases_expire_although_their_tenant_is_above_its_rate_limit() {
    let member = TestMember::start().await;
    let mut leases = LeaseClient::new(member.channel().await);
    let grant = LeaseGrantRequest { ttl: 2, id: 7 };
    leases.lease_grant(grant).await.unwrap();
    let mut tenants = TenantServiceClient::new(member.channel().await);
    let change = ChangeTenantRequest {
        name: "default".into(),
        quota: Some(Quota { requests_per_second: 1, ..Quota::default() }),
        retention: None,
    };
    tenants.change(change).await.unwrap();
    let tenant = member.server().pipeline.store.tenant_named("default");
    let tenant = tenant.unwrap();
    let mut kv = member.kv().await;
    let began = std::time::Instant::now();
    // Continuous requests use the whole rate limit, but lease expiry does not count against it.
    while tenant.root().lease(7).is_some() {
        let _ = kv.range(get("k")).await;
        assert!(began.elapsed().as_secs() < 60, "the lease does not expire");
    }
    for path in ["/livez", "/readyz", "/health"] {
        assert_eq!(member.http("GET", path).await.0, 200, "{path}");
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stops_pass_while_a_program_uses_up_the_rate_limit() {
    let member = TestMember::start().await;
    for line in [
        "app create shop",
        "flag create shop/new --rollout 30",
        "access role put leaked",
        "tenant quota default --requests-per-second 1",
    ] {
        run(&member, line).await.ok();
    }

    let mut kv = member.kv().await;
    while kv.range(get("k")).await.is_ok() {}
    let program = tokio::spawn(async move {
        loop {
            let _ = kv.range(get("k")).await;
        }
    });
    run(&member, "flag off shop/new").await.ok();
    run(&member, "access role delete leaked").await.ok();
    program.abort();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn diff_and_swap_name_the_secrets_that_differ() {
    let member = TestMember::with(&[("encryption", "true")]).await;
    for name in ["a", "b"] {
        run(&member, &format!("tenant create {name}")).await.ok();
        for secret in ["db", name] {
            let put = format!("--tenant {name} secret put shop/{secret}");
            run_with_input(&member, &put, name).await.ok();
        }
    }

    let diff = run(&member, "tenant diff a b").await;
    assert_eq!(diff.ok(), "- secret shop/a\n~ secret shop/db\n+ secret shop/b\n3 differences\n");
    assert_eq!(run(&member, "tenant diff a a").await.ok(), "no differences\n");
    let swap = run(&member, "tenant swap a b").await;
    assert!(swap.err.contains("they differ in tenant b: shop/a, shop/b, shop/db"), "{swap:?}");

    // Tenants with different keys do not get each other's secrets.
    run(&member, "--tenant a app create shop").await.ok();
    run(&member, "--tenant a config set shop/db /password ${secret:shop/a}").await.ok();
    for line in ["tenant swap a b", "tenant swap b a --configuration"] {
        let refused = run(&member, line).await;
        assert!(refused.err.contains("which it lacks: shop/a"), "{refused:?}");
    }
    run_with_input(&member, "--tenant b secret put shop/a", "own").await.ok();
    run(&member, "tenant swap a b").await.ok();

    // The history still describes a document whose secret is gone.
    let in_b = async |line: &str| run(&member, &format!("--tenant b {line}")).await.ok().to_owned();
    let written = in_b("config set shop/db /password none").await;
    in_b("secret delete shop/a --yes --permanently").await;
    let revision = member
        .kv()
        .await
        .put(under("b", put("k", "v")))
        .await
        .unwrap()
        .into_inner()
        .header
        .unwrap()
        .revision;
    in_b(&format!("kv compact {revision}")).await;
    let shown = in_b(&format!("change show {}", written.split_whitespace().last().unwrap())).await;
    assert!(shown.contains("~ /password") && !shown.contains("new document"), "{shown}");
    member.stop().await;
}

/// Overwrites one key of a tenant until that is refused. Returns the hint, and the last revision.
async fn overwrite_until_refused(member: &TestMember, tenant: &'static str) -> (String, i64) {
    let (mut kv, mut revision, mut hint) = (member.kv().await, 0, String::new());
    for bytes in [100_000, 2_000] {
        let value = "x".repeat(bytes);
        let refusal = loop {
            match kv.put(under(tenant, put("status", &value))).await {
                Ok(written) => revision = written.into_inner().header.unwrap().revision,
                Err(refusal) => break refusal,
            }
        };
        assert_eq!(refusal.metadata().get("meridian-code").unwrap(), "QUOTA_EXCEEDED");
        refusal.metadata().get("meridian-hint").unwrap().to_str().unwrap().clone_into(&mut hint);
    }
    (hint, revision)
}

#[tokio::test(flavor = "multi_thread")]
async fn old_versions_stop_only_the_tenant_that_wrote_them() {
    for (quota, cluster) in [("200000", "2000000"), ("0", "2000000"), ("200000", "-1")] {
        let member = TestMember::with(&[("quota-backend-bytes", cluster)]).await;
        let mut tenants = TenantServiceClient::new(member.channel().await);
        for name in
            ["loop".into(), "busy".into()].into_iter().chain((0..18).map(|n| format!("t{n}")))
        {
            let create = CreateTenantRequest { name, ..CreateTenantRequest::default() };
            tenants.create(create).await.unwrap();
        }
        run(&member, &format!("tenant quota loop --bytes {quota}")).await.ok();
        let mut kv = member.kv().await;
        // More than an equal share.
        kv.put(under("busy", put("data", &"x".repeat(120_000)))).await.unwrap();

        let (hint, revision) = overwrite_until_refused(&member, "loop").await;
        assert!(hint.contains("tenant loop") && hint.contains("kv compact REVISION"), "{hint}");
        kv.put(under("busy", put("small", &"x".repeat(3_000)))).await.unwrap();
        assert!(!run(&member, "alarm list").await.ok().contains("NOSPACE"));
        if quota != "0" {
            assert!(hint.contains("of 200000 bytes"), "{hint}");
        }
        run(&member, &format!("--tenant loop kv compact {revision}")).await.ok();
        kv.put(under("loop", put("status", &"x".repeat(50_000)))).await.unwrap();
        member.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_with_more_old_versions_than_its_quota_can_halt_delete_and_compact() {
    let member = TestMember::start().await;
    let mut kv = member.kv().await;
    run(&member, "app create shop").await.ok();
    run(&member, "config set shop/limits /max 1").await.ok();
    for _ in 0..60 {
        kv.put(put("status", &"x".repeat(100_000))).await.unwrap();
    }
    run(&member, "tenant quota default --bytes 200000").await.ok();
    assert_eq!(kv.put(put("k", "v")).await.unwrap_err().code(), Code::ResourceExhausted);
    for line in ["halt --reason full", "config unset shop/limits", "kv delete status"] {
        run(&member, line).await.ok();
    }
    let revision = kv.range(get("k")).await.unwrap().into_inner().header.unwrap().revision;
    run(&member, &format!("kv compact {revision}")).await.ok();
    kv.put(put("k", "v")).await.unwrap();
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_store_accepts_kill_switches_and_nothing_else() {
    let member = TestMember::with(&[("quota-backend-bytes", "300000")]).await;
    for line in ["app create shop", "env create prod"] {
        run(&member, line).await.ok();
    }
    for flag in ["a", "b", "c"] {
        run(&member, &format!("flag create shop/{flag} --default on")).await.ok();
    }
    run(&member, "env change prod --approvals 1").await.ok();

    // The last steps are smaller than a kill switch.
    let mut kv = member.kv().await;
    for size in [10_000, 1] {
        run(&member, "alarm disarm").await.ok();
        while kv.put(put("status", &"x".repeat(size))).await.is_ok() {}
    }
    assert!(run(&member, "alarm list").await.ok().contains("NOSPACE"));

    for line in [
        "flag off shop/a --everywhere --break-glass -m outage",
        "flag off shop/b --env prod --break-glass -m outage",
        "--as ann flag off shop/c --env prod --propose=stop",
        "--as bob change approve stop",
        "--as ann change apply stop",
    ] {
        run(&member, line).await.ok();
    }
    for flag in ["a", "b", "c"] {
        let value = run(&member, &format!("flag evaluate shop/{flag} --env prod")).await;
        assert_eq!(value.ok().trim(), "false", "{flag}");
    }

    let rollout = run(&member, "flag rollout shop/b 5 --env prod --break-glass -m again").await;
    assert!(rollout.err.contains("`meridian status` names what fills"), "{}", rollout.err);
    member.stop().await;
}
