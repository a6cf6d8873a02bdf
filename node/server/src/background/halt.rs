//! Copies the halt of the cluster to all tenants, and removes the copies after its end.
//!
//! The member that receives the request does the same before it answers. This task completes the work of a member that
//! stopped in between, and covers new tenants.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::cluster_halt;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_raft::tick::sleep_about;

const JOB: Job = Job::new(
    "halt",
    "the halt of the cluster, or its end, has not reached every tenant",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs until the task is aborted.
pub async fn copy(pipeline: Arc<Pipeline>) {
    loop {
        sleep_about(CHECK_INTERVAL).await;
        if !pipeline.leadership.borrow().is_leader {
            continue;
        }
        pipeline.jobs.record(&JOB, &cluster_halt::copy_to_tenants(&pipeline).await);
    }
}
