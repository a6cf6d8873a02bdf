//! What Meridian is for, shown on real processes in a few seconds.
//!
//! These tests do what a user would do, with the command line and the SDK. `cargo long-tests` has
//! the details and the faults. Nothing here measures time, so they also pass on a busy machine.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::indexing_slicing,
    reason = "a test fails by panicking"
)]

mod cluster;

use meridian_client::config::Live;
use meridian_client::{Client, Options};
use serde_json::Value;

use self::cluster::{Cluster, Member, eventually};

/// The settings of the shop, as a running program follows them.
async fn follow_settings(endpoints: Vec<String>) -> Live<Value> {
    let client = Client::lazy(endpoints, Options::default()).unwrap();
    client.config("shop").document("settings").live().await.unwrap()
}

fn wait_for_max_items(settings: &Live<Value>, expected: u32) {
    eventually("the program has the new value", || {
        (settings.get()["max_items"] == expected).then_some(())
    });
}

#[tokio::test(flavor = "multi_thread")]
async fn every_member_has_a_write_and_a_program_follows_changes_after_the_leader_is_killed() {
    let mut cluster = Cluster::start(3);
    cluster.members[0].run_until_accepted("app create shop");
    cluster.members[0].run_until_accepted("config set shop/settings /max_items 50");
    for member in &cluster.members {
        assert_eq!(member.run_until_accepted("config get shop/settings /max_items"), "50");
    }

    let settings = follow_settings(cluster.endpoints()).await;
    wait_for_max_items(&settings, 50);

    cluster.kill_leader();
    assert_eq!(cluster.members[1].run_until_accepted("config get shop/settings /max_items"), "50");
    cluster.members[0].run_until_accepted("config set shop/settings /max_items 100");
    wait_for_max_items(&settings, 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_learner_catches_up_and_serves_programs_without_a_vote() {
    let mut cluster = Cluster::start(1);
    cluster.members[0].run("app create shop");
    cluster.members[0].run("config set shop/settings /max_items 50");

    cluster.add_learner();
    let [voter, learner] = &cluster.members[..] else { unreachable!() };
    let settings = follow_settings(vec![learner.endpoint()]).await;
    wait_for_max_items(&settings, 50);

    learner.run_until_accepted("config set shop/settings /max_items 100");
    wait_for_max_items(&settings, 100);

    // With a vote, the learner would be needed for a majority of two.
    learner.freeze();
    voter.run("config set shop/settings /max_items 200");
}

#[test]
fn tenants_do_not_see_each_other() {
    let cluster = Cluster::start(1);
    let member = &cluster.members[0];
    for tenant in ["red", "blue"] {
        member.run(&format!("tenant create {tenant}"));
        member.run(&format!("--tenant {tenant} kv put colour {tenant}"));
    }
    member.run("--tenant red app create shop");

    assert_eq!(member.run("--tenant red kv get colour --print-value-only"), "red");
    assert_eq!(member.run("--tenant blue kv get colour --print-value-only"), "blue");
    assert!(member.run("--tenant red app list").contains("shop"));
    assert!(!member.run("--tenant blue app list").contains("shop"));
}

#[test]
fn a_backup_restores_the_values_after_the_cluster_is_lost() {
    let cluster = Cluster::start(1);
    let member = &cluster.members[0];
    member.run("app create shop");
    member.run("config set shop/settings /max_items 50");

    let safe = tempfile::tempdir().unwrap();
    let in_safe = |name: &str| safe.path().join(name).display().to_string();
    let (archive, key) = (in_safe("archive"), in_safe("key.txt"));
    std::fs::create_dir(&archive).unwrap();
    let created = member.run(&format!("backup keygen {key}"));
    let recipient = created.split_whitespace().find(|word| word.starts_with("age1")).unwrap();
    member.run(&format!("backup set --location {archive} --recipient {recipient}"));
    member.run_until_accepted("backup now");
    drop(cluster);

    let restored = Member::restore(safe.path(), &format!("--from {archive} --identity {key}"));
    assert_eq!(restored.run("config get shop/settings /max_items"), "50");
}

#[test]
fn nobody_changes_production_alone() {
    let cluster = Cluster::start(1);
    let member = &cluster.members[0];
    member.run("app create shop");
    member.run("env create prod");
    member.run("config set shop/settings /max_items 50");
    member.run("env change prod --approvals 1");
    let in_production = || member.run("config get shop/settings /max_items --env prod");

    let change = "--as ann config set shop/settings /max_items 200 --env prod";
    assert!(member.try_run(change).unwrap_err().contains("approval"));
    member.run(&format!("{change} --propose=sale -m sale"));
    member.try_run("--as ann change approve sale").unwrap_err();
    member.try_run("--as ann change apply sale").unwrap_err();
    assert_eq!(in_production(), "50");

    assert!(member.run("--as bob change plan sale").contains("200"));
    member.run("--as bob change approve sale");
    member.run("--as ann change apply sale");
    assert_eq!(in_production(), "200");
}
