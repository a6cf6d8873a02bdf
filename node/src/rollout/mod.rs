//! Advances rollouts while this member is the leader.
//!
//! ```text
//!   active rollouts --one task each-->  observation: reports, counts, analyses  -->  next state  -->  write unless outdated
//! ```
//!
//! [`meridian_domain::rollout`] decides about each step. What this member knows from its observations is lost with
//! the leadership ([`meridian_server::leader`]).

mod analysis;
mod conductor;
mod metrics;
mod routes;
pub mod service;

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use meridian_delivery::Programs;
use meridian_domain::config::name::ChangeId;
use meridian_domain::name::TenantName;
use meridian_domain::rollout::Status;
use meridian_domain::rollout::request::ActiveRollouts;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::v1::rollout_service_server::RolloutServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use meridian_server::leader::{self, IdleTenants, LeaderWork};
use tokio::time::Instant;
use tokio_util::task::JoinMap;

use self::conductor::Conductor;
use crate::Feature;

/// Interval of the checks of all tenants for new rollouts.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, RolloutServiceServer::new(service::Rollouts::new(member.pipeline())));

    metrics::report(0, 0);
    let begin = |pipeline: &Arc<Pipeline>| Conductors {
        pipeline: Arc::clone(pipeline),
        since: Instant::now(),
        running: JoinMap::new(),
        idle: IdleTenants::default(),
    };
    member.spawn(leader::work(member.pipeline(), begin));
}

/// The tasks of a leader, by tenant and change.
struct Conductors {
    pipeline: Arc<Pipeline>,
    since: Instant,
    running: JoinMap<(TenantName, ChangeId), ()>,
    /// The tenants without rollouts.
    idle: IdleTenants,
}

impl Drop for Conductors {
    fn drop(&mut self) {
        metrics::report(0, 0);
    }
}

impl LeaderWork for Conductors {
    async fn round(&mut self) -> Duration {
        leader::finished(&mut self.running);
        let (mut active, mut waiting) = (0, 0);
        for tenant in self.pipeline.store.tenants() {
            for stored in self.idle.due(&self.pipeline, &tenant, &ActiveRollouts).await {
                active += 1;
                waiting += i64::from(matches!(stored.rollout.status, Status::Paused(_)));
                self.start((tenant.record().name.clone(), stored.change));
            }
        }
        metrics::report(active, waiting);
        CHECK_INTERVAL
    }
}

impl Conductors {
    fn start(&mut self, key: (TenantName, ChangeId)) {
        if self.running.contains_key(&key) {
            return;
        }
        let (tenant, change) = key.clone();
        let conductor = Conductor::new(Arc::clone(&self.pipeline), tenant, change, self.since);
        self.running.spawn(key, conductor.run().boxed());
    }
}
