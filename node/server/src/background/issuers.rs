//! Fetches the keys of identity providers regularly, on every member.
//!
//! Cached keys hide an outage or a changed firewall for an hour, and a restart ends that at once.

use std::sync::Arc;
use std::time::Duration;

use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_store::view::View as _;

/// How often the member looks for fetches that are due.
const INTERVAL: Duration = Duration::from_secs(5);

const JOB: Job = Job::new(
    "issuer-keys",
    "keys of an identity provider cannot be fetched: its JWTs fail after a restart or an hour",
    "check the provider and the network, or remove the issuer with `meridian access trust set`",
)
.reported_after(Duration::from_secs(30))
.forgotten_after(Duration::from_secs(30))
.about_tenants();

/// Runs until the task is aborted.
pub async fn fetch_keys(pipeline: Arc<Pipeline>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        for (tenant, issuer) in pipeline.authn.prefetch_issuer_keys() {
            let Some(tenant) = pipeline.store.tenant(tenant) else {
                continue;
            };
            let subject =
                format!("issuer {} of tenant {}", issuer.name, tenant.view().tenant().name);
            pipeline.jobs.record_for(&JOB, &subject, &pipeline.authn.issuers.check(&issuer));
        }
    }
}
