//! The leader's decisions about requests for admission, for all combinations of their fields.

use meridian_domain::level;
use meridian_proto::peer::{EmptyMember, JoinReply, JoinRequest};
use meridian_raft::join::{PeerAnswer, ask, request_admission};

use crate::cluster::joining::{join, logs, members, meridian};
use crate::cluster::members::Cluster;

/// A leader, and an empty process that does not know it. The test makes the requests of the process.
async fn leader_and_newcomer() -> (Cluster, EmptyMember) {
    let start = |cluster: &mut Cluster, i| join(cluster, i, &[0], &["--transient-hosts"]);
    let mut cluster = Cluster::start_with(1, start).await;
    let (new, absent) = (cluster.add_member(), cluster.add_member());
    join(&mut cluster, new, &[new, absent], &[]);
    logs(&cluster, new, "only when all answer").await;

    match ask(&cluster.members[new].peer_url, None).await {
        PeerAnswer::Empty(newcomer) => (cluster, newcomer),
        other => panic!("{other:?}"),
    }
}

async fn request(cluster: &Cluster, member: EmptyMember, level: u32) -> JoinReply {
    let request = JoinRequest { member: Some(member), level, ..JoinRequest::default() };
    request_admission(&cluster.members[0].peer_url, None, &request).await.unwrap()
}

async fn ids(cluster: &Cluster) -> Vec<u64> {
    members(cluster, 0).await.members.iter().map(|member| member.id).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_named_current_process_that_answers_at_all_its_urls_is_admitted() {
    let (cluster, newcomer) = leader_and_newcomer().await;
    let [leader, own, absent] = [0, 1, 2].map(|i| cluster.members[i].peer_url.as_str());
    let lists = [vec![], vec![own; 9], vec![absent], vec![own, leader], vec![own]];

    // The only valid combination is the last one.
    for (urls, bits) in lists.iter().flat_map(|urls| (0..8).map(move |bits| (urls, bits))) {
        let [is_named, is_same_process, is_current] = [1, 2, 4].map(|bit| bits & bit != 0);
        let member = EmptyMember {
            name: if is_named { newcomer.name.clone() } else { String::new() },
            peer_urls: urls.iter().map(ToString::to_string).collect(),
            process: newcomer.process ^ u64::from(!is_same_process),
            ..newcomer.clone()
        };
        let reply = request(&cluster, member, level::NEWEST - u32::from(!is_current)).await;

        // A network can recover, so a process that is out of reach may ask again.
        let is_reached = is_same_process && *urls == [own];
        let is_final = !is_named || !(1..=8).contains(&urls.len()) || (is_reached && !is_current);
        let is_admitted = is_reached && !is_final;
        let case = format!("{urls:?}, {bits:03b}: {reply:?}");
        assert_eq!((reply.member_id != 0, reply.is_final), (is_admitted, is_final), "{case}");
        assert_eq!(ids(&cluster).await.len(), 1 + usize::from(is_admitted), "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_process_gets_the_id_of_an_added_member_only_with_its_urls_and_without_losing_a_vote() {
    for bits in 0..8 {
        let [has_all_urls, is_added_as_learner, learner] = [1, 2, 4].map(|bit| bits & bit != 0);
        let (cluster, newcomer) = leader_and_newcomer().await;
        let [own, absent] = [1, 2].map(|i| cluster.members[i].peer_url.as_str());
        let urls = if has_all_urls { own.to_owned() } else { format!("{own},{absent}") };
        let role = if is_added_as_learner { " --learner" } else { "" };
        meridian(&cluster, 0, &format!("member add m1 --peer-urls {urls}{role}")).await;
        let before = ids(&cluster).await;
        assert_eq!(before.len(), 2);

        let reply = request(&cluster, EmptyMember { learner, ..newcomer }, level::NEWEST).await;
        let fits = has_all_urls && (is_added_as_learner || !learner);
        assert_eq!(before.contains(&reply.member_id), fits, "{bits:03b}: {reply:?}");
        assert!(!fits || reply.learner == Some(is_added_as_learner), "{bits:03b}: {reply:?}");
    }
}
