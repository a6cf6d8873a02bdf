//! Whether an instance keeps doing its work, judged by the requests that it counts.
//!
//! A program that hangs still reports, because the SDK has its own thread. Instances differ in
//! their traffic, so each is compared with its own earlier pace. The `trend` of the instances with
//! the old values lowers the expectation when the traffic of all falls.

use meridian_core::time::MINUTE_MS;

/// An instance keeps up if it serves at least one in this many of the expected requests.
const SLOWDOWN_MAX: f64 = 4.0;
/// The expected requests from which a shortfall holds the stage, and from which it is a hang.
const FALTERING_REQUESTS: f64 = 5.0;
const STALLED_REQUESTS: f64 = 40.0;
/// The usual pace is that of about this time, so that it follows the time of day.
const REMEMBERED_MS: u64 = 5 * MINUTE_MS;

/// Requests in a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Pace {
    pub requests: u64,
    pub ms: u64,
}

impl Pace {
    fn add(&mut self, other: Self) {
        self.requests = self.requests.saturating_add(other.requests);
        self.ms = self.ms.saturating_add(other.ms);
    }

    /// The requests that can be expected in a time. Two standard deviations are subtracted, so
    /// that a short measurement promises little.
    pub fn expected_in(self, ms: u64) -> f64 {
        let certain = ((self.requests as f64).sqrt() - 1.0).max(0.0).powi(2);
        certain * ms as f64 / self.ms.max(1) as f64
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Work {
    /// While it kept up.
    pub usual: Pace,
    /// Since it has kept up for the last time, and the requests that were expected since then.
    pub behind: Pace,
    pub expected: f64,
    /// Whether it has served a request with the new values, or was idle with the old ones.
    pub is_accounted_for: bool,
}

impl Work {
    /// Adds the requests between two reports. `trend` is at most 1.
    pub fn add(&mut self, counted: Pace, trend: f64) {
        self.expected += self.usual.expected_in(counted.ms) * trend;
        self.behind.add(counted);
        if self.behind.requests as f64 * SLOWDOWN_MAX < self.expected {
            // If the traffic of all ceases, the trend shows it only after some reports. What was
            // expected until then holds the stage, but must not grow into a hang.
            if trend * SLOWDOWN_MAX < 1.0 {
                self.behind.ms = 0;
            }
            return;
        }

        self.usual.add(self.behind);
        if self.usual.ms > REMEMBERED_MS {
            self.usual = Pace { requests: self.usual.requests / 2, ms: self.usual.ms / 2 };
        }
        (self.behind, self.expected) = (Pace::default(), 0.0);
    }

    pub fn is_faltering(&self) -> bool {
        self.expected >= FALTERING_REQUESTS
    }

    pub fn has_stalled_for(&self, ms: u64) -> bool {
        self.expected >= STALLED_REQUESTS && self.behind.ms >= ms
    }

    /// Whether a hang would show within a time.
    pub fn is_visible_in(&self, ms: u64) -> bool {
        self.usual.expected_in(ms) >= FALTERING_REQUESTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An instance after a minute with `before` requests in ten seconds, and one with `after`.
    fn work(before: u64, after: u64, trend: f64) -> Work {
        let mut work = Work::default();
        (0..6).for_each(|_| work.add(Pace { requests: before, ms: 10_000 }, 1.0));
        (0..6).for_each(|_| work.add(Pace { requests: after, ms: 10_000 }, trend));
        work
    }

    #[test]
    fn an_instance_is_compared_with_its_own_pace_and_with_the_others() {
        for (before, after, trend, is_faltering, has_stalled) in [
            (400, 400, 1.0, false, false),
            (400, 150, 1.0, false, false),
            (400, 40, 1.0, true, true),
            (400, 0, 1.0, true, true),
            // The traffic of all instances has fallen.
            (400, 40, 0.1, false, false),
            // So few requests hold the stage, but prove nothing.
            (3, 0, 1.0, true, false),
            (0, 0, 1.0, false, false),
        ] {
            let work = work(before, after, trend);
            let found = (work.is_faltering(), work.has_stalled_for(MINUTE_MS));
            assert_eq!(found, (is_faltering, has_stalled), "{before}, then {after}");
        }
    }

    #[test]
    fn an_instance_does_not_hang_if_the_traffic_of_all_has_ceased() {
        let (mut work, nothing) = (work(400, 400, 1.0), Pace { requests: 0, ms: 10_000 });
        work.add(nothing, 1.0);
        (0..30).for_each(|_| work.add(nothing, 0.0));
        assert!(work.is_faltering() && !work.has_stalled_for(30_000));

        // The others work again.
        (0..3).for_each(|_| work.add(nothing, 1.0));
        assert!(work.has_stalled_for(30_000));
    }
}
