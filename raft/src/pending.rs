//! Pending writes of this member: each waits until this member applies its log entry.
//!
//! ```text
//!              queue                 send to the leader of term t
//!   waiting ----------> queued ------------------------------------> sent under t
//!                         ^                                             |
//!                         |   rejected under t, or                      |  applied here: result returned
//!                         |   an entry of a later term was applied      v
//!                         +------------------------------------------- removed
//! ```
//!
//! A write is sent for one term only: a leader of another term rejects it. Therefore, if this member has applied an
//! entry of a later term but not the write, the write is not in the committed log and never will be, and sending it
//! again is safe. So a write survives the loss of a leader without the client noticing, and is never applied twice. The
//! outcome is unknown only when a snapshot replaces the state.

use std::sync::atomic::{AtomicU64, Ordering};

use meridian_core::command::Receipt;
use meridian_storage::mutant;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tracing::Span;

use crate::metrics;
use crate::runtime::{self, HashMap};
use crate::trace;
use crate::type_config::Envelope;
use crate::unavailable::Unavailable;

/// The result of a write.
pub type Outcome = Result<Receipt, Unavailable>;

/// The pending writes, shared by proposing, sending and applying.
pub struct PendingWrites {
    origin: u64,
    next: AtomicU64,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    writes: HashMap<u64, Write>,
    /// Sequence numbers of the writes to send, in order. Some of these writes may already be removed.
    queue: std::collections::VecDeque<u64>,
    /// The term of the last entry applied here.
    applied_term: u64,
}

struct Write {
    envelope: Envelope,
    urgent: bool,
    /// The term for which the write was sent; `None` while it is queued. It is queued again only when it certainly was
    /// not and will not be appended in that term.
    sent: Option<u64>,
    answer: oneshot::Sender<Outcome>,
    /// The span of the proposal.
    span: Span,
}

/// A write on its way to the leader.
#[derive(Clone, Debug)]
pub struct OutgoingWrite {
    pub envelope: Envelope,
    /// Whether it frees space or keeps leases alive.
    pub urgent: bool,
    /// The span of the proposal.
    pub span: Span,
}

impl PendingWrites {
    /// Creates an empty set. Sequence numbers begin at a random value, so that a restarted member does not mistake
    /// writes of its earlier process for its own.
    pub fn new(origin: u64) -> Self {
        let epoch = u64::from(runtime::random::<u32>()) << 32;
        Self { origin, next: AtomicU64::new(epoch), state: Mutex::default() }
    }

    /// The id of this member.
    pub fn origin(&self) -> u64 {
        self.origin
    }

    /// Queues a write. Returns its sequence number and a receiver for its result.
    pub fn add(&self, record: &bytes::Bytes, urgent: bool) -> (u64, oneshot::Receiver<Outcome>) {
        let seq = self.next.fetch_add(1, Ordering::Relaxed);
        let envelope = Envelope::new(self.origin, seq, record);
        let (answer, outcome) = oneshot::channel();
        let write = Write { envelope, urgent, sent: None, answer, span: Span::current() };
        let mut state = self.state.lock();
        state.writes.insert(seq, write);
        state.queue.push_back(seq);
        metrics::PROPOSALS_PENDING.set(state.writes.len() as i64);
        (seq, outcome)
    }

    /// Removes a write whose caller stopped waiting. Returns whether it may have been sent.
    pub fn remove(&self, seq: u64) -> bool {
        let mut state = self.state.lock();
        let removed = state.writes.remove(&seq);
        metrics::PROPOSALS_PENDING.set(state.writes.len() as i64);
        removed.is_some_and(|write| write.sent.is_some())
    }

    pub fn has_queued(&self) -> bool {
        let mut state = self.state.lock();
        let State { writes, queue, .. } = &mut *state;
        while queue.front().is_some_and(|seq| !writes.contains_key(seq)) {
            queue.pop_front();
        }
        !queue.is_empty()
    }

    /// Removes a write that is not on its way to a leader. Returns whether there was one.
    pub fn withdraw(&self, seq: u64) -> bool {
        let mut state = self.state.lock();
        let is_unsent = state.writes.get(&seq).is_some_and(|write| write.sent.is_none());
        is_unsent && state.writes.remove(&seq).is_some()
    }

    /// Takes queued writes to send them in a term: up to `count_max` writes and `bytes_max` bytes, but at least one if
    /// there is any. All of them are urgent or none is.
    pub fn take(&self, term: u64, count_max: usize, bytes_max: usize) -> Vec<OutgoingWrite> {
        let mut state = self.state.lock();
        let State { writes, queue, applied_term } = &mut *state;
        if term < *applied_term {
            // The caller's leader has already been replaced.
            return vec![];
        }
        let mut taken: Vec<OutgoingWrite> = vec![];
        let mut bytes = 0;
        while let Some(seq) = queue.front() {
            let Some(write) = writes.get_mut(seq).filter(|write| write.sent.is_none()) else {
                queue.pop_front();
                continue;
            };
            let size = write.envelope.as_bytes().len();
            let full = taken.len() >= count_max || bytes + size > bytes_max;
            let other_urgency = taken.first().is_some_and(|first| first.urgent != write.urgent);
            if !taken.is_empty() && (full || other_urgency) {
                break;
            }
            write.sent = Some(term);
            bytes += size;
            taken.push(OutgoingWrite {
                envelope: write.envelope.clone(),
                urgent: write.urgent,
                span: write.span.clone(),
            });
            queue.pop_front();
        }
        taken
    }

    /// Queues writes again, at the front, that were taken but certainly not sent.
    pub fn requeue_unsent(&self, writes: &[OutgoingWrite]) {
        let mut state = self.state.lock();
        for outgoing in writes.iter().rev() {
            let seq = outgoing.envelope.seq();
            if let Some(write) = state.writes.get_mut(&seq) {
                write.sent = None;
                state.queue.push_front(seq);
            }
        }
    }

    /// Queues a write again that the leader of a term certainly did not append.
    pub fn requeue(&self, seq: u64, term: u64) {
        let mut state = self.state.lock();
        if let Some(write) = state.writes.get_mut(&seq)
            && write.sent == Some(term)
        {
            write.sent = None;
            state.queue.push_back(seq);
        }
    }

    /// Fails a write that certainly was not and will not be appended.
    pub fn fail(&self, seq: u64, term: u64, error: Unavailable) {
        let mut state = self.state.lock();
        let is_current = state.writes.get(&seq).is_some_and(|write| write.sent == Some(term));
        if is_current && let Some(write) = state.writes.remove(&seq) {
            let _ = write.answer.send(Err(error));
        }
    }

    /// Completes the writes among entries that were applied and published, and queues the writes again that a leader of
    /// an earlier term did not commit. Returns whether any write was queued again.
    pub fn complete(&self, receipts: Vec<(u64, Receipt)>, term: u64) -> bool {
        let mut state = self.state.lock();
        for (seq, receipt) in receipts {
            if let Some(write) = state.writes.remove(&seq) {
                trace::applied(&write.span, receipt.log_id.index);
                let _ = write.answer.send(Ok(receipt));
            }
        }
        metrics::PROPOSALS_PENDING.set(state.writes.len() as i64);
        let mut resends_early = false;
        if mutant::is_on("resend-what-may-have-arrived") {
            resends_early = true;
        }
        if term <= state.applied_term && !resends_early {
            return false;
        }
        state.applied_term = term;
        let State { writes, queue, .. } = &mut *state;
        let mut lost: Vec<u64> = writes
            .iter()
            .filter(|(_, write)| write.sent.is_some_and(|sent| sent < term || resends_early))
            .map(|(seq, _)| *seq)
            .collect();
        lost.sort_unstable();
        for seq in &lost {
            if let Some(write) = writes.get_mut(seq) {
                write.sent = None;
                queue.push_back(*seq);
            }
        }
        !lost.is_empty()
    }

    /// A snapshot replaced the state: fails the writes that were sent before, because it is unknown whether the
    /// snapshot contains them.
    pub fn fail_unknown(&self, term: u64) {
        let mut state = self.state.lock();
        state.applied_term = state.applied_term.max(term);
        let unknown: Vec<u64> = state
            .writes
            .iter()
            .filter(|(_, write)| write.sent.is_some_and(|sent| sent <= term))
            .map(|(seq, _)| *seq)
            .collect();
        for seq in unknown {
            if let Some(write) = state.writes.remove(&seq) {
                let _ = write.answer.send(Err(Unavailable::OutcomeUnknown));
            }
        }
    }

    /// This member does not apply entries any more: fails the queued writes with `reason` and, with `sent`, also those that
    /// were sent, because their outcome stays unknown here.
    pub fn cut_off(&self, reason: Unavailable, sent: bool) {
        let mut state = self.state.lock();
        let State { writes, queue, .. } = &mut *state;
        if writes.is_empty() {
            return;
        }
        let lost = writes.extract_if(|_, write| sent || write.sent.is_none());
        for (_, write) in lost {
            let error = if write.sent.is_some() { Unavailable::OutcomeUnknown } else { reason };
            let _ = write.answer.send(Err(error));
        }
        queue.retain(|seq| writes.contains_key(seq));
        metrics::PROPOSALS_PENDING.set(writes.len() as i64);
    }

    /// Fails all writes because the member is stopping.
    pub fn stop(&self) {
        let mut state = self.state.lock();
        state.queue.clear();
        for (_, write) in state.writes.drain() {
            let error = if write.sent.is_some() {
                Unavailable::OutcomeUnknown
            } else {
                Unavailable::Stopped
            };
            let _ = write.answer.send(Err(error));
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]
    use bytes::Bytes;
    use meridian_core::command::{Reply, Verdict};
    use meridian_core::revision::LogId;

    use super::*;

    fn receipt(term: u64) -> Receipt {
        Receipt {
            log_id: LogId { term, index: 9 },
            revision: 2,
            verdict: Verdict::Applied(Reply::Done),
        }
    }

    fn record() -> Bytes {
        Bytes::from_static(b"record")
    }

    #[test]
    fn a_write_is_answered_when_it_is_applied_here() {
        let waiters = PendingWrites::new(1);
        let (seq, mut outcome) = waiters.add(&record(), false);
        assert_eq!(waiters.take(3, 10, 1000)[0].envelope.seq(), seq);
        assert!(!waiters.complete(vec![(seq, receipt(3))], 3));
        assert_eq!(outcome.try_recv().unwrap(), Ok(receipt(3)));
    }

    #[test]
    fn a_write_that_its_leader_lost_is_sent_again_in_a_later_term() {
        let waiters = PendingWrites::new(1);
        let (seq, mut outcome) = waiters.add(&record(), false);
        assert_eq!(waiters.take(3, 10, 1000).len(), 1);
        assert!(!waiters.complete(vec![], 3), "its own term may still commit it");
        assert!(!waiters.has_queued());
        assert!(waiters.complete(vec![], 4));
        assert!(outcome.try_recv().is_err());
        assert!(waiters.take(3, 10, 1000).is_empty(), "never again to the old leader");
        assert_eq!(waiters.take(4, 10, 1000)[0].envelope.seq(), seq);
    }

    #[test]
    fn a_late_refusal_does_not_send_a_write_twice() {
        let waiters = PendingWrites::new(1);
        let (seq, _outcome) = waiters.add(&record(), false);
        waiters.take(3, 10, 1000);
        waiters.requeue(seq, 3);
        assert_eq!(waiters.take(4, 10, 1000).len(), 1);
        waiters.requeue(seq, 3);
        assert!(waiters.take(4, 10, 1000).is_empty());
    }

    #[test]
    fn after_a_snapshot_only_writes_that_were_never_sent_continue() {
        let waiters = PendingWrites::new(1);
        let (_, mut sent) = waiters.add(&record(), false);
        waiters.take(3, 1, 1000);
        let (_, mut queued) = waiters.add(&record(), false);
        waiters.fail_unknown(3);
        assert_eq!(sent.try_recv().unwrap(), Err(Unavailable::OutcomeUnknown));
        assert!(queued.try_recv().is_err());
        assert_eq!(waiters.take(3, 10, 1000).len(), 1);
    }

    #[test]
    fn a_member_without_further_entries_fails_its_writes_and_says_which_may_take_effect() {
        let waiters = PendingWrites::new(1);
        let (_, mut sent) = waiters.add(&record(), false);
        waiters.take(3, 1, 1000);
        let (_, mut queued) = waiters.add(&record(), false);
        waiters.cut_off(Unavailable::LeftBehind, false);
        assert_eq!(queued.try_recv().unwrap(), Err(Unavailable::LeftBehind));
        assert!(sent.try_recv().is_err(), "it may still be applied here");
        assert!(!waiters.has_queued());
        waiters.cut_off(Unavailable::LeftBehind, true);
        assert_eq!(sent.try_recv().unwrap(), Err(Unavailable::OutcomeUnknown));
    }

    #[test]
    fn batches_are_limited_and_do_not_mix_urgent_with_normal_writes() {
        let waiters = PendingWrites::new(1);
        let mut outcomes = vec![];
        for urgent in [false, false, false, true] {
            outcomes.push(waiters.add(&record(), urgent));
        }
        assert_eq!(waiters.take(1, 2, 1000).len(), 2);
        assert_eq!(waiters.take(1, 10, 1).len(), 1, "at least one");
        assert!(waiters.take(1, 10, 1000)[0].urgent);
    }

    #[test]
    fn a_forgotten_write_is_not_sent() {
        let waiters = PendingWrites::new(1);
        let (first, _a) = waiters.add(&record(), false);
        let (second, _b) = waiters.add(&record(), false);
        assert!(!waiters.remove(first));
        assert_eq!(waiters.take(1, 10, 1000)[0].envelope.seq(), second);
        assert!(waiters.remove(second), "it may have been sent");
    }
}
