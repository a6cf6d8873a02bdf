//! Removes the tokens that have expired long ago, while this member is the leader.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_runtime::task;
use meridian_storage::store::Tenant;
use meridian_store::access::expired_tokens::removals;
use meridian_store::intent::Intent;
use meridian_store::level;

use crate::leader::{self, LeaderWork};

const JOB: Job = Job::new(
    "expired-tokens",
    "expired tokens are not removed",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_hours(7));

/// Long, because a round can read the whole configuration of each tenant.
const INTERVAL: Duration = Duration::from_hours(6);

struct Remover(Arc<Pipeline>);

/// Runs until the task is aborted.
pub async fn remove(pipeline: Arc<Pipeline>) {
    leader::work(pipeline, |pipeline| Remover(Arc::clone(pipeline))).await;
}

impl LeaderWork for Remover {
    const LEVEL: u32 = level::PERSONS;
    /// Shorter than the interval, so that frequent restarts do not prevent every round.
    const FIRST_PAUSE: Duration = Duration::from_secs(30);

    async fn round(&mut self) -> Duration {
        // One wrong clock, also that of the leader, must not delete valid tokens.
        let Some(now_ms) = self.0.replica.cluster_unix_ms() else { return Self::FIRST_PAUSE };

        for tenant in self.0.store.tenants() {
            let removed = remove_of(&self.0, &tenant, now_ms).await;
            self.0.record_job(&JOB, tenant.record().name.as_str(), &removed);
        }
        INTERVAL
    }
}

async fn remove_of(
    pipeline: &Pipeline,
    tenant: &Arc<Tenant>,
    now_ms: u64,
) -> Result<(), RequestError> {
    let searched = Arc::clone(tenant);
    for removal in task::spawn_blocking(move || removals(&searched.view(), now_ms)).await?? {
        let ctx = pipeline.system_context(tenant.record().name.clone());
        pipeline.write(&ctx, Intent::feature(removal)).await?;
    }
    Ok(())
}
