//! Stores what tenants use, and compares their costs with budgets.
//!
//! ```text
//!   every member   tick: saves its counts, adds the time of watches, follows the rate limits of budgets
//!   the leader     every 10 minutes, and before a report: asks all members --> rows --> price list --> budgets --> bills of past months
//! ```
//!
//! Everything that the leader knows is in rows ([`meridian_domain::cost`]), so a new leader continues.

mod collect;
mod file;
mod names;
mod routes;
mod service;
mod wire;

use std::collections::BTreeMap;
use std::future::ready;
use std::sync::Arc;
use std::time::{Duration, Instant};

use meridian_delivery::Programs;
use meridian_domain::cost::BudgetState;
use meridian_domain::name::TenantId;
use meridian_member::metering::ASK_TENANT_USAGE;
use meridian_member::pipeline::Pipeline;
use meridian_proto::api::v1::cost_service_server::CostServiceServer;
use meridian_raft::tick::{TICK, next_tick};
use meridian_runtime::task;
use meridian_server::add_service;
use meridian_server::feature::Setup;

pub use self::collect::{ASK_STORE, Collector};
use crate::Feature;

/// How often new counts are saved. A killed process loses at most those since the last time: with a longer interval, bills could miss more
/// than a thousandth of the usage while leaders are killed. It needs a hundredth of the processor time of a busy member.
const SAVE_INTERVAL: Duration = Duration::from_millis(20);
/// How often a member without requests looks for new counts.
const IDLE_INTERVAL: Duration = TICK;
/// Saving needs at most this part of a processor, also with 10,000 tenants.
const SAVE_SHARE: u32 = 50;
/// How often the open watches are counted.
const WATCH_INTERVAL: Duration = Duration::from_secs(1);

pub const FEATURE: Feature = Feature { install, routes: routes::ROUTES };

fn install(member: &mut Setup, _: &Arc<Programs>) {
    add_service!(member, CostServiceServer::new(service::Costs::new(member.pipeline())));
    member.hooks.tenants.push(Arc::new(names::Names { pipeline: member.pipeline() }));

    let metering = Arc::clone(&member.pipeline.metering);
    metering.open(&member.pipeline.settings.data_dir());
    member.spawn(keep(member.pipeline()));
    member.add_member_method(ASK_TENANT_USAGE, move |body, _| ready(metering.answer(body)));

    let collector = Arc::new(Collector::new(member.pipeline()));
    member.spawn(Arc::clone(&collector).run());
    member.add_member_method(ASK_STORE, move |_, _| {
        let collector = Arc::clone(&collector);
        async move { collector.answer().await }
    });
}

/// Saves the usage of this member until the task is aborted.
pub async fn keep(pipeline: Arc<Pipeline>) {
    let metering = Arc::clone(&pipeline.metering);
    let mut watched = Instant::now();
    let mut pause = None;
    loop {
        pause.map_or_else(|| next_tick(IDLE_INTERVAL), tokio::time::sleep).await;
        let elapsed = watched.elapsed();
        if elapsed >= WATCH_INTERVAL {
            watched = Instant::now();
            metering.add_watches(&pipeline.store, elapsed);
            follow_budgets(&pipeline);
        }

        // Blocking in place would move all tasks of this worker to another thread each time.
        let saved = if metering.is_changed() {
            let metering = Arc::clone(&metering);
            task::spawn_blocking(move || metering.save()).await.ok().flatten()
        } else {
            None
        };
        pause =
            saved.map(|used| used.saturating_mul(SAVE_SHARE).clamp(SAVE_INTERVAL, WATCH_INTERVAL));
    }
}

/// Limits the tenants that have used up their budget.
fn follow_budgets(pipeline: &Pipeline) {
    let Some(tenant) = pipeline.store.tenant(TenantId::DEFAULT) else {
        return;
    };
    // An unreadable row changes nothing.
    let Ok(budgets) = BudgetState::read(&tenant.view()) else {
        return;
    };
    let limited = budgets.used.iter().filter(|budget| budget.rate > 0);
    let rates: BTreeMap<TenantId, u64> =
        limited.map(|budget| (TenantId(budget.tenant), budget.rate)).collect();
    pipeline.admission.set_budget_rates(rates);
}
