//! Events as clients report them, and what they contribute to an experiment.
//!
//! The variant is not part of an event. It follows from the context, with the same evaluation as for the application, so that
//! an event cannot claim another variant.
//!
//! Events count only while the rule divides the units as at the start of the experiment. A user who was exposed to one variant and
//! gets another one after a change of the split would count as a user of the first and as a buyer of the second.

use std::borrow::Cow;

use meridian_configuration::name::Application;
use meridian_core::time::{DAY_MS, MINUTE_MS};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::{Context, FlagSet, Reason};
use serde_json::Value;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::{Observation, Part};
use crate::definition::{ExperimentName, Metric, MetricKind, TEXT_BYTES_MAX};
use crate::rejection::ExperimentRejection;
use crate::state::{Experiment, Phase};
use crate::statistics::groups::GROUPS;

/// Events that are older are not counted.
pub const AGE_MAX_MS: u64 = DAY_MS;
/// The accepted difference between the clocks of clients and members.
pub const AHEAD_MAX_MS: u64 = 5 * MINUTE_MS;
/// The greatest magnitude of a value.
pub const VALUE_MAX: f64 = 1e12;

/// Something that happened to a user.
#[derive(Clone, Debug, PartialEq)]
pub struct Event {
    /// Events with the same id count once. Empty: the event has none.
    pub id: Box<str>,
    pub kind: EventKind,
    /// In milliseconds since 1970-01-01T00:00:00Z; zero: now.
    pub at_ms: u64,
    pub context: Context,
}

#[derive(Clone, Debug, PartialEq)]
pub enum EventKind {
    /// The application has shown the variant of this flag.
    Exposure { flag: Box<str> },
    /// Something that metrics can measure.
    Tracked { name: Box<str>, value: f64 },
}

/// What happened to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Counted,
    /// Its id, or the exposure or conversion of its unit, is already counted.
    Duplicate,
    /// Older than [`AGE_MAX_MS`], or from before the start of the experiment.
    Late,
    /// Its time is in the future.
    Future,
    /// All experiments that it belongs to have ended.
    Finished,
    /// No experiment measures it, the user does not take part, or the split of the rule has changed since the start.
    Unassigned,
}

impl Outcome {
    pub const ALL: [Self; 6] = [
        Self::Counted,
        Self::Duplicate,
        Self::Late,
        Self::Future,
        Self::Finished,
        Self::Unassigned,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Counted => "counted",
            Self::Duplicate => "duplicate",
            Self::Late => "late",
            Self::Future => "future",
            Self::Finished => "finished",
            Self::Unassigned => "unassigned",
        }
    }
}

/// Observations that count together.
#[derive(Clone, Debug, PartialEq)]
pub struct Candidate {
    pub observations: Vec<Observation>,
    /// The hash that recognises a repetition, if they count only once for each unit.
    pub once: Option<u64>,
}

/// An experiment to which events are added.
#[derive(Clone, Copy, Debug)]
pub struct Measured<'e> {
    experiment: &'e Experiment,
    flags: &'e FlagSet,
    /// Whether the rule divides the units as at the start.
    has_split: bool,
    /// The seed for the hashes of its units, the same on all members.
    seed: u64,
}

impl<'e> Measured<'e> {
    pub fn new(name: &ExperimentName, experiment: &'e Experiment, flags: &'e FlagSet) -> Self {
        let definition = &experiment.definition;
        let split = flags.split_of(&definition.flag, &definition.rule);
        Self {
            experiment,
            flags,
            has_split: split.is_some_and(|(unit, weights)| experiment.has_split(unit, weights)),
            seed: xxh3_64(name.to_string().as_bytes()) ^ experiment.started_ms,
        }
    }
}

/// The context of an event. The names of the attributes are all different, and their values are JSON; anything else is text.
pub fn context(
    targeting_key: &str,
    attributes: impl IntoIterator<Item = (String, String)>,
) -> Result<Context, ExperimentRejection> {
    let mut found: Vec<(Box<str>, Value)> = vec![];
    if !targeting_key.is_empty() {
        found.push((TARGETING_KEY.into(), targeting_key.into()));
    }
    for (name, text) in attributes {
        if name == TARGETING_KEY && !targeting_key.is_empty() {
            continue;
        }
        let value = serde_json::from_str(&text).unwrap_or_else(|_| Value::from(text));
        found.push((name.into(), value));
    }
    let context = Context::from_attributes(found);
    context.map_err(|error| ExperimentRejection::Invalid { what: error.to_string() })
}

impl Event {
    pub fn check(&self) -> Result<(), ExperimentRejection> {
        let name = match &self.kind {
            EventKind::Exposure { flag } => flag,
            EventKind::Tracked { name, value } => {
                if !value.is_finite() || value.abs() > VALUE_MAX {
                    let what = format!(
                        "the value of an event must be between -{VALUE_MAX:e} and {VALUE_MAX:e}"
                    );
                    return Err(ExperimentRejection::Invalid { what });
                }
                name
            }
        };
        if name.is_empty() || name.len() > TEXT_BYTES_MAX || self.id.len() > TEXT_BYTES_MAX {
            let what = format!(
                "an event needs a name or a flag of up to {TEXT_BYTES_MAX} bytes, and an id of at most that length"
            );
            return Err(ExperimentRejection::Invalid { what });
        }
        Ok(())
    }

    /// The hash of the id. Ids belong to an application.
    pub fn id_hash(&self, application: &Application) -> Option<u64> {
        (!self.id.is_empty()).then(|| {
            let seed = xxh3_64(application.as_str().as_bytes());
            xxh3_64_with_seed(self.id.as_bytes(), seed)
        })
    }

    fn concerns(&self, experiment: &Experiment) -> bool {
        let definition = &experiment.definition;
        match &self.kind {
            EventKind::Exposure { flag } => definition.flag == *flag,
            EventKind::Tracked { name, .. } => {
                definition.metrics.iter().any(|metric| metric.uses(name))
            }
        }
    }

    /// The observations that the event adds to an experiment.
    pub fn observe(&self, measured: &Measured<'_>, now_ms: u64) -> Result<Vec<Candidate>, Outcome> {
        let Measured { experiment, flags, has_split, seed } = *measured;
        if !self.concerns(experiment) {
            return Err(Outcome::Unassigned);
        }
        let at_ms = if self.at_ms == 0 { now_ms } else { self.at_ms };
        if at_ms > now_ms + AHEAD_MAX_MS {
            return Err(Outcome::Future);
        }
        match experiment.phase {
            Phase::Draft => return Err(Outcome::Unassigned),
            Phase::Running => {}
            Phase::Stopped | Phase::Decided => return Err(Outcome::Finished),
        }
        // A client whose clock is slow may report the first events with a time before the start.
        if at_ms + AGE_MAX_MS < now_ms || at_ms + AHEAD_MAX_MS < experiment.started_ms {
            return Err(Outcome::Late);
        }
        if !has_split {
            return Err(Outcome::Unassigned);
        }
        let unit = assign(experiment, flags, &self.context, now_ms).ok_or(Outcome::Unassigned)?;
        let hash = xxh3_64_with_seed(unit.text.as_bytes(), seed);
        let observer = Observer {
            arm: unit.arm,
            group: (hash % GROUPS as u64) as u8,
            hash,
            context: &self.context,
        };
        let metrics = &experiment.definition.metrics;
        Ok(match &self.kind {
            EventKind::Exposure { .. } => observer.exposure(metrics),
            EventKind::Tracked { name, value } => observer.tracked(metrics, name, *value),
        })
    }
}

/// A unit that takes part in an experiment.
struct Unit<'c> {
    arm: u8,
    text: Cow<'c, str>,
}

/// The variant of a context, if the rule of the experiment decides it.
fn assign<'c>(
    experiment: &Experiment,
    flags: &FlagSet,
    context: &'c Context,
    now_ms: u64,
) -> Option<Unit<'c>> {
    let definition = &experiment.definition;
    let now_s = (now_ms / 1_000) as i64;
    let evaluation = flags.evaluate(&definition.flag, context, now_s).ok()?;
    if evaluation.rule != Some(&*definition.rule) || evaluation.reason != Reason::Split {
        return None;
    }
    let text = match context.find(&experiment.unit)? {
        Value::String(text) => Cow::Borrowed(text.as_str()),
        other => Cow::Owned(other.to_string()),
    };
    Some(Unit { arm: u8::try_from(experiment.arm(&evaluation.variant?.name)?).ok()?, text })
}

struct Observer<'e> {
    arm: u8,
    group: u8,
    hash: u64,
    context: &'e Context,
}

impl Observer<'_> {
    fn observation(&self, part: Part, value: f64) -> Observation {
        Observation { arm: self.arm, group: self.group, part, value }
    }

    /// The hash of something that happens to a unit once: 0 for its exposure, others for its conversions.
    fn once(&self, number: u64) -> Option<u64> {
        Some(xxh3_64_with_seed(&number.to_le_bytes(), self.hash))
    }

    /// The unit and its earlier values.
    fn exposure(&self, metrics: &[Metric]) -> Vec<Candidate> {
        let mut observations = vec![self.observation(Part::Unit, 1.0)];
        for (at, metric) in metrics.iter().enumerate() {
            let attribute = metric.covariate.as_deref();
            let earlier = attribute.and_then(|path| self.context.find(path)?.as_f64());
            let earlier = earlier.filter(|value| value.abs() <= VALUE_MAX);
            observations
                .extend(earlier.map(|value| self.observation(Part::Earlier(at as u8), value)));
        }
        vec![Candidate { observations, once: self.once(0) }]
    }

    fn tracked(&self, metrics: &[Metric], event: &str, value: f64) -> Vec<Candidate> {
        let mut found = vec![];
        let mut repeatable = vec![];
        for (at, metric) in metrics.iter().enumerate() {
            let is_numerator = *metric.event == *event;
            let at = at as u8;
            match &metric.kind {
                MetricKind::Conversion if is_numerator => found.push(Candidate {
                    observations: vec![self.observation(Part::Total(at), 1.0)],
                    once: self.once(u64::from(at) + 1),
                }),
                MetricKind::Sum if is_numerator => {
                    repeatable.push(self.observation(Part::Total(at), value));
                }
                MetricKind::Quantile { .. } if is_numerator => {
                    repeatable.push(self.observation(Part::Value(at), value));
                }
                MetricKind::Ratio { denominator } => {
                    if is_numerator {
                        repeatable.push(self.observation(Part::Total(at), value));
                    }
                    if **denominator == *event {
                        repeatable.push(self.observation(Part::Denominator(at), value));
                    }
                }
                MetricKind::Conversion | MetricKind::Sum | MetricKind::Quantile { .. } => {}
            }
        }
        if !repeatable.is_empty() {
            found.push(Candidate { observations: repeatable, once: None });
        }
        found
    }
}
