//! Turns the answers of Prometheus into events.
//!
//! The increase within an interval misses what a counter gained between two intervals, or while nobody scraped it. So the events of
//! an interval are the difference of two ranges with the same start:
//!
//! ```text
//!   |<------------- after -------------->|
//!   |<------ before ------>|<-interval-->|        before: six hours, or a week if a query has no series in them
//! ```
//!
//! If the good events are [a part of the total's series](Scrapes::Together), their absence means
//! that all requests fail. These intervals stay open until both queries have samples again, and are
//! then counted together. If that takes too long, they are not measured.
//!
//! With two different counters, failures are only a difference, and a gap of one counter looks the
//! same. So an interval with a difference waits for the next one:
//!
//! ```text
//!   the next interval has         because                     result
//!   no samples                    a gap has begun             not measured, up to the gap's end
//!   the opposite difference       a counter was late          the differences cancel out
//!   a target without samples      a part of a sum is late     all wait for it, about six hours
//!   anything else                 requests have failed        counted
//! ```

use std::collections::BTreeMap;

use meridian_core::time::{DAY_MS, HOUR_MS, MINUTE_MS};

use crate::burn::Ratio;
use crate::calendar::Month;
use crate::documents::{Definition, Objective, Queries, Scrapes};
use crate::state::{Announcement, BEFORE_MS, RECENT_MS};

/// The shortest interval, and the unit of measured time.
pub const STEP_MS: u64 = 5 * MINUTE_MS;
/// The usual length of the range before an interval.
pub const LOOKBACK_MS: u64 = 6 * HOUR_MS;
/// Its length after a gap.
pub const GAP_MS_MAX: u64 = 7 * DAY_MS;
/// Prometheus receives the last values a little later.
const LAG_MS: u64 = 30_000;
/// The maximum number of intervals in one write.
const INTERVALS_MAX: usize = 1_000;
/// Two counters are scraped at different times, so they differ by the events of up to this time.
const SKEW_MS: u64 = 30_000;

/// The results of both queries for a range; `None`: no series.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Sums {
    pub total: Option<f64>,
    pub part: Option<f64>,
}

impl Sums {
    /// Whether the results can be compared: both queries have a series, or none has.
    fn are_comparable(self, queries: &Queries) -> bool {
        queries.needs_errors || self.total.is_some() == self.part.is_some()
    }

    /// Whether samples are missing without which the failures of this time are unknown.
    pub fn are_unknown(self, queries: &Queries) -> bool {
        match queries.scrapes {
            Scrapes::Together => false,
            Scrapes::Histogram => !self.are_comparable(queries),
            Scrapes::Apart => self.total.is_none() || self.part.is_none(),
        }
    }

    fn events(self, queries: &Queries) -> Events {
        let total = self.total.unwrap_or_default();
        let bad = match self.part {
            Some(part) if queries.counts_bad => part,
            None if queries.needs_errors => 0.0,
            part => total - part.unwrap_or_default(),
        };
        Events { total, bad }
    }
}

/// Events as Prometheus estimates them.
#[derive(Clone, Copy, Debug, Default)]
struct Events {
    total: f64,
    bad: f64,
}

impl Events {
    fn sum(all: impl Iterator<Item = Self>) -> Self {
        all.fold(Self::default(), |a, b| Self { total: a.total + b.total, bad: a.bad + b.bad })
    }

    /// Whether a part is larger than the whole, by more than estimates for this time can explain.
    fn are_impossible(self, length_ms: u64) -> bool {
        let share = ((2 * SKEW_MS) as f64 / length_ms.max(1) as f64).max(0.0001);
        let tolerance = self.total.abs() * share + 2.0;
        self.bad < -tolerance || self.bad > self.total + tolerance
    }

    fn rounded(self) -> Ratio {
        let total = self.total.round() as u64;
        let bad = (self.bad.round() as u64).min(total);
        Ratio::of_events(total - bad, bad)
    }
}

fn too_many(queries: &Queries) -> String {
    let part = queries.part_name();
    format!("{part} counts more events than totalQuery; check whether they are swapped")
}

/// The lengths of the windows that Prometheus computes for an objective, in milliseconds.
pub fn windows(objective: &Objective) -> Vec<u64> {
    let alerts = objective.alerts.iter().flat_map(|alert| [alert.long_ms, alert.short_ms]);
    let mut windows: Vec<u64> = alerts.chain([RECENT_MS, BEFORE_MS, LOOKBACK_MS]).collect();
    windows.sort_unstable();
    windows.dedup();
    windows
}

/// Intervals of equal length, in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Intervals {
    pub from_ms: u64,
    pub step_ms: u64,
    pub count: u64,
}

impl Intervals {
    pub fn end_ms(self) -> u64 {
        self.from_ms.saturating_add(self.step_ms.saturating_mul(self.count))
    }
}

/// What Prometheus has answered about an interval.
#[derive(Clone, Copy, Debug, Default)]
pub struct Observation {
    pub length_ms: u64,
    pub before: Sums,
    pub after: Sums,
    /// Its last [`STEP_MS`].
    pub last: Sums,
    /// The time in which `total` has samples.
    pub measured_ms: u64,
    /// Whether a target was not scraped at its end, so that events can still arrive.
    pub lacks_target: bool,
}

impl Observation {
    /// Whether a counter appears or returns in the interval, so that the ranges must begin earlier.
    pub fn ends_gap(&self, queries: &Queries) -> bool {
        let (before, after) = (self.before, self.after);
        before.total.is_none() && after.total.is_some()
            || before.part.is_none() && after.part.is_some() && !queries.needs_errors
    }
}

/// An interval with events or samples.
#[derive(Clone, Copy, Debug, Default)]
pub struct Interval {
    /// In milliseconds since 1970.
    pub start_ms: u64,
    pub events: Ratio,
    pub measured_ms: u64,
    estimate: Events,
}

/// Intervals to store. Times are in milliseconds since 1970.
#[derive(Clone, Debug)]
pub struct History {
    /// The end of the stored intervals that these follow; zero: they begin with the period.
    pub after_ms: u64,
    pub end_ms: u64,
    pub intervals: Vec<Interval>,
}

/// The history of an objective, as far as it was read but not stored. A new leader reads that part again.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    definition: Definition,
    /// See [`History::after_ms`].
    after_ms: u64,
    /// The end of what was read.
    end_ms: u64,
    closed: Vec<Interval>,
    open: Vec<Interval>,
    /// What rounding has left over. It is added to the next interval, so that rare events and noise add up correctly.
    rest: Events,
    /// Whether each query ever had a series.
    seen: Sums,
    /// [`Observation::after`] of the last interval.
    previous: Sums,
    /// Whether the last interval ended in [unknown](Sums::are_unknown) time.
    is_in_gap: bool,
}

impl Reading {
    /// Begins at the last full hour before a time.
    pub fn since(start_ms: u64) -> Self {
        Self { end_ms: start_ms - start_ms % HOUR_MS, ..Self::default() }
    }

    /// Continues after the stored intervals, which end at `stored_ms`; zero: with the period and the month.
    pub fn resume(&mut self, objective: &Objective, stored_ms: u64, now_ms: u64) {
        let start_ms = objective.period.start_ms(now_ms).min(Month::of(now_ms).start_ms());
        let definition = objective.definition();
        let is_read = (self.after_ms..=self.closed_ms()).contains(&stored_ms);
        if self.definition != definition || !is_read || self.end_ms > now_ms {
            let end_ms = if stored_ms == 0 { Self::since(start_ms).end_ms } else { stored_ms };
            *self = Self { definition, end_ms, ..Self::default() };
        }
        self.after_ms = stored_ms;
        let first_ms = if stored_ms == 0 { start_ms - start_ms % HOUR_MS } else { stored_ms };
        self.closed.retain(|interval| interval.start_ms >= first_ms);
    }

    fn closed_ms(&self) -> u64 {
        self.open.first().map_or(self.end_ms, |interval| interval.start_ms)
    }

    /// The events of the windows for alerts, unless they would be wrong, and the problem that the results show.
    pub fn judge_windows(
        &mut self,
        queries: &Queries,
        found: &BTreeMap<u64, Sums>,
    ) -> (Option<Vec<(u64, Ratio)>>, Option<String>) {
        for sums in found.values() {
            self.see(*sums);
        }
        let long = found.get(&LOOKBACK_MS).copied().unwrap_or_default();
        if !long.are_comparable(queries) {
            let name = if long.total.is_none() { "totalQuery" } else { queries.part_name() };
            let problem = format!(
                "{name} has no series in the last 6 hours, unlike the other query; check the name of the metric and its labels"
            );
            // A failure that has lasted so long keeps its alert. One of earlier queries does not.
            return ((self.after_ms == 0).then(Vec::new), Some(problem));
        }

        let recent = found.get(&RECENT_MS).copied().unwrap_or_default();
        if recent.are_unknown(queries) && !recent.are_comparable(queries) {
            let name = if recent.total.is_none() { "totalQuery" } else { queries.part_name() };
            let problem = format!(
                "{name} has no recent samples, unlike the other query, so this time is not measured; check whether its target is up and scraped"
            );
            return (None, Some(problem));
        }

        let each = found.iter().map(|(ms, sums)| (*ms, sums.events(queries).rounded()));
        let is_impossible = long.events(queries).are_impossible(LOOKBACK_MS);
        (Some(each.collect()), is_impossible.then(|| too_many(queries)))
    }

    fn see(&mut self, Sums { total, part }: Sums) {
        self.seen = Sums { total: self.seen.total.or(total), part: self.seen.part.or(part) };
    }

    /// The intervals to read next, of at most `hours_max`; none if the reading has reached the present.
    pub fn next(
        &self,
        announced: &[Announcement],
        hours_max: u64,
        now_ms: u64,
    ) -> Option<Intervals> {
        let from_ms = self.end_ms;
        let left_ms = now_ms.saturating_sub(LAG_MS).saturating_sub(from_ms);
        // An hour in which maintenance begins or ends is read in short steps.
        let edges = announced.iter().flat_map(|it| [it.period.from_ms, it.period.until_ms]);
        let edges = edges.filter(|at_ms| !at_ms.is_multiple_of(HOUR_MS) && *at_ms > from_ms);
        // So is the last hour, because the last interval may have to wait for the next one.
        let whole_ms =
            edges.map(|at_ms| at_ms - from_ms).fold(left_ms.saturating_sub(STEP_MS), u64::min);
        let (step_ms, count) = if from_ms.is_multiple_of(HOUR_MS) && whole_ms >= HOUR_MS {
            (HOUR_MS, (whole_ms / HOUR_MS).min(hours_max))
        } else {
            (STEP_MS, left_ms.min(HOUR_MS - from_ms % HOUR_MS) / STEP_MS)
        };
        (count > 0).then_some(Intervals { from_ms, step_ms, count })
    }

    /// [`Observation::after`] of the last interval that was added.
    pub fn previous(&self) -> Sums {
        self.previous
    }

    /// Adds the next interval.
    pub fn add(&mut self, queries: &Queries, found: &Observation) {
        let start_ms = self.end_ms;
        self.end_ms += found.length_ms;
        self.see(found.after);
        self.previous = found.after;

        // The interval after a gap has the events that a counter has gained meanwhile, or some of them.
        let follows_gap = std::mem::replace(&mut self.is_in_gap, found.last.are_unknown(queries));
        if self.is_in_gap || follows_gap {
            self.open.clear();
            // An open interval is not stored, so a new leader finds the gap, too.
            self.open.extend(self.is_in_gap.then(|| Interval { start_ms, ..Interval::default() }));
            return;
        }

        // One of the counters did not exist yet, so there is nothing to wait for.
        if self.open.is_empty() && !found.before.are_comparable(queries) {
            return;
        }
        let [before, after] = [found.before, found.after].map(|sums| sums.events(queries));
        let estimate = Events { total: after.total - before.total, bad: after.bad - before.bad };
        let measured_ms = found.measured_ms;
        let interval = Interval { start_ms, measured_ms, estimate, ..Interval::default() };
        if queries.scrapes != Scrapes::Together {
            self.add_difference(interval, found.lacks_target);
            return;
        }

        self.open.push(interval);
        let length_ms = self.end_ms - self.closed_ms();
        if length_ms > GAP_MS_MAX - DAY_MS {
            self.open.clear();
        } else if found.last.are_comparable(queries) {
            self.close(length_ms);
        }
    }

    /// Counts the interval that has waited for this one. This one waits if its counters differ.
    fn add_difference(&mut self, mut next: Interval, lacks_target: bool) {
        // The target may also have crashed. Then the failures are real, so they are only delayed.
        if lacks_target || self.open.len() > 1 {
            self.open.push(next);
            let length_ms = self.end_ms - self.closed_ms();
            if !lacks_target || length_ms > LOOKBACK_MS + HOUR_MS {
                self.close(length_ms);
            }
            return;
        }

        if let Some(waiting) = self.open.last_mut() {
            let (first, second) = (waiting.estimate.bad, next.estimate.bad);
            if first * second < 0.0 {
                let late = first.abs().min(second.abs()).copysign(first);
                waiting.estimate.bad -= late;
                next.estimate.bad += late;
            }
            self.close(next.start_ms - self.closed_ms());
        }

        self.open.push(next);
        if next.estimate.bad.abs() < 0.5 {
            self.close(self.end_ms - next.start_ms);
        }
    }

    /// Counts the open intervals together, and gives each the same share of failures.
    fn close(&mut self, length_ms: u64) {
        let sum = Events::sum(self.open.iter().map(|interval| interval.estimate));
        let is_possible = !sum.are_impossible(length_ms);
        let skew = sum.total.abs() * SKEW_MS as f64 / length_ms.max(MINUTE_MS) as f64 + 1.0;
        let count = self.open.len() as f64;
        for mut interval in std::mem::take(&mut self.open) {
            let total = interval.estimate.total;
            let share = if sum.total >= 1.0 { total / sum.total } else { 1.0 / count };
            if is_possible {
                let wanted =
                    Events::sum([self.rest, Events { total, bad: sum.bad * share }].into_iter());
                interval.events = wanted.rounded();
                let rest =
                    |wanted: f64, counted: u64| (wanted - counted as f64).max(-skew).min(skew);
                self.rest.total = rest(wanted.total, interval.events.total());
                self.rest.bad = rest(wanted.bad, interval.events.bad);
            } else {
                interval.measured_ms = 0;
            }
            if !is_possible || interval.measured_ms > 0 || interval.events.total() > 0 {
                self.closed.push(interval);
            }
        }
    }

    /// The intervals that are counted, or why the queries are wrong. For a reading that has reached the present.
    pub fn result(&self, queries: &Queries) -> Result<&[Interval], String> {
        let check = "check the name of the metric and its labels";
        if self.seen.total.is_none() {
            return Err(format!("totalQuery has no series in the whole period; {check}"));
        }
        if self.seen.part.is_none() {
            let part = queries.part_name();
            let hint = "; if there was no error yet, write the errors as (... or vector(0))";
            let hint = if queries.needs_errors { hint } else { "" };
            return Err(format!("{part} has no series in the whole period; {check}{hint}"));
        }
        let sum = Events::sum(self.closed.iter().map(|interval| interval.estimate));
        let first_ms = self.closed.first().map_or(self.end_ms, |interval| interval.start_ms);
        if sum.are_impossible(self.end_ms - first_ms) {
            return Err(too_many(queries));
        }
        Ok(&self.closed)
    }

    /// What to store next. The first intervals wait until the whole period is read and the queries have proved to be right.
    pub fn history(&self, queries: &Queries, now_ms: u64) -> Result<Option<History>, String> {
        if self.after_ms == 0 {
            if self.next(&[], 1, now_ms).is_some() {
                return Ok(None);
            }
            self.result(queries)?;
        }
        let end_ms = self.closed.get(INTERVALS_MAX).map_or(self.closed_ms(), |it| it.start_ms);
        let intervals = self.closed.iter().take(INTERVALS_MAX).copied().collect();
        Ok((end_ms > self.after_ms).then_some(History {
            after_ms: self.after_ms,
            end_ms,
            intervals,
        }))
    }
}
