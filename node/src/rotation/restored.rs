//! Rotations after a restore, which takes secrets back in time, but not their targets.
//!
//! A restored value may have been revoked since, perhaps after a leak, and the original cluster may still serve a newer one. Only an
//! operator knows. So the leader neither sets such a value again nor replaces it, but reports it. It also reports targets that the
//! settings of a new host lack, long before the next rotation needs them.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;

use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::TenantName;
use meridian_domain::rotation::{ListRotations, Step, StoredRotation};
use meridian_member::jobs::Job;
use meridian_member::pipeline::Pipeline;
use meridian_server::leader::{self, LeaderWork};

use super::run::Run;

const INTERVAL: Duration = Duration::from_secs(15);

const JOB: Job = Job::new(
    "rotation-targets",
    "a rotated secret does not match its target",
    "check `[[rotation.targets]]`; `meridian rotation run SECRET --end-grace` sets a new value",
)
.reported_after(Duration::ZERO)
.of_leader()
.about_tenants();

/// Compares the rotations with their targets.
pub(super) struct TargetCheck {
    pipeline: Arc<Pipeline>,
    started_ms: u64,
    /// Restored values that their target has accepted; at most one for each target.
    accepted: HashSet<String>,
}

impl TargetCheck {
    pub fn new(pipeline: &Arc<Pipeline>, started_ms: u64) -> Self {
        Self { pipeline: Arc::clone(pipeline), started_ms, accepted: HashSet::new() }
    }

    async fn check(
        &mut self,
        tenant: &TenantName,
        stored: &StoredRotation,
        subject: &str,
    ) -> Result<(), String> {
        let run = Run::new(
            Arc::clone(&self.pipeline),
            tenant.clone(),
            stored.secret.clone(),
            self.started_ms,
        );
        run.rotator(stored).map_err(|failure| failure.to_string())?;

        let is_due = run.may_be_outdated(stored)
            && !stored.rotation.is_changing()
            && !self.accepted.contains(subject);
        let Some(current) = stored.labels.current.filter(|_| is_due) else {
            return Ok(());
        };
        if !run.call(stored, Step::Test(current)).await.map_err(|failure| failure.to_string())? {
            return Err("the target refuses the restored value, so programs cannot log in".into());
        }
        self.accepted.insert(subject.to_owned());
        Ok(())
    }
}

impl LeaderWork for TargetCheck {
    async fn round(&mut self) -> Duration {
        for tenant in self.pipeline.store.tenants() {
            if Space::ROTATION.count(&tenant.view(), KeyRange::all()) == Ok(0) {
                continue;
            }
            let (tenant, all) =
                (tenant.record().name.clone(), ListRotations { needs_operator: false });
            for stored in leader::due(&self.pipeline, &tenant, &all).await {
                let subject = format!("{} of tenant {tenant}", stored.secret);
                let result = self.check(&tenant, &stored, &subject).await;
                self.pipeline.jobs.record_for(&JOB, &subject, &result);
            }
        }
        INTERVAL
    }
}
