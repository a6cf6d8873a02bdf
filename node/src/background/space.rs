//! Raises the alarm `NOSPACE` while the stored data exceeds `--quota-backend-bytes`.
//!
//! Usually the write that would exceed the quota raises the alarm ([`meridian_member::admission::quota`]). This task
//! handles the other cases: a quota that was lowered, and an alarm that was disarmed before space was freed.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::command::AlarmKind;
use meridian_domain::view::ClusterView;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_raft::tick::next_tick;

const JOB: Job = Job::new(
    "space-alarm",
    "the data exceeds its quota, but the alarm NOSPACE is not raised",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.forgotten_after(Duration::from_mins(1));

/// Interval of the checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Runs until the task is aborted. Does nothing unless this member is the leader.
pub async fn watch(pipeline: Arc<Pipeline>) {
    let Some(limit) = pipeline.settings.quota_bytes() else {
        return;
    };
    loop {
        next_tick(CHECK_INTERVAL).await;
        if !pipeline.leadership.borrow().is_leader {
            continue;
        }
        let stored = pipeline.store.stored_bytes();
        let raised = |(_, kind): &(u64, AlarmKind)| *kind == AlarmKind::NoSpace;
        if stored < limit
            || pipeline.store.is_reclaiming()
            || pipeline.store.cluster().alarms().iter().any(raised)
        {
            continue;
        }

        let raised = pipeline.raise_no_space().await;
        pipeline.record_job(&JOB, "", &raised);
        if raised.is_ok() {
            tracing::warn!(
                stored,
                limit,
                "the stored data exceeds --quota-backend-bytes: puts are rejected until history is compacted, or keys are \
                 deleted and compacted, and the alarm is disarmed"
            );
        }
    }
}
