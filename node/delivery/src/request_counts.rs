//! Requests of clients on this member, for the service levels of the store.
//!
//! ```text
//!   clients that count themselves --reports, also late ones-->  minutes --.
//!   all other clients ----------------every request---------->  slots ----+--> batch --leader asks--> rows of the tenant
//! ```
//!
//! Other clients cannot say how long they had no answer. Together they count like one client for each member: in each slot of ten
//! seconds with requests, it had answers for the share of the time that equals the share of good requests.
//!
//! Only tenants with an objective for the store are counted; the leader names them. Counts are in memory until the leader has stored
//! them, so a member that stops loses those of the last seconds.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use meridian_domain::codec::StoredRow as _;
use meridian_domain::name::TenantId;
use meridian_domain::service_level::{Counts, Signal, Tally};
use meridian_domain::time::MINUTE_MS;
use meridian_member::authn::unix_ms;
use meridian_member::metering::RequestKind;
use meridian_member::pipeline::RequestObserver;
use meridian_proto::peer;
use meridian_raft::Unavailable;
use parking_lot::Mutex;
use prost::Message as _;

/// The peer method that returns counts: [`peer::RequestCountQuestion`] to [`peer::RequestCountAnswer`].
pub const ASK_REQUESTS: u16 = 70;

/// The length of a slot, in milliseconds.
const SLOT_MS: u64 = 10_000;
/// The maximum number of clients whose last report is remembered on one member. Each counted tenant has an equal share.
const CLIENTS_MAX: usize = 100_000;
/// A client that does not repeat a report within this time has lost it.
const REPEATED_WITHIN: Duration = Duration::from_mins(10);
/// The shortest time between two searches for such clients of a tenant.
const CLEANING_INTERVAL: Duration = Duration::from_mins(1);

pub struct RequestCounts {
    /// The random number of this process.
    incarnation: u64,
    /// Whether any tenant is counted. Without one, a request costs nothing but this check.
    is_active: AtomicBool,
    content: Mutex<Content>,
}

impl Default for RequestCounts {
    fn default() -> Self {
        Self {
            incarnation: rand::random(),
            is_active: AtomicBool::new(false),
            content: Mutex::default(),
        }
    }
}

#[derive(Default)]
struct Content {
    /// The counted tenants.
    tenants: HashMap<TenantId, TenantCounts>,
    /// The last batch, which may not be stored yet.
    batch: HashMap<TenantId, Counts>,
    number: u64,
}

#[derive(Default)]
struct TenantCounts {
    counts: Counts,
    /// The number of the present slot since 1970, with its requests.
    slot: u64,
    slots: [Tally; 2],
    /// The last report of each client.
    clients: HashMap<Box<str>, (u64, Instant)>,
    /// When old clients were last removed.
    cleaned: Option<Instant>,
}

impl TenantCounts {
    /// Adds the requests of the last slot to its minute, if a new one has begun.
    fn begin_slot(&mut self, slot: u64) {
        if self.slot == slot {
            return;
        }
        let minute = self.slot * SLOT_MS / MINUTE_MS;
        for (signal, tally) in [Signal::Writes, Signal::Reads].into_iter().zip(&mut self.slots) {
            let mut tally = std::mem::take(tally);
            let requests = tally.good + tally.bad;
            if let Some(up_ms) = (SLOT_MS * tally.good).checked_div(requests) {
                tally.up_ms = up_ms;
                tally.down_ms = SLOT_MS - tally.up_ms;
                self.counts.add(signal, minute, &tally);
            }
        }
        self.slot = slot;
    }

    /// Remembers a report of a client. Returns whether it is new.
    fn remember(&mut self, client: &str, number: u64, clients_max: usize) -> bool {
        let now = Instant::now();
        if let Some(last) = self.clients.get_mut(client) {
            let is_new = last.0 < number;
            if is_new {
                *last = (number, now);
            }
            return is_new;
        }
        let is_full = self.clients.len() >= clients_max;
        if is_full && self.cleaned.is_none_or(|at| at.elapsed() >= CLEANING_INTERVAL) {
            self.clients.retain(|_, (_, at)| at.elapsed() < REPEATED_WITHIN);
            self.cleaned = Some(now);
        }
        if self.clients.len() < clients_max {
            self.clients.insert(client.into(), (number, now));
        }
        true
    }
}

impl RequestCounts {
    pub fn is_active(&self) -> bool {
        self.is_active.load(Ordering::Relaxed)
    }

    /// Counts a request of a client that does not count itself. `latency`: none if it failed.
    pub fn observe(&self, tenant: TenantId, signal: Signal, latency: Option<Duration>) {
        self.observe_at(tenant, signal, latency, unix_ms());
    }

    fn observe_at(&self, tenant: TenantId, signal: Signal, latency: Option<Duration>, now_ms: u64) {
        let mut content = self.content.lock();
        let Some(own) = content.tenants.get_mut(&tenant) else {
            return;
        };
        own.begin_slot(now_ms / SLOT_MS);
        let [writes, reads] = &mut own.slots;
        let tally = if signal == Signal::Writes { writes } else { reads };
        match latency {
            Some(latency) => tally.answer(latency.as_millis() as u64),
            None => tally.bad += 1,
        }
    }

    /// Counts a change that an instance uses now, and the time that this took.
    pub fn observe_effect(&self, tenant: TenantId, delay_ms: u64) {
        if let Some(own) = self.content.lock().tenants.get_mut(&tenant) {
            let mut tally = Tally::default();
            tally.answer(delay_ms);
            own.counts.add(Signal::Effects, unix_ms() / MINUTE_MS, &tally);
        }
    }

    /// Adds the report of a client, unless it is repeated. Returns whether the tenant is counted.
    pub fn report(&self, tenant: TenantId, client: &str, number: u64, counts: &Counts) -> bool {
        let mut content = self.content.lock();
        let clients_max = CLIENTS_MAX / content.tenants.len().max(1);
        let Some(own) = content.tenants.get_mut(&tenant) else {
            return false;
        };
        if own.remember(client, number, clients_max) {
            own.counts.merge(counts);
        }
        true
    }

    /// Answers the question of the leader.
    pub fn answer(&self, member: u64, question: Bytes) -> Result<Bytes, Unavailable> {
        let question =
            peer::RequestCountQuestion::decode(question).map_err(|_| Unavailable::NotCapable)?;
        let wanted: HashSet<TenantId> = question.tenants.iter().map(|id| TenantId(*id)).collect();
        let mut content = self.content.lock();
        content.follow(&wanted);
        self.is_active.store(!wanted.is_empty(), Ordering::Relaxed);
        let mut stored = question.stored.iter();
        let is_stored = stored
            .any(|batch| batch.incarnation == self.incarnation && batch.number >= content.number);
        if is_stored || content.batch.is_empty() {
            content.next_batch(unix_ms());
        }
        let tenants = content.batch.iter().map(|(tenant, counts)| peer::TenantRequestCounts {
            tenant: tenant.0,
            counts: counts.encode(),
        });
        let answer = peer::RequestCountAnswer {
            member,
            tenants: tenants.collect(),
            batch: Some(peer::RequestCountBatch {
                incarnation: self.incarnation,
                number: content.number,
            }),
        };
        Ok(answer.encode_to_vec().into())
    }
}

impl Content {
    /// Counts these tenants from now on.
    fn follow(&mut self, wanted: &HashSet<TenantId>) {
        self.tenants.retain(|tenant, _| wanted.contains(tenant));
        for tenant in wanted {
            self.tenants.entry(*tenant).or_default();
        }
    }

    /// Begins the next batch with everything but the present slots.
    fn next_batch(&mut self, now_ms: u64) {
        self.batch.clear();
        for (tenant, own) in &mut self.tenants {
            own.begin_slot(now_ms / SLOT_MS);
            let counts = std::mem::take(&mut own.counts);
            if !counts.is_empty() {
                self.batch.insert(*tenant, counts);
            }
        }
        if !self.batch.is_empty() {
            self.number += 1;
        }
    }
}

impl RequestObserver for RequestCounts {
    fn is_active(&self) -> bool {
        Self::is_active(self)
    }

    fn observe(&self, tenant: TenantId, kind: RequestKind, latency: Option<Duration>) {
        let signal = match kind {
            RequestKind::Read => Signal::Reads,
            RequestKind::Write => Signal::Writes,
        };
        Self::observe(self, tenant, signal, latency);
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    const TENANT: TenantId = TenantId(3);

    fn ask(
        counts: &RequestCounts,
        stored: Vec<peer::RequestCountBatch>,
    ) -> peer::RequestCountAnswer {
        let question = peer::RequestCountQuestion { tenants: vec![TENANT.0], stored };
        let answer = counts.answer(7, question.encode_to_vec().into()).unwrap();
        peer::RequestCountAnswer::decode(answer).unwrap()
    }

    fn tally(answer: &peer::RequestCountAnswer) -> Tally {
        let mut sum = Tally::default();
        for tenant in &answer.tenants {
            for tally in Counts::decode(&tenant.counts).unwrap().0.values() {
                sum.add(tally);
            }
        }
        sum
    }

    #[test]
    fn other_clients_count_like_one_client() {
        let counts = RequestCounts::default();
        let now_ms = unix_ms() - 100 * SLOT_MS;
        counts.observe_at(TENANT, Signal::Writes, None, now_ms);
        assert!(!counts.is_active() && ask(&counts, vec![]).tenants.is_empty(), "not wanted yet");
        for slot in 0..3 {
            let at_ms = now_ms + slot * SLOT_MS;
            for _ in 0..3 {
                counts.observe_at(TENANT, Signal::Writes, Some(Duration::from_millis(7)), at_ms);
            }
            counts.observe_at(TENANT, Signal::Writes, None, at_ms);
        }
        let answer = ask(&counts, vec![]);
        let found = tally(&answer);
        assert_eq!((found.good, found.bad), (9, 3));
        assert_eq!((found.up_ms, found.down_ms), (22_500, 7_500));
        assert_eq!(found.within(10), (9, 0));
    }

    #[test]
    fn a_batch_stays_until_it_is_stored_and_a_repeated_report_is_counted_once() {
        let counts = RequestCounts::default();
        let mut reported = Counts::default();
        let one = Tally { bad: 1, down_ms: 5, ..Tally::default() };
        reported.add(Signal::Reads, 9, &one);
        assert!(!counts.report(TENANT, "a", 1, &reported));
        ask(&counts, vec![]);
        assert!(counts.report(TENANT, "a", 1, &reported));
        assert!(counts.report(TENANT, "a", 1, &reported));
        assert!(counts.report(TENANT, "b", 1, &reported));
        let first = ask(&counts, vec![]);
        assert_eq!(tally(&first).bad, 2);
        counts.report(TENANT, "a", 2, &reported);
        assert_eq!(tally(&ask(&counts, vec![])).bad, 2, "the same batch");
        let second = ask(&counts, first.batch.into_iter().collect());
        assert_eq!((tally(&second).bad, second.batch.unwrap().number), (1, 2));
    }

    #[test]
    fn many_clients_of_a_tenant_leave_room_for_those_of_others() {
        let counts = RequestCounts::default();
        let tenants = vec![TENANT.0, 4];
        let question = peer::RequestCountQuestion { tenants, stored: vec![] };
        counts.answer(7, question.encode_to_vec().into()).unwrap();
        let nothing = Counts::default();
        for client in 0..=CLIENTS_MAX {
            counts.report(TENANT, &client.to_string(), 1, &nothing);
        }
        let mut reported = Counts::default();
        reported.add(Signal::Reads, 9, &Tally { bad: 1, ..Tally::default() });
        for _ in 0..2 {
            counts.report(TenantId(4), "a", 1, &reported);
        }
        let answer = counts.answer(7, question.encode_to_vec().into()).unwrap();
        let answer = peer::RequestCountAnswer::decode(answer).unwrap();
        assert_eq!(tally(&answer).bad, 1, "a repeated report is counted once");
    }
}
