//! The steps of one rotation.

use std::sync::Arc;
use std::time::Duration;

use meridian_documents::secrets::revoked::describe_call;
use meridian_documents::secrets::{Secrets, is_other_keys};
use meridian_domain::intent::Intent;
use meridian_domain::level;
use meridian_domain::name::TenantName;
use meridian_domain::rotation::{
    AdvanceRotation, Answer, Cause, Phase, Progress, ReadRotation, Step, StoredRotation,
    Transition, next_step,
};
use meridian_domain::secret::SecretName;
use meridian_domain::secret::write::SealedWith;
use meridian_domain::view::ClusterView as _;
use meridian_keyring::tenant::SecretBytes;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_rotator::{Call, Change, Failure, Rotator};

use super::current::{self, locked};
use super::logins::Logins;
use super::{instances, metrics};

/// The maximum number of steps without a pause. A rotation without problems has about ten.
const STEPS_MAX: usize = 64;

const RESTORED: &str = "the cluster was restored, and the target may have a newer value; run `meridian rotation resolve SECRET \
    keep-current`, and then `meridian rotation run SECRET`";

const ACCESS_JOB: Job = Job::new(
    "rotation-access",
    "a leaked credential was replaced by one with other rights or settings",
    "check your programs, and make both roles equal; this report ends after 15 minutes",
)
.reported_after(Duration::ZERO)
.forgotten_after(Duration::from_mins(15))
.about_tenants();

/// One rotation.
pub struct Run {
    pipeline: Arc<Pipeline>,
    tenant: TenantName,
    secret: SecretName,
    /// When this member started.
    started_ms: u64,
}

/// What this member has learned from the target.
#[derive(Default)]
struct Known {
    progress: Progress,
    /// The revisions of the rotation and the secret for which it is true. Every write makes them obsolete.
    at: (i64, i64),
}

impl Run {
    pub fn new(
        pipeline: Arc<Pipeline>,
        tenant: TenantName,
        secret: SecretName,
        started_ms: u64,
    ) -> Self {
        Self { pipeline, tenant, secret, started_ms }
    }

    /// Whether the last value may have been set before a [restore](super::restored). Its time is not stored, but members start after it.
    pub fn may_be_outdated(&self, stored: &StoredRotation) -> bool {
        self.pipeline.store.cluster().epoch().number > 0
            && stored.rotation.fence < self.started_ms
            && stored.rotation.policy.rotator.has_exclusive_target()
    }

    fn context(&self) -> RequestContext {
        self.pipeline.system_context(self.tenant.clone())
    }

    fn is_halted(&self) -> bool {
        let tenant = self.pipeline.store.tenant_named(self.tenant.as_str());
        tenant.is_none_or(|tenant| self.pipeline.is_halted(&tenant))
    }

    /// Executes steps until the rotation has to wait.
    pub async fn execute(&self) {
        let (tenant, secret) = (&self.tenant, &self.secret);
        let mut known = Known::default();
        for _ in 0..STEPS_MAX {
            match self.step(&mut known).await {
                Ok(true) => {}
                Ok(false) => return,
                Err(error) => {
                    // Without a quorum, or after the change of another leader or user. The next check continues.
                    tracing::info!(%tenant, %secret, %error, "a rotation was interrupted");
                    return;
                }
            }
        }
        tracing::warn!(%tenant, %secret, "a rotation has too many steps; it continues later");
    }

    /// Executes one step. Returns whether there may be another one now.
    async fn step(&self, known: &mut Known) -> Result<bool, RequestError> {
        let ctx = self.context();
        let read = ReadRotation(self.secret.clone());
        // Also confirms the leadership: a new leader may lag, and a former one may not know its successor yet.
        let stored = self.pipeline.read(&ctx, &read, Consistency::Linearizable);
        let stored = stored.await?.content;
        let at = (stored.revision, stored.secret_revision);
        if known.at != at {
            *known = Known { progress: Progress::default(), at };
        }
        let is_leader = self.pipeline.leadership.borrow().is_leader;
        if !is_leader || !stored.rotation.is_changing() && self.is_halted() {
            return Ok(false);
        }

        let is_outdated = self.may_be_outdated(&stored);
        let step = next_step(&stored.rotation, stored.labels, known.progress, unix_ms());
        match self.wait_for_instances(&stored, step).await {
            Ok(Some(write)) => return self.commit(write).await.map(|()| true),
            Ok(None) => {}
            Err(error) => return self.fail(&stored, locked(&error)).await,
        }

        let (transition, value) = match step {
            Step::Wait => return Ok(false),
            // These would set an earlier value with a new fence, although it may have been revoked.
            Step::Commit(Transition::Restore { .. }) if is_outdated => (Transition::Finish, None),
            Step::Commit(Transition::GiveUp | Transition::TryNew) if is_outdated => {
                let failure = Failure {
                    reason: Some(RESTORED.into()),
                    ..Failure::new(Cause::CurrentInvalid, RESTORED)
                };
                return self.fail(&stored, failure).await;
            }
            Step::Commit(transition) => (transition, None),
            Step::Prepare => match self.prepare(&stored).await {
                Ok((transition, value)) => (transition, Some(value)),
                Err(failure) => return self.fail(&stored, failure).await,
            },
            Step::Retire { current } if self.must_announce_retirement(&stored) => {
                match self.check_unused(&stored, current).await {
                    Ok(()) => (Transition::BeginRetirement, None),
                    Err(failure) => return self.fail(&stored, failure).await,
                }
            }
            Step::Test(_) | Step::Set(_) | Step::Retire { .. } => {
                let answer = match self.call(&stored, step).await {
                    Ok(true) => Answer::Yes,
                    Ok(false) => Answer::No,
                    Err(failure) => return self.fail(&stored, failure).await,
                };
                match known.progress.after(step, answer) {
                    Ok(progress) => {
                        known.progress = progress;
                        return Ok(true);
                    }
                    Err(transition) => (transition, None),
                }
            }
        };

        let written = self.commit(AdvanceRotation { value, ..advance(&stored, transition) }).await;
        if let Err(RequestError::Rejection(rejection)) = &written
            && matches!(transition, Transition::Stage { .. })
        {
            // For example, another version is PENDING. The reason stays visible until a later attempt succeeds.
            return self.fail(&stored, Failure::new(Cause::Rejected, rejection.to_string())).await;
        }
        written.map(|()| true)
    }

    /// Records a failure, and writes its details to the log, where operators find them.
    async fn fail(&self, stored: &StoredRotation, failure: Failure) -> Result<bool, RequestError> {
        let (tenant, secret, cause) = (&self.tenant, &self.secret, failure.cause.name());
        tracing::warn!(%tenant, %secret, cause, detail = %failure, "a step of a rotation failed");
        metrics::FAILED.with_label_values(&[cause]).inc();
        let write = advance(stored, Transition::Failed(failure.cause));
        self.commit(AdvanceRotation { reason: failure.reason, ..write }).await?;
        Ok(true)
    }

    pub fn rotator(&self, stored: &StoredRotation) -> Result<Rotator, Failure> {
        let targets = &self.pipeline.settings.rotation.targets;
        let policy = &stored.rotation.policy.rotator;
        Rotator::new(policy, self.tenant.as_str(), targets)
    }

    fn logins<'a>(&'a self, rotator: &'a Rotator, call: &'a Call) -> Logins<'a> {
        let (tenant, secret) = (&self.tenant, &self.secret);
        Logins { pipeline: &self.pipeline, tenant, secret, rotator, call }
    }

    /// The former and the new value.
    async fn values_of_run(&self, stored: &StoredRotation) -> Result<Vec<SecretBytes>, Failure> {
        let run = stored.rotation.phase.run();
        let numbers = [run.and_then(|run| run.former), run.map(|run| run.new)];
        let opened = current::versions(&self.pipeline, &self.tenant, &self.secret, &numbers).await;
        opened.map_err(|error| locked(&error))
    }

    /// Opens a version of the secret.
    async fn value(&self, number: u32) -> Result<SecretBytes, Failure> {
        let opened = current::version(&self.pipeline, &self.tenant, &self.secret, number).await;
        opened.map_err(|error| locked(&error))
    }

    /// The value from which the new one is derived. The first value of an environment keeps the options that it has inherited.
    async fn current(
        &self,
        stored: &StoredRotation,
        rotator: &Rotator,
    ) -> Result<Option<SecretBytes>, Failure> {
        match stored.labels.current {
            Some(number) => self.value(number).await.map(Some),
            None if rotator.edits_value() => {
                let inherited = current::value(&self.pipeline, &self.tenant, &self.secret).await;
                inherited.map_err(|error| locked(&error))
            }
            None => Ok(None),
        }
    }

    /// Delays the switch to a value with less access, except after a leak: a role can change its own settings and create
    /// tables, so the holder of its password could prevent the revocation for ever.
    async fn compare(
        &self,
        stored: &StoredRotation,
        rotator: &Rotator,
        new: &SecretBytes,
    ) -> Result<(), Failure> {
        let Some(current) = self.current(stored, rotator).await? else {
            return Ok(());
        };
        let compared = rotator.compare(current.expose(), new.expose()).await;
        if compared.is_err() && stored.rotation.revocation.is_none() {
            return compared;
        }
        let subject = format!("{} of tenant {}", self.secret, self.tenant);
        self.pipeline.jobs.record_for(&ACCESS_JOB, &subject, &compared);
        Ok(())
    }

    /// Creates a credential and seals it.
    async fn prepare(&self, stored: &StoredRotation) -> Result<(Transition, SealedWith), Failure> {
        let rotator = self.rotator(stored)?;
        let current = self.current(stored, &rotator).await?;
        let call = describe_call(&self.tenant, stored);
        let prepared = rotator.prepare(&call, current.as_ref().map(SecretBytes::expose)).await?;

        // A run does not begin if it could not finish. After a leak, it goes as far as it can.
        let change = if call.ends_connections { Change::Set(&prepared.value) } else { Change::Any };
        self.logins(&rotator, &call).check(change, current.as_slice()).await?;

        let ctx = self.context();
        let sealed = Secrets::new(&self.pipeline).seal(&ctx, &self.secret, &prepared.value);
        let sealed = sealed.await.map_err(|error| locked(&error))?;
        let former = stored.labels.current;
        // The number is that of the plan; see `AdvanceRotation`.
        let transition =
            Transition::Stage { new: 0, former: former.filter(|_| prepared.is_current_valid) };
        Ok((transition, sealed))
    }

    /// Whether a write must precede the revocation, so that no rollback can overlap with it.
    /// Older members cannot read that write. Until the upgrade is finished, the leader repairs such
    /// a rollback by setting the value again.
    fn must_announce_retirement(&self, stored: &StoredRotation) -> bool {
        !stored.rotation.is_retiring
            && stored.rotation.policy.rotator.has_exclusive_target()
            && self.pipeline.store.cluster().level() >= level::ROTATION_ROLES
    }

    /// Fails while a current value needs a credential other than that of `current`.
    async fn check_unused(&self, stored: &StoredRotation, current: u32) -> Result<(), Failure> {
        let (rotator, call) = (self.rotator(stored)?, describe_call(&self.tenant, stored));
        if !rotator.keeps_previous() {
            return Ok(());
        }
        let (current, own) = (self.value(current).await?, self.values_of_run(stored).await?);
        let change = Change::Retire { current: current.expose() };
        self.logins(&rotator, &call).check(change, &own).await
    }

    /// The write that takes the place of a step, because instances have the old value or have had
    /// it until now. They are noted from the beginning of the grace period and at each check, since
    /// their reports may be lost by its end.
    async fn wait_for_instances(
        &self,
        stored: &StoredRotation,
        step: Step,
    ) -> Result<Option<AdvanceRotation>, RequestError> {
        let (transition, is_over) = match step {
            Step::Retire { .. } => (Transition::Checked, true),
            Step::Commit(it @ (Transition::BeginGrace | Transition::Checked)) => (it, false),
            _ => return Ok(None),
        };
        let rotation = &stored.rotation;
        let can_wait =
            !rotation.is_retiring && self.rotator(stored).is_ok_and(|it| it.keeps_previous());
        let limit_ms = rotation.postponement_limit_ms();
        let Some(limit_ms) = limit_ms.filter(|limit_ms| can_wait && unix_ms() < *limit_ms) else {
            return Ok(None);
        };

        let (pipeline, tenant) = (&self.pipeline, &self.tenant);
        let wait = instances::with_old_value(pipeline, tenant, stored, self.started_ms).await?;
        let reason = wait.explain(&self.secret, limit_ms).filter(|_| is_over);
        if reason.is_none() && wait.awaited.is_empty() && rotation.awaited().is_empty() {
            return Ok(None);
        }
        let write =
            advance(stored, if reason.is_some() { Transition::Postpone } else { transition });
        Ok(Some(AdvanceRotation { awaited: Some(wait.awaited), reason, ..write }))
    }

    /// Calls the target.
    pub async fn call(&self, stored: &StoredRotation, step: Step) -> Result<bool, Failure> {
        let (rotator, call) = (self.rotator(stored)?, describe_call(&self.tenant, stored));
        match step {
            Step::Test(number) => {
                let value = self.value(number).await?;
                let is_accepted = rotator.test(&call, value.expose()).await?;
                let is_switch = is_accepted && matches!(stored.rotation.phase, Phase::Changing(_));
                if is_switch && rotator.edits_value() {
                    self.compare(stored, &rotator, &value).await?;
                }
                Ok(is_accepted)
            }
            Step::Set(number) => {
                let value = self.value(number).await?;
                let own = self.values_of_run(stored).await?;
                self.logins(&rotator, &call).check(Change::Set(value.expose()), &own).await?;
                rotator.set(&call, value.expose()).await.map(|()| true)
            }
            Step::Retire { current } => {
                self.check_unused(stored, current).await?;
                let (current, own) =
                    (self.value(current).await?, self.values_of_run(stored).await?);
                let own: Vec<&[u8]> = own.iter().map(SecretBytes::expose).collect();
                rotator.retire(&call, &own, current.expose()).await.map(|()| true)
            }
            Step::Wait | Step::Prepare | Step::Commit(_) => Ok(true),
        }
    }

    async fn commit(&self, advance: AdvanceRotation) -> Result<(), RequestError> {
        let transition = advance.transition;
        let ctx = self.context();
        let written = self.pipeline.write(&ctx, Intent::feature(advance));
        match written.await {
            Ok(_) => {}
            // Sealed again in the next step.
            Err(error) if is_other_keys(&error) => return Ok(()),
            Err(error) => return Err(error),
        }
        let (tenant, secret) = (&self.tenant, &self.secret);
        if transition == Transition::Promote {
            metrics::COMPLETED.inc();
            tracing::info!(%tenant, %secret, "a secret has a new credential");
        }
        Ok(())
    }
}

/// The write of a transition that follows from this state.
fn advance(stored: &StoredRotation, transition: Transition) -> AdvanceRotation {
    AdvanceRotation {
        secret: stored.secret.clone(),
        transition,
        value: None,
        reason: None,
        awaited: None,
        revision: stored.revision,
        secret_revision: stored.secret_revision,
    }
}
