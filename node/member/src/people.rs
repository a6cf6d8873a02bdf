//! Adds the callers of this member to the table of people.

use std::sync::Arc;

use meridian_store::intent::Intent;
use meridian_store::name::TenantName;

use crate::jobs::Job;
use crate::pipeline::Pipeline;

const JOB: Job = Job::new(
    "people",
    "new callers are not added to the table of people",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.about_tenants();

/// Stores the [newcomers](crate::authn::newcomers) of one tenant, or of all.
pub async fn store_newcomers(pipeline: &Pipeline, tenant: Option<&TenantName>) {
    for waiting in pipeline.authn.newcomers.waiting(tenant) {
        let (tenant, newcomer) = waiting.clone();
        let ctx = pipeline.system_context(tenant);
        let written = pipeline.write(&ctx, Intent::feature(newcomer)).await;
        pipeline.record_job(&JOB, ctx.tenant.as_str(), &written);
        pipeline.authn.newcomers.remove(&waiting);
    }
}

/// Runs until it is dropped.
pub async fn add_newcomers(pipeline: Arc<Pipeline>) {
    loop {
        pipeline.authn.newcomers.arrived.notified().await;
        store_newcomers(&pipeline, None).await;
    }
}
