//! Members are added, promoted, moved and removed.

use std::time::Duration;

use meridian_raft::founding::{self, Step, Way};
use meridian_raft::{Expelled, MembershipError, Unavailable};
use meridian_record::peer::EmptyMember;
use tokio::time::Instant;

use crate::harness::{Cluster, eventually, soon, url};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_cluster_grows_from_one_member_to_three() {
    let mut cluster = Cluster::start(1).await;
    cluster.member(0).put("before", "1").await.unwrap();
    for _ in 0..2 {
        let at = cluster.add_home().await;
        let (id, urls) = (cluster.homes[at].id, vec![url(cluster.homes[at].addr)]);
        cluster.replica(0).add_voter(id, urls.clone(), soon()).await.unwrap();
        let listed_urls = vec![url(cluster.homes[0].addr)];
        let own = EmptyMember { peer_urls: urls, listed_urls, ..EmptyMember::default() };
        let step = founding::decide(&own, Way::Added, &founding::survey(&own, None).await);
        let Step::Added(found) = step else { panic!("{step:?}") };
        assert_eq!((found.cluster_id, found.id), (cluster.id, id));
        cluster.start_member(at).await;
        eventually("the new member to vote", || {
            let members = cluster.replica(0).status().members;
            members.iter().any(|peer| peer.id == id && peer.voter).then_some(())
        })
        .await;
        let name = format!("m{at}");
        cluster.member(at).publish(id, &name, cluster.homes[at].instance).await;
        // The next member can only be added when the leader knows that a majority has started.
        eventually("the leader to see that it started", || {
            let members = cluster.replica(0).status().members;
            let seen = members.iter().any(|peer| peer.id == id && peer.started);
            seen.then_some(())
        })
        .await;
    }
    assert_eq!(cluster.member(2).read("before").await.unwrap().unwrap(), "1");
    // Now the first member can be removed.
    let (first, last) = (cluster.homes[0].id, cluster.replica(2).clone());
    last.remove(first, soon()).await.unwrap();
    eventually("a leader among the rest", || {
        (1..3).find(|at| cluster.replica(*at).status().is_leader)
    })
    .await;
    cluster.member(1).put("after", "1").await.unwrap();
    assert_eq!(cluster.member(2).read("after").await.unwrap().unwrap(), "1");
    assert_eq!(last.status().members.len(), 2);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_learner_serves_reads_does_not_vote_and_is_promoted_when_in_sync() {
    let mut cluster = Cluster::start(3).await;
    cluster.member(0).put("a", "1").await.unwrap();
    let at = cluster.add_home().await;
    let (id, urls) = (cluster.homes[at].id, vec![url(cluster.homes[at].addr)]);
    let follower = cluster.replica(cluster.follower().await).clone();
    follower.add_learner(id, urls.clone(), soon()).await.unwrap();
    let error = follower.promote(id, soon()).await.unwrap_err();
    assert_eq!(error, MembershipError::LearnerNotReady, "it has not even started");
    cluster.start_member(at).await;
    assert_eq!(cluster.member(at).read("a").await.unwrap().unwrap(), "1");
    assert!(cluster.replica(at).status().is_learner);
    cluster.member(at).put("b", "2").await.unwrap();
    let promoted = async {
        loop {
            match follower.promote(id, soon()).await {
                Ok(()) => return,
                Err(MembershipError::LearnerNotReady) => {
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                Err(error) => panic!("{error}"),
            }
        }
    };
    promoted.await;
    let error = follower.promote(id, soon()).await.unwrap_err();
    assert_eq!(error, MembershipError::NotLearner);
    eventually("its vote", || (!cluster.replica(at).status().is_learner).then_some(())).await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn harmful_membership_changes_are_rejected_with_etcds_errors() {
    let mut cluster = Cluster::unstarted(3).await;
    cluster.tune = Box::new(|settings| settings.learners_max = 1);
    cluster.start_all().await;
    cluster.leader().await;
    // After a write the leader knows that all members are connected.
    cluster.member(0).put("a", "1").await.unwrap();
    let replica = cluster.replica(cluster.follower().await).clone();
    let taken = vec![url(cluster.homes[0].addr)];
    let free = |port: u16| vec![format!("http://127.0.0.1:{port}")];
    let text = |error: MembershipError| error.to_string();
    let add = replica.add_learner(7, taken, soon()).await.unwrap_err();
    assert_eq!(text(add), "etcdserver: Peer URLs already exists");
    let add = replica.add_learner(7, vec!["nonsense".into()], soon()).await.unwrap_err();
    assert_eq!(text(add), "etcdserver: given member URLs are invalid");
    let add = replica.add_learner(cluster.homes[1].id, free(1), soon()).await.unwrap_err();
    assert_eq!(text(add), "etcdserver: member ID already exist");
    replica.add_learner(7, free(1), soon()).await.unwrap();
    let add = replica.add_learner(8, free(2), soon()).await.unwrap_err();
    assert_eq!(text(add), "etcdserver: too many learner members in cluster");
    for error in [
        replica.remove(99, soon()).await.unwrap_err(),
        replica.promote(99, soon()).await.unwrap_err(),
        replica.update(99, free(3), soon()).await.unwrap_err(),
    ] {
        assert_eq!(text(error), "etcdserver: member not found");
    }
    replica.remove(7, soon()).await.unwrap();
    // With one of three members down, neither of the other two can be removed.
    let down = cluster.follower().await;
    cluster.kill(down).await;
    let leader = cluster.leader().await;
    let other = (0..3).find(|at| *at != down && *at != leader).unwrap();
    let (other, lost) = (cluster.homes[other].id, cluster.homes[down].id);
    let replica = cluster.replica(leader);
    eventually("the leader to notice the loss", || {
        let members = replica.member_progress();
        let mut silent = members.iter().filter(|member| !member.answers);
        silent.any(|member| member.id == lost).then_some(())
    })
    .await;
    for error in [
        replica.remove(other, soon()).await.unwrap_err(),
        replica.add_voter(9, free(4), soon()).await.unwrap_err(),
        replica.add_learner(9, free(4), soon()).await.unwrap_err(),
    ] {
        assert_eq!(text(error), "etcdserver: unhealthy cluster");
    }
    // The member that is down can be removed. Then all members are connected again.
    replica.remove(lost, soon()).await.unwrap();
    replica.add_learner(9, free(4), soon()).await.unwrap();
    let promote = replica.promote(9, soon()).await.unwrap_err();
    assert_eq!(promote, MembershipError::LearnerNotReady);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_only_member_cannot_be_removed() {
    let cluster = Cluster::start(1).await;
    let id = cluster.homes[0].id;
    let error = cluster.replica(0).remove(id, soon()).await.unwrap_err();
    let text = "etcdserver: re-configuration failed due to not enough started members";
    assert_eq!(error.to_string(), text);
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_removed_while_it_was_down_is_informed() {
    let mut cluster = Cluster::start(3).await;
    let removed = cluster.follower().await;
    let id = cluster.homes[removed].id;
    // Without any entry, the member would not know whom to ask.
    let leader = cluster.leader().await;
    cluster.member(leader).put("a", "0").await.unwrap();
    eventually("the entry", || cluster.member(removed).get("a")).await;
    cluster.kill(removed).await;
    let leader = cluster.leader().await;
    cluster.replica(leader).remove(id, soon()).await.unwrap();
    cluster.start_member(removed).await;
    let changed = cluster.replica(removed).watch_state();
    eventually("the refusal", || {
        (changed.borrow().expelled == Some(Expelled::Removed)).then_some(())
    })
    .await;
    cluster.member(leader).put("a", "1").await.unwrap();
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_may_move_to_another_address() {
    let mut cluster = Cluster::start(3).await;
    let moves = cluster.follower().await;
    let id = cluster.homes[moves].id;
    cluster.kill(moves).await;
    let spare = cluster.add_home().await;
    let addr = cluster.homes[spare].addr;
    cluster.homes.pop();
    let leader = cluster.leader().await;
    cluster.replica(leader).update(id, vec![url(addr)], soon()).await.unwrap();
    cluster.homes[moves].addr = addr;
    cluster.start_member(moves).await;
    cluster.member(leader).put("a", "1").await.unwrap();
    eventually("the entry", || cluster.member(moves).get("a")).await;
    assert_eq!(cluster.member(moves).read("a").await.unwrap().unwrap(), "1");
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_is_reached_at_its_old_url_until_it_restarts_with_the_new_one() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let (id, old) = (cluster.homes[leader].id, cluster.homes[leader].addr);
    let followers: Vec<usize> = (0..3).filter(|at| *at != leader).collect();
    let spare = cluster.add_home().await;
    let new = cluster.homes[spare].addr;
    let replica = cluster.replica(followers[0]).clone();
    let error = replica.update(id, vec!["b:1".into()], soon()).await;
    assert_eq!(error.unwrap_err(), MembershipError::InvalidUrls);
    replica.update(id, vec![url(new)], soon()).await.unwrap();
    // No process listens there yet.
    cluster.homes.pop();
    for at in &followers {
        cluster.member(*at).put("a", "1").await.unwrap();
    }
    // A member that starts in between knows the old URL from its flags.
    let again = followers[0];
    cluster.kill(again).await;
    cluster.start_member(again).await;
    cluster.member(again).put("b", "1").await.unwrap();
    assert!(cluster.replica(leader).status().is_leader, "{old} is no longer the leader");

    cluster.kill(leader).await;
    cluster.homes[leader].addr = new;
    cluster.start_member(leader).await;
    for at in 0..3 {
        cluster.member(at).put("c", "1").await.unwrap();
    }
    cluster.converge().await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_that_was_away_follows_a_leader_that_joined_meanwhile() {
    let mut cluster = Cluster::unstarted(3).await;
    // Otherwise no member could be added while another one is down.
    cluster.tune = Box::new(|settings| settings.strict_reconfiguration = false);
    cluster.start_all().await;
    cluster.member(0).put("a", "1").await.unwrap();
    let stopped = cluster.follower().await;
    cluster.kill(stopped).await;
    let newcomer = cluster.add_home().await;
    let (id, urls) = (cluster.homes[newcomer].id, vec![url(cluster.homes[newcomer].addr)]);
    let leader = cluster.leader().await;
    cluster.replica(leader).add_learner(id, urls, soon()).await.unwrap();
    cluster.start_member(newcomer).await;
    eventually("the new member to catch up", || cluster.member(newcomer).get("a")).await;
    eventually_promoted(&cluster, leader, id).await;
    cluster.replica(leader).transfer_leader(id, soon()).await.unwrap();
    eventually("the new member to lead", || {
        cluster.replica(newcomer).status().is_leader.then_some(())
    })
    .await;
    cluster.member(newcomer).put("b", "1").await.unwrap();
    cluster.start_member(stopped).await;
    assert_eq!(cluster.member(stopped).read("b").await.unwrap().unwrap(), "1");
    cluster.converge().await;
    cluster.stop().await;
}

/// Promotes a learner as soon as it is in sync.
async fn eventually_promoted(cluster: &Cluster, leader: usize, id: u64) {
    let deadline = soon();
    while let Err(error) = cluster.replica(leader).promote(id, soon()).await {
        assert!(Instant::now() < deadline, "{error}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_request_waits_for_its_deadline_on_a_member_that_removes_itself() {
    for is_leader in [true, false] {
        let cluster = Cluster::start(3).await;
        let at = if is_leader { cluster.leader().await } else { cluster.follower().await };
        let writes = async {
            loop {
                if let Err(error) = cluster.member(at).put("a", "1").await {
                    return error;
                }
            }
        };
        let (removed, error) =
            tokio::join!(cluster.replica(at).remove(cluster.homes[at].id, soon()), writes);
        removed.unwrap();
        assert!(matches!(error, Unavailable::Removed | Unavailable::OutcomeUnknown), "{error:?}");
        cluster.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow; .ci/release runs it"]
async fn a_cluster_has_up_to_64_members_of_which_8_are_learners() {
    let mut cluster = Cluster::unstarted(1).await;
    // So that the new members need not run.
    cluster.tune = Box::new(|settings| settings.strict_reconfiguration = false);
    cluster.start_all().await;
    cluster.leader().await;
    cluster.member(0).put("a", "1").await.unwrap();
    let mut others = vec![];
    for _ in 0..64 {
        let at = cluster.add_home().await;
        others.push((cluster.homes[at].id, vec![url(cluster.homes[at].addr)]));
    }
    let (extra, extra_urls) = others.pop().unwrap();
    let voters = others.split_off(8);
    let replica = cluster.replica(0).clone();
    for (id, urls) in others {
        replica.add_learner(id, urls, soon()).await.unwrap();
    }
    let refused = replica.add_learner(extra, extra_urls.clone(), soon()).await;
    assert!(matches!(refused, Err(MembershipError::TooManyLearners)), "{refused:?}");
    for (id, urls) in voters {
        replica.add_voter(id, urls, soon()).await.unwrap();
    }
    eventually("64 members", || (replica.status().members.len() == 64).then_some(())).await;
    let refused = replica.add_voter(extra, extra_urls, soon()).await;
    assert!(matches!(refused, Err(MembershipError::TooManyMembers)), "{refused:?}");
    cluster.member(0).put("a", "2").await.unwrap();
    cluster.stop().await;
}
