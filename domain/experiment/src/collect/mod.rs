//! Collects the events that one member receives, until their sums are committed.
//!
//! ```text
//!   event -> known? -> pending batches of an experiment --take--> one write --finish--> waiting clients
//!             |                                            at most one at a time
//!    ids, exposures and conversions of units
//! ```
//!
//! A client that sends numbered batches waits until they are committed. It repeats a batch with the same number, also through
//! another member, and [`Sums`](crate::sums::Sums) recognise it. All other events get numbers of this member. They are lost if
//! the member crashes before the next write.
//!
//! Limits: [`PENDING_MAX`] observations for all tenants and a quarter of it for one; [`WAITING_MAX`] waiting clients of a
//! tenant; [`REMEMBERED_MAX`] ids and units. If too many are remembered, the tenant with the most forgets its older half.

mod event;
mod window;

use std::collections::{BTreeMap, HashMap};

use meridian_core::name::TenantId;
use meridian_core::time::{DAY_MS, MINUTE_MS};

pub use self::event::{
    AGE_MAX_MS, AHEAD_MAX_MS, Candidate, Event, EventKind, Measured, Outcome, VALUE_MAX, context,
};
use self::window::Window;
use crate::definition::ExperimentName;
use crate::rejection::ExperimentRejection;

/// The maximum number of observations that wait for a write, of 16 bytes each.
pub const PENDING_MAX: usize = 2_000_000;
const PENDING_PER_TENANT_MAX: usize = PENDING_MAX / 4;
/// The maximum number of clients of a tenant that wait for a write.
pub const WAITING_MAX: usize = 100_000;
/// The maximum number of ids and units that are remembered.
pub const REMEMBERED_MAX: usize = 4_000_000;
/// How long the id of an event is remembered, at least, unless there are too many.
pub const IDS_PERIOD_MS: u64 = 10 * MINUTE_MS;
/// How long a unit is remembered, at least, unless there are too many.
pub const UNITS_PERIOD_MS: u64 = DAY_MS;
/// The maximum number of ids, and of units, in each half of the window of a tenant.
const HALF_MAX: usize = 500_000;
/// This many observations of an experiment are written as early as possible.
const URGENT: usize = 2_000;
/// Experiments without events are forgotten after this time.
const IDLE_MS: u64 = 60 * 1_000;

/// A number that something adds to the sums of an experiment.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Observation {
    /// The number of the variant.
    pub arm: u8,
    /// The group of the unit.
    pub group: u8,
    pub part: Part,
    pub value: f64,
}

/// To which sum an observation belongs, with the number of the metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    /// A unit has seen its variant.
    Unit,
    Total(u8),
    Denominator(u8),
    /// A value from before the experiment.
    Earlier(u8),
    /// A value of a histogram.
    Value(u8),
}

/// Identifies a batch. The numbers of a sender increase, and it sends the next batch only after the last one is committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchId {
    /// Random.
    pub sender: u64,
    pub number: u64,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Batch {
    pub id: BatchId,
    pub observations: Vec<Observation>,
}

/// The batches of an experiment that are committed with one write. `W` wakes a waiting client.
#[derive(Debug)]
pub struct Flush<W> {
    pub tenant: TenantId,
    pub experiment: ExperimentName,
    /// Distinguishes the experiment from earlier ones with its name.
    pub started_ms: u64,
    pub batches: Vec<Batch>,
    pub waiting: Vec<W>,
}

#[derive(Debug)]
struct Pending<W> {
    started_ms: u64,
    batches: Vec<Batch>,
    waiting: Vec<W>,
    /// The time of the last write.
    taken_ms: u64,
    is_writing: bool,
    /// The batches of the present write.
    written: Vec<BatchId>,
}

#[derive(Debug)]
struct Tenant<W> {
    ids: Window,
    units: Window,
    experiments: BTreeMap<ExperimentName, Pending<W>>,
    /// Those that wait for a write or are being written.
    observations: usize,
}

#[derive(Debug)]
pub struct Collector<W> {
    tenants: HashMap<TenantId, Tenant<W>>,
    observations: usize,
    /// The last batch of this member for events without a number.
    own: BatchId,
}

/// How often the sums of an experiment are written. Each write adds a version to the history of the tenant.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    /// The interval if many events arrive.
    pub shortest_ms: u64,
    /// The interval if few events arrive.
    pub longest_ms: u64,
}

/// An event with what it adds to each experiment.
#[derive(Clone, Debug, PartialEq)]
pub struct Observed {
    /// The hash of the id of the event.
    pub id: Option<u64>,
    /// What happens to the event if it adds nothing.
    pub otherwise: Outcome,
    /// The number of the experiment in the list of the request, with what the event adds to it.
    pub candidates: Vec<(usize, Candidate)>,
}

impl<W> Tenant<W> {
    fn new() -> Self {
        Self {
            ids: Window::new(IDS_PERIOD_MS, HALF_MAX),
            units: Window::new(UNITS_PERIOD_MS, HALF_MAX),
            experiments: BTreeMap::new(),
            observations: 0,
        }
    }

    fn remembered(&self) -> usize {
        self.ids.len() + self.units.len()
    }

    fn waiting(&self) -> usize {
        let pending = self.experiments.values();
        pending.map(|pending| pending.waiting.len()).sum()
    }
}

impl<W> Collector<W> {
    /// `sender` is a random number of this process.
    pub fn new(sender: u64) -> Self {
        Self { tenants: HashMap::new(), observations: 0, own: BatchId { sender, number: 0 } }
    }

    /// Adds the events of a request. `experiments` have their names and the times of their starts. `wait` is called for each
    /// experiment that gets a part of the batch.
    pub fn add(
        &mut self,
        tenant: TenantId,
        experiments: &[(ExperimentName, u64)],
        events: Vec<Observed>,
        batch: Option<BatchId>,
        now_ms: u64,
        mut wait: impl FnMut() -> Option<W>,
    ) -> Result<Vec<Outcome>, ExperimentRejection> {
        let held = self.tenants.get(&tenant);
        for (pending, limit) in [
            (self.observations, PENDING_MAX),
            (held.map_or(0, |held| held.observations), PENDING_PER_TENANT_MAX),
            (held.map_or(0, Tenant::waiting), WAITING_MAX),
        ] {
            if pending >= limit {
                return Err(ExperimentRejection::Overloaded { limit });
            }
        }
        self.limit_remembered(now_ms);
        let of_tenant = self.tenants.entry(tenant).or_insert_with(Tenant::new);
        let mut found: Vec<Vec<Observation>> = vec![vec![]; experiments.len()];
        let outcomes = events.into_iter().map(|event| {
            if event.candidates.is_empty() {
                return event.otherwise;
            }
            if event.id.is_some_and(|id| !of_tenant.ids.insert(id, now_ms)) {
                return Outcome::Duplicate;
            }
            let mut outcome = Outcome::Duplicate;
            for (experiment, candidate) in event.candidates {
                let once = candidate.once;
                if once.is_some_and(|hash| !of_tenant.units.insert(hash, now_ms)) {
                    continue;
                }
                if let Some(found) = found.get_mut(experiment) {
                    found.extend(candidate.observations);
                    outcome = Outcome::Counted;
                }
            }
            outcome
        });
        let outcomes = outcomes.collect();
        for ((name, started_ms), observations) in experiments.iter().zip(found) {
            let pending = of_tenant.experiments.get_mut(name);
            // The sender of a repeated batch waits for the first attempt, which is not committed yet.
            if let Some(pending) = pending.filter(|pending| pending.has(batch)) {
                pending.waiting.extend(wait());
                continue;
            }
            if observations.is_empty() {
                continue;
            }
            let pending = of_tenant.experiments.entry(name.clone());
            let pending = pending.or_insert_with(|| Pending::new(*started_ms));
            if pending.started_ms > *started_ms {
                // The experiment was removed meanwhile, and another one has its name.
                continue;
            }
            let dropped = pending.begin(*started_ms);
            of_tenant.observations =
                of_tenant.observations.saturating_sub(dropped) + observations.len();
            self.observations = self.observations.saturating_sub(dropped) + observations.len();
            pending.add(batch, &mut self.own, observations);
            pending.waiting.extend(wait());
        }
        Ok(outcomes)
    }

    /// Makes the tenant that remembers the most forget a half of it, if there is too much.
    fn limit_remembered(&mut self, now_ms: u64) {
        let total: usize = self.tenants.values().map(Tenant::remembered).sum();
        if total < REMEMBERED_MAX {
            return;
        }
        let largest = self.tenants.values_mut().max_by_key(|held| held.remembered());
        if let Some(largest) = largest {
            largest.ids.forget_older_half(now_ms);
            largest.units.forget_older_half(now_ms);
        }
    }

    /// Takes what is due. Each experiment has one write at a time.
    pub fn take_due(&mut self, now_ms: u64, pace: Pace) -> Vec<Flush<W>> {
        let mut due = vec![];
        for (tenant, held) in &mut self.tenants {
            for (name, pending) in &mut held.experiments {
                // After a step of the clock into the past, a write is due.
                let age_ms = now_ms.checked_sub(pending.taken_ms);
                let is_early = age_ms.is_some_and(|age_ms| age_ms < pending.interval_ms(pace));
                if is_early || pending.is_writing || pending.batches.is_empty() {
                    continue;
                }
                pending.is_writing = true;
                pending.taken_ms = now_ms;
                pending.written = pending.batches.iter().map(|batch| batch.id).collect();
                due.push(Flush {
                    tenant: *tenant,
                    experiment: name.clone(),
                    started_ms: pending.started_ms,
                    batches: std::mem::take(&mut pending.batches),
                    waiting: std::mem::take(&mut pending.waiting),
                });
            }
            held.experiments.retain(|_, pending| {
                let age_ms = now_ms.saturating_sub(pending.taken_ms);
                let is_idle = age_ms > IDLE_MS.max(pace.longest_ms);
                pending.is_writing || !pending.batches.is_empty() || !is_idle
            });
        }
        due
    }

    /// Ends a write. Returns the clients that began to wait for one of its batches during the write.
    pub fn finish(
        &mut self,
        tenant: TenantId,
        experiment: &ExperimentName,
        observations: usize,
    ) -> Vec<W> {
        self.observations = self.observations.saturating_sub(observations);
        let Some(held) = self.tenants.get_mut(&tenant) else {
            return vec![];
        };
        held.observations = held.observations.saturating_sub(observations);
        let Some(pending) = held.experiments.get_mut(experiment) else {
            return vec![];
        };
        pending.is_writing = false;
        pending.written.clear();
        if pending.batches.is_empty() {
            std::mem::take(&mut pending.waiting)
        } else {
            // They wait for the next write, because some of them may have a batch in it.
            vec![]
        }
    }

    /// Forgets tenants that do not exist any more.
    pub fn retain(&mut self, exists: impl Fn(TenantId) -> bool) {
        self.tenants.retain(|tenant, _| exists(*tenant));
        let observations = self.tenants.values().map(|held| held.observations);
        self.observations = observations.sum();
    }
}

impl<W> Pending<W> {
    fn new(started_ms: u64) -> Self {
        Self {
            started_ms,
            batches: vec![],
            waiting: vec![],
            taken_ms: 0,
            is_writing: false,
            written: vec![],
        }
    }

    /// The number of observations that wait for the next write.
    fn observations(&self) -> usize {
        let batches = self.batches.iter();
        batches.map(|batch| batch.observations.len()).sum()
    }

    fn interval_ms(&self, pace: Pace) -> u64 {
        if self.observations() >= URGENT { pace.shortest_ms } else { pace.longest_ms }
    }

    /// Whether a batch waits for its commit.
    fn has(&self, batch: Option<BatchId>) -> bool {
        let waiting = self.batches.iter().map(|held| held.id);
        let mut uncommitted = waiting.chain(self.written.iter().copied());
        uncommitted.any(|held| Some(held) == batch)
    }

    /// Drops what belongs to an earlier experiment with the same name. Returns the number of dropped observations.
    fn begin(&mut self, started_ms: u64) -> usize {
        if self.started_ms == started_ms {
            return 0;
        }
        let dropped = self.observations();
        self.batches.clear();
        self.started_ms = started_ms;
        dropped
    }

    fn add(&mut self, batch: Option<BatchId>, own: &mut BatchId, observations: Vec<Observation>) {
        if let Some(id) = batch {
            self.batches.push(Batch { id, observations });
            return;
        }
        // Consecutive events without a number share one.
        if let Some(last) = self.batches.last_mut()
            && last.id.sender == own.sender
        {
            last.observations.extend(observations);
            return;
        }
        own.number += 1;
        self.batches.push(Batch { id: *own, observations });
    }
}

#[cfg(test)]
mod tests;
