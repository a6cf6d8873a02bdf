//! The steps of the last hour.

use std::collections::VecDeque;

use meridian_core::time::HOUR_MS;

use crate::controller::Limits;
use crate::controller::step::{Reason, Step};
use crate::setting::StepRecord;

/// The maximum number of remembered steps.
const STEPS_MAX: usize = 1_000;
/// How often the pause after failed transfers doubles at most.
const DOUBLINGS_MAX: usize = 10;

/// The steps of the last hour, successful or not. They limit the number of further steps, so that an error in the
/// assessment of the cluster cannot cause endless changes.
#[derive(Clone, Debug, Default)]
pub struct StepHistory(VecDeque<PastStep>);

#[derive(Clone, Copy, Debug)]
struct PastStep {
    at_ms: u64,
    is_transfer: bool,
    succeeded: bool,
}

impl StepHistory {
    /// The history from the steps that former leaders recorded, oldest first. `now_ms` is the current time since 1970.
    /// The clock of a former leader may have been ahead: its steps count as steps of this moment.
    pub fn of_records(records: &[StepRecord], now_ms: u64) -> Self {
        let recent = records.iter();
        let recent = recent.filter(|record| record.unix_ms.saturating_add(HOUR_MS) > now_ms);
        Self(
            recent
                .map(|record| PastStep {
                    at_ms: record.unix_ms.min(now_ms),
                    is_transfer: record.is_transfer,
                    succeeded: record.error.is_none(),
                })
                .collect(),
        )
    }

    /// Records a step that was executed or failed.
    pub fn record(&mut self, step: &Step, succeeded: bool, now_ms: u64) {
        if matches!(step, Step::Nothing | Step::Wait) {
            return;
        }
        let is_old = |past: &PastStep| past.at_ms.saturating_add(HOUR_MS) <= now_ms;
        while self.0.front().is_some_and(is_old) || self.0.len() >= STEPS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(PastStep {
            at_ms: now_ms,
            is_transfer: matches!(step, Step::MoveLeadership { .. }),
            succeeded,
        });
    }

    /// Why the voters cannot be changed now. The replacement of lost voters may use the whole budget, everything else
    /// half of it.
    pub(crate) fn vote_obstacle(
        &self,
        limits: &Limits,
        is_repair: bool,
        now_ms: u64,
    ) -> Option<Reason> {
        let most = if is_repair { limits.steps_per_hour } else { limits.steps_per_hour / 2 };
        let failure = self.failure(false, limits.calm_ms, now_ms);
        failure.or_else(|| self.budget(most, now_ms))
    }

    /// Why leadership cannot move now. Writes wait during a transfer, so a transfer that keeps failing is tried less and
    /// less often.
    pub(crate) fn transfer_obstacle(&self, limits: &Limits, now_ms: u64) -> Option<Reason> {
        let transfers = self.0.iter().rev().filter(|past| past.is_transfer);
        let failures = transfers.take_while(|past| !past.succeeded).count();
        let doublings = failures.saturating_sub(1).min(DOUBLINGS_MAX);
        let pause_ms = (limits.calm_ms << doublings).min(limits.transfer_pause_ms);
        let failure = self.failure(true, pause_ms, now_ms);
        failure.or_else(|| self.budget(limits.steps_per_hour / 2, now_ms))
    }

    /// The rest of the pause after the last failed step of a kind.
    fn failure(&self, is_transfer: bool, pause_ms: u64, now_ms: u64) -> Option<Reason> {
        let mut latest = self.0.iter().rev();
        let latest = latest.find(|past| past.is_transfer == is_transfer)?;
        let until_ms = latest.at_ms.saturating_add(pause_ms);
        let wait_ms = until_ms.saturating_sub(now_ms);
        (!latest.succeeded && wait_ms > 0).then_some(Reason::StepFailed { wait_ms })
    }

    /// The time until fewer than `most` steps are within an hour.
    fn budget(&self, most: usize, now_ms: u64) -> Option<Reason> {
        let blocking = self.0.len().checked_sub(most.max(1))?;
        let blocking = self.0.get(blocking)?;
        let until_ms = blocking.at_ms.saturating_add(HOUR_MS);
        let wait_ms = until_ms.saturating_sub(now_ms);
        (wait_ms > 0).then_some(Reason::BudgetUsed { most, wait_ms })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROMOTE: Step = Step::Promote { member: 1 };

    #[test]
    fn the_budget_is_renewed_as_steps_become_older_than_an_hour() {
        let limits = Limits { steps_per_hour: 4, ..Limits::default() };
        let mut history = StepHistory::default();
        for minute in 0..4 {
            let now_ms = minute * 60_000;
            assert_eq!(history.vote_obstacle(&limits, true, now_ms), None);
            let others = history.vote_obstacle(&limits, false, now_ms);
            assert_eq!(others.is_some(), minute >= 2, "half is for repairs");
            history.record(&PROMOTE, true, now_ms);
        }
        let wait_ms = HOUR_MS - 4 * 60_000;
        let used = Reason::BudgetUsed { most: 4, wait_ms };
        assert_eq!(history.vote_obstacle(&limits, true, 4 * 60_000), Some(used));
        assert_eq!(history.vote_obstacle(&limits, true, HOUR_MS), None);
        assert!(history.vote_obstacle(&limits, false, HOUR_MS).is_some());
    }

    #[test]
    fn a_new_leader_continues_with_the_steps_of_the_former_one() {
        let limits = Limits { steps_per_hour: 4, ..Limits::default() };
        let now_ms = 10 * HOUR_MS;
        let record = |unix_ms, error: Option<&str>| StepRecord {
            unix_ms,
            error: error.map(Into::into),
            ..StepRecord::default()
        };
        let old = record(now_ms - HOUR_MS, None);
        let records = [old, record(now_ms - 2, None), record(now_ms + 5_000, None)];
        let history = StepHistory::of_records(&records, now_ms);
        assert_eq!(history.vote_obstacle(&limits, true, now_ms), None);
        assert!(history.vote_obstacle(&limits, false, now_ms).is_some());
        let failed = StepHistory::of_records(&[record(now_ms, Some("e"))], now_ms);
        let wait_ms = limits.calm_ms;
        let pause = Reason::StepFailed { wait_ms };
        assert_eq!(failed.vote_obstacle(&limits, true, now_ms), Some(pause));
    }

    #[test]
    fn a_failed_step_is_followed_by_a_pause_for_steps_of_its_kind() {
        let limits = Limits::default();
        let mut history = StepHistory::default();
        let mut now_ms = 0;
        for pause in [30_000, 60_000, 120_000, 240_000, 480_000, 600_000, 600_000] {
            history.record(&Step::MoveLeadership { to: 1 }, false, now_ms);
            history.record(&Step::Wait, true, now_ms);
            let wait = Reason::StepFailed { wait_ms: 1 };
            let last = now_ms + pause - 1;
            assert_eq!(history.transfer_obstacle(&limits, last), Some(wait));
            assert_eq!(history.transfer_obstacle(&limits, last + 1), None);
            assert_eq!(history.vote_obstacle(&limits, false, now_ms), None);
            now_ms += pause;
        }
    }
}
