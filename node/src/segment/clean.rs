//! Removes stored keys that are not used any more, while this member is the leader.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::segment::{CleanKeys, is_used};
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_server::leader::{self, LeaderWork};

const JOB: Job = Job::new(
    "segments",
    "unused keys of segments are not removed",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(15));

/// A tenant that changes its keys every second has some hundred replaced sets after this time.
const INTERVAL: Duration = Duration::from_mins(5);

struct Cleaner(Arc<Pipeline>);

/// Runs until the task is aborted.
pub async fn run(pipeline: Arc<Pipeline>) {
    leader::work(pipeline, |pipeline| Cleaner(Arc::clone(pipeline))).await;
}

impl LeaderWork for Cleaner {
    const LEVEL: u32 = level::CONFIGURATION;
    /// Shorter than the interval, so that frequent restarts do not prevent every round.
    const FIRST_PAUSE: Duration = Duration::from_secs(30);

    async fn round(&mut self) -> Duration {
        clean(&self.0).await;
        INTERVAL
    }
}

async fn clean(pipeline: &Pipeline) {
    for tenant in pipeline.store.tenants() {
        if !is_used(&tenant.view()).unwrap_or_default() {
            continue;
        }
        let name = tenant.record().name.clone();
        let ctx = pipeline.system_context(name.clone());
        let written = pipeline.write(&ctx, Intent::feature(CleanKeys)).await;
        pipeline.record_job(&JOB, name.as_str(), &written);
    }
}
