//! Writes: the server's part in [`meridian_write`].
//!
//! ```text
//!   authentication, rate limit --> plan --> audited reads --> quota --> admission --> log
//! ```
//!
//! The loop of planning and proposing is in [`meridian_write::run`], because the simulator runs it too. It calls back the steps in this
//! file through the trait [`Write`].
//!
//! A proposal that was handed to the log continues even if the caller disconnects, because its place in the admission
//! window may be released only when its outcome is known.

use std::borrow::Cow;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use meridian_raft::unavailable::{Delay, Unavailable};
use meridian_storage::store::Tenant;
use meridian_store::access::{Action, Principal};
use meridian_store::answer::Answer;
use meridian_store::command::{AdminCommand, Applied, Command, Receipt};
use meridian_store::intent::{AnsweredWrite, Intent};
use meridian_store::limits;
use meridian_store::name::TenantId;
use meridian_store::plan::{Plan, plan, stop_reserve};
use meridian_store::rejection::Rejection;
use meridian_write::{Author, View, Write, record, run};
use tokio::time::Instant;
use tracing::Instrument;

use super::Pipeline;
use super::allowance::Allowance;
use super::heavy::{LongTurn, LongWork, next_attempt};
use crate::admission::quota::{self, QuotaReservation};
use crate::admission::{Lane, WritePermit};
use crate::authn::rule_locks::RuleLock;
use crate::authn::{Requester, unix_ms};
use crate::metering::RequestKind;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};
use crate::threads::{at_low_priority, block_in_place};

/// Bytes of a put's record that etcd's records do not have: tenant, time and rules revision. They do not count towards
/// `--max-request-bytes`.
const RECORD_OVERHEAD_BYTES: usize = 26;

/// How long a write is planned again because others change what it depends on. Plans with a low priority can take seconds each.
const PLANNING_TIMEOUT: Duration = Duration::from_secs(60);

/// Steps that happen once for each request, however often it is planned.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    Received,
    /// Counted towards the tenant's rate limit.
    Counted,
    /// The reads it contains are in the audit journal.
    Audited,
}

struct Request<'p> {
    pipeline: &'p Pipeline,
    ctx: Cow<'p, RequestContext>,
    intent: &'p Intent,
    progress: Progress,
    /// Held while access rules change, so that writes and changes of rules do not overtake one another forever.
    lock: Option<RuleLock>,
    /// The turn for all plans under the lock.
    turn: Option<LongTurn>,
    planning: PlanningTime,
}

/// How long a write has been planned. A deadline of the caller is usually earlier than the end of this time, but not all have one, and
/// each plan that may take long [restarts](Request::restart_deadline) that of the member.
#[derive(Default)]
struct PlanningTime {
    end: Option<Instant>,
}

impl PlanningTime {
    /// Whether the write must not be planned again. The first plan is always possible.
    fn is_over(&mut self) -> bool {
        let now = Instant::now();
        now > *self.end.get_or_insert(now + PLANNING_TIMEOUT)
    }
}

/// Whether a plan [only stops something](meridian_store::intent::FeatureWrite::is_stop). Without an effect, because it is
/// repeated, it is like any other write.
fn is_stop(intent: &Intent, plan: &Plan) -> bool {
    let has_effect = matches!(&plan.command, Command::Txn(txn) if !txn.success.is_empty());
    has_effect && matches!(intent, Intent::Feature(write) if write.is_stop())
}

/// Whether planning a write may take long.
fn is_heavy(intent: &Intent) -> bool {
    match intent {
        // It is checked against every caller with a role: possibly a million.
        Intent::Access(_) => true,
        _ => intent.feature_writes().iter().any(|write| write.is_heavy()),
    }
}

impl Request<'_> {
    /// Waits for the lock of the tenant's access rules.
    async fn lock_rules(
        &mut self,
        tenant: &Tenant,
        changes_rules: bool,
    ) -> Result<(), RequestError> {
        // Before the lock, because changes of access rules, such as revocations, wait for all who have it.
        if self.needs_turn() && !changes_rules {
            self.turn = Box::pin(self.pipeline.long_turn(&self.ctx, LongWork::Plans)).await?;
        }
        let lock = self.pipeline.authn.rule_locks.acquire(tenant.id(), changes_rules);
        let lock = tokio::time::timeout_at(self.ctx.deadline, lock).await;
        let timed_out = |_| self.ctx.unavailable(Unavailable::TimedOut(Delay::Plain));
        self.lock = Some(lock.map_err(timed_out)?);
        Ok(())
    }

    /// Plans in a turn, with limited memory. Each attempt begins with more memory than the last one, up to the limit of the tenant.
    async fn plan_in_turn(
        &mut self,
        tenant: &Arc<Tenant>,
        needs_lock: bool,
    ) -> Result<Result<(Plan, Principal), Rejection>, RequestError> {
        let mut mebibytes = 0;
        loop {
            let allowance = self.pipeline.allowance(&self.ctx, LongWork::Plans, mebibytes).await?;
            if self.lock.is_none() && needs_lock {
                self.lock_rules(tenant, false).await?;
            }
            let _turn = match self.lock {
                None => self.pipeline.long_turn(&self.ctx, LongWork::Plans).await?,
                Some(_) => None,
            };
            let planned = self.pipeline.plan(tenant, &self.ctx, self.intent, allowance.as_ref());
            match allowance.map_or(Ok(()), Allowance::finish) {
                Ok(()) => return Ok(planned),
                Err(stop) => mebibytes = next_attempt(stop)?,
            }
            // Changes of access rules must not wait until there is memory.
            (self.lock, self.turn) = (None, None);
            self.restart_deadline()?;
        }
    }

    /// Finds space for the write. A stop takes it from the reserve of its tenant if necessary.
    async fn reserve_space(
        &self,
        tenant: &Arc<Tenant>,
        cost: u64,
        has_reserve: bool,
    ) -> Result<Option<QuotaReservation>, RequestError> {
        let stop_reserve = match self.intent {
            Intent::Feature(write) if cost > 0 => write.stop_reserve(&tenant.view()),
            _ => None,
        };
        if let Some(reserve) = stop_reserve {
            // The reserve must be complete at the moment when the store becomes full.
            if let Some(reservation) = self.pipeline.try_reserve(&self.ctx, tenant, cost, false) {
                return Ok(Some(reservation));
            }
            if self.pipeline.quota.stops.take(tenant.id(), cost, reserve) {
                return Ok(None);
            }
        }
        self.pipeline.reserve_quota(&self.ctx, tenant, cost, has_reserve).await
    }

    /// Whether this is a kill switch or another stop that full disks must accept. Such writes can be
    /// repeated, so a tenant gets only a part of the reserve that deletions need.
    fn may_use_disk_reserve(&self, tenant: &Arc<Tenant>, cost: u64) -> bool {
        /// The part of its reserve below the quota that a stop has on a full disk.
        const DISK_PART: u64 = 16;

        let may_stop = matches!(self.intent, Intent::Feature(_) | Intent::Access(_));
        let reserve = may_stop.then(|| stop_reserve(&tenant.view(), self.intent)).flatten();
        let Some(reserve) = reserve else { return false };

        let used = &self.pipeline.quota.stops_on_full_disks;
        if self.pipeline.replica.status().full_disks.is_empty() {
            used.refill(tenant.id());
            return false;
        }
        used.take(tenant.id(), cost, reserve / DISK_PART)
    }

    /// Whether the plan may take long and is not urgent.
    fn needs_turn(&self) -> bool {
        is_heavy(self.intent) && !matches!(self.intent, Intent::Feature(write) if write.is_stop())
    }

    /// Gives the write its usual time after a plan that may have taken long. On a busy machine, a plan with a low priority would
    /// otherwise use up the time of the write. Fails if the caller has stopped waiting: nothing is written then.
    fn restart_deadline(&mut self) -> Result<(), RequestError> {
        self.ctx.to_mut().restart(self.pipeline.settings.request_timeout());
        if self.ctx.deadline <= Instant::now() {
            return Err(self.ctx.unavailable(Unavailable::TimedOut(Delay::Plain)));
        }
        Ok(())
    }
}

impl Write for Request<'_> {
    type Plan = (Plan, Principal);
    type Error = RequestError;

    fn tenant(&self) -> Option<Arc<Tenant>> {
        self.pipeline.store.tenant_named(self.ctx.tenant.as_str())
    }

    async fn plan(
        &mut self,
        tenant: &Arc<Tenant>,
        view: View,
    ) -> Result<Result<Self::Plan, Rejection>, RequestError> {
        let changes_rules = matches!(self.intent, Intent::Access(_));
        if self.planning.is_over() {
            return Err(self.contended());
        }
        let needs_lock = changes_rules || view == View::Changing;
        let planned = if self.needs_turn() && !changes_rules {
            // Boxed, because it would make the state of every write larger.
            Box::pin(self.plan_in_turn(tenant, needs_lock)).await?
        } else {
            if self.lock.is_none() && needs_lock {
                self.lock_rules(tenant, changes_rules).await?;
            }
            self.pipeline.plan(tenant, &self.ctx, self.intent, None)
        };
        if is_heavy(self.intent) {
            self.restart_deadline()?;
        }
        // A caller who may not write does not use up the tenant's rate limit.
        let is_denied = planned.as_ref().is_err_and(Rejection::is_about_rights);
        if self.progress == Progress::Received && !is_denied {
            self.pipeline.count_unless(tenant, RequestKind::Write, || {
                let admits = |reserve| self.pipeline.admission.admits_stop(tenant.id(), reserve);
                planned.as_ref().is_ok_and(|(plan, _)| {
                    is_stop(self.intent, plan)
                        || stop_reserve(&tenant.view(), self.intent).is_some_and(admits)
                })
            })?;
            self.progress = Progress::Counted;
        }
        Ok(planned)
    }

    async fn propose(
        &mut self,
        tenant: &Arc<Tenant>,
        (plan, principal): Self::Plan,
    ) -> Result<Receipt, RequestError> {
        if self.progress != Progress::Audited {
            let action = Action::Write(self.intent);
            self.pipeline.audit_revealed_keys(tenant, &self.ctx, action).await?;
            self.progress = Progress::Audited;
        }
        let lane = if is_stop(self.intent, &plan) {
            Lane::Priority
        } else {
            Lane::of(&principal, tenant.id())
        };
        let is_urgent = lane == Lane::Priority || plan.command.frees_space();
        let (cost, has_reserve) = (quota::cost(&plan), quota::has_reserve(&plan));
        let record = self.pipeline.encode(&self.ctx, tenant, &principal, self.intent, plan)?;
        let is_urgent = is_urgent || self.may_use_disk_reserve(tenant, cost);
        let reservation = self.reserve_space(tenant, cost, has_reserve).await?;

        // Only such a write has passed all limits. Puts are left out, so that they need no lock.
        if reservation.is_some()
            && !has_reserve
            && matches!(self.intent, Intent::Feature(_))
            && !matches!(self.ctx.requester, Requester::Cluster)
        {
            self.pipeline.quota.stops.refill(tenant.id());
        }
        self.pipeline.propose(&self.ctx, lane, record, is_urgent, reservation).await
    }

    async fn read_barrier(&self) -> Result<(), RequestError> {
        self.pipeline.barrier(&self.ctx).await
    }

    async fn earlier_receipt(&self, owner: TenantId) -> Option<Receipt> {
        let id = self.ctx.request_id.clone()?;
        self.pipeline.replica.earlier_receipt(owner, id, self.ctx.deadline).await
    }

    async fn rejected(&self, tenant: &Arc<Tenant>, rejection: Rejection) -> RequestError {
        let action = Action::Write(self.intent);
        self.pipeline.denied(tenant, &self.ctx, action, rejection).await
    }

    fn unknown_tenant(&self) -> RequestError {
        self.pipeline.unknown_tenant_rejection(&self.ctx).into()
    }

    fn contended(&self) -> RequestError {
        let tenant = self.ctx.tenant.to_string();
        EtcdError::Contended { tenant }.into()
    }
}

impl Pipeline {
    /// Runs a write until it is applied.
    pub async fn write(
        &self,
        ctx: &RequestContext,
        intent: Intent,
    ) -> Result<Applied, RequestError> {
        let counted = self.begin_counting(ctx, RequestKind::Write);
        let began = Instant::now();
        let outcome = self.execute(ctx, intent).await;
        if outcome.is_ok() && !matches!(ctx.requester, Requester::Cluster) {
            self.activity.add_write(unix_ms(), began.elapsed());
        }
        self.end_counting(ctx, counted.as_ref(), outcome.as_ref().err());
        outcome
    }

    /// Runs a write until it is applied, and returns what it did.
    pub async fn write_answered<W: AnsweredWrite + 'static>(
        &self,
        ctx: &RequestContext,
        write: W,
    ) -> Result<Answer<W::Answer>, RequestError> {
        let write = Arc::new(write);
        let revision = self.write(ctx, Intent::Feature(Arc::<W>::clone(&write))).await?.revision;
        // This member has applied the write, so its state needs no confirmation.
        let tenant = self.known_tenant(ctx)?;
        let content = block_in_place(|| write.answer_at(&tenant.view(), revision))?;
        Ok(Answer { revision, content })
    }

    async fn execute(&self, ctx: &RequestContext, intent: Intent) -> Result<Applied, RequestError> {
        self.refuse_without_leader(ctx)?;
        self.reject_disabling_authentication(&intent)?;
        if matches!(ctx.requester, Requester::Cluster) {
            self.metering.charge_cluster();
        }
        let mut request = Request {
            pipeline: self,
            ctx: Cow::Borrowed(ctx),
            intent: &intent,
            // The cluster's own writes do not count towards the tenant's rate limit: its leases end in any case.
            progress: match ctx.requester {
                Requester::Cluster => Progress::Counted,
                _ => Progress::Received,
            },
            lock: None,
            turn: None,
            planning: PlanningTime::default(),
        };
        let outcome = run(&mut request, &intent).await;
        let Err(RequestError::Rejection(rejection)) = &outcome else { return outcome };

        // Two reasons for a rejection can be about to end.
        (request.lock, request.turn) = (None, None);
        request.planning = PlanningTime::default();
        let has_ended = match rejection {
            _ if matches!(ctx.requester, Requester::Cluster) => false,
            Rejection::LevelTooLow { needed, .. } => self.wait_for_level(ctx, *needed).await,
            Rejection::NoSpaceAlarm => self.wait_for_end_of_alarm(ctx).await,
            _ => false,
        };
        if has_ended { run(&mut request, &intent).await } else { outcome }
    }

    /// Plans on one view, so that the caller's rights and the plan are based on the same rules revision.
    fn plan(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        intent: &Intent,
        allowance: Option<&Allowance>,
    ) -> Result<(Plan, Principal), Rejection> {
        let _span = tracing::debug_span!("plan", tenant = %ctx.tenant).entered();
        let view = tenant.view();
        let principal = self.authn.principal(&view, &ctx.requester)?;
        for write in intent.feature_writes() {
            self.check_cluster_halt(ctx, &view, &**write)?;
        }
        let metered = allowance.map(|allowance| allowance.on(&view));
        let seen = metered.as_ref().map_or(&view as &dyn meridian_store::view::View, |it| it);
        let plan = || plan(&self.extensions.checks, ctx.call(seen, &principal), intent.clone());
        let plan = if is_heavy(intent) { at_low_priority(plan) } else { plan() }?;
        Ok((plan, principal))
    }

    /// The log record of a plan. `--max-request-bytes` limits its size, as in etcd.
    fn encode(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        principal: &Principal,
        intent: &Intent,
        plan: Plan,
    ) -> Result<Bytes, RequestError> {
        // Only audit records need the people behind the credential.
        let is_recorded = tenant.is_audited() || plan.command.concerns_the_cluster();
        let recorded = is_recorded.then(|| principal.recorded_name(&tenant.view()));
        let author = Author {
            actor: recorded.as_deref().unwrap_or(principal.name()),
            request_id: ctx.request_id.clone(),
            unix_ms: unix_ms(),
        };
        let record = record(&self.store, tenant, plan, author, |grant| {
            let mut origin = self.origin(ctx, principal);
            origin.grant = grant;
            self.describe(intent, &mut origin);
            origin
        });
        let mut limit = self.settings.request_bytes();
        if matches!(ctx.requester, Requester::Cluster) {
            // A low limit for clients must not stop the cluster itself.
            limit = limit.max(limits::REQUEST_BYTES_DEFAULT);
        }
        if let Intent::Feature(write) = intent {
            limit = (limit * write.growth()).min(limits::REQUEST_BYTES_MAX);
        }
        if matches!(intent, Intent::Admin(AdminCommand::TenantSwap { .. }) | Intent::Sequence(_)) {
            // It contains the records of two tenants, or of several writes.
            limit = limits::REQUEST_BYTES_MAX;
        }
        let bytes = record.len().saturating_sub(RECORD_OVERHEAD_BYTES);
        if bytes > limit {
            return Err(Rejection::RequestTooLarge { bytes, limit }.into());
        }
        Ok(record)
    }

    async fn propose(
        &self,
        ctx: &RequestContext,
        lane: Lane,
        record: Bytes,
        is_urgent: bool,
        reservation: Option<QuotaReservation>,
    ) -> Result<Receipt, RequestError> {
        let span = tracing::debug_span!("propose", bytes = record.len());
        let pass = self.admission.enter(lane, record.len(), ctx).await?;
        let replica = self.replica.clone();
        let deadline = ctx.deadline;
        let outcome = async move {
            let outcome = if is_urgent {
                replica.propose_urgent(record, deadline).await
            } else {
                replica.propose(record, deadline).await
            };
            // From here on the applied write is part of the stored bytes.
            drop(reservation);
            outcome
        };
        DetachOnDrop { work: Some((Box::pin(outcome), pass)) }
            .instrument(span)
            .await
            .map_err(|reason| ctx.unavailable(reason))
    }
}

type Outcome = Pin<Box<dyn Future<Output = Result<Receipt, Unavailable>> + Send>>;

/// A proposal and its place in the admission window. If the request is dropped, the proposal continues in the background and
/// keeps its place until the outcome is known.
struct DetachOnDrop {
    work: Option<(Outcome, WritePermit)>,
}

impl Future for DetachOnDrop {
    type Output = Result<Receipt, Unavailable>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Self::Output> {
        let Some((outcome, _pass)) = &mut self.work else {
            return Poll::Ready(Err(Unavailable::Stopped));
        };
        let answer = std::task::ready!(outcome.as_mut().poll(cx));
        self.work = None;
        Poll::Ready(answer)
    }
}

impl Drop for DetachOnDrop {
    fn drop(&mut self) {
        if let Some((outcome, pass)) = self.work.take()
            && let Ok(runtime) = tokio::runtime::Handle::try_current()
        {
            // The admission window bounds these tasks: each holds a pass.
            runtime.spawn(async move {
                let _ = outcome.await;
                drop(pass);
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_write_is_planned_again_for_a_limited_time() {
        let mut planning = PlanningTime::default();
        let mut plans = 0;
        while !planning.is_over() {
            plans += 1;
            // Others change the data during each plan.
            tokio::time::advance(Duration::from_secs(9)).await;
        }
        assert_eq!(plans, 7);
    }
}
