//! Copies of data directories, as snapshots of machines and volumes make them, and members in the wrong region.

use std::path::{Path, PathBuf};
use std::process::Command;

use meridian_proto::peer::LogNote;
use prost::Message as _;

use crate::cluster::members::until;
use crate::healing::processes::Processes;

const ABSTAINS: &str = "has lost entries that were on its disk";

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().unwrap().success());
}

/// Stops a member, copies its data directory, and starts it again.
fn take_copy(cluster: &mut Processes, at: usize) -> PathBuf {
    cluster.stop(at);
    let path = cluster.dir.path().join(format!("copy-{at}"));
    copy(&cluster.members[at].data, &path);
    cluster.start_member(at);
    path
}

/// How far the log of the member `id` is, according to the note in a data directory.
fn noted_index(data: &Path, id: u64) -> Option<u64> {
    // `storage/src/wal/note.rs` describes the two slots of the file.
    let file = std::fs::read(data.join("wal/note")).ok()?;
    let notes = file.chunks(4096).filter_map(|slot| {
        let length = u32::from_le_bytes(slot.get(12..16)?.try_into().ok()?) as usize;
        LogNote::decode(slot.get(16..16 + length)?).ok()
    });
    let logs = notes.flat_map(|note| note.durable_logs);
    logs.filter(|log| log.member == id).map(|log| log.index).max()
}

/// Waits until member `at` has noted that the member `other` has all entries.
async fn until_noted(cluster: &Processes, at: usize, other: usize) {
    until("the note is current", || async {
        let (own, other) = (cluster.status(at).await?, cluster.status(other).await?);
        let noted = noted_index(&cluster.members[at].data, other.header?.member_id)?;
        (noted >= own.raft_index.max(other.raft_index)).then_some(())
    })
    .await;
}

/// Member 2 stops first. Then members 0 and 1 commit more and are killed, and member 1 gets the copy.
async fn roll_back_member_1(cluster: &mut Processes) {
    cluster.stop(1);
    let old = cluster.dir.path().join("copy");
    copy(&cluster.members[1].data, &old);
    let copied = cluster.status(cluster.leader().await).await.unwrap().raft_index;
    cluster.start_member(1);
    until("the start adds an entry", || async {
        cluster.status(1).await.filter(|status| status.raft_index > copied)
    })
    .await;
    until_noted(cluster, 2, 1).await;
    cluster.stop(2);
    cluster.fill(0, "paid", 9).await;
    cluster.meridian(0, &["defrag"]);
    cluster.kill(0);
    cluster.kill(1);
    cluster.members[1].data = old;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_an_older_disk_does_not_vote_before_it_has_everything_again() {
    let mut cluster = Processes::start(3);
    roll_back_member_1(&mut cluster).await;
    cluster.spawn(1);
    cluster.spawn(2);
    cluster.logs(1, ABSTAINS).await;
    assert!(cluster.try_meridian(2, &["kv", "put", "b", "1", "--timeout", "3s"]).is_err());
    cluster.start_member(0);
    cluster.logs(1, "votes again").await;
    cluster.kill(0);
    cluster.check(1, "paid", 9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_writes_that_the_cluster_has_lost_keeps_them_and_says_so() {
    let mut cluster = Processes::start(3);
    roll_back_member_1(&mut cluster).await;
    // Nobody knows better then.
    std::fs::remove_file(cluster.members[2].data.join("wal/note")).unwrap();
    cluster.spawn(1);
    cluster.start_member(2);
    cluster.put(1, "b", "1").await;
    cluster.spawn(0);
    cluster.logs(0, "has writes that the cluster has lost").await;
    for _ in 0..2 {
        assert!(cluster.get(0, "paid000", 0).await.is_err());
        cluster.fill(1, "b", 15).await;
    }
    assert!(cluster.stop(0).success(), "{}", cluster.log_text(0));

    let old = cluster.members[0].data.display().to_string();
    cluster.stop(1);
    cluster.stop(2);
    cluster.move_data(0, "new");
    let new = cluster.members[0].data.display().to_string();
    cluster.meridian(0, &["recover", "apply", "--data-dir", &old, "--new-data-dir", &new]);
    cluster.start_member(0);
    cluster.check(0, "paid", 9).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn copies_of_different_ages_continue_with_the_newest_one() {
    let mut cluster = Processes::start(3);
    let old = [take_copy(&mut cluster, 1), take_copy(&mut cluster, 2)];
    cluster.fill(0, "paid", 9).await;
    until_noted(&cluster, 0, 1).await;
    until_noted(&cluster, 0, 2).await;
    (0..3).for_each(|at| cluster.kill(at));
    [cluster.members[1].data, cluster.members[2].data] = old;
    cluster.spawn(0);
    cluster.spawn(1);
    cluster.logs(1, ABSTAINS).await;
    cluster.kill(1);
    cluster.spawn(2);
    cluster.logs(2, ABSTAINS).await;
    cluster.start_member(1);
    cluster.check(1, "paid", 9).await;
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_running_copy_of_a_member_ends_with_a_reason() {
    let mut cluster = Processes::start(3);
    let mut other = Processes::prepare(1, "http");
    let free_url = other.members[0].peer_url.clone();
    for at in [cluster.follower().await, cluster.leader().await] {
        let second = &mut other.members[0];
        second.data = take_copy(&mut cluster, at);
        second.name.clone_from(&cluster.members[at].name);
        second.listen_peer_url = Some(free_url.clone());
        other.share_flags_of(&cluster, at);
        other.spawn(0);
        assert!(!other.ended(0).success());
        assert!(
            other.log_text(0).contains("is a copy of that of a member"),
            "{}",
            other.log_text(0)
        );
        cluster.put(at, "k", "new").await;
    }
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_in_a_forbidden_region_gets_no_data() {
    let mut cluster = Processes::prepare(2, "http");
    cluster.found_alone(0);
    cluster.flags(0, &[("region", "eu")]);
    cluster.start_member(0);
    cluster.put(0, "iban", "DE00-1234").await;
    cluster.meridian(0, &["access", "policy", "set", "--region", "eu"]);
    let (name, url) = (cluster.members[1].name.clone(), cluster.members[1].peer_url.clone());
    cluster.meridian(0, &["member", "add", &name, "--peer-urls", &url]);
    cluster.list_all();
    for region in ["us", ""] {
        cluster.flags(1, &[("region", region), ("initial-cluster-state", "existing")]);
        cluster.spawn(1);
        assert!(!cluster.ended(1).success());
        assert!(cluster.log_text(1).contains("gets no data"), "{}", cluster.log_text(1));
        let found =
            Command::new("grep").args(["-rq", "DE00-1234"]).arg(&cluster.members[1].data).status();
        assert_eq!(found.unwrap().code(), Some(1));
    }
    cluster.flags(1, &[("region", "eu"), ("initial-cluster-state", "existing")]);
    cluster.start_member(1);
    // It does not get later writes if it returns somewhere else.
    cluster.stop(1);
    cluster.flags(1, &[("region", "us")]);
    cluster.spawn(1);
    cluster.logs(0, "data residency does not allow a member").await;
}
