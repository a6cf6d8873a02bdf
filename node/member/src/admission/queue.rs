//! Decides from the time that requests spend in a queue whether it accepts another one.
//!
//! ```text
//!   normal ---- periods in a row with a standing queue ----------> overloaded
//!     ^         - a tenth of the callers wait in vain, or            accepts what it can answer
//!     |         - it grows beyond 1,024 requests and half a second   within the target time
//!     '-------- one second without a refusal -------------------------'
//! ```
//!
//! As in CoDel (RFC 8289), a queue that empties soon is a burst, and only one that stands is overload. Unlike CoDel, this refuses
//! requests when they arrive, so their time is estimated: open requests divided by answers per second (Little's law).
//!
//! A slow member is not overloaded while its callers are few and wait. Neither is a member without a leader: its queue does not move
//! at all, and empties after the election.
//!
//! Deliberately absent: clocks and locks ([`super::overload`]).

use std::time::{Duration, Instant};

/// The time that an overloaded queue aims at. It may take twice as long before the limit is lowered.
const TARGET: Duration = Duration::from_millis(200);
/// The lowest target for impatient callers.
const TARGET_MIN: Duration = Duration::from_millis(25);
/// A period lasts at least this long, ...
const PERIOD: Duration = Duration::from_millis(100);
/// ... and until so many requests have ended.
const PERIOD_REQUESTS: u32 = 8;
/// The number of periods after which a queue stands.
const STANDING_PERIODS: u32 = 3;
/// The same for a long queue, which grows quickly. A single period may have contained an election.
const LONG_STANDING_PERIODS: u32 = 2;
/// Fewer open requests are no queue.
const OPEN_MIN: usize = 8;
/// So many open requests that need [`LONG_TIME`] are overload even if all callers wait: they delay everything else.
const LONG_OPEN: usize = 1024;
const LONG_TIME: Duration = Duration::from_millis(500);
/// Answers that take this long have been in the queue.
const WAITED: Duration = Duration::from_millis(50);
/// An overloaded queue always accepts so many open requests.
const LIMIT_MIN: usize = 4;
/// A caller who leaves earlier has not left because of the queue.
const PATIENCE_MIN: Duration = Duration::from_millis(50);
/// The overload ends after this time without a refusal. A shorter one would also end it between two waves of a flood.
const CALM: Duration = Duration::from_secs(1);

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The caller got an answer, which may be a rejection.
    Answered,
    /// The caller left, or the deadline passed.
    Missed,
}

/// The open requests of one kind.
#[derive(Debug)]
pub struct Queue {
    open: usize,
    period: Period,
    /// The number of periods in a row with a standing queue.
    standing: u32,
    /// Smoothed; `None` in the first period.
    answers_per_second: Option<f64>,
    limit: Option<Limit>,
}

/// The state of an overloaded queue.
#[derive(Debug)]
struct Limit {
    open_max: usize,
    target: Duration,
    /// The last refusal, or the beginning of the overload.
    refused: Instant,
}

#[derive(Debug)]
struct Period {
    began: Instant,
    /// The largest number of open requests.
    open_max: usize,
    /// The same in the period before.
    open_max_before: usize,
    answered: Times,
    missed: Times,
}

/// The times of some requests.
#[derive(Debug, Default)]
struct Times {
    count: u32,
    sum: Duration,
}

impl Times {
    fn add(&mut self, time: Duration) {
        self.count += 1;
        self.sum += time;
    }

    fn mean(&self) -> Duration {
        self.sum / self.count.max(1)
    }
}

impl Period {
    fn new(began: Instant, open: usize, open_max_before: usize) -> Self {
        Self {
            began,
            open_max: open,
            open_max_before,
            answered: Times::default(),
            missed: Times::default(),
        }
    }

    /// Whether at least a tenth of the callers waited in vain.
    fn has_misses(&self) -> bool {
        self.missed.count * 10 >= self.answered.count + self.missed.count
    }

    fn has_standing_queue(&self, rate: f64, has_leader: impl FnOnce() -> bool) -> bool {
        // Answers that have waited show a queue that moves. During an election there are none, or only quick ones from local data.
        let moves = self.answered.mean() >= WAITED;
        let open = self.open_max;
        let is_long = open >= LONG_OPEN && open as f64 > rate * LONG_TIME.as_secs_f64();
        // After a burst or an election, it shrinks.
        let grows = open > self.open_max_before + self.answered.count as usize / 10;
        is_long && grows && moves
            || open >= OPEN_MIN && self.has_misses() && (moves || has_leader())
    }
}

impl Queue {
    pub fn new(now: Instant) -> Self {
        Self {
            open: 0,
            period: Period::new(now, 0, 0),
            standing: 0,
            answers_per_second: None,
            limit: None,
        }
    }

    /// Whether the queue has no state that is worth keeping. A busy member works in large batches, so even a queue that stands is
    /// empty for moments, while its next requests wait in their sockets.
    pub fn is_idle(&self, now: Instant) -> bool {
        let Period { began, answered, missed, .. } = &self.period;
        let is_slow = self.standing > 0 || missed.count > 0 || answered.mean() >= WAITED;
        self.open == 0
            && match &self.limit {
                Some(limit) => now - limit.refused >= CALM,
                None => !is_slow || now - *began >= CALM,
            }
    }

    /// Adds a request, unless the queue is overloaded and full.
    pub fn try_add(&mut self, now: Instant) -> bool {
        if self.limit.take_if(|limit| now - limit.refused >= CALM).is_some() {
            self.standing = 0;
        }
        if let Some(limit) = self.limit.as_mut().filter(|limit| self.open >= limit.open_max) {
            limit.refused = now;
            return false;
        }
        self.add();
        true
    }

    /// Adds a request that must not be refused.
    pub fn add(&mut self) {
        self.open += 1;
        self.period.open_max = self.period.open_max.max(self.open);
    }

    /// Removes a request that says nothing about the queue.
    pub fn remove(&mut self) {
        self.open = self.open.saturating_sub(1);
    }

    /// Removes a request that has spent `time` here. `has_leader` tells whether the cluster works; it is called at most once per period.
    pub fn finish(
        &mut self,
        end: End,
        time: Duration,
        now: Instant,
        has_leader: impl FnOnce() -> bool,
    ) {
        match end {
            End::Answered => self.period.answered.add(time),
            End::Missed if time >= PATIENCE_MIN => self.period.missed.add(time),
            End::Missed => {}
        }
        let Period { began, answered, missed, .. } = &self.period;
        if now - *began >= PERIOD && answered.count + missed.count >= PERIOD_REQUESTS {
            self.end_period(now, has_leader);
        }
        self.remove();
    }

    fn end_period(&mut self, now: Instant, has_leader: impl FnOnce() -> bool) {
        let next = Period::new(now, self.open, self.period.open_max);
        let period = std::mem::replace(&mut self.period, next);
        let measured = f64::from(period.answered.count) / (now - period.began).as_secs_f64();
        let rate = self.answers_per_second.map_or(measured, |known| known.midpoint(measured));
        self.answers_per_second = Some(rate);
        if self.limit.is_none() {
            let stands = period.has_standing_queue(rate, has_leader);
            self.standing = if stands { self.standing + 1 } else { 0 };
            let is_long = period.open_max >= LONG_OPEN;
            if self.standing < if is_long { LONG_STANDING_PERIODS } else { STANDING_PERIODS } {
                return;
            }
        }
        let first = Limit { open_max: LIMIT_MIN, target: TARGET, refused: now };
        let limit = self.limit.get_or_insert(first);
        if period.has_misses() {
            limit.target = (period.missed.mean() / 4).clamp(TARGET_MIN, TARGET);
        }
        let fitting = ((rate * limit.target.as_secs_f64()) as usize).max(LIMIT_MIN);
        // Between distant members, requests take long without any queue. A lower limit would then lower the rate, and so itself again.
        let is_late = period.has_misses() || period.answered.mean() > 2 * limit.target;
        limit.open_max = if is_late { fitting } else { fitting.max(limit.open_max) };
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;

    /// A member that answers in order, simulated in steps of a millisecond.
    struct Member {
        queue: Queue,
        now: Instant,
        /// The arrivals of the open requests.
        open: VecDeque<Instant>,
        /// Answers per second.
        capacity: f64,
        /// The time of a request without a queue.
        latency: Duration,
        /// After this time a caller leaves.
        patience: Duration,
        has_leader: bool,
    }

    #[derive(Debug, Default)]
    struct Counts {
        answered: u32,
        missed: u32,
        refused: u32,
    }

    impl Member {
        fn new(capacity: f64, patience_ms: u64) -> Self {
            let now = Instant::now();
            Self {
                queue: Queue::new(now),
                now,
                open: VecDeque::new(),
                capacity,
                latency: Duration::ZERO,
                patience: Duration::from_millis(patience_ms),
                has_leader: true,
            }
        }

        /// Offers a multiple of the capacity.
        fn offer(&mut self, load: f64, ms: u32) -> Counts {
            let (mut counts, mut due, mut work) = (Counts::default(), 0.0, 0.0_f64);
            let per_ms = self.capacity / 1000.0;
            for _ in 0..ms {
                self.now += Duration::from_millis(1);
                due += load * per_ms;
                while due >= 1.0 {
                    due -= 1.0;
                    if self.queue.try_add(self.now) {
                        self.open.push_back(self.now);
                    } else {
                        counts.refused += 1;
                    }
                }
                work = if self.has_leader { work.min(1.0) + per_ms } else { 0.0 };
                while let Some(time) = self.open.front().map(|arrived| self.now - *arrived) {
                    let end = if time >= self.patience {
                        counts.missed += 1;
                        End::Missed
                    } else if work >= 1.0 && time >= self.latency {
                        work -= 1.0;
                        counts.answered += 1;
                        End::Answered
                    } else {
                        break;
                    };
                    self.open.pop_front();
                    self.queue.finish(end, time, self.now, || self.has_leader);
                }
            }
            counts
        }
    }

    #[test]
    fn overload_is_refused_and_the_capacity_is_used() {
        let members = [(10_000.0, 1000), (10_000.0, 150), (5000.0, 60_000), (20.0, 1000)];
        for (capacity, patience_ms) in members {
            for load in [1.5, 3.0, 10.0] {
                let mut member = Member::new(capacity, patience_ms);
                member.offer(load, 10_000);
                let counts = member.offer(load, 10_000);
                let case = format!("{capacity}/s, {patience_ms} ms, {load}: {counts:?}");
                assert!(f64::from(counts.answered) > 9.5 * capacity, "{case}");
                assert_eq!(counts.missed, 0, "{case}");
                assert!(member.open.len() as f64 <= capacity * 0.4, "{case}");
                member.offer(0.7, 500);
                assert_eq!(member.offer(0.7, 2000).refused, 0, "{case}");
                assert!(member.queue.limit.is_none(), "{case}");
            }
        }
    }

    #[test]
    fn bursts_are_not_refused() {
        let mut member = Member::new(10_000.0, 1000);
        for _ in 0..5 {
            for counts in [member.offer(20.0, 30), member.offer(0.5, 2000)] {
                assert_eq!(counts.refused + counts.missed, 0);
            }
        }
    }

    #[test]
    fn a_slow_member_with_patient_callers_refuses_nothing() {
        let mut member = Member::new(20.0, 60_000);
        assert_eq!(member.offer(5.0, 5000).refused, 0);
        assert_eq!(member.offer(1.0, 30_000).refused, 0);
    }

    #[test]
    fn nothing_is_refused_during_an_election() {
        for patience_ms in [1000, 7000] {
            let mut member = Member::new(10_000.0, patience_ms);
            member.offer(0.2, 1000);
            member.has_leader = false;
            assert_eq!(member.offer(0.2, 2000).refused, 0);
            member.has_leader = true;
            assert_eq!(member.offer(0.2, 2000).refused, 0);
        }
    }

    #[test]
    fn the_limit_does_not_shrink_because_members_are_distant() {
        let mut member = Member::new(10_000.0, 5000);
        member.latency = Duration::from_millis(300);
        member.offer(2.0, 30_000);
        let counts = member.offer(2.0, 10_000);
        assert!(counts.answered > 50_000, "{counts:?}");
    }
}
