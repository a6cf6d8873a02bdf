//! Reports that the cluster is muted: it was restored or recovered, and waits for an operator to activate it.
//!
//! Meanwhile the leader delivers no audit records to sinks ([`crate::audit::export`]), applies no scheduled changes
//! and expires no leases ([`meridian_tasks::leases`]). Every member reports it in its log, its status and its metrics,
//! so that it is not forgotten.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::epoch::MUTED_NOTICE;
use meridian_member::metrics;
use meridian_member::pipeline::Pipeline;
use meridian_raft::tick::next_tick;
use meridian_store::view::ClusterView;

/// Interval of the checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Runs until the task is aborted.
pub async fn report(pipeline: Arc<Pipeline>) {
    let mut was_muted = false;
    loop {
        let cluster = pipeline.store.cluster();
        let (epoch, is_muted) = (cluster.epoch().number, cluster.is_muted());
        metrics::MUTED.set(i64::from(is_muted));
        if is_muted && !was_muted {
            tracing::warn!(epoch, "{MUTED_NOTICE}");
        } else if was_muted && !is_muted {
            tracing::info!(epoch, "the cluster was activated");
        }
        was_muted = is_muted;
        next_tick(CHECK_INTERVAL).await;
    }
}
