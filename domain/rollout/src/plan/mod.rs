//! The plan of a rollout: its steps, and the evidence that it needs.
//!
//! | plan | steps |
//! |---|---|
//! | `canary` | 1 %, 10 % and 50 % of the instances for 10 minutes each; all for 30 minutes |
//! | `blue-green` | all instances with the label `colour=green` until a person continues; all for 10 minutes |
//! | `switch` | all instances at the same time, after each has confirmed that it is ready; all for 10 minutes |

mod document;

use std::collections::BTreeSet;

use meridian_configuration::layer::Labels;
use meridian_core::text::excerpt;
use meridian_core::time::{DAY_MS, MINUTE_MS};
use meridian_schema::format::duration;

pub use self::document::weight_of;
use crate::audience::{Audience, WEIGHT_MAX};
use crate::condition::Condition;
use crate::rejection::RolloutRejection;

/// The maximum number of steps of a rollout.
pub const STEPS_MAX: usize = 50;
/// The maximum number of analyses of a rollout.
pub const ANALYSES_MAX: usize = 16;
/// The maximum number of regions, and of instances, that one step names.
pub const NAMES_MAX: usize = 256;
/// The longest query, in bytes.
pub const QUERY_BYTES_MAX: usize = 8_192;
/// The longest time of a step, in milliseconds: 30 days.
pub const HOLD_MS_MAX: u64 = 30 * DAY_MS;
/// The shortest interval between two measurements of an analysis, in milliseconds.
pub const INTERVAL_MS_MIN: u64 = 1_000;

/// Metrics systems receive the latest samples late, so queries ask for an earlier time.
const SAMPLES_LATE_MS: u64 = 30_000;
/// The longest delay of an analysis that names none. Longer ranges of a query are baselines to compare with.
const DEFAULT_DELAY_MS_MAX: u64 = 10 * MINUTE_MS;

/// Who decides that the next step begins. A later variant is stricter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Gate {
    /// The next step begins when this one is proven.
    #[default]
    Open,
    /// A person resumes the rollout.
    Resume,
    /// A person other than the one who started the rollout approves the next step.
    Approval,
}

/// A part of a rollout with the same audience.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub audience: Audience,
    /// How long the audience must use the new values without problems, in milliseconds.
    pub hold_ms: u64,
    pub gate: Gate,
}

/// Where a measurement comes from. Endpoints are settings of the members.
#[derive(Clone, Debug, PartialEq)]
pub enum Source {
    /// The query of a metrics system with the API of Prometheus must return one series, and its value must meet the
    /// condition.
    Prometheus { endpoint: Box<str>, query: Box<str>, condition: Condition },
    /// The endpoint answers with 2xx to continue, and with 409 to abort.
    Webhook { endpoint: Box<str> },
}

/// A condition outside of the cluster, which is measured during the whole rollout.
#[derive(Clone, Debug, PartialEq)]
pub struct Analysis {
    pub name: Box<str>,
    pub source: Source,
    /// The time between two measurements, in milliseconds.
    pub interval_ms: u64,
    /// The number of failed measurements in a row that are tolerated.
    pub failures_max: u32,
}

impl Analysis {
    /// The time between the start of the rollout and the first moment that is measured. By default a query waits until its ranges
    /// contain nothing from before the start. A recording rule does not show its range, so it waits for one interval.
    pub fn delay_ms(&self) -> u64 {
        let Source::Prometheus { query, condition, .. } = &self.source else { return 0 };
        condition.delay_ms().unwrap_or_else(|| {
            let ranges = query.split('[').skip(1).filter_map(|rest| rest.split([']', ':']).next());
            let ranges = ranges.filter_map(|range| Some(duration(range.trim())? / 1_000_000));
            let longest = ranges.filter(|ms| *ms <= DEFAULT_DELAY_MS_MAX).max();
            longest.unwrap_or(self.interval_ms.min(DEFAULT_DELAY_MS_MAX))
        })
    }

    /// How long after a moment it can be measured.
    pub fn lag_ms(&self) -> u64 {
        match self.source {
            Source::Prometheus { .. } => SAMPLES_LATE_MS,
            Source::Webhook { .. } => 0,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Each audience includes the one before.
    pub steps: Vec<Step>,
    /// Whether the instances of the first step get the new values at the same time.
    pub is_synchronised: bool,
    /// How long all instances must use the new values before the change is committed, in milliseconds.
    pub bake_ms: u64,
    /// How long a step may wait for evidence after its time is over, in milliseconds. Then a person decides.
    pub deadline_ms: u64,
    /// The probability that a harmless change is aborted because of random errors.
    pub false_alarms: f64,
    /// The requests of the audience that a step needs. Zero if programs do not count requests.
    pub requests_min: u64,
    /// Only members of earlier releases use it: for them, this many errors replace the requests.
    pub errors_min: u64,
    pub analyses: Vec<Analysis>,
}

impl Plan {
    /// A plan with the usual evidence.
    pub fn new(steps: Vec<Step>) -> Self {
        Self {
            steps,
            is_synchronised: false,
            bake_ms: 30 * MINUTE_MS,
            deadline_ms: 10 * MINUTE_MS,
            false_alarms: 0.01,
            requests_min: 0,
            errors_min: 20,
            analyses: vec![],
        }
    }

    /// Returns the plan with this name.
    pub fn named(name: &str) -> Result<Self, RolloutRejection> {
        let step = |audience, hold_ms, gate| Step { audience, hold_ms, gate };
        let share = |weight| {
            let audience = Audience { weight, ..Audience::default() };
            step(audience, 10 * MINUTE_MS, Gate::Open)
        };
        let plan = match name {
            "canary" => Self::new(vec![share(100), share(1_000), share(5_000)]),
            "blue-green" => {
                let green = Audience {
                    labels: Labels::parse("colour=green").unwrap_or_default(),
                    ..Audience::everyone()
                };
                Self { bake_ms: 10 * MINUTE_MS, ..Self::new(vec![step(green, 0, Gate::Resume)]) }
            }
            "switch" => Self {
                is_synchronised: true,
                bake_ms: 10 * MINUTE_MS,
                deadline_ms: MINUTE_MS,
                ..Self::new(vec![step(Audience::everyone(), 0, Gate::Open)])
            },
            _ => {
                let name = excerpt(name);
                return Err(invalid(format!(
                    "there is no plan {name:?}; the plans are canary, blue-green, switch and APPLICATION/DOCUMENT"
                )));
            }
        };
        Ok(plan)
    }

    /// Checks the plan. Steps are counted from 1 in errors.
    pub fn check(&self) -> Result<(), RolloutRejection> {
        if self.steps.is_empty() || self.steps.len() > STEPS_MAX {
            return Err(invalid(format!("a rollout has 1 to {STEPS_MAX} steps")));
        }
        let mut before: Option<&Audience> = None;
        for (number, step) in (1..).zip(&self.steps) {
            let audience = &step.audience;
            step.check(number)?;
            // Otherwise instances would go back to the old values, and might see the change twice.
            if before.is_some_and(|before| !audience.includes(before)) {
                return Err(invalid(format!(
                    "step {number} lacks instances of the step before; each step must include the previous one"
                )));
            }
            before = Some(audience);
        }
        if self.is_synchronised && self.steps.len() > 1 {
            return Err(invalid("a synchronised switch has one step".into()));
        }
        if self.bake_ms > HOLD_MS_MAX || self.deadline_ms > HOLD_MS_MAX {
            return Err(invalid("bake and deadline are at most 30 days".into()));
        }
        if !(self.false_alarms > 0.0 && self.false_alarms <= 0.5) {
            return Err(invalid(
                "the probability of false alarms must be above 0 and at most 0.5".into(),
            ));
        }
        self.check_analyses()
    }

    fn check_analyses(&self) -> Result<(), RolloutRejection> {
        if self.analyses.len() > ANALYSES_MAX {
            return Err(invalid(format!("a rollout has at most {ANALYSES_MAX} analyses")));
        }
        let mut names = BTreeSet::new();
        for analysis in &self.analyses {
            let name = excerpt(&analysis.name);
            let is_named = (1..=63).contains(&analysis.name.len());
            if !is_named || !names.insert(&analysis.name) {
                return Err(invalid(format!(
                    "{name:?} is not a unique name of an analysis with 1 to 63 bytes"
                )));
            }
            if !(INTERVAL_MS_MIN..=HOLD_MS_MAX).contains(&analysis.interval_ms) {
                return Err(invalid(format!(
                    "the interval of the analysis {name:?} must be a second to 30 days"
                )));
            }
            if analysis.delay_ms() > HOLD_MS_MAX {
                return Err(invalid(format!("the delay of the analysis {name:?} is over 30 days")));
            }
            let is_valid = match &analysis.source {
                Source::Prometheus { endpoint, query, .. } => {
                    !endpoint.is_empty() && (1..=QUERY_BYTES_MAX).contains(&query.len())
                }
                Source::Webhook { endpoint } => !endpoint.is_empty(),
            };
            if !is_valid {
                return Err(invalid(format!(
                    "the analysis {name:?} needs an endpoint, and a query of at most {QUERY_BYTES_MAX} bytes"
                )));
            }
        }
        Ok(())
    }
}

impl Step {
    fn check(&self, number: usize) -> Result<(), RolloutRejection> {
        let audience = &self.audience;
        if audience.weight > WEIGHT_MAX || audience.weight == 0 && audience.instances.is_empty() {
            return Err(invalid(format!(
                "step {number} needs a percentage above 0 and up to 100, or the names of instances"
            )));
        }
        if audience.instances.len() > NAMES_MAX || audience.regions.len() > NAMES_MAX {
            return Err(invalid(format!(
                "step {number} names more than {NAMES_MAX} instances or regions"
            )));
        }
        if self.hold_ms > HOLD_MS_MAX {
            return Err(invalid(format!("step {number} is longer than 30 days")));
        }
        Ok(())
    }
}

fn invalid(what: String) -> RolloutRejection {
    RolloutRejection::Invalid { what }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, reason = "tests")]

    use meridian_configuration::name::Region;

    use super::*;

    fn step(weight: u16, region: &str) -> Step {
        let regions = Some(region).filter(|region| !region.is_empty());
        Step {
            audience: Audience {
                weight,
                regions: regions.map(|name| Region::new(name).unwrap()).into_iter().collect(),
                ..Audience::default()
            },
            hold_ms: MINUTE_MS,
            gate: Gate::Open,
        }
    }

    #[test]
    fn the_named_plans_are_valid() {
        for name in ["canary", "blue-green", "switch"] {
            assert_eq!(Plan::named(name).unwrap().check(), Ok(()), "{name}");
        }
        assert!(Plan::named("Canary").is_err());
    }

    #[test]
    fn audiences_only_grow() {
        let check = |steps| Plan::new(steps).check();
        assert_eq!(check(vec![step(100, "eu"), step(5_000, "eu"), step(5_000, "")]), Ok(()));
        let too_long = Step { hold_ms: HOLD_MS_MAX + 1, ..step(1, "") };
        for (steps, part) in [
            (vec![], "1 to 50 steps"),
            (vec![step(0, "")], "step 1 needs"),
            (vec![step(10_001, "")], "step 1 needs"),
            (vec![step(100, ""), step(99, "")], "step 2 lacks"),
            (vec![step(100, "eu"), step(200, "us")], "step 2 lacks"),
            (vec![too_long], "step 1 is longer"),
        ] {
            let fault = check(steps).unwrap_err().to_string();
            assert!(fault.contains(part), "{fault}");
        }
        let mut plan = Plan::new(vec![step(1, "")]);
        for wrong in [0.0, -1.0, 0.6, f64::NAN] {
            plan.false_alarms = wrong;
            assert!(plan.check().is_err());
        }
    }

    #[test]
    fn analyses_need_a_name_an_interval_and_an_endpoint() {
        let valid = Analysis {
            name: "smoke".into(),
            source: Source::Webhook { endpoint: "tests".into() },
            interval_ms: MINUTE_MS,
            failures_max: 0,
        };
        let check =
            |analyses: Vec<Analysis>| Plan { analyses, ..Plan::new(vec![step(1, "")]) }.check();
        assert_eq!(check(vec![valid.clone()]), Ok(()));
        assert!(check(vec![valid.clone(), valid.clone()]).is_err());
        let edits: [fn(&mut Analysis); 3] = [
            |analysis| analysis.name = "".into(),
            |analysis| analysis.interval_ms = 0,
            |analysis| analysis.source = Source::Webhook { endpoint: "".into() },
        ];
        for edit in edits {
            let mut wrong = valid.clone();
            edit(&mut wrong);
            assert!(check(vec![wrong]).is_err());
        }
    }
}
