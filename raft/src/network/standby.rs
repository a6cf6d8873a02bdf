//! Keeps the connections open that a member needs as soon as it campaigns and leads.
//!
//! Otherwise it would dial every voter first, which takes one round trip for the votes and another one for the entries,
//! and more with TLS.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_record::peer::Lane;
use tokio::time::Instant;

use crate::network::lanes::Peers;
use crate::tick::sleep_about;

/// The interval for checking the connections.
const INTERVAL: Duration = Duration::from_secs(1);
/// The lanes for votes and heartbeats, and for entries.
const LANES: [Lane; 2] = [Lane::Heartbeat, Lane::Entries];

/// Opens missing connections to the other voters while this member is a voter. Never returns.
pub async fn watch(peers: Arc<Peers>) {
    loop {
        let own = peers.roster().identity().member_id;
        let voters: Vec<u64> = peers.roster().membership().voter_ids().collect();
        if voters.contains(&own) {
            let deadline = Instant::now() + INTERVAL;
            let others = voters.into_iter().filter(|id| *id != own);
            let links: Vec<_> = others.filter_map(|id| peers.link_of(id)).collect();
            let lanes = links.iter().flat_map(|link| LANES.map(|lane| (link, lane)));
            // Failures are logged by the connections, and tried again in the next interval.
            join_all(lanes.map(|(link, lane)| peers.connection(link, lane, deadline))).await;
        }
        sleep_about(INTERVAL).await;
    }
}
