//! The step of the leader: adds new counts, and evaluates all objectives.
//!
//! ```text
//!   batch of a member      added if its number is higher than the stored one of this member
//!   answers of a query     added if they begin where the stored ones end; the first ones of other queries replace them
//! ```
//!
//! Both conditions are compared again when the transaction is applied, with everything that it writes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use meridian_access::description::Description;
use meridian_access::principal::Caller;
use meridian_access::request::{Call, LeaderWrite, Read, Required};
use meridian_core::level::{MEASURED_DEFINITIONS, OPERATING_RECORDS};
use meridian_core::rejection::Rejection;
use meridian_core::requirement::system_only;
use meridian_core::time::{DAY_MS, HOUR_MS, MINUTE_MS};
use meridian_core::txn::Txn;
use meridian_core::verb::Verb;
use meridian_core::view::View;

use crate::budget;
use crate::burn::{self, Ratio};
use crate::calendar::Month;
use crate::documents::{Definition, KnownLevels, Objective, Source};
use crate::level::{Level, MINUTES_KEPT_HOURS, hour_buckets, hours};
use crate::measured::{BEHIND_MS, Measured};
use crate::month::{MonthResult, Origin};
use crate::name::ObjectiveName;
use crate::reading::{History, STEP_MS};
use crate::rows::{
    Buckets, Edits, Merged, Series, definition_key, merged_key, month_key, months, state_key,
    states,
};
use crate::state::{Fit, ObjectiveState, RECENT_MS};
use crate::tally::{Counts, MINUTES_MAX, Signal, Tally};

/// Results of months are kept as long.
const MONTHS_KEPT: u32 = 14;
/// The definition of events that an earlier version has counted wrongly.
const MISCOUNTED: &str = "queries that an earlier version has counted wrongly";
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

/// The answers of Prometheus about an objective. Windows and history fail independently.
#[derive(Clone, Debug)]
pub struct QueryAnswer {
    pub name: ObjectiveName,
    /// What was asked.
    pub definition: Definition,
    /// The events of the last milliseconds.
    pub windows: Option<Vec<(u64, Ratio)>>,
    pub history: Option<History>,
    pub problem: Option<String>,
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

type States = BTreeMap<ObjectiveName, ObjectiveState>;

/// The changed rows of a step.
struct Step<'a, 'v> {
    rows: Edits<'v>,
    levels: &'a KnownLevels,
    states: States,
    /// The months whose measured time may have changed.
    touched: BTreeSet<(ObjectiveName, Month)>,
    /// Whether all members can read definitions.
    has_definitions: bool,
    now_ms: u64,
}

impl Step<'_, '_> {
    fn load(&mut self) -> Result<(), Rejection> {
        for objective in &self.levels.objectives {
            self.adopt(objective)?;
            let mut state = self.rows.state(objective)?;
            if state.first_ms == 0 {
                state.first_ms = self.now_ms;
            }
            if matches!(objective.source, Source::Queries { .. }) && state.counted_ms > self.now_ms
            {
                state.counted_ms = self.end_of_events(&objective.name, state.counted_ms)?;
            }
            state.announce(&objective.maintenance, self.now_ms);
            self.states.insert(objective.name.clone(), state);
            self.open_month(objective)?;
        }
        // Objectives that were removed from their documents.
        for (key, _) in self.rows.scan::<ObjectiveState>(&states())? {
            let name = key.get(1..).and_then(|name| std::str::from_utf8(name).ok()?.parse().ok());
            if name.as_ref().is_none_or(|name| !self.states.contains_key(name)) {
                self.rows.delete(&key)?;
                if let Some(name) = name {
                    self.rows.delete(&definition_key(&name))?;
                    self.rows.expire(Series::of_objective(&name).days(0, u64::from(u32::MAX)));
                }
            }
        }
        Ok(())
    }

    /// Stores the definition of events that need no answer first: those of the store, and those that an earlier version has counted.
    fn adopt(&mut self, objective: &Objective) -> Result<(), Rejection> {
        let key = definition_key(&objective.name);
        let (stored, mut present): (Definition, _) = (self.rows.get(&key)?, objective.definition());
        if stored.text == present.text && !present.text.is_empty() {
            // Hours before a shorter period expire.
            present.period_ms = present.period_ms.min(stored.period_ms);
        } else if !matches!(objective.source, Source::Store(_)) {
            let state = self.rows.state(objective)?;
            if stored != Definition::default() || state.counted_ms == 0 || !self.has_definitions {
                return Ok(());
            }
            let sum = Level::read(&self.rows, objective, &state, self.now_ms)?.sum;
            let has_events = matches!(&objective.source, Source::Queries(it) if !it.has_rates);
            if !has_events || sum.good == 0 {
                present.text = MISCOUNTED.into();
            }
        }
        if self.has_definitions { self.rows.set(&key, &present) } else { Ok(()) }
    }

    /// Gives the present month the terms of an objective. Earlier months keep theirs.
    fn open_month(&mut self, objective: &Objective) -> Result<(), Rejection> {
        let month = Month::of(self.now_ms);
        let key = month_key(month, &objective.name);
        let is_listed = self.has_definitions && !matches!(objective.source, Source::Nothing(_));
        if self.rows.is_new(&key)? && !is_listed {
            return Ok(());
        }
        let mut result = self.month(objective, month)?;
        result.define(objective, self.now_ms);
        self.rows.set(&key, &result)?;
        if matches!(objective.source, Source::Store(_)) && self.restart_month(objective)? {
            // The requests are stored independently of objectives.
            let buckets = hour_buckets(&self.rows, objective, month.start_ms()..month.end_ms())?;
            let state = self.states.get(&objective.name).cloned().unwrap_or_default();
            let counted: BTreeMap<u64, Ratio> =
                hours(&buckets, objective, &state).into_iter().collect();
            let mut result: MonthResult = self.rows.get(&key)?;
            for (start_ms, tally) in &buckets {
                let counted = counted.get(start_ms).copied().unwrap_or_default();
                let excluded = objective.measure(tally).total().saturating_sub(counted.total());
                result.add(&counted, false, *start_ms);
                result.add(&Ratio::of_events(excluded, 0), true, *start_ms);
            }
            self.rows.set(&key, &result)?;
        }
        Ok(())
    }

    /// Reads the result of a month, or begins it.
    fn month(&mut self, objective: &Objective, month: Month) -> Result<MonthResult, Rejection> {
        let key = month_key(month, &objective.name);
        let mut result: MonthResult = self.rows.get(&key)?;
        let is_new = result == MonthResult::default();
        if is_new {
            self.rows.expire(months(Month(0), Month(month.0.saturating_sub(MONTHS_KEPT))));
            result.define(objective, self.now_ms);
        }
        let is_open = is_new || month == Month::of(self.now_ms);
        if self.has_definitions && result.origin.is_none() && is_open {
            let counted: Definition = self.rows.get(&definition_key(&objective.name))?;
            let definition = if is_new { "".into() } else { counted.text };
            result.origin = Some(Origin { definition, ..Origin::default() });
            self.touched.insert((objective.name.clone(), month));
        }
        Ok(result)
    }

    /// Empties the present month if another definition has counted it, and says so.
    fn restart_month(&mut self, objective: &Objective) -> Result<bool, Rejection> {
        let month = Month::of(self.now_ms);
        let key = month_key(month, &objective.name);
        let mut result: MonthResult = self.rows.get(&key)?;
        if result.is_counted_by(objective) {
            return Ok(false);
        }
        result.restart(objective, self.now_ms);
        self.touched.insert((objective.name.clone(), month));
        self.rows.set(&key, &result)?;
        Ok(true)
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
        self.edit_hour(&series, start_ms, |sum| sum.add(tally))?;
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

    fn edit_hour(
        &mut self,
        series: &Series,
        at_ms: u64,
        edit: impl FnOnce(&mut Tally),
    ) -> Result<(), Rejection> {
        let key = series.day(at_ms / DAY_MS);
        if self.rows.is_new(&key)? {
            let periods = self.levels.objectives.iter().map(|objective| objective.period.length_ms);
            let kept_ms = periods.max().unwrap_or_default() + 32 * DAY_MS;
            self.rows.expire(series.days(0, self.now_ms.saturating_sub(kept_ms) / DAY_MS));
        }
        let mut row: Buckets = self.rows.get(&key)?;
        edit(row.0.entry((at_ms % DAY_MS / HOUR_MS) as u8).or_default());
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
        if month < first || ratio.total() == 0 && !self.has_definitions {
            return Ok(());
        }
        let is_excluded = state.is_some_and(|state| state.is_maintenance(at_ms));
        let mut result = self.month(objective, month)?;
        // A month that is over takes late events, but only those of its own definition, unless it has none yet.
        if result.first_ms == 0 && !result.is_counted_by(objective) {
            result.restart(objective, self.now_ms);
        }
        if !result.is_counted_by(objective) {
            return Ok(());
        }
        result.add(ratio, is_excluded, at_ms);
        self.touched.insert((objective.name.clone(), month));
        self.rows.set(&month_key(month, &objective.name), &result)
    }

    fn add_answer(&mut self, answer: &QueryAnswer) -> Result<(), Rejection> {
        let objective = self.levels.find(&answer.name);
        let objective = objective.filter(|objective| objective.definition() == answer.definition);
        let Some((objective, state)) = objective.zip(self.states.get_mut(&answer.name)) else {
            return Ok(());
        };
        state.problem = answer.problem.as_deref().unwrap_or_default().into();
        if let Some(windows) = &answer.windows {
            state.windows.clone_from(windows);
        }
        // Otherwise another leader has counted them.
        let Some(history) = answer.history.as_ref().filter(|it| it.after_ms == state.resume_ms())
        else {
            return Ok(());
        };
        state.counted_ms = history.end_ms;
        let fit = std::mem::take(&mut state.fit);
        let series = Series::of_objective(&answer.name);
        if fit == Fit::Other {
            for (key, _) in self.rows.scan::<Buckets>(&series.days(0, u64::from(u32::MAX)))? {
                self.rows.delete(&key)?;
            }
        }
        if history.after_ms == 0 && self.has_definitions {
            self.rows.set(&definition_key(&answer.name), &answer.definition)?;
            self.restart_month(objective)?;
        }
        let mut added_ms = history.after_ms;
        for interval in &history.intervals {
            let (start_ms, events) = (interval.start_ms, interval.events);
            if events.total() == 0 && interval.measured_ms == 0 {
                continue;
            }
            // Zero would mean that an earlier version has counted the hour.
            let up_ms = interval.measured_ms.max(1);
            let tally = Tally { good: events.good, bad: events.bad, up_ms, ..Tally::default() };
            // For a longer period, hours are read again. Those that Prometheus does not have any more stay.
            let is_first = start_ms - start_ms % HOUR_MS >= added_ms;
            added_ms = start_ms + 1;
            self.edit_hour(&series, start_ms, |sum| {
                if is_first { *sum = tally } else { sum.add(&tally) }
            })?;
            // An objective that was removed and added again counts its whole period again. The months have these events.
            if !self.is_in_month(&answer.name, start_ms)? {
                self.add_to_month(objective, start_ms, &events)?;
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
            let level = Level::read(&self.rows, objective, &state, self.now_ms)?;
            let recently_ms = self.now_ms.saturating_sub(RECENT_MS);
            let is_maintenance =
                state.is_maintenance(self.now_ms) || state.is_maintenance(recently_ms);
            // Without an answer, the windows stay as they were: nobody knows whether the problem is solved.
            state.severity = burn::severity(&level.alerts).filter(|_| !is_maintenance);
            state.traffic = state.traffic.after(&level.recent, &level.before);
            let action = budget::action(&objective.policy, &level.hours, level.left, state.action);
            let is_behind = matches!(objective.source, Source::Queries(_))
                && state.resume_ms() + BEHIND_MS < self.now_ms;
            // Only complete figures begin a restriction. One that they have begun lasts while Prometheus is away.
            state.action = match (state.problem.is_empty(), level.sum.good) {
                (true, _) if !is_behind => action,
                // An earlier version has taken a query without a series for failures.
                (false, 0) => None,
                _ => action.min(state.action),
            };
            self.update_origins(objective, &state)?;
            self.rows.set(&state_key(&objective.name), &state)?;
        }
        Ok(())
    }

    /// Stores with the months how much of them is measured, because they are kept longer than the hours.
    fn update_origins(
        &mut self,
        objective: &Objective,
        state: &ObjectiveState,
    ) -> Result<(), Rejection> {
        let (name, present) = (&objective.name, Month::of(self.now_ms));
        let touched = self.touched.range((name.clone(), Month(0))..=(name.clone(), present));
        let touched: BTreeSet<Month> = touched.map(|(_, month)| *month).collect();
        for &month in touched.union(&BTreeSet::from([present])) {
            let key = month_key(month, name);
            let mut result: MonthResult = self.rows.get(&key)?;
            let is_measured = touched.contains(&month) && result.is_counted_by(objective);
            let Some(origin) = &mut result.origin else { continue };
            origin.problem.clone_from(&state.problem);
            if is_measured {
                let buckets =
                    hour_buckets(&self.rows, objective, month.start_ms()..month.end_ms())?;
                let measured = Measured::of(&buckets, objective, state);
                // The hours of an objective that was removed for a while are gone, but not its events.
                origin.measured = Measured { ms: measured.ms.max(origin.measured.ms), ..measured };
            }
            self.rows.set(&key, &result)?;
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
        let mut step = Step {
            rows: Edits::new(view),
            levels,
            states: BTreeMap::new(),
            touched: BTreeSet::new(),
            has_definitions: view.cluster().level() >= MEASURED_DEFINITIONS,
            now_ms: call.now_ms,
        };
        step.load()?;
        step.add_batches(&self.batches)?;
        for answer in &self.answers {
            step.add_answer(answer)?;
        }
        step.evaluate()?;
        Ok(step.rows.into_txn())
    }
}

impl LeaderWrite for AdvanceServiceLevels {
    fn describe(&self) -> Description {
        Description::new("update service levels and error budgets")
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
