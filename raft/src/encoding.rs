//! Encoding of openraft's types for the peer protocol and the WAL.
//!
//! Encoding never fails. Decoding validates its input and returns [`Malformed`].

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use meridian_core::limits;
use meridian_core::revision::LogId;
use meridian_record::peer;
use meridian_storage::wal;
use openraft::entry::RaftEntry;
use openraft::raft::{AppendEntriesRequest, ConflictHint, VoteRequest, VoteResponse};
use prost::Message;

use crate::location::Location;
use crate::settings::MemberAddress;
use crate::type_config::{
    self, Address, Entry, Envelope, Membership, Payload, RaftLogId, StoredMembership, TypeConfig,
    Vote,
};

/// Invalid data, with the name of the invalid part.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("malformed {0}")]
pub struct Malformed(pub &'static str);

// ---- log ids and votes ----------------------------------------------------------------------

/// Encodes a log id.
pub fn log_id(id: Option<&RaftLogId>) -> Option<peer::LogId> {
    id.map(|id| domain_log_id(type_config::to_domain(id)))
}

/// Encodes a log id of the domain.
pub fn domain_log_id(id: LogId) -> peer::LogId {
    peer::LogId { term: id.term, index: id.index }
}

/// Decodes a log id; a missing one becomes zero.
pub fn parse_log_id(id: Option<&peer::LogId>) -> LogId {
    id.map(|id| LogId { term: id.term, index: id.index }).unwrap_or_default()
}

/// Decodes a log id of openraft.
pub fn parse_raft_log_id(id: Option<&peer::LogId>) -> Option<RaftLogId> {
    type_config::to_raft(parse_log_id(id))
}

/// Encodes a vote for the peer protocol.
pub fn vote(vote: &Vote) -> peer::Vote {
    let leader = vote.leader_id();
    peer::Vote { term: leader.term, node: Some(leader.voted_for), committed: vote.is_committed() }
}

pub fn parse_vote(vote: Option<&peer::Vote>) -> Result<Vote, Malformed> {
    let vote = vote.ok_or(Malformed("vote"))?;
    let node = vote.node.ok_or(Malformed("vote"))?;
    Ok(if vote.committed {
        Vote::new_committed(vote.term, node)
    } else {
        Vote::new(vote.term, node)
    })
}

/// Encodes a vote for the WAL.
pub fn encode_vote(of: &Vote) -> Bytes {
    vote(of).encode_to_vec().into()
}

pub fn decode_vote(bytes: &Bytes) -> Result<Vote, Malformed> {
    let vote = peer::Vote::decode(bytes.clone()).map_err(|_| Malformed("vote"))?;
    parse_vote(Some(&vote))
}

pub fn vote_request(request: &VoteRequest<TypeConfig>) -> peer::VoteRequest {
    peer::VoteRequest {
        vote: Some(vote(&request.vote)),
        last_log_id: log_id(request.last_log_id.as_ref()),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Decodes a request to a member whose vote is `own`.
pub fn parse_vote_request(
    request: &peer::VoteRequest,
    own: Option<Vote>,
) -> Result<VoteRequest<TypeConfig>, Malformed> {
    let vote = parse_vote(request.vote.as_ref())?;
    // A term has one leader, and its successor campaigns in the next term. So the message need not
    // name the leader that has allowed the election.
    let precedes = |own: &Vote| own.leader_id().term.checked_add(1) == Some(vote.leader_id().term);
    Ok(VoteRequest {
        vote,
        last_log_id: parse_raft_log_id(request.last_log_id.as_ref()),
        leadership_transfer_from: own.filter(|own| request.leadership_transfer && precedes(own)),
    })
}

pub fn vote_response(response: &VoteResponse<TypeConfig>) -> peer::VoteResponse {
    peer::VoteResponse {
        vote: Some(vote(&response.vote)),
        granted: response.vote_granted,
        last_log_id: log_id(response.last_log_id.as_ref()),
    }
}

pub fn parse_vote_response(
    response: &peer::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, Malformed> {
    Ok(VoteResponse {
        vote: parse_vote(response.vote.as_ref())?,
        vote_granted: response.granted,
        last_log_id: parse_raft_log_id(response.last_log_id.as_ref()),
    })
}

// ---- entries --------------------------------------------------------------------------------

/// Converts an entry for the WAL. Does not copy proposals.
pub fn entry_to_wal(entry: Entry) -> wal::Entry {
    let log_id = type_config::to_domain(&entry.log_id());
    let (kind, payload) = match entry.payload {
        Payload::Blank => (wal::Kind::Blank, Bytes::new()),
        Payload::Normal(envelope) => (wal::Kind::Normal, envelope.into_bytes()),
        Payload::Membership(membership) => {
            (wal::Kind::Membership, encode_membership(None, &membership))
        }
    };
    wal::Entry { log_id, kind, payload }
}

pub fn entry_from_wal(entry: wal::Entry) -> Result<Entry, Malformed> {
    let log_id = type_config::to_raft(entry.log_id).ok_or(Malformed("log id"))?;
    let payload = match entry.kind {
        wal::Kind::Blank => Payload::Blank,
        wal::Kind::Normal => {
            Payload::Normal(Envelope::from_bytes(entry.payload).ok_or(Malformed("envelope"))?)
        }
        wal::Kind::Membership => Payload::Membership(decode_membership(&entry.payload)?.1),
    };
    Ok(Entry { log_id, payload })
}

/// Encodes entries for another member. Does not copy proposals. `reserve` allows the receiver to use the reserve of its
/// disk.
pub fn append(request: AppendEntriesRequest<TypeConfig>, reserve: bool) -> peer::AppendEntries {
    peer::AppendEntries {
        vote: Some(vote(&request.vote)),
        prev_log_id: log_id(request.prev_log_id.as_ref()),
        entries: request
            .entries
            .into_iter()
            .map(|entry| {
                let entry = entry_to_wal(entry);
                peer::LogEntry {
                    log_id: Some(domain_log_id(entry.log_id)),
                    kind: u32::from(entry.kind as u8),
                    payload: entry.payload,
                }
            })
            .collect(),
        leader_commit: log_id(request.leader_commit.as_ref()),
        reserve,
        ..peer::AppendEntries::default()
    }
}

/// Decodes entries. They must follow `prev_log_id` without a gap: openraft checks this only in debug builds, and a gap
/// would corrupt the log.
pub fn parse_append(
    request: peer::AppendEntries,
) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    let prev = parse_log_id(request.prev_log_id.as_ref());
    let mut index = prev.index;
    let mut term = prev.term;
    let mut entries = Vec::with_capacity(request.entries.len());
    for entry in request.entries {
        let log_id = parse_log_id(entry.log_id.as_ref());
        if index.checked_add(1) != Some(log_id.index) || log_id.term < term {
            return Err(Malformed("order of entries"));
        }
        (index, term) = (log_id.index, log_id.term);
        let kind = u8::try_from(entry.kind).ok().and_then(wal::Kind::of);
        let kind = kind.ok_or(Malformed("kind of entry"))?;
        // This is a slice of the frame; the log copies it.
        entries.push(entry_from_wal(wal::Entry { log_id, kind, payload: entry.payload })?);
    }
    let vote = parse_vote(request.vote.as_ref())?;
    // A leader knows no entry of a later term, but released members could send such a commit. This
    // member would then apply an entry that was overwritten.
    let commit = request.leader_commit.filter(|commit| commit.term <= vote.leader_id().term);
    let (prev_log_id, leader_commit) =
        (type_config::to_raft(prev), parse_raft_log_id(commit.as_ref()));
    Ok(AppendEntriesRequest { vote, prev_log_id, entries, leader_commit })
}

/// Encodes the description of a log that does not match that of the leader.
pub fn conflict(hint: Option<&ConflictHint<TypeConfig>>) -> peer::Conflict {
    let samples = match hint {
        None => vec![],
        Some(hint) if hint.log_ids.is_empty() => vec![peer::LogId::default()],
        Some(hint) => hint.log_ids.iter().filter_map(|id| log_id(Some(id))).collect(),
    };
    peer::Conflict { samples }
}

/// Decodes it. Without a description, the leader finds the last common entry by bisection.
pub fn parse_conflict(conflict: &peer::Conflict) -> Option<ConflictHint<TypeConfig>> {
    let samples = &conflict.samples;
    let is_ordered = samples.is_sorted_by(|a, b| a.index < b.index && a.term <= b.term);
    let log_ids = samples.iter().filter_map(|id| parse_raft_log_id(Some(id)));
    (is_ordered && !samples.is_empty()).then(|| ConflictHint::new(log_ids.collect()))
}

// ---- memberships ----------------------------------------------------------------------------

/// Encodes a membership with the log id of its entry.
pub fn membership(log_id: Option<LogId>, membership: &Membership) -> peer::Membership {
    peer::Membership {
        log_id: log_id.map(domain_log_id),
        joint: membership
            .get_joint_config()
            .iter()
            .map(|ids| peer::VoterSet { ids: ids.iter().copied().collect() })
            .collect(),
        peers: membership
            .nodes()
            .map(|(id, address)| peer::Peer {
                id: *id,
                name: address.names().0.to_owned(),
                peer_urls: address.peer_urls.clone(),
                joining: address.joining,
                region: address.location.region.clone(),
                zone: address.location.zone.clone(),
                planned_name: address.names().1.to_owned(),
            })
            .collect(),
    }
}

pub fn parse_membership(
    encoded: &peer::Membership,
) -> Result<(Option<LogId>, Membership), Malformed> {
    if encoded.peers.len() > limits::MEMBERS_MAX || encoded.joint.len() > 2 {
        return Err(Malformed("membership"));
    }
    let nodes: BTreeMap<u64, Address> = encoded
        .peers
        .iter()
        .map(|peer| {
            let is_planned = !peer.planned_name.is_empty();
            let address = Address {
                name: if is_planned { &peer.planned_name } else { &peer.name }.clone(),
                is_planned,
                peer_urls: peer.peer_urls.clone(),
                joining: peer.joining,
                location: Location { region: peer.region.clone(), zone: peer.zone.clone() },
            };
            (peer.id, address)
        })
        .collect();
    let joint: Vec<BTreeSet<u64>> =
        encoded.joint.iter().map(|set| set.ids.iter().copied().collect()).collect();
    let log_id = encoded.log_id.as_ref().map(|id| parse_log_id(Some(id)));
    if joint.is_empty() && nodes.is_empty() {
        return Ok((log_id, Membership::default()));
    }
    let membership = Membership::new(joint, nodes).map_err(|_| Malformed("membership"))?;
    Ok((log_id, membership))
}

/// Encodes a membership for the WAL and the state.
pub fn encode_membership(log_id: Option<LogId>, of: &Membership) -> Bytes {
    membership(log_id, of).encode_to_vec().into()
}

pub fn decode_membership(bytes: &Bytes) -> Result<(Option<LogId>, Membership), Malformed> {
    let membership =
        peer::Membership::decode(bytes.clone()).map_err(|_| Malformed("membership"))?;
    parse_membership(&membership)
}

/// The encoded membership of a new cluster with these members, for restoring a snapshot as a new cluster.
pub fn initial_membership(
    at: LogId,
    initial_members: &[MemberAddress],
) -> Result<Bytes, Malformed> {
    let nodes: BTreeMap<u64, Address> = initial_members
        .iter()
        .map(|MemberAddress { id, name, peer_urls }| {
            let (name, peer_urls) = (name.clone(), peer_urls.clone());
            (*id, Address { name, peer_urls, ..Address::default() })
        })
        .collect();
    let voters = vec![nodes.keys().copied().collect()];
    let membership = Membership::new(voters, nodes).map_err(|_| Malformed("membership"))?;
    Ok(encode_membership(Some(at), &membership))
}

/// The encoded vote of a member that starts from a restored state at `at`. Its presence shows that the log belongs to
/// this member and was not lost.
pub fn initial_vote(member: u64, at: LogId) -> Bytes {
    encode_vote(&Vote::new(at.term, member))
}

/// Decodes the membership in the state for openraft.
pub fn decode_stored_membership(bytes: Option<&Bytes>) -> Result<StoredMembership, Malformed> {
    let Some(bytes) = bytes else {
        return Ok(StoredMembership::default());
    };
    let (log_id, membership) = decode_membership(bytes)?;
    Ok(StoredMembership::new(log_id.and_then(type_config::to_raft), membership))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use super::*;
    use crate::type_config::CommittedLeaderId;

    fn entry(term: u64, index: u64, payload: Payload) -> Entry {
        Entry { log_id: RaftLogId::new(CommittedLeaderId::new(term), index), payload }
    }

    fn some_membership() -> Membership {
        let address = |name: &str, joining| Address {
            name: name.into(),
            is_planned: joining,
            peer_urls: vec![format!("http://{name}:2380")],
            joining,
            location: Location {
                region: if joining { "eu".into() } else { String::new() },
                zone: String::new(),
            },
        };
        Membership::new(
            vec![BTreeSet::from([1, 2]), BTreeSet::from([2, 3])],
            BTreeMap::from([
                (1, address("a", false)),
                (2, address("b", false)),
                (3, address("c", false)),
                (9, address("d", true)),
            ]),
        )
        .unwrap()
    }

    #[test]
    fn encoded_votes_can_be_decoded() {
        for vote in [Vote::new(3, 7), Vote::new_committed(u64::MAX, 1)] {
            assert_eq!(decode_vote(&encode_vote(&vote)).unwrap(), vote);
        }
        assert!(decode_vote(&Bytes::from_static(b"\xff")).is_err());
    }

    #[test]
    fn encoded_entries_of_every_kind_can_be_decoded() {
        let envelope = Envelope::new(1, 2, &Bytes::from_static(b"put"));
        for payload in
            [Payload::Blank, Payload::Normal(envelope), Payload::Membership(some_membership())]
        {
            let entry = entry(4, 11, payload);
            let stored = entry_to_wal(entry.clone());
            assert_eq!(stored.log_id, LogId { term: 4, index: 12 });
            assert_eq!(entry_from_wal(stored).unwrap(), entry);
        }
    }

    #[test]
    fn entries_with_a_gap_are_rejected() {
        let request = |prev: u64, first: u64| AppendEntriesRequest {
            vote: Vote::new_committed(4, 1),
            prev_log_id: Some(RaftLogId::new(CommittedLeaderId::new(4), prev)),
            entries: vec![entry(4, first, Payload::Blank), entry(4, first + 1, Payload::Blank)],
            leader_commit: None,
        };
        let good = parse_append(append(request(10, 11), false)).unwrap();
        assert_eq!(good.entries.len(), 2);
        assert!(parse_append(append(request(10, 12), false)).is_err());
        assert!(parse_append(append(request(10, 10), false)).is_err());
        // No entry may follow the highest possible index, and indexes must not wrap around.
        let mut last = append(request(10, 11), false);
        last.prev_log_id = Some(peer::LogId { term: 4, index: u64::MAX });
        last.entries[0].log_id = Some(peer::LogId { term: 4, index: 0 });
        assert!(parse_append(last).is_err());
    }

    #[test]
    fn a_membership_keeps_voters_learners_and_addresses() {
        let at = Some(LogId { term: 2, index: 5 });
        let bytes = encode_membership(at, &some_membership());
        assert_eq!(decode_membership(&bytes).unwrap(), (at, some_membership()));
        let stored = decode_stored_membership(Some(&bytes)).unwrap();
        assert_eq!(stored.membership(), &some_membership());
        assert_eq!(decode_stored_membership(None).unwrap(), StoredMembership::default());
    }

    #[test]
    fn a_membership_with_a_voter_without_address_is_rejected() {
        let mut wire = membership(None, &some_membership());
        wire.peers.clear();
        assert!(parse_membership(&wire).is_err());
    }

    #[test]
    fn a_commit_of_a_later_term_than_the_vote_is_ignored() {
        for (term, is_kept) in [(1, true), (4, true), (5, false), (9, false)] {
            let request = peer::AppendEntries {
                vote: Some(vote(&Vote::new_committed(4, 7))),
                leader_commit: Some(peer::LogId { term, index: 3 }),
                ..peer::AppendEntries::default()
            };
            assert_eq!(parse_append(request).unwrap().leader_commit.is_some(), is_kept, "{term}");
        }
    }
}
