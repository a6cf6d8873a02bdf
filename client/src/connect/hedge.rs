//! Hedged reads: if a member takes unusually long, a second one is asked, too, and the first response counts.
//!
//! ```text
//!   first member   |------------------------ slow ----------->  cancelled
//!   second member            |---- response ---> returned
//!                  ^ 95 % of all reads end before this time
//! ```
//!
//! See Dean, Barroso: The Tail at Scale, 2013. Each read earns a fiftieth of a hedge, so hedges add at most 2 % to the load,
//! also while all members are slow. Writes are never hedged.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tonic::Status;

use super::call::{Answered, Attempt, Message, SendRequest};
use super::{Client, Member};
use crate::retry::{Effect, Verdict, verdict};

/// The minimum wait before a second member is asked.
const DELAY_MIN: Duration = Duration::from_millis(2);
/// The wait before the first response is known.
const DELAY_FIRST: Duration = Duration::from_millis(50);
/// Reads per hedge.
const READS_PER_HEDGE: u32 = 50;
/// The maximum number of saved hedges, in reads. Enough for the requests that are waiting when a member dies.
const SAVED_MAX: u32 = 50 * READS_PER_HEDGE;

/// The latency of the reads of a client, and the number of hedges that it may send.
#[derive(Debug)]
pub(crate) struct Hedges {
    /// An estimate of the 95th percentile, in microseconds. Zero before the first response.
    p95_us: AtomicU64,
    /// Reads that were not used for a hedge yet.
    saved: AtomicU32,
}

impl Hedges {
    pub(super) fn new() -> Self {
        Self { p95_us: AtomicU64::new(0), saved: AtomicU32::new(10 * READS_PER_HEDGE) }
    }

    /// The time after which a second member is asked.
    fn delay(&self) -> Duration {
        match self.p95_us.load(Ordering::Relaxed) {
            0 => DELAY_FIRST,
            us => Duration::from_micros(us).max(DELAY_MIN),
        }
    }

    /// Records a read that took `elapsed`, or longer. The estimate rises by 19 parts for a slower read and falls by one part
    /// for a faster one, so it is stable where one of 20 reads is slower. Concurrent updates may be lost, which does not
    /// matter for an estimate.
    fn record(&self, elapsed: Duration) {
        let elapsed = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        let estimate = self.p95_us.load(Ordering::Relaxed);
        let part = (estimate / 1_000).max(1);
        let estimate = match estimate {
            0 => elapsed.saturating_mul(2),
            _ if elapsed > estimate => estimate.saturating_add(19 * part),
            _ => estimate.saturating_sub(part),
        };
        self.p95_us.store(estimate.max(1), Ordering::Relaxed);
        let add = |saved: u32| (saved < SAVED_MAX).then_some(saved + 1);
        let _ = self.saved.try_update(Ordering::Relaxed, Ordering::Relaxed, add);
    }

    /// Takes one hedge. Returns false if there is none.
    fn spend(&self) -> bool {
        let take = |saved: u32| saved.checked_sub(READS_PER_HEDGE);
        self.saved.try_update(Ordering::Relaxed, Ordering::Relaxed, take).is_ok()
    }
}

impl Client {
    /// Sends a read to `first`, and to another member if it takes unusually long. Returns the result with its member. The
    /// failure of the other member is already recorded.
    pub(super) async fn send_hedged(
        &self,
        first: Arc<Member>,
        tried_members: &[Arc<str>],
        attempt: &Attempt,
        send: &SendRequest<'_>,
    ) -> (Arc<Member>, Result<Answered<Message>, Status>) {
        let hedges = &self.pool().near.hedges;
        let (started, delay) = (Instant::now(), hedges.delay());
        let one = self.send_once(&first, attempt.clone(), send);
        tokio::pin!(one);
        if let Ok(outcome) = tokio::time::timeout(delay, &mut one).await {
            hedges.record(started.elapsed());
            return (Arc::clone(&first), outcome);
        }
        let Some(second) = self.choose_hedge(&first, tried_members) else {
            let outcome = one.await;
            hedges.record(started.elapsed());
            return (Arc::clone(&first), outcome);
        };
        let limit = attempt.limit.saturating_sub(delay);
        let mut attempt = attempt.clone();
        attempt.limit = limit;
        let two = self.send_once(&second, attempt, send);
        tokio::pin!(two);
        let is_final = |outcome: &Result<Answered<Message>, Status>| match outcome {
            Ok(_) => true,
            Err(status) => verdict(Effect::Read, false, status) == Verdict::Stop,
        };
        let result = tokio::select! {
            outcome = &mut one => {
                if is_final(&outcome) {
                    (Arc::clone(&first), outcome)
                } else {
                    if let Err(status) = &outcome {
                        self.record_failure(&first, status);
                    }
                    (Arc::clone(&second), two.await)
                }
            }
            outcome = &mut two => {
                if is_final(&outcome) {
                    self.record_lost_race(&first, started.elapsed());
                    (Arc::clone(&second), outcome)
                } else {
                    if let Err(status) = &outcome {
                        self.record_failure(&second, status);
                    }
                    (Arc::clone(&first), one.await)
                }
            }
        };
        hedges.record(started.elapsed());
        result
    }

    /// Selects the second member, if there is a healthy one and hedges are left.
    fn choose_hedge(&self, first: &Member, tried_members: &[Arc<str>]) -> Option<Arc<Member>> {
        let mut others = tried_members.to_vec();
        others.push(Arc::clone(first.url()));
        let other = self.pool().pick(None, false, &others);
        let is_useful =
            !others.contains(other.url()) && other.avoided_for().is_zero() && !other.is_cut_off();
        (is_useful && self.pool().near.hedges.spend() && self.inner().budget.spend())
            .then_some(other)
    }

    /// Records that another member answered first. A member to which this happens repeatedly counts as failed, because it may
    /// be cut off: its connection breaks only after some seconds.
    fn record_lost_race(&self, member: &Member, elapsed: Duration) {
        if member.lose_race(elapsed) {
            self.pool().mark_failed(member);
            self.pool().probe_now.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_estimate_approaches_the_95th_percentile() {
        let hedges = Hedges::new();
        // Latencies from 1 to 100 ms in a mixed order.
        for n in 0..200_000_u64 {
            hedges.record(Duration::from_millis(1 + n * 37 % 100));
        }
        let ms = hedges.delay().as_millis();
        assert!((90..=99).contains(&ms), "{ms} ms");
    }

    #[test]
    fn hedged_requests_add_at_most_two_percent() {
        let hedges = Hedges::new();
        while hedges.spend() {}
        let sent = (0..10_000)
            .filter(|_| {
                hedges.record(Duration::from_millis(1));
                hedges.spend()
            })
            .count();
        assert_eq!(sent, 200);
    }
}
