//! Log entries without Raft: of a stopped member, for recovery after the loss of a majority, and of an archive.
//!
//! All entries of a stopped member are applied, also those whose commit is unknown: a leader may have acknowledged them,
//! and their writers got an unknown outcome at most.

use std::collections::BTreeSet;

use bytes::Bytes;
use meridian_audit::record::Origin;
use meridian_core::command::{Proposal, Verdict};
use meridian_core::revision::LogId;
use meridian_record::proposal;
use meridian_storage::fault::Fault;
use meridian_storage::machine::Machine;
use meridian_storage::wal::offline::OfflineLog;
use meridian_storage::wal::{Entry, Kind};

use crate::encoding::{self, Malformed};
use crate::settings::MemberAddress;
use crate::type_config::Envelope;

/// How many bytes of entries are read and published together.
const BATCH_BYTES: usize = 4 * 1024 * 1024;

/// The changes of the cluster in the entries after a position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The last membership, as encoded for the state; `None` if no entry changes it.
    pub membership: Option<Bytes>,
    /// The latest time of a write, in milliseconds since 1970-01-01T00:00:00Z; zero if there is none.
    pub last_write_ms: u64,
}

/// Reads all entries after a position.
pub fn summarize(log: &OfflineLog, after: LogId) -> Result<Summary, Fault> {
    let mut summary = Summary::default();
    for_each_batch(log, after, &mut |batch| {
        for entry in batch {
            match entry.kind {
                Kind::Blank => {}
                Kind::Normal => {
                    // Apply rejects records that it cannot decode, so they are no writes.
                    if let Ok(proposal) = proposal::decode(&envelope(entry)?.record()) {
                        let at_ms = proposal.stamp.unix_ms;
                        summary.last_write_ms = summary.last_write_ms.max(at_ms);
                    }
                }
                Kind::Membership => summary.membership = Some(membership(entry)?),
            }
        }
        Ok(())
    })?;
    Ok(summary)
}

/// Passes all proposals of a log that this version can read to `each`.
pub fn for_each_proposal(log: &OfflineLog, each: &mut dyn FnMut(Proposal)) -> Result<(), Fault> {
    for_each_batch(log, log.state(), &mut |batch| {
        for entry in batch.iter().filter(|entry| matches!(entry.kind, Kind::Normal)) {
            if let Ok(proposal) = proposal::decode(&envelope(entry)?.record()) {
                each(proposal);
            }
        }
        Ok(())
    })
}

/// Applies and publishes one more proposal, in a state from which a new cluster begins. `operation` describes it in the audit trail.
pub fn append(machine: &mut Machine, proposal: &Proposal, operation: &str) -> Result<(), Fault> {
    let origin = Origin { operation: operation.into(), ..Origin::default() };
    let last = machine.applied();
    let at = LogId { index: last.index.saturating_add(1), ..last };
    let receipt = machine.apply(at, &proposal::encode_with_origin(proposal, &origin));
    machine.publish();
    match receipt.verdict {
        Verdict::Applied(_) => Ok(()),
        verdict => Err(Fault::Inconsistent { what: format!("cannot {operation}: {verdict:?}") }),
    }
}

/// Applies all entries after the position of the machine.
pub fn replay(log: &OfflineLog, machine: &mut Machine) -> Result<(), Fault> {
    for_each_batch(log, machine.applied(), &mut |batch| {
        for entry in batch {
            apply(entry, machine)?;
        }
        machine.publish();
        Ok(())
    })
}

/// Applies one entry, which must follow the position of the machine. The caller publishes after some of them.
pub fn apply(entry: &Entry, machine: &mut Machine) -> Result<(), Fault> {
    match entry.kind {
        Kind::Blank => machine.advance(entry.log_id),
        Kind::Normal => {
            machine.apply(entry.log_id, &envelope(entry)?.record());
        }
        Kind::Membership => machine.set_membership(entry.log_id, membership(entry)?),
    }
    // The history of a running member ends the process.
    let fault = machine.fault().cloned().or_else(|| machine.store().history().poisoned());
    fault.map_or(Ok(()), Err)
}

/// The members of an encoded membership, ordered by id. Members without a vote are not included.
pub fn voters(membership: &Bytes) -> Result<Vec<MemberAddress>, Malformed> {
    let ids: BTreeSet<u64> = encoding::decode_membership(membership)?.1.voter_ids().collect();
    Ok(members(membership)?.into_iter().filter(|member| ids.contains(&member.id)).collect())
}

/// The voters and learners of an encoded membership, ordered by id.
pub fn members(membership: &Bytes) -> Result<Vec<MemberAddress>, Malformed> {
    let (_, membership) = encoding::decode_membership(membership)?;
    let address = |(id, address): (&u64, &crate::type_config::Address)| MemberAddress {
        id: *id,
        // Also the name that a member has got before its first start.
        name: address.name.clone(),
        peer_urls: address.peer_urls.clone(),
    };
    Ok(membership.nodes().map(address).collect())
}

/// The peer URLs of all voters and learners.
pub fn peer_urls(membership: &Bytes) -> Result<Vec<String>, Malformed> {
    let (_, membership) = encoding::decode_membership(membership)?;
    Ok(membership.nodes().flat_map(|(_, address)| address.peer_urls.clone()).collect())
}

/// Whether these members are a majority of the voters, so that every committed entry is in one of their logs.
pub fn is_majority(membership: &Bytes, members: &BTreeSet<u64>) -> Result<bool, Malformed> {
    let (_, membership) = encoding::decode_membership(membership)?;
    // During a change of the members, both the old and the new set must agree.
    let sets = membership.get_joint_config();
    let agrees = |voters: &BTreeSet<u64>| 2 * voters.intersection(members).count() > voters.len();
    Ok(!sets.is_empty() && sets.iter().all(agrees))
}

fn for_each_batch(
    log: &OfflineLog,
    after: LogId,
    each: &mut dyn FnMut(&[Entry]) -> Result<(), Fault>,
) -> Result<(), Fault> {
    let mut after = after.index;
    loop {
        let batch = log.entries_after(after, BATCH_BYTES)?;
        let Some(last) = batch.last() else {
            return Ok(());
        };
        after = last.log_id.index;
        each(&batch)?;
    }
}

fn envelope(entry: &Entry) -> Result<Envelope, Fault> {
    let envelope = Envelope::from_bytes(entry.payload.clone());
    envelope.ok_or_else(|| malformed(entry, &Malformed("envelope")))
}

/// The membership of an entry, as encoded for the state.
fn membership(entry: &Entry) -> Result<Bytes, Fault> {
    let (_, membership) =
        encoding::decode_membership(&entry.payload).map_err(|error| malformed(entry, &error))?;
    Ok(encoding::encode_membership(Some(entry.log_id), &membership))
}

fn malformed(entry: &Entry, error: &Malformed) -> Fault {
    Fault::Inconsistent {
        what: format!("the log entry {} holds a {error}; use a newer version", entry.log_id),
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]
    use super::*;

    #[test]
    fn a_majority_is_one_of_the_voters() {
        let member = |id| MemberAddress {
            id,
            name: format!("m{id}"),
            peer_urls: vec![format!("http://m{id}:2380")],
        };
        let all = [member(1), member(2), member(3)];
        let at = LogId { term: 1, index: 1 };
        let encoded = encoding::initial_membership(at, &all).unwrap();
        assert_eq!(voters(&encoded).unwrap(), all);
        let is_majority = |ids: &[u64]| is_majority(&encoded, &ids.iter().copied().collect());
        assert!(is_majority(&[1, 3]).unwrap());
        assert!(!is_majority(&[2]).unwrap());
        assert!(!is_majority(&[2, 8, 9]).unwrap());
    }
}
