//! For how long an instance has used its values without a restart or a failure.
//!
//! Reports say this themselves, so it survives a change of the leader. The leader adds what it has
//! seen, for programs that report no time.
//!
//! An instance that restarts with new values may do so again after the same time. It therefore has
//! to use them for twice as long as it did before ([`required_ms`]). So a program that crashes
//! every 12 seconds is no evidence for a step of 10 seconds, nor for a later one.
//!
//! Other changes and rotations also alter the content, and `meridian run` then restarts its command.
//! That is no crash, so the time goes on.

use crate::evidence::PROOF_MS_MAX;
use crate::observation::Sighting;

/// Times that differ less belong to the same start: several processes can have the name of one
/// instance, and messages need some time.
const SAME_START_MS: u64 = 2_000;

/// Since when an instance has certainly used the old or the new values, by the clock of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Endurance {
    pub began_ms: u64,
    /// Whether it could not use its content before, either.
    pub was_failing: bool,
    /// The same time for its exact content, which other changes alter too.
    content_ms: u64,
    /// Whether it has taken the new values. Its reports do not show this just after another change.
    has_new_values: bool,
}

impl Endurance {
    pub fn of(first: &Sighting) -> Self {
        let began_ms = first.began_ms.unwrap_or(first.reported_ms);
        let has_new_values = first.usage.is_applied;
        Self { began_ms, was_failing: false, content_ms: began_ms, has_new_values }
    }

    /// Adds the next sighting. Returns whether the instance has restarted with the same content.
    pub fn add(&mut self, before: &Sighting, now: &Sighting) -> bool {
        let anew = Self::of(now);
        if before.content != now.content {
            let has_run_on = before.is_connected
                && !before.has_failure
                && (now.is_unbroken || now.requests >= before.requests);
            let is_switch = anew.has_new_values && !self.has_new_values;
            let kept = if has_run_on && !is_switch { *self } else { anew };
            *self = Self { was_failing: before.has_failure, content_ms: anew.content_ms, ..kept };
            return false;
        }

        // Without a time, only the count of requests shows a restart, because it begins at zero.
        if now.is_unbroken || now.began_ms.is_none() && now.requests >= before.requests {
            return false;
        }
        let has_restarted = is_later(anew.content_ms, self.content_ms);
        let has_other_change = self.began_ms < self.content_ms;
        self.content_ms = self.content_ms.max(anew.content_ms);
        if has_restarted || !has_other_change {
            self.began_ms = self.content_ms;
        }
        has_restarted
    }

    /// Notes that the rollout gives it the committed values.
    pub fn withdraw(&mut self) {
        self.has_new_values = false;
    }
}

/// Whether a start is clearly later than a time.
pub fn is_later(began_ms: u64, than_ms: u64) -> bool {
    began_ms > than_ms.saturating_add(SAME_START_MS)
}

/// How long an instance must have used the new values in a step of this length, if it began this
/// long after it could have received them.
pub fn required_ms(hold_ms: u64, late_ms: u64) -> u64 {
    if !is_later(late_ms, 0) {
        return hold_ms;
    }
    hold_ms.max(late_ms.saturating_mul(2).min(PROOF_MS_MAX))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::indexing_slicing, reason = "tests")]

    use meridian_core::time::MINUTE_MS;

    use super::*;

    /// The start and the number of restarts after reports: their time, start, requests and content.
    fn after(reports: &[(u64, Option<u64>, u64, i64)]) -> (u64, usize) {
        let each = reports.iter().map(|&(reported_ms, began_ms, requests, revision)| Sighting {
            reported_ms,
            began_ms,
            requests,
            content: vec![(None, revision)],
            ..Sighting::default()
        });
        let all: Vec<Sighting> = each.collect();
        let mut endurance = Endurance::of(&all[0]);
        let restarts = all.windows(2).filter(|pair| endurance.add(&pair[0], &pair[1])).count();
        (endurance.began_ms, restarts)
    }

    #[test]
    fn the_leader_recognises_restarts() {
        let own = |reported_ms, began_ms| (reported_ms, Some(began_ms), 0, 1);
        assert_eq!(after(&[own(1_000, 500), own(11_000, 500), own(21_000, 500)]), (500, 0));
        // A crash after 12 seconds, and again.
        assert_eq!(
            after(&[own(1_000, 500), own(14_000, 13_000), own(27_000, 26_000)]),
            (26_000, 2)
        );
        // Two processes with the same name report in turn.
        assert_eq!(after(&[own(1_000, 500), own(2_000, 900), own(3_000, 500)]), (900, 0));
        // A change of the content is no restart.
        assert_eq!(after(&[(1_000, Some(100), 0, 0), own(14_000, 13_000)]), (13_000, 0));
    }

    #[test]
    fn without_a_time_only_what_the_leader_has_seen_counts() {
        let other = |reported_ms, requests| (reported_ms, None, requests, 1);
        assert_eq!(after(&[other(5_000, 10), other(15_000, 20), other(25_000, 30)]), (5_000, 0));
        // Its requests are counted from zero again.
        assert_eq!(after(&[other(5_000, 10), other(15_000, 20), other(25_000, 3)]), (25_000, 1));
    }

    #[test]
    fn an_instance_that_restarts_has_to_run_for_twice_as_long() {
        for (hold_ms, late_ms, required) in [
            (10_000, 0, 10_000),
            // It has received the values later than others.
            (10_000, 1_500, 10_000),
            (10_000, 12_000, 24_000),
            (5_000, 160_000, 320_000),
            (30 * MINUTE_MS, 10 * MINUTE_MS, 30 * MINUTE_MS),
            (10 * MINUTE_MS, 24 * 60 * MINUTE_MS, 60 * MINUTE_MS),
            (0, 1_000, 0),
        ] {
            assert_eq!(required_ms(hold_ms, late_ms), required, "{hold_ms} {late_ms}");
        }
    }
}
