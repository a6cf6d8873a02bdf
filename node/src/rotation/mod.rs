//! Rotates credentials while this member is the leader.
//!
//! ```text
//!   rotation   next_step --> call to the target | write --> next_step ..             one task for each that is due
//!   account    removed at its target --> row deleted                                  the same
//!   secret     deleted, and not restored in time --> its values are removed           once an hour
//! ```
//!
//! [`meridian_domain::rotation`] decides about each step and [`meridian_rotator`] makes the calls. What this member knows
//! from its calls is lost with the leadership ([`meridian_server::leader`]). While automation is halted, no rotation begins; one whose target
//! may accept the new credential already is finished.

pub mod policy;
pub mod replacement;
mod service;

mod account;
mod current;
mod deleted;
mod instances;
mod logins;
mod metrics;
mod restored;
mod routes;
mod run;
mod wire;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use meridian_delivery::Programs;
use meridian_domain::key::{KeyRange, Space};
use meridian_domain::name::TenantName;
use meridian_domain::rotation::{Due, DueRotations, StoredRotation, rows};
use meridian_domain::secret::SecretName;
use meridian_member::authn::unix_ms;
use meridian_member::pipeline::Pipeline;
use meridian_member::status::RequestError;
use meridian_proto::api::v1::rotation_service_server::RotationServiceServer;
use meridian_server::add_service;
use meridian_server::feature::Setup;
use meridian_server::leader::{self, LeaderWork};
use tokio_util::task::JoinMap;

use self::restored::TargetCheck;
use self::run::Run;
use crate::Feature;

/// Interval of the checks of all tenants.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of rotations of the cluster that run at the same time.
const RUNNING_MAX: usize = 64;
/// The maximum number of rotations of one tenant that run at the same time: its slow targets must not delay the other tenants.
const RUNNING_PER_TENANT_MAX: usize = 8;

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, RotationServiceServer::new(service::Rotations::new(member.pipeline())));
    member.spawn(rotate(member.pipeline()));
}

/// What a task does.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Work {
    Rotate(SecretName),
    /// Removes a short-lived account.
    Remove {
        account: Box<str>,
        target: Box<str>,
    },
}

/// The tasks of a leader.
struct Rotations {
    pipeline: Arc<Pipeline>,
    running: JoinMap<(TenantName, Work), ()>,
    /// The first tenant for which there was no place in the last round. It is first in the next one, so that tenants with many
    /// failing rotations do not keep the others waiting.
    next: Option<TenantName>,
    rounds: u32,
    started_ms: u64,
}

/// Runs until the task is aborted.
pub async fn rotate(pipeline: Arc<Pipeline>) {
    metrics::report(&Due::default());
    let started_ms = unix_ms();
    let begin = |pipeline: &Arc<Pipeline>| Rotations {
        pipeline: Arc::clone(pipeline),
        running: JoinMap::new(),
        next: None,
        // Tenants have their turns at different numbers. None is left out if each leader has a short time.
        rounds: rand::random(),
        started_ms,
    };
    let check = |pipeline: &Arc<Pipeline>| TargetCheck::new(pipeline, started_ms);
    tokio::join!(leader::work(Arc::clone(&pipeline), begin), leader::work(pipeline, check));
}

impl Drop for Rotations {
    fn drop(&mut self) {
        metrics::report(&Due::default());
    }
}

impl LeaderWork for Rotations {
    async fn round(&mut self) -> Duration {
        leader::finished(&mut self.running);
        let mut total = Due::default();
        let mut tenants = self.pipeline.store.tenants();
        if let Some(next) = self.next.take() {
            let first = tenants.iter().position(|it| it.record().name == next);
            tenants.rotate_left(first.unwrap_or_default());
        }
        self.rounds = self.rounds.wrapping_add(1);
        for tenant in tenants {
            let is_halted = self.pipeline.is_halted(&tenant);
            // Not all tenants at the same time.
            if !is_halted && self.rounds.wrapping_add(tenant.id().0) % deleted::CHECKS == 0 {
                deleted::purge(&self.pipeline, &tenant.record().name).await;
            }
            // Much cheaper than the read, and true for most tenants.
            if Space::ROTATION.count(&tenant.view(), KeyRange::all()) == Ok(0) {
                continue;
            }
            let tenant = tenant.record().name.clone();
            let mut due = leader::due(&self.pipeline, &tenant, &DueRotations).await;
            if is_halted {
                due.rotations.retain(|stored| stored.rotation.is_changing());
            }
            total.overdue += due.overdue;
            total.held += due.held;
            total.need_operator += due.need_operator;
            self.start(&tenant, due);
        }
        metrics::report(&total);
        CHECK_INTERVAL
    }
}

impl Rotations {
    /// Starts what is due, as far as the limits allow. The rest is due in the next round, too.
    fn start(&mut self, tenant: &TenantName, due: Due) {
        let mut of_tenant = self.running.keys().filter(|(name, _)| name == tenant).count();
        let rotations = due.rotations.into_iter();
        let rotations =
            rotations.map(|stored| (stored.rotation.next_ms, Work::Rotate(stored.secret)));
        let removals = due.accounts.into_iter().map(|account| {
            let (account, target, due_ms) = (account.name, account.target, account.remove_ms);
            (due_ms, Work::Remove { account, target })
        });
        // What has waited longest is first.
        let waiting: BTreeSet<(u64, Work)> = rotations.chain(removals).collect();
        for (_, work) in waiting {
            if of_tenant >= RUNNING_PER_TENANT_MAX {
                return;
            }
            if self.running.len() >= RUNNING_MAX {
                self.next.get_or_insert_with(|| tenant.clone());
                return;
            }
            let key = (tenant.clone(), work.clone());
            if self.running.contains_key(&key) {
                continue;
            }
            of_tenant += 1;
            self.running.spawn(
                key,
                execute(Arc::clone(&self.pipeline), tenant.clone(), work, self.started_ms).boxed(),
            );
        }
    }
}

/// The present rotation of a secret, whatever the permissions of a caller are.
async fn stored(
    pipeline: &Pipeline,
    tenant: &TenantName,
    secret: &SecretName,
) -> Result<Option<StoredRotation>, RequestError> {
    let ctx = pipeline.system_context(tenant.clone());
    pipeline.barrier(&ctx).await?;
    Ok(rows::read(&pipeline.known_tenant(&ctx)?.view(), secret)?)
}

async fn execute(pipeline: Arc<Pipeline>, tenant: TenantName, work: Work, started_ms: u64) {
    match work {
        Work::Rotate(secret) => Run::new(pipeline, tenant, secret, started_ms).execute().await,
        Work::Remove { account, target } => {
            account::remove(&pipeline, &tenant, &account, &target).await;
        }
    }
}
