//! Compiling the rules of a flag.

use std::collections::HashSet;

use super::flag::Variants;
use super::{Compiler, split};
use crate::definition::{FlagDefinition, RampStep, RuleDefinition};
use crate::hashing::Draw;
use crate::limits;
use crate::logic::Expression;
use crate::problem::Location;
use crate::set::{Exposure, Outcome, Rule, Share};

impl<'d> Compiler<'d> {
    pub(super) fn rules(
        &mut self,
        flag: &'d str,
        definition: &'d FlagDefinition,
        place: &Location<'_>,
    ) -> Option<Vec<Rule>> {
        let place = place.member("rules");
        let rules = &definition.rules;
        self.check_length(rules.len(), limits::RULES_MAX, "rules", &place)?;
        let mut names = HashSet::new();
        let mut compiled = Vec::with_capacity(rules.len());
        for (at, rule) in rules.iter().enumerate() {
            let place = place.element(at);
            self.count(1);
            self.check_name(&rule.name, &place.member("name"));
            if !names.insert(&rule.name) {
                let message = format!("two rules have the name `{}`; rename one", rule.name);
                self.problems.add(&place.member("name"), message);
            }
            compiled.extend(self.rule(flag, definition, rule, &place));
        }
        Some(compiled)
    }

    fn rule(
        &mut self,
        flag: &'d str,
        definition: &'d FlagDefinition,
        rule: &'d RuleDefinition,
        place: &Location<'_>,
    ) -> Option<Rule> {
        let condition = rule.condition.as_ref();
        let condition =
            condition.map(|condition| self.condition(condition, &place.member("if"), 1));
        let exposure = self.exposure(flag, definition, rule, place);
        let outcome = self.outcome(flag, definition, rule, place)?;
        Some(Rule {
            name: rule.name.as_str().into(),
            enabled: rule.is_enabled(),
            condition: condition.flatten(),
            exposure,
            outcome,
        })
    }

    fn outcome(
        &mut self,
        flag: &'d str,
        definition: &'d FlagDefinition,
        rule: &'d RuleDefinition,
        place: &Location<'_>,
    ) -> Option<Outcome> {
        let variants = Variants(definition);
        match (&rule.serve, &rule.split, &rule.logic) {
            (Some(name), None, None) => {
                let variant = self.variant(variants, name, &place.member("serve"))?;
                Some(Outcome::Serve(variant))
            }
            (None, Some(parts), None) => {
                let hashing = definition.hashing.unwrap_or_default();
                let (seed, by) = (rule.split_seed(flag), rule.unit_attribute());
                let unit = split::unit(hashing, Draw::Split, seed, by);
                let place = place.member("split");
                let index = |name: &str| variants.index(name);
                self.split(parts, unit, index, &place).map(Outcome::Split)
            }
            (None, None, Some(expression)) => {
                let place = place.member("logic");
                let expression =
                    Expression::parse(expression, self.dialect, &place, &mut self.problems)?;
                self.count(expression.size);
                Some(Outcome::Logic(expression))
            }
            (None, None, None) => {
                let message = "the rule serves nothing; add `serve` with a variant, or `split`";
                self.problems.add(place, message);
                None
            }
            _ => {
                let message = "a rule has one of `serve`, `split` and `logic`; remove the others";
                self.problems.add(place, message);
                None
            }
        }
    }

    fn exposure(
        &mut self,
        flag: &'d str,
        definition: &'d FlagDefinition,
        rule: &'d RuleDefinition,
        place: &Location<'_>,
    ) -> Option<Exposure> {
        let share = match (&rule.percent, &rule.ramp) {
            (None, None) => return None,
            (Some(percent), None) => Share::Fixed(percent.thousandths),
            (None, Some(steps)) => self.ramp(steps, &place.member("ramp"))?,
            (Some(_), Some(_)) => {
                let message = "a rule has `percent` or `ramp`, not both; remove one";
                self.problems.add(place, message);
                return None;
            }
        };
        let hashing = definition.hashing.unwrap_or_default();
        let seed = rule.exposure_seed(flag, hashing);
        Some(Exposure {
            unit: split::unit(hashing, Draw::Exposure, &seed, rule.unit_attribute()),
            share,
        })
    }

    fn ramp(&mut self, steps: &[RampStep], place: &Location<'_>) -> Option<Share> {
        self.check_length(steps.len(), limits::RAMP_STEPS_MAX, "steps", place)?;
        let is_ordered = steps.is_sorted_by(|a, b| a.at < b.at);
        if steps.is_empty() || !is_ordered {
            let message = "a ramp needs steps, each later than the one before it";
            self.problems.add(place, message);
            return None;
        }
        let steps = steps.iter().map(|step| (step.at.unix_s, step.percent.thousandths));
        Some(Share::Ramp(steps.collect()))
    }
}
