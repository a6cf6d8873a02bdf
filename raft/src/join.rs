//! Joining an existing cluster: asks its members for the member list.
//!
//! The operator first adds the new member (`member add`), which assigns its id, and then starts it with the addresses
//! of the others. The new member finds itself in their member list by its own peer URLs.
//!
//! A member of another cluster may answer at one of these addresses, for example one that was left running when the
//! cluster was restored from a backup. Its answer does not count if a cluster with a leader lists the new member, too.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::stream::{FuturesUnordered, StreamExt as _};
use meridian_proto::peer::{self, HelloRefusal, Lane, envelope::Body};
use tokio::time::Instant;

use crate::encoding;
use crate::location::Location;
use crate::network::connection::Connection;
use crate::network::dial::{self, DialError};
use crate::network::tls::SharedTls;
use crate::roster::Identity;
use crate::settings::MemberAddress;

/// The timeout for one request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// An existing cluster, as one of its members describes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingCluster {
    pub cluster_id: u64,
    /// The members, ordered by id. Contains the new member if it was added.
    pub members: Vec<MemberAddress>,
    /// Where each member must run.
    pub locations: BTreeMap<u64, Location>,
    /// The ids of the voters.
    pub voters: BTreeSet<u64>,
    /// The leader that the answering member follows; that leader may be unreachable.
    pub leader: Option<u64>,
}

/// The entry of a new member in the member list of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddedMember {
    pub cluster_id: u64,
    pub id: u64,
    /// Where the member must run.
    pub location: Location,
}

/// Why a cluster cannot be joined.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No member answered; with the last error.
    #[error(
        "no member of the cluster could be reached for the member list ({0}). Check initial-cluster and that \
         the other members are running"
    )]
    NoAnswer(String),
    /// The cluster does not contain this member.
    #[error(
        "the cluster {cluster_id:x} has no member with the peer URLs {urls}. Add it first: \
         `meridian member add <name> --peer-urls {urls}`"
    )]
    NotAdded {
        /// The cluster.
        cluster_id: u64,
        urls: String,
    },
    /// Members of different clusters answer, and each of them lists this member.
    #[error(
        "the members in initial-cluster belong to different clusters ({0:x} and {1:x}), and both list this member. Remove \
         the members of the other cluster from initial-cluster"
    )]
    Ambiguous(u64, u64),
}

impl ExistingCluster {
    /// The entry of the member with this id.
    fn added(&self, id: u64) -> AddedMember {
        AddedMember {
            cluster_id: self.cluster_id,
            id,
            location: self.locations.get(&id).cloned().unwrap_or_default(),
        }
    }

    /// Finds the member with exactly these peer URLs, in any order.
    pub fn member_with_urls(&self, peer_urls: &[String]) -> Result<&MemberAddress, JoinError> {
        let sorted = |urls: &[String]| {
            let mut urls = urls.to_vec();
            urls.sort_unstable();
            urls
        };
        let wanted = sorted(peer_urls);
        self.members.iter().find(|member| sorted(&member.peer_urls) == wanted).ok_or_else(|| {
            JoinError::NotAdded { cluster_id: self.cluster_id, urls: peer_urls.join(",") }
        })
    }
}

/// Asks members, one after the other, for the member list. Returns the first answer from a member of `cluster`.
pub async fn discover(
    cluster: u64,
    peer_urls: &[String],
    tls: Option<&SharedTls>,
) -> Result<ExistingCluster, JoinError> {
    let mut last = "no peer URLs were given".to_owned();
    for url in peer_urls {
        match ask_member(url, tls).await {
            Ok(existing) if existing.cluster_id == cluster => return Ok(existing),
            Ok(existing) => {
                let other = existing.cluster_id;
                last =
                    format!("{url}: it belongs to cluster {other:x}, this member to {cluster:x}");
            }
            Err(reason) => last = format!("{url}: {reason}"),
        }
    }
    Err(JoinError::NoAnswer(last))
}

/// Asks members, one after the other, for the cluster that the member with the URLs `own` was added to.
pub async fn find_own(
    peer_urls: &[String],
    own: &[String],
    tls: Option<&SharedTls>,
) -> Result<AddedMember, JoinError> {
    let mut last = "no peer URLs were given".to_owned();
    let mut answers = vec![];
    for url in peer_urls {
        match ask_member(url, tls).await {
            Ok(existing) => {
                let leads = existing.leader.is_some();
                if let (true, Ok(member)) = (leads, existing.member_with_urls(own)) {
                    return Ok(existing.added(member.id));
                }
                answers.push(existing);
            }
            Err(reason) => last = format!("{url}: {reason}"),
        }
    }
    if answers.is_empty() {
        return Err(JoinError::NoAnswer(last));
    }
    choose(&answers, own)
}

/// Asks all members at once whether they reject the new data directory of this member because it published another one before,
/// or because their data may not be stored in its region.
/// Returns the reason of the first one that does. Others may accept it because they lost their data as well, and members that
/// cannot be reached do not matter: they may start later.
pub async fn rejects_new_directory(
    identity: &Identity,
    location: &Location,
    peer_urls: &[String],
    tls: Option<&SharedTls>,
) -> Option<String> {
    let hello = location.greet(dial::hello(identity, 0, Lane::Requests, 0));
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let dials = peer_urls.iter().map(|url| dial::dial(url, tls, &hello, deadline));
    let mut answers: FuturesUnordered<_> = dials.collect();
    while let Some(answer) = answers.next().await {
        if let Err(DialError::Refused { refusal, reason, .. }) = answer
            && matches!(refusal, HelloRefusal::ReusedId | HelloRefusal::Residency)
        {
            return Some(reason);
        }
    }
    None
}

/// Finds the only cluster that lists a member. None of the clusters has a leader.
fn choose(answers: &[ExistingCluster], own: &[String]) -> Result<AddedMember, JoinError> {
    let mut found: Option<AddedMember> = None;
    let mut missing = None;
    for existing in answers {
        let earlier = found.as_ref().map(|added| added.cluster_id);
        match (existing.member_with_urls(own), earlier) {
            (Ok(_), Some(cluster)) if cluster != existing.cluster_id => {
                return Err(JoinError::Ambiguous(cluster, existing.cluster_id));
            }
            (Ok(member), _) => found = Some(existing.added(member.id)),
            // The cluster with a leader is the one that the operator adds members to.
            (Err(error), _) if missing.is_none() || existing.leader.is_some() => {
                missing = Some(error);
            }
            (Err(_), _) => {}
        }
    }
    let missing = missing.unwrap_or_else(|| JoinError::NoAnswer(String::new()));
    found.ok_or(missing)
}

async fn ask_member(url: &str, tls: Option<&SharedTls>) -> Result<ExistingCluster, String> {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let no_identity = Identity { cluster_id: 0, member_id: 0, instance: 0 };
    let hello = dial::hello(&no_identity, 0, Lane::Join, 0);
    let dialled =
        dial::dial(url, tls, &hello, deadline).await.map_err(|e: DialError| e.to_string())?;
    let pushed = std::sync::Arc::new(|_, _| ());
    let connection = Connection::start(0, dialled.frames, dialled.writer, pushed);
    let request = Body::MemberList(peer::MemberListRequest {});
    let answer = connection.call(request, deadline).await;
    connection.end();
    parse_member_list(answer.map_err(|error| error.to_string())?)
}

/// Decodes the response to a request for the member list.
pub(crate) fn parse_member_list(answer: Body) -> Result<ExistingCluster, String> {
    let Body::MemberListReply(list) = answer else {
        return Err("an unexpected response".into());
    };
    let membership = list.membership.unwrap_or_default();
    let (_, membership) = encoding::parse_membership(&membership).map_err(|e| e.to_string())?;
    let members: Vec<MemberAddress> = membership
        .nodes()
        .map(|(id, address)| MemberAddress {
            id: *id,
            name: address.names().0.to_owned(),
            peer_urls: address.peer_urls.clone(),
        })
        .collect();
    if members.is_empty() {
        return Err("it does not belong to a cluster yet".into());
    }
    Ok(ExistingCluster {
        cluster_id: list.cluster_id,
        members,
        locations: membership
            .nodes()
            .map(|(id, address)| (*id, address.location.clone()))
            .collect(),
        voters: membership.voter_ids().collect(),
        leader: Some(list.leader_id).filter(|id| *id != 0),
    })
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_member_joins_the_only_cluster_that_lists_it() {
        let own = ["http://new:1".to_owned()];
        let cluster = |cluster_id, url: &str| ExistingCluster {
            cluster_id,
            members: vec![MemberAddress {
                id: 7,
                name: String::new(),
                peer_urls: vec![url.to_owned()],
            }],
            locations: BTreeMap::new(),
            voters: BTreeSet::new(),
            leader: None,
        };
        let ids = |added: AddedMember| (added.cluster_id, added.id);
        let (lists, other) = (cluster(1, "http://new:1"), cluster(2, "http://old:1"));
        let both = [other.clone(), lists.clone()];
        assert_eq!(ids(choose(&both, &own).unwrap()), (1, 7));
        let twice = [lists.clone(), lists.clone()];
        assert_eq!(ids(choose(&twice, &own).unwrap()), (1, 7));
        let error = choose(&[lists, cluster(2, "http://new:1")], &own).unwrap_err();
        assert!(matches!(error, JoinError::Ambiguous(1, 2)));
        let error = choose(&[other], &own).unwrap_err();
        assert!(matches!(error, JoinError::NotAdded { cluster_id: 2, .. }));
    }
}
