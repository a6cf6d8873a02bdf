//! How good the forecasts of the last weeks would have been, computed again from the history.
//!
//! Each day is forecast at its beginning, with what was known then. The errors give the values for a confidence ([`Margin`]), and the
//! comparison with the value a week earlier decides whether the forecast is used at all.

use crate::method::{Expected, Pattern, Slots, forecast};

/// The days whose errors count.
const ERROR_DAYS: usize = 28;
/// Fewer days with errors say nothing about a confidence.
const ERROR_DAYS_MIN: usize = 7;
/// The last days, whose errors raise the margin if they alone exceed it more than twice as often as the confidence allows.
const RECENT_DAYS: usize = 3;
/// The part of the mean load that is added to each expected value for its spread. Otherwise nothing is learned where zero is expected.
const SPREAD_BASE: f64 = 0.1;
/// A smaller relative difference is one of rounding.
pub(crate) const ROUNDING: f64 = 1e-9;
/// The days in a row on which the forecast must be worse before it is switched off. A single holiday is no reason.
const WORSE_DAYS: u32 = 7;
/// A smaller error, in relation to the values, is good enough, also if the load hardly differs from week to week.
const ERROR_SHARE_MIN: f64 = 0.05;

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Accuracy {
    /// The mean error in relation to that of the value a week earlier.
    pub relative_error: f64,
    /// The share of values above the forecast with the confidence.
    pub exceeded: f64,
    /// How much this forecast was above the values, in relation to them.
    pub slack: f64,
    /// The number of compared values.
    pub values: u64,
    /// The last whole days in a row on which the value a week earlier was better.
    pub worse_days: u32,
}

impl Accuracy {
    /// Whether the value a week earlier was better for a week, so that the forecast must not be used.
    pub fn is_worse_than_last_week(&self) -> bool {
        self.worse_days >= WORSE_DAYS
    }
}

/// How far the value for a confidence is above the expected one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Margin {
    /// A number of [spreads](spread), for a week with this mean load.
    Spreads { count: f64, mean: f64 },
    /// A factor, while there are no errors to learn from.
    Factor(f64),
}

/// The unit of errors. Within a week, the errors of a count grow with its root: in relation to the count, they are larger at night than at
/// noon, and a common factor would be far too high for the busy hours. From week to week, they grow like the load.
fn spread(expected: Expected, mean: f64) -> f64 {
    ((expected.undiminished + SPREAD_BASE * mean) * mean).sqrt()
}

impl Margin {
    /// The value that is not exceeded with the confidence.
    pub fn above(self, expected: Expected) -> f64 {
        let load = expected.undiminished;
        match self {
            Self::Spreads { count, mean } => (load + count * spread(expected, mean)).max(0.0),
            Self::Factor(factor) => load * factor,
        }
    }
}

/// Forecasts of past days.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Backtest {
    /// The forecast of each slot of the history; none before there was enough.
    pub expected: Vec<Option<Expected>>,
    /// The days with forecasts, oldest first.
    days: Vec<TestedDay>,
}

#[derive(Clone, Debug, PartialEq)]
struct TestedDay {
    /// The mean of the undiminished forecasts of the week that ends with this day.
    mean: f64,
    /// In spreads.
    errors: Vec<f64>,
}

/// The value below which the share `confidence` of the values is. Changes their order: sorting all of them would be most of the work of
/// a forecast.
fn quantile(values: &mut [f64], confidence: f64) -> Option<f64> {
    let place = confidence * values.len().checked_sub(1)? as f64;
    let (lower, part) = ((place.floor() as usize).min(values.len() - 1), place.fract());
    let (_, below, later) = values.select_nth_unstable_by(lower, f64::total_cmp);
    let above = later.iter().copied().min_by(f64::total_cmp).unwrap_or(*below);
    Some(*below + (above - *below) * part)
}

impl Backtest {
    /// Forecasts the last `days` days of a history, each with the pattern for the number of days before it. `day`: the number of slots
    /// of a day.
    pub fn new(slots: &Slots, day: usize, days: usize, pattern: impl Fn(usize) -> Pattern) -> Self {
        let mut test = Self { expected: vec![], days: vec![] };
        let count = slots.len().div_ceil(day);
        for number in count.saturating_sub(days)..count {
            let (known, later) = slots.split_at_checked(number * day).unwrap_or_default();
            if pattern(number) == Pattern::Flat {
                continue;
            }
            test.expected.resize(known.len(), None);
            // Also the rest of the present day, so that the mean is that of whole days.
            let found = forecast(known, day, pattern(number), day);
            test.expected.extend(&found);
            let week = test.expected.iter().rev().take(7 * day).flatten();
            let (sum, known) =
                week.fold((0.0, 0.0), |(sum, n), it| (sum + it.undiminished, n + 1.0));
            let mean = if known > 0.0 { sum / known } else { 0.0 };
            let errors = later.iter().zip(found).filter_map(|(measured, expected)| {
                let error = ((*measured)? - expected?.undiminished) / spread(expected?, mean);
                error.is_finite().then_some(error)
            });
            test.days.push(TestedDay { mean, errors: errors.collect() });
        }
        test.expected.resize(slots.len(), None);
        test
    }

    /// The margin for a confidence, from the errors before a day of this test; none if there are too few.
    pub fn margin_before(&self, day: usize, confidence: f64) -> Option<Margin> {
        let of_last = |days: usize, confidence: f64| {
            let days = self.days.get(day.saturating_sub(days)..day)?;
            let errors: Vec<&[f64]> = days.iter().map(|day| day.errors.as_slice()).collect();
            quantile(&mut errors.concat(), confidence)
        };
        let usual = of_last(ERROR_DAYS, confidence).filter(|_| day >= ERROR_DAYS_MIN)?;
        let recent = of_last(RECENT_DAYS, (2.0 * confidence - 1.0).max(0.0)).unwrap_or(usual);
        let mean = self.days.get(day).or(self.days.last())?.mean;
        Some(Margin::Spreads { count: usual.max(recent), mean })
    }

    /// The margin for a confidence after the last day. Without enough errors, it is a guess on the safe side.
    pub fn margin(&self, confidence: f64) -> Margin {
        let known = self.margin_before(self.days.len(), confidence);
        known.unwrap_or(Margin::Factor(1.0 + confidence.max(0.5) - 0.5))
    }

    /// Compares the forecasts with the values.
    pub fn accuracy(&self, slots: &Slots, day: usize, confidence: f64) -> Accuracy {
        let mut all = Comparison::default();
        let count = slots.len().div_ceil(day);
        let first = count - self.days.len().min(count);
        for number in first..count {
            let margin = self.margin_before(number - first, confidence);
            let mut of_day = Comparison::default();
            for index in number * day..((number + 1) * day).min(slots.len()) {
                let value = |index: usize| slots.get(index).copied().flatten();
                let expected = self.expected.get(index).copied().flatten();
                if let (Some(expected), Some(measured)) = (expected, value(index)) {
                    let last_week = index.checked_sub(7 * day).and_then(value);
                    of_day.add(measured, expected, last_week, margin);
                }
            }
            all.add_day(&of_day, (number + 1) * day <= slots.len());
        }
        all.accuracy()
    }
}

/// The sums of compared values.
#[derive(Default)]
struct Comparison {
    error: f64,
    error_of_last_week: f64,
    values: u64,
    bounded: u32,
    exceeded: u32,
    slack: f64,
    sum: f64,
    measured: f64,
    /// The last days in a row on which the value a week earlier was better.
    worse_days: u32,
}

impl Comparison {
    fn add(
        &mut self,
        measured: f64,
        expected: Expected,
        last_week: Option<f64>,
        margin: Option<Margin>,
    ) {
        if let Some(last_week) = last_week {
            self.error += (measured - expected.value).abs();
            self.error_of_last_week += (measured - last_week).abs();
            self.values += 1;
            self.measured += measured;
        }
        if let Some(margin) = margin {
            let upper = margin.above(expected);
            self.bounded += 1;
            self.exceeded += u32::from(measured > upper * (1.0 + ROUNDING));
            self.slack += upper - measured;
            self.sum += measured;
        }
    }

    fn add_day(&mut self, day: &Self, is_whole: bool) {
        self.error += day.error;
        self.error_of_last_week += day.error_of_last_week;
        self.values += day.values;
        self.bounded += day.bounded;
        self.exceeded += day.exceeded;
        self.slack += day.slack;
        self.sum += day.sum;
        // The first hours of a day would switch the forecast on and off.
        if is_whole && day.values > 0 {
            let is_worse = day.error > day.error_of_last_week.max(day.measured * ERROR_SHARE_MIN);
            self.worse_days = if is_worse { self.worse_days + 1 } else { 0 };
        }
    }

    fn accuracy(&self) -> Accuracy {
        let share = |part: f64, whole: f64| if whole > 0.0 { part / whole } else { 0.0 };
        Accuracy {
            relative_error: share(self.error, self.error_of_last_week),
            exceeded: share(f64::from(self.exceeded), f64::from(self.bounded)),
            slack: share(self.slack, self.sum),
            values: self.values,
            worse_days: self.worse_days,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_lies_between_two_neighbours() {
        let values = || [7.0, 1.0, 5.0, 3.0];
        for (confidence, expected) in [(0.0, 1.0), (0.5, 4.0), (0.9, 6.4), (1.0, 7.0)] {
            let found = quantile(&mut values(), confidence).unwrap_or_default();
            assert!((found - expected).abs() < 1e-9, "{confidence}: {found}");
        }
        assert_eq!((quantile(&mut [], 0.5), quantile(&mut [2.0], 0.9)), (None, Some(2.0)));
    }
}
