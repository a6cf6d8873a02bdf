//! The present level of an objective, computed from its rows.
//!
//! ```text
//!   minutes of the last hours --> short windows --.
//!   hours of the period --------> long windows ---+--> burn rates
//!                          '----> budget
//! ```
//!
//! For objectives with queries, Prometheus computes the windows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use meridian_core::rejection::Rejection;
use meridian_core::time::{DAY_MS, HOUR_MS, MINUTE_MS};

use crate::budget::{self, Hours};
use crate::burn::{self, MeasuredAlert, Ratio, Severity};
use crate::documents::{Maintenance, Objective, Source};
use crate::measured::Measured;
use crate::rows::{Buckets, Edits, Series, number_of};
use crate::state::{BEFORE_MS, Fit, ObjectiveState, RECENT_MS, Traffic};
use crate::tally::Tally;

/// Longer windows are computed from hours.
pub(crate) const MINUTES_KEPT_HOURS: u64 = 8;
const MINUTES_USED_MS: u64 = 6 * HOUR_MS;

/// What to tell people first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Standing {
    Page,
    Ticket,
    Unanswered,
    Exhausted,
    NoTraffic,
    Waiting,
    Ok,
}

impl Standing {
    pub fn name(self) -> &'static str {
        match self {
            Self::Page => "page",
            Self::Ticket => "ticket",
            Self::Unanswered => "unanswered",
            Self::Exhausted => "exhausted",
            Self::NoTraffic => "no-traffic",
            Self::Waiting => "waiting",
            Self::Ok => "ok",
        }
    }
}

/// An objective with its events.
#[derive(Clone, Debug)]
pub struct Level {
    pub objective: Objective,
    pub state: ObjectiveState,
    pub alerts: Vec<MeasuredAlert>,
    /// The events of the period by hour.
    pub hours: Hours,
    /// The sum of the period.
    pub sum: Ratio,
    /// The share of the budget that is left.
    pub left: Option<f64>,
    /// The time of the period that was not measured.
    pub unmeasured_ms: u64,
    pub(crate) recent: Ratio,
    pub(crate) before: Ratio,
}

impl Level {
    pub(crate) fn read(
        rows: &Edits<'_>,
        objective: &Objective,
        state: &ObjectiveState,
        now_ms: u64,
    ) -> Result<Self, Rejection> {
        let begin_ms = objective.period.start_ms(now_ms) / HOUR_MS * HOUR_MS;
        let mut buckets = HourBuckets::new();
        if state.fit != Fit::Other {
            buckets = hour_buckets(rows, objective, begin_ms..now_ms + 1)?;
        }
        let hours = hours(&buckets, objective, state);
        let measured = Measured::of(&buckets, objective, state);
        let unmeasured_ms = match measured.ms {
            0 => now_ms.saturating_sub(objective.period.start_ms(now_ms)),
            _ => measured.rest_ms(begin_ms..u64::MAX, now_ms).min(objective.period.length_ms),
        };
        let minutes = minutes(rows, objective, state, now_ms)?;
        let window = |length_ms: u64| match objective.source {
            Source::Queries { .. } => state.window(length_ms),
            Source::Store(_) | Source::Rejected(_) | Source::Nothing(_) => {
                let (buckets, bucket_ms) = if length_ms <= MINUTES_USED_MS {
                    (&minutes, MINUTE_MS)
                } else {
                    (&hours, HOUR_MS)
                };
                let since_ms = now_ms.saturating_sub(length_ms);
                total(buckets.iter().filter(|(start_ms, _)| start_ms + bucket_ms > since_ms))
            }
        };
        Ok(Self {
            alerts: burn::measure(&objective.alerts, objective.target, window),
            recent: window(RECENT_MS),
            before: window(BEFORE_MS),
            sum: total(hours.iter()),
            left: budget::left(&hours, objective.target, objective.period, now_ms),
            hours,
            unmeasured_ms,
            objective: objective.clone(),
            state: state.clone(),
        })
    }

    pub fn standing(&self) -> Standing {
        match (self.state.severity, self.state.traffic) {
            (Some(Severity::Page), _) => Standing::Page,
            (Some(Severity::Ticket), _) => Standing::Ticket,
            _ if !self.state.problem.is_empty() => Standing::Unanswered,
            _ if self.left.is_some_and(|left| left <= 0.0) => Standing::Exhausted,
            (None, Traffic::Missing) => Standing::NoTraffic,
            _ if self.sum.total() == 0 => Standing::Waiting,
            _ => Standing::Ok,
        }
    }
}

fn total<'r>(buckets: impl Iterator<Item = &'r (u64, Ratio)>) -> Ratio {
    buckets.fold(Ratio::default(), |mut sum, (_, ratio)| {
        sum.add(ratio);
        sum
    })
}

fn series(objective: &Objective) -> Vec<Series> {
    match &objective.source {
        Source::Store(signals) => signals.iter().map(|signal| Series::of_signal(*signal)).collect(),
        Source::Queries { .. } => vec![Series::of_objective(&objective.name)],
        Source::Rejected(_) | Source::Nothing(_) => vec![],
    }
}

/// The days of a range on which an objective had no events, as numbers since 1970.
pub(crate) fn days_without_events(
    rows: &Edits<'_>,
    objective: &Objective,
    days: Range<u64>,
) -> Result<Vec<u64>, Rejection> {
    if days.is_empty() {
        return Ok(vec![]);
    }
    let mut found: BTreeSet<u64> = days.clone().collect();
    for series in series(objective) {
        for (key, Buckets(buckets)) in rows.scan::<Buckets>(&series.days(days.start, days.end))? {
            if buckets.values().any(|tally| objective.measure(tally).total() > 0) {
                found.remove(&number_of(&key));
            }
        }
    }
    Ok(found.into_iter().collect())
}

/// Adds the events of several series that began at the same time.
fn merge(found: &mut Hours, start_ms: u64, ratio: Ratio) {
    match found.binary_search_by_key(&start_ms, |(held, _)| *held) {
        Ok(at) => {
            if let Some((_, sum)) = found.get_mut(at) {
                sum.add(&ratio);
            }
        }
        Err(at) => found.insert(at, (start_ms, ratio)),
    }
}

/// What is stored for hours, by their start in milliseconds since 1970.
pub(crate) type HourBuckets = BTreeMap<u64, Tally>;

/// The hours of an objective that begin within a time.
pub(crate) fn hour_buckets(
    rows: &Edits<'_>,
    objective: &Objective,
    time: Range<u64>,
) -> Result<HourBuckets, Rejection> {
    let mut found = HourBuckets::new();
    for series in series(objective) {
        let days = series.days(time.start / DAY_MS, time.end / DAY_MS + 1);
        for (key, Buckets(buckets)) in rows.scan::<Buckets>(&days)? {
            for (hour, tally) in buckets {
                let start_ms = number_of(&key) * DAY_MS + u64::from(hour) * HOUR_MS;
                if time.contains(&start_ms) {
                    found.entry(start_ms).or_default().add(&tally);
                }
            }
        }
    }
    Ok(found)
}

/// The hours with events. Maintenance is left out; of an hour that belongs to it in part, the same share.
pub(crate) fn hours(buckets: &HourBuckets, objective: &Objective, state: &ObjectiveState) -> Hours {
    let each = buckets.iter().map(|(start_ms, tally)| {
        (*start_ms, part(objective.measure(tally), HOUR_MS - excluded_ms(state, *start_ms)))
    });
    each.filter(|(_, ratio)| *ratio != Ratio::default()).collect()
}

/// The time of an hour that belongs to announced maintenance.
fn excluded_ms(state: &ObjectiveState, start_ms: u64) -> u64 {
    let excluded = state.announced.iter().map(|known| {
        let Maintenance { from_ms, until_ms } = known.period;
        if known.announced_ms > from_ms {
            return 0;
        }
        until_ms.min(start_ms + HOUR_MS).saturating_sub(from_ms.max(start_ms))
    });
    excluded.sum::<u64>().min(HOUR_MS)
}

fn part(ratio: Ratio, counted_ms: u64) -> Ratio {
    let part =
        |amount: u64| (u128::from(amount) * u128::from(counted_ms) / u128::from(HOUR_MS)) as u64;
    Ratio {
        good: part(ratio.good),
        bad: part(ratio.bad),
        events: part(ratio.events),
        failures: part(ratio.failures),
    }
}

/// The events of the last hours by minute, without maintenance.
fn minutes(
    rows: &Edits<'_>,
    objective: &Objective,
    state: &ObjectiveState,
    now_ms: u64,
) -> Result<Hours, Rejection> {
    let mut found = vec![];
    if !matches!(objective.source, Source::Store(_)) {
        return Ok(found);
    }
    let last = now_ms / HOUR_MS;
    for series in series(objective) {
        let hours = series.hours(last.saturating_sub(MINUTES_KEPT_HOURS), last + 1);
        for (key, Buckets(buckets)) in rows.scan::<Buckets>(&hours)? {
            for (minute, tally) in buckets {
                let start_ms = number_of(&key) * HOUR_MS + u64::from(minute) * MINUTE_MS;
                if start_ms <= now_ms && !state.is_maintenance(start_ms) {
                    merge(&mut found, start_ms, objective.measure(&tally));
                }
            }
        }
    }
    Ok(found)
}
