//! Whether a member with an empty data directory joins a cluster, founds one, or waits.
//!
//! It asks the peers that it lists, and those that the empty ones among them list. With `--join`:
//!
//! ```text
//!   one cluster among them has a leader                                      join it
//!   one of them belongs to a cluster, or does not answer                     wait
//!   all are empty and list this member, whose name is the smallest           found a cluster of one; the others join it
//! ```
//!
//! Two members whose lists lead to a common peer never both found. That peer lists both, so each of them asks the other. The one with
//! the greater name finds the other empty, in a cluster or silent, and founds in none of these cases. Only lists without any connection
//! give two clusters.
//!
//! With etcd's flags `--initial-*`, the ids follow from the list, and only an operator adds members:
//!
//! ```text
//!   a cluster among them lists this member as added                          take that entry
//!   the state is `existing`, or one of them belongs to another cluster       end with an error
//!   one of them has begun the cluster of the list                            take part in it
//!   a majority of them is empty                                              found the cluster of the list
//!   otherwise                                                                wait
//! ```
//!
//! The peer that does not answer may be the only one with data, but scripts for etcd rely on a
//! majority. If that peer returns, the new cluster stops: see [`crate::seniority`].

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use meridian_core::limits::MEMBERS_MAX;
use meridian_record::peer::EmptyMember;

use crate::join::{self, AddedMember, ExistingCluster, JoinError, PeerAnswer};
use crate::network::dial::DialError;
use crate::network::tls::SharedTls;

/// The maximum number of URLs that are asked. A member may have several.
const URLS_MAX: usize = 4 * MEMBERS_MAX;

/// The answers of the peers, by URL.
pub type Answers = BTreeMap<String, PeerAnswer>;

/// How the settings of an empty member let it become part of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// `--join`: the leader admits it.
    Asking,
    /// `--initial-cluster-state new`, with the ids that follow from the list, and its length.
    Initial { cluster_id: u64, id: u64, members: usize },
    /// `--initial-cluster-state existing`: an operator has added it.
    Added,
}

/// The next step of an empty member.
#[derive(Debug, PartialEq, Eq)]
pub enum Step {
    /// Ask the leader of this cluster for admission.
    Join { cluster: ExistingCluster, leader_urls: Vec<String> },
    /// Take the entry that an operator has added.
    Added(AddedMember),
    /// Take part in the cluster that other initial members have begun.
    Follow,
    /// Found a cluster: alone, or with the other initial members.
    Found,
    /// End the start: waiting would not help.
    Fail(JoinError),
    /// Ask again later.
    Wait(Obstacle),
}

/// Why an empty member waits. `Display` contains the next step.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Obstacle {
    #[error(
        "{url} belongs to cluster {cluster_id:x}, which has no leader. Start its other members. If most of them have lost their \
         data, stop the member with the newest data and run `meridian recover` there; this member then joins it"
    )]
    NoLeader { url: String, cluster_id: u64 },
    #[error(
        "the peers belong to two clusters with a leader, {0:x} and {1:x}. Stop the members of the wrong one, or remove them from --join"
    )]
    TwoClusters(u64, u64),
    #[error("{url} belongs to cluster {cluster_id:x}, but names no leader: {reason}")]
    WithoutList { url: String, cluster_id: u64, reason: String },
    #[error(
        "no listed peer has a cluster, and a new one is founded only when all answer: {0}. Start these members, or correct their list"
    )]
    Silent(String),
    #[error("a new cluster needs a majority of --initial-cluster: {0}. Start these members")]
    NoMajority(String),
    #[error(
        "TLS with {url} fails: {reason}. Both members need a --peer-cert-file for their own host from an authority in the \
         --peer-trusted-ca-file of the other"
    )]
    Tls { url: String, reason: String },
    #[error("two members have the name {0:?}. Give each its own --name")]
    SameName(String),
    #[error("all peers are empty and want to stay learners. Start one without --join-as-learner")]
    OnlyLearners,
    #[error("all peers are empty, and {0} founds the cluster. If this lasts, its log says why")]
    OtherFounder(String),
    #[error(
        "all peers are empty, but {name} does not list {own_url}, the peer URL of this member. Give all members the same --join"
    )]
    NotListed { name: String, own_url: String },
}

/// Asks the peers that a member lists, and those that the empty ones among them list.
pub async fn survey(own: &EmptyMember, tls: Option<&SharedTls>) -> Answers {
    let mut answers = Answers::new();
    loop {
        let mut urls = unasked(own, &answers);
        urls.truncate(URLS_MAX.saturating_sub(answers.len()));
        if urls.is_empty() {
            return answers;
        }
        answers.extend(join::ask_all(&urls, tls).await);
    }
}

/// The listed URLs without an answer.
fn unasked(own: &EmptyMember, answers: &Answers) -> Vec<String> {
    let members = empty_peers(own, answers).into_iter().chain([own]);
    let listed: BTreeSet<&String> = members.flat_map(|member| &member.listed_urls).collect();
    let is_open = |url: &&String| !own.peer_urls.contains(*url) && !answers.contains_key(*url);
    listed.into_iter().filter(is_open).cloned().collect()
}

/// The other empty members, each once: a process may answer at several URLs, also this one.
fn empty_peers<'a>(own: &EmptyMember, answers: &'a Answers) -> Vec<&'a EmptyMember> {
    let mut seen = BTreeSet::from([own.process]);
    let empty = answers.values().filter_map(|answer| match answer {
        PeerAnswer::Empty(member) if seen.insert(member.process) => Some(member),
        _ => None,
    });
    empty.collect()
}

/// Decides the next step from the answers of a [`survey`].
pub fn decide(own: &EmptyMember, way: Way, answers: &Answers) -> Step {
    match way {
        Way::Asking => decide_asking(own, answers),
        Way::Initial { cluster_id, id, members } => {
            decide_initial(own, cluster_id, id, members, answers)
        }
        Way::Added => find_entry(&own.peer_urls, answers).map_or_else(Step::Fail, Step::Added),
    }
}

fn decide_initial(
    own: &EmptyMember,
    own_cluster: u64,
    id: u64,
    members: usize,
    answers: &Answers,
) -> Step {
    let (mut has_begun, mut other) = (false, None);
    for (url, answer) in answers {
        match answer {
            PeerAnswer::Member { cluster, .. } if !cluster.contains(own_cluster, id) => {
                if let Some(added) = cluster.added_with_urls(&own.peer_urls) {
                    return Step::Added(added);
                }
                other = Some((url, cluster.cluster_id));
            }
            PeerAnswer::WithoutList { cluster_id, .. } if *cluster_id != own_cluster => {
                other = Some((url, *cluster_id));
            }
            PeerAnswer::Member { .. } | PeerAnswer::WithoutList { .. } => has_begun = true,
            PeerAnswer::Empty(_) | PeerAnswer::Silent(_) => {}
        }
    }
    if let Some((url, cluster_id)) = other {
        let (url, name, urls) = (url.clone(), own.name.clone(), own.peer_urls.join(","));
        return Step::Fail(JoinError::Unexpected { url, cluster_id, name, urls });
    }
    if has_begun {
        return Step::Follow;
    }

    let is_listed =
        |peer: &&EmptyMember| peer.peer_urls.iter().any(|url| own.listed_urls.contains(url));
    let empty = 1 + empty_peers(own, answers).into_iter().filter(is_listed).count();
    match check_all_empty(own, answers) {
        Ok(()) => Step::Found,
        Err(_) if 2 * empty > members => Step::Found,
        Err(Obstacle::Silent(silent)) => Step::Wait(Obstacle::NoMajority(silent)),
        Err(obstacle) => Step::Wait(obstacle),
    }
}

/// Finds the cluster that lists the member with the URLs `own`.
///
/// A member of another cluster may answer at one of the addresses, for example one that was left running when the cluster was
/// restored from a backup. Its answer does not count if a cluster with a leader lists the new member, too.
fn find_entry(own: &[String], answers: &Answers) -> Result<AddedMember, JoinError> {
    let mut missing = JoinError::NoAnswer("no peer URLs were given".into());
    let mut found: Vec<AddedMember> = vec![];
    for (url, answer) in answers {
        let is_silent_so_far = matches!(missing, JoinError::NoAnswer(_));
        let cluster = match answer.cluster() {
            Ok(cluster) => cluster,
            Err(reason) => {
                if is_silent_so_far {
                    missing = JoinError::NoAnswer(format!("{url}: {reason}"));
                }
                continue;
            }
        };
        match cluster.member_with_urls(own) {
            Ok(member) if cluster.leader.is_some() => return Ok(cluster.added(member.id)),
            Ok(member) => found.push(cluster.added(member.id)),
            // The cluster with a leader is the one that the operator adds members to.
            Err(error) if is_silent_so_far || cluster.leader.is_some() => missing = error,
            Err(_) => {}
        }
    }
    let mut found = found.into_iter();
    let first = found.next().ok_or(missing)?;
    match found.find(|other| other.cluster_id != first.cluster_id) {
        Some(other) => Err(JoinError::Ambiguous(first.cluster_id, other.cluster_id)),
        None => Ok(first),
    }
}

fn decide_asking(own: &EmptyMember, answers: &Answers) -> Step {
    let mut led: BTreeMap<u64, (&ExistingCluster, Vec<String>)> = BTreeMap::new();
    for (url, answer) in answers {
        let PeerAnswer::Member { id, cluster } = answer else {
            continue;
        };
        let mut members = cluster.members.iter();
        if cluster.leader == Some(*id) {
            // Its URL in the membership may be outdated.
            led.insert(cluster.cluster_id, (cluster, vec![url.clone()]));
        } else if let Some(leader) = members.find(|member| Some(member.id) == cluster.leader) {
            led.entry(cluster.cluster_id).or_insert_with(|| (cluster, leader.peer_urls.clone()));
        }
    }
    let mut led = led.into_values();
    match (led.next(), led.next()) {
        (Some((cluster, leader_urls)), None) => {
            Step::Join { cluster: cluster.clone(), leader_urls }
        }
        (Some((first, _)), Some((second, _))) => {
            Step::Wait(Obstacle::TwoClusters(first.cluster_id, second.cluster_id))
        }
        (None, _) => check_all_empty(own, answers)
            .and_then(|()| check_founder(own, &empty_peers(own, answers)))
            .map_or_else(Step::Wait, |()| Step::Found),
    }
}

/// Fails unless every listed peer has answered that it is empty. The obstacle is the one that tells the most.
fn check_all_empty(own: &EmptyMember, answers: &Answers) -> Result<(), Obstacle> {
    let (mut without_list, mut tls) = (None, None);
    let mut silent = unasked(own, answers);
    for (url, answer) in answers {
        let url = url.clone();
        match answer {
            PeerAnswer::Member { cluster, .. } => {
                return Err(Obstacle::NoLeader { url, cluster_id: cluster.cluster_id });
            }
            PeerAnswer::WithoutList { cluster_id, reason } => {
                let (cluster_id, reason) = (*cluster_id, reason.clone());
                without_list = Some(Obstacle::WithoutList { url, cluster_id, reason });
            }
            PeerAnswer::Silent(DialError::Io { source, .. })
                if source.kind() == io::ErrorKind::InvalidData && url.starts_with("https") =>
            {
                tls = Some(Obstacle::Tls { url, reason: source.to_string() });
            }
            PeerAnswer::Silent(error) => silent.push(error.to_string()),
            PeerAnswer::Empty(_) => {}
        }
    }
    let silent = (!silent.is_empty()).then(|| Obstacle::Silent(silent.join("; ")));
    without_list.or(tls).or(silent).map_or(Ok(()), Err)
}

/// Fails unless this member is the founder among empty ones.
fn check_founder(own: &EmptyMember, others: &[&EmptyMember]) -> Result<(), Obstacle> {
    let all = || others.iter().copied().chain([own]);
    let mut names = BTreeSet::new();
    if let Some(second) = all().find(|member| !names.insert(member.name.as_str())) {
        return Err(Obstacle::SameName(second.name.clone()));
    }
    let candidates = all().filter(|member| !member.learner);
    let founder = candidates.map(|member| &member.name).min().ok_or(Obstacle::OnlyLearners)?;
    if *founder != own.name {
        return Err(Obstacle::OtherFounder(founder.clone()));
    }
    for other in others {
        if !own.peer_urls.iter().any(|url| other.listed_urls.contains(url)) {
            let own_url = own.peer_urls.join(",");
            return Err(Obstacle::NotListed { name: other.name.clone(), own_url });
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::MemberAddress;

    fn url(number: u64) -> String {
        format!("http://m{number}:1")
    }

    fn empty(number: u64, listed: &[u64]) -> EmptyMember {
        EmptyMember {
            name: format!("m{number}"),
            peer_urls: vec![url(number)],
            listed_urls: listed.iter().copied().map(url).collect(),
            learner: false,
            process: number + 1,
        }
    }

    /// The result of a survey among empty members.
    fn answers(own: &EmptyMember, running: &[EmptyMember]) -> Answers {
        let mut answers = Answers::new();
        while let Some(url) = unasked(own, &answers).pop() {
            let answer = match running.iter().find(|member| member.peer_urls.contains(&url)) {
                Some(member) => PeerAnswer::Empty(member.clone()),
                None => PeerAnswer::Silent(DialError::NotListening(url.clone())),
            };
            assert!(answers.insert(url, answer).is_none(), "a peer was asked twice");
        }
        answers
    }

    fn founders(running: &[EmptyMember]) -> Vec<&EmptyMember> {
        running
            .iter()
            .filter(|own| decide_asking(own, &answers(own, running)) == Step::Found)
            .collect()
    }

    fn member(cluster_id: u64, id: u64, leader: Option<u64>) -> PeerAnswer {
        let address = |id| MemberAddress { id, name: String::new(), peer_urls: vec![url(id)] };
        let cluster = ExistingCluster {
            cluster_id,
            members: (1..=3).map(address).collect(),
            locations: BTreeMap::new(),
            voters: (1..=3).collect(),
            leader,
        };
        PeerAnswer::Member { id, cluster }
    }

    #[test]
    fn the_smallest_name_founds_when_all_answer() {
        let mut running = vec![empty(1, &[2, 1, 0]), empty(0, &[0, 1, 2])];
        assert!(founders(&running).is_empty());
        running.push(empty(2, &[1, 0]));
        assert_eq!(founders(&running), [&running[1]]);
        running[1].learner = true;
        assert_eq!(founders(&running), [&running[0]]);
        running[2].name = "m1".into();
        assert!(founders(&running).is_empty());
    }

    #[test]
    fn no_lists_with_a_common_peer_give_two_founders() {
        // Every combination of the lists of four members.
        for lists in 0..1_u64 << 12 {
            let listed = |own: u64| -> Vec<u64> {
                let others = (0..4).filter(|other| *other != own).zip(0..3_u64);
                let chosen = others.filter(|(_, bit)| (lists >> (3 * own + bit)) & 1 == 1);
                chosen.map(|(other, _)| other).collect()
            };
            let running: Vec<EmptyMember> = (0..4).map(|own| empty(own, &listed(own))).collect();
            let mut reached = BTreeSet::new();
            for founder in founders(&running) {
                let asked = answers(founder, &running).into_keys();
                for url in asked.chain(founder.peer_urls.clone()) {
                    assert!(reached.insert(url), "{running:?}");
                }
            }
        }
    }

    #[test]
    fn a_member_joins_the_only_cluster_with_a_leader() {
        let own = empty(0, &[0, 1, 2]);
        let step = |first, second| {
            decide_asking(&own, &Answers::from([(url(1), first), (url(2), second)]))
        };
        let joined = step(member(7, 1, None), member(8, 2, Some(3)));
        assert!(
            matches!(&joined, Step::Join { cluster, leader_urls } if cluster.cluster_id == 8 && *leader_urls == [url(3)]),
            "{joined:?}"
        );
        let two = step(member(7, 1, Some(1)), member(8, 2, Some(2)));
        assert_eq!(two, Step::Wait(Obstacle::TwoClusters(7, 8)));
        let lost = step(PeerAnswer::Empty(empty(1, &[0, 1, 2])), member(7, 2, None));
        assert_eq!(lost, Step::Wait(Obstacle::NoLeader { url: url(2), cluster_id: 7 }));
    }

    #[test]
    fn initial_members_found_their_cluster_when_a_majority_answers() {
        let own = empty(3, &[1, 2, 3]);
        let step = |first, second| {
            let answers = Answers::from([(url(1), first), (url(2), second)]);
            decide(&own, Way::Initial { cluster_id: 7, id: 3, members: 3 }, &answers)
        };
        let waiting = |number| PeerAnswer::Empty(empty(number, &[]));
        let silent = || PeerAnswer::Silent(DialError::NotListening(url(2)));
        assert_eq!(step(waiting(1), waiting(2)), Step::Found);
        assert_eq!(step(waiting(1), silent()), Step::Found);
        assert!(matches!(step(silent(), silent()), Step::Wait(Obstacle::NoMajority(_))));
        let half = Answers::from([(url(1), waiting(1)), (url(2), silent())]);
        let of_four = Way::Initial { cluster_id: 7, id: 3, members: 4 };
        assert!(matches!(decide(&own, of_four, &half), Step::Wait(_)));
        assert_eq!(step(member(7, 1, None), silent()), Step::Follow);
        let other = step(member(7, 1, None), member(8, 2, None));
        assert!(matches!(other, Step::Fail(JoinError::Unexpected { cluster_id: 8, .. })));
    }

    #[test]
    fn an_added_member_joins_the_only_cluster_that_lists_it() {
        let step = |own, first, second| {
            let answers = Answers::from([(url(1), first), (url(2), second)]);
            match decide(&empty(own, &[1, 2]), Way::Added, &answers) {
                Step::Added(added) => Ok((added.cluster_id, added.id)),
                Step::Fail(error) => Err(error),
                other => panic!("{other:?}"),
            }
        };
        let silent = || PeerAnswer::Silent(DialError::NotListening(url(2)));
        assert_eq!(step(3, member(7, 1, None), silent()), Ok((7, 3)));
        assert_eq!(step(3, member(7, 1, None), member(7, 2, None)), Ok((7, 3)));
        assert_eq!(step(3, member(7, 1, None), member(8, 2, Some(2))), Ok((8, 3)));
        assert_eq!(
            step(3, member(7, 1, None), member(8, 2, None)),
            Err(JoinError::Ambiguous(7, 8))
        );
        let not_added = step(4, member(7, 1, None), silent());
        assert!(matches!(not_added, Err(JoinError::NotAdded { cluster_id: 7, .. })));
        assert!(matches!(step(3, silent(), silent()), Err(JoinError::NoAnswer(_))));
    }

    #[tokio::test]
    async fn a_survey_asks_a_limited_number_of_urls_and_the_rest_prevents_founding() {
        // These are no URLs, so nothing is dialled.
        let listed_urls = (0..300).map(|number| format!("peer {number:03}")).collect();
        let own = EmptyMember { listed_urls, ..empty(0, &[]) };
        let answers = survey(&own, None).await;
        assert_eq!(answers.len(), 256);
        let step = decide(&own, Way::Asking, &answers);
        assert!(
            matches!(&step, Step::Wait(Obstacle::Silent(text)) if text.contains("peer 299")),
            "{step:?}"
        );
    }

    #[test]
    fn a_process_that_answers_at_several_urls_is_one_member() {
        let (own, other) = (empty(0, &[1, 2, 3]), empty(1, &[0]));
        let answers = [(1, &other), (2, &other), (3, &own)]
            .map(|(at, member)| (url(at), PeerAnswer::Empty(member.clone())));
        assert_eq!(decide(&own, Way::Asking, &answers.into()), Step::Found);
    }

    #[test]
    fn a_peer_without_a_member_list_counts_by_its_cluster() {
        let step = |cluster_id| {
            let answer = PeerAnswer::WithoutList { cluster_id, reason: "starting".into() };
            decide(
                &empty(3, &[1]),
                Way::Initial { cluster_id: 7, id: 3, members: 3 },
                &[(url(1), answer)].into(),
            )
        };
        assert_eq!(step(7), Step::Follow);
        assert!(matches!(step(8), Step::Fail(JoinError::Unexpected { cluster_id: 8, .. })));
    }

    #[test]
    fn a_member_that_was_not_added_is_told_of_the_cluster_with_a_leader() {
        for (led, other) in [(1, 2), (2, 1)] {
            let answers =
                [(url(led), member(7, led, Some(led))), (url(other), member(8, other, None))];
            let step = decide(&empty(4, &[1, 2]), Way::Added, &answers.into());
            assert!(
                matches!(step, Step::Fail(JoinError::NotAdded { cluster_id: 7, .. })),
                "{step:?}"
            );
        }
    }

    #[test]
    fn only_a_failed_handshake_is_blamed_on_certificates() {
        for (url, kind, is_tls) in [
            ("https://m1:1", io::ErrorKind::InvalidData, true),
            ("https://m1:1", io::ErrorKind::ConnectionReset, false),
            ("http://m1:1", io::ErrorKind::InvalidData, false),
        ] {
            let error =
                DialError::Io { operation: "dial", address: url.into(), source: kind.into() };
            let checked =
                check_all_empty(&empty(0, &[]), &[(url.into(), PeerAnswer::Silent(error))].into());
            assert_eq!(matches!(checked, Err(Obstacle::Tls { .. })), is_tls, "{url}: {kind}");
        }
    }
}
