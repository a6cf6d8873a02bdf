//! The leader updates the records of the hosts after each change of the membership, and creates
//! them at the end of an upgrade. A member without a leader gets no records, so it follows the
//! hosts in its settings file.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::host::HostState;
use meridian_member::host_records::HostRecords;
use meridian_member::pipeline::Pipeline;
use meridian_runtime::task;

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub async fn keep(pipeline: Arc<Pipeline>) {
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
