//! Events as clients report them, and what they contribute to an experiment.
//!
//! The variant of an exposure follows from its context, with the same evaluation as for the
//! application. A program can contradict that variant, but cannot claim another one. Other events
//! need only identify their unit.
//!
//! Events count only while the rule divides the units as at the start of the experiment. A user who was exposed to one variant and
//! gets another one after a change of the split would count as a user of the first and as a buyer of the second.
//! That only hides a part of a difference, so guardrails continue to count.

use std::borrow::Cow;

use meridian_core::time::{DAY_MS, MINUTE_MS};
use meridian_flags::context::TARGETING_KEY;
use meridian_flags::{Context, FlagSet, Reason};
use serde_json::{Value, json};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::definition::{ExperimentName, Metric, MetricKind, TEXT_BYTES_MAX};
use crate::rejection::ExperimentRejection;
use crate::state::{Experiment, Phase};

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
    Exposure {
        flag: Box<str>,
        /// The variant that the program got from a split, if it reports that; empty: it got none.
        variant: Option<Box<str>>,
    },
    /// Something that metrics can measure.
    Tracked { name: Box<str>, value: f64 },
    /// An unreadable event, with its name or flag if that is known.
    Invalid { name: Box<str>, rejection: ExperimentRejection },
}

/// What happened to an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    Counted,
    /// Its id, or the exposure or conversion of its unit, is already counted.
    Duplicate,
    /// Older than [`AGE_MAX_MS`], or from before the start of the experiment or the exposure.
    Late,
    /// Its time is in the future.
    Future,
    /// All experiments that it belongs to have ended.
    Finished,
    /// No experiment measures it, the user has no exposure, or the split of the rule has changed since the start.
    Unassigned,
    /// It has failed [`Event::check`].
    Invalid,
}

impl Outcome {
    pub const ALL: [Self; 7] = [
        Self::Counted,
        Self::Duplicate,
        Self::Late,
        Self::Future,
        Self::Finished,
        Self::Unassigned,
        Self::Invalid,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Self::Counted => "counted",
            Self::Duplicate => "duplicate",
            Self::Late => "late",
            Self::Future => "future",
            Self::Finished => "finished",
            Self::Unassigned => "unassigned",
            Self::Invalid => "invalid",
        }
    }
}

/// The meaning of an event for one experiment.
#[derive(Clone, Debug, PartialEq)]
pub enum Entry {
    Identified {
        /// The hash of the unit, which differs between experiments.
        unit: u64,
        /// The variant that the rule gives this context now, if it applies.
        arm: Option<u8>,
        /// The hash of the rule's split, if that differs from the one at the start.
        later_split: Option<u64>,
        at_s: u32,
        fact: Fact,
    },
    /// A measured event without the attribute that identifies a unit.
    Anonymous,
    /// An exposure for which the program did not use the variant of the rule.
    Contradicted,
    /// An exposure or a measured event that has failed [`Event::check`].
    Invalid,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Fact {
    /// With the values from before the experiment, by the number of their metric.
    Exposed { earlier: Vec<(u8, f64)> },
    /// With the hash of the event's id.
    Acted { id: Option<u64>, action: Action },
    /// An event that no guardrail needs, while the split differs from that at the start. It can only
    /// show a moved unit.
    Paused,
}

/// The value of an event, and a bit for each metric that measures it.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Action {
    pub numerators: u32,
    pub denominators: u32,
    pub value: f64,
}

impl Action {
    fn new(metrics: &[Metric], event: &str, value: f64) -> Self {
        let mut action = Self { numerators: 0, denominators: 0, value };
        for (at, metric) in metrics.iter().enumerate() {
            action.numerators |= u32::from(*metric.event == *event) << at;
            if let MetricKind::Ratio { denominator } = &metric.kind {
                action.denominators |= u32::from(**denominator == *event) << at;
            }
        }
        action
    }
}

/// An experiment to which events are added.
#[derive(Clone, Copy, Debug)]
pub struct Measured<'e> {
    experiment: &'e Experiment,
    flags: &'e FlagSet,
    /// Whether the rule divides the units as at the start.
    has_split: bool,
    /// Otherwise, for guardrails: the attribute that identifies a unit now, and the hash of the split.
    later_split: Option<(&'e str, u64)>,
    /// The seed for the hashes of its units, the same on all members.
    seed: u64,
}

impl<'e> Measured<'e> {
    pub fn new(name: &ExperimentName, experiment: &'e Experiment, flags: &'e FlagSet) -> Self {
        let definition = &experiment.definition;
        let split = flags.split_of(&definition.flag, &definition.rule);
        let has_split = split.as_ref().is_some_and(|(unit, weights)| {
            experiment.has_split(unit, weights.iter().map(|(variant, weight)| (*variant, *weight)))
        });
        let later_split = split
            .filter(|(_, weights)| !has_split && weights.len() > 1 && definition.has_guardrails())
            .map(|(unit, weights)| (unit, xxh3_64(json!([unit, weights]).to_string().as_bytes())));
        Self { experiment, flags, has_split, later_split, seed: seed_of(name, experiment) }
    }
}

fn seed_of(name: &ExperimentName, experiment: &Experiment) -> u64 {
    xxh3_64(name.to_string().as_bytes()) ^ experiment.started_ms
}

/// The hash that the events with this key have in [`Entry::Identified`].
pub(crate) fn unit_hash(name: &ExperimentName, experiment: &Experiment, key: &str) -> u64 {
    xxh3_64_with_seed(key.as_bytes(), seed_of(name, experiment))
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
    /// Takes the place of an unreadable event, so that the others of its request still count.
    pub fn invalid(name: &str, rejection: ExperimentRejection) -> Self {
        let kind = EventKind::Invalid { name: name.into(), rejection };
        Self { id: "".into(), kind, at_ms: 0, context: Context::new("") }
    }

    pub fn check(&self) -> Result<(), ExperimentRejection> {
        let name = match &self.kind {
            EventKind::Invalid { rejection, .. } => return Err(rejection.clone()),
            EventKind::Exposure { flag, .. } => flag,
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

    fn concerns(&self, experiment: &Experiment) -> bool {
        let definition = &experiment.definition;
        match &self.kind {
            EventKind::Exposure { flag, .. } => definition.flag == *flag,
            EventKind::Invalid { name, .. } if definition.flag == *name => true,
            EventKind::Tracked { name, .. } | EventKind::Invalid { name, .. } => {
                definition.metrics.iter().any(|metric| metric.uses(name))
            }
        }
    }

    /// The entry for the ledger of an experiment, or the reason why there is none.
    pub fn observe(&self, measured: &Measured<'_>, now_ms: u64) -> Result<Entry, Outcome> {
        let Measured { experiment, flags, has_split, later_split, seed } = *measured;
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
        if self.check().is_err() {
            return Ok(Entry::Invalid);
        }

        // While the flag is disabled, no user has the variant of the exposure.
        let definition = &experiment.definition;
        let now_s = (now_ms / 1_000) as i64;
        let evaluation = flags.evaluate(&definition.flag, &self.context, now_s).ok();
        if evaluation.as_ref().is_some_and(|found| found.reason == Reason::Disabled) {
            return Err(Outcome::Unassigned);
        }
        let evaluation = evaluation.filter(|found| found.rule == Some(&*definition.rule));
        let served = evaluation.and_then(|found| found.variant).map(|variant| &*variant.name);
        let arm = served.and_then(|name| experiment.arm(name)).map(|arm| arm as u8);

        let is_guarded = |event: &str| {
            let mut guardrails = definition.metrics.iter().filter(|metric| metric.is_guardrail);
            later_split.is_some() && guardrails.any(|metric| metric.uses(event))
        };
        let fact = match &self.kind {
            EventKind::Tracked { name, value } if has_split || is_guarded(name) => Fact::Acted {
                id: (!self.id.is_empty()).then(|| xxh3_64_with_seed(self.id.as_bytes(), seed)),
                action: Action::new(&definition.metrics, name, *value),
            },
            _ if arm.is_none() => return Err(Outcome::Unassigned),
            EventKind::Exposure { variant, .. } if has_split || later_split.is_some() => {
                if variant.is_some() && variant.as_deref() != served {
                    return Ok(Entry::Contradicted);
                }
                Fact::Exposed { earlier: self.earlier_values(&definition.metrics) }
            }
            _ => Fact::Paused,
        };

        let (attribute, later_split) = later_split.unzip();
        let unit = match self.context.find(attribute.unwrap_or(&experiment.unit)) {
            None | Some(Value::Null) => return Ok(Entry::Anonymous),
            Some(Value::String(text)) => Cow::Borrowed(text.as_str()),
            Some(other) => Cow::Owned(other.to_string()),
        };
        let unit = xxh3_64_with_seed(unit.as_bytes(), seed);
        Ok(Entry::Identified { unit, arm, later_split, at_s: (at_ms / 1_000) as u32, fact })
    }

    fn earlier_values(&self, metrics: &[Metric]) -> Vec<(u8, f64)> {
        let values = metrics.iter().zip(0..).filter_map(|(metric, at)| {
            let value = self.context.find(metric.covariate.as_deref()?)?.as_f64()?;
            (value.abs() <= VALUE_MAX).then_some((at, value))
        });
        values.collect()
    }
}
