//! Queues the events that one member receives, so that concurrent requests share a write.
//!
//! ```text
//!   deliveries --add--> queue of an experiment --take_due--> write --finish--> waiting clients
//! ```
//!
//! Every client waits until its events are committed. The queues therefore hold nothing that a
//! crash could lose, and they decide nothing: the [ledger](crate::ledger) recognises repetitions.

mod event;

use std::collections::HashMap;

use meridian_core::name::TenantId;
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::event::unit_hash;
pub use self::event::{
    AGE_MAX_MS, AHEAD_MAX_MS, Action, Entry, Event, EventKind, Fact, Measured, Outcome, VALUE_MAX,
    context,
};
use crate::definition::ExperimentName;
use crate::rejection::ExperimentRejection;

/// The maximum number of entries that wait for a write.
pub const PENDING_MAX: usize = 1_000_000;
const PENDING_PER_TENANT_MAX: usize = PENDING_MAX / 4;
/// The maximum number of entries of a delivery. Their rows always fit into one write.
pub const DELIVERY_MAX: usize = 1_000;
/// The sustained interval of the writes of a queue. It limits the growth of the log, and
/// leaves time for the writes of other members.
const INTERVAL_MS: u64 = 500;
/// The interval for a single program with a backlog, which sends one full request at a time.
const BACKLOG_INTERVAL_MS: u64 = 50;
/// How far writes may run ahead of their interval, so that short jobs never wait.
const BURST_MS: u64 = 2_000 * INTERVAL_MS;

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

impl BatchId {
    /// The id for a sender that is any text. Digits mean the same sender as their number.
    pub fn named(sender: &str, number: u64) -> Self {
        Self { sender: sender.parse().unwrap_or_else(|_| xxh3_64(sender.as_bytes())), number }
    }

    /// The id of a part of a large request. Parts are committed separately, so each has a sender.
    #[must_use]
    pub fn part(self, index: usize) -> Self {
        const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;
        Self { sender: self.sender ^ (index as u64).wrapping_mul(SPREAD), ..self }
    }
}

/// Entries of one request for one experiment, which are committed together.
#[derive(Clone, Debug, PartialEq)]
pub struct Delivery {
    pub id: BatchId,
    pub entries: Vec<Entry>,
}

/// The experiment of a queue.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Destination {
    pub tenant: TenantId,
    pub experiment: ExperimentName,
    /// Distinguishes the experiment from earlier ones with its name.
    pub started_ms: u64,
}

/// The deliveries that are due. `W` answers a waiting client.
#[derive(Debug)]
pub struct Flush<W> {
    pub destination: Destination,
    pub deliveries: Vec<(Delivery, W)>,
}

#[derive(Debug)]
struct Queue<W> {
    deliveries: Vec<(Delivery, W)>,
    waiting_entries: usize,
    /// The entries of the write in progress.
    writing_entries: usize,
    /// When the past writes would have ended at their sustained interval.
    paced_until_ms: u64,
}

#[derive(Debug)]
pub struct Collector<W> {
    queues: HashMap<Destination, Queue<W>>,
    /// The last id that this member gave to a delivery, so that it can repeat a write.
    own: BatchId,
}

impl<W> Collector<W> {
    /// `sender` is a random number of this process.
    pub fn new(sender: u64) -> Self {
        Self { queues: HashMap::new(), own: BatchId { sender, number: 0 } }
    }

    /// Checks that a tenant may add the deliveries of another request.
    pub fn check_room(&self, tenant: TenantId) -> Result<(), ExperimentRejection> {
        let (mut of_all, mut of_tenant) = (0, 0);
        for (destination, queue) in &self.queues {
            let entries = queue.waiting_entries + queue.writing_entries;
            of_all += entries;
            if destination.tenant == tenant {
                of_tenant += entries;
            }
        }

        for (pending, limit) in [(of_all, PENDING_MAX), (of_tenant, PENDING_PER_TENANT_MAX)] {
            if pending >= limit {
                return Err(ExperimentRejection::Overloaded { limit });
            }
        }
        Ok(())
    }

    /// Queues 1 to [`DELIVERY_MAX`] entries.
    pub fn add(&mut self, to: Destination, id: Option<BatchId>, entries: Vec<Entry>, client: W) {
        let id = id.unwrap_or_else(|| {
            self.own.number += 1;
            self.own
        });
        let queue = self.queues.entry(to).or_insert_with(|| Queue {
            deliveries: vec![],
            waiting_entries: 0,
            writing_entries: 0,
            paced_until_ms: 0,
        });
        queue.waiting_entries += entries.len();
        queue.deliveries.push((Delivery { id, entries }, client));
    }

    /// Takes the due deliveries of queues without a write in progress. `now_ms` is monotonic.
    pub fn take_due(&mut self, now_ms: u64) -> Vec<Flush<W>> {
        self.queues.retain(|_, queue| {
            queue.waiting_entries + queue.writing_entries > 0 || queue.paced_until_ms > now_ms
        });

        let mut due = vec![];
        for (destination, queue) in &mut self.queues {
            let is_early = queue.paced_until_ms > now_ms + BURST_MS;
            if is_early || queue.writing_entries > 0 || queue.deliveries.is_empty() {
                continue;
            }
            let deliveries = std::mem::take(&mut queue.deliveries);
            queue.writing_entries = std::mem::take(&mut queue.waiting_entries);

            // A full request of an SDK has 500 to 3,000 events.
            let is_backlog = queue.writing_entries >= 500 && deliveries.len() <= 3;
            let interval_ms = if is_backlog { BACKLOG_INTERVAL_MS } else { INTERVAL_MS };
            queue.paced_until_ms = queue.paced_until_ms.max(now_ms) + interval_ms;
            due.push(Flush { destination: destination.clone(), deliveries });
        }
        due
    }

    /// Ends the write of a [`Flush`].
    pub fn finish(&mut self, destination: &Destination) {
        if let Some(queue) = self.queues.get_mut(destination) {
            queue.writing_entries = 0;
        }
    }
}

#[cfg(test)]
mod tests;
