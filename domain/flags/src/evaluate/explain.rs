//! Explaining an evaluation: the decision of each requirement and rule, with its cause.
//!
//! Explanations contain names and values of the definition, and no values of the context: those can be personal data.

use serde::Serialize;
use serde_json::Value;

use super::{Applied, Evaluation, EvaluationError, Evaluator, Reason, Step};
use crate::context::{Attribute, Context, TARGETING_KEY};
use crate::definition::{Percent, Relation, Timestamp};
use crate::key::{Key, WHOLE_MAX};
use crate::logic::{Budget, LogicError};
use crate::problem::list;
use crate::set::{Flag, FlagSet, FlagTest, Outcome, Rule, Test, UnitHash, ValueList};

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Explanation {
    pub flag: String,
    /// None if the program uses its own default value.
    pub variant: Option<String>,
    pub value: Option<Value>,
    /// In the terms of OpenFeature.
    pub reason: &'static str,
    /// In the order of evaluation. Rules after the deciding one are not evaluated.
    pub steps: Vec<ExplainedStep>,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ExplainedStep {
    /// For example ``rule `staff` ``.
    pub subject: String,
    pub decision: Decision,
    pub because: String,
    /// Why a required flag has another variant.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<Box<Explanation>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// The evaluation ends here.
    Decides,
    /// The evaluation continues.
    Continues,
}

/// Why a rule with a share was skipped; it follows the name of the attribute.
const NO_UNIT: &str = "does not identify a unit";

impl Explanation {
    /// Whether a rule was skipped because the context has no usable targeting key.
    pub fn lacks_targeting_key(&self) -> bool {
        let cause = format!("`{TARGETING_KEY}` {NO_UNIT}");
        self.steps.iter().any(|step| {
            step.because.starts_with(&cause)
                || step.explanation.as_ref().is_some_and(|it| it.lacks_targeting_key())
        })
    }
}

impl FlagSet {
    /// Evaluates a flag and records each step.
    pub fn explain(
        &self,
        flag: &str,
        context: &Context,
        now_s: i64,
    ) -> Result<Explanation, EvaluationError> {
        let flag = self.flag(flag).ok_or(EvaluationError::FlagNotFound)?;
        if self.withheld(&flag.name).is_some() {
            return Err(LogicError::Withheld.into());
        }
        Evaluator { set: self, context, now_s, budget: &Budget::default() }.explain(flag)
    }
}

impl<'s> Evaluator<'s, '_> {
    fn explain(&self, flag: &'s Flag) -> Result<Explanation, EvaluationError> {
        let mut seen = vec![];
        let result = self.decide(flag, &mut |step| seen.push(step))?;
        self.budget.renew();
        let mut steps = vec![];
        for step in &seen {
            steps.push(match step {
                Step::Requirement(test, is_met) => self.requirement(test, *is_met)?,
                Step::Rule(rule, applied) => self.rule(flag, rule, *applied)?,
            });
        }
        if !steps.iter().any(|step| step.decision == Decision::Decides) {
            steps.push(self.ending(flag, &result));
        }
        Ok(Explanation {
            flag: flag.name.to_string(),
            variant: result.variant.map(|variant| variant.name.to_string()),
            value: result.value().cloned(),
            reason: result.reason.name(),
            steps,
        })
    }

    /// The step after all rules, or instead of them.
    fn ending(&self, flag: &Flag, result: &Evaluation<'_>) -> ExplainedStep {
        let key = self.context.get(TARGETING_KEY).and_then(Key::of);
        let has_own =
            key.is_some_and(|key| flag.users.iter().any(|(user, _)| **user == *key.text()));
        let because = match result.reason {
            Reason::Disabled if flag.off.is_some() => "the flag is disabled and serves `off`",
            Reason::Disabled => "the flag is disabled and has no variant `off`",
            Reason::TargetingMatch if has_own => "the user has an individual variant",
            _ if flag.rules.is_empty() => {
                "the flag is enabled, but has no rules, so it serves its default"
            }
            _ => "no rule applies",
        };
        ExplainedStep {
            subject: format!("flag `{}`", flag.name),
            decision: Decision::Decides,
            because: because.to_owned(),
            explanation: None,
        }
    }

    fn requirement(
        &self,
        test: &'s FlagTest,
        is_met: bool,
    ) -> Result<ExplainedStep, EvaluationError> {
        let flag = self.set.flags.get(test.flag);
        let explanation = match flag {
            Some(flag) if !is_met => Some(Box::new(self.explain(flag)?)),
            _ => None,
        };
        let state = if is_met { "it has" } else { "it does not have" };
        Ok(ExplainedStep {
            subject: format!("required flag `{}`", flag.map_or("", |flag| &*flag.name)),
            decision: if is_met { Decision::Continues } else { Decision::Decides },
            because: format!("{state} {}", self.variants(test)),
            explanation,
        })
    }

    fn rule(
        &self,
        flag: &'s Flag,
        rule: &'s Rule,
        applied: Applied,
    ) -> Result<ExplainedStep, EvaluationError> {
        let exposure = rule.exposure.as_ref();
        let split = match &rule.outcome {
            Outcome::Split(split) => Some(split),
            Outcome::Serve(_) | Outcome::Logic(_) => None,
        };
        let share = exposure.map(|exposure| Percent { thousandths: exposure.share.at(self.now_s) });
        let share = share.map_or(String::new(), |share| share.to_string());
        let because = match applied {
            Applied::Disabled => "the rule is disabled".to_owned(),
            Applied::Mismatch => match &rule.condition {
                Some(condition) => self.failure(condition, flag)?,
                None => String::new(),
            },
            Applied::NoUnit => {
                let unit = exposure.map(|exposure| &exposure.unit);
                let unit = unit.or(split.map(|split| &split.unit));
                let by = unit.map_or("", |unit| unit.by.path());
                format!("`{by}` {NO_UNIT}: it must be text or a whole number up to {WHOLE_MAX}")
            }
            Applied::Excluded => {
                let place = exposure.map(|exposure| self.place(&exposure.unit, 100));
                let place = place.unwrap_or_default();
                format!("the rule applies to {share} of the units, and the unit is at {place}")
            }
            Applied::Default => {
                "the JSON logic returns null, which is the default variant".to_owned()
            }
            Applied::Serves(_, Reason::Split) => match split {
                Some(split) if split.unit.of(self.context).is_none() => {
                    "the split has one variant for everybody".to_owned()
                }
                Some(split) => {
                    let place = self.place(&split.unit, split.total());
                    format!("the unit is at {place} of the split")
                }
                None => format!("the unit is in the {share} to which the rule applies"),
            },
            Applied::Serves(..) => {
                let negated = rule.condition.as_ref().and_then(|test| self.negated_failure(test));
                match negated {
                    Some(cause) => format!("the rule applies, because `not` also holds{cause}"),
                    None => "the rule applies".to_owned(),
                }
            }
        };
        let decides = matches!(applied, Applied::Serves(..) | Applied::Default);
        Ok(ExplainedStep {
            subject: format!("rule `{}`", rule.name),
            decision: if decides { Decision::Decides } else { Decision::Continues },
            because,
            explanation: None,
        })
    }

    /// `total` is the sum of the weights, or 100 for a percentage.
    fn place(&self, unit: &UnitHash, total: u32) -> String {
        let hash = unit.of(self.context).unwrap_or_default();
        format!("{:.3} %", unit.hashing.percentile(hash, total))
    }

    /// Names the part of a condition that does not hold.
    fn failure(&self, test: &'s Test, flag: &'s Flag) -> Result<String, EvaluationError> {
        if let Test::All(tests) = test {
            for test in tests {
                if !self.holds(test, flag)? {
                    return self.failure(test, flag);
                }
            }
        }
        let cause = self.attribute_failure(test);
        Ok(format!("it is not true that {}{cause}", self.describe(test)))
    }

    /// Why a negated condition holds, if the reason is a missing attribute or one of another type.
    fn negated_failure(&self, test: &Test) -> Option<String> {
        match test {
            Test::All(tests) | Test::Any(tests) => {
                tests.iter().find_map(|test| self.negated_failure(test))
            }
            Test::Not(test) => {
                let cause = self.attribute_failure(test);
                (!cause.is_empty()).then_some(cause)
            }
            _ => None,
        }
    }

    /// Why a test of an attribute can not hold. Empty if the attribute has the right type.
    fn attribute_failure(&self, test: &Test) -> String {
        match test {
            Test::In(attribute, values) => {
                let needed = match values {
                    ValueList::Text(_) | ValueList::Texts(_) => "text",
                    ValueList::Numbers(_) => "a number",
                    ValueList::Bool(_) => "true or false",
                };
                self.type_failure(attribute, needed)
            }
            Test::StartsWith(attribute, _)
            | Test::EndsWith(attribute, _)
            | Test::Version(attribute, _) => self.type_failure(attribute, "text"),
            Test::Contains(attribute, _) => self.type_failure(attribute, "text or a list"),
            Test::Number(attribute, ..) => self.type_failure(attribute, "a number"),
            Test::Time(attribute, ..) | Test::AsNumber(attribute, _) => {
                self.type_failure(attribute, "text or a number")
            }
            Test::Element(attribute, test) => match attribute.find(self.context) {
                Some(Value::Array(_)) => String::new(),
                _ => self.attribute_failure(test),
            },
            _ => String::new(),
        }
    }

    /// Describes a missing attribute or one of another type. Empty if the type is right.
    fn type_failure(&self, attribute: &Attribute, needed: &str) -> String {
        let path = attribute.path();
        let found = match attribute.find(self.context) {
            None => return format!(": `{path}` is missing"),
            Some(Value::Bool(_)) => "true or false",
            Some(Value::Number(_)) => "a number",
            Some(Value::String(_)) => "text",
            Some(Value::Array(_)) => "a list",
            Some(_) => "an object",
        };
        if needed.starts_with(found) || needed.ends_with(found) {
            return String::new();
        }
        format!(": `{path}` is {found}, and {needed} is needed")
    }

    fn describe(&self, test: &Test) -> String {
        let join = |tests: &[Test], word: &str| {
            let tests: Vec<String> = tests.iter().map(|test| self.describe(test)).collect();
            format!("({})", tests.join(word))
        };
        match test {
            Test::All(tests) => join(tests, " and "),
            Test::Any(tests) => join(tests, " or "),
            Test::Not(test) => format!("not {}", self.describe(test)),
            Test::Exists(attribute) => format!("`{}` exists", attribute.path()),
            Test::In(attribute, values) => {
                let values = match values {
                    ValueList::Text(text) => format!("`{text}`"),
                    ValueList::Texts(texts) => {
                        format!("one of {}", list(texts.iter().map(|text| &**text)))
                    }
                    ValueList::Numbers(numbers) => {
                        let numbers: Vec<String> = numbers.iter().map(f64::to_string).collect();
                        list(numbers.iter().map(String::as_str))
                    }
                    ValueList::Bool(value) => value.to_string(),
                };
                format!("`{}` is {values}", attribute.path())
            }
            Test::Contains(attribute, part) => format!("`{}` contains `{part}`", attribute.path()),
            Test::StartsWith(attribute, start) => {
                format!("`{}` starts with `{start}`", attribute.path())
            }
            Test::EndsWith(attribute, end) => format!("`{}` ends with `{end}`", attribute.path()),
            Test::Number(attribute, relation, bound) => {
                format!("`{}` {} {bound}", attribute.path(), relation.symbol())
            }
            Test::Version(attribute, range) => format!("`{}` is {range}", attribute.path()),
            Test::Time(attribute, relation, time) => {
                let word = if *relation == Relation::Less { "earlier" } else { "later" };
                format!("`{}` is {word} than {time}", attribute.path())
            }
            Test::Element(_, test) => format!("{} (or one of its elements)", self.describe(test)),
            Test::AsNumber(_, test) => format!("{} (as a number)", self.describe(test)),
            Test::Segment(at) => {
                let segment = self.set.segments.get(*at);
                format!(
                    "the context is in segment `{}`",
                    segment.map_or("", |segment| &segment.name)
                )
            }
            Test::Flag(test) => {
                let flag = self.set.flags.get(test.flag).map_or("", |flag| &*flag.name);
                format!("flag `{flag}` has {}", self.variants(test))
            }
            Test::Slot(group, slot) => {
                let group = self.set.groups.get(*group);
                let slot = group.and_then(|group| group.slots.get(usize::from(*slot)));
                let group = group.map_or("", |group| &*group.name);
                format!("the unit is in slot `{}` of group `{group}`", slot.map_or("", |slot| slot))
            }
            Test::After(unix_s) => {
                let time = Timestamp { unix_s: *unix_s };
                format!("the time is {time} or later")
            }
            Test::Logic(_) => "the JSON logic is truthy".to_owned(),
        }
    }

    /// For example ``the variant `on` ``.
    fn variants(&self, test: &FlagTest) -> String {
        let flag = self.set.flags.get(test.flag);
        let variants = test.variants.iter();
        let variants = variants.filter_map(|index| flag.and_then(|flag| flag.variant(*index)));
        format!("the variant {}", list(variants.map(|variant| &*variant.name)))
    }
}
