//! Notices that a voter can get heartbeats, but no entries (a gray failure).
//!
//! This happens when the connection for entries is lost while new ones fail, for example after a
//! change of a firewall. The heartbeats would then keep a leader that cannot commit anything. So it
//! withholds them from such a voter, and is replaced unless the other voters give it a quorum.
//!
//! Such a member also refuses a transfer of leadership, which its preferred region would otherwise
//! get again and again. It still campaigns if there is no leader: it may have the longest log, and
//! its followers can only be elected once they have its entries.
//!
//! It does not ask whether a successor can be elected, because voters that it cannot reach may reach
//! one another. If they do not, the cluster reports the loss of its quorum.

use std::collections::BTreeSet;
use std::time::Duration;

use meridian_record::peer::Lane;
use tokio::time::Instant;

use crate::network::lanes::{Link, Peers};

/// Longer than an attempt to dial, so that the renewal of a connection causes no election.
const PATIENCE: Duration = Duration::from_secs(5);

/// What is known about the lane of entries to one voter. It outlasts a leadership, so that a member
/// that leads again does not wait again.
#[derive(Default)]
pub(super) struct Blockage {
    since: Option<Instant>,
    is_logged: bool,
    /// The member runs in a region that must get no data, so it must not be invited to lead.
    pub is_intended: bool,
}

/// Records the beginning and the end of a blockage. Called after each attempt to dial the lanes.
pub(super) fn observe(peers: &Peers, link: &Link) {
    let is_blocked = is_blocked(link);
    let mut known = link.blockage.lock();
    if !is_blocked || known.is_intended {
        (known.since, known.is_logged) = (None, false);
        return;
    }

    let since = *known.since.get_or_insert_with(Instant::now);
    if since.elapsed() > PATIENCE && !std::mem::replace(&mut known.is_logged, true) {
        drop(known);
        tracing::warn!(
            member = peers.roster().name_of(link.id),
            "heartbeats reach a voter, but entries do not, so it counts as unreachable; check the firewalls on the way to its peer URL"
        );
    }
}

/// Whether only the lane of heartbeats has worked for too long.
pub(super) fn persists(link: &Link) -> bool {
    let since = link.blockage.lock().since;
    since.is_some_and(|since| since.elapsed() > PATIENCE) && is_blocked(link)
}

/// Whether this member could get the votes of a quorum, but could not commit anything with it.
pub(crate) fn prevents_leading(peers: &Peers) -> bool {
    if peers.members_where(persists).is_empty() {
        return false;
    }

    let mut reached = peers.members_where(|link| link.works(Lane::Entries));
    reached.insert(peers.roster().identity().member_id);
    let has_quorum =
        |voters: &BTreeSet<u64>| voters.intersection(&reached).count() > voters.len() / 2;
    !peers.roster().membership().membership().get_joint_config().iter().all(has_quorum)
}

fn is_blocked(link: &Link) -> bool {
    link.works(Lane::Heartbeat) && !link.works(Lane::Entries)
}
