//! The step of the leader: adds new counts, and evaluates all objectives.
//!
//! ```text
//!   batch of a member      added if its number is higher than the stored one of this member
//!   answers of a query     added if they begin where the stored ones end
//! ```
//!
//! Both conditions are compared again when the transaction is applied, with everything that it writes.

use std::collections::BTreeMap;
use std::sync::Arc;

use meridian_access::principal::Caller;
use meridian_access::reach::Reach;
use meridian_access::request::{Call, FeatureWrite, Read, Required};
use meridian_core::level::OPERATING_RECORDS;
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::budget;
use crate::burn::{self, Ratio};
use crate::calendar::{DAY_MS, HOUR_MS, Month, Period};
use crate::documents::{KnownLevels, Objective, Source};
use crate::level::{Level, MINUTES_KEPT_HOURS};
use crate::month::MonthResult;
use crate::name::ObjectiveName;
use crate::rows::{
    Buckets, Edits, Merged, Series, merged_key, month_key, months, state_key, states,
};
use crate::state::{ObjectiveState, RECENT_MS};
use crate::tally::{Counts, MINUTE_MS, MINUTES_MAX, Signal, Tally};

/// Results of months are kept as long.
const MONTHS_KEPT: u32 = 14;
/// The shortest interval in which the events of a query are counted.
const STEP_MS: u64 = 300_000;
/// Prometheus receives the last values a little later.
const LAG_MS: u64 = 30_000;
/// The maximum number of intervals that are counted at once.
const INTERVALS_MAX: u64 = 1_000;
/// The maximum number of members whose last batch is remembered.
const MEMBERS_MAX: usize = 64;

/// What a member has counted for a tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    pub member: u64,
    /// The random number of the process of the member.
    pub incarnation: u64,
    /// Increases with each batch.
    pub number: u64,
    pub counts: Counts,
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

/// The answers of Prometheus about an objective.
#[derive(Clone, Debug, PartialEq)]
pub struct QueryAnswer {
    pub name: ObjectiveName,
    /// `Err`: why there is no answer.
    pub counts: Result<QueryCounts, String>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct QueryCounts {
    /// The next intervals, with the good and the bad events of those that have any: the start of each in milliseconds since 1970.
    pub intervals: Option<Intervals>,
    pub events: Vec<(u64, u64, u64)>,
    /// The events of the last milliseconds.
    pub windows: Vec<(u64, Ratio)>,
}

/// See the [module](self).
#[derive(Clone, Debug)]
pub struct AdvanceServiceLevels {
    /// The documents that were read before.
    pub known: Arc<KnownLevels>,
    pub batches: Vec<Batch>,
    pub answers: Vec<QueryAnswer>,
}

/// Whether [`AdvanceServiceLevels`] changes anything. Only for the cluster itself.
#[derive(Debug)]
pub struct IsDue<'a>(pub &'a AdvanceServiceLevels);

/// The intervals to count next for an objective with queries. At first, those of the whole period: Prometheus has them.
pub fn next_intervals(state: &ObjectiveState, period: Period, now_ms: u64) -> Option<Intervals> {
    let end_ms = now_ms.saturating_sub(LAG_MS);
    let from_ms = match state.counted_ms {
        0 => {
            let start_ms = period.start_ms(now_ms);
            start_ms - start_ms % HOUR_MS
        }
        counted_ms => counted_ms,
    };
    let left_ms = end_ms.saturating_sub(from_ms);
    let (step_ms, count) = if from_ms.is_multiple_of(HOUR_MS) && left_ms >= HOUR_MS {
        (HOUR_MS, (left_ms / HOUR_MS).min(INTERVALS_MAX))
    } else {
        let to_hour_ms = HOUR_MS - from_ms % HOUR_MS;
        (STEP_MS, (left_ms / STEP_MS).min(to_hour_ms / STEP_MS))
    };
    (count > 0).then_some(Intervals { from_ms, step_ms, count })
}

/// The lengths of the windows that Prometheus computes for an objective, in milliseconds.
pub fn windows(objective: &Objective) -> Vec<u64> {
    let alerts = objective.alerts.iter().flat_map(|alert| [alert.long_ms, alert.short_ms]);
    let mut windows: Vec<u64> = alerts.chain([RECENT_MS, crate::state::BEFORE_MS]).collect();
    windows.sort_unstable();
    windows.dedup();
    windows
}

type States = BTreeMap<ObjectiveName, ObjectiveState>;

/// The changed rows of a step.
struct Step<'a, 'v> {
    rows: Edits<'v>,
    levels: &'a KnownLevels,
    states: States,
    now_ms: u64,
}

impl Step<'_, '_> {
    fn load(&mut self) -> Result<(), Rejection> {
        for objective in &self.levels.objectives {
            let mut state: ObjectiveState = self.rows.get(&state_key(&objective.name))?;
            if state.first_ms == 0 {
                state.first_ms = self.now_ms;
            }
            if matches!(objective.source, Source::Queries { .. }) && state.counted_ms > self.now_ms
            {
                state.counted_ms = self.end_of_events(&objective.name, state.counted_ms)?;
            }
            state.announce(&objective.maintenance, self.now_ms);
            self.states.insert(objective.name.clone(), state);
        }
        // Objectives that were removed from their documents.
        for (key, _) in self.rows.scan::<ObjectiveState>(&states())? {
            let name = key.get(1..).and_then(|name| std::str::from_utf8(name).ok()?.parse().ok());
            if name.as_ref().is_none_or(|name| !self.states.contains_key(name)) {
                self.rows.delete(&key)?;
                if let Some(name) = name {
                    self.rows.expire(Series::of_objective(&name).days(0, u64::from(u32::MAX)));
                }
            }
        }
        Ok(())
    }

    /// Where counting continues if the counted intervals end in the future: after the last one with events.
    ///
    /// If a clock was ahead, Prometheus had no events for the later intervals yet, so they are counted again. If the present clock is
    /// behind, the result is in the future as well, so nothing is counted twice.
    fn end_of_events(&mut self, name: &ObjectiveName, counted_ms: u64) -> Result<u64, Rejection> {
        let mut last_ms: u64 = 0;
        for at_ms in [self.now_ms, counted_ms] {
            let month = Month::of(at_ms);
            for month in [Month(month.0.saturating_sub(1)), month] {
                let result: MonthResult = self.rows.get(&month_key(month, name))?;
                last_ms = result.last_ms.max(last_ms);
            }
        }
        let end_ms = match last_ms {
            0 => self.now_ms - self.now_ms % STEP_MS,
            // Only the start of the interval is stored. At a full hour, it may be an hour long.
            start_ms if start_ms.is_multiple_of(HOUR_MS) => start_ms + HOUR_MS,
            start_ms => start_ms + STEP_MS,
        };
        Ok(end_ms.min(counted_ms))
    }

    fn add_batches(&mut self, batches: &[Batch]) -> Result<(), Rejection> {
        if batches.is_empty() {
            return Ok(());
        }
        let key = merged_key();
        let mut merged: Merged = self.rows.get(&key)?;
        let mut counts = Counts::default();
        for batch in batches {
            let id = (batch.incarnation, batch.number);
            let last = merged.0.get(&batch.member);
            if last.is_some_and(|(process, number)| *process == id.0 && *number >= id.1) {
                continue;
            }
            merged.0.insert(batch.member, id);
            if merged.0.len() > MEMBERS_MAX {
                // Members that have left the cluster.
                merged.0.retain(|member, _| *member == batch.member);
            }
            counts.merge(&batch.counts);
        }
        self.rows.set(&key, &merged)?;
        let last = self.now_ms / MINUTE_MS;
        for ((signal, minute), tally) in &counts.0 {
            // The clock of a member may be wrong.
            let minute = (*minute).clamp(last.saturating_sub(MINUTES_MAX as u64 + 60), last);
            self.add_minute(*signal, minute, tally)?;
        }
        Ok(())
    }

    /// Adds requests to their series, and to the months of all objectives that count them.
    fn add_minute(&mut self, signal: Signal, minute: u64, tally: &Tally) -> Result<(), Rejection> {
        let (start_ms, series) = (minute * MINUTE_MS, Series::of_signal(signal));
        let (hour, last) = (start_ms / HOUR_MS, self.now_ms / HOUR_MS);
        if hour + MINUTES_KEPT_HOURS > last {
            let key = series.hour(hour);
            if self.rows.is_new(&key)? {
                self.rows.expire(series.hours(0, last.saturating_sub(MINUTES_KEPT_HOURS)));
            }
            let mut row: Buckets = self.rows.get(&key)?;
            row.0.entry((minute % 60) as u8).or_default().add(tally);
            self.rows.set(&key, &row)?;
        }
        self.add_hour(&series, start_ms, tally)?;
        for objective in &self.levels.objectives {
            if matches!(&objective.source, Source::Store(signals) if signals.contains(&signal)) {
                self.add_to_month(objective, start_ms, &objective.measure(tally))?;
                if let Some(state) = self.states.get_mut(&objective.name) {
                    state.counted_ms = state.counted_ms.max(start_ms);
                }
            }
        }
        Ok(())
    }

    fn add_hour(&mut self, series: &Series, at_ms: u64, tally: &Tally) -> Result<(), Rejection> {
        let key = series.day(at_ms / DAY_MS);
        if self.rows.is_new(&key)? {
            let periods = self.levels.objectives.iter().map(|objective| objective.period.length_ms);
            let kept_ms = periods.max().unwrap_or_default() + 32 * DAY_MS;
            self.rows.expire(series.days(0, self.now_ms.saturating_sub(kept_ms) / DAY_MS));
        }
        let mut row: Buckets = self.rows.get(&key)?;
        row.0.entry((at_ms % DAY_MS / HOUR_MS) as u8).or_default().add(tally);
        self.rows.set(&key, &row)
    }

    fn add_to_month(
        &mut self,
        objective: &Objective,
        at_ms: u64,
        ratio: &Ratio,
    ) -> Result<(), Rejection> {
        let state = self.states.get(&objective.name);
        let first_ms = state.map_or(0, |state| state.first_ms);
        let (month, first) = (Month::of(at_ms), Month::of(first_ms));
        // Nothing was promised before the objective existed.
        if ratio.total() == 0 || month < first {
            return Ok(());
        }
        let is_excluded = state.is_some_and(|state| state.is_maintenance(at_ms));
        let key = month_key(month, &objective.name);
        if self.rows.is_new(&key)? {
            let oldest = Month(month.0.saturating_sub(MONTHS_KEPT));
            self.rows.expire(months(Month(0), oldest));
        }
        let mut result: MonthResult = self.rows.get(&key)?;
        result.define(objective);
        result.add(ratio, is_excluded, at_ms);
        self.rows.set(&key, &result)
    }

    fn add_answer(&mut self, answer: &QueryAnswer) -> Result<(), Rejection> {
        let Some(objective) = self.levels.find(&answer.name) else {
            return Ok(());
        };
        let Some(state) = self.states.get_mut(&answer.name) else {
            return Ok(());
        };
        let counts = match &answer.counts {
            Ok(counts) => counts,
            Err(problem) => {
                state.problem = problem.as_str().into();
                return Ok(());
            }
        };
        state.problem = "".into();
        state.windows.clone_from(&counts.windows);
        let Some(intervals) = counts.intervals else {
            return Ok(());
        };
        let next = next_intervals(state, objective.period, self.now_ms);
        let is_next = next.is_some_and(|next| next.from_ms == intervals.from_ms);
        if state.counted_ms != 0 && !is_next {
            // Another leader has counted them.
            return Ok(());
        }
        state.counted_ms = intervals.end_ms();
        let series = Series::of_objective(&answer.name);
        for (start_ms, good, bad) in &counts.events {
            let tally = Tally { good: *good, bad: *bad, ..Tally::default() };
            self.add_hour(&series, *start_ms, &tally)?;
            // An objective that was removed and added again counts its whole period again. The months have these events.
            if !self.is_in_month(&answer.name, *start_ms)? {
                self.add_to_month(objective, *start_ms, &objective.measure(&tally))?;
            }
        }
        Ok(())
    }

    /// Whether a month has the events of a time already. Those of queries are added in the order of time.
    fn is_in_month(&mut self, name: &ObjectiveName, at_ms: u64) -> Result<bool, Rejection> {
        let result: MonthResult = self.rows.get(&month_key(Month::of(at_ms), name))?;
        Ok(at_ms <= result.last_ms)
    }

    /// Evaluates all objectives with the new counts.
    fn evaluate(&mut self) -> Result<(), Rejection> {
        for objective in &self.levels.objectives {
            let Some(mut state) = self.states.remove(&objective.name) else {
                continue;
            };
            if let Source::Nothing(why) = &objective.source {
                state.problem.clone_from(why);
            }
            let level = Level::read(&self.rows, objective, &state, self.now_ms)?;
            let recently_ms = self.now_ms.saturating_sub(RECENT_MS);
            let is_maintenance =
                state.is_maintenance(self.now_ms) || state.is_maintenance(recently_ms);
            // Without an answer, nobody knows whether the problem is solved.
            if state.problem.is_empty() {
                state.severity = burn::severity(&level.alerts).filter(|_| !is_maintenance);
                state.traffic = state.traffic.after(&level.recent, &level.before);
            }
            state.action =
                budget::action(&objective.policy, &level.hours, level.left, state.action);
            self.rows.set(&state_key(&objective.name), &state)?;
        }
        Ok(())
    }
}

impl AdvanceServiceLevels {
    fn txn(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        let view = call.view;
        view.cluster().require_level(OPERATING_RECORDS)?;
        let read;
        let levels = if self.known.is_valid_for(view)? {
            &*self.known
        } else {
            read = KnownLevels::read(view)?;
            &read
        };
        let mut step =
            Step { rows: Edits::new(view), levels, states: BTreeMap::new(), now_ms: call.now_ms };
        step.load()?;
        step.add_batches(&self.batches)?;
        for answer in &self.answers {
            step.add_answer(answer)?;
        }
        step.evaluate()?;
        Ok(step.rows.into_txn())
    }
}

impl FeatureWrite for AdvanceServiceLevels {
    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Write))
    }

    fn reach(&self, _: &dyn View) -> Reach {
        Reach::Nothing
    }

    fn is_allowed_for_system(&self) -> bool {
        true
    }

    /// People need to know the state of their services most while automation is halted.
    fn is_automation(&self, _: &dyn View) -> bool {
        false
    }

    fn plan(&self, call: Call<'_>) -> Result<Txn, Rejection> {
        self.txn(call)
    }
}

impl Read for IsDue<'_> {
    type Answer = bool;

    fn required_permissions(&self, _: &dyn View, _: Option<&Caller>) -> Required {
        Ok(system_only(Verb::Read))
    }

    fn answer(&self, call: Call<'_>) -> Result<bool, Rejection> {
        Ok(!self.0.txn(call)?.success.is_empty())
    }
}
