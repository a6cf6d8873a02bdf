//! The simulator: runs a complete cluster in one thread, with faults that are determined by a seed.
//!
//! ```text
//!   seed -> plan: members, sizes, link quality, frequency of faults
//!     |
//!     v        52 s of faults                         then a phase without faults:
//!   nemesis -> cluster: members with their disks   -> does every member serve, and do all members agree?
//!                ^ requests            ^
//!             clients, watchers     observer          -> record -> invariants -> report
//!             of two tenants
//! ```
//!
//! The *nemesis* injects the faults. The term is that of Jepsen, which tests real databases in the same way. Before the
//! last phase, it injects single faults at chosen moments, and faults that stay ([`lasting_faults`]).
//!
//! The cluster runs production code: the log with its threads and recovery, history, the state machine, watches,
//! snapshots, openraft with its adapters, forwarding, read barriers, membership changes, the lessor and planning. Only
//! the interfaces below are simulated: disks, clocks, random numbers, the network and thread scheduling
//! ([`meridian_simulated`]).
//!
//! The same seed gives the same run in every process. To verify this, all events are mixed into a hash, the trace.
//!
//! Deliberately absent: gRPC, HTTP, authentication, and the queues in front of the log. [`crate::run`] injects faults
//! into real processes, which include these.

mod plan;

mod cluster;
mod disk;
mod durable_vote;
mod member;
mod parts;
mod request_error;
mod requests;

mod client;
mod configuration;
mod lease_holder;
mod local_reader;
mod new_member_reader;
mod permits;
mod tenant_lifecycle;
mod transaction_client;
mod watcher;

mod copies;
mod damage;
mod faults;
mod nemesis;

mod address_change;
mod convergence;
mod deposed_leader;
mod full_disk;
mod lasting_faults;
mod observer;
mod placement;
mod plain_text;
mod record;
mod report;
mod restore;
mod vote_change;
mod wrong_clock;

pub mod mutants;
pub mod seeds;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use meridian_domain::command::AdminCommand;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantName;
use meridian_domain::tenant::{Quota, Retention};
use meridian_proto::peer;
use meridian_simulated::network::ConnectionKind;
use meridian_simulated::random::SeededRng;
use meridian_simulated::world::OnEvent;
use meridian_simulated::{World, world};
use meridian_storage::watch::Filters;
use prost::Message as _;
use tokio::runtime::Builder;
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::client::Client;
use self::cluster::Cluster;
use self::nemesis::Nemesis;
pub use self::plan::Plan;
use self::record::{Record, Stage, TENANTS, WatchOptions};
pub use self::report::Report;
use crate::invariant::Violations;
use crate::run::Verdict;

/// The watchers: the tenant of each, and the events that it requests.
const WATCHERS: [(usize, WatchOptions); 6] = [
    (0, watch_options("", false, false)),
    (0, watch_options("", false, false)),
    (0, watch_options("", false, false)),
    (1, watch_options("", false, false)),
    (0, watch_options("r/", true, false)),
    (0, watch_options("d/", true, true)),
];

const fn watch_options(prefix: &'static str, previous: bool, only_deletes: bool) -> WatchOptions {
    WatchOptions { prefix, previous, filters: Filters { no_put: only_deletes, no_delete: false } }
}

/// The number of clients that hold leases, in all tenants together.
const LEASE_HOLDERS: usize = 4;
/// The initial cluster token. It determines the member ids.
const CLUSTER_TOKEN: &str = "simulation";
/// The number of clients that edit configuration.
const EDITORS: usize = 2;
/// The time after the end of all faults in which the cluster must serve requests and agree.
const CONVERGENCE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time in which clients must finish their current operations.
const FINISH_TIMEOUT: Duration = Duration::from_secs(10);
/// The time in which watchers must receive the remaining events.
const WATCHER_DRAIN_TIME: Duration = Duration::from_millis(2_500);

/// The panics that were not reported yet, each with the number of its run.
static PANICS: Mutex<Vec<(usize, String)>> = Mutex::new(Vec::new());

/// Runs a seed, optionally with a known bug enabled. `on_event` receives a line for each event.
pub fn run(seed: u64, mutant: Option<&str>, on_event: Option<OnEvent>) -> Report {
    install_panic_hook();
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
    let Ok(runtime) = runtime else {
        return Report::not_started(seed, "the async runtime could not be created".into());
    };
    let report = runtime.block_on(async {
        let world = World::new(seed, mutant.map(str::to_owned), on_event);
        world.enter();
        simulate(seed).await
    });
    drop(runtime);
    World::leave();
    report
}

/// Executes all phases of a run.
async fn simulate(seed: u64) -> Report {
    let plan = Plan::of(seed);
    let world = world::current();
    let mut rng = SeededRng::new(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) ^ 1);
    world.record(30, &[seed], || format!("{plan:#?}"));
    world.network.set_default_quality(plan.link_quality);
    world.network.set_regions(plan.regions);
    world.network.set_classifier(Box::new(classify));
    let record = Arc::new(Record::default());
    let mut cluster =
        Cluster::new(&plan, Arc::clone(&record), SeededRng::new(rng.any()), CLUSTER_TOKEN);
    for number in cluster.current_members() {
        cluster.start(number);
    }
    let mut nemesis = Nemesis::new(cluster, plan.clone(), SeededRng::new(rng.any()));
    let setup = tokio::spawn(set_up_tenants(Arc::clone(&record), plan.audited));
    nemesis.wait(Duration::from_secs(3)).await;
    let (clients, watchers) = start_clients(&plan, &record, &mut rng);
    let observer = tokio::spawn(observer::run(Arc::clone(&record)));
    nemesis.inject_faults(plan.fault_phase).await;
    nemesis.heal();
    let converged = inject_chosen_faults(&mut nemesis, &record, &plan).await;
    let fault_free_phase = convergence::FaultFreePhase::now(&record);
    if converged.is_ok() {
        convergence::wait_for_operations(&mut nemesis, &record, plan.operations).await;
    }
    // Clients finish their current operations. The invariants include these, too.
    record.enter_stage(Stage::Finishing);
    finish(&mut nemesis, clients, FINISH_TIMEOUT).await;
    setup.abort();
    if converged.is_ok() {
        convergence::check_leases_expire(&mut nemesis, &record).await;
        fault_free_phase.check_leader_stability(&record);
    }
    record.enter_stage(Stage::Draining);
    nemesis.wait(WATCHER_DRAIN_TIME).await;
    record.enter_stage(Stage::Ended);
    finish(&mut nemesis, watchers, FINISH_TIMEOUT).await;
    let _ = observer.await;
    if let Err(reason) = converged {
        record.violation(reason);
    }
    for panic in take_panics() {
        record.violation(panic);
    }
    let mut report = report::check_run(seed, &record, &nemesis);
    if plan.restores_backup && report.verdict == Verdict::Passed {
        let rng = SeededRng::new(rng.any());
        let mut violations =
            restore::restore(&mut nemesis, &record, &plan, rng, CONVERGENCE_TIMEOUT).await;
        violations.extend(take_panics());
        report.add_phase("restored cluster", violations, &record);
    }
    for number in nemesis.cluster.current_members() {
        nemesis.cluster.kill(number, false);
    }
    report
}

/// The phases between the random faults and the one without any. Each ends when the cluster has recovered.
async fn inject_chosen_faults(
    nemesis: &mut Nemesis,
    record: &Record,
    plan: &Plan,
) -> Result<(), String> {
    convergence::converge(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    if plan.moves_leader {
        address_change::move_leader(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    }
    if !plan.has_placement {
        vote_change::lose_leader(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    }

    full_disk::fill_leader(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    lasting_faults::write_through_faults(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    deposed_leader::read_after_replacement(nemesis, record, CONVERGENCE_TIMEOUT).await?;
    wrong_clock::change_leader_clock(nemesis, record, CONVERGENCE_TIMEOUT).await?;

    if plan.has_placement {
        wrong_clock::synchronise(record);
        placement::wait_until_met(nemesis, record, plan).await?;
    }
    Ok(())
}

/// Starts all clients and watchers. Clients end by themselves; watchers run until the end of the run.
fn start_clients(
    plan: &Plan,
    record: &Arc<Record>,
    rng: &mut SeededRng,
) -> (JoinSet<()>, JoinSet<()>) {
    let (mut clients, mut watchers) = (JoinSet::new(), JoinSet::new());
    let mut rng = || SeededRng::new(rng.any());
    for number in 0..plan.clients {
        // Three of four clients use the first tenant.
        let client =
            Client { number, tenant: usize::from(number % 4 == 3), think_time: plan.think_time };
        clients.spawn(client::run(Arc::clone(record), client, rng()));
    }
    for number in 0..plan.transaction_clients {
        let client = Client { number, tenant: 0, think_time: plan.think_time };
        clients.spawn(transaction_client::run(Arc::clone(record), client, rng()));
    }
    for number in 0..LEASE_HOLDERS {
        let client = Client { number, tenant: number % TENANTS.len(), think_time: plan.think_time };
        clients.spawn(lease_holder::run(Arc::clone(record), client, rng()));
    }
    for number in 0..EDITORS {
        clients.spawn(configuration::edit(Arc::clone(record), number, rng()));
    }
    clients.spawn(tenant_lifecycle::run(Arc::clone(record), rng()));
    clients.spawn(local_reader::run(Arc::clone(record)));
    if plan.has_placement {
        clients.spawn(placement::watch(Arc::clone(record), plan.clone()));
    }
    for (number, (tenant, options)) in WATCHERS.into_iter().enumerate() {
        let watcher = watcher::run(Arc::clone(record), number, tenant, options, rng());
        watchers.spawn(watcher);
    }
    (clients, watchers)
}

/// Waits until all tasks have ended, but not longer than `timeout`. Events of the cluster are handled in the meantime.
async fn finish(nemesis: &mut Nemesis, mut tasks: JoinSet<()>, timeout: Duration) {
    let deadline = Instant::now() + timeout;
    while !tasks.is_empty() && Instant::now() < deadline {
        while tasks.try_join_next().is_some() {}
        nemesis.wait(Duration::from_millis(100)).await;
    }
}

/// Creates the second tenant and, if `audited` is true, enables the audit trail of the first. Retries until both have
/// succeeded.
async fn set_up_tenants(record: Arc<Record>, audited: bool) {
    let [first, second] = TENANTS;
    let mut intents = vec![];
    if audited {
        intents.push(Intent::Admin(AdminCommand::AuditSwitch { on: true }));
    }
    if let Ok(name) = TenantName::new(second) {
        intents.push(Intent::Admin(AdminCommand::TenantCreate {
            name,
            quota: Quota::default(),
            retention: Retention::default(),
        }));
    }
    while let Some(intent) = intents.last().cloned() {
        tokio::time::sleep(Duration::from_millis(100)).await;
        for serving in record.serving_members() {
            let exists = serving.store.tenant_named(second).is_some();
            let write = requests::write(serving.clone(), first, intent.clone(), None);
            let written = serving.host.spawn(write).await;
            let is_created =
                exists && matches!(intent, Intent::Admin(AdminCommand::TenantCreate { .. }));
            if is_created || matches!(written, Ok(Ok(_))) {
                intents.pop();
                break;
            }
        }
    }
}

/// The purpose of a connection is its lane. openraft's messages are independent, so the network may lose or reorder
/// them. Forwarded writes of clients rely on the order that TCP guarantees, and so do tunnels, which use their lane.
fn classify(first_chunk: &[u8]) -> ConnectionKind {
    let hello = first_chunk.get(8..).and_then(|hello| peer::Hello::decode(hello).ok());
    let lane = hello.unwrap_or_default().lane();
    let is_datagram = matches!(lane, peer::Lane::Heartbeat | peer::Lane::Entries);
    ConnectionKind { purpose: lane.into(), is_datagram }
}

/// Removes and returns the panics of this run that were not reported yet.
fn take_panics() -> Violations {
    let number = world::number();
    let mut panics = PANICS.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let own = panics.extract_if(.., |(run, _)| *run == number);
    own.map(|(_, panic)| format!("panicked: {panic}")).collect()
}

/// Installs a panic hook that records every panic during a run as a violation of that run.
fn install_panic_hook() {
    static ONCE: std::sync::Once = std::sync::Once::new();
    ONCE.call_once(|| {
        let before = std::panic::take_hook();
        std::panic::set_hook(Box::new(move |info| {
            if let Some(number) = world::number_if_any() {
                let text = info.to_string();
                PANICS
                    .lock()
                    .unwrap_or_else(std::sync::PoisonError::into_inner)
                    .push((number, text));
            }
            before(info);
        }));
    });
}
