//! What one long computation may use: memory, and the time until its caller leaves.
//!
//! ```text
//!   compute --spend(bytes)--> free memory?  --yes--> continue
//!                                  | no
//!                    stop, release everything, wait for twice as much, compute again
//! ```
//!
//! The need of a computation is not known before it runs. It never waits while it holds memory, so computations cannot block each other
//! forever. Plans and answers are pure, so they can be repeated.

use std::sync::{Arc, OnceLock};

use meridian_http::Caller;
use meridian_store::kv::{Range, RangeReply};
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::view::{Overlay, RowCache, View};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::turns::{Turn, Turns};

meridian_store::rejections! {
    /// Why a long computation has no result.
    pub enum ComputationRejection {
        /// Callers never get this one.
        #[error("meridian: the computation was stopped")]
        Stopped => Precondition "CANCELED";
        #[error("meridian: the request needs more than the {mebibytes} MiB of memory that this member gives to one tenant")]
        TooLarge { mebibytes: u32 } => Precondition "MEMORY_LIMIT",
            "split the change, or read less at once. A tenant gets a quarter of the memory of a member, so an operator of the \
             cluster can also raise that";
    }
}

/// The memory of all long computations of a member.
#[derive(Debug)]
pub(super) struct Memory {
    /// One turn for each MiB.
    mebibytes: Turns,
    per_tenant: u32,
}

impl Memory {
    /// A third of the memory of the process, and a quarter for one tenant. The rest is for the keys, connections, and what
    /// computations do not announce.
    pub(super) fn under(cap_bytes: u64) -> Self {
        let cap = u32::try_from(cap_bytes >> 20).unwrap_or(u32::MAX);
        let per_tenant = cap / 4;
        Self { mebibytes: Turns::new(per_tenant as usize, cap as usize / 3), per_tenant }
    }
}

/// Why a computation was stopped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Stop {
    CallerLeft,
    Deadline,
    /// Others use the memory. The next attempt should begin with this many MiB.
    Shortage(u32),
    TooLarge(ComputationRejection),
}

/// The allowance of one attempt.
pub(super) struct Allowance {
    memory: Arc<Memory>,
    tenant: TenantId,
    caller: Caller,
    deadline: Option<Instant>,
    spent: Mutex<Spent>,
    stop: OnceLock<Stop>,
}

#[derive(Default)]
struct Spent {
    bytes: usize,
    /// The number of MiB in `held`.
    mebibytes: u32,
    held: Vec<Turn>,
}

impl Allowance {
    /// Waits until `mebibytes` are free. Zero never waits.
    pub(super) async fn reserve(
        memory: &Arc<Memory>,
        tenant: TenantId,
        caller: Caller,
        deadline: Option<Instant>,
        mebibytes: u32,
    ) -> Self {
        // The result of an earlier computation of the request must not make it wait for itself.
        caller.keep(());
        let mut spent = Spent { mebibytes, ..Spent::default() };
        if mebibytes > 0 {
            spent.held.extend(memory.mebibytes.begin_many(tenant, mebibytes).await);
        }
        let (memory, spent) = (Arc::clone(memory), Mutex::new(spent));
        Self { memory, tenant, caller, deadline, spent, stop: OnceLock::new() }
    }

    /// A view through which a computation uses this allowance.
    pub(super) fn on<'v>(&'v self, view: &'v dyn View) -> MeteredView<'v> {
        MeteredView { view, allowance: self }
    }

    /// Ends the attempt. After an error its result must be discarded: the computation may have mistaken the stop for a missing row.
    /// Otherwise the memory stays reserved until the response is built.
    pub(super) fn finish(self) -> Result<(), Stop> {
        if let Some(stop) = self.stop.into_inner() {
            return Err(stop);
        }
        self.caller.keep(self.spent.into_inner().held);
        Ok(())
    }

    fn spend(&self, bytes: usize) -> Result<(), Rejection> {
        if self.stop.get().is_none() {
            let Err(stop) = self.try_spend(bytes) else { return Ok(()) };
            let _ = self.stop.set(stop);
        }
        Err(ComputationRejection::Stopped.into())
    }

    fn try_spend(&self, bytes: usize) -> Result<(), Stop> {
        if self.caller.has_left() {
            return Err(Stop::CallerLeft);
        }
        if self.deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            return Err(Stop::Deadline);
        }
        let mut spent = self.spent.lock();
        spent.bytes = spent.bytes.saturating_add(bytes);
        // Rounded down, so that small computations never wait for large ones. The number of turns limits them.
        let needed = u32::try_from(spent.bytes >> 20).unwrap_or(u32::MAX);
        if needed <= spent.mebibytes {
            return Ok(());
        }
        let limit = self.memory.per_tenant;
        if needed > limit {
            return Err(Stop::TooLarge(ComputationRejection::TooLarge { mebibytes: limit }));
        }
        let more = self.memory.mebibytes.try_many(self.tenant, needed - spent.mebibytes);
        spent.held.push(more.ok_or(Stop::Shortage(needed.saturating_mul(2).min(limit)))?);
        spent.mebibytes = needed;
        Ok(())
    }
}

/// A view whose reads fail after the computation was stopped.
pub(super) struct MeteredView<'v> {
    view: &'v dyn View,
    allowance: &'v Allowance,
}

impl Overlay for MeteredView<'_> {
    fn base(&self) -> &dyn View {
        self.view
    }

    fn charge(&self, bytes: usize) -> Result<(), Rejection> {
        self.allowance.spend(bytes)
    }

    fn read(&self, range: &Range) -> Result<RangeReply, Rejection> {
        self.spend(0)?;
        self.view.range(range)
    }

    fn cache(&self) -> Option<&dyn RowCache> {
        self.view.row_cache()
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;

    const MIB: usize = 1 << 20;

    fn reserve(memory: &Arc<Memory>, tenant: u32, mebibytes: u32) -> Option<Allowance> {
        Allowance::reserve(memory, TenantId(tenant), Caller::default(), None, mebibytes)
            .now_or_never()
    }

    #[test]
    fn a_tenant_that_uses_all_its_memory_leaves_some_for_the_others() {
        let memory = Arc::new(Memory::under(120 << 20));
        let [first, second, small, other] = [1, 1, 1, 2].map(|id| reserve(&memory, id, 0).unwrap());
        assert!(first.spend(20 * MIB).is_ok() && second.spend(10 * MIB).is_ok());
        assert!(small.spend(MIB - 1).is_ok() && other.spend(10 * MIB).is_ok());
        assert!(second.spend(MIB).is_err());
        assert!(second.spend(0).is_err(), "it stays stopped");
        assert_eq!(second.finish(), Err(Stop::Shortage(22)));
        assert!(reserve(&memory, 1, 22).is_none());
        assert_eq!(first.finish(), Ok(()));
        assert!(reserve(&memory, 1, 22).unwrap().spend(30 * MIB).is_ok());
    }

    #[test]
    fn a_computation_that_can_never_fit_is_not_repeated() {
        let memory = Arc::new(Memory::under(120 << 20));
        for bytes in [31 * MIB, usize::MAX] {
            let allowance = reserve(&memory, 1, 0).unwrap();
            assert!(allowance.spend(bytes).is_err());
            let too_large = ComputationRejection::TooLarge { mebibytes: 30 };
            assert_eq!(allowance.finish(), Err(Stop::TooLarge(too_large)));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_computation_ends_at_the_deadline_of_its_caller() {
        let memory = Arc::new(Memory::under(120 << 20));
        let allowance = Allowance::reserve(
            &memory,
            TenantId(1),
            Caller::default(),
            Some(Instant::now() + Duration::from_secs(1)),
            0,
        )
        .await;
        assert!(allowance.spend(0).is_ok());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(allowance.spend(0).is_err());
        assert_eq!(allowance.finish(), Err(Stop::Deadline));
    }
}
