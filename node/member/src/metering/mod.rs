//! What tenants use on this member: requests, bytes and watches, at every interface.
//!
//! ```text
//!   request --[`call`]--> counters of its tenant --tick--> current batch --hour ends, or leader asks--> sealed batches
//!                                                              |                                          |
//!                                                              '---------[`file`] every 20 ms ------------'
//!   leader: "batch 4 is stored" --> forgotten
//! ```
//!
//! A request belongs to the tenant that its rate limit counts for, and to the cluster itself if there is none: health checks,
//! rejected callers, the cluster's own writes. Bytes of connections that are in no body, such as headers, belong to the cluster, too.
//!
//! Counts survive the end of the process: the next one offers the batches of the previous one again, under the same numbers. A
//! machine that loses power loses a few seconds.
//!
//! Deliberately absent: stored data, which the leader knows for all members, and prices.

pub mod call;
mod file;

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_raft::Unavailable;
use meridian_storage::store::Store;
use meridian_store::codec::StoredRow;
use meridian_store::name::TenantId;
use meridian_store::time::HOUR_MS;
use meridian_store::usage::batch::{Batch, BatchId, TenantUsage};
use meridian_store::usage::{CLUSTER, Usage};
use meridian_store_proto::peer;
use parking_lot::{Mutex, RwLock};
use prost::Message as _;
use rustix::time::ClockId;

use self::call::Call;
use self::file::Files;
use crate::authn::unix_ms;
use crate::metrics::{CLIENT_RECEIVED, SENT_BYTES};

/// The peer method that returns usage: [`peer::TenantUsageQuestion`] to [`peer::TenantUsageAnswer`].
pub const ASK_TENANT_USAGE: u16 = 64;

/// The maximum number of batches that wait for the leader. Further usage stays in the current batch.
const SEALED_MAX: usize = 64;
/// The size of an answer after which further batches wait, in bytes: half of what members accept from each other.
const ANSWER_BYTES: usize = 8 * 1024 * 1024;
/// The longest time for which memory is charged at once.
const MEMORY_TIME_MAX: Duration = Duration::from_hours(2);

/// Whether a request writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequestKind {
    Read,
    Write,
}

/// The counters of a tenant since they were last added to the current batch.
#[derive(Debug, Default)]
pub struct Counters {
    reads: AtomicU64,
    writes: AtomicU64,
    received: AtomicU64,
    sent: AtomicU64,
}

impl Counters {
    fn count(&self, kind: RequestKind) {
        let counter = match kind {
            RequestKind::Read => &self.reads,
            RequestKind::Write => &self.writes,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the counts and begins again. Most tenants have none, and a look is cheaper than an exchange.
    fn take(&self) -> Usage {
        let take = |counter: &AtomicU64| match counter.load(Ordering::Relaxed) {
            0 => 0,
            _ => counter.swap(0, Ordering::Relaxed),
        };
        Usage {
            reads: take(&self.reads),
            writes: take(&self.writes),
            received: take(&self.received),
            sent: take(&self.sent),
            ..Usage::default()
        }
    }
}

/// The usage on this member. Every method may be called from any thread.
pub struct Metering {
    /// Ordered, because comparing a few numbers takes less time than hashing one.
    tenants: RwLock<BTreeMap<TenantId, Arc<Counters>>>,
    cluster: Arc<Counters>,
    /// Whether something was counted since the last tick.
    is_changed: AtomicBool,
    batches: Mutex<Batches>,
}

/// The batches that the leader has not stored.
struct Batches {
    /// Oldest first.
    sealed: VecDeque<Batch>,
    current: Batch,
    files: Option<Files>,
    process: Process,
}

/// What the process as a whole has used, as far as it is in batches.
struct Process {
    processor: Duration,
    memory_since: Instant,
    /// The bytes of tenants that were added to batches, and those of the cluster.
    received: [u64; 2],
    sent: [u64; 2],
}

impl Default for Metering {
    fn default() -> Self {
        let id = BatchId { incarnation: rand::random(), number: 1 };
        let process = Process {
            processor: Duration::ZERO,
            memory_since: Instant::now(),
            received: [0; 2],
            sent: [0; 2],
        };
        let current = Batch { id, hour: hour(), tenants: TenantUsage::new() };
        let batches = Batches { sealed: VecDeque::new(), current, files: None, process };
        Self {
            tenants: RwLock::default(),
            cluster: Arc::default(),
            is_changed: AtomicBool::new(false),
            batches: Mutex::new(batches),
        }
    }
}

fn hour() -> u32 {
    (unix_ms() / HOUR_MS) as u32
}

impl Metering {
    /// Begins a request.
    pub fn begin(self: &Arc<Self>) -> Arc<Call> {
        Arc::new(Call::new(Arc::clone(self)))
    }

    /// Counts an operation of a tenant. The request that contains it, with its bytes, belongs to the tenant from now on.
    pub fn charge(&self, tenant: TenantId, kind: RequestKind) {
        if !call::charge(|| self.counters(tenant), kind) {
            self.counters(tenant).count(kind);
        }
        self.note_change();
    }

    /// Counts a write of the cluster itself.
    pub fn charge_cluster(&self) {
        self.cluster.count(RequestKind::Write);
        self.note_change();
    }

    fn note_change(&self) {
        if !self.is_changed.load(Ordering::Relaxed) {
            self.is_changed.store(true, Ordering::Relaxed);
        }
    }

    fn counters(&self, tenant: TenantId) -> Arc<Counters> {
        if let Some(counters) = self.tenants.read().get(&tenant) {
            return Arc::clone(counters);
        }
        Arc::clone(self.tenants.write().entry(tenant).or_default())
    }

    /// Adds the time of the open watches since the last call.
    pub fn add_watches(&self, store: &Store, elapsed: Duration) {
        let tenants = store.tenants();
        let watched = tenants.iter().filter_map(|tenant| match tenant.hub().watchers() as u64 {
            0 => None,
            watches => Some((tenant.id().0, watches.saturating_mul(elapsed.as_millis() as u64))),
        });
        let mut watched = watched.peekable();
        if watched.peek().is_none() {
            return;
        }
        let mut batches = self.batches.lock();
        for (tenant, watch_ms) in watched {
            batches.add(tenant, &Usage { watch_ms, ..Usage::default() });
        }
        drop(batches);
        self.note_change();
    }

    /// Offers the batches that an earlier process has left in the data directory, and keeps those of this one there.
    pub fn open(&self, directory: &Path) {
        let (files, left) = Files::open(directory);
        let mut batches = self.batches.lock();
        batches.sealed.extend(left);
        batches.files = Some(files);
    }

    /// Why the batches could not be saved the last time.
    pub fn save_failure(&self) -> Option<String> {
        self.batches.lock().files.as_ref()?.failure.as_ref().map(ToString::to_string)
    }

    /// Whether there is something to save: new counts, or an hour has ended.
    pub fn is_changed(&self) -> bool {
        self.is_changed.load(Ordering::Relaxed) || self.batches.lock().current.hour != hour()
    }

    /// Adds new counts to the current batch, and saves the batches that the leader has not stored. Blocks for a moment. Returns the
    /// processor time that this needed; `None` if there was nothing to save.
    pub fn save(&self) -> Option<Duration> {
        let began = used_time(ClockId::ThreadCPUTime);
        let is_changed = self.is_changed.swap(false, Ordering::Relaxed);
        let mut batches = self.batches.lock();
        let is_over = batches.current.hour != hour();
        if !is_changed && !is_over {
            return None;
        }
        self.take_counts(&mut batches);
        if is_over {
            batches.seal();
        }
        batches.save();
        drop(batches);
        Some(used_time(ClockId::ThreadCPUTime).saturating_sub(began))
    }

    fn take_counts(&self, batches: &mut Batches) {
        batches.add(CLUSTER.0, &self.cluster.take());
        for (tenant, counters) in &*self.tenants.read() {
            let usage = counters.take();
            if !usage.is_empty() {
                batches.process.received[0] += usage.received;
                batches.process.sent[0] += usage.sent;
                batches.add(tenant.0, &usage);
            }
        }
    }

    /// Answers a question of the leader: forgets what it has stored, and returns the rest.
    pub fn answer(&self, question: Bytes) -> Result<Bytes, Unavailable> {
        let question = peer::TenantUsageQuestion::decode(question);
        let stored = question.map_err(|_| Unavailable::NotCapable)?.stored;
        let mut batches = self.batches.lock();
        batches.sealed.retain(|batch| {
            let mut stored = stored.iter();
            let is_stored = |known: &peer::TenantUsageBatch| {
                known.incarnation == batch.id.incarnation && known.number >= batch.id.number
            };
            !stored.any(is_stored)
        });
        self.take_counts(&mut batches);
        batches.seal();
        batches.save();
        let mut bytes = 0;
        let encoded = batches.sealed.iter().map(StoredRow::encode);
        let encoded = encoded.take_while(|batch| {
            let fits = bytes < ANSWER_BYTES;
            bytes += batch.len();
            fits
        });
        let answer = peer::TenantUsageAnswer { batches: encoded.collect() };
        drop(batches);
        self.forget_idle();
        Ok(answer.encode_to_vec().into())
    }

    /// Removes the counters of tenants without requests, which may have been deleted.
    fn forget_idle(&self) {
        let mut tenants = self.tenants.write();
        tenants.retain(|_, counters| {
            let is_used = Arc::strong_count(counters) > 1;
            let counts = [&counters.reads, &counters.writes, &counters.received, &counters.sent];
            is_used || counts.iter().any(|count| count.load(Ordering::Relaxed) > 0)
        });
    }
}

impl Batches {
    fn add(&mut self, tenant: u32, usage: &Usage) {
        if !usage.is_empty() {
            self.current.tenants.entry(tenant).or_default().add(usage);
        }
    }

    /// Ends the current batch. If too many wait already, it continues.
    fn seal(&mut self) {
        let usage = self.process.take();
        self.add(CLUSTER.0, &usage);
        if self.current.tenants.is_empty() {
            self.current.hour = hour();
        } else if self.sealed.len() < SEALED_MAX {
            let id = BatchId { number: self.current.id.number + 1, ..self.current.id };
            let next = Batch { id, hour: hour(), tenants: TenantUsage::new() };
            self.sealed.push_back(std::mem::replace(&mut self.current, next));
        }
    }

    fn save(&mut self) {
        if let Some(files) = &mut self.files {
            files.write(self.sealed.iter().chain([&self.current]));
        }
    }
}

impl Process {
    /// What the process has used for the cluster since the last call.
    fn take(&mut self) -> Usage {
        let processor = used_time(ClockId::ProcessCPUTime);
        let new = processor.saturating_sub(self.processor);
        // Whole milliseconds; the rest counts next time.
        let processor_ms = new.as_millis() as u64;
        self.processor += Duration::from_millis(processor_ms);
        let elapsed = self.memory_since.elapsed().min(MEMORY_TIME_MAX);
        let memory = if elapsed.as_secs() == 0 {
            0
        } else {
            self.memory_since = Instant::now();
            resident_bytes().saturating_mul(elapsed.as_millis() as u64) / 1_000
        };
        Usage {
            received: unassigned(CLIENT_RECEIVED.get(), &mut self.received),
            sent: unassigned(SENT_BYTES.load(Ordering::Relaxed), &mut self.sent),
            processor_ms,
            memory_byte_seconds: memory,
            ..Usage::default()
        }
    }
}

/// The bytes of all connections that belong to no tenant. Bytes that a tenant has sent may be counted a moment before or after those
/// of the connection.
fn unassigned(total: u64, [tenants, cluster]: &mut [u64; 2]) -> u64 {
    let new = total.saturating_sub(*tenants).saturating_sub(*cluster);
    *cluster += new;
    new
}

/// The processor time of this process or thread.
fn used_time(clock: ClockId) -> Duration {
    let time = rustix::time::clock_gettime(clock);
    let (seconds, nanoseconds) = (u64::try_from(time.tv_sec), u32::try_from(time.tv_nsec));
    Duration::new(seconds.unwrap_or(0), nanoseconds.unwrap_or(0))
}

/// The resident memory of this process in bytes; zero if the system does not report it.
pub fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/statm").unwrap_or_default();
    let pages = text.split_ascii_whitespace().nth(1).and_then(|pages| pages.parse::<u64>().ok());
    pages.unwrap_or(0) * rustix::param::page_size() as u64
}

#[cfg(test)]
mod tests;
