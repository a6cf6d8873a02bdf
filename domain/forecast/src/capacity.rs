//! From the expected load to a number of replicas.
//!
//! ```text
//!   wanted = ceil(highest load of a slot, with the confidence / load of a replica), within the limits of the document
//! ```
//!
//! The value is the lower limit of reactive scaling, which reacts to everything that no forecast knows.

use crate::accuracy::{Accuracy, Backtest, Margin, ROUNDING};
use crate::documents::Scaling;
use crate::history::{DAY, History, SLOT_MS};
use crate::method::{Expected, Pattern, forecast};

/// The length of a plan. It is used as long if the metric cannot be read.
pub const PLANNED_SLOTS: usize = 2 * DAY;
/// The days whose forecasts are compared with the values.
const COMPARED_DAYS: usize = 28;

/// A forecast with its accuracy.
#[derive(Clone, Debug, PartialEq)]
pub struct Outlook {
    pub pattern: Pattern,
    /// That of the method, also while the value a week earlier replaces it.
    pub accuracy: Accuracy,
    /// The expected values: those of the history as they would have been forecast, and of the slots after it.
    pub expected: Vec<Option<Expected>>,
    /// Between an expected value and the one that is not exceeded with the confidence.
    pub margin: Margin,
}

/// Forecasts the slots after a history. `days`: how far a forecast looks back.
pub fn outlook(history: &History, days: u64, confidence: f64) -> Outlook {
    let slots = &history.slots;
    let pattern_after = |known| Pattern::of(known, days as usize);
    let mut pattern = pattern_after(history.days());
    let mut backtest = Backtest::new(slots, DAY, COMPARED_DAYS, pattern_after);
    let accuracy = backtest.accuracy(slots, DAY, confidence);
    if accuracy.is_worse_than_last_week() {
        pattern = Pattern::LastWeek;
        backtest = Backtest::new(slots, DAY, COMPARED_DAYS, |_| pattern);
    }
    let margin = backtest.margin(confidence);
    let mut expected = backtest.expected;
    expected.extend(forecast(slots, DAY, pattern, PLANNED_SLOTS));
    Outlook { pattern, accuracy, expected, margin }
}

/// The wanted replicas of the slots from a time on, as far as the outlook reaches. They follow real time, in which clocks skip or repeat
/// slots of the history.
pub fn plan(scaling: &Scaling, history: &History, outlook: &Outlook, plan_ms: u64) -> Vec<i64> {
    let times = (0..PLANNED_SLOTS as u64).map(|slot| plan_ms + slot * SLOT_MS);
    let ahead = times.map_while(|at_ms| outlook.expected.get(history.index(scaling.zone, at_ms)));
    let mut last = scaling.min;
    let wanted = ahead.map(|expected| {
        // A gap in the forecast keeps the value before it.
        if let Some(load) = expected {
            let replicas = outlook.margin.above(*load) / scaling.load * (1.0 - ROUNDING);
            last = (replicas.ceil() as i64).clamp(scaling.min, scaling.max);
        }
        last
    });
    wanted.collect()
}

/// The replicas of a plan that begins at a time, for now and the time until new capacity is there.
pub fn wanted(plan: &[i64], plan_ms: u64, lead_ms: u64, now_ms: u64) -> Option<i64> {
    let first = now_ms.checked_sub(plan_ms)? / SLOT_MS;
    let last = (now_ms + lead_ms - plan_ms) / SLOT_MS;
    let part = plan.get(first as usize..)?;
    part.iter().take((last - first + 1) as usize).max().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capacity_is_there_before_the_load() {
        let plan = [2, 2, 7, 3];
        let at = |slot: u64, lead_ms| wanted(&plan, 0, lead_ms, slot * SLOT_MS);
        assert_eq!(
            (at(0, 0), at(1, SLOT_MS), at(2, 0), at(3, 0)),
            (Some(2), Some(7), Some(7), Some(3))
        );
        assert_eq!((at(4, 0), wanted(&plan, 5, 0, 4)), (None, None));
    }
}
