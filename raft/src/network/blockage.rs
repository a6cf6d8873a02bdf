//! Notices that a voter can get heartbeats, but no entries (a gray failure).
//!
//! This happens when the connection for entries is lost while new ones fail, for example after a
//! change of a firewall. The heartbeats would then keep a leader that cannot commit anything. So it
//! withholds them from such a voter, and is replaced unless the other voters give it a quorum.
//!
//! It does not ask whether a successor can be elected, because voters that it cannot reach may reach
//! one another. If they do not, the cluster reports the loss of its quorum.

use std::time::Duration;

use meridian_record::peer::Lane;
use tokio::time::Instant;

use crate::network::lanes::Link;

/// Longer than an attempt to dial, so that the renewal of a connection causes no election.
const PATIENCE: Duration = Duration::from_secs(5);

/// What is known about the lane of entries to one voter. It outlasts a leadership, so that a member
/// that leads again does not wait again.
#[derive(Default)]
pub(super) struct Blockage {
    since: Option<Instant>,
    /// The member runs in a region that must get no data, so it must not be invited to lead.
    pub is_intended: bool,
}

/// Whether only the lane of heartbeats has worked for too long. Must be called regularly.
pub(super) fn persists(link: &Link) -> bool {
    let is_blocked = link.works(Lane::Heartbeat) && !link.works(Lane::Entries);
    let mut known = link.blockage.lock();
    if is_blocked && !known.is_intended {
        known.since.get_or_insert_with(Instant::now).elapsed() > PATIENCE
    } else {
        known.since = None;
        false
    }
}
