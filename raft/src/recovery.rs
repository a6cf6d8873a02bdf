//! Recovery: how a member with a damaged log rejoins without breaking Raft's guarantees.
//!
//! A damaged entry whose log id is still readable is replaced by the copy of another member ([`fetch`]): then nothing
//! was lost, and the rest of this chapter does not apply. Otherwise the log is moved aside.
//!
//! Raft relies on what a member acknowledged: entries were committed because the member had them, and a leader was
//! elected because the member had voted for it. A member whose log was moved aside has lost some of this. It restarts
//! with the state it had applied, an empty log after that state and, if it is certain, its vote. Then it
//!
//! ```text
//!   abstains: does not vote or campaign, and accepts no leadership         (it may lack acknowledged entries)
//!   follows:  receives entries or a snapshot, and acknowledges them        (it has these)
//!   writes:   proposes a write of its own and waits until it has applied it and has it on disk
//!   votes:    from then on
//! ```
//!
//! **Why its own write is sufficient.** Let `e` be a committed entry that the member had acknowledged, and `w` its own
//! write, both in the one committed log. `e` was appended before the member restarted, `w` after that. Terms never
//! decrease along a log and a leader appends in order, so `e` is before `w`: a member that has applied `w` has `e`. And
//! no leader that the member follows can lack `e`: it was elected either no later than the last term in which the
//! member voted, or without the member's vote, thus by a majority in which another member has `e`. This requires that
//! the member knows its last vote.
//!
//! **If the vote may be lost too.** The member voted for a candidate: another voter that had stored its term on its own
//! disk before it requested the vote. So the highest term of *all* other voters is an upper bound. The member asks them
//! for their terms ([`survey`]) and starts with a vote for itself in the highest one, which prevents it from voting for
//! another member up to that term ([`self_vote`]). If one of them does not answer, there is no certain bound and the
//! member does not start.
//!
//! **If its disk was rolled back** ([`crate::recency`]), the member learns that while it runs, and abstains in the same way. Instead of a
//! write of its own, it waits for the last entry of a leader that a majority confirms, which is not before `e` either.
//!
//! **If no leader can be elected without it,** because several members abstain, it asks all voters for the end of their logs. If every
//! one answers, it votes for candidates whose log is as long as the longest one. These have every committed entry that still exists.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use meridian_core::revision::LogId;
use meridian_record::peer::{self, Lane, envelope::Body};
use tokio::time::Instant;

use crate::encoding;
use crate::join::{self, JoinError};
use crate::location::Location;
use crate::network::connection::{Connection, RoundTrip};
use crate::network::dial;
use crate::network::tls::SharedTls;
use crate::roster::Identity;
use crate::settings::MemberAddress;
use crate::type_config::Vote;

/// The timeout for one request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);

/// The terms of the other voters.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Survey {
    /// The highest term any of them knows.
    pub term: u64,
    /// The voters that did not answer, with the reasons. `term` is an upper bound only if this is empty.
    pub unreachable: Vec<(MemberAddress, String)>,
}

/// Asks every other voter of the cluster for its term. The set of voters is taken from the members' own answers,
/// beginning with the first one that answers at one of `peer_urls`. Changes nothing on any member.
pub async fn survey(
    (identity, location): (Identity, &Location),
    peer_urls: &[String],
    tls: Option<&SharedTls>,
) -> Result<Survey, JoinError> {
    let existing = join::discover(identity.cluster_id, peer_urls, tls).await?;
    let mut members: BTreeMap<u64, MemberAddress> = BTreeMap::new();
    let mut voters = existing.voters;
    members.extend(existing.members.into_iter().map(|member| (member.id, member)));
    let mut asked = BTreeSet::from([identity.member_id]);
    let mut survey = Survey::default();
    while let Some(id) = voters.difference(&asked).next().copied() {
        asked.insert(id);
        let Some(member) = members.get(&id).cloned() else {
            continue;
        };
        match ask_member((identity, location), &member, tls).await {
            Ok((term, existing)) => {
                survey.term = survey.term.max(term);
                // Voters that were added in the meantime count, too.
                voters.extend(existing.voters);
                for member in existing.members {
                    members.entry(member.id).or_insert(member);
                }
            }
            Err(reason) => survey.unreachable.push((member, reason)),
        }
    }
    Ok(survey)
}

/// Fetches log entries from the other members by their log ids. The result lacks entries that no member has.
pub async fn fetch(
    (identity, location): (Identity, &Location),
    peer_urls: &[String],
    wanted: &[LogId],
    tls: Option<&SharedTls>,
) -> Result<HashMap<LogId, Bytes>, JoinError> {
    let existing = join::discover(identity.cluster_id, peer_urls, tls).await?;
    let mut found = HashMap::new();
    for member in existing.members {
        if member.id == identity.member_id || found.len() == wanted.len() {
            continue;
        }
        let missing = wanted.iter().filter(|at| !found.contains_key(*at));
        let missing: Vec<LogId> = missing.copied().collect();
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let Ok(connection) = connect((identity, location), &member, tls, deadline).await else {
            continue;
        };
        for at in missing {
            let deadline = Instant::now() + REQUEST_TIMEOUT;
            let log_id = Some(encoding::domain_log_id(at));
            let question =
                Body::Entry(peer::EntryRequest { log_id, ..peer::EntryRequest::default() });
            match connection.call(question, deadline).await {
                Ok(Body::EntryReply(reply)) => {
                    found.extend(reply.entry.map(|entry| (at, entry.payload)));
                }
                _ => break,
            }
        }
        connection.end();
    }
    Ok(found)
}

/// The vote of a member that may have voted in any term up to `term` and does not know for whom: a vote for itself,
/// encoded for the log. The member still follows a leader that was elected in `term`.
pub fn self_vote(member: u64, term: u64) -> Bytes {
    encoding::encode_vote(&Vote::new(term, member))
}

/// The term of an encoded vote; `None` if it cannot be decoded.
pub fn term_of(vote: &Bytes) -> Option<u64> {
    let vote = encoding::decode_vote(vote).ok()?;
    Some(vote.leader_id().term)
}

/// The peer URLs in an encoded membership; empty if it cannot be decoded.
pub fn peer_urls_in(membership: &Bytes) -> Vec<String> {
    let Ok(stored) = encoding::decode_stored_membership(Some(membership)) else {
        return vec![];
    };
    let nodes = stored.membership().nodes();
    nodes.flat_map(|(_, address)| address.peer_urls.iter().cloned()).collect()
}

/// A pre-vote request that cannot succeed. The response contains the vote and the last entry of a member.
pub(crate) fn question(asking_member: u64) -> Body {
    Body::PreVote(peer::VoteRequest {
        vote: Some(encoding::vote(&Vote::new(0, asking_member))),
        last_log_id: None,
        leadership_transfer: false,
    })
}

/// Asks one member for its term and its list of members.
async fn ask_member(
    (identity, location): (Identity, &Location),
    member: &MemberAddress,
    tls: Option<&SharedTls>,
) -> Result<(u64, join::ExistingCluster), String> {
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    let connection = connect((identity, location), member, tls, deadline).await?;
    let answer = request_term(&connection, identity, deadline).await;
    connection.end();
    answer
}

async fn connect(
    (identity, location): (Identity, &Location),
    member: &MemberAddress,
    tls: Option<&SharedTls>,
    deadline: Instant,
) -> Result<Arc<Connection>, String> {
    let hello = location.greet(dial::hello(&identity, member.id, Lane::Requests, 0));
    let mut last = "the member has no peer URL".to_owned();
    for url in &member.peer_urls {
        match dial::dial(url, tls, &hello, deadline).await {
            Ok(dialled) => {
                let pushed = Arc::new(|_, _| ());
                return Ok(Connection::start(
                    member.id,
                    RoundTrip::default(),
                    dialled.frames,
                    dialled.writer,
                    pushed,
                ));
            }
            Err(error) => last = error.to_string(),
        }
    }
    Err(last)
}

async fn request_term(
    connection: &Connection,
    identity: Identity,
    deadline: Instant,
) -> Result<(u64, join::ExistingCluster), String> {
    let list = Body::MemberList(peer::MemberListRequest {});
    let list = connection.call(list, deadline).await;
    let existing = join::parse_member_list(list.map_err(|error| error.to_string())?)?;
    match connection.call(question(identity.member_id), deadline).await {
        Ok(Body::PreVoteResponse(response)) => {
            let vote = response.vote.ok_or("a response without a vote")?;
            Ok((vote.term, existing))
        }
        Ok(_) => Err("an unexpected response".into()),
        Err(error) => Err(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn an_abstaining_member_rejects_candidates_up_to_its_term_and_accepts_a_leader_of_that_term() {
        let vote = encoding::decode_vote(&self_vote(7, 5)).unwrap();
        assert_eq!(term_of(&self_vote(7, 5)), Some(5));
        let grants = |term| Vote::new(term, 9) >= vote;
        assert!(!grants(4) && !grants(5) && grants(6));
        let follows = |term| Vote::new_committed(term, 9) >= vote;
        assert!(!follows(4) && follows(5));
    }
}
