//! Prunes the bodies of audit records that are older than `--audit-retention`, delivered to every sink, and covered by
//! a signed checkpoint.
//!
//! ```text
//!   oldest body ........ delivered to all sinks ........ size
//!        '--- older than --audit-retention ---'
//!                             '-- covered by a signed checkpoint
//! ```
//!
//! The leader proposes it like any write, and the pruning itself is recorded. Hashes remain, so a body that was kept
//! elsewhere can still be proven. Only whole tiles are pruned, so a few hundred records may stay longer than necessary.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::settings::audit::Sink;
use meridian_runtime::task;
use meridian_storage::audit::Trail;
use meridian_storage::fault::Fault;
use meridian_store::audit::TILE_HASHES;
use meridian_store::command::{AdminCommand, SinkProgress};
use meridian_store::intent::Intent;
use meridian_store::level;
use meridian_store::name::TenantId;
use meridian_store::view::ClusterView;
use meridian_store_proto::record::audit::decode;

use crate::audit::meter;
use crate::audit::trees::{self, Tree};

const JOB: Job = Job::new(
    "audit-retention",
    "old audit records are not pruned",
    "check the disk of this member, and `meridian status --cluster` for alarms",
)
.of_leader()
.forgotten_after(Duration::from_mins(30));

/// The longest interval of the checks.
const CHECK_INTERVAL_MAX: Duration = Duration::from_mins(10);
/// The shortest interval of the checks.
const CHECK_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// The longest pause before the first check, so that frequent restarts do not prevent all of them.
const FIRST_PAUSE_MAX: Duration = Duration::from_secs(30);

/// Runs until the task is aborted. Does nothing unless this member is the leader.
pub async fn prune_expired(pipeline: Arc<Pipeline>) {
    let Some(retention) = pipeline.settings.audit.keep_bodies() else {
        return;
    };
    let interval = (retention / 100).clamp(CHECK_INTERVAL_MIN, CHECK_INTERVAL_MAX);
    let mut pause = interval.min(FIRST_PAUSE_MAX);
    loop {
        tokio::time::sleep(pause).await;
        let is_leader = pipeline.leadership.borrow().is_leader;
        if !is_leader || pipeline.store.cluster().level() < level::AUDIT {
            continue;
        }

        if !pipeline.may_prune_audit_records() {
            continue;
        }

        // One wrong clock, also that of the leader, must not delete records.
        let Some(now_ms) = pipeline.replica.cluster_unix_ms() else { continue };
        pause = interval;
        let before_ms = now_ms.saturating_sub(retention.as_millis() as u64);
        for tree in trees::all(&pipeline.store) {
            if !pipeline.leadership.borrow().is_leader {
                break;
            }
            prune(&pipeline, tree, before_ms).await;
        }
    }
}

async fn prune(pipeline: &Arc<Pipeline>, tree: Tree, before_ms: u64) {
    let taken = pipeline.store.cluster().sink_progress();
    let sinks = &pipeline.settings.audit.sinks;
    let (bound, _) = prunable_before(&tree, sinks, &taken);
    let tenant = tree.tenant;
    let subject = format!("trail {}", tenant.0);
    let looked = task::spawn_blocking(move || expired_before(&tree.trail, bound, before_ms));
    let before = match looked.await {
        Ok(Ok(Some(before))) => before,
        Ok(Ok(None)) | Err(_) => return pipeline.jobs.clear(&JOB, &subject),
        Ok(Err(fault)) => return pipeline.jobs.fail(&JOB, &subject, &fault),
    };
    let of = if tenant == TenantId::SYSTEM { TenantId::DEFAULT } else { tenant };
    let Some(name) = pipeline.store.tenant(of).map(|of| of.record().name.clone()) else {
        return;
    };
    let intent =
        Intent::Admin(AdminCommand::AuditPrune { cluster: tenant == TenantId::SYSTEM, before });
    let written = pipeline.write(&pipeline.system_context(name), intent).await;
    pipeline.record_job(&JOB, &subject, &written);
    if written.is_ok() {
        meter::PRUNED.inc();
    }
}

/// Returns the record before which bodies may be pruned: all earlier records are covered by a checkpoint and delivered
/// to every sink of the settings. Also returns the sink that limits it, if any.
pub fn prunable_before<'a>(
    tree: &Tree,
    sinks: &'a [Sink],
    taken: &[SinkProgress],
) -> (u64, Option<&'a str>) {
    let signed = tree.trail.checkpoint().map_or(0, |known| known.size);
    let (mut bound, mut held_by) = (signed, None);
    for sink in sinks {
        if !sink.tenants.is_empty() && !sink.tenants.contains(&tree.name) {
            continue;
        }
        let own =
            taken.iter().find(|taken| taken.tenant == tree.tenant && *taken.sink == *sink.name);
        let before = own.map_or(0, |own| own.before);
        if before < bound {
            (bound, held_by) = (before, Some(sink.name.as_str()));
        }
    }
    (bound, held_by)
}

/// Returns the end of the last whole tile below `bound` whose last record is older than `before_ms`. It is a binary
/// search, although timestamps are only almost in order: they come from the clocks of the members that received the
/// requests.
fn expired_before(trail: &Trail, bound: u64, before_ms: u64) -> Result<Option<u64>, Fault> {
    let first = trail.oldest_body() / TILE_HASHES;
    let (mut low, mut high) = (first, bound / TILE_HASHES);
    while low < high {
        let middle = low + (high - low).div_ceil(2);
        let last = middle * TILE_HASHES - 1;

        // A lost part must not end the retention. Its records are older than the next existing one.
        let mut later =
            (last..bound).step_by(TILE_HASHES as usize).map(|at| trail.records(at, 1, 1));
        let found = later.find(|read| !matches!(read, Err(Fault::AuditPartMissing { .. })));
        let found = found.transpose()?.unwrap_or_default();

        let stamp = found.first().and_then(|(_, bytes)| decode(bytes).ok());
        if stamp.is_some_and(|record| record.stamp.unix_ms < before_ms) {
            low = middle;
        } else {
            high = middle - 1;
        }
    }
    Ok((low > first).then_some(low * TILE_HASHES))
}
