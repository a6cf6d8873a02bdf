//! Restarts, snapshots, and members that return with lost or wrong data.

use std::sync::Arc;
use std::time::Duration;

use meridian_core::revision::LogId;
use meridian_raft::Location;
use meridian_raft::roster::Identity;
use meridian_raft::{Expelled, identity, recovery};
use meridian_storage::disk::{Disk, OsDisk};
use meridian_storage::seal::Plain;
use meridian_storage::snapshot;
use meridian_storage::wal::quarantine::Quarantine;
use meridian_storage::wal::repair;

use crate::harness::{Cluster, eventually, soon, url};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_completely_stopped_cluster_restarts_with_all_acknowledged_writes() {
    let mut cluster = Cluster::start(3).await;
    for i in 0..50 {
        cluster.member(i % 3).put(&format!("k{i}"), "v").await.unwrap();
    }
    for at in 0..3 {
        cluster.kill(at).await;
    }
    cluster.start_all().await;
    for at in 0..3 {
        assert_eq!(cluster.member(at).read("k49").await.unwrap().unwrap(), "v");
        assert_eq!(cluster.member(at).contents().len(), 50);
    }
    cluster.member(0).put("after", "1").await.unwrap();
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_member_restarts_from_its_snapshot_and_the_log_behind_it() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| settings.entries_kept = 10);
    cluster.start_all().await;
    for i in 0..100 {
        cluster.member(0).put(&format!("k{i}"), "v").await.unwrap();
    }
    let covered = cluster.replica(0).snapshot().await.unwrap();
    eventually("the log to be purged", || {
        let status = cluster.replica(0).status();
        (status.purged.index + 10 >= covered.index && status.purged.index > 0).then_some(())
    })
    .await;
    cluster.member(0).put("behind", "1").await.unwrap();
    cluster.kill(0).await;
    cluster.start_member(0).await;
    assert_eq!(cluster.member(0).read("behind").await.unwrap().unwrap(), "1");
    assert_eq!(cluster.member(0).contents().len(), 101);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_keeps_the_log_until_the_end_of_the_archive_is_known() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| {
        settings.entries_kept = 5;
        settings.may_have_archive = true;
    });
    cluster.start_all().await;
    for i in 0..30 {
        cluster.member(0).put(&format!("k{i}"), "v").await.unwrap();
    }
    cluster.replica(0).snapshot().await.unwrap();
    cluster.kill(0).await;
    cluster.start_member(0).await;

    let replica = cluster.replica(0);
    eventually("Raft to drop entries", || (replica.status().purged.index > 20).then_some(())).await;
    assert_eq!(replica.first_log_index(), 1);

    replica.keep_log_after(Some(10));
    eventually("the log to be purged", || (replica.first_log_index() == 11).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_member_keeps_less_of_its_log() {
    const KEPT_MIB: u64 = 32;
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| settings.log_bytes_kept = KEPT_MIB << 20);
    cluster.start_all().await;
    let value = "v".repeat(256 * 1024);
    for _ in 0..KEPT_MIB * 3 / 4 {
        for _ in 0..4 {
            cluster.member(0).put("k", &value).await.unwrap();
        }
        cluster.replica(0).snapshot().await.unwrap();
    }
    eventually("the log to be purged", || {
        (cluster.replica(0).status().purged != LogId::default()).then_some(())
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn entries_are_kept_for_a_stopped_member_until_it_has_them() {
    const KEPT_MIB: u64 = 16;
    let mut cluster = Cluster::unstarted(3).await;
    cluster.tune = Box::new(|settings| settings.log_bytes_kept = KEPT_MIB << 20);
    cluster.start_all().await;
    let stopped = cluster.follower().await;
    let others = [1, 2].map(|distance| (stopped + distance) % 3);
    let purged = |cluster: &Cluster| others.map(|at| cluster.replica(at).status().purged.index);

    cluster.kill(stopped).await;
    let missed = cluster.member(others[0]).put("missed", "1").await.unwrap().log_id.index;
    let value = "v".repeat(256 * 1024);
    for _ in 0..KEPT_MIB * 3 / 2 {
        cluster.member(others[0]).put("k", &value).await.unwrap();
    }
    for at in others {
        cluster.member(at).read("k").await.unwrap();
        cluster.replica(at).snapshot().await.unwrap();
    }

    // Members ask the leader every two seconds.
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    assert!(purged(&cluster).iter().all(|purged| *purged < missed));

    cluster.start_member(stopped).await;
    let are_purged = || purged(&cluster).iter().all(|purged| *purged > missed).then_some(());
    eventually("the logs to be purged", are_purged).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_large_entries_are_purged_beyond_their_maximum_size() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| {
        settings.snapshot_log_bytes = 1024 * 1024;
        settings.log_bytes_kept = 1024 * 1024;
    });
    cluster.start_all().await;
    let value = "v".repeat(256 * 1024);
    let writes = async {
        while cluster.replica(0).status().purged == LogId::default() {
            cluster.member(0).put("k", &value).await.unwrap();
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let purged = tokio::time::timeout(Duration::from_secs(60), writes).await;
    assert!(purged.is_ok(), "the log only grows");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_previous_snapshot_is_kept_as_long_as_the_entries_after_it() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| settings.entries_kept = 30);
    cluster.start_all().await;
    let dir = cluster.homes[0].dir.join("snapshots");
    let stored = || {
        let files = snapshot::list(&OsDisk::new(), &dir).unwrap();
        files.into_iter().map(|file| file.applied).collect::<Vec<_>>()
    };
    let write = async |count| {
        for i in 0..count {
            cluster.member(0).put(&format!("k{i}"), "v").await.unwrap();
        }
    };
    let until_purged = async |index| {
        let is_purged = || cluster.replica(0).status().purged.index >= index;
        eventually("the log to be purged", || is_purged().then_some(())).await;
    };
    write(50).await;
    let previous = cluster.replica(0).snapshot().await.unwrap();
    write(20).await;
    let newest = cluster.replica(0).snapshot().await.unwrap();
    until_purged(newest.index - 30).await;
    write(5).await;
    until_purged(newest.index - 25).await;
    assert_eq!(stored(), [newest, previous]);

    write(50).await;
    until_purged(newest.index).await;
    eventually("one snapshot", || (stored() == [newest]).then_some(())).await;
    assert_eq!(cluster.replica(0).status().purged, newest);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_log_begins_behind_its_newest_whole_snapshot_makes_another() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| settings.entries_kept = 10);
    cluster.start_all().await;
    let mut newest = LogId::default();
    for round in 0..2 {
        for i in 0..50 {
            let key = format!("k{round}-{i}");
            cluster.member(0).put(&key, "v").await.unwrap();
        }
        newest = cluster.replica(0).snapshot().await.unwrap();
        eventually("the log to be purged", || {
            let purged = cluster.replica(0).status().purged.index;
            (purged + 10 >= newest.index).then_some(())
        })
        .await;
    }
    cluster.kill(0).await;
    // The newest snapshot is lost, but the state is not: in a node, the version store has it.
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new());
    let dir = cluster.homes[0].dir.join("snapshots");
    let lost = snapshot::latest(&*disk, &dir).unwrap().unwrap();
    assert_eq!(lost.applied, newest);
    let kept = cluster.homes[0].dir.join("state");
    std::fs::rename(&lost.path, &kept).unwrap();
    cluster.homes[0].prepare = Some(Box::new(move |_, machine| {
        let mut rows = snapshot::open(&*disk, &kept).unwrap();
        machine.store().history().reset(&mut rows).unwrap();
        machine.install(&mut rows).unwrap();
    }));
    cluster.start_member(0).await;
    assert!(cluster.replica(0).status().snapshot >= newest);
    cluster.member(0).put("after", "1").await.unwrap();
    assert_eq!(cluster.member(0).contents().len(), 101);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_away_too_long_gets_a_snapshot() {
    let mut cluster = Cluster::unstarted(3).await;
    cluster.tune = Box::new(|settings| settings.entries_kept = 5);
    cluster.start_all().await;
    cluster.leader().await;
    cluster.member(0).put("early", "1").await.unwrap();
    let stopped = cluster.follower().await;
    cluster.kill(stopped).await;
    let leader = cluster.leader().await;
    for i in 0..200 {
        cluster.member(leader).put(&format!("k{i}"), "v").await.unwrap();
    }
    for at in (0..3).filter(|at| *at != stopped) {
        cluster.replica(at).snapshot().await.unwrap();
        eventually("the log to be purged", || {
            (cluster.replica(at).status().purged.index > 100).then_some(())
        })
        .await;
    }
    cluster.start_member(stopped).await;
    assert_eq!(cluster.member(stopped).read("k199").await.unwrap().unwrap(), "v");
    assert!(cluster.replica(stopped).status().snapshot.index > 100);
    cluster.member(stopped).put("again", "1").await.unwrap();
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_of_another_cluster_is_rejected() {
    let mut cluster = Cluster::start(3).await;
    let other_member = cluster.follower().await;
    cluster.kill(other_member).await;
    // The same member with the same log, but with the id of another cluster.
    cluster.tune = Box::new(|settings| settings.cluster_id ^= 1);
    cluster.start_member(other_member).await;
    cluster.member(cluster.leader().await).put("a", "1").await.unwrap();
    tokio::time::sleep(Duration::from_millis(1200)).await;
    assert_eq!(cluster.member(other_member).get("a"), None);
    assert!(cluster.replica(other_member).status().leader.is_none());
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_disk_is_rejected_under_its_old_id() {
    let mut cluster = Cluster::start(3).await;
    for at in 0..3 {
        let (id, instance) = (cluster.homes[at].id, cluster.homes[at].instance);
        cluster.member(at).publish(id, &format!("m{at}"), instance).await;
    }
    cluster.converge().await;
    let lost = cluster.follower().await;
    cluster.kill(lost).await;
    std::fs::remove_dir_all(&cluster.homes[lost].dir).unwrap();
    cluster.homes[lost].instance = identity::random_id();
    cluster.start_member(lost).await;
    let changed = cluster.replica(lost).watch_state();
    eventually("the rejection", || {
        (changed.borrow().expelled == Some(Expelled::ReusedId)).then_some(())
    })
    .await;
    cluster.member(cluster.leader().await).put("a", "1").await.unwrap();
    assert_eq!(cluster.member(lost).get("a"), None);
    cluster.stop().await;
}

/// Moves the log of a stopped member aside, as a node does when the log is damaged.
fn move_log_aside(cluster: &Cluster, at: usize) {
    let dir = &cluster.homes[at].dir;
    let disk: Arc<dyn Disk> = Arc::new(OsDisk::new());
    let (wal, aside) = (dir.join("wal"), dir.join("aside"));
    let report = repair::inspect(&*disk, &Plain, &wal).unwrap();
    assert!(report.vote_certain);
    let (dir, damaged_dir) = (&wal, &aside);
    let log = Quarantine { disk: &*disk, seal: &Plain, dir, damaged_dir, segment_bytes: 1 << 20 };
    log.keep_vote(&report).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_lost_its_log_does_not_vote_until_it_has_recovered() {
    let mut cluster = Cluster::start(3).await;
    let lossy = cluster.follower().await;
    for i in 0..40 {
        let key = format!("k{i}");
        cluster.member(lossy).put(&key, "v").await.unwrap();
    }
    cluster.converge().await;
    cluster.kill(lossy).await;
    move_log_aside(&cluster, lossy);
    cluster.tune = Box::new(|settings| settings.recovering = true);
    cluster.start_member(lossy).await;
    // The same leader continues to replicate to the member, although its log is shorter than before.
    cluster.member(lossy).put("own", "v").await.unwrap();
    let at = cluster.replica(lossy).wait_until_durable(soon()).await.unwrap();
    assert!(at.index > 40);
    cluster.converge().await;

    let leader = cluster.leader().await;
    let id = cluster.homes[lossy].id;
    let transferred = cluster.replica(leader).transfer_leader(id, brief()).await;
    assert!(transferred.is_err(), "it accepted leadership");
    // The old leader continues to lead.
    cluster.member(lossy).put("handed", "v").await.unwrap();
    let leader = cluster.leader().await;
    assert_ne!(leader, lossy);
    cluster.kill(leader).await;
    let other = (0..3).find(|at| ![lossy, leader].contains(at)).unwrap();
    tokio::time::sleep(Duration::from_millis(2500)).await;
    for at in [lossy, other] {
        assert!(!cluster.replica(at).status().is_leader, "the recovering member voted");
    }
    assert!(cluster.replica(lossy).status().recovering);
    cluster.replica(lossy).finish_recovery();
    cluster.member(other).put("after", "v").await.unwrap();
    assert_eq!(cluster.member(lossy).read("k39").await.unwrap().unwrap(), "v");
    assert_eq!(cluster.member(lossy).contents().len(), 43);
    cluster.stop().await;
}

fn brief() -> tokio::time::Instant {
    tokio::time::Instant::now() + Duration::from_secs(1)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_other_voter_is_asked_for_its_term_and_unreachable_ones_are_returned() {
    let mut cluster = Cluster::start(3).await;
    // A follower that has not received the first entry has no member list, and counts as unreachable.
    cluster.member(cluster.leader().await).put("k", "v").await.unwrap();
    cluster.converge().await;
    let lossy = cluster.follower().await;
    let leader = cluster.leader().await;
    let term = cluster.replica(leader).status().term;
    cluster.kill(lossy).await;
    let home = &cluster.homes[lossy];
    let identity = Identity { cluster_id: cluster.id, member_id: home.id, instance: home.instance };
    let urls: Vec<String> = cluster.homes.iter().map(|home| url(home.addr)).collect();
    let survey = recovery::survey((identity, &Location::default()), &urls, None).await.unwrap();
    assert_eq!((survey.term, survey.unreachable), (term, vec![]));
    let other = (0..3).find(|at| ![lossy, leader].contains(at)).unwrap();
    cluster.kill(other).await;
    let survey = recovery::survey((identity, &Location::default()), &urls, None).await.unwrap();
    let silent: Vec<u64> = survey.unreachable.iter().map(|(member, _)| member.id).collect();
    assert_eq!(silent, [cluster.homes[other].id]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_that_meets_damage_in_its_log_stops_instead_of_sending_it() {
    let mut cluster = Cluster::unstarted(3).await;
    for home in &mut cluster.homes {
        home.tail_bytes = 0;
    }
    cluster.start_all().await;
    let leader = cluster.leader().await;
    let stopped = cluster.follower().await;
    cluster.kill(stopped).await;
    let value = "a value that nothing else is like";
    cluster.member(leader).put("k", value).await.unwrap();
    for i in 0..20 {
        let key = format!("k{i}");
        cluster.member(leader).put(&key, "v").await.unwrap();
    }
    flip_in_log(&cluster.homes[leader].dir.join("wal"), value);
    // Entries that were already read for the member that is down are intact.
    tokio::time::sleep(Duration::from_secs(2)).await;
    cluster.start_member(stopped).await;
    let member_state = cluster.replica(leader).watch_state();
    eventually("the leader to stop", || member_state.borrow().broken.clone()).await;
    let read = cluster.member(stopped).read("k").await.unwrap().unwrap();
    assert_eq!(read, value);
    // The member does not start with this log either: a node first repairs the entry from another member.
    cluster.kill(leader).await;
    let result = cluster.try_start_member(leader).await;
    assert!(result.unwrap_err().to_string().contains("is damaged"));
    cluster.stop().await;
}

/// Flips a bit in the log record that contains a value.
fn flip_in_log(wal: &std::path::Path, value: &str) {
    let mut found = false;
    for file in std::fs::read_dir(wal).unwrap() {
        let path = file.unwrap().path();
        let mut bytes = std::fs::read(&path).unwrap();
        let at = bytes.windows(value.len()).position(|window| window == value.as_bytes());
        if let Some(at) = at {
            bytes[at] ^= 1;
            std::fs::write(&path, bytes).unwrap();
            found = true;
        }
    }
    assert!(found, "the value is not in the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_restarts_often_creates_snapshots() {
    let mut cluster = Cluster::unstarted(1).await;
    cluster.tune = Box::new(|settings| settings.snapshot_log_bytes = 3 << 20);
    let value = "x".repeat(500_000);
    for round in 0..5 {
        if round > 0 {
            cluster.kill(0).await;
        }
        cluster.start_member(0).await;
        cluster.leader().await;
        for _ in 0..3 {
            cluster.member(0).put("k", &value).await.unwrap();
        }
    }
    eventually("a snapshot", || (cluster.replica(0).status().snapshot.index > 0).then_some(()))
        .await;
    cluster.stop().await;
}
