//! Counts the events that this member receives.
//!
//! ```text
//!   events -> permission, flags, experiments -> evaluated -> Collector -> CountEvents, repeated until it is committed
//!                                                                            |
//!                                                                    clients wait for it
//! ```

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use meridian_delivery::service::flags::Placement;
use meridian_delivery::service::flags::compiled::{CompiledSets, SetName};
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::experiment::collect::{
    BatchId, Collector, DELIVERY_MAX, Delivery, Destination, Entry, Event, Flush, Measured, Outcome,
};
use meridian_domain::experiment::{
    CountEvents, Experiment, ExperimentName, ExperimentRejection, TrackedExperiments,
};
use meridian_domain::flags::FlagSet;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantId;
use meridian_domain::rejection::Rejection;
use meridian_flagd::Flags;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, LongWork, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_raft::tick::{TICK, next_tick};
use meridian_raft::unavailable::{Delay, Unavailable};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::task::JoinSet;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::metrics;

const JOB: Job = Job::new(
    "experiment-events",
    "the events of an experiment are not counted",
    "check the quota of the tenant, and `meridian status --cluster` for alarms",
)
.about_tenants()
.forgotten_after(Duration::from_mins(1));

/// The maximum number of events of a request.
pub const EVENTS_MAX: usize = 10_000;
/// The maximum number of steps of evaluating the flags of all running experiments for the events of a request. So many take seconds.
const EVENT_STEPS_MAX: u64 = 1_000_000_000;
/// Reading and evaluating more events takes milliseconds, so it does not run on a thread that serves connections.
const LIGHT_EVENTS_MAX: usize = 200;
/// Reading an event takes as long as so many steps of an evaluation.
const STEPS_PER_EVENT: u64 = 100;
/// Events are refused once a quota is this full.
const QUOTA_PERCENT_MAX: u64 = 90;
/// A write is offered no further delivery once it has this many entries.
const WRITE_ENTRIES: usize = 10_000;
/// Pause before a failed write is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the last writes of a member that stops may take.
const LAST_WRITES: Duration = Duration::from_secs(2);

type Waker = oneshot::Sender<Vec<Outcome>>;
type Running = Vec<(ExperimentName, Arc<Experiment>)>;

/// Runs work whose duration depends on the number of events.
pub fn work_on<T: Send>(events: usize, work: impl FnOnce() -> T + Send) -> T {
    if events > LIGHT_EVENTS_MAX { at_low_priority(work) } else { work() }
}

/// The events of a request.
pub struct Report {
    pub application: Application,
    pub environment: Environment,
    /// The flags of this region and these labels decide the variant of a user.
    pub placement: Placement,
    pub events: Vec<Event>,
    /// The number of the request, if the sender numbers them.
    pub batch: Option<BatchId>,
}

/// The entries of a part of a request for one experiment.
struct Part {
    destination: Destination,
    id: Option<BatchId>,
    entries: Vec<Entry>,
    /// The position of each entry's event in the request.
    positions: Vec<usize>,
}

pub struct Collection {
    pipeline: Arc<Pipeline>,
    sets: CompiledSets,
    collector: Mutex<Collector<Waker>>,
    /// Signals that a write may be due.
    changed: Notify,
    created: Instant,
}

impl Collection {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            sets: CompiledSets::uncounted(Arc::clone(&pipeline)),
            collector: Mutex::new(Collector::new(rand::random())),
            changed: Notify::new(),
            created: Instant::now(),
            pipeline,
        }
    }

    /// Counts events. Returns the outcome of each one when all are committed. Invalid events fail
    /// the request only if it has no others: SDKs batch the events of many users.
    pub async fn count(
        &self,
        ctx: &RequestContext,
        report: &Report,
    ) -> Result<Vec<Outcome>, RequestError> {
        let mut outcomes = self.enter(ctx, report).await?;
        for (event, outcome) in report.events.iter().zip(&mut outcomes) {
            if event.check().is_err() {
                *outcome = Outcome::Invalid;
            }
        }
        metrics::count(&outcomes);

        if outcomes.iter().all(|outcome| *outcome == Outcome::Invalid) {
            report.events.iter().try_for_each(Event::check)?;
        }
        Ok(outcomes)
    }

    /// Enters the events into the ledgers of their experiments.
    async fn enter(
        &self,
        ctx: &RequestContext,
        report: &Report,
    ) -> Result<Vec<Outcome>, RequestError> {
        let read = TrackedExperiments {
            application: report.application.clone(),
            environment: report.environment.clone(),
        };
        // A member that lags would discard the first events of an experiment.
        let experiments = self.pipeline.read(ctx, &read, Consistency::Linearizable);
        let experiments = experiments.await?.content;
        check(&report.events)?;
        if experiments.is_empty() {
            return Ok(vec![Outcome::Unassigned; report.events.len()]);
        }
        let flags = self.flags(ctx, report).await?;
        let steps = check_steps(&report.events, &experiments, flags.set())?;
        let tenant = self.pipeline.tenant(ctx).await?.id();

        let work = report.events.len().max((steps / STEPS_PER_EVENT) as usize);
        let observe = || observe(report, tenant, &experiments, flags.set(), unix_ms());
        let (mut outcomes, parts) = if work > LIGHT_EVENTS_MAX {
            self.pipeline.at_low_priority(ctx, LongWork::Reads, observe).await?
        } else {
            observe()
        };

        if !parts.is_empty() {
            self.check_space(tenant)?;
        }
        let mut waiting = vec![];
        {
            let mut collector = self.collector.lock();
            collector.check_room(tenant)?;
            for Part { destination, id, entries, positions } in parts {
                let (waker, committed) = oneshot::channel();
                collector.add(destination, id, entries, waker);
                waiting.push((positions, committed));
            }
        }
        self.changed.notify_one();

        for (positions, committed) in waiting {
            match tokio::time::timeout_at(ctx.deadline, committed).await {
                Ok(Ok(found)) => {
                    for (at, outcome) in positions.into_iter().zip(found) {
                        merge(&mut outcomes, at, outcome);
                    }
                }
                Ok(Err(_)) => return Err(Unavailable::Stopped.into()),
                Err(_) => return Err(ctx.unavailable(Unavailable::TimedOut(Delay::Plain))),
            }
        }
        Ok(outcomes)
    }

    /// The cluster's own writes may exceed the quota of a tenant by old versions. Without this check,
    /// the events of one program could fill the store, and stop the writes of all tenants.
    fn check_space(&self, tenant: TenantId) -> Result<(), ExperimentRejection> {
        let store = &self.pipeline.store;
        let Some(tenant) = store.tenant(tenant) else { return Ok(()) };
        let root = tenant.root();
        let limits = root.record().quota;

        for (quota, used, limit) in [
            ("the tenant's quota of bytes", root.stored_bytes(), limits.bytes),
            ("the tenant's quota of keys", root.usage().keys, limits.keys),
            ("the space quota", store.stored_bytes(), self.pipeline.quota_bytes().unwrap_or(0)),
        ] {
            let percent = used.saturating_mul(100).checked_div(limit);
            if percent.is_some_and(|percent| percent >= QUOTA_PERCENT_MAX) {
                return Err(ExperimentRejection::NoSpace { quota });
            }
        }
        Ok(())
    }

    async fn flags(
        &self,
        ctx: &RequestContext,
        report: &Report,
    ) -> Result<Arc<Flags>, RequestError> {
        let name = SetName {
            application: report.application.clone(),
            environment: Some(report.environment.clone()),
            placement: report.placement.clone(),
        };
        // Only the names of variants are counted, so that the program needs no permission for secrets.
        let flags = self.sets.masked(ctx, &name, Consistency::Serializable).await;
        flags.map(|(flags, _)| flags).map_err(|problem| {
            let what = problem.message;
            ExperimentRejection::Flags { what }.into()
        })
    }

    /// Commits the collected events until `stop` is cancelled, and what is left at the end.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut writes = JoinSet::new();
        let next = || tokio::time::timeout_at(next_tick(TICK).deadline(), self.changed.notified());
        while stop.run_until_cancelled(next()).await.is_some() {
            self.begin_writes(&mut writes);
            while writes.try_join_next().is_some() {}
        }
        let last = async {
            // Events that arrived during a write need another one.
            self.begin_writes(&mut writes);
            while writes.join_next().await.is_some() {
                self.begin_writes(&mut writes);
            }
        };
        if tokio::time::timeout(LAST_WRITES, last).await.is_err() {
            tracing::warn!("the last events of experiments were not counted");
        }
    }

    fn begin_writes(self: &Arc<Self>, writes: &mut JoinSet<()>) {
        let due = self.collector.lock().take_due(self.created.elapsed().as_millis() as u64);
        for flush in due {
            writes.spawn(Arc::clone(self).write(flush).boxed());
        }
    }

    /// Commits deliveries in their order, and answers their clients.
    async fn write(self: Arc<Self>, flush: Flush<Waker>) {
        let mut left = VecDeque::from(flush.deliveries);
        while !left.is_empty() {
            let mut entries = 0;
            let offered = left.iter().map(|(delivery, _)| delivery).take_while(|delivery| {
                let has_room = entries < WRITE_ENTRIES;
                entries += delivery.entries.len();
                has_room
            });
            let offered = offered.cloned().collect();

            for outcomes in self.commit(&flush.destination, offered).await {
                if let Some((_, waker)) = left.pop_front() {
                    // A client that no longer waits sends its events again.
                    let _ = waker.send(outcomes);
                }
            }
        }

        self.collector.lock().finish(&flush.destination);
        self.changed.notify_one();
    }

    /// Repeats a write until it is committed, or its experiment does not exist any more. Returns the
    /// outcomes of the first deliveries, at least of one.
    async fn commit(&self, to: &Destination, deliveries: Arc<[Delivery]>) -> Vec<Vec<Outcome>> {
        let name = &to.experiment;
        let count = CountEvents::new(name.clone(), to.started_ms, deliveries);
        while let Some(tenant) = self.pipeline.store.tenant(to.tenant) {
            let tenant = tenant.record().name.clone();
            let ctx = self.pipeline.system_context(tenant.clone());
            match self.pipeline.write(&ctx, Intent::feature(count.clone())).await {
                Ok(_) => {
                    self.pipeline.jobs.clear(&JOB, &format!("{tenant}/{name}"));
                    return count.take_outcomes();
                }
                Err(RequestError::Rejection(rejection)) if is_missing(&rejection) => break,
                Err(error) => {
                    self.pipeline.jobs.fail(&JOB, &format!("{tenant}/{name}"), &error);
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        count.deliveries.iter().map(|lost| vec![Outcome::Finished; lost.entries.len()]).collect()
    }
}

fn is_missing(rejection: &Rejection) -> bool {
    matches!(rejection.feature(), Some(ExperimentRejection::NotFound { .. }))
}

fn check(events: &[Event]) -> Result<(), Rejection> {
    if events.len() > EVENTS_MAX {
        let what = format!("a request can have at most {EVENTS_MAX} events");
        return Err(ExperimentRejection::Invalid { what }.into());
    }
    Ok(())
}

/// Returns the maximum number of steps of evaluating events: each of them is evaluated for each running experiment.
fn check_steps(events: &[Event], experiments: &Running, flags: &FlagSet) -> Result<u64, Rejection> {
    let steps = experiments.iter();
    let steps = steps.map(|(_, running)| u64::from(flags.steps_of(&running.definition.flag))).sum();
    let needed = events.iter().map(|event| event.context.steps(steps));
    let needed = needed.fold(0, u64::saturating_add);
    if needed <= EVENT_STEPS_MAX {
        return Ok(needed);
    }
    let what = format!(
        "evaluating the flags of the running experiments for {} events can take {needed} steps; the limit is {EVENT_STEPS_MAX}. Send \
         fewer events in a request, or shorter attributes",
        events.len()
    );
    Err(ExperimentRejection::Invalid { what }.into())
}

/// An event that concerns several experiments has the first of their outcomes.
fn merge(outcomes: &mut [Outcome], at: usize, outcome: Outcome) {
    if let Some(known) = outcomes.get_mut(at) {
        *known = outcome.min(*known);
    }
}

/// Returns the outcomes that are known without a ledger, and the entries for the ledgers.
fn observe(
    report: &Report,
    tenant: TenantId,
    experiments: &Running,
    flags: &FlagSet,
    now_ms: u64,
) -> (Vec<Outcome>, Vec<Part>) {
    let (mut outcomes, mut parts) = (vec![Outcome::Unassigned; report.events.len()], vec![]);
    for (name, experiment) in experiments {
        let measured = Measured::new(name, experiment, flags);
        let destination =
            Destination { tenant, experiment: name.clone(), started_ms: experiment.started_ms };

        // Divided by position, so that a repeated request has the same parts.
        for (index, events) in report.events.chunks(DELIVERY_MAX).enumerate() {
            let (mut entries, mut positions) = (vec![], vec![]);
            for (event, at) in events.iter().zip(index * DELIVERY_MAX..) {
                match event.observe(&measured, now_ms) {
                    Ok(entry) => {
                        entries.push(entry);
                        positions.push(at);
                    }
                    Err(outcome) => merge(&mut outcomes, at, outcome),
                }
            }
            if !entries.is_empty() {
                let id = report.batch.map(|batch| batch.part(index));
                parts.push(Part { destination: destination.clone(), id, entries, positions });
            }
        }
    }
    (outcomes, parts)
}
