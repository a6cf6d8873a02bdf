//! Compares the states of the members: every member records a rolling hash of its state at regular log indexes, and
//! members compare these hashes.
//!
//! Equal logs must produce equal states. If one member's hash differs from the hash of a majority of the voters at the
//! same index, that member has computed something else, because of a bug or undetected damage. It fences itself (it
//! serves no requests and does not lead) and logs this. If there is no majority, it is unknown which member is right,
//! and every member logs that.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_record::peer::{self, Lane, envelope::Body};
use meridian_storage::store::Store;
use tokio::time::Instant;

use crate::network::lanes::Peers;
use crate::runtime;

/// The timeout for one request to a member.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// The result of a comparison.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// There is no index for which enough members have a hash.
    NotComparable,
    /// All members that answered have the same hash.
    Equal { index: u64 },
    /// Another member differs from the majority, which includes this member.
    OtherDiffers { index: u64 },
    /// This member differs from the majority.
    OwnDiffers {
        index: u64,
        /// The hash of this member.
        own: u64,
        /// The hash of the majority.
        majority: u64,
    },
    /// The hashes differ, and there is no majority.
    NoMajority { index: u64 },
}

/// Compares this member's hashes with those of others, at the newest index for which a majority of `voters` has a hash.
pub fn compare(own: &[(u64, u64)], others: &[Vec<(u64, u64)>], voters: usize) -> Finding {
    let majority = voters / 2 + 1;
    for (index, own) in own.iter().rev() {
        let mut counts: BTreeMap<u64, usize> = BTreeMap::from([(*own, 1)]);
        for other in others {
            if let Some((_, digest)) = other.iter().find(|(at, _)| at == index) {
                *counts.entry(*digest).or_default() += 1;
            }
        }
        let known: usize = counts.values().sum();
        if known < majority || known < 2 {
            continue;
        }
        let index = *index;
        if counts.len() == 1 {
            return Finding::Equal { index };
        }
        return match counts.iter().find(|(_, count)| **count >= majority) {
            Some((digest, _)) if digest == own => Finding::OtherDiffers { index },
            Some((digest, _)) => Finding::OwnDiffers { index, own: *own, majority: *digest },
            None => Finding::NoMajority { index },
        };
    }
    Finding::NotComparable
}

/// Compares about once per `interval`. If this member differs from the majority, runs `fence` and ends.
pub async fn watch(
    peers: Arc<Peers>,
    store: Store,
    interval: Duration,
    fence: impl Future<Output = ()>,
) {
    loop {
        tokio::time::sleep(interval.mul_f64(runtime::random_range(0.8..1.2))).await;
        let own: Vec<(u64, u64)> =
            store.digests().iter().map(|at| (at.applied.index, at.hash)).collect();
        let Some((oldest, _)) = own.first().copied() else {
            continue;
        };
        let roster = peers.roster();
        let id = roster.identity().member_id;
        let voters: Vec<u64> = roster.membership().voter_ids().collect();
        let requests = voters
            .iter()
            .filter(|voter| **voter != id)
            .map(|voter| fetch_digests(&peers, *voter, oldest));
        let others: Vec<_> =
            futures::future::join_all(requests).await.into_iter().flatten().collect();
        match compare(&own, &others, voters.len()) {
            Finding::NotComparable | Finding::Equal { .. } => {}
            Finding::OtherDiffers { index } => {
                tracing::warn!(
                    index,
                    "the state of another member differs from that of the majority"
                );
            }
            Finding::NoMajority { index } => {
                tracing::error!(
                    index,
                    "the states of the members differ, and there is no majority: compare them manually"
                );
            }
            Finding::OwnDiffers { index, own, majority } => {
                tracing::error!(
                    index,
                    own = format_args!("{own:016x}"),
                    majority = format_args!("{majority:016x}"),
                    "the state of this member differs from that of the majority: it no longer serves \
                     requests. Remove it and add it as a new member"
                );
                fence.await;
                return;
            }
        }
    }
}

async fn fetch_digests(
    peers: &Arc<Peers>,
    member: u64,
    from_index: u64,
) -> Option<Vec<(u64, u64)>> {
    let link = peers.link_of(member)?;
    let body = Body::Digest(peer::Digest { from_index });
    let deadline = Instant::now() + REQUEST_TIMEOUT;
    match peers.call(&link, Lane::Requests, body, deadline).await {
        Ok(Body::DigestReply(reply)) => {
            Some(reply.digests.iter().map(|at| (at.index, at.digest)).collect())
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_with_a_different_state_is_detected_by_itself_and_by_others() {
        let digests = vec![(1000, 5), (2000, 7)];
        let bad = vec![(1000, 5), (2000, 8)];
        let finding = compare(&bad, &[digests.clone(), digests.clone()], 3);
        assert_eq!(finding, Finding::OwnDiffers { index: 2000, own: 8, majority: 7 });
        let finding = compare(&digests, &[digests.clone(), bad], 3);
        assert_eq!(finding, Finding::OtherDiffers { index: 2000 });
        assert_eq!(
            compare(&digests, std::slice::from_ref(&digests), 3),
            Finding::Equal { index: 2000 }
        );
    }

    #[test]
    fn members_are_compared_at_the_newest_index_that_they_share() {
        let ahead = vec![(1000, 5), (2000, 7), (3000, 9)];
        let behind = vec![(1000, 5), (2000, 7)];
        assert_eq!(compare(&ahead, &[behind], 3), Finding::Equal { index: 2000 });
        assert_eq!(compare(&ahead, &[vec![(500, 1)]], 3), Finding::NotComparable);
    }

    #[test]
    fn nobody_is_fenced_without_a_majority() {
        let (a, b) = (vec![(1000, 1)], vec![(1000, 2)]);
        assert_eq!(compare(&a, std::slice::from_ref(&b), 3), Finding::NoMajority { index: 1000 });
        assert_eq!(compare(&a, std::slice::from_ref(&b), 2), Finding::NoMajority { index: 1000 });
        assert_eq!(compare(&a, &[], 1), Finding::NotComparable);
    }
}
