//! Keeps the alarm `NOSPACE` in line with the size of the store.
//!
//! Usually the write that would exceed `--quota-backend-bytes` raises the alarm. The leader handles
//! the other cases: a quota that was lowered, and an alarm that was disarmed too early. When there
//! is space again, each member ends its own alarm, and the leader those of members that are down.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::old_versions::Sizes;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_raft::tick::{TICK, next_tick};
use meridian_store::name::TenantName;

const JOB: Job = Job::new(
    "space-alarm",
    "the alarm NOSPACE does not follow the size of the store",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.forgotten_after(Duration::from_secs(30));

/// Interval of the checks.
const CHECK_INTERVAL: Duration = TICK;

/// Runs until the task is aborted.
pub async fn watch(pipeline: Arc<Pipeline>) {
    while adopt_earlier_alarm(&pipeline).await.is_err() {
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    loop {
        next_tick(CHECK_INTERVAL).await;
        let alarms = pipeline.space_alarms();
        if alarms.is_empty() {
            raise_if_full(&pipeline).await;
        } else if pipeline.has_space_again() {
            end(&pipeline, alarms).await;
        }
    }
}

/// An alarm from before the start of this member must end too, for example with a higher quota.
async fn adopt_earlier_alarm(pipeline: &Pipeline) -> Result<(), RequestError> {
    pipeline.barrier(&pipeline.system_context(TenantName::new(TenantName::DEFAULT)?)).await?;
    if pipeline.space_alarms().contains(&pipeline.ids.member) && !pipeline.has_missed_space() {
        pipeline.miss_space(1);
    }
    Ok(())
}

async fn raise_if_full(pipeline: &Pipeline) {
    let Pipeline { settings, store, .. } = pipeline;
    let Some(limit) = pipeline.quota_bytes() else { return };
    let is_leader = pipeline.leadership.borrow().is_leader;
    if !is_leader || store.stored_bytes() < limit || store.is_reclaiming() {
        return;
    }
    let stored = Sizes::of_store(settings, store).lasting;
    if stored < limit {
        return;
    }

    pipeline.miss_space(1);
    let raised = pipeline.set_space_alarm(pipeline.ids.member, true).await;
    pipeline.record_job(&JOB, "", &raised);
    if raised.is_ok() {
        tracing::warn!(
            stored,
            limit,
            "the stored data exceeds --quota-backend-bytes: puts are rejected until there is space; \
             `meridian status` names what fills the store"
        );
    }
}

async fn end(pipeline: &Pipeline, alarms: Vec<u64>) {
    let progress = pipeline.replica.member_progress();
    for member in alarms {
        let is_responsible = if member == pipeline.ids.member {
            pipeline.has_missed_space()
        } else {
            progress.iter().any(|other| other.id == member && !other.answers)
        };
        if !is_responsible {
            continue;
        }

        let ended = pipeline.set_space_alarm(member, false).await;
        pipeline.record_job(&JOB, "", &ended);
        if ended.is_ok() {
            tracing::info!("the store has space again: the alarm NOSPACE has ended");
        }
    }
}
