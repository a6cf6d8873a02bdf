//! The leader updates the records of the hosts after each change of the membership, and creates
//! them at the end of an upgrade. A member without a leader gets no records, so it follows the
//! hosts in its settings file.
//!
//! A host that has lost its data may list only hosts that are gone, so it must be called. Raft does
//! that while the host has a member. Vacant hosts are invited here.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use meridian_member::host_records::HostRecords;
use meridian_member::pipeline::Pipeline;
use meridian_runtime::task;
use meridian_store::host::HostState;
use meridian_store::view::ClusterView as _;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub async fn keep(pipeline: Arc<Pipeline>) {
    tokio::select! {
        () = follow_leadership(Arc::clone(&pipeline)) => {}
        () = invite_vacant_hosts(&pipeline) => {}
    }
}

async fn follow_leadership(pipeline: Arc<Pipeline>) {
    let mut changes = pipeline.leadership.clone();
    loop {
        if let Ok(Err(_)) = tokio::time::timeout(CHECK_INTERVAL, changes.changed()).await {
            return;
        }
        if pipeline.leadership.borrow().is_leader {
            HostRecords::new(&pipeline).try_update().await;
            end_abandoned_replacements(&pipeline).await;
        } else if pipeline.leadership.borrow().leader.is_none() {
            read_join_again(&pipeline).await;
        }
    }
}

/// Invites only the hosts in `join`. Of two hosts, the newer one lists the older one, whereas a copy
/// of the cluster on other hosts has the records of the original, and must not take its hosts.
async fn invite_vacant_hosts(pipeline: &Pipeline) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        // A muted cluster may be a rehearsal that has the settings of the original.
        if pipeline.leadership.borrow().leader.is_none() || pipeline.store.cluster().is_muted() {
            continue;
        }

        let hosts = pipeline.store.cluster().hosts();
        let vacant = hosts.records.iter().filter(|host| host.state == HostState::Vacant);
        let urls = vacant.flat_map(|host| &host.peer_urls);
        let listed = urls.filter(|url| pipeline.settings.cluster.join.contains(url));
        let invitations: Vec<_> = listed.map(|url| pipeline.replica.invite(url)).collect();
        join_all(invitations).await;
    }
}

/// If all voters were replaced during a cut, no known host can vouch for the new ones.
async fn read_join_again(pipeline: &Arc<Pipeline>) {
    let reader = Arc::clone(pipeline);
    if let Ok(Some(urls)) = task::spawn_blocking(move || reader.settings.next_join()).await {
        pipeline.replica.set_further_known_urls(urls);
    }
}

/// A member can return after its replacement has begun and failed.
async fn end_abandoned_replacements(pipeline: &Pipeline) {
    let hosts = pipeline.store.cluster().hosts();
    for member in pipeline.replica.member_progress().into_iter().filter(|member| member.answers) {
        let Some(host) = hosts.of_member(member.id).filter(|it| it.state == HostState::Vacant)
        else {
            continue;
        };

        let peers = pipeline.replica.status().members;
        let stands_in = host.is_learner && peers.iter().any(|it| it.id == member.id && it.voter);
        let state = if stands_in { HostState::StandIn } else { HostState::Active };
        if let Err(error) = HostRecords::new(pipeline).set_state(member.id, state).await {
            tracing::debug!(%error, "could not record that a member has returned");
        }
    }
}
