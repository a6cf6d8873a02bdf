//! Admission control: rate limits, and fair scheduling of writes between tenants.
//!
//! ```text
//!   tenant a   [w w w w w w w w]  \
//!   tenant b   [w]                 >-- deficit round robin --> window (count, bytes) --> raft
//!   tenant c   [w w]              /
//!   writes of the cluster itself  ---- priority lane -------->
//! ```
//!
//! A write occupies the window from its proposal until its outcome is known. A single writing tenant may fill the
//! window. When several tenants wrote within the last second, through any member ([`Admission::set_writers`]), each
//! gets an equal share of a much smaller window, whose size [`window`] determines: every write in flight delays the
//! writes of other tenants in the log, on the disk and on the processor. For the same reason a tenant with many
//! concurrent writes sends them in batches with pauses ([`batch`]). A tenant without writes in flight may exceed a
//! full window, up to [`RESERVE`].
//!
//! Small shares and pauses cost throughput. So they do not apply to a tenant that is overloaded, or whose many writes have waited for
//! [`OVERDUE`]: it may have as many in flight as this member finishes in [`OVERDUE_FLIGHT`]. The writes of others then take about that
//! long, but need not wait in its queue.
//!
//! [`overload`] limits the time that requests spend in a member, and so in these queues ([`Admission::shed`]). They also have limits
//! of number and size, per tenant and in total. Further writes are rejected immediately with `too many requests`.
//! The state is local to the member and not stored.

mod batch;
pub mod bucket;
pub mod overload;
mod queue;
pub mod quota;
pub mod refusals;
mod stop_reserve;
mod window;

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use arc_swap::ArcSwapOption;
use meridian_store::access::Principal;
use meridian_store::limits;
use meridian_store::name::TenantId;
use meridian_store::rejection::Rejection;
use meridian_store::tenant::{QuotaKind, TenantRecord};
use meridian_store::usage::UsageRejection;
use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::admission::batch::Batch;
use crate::admission::bucket::Buckets;
use crate::admission::window::WindowControl;
use crate::metrics;
use crate::request::RequestContext;
use crate::status::{EtcdError, RequestError};

/// Maximum number of writes in flight while only one tenant writes.
pub const WINDOW: usize = 1024;
/// Maximum number of bytes in flight. A single write is always admitted.
pub const WINDOW_BYTES: usize = 16 << 20;
/// Additional writes beyond the window for tenants without writes in flight.
pub const RESERVE: usize = 1024;
/// Maximum number of the cluster's own writes in flight.
pub const PRIORITY_WINDOW: usize = 4096;
/// Maximum number of waiting writes per tenant.
pub const WAITING_PER_TENANT: usize = 16_384;
/// Maximum size of the waiting writes per tenant, in bytes.
pub const WAITING_BYTES_PER_TENANT: usize = 64 << 20;
/// Maximum size of all waiting writes, in bytes.
pub const WAITING_BYTES: usize = 256 << 20;
/// The stops of each kind that a tenant may send per second above its rate limit.
const STOPS_PER_SECOND: u64 = 10;
/// The quantum of the deficit round robin, in bytes.
const QUANTUM: usize = 16 << 10;
/// The fixed cost of a write in addition to its size, in bytes.
const WRITE_COST: usize = 1 << 10;
/// With this many concurrent writes a tenant is crowded: while other tenants write, its writes are sent in batches.
const CROWDED_WRITES_MIN: usize = 8;
/// A tenant is overdue if at least [`OVERDUE_WRITES_MIN`] of its writes wait, the first one for this long.
const OVERDUE: Duration = Duration::from_millis(50);
const OVERDUE_WRITES_MIN: usize = 64;
/// The time in flight that the shares of overdue tenants aim at.
const OVERDUE_FLIGHT: Duration = Duration::from_millis(100);
/// The time that a write of an overloaded tenant may wait.
const OVERLOADED_WAIT_MAX: Duration = Duration::from_millis(200);
/// How long a tenant counts as writing, crowded or overloaded after the last time.
const RECENT: Duration = Duration::from_secs(1);

/// The lane of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lane {
    /// Writes of the cluster itself: lease expiry, checkpoints, automatic compaction; and those that only stop something. They
    /// never wait for tenants.
    Priority,
    /// Writes of a tenant.
    Tenant(TenantId),
}

impl Lane {
    /// The lane for a write of `principal`.
    pub fn of(principal: &Principal, tenant: TenantId) -> Self {
        match principal {
            Principal::System => Self::Priority,
            Principal::Anonymous | Principal::Caller(_) => Self::Tenant(tenant),
        }
    }
}

/// The admission control of one member.
#[derive(Default)]
pub struct Admission {
    buckets: Buckets,
    /// For stops above the rate limit. The size of their reserve of space distinguishes their kinds.
    stop_buckets: Buckets<(TenantId, u64)>,
    /// Lower rate limits of tenants that have used up their budget; `None` if there are none.
    budget_rates: ArcSwapOption<BTreeMap<TenantId, u64>>,
    state: Mutex<State>,
}

/// A permit for one write in flight, released on drop.
pub struct WritePermit {
    admission: Arc<Admission>,
    lane: Lane,
    bytes: usize,
    began: Instant,
    is_batched: bool,
}

#[derive(Default)]
struct State {
    queues: HashMap<TenantId, TenantQueue>,
    /// Tenants with waiting writes, in round-robin order.
    turns: VecDeque<TenantId>,
    in_flight: usize,
    in_flight_bytes: usize,
    priority_in_flight: usize,
    waiting_bytes: usize,
    swept: Option<Instant>,
    /// The writes of tenants that have finished since the last sweep.
    finished: u32,
    /// The writes that finished per [`OVERDUE_FLIGHT`] before the last sweep.
    overdue_window: usize,
    /// Tenants that wrote within the last second, on any member.
    writers: usize,
    window: WindowControl,
    batch: Batch,
}

/// The queue of a tenant.
struct TenantQueue {
    waiting: VecDeque<Waiting>,
    waiting_bytes: usize,
    in_flight: usize,
    deficit: usize,
    last_write: Instant,
    last_crowded: Option<Instant>,
    last_overloaded: Option<Instant>,
}

struct Waiting {
    bytes: usize,
    since: tokio::time::Instant,
    ready: oneshot::Sender<WritePermit>,
}

impl TenantQueue {
    fn is_overdue(&self, now: Instant) -> bool {
        self.last_overloaded.is_some_and(|at| now.duration_since(at) < RECENT)
            || self.waiting.len() >= OVERDUE_WRITES_MIN && self.has_waited(OVERDUE)
    }

    /// Whether the first write has waited for this long.
    fn has_waited(&self, time: Duration) -> bool {
        self.waiting.front().is_some_and(|first| first.since.elapsed() >= time)
    }
}

/// A waiting write that is admitted now.
struct AdmittedWrite {
    tenant: TenantId,
    waiting: Waiting,
    is_batched: bool,
}

impl Admission {
    /// Counts a request against the rate limit of its tenant.
    pub fn count(&self, tenant: &TenantRecord) -> Result<(), Rejection> {
        let (limit, budget) = self.rate_limit(tenant);
        if self.buckets.take(tenant.id, limit, Instant::now()) {
            return Ok(());
        }
        metrics::REQUESTS_OVER_RATE.inc();
        if let Some(rate) = budget {
            return Err(UsageRejection::BudgetUsed { tenant: tenant.name.to_string(), rate }.into());
        }
        Err(Rejection::RateExceeded {
            tenant: tenant.name.clone(),
            kind: QuotaKind::RequestsPerSecond,
            limit,
        })
    }

    /// Whether a stop may exceed the rate limit. Each [reserve](meridian_store::reserve) has a rate
    /// of its own, so that writes that are easy to repeat cannot crowd out more urgent ones.
    pub fn admits_stop(&self, tenant: TenantId, reserve: u64) -> bool {
        self.stop_buckets.take((tenant, reserve), STOPS_PER_SECOND, Instant::now())
    }

    /// Uses up a part of the rate limit for a request that is never rejected.
    pub fn charge(&self, tenant: &TenantRecord) {
        let (limit, _) = self.rate_limit(tenant);
        self.buckets.take(tenant.id, limit, Instant::now());
    }

    /// The requests per second of a tenant, and the same if its budget determines them.
    fn rate_limit(&self, tenant: &TenantRecord) -> (u64, Option<u64>) {
        let own = tenant.quota.requests_per_second;
        let budget = self.budget_rate(tenant.id).filter(|rate| own == 0 || *rate < own);
        (budget.unwrap_or(own), budget)
    }

    fn budget_rate(&self, tenant: TenantId) -> Option<u64> {
        self.budget_rates.load().as_ref()?.get(&tenant).copied()
    }

    /// Sets the rate limits of tenants that have used up their budget.
    pub fn set_budget_rates(&self, rates: BTreeMap<TenantId, u64>) {
        let known = self.budget_rates.load();
        if known.as_deref() != Some(&rates) && (known.is_some() || !rates.is_empty()) {
            self.budget_rates.store((!rates.is_empty()).then(|| Arc::new(rates)));
        }
    }

    /// Sets the number of tenants that wrote within the last second through any member.
    pub fn set_writers(&self, tenants: usize) {
        self.state.lock().writers = tenants;
    }

    /// Called when a request of a tenant is refused because of overload. Also refuses its writes that have waited too long: they were
    /// accepted before the overload was noticed, and most of their callers would leave just before the answer.
    pub fn shed(&self, tenant: TenantId, now: Instant) {
        let mut state = self.state.lock();
        let State { queues, turns, waiting_bytes, .. } = &mut *state;
        let Some(queue) = queues.get_mut(&tenant) else {
            return;
        };
        queue.last_overloaded = Some(now);
        while queue.has_waited(OVERLOADED_WAIT_MAX)
            && let Some(write) = queue.waiting.pop_front()
        {
            queue.waiting_bytes -= write.bytes;
            *waiting_bytes -= write.bytes;
            metrics::WRITES_WAITING.dec();
            metrics::REQUESTS_REFUSED.inc();
            if queue.waiting.is_empty() {
                turns.retain(|turn| *turn != tenant);
            }
        }
    }

    /// Waits until a write may be proposed, at most until the deadline of the request.
    pub async fn enter(
        self: &Arc<Self>,
        lane: Lane,
        bytes: usize,
        ctx: &RequestContext,
    ) -> Result<WritePermit, RequestError> {
        let ready = match self.enter_or_wait(lane, bytes, ctx)? {
            EnterResult::Admitted(permit) => return Ok(permit),
            EnterResult::Queued(ready) => ready,
        };
        match tokio::time::timeout_at(ctx.deadline, ready).await {
            Ok(Ok(permit)) => Ok(permit),
            Ok(Err(_)) => Err(EtcdError::Overloaded.into()),
            Err(_) if ctx.has_callers_deadline() => Err(EtcdError::DeadlineExceeded.into()),
            Err(_) => Err(EtcdError::TooManyRequests {
                what: format!(
                    "a write of tenant {} waited in the queue until its deadline",
                    ctx.tenant
                ),
            }
            .into()),
        }
    }

    fn enter_or_wait(
        self: &Arc<Self>,
        lane: Lane,
        bytes: usize,
        ctx: &RequestContext,
    ) -> Result<EnterResult, RequestError> {
        ctx.check_callers_deadline()?;
        let now = Instant::now();
        let mut state = self.state.lock();
        let tenant = match lane {
            Lane::Priority if state.priority_in_flight >= PRIORITY_WINDOW => {
                return Err(too_many(format!(
                    "the cluster itself has {PRIORITY_WINDOW} writes in flight"
                )));
            }
            Lane::Priority => {
                state.priority_in_flight += 1;
                return Ok(EnterResult::Admitted(self.permit(lane, bytes, false)));
            }
            Lane::Tenant(tenant) => tenant,
        };
        state.sweep(now);
        let share = {
            let own = state.queue(tenant, now);
            own.last_write = now;
            if own.in_flight + own.waiting.len() >= CROWDED_WRITES_MIN {
                own.last_crowded = Some(now);
            }
            let others = usize::from(!own.waiting.is_empty());
            if others == 0 { state.share() } else { 0 }
        };
        if state.has_room(tenant, share, bytes) && state.may_start(tenant, now) {
            let is_batched = state.start(tenant, bytes, now);
            return Ok(EnterResult::Admitted(self.permit(lane, bytes, is_batched)));
        }
        if state.waiting_bytes + bytes > WAITING_BYTES {
            return Err(too_many(format!("{WAITING_BYTES} bytes of writes are waiting")));
        }
        let own = state.queue(tenant, now);
        if own.waiting.len() >= WAITING_PER_TENANT
            || own.waiting_bytes + bytes > WAITING_BYTES_PER_TENANT
        {
            return Err(too_many(format!(
                "tenant {} has {} writes of {} bytes waiting",
                ctx.tenant,
                own.waiting.len(),
                own.waiting_bytes
            )));
        }
        let (ready, waiting) = oneshot::channel();
        let write = Waiting { bytes, since: tokio::time::Instant::now(), ready };
        if ctx.is_urgent {
            own.waiting.push_front(write);
        } else {
            own.waiting.push_back(write);
        }
        own.waiting_bytes += bytes;
        if own.waiting.len() == 1 {
            state.turns.push_back(tenant);
        }
        state.waiting_bytes += bytes;
        metrics::WRITES_WAITING.inc();
        Ok(EnterResult::Queued(waiting))
    }

    /// Admits waiting writes. `state` must not be locked, because the permit of a cancelled write is dropped here.
    fn admit(self: &Arc<Self>, admitted: Vec<AdmittedWrite>) {
        for AdmittedWrite { tenant, waiting, is_batched } in admitted {
            let permit = self.permit(Lane::Tenant(tenant), waiting.bytes, is_batched);
            drop(waiting.ready.send(permit));
        }
    }

    /// Starts the next batch after a pause. Without a runtime there is no pause.
    fn pause(self: &Arc<Self>, state: &mut State, pause: Duration) {
        let Ok(runtime) = tokio::runtime::Handle::try_current() else {
            return;
        };
        state.batch.set_paused(true);
        let admission = Arc::clone(self);
        // At most one such task: no batch starts, and therefore none ends, before it has finished.
        runtime.spawn(async move {
            tokio::time::sleep(pause).await;
            let admitted = {
                let mut state = admission.state.lock();
                state.batch.set_paused(false);
                state.select_writes(Instant::now())
            };
            admission.admit(admitted);
        });
    }

    fn permit(self: &Arc<Self>, lane: Lane, bytes: usize, is_batched: bool) -> WritePermit {
        metrics::WRITES_IN_FLIGHT.inc();
        WritePermit { admission: Arc::clone(self), lane, bytes, began: Instant::now(), is_batched }
    }
}

enum EnterResult {
    Admitted(WritePermit),
    Queued(oneshot::Receiver<WritePermit>),
}

fn too_many(what: String) -> RequestError {
    metrics::WRITES_REFUSED.inc();
    EtcdError::TooManyRequests { what }.into()
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        metrics::WRITES_IN_FLIGHT.dec();
        let now = Instant::now();
        let admitted = {
            let mut state = self.admission.state.lock();
            match self.lane {
                Lane::Priority => {
                    state.priority_in_flight -= 1;
                    return;
                }
                Lane::Tenant(tenant) => {
                    state.finish(tenant, self.bytes, now.duration_since(self.began));
                }
            }
            if self.is_batched
                && let Some(pause) = state.batch.finish_write(now)
            {
                self.admission.pause(&mut state, pause);
            }
            // Needed here, too, because `enter` is not called while the remaining tenants only wait.
            state.sweep(now);
            state.select_writes(now)
        };
        self.admission.admit(admitted);
    }
}

impl State {
    fn queue(&mut self, tenant: TenantId, now: Instant) -> &mut TenantQueue {
        self.queues.entry(tenant).or_insert_with(|| TenantQueue {
            waiting: VecDeque::new(),
            waiting_bytes: 0,
            in_flight: 0,
            deficit: 0,
            last_write: now,
            last_crowded: None,
            last_overloaded: None,
        })
    }

    /// Removes tenants that have not written recently, so that the others share the window.
    fn sweep(&mut self, now: Instant) {
        let due = self.swept.is_none_or(|swept| now.duration_since(swept) >= RECENT / 4);
        if due || self.queues.len() > limits::TENANTS_MAX {
            if let Some(swept) = self.swept {
                let passed = now.duration_since(swept);
                self.window.raise_floor(passed);
                let finished = OVERDUE_FLIGHT * std::mem::take(&mut self.finished);
                self.overdue_window = finished.div_duration_f64(passed) as usize;
            }
            self.swept = Some(now);
            self.queues.retain(|_, queue| {
                queue.in_flight > 0
                    || !queue.waiting.is_empty()
                    || now.duration_since(queue.last_write) < RECENT
            });
        }
    }

    /// The number of writes that each tenant may have in flight now.
    fn share(&self) -> usize {
        match self.tenants() {
            0 | 1 => WINDOW,
            tenants => (self.window.window() / tenants).max(1),
        }
    }

    /// The number of tenants that write now, through any member.
    fn tenants(&self) -> usize {
        self.queues.len().max(self.writers)
    }

    fn has_room(&self, tenant: TenantId, share: usize, bytes: usize) -> bool {
        let own = self.queues.get(&tenant).map_or(0, |queue| queue.in_flight);
        if own >= share {
            return false;
        }
        let fits = self.in_flight == 0 || self.in_flight_bytes + bytes <= WINDOW_BYTES;
        let places = if own == 0 { WINDOW + RESERVE } else { WINDOW };
        self.in_flight < places && (fits || own == 0)
    }

    /// Whether the writes of a tenant are sent in batches.
    fn is_crowded(&self, tenant: TenantId, now: Instant) -> bool {
        let queue = self.queues.get(&tenant);
        let was_crowded = queue.and_then(|queue| queue.last_crowded);
        self.tenants() > 1
            && was_crowded.is_some_and(|at| now.duration_since(at) < RECENT)
            && !queue.is_some_and(|queue| queue.is_overdue(now))
    }

    /// Whether the next write of a tenant may start now: it needs no batch, or can join one.
    fn may_start(&self, tenant: TenantId, now: Instant) -> bool {
        self.batch.can_start() || !self.is_crowded(tenant, now)
    }

    /// Adds a write to the window. Returns whether it belongs to a batch.
    fn start(&mut self, tenant: TenantId, bytes: usize, now: Instant) -> bool {
        let is_batched = self.is_crowded(tenant, now);
        if is_batched {
            self.batch.add_write(now);
        }
        self.in_flight += 1;
        self.in_flight_bytes += bytes;
        if let Some(queue) = self.queues.get_mut(&tenant) {
            queue.in_flight += 1;
        }
        is_batched
    }

    fn finish(&mut self, tenant: TenantId, bytes: usize, latency: Duration) {
        self.window.record_latency(latency, self.tenants());
        self.finished += 1;
        self.in_flight -= 1;
        self.in_flight_bytes -= bytes;
        if let Some(queue) = self.queues.get_mut(&tenant) {
            queue.in_flight -= 1;
        }
    }

    /// Selects the waiting writes that fit into the window by deficit round robin. Writes of crowded tenants are only
    /// selected if a batch can start now.
    fn select_writes(&mut self, now: Instant) -> Vec<AdmittedWrite> {
        let mut admitted = Vec::new();
        let share = self.share();
        let can_start_batch = self.batch.can_start();
        let mut blocked_turns = 0;
        while blocked_turns < self.turns.len() {
            let Some(tenant) = self.turns.pop_front() else {
                break;
            };
            let blocked = !can_start_batch && self.is_crowded(tenant, now)
                || self.take_turn(tenant, share, now, &mut admitted);
            let Some(queue) = self.queues.get_mut(&tenant) else {
                continue;
            };
            if queue.waiting.is_empty() {
                queue.deficit = 0;
                continue;
            }
            if blocked {
                // Limited, so that a tenant cannot save up a burst while the window is full.
                queue.deficit = queue.deficit.min(QUANTUM);
                blocked_turns += 1;
            } else {
                blocked_turns = 0;
            }
            self.turns.push_back(tenant);
        }
        admitted
    }

    /// Selects the writes of one tenant for a round. Returns true if it ended because of a full window and not because
    /// of the quantum.
    fn take_turn(
        &mut self,
        tenant: TenantId,
        share: usize,
        now: Instant,
        admitted: &mut Vec<AdmittedWrite>,
    ) -> bool {
        // One of the tenants is taken to be quiet.
        let overdue_share = self.overdue_window.min(WINDOW / 2) / (self.tenants().max(2) - 1);
        if let Some(queue) = self.queues.get_mut(&tenant) {
            queue.deficit += QUANTUM;
        }
        loop {
            let Some(queue) = self.queues.get(&tenant) else {
                return false;
            };
            let Some(next) = queue.waiting.front() else {
                return false;
            };
            let (bytes, deficit, gone) = (next.bytes, queue.deficit, next.ready.is_closed());
            if !gone {
                let share = if queue.is_overdue(now) { share.max(overdue_share) } else { share };
                if !self.has_room(tenant, share, bytes) {
                    return true;
                }
                if deficit < bytes + WRITE_COST {
                    return false;
                }
            }
            let Some(queue) = self.queues.get_mut(&tenant) else {
                return false;
            };
            let Some(waiting) = queue.waiting.pop_front() else {
                return false;
            };
            queue.waiting_bytes -= bytes;
            self.waiting_bytes -= bytes;
            metrics::WRITES_WAITING.dec();
            if !gone {
                queue.deficit -= bytes + WRITE_COST;
                let is_batched = self.start(tenant, bytes, now);
                admitted.push(AdmittedWrite { tenant, waiting, is_batched });
            }
        }
    }
}

#[cfg(test)]
mod tests;
