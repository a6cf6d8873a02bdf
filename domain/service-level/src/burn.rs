//! Burn rates: how fast errors use up the budget (The Site Reliability Workbook, chapter 5).
//!
//! With a rate of 1, the budget lasts exactly for its period. An alert fires while two windows exceed its rate: the long one shows
//! that the errors matter, and the short one that they have not stopped. The usual alerts depend on the length of the period:
//!
//! ```text
//!   budget that is used   within   and in the last   rate for 30 days   rate for 28 days   then
//!                   2 %      1 h               5 m               14.4              13.44   page
//!                   5 %      6 h              30 m                  6                5.6   page
//!                  10 %      3 d               6 h                  1              0.933   ticket
//! ```

use meridian_core::time::{HOUR_MS, MINUTE_MS};

/// An alert needs as many failures in its long window: nobody is called for a single error at night.
pub const FAILURES_MIN: u64 = 10;
/// No share of errors can be larger than all of them, so alerts of low objectives fire before that.
const SHARE_MAX: f64 = 0.99;

/// Events of a time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Ratio {
    /// The amounts that count for the objective: events, or time.
    pub good: u64,
    pub bad: u64,
    /// The number of events, and of those that were bad.
    pub events: u64,
    pub failures: u64,
}

impl Ratio {
    pub fn of_events(good: u64, bad: u64) -> Self {
        Self { good, bad, events: good.saturating_add(bad), failures: bad }
    }

    pub fn add(&mut self, other: &Self) {
        self.good = self.good.saturating_add(other.good);
        self.bad = self.bad.saturating_add(other.bad);
        self.events = self.events.saturating_add(other.events);
        self.failures = self.failures.saturating_add(other.failures);
    }

    pub fn total(&self) -> u64 {
        self.good.saturating_add(self.bad)
    }

    /// The share of the good ones; none if there are no events.
    pub fn reached(&self) -> Option<f64> {
        (self.total() > 0).then(|| self.good as f64 / self.total() as f64)
    }

    /// The burn rate for an objective.
    pub fn rate(&self, target: f64) -> Option<f64> {
        (self.total() > 0).then(|| self.bad as f64 / self.total() as f64 / (1.0 - target))
    }
}

/// A share in percent, with enough digits for five nines.
pub(crate) fn percent(share: f64) -> String {
    let text = format!("{:.4}", share * 100.0);
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// On the next working day.
    Ticket,
    /// Now.
    Page,
}

impl Severity {
    pub fn name(self) -> &'static str {
        match self {
            Self::Ticket => "ticket",
            Self::Page => "page",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct BurnAlert {
    pub severity: Severity,
    pub rate: f64,
    pub long_ms: u64,
    pub short_ms: u64,
}

/// An alert with the present rates.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct MeasuredAlert {
    pub alert: BurnAlert,
    pub long: Option<f64>,
    pub short: Option<f64>,
    pub is_firing: bool,
}

/// The usual alerts for a period.
pub fn usual_alerts(period_ms: u64) -> Vec<BurnAlert> {
    let alerts = [
        (0.02, HOUR_MS, 5 * MINUTE_MS, Severity::Page),
        (0.05, 6 * HOUR_MS, 30 * MINUTE_MS, Severity::Page),
        (0.10, 72 * HOUR_MS, 6 * HOUR_MS, Severity::Ticket),
    ];
    let alerts = alerts.into_iter().filter(|(_, long_ms, ..)| *long_ms < period_ms);
    let alerts = alerts.map(|(share, long_ms, short_ms, severity)| BurnAlert {
        severity,
        rate: share * period_ms as f64 / long_ms as f64,
        long_ms,
        short_ms,
    });
    alerts.collect()
}

/// Compares the alerts of an objective with its events. `window` returns those of the last milliseconds.
pub fn measure(
    alerts: &[BurnAlert],
    target: f64,
    window: impl Fn(u64) -> Ratio,
) -> Vec<MeasuredAlert> {
    let measured = alerts.iter().map(|alert| {
        let (long, short) = (window(alert.long_ms), window(alert.short_ms));
        let limit = alert.rate.min(SHARE_MAX / (1.0 - target));
        let exceeds = |ratio: &Ratio| ratio.rate(target).is_some_and(|rate| rate > limit);
        MeasuredAlert {
            alert: *alert,
            long: long.rate(target),
            short: short.rate(target),
            is_firing: exceeds(&long) && exceeds(&short) && long.failures >= FAILURES_MIN,
        }
    });
    measured.collect()
}

/// The most urgent alert that fires.
pub fn severity(measured: &[MeasuredAlert]) -> Option<Severity> {
    let firing = measured.iter().filter(|measured| measured.is_firing);
    firing.map(|measured| measured.alert.severity).max()
}

#[cfg(test)]
mod tests {
    use meridian_core::time::DAY_MS;

    use super::*;

    fn ratio(good: u64, bad: u64) -> Ratio {
        Ratio { good, bad, events: good + bad, failures: bad }
    }

    #[test]
    fn the_rates_follow_from_the_period() {
        let rates = |days: u64| {
            let alerts = usual_alerts(days * DAY_MS);
            alerts.iter().map(|alert| (alert.rate * 1_000.0).round() as u64).collect::<Vec<_>>()
        };
        assert_eq!(rates(30), [14_400, 6_000, 1_000]);
        assert_eq!(rates(28), [13_440, 5_600, 933]);
        assert_eq!(rates(2), [960, 400], "a window that is longer than the period");
    }

    #[test]
    fn few_errors_call_nobody() {
        let alerts = usual_alerts(30 * DAY_MS);
        let severity = |found| severity(&measure(&alerts, 0.999, |_| found));
        assert_eq!(severity(ratio(990, 1)), None);
        assert_eq!(severity(ratio(0, 9)), None);
        assert_eq!(severity(ratio(0, 10)), Some(Severity::Page));
        assert_eq!(severity(ratio(9_995, 5)), None);
        assert_eq!(severity(ratio(99_800, 200)), Some(Severity::Ticket));
        assert_eq!(severity(Ratio::default()), None);
    }

    #[test]
    fn a_low_objective_has_an_alert_for_a_total_failure() {
        let alerts = usual_alerts(30 * DAY_MS);
        assert_eq!(severity(&measure(&alerts, 0.9, |_| ratio(0, 50))), Some(Severity::Page));
        assert_eq!(severity(&measure(&alerts, 0.9, |_| ratio(40, 50))), Some(Severity::Ticket));
    }
}
