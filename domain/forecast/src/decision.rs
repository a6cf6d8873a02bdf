//! What the leader does with a forecast: it renews the plan, yields to people, and chooses the next value.
//!
//! ```text
//!   a person has changed the value     nothing, for two hours or until the next grant; then it continues from that value
//!   the plan wants more                all of it at once
//!   the plan wants less                a tenth less, at most once in an hour
//! ```
//!
//! Everything follows from rows, so that another leader decides the same. Most edits are known from the stamp of the value. Removing an
//! override, or changing a parent or the target of a reference, reveals an old stamp: these differ from [`ForecastState::seen`].

use std::fmt;

use meridian_core::revision::Revision;
use meridian_core::time::{HOUR_MS, rfc3339};

use crate::capacity::{outlook, plan, wanted};
use crate::documents::Scaling;
use crate::history::{DAY, History, SLOT_MS};
use crate::method::Pattern;
use crate::present::{Present, Writer};
use crate::state::{ForecastState, Grant, Status};

/// How long an edit suspends a forecast.
pub const SUSPENSION_MS: u64 = 2 * HOUR_MS;

/// A forecast with everything that is stored about it.
#[derive(Clone, Debug, PartialEq)]
pub struct KnownForecast {
    pub scaling: Scaling,
    pub state: ForecastState,
    /// The revision of the state; zero if none is stored.
    pub revision: Revision,
    pub grant: Option<Grant>,
    pub present: Option<Present>,
}

/// Why a forecast leaves its value to people.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Suspension {
    Edited {
        until_ms: u64,
    },
    Overridden {
        until_ms: u64,
    },
    /// No small step leads from the value of a person to one that the forecast may write.
    AboveBounds,
}

impl fmt::Display for Suspension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (why, until_ms) = match *self {
            Self::Edited { until_ms } => ("somebody has changed the value", until_ms),
            Self::Overridden { until_ms } => (
                "somebody has changed an inherited value, without effect because the forecast's own value overrides it",
                until_ms,
            ),
            Self::AboveBounds => {
                return f.write_str(
                    "somebody has set a value above the bounds of the forecast; it continues when the value is lowered, or after `meridian forecast grant`",
                );
            }
        };
        let until = rfc3339(until_ms);
        write!(f, "{why}; the forecast continues at {until}, or after `meridian forecast grant`")
    }
}

/// A tenth less, but at least one.
fn step_down(value: i64) -> i64 {
    value.saturating_sub((value / 10).max(1))
}

impl KnownForecast {
    /// Computes the plan again from the history of the metric, or notes why that is not possible.
    pub fn renew(&mut self, found: Result<History, String>, now_ms: u64) {
        let (state, scaling) = (&mut self.state, &self.scaling);
        let plan_ms = now_ms - now_ms % SLOT_MS;
        let found = found.and_then(|history| match history.slots.len() {
            0 => Err("the query has no result; check the name of the metric and its labels".into()),
            known if known + DAY < history.index(scaling.zone, plan_ms) => {
                Err("the metric has no values of the last day".into())
            }
            _ => Ok(history),
        });
        let history = match found {
            Ok(history) => history,
            Err(why) => return state.note_failure(why),
        };
        let outlook = outlook(&history, scaling.history_days, scaling.confidence);
        (state.plan, state.plan_ms) = (plan(scaling, &history, &outlook, plan_ms), plan_ms);
        (state.read_ms, state.failures) = (now_ms, 0);
        (state.method, state.accuracy) = (outlook.pattern.name().into(), outlook.accuracy);
        (state.status, state.problem) = match outlook.pattern {
            Pattern::Week(_) | Pattern::Day => (Status::Ok, "".into()),
            Pattern::Flat => (Status::Waiting, "a pattern needs at least two days of history".into()),
            Pattern::LastWeek => (
                Status::Disabled,
                "the value a week earlier was a better forecast on each of the last seven days, and is used instead".into(),
            ),
        };
    }

    /// Notes in the state what has happened since it was stored: an edit, or the end of the plan.
    pub fn observe(&mut self, now_ms: u64) {
        if self.planned(now_ms).is_none() && self.wanted(now_ms).is_some() {
            self.state.status = Status::Fallback;
        }
        if let Some(present) = self.present.filter(|_| self.grant.is_some()) {
            self.state.suspended_until_ms = self.observed_until_ms(present, now_ms).max(1);
            self.state.seen = present.value;
        } else if self.grant.is_none() {
            // A grant that waits for approvals cannot write the state, and must not find an old value in it.
            self.state.suspended_until_ms = 0;
        }
        if self.state.status == Status::Ok {
            // Earlier versions stored the obstacle to a change here.
            self.state.problem = "".into();
        }
    }

    /// The end of the suspension for a value that differs from the known one.
    fn observed_until_ms(&self, present: Present, now_ms: u64) -> u64 {
        let ForecastState { seen, suspended_until_ms, .. } = self.state;
        let is_forecast = match present.writer {
            Writer::Person => false,
            Writer::Forecast => true,
            Writer::Parent(revision) => revision > self.revision,
        };
        let is_edited = suspended_until_ms > 0 && present.value != seen && !is_forecast;
        if is_edited { now_ms + SUSPENSION_MS } else { suspended_until_ms }
    }

    /// The values that both the grant and the document allow; none if the forecast is only shown.
    fn bounds(&self) -> Option<(i64, i64)> {
        let grant = self.grant.as_ref().filter(|_| self.scaling.scales)?;
        Some((grant.min.max(self.scaling.min), grant.max.min(self.scaling.max)))
    }

    pub fn suspension(&self, now_ms: u64) -> Option<Suspension> {
        let (present, (_, max)) = (self.present?, self.bounds()?);
        let granted_ms = self.grant.as_ref()?.granted_ms;
        let after = |at_ms: u64| if at_ms > granted_ms { at_ms + SUSPENSION_MS } else { 0 };
        let stamped_ms =
            if present.writer == Writer::Person { after(present.written_ms) } else { 0 };
        let until_ms = stamped_ms.max(self.observed_until_ms(present, now_ms));
        let is_edited = present.writer != Writer::Forecast && until_ms > granted_ms + SUSPENSION_MS;
        if is_edited && step_down(present.value) > max {
            return Some(Suspension::AboveBounds);
        }
        if now_ms < until_ms {
            return Some(Suspension::Edited { until_ms });
        }
        let until_ms = after(present.overridden_ms);
        (now_ms < until_ms).then_some(Suspension::Overridden { until_ms })
    }

    fn planned(&self, now_ms: u64) -> Option<i64> {
        let ForecastState { plan, plan_ms, .. } = &self.state;
        // The clock of an earlier leader can be ahead.
        wanted(plan, *plan_ms, self.scaling.lead_ms, now_ms.max(*plan_ms))
    }

    /// The replicas that the load needs now and until further ones have started.
    pub fn wanted(&self, now_ms: u64) -> Option<i64> {
        let fallback = self.scaling.fallback.filter(|it| self.state.failures >= it.failures);
        self.planned(now_ms).or(fallback.map(|fallback| fallback.replicas))
    }

    /// The value to write now; none if nothing must change.
    pub fn next_value(&self, now_ms: u64) -> Option<i64> {
        if self.state.status == Status::Waiting || self.suspension(now_ms).is_some() {
            return None;
        }
        let (present, (min, max)) = (self.present?, self.bounds()?);
        let rests = present.writer == Writer::Forecast && now_ms < present.written_ms + HOUR_MS;
        let lowest = if rests { present.value } else { step_down(present.value) };
        let next = self.wanted(now_ms)?.max(lowest).max(min).min(max);
        (next != present.value).then_some(next)
    }
}

impl ForecastState {
    fn note_failure(&mut self, why: String) {
        if self.status == Status::Waiting {
            // The last plan must not be followed. It would be from now on, because its status is lost.
            self.plan.clear();
        }
        self.failures = self.failures.saturating_add(1);
        self.problem = why.into();
        if self.status != Status::Fallback {
            self.status = Status::Unanswered;
        }
    }
}
