//! Votes move between members in one joint change.

use std::time::Duration;

use meridian_raft::{MembershipError, Replica, VoteChange, VoteChangeError};
use tokio::time::Instant;

use crate::harness::{Cluster, eventually, soon, url};

fn swap(promote: u64, demote: u64) -> VoteChange {
    VoteChange::Swap { promote, demote }
}

/// Adds a member and starts it. Returns its position and id.
async fn add_member(cluster: &mut Cluster, learner: bool) -> (usize, u64) {
    let at = cluster.add_home().await;
    let (id, urls) = (cluster.homes[at].id, vec![url(cluster.homes[at].addr)]);
    let replica = cluster.replica(cluster.leader().await).clone();
    let added = if learner {
        replica.add_learner(id, urls, soon()).await
    } else {
        replica.add_voter(id, urls, soon()).await
    };
    added.unwrap();
    cluster.start_member(at).await;
    (at, id)
}

/// Changes votes as soon as all members answer and the new voter is in sync.
async fn change_when_ready(cluster: &Cluster, change: VoteChange) {
    let deadline = soon();
    let ready = |error| {
        let error = match error {
            VoteChangeError::Membership(error) => error,
            error => panic!("{error}"),
        };
        let waits = [MembershipError::LearnerNotReady, MembershipError::Unhealthy];
        assert!(waits.contains(&error) && Instant::now() < deadline, "{error}");
    };
    let leader = cluster.replica(cluster.leader().await);
    while let Err(error) = leader.change_votes(change, soon()).await {
        ready(error);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Waits until all members answer the leader and lack no entries.
async fn all_answer(leader: &Replica) {
    eventually("all members to answer", || {
        let progress = leader.member_progress();
        let ready = progress.iter().all(|member| member.answers && member.lag == 0);
        (ready && !progress.is_empty()).then_some(())
    })
    .await;
}

/// The ids of the voters and of the learners, as the leader sees them.
async fn roles(cluster: &Cluster) -> (Vec<u64>, Vec<u64>) {
    let members = cluster.replica(cluster.leader().await).status().members;
    let (voters, others): (Vec<_>, Vec<_>) = members.into_iter().partition(|peer| peer.voter);
    let learners = others.into_iter().filter(|peer| peer.learner);
    let learners = learners.map(|peer| peer.id).collect();
    (voters.into_iter().map(|peer| peer.id).collect(), learners)
}

/// Waits until each member has got a heartbeat. Only heartbeats say whose disk is full.
async fn all_get_heartbeats(cluster: &Cluster) {
    let follower = &cluster.homes[cluster.follower().await];
    for is_full in [true, false] {
        follower.disk.fill(is_full);
        let knows = |at| cluster.replica(at).status().full_disks.contains(&follower.id) == is_full;
        eventually("heartbeats", || (0..cluster.homes.len()).all(knows).then_some(())).await;
    }
}

/// With such an election timeout, only an early election replaces the leader in time.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hung_voter_does_not_delay_the_replacement_of_a_dead_leader() {
    let mut cluster = Cluster::unstarted(5).await;
    cluster.tune = Box::new(|settings| {
        settings.heartbeat_interval_ms = 200;
        settings.election_timeout_ms = 10_000;
    });
    cluster.start_all().await;
    // A leader needs only a majority. But all followers must notice the end of its heartbeat
    // connection, and their logs must not change while they choose the candidate.
    all_get_heartbeats(&cluster).await;
    cluster.converge().await;
    let hung = cluster.follower().await;
    cluster.kill(hung).await;
    // Its process accepts connections and answers nothing.
    let listener = tokio::net::TcpListener::bind(cluster.homes[hung].addr).await.unwrap();
    let accepting = tokio::spawn(async move {
        let mut open = vec![];
        while let Ok((stream, _)) = listener.accept().await {
            open.push(stream);
        }
    });
    let dead = cluster.leader().await;
    cluster.kill(dead).await;
    let killed = Instant::now();
    cluster.leader().await;
    assert!(killed.elapsed() < Duration::from_secs(5), "{:?}", killed.elapsed());
    accepting.abort();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vote_moves_to_a_learner_and_the_former_voter_keeps_its_data() {
    let mut cluster = Cluster::start(3).await;
    let (new, learner) = add_member(&mut cluster, true).await;
    let old = cluster.follower().await;
    let voter = cluster.homes[old].id;
    change_when_ready(&cluster, swap(learner, voter)).await;
    let (voters, learners) = roles(&cluster).await;
    assert_eq!((voters.len(), learners), (3, vec![voter]));
    assert!(voters.contains(&learner));
    cluster.member(new).put("a", "1").await.unwrap();
    assert_eq!(cluster.member(old).read("a").await.unwrap().unwrap(), "1");
    // And back.
    change_when_ready(&cluster, swap(voter, learner)).await;
    assert_eq!(roles(&cluster).await.1, [learner]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_added_as_a_voter_stays_a_learner_after_it_lost_its_vote() {
    let mut cluster = Cluster::start(1).await;
    let (_, added) = add_member(&mut cluster, false).await;
    eventually("the new member to vote", || {
        let members = cluster.replica(0).status().members;
        let votes = members.iter().any(|peer| peer.id == added && peer.voter);
        votes.then_some(())
    })
    .await;
    change_when_ready(&cluster, VoteChange::Demote(added)).await;
    // Members that were added as voters are promoted every 100 ms.
    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(roles(&cluster).await.1, [added]);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn harmful_membership_changes_are_rejected() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let [leads, follows] = [leader, follower].map(|at| cluster.homes[at].id);
    let (new, learner) = add_member(&mut cluster, true).await;
    cluster.member(new).read("a").await.unwrap();
    let replica = cluster.replica(leader).clone();
    let error = |change| {
        let changed = replica.change_votes(change, soon());
        async { changed.await.unwrap_err() }
    };
    let membership = VoteChangeError::Membership;
    assert_eq!(error(swap(learner, leads)).await, VoteChangeError::Leader(leads));
    assert_eq!(error(swap(learner, 99)).await, VoteChangeError::NotVoter(99));
    assert_eq!(error(swap(99, follows)).await, membership(MembershipError::NotFound));
    assert_eq!(error(swap(leads, follows)).await, membership(MembershipError::NotLearner));
    assert_eq!(error(swap(follows, follows)).await, membership(MembershipError::NotLearner));
    let elsewhere = cluster.replica(follower).change_votes(swap(learner, follows), soon()).await;
    assert_eq!(elsewhere, Err(membership(MembershipError::NotLeader)));

    // With one voter down, the vote of the other follower may only move if the learner works.
    let down = (0..3).find(|at| ![leader, follower].contains(at)).unwrap();
    let lost = cluster.homes[down].id;
    all_answer(&replica).await;
    cluster.kill(down).await;
    cluster.kill(new).await;
    eventually("the leader to notice", || {
        let progress = replica.member_progress();
        let silent = progress.iter().filter(|member| !member.answers);
        (silent.count() == 2).then_some(())
    })
    .await;
    assert_eq!(error(swap(learner, lost)).await, membership(MembershipError::LearnerNotReady));
    assert_eq!(error(VoteChange::Demote(follows)).await, membership(MembershipError::Unhealthy));
    cluster.start_member(new).await;
    change_when_ready(&cluster, swap(learner, lost)).await;
    assert_eq!(roles(&cluster).await.1, [lost]);
    cluster.stop().await;
}

/// Requests a change with a deadline that is too short for it, and waits until it is done nevertheless. On a busy host, the deadline can
/// pass before the change has begun. Only then it is requested again, because that would also complete the first one.
async fn interrupt<F: Future<Output: std::fmt::Debug>>(
    replica: &Replica,
    change: impl Fn(Instant) -> F,
    is_done: impl Fn() -> bool,
) {
    let last_index = || replica.status().last_index;
    let before = last_index();
    for _ in 0..100 {
        println!("{:?}", change(Instant::now() + Duration::from_millis(90)).await);
        tokio::time::sleep(Duration::from_millis(200)).await;
        if last_index() > before {
            break;
        }
    }
    eventually("the change", || is_done().then_some(())).await;
}

/// The caller stops waiting after the first half of the joint change at the earliest, and after the second at the latest.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_change_is_completed_and_removes_only_members_that_should_be_removed() {
    let mut cluster = Cluster::unstarted_distant(3, Duration::from_millis(30)).await;
    cluster.tune = Box::new(|settings| settings.strict_reconfiguration = false);
    cluster.start_all().await;
    let (_, learner) = add_member(&mut cluster, true).await;
    let leader = cluster.leader().await;
    let others: Vec<u64> =
        (0..3).filter(|at| *at != leader).map(|at| cluster.homes[at].id).collect();
    let replica = cluster.replica(leader).clone();
    all_answer(&replica).await;
    let has_vote = |id| replica.status().members.iter().find(|m| m.id == id).map(|m| m.voter);
    interrupt(
        &replica,
        |deadline| replica.change_votes(swap(learner, others[0]), deadline),
        || has_vote(learner) == Some(true) && has_vote(others[0]) == Some(false),
    )
    .await;
    let remove = |deadline| replica.remove(others[1], deadline);
    interrupt(&replica, remove, || has_vote(others[1]).is_none()).await;
    assert_eq!(roles(&cluster).await.1, [others[0]], "it is still a learner");
    cluster.stop().await;
}
