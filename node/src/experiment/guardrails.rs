//! Stops experiments whose guardrails are violated, while this member is the leader.
//!
//! The end of the experiment and the change of its rule to the control are one write. If it is
//! rejected, for example because the start has not permitted it, the experiment continues and the
//! leader tries again later.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use meridian_documents::context::generated_change_id;
use meridian_domain::experiment::requests::{GuardedExperiments, Violation};
use meridian_domain::experiment::{
    ExperimentName, ExperimentRejection, HaltExperiment, Violations,
};
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_server::leader::{self, IdleTenants, LeaderWork};
use tokio::time::Instant;

use super::metrics;

const JOB: Job = Job::new(
    "guardrails",
    "an experiment violates a guardrail, but was not stopped",
    "serve its control; `meridian experiment status` shows the command",
)
.of_leader()
.about_tenants()
.forgotten_after(Duration::from_mins(2));

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Pause before a rejected attempt is repeated.
const RETRY_PAUSE: Duration = Duration::from_mins(1);

/// What the leader knows between two checks.
struct Guardrails {
    pipeline: Arc<Pipeline>,
    /// Rejected attempts with the time of the next one.
    rejected: HashMap<(TenantName, ExperimentName), Instant>,
    /// The tenants without a running experiment that has a guardrail.
    idle: IdleTenants,
}

/// Runs until the task is aborted.
pub async fn watch(pipeline: Arc<Pipeline>) {
    let begin = |pipeline: &Arc<Pipeline>| Guardrails {
        pipeline: Arc::clone(pipeline),
        rejected: HashMap::new(),
        idle: IdleTenants::default(),
    };
    leader::work(pipeline, begin).await;
}

impl LeaderWork for Guardrails {
    async fn round(&mut self) -> Duration {
        let pipeline = &self.pipeline;
        let mut waiting = HashMap::new();
        for tenant in pipeline.store.tenants() {
            if self.idle.due(pipeline, &tenant, &GuardedExperiments).await.is_empty() {
                continue;
            }

            // Events do not raise the tenant's revision, so the results are read in every round.
            let tenant = tenant.record().name.clone();
            for violation in leader::due(pipeline, &tenant, &Violations).await {
                let key = (tenant.clone(), violation.name.clone());
                if let Some(retry_at) = self.rejected.get(&key)
                    && *retry_at > Instant::now()
                {
                    waiting.insert(key, *retry_at);
                } else if let Err(error) = stop(pipeline, &tenant, &violation).await {
                    let (experiment, metric) = (&violation.name, &violation.metric);
                    metrics::BLOCKED.inc();
                    // A rejection is a matter for the team, which gets `ExperimentNotStopped`.
                    if !matches!(error, RequestError::Rejection(_)) {
                        pipeline.jobs.fail(&JOB, &format!("{tenant}/{experiment}"), &error);
                    }
                    tracing::warn!(%tenant, %experiment, metric, %error, "a guardrail is violated, but the experiment was not stopped");
                    waiting.insert(key, Instant::now() + RETRY_PAUSE);
                }
            }
        }
        self.rejected = waiting;
        CHECK_INTERVAL
    }
}

async fn stop(
    pipeline: &Pipeline,
    tenant: &TenantName,
    violation: &Violation,
) -> Result<(), RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    let halt = HaltExperiment {
        name: violation.name.clone(),
        started_ms: violation.started_ms,
        metric: violation.metric.clone(),
        variant: violation.variant.clone(),
        change: generated_change_id(&ctx)?,
    };
    match pipeline.write(&ctx, Intent::feature(halt)).await {
        Ok(_) => metrics::STOPPED.inc(),
        // Somebody else ended it after it was read.
        Err(RequestError::Rejection(rejection)) if has_ended(&rejection) => return Ok(()),
        Err(error) => return Err(error),
    }
    let (experiment, metric, variant) = (&violation.name, &violation.metric, &violation.variant);
    tracing::warn!(%tenant, %experiment, metric, variant, "a guardrail stopped an experiment");
    Ok(())
}

fn has_ended(rejection: &Rejection) -> bool {
    matches!(
        rejection.feature(),
        Some(ExperimentRejection::Phase { .. } | ExperimentRejection::NotFound { .. })
    )
}
