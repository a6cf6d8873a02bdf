//! Recovery of a damaged or deleted log from other members.

use std::path::PathBuf;

use crate::healing::processes::{Processes, find, flip, segment};

/// Damages the body of the log entry with a value.
fn damage_body(cluster: &Processes, at: usize, value: &str) {
    let path = segment(&cluster.members[at].data);
    let place = find(&path, value.as_bytes()).expect("the value is in the log");
    flip(&path, place + 5);
}

/// Damages the header of the log entry with a value, after which it could also have been a vote.
fn damage_header(cluster: &Processes, at: usize, value: &str) {
    let path = segment(&cluster.members[at].data);
    let place = find(&path, value.as_bytes()).unwrap();
    let start = (0..place)
        .rev()
        .find(|at| {
            use std::os::unix::fs::FileExt;
            let mut magic = [0; 4];
            let file = std::fs::File::open(&path).unwrap();
            file.read_exact_at(&mut magic, *at).unwrap();
            &magic == b"MREC"
        })
        .unwrap();
    flip(&path, start + 30);
}

fn recovering(cluster: &Processes, at: usize) -> PathBuf {
    cluster.members[at].data.join("recovering")
}

/// Checks that a member takes part in commits: without one of the others, nothing is committed without it.
async fn takes_part(cluster: &mut Processes, at: usize) {
    cluster.converge().await;
    assert!(!recovering(cluster, at).exists());
    let another = (at + 1) % 3;
    cluster.kill(another);
    cluster.put(at, "together", "1").await;
    cluster.start_member(another);
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_entry_is_restored_from_another_member() {
    let mut cluster = Processes::start(3);
    let damaged = cluster.follower().await;
    cluster.fill(damaged, "early", 20).await;
    cluster.converge().await;
    cluster.kill(damaged);
    damage_body(&cluster, damaged, "value of early007");
    let leader = cluster.leader().await;
    cluster.fill(leader, "late", 20).await;
    cluster.start_member(damaged);
    let log = cluster.log_text(damaged);
    assert!(log.contains("is damaged at byte"), "{log}");
    assert!(log.contains("repaired from other members"), "{log}");
    assert!(!cluster.members[damaged].data.join("wal.damaged-1").exists());
    cluster.check(damaged, "early", 20).await;
    cluster.check(damaged, "late", 20).await;
    takes_part(&mut cluster, damaged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_recovers_from_its_only_undamaged_member() {
    let mut cluster = Processes::start(3);
    cluster.fill(0, "early", 20).await;
    cluster.converge().await;
    for at in 0..3 {
        cluster.kill(at);
    }
    damage_body(&cluster, 1, "value of early007");
    damage_body(&cluster, 2, "value of early007");
    damage_body(&cluster, 2, "value of early013");
    cluster.start_all();
    for at in 0..3 {
        cluster.check(at, "early", 20).await;
    }
    takes_part(&mut cluster, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_may_have_lost_its_vote_waits_for_all_other_voters() {
    let mut cluster = Processes::start(3);
    let damaged = cluster.follower().await;
    cluster.fill(damaged, "early", 10).await;
    cluster.converge().await;
    let leader = cluster.leader().await;
    let stopped = (0..3).find(|at| ![damaged, leader].contains(at)).unwrap();
    cluster.kill(damaged);
    damage_header(&cluster, damaged, "value of early007");
    cluster.kill(stopped);
    cluster.spawn(damaged);
    let waiting = "waiting for every other voter";
    cluster.logs(damaged, waiting).await;
    let note = std::fs::read_to_string(recovering(&cluster, damaged)).unwrap();
    assert!(note.starts_with("lost "), "{note:?}");
    // The member still waits after a restart.
    cluster.kill(damaged);
    cluster.spawn(damaged);
    cluster.logs(damaged, waiting).await;
    assert!(!cluster.is_ready(damaged));
    cluster.spawn(stopped);
    cluster.ready(damaged);
    cluster.ready(stopped);
    cluster.check(damaged, "early", 10).await;
    takes_part(&mut cluster, damaged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_its_log_does_not_start_as_a_new_one() {
    let mut cluster = Processes::start(3);
    let damaged = cluster.leader().await;
    cluster.fill(damaged, "early", 10).await;
    cluster.converge().await;
    cluster.kill(damaged);
    for part in ["wal", "history", "snapshots"] {
        std::fs::remove_dir_all(cluster.members[damaged].data.join(part)).unwrap();
    }
    cluster.start_member(damaged);
    let log = cluster.log_text(damaged);
    assert!(log.contains("the log is gone"), "{log}");
    cluster.check(damaged, "early", 10).await;
    takes_part(&mut cluster, damaged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_its_log_continues_after_its_stored_state() {
    let mut cluster = Processes::start(3);
    let damaged = cluster.follower().await;
    cluster.fill(damaged, "early", 10).await;
    let file = cluster.dir.path().join("backup").display().to_string();
    cluster.meridian(damaged, &["snapshot", "save", &file]);
    // The version store is newer than the snapshot.
    cluster.fill(damaged, "between", 10).await;
    cluster.stop(damaged);
    std::fs::remove_dir_all(cluster.members[damaged].data.join("wal")).unwrap();
    let leader = cluster.leader().await;
    cluster.fill(leader, "late", 10).await;
    cluster.start_member(damaged);
    for prefix in ["early", "between", "late"] {
        cluster.check(damaged, prefix, 10).await;
    }
    takes_part(&mut cluster, damaged).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_with_a_damaged_log_stops_and_says_what_to_do() {
    let mut cluster = Processes::start(1);
    let file = cluster.dir.path().join("backup");
    cluster.meridian(0, &["snapshot", "save", &file.display().to_string()]);
    cluster.fill(0, "early", 10).await;
    cluster.kill(0);
    // No state covers the entry then.
    std::fs::remove_dir_all(cluster.members[0].data.join("history")).unwrap();
    damage_body(&cluster, 0, "value of early007");
    let segment = segment(&cluster.members[0].data);
    let before = std::fs::read(&segment).unwrap();
    cluster.spawn(0);
    assert_eq!(cluster.ended(0).code(), Some(3));
    let log = cluster.log_text(0);
    for word in ["is damaged at byte", "meridian snapshot restore", ".snapshot"] {
        assert!(log.contains(word), "{word} is not in: {log}");
    }
    assert!(before == std::fs::read(&segment).unwrap(), "the damaged log was changed");
    assert!(!recovering(&cluster, 0).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_member_starts_if_its_state_covers_the_damage() {
    let mut cluster = Processes::start(1);
    for round in ["first", "second"] {
        cluster.fill(0, round, 10).await;
        cluster.meridian(0, &["defrag"]);
        cluster.put(0, "last", round).await;
        cluster.kill(0);
        damage_body(&cluster, 0, &format!("value of {round}007"));
        cluster.start_member(0);
        assert!(cluster.log_text(0).contains("nothing was lost"), "{}", cluster.log_text(0));
        cluster.check(0, "first", 10).await;
        assert_eq!(cluster.get(0, "last", 0).await.unwrap().as_deref(), Some(round));
    }
    // The version store is not the only copy.
    cluster.kill(0);
    std::fs::remove_dir_all(cluster.members[0].data.join("history")).unwrap();
    cluster.start_member(0);
    cluster.check(0, "second", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_header_of_a_file_needs_no_other_member() {
    let mut cluster = Processes::start(3);
    cluster.kill(2);
    cluster.fill(0, "early", 10).await;
    for byte in [3, 20, 27] {
        cluster.kill(1);
        flip(&segment(&cluster.members[1].data), byte);
        cluster.start_member(1);
        assert!(cluster.log_text(1).contains("repaired the header"), "{}", cluster.log_text(1));
        cluster.put(0, "late", "1").await;
    }
    cluster.check(1, "early", 10).await;
}
