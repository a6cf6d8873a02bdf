//! One run: start the cluster, inject faults, repair, check the invariants.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use rand::SeedableRng;
use rand::rngs::StdRng;

use crate::cluster::{Cluster, ClusterError, Product};
use crate::fault::process;
use crate::history::{History, Log, Time};
use crate::invariant::{
    Violations, acknowledged, equal_state, leases, linearizable, revisions, watches,
};
use crate::pause::{self, Pause};
use crate::scenario::{Outcome, Plan, Scenario, ScenarioContext};
use crate::workload::{self, Shared};

/// The verdict of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// All invariants hold, and enough happened for a meaningful result.
    Passed,
    /// An invariant is violated.
    Failed,
    /// Too little happened for a meaningful result.
    Invalid,
}

/// The report of a run.
#[derive(Clone, Debug)]
pub struct Report {
    pub verdict: Verdict,
    /// The number of operations that got a response.
    pub answered: usize,
    /// The number of operations with an unknown outcome.
    pub unknown: usize,
    /// The number of events that each watcher received.
    pub events: Vec<usize>,
    /// The number of leases.
    pub leases: usize,
    /// The results of the scenario.
    pub outcome: Outcome,
    /// The number of terms that began during the run.
    pub elections: u64,
    pub revision: i64,
    /// The longest time without an acknowledged write.
    pub longest_pause: Pause,
    pub checks: Vec<Check>,
}

/// The result of one invariant.
#[derive(Clone, Debug)]
pub struct Check {
    pub name: &'static str,
    /// What it guarantees, for people.
    pub promise: &'static str,
    pub violations: Violations,
}

/// The number of clients that watch all keys.
const WATCHERS: usize = 3;
/// The number of clients that hold leases.
const LEASE_HOLDERS: usize = 3;
/// A run with fewer responses is invalid.
const ANSWERED_MIN: usize = 100;

/// Runs a plan. `on_event` receives a line with the endpoints, and one for each fault.
pub async fn run(
    plan: &Plan,
    mut on_event: impl FnMut(String) + Send,
) -> Result<Report, ClusterError> {
    let mut cluster = Cluster::start(&plan.scenario.cluster_config(plan)).await?;
    let shared = Shared {
        endpoints: cluster.endpoints.clone(),
        history: Arc::new(History::default()),
        done: Arc::new(AtomicBool::new(false)),
        seed: plan.seed,
        request_ids: plan.product == Product::Meridian,
    };
    let urls: Vec<_> = (0..cluster.len()).map(|i| shared.endpoints.url(i)).collect();
    on_event(format!("MERIDIAN_ENDPOINTS={}", urls.join(",")));

    let term_before = shared.endpoints.highest_term().await;
    let mut clients = tokio::task::JoinSet::new();
    for i in 0..plan.clients {
        clients.spawn(workload::registers::use_registers(shared.clone(), i));
    }
    for i in 0..WATCHERS {
        clients.spawn(workload::watchers::watch(shared.clone(), i));
    }
    for i in 0..LEASE_HOLDERS {
        clients.spawn(workload::leases::hold_leases(shared.clone(), i));
    }

    let load_began = shared.history.now();
    let mut context = ScenarioContext {
        cluster: &mut cluster,
        shared: &shared,
        plan,
        random: StdRng::seed_from_u64(plan.seed),
        started: Instant::now(),
        on_event: &mut on_event,
    };
    let outcome = plan.scenario.run(&mut context).await?;
    process::resume_all(&mut cluster)?;
    for i in 0..cluster.len() {
        cluster.wait_ready(i, 60).await?;
    }
    // A phase without faults, so that clients finish their operations and watchers catch up.
    tokio::time::sleep(Duration::from_secs(3)).await;
    let load = load_began..shared.history.now();
    shared.done.store(true, Ordering::Relaxed);
    while clients.join_next().await.is_some() {}

    let elections = shared.endpoints.highest_term().await.saturating_sub(term_before);
    let mut report = check(&shared, plan.scenario, outcome, elections, load).await?;
    report.add("members", "no member has stopped by itself", cluster.take_unexpected_stops());
    Ok(report)
}

async fn check(
    shared: &Shared,
    scenario: Scenario,
    outcome: Outcome,
    elections: u64,
    load: Range<Time>,
) -> Result<Report, ClusterError> {
    let log = shared.history.take_log();
    let revision = workload::write_last_key(&shared.endpoints, 0).await?;
    let replay = workload::watchers::replay(shared, 0, revision).await?;
    let unequal = equal_state::check(&shared.endpoints, revision).await?;
    let mut wrong_events = vec![];
    for (i, watcher) in log.watchers.iter().enumerate() {
        wrong_events.extend(watches::check(i, watcher, &replay));
    }
    for i in 1..shared.endpoints.len() {
        let other = workload::watchers::replay(shared, i, revision).await?;
        wrong_events.extend(watches::check(100 + i, &other, &replay));
    }

    let mut report = report(&log, scenario, outcome, elections, revision, load);
    let of_scenario = std::mem::take(&mut report.outcome.violations);
    let operations = &log.operations;
    for (name, promise, violations) in [
        ("linearizable", "every read returned the latest write", linearizable::check(operations)),
        (
            "acknowledged",
            "no acknowledged write was lost or applied twice",
            acknowledged::check(operations, &replay),
        ),
        (
            "revisions",
            "revisions agree with values and with real time",
            revisions::check(operations, &replay),
        ),
        ("leases", "no lease expired early", leases::check(&log.leases, &log.watchers)),
        ("equal state", "all members have the same keys and versions", unequal),
        ("watches", "every watcher got every event, once and in order", wrong_events),
        ("scenario", "the further checks of the scenario, if it has any", of_scenario),
    ] {
        report.add(name, promise, violations);
    }
    Ok(report)
}

/// A report without checks.
fn report(
    log: &Log,
    scenario: Scenario,
    mut outcome: Outcome,
    elections: u64,
    revision: i64,
    load: Range<Time>,
) -> Report {
    let answered = log.operations.iter().filter(|o| o.outcome.is_some()).count();
    let events: Vec<usize> =
        log.watchers.iter().map(|watcher| watcher.messages.iter().map(Vec::len).sum()).collect();
    outcome.require(answered >= ANSWERED_MIN, format!("only {answered} operations were answered"));
    outcome.require(outcome.injected > 0, "no fault was injected");
    outcome.require(elections > 0 || !scenario.needs_election(), "there was no election");
    outcome.require(!log.leases.is_empty(), "no lease was granted");
    let is_too_few = |count: &usize| *count < ANSWERED_MIN / 10;
    outcome.require(
        events.len() >= WATCHERS && !events.iter().any(is_too_few),
        "a watcher received too few events",
    );
    Report {
        verdict: if outcome.missing.is_empty() { Verdict::Passed } else { Verdict::Invalid },
        answered,
        unknown: log.operations.len() - answered,
        events,
        leases: log.leases.len(),
        outcome,
        elections,
        revision,
        longest_pause: pause::longest(&log.operations, load),
        checks: vec![],
    }
}

impl Report {
    /// Adds the violations of an invariant.
    fn add(&mut self, name: &'static str, promise: &'static str, violations: Violations) {
        if !violations.is_empty() {
            self.verdict = Verdict::Failed;
        }
        self.checks.push(Check { name, promise, violations });
    }
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { answered, unknown, leases, elections, revision, .. } = self;
        let (faults, watchers) = (self.outcome.injected, self.events.len());
        let events: usize = self.events.iter().sum();
        writeln!(f, "\n{faults} faults, {elections} elections; last revision {revision}")?;
        writeln!(f, "{answered} operations answered, {unknown} with an unknown outcome")?;
        writeln!(f, "{watchers} watchers received {events} events; {leases} leases")?;
        writeln!(f, "longest pause of writes: {}", self.longest_pause)?;
        for figure in &self.outcome.figures {
            writeln!(f, "{figure}")?;
        }

        writeln!(f)?;
        for Check { name, promise, violations } in &self.checks {
            let result = if violations.is_empty() { "holds" } else { "VIOLATED" };
            writeln!(f, "{name:<14} {result:<9} {promise}")?;
            for violation in violations {
                writeln!(f, "    {violation}")?;
            }
        }
        for missing in &self.outcome.missing {
            writeln!(f, "invalid: {missing}")?;
        }
        write!(f, "verdict: {:?}", self.verdict)
    }
}
