//! A steady load reaches a steady state: the retention survives restarts, old versions give way to
//! writes, and the alarm about space ends with its cause.

use std::time::Duration;

use futures::future::join_all;
use meridian_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use meridian_proto::etcdserverpb::{AlarmRequest, AlarmType, RangeRequest, alarm_request};
use tonic::Code;

use crate::command_line::run;
use crate::requests::{get, put, under};
use crate::test_member::TestMember;

const BY_SPACE: [(&str, &str); 2] =
    [("quota-backend-bytes", "1000000"), ("auto-compaction-by-space", "true")];

/// Writes a value of some size, and returns its revision.
async fn write(member: &TestMember, tenant: &'static str, key: &str, bytes: usize) -> i64 {
    let written = member.kv().await.put(under(tenant, put(key, &"x".repeat(bytes)))).await;
    written.unwrap().into_inner().header.unwrap().revision
}

async fn is_readable(member: &TestMember, tenant: &'static str, revision: i64) -> bool {
    match member.kv().await.range(under(tenant, RangeRequest { revision, ..get("k") })).await {
        Ok(_) => true,
        Err(error) if error.code() == Code::OutOfRange => false,
        Err(error) => panic!("{error:?}"),
    }
}

async fn has_alarm(member: &TestMember) -> bool {
    run(member, "alarm list").await.ok().contains("NOSPACE")
}

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    for _ in 0..600 {
        if holds().await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    panic!("not within 30 seconds: {what}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_restarts_more_often_than_its_retention_compacts() {
    let mut member = TestMember::with(&[("auto-compaction-retention", "4s")]).await;
    run(&member, "tenant create long --keep-for 1h").await.ok();
    let mut first = 0;
    for tenant in ["long", "default"] {
        first = write(&member, tenant, "k", 1).await;
        write(&member, tenant, "k", 2).await;
    }

    for _ in 0..15 {
        member = member.restart().await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        if !is_readable(&member, "default", first).await {
            assert!(is_readable(&member, "long", first).await);
            return member.stop().await;
        }
    }
    panic!("revision {first} is never compacted");
}

#[tokio::test(flavor = "multi_thread")]
async fn bursts_cost_only_the_history_of_their_tenant() {
    let member = TestMember::with(&BY_SPACE).await;
    for line in [
        "tenant create quiet",
        "tenant create own --keep-for 1h",
        "tenant create limited --bytes 100000",
        "app create shop",
        "config set shop/limits /max 41",
        "config set shop/limits /max 42",
    ] {
        run(&member, line).await.ok();
    }
    let mut first = 0;
    for (tenant, bytes) in [("quiet", 5_000), ("own", 100_000)] {
        first = write(&member, tenant, "k", bytes).await;
        write(&member, tenant, "k", bytes).await;
        write(&member, tenant, "k", 1).await;
    }

    // Each burst is larger than its quota, and the first follows a restart.
    let member = member.restart().await;
    for (tenant, bytes) in [("default", 200_000), ("limited", 30_000), ("default", 200_000)] {
        join_all((0..8).map(|_| write(&member, tenant, "k", bytes))).await;
    }

    assert!(!has_alarm(&member).await);
    for (tenant, is_kept) in
        [("quiet", true), ("own", true), ("default", false), ("limited", false)]
    {
        assert_eq!(is_readable(&member, tenant, first).await, is_kept, "{tenant}");
    }
    assert!(run(&member, "config history shop/limits").await.ok().contains("41"));
    until("the status has the reach of the history", async || {
        let history = &run(&member, "status -o json").await.json()["history"];
        history["oldest_revision"].as_i64() > Some(first) && history["oldest_time"].is_string()
    })
    .await;
    assert!(run(&member, "status").await.ok().contains("The history of keys reaches back to"));
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_alarm_ends_with_its_cause() {
    let member = TestMember::with(&BY_SPACE).await;
    let first = write(&member, "default", "k", 100_000).await;
    write(&member, "default", "k", 1).await;

    // A write that can never fit costs neither history nor the writes of others.
    let mut kv = member.kv().await;
    let refused = kv.put(put("huge", &"x".repeat(1_000_000))).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(!has_alarm(&member).await && is_readable(&member, "default", first).await);

    // Live data is never dropped.
    for key in ["a", "b", "c", "d"] {
        write(&member, "default", key, 245_000).await;
    }
    let refused = kv.put(put("e", &"x".repeat(245_000))).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    drop(kv);

    let member = member.restart().await;
    assert!(member.kv().await.put(put("k", "v")).await.is_err() && has_alarm(&member).await);
    run(&member, "kv delete a").await.ok();
    write(&member, "default", "e", 245_000).await;
    assert!(!has_alarm(&member).await);
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_refused_large_write_neither_stops_small_ones_nor_fails_the_status() {
    let member = TestMember::with(&BY_SPACE).await;
    run(&member, "tenant create shop").await.ok();
    for (key, bytes) in [("a", 700_000), ("b", 150_000)] {
        write(&member, "shop", key, bytes).await;

        // It exceeds the share of the first tenant, and the free space for the second.
        for tenant in ["shop", "default"] {
            let large = under(tenant, put("large", &"x".repeat(350_000)));
            let refused = member.kv().await.put(large).await.unwrap_err();
            assert_eq!(refused.code(), Code::ResourceExhausted);
        }
        assert!(!has_alarm(&member).await);

        write(&member, "shop", "small", 3_000).await;
        until("the status succeeds", async || run(&member, "status").await.code == 0).await;
    }
    member.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_alarm_that_was_raised_by_hand_stays_until_it_is_disarmed() {
    let member = TestMember::start().await;
    write(&member, "default", "k", 1).await;
    let raise = AlarmRequest {
        action: alarm_request::AlarmAction::Activate.into(),
        member_id: member.server().pipeline.ids.member,
        alarm: AlarmType::Nospace.into(),
    };
    MaintenanceClient::new(member.channel().await).alarm(raise).await.unwrap();

    assert!(member.kv().await.put(put("k", "v")).await.is_err() && has_alarm(&member).await);
    run(&member, "alarm disarm").await.ok();
    write(&member, "default", "k", 2).await;
    member.stop().await;
}
