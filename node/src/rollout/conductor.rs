//! Controls one rollout while this member is the leader: observes it regularly, and stores its next state.
//! The [`Supervisor`] makes the decisions.

use std::sync::Arc;
use std::time::Duration;

use meridian_domain::config::name::ChangeId;
use meridian_domain::halt::HaltRejection;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::rejection::Rejection;
use meridian_domain::revision::Revision;
use meridian_domain::rollout::request::{AdvanceRollout, ReadRollout};
use meridian_domain::rollout::supervisor::{Supervisor, Surroundings};
use meridian_domain::rollout::{Rollout, RolloutRejection, Status, StoredRollout};
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::status::RequestError;
use tokio::time::Instant;

use super::analysis::{Analyses, measurable_ms};
use crate::rollout::service::reports;

const JOB: Job = Job::new(
    "rollouts",
    "a rollout is not observed, so it neither continues nor aborts",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.of_leader()
.about_tenants();

/// The shortest pause between two observations.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// An observation takes at most one part in this many of the time, however many instances there are.
const PAUSE_FACTOR: u32 = 10;

pub struct Conductor {
    pipeline: Arc<Pipeline>,
    tenant: TenantName,
    change: ChangeId,
    leader_since_ms: u64,
    /// The start of the rollout that the supervisor knows. A change can be rolled out again.
    started_ms: u64,
    supervisor: Supervisor,
    analyses: Analyses,
    /// The members that do not answer, and when the last of them has ceased to.
    unheard: Vec<String>,
    outage_ms: u64,
    /// The part of the present observation that was spent on waiting for them.
    waited: Duration,
}

impl Conductor {
    pub fn new(
        pipeline: Arc<Pipeline>,
        tenant: TenantName,
        change: ChangeId,
        leader_since: Instant,
    ) -> Self {
        let leader_since_ms = unix_ms().saturating_sub(leader_since.elapsed().as_millis() as u64);
        Self {
            analyses: Analyses::new(Arc::clone(&pipeline), tenant.clone(), change.clone()),
            pipeline,
            tenant,
            change,
            leader_since_ms,
            started_ms: 0,
            supervisor: Supervisor::new(leader_since_ms),
            unheard: vec![],
            outage_ms: 0,
            waited: Duration::ZERO,
        }
    }

    /// Runs until the rollout ends, or a problem of the cluster needs a new start.
    pub async fn run(mut self) {
        loop {
            let begin = Instant::now();
            let continues = self.advance().await;
            self.pipeline.record_job(&JOB, &format!("{}/{}", self.tenant, self.change), &continues);
            if matches!(continues, Ok(false)) {
                return;
            }
            let waited = std::mem::take(&mut self.waited);
            let pause = begin.elapsed().saturating_sub(waited) * PAUSE_FACTOR;
            tokio::time::sleep(pause.max(PAUSE_MIN)).await;
        }
    }

    /// Looks once. Returns whether the rollout is still active.
    async fn advance(&mut self) -> Result<bool, RequestError> {
        if self.pipeline.store.tenant_named(self.tenant.as_str()).is_none() {
            return Ok(false);
        }
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let read = ReadRollout(self.change.clone());
        let stored = self.pipeline.read(&ctx, &read, Consistency::Serializable);
        let stored = stored.await?.content;
        if stored.rollout.has_ended() {
            return Ok(false);
        }

        let tenant = self.pipeline.known_tenant(&ctx)?.id();
        let found = reports::collect(&self.pipeline, tenant, &stored.documents).await;
        let now_ms = unix_ms();
        if found.unheard.iter().any(|member| !self.unheard.contains(member)) {
            self.outage_ms = now_ms;
        }
        self.unheard.clone_from(&found.unheard);
        self.waited = found.waited;

        let (ctx, read) = (ctx.at(now_ms), found.observation(&stored));
        let observation = match self.pipeline.read(&ctx, &read, Consistency::Serializable).await {
            Ok(answer) => answer.content,
            // It has ended meanwhile.
            Err(RequestError::Rejection(Rejection::Feature(_))) => return Ok(false),
            Err(error) => return Err(error),
        };
        let stored = observation.stored.clone();
        if std::mem::replace(&mut self.started_ms, stored.started_ms) != stored.started_ms {
            self.supervisor = Supervisor::new(self.leader_since_ms);
        }

        let surroundings = Surroundings {
            ended: found.ended.clone(),
            outage_ms: self.outage_ms,
            checks: self.analyses.results(&stored.rollout, stored.started_ms),
            measurable_ms: measurable_ms(&stored.rollout, stored.started_ms),
        };
        match self.supervisor.look(observation, surroundings, now_ms) {
            Some(next) => self.store(&stored, next).await,
            None => Ok(true),
        }
    }

    /// Stores the next state. Returns whether the rollout is still active.
    async fn store(&mut self, stored: &StoredRollout, next: Rollout) -> Result<bool, RequestError> {
        if !self.pipeline.leadership.borrow().is_leader {
            return Ok(false);
        }
        let is_active = !next.has_ended();
        let (status, stage) = (next.status.clone(), next.stage);
        let written = match self.write(stored.revision, next.clone()).await {
            Err(RequestError::Rejection(rejection))
                if matches!(rejection.feature(), Some(HaltRejection::Halted { .. })) =>
            {
                // It continues after the halt.
                return Ok(true);
            }
            Err(RequestError::Rejection(rejection)) if status == Status::Completed => {
                if rejection.feature::<RolloutRejection>().is_some() {
                    return Err(rejection.into());
                }
                // For example, a new approval is required. The code is stable and has no values.
                let blocked = stored.rollout.block(rejection.code())?;
                self.write(stored.revision, blocked).await?;
                return Ok(true);
            }
            written => written,
        };
        self.supervisor.saved(written?, next, unix_ms());
        if (&status, stage) != (&stored.rollout.status, stored.rollout.stage) {
            let (tenant, change) = (&self.tenant, &self.change);
            tracing::info!(%tenant, %change, ?stage, ?status, "a rollout has advanced");
        }
        Ok(is_active)
    }

    async fn write(&self, revision: Revision, next: Rollout) -> Result<Revision, RequestError> {
        let ctx = self.pipeline.system_context(self.tenant.clone());
        let advance = AdvanceRollout { change: self.change.clone(), revision, next };
        let written = self.pipeline.write(&ctx, Intent::feature(advance));
        Ok(written.await?.revision)
    }
}
