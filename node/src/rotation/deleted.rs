//! Removes deleted secrets for good when they were not restored in time.

use std::time::Duration;

use meridian_documents::secrets::Secrets;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::secret::destroyed_keys::{PurgeKeys, ReadDestroyedKeys};
use meridian_domain::secret::read::ListDeleted;
use meridian_domain::secret::write::{DELETED_MS, SecretOperation};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;

const JOB: Job = Job::new(
    "deleted-secrets",
    "deleted secrets or destroyed keys are not removed for good",
    "check `meridian keys status --cluster`, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_hours(3));

/// After how many checks of the rotations a tenant is checked. This is about an hour.
pub const CHECKS: u32 = 3_600;

/// Removes the secrets and keys of a tenant that were deleted long ago.
pub async fn purge(pipeline: &Pipeline, tenant: &TenantName) {
    let ctx = pipeline.system_context(tenant.clone());
    let keys = purge_keys(pipeline, &ctx).await;
    let secrets = purge_secrets(pipeline, &ctx).await;
    pipeline.record_job(&JOB, tenant.as_str(), &keys.and(secrets));
}

async fn purge_secrets(pipeline: &Pipeline, ctx: &RequestContext) -> Result<(), RequestError> {
    let deleted =
        pipeline.read(ctx, &ListDeleted::default(), Consistency::Serializable).await?.content;
    let before_ms = unix_ms().saturating_sub(DELETED_MS);
    for secret in deleted {
        if secret.versions.deleted_unix_ms().is_none_or(|deleted_ms| deleted_ms > before_ms) {
            continue;
        }
        let operation = SecretOperation::Purge { before_ms };
        Secrets::new(pipeline).write_secret(ctx, &secret.name, operation).await?;
        tracing::info!(tenant = %ctx.tenant, secret = %secret.name, "the values of a deleted secret were removed");
    }
    Ok(())
}

async fn purge_keys(pipeline: &Pipeline, ctx: &RequestContext) -> Result<(), RequestError> {
    let destroyed = pipeline.read(ctx, &ReadDestroyedKeys, Consistency::Serializable).await?;
    let before_ms = unix_ms().saturating_sub(DELETED_MS);
    if destroyed.content.is_some_and(|at_ms| at_ms <= before_ms) {
        pipeline.write(ctx, Intent::feature(PurgeKeys { before_ms })).await?;
        tracing::info!(tenant = %ctx.tenant, "the destroyed keys of a tenant were removed");
    }
    Ok(())
}
