//! Gray failures: a leader with a stalled disk and a working network.

use std::time::Duration;

use meridian_raft::{Cause, Stall};

use crate::harness::{Cluster, eventually, put, soon};

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_with_a_stalled_disk_steps_down_and_follows_again_later() {
    let cluster = Cluster::start(3).await;
    let stuck = cluster.leader().await;
    cluster.member(stuck).put("before", "1").await.unwrap();
    cluster.homes[stuck].disk.stall(true);
    // The stall is detected only if a write waits for the disk.
    let replica = cluster.replica(stuck).clone();
    let waiting = tokio::spawn(async move { replica.propose(put("during", "1"), soon()).await });
    let leader = eventually("another leader", || {
        (0..3).find(|at| *at != stuck && cluster.replica(*at).status().is_leader)
    })
    .await;
    cluster.member(leader).put("after", "1").await.unwrap();
    assert_eq!(cluster.member(leader).read("before").await.unwrap().unwrap(), "1");
    cluster.homes[stuck].disk.stall(false);
    waiting.await.unwrap().unwrap();
    cluster.converge().await;
    assert_eq!(cluster.member(stuck).contents().len(), 3);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_follower_with_a_stalled_disk_does_not_block_writes() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let stuck = cluster.follower().await;
    cluster.homes[stuck].disk.stall(true);
    for i in 0..20 {
        let key = format!("k{i}");
        cluster.member(leader).put(&key, "1").await.unwrap();
    }
    let progress = || cluster.replica(leader).write_progress();
    let named = || progress().obstacles.into_iter().find(|it| it.member == cluster.homes[stuck].id);
    eventually("the disk as an obstacle", || named().filter(|it| it.cause == Cause::DiskStalled))
        .await;
    assert!(matches!(cluster.replica(stuck).write_progress().stall, Some(Stall::OwnDisk { .. })));
    assert!(cluster.replica(leader).status().is_leader, "there was another election");
    cluster.homes[stuck].disk.stall(false);
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_leader_stays_while_the_disks_of_all_followers_are_stalled() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    cluster.member(leader).put("before", "1").await.unwrap();
    cluster.converge().await;
    let stall = |is_stalled| {
        (1..3).for_each(|next| cluster.homes[(leader + next) % 3].disk.stall(is_stalled));
    };

    stall(true);
    let replica = cluster.replica(leader);
    let term = replica.status().term;
    let observe = async {
        let is_long = |stall: &Stall| matches!(stall, Stall::Uncommitted { time, .. } if *time > Duration::from_secs(3));
        eventually("a long stall", || replica.write_progress().stall.filter(is_long)).await;
        stall(false);
    };
    let (written, ()) = tokio::join!(cluster.member(leader).put("during", "1"), observe);

    written.unwrap();
    assert_eq!(replica.status().term, term, "there was an election");
    cluster.stop().await;
}
