//! Deletes the published records of removed members.
//!
//! The member that receives `member remove` does this at once. But it cannot if it is the removed one, or fails in that moment. The
//! record would then count as a user of keys, and as a member with its old version.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_store::command::AdminCommand;
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::view::ClusterView;

const JOB: Job = Job::new(
    "removed-members",
    "the records of removed members are not deleted",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.of_leader();

const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// Runs until it is dropped.
pub async fn forget(pipeline: Arc<Pipeline>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        if pipeline.leadership.borrow().is_leader {
            pipeline.record_job(&JOB, "", &forget_once(&pipeline).await);
        }
    }
}

async fn forget_once(pipeline: &Pipeline) -> Result<(), RequestError> {
    // The records are read first: a member is in the membership before it publishes one.
    let published = pipeline.store.cluster().members();
    let members = pipeline.replica.status().members;
    for id in published.iter().map(|record| record.id) {
        if members.iter().all(|member| member.id != id) {
            let ctx = pipeline.system_context(TenantName::new(TenantName::DEFAULT)?);
            pipeline.write(&ctx, Intent::Admin(AdminCommand::MemberForget { id })).await?;
        }
    }
    Ok(())
}
