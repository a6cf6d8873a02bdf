//! A first start that went wrong does not spoil its data directory.
//!
//! A member writes its identity before it takes part in a cluster. That identity is useless if the member was removed before it caught
//! up, or if its peers were down and then turned out to have another cluster. Such a member has never served a client. So its files are
//! set aside when a leader shows that it has no place with them, and that it has one without them.

use meridian_member::directory::{Directory, Ids, exchange};
use meridian_member::pipeline::{Phase, joining};
use meridian_member::settings::{Settings, check};
use meridian_raft::Start;
use meridian_raft::join::{self, PeerAnswer};
use meridian_raft::network::tls::SharedTls;

use crate::run::Failure;

/// Makes the data directory new again if its member has never caught up, and can only join with another identity.
pub async fn set_aside(
    settings: &Settings,
    directory: &Directory,
    tls: Option<&SharedTls>,
) -> Result<(), Failure> {
    if joining::phase_of(directory.path(), &Start::Join, false) == Phase::Complete {
        return Ok(());
    }
    let Some(ids) = directory.identity()?.and_then(|known| known.ids()) else {
        return Ok(());
    };
    let answers = join::ask_all(&check::listed_peer_urls(settings)?, tls).await;
    if is_unused(settings, ids, &answers) {
        let files = exchange::set_aside(directory, settings)?;
        tracing::warn!(
            files = %files.display(),
            "an earlier start of this member did not finish, and the cluster does not know it; it joins again with new files"
        );
    }
    Ok(())
}

fn is_unused(settings: &Settings, ids: Ids, answers: &[(String, PeerAnswer)]) -> bool {
    let (mut has_own_leader, mut of_leaders) = (false, vec![]);
    for (_, answer) in answers {
        if let PeerAnswer::Member { id, cluster } = answer {
            has_own_leader |= cluster.cluster_id == ids.cluster && cluster.leader.is_some();
            // The list of a follower may lack a member that was just added.
            if cluster.leader == Some(*id) {
                of_leaders.push(cluster);
            }
        }
    }
    of_leaders.into_iter().any(|cluster| {
        let is_relevant = cluster.cluster_id == ids.cluster || !has_own_leader;
        let has_place = !settings.cluster.join.is_empty()
            || cluster.added_with_urls(settings.advertised_peer_urls()).is_some();
        is_relevant && has_place && !cluster.contains(ids.cluster, ids.member)
    })
}
