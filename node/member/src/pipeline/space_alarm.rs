//! The alarm `NOSPACE` of the quota: when it begins, and when it ends.
//!
//! As in etcd, the member that refuses a write for space raises the alarm, which stops the puts of
//! all tenants. Unlike in etcd, that member also ends it: when the refused write would fit, and a
//! twentieth of the quota is free. Only that member knows the write, so each judges its own alarm.
//!
//! A member that bounds its history by space runs unattended. One large write must not stop the
//! small ones there, so it raises no alarm while that twentieth is free.
//!
//! An alarm that somebody has raised by hand has no cause that could end. It stays until it is
//! disarmed, unless its member has been short of space or restarts.

use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use meridian_store::command::{AdminCommand, AlarmKind};
use meridian_store::intent::Intent;
use meridian_store::name::TenantName;
use meridian_store::rejection::Rejection;
use meridian_store::view::ClusterView as _;
use tokio::time::Instant;

use super::{Pipeline, RECLAIM_POLL};
use crate::old_versions::Sizes;
use crate::request::RequestContext;
use crate::status::RequestError;

/// The part of the quota that must be free, so that the alarm does not return with the next write.
const FREE_PART: u64 = 20;
/// How long a write waits for the end of an alarm whose cause is gone.
const WAIT_MAX: Duration = Duration::from_secs(2);

impl Pipeline {
    /// The members that have raised the alarm.
    pub fn space_alarms(&self) -> Vec<u64> {
        let alarms = self.store.cluster().alarms().into_iter();
        alarms.filter(|(_, kind)| *kind == AlarmKind::NoSpace).map(|(member, _)| member).collect()
    }

    /// Whether the store has enough space for the alarm to end. Visits every tenant.
    pub fn has_space_again(&self) -> bool {
        let limit = self.store_quota();
        let needed = self.quota.missed_bytes.load(Ordering::Relaxed).max(limit / FREE_PART);
        Sizes::of_store(&self.settings, &self.store).lasting < limit.saturating_sub(needed)
    }

    /// Records that this member misses space for a write, so that it will end its alarm.
    pub fn miss_space(&self, bytes: u64) {
        self.quota.missed_bytes.store(bytes.max(1), Ordering::Relaxed);
    }

    /// Whether this member has missed space since its start.
    pub fn has_missed_space(&self) -> bool {
        self.quota.missed_bytes.load(Ordering::Relaxed) > 0
    }

    /// The error of a write that does not fit into the store. Raises the alarm.
    pub(super) async fn refuse_for_space(&self, cost: u64) -> RequestError {
        let (limit, stored) = (self.store_quota(), Sizes::of_store(&self.settings, &self.store));

        // A write of a large part of the quota may never fit, and says nothing about the store.
        let part = if self.settings.compaction.by_space { FREE_PART } else { 2 };
        let missed = cost.min(limit / part);
        if stored.lasting.saturating_add(missed) >= limit {
            tracing::warn!(
                stored = stored.lasting,
                cost,
                limit,
                "a write would exceed --quota-backend-bytes: puts are rejected until there is space; \
                 `meridian status` names what fills the store"
            );
            self.miss_space(missed);
            if let Err(error) = self.set_space_alarm(self.ids.member, true).await {
                return error;
            }
        }
        Rejection::NoSpaceAlarm.into()
    }

    /// Raises or ends the alarm of a member. The future is boxed because it is part of another write.
    pub fn set_space_alarm(
        &self,
        member: u64,
        raised: bool,
    ) -> BoxFuture<'_, Result<(), RequestError>> {
        Box::pin(async move {
            let ctx = self.system_context(TenantName::new(TenantName::DEFAULT)?);
            let alarm = AdminCommand::Alarm { member, kind: AlarmKind::NoSpace, raised };
            self.write(&ctx, Intent::Admin(alarm)).await.map(drop)
        })
    }

    /// Waits for the end of an alarm whose cause is gone, and returns whether there is space and no
    /// alarm. So a write directly after a deletion or a restart is not refused.
    pub(super) async fn wait_for_end_of_alarm(&self, ctx: &RequestContext) -> bool {
        let end = ctx.deadline.min(Instant::now() + WAIT_MAX);
        if !self.has_space_again() {
            return false;
        }
        while !self.space_alarms().is_empty() {
            if Instant::now() >= end {
                return false;
            }
            tokio::time::sleep(RECLAIM_POLL).await;
        }
        true
    }
}
