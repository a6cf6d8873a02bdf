//! The method: the usual value of a slot with the growth since then, corrected by how unusual the last day and the last hours were.
//!
//! ```text
//!   growth    for each earlier week: median of the last 7 days, each divided by the same day that many weeks before
//!   usual     median of the same slot in 4 to 8 weeks, each times its growth; with at most a week of history, of the days
//!   level     last day / its usual values, with a weight
//!   recent    last 3 hours / (usual values * level), which fades within half a day; it counts little at quiet times of the day
//!   expected  usual * level * recent
//! ```
//!
//! Capacity follows a second value, which none of these three factors lowers ([`Expected::undiminished`]).
//!
//! This is a seasonal decomposition with medians. STL (the crates `stlrs` and `augurs`) is not used: it needs a series without gaps, and
//! its trend follows an outage at the end of the series. `domain/forecast/tests` measures the method on public series.

use std::ops::Range;

/// The number of periods before a slot whose values count. With fewer weeks, a holiday and an outage would decide the median.
const WEEKS_MIN: usize = 4;
const PERIODS_MAX: usize = 8;
/// Fewer days do not tell growth from a single unusual day.
const GROWTH_DAYS_MIN: usize = 3;
/// Beyond this factor, an earlier week was an outage or the launch of the service.
const GROWTH_MAX: f64 = 8.0;
/// The weight of the last day.
const LEVEL_WEIGHT: f64 = 0.4;
/// The weight of the last hours if their usual load is that of an average hour. It grows with the square of this load, up to 1: a few
/// more requests at night say nothing about the next day.
const RECENT_WEIGHT: f64 = 0.7;
/// How fast the last hours fade: the exponent after a day.
const RECENT_FADING: f64 = 2.75;

/// What a forecast repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// The median of so many weeks.
    Week(usize),
    /// Only the value a week earlier, because it was the better forecast.
    LastWeek,
    Day,
    /// Too short for a pattern: the same value at all times.
    Flat,
}

impl Pattern {
    /// The pattern for a history of some days. The value of one week before is better than the median of the last days, because most load
    /// is lower at weekends. `wanted_days`: how far the forecast should look back.
    pub fn of(days: usize, wanted_days: usize) -> Self {
        match days {
            0..=1 => Self::Flat,
            2..=7 => Self::Day,
            _ => Self::Week((wanted_days / 7).clamp(WEEKS_MIN, PERIODS_MAX)),
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Week(_) => "week",
            Self::LastWeek => "last-week",
            Self::Day => "day",
            Self::Flat => "histogram",
        }
    }
}

/// Values by slot.
pub type Slots = [Option<f64>];

/// The forecast of a slot.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Expected {
    /// The most likely value.
    pub value: f64,
    /// The same without the effects of low load. An outage or a holiday looks like a decline, but all clients return after it. A real
    /// decline arrives here when it has lasted for most weeks of the history.
    pub undiminished: f64,
}

/// The two values in the middle; the same one twice for an odd number.
fn middle(values: &mut [f64]) -> Option<(f64, f64)> {
    values.sort_unstable_by(f64::total_cmp);
    Some((*values.get(values.len().checked_sub(1)? / 2)?, *values.get(values.len() / 2)?))
}

fn median(values: &mut [f64]) -> Option<f64> {
    middle(values).map(|(lower, upper)| f64::midpoint(lower, upper))
}

/// The value some slots before an index.
fn before(slots: &Slots, index: usize, distance: usize) -> Option<f64> {
    *slots.get(index.checked_sub(distance)?)?
}

/// The factors by which the load has grown within one week, two weeks and so on.
fn growth(slots: &Slots, day: usize, count: usize) -> Vec<f64> {
    let mut factors: Vec<f64> = vec![];
    for weeks in 1..=count {
        let ratios = (0..7).filter_map(|days| {
            let end = slots.len().checked_sub(days * day)?;
            let earlier = |index| before(slots, index, weeks * 7 * day);
            let sums = Compared::new(slots, end.saturating_sub(day)..end, earlier);
            (sums.measured > 0.0 && sums.usual > 0.0).then(|| sums.measured / sums.usual)
        });
        let mut ratios: Vec<f64> = ratios.collect();
        let measured = median(&mut ratios).filter(|_| ratios.len() >= GROWTH_DAYS_MIN);
        let continued = factors.last().map(|last| last.powf(weeks as f64 / (weeks - 1) as f64));
        factors.push(measured.or(continued).unwrap_or(1.0).clamp(1.0 / GROWTH_MAX, GROWTH_MAX));
    }
    factors
}

/// The median of the same slot in earlier periods, one for each factor.
fn usual(slots: &Slots, index: usize, period: usize, factors: &[f64]) -> Option<Expected> {
    // A forecast needs thousands of medians, so they have no memory of their own.
    let (mut values, mut undiminished, mut count) = ([0.0; PERIODS_MAX], [0.0; PERIODS_MAX], 0);
    for (periods, factor) in (1..).zip(factors) {
        if let Some(value) = before(slots, index, periods * period) {
            *values.get_mut(count)? = value * factor;
            *undiminished.get_mut(count)? = value * factor.max(1.0);
            count += 1;
        }
    }
    // The lower one of two values can be an outage.
    let (_, undiminished) = middle(undiminished.get_mut(..count)?)?;
    Some(Expected { value: median(values.get_mut(..count)?)?, undiminished })
}

/// The value a week earlier, or two weeks earlier after a gap or an outage.
fn last_week(slots: &Slots, index: usize, week: usize) -> Option<Expected> {
    let second = before(slots, index, 2 * week);
    let value = before(slots, index, week).or(second)?;
    Some(Expected { value, undiminished: second.filter(|it| value < it / 2.0).unwrap_or(value) })
}

/// The sums of some slots and of their usual values.
#[derive(Default)]
struct Compared {
    measured: f64,
    usual: f64,
    count: f64,
}

impl Compared {
    fn new(slots: &Slots, range: Range<usize>, usual: impl Fn(usize) -> Option<f64>) -> Self {
        let mut sums = Self::default();
        for index in range {
            if let Some(Some(value)) = slots.get(index)
                && let Some(usual) = usual(index)
            {
                sums.measured += value;
                sums.usual += usual;
                sums.count += 1.0;
            }
        }
        sums
    }

    /// The values in relation to the usual ones. The limits keep a campaign of one day from changing much.
    fn ratio(&self) -> f64 {
        if self.usual > 0.0 { (self.measured / self.usual).clamp(0.5, 2.0) } else { 1.0 }
    }

    /// The usual load of these slots in relation to that of others.
    fn share_of(&self, others: &Self) -> f64 {
        let share = self.usual / self.count * (others.count / others.usual);
        if share.is_finite() { share } else { 0.0 }
    }
}

/// Forecasts the next `count` slots after the end of the history. `day`: the number of slots of a day.
pub fn forecast(
    slots: &Slots,
    day: usize,
    pattern: Pattern,
    count: usize,
) -> Vec<Option<Expected>> {
    let (end, week, days) = (slots.len(), 7 * day, [1.0; 7]);
    let (period, factors) = match pattern {
        Pattern::Week(weeks) => (week, growth(slots, day, weeks)),
        Pattern::Day => (day, days.to_vec()),
        Pattern::LastWeek => {
            return (0..count).map(|ahead| last_week(slots, end + ahead % week, week)).collect();
        }
        Pattern::Flat => {
            let recent = slots.get(end.saturating_sub(day)..).unwrap_or_default();
            let mut recent: Vec<f64> = recent.iter().copied().flatten().collect();
            let flat = median(&mut recent).map(|value| Expected { value, undiminished: value });
            return vec![flat; count];
        }
    };
    let usual_value = |index| Some(usual(slots, index, period, &factors)?.value);
    let last_day = Compared::new(slots, end.saturating_sub(day)..end, usual_value);
    let level = 1.0 + (last_day.ratio() - 1.0) * LEVEL_WEIGHT;
    let hours = Compared::new(slots, end.saturating_sub(day / 8)..end, usual_value);
    let weight = (RECENT_WEIGHT * hours.share_of(&last_day).powi(2)).min(1.0);
    let recent = (hours.ratio() / level - 1.0) * weight;
    let expected = (0..count).map(|ahead| {
        // Beyond a period, its forecast repeats itself.
        let index = end + ahead % period;
        let Expected { value, mut undiminished } = usual(slots, index, period, &factors)?;
        if period == week && index < 2 * week {
            // Only the other days show whether a single earlier week had an outage.
            let daily = usual(slots, end + ahead % day, day, &days).map(|it| it.undiminished);
            undiminished = daily.filter(|it| undiminished < it / 10.0).unwrap_or(undiminished);
        }
        let fading = (-RECENT_FADING * ahead as f64 / day as f64).exp();
        let value = value * level * (1.0 + recent * fading);
        Some(Expected { value, undiminished: undiminished.max(value) })
    });
    expected.collect()
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

    use super::*;

    /// Whether the forecast after some days of hourly values continues them.
    fn continues(value: impl Fn(usize) -> f64, days: usize, count: usize) -> bool {
        let slots: Vec<Option<f64>> = (0..days * 24).map(|index| Some(value(index))).collect();
        let found = forecast(&slots, 24, Pattern::of(days, days), count);
        let mut found = found.iter().zip(days * 24..);
        found.all(|(found, index)| (found.unwrap().value / value(index) - 1.0).abs() < 1e-9)
    }

    #[test]
    fn a_regular_week_continues() {
        assert!(continues(|index| (index % 24 + index / 24 % 7 * 100 + 1) as f64, 28, 10 * 24));
    }

    #[test]
    fn growth_and_decline_continue() {
        for (rate, days) in [(1.02_f64, 11), (1.02, 15), (1.02, 42), (1.005, 84), (0.99, 42)] {
            let value = |index: usize| (index % 24 + 5) as f64 * rate.powf(index as f64 / 24.0);
            assert!(continues(value, days, 48), "{rate} after {days} days");
        }
    }

    #[test]
    fn low_load_and_gaps_do_not_diminish_the_forecast() {
        let patterns = [(42, Pattern::Week(4)), (16, Pattern::Week(4)), (5, Pattern::Day)];
        let lows = [Some(0.0), Some(30.0), Some(85.0), None].into_iter();
        for ((days, pattern), low) in lows.flat_map(|low| patterns.map(|it| (it, low))) {
            for (hours, ago) in [(1, 0), (6, 0), (24, 0), (48, 0), (6, 30), (24, 6 * 24)] {
                let mut slots = vec![Some(100.0); days * 24];
                let end = slots.len().saturating_sub(ago);
                slots[end.saturating_sub(hours)..end].fill(low);
                let found = forecast(&slots, 24, pattern, 48);
                let lowest =
                    found.iter().map(|it| it.unwrap().undiminished).fold(f64::MAX, f64::min);
                assert!(
                    lowest > 99.999,
                    "{lowest}: {days} days, {low:?} for {hours} h, {ago} h ago"
                );
            }
        }
    }

    #[test]
    fn an_outage_is_not_repeated_after_a_week() {
        for (days, pattern) in [(9, Pattern::Week(4)), (21, Pattern::LastWeek)] {
            let mut slots = vec![Some(100.0); days * 24];
            slots[(days - 7) * 24..][..6].fill(Some(0.0));
            let found = forecast(&slots, 24, pattern, 24);
            assert!(found.iter().all(|it| it.unwrap().undiminished > 99.999), "{found:?}");
        }
    }

    #[test]
    fn a_longer_history_looks_further_back() {
        let weeks = |wanted_days| Pattern::of(84, wanted_days);
        assert_eq!([2, 28, 42, 56].map(weeks), [4, 4, 6, 8].map(Pattern::Week));
        let slots: Vec<_> = (0..84 * 24)
            .map(|at| Some(if at % 168 == 0 && at < 9 * 168 { 90.0 } else { 10.0 }))
            .collect();
        let next = |days| forecast(&slots, 24, weeks(days), 1)[0].unwrap().value;
        assert!(next(28) < 11.0 && next(56) > 89.0);
    }

    #[test]
    fn quiet_weekends_are_known_after_a_week() {
        for days in 8..28 {
            let value = |index: usize| if index / 24 % 7 >= 5 { 50.0 } else { 100.0 };
            assert!(continues(value, days, 24), "after {days} days");
        }
    }

    #[test]
    fn a_short_history_has_a_daily_pattern_or_none() {
        assert!(continues(|index| (index % 24 + 1) as f64, 3, 48));
        let slots: Vec<Option<f64>> = (0..24).map(|index| Some(f64::from(index))).collect();
        let flat = Some(Expected { value: 11.5, undiminished: 11.5 });
        assert_eq!(forecast(&slots, 24, Pattern::of(1, 14), 2), [flat, flat]);
        assert_eq!(forecast(&[], 24, Pattern::of(0, 14), 1), [None]);
    }
}
