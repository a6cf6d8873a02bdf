//! The journals of removed members: only that of a member that could not close it is lost.

use serde_json::Value;

use crate::cluster::members::until;
use crate::healing::processes::Processes;

/// Starts members with an audit trail, and waits until all have registered their journals.
async fn start(count: usize) -> Processes {
    let cluster = Processes::start(count);
    cluster.meridian(0, &["access", "role", "put", "audited"]);
    until("all journals are registered", async || {
        let gaps = cluster.try_meridian(0, &["audit", "gaps", "-o", "json"]).ok()?;
        let gaps: Value = serde_json::from_str(&gaps).unwrap();
        (gaps["journals"].as_array().unwrap().len() == count).then_some(())
    })
    .await;
    cluster
}

async fn id(cluster: &Processes, at: usize) -> String {
    format!("{:x}", cluster.status(at).await.unwrap().header.unwrap().member_id)
}

async fn wait_for_record(cluster: &Processes, at: usize, text: &str) {
    until(text, async || {
        let trail = cluster.try_meridian(at, &["audit", "tail", "--cluster", "-o", "json"]).ok()?;
        trail.contains(text).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn running_members_leave_all_their_records_and_no_gap() {
    let mut cluster = start(3).await;

    // The record of a member's own removal is the last one in its journal.
    for (leaving, through) in [(2, 2), (1, 0)] {
        let id = id(&cluster, leaving).await;
        let _ = cluster.try_meridian(through, &["member", "remove", &id]);
        assert_eq!(cluster.ended(leaving).code(), Some(5));
        wait_for_record(&cluster, 0, &format!("remove {id}")).await;
    }

    let gaps = cluster.meridian(0, &["audit", "gaps", "-o", "json"]);
    let gaps: Value = serde_json::from_str(&gaps).unwrap();
    assert_eq!(gaps["journals"].as_array().unwrap().len(), 1, "{gaps}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_records_again_after_its_removal_was_refused() {
    let cluster = start(1).await;
    let id = id(&cluster, 0).await;

    for _ in 0..2 {
        cluster.try_meridian(0, &["member", "remove", &id]).unwrap_err();
    }

    let refusals = ["audit", "search", "--cluster", "--outcome", "refused", "-o", "json"];
    until("both refusals are on the trail", async || {
        let found = cluster.meridian(0, &refusals);
        (found.matches(&format!("remove {id}")).count() == 2).then_some(())
    })
    .await;
    cluster.meridian(0, &["audit", "gaps"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_of_a_dead_member_is_lost_until_it_is_acknowledged() {
    let mut cluster = start(3).await;
    let id = id(&cluster, 2).await;
    cluster.kill(2);
    until("the removal", async || cluster.try_meridian(0, &["member", "remove", &id]).ok()).await;

    let error = cluster.try_meridian(0, &["audit", "gaps"]).unwrap_err();
    assert!(error.contains("meridian audit acknowledge"), "{error}");

    let acknowledge = ["audit", "acknowledge", "--reason", "the disk broke"];
    assert!(cluster.meridian(0, &acknowledge).contains(&id));
    wait_for_record(&cluster, 0, "the disk broke").await;
    cluster.meridian(0, &["audit", "gaps"]);
    assert!(cluster.meridian(0, &acknowledge).contains("no journal is lost"));
}
