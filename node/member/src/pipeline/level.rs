//! Requests to a new cluster that does not know yet which record formats its members support.
//!
//! Members serve clients before the leader has raised the level (`meridian_tasks::level`). Requests that need it wait for
//! a moment, because an error would ask the operator to upgrade members that are up to date.

use std::time::Duration;

use meridian_store::command::MemberRecord;
use meridian_store::level;
use meridian_store::view::ClusterView as _;
use tokio::time::Instant;

use super::Pipeline;
use crate::request::RequestContext;

/// How long a request waits at most: the other members may still be starting.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// Interval of the checks whether the level was raised.
const POLL: Duration = Duration::from_millis(10);

impl Pipeline {
    /// Waits until the cluster has reached a level, and returns whether it has. Only waits in a new cluster, and not if a
    /// member has published that it does not support it.
    pub async fn wait_for_level(&self, ctx: &RequestContext, needed: u32) -> bool {
        let end = ctx.deadline.min(Instant::now() + WAIT_MAX);
        let is_older = |member: &MemberRecord| level::of(&member.version) < needed;
        loop {
            let cluster = self.store.cluster();
            if cluster.level() >= needed {
                return true;
            }
            let is_new = cluster.level() == level::FIRST;
            if !is_new || Instant::now() >= end || cluster.members().iter().any(is_older) {
                return false;
            }
            tokio::time::sleep(POLL).await;
        }
    }
}
