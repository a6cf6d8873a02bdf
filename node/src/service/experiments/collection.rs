//! Counts the events that this member receives.
//!
//! ```text
//!   events -> permission, flags, experiments -> evaluated -> Collector -> CountEvents, repeated until it is committed
//!                                                                            |
//!                                                  clients with numbered batches wait for it
//! ```
//!
//! An experiment has at most one write per second, from all members together, and fewer if there are few events. In a cluster
//! with more than five members each of them writes every five seconds, because clients do not wait longer.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use meridian_data_plane::service::flags::Placement;
use meridian_data_plane::service::flags::compiled::{CompiledSets, SetName};
use meridian_domain::config::name::{Application, Environment};
use meridian_domain::experiment::collect::{
    Batch, BatchId, Collector, Event, Flush, Measured, Observed, Outcome, Pace,
};
use meridian_domain::experiment::{
    CountEvents, Experiment, ExperimentName, ExperimentRejection, TrackedExperiments,
};
use meridian_domain::flags::FlagSet;
use meridian_domain::intent::Intent;
use meridian_domain::name::TenantId;
use meridian_domain::rejection::Rejection;
use meridian_domain::view::ClusterView as _;
use meridian_flagd::Flags;
use meridian_member::authn::unix_ms;
use meridian_member::jobs::Job;
use meridian_member::pipeline::{Consistency, LongWork, Pipeline};
use meridian_member::request::RequestContext;
use meridian_member::status::RequestError;
use meridian_member::threads::at_low_priority;
use meridian_raft::unavailable::{Delay, Unavailable};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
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
/// How often due writes are looked for.
const TICK: Duration = Duration::from_millis(100);
/// The shortest interval of the writes of an experiment, from all members together.
const INTERVAL_MS: u64 = 1_000;
/// The interval of the writes of one member if there are few events. Clients with numbered batches wait for it.
const QUIET_INTERVAL_MS: u64 = 5_000;
/// Pause before a failed write is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);
/// How long the last writes of a member that stops may take.
const LAST_WRITES: Duration = Duration::from_secs(2);

type Waker = oneshot::Sender<()>;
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
    /// The number of the request, if the sender numbers them. Then the answer waits until the events are committed.
    pub batch: Option<BatchId>,
}

pub struct Collection {
    pipeline: Arc<Pipeline>,
    sets: CompiledSets,
    collector: Mutex<Collector<Waker>>,
}

impl Collection {
    pub fn new(pipeline: Arc<Pipeline>) -> Self {
        Self {
            sets: CompiledSets::uncounted(Arc::clone(&pipeline)),
            collector: Mutex::new(Collector::new(rand::random())),
            pipeline,
        }
    }

    /// Counts events. Returns what happened to each of them.
    pub async fn count(
        &self,
        ctx: &RequestContext,
        report: Report,
    ) -> Result<Vec<Outcome>, RequestError> {
        let read = TrackedExperiments {
            application: report.application.clone(),
            environment: report.environment.clone(),
        };
        let experiments = self.pipeline.read(ctx, &read, Consistency::Serializable);
        let experiments = experiments.await?.content;
        check(&report.events)?;
        if experiments.is_empty() {
            let outcomes = vec![Outcome::Unassigned; report.events.len()];
            metrics::count(&outcomes);
            return Ok(outcomes);
        }
        let flags = self.flags(ctx, &report).await?;
        let steps = check_steps(&report.events, &experiments, flags.set())?;
        let tenant = self.pipeline.tenant(ctx).await?.id();
        let batch = report.batch;
        let work = report.events.len().max((steps / STEPS_PER_EVENT) as usize);
        let observe = || observe(report, &experiments, flags.set(), unix_ms());
        let observed = if work > LIGHT_EVENTS_MAX {
            self.pipeline.at_low_priority(ctx, LongWork::Reads, observe).await?
        } else {
            observe()
        };
        let (outcomes, waiting) = self.add(tenant, &experiments, observed, batch)?;
        for committed in waiting {
            match tokio::time::timeout_at(ctx.deadline, committed).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) => return Err(Unavailable::Stopped.into()),
                Err(_) => return Err(ctx.unavailable(Unavailable::TimedOut(Delay::Plain))),
            }
        }
        metrics::count(&outcomes);
        Ok(outcomes)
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

    /// Adds evaluated events to the collector. Not at a low priority, because others would wait for the lock.
    fn add(
        &self,
        tenant: TenantId,
        experiments: &Running,
        events: Vec<Observed>,
        batch: Option<BatchId>,
    ) -> Result<(Vec<Outcome>, Vec<oneshot::Receiver<()>>), Rejection> {
        let names = experiments.iter();
        let names = names.map(|(name, experiment)| (name.clone(), experiment.started_ms));
        let names: Vec<(ExperimentName, u64)> = names.collect();
        let mut waiting = vec![];
        let wait = || {
            batch?;
            let (waker, committed) = oneshot::channel();
            waiting.push(committed);
            Some(waker)
        };
        let mut collector = self.collector.lock();
        let outcomes = collector.add(tenant, &names, events, batch, unix_ms(), wait)?;
        Ok((outcomes, waiting))
    }

    fn pace(&self) -> Pace {
        let members = self.pipeline.store.cluster().members().len().max(1) as u64;
        Pace {
            shortest_ms: QUIET_INTERVAL_MS.min(members * INTERVAL_MS),
            longest_ms: QUIET_INTERVAL_MS,
        }
    }

    /// Commits the collected events until `stop` is cancelled, and what is left at the end.
    pub async fn run(self: Arc<Self>, stop: CancellationToken) {
        let mut writes = JoinSet::new();
        while stop.run_until_cancelled(tokio::time::sleep(TICK)).await.is_some() {
            self.begin_writes(self.pace(), &mut writes);
            while writes.try_join_next().is_some() {}
        }
        let last = async {
            // Events that arrived during a write need another one.
            self.begin_writes(Pace::default(), &mut writes);
            while writes.join_next().await.is_some() {
                self.begin_writes(Pace::default(), &mut writes);
            }
        };
        if tokio::time::timeout(LAST_WRITES, last).await.is_err() {
            tracing::warn!("the last events of experiments were not counted");
        }
    }

    fn begin_writes(self: &Arc<Self>, pace: Pace, writes: &mut JoinSet<()>) {
        let due = {
            let mut collector = self.collector.lock();
            collector.retain(|tenant| self.pipeline.store.tenant(tenant).is_some());
            collector.take_due(unix_ms(), pace)
        };
        for flush in due {
            writes.spawn(Arc::clone(self).write(flush).boxed());
        }
    }

    /// Writes batches until they are committed, or their experiment does not exist any more.
    async fn write(self: Arc<Self>, flush: Flush<Waker>) {
        let (tenant_id, name) = (flush.tenant, flush.experiment);
        let observations = flush.batches.iter().map(|batch| batch.observations.len());
        let observations = observations.sum();
        let batches: Arc<[Batch]> = flush.batches.into();
        while let Some(tenant) = self.pipeline.store.tenant(tenant_id) {
            let tenant = tenant.record().name.clone();
            let count = CountEvents {
                name: name.clone(),
                started_ms: flush.started_ms,
                batches: Arc::clone(&batches),
            };
            let ctx = self.pipeline.system_context(tenant.clone());
            match self.pipeline.write(&ctx, Intent::feature(count)).await {
                Ok(_) => {
                    self.pipeline.jobs.clear(&JOB, &format!("{tenant}/{name}"));
                    break;
                }
                Err(RequestError::Rejection(rejection)) if is_missing(&rejection) => break,
                Err(error) => {
                    self.pipeline.jobs.fail(&JOB, &format!("{tenant}/{name}"), &error);
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
        let mut collector = self.collector.lock();
        let others = collector.finish(tenant_id, &name, observations);
        drop(collector);
        for waker in flush.waiting.into_iter().chain(others) {
            // A client that no longer waits sends the batch again.
            let _ = waker.send(());
        }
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
    for event in events {
        event.check()?;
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

/// What each event adds to the experiments of its application.
fn observe(report: Report, experiments: &Running, flags: &FlagSet, now_ms: u64) -> Vec<Observed> {
    let measured = experiments.iter();
    let measured = measured.map(|(name, experiment)| Measured::new(name, experiment, flags));
    let measured: Vec<Measured<'_>> = measured.collect();
    let events = report.events.into_iter().map(|event| {
        let mut otherwise = Outcome::Unassigned;
        let mut candidates = vec![];
        for (at, measured) in measured.iter().enumerate() {
            match event.observe(measured, now_ms) {
                Ok(found) => candidates.extend(found.into_iter().map(|candidate| (at, candidate))),
                Err(Outcome::Unassigned) => {}
                Err(outcome) => otherwise = outcome,
            }
        }
        Observed { id: event.id_hash(&report.application), otherwise, candidates }
    });
    events.collect()
}
