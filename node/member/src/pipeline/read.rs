//! Reads: answered from the view of this member, behind a read barrier if they must be linearizable.
//!
//! Without a read barrier, the answer comes with a time at which this member was current ([`meridian_raft::staleness`]).

use std::sync::Arc;
use std::time::Duration;

use meridian_http::move_to_own_task;
use meridian_raft::CurrentAt;
use meridian_raft::unavailable::Unavailable;
use meridian_storage::store::Tenant;
use meridian_store::access::decide::is_allowed;
use meridian_store::access::verb::Verb;
use meridian_store::access::{Action, Principal};
use meridian_store::answer::{Answer, answer};
use meridian_store::key::Space;
use meridian_store::query::{Call, Read, ReadRequest};
use meridian_store::rejection::Rejection;
use meridian_store::requirement::{Requirement, Target};
use meridian_store::view::View;
use tokio::time::Instant;

use super::Pipeline;
use super::allowance::Allowance;
use super::heavy::{LongWork, next_attempt};
use crate::authn::Requester;
use crate::metering::RequestKind;
use crate::request::RequestContext;
use crate::stale;
use crate::status::{EtcdError, RequestError};
use crate::threads::block_in_place;

/// How fresh a read must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Consistency {
    /// It sees every write that was acknowledged before it began.
    Linearizable,
    /// Linearizable, unless this member is cut off: see [`Pipeline::catch_up`].
    Available,
    /// It sees what this member has applied.
    Serializable,
    /// It sees what this member has applied, and every write that was acknowledged longer ago than this before the answer.
    /// If this member does not know whether it has all of them, the read is linearizable.
    Bounded(Duration),
}

impl Consistency {
    /// The consistency of a read of the newest state.
    pub fn newest(allows_stale: bool) -> Self {
        if allows_stale { Self::Available } else { Self::Linearizable }
    }

    /// Whether a member that has contact with its cluster always passes a read barrier.
    pub fn asks_leader(self) -> bool {
        matches!(self, Self::Linearizable | Self::Available)
    }
}

/// The maximum time that is kept free before the deadline of a caller, so that the caller receives the reason for a
/// failure and not only its own timeout.
const REPORT_TIME_MAX: Duration = Duration::from_millis(100);

/// An answer, and the time at which its data was current; `None` if unknown.
pub struct DatedAnswer<T> {
    pub answer: Answer<T>,
    pub current_at: Option<CurrentAt>,
}

impl Pipeline {
    /// Answers a read.
    pub async fn read<R: Read>(
        &self,
        ctx: &RequestContext,
        read: &R,
        consistency: Consistency,
    ) -> Result<Answer<R::Answer>, RequestError> {
        let mut open = OpenRead { read, answer: None };
        self.complete_counted(ctx, &mut open, consistency).await?;
        Ok(open.into_answer())
    }

    /// As [`Pipeline::read`], with the time at which the answer was current.
    pub async fn read_with_date<R: Read>(
        &self,
        ctx: &RequestContext,
        read: &R,
        consistency: Consistency,
    ) -> Result<DatedAnswer<R::Answer>, RequestError> {
        let mut open = OpenRead { read, answer: None };
        let current_at = self.complete_counted(ctx, &mut open, consistency).await?;
        Ok(DatedAnswer { answer: open.into_answer(), current_at })
    }

    /// Like [`Pipeline::complete`], and counts the read for service levels.
    async fn complete_counted(
        &self,
        ctx: &RequestContext,
        read: &mut dyn Answerable,
        consistency: Consistency,
    ) -> Result<Option<CurrentAt>, RequestError> {
        let counted = self.begin_counting(ctx, RequestKind::Read);
        let completed = self.complete(ctx, read, consistency).await;
        self.end_counting(ctx, counted.as_ref(), completed.as_ref().err());
        completed
    }

    /// Answers a read of any type, and returns the time at which the answer was current.
    async fn complete(
        &self,
        ctx: &RequestContext,
        read: &mut dyn Answerable,
        consistency: Consistency,
    ) -> Result<Option<CurrentAt>, RequestError> {
        let (tenant, is_confirmed) = self.prepare_read(ctx, read.is_light(), consistency).await?;
        ctx.check_callers_deadline()?;
        // Taken before the view, which is therefore at least as new.
        let current_at = self.replica.current_at();
        let mut answered = self.answer_in_turn(&tenant, ctx, read).await;
        let is_denied = matches!(&answered, Err(RequestError::Rejection(r)) if r.is_about_rights());
        // This member may have old rules. If no leader can confirm that, they apply.
        if is_denied && !is_confirmed && self.catch_up(ctx).await.is_ok() {
            answered = self.answer_in_turn(&tenant, ctx, read).await;
        }
        let action = Action::Read(read.request());
        match answered {
            Ok(()) => {
                self.audit_revealed_keys(&tenant, ctx, action).await?;
                Ok(current_at)
            }
            Err(RequestError::Rejection(rejection)) => {
                Err(self.denied(&tenant, ctx, action, rejection).await)
            }
            Err(error) => Err(error),
        }
    }

    /// Answers a read from the current view, after waiting for a turn if it [needs one](Read::takes_turn). Nothing else happens
    /// during the turn: others wait for it.
    async fn answer_in_turn(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        read: &mut dyn Answerable,
    ) -> Result<(), RequestError> {
        let (is_heavy, takes_turn) = {
            let view = tenant.view();
            let is_heavy = read.is_heavy(&view);
            (is_heavy, is_heavy && read.takes_turn(&view))
        };
        if takes_turn {
            // Boxed, because it would make the state of every read larger.
            return Box::pin(self.answer_long_read(tenant, ctx, read)).await;
        }
        self.answer_open_read(tenant, ctx, read, is_heavy, None)
    }

    /// Each attempt begins with more memory than the last one, up to the limit of the tenant.
    async fn answer_long_read(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        read: &mut dyn Answerable,
    ) -> Result<(), RequestError> {
        move_to_own_task().await;
        let mut mebibytes = 0;
        loop {
            let allowance = self.allowance(ctx, LongWork::Reads, mebibytes).await?;
            let _turn = self.long_turn(ctx, LongWork::Reads).await?;
            let answered = self.answer_open_read(tenant, ctx, read, true, allowance.as_ref());
            match allowance.map_or(Ok(()), Allowance::finish) {
                Ok(()) => return answered,
                Err(stop) => mebibytes = next_attempt(stop)?,
            }
        }
    }

    /// Waits until this member is as fresh as the read requires, and counts the read towards the tenant's rate limit. Returns
    /// the tenant, and whether a read barrier has confirmed the state of this member.
    async fn prepare_read(
        &self,
        ctx: &RequestContext,
        is_light: bool,
        consistency: Consistency,
    ) -> Result<(Arc<Tenant>, bool), RequestError> {
        self.refuse_without_leader(ctx)?;
        if !is_light {
            move_to_own_task().await;
        }

        let mut is_confirmed = true;
        if consistency == Consistency::Linearizable || self.is_incomplete_for(ctx) {
            self.barrier(ctx).await?;
        } else if consistency == Consistency::Available || self.needs_confirmation(ctx)? {
            self.catch_up(ctx).await?;
        } else {
            is_confirmed = false;
            if self.is_cut_off() && !matches!(ctx.requester, Requester::Cluster) {
                stale::mark();
            }
        }

        // The caller's limit also applies if the member may use older rules.
        if let Consistency::Bounded(age_max) = consistency
            && (!is_confirmed || self.is_cut_off())
        {
            is_confirmed |= self.limit_staleness(ctx, age_max).await?;
        }

        let tenant = self.tenant_confirming(ctx, &mut is_confirmed).await?;
        if self.is_known(&tenant, ctx) {
            let is_exempt = || ctx.is_urgent && self.admits_urgent_read(&tenant, ctx);
            self.count_unless(&tenant, RequestKind::Read, is_exempt)?;
        }
        Ok((tenant, is_confirmed))
    }

    /// A kill switch reads its flag first. Programs that only read must not use up the rate for that.
    fn admits_urgent_read(&self, tenant: &Arc<Tenant>, ctx: &RequestContext) -> bool {
        let any_key = |verb| Requirement::new(verb, Target::AnyKey { space: Space::CONFIG });
        let may_switch = match &self.authn.principal(&tenant.view(), &ctx.requester) {
            Ok(Principal::Caller(caller)) => [Verb::Write, Verb::Bypass]
                .into_iter()
                .any(|verb| is_allowed(&caller.rights, &[any_key(verb)])),
            other => other.is_ok(),
        };
        // Reads have no reserve of space.
        may_switch && self.admission.admits_stop(tenant.id(), 0)
    }

    /// Makes sure that this member has applied every write that was acknowledged longer ago than `age_max`. Returns
    /// whether this needed a read barrier.
    async fn limit_staleness(
        &self,
        ctx: &RequestContext,
        age_max: Duration,
    ) -> Result<bool, RequestError> {
        let age = || self.data_age();
        if age().is_some_and(|age| age <= age_max) {
            return Ok(false);
        }
        if self.is_cut_off() && self.leadership.borrow().leader.is_none() {
            return Err(EtcdError::TooStale { age: age(), age_max }.into());
        }
        let left = ctx.deadline.saturating_duration_since(Instant::now());
        let kept = REPORT_TIME_MAX.min(left / 10);
        let deadline = ctx.deadline.checked_sub(kept).unwrap_or(ctx.deadline);
        match self.replica.read_barrier(deadline).await {
            Ok(_) => Ok(true),
            Err(Unavailable::NoLeader | Unavailable::LeaderChanged | Unavailable::TimedOut(_)) => {
                Err(EtcdError::TooStale { age: age(), age_max }.into())
            }
            Err(reason) => Err(ctx.unavailable(reason)),
        }
    }

    /// Answers a read from the current view of a tenant.
    pub fn answer_from_view<R: Read>(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        read: &R,
    ) -> Result<Answer<R::Answer>, RequestError> {
        let mut open = OpenRead { read, answer: None };
        let is_heavy = read.is_heavy(&tenant.view());
        self.answer_open_read(tenant, ctx, &mut open, is_heavy, None)?;
        Ok(open.into_answer())
    }

    fn answer_open_read(
        &self,
        tenant: &Arc<Tenant>,
        ctx: &RequestContext,
        read: &mut dyn Answerable,
        is_heavy: bool,
        allowance: Option<&Allowance>,
    ) -> Result<(), RequestError> {
        let span = tracing::debug_span!("answer", tenant = %ctx.tenant);
        let view = tenant.view();
        let principal = self.authn.principal(&view, &ctx.requester)?;
        let metered = allowance.map(|allowance| allowance.on(&view));
        let seen = metered.as_ref().map_or(&view as &dyn View, |metered| metered);
        let mut compute = || span.in_scope(|| read.answer(ctx.call(seen, &principal)));
        let answered = if is_heavy { block_in_place(compute) } else { compute() };
        // If the history of this member is damaged, the answer above may be a rejection.
        match view.fault() {
            Some(fault) => Err(fault.clone().into()),
            None => Ok(answered?),
        }
    }
}

/// A read of any type that keeps its answer. The compiler would otherwise repeat the steps of a read for every type.
trait Answerable: Send {
    fn request(&self) -> &dyn ReadRequest;

    /// See [`Read::is_light`].
    fn is_light(&self) -> bool;

    /// See [`Read::is_heavy`].
    fn is_heavy(&self, view: &dyn View) -> bool;

    /// See [`Read::takes_turn`].
    fn takes_turn(&self, view: &dyn View) -> bool;

    /// Authorizes the caller, and answers from a view.
    fn answer(&mut self, call: Call<'_>) -> Result<(), Rejection>;
}

/// A read and its answer.
struct OpenRead<'r, R: Read> {
    read: &'r R,
    answer: Option<Answer<R::Answer>>,
}

impl<R: Read> OpenRead<'_, R> {
    #[expect(clippy::expect_used, reason = "only called after a read without an error")]
    fn into_answer(self) -> Answer<R::Answer> {
        self.answer.expect("the read is answered")
    }
}

impl<R: Read> Answerable for OpenRead<'_, R> {
    fn request(&self) -> &dyn ReadRequest {
        self.read
    }

    fn is_light(&self) -> bool {
        self.read.is_light()
    }

    fn is_heavy(&self, view: &dyn View) -> bool {
        self.read.is_heavy(view)
    }

    fn takes_turn(&self, view: &dyn View) -> bool {
        self.read.takes_turn(view)
    }

    fn answer(&mut self, call: Call<'_>) -> Result<(), Rejection> {
        self.answer = Some(answer(call, self.read)?);
        Ok(())
    }
}
