//! Limits how many long computations of a tenant run at the same time: reads of many keys or documents, plans of writes, and
//! evaluations of many flags.
//!
//! Each of them blocks a thread. The runtime, the log and snapshots take their threads from the same pool of 512, so without a limit
//! one tenant could stop the member. Each kind has its own turns, so that dry runs delay neither writes nor evaluations. Reads and plans
//! also share a part of the memory ([`super::allowance`]). A request waits for both as long as it can still be answered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use meridian_http::watch_caller;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use tokio::time::Instant;

use super::Pipeline;
use super::allowance::{Allowance, Memory, Stop};
use crate::authn::Requester;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};
use crate::threads;
use crate::turns::{Turn, Turns};

/// Maximum number of long computations of a kind that a tenant runs. More would not make a machine faster.
const PER_TENANT_MAX: usize = 32;
/// Maximum number of long computations of a kind that all tenants run. All kinds together leave a quarter of the threads.
const TOGETHER_MAX: usize = 128;
/// The memory of a member for each turn of a kind, in bytes. Stacks and small computations are not announced.
const BYTES_PER_TURN: u64 = 32 << 20;

/// A kind of long computations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LongWork {
    /// Reads, dry runs, and reports of events for experiments.
    Reads,
    /// Plans of writes.
    Plans,
    /// Evaluations of feature flags.
    Flags,
}

/// The turns of all kinds, and their memory.
pub(super) struct LongTurns {
    reads: Kind,
    plans: Kind,
    flags: Kind,
    per_tenant: usize,
    memory: Arc<Memory>,
}

struct Kind {
    turns: Turns,
    /// The moving average of the length of a turn, in microseconds.
    usual_us: Arc<AtomicU64>,
}

/// A turn for a long computation, until it is dropped.
pub(super) struct LongTurn {
    _turn: Turn,
    began: Instant,
    usual_us: Arc<AtomicU64>,
}

impl Drop for LongTurn {
    fn drop(&mut self) {
        let took_us = self.began.elapsed().as_micros() as u64;
        let usual_us = self.usual_us.load(Ordering::Relaxed);
        self.usual_us.store(usual_us - usual_us / 8 + took_us / 8, Ordering::Relaxed);
    }
}

impl LongTurns {
    /// The turns of a member that may use `cap_bytes` of memory.
    pub(super) fn under(cap_bytes: u64) -> Self {
        let together = ((cap_bytes / BYTES_PER_TURN) as usize).clamp(8, TOGETHER_MAX);
        let per_tenant = (together / 4).min(PER_TENANT_MAX);
        let kind = || Kind { turns: Turns::new(per_tenant, together), usual_us: Arc::default() };
        let memory = Arc::new(Memory::under(cap_bytes));
        Self { reads: kind(), plans: kind(), flags: kind(), per_tenant, memory }
    }

    fn kind(&self, work: LongWork) -> &Kind {
        match work {
            LongWork::Reads => &self.reads,
            LongWork::Plans => &self.plans,
            LongWork::Flags => &self.flags,
        }
    }

    async fn begin(&self, work: LongWork, tenant: TenantId) -> Option<LongTurn> {
        let kind = self.kind(work);
        let turn = kind.turns.begin(tenant).await?;
        Some(LongTurn { _turn: turn, began: Instant::now(), usual_us: Arc::clone(&kind.usual_us) })
    }

    /// The last moment at which a computation should begin if its caller stops waiting at `deadline`. It leaves the usual time of a
    /// turn, but at least a tenth of the time for the refusal to arrive, and at most half: the usual time may be that of another tenant.
    fn latest_start(&self, work: LongWork, deadline: Instant) -> Instant {
        let now = Instant::now();
        let left = deadline.saturating_duration_since(now);
        let usual = Duration::from_micros(self.kind(work).usual_us.load(Ordering::Relaxed));
        now + left.saturating_sub(usual.clamp(left / 10, left / 2))
    }
}

/// Returns the MiB with which a stopped computation is repeated, or the error of its request.
pub(super) fn next_attempt(stop: Stop) -> Result<u32, RequestError> {
    match stop {
        Stop::Shortage(mebibytes) => Ok(mebibytes),
        Stop::CallerLeft => Err(EtcdError::Canceled.into()),
        Stop::Deadline => Err(EtcdError::DeadlineExceeded.into()),
        Stop::TooLarge(rejection) => Err(Rejection::from(rejection).into()),
    }
}

impl Pipeline {
    /// Waits until the tenant of a request may start a long computation. The cluster itself never waits.
    pub(super) async fn long_turn(
        &self,
        ctx: &RequestContext,
        work: LongWork,
    ) -> Result<Option<LongTurn>, RequestError> {
        let Some(tenant) = self.limited_tenant(ctx) else { return Ok(None) };
        let turn = self.long_turns.begin(work, tenant);
        tokio::time::timeout_at(self.end_of_waiting(ctx, work), turn).await.map_err(|_| {
            let running = match work {
                LongWork::Reads => "long reads or dry runs",
                LongWork::Plans => "plans of writes",
                LongWork::Flags => "long evaluations of flags",
            };
            let what = format!(
                "this member already runs as many {running} as it can, at most {} of them for tenant {}",
                self.long_turns.per_tenant, ctx.tenant
            );
            EtcdError::TooManyRequests { what }.into()
        })
    }

    /// Waits until `mebibytes` of memory are free for a long computation. The cluster itself has no limit.
    pub(super) async fn allowance(
        &self,
        ctx: &RequestContext,
        work: LongWork,
        mebibytes: u32,
    ) -> Result<Option<Allowance>, RequestError> {
        let Some(tenant) = self.limited_tenant(ctx) else { return Ok(None) };
        let (caller, deadline) = (watch_caller().await, ctx.callers_deadline);
        let reserved =
            Allowance::reserve(&self.long_turns.memory, tenant, caller, deadline, mebibytes);
        let reserved = tokio::time::timeout_at(self.end_of_waiting(ctx, work), reserved).await;
        reserved.map(Some).map_err(|_| {
            let what = format!(
                "other long computations use the memory of this member that tenant {} may use, and this request needs about \
                 {mebibytes} MiB",
                ctx.tenant
            );
            EtcdError::TooManyRequests { what }.into()
        })
    }

    fn limited_tenant(&self, ctx: &RequestContext) -> Option<TenantId> {
        if matches!(ctx.requester, Requester::Cluster) {
            return None;
        }
        self.store.tenant_named(ctx.tenant.as_str()).map(|tenant| tenant.id())
    }

    fn end_of_waiting(&self, ctx: &RequestContext, work: LongWork) -> Instant {
        let latest = ctx.callers_deadline.map(|end| self.long_turns.latest_start(work, end));
        latest.map_or(ctx.deadline, |latest| latest.min(ctx.deadline))
    }

    /// Runs a long computation for a request, without slowing down others.
    pub async fn at_low_priority<T: Send>(
        &self,
        ctx: &RequestContext,
        kind: LongWork,
        work: impl FnOnce() -> T + Send,
    ) -> Result<T, RequestError> {
        let _turn = self.long_turn(ctx, kind).await?;
        Ok(threads::at_low_priority(work))
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn dry_runs_delay_neither_writes_nor_evaluations_of_flags() {
        let (turns, tenant) = (LongTurns::under(4 << 30), TenantId(1));
        let begin = |work| turns.begin(work, tenant).now_or_never().flatten();
        let dry_runs: Vec<_> = (0..PER_TENANT_MAX).map_while(|_| begin(LongWork::Reads)).collect();
        assert_eq!(dry_runs.len(), PER_TENANT_MAX);
        assert!(begin(LongWork::Reads).is_none());
        assert!(begin(LongWork::Plans).is_some() && begin(LongWork::Flags).is_some());
    }

    #[test]
    fn a_member_with_little_memory_has_fewer_turns() {
        for (cap, turns) in [(0, 2), (1 << 30, 8), (4 << 30, 32), (u64::MAX, 32)] {
            assert_eq!(LongTurns::under(cap).per_tenant, turns);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_request_stops_waiting_while_it_can_still_be_answered() {
        let turns = LongTurns::under(4 << 30);
        let waits_ms = |work, left_ms| {
            let now = Instant::now();
            (turns.latest_start(work, now + Duration::from_millis(left_ms)) - now).as_millis()
        };
        assert_eq!(waits_ms(LongWork::Reads, 1_000), 900);
        let turn = turns.begin(LongWork::Reads, TenantId(1)).await;
        tokio::time::advance(Duration::from_millis(2_400)).await;
        drop(turn);
        for (left_ms, expected_ms) in [(1_000, 700), (400, 200), (10_000, 9_000), (0, 0)] {
            assert_eq!(waits_ms(LongWork::Reads, left_ms), expected_ms);
        }
        assert_eq!(waits_ms(LongWork::Plans, 1_000), 900);
    }
}
