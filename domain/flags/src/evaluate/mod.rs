//! Evaluating flags for a context.
//!
//! [`FlagSet::evaluate`] and [`FlagSet::explain`] run the same code; `explain` also records each step.

mod condition;
mod explain;

use serde_json::Value;

pub(crate) use self::condition::{key_passes, passes};
pub use self::explain::{Decision, ExplainedStep, Explanation};
use crate::context::{Attribute, Context, TARGETING_KEY};
use crate::key::Key;
use crate::limits;
use crate::logic::{Budget, Environment, LogicError};
use crate::set::{Flag, FlagSet, FlagTest, Outcome, Rule, UnitHash, Variant, VariantIndex};

/// The result for one context.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Evaluation<'s> {
    /// None if the program uses its own default value.
    pub variant: Option<&'s Variant>,
    pub reason: Reason,
    /// The rule that decided.
    pub rule: Option<&'s str>,
    /// Whether a percentage or split was skipped, because the context identifies no unit for it.
    pub lacks_unit: bool,
    /// Of the variant.
    pub(crate) index: Option<VariantIndex>,
}

impl<'s> Evaluation<'s> {
    pub fn value(&self) -> Option<&'s Value> {
        self.variant.map(|variant| &variant.value)
    }
}

/// Why a variant was chosen, in the terms of OpenFeature.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reason {
    /// Every context gets this variant until the flag changes.
    Static,
    /// No rule applied.
    Default,
    /// A rule, a requirement or an individual variant.
    TargetingMatch,
    /// The place of the unit in a split.
    Split,
    Disabled,
}

impl Reason {
    /// The name in the OpenFeature specification.
    pub fn name(self) -> &'static str {
        match self {
            Self::Static => "STATIC",
            Self::Default => "DEFAULT",
            Self::TargetingMatch => "TARGETING_MATCH",
            Self::Split => "SPLIT",
            Self::Disabled => "DISABLED",
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvaluationError {
    #[error("there is no flag with this name")]
    FlagNotFound,
    #[error(transparent)]
    Logic(#[from] LogicError),
    /// The JSON logic of a rule has a result that is no variant.
    #[error("the JSON logic of the flag returns a name that is not one of its variants")]
    UnknownVariant,
    #[error("the stored keys of a segment are not available")]
    MissingKeys,
}

impl FlagSet {
    /// Evaluates a flag and counts it. `now_s` is the time in seconds since 1970; ramps and times in conditions depend on it.
    pub fn evaluate(
        &self,
        flag: &str,
        context: &Context,
        now_s: i64,
    ) -> Result<Evaluation<'_>, EvaluationError> {
        let flag = self.flag(flag).ok_or(EvaluationError::FlagNotFound)?;
        let result = self.decide(flag, context, now_s, &Budget::default());
        let variant = result.as_ref().ok().and_then(|found| found.index);
        self.counters.count(flag, variant);
        self.observer.see(context);
        result
    }

    /// Evaluates all flags in alphabetical order.
    pub fn evaluate_all<'s>(
        &'s self,
        context: &'s Context,
        now_s: i64,
    ) -> impl Iterator<Item = (&'s str, Result<Evaluation<'s>, EvaluationError>)> {
        self.counters.count_all();
        self.observer.see(context);
        // The definitions limit the steps of each flag. Together, they could take minutes.
        let mut steps = limits::STEPS_TOGETHER_MAX;
        self.flags.iter().map(move |flag| {
            let Some(rest) = steps.checked_sub(flag.steps.into()) else {
                return (&*flag.name, Err(LogicError::TooManySteps.into()));
            };
            let budget = Budget::new(rest as usize * limits::BYTES_PER_STEP);
            let before = budget.rest_bytes();
            let result = self.decide(flag, context, now_s, &budget);
            let examined = (before - budget.rest_bytes()).div_ceil(limits::BYTES_PER_STEP);
            steps = rest.saturating_sub(examined as u64);
            (&*flag.name, result)
        })
    }

    fn decide<'s>(
        &'s self,
        flag: &'s Flag,
        context: &Context,
        now_s: i64,
        budget: &Budget,
    ) -> Result<Evaluation<'s>, EvaluationError> {
        if self.withheld(&flag.name).is_some() {
            return Err(LogicError::Withheld.into());
        }
        Evaluator { set: self, context, now_s, budget }.decide(flag, &mut ignore)
    }
}

/// A step of an evaluation, for explanations.
enum Step<'s> {
    Requirement(&'s FlagTest, bool),
    Rule(&'s Rule, Applied),
}

fn ignore(_: Step<'_>) {}

/// What a rule does for a context.
#[derive(Clone, Copy)]
enum Applied {
    Serves(VariantIndex, Reason),
    /// The JSON logic of the rule decided for the default variant.
    Default,
    Disabled,
    /// The condition does not hold.
    Mismatch,
    /// The context does not identify a unit.
    NoUnit,
    /// The unit is not in the share to which the rule applies.
    Excluded,
}

struct Evaluator<'s, 'c> {
    set: &'s FlagSet,
    context: &'c Context,
    now_s: i64,
    budget: &'c Budget,
}

impl<'s, 'c> Evaluator<'s, 'c> {
    fn decide(
        &self,
        flag: &'s Flag,
        observe: &mut impl FnMut(Step<'s>),
    ) -> Result<Evaluation<'s>, EvaluationError> {
        let serve = |variant: Option<VariantIndex>, reason| Evaluation {
            variant: variant.and_then(|index| flag.variant(index)),
            reason,
            rule: None,
            lacks_unit: false,
            index: variant,
        };
        if !self.set.is_on(flag) {
            return Ok(serve(flag.off, Reason::Disabled));
        }
        for requirement in &flag.requires {
            let is_met = self.has_variant(requirement)?;
            observe(Step::Requirement(requirement, is_met));
            if !is_met {
                return Ok(match flag.off {
                    Some(_) => serve(flag.off, Reason::TargetingMatch),
                    None => serve(flag.default, Reason::Default),
                });
            }
        }
        if let Some(variant) = self.individual_variant(flag)? {
            return Ok(serve(Some(variant), Reason::TargetingMatch));
        }

        let mut lacks_unit = false;
        for rule in &flag.rules {
            let applied = self.apply(flag, rule)?;
            observe(Step::Rule(rule, applied));
            match applied {
                Applied::Serves(variant, reason) => {
                    return Ok(Evaluation {
                        rule: Some(&rule.name),
                        lacks_unit,
                        ..serve(Some(variant), reason)
                    });
                }
                Applied::Default => break,
                Applied::NoUnit => lacks_unit = true,
                Applied::Disabled | Applied::Mismatch | Applied::Excluded => {}
            }
        }
        let reason = if flag.is_static() && flag.default.is_some() {
            Reason::Static
        } else {
            Reason::Default
        };
        Ok(Evaluation { lacks_unit, ..serve(flag.default, reason) })
    }

    fn individual_variant(&self, flag: &Flag) -> Result<Option<VariantIndex>, EvaluationError> {
        if flag.users.is_empty() {
            return Ok(None);
        }
        let Some(value) = self.context.get(TARGETING_KEY) else {
            return Ok(None);
        };
        self.budget.examine(value)?;
        let at = Key::of(value)
            .and_then(|key| flag.users.binary_search_by(|(user, _)| (**user).cmp(key.text())).ok());
        Ok(at.and_then(|at| flag.users.get(at)).map(|(_, variant)| *variant))
    }

    fn apply(&self, flag: &'s Flag, rule: &'s Rule) -> Result<Applied, EvaluationError> {
        if !rule.enabled {
            return Ok(Applied::Disabled);
        }
        if let Some(condition) = &rule.condition
            && !self.holds(condition, flag)?
        {
            return Ok(Applied::Mismatch);
        }
        if let Some(exposure) = &rule.exposure {
            self.examine_unit(&exposure.unit)?;
            match exposure.includes(self.context, self.now_s) {
                Some(true) => {}
                Some(false) => return Ok(Applied::Excluded),
                None => return Ok(Applied::NoUnit),
            }
        }
        Ok(match &rule.outcome {
            Outcome::Serve(variant) if rule.exposure.is_some() => {
                Applied::Serves(*variant, Reason::Split)
            }
            Outcome::Serve(variant) => Applied::Serves(*variant, Reason::TargetingMatch),
            Outcome::Split(split) => {
                self.examine_unit(&split.unit)?;
                let variant = split.choose(self.context);
                variant.map_or(Applied::NoUnit, |variant| Applied::Serves(variant, Reason::Split))
            }
            Outcome::Logic(expression) => {
                let environment = self.environment(flag);
                let result = expression.evaluate(&environment)?;
                match name_of(&result) {
                    None => Applied::Default,
                    Some(name) => {
                        let at = flag.variants.iter().position(|held| *held.name == *name);
                        let at = at.ok_or(EvaluationError::UnknownVariant)?;
                        Applied::Serves(at as VariantIndex, Reason::TargetingMatch)
                    }
                }
            }
        })
    }

    fn environment<'e>(&'e self, flag: &'e Flag) -> Environment<'e> {
        Environment {
            context: self.context,
            flag: &flag.name,
            hashing: flag.hashing,
            now_s: self.now_s,
            budget: self.budget,
        }
    }

    /// The value of an attribute that a condition reads.
    fn find(&self, attribute: &Attribute) -> Result<Option<&'c Value>, EvaluationError> {
        let value = attribute.find(self.context);
        if let Some(value) = value {
            self.budget.examine(value)?;
        }
        Ok(value)
    }

    /// Hashing a unit reads its whole text.
    fn examine_unit(&self, unit: &UnitHash) -> Result<(), EvaluationError> {
        self.find(&unit.by).map(drop)
    }
}

/// The name of the variant that JSON logic returned: flagd also accepts `true`, `false` and numbers.
pub(crate) fn name_of(result: &Value) -> Option<std::borrow::Cow<'_, str>> {
    match result {
        Value::Null => None,
        Value::String(name) => Some(name.as_str().into()),
        other => Some(other.to_string().into()),
    }
}

#[cfg(test)]
mod tests;
