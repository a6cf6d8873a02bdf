//! Finds space for a write, below the quota of its tenant and that of the store.
//!
//! ```text
//!   fits --> reserved
//!     | no
//!     +-- old versions are in the way, and may be dropped --> compact, and wait for their removal
//!     +-- other writes are in flight ----------------------> wait for them
//!     '-- the lasting bytes leave no room ------------------> refused
//! ```
//!
//! The leader normally drops versions [in advance](Pipeline::bound_history). But no timer is fast
//! enough for every rate, so the member that receives a write does the same when it must. Both
//! compact to a size, and not by an amount, so they drop no more together than one of them alone.

use std::cmp::Reverse;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use meridian_raft::unavailable::{Delay, Unavailable};
use meridian_runtime::task;
use meridian_storage::mvcc::reclaimable::revision_keeping;
use meridian_storage::store::Tenant;
use meridian_store::intent::Intent;
use meridian_store::rejection::Rejection;
use meridian_store::revision::Revision;
use prometheus::{IntCounter, register_int_counter};
use tokio::time::{Instant, timeout_at};

use super::{Pipeline, RECLAIM_POLL};
use crate::admission::quota::{self, Quota, QuotaReservation};
use crate::authn::Requester;
use crate::jobs::Job;
use crate::metrics::metric;
use crate::old_versions::Sizes;
use crate::old_versions::budget::Budget;
use crate::request::RequestContext;
use crate::status::RequestError;

const JOB: Job = Job::new(
    "compaction",
    "old versions are not compacted",
    "check `meridian status --cluster` for alarms and members that do not answer",
)
.forgotten_after(Duration::from_secs(30))
.about_tenants();

/// Maximum number of compactions in one step, so that client requests are not delayed.
pub const COMPACTIONS_AT_ONCE: usize = 64;

metric!(COMPACTIONS: IntCounter = register_int_counter!(
    "meridian_node_compactions_total",
    "Automatic compactions this member proposed."
));

/// A tenant, and the bytes of old versions that it keeps.
type Cut = (Arc<Tenant>, u64);

impl Pipeline {
    /// Reserves space below `--quota-backend-bytes`. A write that cannot get it is rejected and
    /// raises the alarm `NOSPACE`, as in etcd, unless only its own tenant has used up its space.
    pub(super) async fn reserve_quota(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        cost: u64,
        has_reserve: bool,
    ) -> Result<Option<QuotaReservation>, RequestError> {
        if cost == 0 {
            return Ok(None);
        }
        if let Some(reservation) = self.try_reserve(ctx, tenant, cost, has_reserve) {
            return Ok(Some(reservation));
        }
        // Boxed, because it would make the state of every write larger.
        Box::pin(self.wait_for_space(ctx, tenant, cost, has_reserve)).await.map(Some)
    }

    /// Reserves space if it is free now.
    pub(super) fn try_reserve(
        &self,
        ctx: &RequestContext,
        tenant: &Tenant,
        cost: u64,
        has_reserve: bool,
    ) -> Option<QuotaReservation> {
        if self.exceeded_space(ctx, tenant, cost, has_reserve).is_some() {
            return None;
        }
        Quota::reserve(&self.quota, self.store.stored_bytes(), cost, self.store_quota())
    }

    async fn wait_for_space(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        cost: u64,
        has_reserve: bool,
    ) -> Result<QuotaReservation, RequestError> {
        loop {
            // Before the attempt, because a compaction that ends during it may be sufficient.
            let is_last = !self.store.is_reclaiming() || Instant::now() >= ctx.deadline;

            self.make_room_in_tenant(ctx, tenant, cost).await?;
            if let Some(exceeded) = self.exceeded_space(ctx, tenant, cost, has_reserve) {
                // Other writes of the tenant may have taken the room that was just made.
                if is_last && self.cut_for_write(tenant, cost).is_none() {
                    self.quota.refusals.record(tenant.id(), tenant.root().revision(), cost);
                    return Err(exceeded.into());
                }
            } else if let Some(reservation) = self.make_room_in_store(ctx, tenant, cost).await? {
                return Ok(reservation);
            } else if is_last {
                return Err(self.refuse_for_space(cost).await);
            }
            tokio::time::sleep(RECLAIM_POLL).await;
        }
    }

    /// Drops versions of a tenant while they keep a write out of its own quota.
    async fn make_room_in_tenant(
        &self,
        ctx: &RequestContext,
        tenant: &Arc<Tenant>,
        cost: u64,
    ) -> Result<(), RequestError> {
        if self.cut_for_write(tenant, cost).is_none() {
            return Ok(());
        }
        let turn = timeout_at(ctx.deadline, self.quota.tenant_turns.begin(tenant.id())).await;
        let _turn = turn.map_err(|_| timed_out(ctx))?;
        while let Some(cut) = self.cut_for_write(tenant, cost) {
            self.drop_or_wait(ctx, vec![cut]).await?;
        }
        Ok(())
    }

    fn cut_for_write(&self, tenant: &Arc<Tenant>, cost: u64) -> Option<Cut> {
        let space = quota::TenantSpace::of(&tenant.root());
        let Sizes { lasting, droppable } = Sizes::of_tenant(&self.settings, tenant);
        let kept = Budget::of_tenant(space.quota, lasting.saturating_add(cost)).kept();
        (space.has_too_many_old_versions(cost) && droppable > kept && !tenant.is_removed())
            .then(|| (Arc::clone(tenant), kept))
    }

    /// Reserves space in the store. `None` if the write would not fit without any droppable
    /// versions either; they stay then.
    async fn make_room_in_store(
        &self,
        ctx: &RequestContext,
        tenant: &Tenant,
        cost: u64,
    ) -> Result<Option<QuotaReservation>, RequestError> {
        let limit = self.store_quota();
        let lasting_with_write = || {
            let lasting = Sizes::of_store(&self.settings, &self.store).lasting;
            Some(lasting.saturating_add(cost)).filter(|bytes| *bytes < limit)
        };
        if lasting_with_write().is_none() {
            return Ok(None);
        }

        // The claim makes later writes wait for their turn, so that small ones cannot starve this one.
        let turn = timeout_at(ctx.deadline, self.quota.store_turns.begin(tenant.id())).await;
        let _turn = turn.map_err(|_| timed_out(ctx))?;
        let claim = Quota::claim(&self.quota, cost);
        while self.quota.reserved().saturating_add(self.store.stored_bytes()) >= limit {
            let Some(lasting) = lasting_with_write() else { return Ok(None) };
            self.drop_or_wait(ctx, self.cuts_of_store(Budget::of_store(limit, lasting))).await?;
        }
        Ok(Some(claim))
    }

    /// One step towards free space. Fails only at the deadline, because the write itself was not
    /// proposed yet and can outlast an election.
    async fn drop_or_wait(&self, ctx: &RequestContext, cuts: Vec<Cut>) -> Result<(), RequestError> {
        if Instant::now() >= ctx.deadline {
            return Err(timed_out(ctx));
        }
        let dropped = timeout_at(ctx.deadline, self.drop_versions(cuts)).await;
        if !dropped.map_err(|_| timed_out(ctx))? {
            tokio::time::sleep(RECLAIM_POLL).await;
        }
        Ok(())
    }

    /// Drops the oldest versions where they exceed their budget, so that writes need not wait.
    pub async fn bound_history(&self) {
        if !self.settings.compaction.by_space {
            return;
        }

        let of_tenants = self.store.tenants().into_iter().filter_map(|tenant| {
            let quota = Some(tenant.record().quota.bytes).filter(|bytes| *bytes > 0)?;
            let Sizes { lasting, droppable } = Sizes::of_tenant(&self.settings, &tenant);
            let budget = Budget::of_tenant(quota, lasting);
            budget.is_exceeded_by(droppable).then(|| (tenant, budget.kept()))
        });
        let of_tenants: Vec<Cut> = of_tenants.collect();
        self.drop_versions(of_tenants).await;

        let Sizes { lasting, droppable } = Sizes::of_store(&self.settings, &self.store);
        let budget = Budget::of_store(self.store_quota(), lasting);
        if budget.is_exceeded_by(droppable) {
            self.drop_versions(self.cuts_of_store(budget)).await;
        }
    }

    /// The cuts that bring all tenants into a budget, the largest first.
    fn cuts_of_store(&self, budget: Budget) -> Vec<Cut> {
        let measure = |tenant: Arc<Tenant>| {
            let droppable = Sizes::of_tenant(&self.settings, &tenant).droppable;
            (tenant, droppable)
        };
        let mut tenants: Vec<_> = self.store.tenants().into_iter().map(measure).collect();
        let kept = budget.kept_by_each(tenants.iter().map(|(_, bytes)| *bytes).collect());

        tenants.retain(|(_, bytes)| *bytes > kept);
        tenants.sort_by_key(|(_, bytes)| Reverse(*bytes));
        tenants.into_iter().map(|(tenant, _)| (tenant, kept)).collect()
    }

    /// Compacts the first tenants of a list. Returns whether one of them was compacted.
    async fn drop_versions(&self, mut cuts: Vec<Cut>) -> bool {
        // The size of a tenant is about to fall while its last compaction is carried out.
        cuts.retain(|(tenant, _)| tenant.reclaimed() >= tenant.root().compacted());
        cuts.truncate(COMPACTIONS_AT_ONCE);
        if cuts.is_empty() {
            return false;
        }

        let search = task::spawn_blocking(move || {
            let targets = cuts.into_iter().filter_map(|(tenant, kept)| {
                let root = tenant.root();
                let revision = revision_keeping(&root, kept);
                (revision > root.compacted()).then_some((tenant, revision))
            });
            targets.collect::<Vec<_>>()
        });
        let targets = search.await.unwrap_or_default();
        let compactions = targets.iter().map(|(tenant, revision)| self.compact(tenant, *revision));
        let compactions: Vec<_> = compactions.collect();
        join_all(compactions).await.contains(&true)
    }

    /// Compacts a tenant in the name of the cluster, and returns whether it is compacted now. The
    /// future is boxed because it can be part of another write.
    pub fn compact(&self, tenant: &Tenant, revision: Revision) -> BoxFuture<'_, bool> {
        let ctx = self.system_context(tenant.record().name.clone());
        Box::pin(async move {
            let written = match self.write(&ctx, Intent::Compact { revision }).await {
                Ok(_) => {
                    COMPACTIONS.inc();
                    tracing::debug!(tenant = %ctx.tenant, revision, "compacted");
                    Ok(())
                }
                // A client or another member was faster.
                Err(RequestError::Rejection(Rejection::Compacted { .. })) => Ok(()),
                Err(error) => Err(error),
            };
            self.record_job(&JOB, ctx.tenant.as_str(), &written);
            written.is_ok()
        })
    }

    /// The rejection of a write for which its tenant would exceed its quota by old versions, or use
    /// space that is reserved for the others.
    fn exceeded_space(
        &self,
        ctx: &RequestContext,
        tenant: &Tenant,
        cost: u64,
        has_reserve: bool,
    ) -> Option<Rejection> {
        if matches!(ctx.requester, Requester::Cluster) {
            return None;
        }
        let (root, store_quota) = (tenant.root(), self.store_quota());
        let mut space = quota::TenantSpace::of(&root);

        let limit = if !has_reserve && space.has_too_many_old_versions(cost) {
            space.quota
        } else if quota::needs_reserve(self.store.stored_bytes(), cost, store_quota) {
            // Droppable versions give way, so they take nothing from other tenants.
            let lasting = Sizes::of_store(&self.settings, &self.store).lasting;
            if !quota::needs_reserve(lasting, cost, store_quota) {
                return None;
            }
            space.stored = Sizes::of_tenant(&self.settings, tenant).lasting;
            let free = store_quota.saturating_sub(lasting);
            quota::exceeded_share(space, self.store.tenants().len(), cost, store_quota, free)?
        } else {
            return None;
        };
        let (tenant, kind) = (root.record().name.clone(), space.exceeded(limit));
        Some(Rejection::QuotaExceeded { tenant, kind, used: space.stored + cost, limit })
    }

    pub(super) fn store_quota(&self) -> u64 {
        self.quota_bytes().unwrap_or(u64::MAX)
    }
}

fn timed_out(ctx: &RequestContext) -> RequestError {
    ctx.unavailable(Unavailable::TimedOut(Delay::Plain))
}
